#include "cplatform.h"
#include <string.h>

static inline uint64_t load(const uint8_t *p) {
    uint64_t value;
    memcpy(&value, p, sizeof value);
    return value;
}

#if defined(__x86_64__)
#include <cpuid.h>
#include <immintrin.h>

int apus_crc32c_is_available(void) {
    unsigned a, b, c, d;
    __cpuid(1, a, b, c, d);
    return (c & bit_SSE4_2) && (c & bit_PCLMUL);
}

// One crc32 instruction has a latency of three cycles and a throughput of one, so three independent
// streams run as fast as one. Each stream covers a lane; a carry-less multiplication moves a stream's
// remainder past the bytes that follow it.
//
// The factors are x^(8 * bytes * n - 33) modulo the CRC-32C polynomial, bits reflected: multiplying a
// remainder by one, and reducing the product with a crc32 step, gives the remainder after n lanes of zeros.
// CRC32CTests compares the result with the table form for every length up to four long lanes.
struct lane {
    size_t bytes;
    uint64_t past_one, past_two;
};
static const struct lane LONG_LANE = {1024, 0x170076fa, 0xa51b6135};
static const struct lane SHORT_LANE = {64, 0x9e4addf8, 0x0d3b6092};

__attribute__((target("sse4.2,crc32,pclmul")))
static inline uint64_t multiply(uint32_t crc, uint64_t factor) {
    __m128i product = _mm_clmulepi64_si128(
        _mm_cvtsi32_si128((int)crc), _mm_cvtsi64_si128((long long)factor), 0);
    return (uint64_t)_mm_cvtsi128_si64(product);
}

__attribute__((target("sse4.2,crc32,pclmul"), always_inline))
static inline uint64_t three_lanes(uint64_t a, const uint8_t *p, struct lane lane) {
    const size_t n = lane.bytes;
    uint64_t b = 0, c = 0;
    for (size_t i = 0; i < n - 8; i += 8) {
        a = _mm_crc32_u64(a, load(p + i));
        b = _mm_crc32_u64(b, load(p + n + i));
        c = _mm_crc32_u64(c, load(p + 2 * n + i));
    }
    a = _mm_crc32_u64(a, load(p + n - 8));
    b = _mm_crc32_u64(b, load(p + 2 * n - 8));
    // The last word of the third lane takes the other two remainders along.
    uint64_t moved = multiply((uint32_t)a, lane.past_two) ^ multiply((uint32_t)b, lane.past_one);
    return _mm_crc32_u64(c, load(p + 3 * n - 8) ^ moved);
}

__attribute__((target("sse4.2,crc32,pclmul")))
uint32_t apus_crc32c_hardware(uint32_t crc, const void *data, size_t length) {
    const uint8_t *p = data;
    uint64_t a = ~crc;
    for (size_t n = 3 * LONG_LANE.bytes; length >= n; p += n, length -= n) a = three_lanes(a, p, LONG_LANE);
    for (size_t n = 3 * SHORT_LANE.bytes; length >= n; p += n, length -= n) a = three_lanes(a, p, SHORT_LANE);
    for (; length >= 8; p += 8, length -= 8) a = _mm_crc32_u64(a, load(p));
    for (; length > 0; p++, length--) a = _mm_crc32_u8((uint32_t)a, *p);
    return ~(uint32_t)a;
}

#elif defined(__aarch64__)
#include <arm_acle.h>

#ifdef __APPLE__
// Every Apple processor for a Mac has them.
int apus_crc32c_is_available(void) { return 1; }
#else
#include <asm/hwcap.h>
#include <sys/auxv.h>

int apus_crc32c_is_available(void) { return (getauxval(AT_HWCAP) & HWCAP_CRC32) != 0; }
#endif

// One stream: to join several takes a carry-less multiplication, which not all of these processors
// have, and here the instruction's latency is short.
__attribute__((target("+crc")))
uint32_t apus_crc32c_hardware(uint32_t crc, const void *data, size_t length) {
    const uint8_t *p = data;
    crc = ~crc;
    for (; length >= 8; p += 8, length -= 8) crc = __crc32cd(crc, load(p));
    for (; length > 0; p++, length--) crc = __crc32cb(crc, *p);
    return ~crc;
}

#else

int apus_crc32c_is_available(void) { return 0; }
uint32_t apus_crc32c_hardware(uint32_t crc, const void *data, size_t length) {
    (void)data, (void)length;
    return crc;
}

#endif

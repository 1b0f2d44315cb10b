// Classifies 64 bytes at a time. Bit `i` of a mask stands for byte `i`.

#include <stdint.h>
#include <string.h>

#define INLINE static inline __attribute__((always_inline))

typedef struct {
    // The quotes and the backslashes.
    uint64_t stops;
    // Zero if all bytes are ASCII.
    uint64_t high;
} masks;

#define EACH_BYTE 0x0101010101010101u

// Sets the top bit of exactly those bytes that equal `byte`.
INLINE uint64_t equal_bytes(uint64_t word, uint8_t byte) {
    const uint64_t low = EACH_BYTE * 0x7f, differing = word ^ EACH_BYTE * byte;
    return ~(((differing & low) + low) | differing | low);
}

INLINE masks portable_masks(const uint8_t *bytes) {
    masks found = {0, 0};
    for (int i = 0; i < 64; i += 8) {
        uint64_t word;
        memcpy(&word, bytes + i, 8);
#if __BYTE_ORDER__ == __ORDER_BIG_ENDIAN__
        word = __builtin_bswap64(word);
#endif
        // The product gathers the lowest bit of each byte in its top byte.
        uint64_t hits = (equal_bytes(word, '"') | equal_bytes(word, '\\')) >> 7;
        found.stops |= hits * 0x0102040810204080u >> 56 << i;
        found.high |= word & EACH_BYTE * 0x80;
    }
    return found;
}

#if defined(__SSE2__)
#include <emmintrin.h>

INLINE masks vector_masks(const uint8_t *bytes) {
    masks found = {0, 0};
    __m128i all = _mm_setzero_si128();
    for (int i = 0; i < 64; i += 16) {
        __m128i part = _mm_loadu_si128((const __m128i *)(bytes + i));
        __m128i hits =
            _mm_or_si128(_mm_cmpeq_epi8(part, _mm_set1_epi8('"')), _mm_cmpeq_epi8(part, _mm_set1_epi8('\\')));
        found.stops |= (uint64_t)(uint32_t)_mm_movemask_epi8(hits) << i;
        all = _mm_or_si128(all, part);
    }
    found.high = (uint32_t)_mm_movemask_epi8(all);
    return found;
}

#elif defined(__aarch64__) && __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__
#include <arm_neon.h>

INLINE masks vector_masks(const uint8_t *bytes) {
    // Each hit becomes its bit's weight, and three rounds of additions in pairs sum up eight of them.
    const uint8x16_t weights = vreinterpretq_u8_u64(vdupq_n_u64(0x8040201008040201u));
    uint8x16_t hits[4], all = vdupq_n_u8(0);
    for (int i = 0; i < 4; i++) {
        uint8x16_t part = vld1q_u8(bytes + 16 * i);
        hits[i] = vandq_u8(vorrq_u8(vceqq_u8(part, vdupq_n_u8('"')), vceqq_u8(part, vdupq_n_u8('\\'))), weights);
        all = vorrq_u8(all, part);
    }
    uint8x16_t sums = vpaddq_u8(vpaddq_u8(hits[0], hits[1]), vpaddq_u8(hits[2], hits[3]));
    return (masks){vgetq_lane_u64(vreinterpretq_u64_u8(vpaddq_u8(sums, sums)), 0), vmaxvq_u8(all) & 0x80};
}

#else
#define vector_masks portable_masks
#endif

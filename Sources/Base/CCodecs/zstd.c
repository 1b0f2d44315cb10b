#include "ccodecs.h"

#if defined(__APPLE__) || defined(APUS_PORTABLE)
#define LOADS_LIBRARIES 1
#else
#include <zstd.h>
#endif

#define LIBRARY "zstd"
#define DEBIAN "libzstd1"
#define FORMULA "zstd"
#define FUNCTIONS(F) \
    F(const char *, ZSTD_getErrorName, (size_t)) \
    F(int, ZSTD_minCLevel, (void)) \
    F(int, ZSTD_maxCLevel, (void)) \
    F(size_t, ZSTD_compress, (void *, size_t, const void *, size_t, int)) \
    F(size_t, ZSTD_compressBound, (size_t)) \
    F(void *, ZSTD_createDCtx, (void)) \
    F(size_t, ZSTD_freeDCtx, (void *)) \
    F(size_t, ZSTD_decompressDCtx, (void *, void *, size_t, const void *, size_t)) \
    F(unsigned long long, ZSTD_getFrameContentSize, (const void *, size_t))
#include "library.h"

const char *apus_zstd_load(void) { return load(); }

const char *apus_zstd_error_name(long result) { return CALL(ZSTD_getErrorName)((size_t)result); }

long apus_zstd_compress(void *target, size_t room, const void *source, size_t count, int level) {
    int lowest = CALL(ZSTD_minCLevel)(), highest = CALL(ZSTD_maxCLevel)();
    level = level < lowest ? lowest : level > highest ? highest : level;
    return (long)CALL(ZSTD_compress)(target, room, source, count, level);
}

size_t apus_zstd_bound(size_t count) { return CALL(ZSTD_compressBound)(count); }

void *apus_zstd_create_context(void) { return CALL(ZSTD_createDCtx)(); }

void apus_zstd_free_context(void *context) {
    if (context) CALL(ZSTD_freeDCtx)(context);
}

long apus_zstd_decompress(void *context, void *target, size_t room, const void *source, size_t count) {
    return (long)CALL(ZSTD_decompressDCtx)(context, target, room, source, count);
}

uint64_t apus_zstd_content_size(const void *source, size_t count) {
    return CALL(ZSTD_getFrameContentSize)(source, count);
}

#include "ccodecs.h"

// The library's LZ4F_preferences_t, whose layout is part of its stable interface.
struct preferences {
    int block_size, block_mode, content_checksum, frame_type;
    unsigned long long content_size;
    unsigned dictionary;
    int block_checksum, level;
    unsigned others[5];
};

enum { BLOCKS_OF_64_KIB = 4, INDEPENDENT_BLOCKS = 1, INTERFACE_VERSION = 100 };

#if defined(__APPLE__) || defined(APUS_PORTABLE)
#define LOADS_LIBRARIES 1
typedef struct preferences LZ4F_preferences_t;
typedef struct LZ4F_dctx LZ4F_dctx;
#else
#include <lz4frame.h>
_Static_assert(
    sizeof(struct preferences) == sizeof(LZ4F_preferences_t) &&
        offsetof(struct preferences, block_size) == offsetof(LZ4F_preferences_t, frameInfo.blockSizeID) &&
        offsetof(struct preferences, block_mode) == offsetof(LZ4F_preferences_t, frameInfo.blockMode) &&
        offsetof(struct preferences, level) == offsetof(LZ4F_preferences_t, compressionLevel) &&
        (int)BLOCKS_OF_64_KIB == LZ4F_max64KB && (int)INDEPENDENT_BLOCKS == LZ4F_blockIndependent &&
        INTERFACE_VERSION == LZ4F_VERSION,
    "the declarations above agree with the library's header");
#endif

#define LIBRARY "lz4"
#define DEBIAN "liblz4-1"
#define FORMULA "lz4"
#define FUNCTIONS(F) \
    F(const char *, LZ4F_getErrorName, (size_t)) \
    F(size_t, LZ4F_compressFrame, (void *, size_t, const void *, size_t, const LZ4F_preferences_t *)) \
    F(size_t, LZ4F_compressFrameBound, (size_t, const LZ4F_preferences_t *)) \
    F(size_t, LZ4F_createDecompressionContext, (LZ4F_dctx **, unsigned)) \
    F(void, LZ4F_resetDecompressionContext, (LZ4F_dctx *)) \
    F(size_t, LZ4F_freeDecompressionContext, (LZ4F_dctx *)) \
    F(size_t, LZ4F_decompress, (LZ4F_dctx *, void *, size_t *, const void *, size_t *, const void *))
#include "library.h"

union choices {
    struct preferences ours;
    LZ4F_preferences_t theirs;
};

static union choices choices_at(int level) {
    return (union choices){.ours = {.block_size = BLOCKS_OF_64_KIB, .block_mode = INDEPENDENT_BLOCKS, .level = level}};
}

const char *apus_lz4_load(void) { return load(); }

const char *apus_lz4_error_name(long result) { return CALL(LZ4F_getErrorName)((size_t)result); }

long apus_lz4_compress(void *target, size_t room, const void *source, size_t count, int level) {
    union choices choices = choices_at(level);
    return (long)CALL(LZ4F_compressFrame)(target, room, source, count, &choices.theirs);
}

size_t apus_lz4_bound(size_t count, int level) {
    union choices choices = choices_at(level);
    return CALL(LZ4F_compressFrameBound)(count, &choices.theirs);
}

void *apus_lz4_create_context(void) {
    LZ4F_dctx *context = NULL;
    return (long)CALL(LZ4F_createDecompressionContext)(&context, INTERFACE_VERSION) < 0 ? NULL : context;
}

void apus_lz4_reset_context(void *context) { CALL(LZ4F_resetDecompressionContext)(context); }

void apus_lz4_free_context(void *context) {
    if (context) CALL(LZ4F_freeDecompressionContext)(context);
}

long apus_lz4_decompress(void *context, void *target, size_t *room, const void *source, size_t *count) {
    return (long)CALL(LZ4F_decompress)(context, target, room, source, count, NULL);
}

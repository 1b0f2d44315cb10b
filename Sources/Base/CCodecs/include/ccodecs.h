// What Apus uses of libzstd and liblz4. A build for Linux links both. A portable build, as on macOS, needs neither
// their headers nor the libraries until a codec is first used.
//
// A `long` result is a number of bytes, or negative for an error.
#ifndef APUS_CCODECS_H
#define APUS_CCODECS_H

#include <stddef.h>
#include <stdint.h>

// MARK: zstd

// NULL if the library is there, and otherwise a text that says what to install. Call it before the other functions.
const char *apus_zstd_load(void);

const char *apus_zstd_error_name(long result);

// Moves `level` to the nearest that the library has.
long apus_zstd_compress(void *target, size_t room, const void *source, size_t count, int level);
size_t apus_zstd_bound(size_t count);

void *apus_zstd_create_context(void);
void apus_zstd_free_context(void *context);
long apus_zstd_decompress(void *context, void *target, size_t room, const void *source, size_t count);

// What the first frame claims. UINT64_MAX if it claims nothing, and one less if it is no frame.
uint64_t apus_zstd_content_size(const void *source, size_t count);

// MARK: lz4

// As apus_zstd_load.
const char *apus_lz4_load(void);

const char *apus_lz4_error_name(long result);

// One frame of independent blocks of 64 KiB, without the content's size.
long apus_lz4_compress(void *target, size_t room, const void *source, size_t count, int level);
size_t apus_lz4_bound(size_t count, int level);

void *apus_lz4_create_context(void);
void apus_lz4_reset_context(void *context);
void apus_lz4_free_context(void *context);

// Sets `room` and `count` to what it wrote and read. Returns 0 at the end of a frame.
long apus_lz4_decompress(void *context, void *target, size_t *room, const void *source, size_t *count);

#endif

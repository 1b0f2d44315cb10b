#include "callocations.h"
#include <stdlib.h>

static _Thread_local uint64_t large_bytes;

uint64_t apus_large_allocations(void) { return large_bytes; }

void apus_set_large_allocations(uint64_t bytes) { large_bytes = bytes; }

// Nothing is counted without glibc, or under a sanitizer, which needs its own malloc.
#if defined(__GLIBC__) && !__has_feature(thread_sanitizer) && !__has_feature(address_sanitizer)
void *__libc_malloc(size_t size);

void *malloc(size_t size) {
    if (size >= 32 << 10) large_bytes += size;
    return __libc_malloc(size);
}
#endif

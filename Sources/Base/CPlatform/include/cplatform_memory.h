// Operations on memory, its limits, and hints for the allocator. A system may ignore the hints.
#ifndef APUS_CPLATFORM_MEMORY_H
#define APUS_CPLATFORM_MEMORY_H

#include <stddef.h>
#include <stdint.h>

// One piece of memory in a gathered write. It has the layout of `struct iovec`.
struct apus_vector {
    const void *start;
    size_t count;
};

static inline int apus_compare_bytes(const void *left, const void *right, size_t count) {
    return __builtin_memcmp(left, right, count);
}

// 1 if the processor has the instructions that apus_crc32c_hardware needs.
int apus_crc32c_is_available(void);

// CRC-32C of `length` bytes, continuing from `crc` (0 at the start).
uint32_t apus_crc32c_hardware(uint32_t crc, const void *data, size_t length);

// The caller frees the copy with apus_free.
char *apus_copy_text(const char *text);
void apus_free(void *memory);

// Bytes of memory in the machine, and bytes of addresses that this process may have. INT64_MAX if the number is
// unknown or unlimited.
int64_t apus_machine_memory(void);
int64_t apus_address_limit(void);

// Bytes of the machine's memory that hold nothing, not even cached pages; 0 if that is unknown.
int64_t apus_free_memory(void);

// Has malloc keep at most `count` arenas. Each takes 64 MiB of addresses, and keeps what it has freed to
// itself. Call it before there are other threads.
void apus_bound_arenas(int count);

// Has malloc map each block of so many bytes or more by itself, and unmap it when it is freed.
void apus_map_large_blocks(int bytes);

// Asks for huge pages in these bytes, which begin at a page.
void apus_prefer_huge_pages(void *start, size_t bytes);

// Unmaps the pages of the program's read-only data. They are rarely read after the start, and then they come
// from the page cache.
void apus_release_start_data(void);

#endif

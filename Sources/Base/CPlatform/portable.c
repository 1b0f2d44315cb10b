// The functions of linux.c, with the calls that macOS has too.
#include "system.h"
#ifdef APUS_PORTABLE
#include "portable.h"
#include <fcntl.h>
#include <unistd.h>

// MARK: Files

// OPEN_MAX of macOS, whose poll takes no more. Its setrlimit may refuse more, too.
const long apus_most_descriptors = 10240;

int apus_fitting(const struct apus_vector *vectors, int count) {
    size_t room = INT_MAX;
    int taken = 0;
    for (; taken < count && vectors[taken].count <= room; taken++) room -= vectors[taken].count;
    return taken;
}

long apus_write_vectors_at(int descriptor, const struct apus_vector *vectors, int count, long position) {
    int taken = apus_fitting(vectors, count);
    if (taken == 0) return count == 0 ? 0 : apus_write_at(descriptor, vectors->start, vectors->count, position);
    return RETRIED(pwritev(descriptor, (const struct iovec *)vectors, taken, position));
}

void apus_reserve(int descriptor, long position, long count) { (void)descriptor, (void)position, (void)count; }
void apus_release_reserved(int descriptor) { (void)descriptor; }

int apus_write_back(int descriptor, long position, long count, _Bool waits) {
    (void)descriptor, (void)position, (void)count, (void)waits;
    return 0;
}

void apus_drop_pages(int descriptor, long position, long count) { (void)descriptor, (void)position, (void)count; }

_Bool apus_counts_as_cached(int descriptor, long position, long bytes, long pages) {
    (void)descriptor, (void)position, (void)bytes, (void)pages;
    return 0;
}

_Bool apus_can_sync_volume(int descriptor) {
    (void)descriptor;
    return 0;
}

int apus_sync_volume(int descriptor) {
    (void)descriptor;
    return -ENOTSUP;
}

// MARK: Pipes

int apus_set_flags(int descriptor, _Bool blocks) {
    if (fcntl(descriptor, F_SETFD, FD_CLOEXEC) < 0) return -errno;
    return blocks ? 0 : CHECKED(fcntl(descriptor, F_SETFL, O_NONBLOCK));
}

int apus_open_pipe(int ends[2], _Bool blocks) {
    int opened[2];
    apus_fill_closed_streams();
    if (pipe(opened) != 0) return -errno;
    int result = apus_set_flags(opened[0], blocks);
    if (result >= 0) result = apus_set_flags(opened[1], blocks);
    for (int end = 0; end < 2; end++) {
        if (result < 0) close(opened[end]);
        else ends[end] = opened[end];
    }
    return result < 0 ? result : 0;
}

// MARK: Threads

// As on Linux. The default on macOS is 512 KiB.
const size_t apus_thread_stack_bytes = 8 << 20;

// In POSIX a priority belongs to the whole process.
void apus_lower_priority(int steps) { (void)steps; }

int apus_allowed_processors(void) { return (int)sysconf(_SC_NPROCESSORS_ONLN); }

// MARK: Memory

int64_t apus_free_memory(void) { return 0; }
void apus_bound_arenas(int count) { (void)count; }
void apus_map_large_blocks(int bytes) { (void)bytes; }
void apus_prefer_huge_pages(void *start, size_t bytes) { (void)start, (void)bytes; }
void apus_release_start_data(void) {}

#endif

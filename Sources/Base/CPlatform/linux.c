// What only Linux can do, or does faster. portable.c has the same functions.
#include "system.h"
#ifndef APUS_PORTABLE
#include <fcntl.h>
#include <link.h>
#include <malloc.h>
#include <sched.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/sysinfo.h>
#include <sys/utsname.h>
#include <sys/vfs.h>
#include <unistd.h>

// MARK: Files

const long apus_most_descriptors = LONG_MAX;

long apus_write_vectors_at(int descriptor, const struct apus_vector *vectors, int count, long position) {
    return RETRIED(pwritev(descriptor, (const struct iovec *)vectors, count, position));
}

void apus_reserve(int descriptor, long position, long count) {
    (void)fallocate(descriptor, FALLOC_FL_KEEP_SIZE, position, count);
}

void apus_release_reserved(int descriptor) {
    struct stat status;
    if (fstat(descriptor, &status) != 0 || status.st_blocks * 512 - status.st_size <= 64 << 10) return;
    apus_truncate(descriptor, status.st_size);
    // Retention uses this time for records that have none.
    futimens(descriptor, (const struct timespec[]){status.st_atim, status.st_mtim});
}

// Both calls take a count of 0 for the rest of the file.
int apus_write_back(int descriptor, long position, long count, _Bool waits) {
    if (count == 0) return 0;
    int result = RETRIED(sync_file_range(descriptor, position, count, SYNC_FILE_RANGE_WRITE));
    // Sandboxes and some file systems refuse the call itself. Only a wait consumes an error, so none is lost here.
    if (result == -ENOSYS || result == -EPERM || result == -EOPNOTSUPP || result == -EINVAL || result == -ESPIPE) return 0;
    if (result < 0 || !waits) return result;
    return RETRIED(sync_file_range(descriptor, position, count, SYNC_FILE_RANGE_WAIT_AFTER));
}

void apus_drop_pages(int descriptor, long position, long count) {
    if (count > 0) (void)posix_fadvise(descriptor, position, count, POSIX_FADV_DONTNEED);
}

// cachestat is one call instead of three. It fails before Linux 6.5, and on an overlay file system the pages belong
// to another file and are not counted.
_Bool apus_counts_as_cached(int descriptor, long position, long bytes, long pages) {
    // Older headers have neither the number, which x86-64 and Arm share, nor the two structures.
    enum { cachestat = 451 };
    uint64_t range[2] = {(uint64_t)position, (uint64_t)bytes};
    struct { uint64_t cached, others[4]; } counts;
    return syscall(cachestat, descriptor, range, &counts, 0) == 0 && counts.cached == (uint64_t)pages;
}

// Before Linux 5.17, syncfs hides the failures of the file system's own journal and of the device's flush.
// Network and user-space file systems return before their server has synced.
_Bool apus_can_sync_volume(int descriptor) {
    struct utsname system;
    int major = 0, minor = 0;
    if (uname(&system) != 0 || sscanf(system.release, "%d.%d", &major, &minor) != 2) return 0;
    if (major < 5 || (major == 5 && minor < 17)) return 0;
    struct statfs status;
    if (fstatfs(descriptor, &status) != 0) return 0;
    switch ((uint32_t)status.f_type) {
    case 0xEF53:     // ext4
    case 0x58465342: // XFS
    case 0x9123683E: // btrfs
    case 0x01021994: // tmpfs: nothing to sync
        return 1;
    default:
        return 0;
    }
}

int apus_sync_volume(int descriptor) { return CHECKED(syncfs(descriptor)); }

// MARK: Threads

const size_t apus_thread_stack_bytes = 0;

// On Linux a priority belongs to a thread, and 0 is the calling one.
void apus_lower_priority(int steps) { setpriority(PRIO_PROCESS, 0, getpriority(PRIO_PROCESS, 0) + steps); }

int apus_allowed_processors(void) {
    cpu_set_t allowed[8]; // 8192 processors, the most that Linux is built for
    if (sched_getaffinity(0, sizeof allowed, allowed) != 0) return (int)sysconf(_SC_NPROCESSORS_ONLN);
    return CPU_COUNT_S(sizeof allowed, allowed);
}

// MARK: Memory

int64_t apus_free_memory(void) {
    struct sysinfo memory;
    return sysinfo(&memory) == 0 ? (int64_t)memory.freeram * memory.mem_unit : 0;
}

void apus_bound_arenas(int count) { mallopt(M_ARENA_MAX, count); }

void apus_map_large_blocks(int bytes) {
    mallopt(M_MMAP_THRESHOLD, bytes);
    mallopt(M_TRIM_THRESHOLD, 4 * bytes);
}

void apus_prefer_huge_pages(void *start, size_t bytes) { madvise(start, bytes, MADV_HUGEPAGE); }

static int release_read_only(struct dl_phdr_info *program, size_t size, void *unused) {
    (void)size, (void)unused;
    uintptr_t page = (uintptr_t)sysconf(_SC_PAGESIZE);
    for (int i = 0; i < program->dlpi_phnum; i++) {
        const ElfW(Phdr) *segment = &program->dlpi_phdr[i];
        if (segment->p_type != PT_LOAD || segment->p_flags != PF_R) continue;
        uintptr_t start = program->dlpi_addr + segment->p_vaddr, first = start / page * page;
        madvise((void *)first, start + segment->p_memsz - first, MADV_DONTNEED);
    }
    return 1; // The program itself comes first; its libraries are shared with others.
}

void apus_release_start_data(void) {
    dl_iterate_phdr(release_read_only, NULL);
    malloc_trim(0);
}

#endif

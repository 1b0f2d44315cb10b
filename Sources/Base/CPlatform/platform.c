#define _GNU_SOURCE
#include "cplatform.h"
#include <fcntl.h>
#include <link.h>
#include <malloc.h>
#include <pthread.h>
#include <sched.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <sys/utsname.h>
#include <sys/vfs.h>
#include <unistd.h>

int apus_epoll_control(int epoll, int operation, int descriptor, uint32_t events, uint64_t tag) {
    struct epoll_event event = {.events = events, .data = {.u64 = tag}};
    return epoll_ctl(epoll, operation, descriptor, &event);
}

uint64_t apus_epoll_tag(const struct epoll_event *event) { return event->data.u64; }

int apus_accept(int listener, struct sockaddr_storage *address, socklen_t *length) {
    return accept4(listener, (struct sockaddr *)address, length, SOCK_NONBLOCK | SOCK_CLOEXEC);
}

void apus_name_thread(const char *name) { pthread_setname_np(pthread_self(), name); }

// On Linux a priority belongs to a thread, and 0 is the calling one.
void apus_lower_priority(int steps) {
    setpriority(PRIO_PROCESS, 0, getpriority(PRIO_PROCESS, 0) + steps);
}

int apus_allowed_processors(void) {
    cpu_set_t allowed[8]; // 8192 processors, the most that Linux is built for
    if (sched_getaffinity(0, sizeof allowed, allowed) != 0) return (int)sysconf(_SC_NPROCESSORS_ONLN);
    return CPU_COUNT_S(sizeof allowed, allowed);
}

void apus_bound_arenas(int count) { mallopt(M_ARENA_MAX, count); }

void apus_map_large_blocks(int bytes) {
    mallopt(M_MMAP_THRESHOLD, bytes);
    mallopt(M_TRIM_THRESHOLD, 4 * bytes);
}

void apus_prefer_huge_pages(void *start, size_t bytes) { madvise(start, bytes, MADV_HUGEPAGE); }

int apus_can_syncfs(int descriptor) {
    struct utsname system;
    int major = 0, minor = 0;
    if (uname(&system) != 0 || sscanf(system.release, "%d.%d", &major, &minor) != 2) return 0;
    if (major < 5 || (major == 5 && minor < 8)) return 0;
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

int apus_syncfs(int descriptor) { return syncfs(descriptor); }

int64_t apus_cached_pages(int descriptor, int64_t position, int64_t count) {
    // Older headers have neither the number, which x86-64 and Arm share, nor the two structures.
    enum { cachestat = 451 };
    uint64_t range[2] = {(uint64_t)position, (uint64_t)count};
    struct { uint64_t cached, others[4]; } pages;
    return syscall(cachestat, descriptor, range, &pages, 0) == 0 ? (int64_t)pages.cached : -1;
}

int apus_reserve(int descriptor, int64_t position, int64_t count) {
    return fallocate(descriptor, FALLOC_FL_KEEP_SIZE, position, count);
}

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

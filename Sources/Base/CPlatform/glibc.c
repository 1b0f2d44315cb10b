// What POSIX leaves open, on Linux. Every build for Linux has it. darwin.c has the same functions.
#include "system.h"
#ifdef __linux__
#include <dlfcn.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/auxv.h>
#include <sys/file.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

// A failed sync is not repeated: the second call would not report what the first one lost.
int apus_sync_file(int descriptor) { return CHECKED(fdatasync(descriptor)); }
int apus_sync_directory(int descriptor) { return CHECKED(fsync(descriptor)); }

long apus_boot_id(char *text, size_t size) {
    int file = apus_open("/proc/sys/kernel/random/boot_id", APUS_OPEN_READ);
    if (file < 0) return file;
    long count = apus_read(file, text, size);
    close(file);
    return count;
}

// The lock belongs to this open file, so closing another descriptor of the same process does not release it.
static int lock_content(int descriptor, short kind) {
    struct flock whole = {.l_type = kind, .l_whence = SEEK_SET};
    return RETRIED(fcntl(descriptor, F_OFD_SETLK, &whole));
}

// Two locks, because neither kind sees the other: that of flock, and one on the content, as Java takes it.
int apus_lock(int descriptor) {
    int result = RETRIED(flock(descriptor, LOCK_EX | LOCK_NB));
    if (result < 0) return result;
    result = lock_content(descriptor, F_WRLCK);
    if (result != -EAGAIN && result != -EACCES) return result;
    // On SMB, flock is itself a lock on the content, and is in the way of the second one. If the content can be locked
    // once flock is released, nobody else has it, and that one lock keeps both kinds out.
    flock(descriptor, LOCK_UN);
    result = lock_content(descriptor, F_WRLCK);
    if (result < 0) return result;
    // It may instead be a local file whose owner has just let go, and then it needs flock. SMB refuses with EACCES.
    if (RETRIED(flock(descriptor, LOCK_EX | LOCK_NB)) != -EWOULDBLOCK) return 0;
    lock_content(descriptor, F_UNLCK);
    return -EWOULDBLOCK;
}

void apus_unlock(int descriptor) {
    lock_content(descriptor, F_UNLCK);
    flock(descriptor, LOCK_UN);
}

int apus_volume_capacity(const char *path, struct apus_capacity *capacity) {
    struct statvfs status;
    int result = RETRIED(statvfs(path, &status));
    if (result == 0) *capacity = (struct apus_capacity){status.f_frsize, status.f_blocks, status.f_bavail};
    return result;
}

int64_t apus_monotonic_nanoseconds(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000000000 + now.tv_nsec;
}

void apus_name_thread(const char *name) { pthread_setname_np(pthread_self(), name); }

char **apus_environment(void) { return environ; }

char *apus_program_path(void) {
    const char *path = (const char *)getauxval(AT_EXECFN);
    return path ? apus_real_path(path) : NULL;
}

void *apus_load_library(const char *name, int version, const char *formula, char *problem, size_t size) {
    (void)formula;
    char file[64];
    snprintf(file, sizeof file, "lib%s.so.%d", name, version);
    void *library = dlopen(file, RTLD_NOW | RTLD_LOCAL);
    if (!library) snprintf(problem, size, "%s", dlerror());
    return library;
}

void apus_install_advice(const char *debian, const char *formula, char *advice, size_t size) {
    (void)formula;
    snprintf(advice, size, "install it (Debian: %s) and start again", debian);
}

#endif

// What POSIX leaves open, on macOS. No test runs this file, so it is kept small. glibc.c has the same functions.
#include "system.h"
#ifdef __APPLE__
#include <crt_externs.h>
#include <dlfcn.h>
#include <fcntl.h>
#include <mach-o/dyld.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/sysctl.h>
#include <time.h>
#include <unistd.h>

// fsync leaves the data in the drive's cache, and F_FULLFSYNC empties that too. Some network and user-space file
// systems lack it. Any other failure stands: an fsync after an I/O error could succeed with the data lost.
int apus_sync_file(int descriptor) {
    int result = RETRIED(fcntl(descriptor, F_FULLFSYNC));
    if (result >= 0) return 0;
    _Bool is_unsupported = result == -ENOTSUP || result == -EOPNOTSUPP || result == -ENOTTY || result == -EINVAL;
    return is_unsupported ? RETRIED(fsync(descriptor)) : result;
}

int apus_sync_directory(int descriptor) { return apus_sync_file(descriptor); }

long apus_boot_id(char *text, size_t size) {
    if (sysctlbyname("kern.bootsessionuuid", text, &size, NULL, 0) != 0) return -errno;
    return (long)strnlen(text, size);
}

// One lock. Here flock and locks on the content see each other, so a second one would meet the first.
int apus_lock(int descriptor) { return RETRIED(flock(descriptor, LOCK_EX | LOCK_NB)); }

void apus_unlock(int descriptor) { flock(descriptor, LOCK_UN); }

// statvfs counts blocks in 32 bits.
int apus_volume_capacity(const char *path, struct apus_capacity *capacity) {
    struct statfs status;
    int result = RETRIED(statfs(path, &status));
    if (result == 0) *capacity = (struct apus_capacity){status.f_bsize, status.f_blocks, status.f_bavail};
    return result;
}

// The clock of poll's timeouts. CLOCK_MONOTONIC goes on while the machine sleeps, and has only microseconds.
int64_t apus_monotonic_nanoseconds(void) { return (int64_t)clock_gettime_nsec_np(CLOCK_UPTIME_RAW); }

void apus_name_thread(const char *name) { pthread_setname_np(name); }

char **apus_environment(void) { return *_NSGetEnviron(); }

char *apus_program_path(void) {
    char path[4 * PATH_MAX];
    uint32_t size = sizeof path;
    return _NSGetExecutablePath(path, &size) == 0 ? apus_real_path(path) : NULL;
}

// No name is without a folder, because dlopen would look for that in the working directory.
void *apus_load_library(const char *name, int version, const char *formula, char *problem, size_t size) {
    static const struct { const char *folder; _Bool has_formula; } places[] = {
        {"@rpath", 0}, // A copy that an app brings along
        {"/opt/homebrew/opt", 1},
        {"/usr/local/opt", 1},
        {"/opt/local/lib", 0}, // MacPorts
    };
    snprintf(problem, size, "lib%s.%d.dylib was not found", name, version);
    for (size_t index = 0; index < sizeof places / sizeof *places; index++) {
        char path[128];
        const char *folder = places[index].folder;
        if (places[index].has_formula)
            snprintf(path, sizeof path, "%s/%s/lib/lib%s.%d.dylib", folder, formula, name, version);
        else
            snprintf(path, sizeof path, "%s/lib%s.%d.dylib", folder, name, version);
        void *library = dlopen(path, RTLD_NOW | RTLD_LOCAL);
        if (library) return library;
        // The file may be for another processor, or the program's signature may forbid it.
        if (access(path, F_OK) == 0) snprintf(problem, size, "%s", dlerror());
    }
    return NULL;
}

void apus_install_advice(const char *debian, const char *formula, char *advice, size_t size) {
    (void)debian;
    snprintf(advice, size, "install it (brew install %s) and start again", formula);
}

#endif

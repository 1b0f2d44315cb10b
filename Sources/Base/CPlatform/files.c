// The calls on files and paths that are the same on every system.
#include "system.h"
#include <dirent.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#ifdef __APPLE__
#define MODIFIED st_mtimespec
#else
#define MODIFIED st_mtim
#endif

// MARK: Open files

void apus_fill_closed_streams(void) {
    for (int stream = STDIN_FILENO; stream <= STDERR_FILENO; stream++) {
        if (fcntl(stream, F_GETFD) >= 0) continue;
        int placeholder = open("/dev/null", (stream == STDIN_FILENO ? O_WRONLY : O_RDONLY) | O_CLOEXEC);
        // Another thread was faster.
        if (placeholder > STDERR_FILENO) close(placeholder);
    }
}

int apus_above_streams(int descriptor) {
    if (descriptor < 0 || descriptor > STDERR_FILENO) return descriptor;
    int moved = CHECKED(fcntl(descriptor, F_DUPFD_CLOEXEC, STDERR_FILENO + 1));
    close(descriptor);
    return moved;
}

int apus_open(const char *path, int mode) {
    static const int flags[] = {
        [APUS_OPEN_READ] = O_RDONLY,
        [APUS_OPEN_READ_WRITE] = O_RDWR,
        [APUS_OPEN_CREATE] = O_RDWR | O_CREAT,
        [APUS_OPEN_REPLACE] = O_RDWR | O_CREAT | O_TRUNC,
        [APUS_OPEN_OUTPUT] = O_WRONLY | O_CREAT | O_TRUNC,
        [APUS_OPEN_DIRECTORY] = O_RDONLY | O_DIRECTORY,
        [APUS_OPEN_EXPORT] = O_RDWR | O_CREAT,
    };
    _Bool is_for_user = mode == APUS_OPEN_OUTPUT || mode == APUS_OPEN_EXPORT;
    return OPENED(RETRIED(open(path, flags[mode] | O_CLOEXEC, is_for_user ? 0666 : 0640)));
}

// The descriptor is free whatever close returns, so it is never called twice.
void apus_close(int descriptor) { close(descriptor); }

static struct apus_file_status converted(const struct stat *status) {
    return (struct apus_file_status){
        .size = status->st_size,
        .modified = (int64_t)((uint64_t)status->MODIFIED.tv_sec * 1000 + (uint64_t)status->MODIFIED.tv_nsec / 1000000),
        .owner = status->st_uid,
        .is_file = S_ISREG(status->st_mode),
        .is_directory = S_ISDIR(status->st_mode),
    };
}

int apus_descriptor_status(int descriptor, struct apus_file_status *status) {
    struct stat found;
    int result = RETRIED(fstat(descriptor, &found));
    if (result == 0) *status = converted(&found);
    return result;
}

// macOS refuses a count beyond INT_MAX, where Linux moves fewer bytes.
static size_t bounded(size_t count) { return count < INT_MAX ? count : INT_MAX; }

long apus_read(int descriptor, void *into, size_t count) { return RETRIED(read(descriptor, into, bounded(count))); }

long apus_write(int descriptor, const void *from, size_t count) {
    return RETRIED(write(descriptor, from, bounded(count)));
}

long apus_read_at(int descriptor, void *into, size_t count, long position) {
    return RETRIED(pread(descriptor, into, bounded(count), position));
}

long apus_write_at(int descriptor, const void *from, size_t count, long position) {
    return RETRIED(pwrite(descriptor, from, bounded(count), position));
}

int apus_truncate(int descriptor, long size) { return RETRIED(ftruncate(descriptor, size)); }

static int is_mapping_cached(char *start, long bytes, long page) {
    enum { PAGES_AT_ONCE = 1024 };
    unsigned char flags[PAGES_AT_ONCE];
    for (long done = 0; done < bytes; done += PAGES_AT_ONCE * page) {
        long count = bytes - done < PAGES_AT_ONCE * page ? bytes - done : PAGES_AT_ONCE * page;
        if (mincore(start + done, (size_t)count, (void *)flags) != 0) return -errno;
        for (long index = 0; index < (count + page - 1) / page; index++)
            if (!(flags[index] & 1)) return 0;
    }
    return 1;
}

int apus_is_cached(int descriptor, long position, long count) {
    long page = getpagesize(), first = position - position % page, bytes = position + count - first;
    if (bytes > 0 && apus_counts_as_cached(descriptor, first, bytes, (bytes + page - 1) / page)) return 1;
    // The mapping is only asked about, and never accessed.
    void *start = mmap(NULL, (size_t)bytes, PROT_NONE, MAP_SHARED, descriptor, first);
    if (start == MAP_FAILED) return 0;
    int is_cached = is_mapping_cached(start, bytes, page);
    munmap(start, (size_t)bytes);
    return is_cached;
}

_Bool apus_is_locked(int descriptor) {
    struct flock whole = {.l_type = F_WRLCK, .l_whence = SEEK_SET};
    return fcntl(descriptor, F_GETLK, &whole) == 0 && whole.l_type != F_UNLCK;
}

// MARK: Paths

int apus_path_status(const char *path, struct apus_file_status *status) {
    struct stat found;
    int result = RETRIED(stat(path, &found));
    if (result == 0) *status = converted(&found);
    return result;
}

// These five are not repeated: on a network file system an interrupted one may have taken effect.
int apus_create_directory(const char *path) { return CHECKED(mkdir(path, 0750)); }
int apus_rename(const char *path, const char *target) { return CHECKED(rename(path, target)); }
int apus_link(const char *path, const char *target) { return CHECKED(link(path, target)); }
int apus_remove(const char *path) { return CHECKED(unlink(path)); }
int apus_remove_directory(const char *path) { return CHECKED(rmdir(path)); }

int apus_set_modified(const char *path, int64_t milliseconds) {
    struct timespec moment = {.tv_sec = milliseconds / 1000, .tv_nsec = milliseconds % 1000 * 1000000};
    struct timespec read_and_modified[] = {moment, moment};
    return RETRIED(utimensat(AT_FDCWD, path, read_and_modified, 0));
}

int apus_close_to_others(const char *path) {
    int descriptor = RETRIED(open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
    if (descriptor < 0) return descriptor;
    struct stat found;
    int result = RETRIED(fstat(descriptor, &found));
    if (result == 0 && (found.st_mode & S_IRWXO)) {
        // The sticky bit marks a directory that is meant to be shared, such as /tmp.
        _Bool is_own = found.st_uid == geteuid() && !(found.st_mode & S_ISVTX);
        result = is_own ? RETRIED(fchmod(descriptor, found.st_mode & 07770)) : -EPERM;
    }
    close(descriptor);
    return result;
}

int apus_check_access(const char *path) { return RETRIED(access(path, R_OK | W_OK)); }

int apus_open_listing(const char *path, void **listing) {
    *listing = opendir(path);
    return *listing ? 0 : -errno;
}

int apus_next_name(void *listing, const char **name) {
    errno = 0;
    struct dirent *entry = readdir(listing);
    *name = entry ? entry->d_name : NULL;
    return entry ? 0 : -errno;
}

void apus_close_listing(void *listing) { closedir(listing); }

char *apus_real_path(const char *path) { return realpath(path, NULL); }

char *apus_working_directory(void) { return getcwd(NULL, 0); }

_Bool apus_matches_glob(const char *pattern, const char *name) { return fnmatch(pattern, name, 0) == 0; }

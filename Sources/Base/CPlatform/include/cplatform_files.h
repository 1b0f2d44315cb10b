// Files, directories and the standard streams.
#ifndef APUS_CPLATFORM_FILES_H
#define APUS_CPLATFORM_FILES_H

#include "cplatform_memory.h"

#define APUS_STANDARD_INPUT 0
#define APUS_STANDARD_OUTPUT 1
#define APUS_STANDARD_ERROR 2

#define APUS_OPEN_READ 0
#define APUS_OPEN_READ_WRITE 1
#define APUS_OPEN_CREATE 2
#define APUS_OPEN_REPLACE 3
// As APUS_OPEN_REPLACE, for writing only.
#define APUS_OPEN_OUTPUT 4
#define APUS_OPEN_DIRECTORY 5
// As APUS_OPEN_CREATE, for a file that other programs read.
#define APUS_OPEN_EXPORT 6

// The most vectors that one write takes.
#define APUS_MOST_VECTORS 1024

struct apus_file_status {
    int64_t size;
    // Milliseconds since 1970.
    int64_t modified;
    uint32_t owner;
    _Bool is_file, is_directory;
};

struct apus_capacity {
    uint64_t block_bytes, blocks, free_blocks;
};

// MARK: Open files

// Returns a descriptor. `mode` is one of APUS_OPEN_*. A new file has no rights for others, except that the umask
// alone decides with APUS_OPEN_OUTPUT and APUS_OPEN_EXPORT.
int apus_open(const char *path, int mode);
void apus_close(int descriptor);
int apus_descriptor_status(int descriptor, struct apus_file_status *status);

// These return how many bytes they moved, which may be fewer than were asked for.
long apus_read(int descriptor, void *into, size_t count);
long apus_write(int descriptor, const void *from, size_t count);
long apus_read_at(int descriptor, void *into, size_t count, long position);
long apus_write_at(int descriptor, const void *from, size_t count, long position);
long apus_write_vectors_at(int descriptor, const struct apus_vector *vectors, int count, long position);

int apus_truncate(int descriptor, long size);

// Hints: to set blocks aside without changing the file's size, and to give back those beyond its end.
void apus_reserve(int descriptor, long position, long count);
void apus_release_reserved(int descriptor);

// 1 if all these bytes are in the page cache, 0 if not, and negative if the system refuses to say. It does not wait for a disk.
int apus_is_cached(int descriptor, long position, long count);

// Starts writing the changed pages to the disk, and waits for them if told to. That is not a sync. Where the system
// cannot do it, it returns 0.
int apus_write_back(int descriptor, long position, long count, _Bool waits);

// A hint to free these pages of the page cache.
void apus_drop_pages(int descriptor, long position, long count);

// MARK: Durability

// When these return 0, the file's content and size, or the directory's entries, survive a power cut.
int apus_sync_file(int descriptor);
int apus_sync_directory(int descriptor);

// Whether apus_sync_volume on the file system of `descriptor` reaches the device and reports every failed
// write-back.
_Bool apus_can_sync_volume(int descriptor);
int apus_sync_volume(int descriptor);

// Writes a text that changes when the machine restarts, and at no other time. Returns its length.
long apus_boot_id(char *text, size_t size);

// MARK: Locks

// Locks the whole file against this process's other descriptors, other processes and Java programs. It does not
// wait: a lock that is taken fails with EWOULDBLOCK or EACCES.
int apus_lock(int descriptor);
void apus_unlock(int descriptor);

// Whether somebody holds that lock. It takes no lock itself.
_Bool apus_is_locked(int descriptor);

// MARK: Paths

int apus_path_status(const char *path, struct apus_file_status *status);
int apus_volume_capacity(const char *path, struct apus_capacity *capacity);
int apus_create_directory(const char *path);
int apus_rename(const char *path, const char *target);
int apus_link(const char *path, const char *target);
int apus_set_modified(const char *path, int64_t milliseconds);
int apus_remove(const char *path);
int apus_remove_directory(const char *path);

// Removes the rights of others from a directory of this user that is not sticky. It does not follow a link.
int apus_close_to_others(const char *path);

// Returns 0 if this process may read and write the file or directory.
int apus_check_access(const char *path);

// A directory's names, with "." and "..". apus_next_name sets `name` to NULL at the end, and otherwise to a text
// that is valid until the next call.
int apus_open_listing(const char *path, void **listing);
int apus_next_name(void *listing, const char **name);
void apus_close_listing(void *listing);

// These return a text that the caller frees with apus_free, or NULL.
char *apus_real_path(const char *path);
char *apus_working_directory(void);

// Whether a name matches a pattern of the shell.
_Bool apus_matches_glob(const char *pattern, const char *name);

#endif

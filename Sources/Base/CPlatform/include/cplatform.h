// What Swift cannot say on Linux: headers that `import Glibc` leaves out, the fields of a union,
// and machine instructions.
#ifndef APUS_CPLATFORM_H
#define APUS_CPLATFORM_H

#ifdef __linux__
#include <features.h>
#endif

// Every module is built on this header, so a build for another system stops here. Durability and locking
// rely on what Linux's calls promise: on macOS, for one, fsync does not reach the disk.
#if !defined(__linux__) || !defined(__GLIBC__)
#error "Apus builds only on Linux with glibc. On another system, build and run it in a Linux container."
#else

#include <stdint.h>
#include <stddef.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/sendfile.h>
#include <sys/socket.h>
#include <sys/uio.h>

// 1 where the processor has the instructions that apus_crc32c_hardware needs.
int apus_crc32c_is_available(void);

// CRC-32C of `length` bytes, continuing from `crc` (0 at the start).
uint32_t apus_crc32c_hardware(uint32_t crc, const void *data, size_t length);

// epoll_ctl with the event's 64-bit tag, which is a C union.
int apus_epoll_control(int epoll, int operation, int descriptor, uint32_t events, uint64_t tag);
uint64_t apus_epoll_tag(const struct epoll_event *event);

// accept4, hidden by `import Glibc`: the new descriptor is non-blocking and closed on exec.
int apus_accept(int listener, struct sockaddr_storage *address, socklen_t *length);

// Names the calling thread, at most 15 bytes, for the operator's tools.
void apus_name_thread(const char *name);

// Makes the calling thread nicer to others, by so many steps.
void apus_lower_priority(int steps);

// How many processors the calling thread may run on.
int apus_allowed_processors(void);

// Has malloc keep at most `count` arenas. Each takes 64 MiB of addresses, and keeps what it has freed to
// itself. Before there are other threads.
void apus_bound_arenas(int count);

// malloc maps each block of so many bytes or more by itself, and unmaps it when it is freed.
void apus_map_large_blocks(int bytes);

// Asks for huge pages in these bytes, which begin at a page. A kernel without them ignores it.
void apus_prefer_huge_pages(void *start, size_t bytes);

// 1 where syncfs on the file system of `descriptor` reaches the device and reports every failed
// write-back: Linux 5.8 or later, on a file system known to do so (network and user-space ones
// return before their server has synced).
int apus_can_syncfs(int descriptor);

// syncfs, hidden by `import Glibc`.
int apus_syncfs(int descriptor);

// How many pages of these bytes of a file are in the page cache, by cachestat. -1 before Linux 6.5, or
// where the call is not allowed.
int64_t apus_cached_pages(int descriptor, int64_t position, int64_t count);

// fallocate that keeps the file's size, hidden by `import Glibc`.
int apus_reserve(int descriptor, int64_t position, int64_t count);

// Unmaps the pages of the program's read-only data: after the start hardly anyone reads them, and who
// does finds them in the page cache.
void apus_release_start_data(void);

// Starts a program, which is looked for as a shell does, with this process' environment, no signal blocked,
// and SIGPIPE as the system has it. Its output and errors go to these descriptors, or where ours go: -1.
// Returns its id, or -1 and errno.
//
// An attendant is killed when the calling thread ends, and hears no signal from the terminal.
int apus_start(const char *program, char *const arguments[], int output, int errors, int is_attendant);

// The path under which this program was started; NULL where the system does not say.
const char *apus_program_path(void);

/// Whether this process ignores the signal.
int apus_is_ignored(int number);

#endif
#endif

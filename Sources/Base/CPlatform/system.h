// What the files of this target, CSockets and CChildren share. Each includes it first.
#ifndef APUS_SYSTEM_H
#define APUS_SYSTEM_H

#ifdef __linux__
#define _GNU_SOURCE
#endif

#include "cplatform.h"
#include <limits.h>
#include <signal.h>
#include <sys/uio.h>

// A build for Linux takes the portable code if it defines APUS_PORTABLE.
#if defined(__APPLE__) && !defined(APUS_PORTABLE)
#define APUS_PORTABLE 1
#endif

// The result of a call that fails with -1 and errno, in the form of this target.
#define CHECKED(call) __extension__({ __typeof__(call) result_ = (call); result_ < 0 ? -errno : result_; })

// The same, for a call that is repeated when a signal interrupts it.
#define RETRIED(call) __extension__({                   \
    __typeof__(call) retried_;                          \
    do retried_ = CHECKED(call);                        \
    while (retried_ == -EINTR);                         \
    retried_;                                           \
})

// The result of a checked call that returns a new descriptor, which is then none of the standard streams.
#define OPENED(result) (apus_fill_closed_streams(), apus_above_streams(result))

_Static_assert(
    sizeof(struct apus_vector) == sizeof(struct iovec) &&
        offsetof(struct apus_vector, start) == offsetof(struct iovec, iov_base) &&
        offsetof(struct apus_vector, count) == offsetof(struct iovec, iov_len),
    "a vector is passed to the system as an iovec");

// MARK: From files.c

// Puts a placeholder on each closed standard stream, so that no file gets its number even for a moment. Another thread
// could print into it then. Using the stream still fails with EBADF, and a program that is started finds it closed.
void apus_fill_closed_streams(void);

// Moves a descriptor that got a standard stream's number all the same, or closes it and fails. It passes an error on.
int apus_above_streams(int descriptor);

// MARK: From linux.c or portable.c

// The most descriptors that the poller can watch.
extern const long apus_most_descriptors;

// The stack of a new thread; 0 for the system's default.
extern const size_t apus_thread_stack_bytes;

// Whether the system can tell without a mapping that these pages are cached. False means that it is unknown.
_Bool apus_counts_as_cached(int descriptor, long position, long bytes, long pages);

// MARK: From signals.c

sigset_t apus_signal_set(const int *numbers);
_Bool apus_is_ignored(int number);

#endif

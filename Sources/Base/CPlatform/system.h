// What the files of this target share. Each includes it first.
#ifndef APUS_SYSTEM_H
#define APUS_SYSTEM_H

#ifdef __linux__
#define _GNU_SOURCE
#endif

#include "cplatform.h"
#include <limits.h>
#include <signal.h>
#include <sys/socket.h>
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

_Static_assert(
    sizeof(struct apus_vector) == sizeof(struct iovec) &&
        offsetof(struct apus_vector, start) == offsetof(struct iovec, iov_base) &&
        offsetof(struct apus_vector, count) == offsetof(struct iovec, iov_len),
    "a vector is passed to the system as an iovec");
_Static_assert(
    sizeof(((struct apus_address *)0)->storage) == sizeof(struct sockaddr_storage) &&
        sizeof(socklen_t) == sizeof(uint32_t),
    "an address is passed to the system as a sockaddr_storage and a socklen_t");

// How many events one wait returns at most.
enum { EVENTS_AT_ONCE = 256 };

// MARK: From linux.c or portable.c

// The most descriptors that the poller can watch.
extern const long apus_most_descriptors;

// The stack of a new thread; 0 for the system's default.
extern const size_t apus_thread_stack_bytes;

// Whether the system can tell without a mapping that these pages are cached. False means that it is unknown.
_Bool apus_counts_as_cached(int descriptor, long position, long bytes, long pages);

// MARK: From glibc.c or darwin.c

// Keeps writes to the socket from raising SIGPIPE, where MSG_NOSIGNAL cannot be relied on for that.
int apus_silence_socket(int socket);

// Whether binding the address would succeed, although another socket has its port and would get the same IPv4 clients.
_Bool apus_would_share_port(const struct apus_address *address);

// MARK: From signals.c

// The signals of apus_catch_parent_signals. The list ends with 0.
extern const int apus_parent_signals[];

sigset_t apus_signal_set(const int *numbers);
_Bool apus_is_ignored(int number);

// A process that ignores SIGCHLD is not told how its children ended.
void apus_keep_exit_codes(void);

#endif

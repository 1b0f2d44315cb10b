// The poller on epoll. portable_poller.c has the same functions.
#include "sockets.h"
#ifndef APUS_PORTABLE
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

_Static_assert(
    APUS_READABLE == EPOLLIN && APUS_WRITABLE == EPOLLOUT && APUS_BROKEN == (EPOLLERR | EPOLLHUP) &&
        APUS_PEER_ENDED == EPOLLRDHUP && APUS_CHANGES_ONLY == EPOLLET,
    "readiness is passed to epoll as it is");

struct apus_poller {
    int epoll;
    // It is watched for changes only, so each write is one event and the counter is never read.
    int wakeup;
    struct epoll_event events[EVENTS_AT_ONCE];
};

static int control(struct apus_poller *poller, int operation, int descriptor, uint32_t readiness, uint64_t tag) {
    struct epoll_event event = {.events = readiness, .data = {.u64 = tag}};
    return CHECKED(epoll_ctl(poller->epoll, operation, descriptor, &event));
}

int apus_poller_create(struct apus_poller **created) {
    struct apus_poller *poller = malloc(sizeof *poller);
    if (!poller) return -ENOMEM;
    poller->wakeup = -1;
    int result = poller->epoll = OPENED(CHECKED(epoll_create1(EPOLL_CLOEXEC)));
    if (result >= 0) result = poller->wakeup = OPENED(CHECKED(eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC)));
    if (result >= 0) result = control(poller, EPOLL_CTL_ADD, poller->wakeup, EPOLLIN | EPOLLET, APUS_WAKE_TAG);
    if (result < 0) apus_poller_destroy(poller);
    else *created = poller;
    return result;
}

void apus_poller_destroy(struct apus_poller *poller) {
    if (poller->epoll >= 0) close(poller->epoll);
    if (poller->wakeup >= 0) close(poller->wakeup);
    free(poller);
}

int apus_poller_add(struct apus_poller *poller, int socket, uint32_t readiness, uint64_t tag) {
    return control(poller, EPOLL_CTL_ADD, socket, readiness, tag);
}

int apus_poller_change(struct apus_poller *poller, int socket, uint32_t readiness, uint64_t tag) {
    return control(poller, EPOLL_CTL_MOD, socket, readiness, tag);
}

void apus_poller_remove(struct apus_poller *poller, int socket) { control(poller, EPOLL_CTL_DEL, socket, 0, 0); }

// epoll sees each change, and forgets a closed socket, by itself.
void apus_poller_watch_again(struct apus_poller *poller, int socket, uint32_t readiness) {
    (void)poller, (void)socket, (void)readiness;
}
void apus_poller_will_close(struct apus_poller *poller, int socket) { (void)poller, (void)socket; }

int apus_poller_wait(struct apus_poller *poller, int milliseconds) {
    int count = CHECKED(epoll_wait(poller->epoll, poller->events, EVENTS_AT_ONCE, milliseconds));
    return count == -EINTR ? 0 : count;
}

struct apus_event apus_poller_event(const struct apus_poller *poller, int index) {
    return (struct apus_event){poller->events[index].data.u64, poller->events[index].events};
}

// The write fails only when the counter is full, and then there is an event already.
void apus_poller_wake(struct apus_poller *poller) { eventfd_write(poller->wakeup, 1); }

#endif

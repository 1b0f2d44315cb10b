// The poller on poll. Each wait passes every socket to the system, so it suits hundreds of connections.
//
// poll reports a socket for as long as it is ready. For APUS_CHANGES_ONLY, a direction is muted once it is reported,
// until apus_poller_watch_again.
//
// A connection that was reset must be reported as broken, because its unread requests are no longer wanted. poll's flags
// cannot tell: macOS sets POLLHUP also when the peer merely stops sending, and sets nothing for a muted socket. So
// the poller asks whether the socket still has a peer: after a hang-up, and at each wait while reading is muted.
//
// Invariants: `polled[i]` and `watches[i]` describe one descriptor, and `place_of` leads from it to i. Place 0 is the
// wake-up pipe. A descriptor whose directions are all muted is negative in `polled`, so that poll ignores it.
#include "sockets.h"
#ifdef APUS_PORTABLE
#include "../CPlatform/portable.h"
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

// The longest wait while a connection's reading is muted.
enum { RESET_CHECK_MILLISECONDS = 100 };

struct watch {
    int descriptor;
    _Bool is_for_changes, is_for_reading;
    uint64_t tag;
};

struct apus_poller {
    int wakeup[2];
    struct pollfd *polled;
    struct watch *watches;
    int count, capacity;
    // By descriptor; 0 for one that is not in the set.
    int *place_of;
    int place_count;
    // Where the next search for events begins, so that no socket is passed over twice.
    int first;
    struct apus_event events[EVENTS_AT_ONCE];
};

static short directions(uint32_t readiness) {
    return (short)((readiness & APUS_READABLE ? POLLIN : 0) | (readiness & APUS_WRITABLE ? POLLOUT : 0));
}

static void set_directions(struct apus_poller *poller, int place, short wanted) {
    poller->polled[place] = (struct pollfd){.fd = wanted ? poller->watches[place].descriptor : -1, .events = wanted};
}

static void set_watch(struct apus_poller *poller, int place, int descriptor, uint32_t readiness, uint64_t tag) {
    poller->watches[place] = (struct watch){descriptor, readiness & APUS_CHANGES_ONLY, readiness & APUS_READABLE, tag};
    set_directions(poller, place, directions(readiness));
}

static int place_of(const struct apus_poller *poller, int socket) {
    return socket < poller->place_count ? poller->place_of[socket] : 0;
}

static _Bool make_room(struct apus_poller *poller, int descriptor) {
    if (poller->count == poller->capacity) {
        size_t capacity = 2 * (size_t)poller->capacity + 16;
        struct pollfd *polled = realloc(poller->polled, capacity * sizeof *polled);
        if (!polled) return 0;
        poller->polled = polled;
        struct watch *watches = realloc(poller->watches, capacity * sizeof *watches);
        if (!watches) return 0;
        poller->watches = watches;
        poller->capacity = (int)capacity;
    }
    if (descriptor >= poller->place_count) {
        size_t old = (size_t)poller->place_count, count = (size_t)descriptor + 256;
        int *places = realloc(poller->place_of, count * sizeof *places);
        if (!places) return 0;
        memset(places + old, 0, (count - old) * sizeof *places);
        poller->place_of = places;
        poller->place_count = (int)count;
    }
    return 1;
}

// MARK: The set

int apus_poller_create(struct apus_poller **created) {
    struct apus_poller *poller = calloc(1, sizeof *poller);
    if (!poller) return -ENOMEM;
    poller->wakeup[0] = poller->wakeup[1] = -1;
    int result = apus_open_pipe(poller->wakeup, 0);
    if (result == 0) result = apus_poller_add(poller, poller->wakeup[0], APUS_READABLE, APUS_WAKE_TAG);
    if (result < 0) apus_poller_destroy(poller);
    else *created = poller;
    return result;
}

void apus_poller_destroy(struct apus_poller *poller) {
    for (int end = 0; end < 2; end++)
        if (poller->wakeup[end] >= 0) close(poller->wakeup[end]);
    free(poller->polled);
    free(poller->watches);
    free(poller->place_of);
    free(poller);
}

int apus_poller_add(struct apus_poller *poller, int socket, uint32_t readiness, uint64_t tag) {
    if (place_of(poller, socket)) return -EEXIST;
    if (poller->count == apus_most_descriptors) return -EMFILE;
    if (!make_room(poller, socket)) return -ENOMEM;
    poller->place_of[socket] = poller->count;
    set_watch(poller, poller->count++, socket, readiness, tag);
    return 0;
}

int apus_poller_change(struct apus_poller *poller, int socket, uint32_t readiness, uint64_t tag) {
    int place = place_of(poller, socket);
    if (!place) return -ENOENT;
    set_watch(poller, place, socket, readiness, tag);
    return 0;
}

void apus_poller_watch_again(struct apus_poller *poller, int socket, uint32_t readiness) {
    int place = place_of(poller, socket);
    if (place) set_directions(poller, place, poller->polled[place].events | directions(readiness));
}

void apus_poller_remove(struct apus_poller *poller, int socket) {
    int place = place_of(poller, socket);
    if (!place) return;
    int last = --poller->count;
    poller->polled[place] = poller->polled[last];
    poller->watches[place] = poller->watches[last];
    poller->place_of[poller->watches[place].descriptor] = place;
    poller->place_of[socket] = 0;
}

void apus_poller_will_close(struct apus_poller *poller, int socket) { apus_poller_remove(poller, socket); }

// MARK: Waiting

static _Bool is_reading_muted(const struct apus_poller *poller, int place) {
    return poller->watches[place].is_for_reading && !(poller->polled[place].events & POLLIN);
}

static _Bool has_peer(int socket) {
    struct sockaddr_storage peer;
    if (getpeername(socket, (struct sockaddr *)&peer, &(socklen_t){sizeof peer}) == 0) return 1;
    // macOS gives EINVAL when both directions are closed.
    return errno != ENOTCONN && errno != EINVAL;
}

// What the socket is ready for, if anything. After a hang-up that is every watched direction, so that the next read or
// write finds out more.
static uint32_t take_readiness(struct apus_poller *poller, int place) {
    struct pollfd polled = poller->polled[place];
    _Bool has_hung_up = polled.revents & (POLLHUP | POLLERR | POLLNVAL);
    short ready = has_hung_up ? polled.events : polled.revents & polled.events;
    uint32_t readiness = (ready & POLLIN ? APUS_READABLE : 0) | (ready & POLLOUT ? APUS_WRITABLE : 0);
    if (!poller->watches[place].is_for_changes) return readiness;
    if ((has_hung_up || is_reading_muted(poller, place)) && !has_peer(poller->watches[place].descriptor))
        readiness |= APUS_BROKEN;
    set_directions(poller, place, polled.events & ~ready);
    return readiness;
}

// poll cannot wait for network buffers, so without a pause the loop would spin for as long as they are short. Returns
// what is left of the wait.
static int pause_for_buffers(int milliseconds) {
    if (!apus_lacked_buffers || milliseconds == 0) return milliseconds;
    apus_lacked_buffers = 0;
    nanosleep(&(struct timespec){.tv_nsec = 1000 * 1000}, NULL);
    return milliseconds > 0 ? milliseconds - 1 : milliseconds;
}

int apus_poller_wait(struct apus_poller *poller, int milliseconds) {
    milliseconds = pause_for_buffers(milliseconds);
    for (int place = 1; place < poller->count && (milliseconds < 0 || milliseconds > RESET_CHECK_MILLISECONDS); place++)
        if (is_reading_muted(poller, place)) milliseconds = RESET_CHECK_MILLISECONDS;
    int result = CHECKED(poll(poller->polled, (nfds_t)poller->count, milliseconds));
    // EAGAIN and ENOMEM say that the kernel is short of memory for the moment.
    if (result < 0) return result == -EINTR || result == -EAGAIN || result == -ENOMEM ? 0 : result;
    // Bytes that are left wake the next wait.
    char wakeups[64];
    if (poller->polled[0].revents) apus_read(poller->wakeup[0], wakeups, sizeof wakeups);
    int count = 0, place = poller->first;
    for (int step = 0; step < poller->count && count < EVENTS_AT_ONCE; step++, place++) {
        if (place >= poller->count) place = 0;
        uint32_t readiness = take_readiness(poller, place);
        if (readiness) poller->events[count++] = (struct apus_event){poller->watches[place].tag, readiness};
    }
    poller->first = place;
    return count;
}

struct apus_event apus_poller_event(const struct apus_poller *poller, int index) { return poller->events[index]; }

// The write fails only when the pipe is full, and then there is an event already.
void apus_poller_wake(struct apus_poller *poller) { apus_write(poller->wakeup[1], "", 1); }

#endif

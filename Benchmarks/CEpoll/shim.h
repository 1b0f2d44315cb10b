// What the bare servers need of Linux and `import Glibc` leaves out. They measure the system's own calls, so they
// do not go through CPlatform.
#include <sys/epoll.h>
#include <sys/sendfile.h>

// An event's tag is in a union.
static inline int apus_epoll_control(int epoll, int operation, int descriptor, uint32_t events, uint64_t tag) {
    struct epoll_event event = {.events = events, .data = {.u64 = tag}};
    return epoll_ctl(epoll, operation, descriptor, &event);
}

static inline uint64_t apus_epoll_tag(const struct epoll_event *event) { return event->data.u64; }

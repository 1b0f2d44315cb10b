// The calls on addresses and sockets that are the same on every system.
#include "sockets.h"
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

// macOS has another name for it.
#ifndef TCP_KEEPIDLE
#define TCP_KEEPIDLE TCP_KEEPALIVE
#endif

// MARK: Addresses

static const struct sockaddr *raw(const struct apus_address *address) { return (const void *)address->storage; }

_Bool apus_is_ipv6(const struct apus_address *address) {
    struct sockaddr head;
    memcpy(&head, address->storage, sizeof head);
    return head.sa_family == AF_INET6;
}

int apus_describe_address(const struct apus_address *address, char *host, size_t size) {
    char port[8];
    int failure = getnameinfo(
        raw(address), address->length, host, (socklen_t)size, port, sizeof port, NI_NUMERICHOST | NI_NUMERICSERV);
    return failure ? -1 : atoi(port);
}

long apus_resolve(const char *host, uint16_t port, _Bool listens, struct apus_address **list, const char **problem) {
    struct addrinfo *found, hints = {
        .ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV | (listens ? AI_PASSIVE : 0)};
    char service[8];
    snprintf(service, sizeof service, "%d", port);
    int failure = getaddrinfo(host, service, &hints, &found);
    if (failure) {
        *problem = failure == EAI_SYSTEM ? strerror(errno) : gai_strerror(failure);
        return -1;
    }
    size_t room = 1;
    for (const struct addrinfo *entry = found; entry; entry = entry->ai_next) room++;
    *list = calloc(room, sizeof **list);
    long count = 0;
    for (const struct addrinfo *entry = found; entry && *list; entry = entry->ai_next) {
        if (!entry->ai_addr || entry->ai_addrlen > sizeof(struct sockaddr_storage)) continue;
        memcpy((*list)[count].storage, entry->ai_addr, entry->ai_addrlen);
        (*list)[count++].length = entry->ai_addrlen;
    }
    freeaddrinfo(found);
    if (!*list) *problem = strerror(ENOMEM);
    return *list ? count : -1;
}

// MARK: Sockets

int apus_bind(int socket, const struct apus_address *address) {
    if (apus_would_share_port(address)) return -EADDRINUSE;
    return RETRIED(bind(socket, raw(address), address->length));
}

int apus_listen(int socket, int backlog) { return RETRIED(listen(socket, backlog)); }

// An interrupted connection goes on by itself, so the call is not repeated.
int apus_connect(int socket, const struct apus_address *address) {
    int result = CHECKED(connect(socket, raw(address), address->length));
    return result == -EINPROGRESS || result == -EINTR ? -EAGAIN : result;
}

int apus_pending_error(int socket) {
    int code = 0;
    socklen_t size = sizeof code;
    return getsockopt(socket, SOL_SOCKET, SO_ERROR, &code, &size) == 0 ? code : errno;
}

struct apus_address apus_local_address(int socket) {
    struct apus_address address = {.length = sizeof address.storage};
    getsockname(socket, (void *)address.storage, &address.length);
    return address;
}

void apus_set_option(int socket, int option, int value) {
    static const struct { int level, name; } options[] = {
        [APUS_OPTION_NO_DELAY] = {IPPROTO_TCP, TCP_NODELAY},
        [APUS_OPTION_KEEP_ALIVE] = {SOL_SOCKET, SO_KEEPALIVE},
        [APUS_OPTION_SEND_BUFFER] = {SOL_SOCKET, SO_SNDBUF},
        [APUS_OPTION_RECEIVE_BUFFER] = {SOL_SOCKET, SO_RCVBUF},
        [APUS_OPTION_REUSE_ADDRESS] = {SOL_SOCKET, SO_REUSEADDR},
        [APUS_OPTION_IPV6_ONLY] = {IPPROTO_IPV6, IPV6_V6ONLY},
        [APUS_OPTION_KEEP_ALIVE_DELAY] = {IPPROTO_TCP, TCP_KEEPIDLE},
        [APUS_OPTION_KEEP_ALIVE_INTERVAL] = {IPPROTO_TCP, TCP_KEEPINTVL},
        [APUS_OPTION_KEEP_ALIVE_COUNT] = {IPPROTO_TCP, TCP_KEEPCNT},
    };
    setsockopt(socket, options[option].level, options[option].name, &value, sizeof value);
}

void apus_reset_at_close(int socket) {
    struct linger none = {.l_onoff = 1, .l_linger = 0};
    setsockopt(socket, SOL_SOCKET, SO_LINGER, &none, sizeof none);
}

long apus_receive(int socket, void *first, size_t first_count, void *second, size_t second_count) {
    if (first_count == 0) return RETRIED(recv(socket, second, second_count, 0));
    struct iovec both[] = {{first, first_count}, {second, second_count}};
    return RETRIED(readv(socket, both, 2));
}

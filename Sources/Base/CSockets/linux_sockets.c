// The calls on sockets that only Linux has. portable_sockets.c has the same functions.
#include "sockets.h"
#ifndef APUS_PORTABLE
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/sendfile.h>

int apus_open_socket(const struct apus_address *address) {
    int family = apus_is_ipv6(address) ? AF_INET6 : AF_INET;
    return OPENED(CHECKED(socket(family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0)));
}

int apus_accept(int listener, struct apus_address *peer) {
    peer->length = sizeof peer->storage;
    int flags = SOCK_NONBLOCK | SOCK_CLOEXEC;
    return OPENED(RETRIED(accept4(listener, (struct sockaddr *)peer->storage, &peer->length, flags)));
}

void apus_cork(int socket, _Bool is_on) { setsockopt(socket, IPPROTO_TCP, TCP_CORK, &(int){is_on}, sizeof(int)); }

// A peer that is alive and does not read answers each probe of its window, so at most one is ever open.
long apus_unacknowledged_milliseconds(int socket) {
    struct tcp_info info = {0};
    if (getsockopt(socket, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){sizeof info}) != 0) return -1;
    if (info.tcpi_retransmits > 0 || info.tcpi_probes > 1) return info.tcpi_last_ack_recv;
    return info.tcpi_unacked > 0 || info.tcpi_backoff > 0 ? 0 : -1;
}

long apus_send(int socket, const void *vectors, int count, _Bool more) {
    struct msghdr message = {.msg_iov = (struct iovec *)vectors, .msg_iovlen = (size_t)count};
    return RETRIED(sendmsg(socket, &message, MSG_NOSIGNAL | (more ? MSG_MORE : 0)));
}

_Bool apus_can_send_files(void) { return 1; }

long apus_send_file(int socket, int file, long position, size_t count) {
    return RETRIED(sendfile(socket, file, &(off_t){position}, count));
}

#endif

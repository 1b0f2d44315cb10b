// The functions of linux_sockets.c, with the calls that macOS has too.
#include "sockets.h"
#ifdef APUS_PORTABLE
#include "../CPlatform/portable.h"
#include <unistd.h>

// Returns the socket, or closes it and fails.
static int prepared(int socket) {
    int result = apus_set_flags(socket, 0);
    if (result >= 0) result = apus_silence_socket(socket);
    if (result >= 0) return socket;
    close(socket);
    return result;
}

int apus_open_socket(const struct apus_address *address) {
    int opened = OPENED(CHECKED(socket(apus_is_ipv6(address) ? AF_INET6 : AF_INET, SOCK_STREAM, 0)));
    return opened < 0 ? opened : prepared(opened);
}

int apus_accept(int listener, struct apus_address *peer) {
    peer->length = sizeof peer->storage;
    int accepted = OPENED(RETRIED(accept(listener, (struct sockaddr *)peer->storage, &peer->length)));
    if (accepted < 0) return accepted;
    // On macOS this fails for a connection that its peer has reset already. The listener is sound.
    return prepared(accepted) < 0 ? -ECONNABORTED : accepted;
}

void apus_cork(int socket, _Bool is_on) { (void)socket, (void)is_on; }

long apus_unacknowledged_milliseconds(int socket) { return (void)socket, -1; }

_Thread_local _Bool apus_lacked_buffers;

long apus_send(int socket, const void *pieces, int count, _Bool more) {
    (void)more;
    const struct apus_vector *vectors = pieces;
    if (count == 0) return 0;
    int taken = apus_fitting(vectors, count);
    struct msghdr message = {.msg_iov = (struct iovec *)vectors, .msg_iovlen = taken};
    long sent = taken == 0 ? RETRIED(send(socket, vectors->start, INT_MAX, MSG_NOSIGNAL))
                           : RETRIED(sendmsg(socket, &message, MSG_NOSIGNAL));
    if (sent != -ENOBUFS) return sent;
    // macOS is short of network buffers for the moment, and the connection is sound. poll reports a socket for as long
    // as it has room, so the send is repeated in the loop's next turn.
    apus_lacked_buffers = 1;
    return -EAGAIN;
}

_Bool apus_can_send_files(void) { return 0; }

long apus_send_file(int socket, int file, long position, size_t count) {
    (void)socket, (void)file, (void)position, (void)count;
    return -ENOSYS;
}

#endif

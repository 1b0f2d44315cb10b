// What the files of this target share. Each includes it first.
#ifndef APUS_SOCKETS_H
#define APUS_SOCKETS_H

#include "../CPlatform/system.h"
#include "csockets.h"
#include <sys/socket.h>

_Static_assert(
    sizeof(((struct apus_address *)0)->storage) == sizeof(struct sockaddr_storage) &&
        sizeof(socklen_t) == sizeof(uint32_t),
    "an address is passed to the system as a sockaddr_storage and a socklen_t");

// How many events one wait returns at most.
enum { EVENTS_AT_ONCE = 256 };

// MARK: From glibc_sockets.c or darwin_sockets.c

// Keeps writes to the socket from raising SIGPIPE, where MSG_NOSIGNAL cannot be relied on for that.
int apus_silence_socket(int socket);

// Whether binding the address would succeed, although another socket has its port and would get the same IPv4 clients.
_Bool apus_would_share_port(const struct apus_address *address);

// MARK: From portable_sockets.c

// Set when a send of this thread finds no network buffers. The thread's next wait in the poller clears it.
extern _Thread_local _Bool apus_lacked_buffers;

#endif

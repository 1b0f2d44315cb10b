// What POSIX leaves open about sockets, on Linux. darwin_sockets.c has the same functions.
#include "sockets.h"
#ifdef __linux__

int apus_silence_socket(int socket) {
    (void)socket;
    return 0;
}

_Bool apus_would_share_port(const struct apus_address *address) {
    (void)address;
    return 0;
}

#endif

// What POSIX leaves open about sockets, on macOS. No test runs this file. glibc_sockets.c has the same functions.
#include "sockets.h"
#ifdef __APPLE__
#include <fcntl.h>
#include <netinet/in.h>
#include <string.h>
#include <unistd.h>

// SIGPIPE goes to the process here, so no thread's mask protects the program that embeds Apus.
int apus_silence_socket(int socket) {
    return CHECKED(setsockopt(socket, SOL_SOCKET, SO_NOSIGPIPE, &(int){1}, sizeof(int)));
}

// With SO_REUSEADDR, only a socket on the very same address is in the way. Closed connections are not.
static _Bool is_taken(in_addr_t host, in_port_t port) {
    struct sockaddr_in address = {
        .sin_len = sizeof address, .sin_family = AF_INET, .sin_port = port, .sin_addr = {htonl(host)}};
    int probe = socket(AF_INET, SOCK_STREAM, 0);
    if (probe < 0) return 0;
    fcntl(probe, F_SETFD, FD_CLOEXEC);
    apus_set_option(probe, APUS_OPTION_REUSE_ADDRESS, 1);
    int result = CHECKED(bind(probe, (struct sockaddr *)&address, sizeof address));
    close(probe);
    return result == -EADDRINUSE;
}

// A socket for one address and a socket for every address may have the same port here, and the first gets the clients.
_Bool apus_would_share_port(const struct apus_address *address) {
    union { struct sockaddr_in four; struct sockaddr_in6 six; } as;
    memcpy(&as, address->storage, sizeof as);
    _Bool is_ipv6 = apus_is_ipv6(address);
    _Bool is_every = is_ipv6 ? IN6_IS_ADDR_UNSPECIFIED(&as.six.sin6_addr) : as.four.sin_addr.s_addr == INADDR_ANY;
    in_port_t port = is_ipv6 ? as.six.sin6_port : as.four.sin_port;
    if (port == 0 || (is_ipv6 && !is_every)) return 0;
    return is_taken(INADDR_ANY, port) || (is_every && is_taken(INADDR_LOOPBACK, port));
}

#endif

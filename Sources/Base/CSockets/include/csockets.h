// TCP sockets, their addresses, and the wait for many of them. No socket blocks or raises SIGPIPE.
// The rules of cplatform.h apply.
#ifndef APUS_CSOCKETS_H
#define APUS_CSOCKETS_H

#include <stddef.h>
#include <stdint.h>

// MARK: Addresses

// An IPv4 or IPv6 address with a port.
struct apus_address {
    // A `struct sockaddr_storage`.
    uint64_t storage[16];
    uint32_t length;
};

// Room for any address as text, with its zone.
#define APUS_ADDRESS_TEXT_BYTES 128

_Bool apus_is_ipv6(const struct apus_address *address);

// Writes the host as a numeric address, and returns the port. -1 if it is no address.
int apus_describe_address(const struct apus_address *address, char *host, size_t size);

// Returns how many addresses the host has, and sets `list`, which the caller frees with apus_free. If it fails,
// it returns -1 and sets `problem` to a text that the caller does not free. It blocks. A NULL host is every
// address of this machine if `listens`, and otherwise its loopback address.
long apus_resolve(const char *host, uint16_t port, _Bool listens, struct apus_address **list, const char **problem);

// MARK: Sockets

#define APUS_OPTION_NO_DELAY 0
#define APUS_OPTION_KEEP_ALIVE 1
#define APUS_OPTION_SEND_BUFFER 2
#define APUS_OPTION_RECEIVE_BUFFER 3
#define APUS_OPTION_REUSE_ADDRESS 4
#define APUS_OPTION_IPV6_ONLY 5
// Seconds before the first keep-alive, seconds between two, and how many may go unacknowledged.
#define APUS_OPTION_KEEP_ALIVE_DELAY 6
#define APUS_OPTION_KEEP_ALIVE_INTERVAL 7
#define APUS_OPTION_KEEP_ALIVE_COUNT 8

// Returns a socket for the family of `address`.
int apus_open_socket(const struct apus_address *address);
int apus_bind(int socket, const struct apus_address *address);
int apus_listen(int socket, int backlog);
int apus_accept(int listener, struct apus_address *peer);

// Fails with EAGAIN if the connection is under way.
int apus_connect(int socket, const struct apus_address *address);

// The error number that the socket has met, which this clears; 0 for none.
int apus_pending_error(int socket);
struct apus_address apus_local_address(int socket);

// Milliseconds since the peer's last acknowledgement, if sent bytes are being retransmitted; 0 if they are only on their way.
// Returns -1 if nothing awaits an acknowledgement, or if the system does not tell.
long apus_unacknowledged_milliseconds(int socket);

// These set what a connection can do without, so they do not fail. `option` is one of APUS_OPTION_*.
void apus_set_option(int socket, int option, int value);
void apus_reset_at_close(int socket);
// A corked socket sends only full packets.
void apus_cork(int socket, _Bool is_on);

// Receives into `first` and, when that is full, into `second`.
long apus_receive(int socket, void *first, size_t first_count, void *second, size_t second_count);

// `vectors` are `struct apus_vector`s. `more` is a hint to hold a last partial packet back for what follows.
long apus_send(int socket, const void *vectors, int count, _Bool more);

// Sends from a file without a copy in this process, if apus_can_send_files. Returns 0 if the file ends at `position`.
// It may raise SIGPIPE in the calling thread.
_Bool apus_can_send_files(void);
long apus_send_file(int socket, int file, long position, size_t count);

// MARK: Waiting

#define APUS_READABLE 0x1u
#define APUS_WRITABLE 0x4u
// The connection is over in both directions. A poller may report readable and writable instead.
#define APUS_BROKEN 0x18u
// The peer sends no more. A poller that leaves this out reports readable again after each apus_poller_watch_again.
#define APUS_PEER_ENDED 0x2000u
// A direction is reported once. It is not reported again before the socket was emptied or filled, and
// apus_poller_watch_again was called. Without this flag, it is reported for as long as it is ready.
#define APUS_CHANGES_ONLY 0x80000000u

// The tag of an event that only ends the wait.
#define APUS_WAKE_TAG UINT64_MAX

struct apus_event {
    uint64_t tag;
    uint32_t readiness;
};

// A set of sockets to wait for. Any thread may call apus_poller_wake; the other calls are for one thread.
struct apus_poller;

int apus_poller_create(struct apus_poller **poller);
void apus_poller_destroy(struct apus_poller *poller);

int apus_poller_add(struct apus_poller *poller, int socket, uint32_t readiness, uint64_t tag);
int apus_poller_change(struct apus_poller *poller, int socket, uint32_t readiness, uint64_t tag);
void apus_poller_watch_again(struct apus_poller *poller, int socket, uint32_t readiness);

// Forgets a socket that stays open, or one that is closed next. The socket need not be in the set.
void apus_poller_remove(struct apus_poller *poller, int socket);
void apus_poller_will_close(struct apus_poller *poller, int socket);

// Waits for at most `milliseconds`, or without a bound if that is -1. Returns how many events came, which may be
// none before the time is over.
int apus_poller_wait(struct apus_poller *poller, int milliseconds);
struct apus_event apus_poller_event(const struct apus_poller *poller, int index);

// Ends the wait that is under way, or the next one.
void apus_poller_wake(struct apus_poller *poller);

#endif

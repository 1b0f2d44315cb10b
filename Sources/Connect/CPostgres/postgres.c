#include "cpostgres.h"

#include "cplatform.h"
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <netdb.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

// Each entry has the result, libpq's name without PQ, our name, the parameters, and the arguments that pass them on.
#define FUNCTIONS(X) \
    X(int, libVersion, library_version, (void), ()) \
    X(struct apus_pg_connection *, connectStartParams, connect_start, (const char *const *keys, const char \
        *const *values, int expands), (keys, values, expands)) \
    X(int, connectPoll, connect_poll, (struct apus_pg_connection *connection), (connection)) \
    X(int, status, status, (struct apus_pg_connection *connection), (connection)) \
    X(int, serverVersion, server_version, (struct apus_pg_connection *connection), (connection)) \
    X(int, backendPID, backend_pid, (struct apus_pg_connection *connection), (connection)) \
    X(int, socket, socket, (struct apus_pg_connection *connection), (connection)) \
    X(int, setnonblocking, set_nonblocking, (struct apus_pg_connection *connection, int is_on), (connection, \
        is_on)) \
    X(const char *, errorMessage, error_message, (struct apus_pg_connection *connection), (connection)) \
    X(int, sendQuery, send_query, (struct apus_pg_connection *connection, const char *text), (connection, text)) \
    X(int, sendQueryParams, send_query_parameters, (struct apus_pg_connection *connection, const char *text, int \
        count, const unsigned *types, const char *const *values, const int *lengths, const int *formats, int \
        result_format), (connection, text, count, types, values, lengths, formats, result_format)) \
    X(int, sendPrepare, send_prepare, (struct apus_pg_connection *connection, const char *name, const char \
        *text, int count, const unsigned *types), (connection, name, text, count, types)) \
    X(int, sendQueryPrepared, send_prepared, (struct apus_pg_connection *connection, const char *name, int \
        count, const char *const *values, const int *lengths, const int *formats, int result_format), \
        (connection, name, count, values, lengths, formats, result_format)) \
    X(int, consumeInput, consume_input, (struct apus_pg_connection *connection), (connection)) \
    X(int, isBusy, is_busy, (struct apus_pg_connection *connection), (connection)) \
    X(int, flush, flush, (struct apus_pg_connection *connection), (connection)) \
    X(struct apus_pg_result *, getResult, next_result, (struct apus_pg_connection *connection), (connection)) \
    X(int, resultStatus, result_status, (const struct apus_pg_result *result), (result)) \
    X(const char *, resultErrorField, error_field, (const struct apus_pg_result *result, int field), (result, \
        field)) \
    X(int, ntuples, row_count, (const struct apus_pg_result *result), (result)) \
    X(int, nfields, column_count, (const struct apus_pg_result *result), (result)) \
    X(const char *, fname, column_name, (const struct apus_pg_result *result, int column), (result, column)) \
    X(unsigned, ftype, column_type, (const struct apus_pg_result *result, int column), (result, column)) \
    X(int, fmod, column_modifier, (const struct apus_pg_result *result, int column), (result, column)) \
    X(const char *, getvalue, value, (const struct apus_pg_result *result, int row, int column), (result, row, \
        column)) \
    X(int, getlength, length, (const struct apus_pg_result *result, int row, int column), (result, row, column)) \
    X(int, getisnull, is_null, (const struct apus_pg_result *result, int row, int column), (result, row, \
        column)) \
    X(const char *, cmdTuples, affected_rows, (struct apus_pg_result *result), (result)) \
    X(int, getCopyData, get_copy_data, (struct apus_pg_connection *connection, char **data, int \
        is_asynchronous), (connection, data, is_asynchronous)) \
    X(int, putCopyData, put_copy_data, (struct apus_pg_connection *connection, const char *data, int count), \
        (connection, data, count)) \
    X(int, enterPipelineMode, enter_pipeline, (struct apus_pg_connection *connection), (connection)) \
    X(int, pipelineSync, sync_pipeline, (struct apus_pg_connection *connection), (connection)) \
    X(int, exitPipelineMode, exit_pipeline, (struct apus_pg_connection *connection), (connection))

#define PROCEDURES(X) \
    X(void, finish, finish, (struct apus_pg_connection *connection), (connection)) \
    X(void, clear, clear, (struct apus_pg_result *result), (result)) \
    X(void, freemem, free, (void *memory), (memory))

#define DECLARE(result, name, own, parameters, arguments) result(*name) parameters;
static struct {
    FUNCTIONS(DECLARE)
    PROCEDURES(DECLARE)
    void *(*setNoticeProcessor)(struct apus_pg_connection *, void (*)(void *, const char *), void *);
    void *(*sslStruct)(struct apus_pg_connection *, const char *);
    // OpenSSL's SSL_pending, of the copy that libpq links. It is NULL if libpq has none, or hides it.
    int (*pending)(const void *);
} loaded;

#define RETURN(result, name, own, parameters, arguments) \
    result apus_pg_##own parameters { return loaded.name arguments; }
FUNCTIONS(RETURN)

#define CALL(result, name, own, parameters, arguments) \
    result apus_pg_##own parameters { loaded.name arguments; }
PROCEDURES(CALL)

// Empty if the library is there.
static char problem[768];

static void load_once(void) {
    char reason[512] = "", advice[128];
    void *library = apus_load_library("pq", 5, "libpq", reason, sizeof reason);
#define FIND(result, name, own, parameters, arguments)                                          \
    if (library && !(*(void **)&loaded.name = dlsym(library, "PQ" #name))) {                    \
        snprintf(reason, sizeof reason, "it lacks PQ" #name ", so it is older than version 14"); \
        library = NULL;                                                                         \
    }
    FUNCTIONS(FIND)
    PROCEDURES(FIND)
    FIND(, setNoticeProcessor, , , )
    FIND(, sslStruct, , , )
    if (library) {
        *(void **)&loaded.pending = dlsym(library, "SSL_pending");
        return;
    }
    apus_install_advice("libpq5", "libpq", advice, sizeof advice);
    snprintf(problem, sizeof problem, "cannot load libpq (%s); %s", reason, advice);
}

const char *apus_pg_load(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, load_once);
    return problem[0] ? problem : NULL;
}

static void ignore_notice(void *context, const char *message) {
    (void)context;
    (void)message;
}

void apus_pg_ignore_notices(struct apus_pg_connection *connection) {
    loaded.setNoticeProcessor(connection, ignore_notice, NULL);
}

void apus_pg_unset(const char *variable) { unsetenv(variable); }

int apus_pg_open_interrupter(int *reading, int *writing) {
    int ends[2];
    if (pipe(ends) != 0) return errno;
    for (int index = 0; index < 2; index++) {
        fcntl(ends[index], F_SETFD, FD_CLOEXEC);
        fcntl(ends[index], F_SETFL, O_NONBLOCK);
    }
    *reading = ends[0];
    *writing = ends[1];
    return 0;
}

// Nobody reads the byte, so every later wait ends too.
void apus_pg_interrupt(int writing) {
    while (write(writing, "", 1) < 0 && errno == EINTR) {}
}

void apus_pg_close_interrupter(int reading, int writing) {
    close(reading);
    close(writing);
}

int apus_pg_wait(
    struct apus_pg_connection *connection, _Bool reads, _Bool writes, int interrupter, int milliseconds) {
    // libpq may take only a part of a TLS record. OpenSSL keeps the rest, and the socket does not show that.
    const void *tls = reads && loaded.pending ? loaded.sslStruct(connection, "OpenSSL") : NULL;
    _Bool has_bytes = tls && loaded.pending(tls) > 0;
    struct pollfd watched[2] = {
        {.fd = loaded.socket(connection), .events = (short)((reads ? POLLIN : 0) | (writes ? POLLOUT : 0))},
        {.fd = interrupter, .events = POLLIN},
    };
    if (poll(watched, 2, has_bytes ? 0 : milliseconds) <= 0) return has_bytes;
    return watched[1].revents ? -1 : 1;
}

int apus_pg_unsent(struct apus_pg_connection *connection) {
    int count = 0;
    return ioctl(loaded.socket(connection), TIOCOUTQ, &count) == 0 ? count : 0;
}

void apus_pg_addresses(const char *host, char *text, int size) {
    struct addrinfo *found, hints = {.ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM};
    text[0] = 0;
    if (getaddrinfo(host, NULL, &hints, &found) != 0) return;
    for (const struct addrinfo *entry = found; entry; entry = entry->ai_next) {
        char address[128];
        if (getnameinfo(entry->ai_addr, entry->ai_addrlen, address, sizeof address, NULL, 0, NI_NUMERICHOST)) continue;
        size_t used = strlen(text);
        if (used + strlen(address) + 2 > (size_t)size) break;
        snprintf(text + used, (size_t)size - used, "%s ", address);
    }
    freeaddrinfo(found);
}

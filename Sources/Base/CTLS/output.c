// The way from OpenSSL to the socket. OpenSSL writes each record of 16 KiB with a system call of its own. Here the
// records of a write are collected on the stack, and leave in one call.
//
// What the socket does not take is *held* on the heap. Invariants:
// - Held bytes leave before any others, and nothing is collected while some are held. So one batch is the bound.
// - The last byte of a batch is reported to the caller only when the whole batch has left. So the caller's queue
//   is not empty while bytes are held, and the caller comes back.
// - A batch takes whole records. OpenSSL 3.0 fails if it has to update its keys while a record is half written.
#include "cplatform.h"
#include "cplatform_tls.h"
#include "csockets.h"
#include "openssl.h"
#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#define ssl (*apus_openssl())

enum {
    RECORD_BYTES = 16 << 10,
    // With its header, tag and padding, and a key update before it.
    RECORD_ROOM = RECORD_BYTES + 512,
    // Eight records.
    BATCH_ROOM = 8 * RECORD_BYTES + 1024,
};

struct output {
    int socket;
    // NULL unless records are being collected.
    char *batch;
    size_t batch_length;
    // NULL unless bytes are held.
    char *held;
    size_t held_length, held_sent;
    // The caller's bytes that are encrypted, but not yet reported as sent.
    size_t unreported;
};

// Returns how many bytes the socket took: 0 if it is full, or -1 and errno.
static long send_some(const struct output *output, const char *bytes, size_t length) {
    long sent = apus_send(output->socket, &(struct apus_vector){bytes, length}, 1, 0);
    if (sent >= 0) return sent;
    errno = (int)-sent;
    return sent == -EAGAIN ? 0 : -1;
}

// Sends held bytes until none is left or the socket is full. Returns as `send_some` does.
static long send_held(struct output *output) {
    long total = 0;
    while (output->held) {
        long sent = send_some(output, output->held + output->held_sent, output->held_length - output->held_sent);
        if (sent <= 0) return sent < 0 ? sent : total;
        total += sent;
        output->held_sent += (size_t)sent;
        if (output->held_sent < output->held_length) continue;
        free(output->held);
        output->held = NULL;
        output->held_length = output->held_sent = 0;
    }
    return total;
}

// MARK: What OpenSSL calls

static long collect(struct output *output, const char *bytes, size_t length) {
    size_t room = BATCH_ROOM - output->batch_length, count = length < room ? length : room;
    memcpy(output->batch + output->batch_length, bytes, count);
    output->batch_length += count;
    return (long)count;
}

static int bio_write(void *bio, const char *bytes, int length) {
    struct output *output = ssl.BIO_get_data(bio);
    ssl.BIO_clear_flags(bio, BIO_RETRY_WRITE_);
    // OpenSSL may also write while it reads or closes.
    if (send_held(output) < 0) return -1;
    long taken = 0;
    if (output->batch)
        taken = collect(output, bytes, (size_t)length);
    else if (!output->held)
        taken = send_some(output, bytes, (size_t)length);
    if (taken != 0) return (int)taken;
    ssl.BIO_set_flags(bio, BIO_RETRY_WRITE_);
    return -1;
}

static long bio_control(void *bio, int command, long number, void *pointer) {
    (void)bio, (void)number, (void)pointer;
    return command == BIO_CTRL_FLUSH_;
}

static int bio_destroy(void *bio) {
    struct output *output = ssl.BIO_get_data(bio);
    free(output->held);
    free(output);
    return 1;
}

static void *method;

static void make_method(void) {
    method = ssl.BIO_meth_new(BIO_TYPE_SOURCE_SINK_, "batched socket");
    if (!method) return;
    ssl.BIO_meth_set_write(method, bio_write);
    ssl.BIO_meth_set_ctrl(method, bio_control);
    ssl.BIO_meth_set_destroy(method, bio_destroy);
}

// MARK: What sessions call

int apus_tls_attach(void *session, int socket) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, make_method);
    if (!method || ssl.SSL_set_fd(session, socket) != 1) return 0;
    struct output *output = malloc(sizeof *output);
    void *bio = output ? ssl.BIO_new(method) : NULL;
    if (!bio) {
        free(output);
        return 0;
    }
    *output = (struct output){.socket = socket};
    ssl.BIO_set_data(bio, output);
    ssl.BIO_set_init(bio, 1);
    ssl.SSL_set0_wbio(session, bio);
    return 1;
}

static struct output *output_of(const void *session) { return ssl.BIO_get_data(ssl.SSL_get_wbio(session)); }

size_t apus_tls_held_bytes(void *session) { return output_of(session)->held_length; }

static long write_record(void *session, const char *from, size_t size) {
    long result = apus_tls_outcome(session, ssl.SSL_write(session, from, size > RECORD_BYTES ? RECORD_BYTES : (int)size));
    // A peer that has said good-bye takes nothing more.
    return result == APUS_TLS_ENDED ? APUS_TLS_FAILED : result;
}

// What the caller is told after the socket took `sent` bytes of a batch. Never 0.
static long report(struct output *output, long sent) {
    if (sent < 0) return APUS_TLS_FAILED;
    size_t count = output->unreported;
    if (output->held && count > 0) count = (size_t)sent < count ? (size_t)sent : count - 1;
    output->unreported -= count;
    return count > 0 ? (long)count : APUS_TLS_WANTS_WRITE;
}

static long write_batch(void *session, struct output *output, const char *from, size_t size) {
    char batch[BATCH_ROOM];
    output->batch = batch;
    output->batch_length = 0;
    size_t taken = 0;
    long result;
    do {
        result = write_record(session, from + taken, size - taken);
        if (result > 0) taken += (size_t)result;
    } while (result > 0 && taken < size && BATCH_ROOM - output->batch_length >= RECORD_ROOM);
    output->batch = NULL;
    size_t length = output->batch_length;
    if (result == APUS_TLS_FAILED || length == 0) return result;

    long sent = send_some(output, batch, length);
    if (sent < 0) return APUS_TLS_FAILED;
    if ((size_t)sent < length) {
        if (!(output->held = malloc(length - (size_t)sent))) return APUS_TLS_FAILED;
        output->held_length = length - (size_t)sent;
        memcpy(output->held, batch + sent, output->held_length);
    }
    output->unreported = taken;
    // The batch may have had only TLS's own messages.
    return taken == 0 && !output->held ? result : report(output, sent);
}

long apus_tls_write(void *session, const void *from, size_t size) {
    ssl.ERR_clear_error();
    errno = 0;
    struct output *output = output_of(session);
    long sent = send_held(output);
    if (sent < 0 || output->held || output->unreported > 0) return report(output, sent);
    // A handshake writes to the socket itself, so that the peer gets its alert if it fails.
    if (!ssl.SSL_is_init_finished(session)) return write_record(session, from, size);
    return write_batch(session, output, from, size);
}

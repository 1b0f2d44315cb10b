// TLS and signatures by the system's OpenSSL 3, which is loaded when it is first needed: nothing to build with, and nothing
// to carry where it is not used. Declared here, without OpenSSL's headers.
#ifndef APUS_CPLATFORM_TLS_H
#define APUS_CPLATFORM_TLS_H

#include <stddef.h>

// Loads OpenSSL, once. NULL when it is there, else why it is not and what to install.
const char *apus_tls_load(void);

// Some bytes that the caller keeps.
struct apus_tls_bytes {
    const void *data;
    size_t length;
};

// Private keys and certificates that have been read. Needs `apus_tls_load`. NULL where there is no memory.
struct apus_store;
struct apus_store *apus_store_make(void);
void apus_store_free(struct apus_store *store);

// Each adds one item, in DER or as one PEM block, and returns 0 if it cannot be read. `password` may be NULL.
int apus_store_add_certificate(struct apus_store *store, struct apus_tls_bytes item, int is_pem);
int apus_store_add_key(struct apus_store *store, struct apus_tls_bytes item, int is_pem, const char *password);

// Adds the certificates of a PKCS#12 file, and its keys if `wants_keys` is 1. Keys are decrypted with
// `key_password` or else with `password`. Both may be NULL.
int apus_store_add_pkcs12(
    struct apus_store *store, struct apus_tls_bytes file, const char *password, int wants_keys,
    const char *key_password);

// What `apus_store_add_pkcs12` returns.
enum {
    APUS_STORE_READ,
    APUS_STORE_MALFORMED,
    APUS_STORE_WRONG_PASSWORD,
    APUS_STORE_WRONG_KEY_PASSWORD,
    // The password is right, but OpenSSL lacks the cipher.
    APUS_STORE_UNKNOWN_CIPHER,
};

// Writes 20 bytes. Returns 0 if OpenSSL offers no SHA-1. Needs `apus_tls_load`.
int apus_sha1(const unsigned char *message, size_t length, unsigned char *digest);

// How one side presents itself and what it expects of the other. The caller keeps the stores.
struct apus_tls_settings {
    int is_server;
    // NULL if this side shows no certificate.
    struct apus_store *identity;
    // NULL for the system's authorities.
    struct apus_store *trusted;
    // A server's: 0 asks for no certificate, 1 takes one, 2 wants one.
    int client_certificate;
    // 0x0303 for TLS 1.2, 0x0304 for TLS 1.3.
    int oldest_version;
    int newest_version;
    // NULL for OpenSSL's own. The first for TLS 1.2, the second for 1.3.
    const char *ciphers;
    const char *suites;
};

// What sessions have in common; NULL, and the reason in `problem`, where there is none to be had. Used by any
// thread.
void *apus_tls_make_context(
    const struct apus_tls_settings *settings, char *problem, size_t problem_size);
void apus_tls_free_context(void *context);
// When the certificate that the context shows expires, in seconds since 1970; -1 if it shows none.
long long apus_tls_certificate_end(const void *context);

// TLS over a connected, non-blocking socket, which stays the caller's: as the server, or as its client. `host`
// is the server's name or address. Its certificate has to have it, unless `checks_host` is 0. NULL where there
// is no memory.
void *apus_tls_accept(void *context, int socket);
void *apus_tls_connect(void *context, int socket, const char *host, int checks_host);
void apus_tls_close(void *session);

// What reading and writing return instead of a number of bytes.
enum {
    APUS_TLS_ENDED = 0,
    APUS_TLS_WANTS_READ = -1,
    APUS_TLS_WANTS_WRITE = -2,
    APUS_TLS_FAILED = -3,
    // Something came that is for TLS itself. There may be more at once.
    APUS_TLS_GOES_ON = -4,
};

long apus_tls_read(void *session, void *into, size_t size);
// Bytes that were not reported as sent must come again, perhaps with more after them: they may be encrypted already.
// Needs 130 KiB of stack.
long apus_tls_write(void *session, const void *from, size_t size);
// The memory of records that wait for room in the socket, in bytes: at most 129 KiB.
size_t apus_tls_held_bytes(void *session);

// Why the last call on this thread failed.
void apus_tls_problem(void *session, char *text, size_t size);

// Whether both sides have agreed.
int apus_tls_is_established(void *session);

// For a connection that has broken: why the peer refused our certificate, if it said so first. Else NULL.
const char *apus_tls_unread_refusal(void *session);

// The subject of the peer's checked certificate in DER, which the session keeps. Empty if it showed none.
struct apus_tls_bytes apus_tls_peer_subject(void *session);

// Reads a public key (SubjectPublicKeyInfo). NULL if it is malformed or OpenSSL is missing.
void *apus_key_read(const unsigned char *der, long length);
void apus_key_free(void *key);

// 1 if the signature is right. `digest` is a name such as "SHA256". Used by any thread.
int apus_key_verify(
    void *key, const char *digest, int is_pss, const unsigned char *message, size_t message_length,
    const unsigned char *signature, size_t signature_length);

#endif

#define _GNU_SOURCE
#include "cplatform.h"
#include "cplatform_tls.h"
#include "openssl.h"
#include <arpa/inet.h>
#include <dlfcn.h>
#include <errno.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

static struct openssl ssl;
static const char *load_problem;
static char load_text[768];
static pthread_once_t load_once = PTHREAD_ONCE_INIT;

static void load(void) {
    char reason[512] = "", advice[128];
    // The search for a function includes the libcrypto that libssl belongs to.
    void *library = apus_load_library("ssl", 3, "openssl@3", reason, sizeof reason);
#define APUS_LOAD(result, name, parameters) \
    if (library && !(*(void **)&ssl.name = dlsym(library, #name))) { \
        snprintf(reason, sizeof reason, "it lacks " #name); \
        library = NULL; \
    }
    SSL_FUNCTIONS(APUS_LOAD)
    CRYPTO_FUNCTIONS(APUS_LOAD)
    if (library) return;
    apus_install_advice("libssl3", "openssl@3", advice, sizeof advice);
    snprintf(load_text, sizeof load_text, "cannot load libssl (%s); %s", reason, advice);
    load_problem = load_text;
}

const char *apus_tls_load(void) {
    pthread_once(&load_once, load);
    return load_problem;
}

const struct openssl *apus_openssl(void) { return &ssl; }

// MARK: Certificates

// Returns NULL if the certificate is valid now. Else `text`, which says why it is not.
static const char *check_dates(const void *certificate, char *text, size_t size) {
    const void *start = ssl.X509_get0_notBefore(certificate), *end = ssl.X509_get0_notAfter(certificate);
    struct tm date;
    if (ssl.X509_cmp_current_time(end) < 0 && ssl.ASN1_TIME_to_tm(end, &date) == 1)
        strftime(text, size, "the certificate expired on %F %T UTC: renew it", &date);
    else if (ssl.X509_cmp_current_time(start) > 0 && ssl.ASN1_TIME_to_tm(start, &date) == 1)
        strftime(text, size, "the certificate is not valid before %F %T UTC: check the clock", &date);
    else
        return NULL;
    return text;
}

static const char WEAK_DIGEST[] = "it is signed with a weak digest such as SHA-1; sign it again with SHA-256, "
                                  "by openssl x509 -sha256 or keytool -sigalg SHA256withRSA";
static const char WEAK_KEY[] = "its key is too short; make a new one, such as RSA with 2048 bits or more";

// Returns `text`, which is `what` and the reason for OpenSSL's last failure.
static const char *with_reason(const char *what, char *text, size_t size) {
    enum { SSL_R_CA_MD_TOO_WEAK_ = 398, SSL_R_EE_KEY_TOO_SMALL_ = 399 };
    unsigned long error = ssl.ERR_get_error(), code = error - (ERR_LIB_SSL_ << ERR_LIB_OFFSET_);
    const char *reason = ssl.ERR_reason_error_string(error);
    if (code == SSL_R_CA_MD_TOO_WEAK_) reason = WEAK_DIGEST;
    if (code == SSL_R_EE_KEY_TOO_SMALL_) reason = WEAK_KEY;
    snprintf(text, size, "%s (%s)", what, reason ? reason : "no reason given");
    return text;
}

// Sends the issuers of `certificate` with it, nearest first. A store may also hold unrelated certificates.
static void add_issuers(void *context, void *certificate, const void *candidates) {
    enum { LONGEST_CHAIN = 16 };
    void *chain[LONGEST_CHAIN] = {certificate};
    int length = 1;
    for (int link = 0; link < length; link++) {
        for (int index = 0; index < ssl.OPENSSL_sk_num(candidates) && length < LONGEST_CHAIN; index++) {
            void *candidate = ssl.OPENSSL_sk_value(candidates, index);
            int belongs = ssl.X509_check_issued(candidate, chain[link]) == 0;
            for (int known = 0; belongs && known < length; known++)
                belongs = ssl.X509_cmp(candidate, chain[known]) != 0;
            if (!belongs) continue;
            chain[length++] = candidate;
            ssl.SSL_CTX_ctrl(context, SSL_CTRL_CHAIN_CERT_, 1, candidate);
        }
    }
}

static const char *use_key(void *context, void *key, const void *certificates, char *text, size_t size) {
    for (int index = 0; index < ssl.OPENSSL_sk_num(certificates); index++) {
        void *certificate = ssl.OPENSSL_sk_value(certificates, index);
        if (ssl.X509_check_private_key(certificate, key) != 1) continue;
        if (check_dates(certificate, text, size)) return text;
        ssl.ERR_clear_error();
        if (ssl.SSL_CTX_use_certificate(context, certificate) != 1 || ssl.SSL_CTX_use_PrivateKey(context, key) != 1)
            return with_reason("the certificate cannot be used", text, size);
        ssl.SSL_CTX_ctrl(context, SSL_CTRL_CHAIN_, 1, NULL);
        add_issuers(context, certificate, certificates);
        return NULL;
    }
    return "the private key does not belong to the certificate";
}

// One usable key is enough. OpenSSL keeps the last of each algorithm, so this goes backwards to prefer the first.
static const char *use_identity(void *context, const struct apus_store *store, char *text, size_t size) {
    if (ssl.OPENSSL_sk_num(store->certificates) < 1) return "the key store holds no certificate";
    const char *problem = "the key store holds no private key";
    int usable = 0;
    for (int index = ssl.OPENSSL_sk_num(store->keys) - 1; index >= 0; index--) {
        problem = use_key(context, ssl.OPENSSL_sk_value(store->keys, index), store->certificates, text, size);
        if (!problem) usable++;
    }
    return usable ? NULL : problem;
}

static const char *trust(void *context, const struct apus_tls_settings *settings) {
    if (!settings->trusted) {
        ssl.SSL_CTX_set_default_verify_paths(context);
        return NULL;
    }
    void *authorities = ssl.SSL_CTX_get_cert_store(context);
    // As in Java, every certificate in the store is trusted, whether or not it is a root.
    ssl.X509_STORE_set_flags(authorities, X509_V_FLAG_PARTIAL_CHAIN_);
    int count = ssl.OPENSSL_sk_num(settings->trusted->certificates);
    for (int index = 0; index < count; index++) {
        void *certificate = ssl.OPENSSL_sk_value(settings->trusted->certificates, index);
        if (ssl.X509_STORE_add_cert(authorities, certificate) != 1)
            return "a certificate of the trust store cannot be used";
        // Clients are told whose certificates are taken.
        if (settings->is_server) ssl.SSL_CTX_add_client_CA(context, certificate);
    }
    return count > 0 ? NULL : "the trust store holds no certificate";
}

// MARK: Contexts

// Lets a client in memory offer every version and suite. If the server refuses that, it would refuse everybody.
static const char *check_handshake(void *context, char *text, size_t size) {
    void *lenient = ssl.SSL_CTX_new(ssl.TLS_client_method()), *near = NULL, *far = NULL;
    if (lenient) {
        ssl.SSL_CTX_set_cipher_list(lenient, "ALL:COMPLEMENTOFALL:@SECLEVEL=0");
        ssl.SSL_CTX_set_ciphersuites(
            lenient, "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256:"
                     "TLS_AES_128_CCM_SHA256:TLS_AES_128_CCM_8_SHA256");
    }
    void *client = lenient ? ssl.SSL_new(lenient) : NULL, *server = ssl.SSL_new(context);
    const char *problem = NULL;
    if (client && server && ssl.BIO_new_bio_pair(&near, 0, &far, 0) == 1) {
        ssl.SSL_set_bio(client, near, near);
        ssl.SSL_set_bio(server, far, far);
        ssl.SSL_set_connect_state(client);
        ssl.SSL_set_accept_state(server);
        ssl.SSL_do_handshake(client);
        ssl.ERR_clear_error();
        if (ssl.SSL_get_error(server, ssl.SSL_do_handshake(server)) == SSL_ERROR_SSL_)
            problem = with_reason(
                "no client could connect: the key's algorithm fits none of ssl.cipher.suites", text, size);
    }
    ssl.SSL_free(server);
    ssl.SSL_free(client);
    ssl.SSL_CTX_free(lenient);
    return problem;
}

static const char *fill(void *context, const struct apus_tls_settings *settings, char *text, size_t size) {
    ssl.SSL_CTX_ctrl(context, SSL_CTRL_MODE_, SSL_MODES_, NULL);
    // Else a peer that sends nothing but handshakes would keep the event loop for itself.
    ssl.SSL_CTX_ctrl(context, SSL_CTRL_CLEAR_MODE_, SSL_MODE_AUTO_RETRY_, NULL);
    ssl.SSL_CTX_ctrl(context, SSL_CTRL_SET_MIN_PROTO_VERSION_, settings->oldest_version, NULL);
    ssl.SSL_CTX_ctrl(context, SSL_CTRL_SET_MAX_PROTO_VERSION_, settings->newest_version, NULL);
    if (settings->ciphers && ssl.SSL_CTX_set_cipher_list(context, settings->ciphers) != 1)
        return "none of the cipher suites for TLS 1.2 is known to OpenSSL";
    if (settings->suites && ssl.SSL_CTX_set_ciphersuites(context, settings->suites) != 1)
        return "none of the cipher suites for TLS 1.3 is known to OpenSSL";
    // DHE suites need parameters. They cost a server much time, so they work only if suites are named.
    if (settings->ciphers) ssl.SSL_CTX_ctrl(context, SSL_CTRL_SET_DH_AUTO_, 1, NULL);
    const char *problem = settings->identity ? use_identity(context, settings->identity, text, size) : NULL;
    if (!problem && settings->identity && settings->is_server) problem = check_handshake(context, text, size);
    if (problem) return problem;
    int verifies = !settings->is_server || settings->client_certificate > 0;
    if (!verifies) return NULL;
    int must = settings->is_server && settings->client_certificate > 1;
    ssl.SSL_CTX_set_verify(
        context, SSL_VERIFY_PEER_ | (must ? SSL_VERIFY_FAIL_IF_NO_PEER_CERT_ : 0), NULL);
    // A resumed session skips the check of the certificate and gets a new ticket. So a certificate
    // that has expired would let its owner in for ever.
    ssl.SSL_CTX_set_options(context, SSL_OP_NO_TICKET_);
    ssl.SSL_CTX_ctrl(context, SSL_CTRL_SET_SESS_CACHE_MODE_, 0, NULL);
    return trust(context, settings);
}

void *apus_tls_make_context(
    const struct apus_tls_settings *settings, char *problem, size_t problem_size) {
    ssl.ERR_clear_error();
    void *context =
        ssl.SSL_CTX_new(settings->is_server ? ssl.TLS_server_method() : ssl.TLS_client_method());
    char text[200];
    const char *reason = context ? fill(context, settings, text, sizeof text) : "OpenSSL makes no context";
    // Errors left by certificates that did not match must not be blamed on a later call.
    ssl.ERR_clear_error();
    if (!reason) return context;
    snprintf(problem, problem_size, "%s", reason);
    if (context) ssl.SSL_CTX_free(context);
    return NULL;
}

void apus_tls_free_context(void *context) { ssl.SSL_CTX_free(context); }

long long apus_tls_certificate_end(const void *context) {
    const void *certificate = ssl.SSL_CTX_get0_certificate(context);
    struct tm date;
    if (!certificate || ssl.ASN1_TIME_to_tm(ssl.X509_get0_notAfter(certificate), &date) != 1) return -1;
    return timegm(&date);
}

// MARK: Sessions

// Returns `session` where it is ready, else NULL.
static void *checked(void *session, int is_ready) {
    if (session && !is_ready) ssl.SSL_free(session);
    return is_ready ? session : NULL;
}

void *apus_tls_accept(void *context, int socket) {
    void *session = ssl.SSL_new(context);
    if (session) ssl.SSL_set_accept_state(session);
    return checked(session, session && apus_tls_attach(session, socket));
}

static int expect_host(void *session, const char *host, int checks) {
    unsigned char address[16];
    if (inet_pton(AF_INET, host, address) == 1 || inet_pton(AF_INET6, host, address) == 1)
        return !checks || ssl.X509_VERIFY_PARAM_set1_ip_asc(ssl.SSL_get0_param(session), host);
    // Sent even if it is not checked: proxies route by it.
    ssl.SSL_ctrl(session, SSL_CTRL_SET_TLSEXT_HOSTNAME_, 0, (void *)host);
    return !checks || ssl.SSL_set1_host(session, host);
}

void *apus_tls_connect(void *context, int socket, const char *host, int checks_host) {
    void *session = ssl.SSL_new(context);
    if (session) ssl.SSL_set_connect_state(session);
    return checked(
        session,
        session && apus_tls_attach(session, socket) && expect_host(session, host, checks_host));
}

void apus_tls_close(void *session) {
    // Says good-bye where that costs no waiting.
    if (ssl.SSL_is_init_finished(session)) ssl.SSL_shutdown(session);
    ssl.ERR_clear_error();
    ssl.SSL_free(session);
}

long apus_tls_outcome(void *session, int result) {
    if (result > 0) return result;
    switch (ssl.SSL_get_error(session, result)) {
    case SSL_ERROR_WANT_READ_: return APUS_TLS_WANTS_READ;
    case SSL_ERROR_WANT_WRITE_: return APUS_TLS_WANTS_WRITE;
    case SSL_ERROR_ZERO_RETURN_: return APUS_TLS_ENDED;
    default: return APUS_TLS_FAILED;
    }
}

long apus_tls_read(void *session, void *into, size_t size) {
    ssl.ERR_clear_error();
    errno = 0;
    long result = apus_tls_outcome(session, ssl.SSL_read(session, into, size > INT_MAX ? INT_MAX : (int)size));
    int is_empty = errno == EAGAIN || errno == EWOULDBLOCK;
    return result == APUS_TLS_WANTS_READ && !is_empty ? APUS_TLS_GOES_ON : result;
}

// Why this side refuses the peer's certificate.
static const char *our_refusal(long result) {
    enum { X509_V_ERR_EE_KEY_TOO_SMALL_ = 66, X509_V_ERR_CA_MD_TOO_WEAK_ = 68 };
    switch (result) {
    case X509_V_ERR_EE_KEY_TOO_SMALL_: return WEAK_KEY;
    case X509_V_ERR_CA_MD_TOO_WEAK_: return WEAK_DIGEST;
    case X509_V_ERR_CERT_HAS_EXPIRED_: return "it has expired, or one that signed it has";
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT_:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN_:
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY_:
        return "its authority is unknown (add it to ssl.truststore.location)";
    case X509_V_ERR_HOSTNAME_MISMATCH_:
    case X509_V_ERR_IP_ADDRESS_MISMATCH_:
        return "it is for another host (connect by a name or address in its subjectAltName)";
    default: return ssl.X509_verify_cert_error_string(result);
    }
}

// Why the peer refuses our certificate; NULL if `error` is about something else.
static const char *their_refusal(unsigned long error) {
    switch (error - (ERR_LIB_SSL_ << ERR_LIB_OFFSET_) - SSL_AD_REASON_OFFSET_) {
    case SSL_AD_BAD_CERTIFICATE_:
    case SSL_AD_CERTIFICATE_UNKNOWN_: return "the peer refuses our certificate";
    case SSL_AD_CERTIFICATE_EXPIRED_: return "the peer says that our certificate has expired";
    case SSL_AD_UNKNOWN_CA_: return "the peer does not know the authority of our certificate";
    case SSL_AD_CERTIFICATE_REQUIRED_: return "the peer wants a certificate (set ssl.keystore.location)";
    default: return NULL;
    }
}

const char *apus_tls_unread_refusal(void *session) {
    char byte;
    apus_tls_read(session, &byte, 1);
    const char *reason = their_refusal(ssl.ERR_get_error());
    ssl.ERR_clear_error();
    return reason;
}

void apus_tls_problem(void *session, char *text, size_t size) {
    int system = errno;
    long verified = ssl.SSL_get_verify_result(session);
    unsigned long code = ssl.ERR_get_error();
    const char *reason = their_refusal(code);
    if (code && !reason) reason = ssl.ERR_reason_error_string(code);
    if (!reason && (system == EPIPE || system == ECONNRESET)) reason = apus_tls_unread_refusal(session);
    ssl.ERR_clear_error();
    if (verified != 0)
        snprintf(text, size, "the certificate is refused: %s", our_refusal(verified));
    else if (reason)
        snprintf(text, size, "%s", reason);
    else
        snprintf(text, size, "%s", system ? strerror(system) : "the peer hung up");
}

int apus_tls_is_established(void *session) { return ssl.SSL_is_init_finished(session); }

struct apus_tls_bytes apus_tls_peer_subject(void *session) {
    void *certificate = ssl.SSL_get0_peer_certificate(session);
    const unsigned char *der = NULL;
    size_t length = 0;
    if (certificate) ssl.X509_NAME_get0_der(ssl.X509_get_subject_name(certificate), &der, &length);
    return (struct apus_tls_bytes){der, length};
}

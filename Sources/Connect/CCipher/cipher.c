#include "ccipher.h"

#include "cplatform.h"
#include <dlfcn.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>

enum { NONCE_BYTES = 12, TAG_BYTES = 16 };
// OpenSSL's EVP_CTRL_AEAD_GET_TAG and EVP_CTRL_AEAD_SET_TAG.
enum { GET_TAG = 0x10, SET_TAG = 0x11 };

#define FUNCTIONS(X) \
    X(int, RAND_bytes, (unsigned char *, int)) \
    X(const void *, EVP_aes_256_gcm, (void)) \
    X(void *, EVP_CIPHER_CTX_new, (void)) \
    X(void, EVP_CIPHER_CTX_free, (void *)) \
    X(int, EVP_CIPHER_CTX_ctrl, (void *, int, int, void *)) \
    X(int, EVP_CipherInit_ex, (void *, const void *, void *, const unsigned char *, const unsigned char *, int)) \
    X(int, EVP_CipherUpdate, (void *, unsigned char *, int *, const unsigned char *, int)) \
    X(int, EVP_CipherFinal_ex, (void *, unsigned char *, int *)) \
    X(void, ERR_clear_error, (void))

#define DECLARE(result, name, parameters) result(*name) parameters;
static struct {
    FUNCTIONS(DECLARE)
} crypto;

// Empty if the library is there.
static char problem[768];

static void load_once(void) {
    char reason[512] = "", advice[128];
    void *library = apus_load_library("crypto", 3, "openssl@3", reason, sizeof reason);
#define FIND(result, name, parameters)                                  \
    if (library && !(*(void **)&crypto.name = dlsym(library, #name))) { \
        snprintf(reason, sizeof reason, "it lacks " #name);             \
        library = NULL;                                                 \
    }
    FUNCTIONS(FIND)
    if (library) return;
    apus_install_advice("libssl3", "openssl@3", advice, sizeof advice);
    snprintf(problem, sizeof problem, "cannot load libcrypto (%s); %s", reason, advice);
}

const char *apus_cipher_load(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, load_once);
    return problem[0] ? problem : NULL;
}

// Encrypting writes `tag`, and decrypting checks it.
static _Bool convert(_Bool encrypts, const unsigned char *key, const unsigned char *nonce, const unsigned char *label,
                     int label_count, const unsigned char *input, int count, unsigned char *output,
                     unsigned char *tag) {
    void *context = crypto.EVP_CIPHER_CTX_new();
    int written = 0;
    // GCM has no padding, so its last step writes nothing here.
    unsigned char rest[TAG_BYTES];
    _Bool is_done = context
        && crypto.EVP_CipherInit_ex(context, crypto.EVP_aes_256_gcm(), NULL, key, nonce, encrypts) == 1
        && (label_count == 0 || crypto.EVP_CipherUpdate(context, NULL, &written, label, label_count) == 1)
        && (count == 0 || (crypto.EVP_CipherUpdate(context, output, &written, input, count) == 1 && written == count))
        && (encrypts || crypto.EVP_CIPHER_CTX_ctrl(context, SET_TAG, TAG_BYTES, tag) == 1)
        && crypto.EVP_CipherFinal_ex(context, rest, &written) == 1
        && (!encrypts || crypto.EVP_CIPHER_CTX_ctrl(context, GET_TAG, TAG_BYTES, tag) == 1);
    crypto.EVP_CIPHER_CTX_free(context);
    // TLS on this thread would take an error that is left here for its own.
    crypto.ERR_clear_error();
    return is_done;
}

_Bool apus_cipher_seal(const unsigned char *key, const unsigned char *label, int label_count,
                       const unsigned char *text, int count, unsigned char *sealed) {
    return crypto.RAND_bytes(sealed, NONCE_BYTES) == 1
        && convert(1, key, sealed, label, label_count, text, count, sealed + NONCE_BYTES, sealed + NONCE_BYTES + count);
}

_Bool apus_cipher_open(const unsigned char *key, const unsigned char *label, int label_count,
                       const unsigned char *sealed, int count, unsigned char *text) {
    if (count < APUS_CIPHER_OVERHEAD) return 0;
    unsigned char tag[TAG_BYTES];
    memcpy(tag, sealed + count - TAG_BYTES, TAG_BYTES);
    return convert(0, key, sealed, label, label_count, sealed + NONCE_BYTES, count - APUS_CIPHER_OVERHEAD, text, tag);
}

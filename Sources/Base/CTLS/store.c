// Reads private keys and certificates out of PEM, DER and PKCS#12.
#include "cplatform_tls.h"
#include "openssl.h"
#include <limits.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>

#define ssl (*apus_openssl())

struct apus_store *apus_store_make(void) {
    struct apus_store *store = malloc(sizeof *store);
    if (!store) return NULL;
    *store = (struct apus_store){ssl.OPENSSL_sk_new_null(), ssl.OPENSSL_sk_new_null()};
    if (store->keys && store->certificates) return store;
    apus_store_free(store);
    return NULL;
}

void apus_store_free(struct apus_store *store) {
    ssl.OPENSSL_sk_pop_free(store->keys, ssl.EVP_PKEY_free);
    ssl.OPENSSL_sk_pop_free(store->certificates, ssl.X509_free);
    free(store);
}

// Takes over `item`, which may be NULL. Returns whether it is on the stack.
static int push(void *stack, void *item, void (*release)(void *)) {
    ssl.ERR_clear_error();
    if (item && ssl.OPENSSL_sk_push(stack, item) > 0) return 1;
    release(item);
    return 0;
}

static void *legacy_provider;
static void load_legacy_provider(void) { legacy_provider = ssl.OSSL_PROVIDER_try_load(NULL, "legacy", 1); }

// Java 8 and OpenSSL 1 encrypt with RC2 and DES, which OpenSSL 3 keeps in a module. It is loaded only after a
// decryption has failed. None of its ciphers is among the default TLS suites.
static int has_old_ciphers(void) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, load_legacy_provider);
    return legacy_provider != NULL;
}

// MARK: Single items

// Never asks at the terminal: without a password there is none.
static int give_password(char *buffer, int size, int writing, void *password) {
    (void)writing;
    size_t length = password ? strlen(password) : 0;
    if (length > (size_t)size) return 0;
    if (length > 0) memcpy(buffer, password, length);
    return (int)length;
}

static void *read_pem(void *(*read)(void *, void *, void *, void *), struct apus_tls_bytes text, const char *password) {
    void *bio = text.length > INT_MAX ? NULL : ssl.BIO_new_mem_buf(text.data, (int)text.length);
    void *item = bio ? read(bio, NULL, (void *)give_password, (void *)password) : NULL;
    ssl.BIO_free(bio);
    return item;
}

static void *read_der(void *(*read)(void **, const unsigned char **, long), struct apus_tls_bytes der) {
    const unsigned char *start = der.data;
    return der.length > 0 ? read(NULL, &start, (long)der.length) : NULL;
}

int apus_store_add_certificate(struct apus_store *store, struct apus_tls_bytes item, int is_pem) {
    void *certificate = is_pem ? read_pem(ssl.PEM_read_bio_X509_AUX, item, NULL) : read_der(ssl.d2i_X509, item);
    return push(store->certificates, certificate, ssl.X509_free);
}

int apus_store_add_key(struct apus_store *store, struct apus_tls_bytes item, int is_pem, const char *password) {
    void *key = is_pem ? read_pem(ssl.PEM_read_bio_PrivateKey, item, password) : read_der(ssl.d2i_AutoPrivateKey, item);
    if (!key && is_pem && has_old_ciphers()) key = read_pem(ssl.PEM_read_bio_PrivateKey, item, password);
    return push(store->keys, key, ssl.EVP_PKEY_free);
}

int apus_sha1(const unsigned char *message, size_t length, unsigned char *digest) {
    int is_done = ssl.EVP_Q_digest(NULL, "SHA1", NULL, message, length, digest, NULL) == 1;
    ssl.ERR_clear_error();
    return is_done;
}

// MARK: PKCS#12

// PKCS12_parse is not enough: it knows one password and one key, and cannot say what was wrong.
struct reading {
    struct apus_store *store;
    const char *password;
    int wants_keys;
    const char *key_password;
};

static int length_of(const char *password) { return password ? (int)strlen(password) : 0; }

static void *decrypt_key(const void *bag, const struct reading *reading) {
    const char *own = reading->key_password;
    void *info = own ? ssl.PKCS12_decrypt_skey(bag, own, length_of(own)) : NULL;
    return info ? info : ssl.PKCS12_decrypt_skey(bag, reading->password, length_of(reading->password));
}

static int add_key_info(struct apus_store *store, const void *info) {
    return push(store->keys, ssl.EVP_PKCS82PKEY(info), ssl.EVP_PKEY_free) ? APUS_STORE_READ : APUS_STORE_MALFORMED;
}

static int add_bags(const void *bags, const struct reading *reading);

static int add_bag(const void *bag, const struct reading *reading) {
    int kind = ssl.PKCS12_SAFEBAG_get_nid(bag);
    // OpenSSL's parser has limited the depth.
    if (kind == NID_SAFE_CONTENTS_BAG_) return add_bags(ssl.PKCS12_SAFEBAG_get0_safes(bag), reading);
    if (kind == NID_CERT_BAG_)
        return push(reading->store->certificates, ssl.PKCS12_SAFEBAG_get1_cert(bag), ssl.X509_free)
                   ? APUS_STORE_READ
                   : APUS_STORE_MALFORMED;
    if (!reading->wants_keys) return APUS_STORE_READ;
    if (kind == NID_KEY_BAG_) return add_key_info(reading->store, ssl.PKCS12_SAFEBAG_get0_p8inf(bag));
    if (kind != NID_SHROUDED_KEY_BAG_) return APUS_STORE_READ;
    void *info = decrypt_key(bag, reading);
    if (!info && has_old_ciphers()) info = decrypt_key(bag, reading);
    if (!info) return APUS_STORE_WRONG_KEY_PASSWORD;
    int result = add_key_info(reading->store, info);
    ssl.PKCS8_PRIV_KEY_INFO_free(info);
    return result;
}

static int add_bags(const void *bags, const struct reading *reading) {
    int result = APUS_STORE_READ;
    for (int index = 0; result == APUS_STORE_READ && index < ssl.OPENSSL_sk_num(bags); index++)
        result = add_bag(ssl.OPENSSL_sk_value(bags, index), reading);
    return result;
}

// The bags of a plain or an encrypted part; NULL if it cannot be decrypted.
static void *unpack(void *part, const char *password) {
    void *bags = ssl.PKCS12_unpack_p7data(part);
    return bags ? bags : ssl.PKCS12_unpack_p7encdata(part, password, length_of(password));
}

static int add_parts(void *file, struct reading reading) {
    // A missing password and an empty one give different keys, and tools write either.
    int has_mac = ssl.PKCS12_mac_present(file);
    if (!reading.password && !(has_mac && ssl.PKCS12_verify_mac(file, NULL, 0) == 1)) reading.password = "";
    int length = length_of(reading.password);
    int is_verified = has_mac && ssl.PKCS12_verify_mac(file, reading.password, length) == 1;
    // As in Java, without a password the integrity is not checked.
    if (has_mac && !is_verified && length > 0) return APUS_STORE_WRONG_PASSWORD;
    void *parts = ssl.PKCS12_unpack_authsafes(file);
    int result = parts ? APUS_STORE_READ : APUS_STORE_MALFORMED;
    for (int index = 0; result == APUS_STORE_READ && index < ssl.OPENSSL_sk_num(parts); index++) {
        void *part = ssl.OPENSSL_sk_value(parts, index), *bags = unpack(part, reading.password);
        if (!bags && has_old_ciphers()) bags = unpack(part, reading.password);
        result = bags ? add_bags(bags, &reading) : is_verified ? APUS_STORE_UNKNOWN_CIPHER : APUS_STORE_WRONG_PASSWORD;
        ssl.OPENSSL_sk_pop_free(bags, ssl.PKCS12_SAFEBAG_free);
    }
    ssl.OPENSSL_sk_pop_free(parts, ssl.PKCS7_free);
    // A key fails first if the store's password is missing.
    return result == APUS_STORE_WRONG_KEY_PASSWORD && has_mac && !is_verified ? APUS_STORE_WRONG_PASSWORD : result;
}

int apus_store_add_pkcs12(
    struct apus_store *store, struct apus_tls_bytes bytes, const char *password, int wants_keys,
    const char *key_password) {
    void *file = read_der(ssl.d2i_PKCS12, bytes);
    int result =
        file ? add_parts(file, (struct reading){store, password, wants_keys, key_password}) : APUS_STORE_MALFORMED;
    ssl.PKCS12_free(file);
    ssl.ERR_clear_error();
    return result;
}

#include "cplatform_tls.h"
#include "openssl.h"

void *apus_digest_begin(const char *name) {
    const struct openssl *ssl = apus_openssl();
    void *function = ssl->EVP_MD_fetch(NULL, name, NULL);
    void *digest = function ? ssl->EVP_MD_CTX_new() : NULL;
    if (digest && ssl->EVP_DigestInit_ex(digest, function, NULL) != 1) {
        ssl->EVP_MD_CTX_free(digest);
        digest = NULL;
    }
    // The digest holds a reference of its own.
    ssl->EVP_MD_free(function);
    ssl->ERR_clear_error();
    return digest;
}

int apus_digest_add(void *digest, const void *data, size_t length) {
    return apus_openssl()->EVP_DigestUpdate(digest, data, length) == 1;
}

size_t apus_digest_end(void *digest, unsigned char *result) {
    const struct openssl *ssl = apus_openssl();
    unsigned int length = 0;
    if (ssl->EVP_DigestFinal_ex(digest, result, &length) != 1) length = 0;
    ssl->EVP_MD_CTX_free(digest);
    ssl->ERR_clear_error();
    return length;
}

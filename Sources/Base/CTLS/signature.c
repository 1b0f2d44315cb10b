#include "cplatform_tls.h"
#include "openssl.h"

void *apus_key_read(const unsigned char *der, long length) {
    if (apus_tls_load()) return NULL;
    void *key = apus_openssl()->d2i_PUBKEY(NULL, &der, length);
    apus_openssl()->ERR_clear_error();
    return key;
}

void apus_key_free(void *key) { apus_openssl()->EVP_PKEY_free(key); }

int apus_key_verify(
    void *key, const char *digest, int is_pss, const unsigned char *message, size_t message_length,
    const unsigned char *signature, size_t signature_length) {
    const struct openssl *ssl = apus_openssl();
    // `options` belongs to `check`.
    void *check = ssl->EVP_MD_CTX_new(), *options = NULL;
    int good = check && ssl->EVP_DigestVerifyInit_ex(check, &options, digest, NULL, NULL, key, NULL) == 1;
    if (good && is_pss)
        good = ssl->EVP_PKEY_CTX_set_rsa_padding(options, RSA_PKCS1_PSS_PADDING_) > 0
               && ssl->EVP_PKEY_CTX_set_rsa_pss_saltlen(options, RSA_PSS_SALTLEN_DIGEST_) > 0;
    good = good && ssl->EVP_DigestVerify(check, signature, signature_length, message, message_length) == 1;
    ssl->EVP_MD_CTX_free(check);
    ssl->ERR_clear_error();
    return good;
}

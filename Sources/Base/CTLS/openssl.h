// The functions of OpenSSL 3 that are used, as a table that is filled when it is loaded. Types of its own are
// opaque here. What stands there as a macro calls a `ctrl` function with a number: these are below.
#ifndef APUS_OPENSSL_H
#define APUS_OPENSSL_H

#include <stddef.h>
#include <time.h>

#define SSL_FUNCTIONS(F) \
    F(const void *, TLS_server_method, (void)) \
    F(const void *, TLS_client_method, (void)) \
    F(void *, SSL_CTX_new, (const void *)) \
    F(void, SSL_CTX_free, (void *)) \
    F(long, SSL_CTX_ctrl, (void *, int, long, void *)) \
    F(int, SSL_CTX_use_certificate, (void *, void *)) \
    F(void *, SSL_CTX_get0_certificate, (const void *)) \
    F(int, SSL_CTX_use_PrivateKey, (void *, void *)) \
    F(void, SSL_CTX_set_verify, (void *, int, void *)) \
    F(void *, SSL_CTX_get_cert_store, (const void *)) \
    F(int, SSL_CTX_set_default_verify_paths, (void *)) \
    F(int, SSL_CTX_add_client_CA, (void *, void *)) \
    F(int, SSL_CTX_set_cipher_list, (void *, const char *)) \
    F(int, SSL_CTX_set_ciphersuites, (void *, const char *)) \
    F(unsigned long long, SSL_CTX_set_options, (void *, unsigned long long)) \
    F(void *, SSL_new, (void *)) \
    F(void, SSL_free, (void *)) \
    F(int, SSL_set_fd, (void *, int)) \
    F(void, SSL_set_bio, (void *, void *, void *)) \
    F(void, SSL_set0_wbio, (void *, void *)) \
    F(void *, SSL_get_wbio, (const void *)) \
    F(int, SSL_do_handshake, (void *)) \
    F(void, SSL_set_accept_state, (void *)) \
    F(void, SSL_set_connect_state, (void *)) \
    F(long, SSL_ctrl, (void *, int, long, void *)) \
    F(int, SSL_set1_host, (void *, const char *)) \
    F(void *, SSL_get0_param, (void *)) \
    F(int, SSL_read, (void *, void *, int)) \
    F(int, SSL_write, (void *, const void *, int)) \
    F(int, SSL_get_error, (const void *, int)) \
    F(int, SSL_shutdown, (void *)) \
    F(int, SSL_is_init_finished, (const void *)) \
    F(void *, SSL_get0_peer_certificate, (const void *)) \
    F(long, SSL_get_verify_result, (const void *))

#define CRYPTO_FUNCTIONS(F) \
    F(unsigned long, ERR_get_error, (void)) \
    F(void, ERR_clear_error, (void)) \
    F(const char *, ERR_reason_error_string, (unsigned long)) \
    F(void *, BIO_new_mem_buf, (const void *, int)) \
    F(void *, BIO_meth_new, (int, const char *)) \
    F(int, BIO_meth_set_write, (void *, int (*)(void *, const char *, int))) \
    F(int, BIO_meth_set_ctrl, (void *, long (*)(void *, int, long, void *))) \
    F(int, BIO_meth_set_destroy, (void *, int (*)(void *))) \
    F(void *, BIO_new, (const void *)) \
    F(void, BIO_set_data, (void *, void *)) \
    F(void *, BIO_get_data, (void *)) \
    F(void, BIO_set_init, (void *, int)) \
    F(void, BIO_set_flags, (void *, int)) \
    F(void, BIO_clear_flags, (void *, int)) \
    F(int, BIO_free, (void *)) \
    F(int, BIO_new_bio_pair, (void **, size_t, void **, size_t)) \
    F(void *, OSSL_PROVIDER_try_load, (void *, const char *, int)) \
    F(int, EVP_Q_digest, (void *, const char *, const char *, const void *, size_t, unsigned char *, size_t *)) \
    F(void *, PEM_read_bio_X509_AUX, (void *, void *, void *, void *)) \
    F(void *, PEM_read_bio_PrivateKey, (void *, void *, void *, void *)) \
    F(void *, d2i_X509, (void **, const unsigned char **, long)) \
    F(void *, d2i_AutoPrivateKey, (void **, const unsigned char **, long)) \
    F(void *, d2i_PKCS12, (void **, const unsigned char **, long)) \
    F(int, PKCS12_mac_present, (const void *)) \
    F(int, PKCS12_verify_mac, (void *, const char *, int)) \
    F(void *, PKCS12_unpack_authsafes, (const void *)) \
    F(void *, PKCS12_unpack_p7data, (void *)) \
    F(void *, PKCS12_unpack_p7encdata, (void *, const char *, int)) \
    F(int, PKCS12_SAFEBAG_get_nid, (const void *)) \
    F(void *, PKCS12_SAFEBAG_get1_cert, (const void *)) \
    F(const void *, PKCS12_SAFEBAG_get0_p8inf, (const void *)) \
    F(const void *, PKCS12_SAFEBAG_get0_safes, (const void *)) \
    F(void *, PKCS12_decrypt_skey, (const void *, const char *, int)) \
    F(void *, EVP_PKCS82PKEY, (const void *)) \
    F(void, PKCS8_PRIV_KEY_INFO_free, (void *)) \
    F(void, PKCS12_SAFEBAG_free, (void *)) \
    F(void, PKCS7_free, (void *)) \
    F(void, PKCS12_free, (void *)) \
    F(void *, OPENSSL_sk_new_null, (void)) \
    F(int, OPENSSL_sk_push, (void *, const void *)) \
    F(int, OPENSSL_sk_num, (const void *)) \
    F(void *, OPENSSL_sk_value, (const void *, int)) \
    F(void, OPENSSL_sk_pop_free, (void *, void (*)(void *))) \
    F(int, X509_check_private_key, (const void *, const void *)) \
    F(int, X509_check_issued, (void *, void *)) \
    F(int, X509_cmp, (const void *, const void *)) \
    F(void, X509_free, (void *)) \
    F(void, EVP_PKEY_free, (void *)) \
    F(int, X509_STORE_add_cert, (void *, void *)) \
    F(void *, X509_get_subject_name, (const void *)) \
    F(int, X509_NAME_get0_der, (const void *, const unsigned char **, size_t *)) \
    F(int, X509_STORE_set_flags, (void *, unsigned long)) \
    F(const void *, X509_get0_notBefore, (const void *)) \
    F(const void *, X509_get0_notAfter, (const void *)) \
    F(int, X509_cmp_current_time, (const void *)) \
    F(int, ASN1_TIME_to_tm, (const void *, struct tm *)) \
    F(void *, d2i_PUBKEY, (void **, const unsigned char **, long)) \
    F(void *, EVP_MD_CTX_new, (void)) \
    F(void, EVP_MD_CTX_free, (void *)) \
    F(int, EVP_DigestVerifyInit_ex, (void *, void **, const char *, void *, const char *, void *, const void *)) \
    F(int, EVP_DigestVerify, (void *, const unsigned char *, size_t, const unsigned char *, size_t)) \
    F(int, EVP_PKEY_CTX_set_rsa_padding, (void *, int)) \
    F(int, EVP_PKEY_CTX_set_rsa_pss_saltlen, (void *, int)) \
    F(const char *, X509_verify_cert_error_string, (long)) \
    F(int, X509_VERIFY_PARAM_set1_ip_asc, (void *, const char *))

#define APUS_DECLARE(result, name, parameters) result(*name) parameters;
struct openssl {
    SSL_FUNCTIONS(APUS_DECLARE)
    CRYPTO_FUNCTIONS(APUS_DECLARE)
};
#undef APUS_DECLARE

// The table. It is filled once `apus_tls_load` has returned NULL.
const struct openssl *apus_openssl(void);

// Lets a session read from `socket` and write to it. Returns 0 if there is no memory.
int apus_tls_attach(void *session, int socket);

// Turns the result of SSL_read or SSL_write into a number of bytes or one of APUS_TLS_*.
long apus_tls_outcome(void *session, int result);

// OpenSSL's stacks of what a store holds, in the order in which it was added.
struct apus_store {
    void *keys;
    void *certificates;
};

enum {
    SSL_OP_NO_TICKET_ = 1 << 14,
    SSL_CTRL_MODE_ = 33,
    SSL_CTRL_SET_SESS_CACHE_MODE_ = 44,
    SSL_CTRL_CLEAR_MODE_ = 78,
    SSL_CTRL_SET_TLSEXT_HOSTNAME_ = 55,
    SSL_CTRL_CHAIN_ = 88,
    SSL_CTRL_CHAIN_CERT_ = 89,
    SSL_CTRL_SET_DH_AUTO_ = 118,
    SSL_CTRL_SET_MIN_PROTO_VERSION_ = 123,
    SSL_CTRL_SET_MAX_PROTO_VERSION_ = 124,
    // Partial writes, and a buffer that may move between two tries.
    SSL_MODES_ = 1 | 2,
    // Reads on as long as there is nothing for the caller.
    SSL_MODE_AUTO_RETRY_ = 4,
    SSL_VERIFY_PEER_ = 1,
    SSL_VERIFY_FAIL_IF_NO_PEER_CERT_ = 2,
    SSL_ERROR_SSL_ = 1,
    SSL_ERROR_WANT_READ_ = 2,
    SSL_ERROR_WANT_WRITE_ = 3,
    SSL_ERROR_SYSCALL_ = 5,
    SSL_ERROR_ZERO_RETURN_ = 6,
    BIO_TYPE_SOURCE_SINK_ = 0x400,
    BIO_CTRL_FLUSH_ = 11,
    // The flags for "writing" and "should retry".
    BIO_RETRY_WRITE_ = 2 | 8,
    ERR_LIB_SSL_ = 20,
    ERR_LIB_OFFSET_ = 23,
    // The reason of an error is this plus the number of the alert that the peer sent.
    SSL_AD_REASON_OFFSET_ = 1000,
    SSL_AD_BAD_CERTIFICATE_ = 42,
    SSL_AD_CERTIFICATE_EXPIRED_ = 45,
    SSL_AD_CERTIFICATE_UNKNOWN_ = 46,
    SSL_AD_UNKNOWN_CA_ = 48,
    SSL_AD_CERTIFICATE_REQUIRED_ = 116,
    X509_V_FLAG_PARTIAL_CHAIN_ = 0x80000,
    X509_V_ERR_CERT_HAS_EXPIRED_ = 10,
    X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT_ = 18,
    X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN_ = 19,
    X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY_ = 20,
    X509_V_ERR_HOSTNAME_MISMATCH_ = 62,
    X509_V_ERR_IP_ADDRESS_MISMATCH_ = 64,
    NID_KEY_BAG_ = 150,
    NID_SHROUDED_KEY_BAG_ = 151,
    NID_CERT_BAG_ = 152,
    NID_SAFE_CONTENTS_BAG_ = 155,
    RSA_PKCS1_PSS_PADDING_ = 6,
    RSA_PSS_SALTLEN_DIGEST_ = -1,
};

#endif

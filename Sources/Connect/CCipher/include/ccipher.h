// AES-256-GCM by the system's OpenSSL 3, which is loaded at first use. A key has 32 bytes.
#pragma once

// A sealed text is a nonce of 12 bytes, the encrypted text, and a tag of 16 bytes.
#define APUS_CIPHER_OVERHEAD 28

// Returns NULL if OpenSSL is there. Otherwise it says what is missing, and what to install.
const char *apus_cipher_load(void);

// Writes `count` + APUS_CIPHER_OVERHEAD bytes, with a random nonce. `label` is authenticated, and not stored.
// Returns false if OpenSSL fails. Needs `apus_cipher_load`.
_Bool apus_cipher_seal(const unsigned char *key, const unsigned char *label, int label_count,
                       const unsigned char *text, int count, unsigned char *sealed);

// Writes `count` - APUS_CIPHER_OVERHEAD bytes. Returns false unless this key has sealed them with this label, and
// they must not be used then. Needs `apus_cipher_load`.
_Bool apus_cipher_open(const unsigned char *key, const unsigned char *label, int label_count,
                       const unsigned char *sealed, int count, unsigned char *text);

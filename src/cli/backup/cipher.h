/* Hashes and encryption of a repository, by OpenSSL. Thread: any. */
#ifndef RF_CLI_BACKUP_CIPHER_H
#define RF_CLI_BACKUP_CIPHER_H

#include "base/buf.h"
#include "base/error.h"
#include "io/crypto.h"

#define RF_NONCE 12u /* bytes before encrypted ones */

#define RF_SALT_SIZE 33u /* as text */
#define RF_SECRET_MAX 4096u

/* What counts of a key file. */
struct rf_secret {
    uint8_t bytes[RF_SECRET_MAX + 1];
    size_t  size;
};

struct rf_key {
    uint8_t bytes[32], for_documents[32];
    char    salt[RF_SALT_SIZE];
    char    id[33]; /* tells keys apart, and gives nothing of them away; "": there is no key */
};

void rf_hmac(struct rf_slice key, struct rf_slice bytes, uint8_t ret_hash[RF_SHA256]);

/* Blocks. The file may be a pipe, so it is read once. */
bool rf_secret_load(const char *path, struct rf_secret *ret_secret, struct rf_err *error);
/* @param salt NULL: a new one */
bool rf_key_derive(const struct rf_secret *secret, const char *salt, struct rf_key *ret_key,
                   struct rf_err *error);
/* Encrypts in place what follows the first RF_NONCE bytes, fills those in, and appends the tag. */
bool rf_encrypt(const struct rf_key *key, struct rf_buf *bytes);
/* Decrypts in place. False: the bytes were changed, or made with another key. */
bool rf_decrypt(const struct rf_key *key, struct rf_buf *bytes, struct rf_slice *ret_plain);

#endif

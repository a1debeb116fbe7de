#define OPENSSL_SUPPRESS_DEPRECATED /* SHA256_Init */
#include "io/crypto.h"

#include <openssl/crypto.h>
#include <openssl/rand.h>
#include <openssl/sha.h>

#include "base/assert.h"
#include "base/hex.h"
#include "base/text.h"

/* SHA256() and EVP_Digest look the algorithm up, take a lock and allocate on each call, which costs several times as much as the hash. */
void rf_sha256(struct rf_slice bytes, uint8_t ret_hash[RF_SHA256])
{
    SHA256_CTX context;
    bool       done = SHA256_Init(&context) == 1 &&
                      SHA256_Update(&context, bytes.data, bytes.size) == 1 &&
                      SHA256_Final(ret_hash, &context) == 1;
    rf_assert(done);
}

bool rf_token_make(char ret_token[RF_TOKEN_SIZE], uint8_t ret_hash[RF_SHA256])
{
    uint8_t secret[(RF_TOKEN_SIZE - sizeof(RF_TOKEN_PREFIX)) / 2];
    if (RAND_priv_bytes(secret, sizeof(secret)) != 1) {
        return false;
    }
    memcpy(ret_token, RF_TOKEN_PREFIX, sizeof(RF_TOKEN_PREFIX));
    rf_hex_write(secret, sizeof(secret), ret_token + strlen(RF_TOKEN_PREFIX));
    OPENSSL_cleanse(secret, sizeof(secret));
    rf_sha256(rf_slice_str(ret_token), ret_hash);
    return true;
}

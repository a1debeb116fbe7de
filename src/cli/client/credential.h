/* The token and TLS files of a client, which are read again so that a long command survives their rotation. Thread: owner. Blocks: on the disk. */
#ifndef RF_CLI_CLIENT_CREDENTIAL_H
#define RF_CLI_CLIENT_CREDENTIAL_H

#include "base/file.h"
#include "cli/client/http_client.h"

#define RF_CLI_TOKEN_SIZE 256

/* Copies a token, without the white space and the byte order mark that files and variables may have around it, and masks it in
 * messages. Returns NULL, or why the token cannot be sent. */
const char *rf_token_copy(struct rf_slice text, char ret_token[RF_CLI_TOKEN_SIZE]);
/* Copies the first line of a file that is not blank, as rf_token_copy does. Returns false if there is none.
 * @param ret_fault receives the result of rf_token_copy */
bool rf_token_read(const char *path, char ret_token[RF_CLI_TOKEN_SIZE], const char **ret_fault,
                   char ret_why[RF_FILE_WHY]);

/* The last valid content of the files. It starts zero-initialised. */
struct rf_credential {
    char          token[RF_CLI_TOKEN_SIZE];
    struct rf_buf ca, cert, key;
    uint64_t      checked_us; /* on the monotonic clock */
};

/* Reads the files that `access` names, and points `access` to their content, which `credential` owns. A file that is unreadable or
 * empty, or a certificate that does not match its key, keeps the previous content. Returns true if anything has changed.
 * @param is_urgent otherwise the files are read at most once a second */
bool rf_credential_refresh(struct rf_credential *credential, struct rf_http_access *access,
                           bool is_urgent);
void rf_credential_fini(struct rf_credential *credential);

#endif

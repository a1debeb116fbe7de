#include "cli/client/credential.h"

#include <ctype.h>
#include <stdlib.h>

#include "cli/term/output.h"
#include "io/clock.h"
#include "io/tls.h"

#define CHECK_US 1000000u

const char *rf_token_copy(struct rf_slice text, char ret_token[RF_CLI_TOKEN_SIZE])
{
    size_t from = text.size >= 3 && memcmp(text.data, "\xef\xbb\xbf", 3) == 0 ? 3 : 0;
    size_t end = text.size;
    while (from < end && isspace(text.data[from])) {
        from++;
    }
    while (from < end && isspace(text.data[end - 1])) {
        end--;
    }
    const char *fault =
        end - from >= RF_CLI_TOKEN_SIZE ? "the token has more than 255 bytes" : NULL;
    for (size_t i = from; i < end; i++) {
        if (iscntrl(text.data[i])) {
            fault =
                "the token has a line break or another control character in it, or is saved as UTF-16";
        }
    }
    snprintf(ret_token, RF_CLI_TOKEN_SIZE, "%.*s", (int)(end - from),
             (const char *)text.data + from);
    rf_output_hide(ret_token);
    return fault;
}

bool rf_token_read(const char *path, char ret_token[RF_CLI_TOKEN_SIZE], const char **ret_fault,
                   char ret_why[RF_FILE_WHY])
{
    FILE *file = rf_file_open(path, RF_FILE_SECRET, ret_why);
    if (file == NULL) {
        return false;
    }
    char   *line = NULL;
    size_t  room = 0;
    ssize_t size = 0;
    bool    is_found = false;
    while (!is_found && (size = getline(&line, &room, file)) > 0) {
        *ret_fault = rf_token_copy(rf_slice(line, (size_t)size), ret_token);
        is_found = ret_token[0] != 0;
    }
    free(line);
    fclose(file);
    snprintf(ret_why, RF_FILE_WHY, "it is empty");
    return is_found;
}

static bool refresh_token(struct rf_credential *credential, struct rf_http_access *access)
{
    char        token[RF_CLI_TOKEN_SIZE], why[RF_FILE_WHY];
    const char *fault = NULL;
    if (access->token_file == NULL || !rf_token_read(access->token_file, token, &fault, why) ||
        fault != NULL || (access->token != NULL && strcmp(token, access->token) == 0)) {
        return false;
    }
    memcpy(credential->token, token, sizeof(token));
    access->token = credential->token;
    return true;
}

/* Appends a file, unless `path` is NULL. Returns false if it cannot be read. */
static bool read_file(const char *path, struct rf_buf *content)
{
    char  why[RF_FILE_WHY];
    FILE *file = path == NULL ? NULL : rf_file_open(path, RF_FILE_PUBLIC, why);
    if (file == NULL) {
        return path == NULL;
    }
    while (!feof(file) && !ferror(file) && rf_buf_reserve(content, BUFSIZ) != NULL) {
        content->size += fread(content->data + content->size, 1, BUFSIZ, file);
    }
    bool good = !ferror(file) && !content->failed;
    fclose(file);
    return good;
}

static bool is_same(const struct rf_buf *a, const struct rf_buf *b)
{
    return rf_slice_eq(rf_buf_slice(a), rf_buf_slice(b));
}

static bool refresh_tls(struct rf_credential *credential, struct rf_http_access *access)
{
    struct rf_credential now = *credential;
    SSL_CTX             *context = NULL;
    char                 why[256];
    now.ca = now.cert = now.key = (struct rf_buf){0};
    bool is_new = read_file(access->ca, &now.ca) && read_file(access->cert, &now.cert) &&
                  read_file(access->key, &now.key) &&
                  !(is_same(&now.ca, &credential->ca) && is_same(&now.cert, &credential->cert) &&
                    is_same(&now.key, &credential->key));
    /* rf_http_client_init has just validated the files that the first call reads. */
    is_new = is_new && (credential->checked_us == 0 ||
                        rf_ok(rf_tls_context(RF_TLS_HTTPS_CLIENT, access->ca, access->cert,
                                             access->key, &context, why)));
    SSL_CTX_free(context);
    rf_credential_fini(is_new ? credential : &now);
    if (is_new) {
        *credential = now;
        access->cert_pem = rf_buf_slice(&credential->cert);
        access->key_pem = rf_buf_slice(&credential->key);
    }
    return is_new;
}

bool rf_credential_refresh(struct rf_credential *credential, struct rf_http_access *access,
                           bool is_urgent)
{
    uint64_t now_us = rf_clock_now().mono_us;
    if (!is_urgent && credential->checked_us != 0 && now_us < credential->checked_us + CHECK_US) {
        return false;
    }
    bool has_new_token = refresh_token(credential, access);
    bool has_new_tls = refresh_tls(credential, access);
    credential->checked_us = now_us;
    return has_new_token || has_new_tls;
}

void rf_credential_fini(struct rf_credential *credential)
{
    rf_buf_fini(&credential->ca);
    rf_buf_fini(&credential->cert);
    rf_buf_fini(&credential->key);
}

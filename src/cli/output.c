#define _GNU_SOURCE /* fopencookie */
#include "cli/output.h"

#include <errno.h>
#include <stdio.h>
#include <unistd.h>

#include "base/buf.h"
#include "base/text.h"

#define SECRET_MIN 8u /* a shorter one may be part of any word */
#define UTF8_MAX 4u

struct stream {
    int           fd;
    bool          exact;
    struct rf_buf in; /* between writes: the start of a character, or a CR that an LF may follow */
    struct rf_buf out;
};

static struct stream output = {.fd = STDOUT_FILENO};
static struct stream errors = {.fd = STDERR_FILENO};
static char          secret[256];

static bool write_all(int fd, const uint8_t *bytes, size_t size)
{
    for (size_t at = 0; at < size;) {
        ssize_t n = write(fd, bytes + at, size - at);
        if (n < 0 && errno != EINTR) {
            return false;
        }
        at += n < 0 ? 0 : (size_t)n;
    }
    return true;
}

static void hide_secrets(struct rf_buf *text)
{
    size_t size = strlen(secret);
    for (size_t at = 0; size >= SECRET_MIN && at + size <= text->size; at++) {
        if (memcmp(text->data + at, secret, size) == 0) {
            memset(text->data + at, '*', size);
        }
    }
    rf_text_hide_secrets(text->data, text->size);
}

/* Appends the character at the front, or its escape. Returns the bytes used; 0: the next bytes decide. */
static size_t put_character(struct rf_buf *out, const uint8_t *at, size_t left, bool last)
{
    char     escape[8];
    uint32_t character = 0;
    size_t   n = rf_utf8_length(at, left);
    bool     cut = at[0] == '\r' ? left == 1 : n == 0 && left < UTF8_MAX && at[left - 1] >= 0x80;
    if (cut && !last) {
        return 0;
    }
    if (n == 0) {
        snprintf(escape, sizeof(escape), "\\x%02x", at[0]);
        rf_buf_append_str(out, escape);
        return 1;
    }
    bool ends_line = left > 1 && at[0] == '\r' && at[1] == '\n';
    if (!ends_line && rf_text_is_control(at, n, &character)) {
        snprintf(escape, sizeof(escape), "\\u%04x", character & 0xffffu);
        rf_buf_append_str(out, escape);
    } else {
        rf_buf_append(out, at, n);
    }
    return n;
}

static bool write_escaped(struct stream *stream, bool last)
{
    struct rf_buf *in = &stream->in;
    size_t         at = 0;
    rf_buf_clear(&stream->out);
    for (size_t n = 1; at < in->size && n != 0; at += n) {
        n = put_character(&stream->out, in->data + at, in->size - at, last);
    }
    if (in->failed || stream->out.failed) {
        errno = ENOMEM;
        return false;
    }
    if (at != 0) {
        rf_buf_consume(in, at);
    }
    return write_all(stream->fd, stream->out.data, stream->out.size);
}

static ssize_t write_stream(void *cookie, const char *bytes, size_t size)
{
    struct stream *stream = cookie;
    if (stream->exact) {
        return write_all(stream->fd, (const uint8_t *)bytes, size) ? (ssize_t)size : 0;
    }
    rf_buf_append(&stream->in, bytes, size);
    if (stream == &errors) { /* it has no buffer, so a message comes whole */
        hide_secrets(&stream->in);
    }
    return write_escaped(stream, false) ? (ssize_t)size : 0;
}

bool rf_output_init(void)
{
    const cookie_io_functions_t functions = {.write = write_stream};
    FILE                       *out = fopencookie(&output, "w", functions);
    if (out == NULL) {
        return false;
    }
    stdout = out;
    FILE *err = fopencookie(&errors, "w", functions);
    if (err == NULL) {
        return false;
    }
    stderr = err;
    return setvbuf(stdout, NULL, isatty(STDOUT_FILENO) ? _IOLBF : _IOFBF, 0) == 0 &&
           setvbuf(stderr, NULL, _IONBF, 0) == 0;
}

void rf_output_hide(const char *text)
{
    snprintf(secret, sizeof(secret), "%s", text);
}

void rf_output_exact(bool to_terminal)
{
    (void)rf_output_finish(); /* stdout keeps an error for the call at the end */
    output.exact = to_terminal || !isatty(STDOUT_FILENO);
}

bool rf_output_finish(void)
{
    return fflush(stdout) == 0 && ferror(stdout) == 0 && write_escaped(&output, true);
}

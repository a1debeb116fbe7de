#define _GNU_SOURCE /* fopencookie, memfd_create, vasprintf */
#include "cli/term/output.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/buf.h"
#include "base/text.h"

#define SECRET_MIN 8u /* shorter secrets are not masked, because they may occur in any word */
#define UTF8_MAX 4u
#define ERASE_LINE "\r\033[K"

struct stream {
    int  fd;
    bool exact;
    bool used;
    int  error; /* errno of the first failed write, which is reported when the command ends */
    /* Bytes held between writes: a partial character, or a CR that LF may follow. */
    struct rf_buf in;
    struct rf_buf out;
};

static struct stream output = {.fd = STDOUT_FILENO};
static struct stream errors = {.fd = STDERR_FILENO};
static struct rf_buf secrets;       /* the texts to mask, each terminated by a NUL */
static char          message[4096]; /* standard error's output since its last "ringfort: " */
/* True while a status line is displayed. Output on either stream erases that line first. */
static _Atomic bool has_status;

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

static const char *secret_at(size_t at)
{
    return (const char *)secrets.data + at;
}

static void hide(struct rf_buf *text, const char *secret)
{
    size_t size = strlen(secret);
    for (size_t at = 0; size >= SECRET_MIN && at + size <= text->size; at++) {
        if (memcmp(text->data + at, secret, size) == 0) {
            memset(text->data + at, '*', size);
        }
    }
}

static void hide_secrets(struct rf_buf *text)
{
    for (size_t at = 0; at < secrets.size; at += strlen(secret_at(at)) + 1) {
        hide(text, secret_at(at));
    }
    rf_text_hide_secrets(text->data, text->size);
}

/* Appends the first character of the input, escaped if necessary. Returns the bytes consumed, or 0 if more input is needed. */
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

static void erase_status(void)
{
    if (has_status) {
        (void)write_all(STDERR_FILENO, (const uint8_t *)ERASE_LINE, strlen(ERASE_LINE));
        has_status = false;
    }
}

static void keep_message(struct rf_slice text)
{
    static const char start[] = "ringfort: ";
    if (text.data == NULL) {
        return;
    }
    size_t skipped = text.size >= strlen(start) && memcmp(text.data, start, strlen(start)) == 0
                         ? strlen(start)
                         : 0;
    size_t used = skipped != 0 ? 0 : strlen(message);
    snprintf(message + used, sizeof(message) - used, "%.*s", (int)(text.size - skipped),
             (const char *)text.data + skipped);
}

static ssize_t write_stream(void *cookie, const char *bytes, size_t size)
{
    struct stream *stream = cookie;
    erase_status();
    stream->used = true;
    rf_buf_append(&stream->in, bytes, stream->exact ? 0 : size);
    if (stream == &errors) { /* stderr is unbuffered, so each message arrives in one piece */
        hide_secrets(&stream->in);
        keep_message(rf_buf_slice(&stream->in));
    }
    bool good = stream->exact ? write_all(stream->fd, (const uint8_t *)bytes, size)
                              : write_escaped(stream, false);
    stream->error = good || stream->error != 0 ? stream->error : errno;
    return good ? (ssize_t)size : 0;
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
    bool is_known = false;
    flockfile(stderr);
    for (size_t at = 0; at < secrets.size && !is_known; at += strlen(secret_at(at)) + 1) {
        is_known = strcmp(secret_at(at), text) == 0;
    }
    if (!is_known) {
        rf_buf_append(&secrets, text, strlen(text) + 1);
    }
    funlockfile(stderr);
}

void rf_output_exact(bool to_terminal)
{
    /* The result is ignored, because an error stays set on stdout, and the final call reports it. */
    (void)rf_output_finish();
    output.exact = to_terminal || !isatty(STDOUT_FILENO);
}

bool rf_output_has_status(void)
{
    const char *term = getenv("TERM");
    return isatty(STDERR_FILENO) && (term == NULL || strcmp(term, "dumb") != 0);
}

bool rf_output_status(const char *line)
{
    struct winsize window = {0};
    char           text[512];
    if (!rf_output_has_status()) {
        return false;
    }
    /* Truncate the line to the terminal's width, because a wrapped line could not be erased. */
    bool sized = ioctl(STDERR_FILENO, TIOCGWINSZ, &window) == 0 && window.ws_col != 0;
    snprintf(text, sizeof(text), "%.*s", (sized ? window.ws_col : 80) - 1, line);
    rf_text_sanitize(text, strlen(text));
    text[strcspn(text, "\t\n")] = 0;
    has_status = dprintf(STDERR_FILENO, ERASE_LINE "%s", text) > 0;
    return true;
}

bool rf_output_is_empty(void)
{
    return fflush(stdout) == 0 && !output.used;
}

const char *rf_output_last_message(void)
{
    for (size_t size = strlen(message); size != 0 && message[size - 1] == '\n'; size--) {
        message[size - 1] = 0;
    }
    return message;
}

bool rf_output_capture(void)
{
    int fd = memfd_create("output", MFD_CLOEXEC);
    output.fd = fd < 0 ? output.fd : fd;
    return fd >= 0;
}

void rf_output_captured(struct rf_buf *text)
{
    (void)rf_output_finish();
    for (ssize_t n = 1; n > 0 && rf_buf_reserve(text, BUFSIZ) != NULL;
         text->size += n > 0 ? (size_t)n : 0) {
        n = pread(output.fd, text->data + text->size, BUFSIZ, (off_t)text->size);
    }
    close(output.fd);
    output.fd = STDOUT_FILENO;
    output.used = false;
}

bool rf_output_finish(void)
{
    erase_status();
    bool good = fflush(stdout) == 0 && ferror(stdout) == 0 && write_escaped(&output, true);
    errno = output.error != 0 ? output.error : errno;
    return good;
}

const char *rf_output_size(char ret_text[32], uint64_t bytes)
{
    static const char *const units[] = {"bytes", "KiB", "MiB", "GiB", "TiB"};
    double                   size = (double)bytes;
    size_t                   unit = 0;
    for (; size >= 1024 && unit + 1 < sizeof(units) / sizeof(units[0]); unit++) {
        size /= 1024;
    }
    snprintf(ret_text, 32, unit == 0 ? "%.0f %s" : "%.1f %s", size, units[unit]);
    return ret_text;
}

void rf_notice(const char *format, ...)
{
    char   *text = NULL;
    va_list arguments;
    va_start(arguments, format);
    if (vasprintf(&text, format, arguments) < 0) {
        text = NULL;
    }
    va_end(arguments);
    /* Write the message in one call, so that threads do not mix their lines, and no secret is split before it is masked. */
    fprintf(stderr, "ringfort: %s\n", text == NULL ? "there is not enough memory" : text);
    free(text);
}

#include "cli/setup/save.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/term/output.h"
#include "http/json.h"

static bool skips_syncs;

void rf_save_skip_syncs(void)
{
    skips_syncs = true;
}

struct rf_path rf_path(const char *format, ...)
{
    struct rf_path path;
    va_list        arguments;
    va_start(arguments, format);
    int size = vsnprintf(path.text, sizeof(path.text), format, arguments);
    va_end(arguments);
    if (size < 0 || (size_t)size >= sizeof(path.text)) {
        path.text[0] = 0;
    }
    return path;
}

static bool fill(int fd, const char *path, struct rf_slice content, unsigned mode)
{
    struct stat before;
    if (geteuid() == 0 && stat(path, &before) == 0 &&
        fchown(fd, before.st_uid, before.st_gid) != 0) {
        return false;
    }
    for (size_t at = 0; at < content.size;) {
        ssize_t n = write(fd, content.data + at, content.size - at);
        if (n < 0) {
            return false;
        }
        at += (size_t)n;
    }
    return fchmod(fd, mode) == 0 && (skips_syncs || fsync(fd) == 0);
}

bool rf_save(struct rf_path path, struct rf_slice content, unsigned mode)
{
    struct rf_path temporary = path.text[0] == 0 ? path : rf_path("%s.XXXXXX", path.text);
    int            fd = mkstemp(temporary.text);
    bool           saved =
        fd >= 0 && fill(fd, path.text, content, mode) && rename(temporary.text, path.text) == 0;
    if (!saved) {
        rf_notice("cannot write %s: %s", path.text, strerror(errno));
    }
    if (fd >= 0) {
        close(fd);
    }
    if (fd >= 0 && !saved) {
        unlink(temporary.text);
    }
    return saved;
}

bool rf_save_text(struct rf_path path, struct rf_buf *text, unsigned mode)
{
    if (text->failed) {
        rf_notice("there is not enough memory");
    }
    bool saved = !text->failed && rf_save(path, rf_buf_slice(text), mode);
    rf_buf_fini(text);
    return saved;
}

bool rf_save_directory(struct rf_path path)
{
    struct stat found;
    size_t      size = strlen(path.text);
    while (size > 1 && path.text[size - 1] == '/') {
        path.text[--size] = 0;
    }
    for (size_t i = 1; i < size; i++) {
        if (path.text[i] == '/') {
            path.text[i] = 0;
            (void)mkdir(path.text, 0755); /* the last one tells whether it has worked */
            path.text[i] = '/';
        }
    }
    if (mkdir(path.text, 0700) != 0 &&
        (errno != EEXIST || stat(path.text, &found) != 0 || !S_ISDIR(found.st_mode))) {
        rf_notice("cannot make the directory %s: %s", path.text, strerror(errno));
        return false;
    }
    return true;
}

void rf_append(struct rf_buf *text, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    int size = vsnprintf(NULL, 0, format, arguments);
    va_end(arguments);
    char *to = size < 0 ? NULL : (char *)rf_buf_reserve(text, (size_t)size + 1);
    if (to != NULL) {
        va_start(arguments, format);
        text->size += (size_t)vsnprintf(to, (size_t)size + 1, format, arguments);
        va_end(arguments);
    }
}

void rf_append_quoted(struct rf_buf *text, const char *value)
{
    rf_json_string(text, rf_slice_str(value)); /* YAML reads the strings of JSON */
}

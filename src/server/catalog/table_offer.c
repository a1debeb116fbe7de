#include "server/catalog/table_offer.h"

#include <stdio.h>
#include <sys/stat.h>

#include "io/clock.h"
#include "server/catalog/table_def.h"

/* Removes comment lines, because every change of the cluster map carries all definitions, and most of a file may be comments. */
static void drop_comment_lines(struct rf_slice text, struct rf_buf *ret_text)
{
    while (text.size != 0) {
        const uint8_t *end = memchr(text.data, '\n', text.size);
        size_t         size = end == NULL ? text.size : (size_t)(end - text.data) + 1;
        size_t         indent = 0;
        while (indent < size && text.data[indent] == ' ') {
            indent++;
        }
        if (indent == size || text.data[indent] != '#') {
            rf_buf_append(ret_text, text.data, size);
        }
        text = rf_slice(text.data + size, text.size - size);
    }
}

static void note_difference(const struct rf_setting *setting, void *same)
{
    (void)setting;
    *(bool *)same = false;
}

/* Checks that removing the comments changed nothing, because a line that begins with # can be part of an option's value. */
static bool means_the_same(struct rf_slice text, const struct rf_table_config *config)
{
    struct rf_table_def *other = rf_table_def_parse(text);
    bool same = other != NULL && other->problems.count == 0 &&
                rf_table_options_digest(&other->config) == rf_table_options_digest(config);
    if (same) {
        rf_schema_diff(rf_table_settings, rf_n_table_settings, &other->config, config,
                       note_difference, &same);
    }
    rf_table_def_drop(other);
    return same;
}

/* Returns when the file was last changed. It uses ctime, because copying in a file with an old mtime is an edit too. */
static uint64_t written_ms(const char *path)
{
    struct stat at = {0};
    uint64_t    now_ms = rf_clock_now().wall_ms;
    uint64_t ms = stat(path, &at) != 0
                      ? 0
                      : (uint64_t)at.st_ctim.tv_sec * 1000 + (uint64_t)at.st_ctim.tv_nsec / 1000000;
    return ms == 0 || ms > now_ms ? now_ms : ms;
}

struct rf_map_table rf_table_offer(const struct rf_table_file *file)
{
    struct rf_slice     source = rf_document_text(file->document);
    struct rf_buf       bare = {0};
    struct rf_map_table offer = {.incarnation = 1, .file_ms = written_ms(file->path)};
    snprintf(offer.name, sizeof(offer.name), "%s", file->config->table);
    drop_comment_lines(source, &bare);
    bool shortened = !bare.failed && bare.size != source.size &&
                     means_the_same(rf_buf_slice(&bare), file->config);
    offer.text = rf_blob_copy(shortened ? rf_buf_slice(&bare) : source);
    rf_buf_fini(&bare);
    return offer;
}

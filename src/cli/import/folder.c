#include "cli/import/folder.h"

#include <errno.h>
#include <fnmatch.h>
#include <fts.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "cli/import/manifest.h"
#include "cli/term/output.h"

/* What the arguments have led to so far. */
struct search {
    int           word;    /* the index of the current argument */
    struct rf_buf exports; /* an array of struct rf_dynamodb_export */
    size_t        n_exports;
    size_t        n_found; /* counts an export each time that it is found */
    /* The files in the directories data/ that incremental exports share, each terminated by a NUL. */
    struct rf_buf shared;
    /* The files without a manifest, from the arguments before the first export and after it. */
    struct rf_buf before, after;
    int64_t       full_ms; /* as in struct rf_import_files */
    bool          has_warned;
};

static void add_path(struct rf_buf *paths, const char *path)
{
    rf_buf_append(paths, path, strlen(path) + 1);
}

/* Returns the path after `path`, the first one for NULL, or NULL after the last. */
static const char *next_path(const struct rf_buf *paths, const char *path)
{
    size_t at = path == NULL ? 0 : (size_t)(path - (const char *)paths->data) + strlen(path) + 1;
    return at < paths->size && !paths->failed ? (const char *)paths->data + at : NULL;
}

static struct rf_dynamodb_export *exports_of(const struct search *search)
{
    return (void *)search->exports.data;
}

static struct rf_buf *unlisted_of(struct search *search)
{
    return search->n_exports == 0 ? &search->before : &search->after;
}

static int compare_names(const FTSENT **a, const FTSENT **b)
{
    return strcmp((*a)->fts_name, (*b)->fts_name);
}

static bool is_data(const char *name)
{
    return (fnmatch("*.gz", name, FNM_PERIOD) == 0 || fnmatch("*json", name, FNM_PERIOD) == 0) &&
           fnmatch("manifest-*", name, 0) != 0;
}

/* True for a name such as 01693685827463-2d8752fd. A download may have been interrupted before any other sign of the export arrived. */
static bool is_export_id(const char *name)
{
    return strspn(name, "0123456789") == 14 && name[14] == '-' &&
           strspn(name + 15, "0123456789abcdef") == 8 && name[23] == 0;
}

/* Returns the absolute path without symbolic links, or an empty one. */
static struct rf_path resolve(const char *path)
{
    struct rf_path real;
    return realpath(path, real.text) != NULL ? real : rf_path("%s", "");
}

/* Removes the last name from an absolute path. Returns true if that name matches the pattern. */
static bool go_up(struct rf_path *path, const char *pattern)
{
    char *slash = strrchr(path->text, '/');
    if (slash != NULL) {
        *slash = 0;
    }
    return slash != NULL && fnmatch(pattern, slash + 1, 0) == 0;
}

static bool is_same_directory(const char *a, const char *b)
{
    struct stat first, second;
    return stat(a, &first) == 0 && stat(b, &second) == 0 && first.st_dev == second.st_dev &&
           first.st_ino == second.st_ino;
}

static void note_time(struct search *search, const struct rf_dynamodb_export *export)
{
    if (!export->is_incremental && (search->full_ms == 0 || export->to_ms < search->full_ms)) {
        search->full_ms = export->to_ms;
    }
}

static bool add_export(struct search *search, const char *dir, bool only_incremental)
{
    struct rf_dynamodb_export export;
    if (!rf_dynamodb_read_summary(dir, &export)) {
        return false;
    }
    if (only_incremental && !export.is_incremental) {
        return true;
    }
    note_time(search, &export);
    search->n_found++;
    for (size_t i = 0; i < search->n_exports; i++) {
        if (is_same_directory(exports_of(search)[i].dir.text, dir)) {
            return true;
        }
    }
    export.word = search->word;
    rf_buf_append(&search->exports, &export, sizeof(export));
    search->n_exports = search->exports.size / sizeof(export);
    return true;
}

/* Adds the exports under a directory, and appends the data files that are outside them to `data`.
 * @param data if NULL, only the incremental exports directly in the directory are added */
static bool walk(struct search *search, const char *folder, struct rf_buf *data)
{
    struct rf_path root = rf_path("%s", folder);
    for (size_t size = strlen(root.text); size > 1 && root.text[size - 1] == '/'; size--) {
        root.text[size - 1] = 0;
    }
    FTS *tree = fts_open((char *[]){root.text, NULL}, FTS_LOGICAL, compare_names);
    int  error = tree == NULL ? errno : 0;
    bool good = true;
    for (FTSENT *entry; tree != NULL && good && error == 0 && (entry = fts_read(tree)) != NULL;) {
        bool is_export = entry->fts_info == FTS_D &&
                         (is_export_id(entry->fts_name) || rf_dynamodb_is_export(entry->fts_path));
        if (is_export || (data == NULL && entry->fts_level > 0)) {
            good = !is_export || add_export(search, entry->fts_path, data == NULL);
            fts_set(tree, entry, FTS_SKIP);
        } else if (entry->fts_info == FTS_DNR || entry->fts_info == FTS_ERR ||
                   entry->fts_info == FTS_NS) {
            error = entry->fts_errno;
        } else if (entry->fts_info == FTS_F && data != NULL && is_data(entry->fts_name)) {
            add_path(data, entry->fts_path);
        }
    }
    if (tree != NULL) {
        fts_close(tree);
    }
    if (error != 0) {
        rf_notice("cannot read all of %s: %s", folder, strerror(error));
    }
    return good && error == 0;
}

static void warn_of_unlisted(struct search *search, const char *word)
{
    if (!search->has_warned) {
        rf_notice(
            "warning: %s is imported without a manifest, so a missing file would not be noticed; to check that, name the directory of the whole export",
            word);
    }
    search->has_warned = true;
}

static bool add_directory(struct search *search, const char *word)
{
    struct rf_buf  data = {0};
    struct rf_path parent = resolve(word);
    size_t         n_found = search->n_found;
    bool           is_data_directory = go_up(&parent, "data");
    bool           good = walk(search, word, &data);
    if (good && is_data_directory && search->n_found == n_found) {
        if (rf_dynamodb_is_export(parent.text)) {
            rf_buf_fini(&data);
            return add_export(search, parent.text, false);
        }
        good = parent.text[0] == 0 || walk(search, parent.text, NULL);
    }
    /* Under the parent of a full export, the shared directory counts even if no incremental export's manifest has arrived. */
    bool has_manifest =
        search->n_found != n_found ||
        (is_data_directory && search->n_exports != 0 && go_up(&parent, "AWSDynamoDB"));
    for (const char *path = NULL; (path = next_path(&data, path)) != NULL;) {
        if (!has_manifest) {
            add_path(unlisted_of(search), path);
        } else if (is_data_directory || fnmatch("*/data/*", path, 0) == 0) {
            add_path(&search->shared, path);
        }
    }
    search->shared.failed = search->shared.failed || data.failed;
    if (good && !has_manifest && data.size == 0) {
        rf_notice("%s has no data file of an export", word);
        good = false;
    } else if (good && !has_manifest) {
        warn_of_unlisted(search, word);
    }
    rf_buf_fini(&data);
    return good;
}

/* A manifest stands for its export, so that a wildcard over an export's directory works. */
static bool add_file(struct search *search, const char *word)
{
    struct rf_dynamodb_export export;
    struct rf_path dir = resolve(word), marker = dir;
    if (go_up(&dir, "manifest-*") || go_up(&marker, "_started")) {
        return add_export(search, dir.text, false);
    }
    add_path(unlisted_of(search), word);
    if (!go_up(&dir, "data") || !rf_dynamodb_is_export(dir.text)) {
        return true;
    }
    if (!rf_dynamodb_read_summary(dir.text, &export)) {
        return false;
    }
    note_time(search, &export);
    warn_of_unlisted(search, word);
    return true;
}

static bool add_word(struct search *search, const char *word, bool is_dynamodb)
{
    struct stat status = {0};
    if (strcmp(word, "-") != 0 && stat(word, &status) != 0) {
        rf_notice("cannot open %s: %s", word, strerror(errno));
        return false;
    }
    if (S_ISDIR(status.st_mode) && !is_dynamodb) {
        rf_notice(
            "cannot read %s: it is a directory; name its files, or add --from dynamodb for such an export",
            word);
        return false;
    }
    if (S_ISDIR(status.st_mode)) {
        return add_directory(search, word);
    }
    if (S_ISREG(status.st_mode) && is_dynamodb) {
        return add_file(search, word);
    }
    add_path(unlisted_of(search), word);
    return true;
}

static bool add_exports(const struct search *search, struct rf_import_files *files)
{
    struct rf_key_set named = {0};
    bool good = search->n_exports == 0 || rf_dynamodb_order(exports_of(search), search->n_exports);
    for (size_t i = 0; good && i < search->n_exports; i++) {
        good = rf_dynamodb_add_files(&exports_of(search)[i], files, &named);
    }
    for (const char *path = NULL; good && (path = next_path(&search->shared, path)) != NULL;) {
        good = rf_key_set_has(&named, rf_dynamodb_name_hash(path));
        if (!good) {
            rf_notice(
                "the download is not complete: no manifest names %s. Download the directory of its incremental export, or name only the directories of the exports that you want",
                path);
        }
    }
    rf_key_set_fini(&named);
    return good;
}

static void add_unlisted(const struct rf_buf *paths, struct rf_import_files *files)
{
    for (const char *path = NULL; (path = next_path(paths, path)) != NULL;) {
        rf_import_files_add(files, path, RF_COUNT_UNKNOWN);
        files->has_unlisted = true;
    }
}

bool rf_folder_expand(char *const *words, int n_words, bool is_dynamodb,
                      struct rf_import_files *files)
{
    struct search search = {0};
    bool          good = n_words != 0 || add_word(&search, "-", is_dynamodb);
    for (; good && search.word < n_words; search.word++) {
        good = add_word(&search, words[search.word], is_dynamodb);
    }
    files->full_ms = search.full_ms;
    add_unlisted(&search.before, files);
    good = good && add_exports(&search, files);
    add_unlisted(&search.after, files);
    if (search.exports.failed || search.shared.failed || search.before.failed ||
        search.after.failed || files->paths.failed || files->counts.failed) {
        rf_notice("there is not enough memory");
        good = false;
    }
    rf_buf_fini(&search.exports);
    rf_buf_fini(&search.shared);
    rf_buf_fini(&search.before);
    rf_buf_fini(&search.after);
    return good;
}

#include "cli/import/manifest.h"

#include <errno.h>
#include <fnmatch.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/hash.h"
#include "cli/command/json.h"
#include "cli/term/output.h"
#include "config/spelling.h"
#include "http/base64.h"

#define FILES "manifest-files.json"
#define SUMMARY "manifest-summary.json"
#define AGAIN "download it again"

static bool has_file(const char *dir, const char *name)
{
    return access(rf_path("%s/%s", dir, name).text, F_OK) == 0;
}

bool rf_dynamodb_is_export(const char *dir)
{
    return has_file(dir, "_started") || has_file(dir, FILES) || has_file(dir, SUMMARY) ||
           has_file(dir, "manifest-files.md5") || has_file(dir, "manifest-summary.md5");
}

/* ---- The summary manifest ---- */

static int64_t time_of(json_t *summary, const char *name)
{
    int64_t ms = 0;
    return rf_spelling_instant(rf_slice_str(rf_cli_text(summary, name)), &ms) ? ms : 0;
}

static int64_t count_of(json_t *object)
{
    json_t *count = json_object_get(object, "itemCount");
    return json_is_integer(count) && json_integer_value(count) >= 0 ? json_integer_value(count)
                                                                    : RF_COUNT_UNKNOWN;
}

bool rf_dynamodb_read_summary(const char *dir, struct rf_dynamodb_export *ret_export)
{
    json_error_t error;
    if (!has_file(dir, FILES) || !has_file(dir, SUMMARY)) {
        rf_notice(
            "the export is not complete: %s has no %s. Wait until DynamoDB reports it as COMPLETED, and " AGAIN
            ". If the export has failed, remove its directory",
            dir, has_file(dir, FILES) ? SUMMARY : FILES);
        return false;
    }
    json_t *summary = json_load_file(rf_path("%s/" SUMMARY, dir).text, 0, &error);
    if (summary == NULL) {
        rf_notice("cannot read %s/" SUMMARY ": %s; " AGAIN, dir, error.text);
        return false;
    }
    bool is_incremental = json_is_string(json_object_get(summary, "exportToTime")) ||
                          rf_cli_is(summary, "exportType", "INCREMENTAL_EXPORT");
    *ret_export = (struct rf_dynamodb_export){
        .dir = rf_path("%s", dir),
        .from_ms = time_of(summary, is_incremental ? "exportFromTime" : "exportTime"),
        .to_ms = time_of(summary, is_incremental ? "exportToTime" : "exportTime"),
        .n_items = count_of(summary),
        .is_incremental = is_incremental};
    snprintf(ret_export->table, sizeof(ret_export->table), "%s %s",
             rf_cli_text_or_empty(summary, "tableArn"), rf_cli_text_or_empty(summary, "tableId"));
    json_decref(summary);
    return true;
}

/* ---- The order of several exports ---- */

static int compare_numbers(int64_t a, int64_t b)
{
    return (a > b) - (a < b);
}

/* Full exports come first, in the order of the arguments. Of two incremental exports with the same start, the longer one comes first. */
static int compare_exports(const void *left, const void *right)
{
    const struct rf_dynamodb_export *a = left, *b = right;
    if (!a->is_incremental || !b->is_incremental) {
        int kind = compare_numbers(a->is_incremental, b->is_incremental);
        return kind != 0 ? kind : compare_numbers(a->word, b->word);
    }
    return a->from_ms != b->from_ms ? compare_numbers(a->from_ms, b->from_ms)
           : a->to_ms != b->to_ms   ? compare_numbers(b->to_ms, a->to_ms)
                                    : strcmp(a->dir.text, b->dir.text);
}

/* Returns NULL, or why two exports cannot go into one table. `a` sorts before `b`. */
static const char *find_conflict(const struct rf_dynamodb_export *a,
                                 const struct rf_dynamodb_export *b)
{
    if (strcmp(a->table, b->table) != 0) {
        /* Naming the full exports of several tables is a way to merge those tables. */
        return !b->is_incremental && a->word != b->word
                   ? NULL
                   : "they are of different tables. Name only the directories of one table";
    }
    if (a->from_ms == 0 || a->to_ms == 0 || b->from_ms == 0 || b->to_ms == 0) {
        return "their manifests do not tell their order. Import them one at a time, the oldest first";
    }
    return b->is_incremental
               ? NULL
               : "both are full exports, so the older one would bring back deleted items. Name only the latest full export, and the incremental ones after it";
}

/* Formats a time with milliseconds, because a gap may be shorter than a second. */
static const char *write_time(int64_t ms, char ret_text[40])
{
    rf_spelling_write_instant(ms, ret_text);
    snprintf(ret_text + strlen(ret_text) - 1, 8, ".%03dZ", (int)(ms % 1000));
    return ret_text;
}

/* Checks that the incremental export `next` continues where `last` ends. */
static bool check_period(const struct rf_dynamodb_export *last, struct rf_dynamodb_export *next)
{
    char end[40], start[40];
    write_time(last->to_ms, end);
    write_time(next->from_ms, start);
    next->is_superseded = next->to_ms <= last->to_ms;
    if (next->is_superseded) {
        rf_notice("%s is skipped, because %s is at least as recent", next->dir.text,
                  last->dir.text);
    } else if (next->from_ms > last->to_ms) {
        rf_notice(
            "there is a gap between the exports: %s ends at %s, and %s begins at %s. Add an incremental export of that period, or use a later full export",
            last->dir.text, end, next->dir.text, start);
        return false;
    } else if (next->from_ms < last->to_ms) {
        /* An incremental export has no record of an item that was both created and deleted within its period. */
        rf_notice(
            "the exports overlap: %s begins at %s, before %s ends at %s. An item that was created between these times and deleted later would remain. Export that period again, starting exactly where the previous export ends",
            next->dir.text, start, last->dir.text, end);
        return false;
    }
    return true;
}

bool rf_dynamodb_order(struct rf_dynamodb_export *exports, size_t n)
{
    qsort(exports, n, sizeof(*exports), compare_exports);
    for (size_t i = 1, last = 0; i < n; last = exports[i].is_superseded ? last : i, i++) {
        for (size_t before = 0; before < i; before++) {
            const char *conflict = find_conflict(&exports[before], &exports[i]);
            if (conflict != NULL) {
                rf_notice("the input has several exports, such as %s and %s, and %s",
                          exports[before].dir.text, exports[i].dir.text, conflict);
                return false;
            }
        }
        if (exports[i].is_incremental && !check_period(&exports[last], &exports[i])) {
            return false;
        }
    }
    return true;
}

/* ---- Data files ---- */

static bool is_gzip(const char *path)
{
    return fnmatch("*.gz", path, 0) == 0;
}

uint64_t rf_dynamodb_name_hash(const char *path)
{
    const char *slash = strrchr(path, '/'), *name = slash == NULL ? path : slash + 1;
    return rf_hash64(rf_slice(name, strlen(name) - (is_gzip(name) ? 3 : 0)), 0);
}

/* Compares a compressed file with the manifest's checksum. If OpenSSL offers no MD5, as in FIPS mode, gzip's CRC and the item count must suffice. */
static bool check_md5(const char *path, const char *expected)
{
    EVP_MD_CTX   *md5 = EVP_MD_CTX_new();
    struct rf_buf actual = {0};
    uint8_t       bytes[1 << 16];
    unsigned      size = 0;
    if (md5 == NULL || EVP_DigestInit_ex(md5, EVP_md5(), NULL) != 1) {
        EVP_MD_CTX_free(md5);
        return true;
    }
    FILE *file = fopen(path, "re");
    while (file != NULL && !feof(file) && !ferror(file)) {
        EVP_DigestUpdate(md5, bytes, fread(bytes, 1, sizeof(bytes), file));
    }
    bool good = file != NULL && !ferror(file);
    if (!good) {
        rf_notice("cannot read %s: %s", path, strerror(errno));
    }
    EVP_DigestFinal_ex(md5, bytes, &size);
    rf_base64_encode(&actual, rf_slice(bytes, size));
    if (good && !rf_slice_is(rf_buf_slice(&actual), expected)) {
        rf_notice("%s is truncated or corrupt: its MD5 checksum is not the one in " FILES
                  "; " AGAIN,
                  path);
        good = false;
    }
    if (file != NULL) {
        fclose(file);
    }
    rf_buf_fini(&actual);
    EVP_MD_CTX_free(md5);
    return good;
}

/* Finds the data file of one manifest entry. A full export keeps its files in data/, and incremental exports
 * share ../data/. The files may have been decompressed.
 * @param name the file's name, after a slash */
static bool add_named(const char *dir, json_t *entry, const char *name,
                      struct rf_import_files *files)
{
    const char *md5 = json_string_value(json_object_get(entry, "md5Checksum"));
    for (int i = 0; i < 4; i++) {
        struct stat    status;
        int            name_size = (int)strlen(name) - (i >= 2 && is_gzip(name) ? 3 : 0);
        struct rf_path path =
            rf_path("%s/%s%.*s", dir, i % 2 == 0 ? "data" : "../data", name_size, name);
        if (stat(path.text, &status) == 0 && (status.st_size != 0 || count_of(entry) <= 0)) {
            rf_import_files_add(files, path.text, count_of(entry));
            return md5 == NULL || !is_gzip(path.text) || check_md5(path.text, md5);
        }
    }
    rf_notice("the export is not complete: %s/" FILES
              " names data%s, which is missing or empty; " AGAIN,
              dir, name);
    return false;
}

static bool add_entry(const struct rf_dynamodb_export *export, json_t *entry,
                      struct rf_import_files *files, struct rf_key_set *named)
{
    const char *name = strrchr(rf_cli_text(entry, "dataFileS3Key"), '/');
    if (name == NULL) {
        rf_notice("%s/" FILES " has a line without a dataFileS3Key; " AGAIN, export->dir.text);
        return false;
    }
    if (!rf_key_set_add(named, rf_dynamodb_name_hash(name))) {
        rf_notice("there is not enough memory");
        return false;
    }
    return export->is_superseded || add_named(export->dir.text, entry, name, files);
}

bool rf_dynamodb_add_files(const struct rf_dynamodb_export *export, struct rf_import_files *files,
                           struct rf_key_set *named)
{
    struct rf_path manifest = rf_path("%s/" FILES, export->dir.text);
    FILE          *file = fopen(manifest.text, "re");
    char          *line = NULL;
    size_t         room = 0;
    uint64_t       n_items = 0;
    bool           good = file != NULL;
    while (good && getline(&line, &room, file) > 0) {
        json_t *entry = json_loads(line, 0, NULL);
        good = strspn(line, " \r\n") == strlen(line) || add_entry(export, entry, files, named);
        n_items += (uint64_t)rf_cli_integer(entry, "itemCount");
        json_decref(entry);
    }
    if (file == NULL || ferror(file) != 0) {
        rf_notice("cannot read %s: %s", manifest.text, strerror(errno));
        good = false;
    } else if (good && export->n_items != RF_COUNT_UNKNOWN &&
               n_items != (uint64_t)export->n_items) {
        rf_notice("the export is not complete: %s lists %llu items, but " SUMMARY
                  " counts %lld; " AGAIN,
                  manifest.text, (unsigned long long)n_items, (long long)export->n_items);
        good = false;
    }
    if (file != NULL) {
        fclose(file);
    }
    free(line);
    return good;
}

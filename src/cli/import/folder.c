#include "cli/import/folder.h"

#include <errno.h>
#include <fnmatch.h>
#include <fts.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "cli/command/json.h"
#include "cli/command/save.h"
#include "cli/term/output.h"

#define MANIFEST "manifest-files.json"

static void add_path(struct rf_buf *paths, const char *path)
{
    rf_buf_append(paths, path, strlen(path) + 1);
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

static bool walk(const char *folder, struct rf_buf *manifests, struct rf_buf *data)
{
    struct rf_path root = rf_path("%s", folder);
    FTS           *tree = fts_open((char *[]){root.text, NULL}, FTS_LOGICAL, compare_names);
    int            error = tree == NULL ? errno : 0;
    for (const FTSENT *entry; tree != NULL && error == 0 && (entry = fts_read(tree)) != NULL;) {
        if (entry->fts_info == FTS_DNR || entry->fts_info == FTS_ERR || entry->fts_info == FTS_NS) {
            error = entry->fts_errno;
        } else if (strcmp(entry->fts_name, MANIFEST) == 0) {
            add_path(manifests, entry->fts_path);
        } else if (entry->fts_info == FTS_F && is_data(entry->fts_name)) {
            add_path(data, entry->fts_path);
        }
    }
    if (tree != NULL) {
        fts_close(tree);
    }
    error = manifests->failed || data->failed ? ENOMEM : error;
    if (error != 0) {
        rf_notice("cannot read all of %s: %s", folder, strerror(error));
    }
    return error == 0;
}

/* Finds the data file of one entry in a DynamoDB export manifest. A full export keeps its files in data/,
 * and incremental exports share ../data/. The files may have been decompressed. */
static bool add_named(const char *manifest, json_t *entry, struct rf_buf *paths)
{
    const char *name = strrchr(rf_cli_text(entry, "dataFileS3Key"), '/');
    if (name == NULL) {
        rf_notice("%s has a line without a dataFileS3Key; copy it again", manifest);
        return false;
    }
    int folder_size = (int)(strlen(manifest) - strlen(MANIFEST));
    for (int i = 0; i < 4; i++) {
        struct stat status;
        int name_size = (int)strlen(name) - (i >= 2 && fnmatch("*.gz", name, 0) == 0 ? 3 : 0);
        struct rf_path path = rf_path("%.*s%s%.*s", folder_size, manifest,
                                      i % 2 == 0 ? "data" : "../data", name_size, name);
        if (stat(path.text, &status) == 0 &&
            (status.st_size != 0 || rf_cli_integer(entry, "itemCount") == 0)) {
            add_path(paths, path.text);
            return true;
        }
    }
    rf_notice("the export is not complete: %s names data%s, which is missing or empty", manifest,
              name);
    return false;
}

static bool read_manifest(const char *manifest, struct rf_buf *paths)
{
    FILE  *file = fopen(manifest, "re");
    char  *line = NULL;
    size_t room = 0;
    bool   good = file != NULL;
    while (good && getline(&line, &room, file) > 0) {
        json_t *entry = json_loads(line, 0, NULL);
        good = strspn(line, " \r\n") == strlen(line) || add_named(manifest, entry, paths);
        json_decref(entry);
    }
    if (file == NULL || ferror(file) != 0) {
        rf_notice("cannot read %s: %s", manifest, strerror(errno));
        good = false;
    }
    if (file != NULL) {
        fclose(file);
    }
    free(line);
    return good;
}

static bool add_export(const char *folder, struct rf_buf *paths)
{
    struct rf_buf manifests = {0};
    size_t        before = paths->size;
    bool          good = walk(folder, &manifests, paths);
    const char   *first = (const char *)manifests.data;
    if (good && first != NULL && strlen(first) + 1 < manifests.size) {
        rf_notice("%s has several exports, such as those of %s and %s; name the directory of one",
                  folder, first, first + strlen(first) + 1);
        good = false;
    } else if (good && first != NULL) {
        paths->size = before; /* with a manifest, only the files that it names are imported */
        good = read_manifest(first, paths);
    }
    if (good && paths->size == before) {
        rf_notice("%s has no data file of an export", folder);
        good = false;
    }
    rf_buf_fini(&manifests);
    return good;
}

bool rf_folder_expand(const char *word, bool is_dynamodb, struct rf_buf *paths)
{
    struct stat status = {0};
    if (strcmp(word, "-") != 0 && stat(word, &status) != 0) {
        rf_notice("cannot open %s: %s", word, strerror(errno));
        return false;
    }
    if (!S_ISDIR(status.st_mode)) {
        add_path(paths, word);
        return true;
    }
    if (!is_dynamodb) {
        rf_notice(
            "cannot read %s: it is a directory; name its files, or add --from dynamodb for such an export",
            word);
    }
    return is_dynamodb && add_export(word, paths);
}

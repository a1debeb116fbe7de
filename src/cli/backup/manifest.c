#include "cli/backup/manifest.h"

#include "base/name.h"
#include "config/restoring.h"
#include "config/spelling.h"

#define SUFFIX ".json"
#define NO_CATALOG "is not a valid catalog"
#define CLOCKS_MS 60000u /* tolerated clock skew between two clusters */

json_t *rf_find_named(const json_t *list, const char *name)
{
    for (size_t i = 0; i < json_array_size(list); i++) {
        if (strcmp(rf_cli_text(json_array_get(list, i), "name"), name) == 0) {
            return json_array_get(list, i);
        }
    }
    return NULL;
}

void rf_document_name(const char *folder, json_t *document, char ret_name[RF_OBJECT_NAME])
{
    char number[24] = "";
    if (strcmp(folder, RF_MANIFESTS) != 0) {
        const char *member = strcmp(folder, RF_HOLDS) == 0 ? "target" : "share";
        snprintf(number, sizeof(number), ".%llu",
                 (unsigned long long)rf_member_u64(document, member));
    }
    snprintf(ret_name, RF_OBJECT_NAME, "%s%.63s%s" SUFFIX, folder, rf_cli_text(document, "name"),
             number);
}

uint64_t rf_document_sequence(const json_t *document)
{
    uint64_t sequence = rf_member_u64(document, "sequence");
    return sequence != 0 ? sequence : rf_member_u64(document, "started_ms");
}

bool rf_copy_start(json_t *to, const json_t *from)
{
    return json_object_update_new(to, json_pack("{sO*sO*sO*}", "margin_ms",
                                                json_object_get(from, "margin_ms"), "max_ahead_ms",
                                                json_object_get(from, "max_ahead_ms"), "n_departed",
                                                json_object_get(from, "n_departed"))) == 0;
}

uint64_t rf_count_unreadable(const json_t *part)
{
    return rf_member_u64(part, "unreadable_tables");
}

bool rf_is_degraded(const json_t *part)
{
    return json_is_true(json_object_get(part, "degraded"));
}

bool rf_manifest_is_ahead(const json_t *manifest, uint64_t now_ms)
{
    return rf_member_u64(manifest, "ended_ms") > now_ms + CLOCKS_MS;
}

bool rf_manifest_ended_by(const json_t *manifest, int64_t at_ms)
{
    return (int64_t)rf_member_u64(manifest, "ended_ms") <= at_ms + (at_ms % 1000 == 0 ? 999 : 0);
}

/* ---- Documents ------------------------------------------------------------------------------ */

struct loading {
    struct rf_repository *repository;
    const char           *folder;
    struct rf_documents  *documents;
};

/* True if the document is stored under the name that it contains. Commands find documents by that name, so a renamed one would never be deleted. */
static bool lies_in_its_place(const char *folder, json_t *document, const char *name)
{
    char place[RF_OBJECT_NAME];
    rf_document_name(folder, document, place);
    return rf_is_name(rf_cli_text(document, "name")) && strcmp(name, place) == 0;
}

/* Loads a document, and rejects it if it was renamed. Returns as rf_document_get does. */
static enum rf_rc get_from_place(struct rf_repository *repository, const char *folder,
                                 const char *name, json_t **ret_document, struct rf_err *error)
{
    enum rf_rc rc = rf_document_get(repository, name, ret_document, error);
    if (rc != RF_OK || lies_in_its_place(folder, *ret_document, name)) {
        return rc;
    }
    rf_err_set(error, RF_CORRUPT, "%s/%s was renamed: it belongs to the backup '%s'",
               repository->bucket->place, name, rf_cli_text(*ret_document, "name"));
    json_decref(*ret_document);
    *ret_document = NULL;
    return RF_CORRUPT;
}

static bool insert(json_t *list, json_t *document)
{
    size_t at = json_array_size(list);
    while (at > 0 &&
           rf_document_sequence(json_array_get(list, at - 1)) > rf_document_sequence(document)) {
        at--;
    }
    return json_array_insert(list, at, document) == 0;
}

static bool load_document(void *user, const char *name, uint64_t size, struct rf_err *error)
{
    const struct loading *loading = user;
    struct rf_documents  *documents = loading->documents;
    json_t               *document = NULL;
    (void)size;
    if (strlen(name) < strlen(SUFFIX) ||
        strcmp(name + strlen(name) - strlen(SUFFIX), SUFFIX) != 0) {
        return true; /* skip a file that is still being written */
    }
    if (rf_repository_begins_at(loading->repository, name)) {
        return true;
    }
    enum rf_rc rc = get_from_place(loading->repository, loading->folder, name, &document, error);
    documents->vanished = documents->vanished || rc == RF_NOT_FOUND;
    documents->later = documents->later || rc == RF_WRONG_VERSION;
    bool noted =
        rc == RF_OK ? insert(documents->list, document)
        : rc == RF_CORRUPT || rc == RF_WRONG_VERSION
            ? json_array_append_new(documents->damaged, json_string_nocheck(error->text)) == 0
            : true;
    json_decref(document);
    return rc != RF_IO_ERROR && (noted || RF_FAIL_NO_MEMORY(error));
}

bool rf_documents_load(struct rf_repository *repository, const char *folder,
                       struct rf_documents *ret_documents, struct rf_err *error)
{
    struct loading loading = {repository, folder, ret_documents};
    *ret_documents = (struct rf_documents){.list = json_array(), .damaged = json_array()};
    return repository->bucket->ops->list(repository->bucket, folder, 0, load_document, &loading,
                                         error);
}

void rf_documents_fini(struct rf_documents *documents)
{
    json_decref(documents->list);
    json_decref(documents->damaged);
    *documents = (struct rf_documents){0};
}

/* ---- Catalogs ------------------------------------------------------------------------------- */

size_t rf_catalog_n_slices(const json_t *table)
{
    return json_array_size(json_object_get(table, "slices"));
}

static bool get_index(const json_t *table, size_t slice, struct rf_ref *ret_ref)
{
    return rf_ref_of_json(
        json_object_get(json_array_get(json_object_get(table, "slices"), slice), "index"), ret_ref);
}

struct rf_ref rf_catalog_index(const json_t *table, size_t slice)
{
    struct rf_ref ref;
    (void)get_index(table, slice, &ref); /* cannot fail: rf_catalog_load has validated the index */
    return ref;
}

static bool is_catalog(const json_t *catalog, uint64_t n_slices)
{
    json_t *tables = json_object_get(catalog, "tables");
    bool    good = json_is_array(tables) && n_slices != 0 && n_slices <= RF_RESTORING_SLICES_MAX;
    for (size_t t = 0; good && t < json_array_size(tables); t++) {
        json_t       *table = json_array_get(tables, t);
        struct rf_ref ref;
        good = rf_is_name(rf_cli_text(table, "name")) &&
               json_is_string(json_object_get(table, "definition")) &&
               rf_catalog_n_slices(table) == n_slices;
        for (size_t s = 0; good && s < n_slices; s++) {
            good = get_index(table, s, &ref);
        }
    }
    return good;
}

json_t *rf_catalog_load(struct rf_repository *repository, const json_t *manifest,
                        struct rf_err *error)
{
    struct rf_ref ref;
    /* An invalid reference names no object, so loading it fails. */
    (void)rf_ref_of_json(json_object_get(manifest, "catalog"), &ref);
    json_t *catalog = rf_object_get_json(repository, RF_DATA, &ref, NO_CATALOG, error);
    if (catalog != NULL && !is_catalog(catalog, rf_member_u64(manifest, "partitions"))) {
        json_decref(catalog);
        catalog = NULL;
        (void)rf_object_fault(repository, &ref, NO_CATALOG, error);
    }
    return catalog;
}

/* ---- One backup ----------------------------------------------------------------------------- */

json_t *rf_manifest_named(struct rf_repository *repository, const char *backup,
                          struct rf_err *error)
{
    char    name[RF_OBJECT_NAME];
    json_t *manifest = NULL;
    snprintf(name, sizeof(name), RF_MANIFESTS "%.63s" SUFFIX, backup);
    if (!rf_is_name(backup) ||
        get_from_place(repository, RF_MANIFESTS, name, &manifest, error) == RF_NOT_FOUND) {
        rf_err_set(error, RF_NOT_FOUND, "%s has no finished backup '%s'; see `ringfort backup ls`",
                   repository->bucket->place, backup);
    }
    return manifest;
}

json_t *rf_manifest_summary(json_t *manifest)
{
    static const char *const members[] = {"name",  "cluster", "cluster_id",   "tables",
                                          "items", "bytes",   "stored_bytes", "uploaded_bytes"};
    char                     time[32];
    json_t                  *summary = json_object();
    for (size_t i = 0; i < sizeof(members) / sizeof(members[0]); i++) {
        json_object_set(summary, members[i], json_object_get(manifest, members[i]));
    }
    rf_spelling_write_instant((int64_t)rf_member_u64(manifest, "started_ms"), time);
    json_object_set_new(summary, "started", json_string(time));
    if (json_object_get(manifest, "ended_ms") != NULL) {
        rf_spelling_write_instant((int64_t)rf_member_u64(manifest, "ended_ms"), time);
        json_object_set_new(summary, "ended", json_string(time));
        json_object_set_new(summary, "degraded", json_boolean(rf_is_degraded(manifest)));
        json_object_set_new(summary, "unreadable_tables",
                            json_integer((json_int_t)rf_count_unreadable(manifest)));
    }
    return summary;
}

void rf_summary_add_warnings(json_t *summary, const json_t *catalog)
{
    if (json_object_get(catalog, "unreadable") != NULL) {
        json_object_set(summary, "unreadable_table_names", json_object_get(catalog, "unreadable"));
    }
    if (catalog == NULL || !rf_is_degraded(summary)) {
        return;
    }
    json_t *names = json_array(), *table = NULL;
    size_t  t = 0;
    json_array_foreach (json_object_get(catalog, "tables"), t, table) {
        if (rf_is_degraded(table)) {
            json_array_append(names, json_object_get(table, "name"));
        }
    }
    json_object_set_new(summary, "degraded_tables", names);
}

void rf_print_names(const char *before, const json_t *names, const char *after)
{
    for (size_t i = 0; i < json_array_size(names); i++) {
        printf("%s%s", i == 0 ? before : ", ", json_string_value(json_array_get(names, i)));
    }
    printf("%s", json_array_size(names) == 0 ? "" : after);
}

void rf_summary_print_warnings(json_t *summary)
{
    unsigned long long n_unreadable = rf_count_unreadable(summary);
    if (rf_is_degraded(summary)) {
        printf("  %s is degraded: it may lack writes and deletes", rf_cli_text(summary, "name"));
        rf_print_names(" in ", json_object_get(summary, "degraded_tables"), "");
        printf(", and is restored only with --name\n");
    }
    if (n_unreadable != 0) {
        printf("  %s is incomplete: it lacks %llu %s missing or disabled",
               rf_cli_text(summary, "name"), n_unreadable,
               n_unreadable == 1 ? "table whose plugin was" : "tables whose plugins were");
        rf_print_names(" (", json_object_get(summary, "unreadable_table_names"), ")");
        printf("\n");
    }
}

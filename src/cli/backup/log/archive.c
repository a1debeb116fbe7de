#include "cli/backup/log/archive.h"

#include <stdlib.h>

#include "base/hex.h"
#include "format/codec.h"

#define LOG_FORMAT 1

uint64_t rf_member_hex(const json_t *object, const char *name)
{
    return strtoull(rf_cli_text(object, name), NULL, 16);
}

json_t *rf_json_of_hex(uint64_t number)
{
    return json_sprintf("%016llx", (unsigned long long)number);
}

bool rf_member_set(json_t *object, const char *name, uint64_t value)
{
    return json_object_set_new(object, name, json_integer((json_int_t)value)) == 0;
}

void rf_batch_owner(uint64_t id, uint8_t ret_owner[RF_OWNER])
{
    rf_store_le(ret_owner, __builtin_bswap64(id), RF_OWNER);
}

json_t *rf_batch_ref_to_json(const struct rf_ref *ref)
{
    char digits[2 * sizeof(*ref) + 1];
    rf_hex_write((const uint8_t *)ref, sizeof(*ref), digits);
    return json_string(digits);
}

struct rf_ref rf_batch_ref(const json_t *holder)
{
    struct rf_ref ref = {0};
    const char   *digits = rf_cli_text(holder, "object");
    bool          is_valid =
        strlen(digits) == 2 * sizeof(ref) && rf_hex_read(digits, sizeof(ref), (uint8_t *)&ref);
    return is_valid ? ref : (struct rf_ref){0};
}

/* ---- Names ---------------------------------------------------------------------------------- */

void rf_batch_path(const struct rf_batch_name *name, char ret_path[RF_OBJECT_NAME])
{
    snprintf(ret_path, RF_OBJECT_NAME, RF_LOG_BATCHES "%016llx-%016llx-%016llx.json",
             (unsigned long long)name->cluster, (unsigned long long)name->id,
             (unsigned long long)name->previous);
}

static bool note_name(void *user, const char *path, uint64_t size, struct rf_err *error)
{
    struct rf_buf       *names = user;
    struct rf_batch_name name = {0};
    char                *rest = NULL, expected[RF_OBJECT_NAME];
    (void)size;
    name.cluster = strtoull(path + strlen(RF_LOG_BATCHES), &rest, 16);
    name.id = strtoull(rest + (*rest != 0), &rest, 16);
    name.previous = strtoull(rest + (*rest != 0), &rest, 16);
    rf_batch_path(&name, expected);
    if (strcmp(path, expected) == 0 && name.previous < name.id) {
        rf_buf_append(names, &name, sizeof(name));
    }
    return !names->failed || RF_FAIL_NO_MEMORY(error);
}

static int compare_names(const void *one, const void *other)
{
    const struct rf_batch_name *a = one, *b = other;
    return a->cluster != b->cluster ? (a->cluster < b->cluster ? -1 : 1)
                                    : (a->id > b->id) - (a->id < b->id);
}

bool rf_archive_list(struct rf_repository *repository, struct rf_archive *ret_archive,
                     struct rf_err *error)
{
    *ret_archive = (struct rf_archive){0};
    if (!repository->bucket->ops->list(repository->bucket, RF_LOG_BATCHES, 0, note_name,
                                       &ret_archive->memory, error)) {
        return false;
    }
    ret_archive->names = (void *)ret_archive->memory.data;
    ret_archive->n = ret_archive->memory.size / sizeof(struct rf_batch_name);
    if (ret_archive->n != 0) {
        qsort(ret_archive->names, ret_archive->n, sizeof(struct rf_batch_name), compare_names);
    }
    for (size_t i = 0; i < ret_archive->n; i++) {
        struct rf_batch_name       *name = &ret_archive->names[i];
        const struct rf_batch_name *previous =
            rf_archive_find(ret_archive, name->cluster, name->previous);
        name->reach_ms = previous != NULL      ? previous->reach_ms
                         : name->previous == 0 ? 0
                                               : rf_batch_ms(name->id);
    }
    return true;
}

void rf_archive_fini(struct rf_archive *archive)
{
    rf_buf_fini(&archive->memory);
    json_decref(archive->last_loaded);
    *archive = (struct rf_archive){0};
}

const struct rf_batch_name *rf_archive_find(const struct rf_archive *archive, uint64_t cluster,
                                            uint64_t id)
{
    struct rf_batch_name wanted = {.cluster = cluster, .id = id};
    return archive->n == 0
               ? NULL
               : bsearch(&wanted, archive->names, archive->n, sizeof(wanted), compare_names);
}

const struct rf_batch_name *rf_archive_newest(const struct rf_archive *archive, uint64_t cluster,
                                              uint64_t since_ms)
{
    for (size_t i = archive->n; i-- > 0;) {
        if (archive->names[i].cluster == cluster && archive->names[i].reach_ms <= since_ms) {
            return &archive->names[i];
        }
    }
    return NULL;
}

const struct rf_batch_name *rf_archive_before(const struct rf_archive    *archive,
                                              const struct rf_batch_name *name)
{
    return name != archive->names && name[-1].cluster == name->cluster ? name - 1 : NULL;
}

/* ---- Descriptions --------------------------------------------------------------------------- */

/* Documents are never encrypted, so the description, which names tables and nodes, is an object. */
bool rf_batch_store(struct rf_repository *repository, const struct rf_batch_name *name,
                    json_t *batch, struct rf_err *error)
{
    char          path[RF_OBJECT_NAME];
    struct rf_ref ref;
    rf_batch_path(name, path);
    if (json_object_set_new(batch, "document", json_string(path)) != 0) {
        return RF_FAIL_NO_MEMORY(error);
    }
    if (!rf_object_put_json(repository, RF_LOG_OBJECTS, batch,
                            "the description of the batch " RF_JSON_TOO_LARGE, &ref, error)) {
        return false;
    }
    json_t *document =
        json_pack("{siso}", "log_format", LOG_FORMAT, "object", rf_batch_ref_to_json(&ref));
    bool good = rf_repository_confirm(repository, error) &&
                rf_document_put(repository, path, document, error);
    json_decref(document);
    return good;
}

static json_t *load_description(struct rf_repository *repository, const char *path,
                                const json_t *document, struct rf_err *error)
{
    struct rf_ref ref = rf_batch_ref(document);
    if (rf_member_u64(document, "log_format") > LOG_FORMAT) {
        rf_err_set(
            error, RF_WRONG_VERSION,
            "%s/%s has the log format %llu, and this release reads up to %d: use a later release",
            repository->bucket->place, path,
            (unsigned long long)rf_member_u64(document, "log_format"), LOG_FORMAT);
        return NULL;
    }
    json_t *batch = rf_object_get_json(repository, RF_LOG_OBJECTS, &ref,
                                       "is not the description of a batch", error);
    if (batch != NULL && !rf_cli_is(batch, "document", path)) {
        json_decref(batch);
        rf_err_set(error, RF_CORRUPT, "%s/%s was renamed", repository->bucket->place, path);
        return NULL;
    }
    return batch;
}

json_t *rf_batch_load(struct rf_repository *repository, struct rf_archive *archive,
                      const struct rf_batch_name *name, struct rf_err *error)
{
    char    path[RF_OBJECT_NAME];
    json_t *document = NULL;
    rf_batch_path(name, path);
    if (!rf_cli_is(archive->last_loaded, "document", path)) {
        if (rf_document_get(repository, path, &document, error) == RF_NOT_FOUND) {
            rf_err_set(error, RF_NOT_FOUND, "%s/%s has vanished: a prune may be running",
                       repository->bucket->place, path);
        }
        json_decref(archive->last_loaded);
        archive->last_loaded =
            document == NULL ? NULL : load_description(repository, path, document, error);
        json_decref(document);
    }
    return json_incref(archive->last_loaded);
}

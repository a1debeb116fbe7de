#include "cli/backup/repository.h"

#include <openssl/crypto.h>
#include <stdlib.h>

#include "base/hash.h"
#include "base/hex.h"
#include "cli/client/pause.h"
#include "format/codec.h"

#define DESCRIPTOR "repository.json"
#define CIPHER "aes-256-gcm"
#define SALT_OF_FORMAT_1 "ringfort backup 1"
#define SETTLE_US 1000000u
#define LEVEL 1 /* zstd level; higher ones take twice as long to save a few percent */
#define NAME_SIZE (sizeof(RF_DATA) - 1 + 2 * RF_OWNER + 1 + 2 * RF_SHA256)

uint64_t rf_member_u64(const json_t *object, const char *name)
{
    json_int_t value = json_integer_value(json_object_get(object, name));
    return value < 0 ? 0 : (uint64_t)value;
}

bool rf_same_member(const json_t *one, const json_t *other, const char *name)
{
    return json_equal(json_object_get(one, name), json_object_get(other, name)) != 0;
}

/* ---- References ----------------------------------------------------------------------------- */

uint32_t rf_ref_size(const struct rf_ref *ref)
{
    return (uint32_t)rf_load_le(ref->size, 4);
}

static void name_in(const char *folder, const struct rf_ref *ref, char ret_name[RF_OBJECT_NAME])
{
    char owner[2 * RF_OWNER + 1], hash[2 * RF_SHA256 + 1];
    rf_hex_write(ref->owner, RF_OWNER, owner);
    rf_hex_write(ref->hash, RF_SHA256, hash);
    snprintf(ret_name, RF_OBJECT_NAME, "%s%s/%s", folder, owner, hash);
}

void rf_ref_name(const struct rf_ref *ref, char ret_name[RF_OBJECT_NAME])
{
    name_in(RF_DATA, ref, ret_name);
}

uint64_t rf_object_id(const char *name, uint64_t size)
{
    size_t length = strlen(name), own = NAME_SIZE - strlen(RF_DATA);
    return rf_hash64(rf_slice_str(name + (length > own ? length - own : 0)), size);
}

uint64_t rf_ref_id(const struct rf_ref *ref)
{
    char name[RF_OBJECT_NAME];
    rf_ref_name(ref, name);
    return rf_object_id(name, rf_ref_size(ref));
}

json_t *rf_ref_to_json(const struct rf_ref *ref)
{
    char name[RF_OBJECT_NAME];
    rf_ref_name(ref, name);
    return rf_ref_size(ref) == 0 ? json_string("") : json_sprintf("%s %u", name, rf_ref_size(ref));
}

bool rf_ref_of_json(const json_t *text, struct rf_ref *ret_ref)
{
    const char *name = json_string_value(text);
    uint64_t    size = 0;
    *ret_ref = (struct rf_ref){0};
    if (name == NULL || json_string_length(text) <= NAME_SIZE) {
        return name != NULL && name[0] == 0;
    }
    const char *owner = name + strlen(RF_DATA);
    bool        good = rf_hex_read(owner, RF_OWNER, ret_ref->owner) &&
                       rf_hex_read(owner + 2 * RF_OWNER + 1, RF_SHA256, ret_ref->hash) &&
                       rf_slice_number(rf_slice_str(name + NAME_SIZE + 1), &size);
    rf_store_le(ret_ref->size, size, 4);
    return good && size != 0 && size <= RF_OBJECT_MAX;
}

void rf_owner_of(const char *backup, uint8_t ret_owner[RF_OWNER])
{
    uint8_t hash[RF_SHA256];
    rf_sha256(rf_slice_str(backup), hash);
    memcpy(ret_owner, hash, RF_OWNER);
}

/* ---- Objects -------------------------------------------------------------------------------- */

static bool is_encrypted(const struct rf_repository *repository)
{
    return repository->key.id[0] != 0;
}

static bool pack(struct rf_repository *repository, struct rf_slice bytes)
{
    struct rf_buf *stored = &repository->stored;
    size_t         start = is_encrypted(repository) ? RF_NONCE : 0;
    size_t         room = ZSTD_compressBound(bytes.size);
    rf_buf_clear(stored);
    if (rf_buf_reserve(stored, start + room) == NULL) {
        return false;
    }
    size_t size = ZSTD_compressCCtx(repository->packer, stored->data + start, room, bytes.data,
                                    bytes.size, LEVEL);
    if (ZSTD_isError(size)) {
        return false;
    }
    stored->size = start + size;
    return !is_encrypted(repository) || rf_encrypt(&repository->key, stored);
}

bool rf_object_put_in(struct rf_repository *repository, const char *folder, struct rf_slice bytes,
                      struct rf_ref *ret_ref, struct rf_err *error)
{
    char name[RF_OBJECT_NAME];
    if (bytes.size > RF_OBJECT_MAX / 2) {
        return RF_FAIL(error, RF_TOO_LARGE, "an object of %zu bytes is too large for a backup",
                       bytes.size);
    }
    if (!pack(repository, bytes)) {
        return RF_FAIL_NO_MEMORY(error);
    }
    struct rf_slice stored = rf_buf_slice(&repository->stored);
    memcpy(ret_ref->owner, repository->owner, RF_OWNER);
    rf_sha256(stored, ret_ref->hash);
    rf_store_le(ret_ref->size, stored.size, 4);
    name_in(folder, ret_ref, name);
    bool put = repository->bucket->ops->put(repository->bucket, name, stored, error);
    repository->written += put ? stored.size : 0;
    return put;
}

bool rf_object_fault_in(const struct rf_repository *repository, const char *folder,
                        const struct rf_ref *ref, const char *fault, struct rf_err *error)
{
    char name[RF_OBJECT_NAME];
    name_in(folder, ref, name);
    return RF_FAIL(error, RF_CORRUPT, "the object %s/%s %s", repository->bucket->place, name,
                   fault);
}

/* Verifies, decrypts and decompresses the stored object. Returns a description of the problem, or NULL on success. */
static const char *unpack(struct rf_repository *repository, const struct rf_ref *ref, uint64_t most,
                          struct rf_buf *ret_bytes)
{
    uint8_t         hash[RF_SHA256];
    struct rf_slice packed = rf_buf_slice(&repository->stored);
    rf_sha256(packed, hash);
    if (memcmp(hash, ref->hash, RF_SHA256) != 0 || packed.size != rf_ref_size(ref)) {
        return packed.size < rf_ref_size(ref) ? "is corrupt: its end is missing"
                                              : "is corrupt: its checksum is wrong";
    }
    if (is_encrypted(repository) && !rf_decrypt(&repository->key, &repository->stored, &packed)) {
        return "cannot be decrypted: it was written with another key";
    }
    unsigned long long size = ZSTD_getFrameContentSize(packed.data, packed.size);
    if (size >= ZSTD_CONTENTSIZE_ERROR) {
        return "cannot be decompressed: it may be from an encrypted repository";
    }
    if (size > most || size > RF_OBJECT_MAX) {
        return "would decompress to more than the limit for its kind (src/format/doc/backup.md)";
    }
    rf_buf_clear(ret_bytes);
    if (rf_buf_reserve(ret_bytes, size + 1) == NULL) {
        return "does not fit into memory";
    }
    if (ZSTD_decompressDCtx(repository->unpacker, ret_bytes->data, size, packed.data,
                            packed.size) != size) {
        return "cannot be decompressed";
    }
    ret_bytes->size = size;
    return NULL;
}

bool rf_object_get_in(struct rf_repository *repository, const char *folder,
                      const struct rf_ref *ref, uint64_t most, struct rf_buf *ret_bytes,
                      struct rf_err *error)
{
    char name[RF_OBJECT_NAME];
    name_in(folder, ref, name);
    enum rf_rc rc =
        repository->bucket->ops->get(repository->bucket, name, &repository->stored, error);
    if (rc != RF_OK && rc != RF_NOT_FOUND) {
        return false;
    }
    const char *fault =
        rc == RF_NOT_FOUND ? "is missing" : unpack(repository, ref, most, ret_bytes);
    return fault == NULL || rf_object_fault_in(repository, folder, ref, fault, error);
}

bool rf_object_put_json(struct rf_repository *repository, const char *folder, const json_t *value,
                        const char *too_large, struct rf_ref *ret_ref, struct rf_err *error)
{
    char *text = json_dumps(value, JSON_COMPACT);
    bool  good = text == NULL ? RF_FAIL_NO_MEMORY(error)
                 : !rf_json_fits(rf_slice_str(text))
                     ? RF_FAIL(error, RF_TOO_LARGE, "%s", too_large)
                     : rf_object_put_in(repository, folder, rf_slice_str(text), ret_ref, error);
    free(text);
    return good;
}

json_t *rf_object_get_json(struct rf_repository *repository, const char *folder,
                           const struct rf_ref *ref, const char *if_invalid, struct rf_err *error)
{
    struct rf_buf text = {0};
    json_t       *value = NULL;
    if (rf_object_get_in(repository, folder, ref, RF_JSON_BYTES_MAX, &text, error) &&
        (rf_json_fits(rf_buf_slice(&text)) ||
         rf_object_fault_in(repository, folder, ref, RF_JSON_TOO_LARGE, error))) {
        value = json_loadb((const char *)text.data, text.size, 0, NULL);
        (void)(value != NULL || rf_object_fault_in(repository, folder, ref, if_invalid, error));
    }
    rf_buf_fini(&text);
    return value;
}

static bool note_object(void *user, const char *name, uint64_t size, struct rf_err *error)
{
    return rf_id_set_add(user, rf_object_id(name, size)) || RF_FAIL_NO_MEMORY(error);
}

bool rf_objects_list_in(struct rf_repository *repository, const char *folder,
                        struct rf_id_set *ret_objects, struct rf_err *error)
{
    return repository->bucket->ops->list(repository->bucket, folder, 1, note_object, ret_objects,
                                         error);
}

/* ---- Documents ------------------------------------------------------------------------------ */

bool rf_json_fits(struct rf_slice text)
{
    size_t n = 0;
    /* Count the JSON values. Every value except the first follows one of these characters. */
    for (size_t i = 0; i < text.size; i++) {
        n += text.data[i] == ',' || text.data[i] == '[' || text.data[i] == '{';
    }
    return text.size <= RF_JSON_BYTES_MAX && n <= RF_JSON_VALUES_MAX;
}

/* Returns the key that authenticates documents, or NULL if they only have a checksum. This
 * depends on the repository's format, and never on what a document claims. */
static const struct rf_key *signing_key(const struct rf_repository *repository)
{
    return is_encrypted(repository) && repository->format >= 2 ? &repository->key : NULL;
}

/* Returns the SHA-256 of a document, or its HMAC if there is a key. The HMAC covers the name, so that one
 * document cannot be passed off as another. Returns NULL if memory runs out. */
static json_t *digest_of(const json_t *document, const struct rf_key *key, const char *name)
{
    uint8_t hash[RF_SHA256], own_key[RF_SHA256];
    char    digits[2 * RF_SHA256 + 1];
    char   *text = json_dumps(document, JSON_COMPACT | JSON_SORT_KEYS);
    if (text == NULL) {
        return NULL;
    }
    if (key == NULL) {
        rf_sha256(rf_slice_str(text), hash);
    } else {
        rf_hmac(rf_slice(key->for_documents, sizeof(key->for_documents)), rf_slice_str(name),
                own_key);
        rf_hmac(rf_slice(own_key, sizeof(own_key)), rf_slice_str(text), hash);
    }
    rf_hex_write(hash, RF_SHA256, digits);
    free(text);
    return json_string(digits);
}

/* Stores a JSON document, with the salt of the encryption key. If only the repository's descriptor file had the salt, losing that one file would lose
 * all backups. */
bool rf_document_put(struct rf_repository *repository, const char *name, json_t *document,
                     struct rf_err *error)
{
    const struct rf_key *key = signing_key(repository);
    json_t              *stored =
        json_pack("{siss*}", "format", repository->format, "salt", key == NULL ? NULL : key->salt);
    bool made =
        json_object_update(stored, document) == 0 &&
        (key == NULL || json_object_set_new(stored, "hmac", digest_of(stored, key, name)) == 0) &&
        json_object_set_new(stored, "sha256", digest_of(stored, NULL, name)) == 0;
    char *text = made ? json_dumps(stored, JSON_COMPACT) : NULL;
    bool  put =
        text == NULL ? RF_FAIL_NO_MEMORY(error)
        : !rf_json_fits(rf_slice_str(text))
            ? RF_FAIL(error, RF_TOO_LARGE, "%s " RF_JSON_TOO_LARGE, name)
            : repository->bucket->ops->put(repository->bucket, name, rf_slice_str(text), error);
    free(text);
    json_decref(stored);
    return put;
}

/* Verifies the checksum or HMAC that digest_of computed, and removes it from the document. */
static bool take_digest(json_t *document, const struct rf_key *key, const char *name)
{
    const char *member = key == NULL ? "sha256" : "hmac";
    char        stated[2 * RF_SHA256 + 2] = "";
    snprintf(stated, sizeof(stated), "%s", rf_cli_text(document, member));
    json_t *made = json_object_del(document, member) == 0 ? digest_of(document, key, name) : NULL;
    bool    same =
        made != NULL && CRYPTO_memcmp(stated, json_string_value(made), 2 * RF_SHA256 + 1) == 0;
    json_decref(made);
    return same;
}

static bool authenticate(const struct rf_repository *repository, json_t *document, const char *name,
                         struct rf_err *error)
{
    const struct rf_key *key = signing_key(repository);
    return key == NULL || take_digest(document, key, name) ||
           RF_FAIL(error, RF_CORRUPT,
                   "%s/%s is not authentic: it was changed or renamed without the key",
                   repository->bucket->place, name);
}

enum rf_rc rf_document_get(struct rf_repository *repository, const char *name,
                           json_t **ret_document, struct rf_err *error)
{
    struct rf_bucket *bucket = repository->bucket;
    enum rf_rc        rc = bucket->ops->get(bucket, name, &repository->stored, error);
    *ret_document = NULL;
    if (rc != RF_OK) {
        return rc;
    }
    if (!rf_json_fits(rf_buf_slice(&repository->stored))) {
        rf_err_set(error, RF_CORRUPT, "%s/%s " RF_JSON_TOO_LARGE, bucket->place, name);
        return RF_CORRUPT;
    }
    json_t *document =
        json_loadb((const char *)repository->stored.data, repository->stored.size, 0, NULL);
    uint64_t format = rf_member_u64(document, "format");
    int highest = json_is_true(json_object_get(document, "degraded")) ? RF_BACKUP_FORMAT_DEGRADED
                                                                      : RF_BACKUP_FORMAT;
    if (format > (uint64_t)highest) {
        rf_err_set(
            error, RF_WRONG_VERSION,
            "%s/%s has the format %llu, and this release reads up to %d: use a later release",
            bucket->place, name, (unsigned long long)format, highest);
        rc = RF_WRONG_VERSION;
    } else if (format == 0 || !take_digest(document, NULL, name)) {
        rf_err_set(error, RF_CORRUPT, "%s/%s is corrupt: %s", bucket->place, name,
                   document == NULL ? "it is not JSON" : "its checksum is wrong");
        rc = RF_CORRUPT;
    } else if (!authenticate(repository, document, name, error)) {
        rc = RF_CORRUPT;
    } else {
        *ret_document = json_incref(document);
    }
    json_decref(document);
    return rc;
}

/* ---- Opening -------------------------------------------------------------------------------- */

static bool attach(const struct rf_backup_options *options, struct rf_repository *repository,
                   struct rf_err *error)
{
    const char *place = options->repository;
    if (strncmp(place, "s3://", 5) == 0) {
        repository->bucket = rf_bucket_of_s3(place, options->endpoint, error);
    } else if (strstr(place, "://") != NULL || strncmp(place, "s3:", 3) == 0) {
        rf_err_set(error, RF_CONFIG_INVALID, "'%s' is neither a directory nor s3://BUCKET/PREFIX",
                   place);
    } else if (options->endpoint != NULL) {
        rf_err_set(error, RF_CONFIG_INVALID,
                   "--endpoint is for s3://BUCKET/PREFIX, and '%s' is a directory", place);
    } else {
        repository->bucket = rf_bucket_of_directory(place, error);
    }
    if (repository->bucket == NULL) {
        return false;
    }
    repository->packer = ZSTD_createCCtx();
    repository->unpacker = ZSTD_createDCtx();
    return (repository->packer != NULL && repository->unpacker != NULL) || RF_FAIL_NO_MEMORY(error);
}

/* Checks the contents as well as the name, because a backup named "repository" has the same file name as the descriptor file that marks a repository. */
bool rf_repository_begins_at(struct rf_repository *repository, const char *name)
{
    struct rf_buf *stored = &repository->stored;
    struct rf_err  ignored;
    const char    *last = strrchr(name, '/');
    if (last == NULL || strcmp(last + 1, DESCRIPTOR) != 0 ||
        repository->bucket->ops->get(repository->bucket, name, stored, &ignored) != RF_OK ||
        !rf_json_fits(rf_buf_slice(stored))) {
        return false;
    }
    json_t *document = json_loadb((const char *)stored->data, stored->size, 0, NULL);
    bool    is_descriptor = json_object_get(document, "encryption") != NULL &&
                            json_object_get(document, "name") == NULL;
    json_decref(document);
    return is_descriptor;
}

static bool refuse_backup(void *user, const char *name, uint64_t size, struct rf_err *error)
{
    struct rf_repository *repository = user;
    (void)size;
    return strstr(name, ".json") == NULL || rf_repository_begins_at(repository, name) ||
           RF_FAIL(error, RF_CORRUPT, "%s/" DESCRIPTOR " is missing, although there is %s",
                   repository->bucket->place, name);
}

static bool may_create(struct rf_repository *repository, enum rf_opening opening,
                       struct rf_err *error)
{
    struct rf_bucket *bucket = repository->bucket;
    if (!bucket->ops->list(bucket, "backups/", 0, refuse_backup, repository, error)) {
        return false;
    }
    return opening == RF_OPEN_OR_CREATE ||
           RF_FAIL(error, RF_NOT_FOUND, "there is no repository at %s: it has no " DESCRIPTOR,
                   bucket->place);
}

/* Creates a repository. Machines that do so concurrently generate different salts, and some stores have no conditional write. So
 * each machine checks again just before it writes, waits, and then adopts the descriptor that survived. */
static bool create(struct rf_repository *repository, const struct rf_secret *secret,
                   struct rf_err *error)
{
    struct rf_bucket *bucket = repository->bucket;
    if (secret->size != 0 && !rf_key_derive(secret, NULL, &repository->key, error)) {
        return false;
    }
    json_t    *descriptor = is_encrypted(repository) ? json_pack("{ssss}", "encryption", CIPHER,
                                                                 "key_id", repository->key.id)
                                                     : json_pack("{ss}", "encryption", "none");
    enum rf_rc rc = bucket->ops->get(bucket, DESCRIPTOR, &repository->stored, error);
    bool good = rc == RF_OK ||
                (rc == RF_NOT_FOUND && rf_document_put(repository, DESCRIPTOR, descriptor, error));
    json_decref(descriptor);
    repository->key = (struct rf_key){0};
    return good && (rf_pause(secret->size != 0 ? SETTLE_US : 0, NULL) ||
                    RF_FAIL(error, RF_IO_ERROR, "interrupted"));
}

static bool check_key(struct rf_repository *repository, json_t *descriptor, const char *key_file,
                      const struct rf_secret *secret, enum rf_opening opening, struct rf_err *error)
{
    const char *place = repository->bucket->place;
    repository->format = (int)rf_member_u64(descriptor, "format");
    if (strcmp(rf_cli_text(descriptor, "encryption"), "none") == 0) {
        return key_file == NULL ||
               RF_FAIL(
                   error, RF_CONFIG_INVALID,
                   "the repository %s is not encrypted: leave out --encryption-key, or start a new repository",
                   place);
    }
    repository->locked = key_file == NULL;
    if (repository->locked) {
        return opening == RF_OPEN_TO_LIST ||
               RF_FAIL(error, RF_CONFIG_INVALID,
                       "the repository %s is encrypted: give its key with --encryption-key FILE",
                       place);
    }
    const char *salt = repository->format == 1 ? SALT_OF_FORMAT_1 : rf_cli_text(descriptor, "salt");
    if (!rf_key_derive(secret, salt, &repository->key, error)) {
        return false;
    }
    return strcmp(rf_cli_text(descriptor, "key_id"), repository->key.id) == 0
               ? authenticate(repository, descriptor, DESCRIPTOR, error)
               : RF_FAIL(error, RF_CONFIG_INVALID,
                         "wrong encryption key: %s/" DESCRIPTOR
                         " names a different key from the one in %s",
                         place, key_file);
}

/* Loads the repository's descriptor. Returns NULL on failure. */
static json_t *get_descriptor(struct rf_repository *repository, struct rf_err *error)
{
    json_t *descriptor = NULL;
    if (rf_document_get(repository, DESCRIPTOR, &descriptor, error) == RF_NOT_FOUND) {
        rf_err_set(error, RF_NOT_FOUND, "%s/" DESCRIPTOR " has vanished",
                   repository->bucket->place);
    }
    return descriptor;
}

bool rf_repository_open(const struct rf_backup_options *options, enum rf_opening opening,
                        struct rf_repository *ret_repository, struct rf_err *error)
{
    struct rf_secret secret = {0};
    json_t          *descriptor = NULL;
    *ret_repository = (struct rf_repository){.format = RF_BACKUP_FORMAT};
    if (attach(options, ret_repository, error) &&
        (options->key_file == NULL || rf_secret_load(options->key_file, &secret, error)) &&
        rf_document_get(ret_repository, DESCRIPTOR, &descriptor, error) == RF_NOT_FOUND &&
        may_create(ret_repository, opening, error) && create(ret_repository, &secret, error)) {
        descriptor = get_descriptor(ret_repository, error);
    }
    bool open = descriptor != NULL &&
                check_key(ret_repository, descriptor, options->key_file, &secret, opening, error);
    json_decref(descriptor);
    OPENSSL_cleanse(&secret, sizeof(secret));
    return open;
}

bool rf_repository_confirm(struct rf_repository *repository, struct rf_err *error)
{
    json_t *descriptor = get_descriptor(repository, error);
    bool    same = descriptor != NULL;
    json_decref(descriptor);
    return same;
}

bool rf_repository_clone(const struct rf_repository     *repository,
                         const struct rf_backup_options *options, struct rf_repository *ret_clone,
                         struct rf_err *error)
{
    *ret_clone = (struct rf_repository){.format = repository->format, .key = repository->key};
    return attach(options, ret_clone, error);
}

void rf_repository_close(struct rf_repository *repository)
{
    if (repository->bucket != NULL) {
        repository->bucket->ops->close(repository->bucket);
    }
    ZSTD_freeCCtx(repository->packer);
    ZSTD_freeDCtx(repository->unpacker);
    rf_buf_fini(&repository->stored);
    OPENSSL_cleanse(repository, sizeof(*repository));
}

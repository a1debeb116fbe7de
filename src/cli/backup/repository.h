/* A backup repository (src/format/doc/backup.md), which stores two kinds of things. *Objects* are compressed, optionally
 * encrypted, named by their hash, and immutable. *Documents* are JSON with a checksum, under a known name.
 * Thread: one at a time for each repository. Blocks: yes. */
#ifndef RF_CLI_BACKUP_REPOSITORY_H
#define RF_CLI_BACKUP_REPOSITORY_H

#include <jansson.h>
#include <zstd.h>

#include "cli/backup/bucket.h"
#include "cli/backup/cipher.h"
#include "cli/backup/id_set.h"
#include "cli/backup/options.h"
#include "cli/command/request.h"

#define RF_BACKUP_FORMAT 2
/* The format version in the manifest and the checkpoints of a degraded backup. */
#define RF_BACKUP_FORMAT_DEGRADED 3
#define RF_DATA "data/"
#define RF_OWNER 8u

/* Size limits of a catalog or a document. Values are limited too, because a small JSON value takes a hundred times its size in memory. */
#define RF_JSON_BYTES_MAX (64u << 20)
#define RF_JSON_VALUES_MAX 1500000u
#define RF_JSON_TOO_LARGE "is above the limit of 64 MiB and 1,500,000 values"

/* A reference to an object. Indexes store this struct byte for byte. All zeros mean no object. */
struct rf_ref {
    uint8_t owner[RF_OWNER]; /* identifies the backup that wrote the object */
    uint8_t hash[RF_SHA256];
    uint8_t size[4];
};

uint32_t rf_ref_size(const struct rf_ref *ref);
void     rf_ref_name(const struct rf_ref *ref, char ret_name[RF_OBJECT_NAME]);
/* Returns a hash of an object's size and of its name without the folder, for use in an rf_id_set. */
uint64_t rf_object_id(const char *name, uint64_t size);
uint64_t rf_ref_id(const struct rf_ref *ref);
json_t  *rf_ref_to_json(const struct rf_ref *ref);
bool     rf_ref_of_json(const json_t *text, struct rf_ref *ret_ref);
/* Computes the owner id that the named backup puts on the objects that it writes. */
void rf_owner_of(const char *backup, uint8_t ret_owner[RF_OWNER]);

struct rf_repository {
    struct rf_bucket *bucket;
    int               format;
    struct rf_key     key;
    bool              locked; /* encrypted, and opened without a key: only documents can be read */
    uint8_t           owner[RF_OWNER]; /* the owner id for new objects */
    uint64_t          written;         /* bytes of new objects written so far */
    ZSTD_CCtx        *packer;
    ZSTD_DCtx        *unpacker;
    struct rf_buf     stored; /* the last object, in its stored form */
};

enum rf_opening {
    RF_OPEN_TO_LIST, /* works without the encryption key */
    RF_OPEN_TO_READ,
    RF_OPEN_OR_CREATE,
};

/* Opens a repository, and checks its format and key. The caller must close it even after a failure. Thread: the main one. */
bool rf_repository_open(const struct rf_backup_options *options, enum rf_opening opening,
                        struct rf_repository *ret_repository, struct rf_err *error);
/* Opens the same repository again, for use by another thread. The caller must close it even after a failure. */
bool rf_repository_clone(const struct rf_repository     *repository,
                         const struct rf_backup_options *options, struct rf_repository *ret_clone,
                         struct rf_err *error);
/* Fails if the repository's encryption key has changed since it was opened. */
bool rf_repository_confirm(struct rf_repository *repository, struct rf_err *error);
void rf_repository_close(struct rf_repository *repository);
/* True if the object is the descriptor of another repository that is nested in this one. Returns false if the object cannot be read. */
bool rf_repository_begins_at(struct rf_repository *repository, const char *name);

/* Stores an object.
 * @param folder RF_DATA, or that of the log archive */
bool rf_object_put_in(struct rf_repository *repository, const char *folder, struct rf_slice bytes,
                      struct rf_ref *ret_ref, struct rf_err *error);
/* Reads and verifies an object, replacing the contents of the buffer.
 * @param most the limit of its decompressed size, in bytes */
bool rf_object_get_in(struct rf_repository *repository, const char *folder,
                      const struct rf_ref *ref, uint64_t most, struct rf_buf *ret_bytes,
                      struct rf_err *error);
/* Sets an error message that names the object, and returns false.
 * @param fault such as "is missing" */
bool rf_object_fault_in(const struct rf_repository *repository, const char *folder,
                        const struct rf_ref *ref, const char *fault, struct rf_err *error);
/* The same for the objects of backups. */
#define rf_object_put(repository, ...) rf_object_put_in(repository, RF_DATA, __VA_ARGS__)
#define rf_object_get(repository, ...) rf_object_get_in(repository, RF_DATA, __VA_ARGS__)
#define rf_object_fault(repository, ...) rf_object_fault_in(repository, RF_DATA, __VA_ARGS__)
/* Stores JSON as an object. @param too_large the error message if it is above the limits for JSON */
bool rf_object_put_json(struct rf_repository *repository, const char *folder, const json_t *value,
                        const char *too_large, struct rf_ref *ret_ref, struct rf_err *error);
/* Loads such an object. Returns NULL on failure. @param if_invalid the fault to report if it is not JSON */
json_t *rf_object_get_json(struct rf_repository *repository, const char *folder,
                           const struct rf_ref *ref, const char *if_invalid, struct rf_err *error);
/* Adds the rf_ref_id of every object in the folder to the set. */
bool rf_objects_list_in(struct rf_repository *repository, const char *folder,
                        struct rf_id_set *ret_objects, struct rf_err *error);
#define rf_objects_list(repository, ...) rf_objects_list_in(repository, RF_DATA, __VA_ARGS__)

bool rf_json_fits(struct rf_slice text);
/* Stores a document, adding "format" and the members that protect its integrity. */
bool rf_document_put(struct rf_repository *repository, const char *name, json_t *document,
                     struct rf_err *error);
/* Loads and verifies a document. Returns RF_OK, RF_NOT_FOUND (without a message), RF_CORRUPT, RF_WRONG_VERSION or RF_IO_ERROR. */
enum rf_rc rf_document_get(struct rf_repository *repository, const char *name,
                           json_t **ret_document, struct rf_err *error);

/* Returns an integer member of a JSON object, or 0 if it is missing or negative. */
uint64_t rf_member_u64(const json_t *object, const char *name);
/* True if both JSON objects have the same text in this member. */
bool rf_same_member(const json_t *one, const json_t *other, const char *name);

#endif

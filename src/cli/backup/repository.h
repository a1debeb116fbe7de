/* The two kinds of things in a repository (src/format/doc/backup.md). *Objects* are compressed, perhaps encrypted, named by their
 * hash, and never changed. *Documents* are JSON with a checksum under a known name. Thread: each repository has one at a time.
 * Blocks: yes. */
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
/* Of the manifest and the checkpoints of a degraded backup. */
#define RF_BACKUP_FORMAT_DEGRADED 3
#define RF_DATA "data/"
#define RF_OWNER 8u

/* Limits of a catalog or a document, since a small value of JSON takes a hundred times its size in memory. */
#define RF_JSON_BYTES_MAX (64u << 20)
#define RF_JSON_VALUES_MAX 1500000u
#define RF_JSON_TOO_LARGE "is above the limit of 64 MiB and 1,500,000 values"

/* Names an object. It is stored in indexes as it is. All zero: there is none. */
struct rf_ref {
    uint8_t owner[RF_OWNER]; /* the backup that has written it */
    uint8_t hash[RF_SHA256];
    uint8_t size[4];
};

uint32_t rf_ref_size(const struct rf_ref *ref);
void     rf_ref_name(const struct rf_ref *ref, char ret_name[RF_OBJECT_NAME]);
/* For sets of objects: one number of name and size. */
uint64_t rf_object_id(const char *name, uint64_t size);
uint64_t rf_ref_id(const struct rf_ref *ref);
json_t  *rf_ref_to_json(const struct rf_ref *ref);
bool     rf_ref_of_json(const json_t *text, struct rf_ref *ret_ref);
/* The owner of the objects that the backup with this name writes. */
void rf_owner_of(const char *backup, uint8_t ret_owner[RF_OWNER]);

struct rf_repository {
    struct rf_bucket *bucket;
    int               format;
    struct rf_key     key;
    bool          locked; /* it is encrypted, and no key was given: only documents can be read */
    uint8_t       owner[RF_OWNER]; /* of new objects */
    uint64_t      written;         /* bytes of them */
    ZSTD_CCtx    *packer;
    ZSTD_DCtx    *unpacker;
    struct rf_buf stored; /* the last object, as the bucket has it */
};

enum rf_opening {
    RF_OPEN_TO_LIST, /* also without its key */
    RF_OPEN_TO_READ,
    RF_OPEN_OR_CREATE,
};

/* Checks format and key. It is to be closed in any case. Thread: the main one. */
bool rf_repository_open(const struct rf_backup_options *options, enum rf_opening opening,
                        struct rf_repository *ret_repository, struct rf_err *error);
/* The same repository for another thread, likewise. */
bool rf_repository_clone(const struct rf_repository     *repository,
                         const struct rf_backup_options *options, struct rf_repository *ret_clone,
                         struct rf_err *error);
/* Fails if the repository has got another key since it was opened. */
bool rf_repository_confirm(struct rf_repository *repository, struct rf_err *error);
void rf_repository_close(struct rf_repository *repository);
/* Is this object the descriptor of another repository, which lies in a folder of this one? False also if it cannot be read. */
bool rf_repository_begins_at(struct rf_repository *repository, const char *name);

bool rf_object_put(struct rf_repository *repository, struct rf_slice bytes, struct rf_ref *ret_ref,
                   struct rf_err *error);
/* Replaces the contents of the buffer. @param most bytes, when it is decompressed */
bool rf_object_get(struct rf_repository *repository, const struct rf_ref *ref, uint64_t most,
                   struct rf_buf *ret_bytes, struct rf_err *error);
/* Fails with a sentence that names the object. @param fault such as "is missing" */
bool rf_object_fault(const struct rf_repository *repository, const struct rf_ref *ref,
                     const char *fault, struct rf_err *error);
/* Adds the rf_object_id of all objects. */
bool rf_objects_list(struct rf_repository *repository, struct rf_id_set *ret_objects,
                     struct rf_err *error);

bool rf_json_fits(struct rf_slice text);
/* Adds "format" and the members that guard the document to what is stored. */
bool rf_document_put(struct rf_repository *repository, const char *name, json_t *document,
                     struct rf_err *error);
/* RF_OK; RF_NOT_FOUND without a sentence; RF_CORRUPT, RF_WRONG_VERSION or RF_IO_ERROR. */
enum rf_rc rf_document_get(struct rf_repository *repository, const char *name,
                           json_t **ret_document, struct rf_err *error);

/* The number of a member; 0: there is none, or it is negative. */
uint64_t rf_member_u64(const json_t *object, const char *name);
/* Are the texts of this member equal in both? */
bool rf_same_member(const json_t *one, const json_t *other, const char *name);

#endif

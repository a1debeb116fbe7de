/* The backups in a repository. A finished backup has a *manifest*, which refers to its *catalog* of tables, roles and tokens. An unfinished backup has a
 * *checkpoint* for each of its processes (--share). All are JSON (src/format/doc/backup.md). */
#ifndef RF_CLI_BACKUP_MANIFEST_H
#define RF_CLI_BACKUP_MANIFEST_H

#include "cli/backup/repository.h"

#define RF_MANIFESTS "backups/"
#define RF_CHECKPOINTS "unfinished/"
/* One document for each unfinished restore, which protects its backup from pruning. */
#define RF_HOLDS "restores/"
/* An unfinished backup, restore or batch of the log that has made no progress for this long is considered abandoned. */
#define RF_ABANDONED_MS (7 * 24 * 3600 * UINT64_C(1000))

/* The documents loaded from one of the directories above. */
struct rf_documents {
    json_t *list;     /* by rf_document_sequence, the oldest first */
    json_t *damaged;  /* an error message for each unreadable document */
    bool    later;    /* some unreadable documents have a newer format */
    bool    vanished; /* a document was listed, but was gone when it was read */
};

/* Loads all documents of a directory. The caller must free the result even after a failure. */
bool rf_documents_load(struct rf_repository *repository, const char *folder,
                       struct rf_documents *ret_documents, struct rf_err *error);
void rf_documents_fini(struct rf_documents *documents);
/* Returns the element of the list with this "name", or NULL if there is none. */
json_t *rf_find_named(const json_t *list, const char *name);

/* Writes the object name under which the document is stored in `folder`. */
void rf_document_name(const char *folder, json_t *document, char ret_name[RF_OBJECT_NAME]);
/* Returns a number that orders backups by their start, even if clocks were wrong. */
uint64_t rf_document_sequence(const json_t *document);
/* Copies what a point-in-time recovery must know about the start of a backup: from an inventory to a checkpoint, and on to the manifest. Returns false if
 * memory runs out. */
bool rf_copy_start(json_t *to, const json_t *from);
/* True if some keys were read from too few replicas.
 * @param part a manifest, its summary, a table of a catalog, or a slice of a checkpoint */
bool rf_is_degraded(const json_t *part);
/* Returns the number of tables that the backup lacks because their plugins were missing or disabled.
 * @param part a manifest or its summary */
uint64_t rf_count_unreadable(const json_t *part);
/* Adds the names of the degraded and of the unreadable tables to the summary of a backup.
 * @param catalog NULL if the tables are not known */
void rf_summary_add_warnings(json_t *summary, const json_t *catalog);
/* Prints a JSON array of names, separated by commas. Prints nothing at all if it is empty. */
void rf_print_names(const char *before, const json_t *names, const char *after);
/* Prints a warning line if the backup is degraded, and one if it is incomplete. */
void rf_summary_print_warnings(json_t *summary);
/* True if the backup ended after `now_ms`, by more than normal clock skew. */
bool rf_manifest_is_ahead(const json_t *manifest, uint64_t now_ms);
/* True if the backup had ended by `at_ms`. A time in whole seconds covers that entire second, as `backup ls` prints it. */
bool rf_manifest_ended_by(const json_t *manifest, int64_t at_ms);

/* Loads and validates the catalog: each table must have a name, a definition, and
 * "slices" that each have a valid "index". Returns NULL on failure. */
json_t *rf_catalog_load(struct rf_repository *repository, const json_t *manifest,
                        struct rf_err *error);
/* Returns the number of slices of a table in a validated catalog. */
size_t        rf_catalog_n_slices(const json_t *table);
struct rf_ref rf_catalog_index(const json_t *table, size_t slice);

/* Loads the manifest of the named backup, which the caller releases. Returns NULL on failure. */
json_t *rf_manifest_named(struct rf_repository *repository, const char *backup,
                          struct rf_err *error);
/* Returns a summary of the backup for JSON output, with its times as text. */
json_t *rf_manifest_summary(json_t *manifest);

#endif

/* The backups of a repository. A finished one has a *manifest*, which names its *catalog* of tables, roles and tokens. An unfinished
 * one has a *checkpoint* for each share. All are JSON: src/format/doc/backup.md. */
#ifndef RF_CLI_BACKUP_MANIFEST_H
#define RF_CLI_BACKUP_MANIFEST_H

#include "cli/backup/repository.h"

#define RF_MANIFESTS "backups/"
#define RF_CHECKPOINTS "unfinished/"
#define RF_HOLDS                                                                                   \
    "restores/" /* a document for each unfinished restore, which keeps prune from its backup */

/* The documents of one of these folders. */
struct rf_documents {
    json_t *list;     /* by rf_document_sequence, the oldest first */
    json_t *damaged;  /* a sentence for each one that cannot be read */
    bool    later;    /* some of those are of a later format */
    bool    vanished; /* one was listed, and could not be found */
};

/* They are to be freed in any case. */
bool rf_documents_load(struct rf_repository *repository, const char *folder,
                       struct rf_documents *ret_documents, struct rf_err *error);
void rf_documents_fini(struct rf_documents *documents);
/* The one with this "name"; NULL: there is none. */
json_t *rf_find_named(const json_t *list, const char *name);

/* Where the document lies in the folder of its kind. */
void rf_document_name(const char *folder, json_t *document, char ret_name[RF_OBJECT_NAME]);
/* Orders backups by their starts, whatever the clocks said. */
uint64_t rf_document_sequence(const json_t *document);
/* Were some of its keys read from too few replicas? @param part a manifest, its summary, a table of a catalog, or a slice of a checkpoint */
bool rf_is_degraded(const json_t *part);
/* Adds "degraded_tables" to the summary of a backup. @param catalog NULL: they are not known */
void rf_summary_add_degraded(json_t *summary, const json_t *catalog);
/* Prints a line about a degraded backup, and nothing about a whole one. */
void rf_summary_print_degraded(json_t *summary);
/* Has it ended later than `now_ms`, by more than clocks usually differ? */
bool rf_manifest_is_ahead(const json_t *manifest, uint64_t now_ms);
/* Had the backup ended by the time? A time in whole seconds stands for that whole second, as `backup ls` prints it. */
bool rf_manifest_ended_by(const json_t *manifest, int64_t at_ms);

/* Loads and checks the catalog: each table has a name, a definition, and "slices" with a valid "index" each. NULL: it fails. */
json_t *rf_catalog_load(struct rf_repository *repository, const json_t *manifest,
                        struct rf_err *error);
/* Of a table in such a catalog. */
size_t        rf_catalog_n_slices(const json_t *table);
struct rf_ref rf_catalog_index(const json_t *table, size_t slice);

/* The caller releases it. NULL: it fails. */
json_t *rf_manifest_named(struct rf_repository *repository, const char *backup,
                          struct rf_err *error);
/* The backup for programs, with its times as text. */
json_t *rf_manifest_summary(json_t *manifest);

#endif

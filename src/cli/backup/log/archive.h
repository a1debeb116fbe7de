/* The log archive of a repository (src/format/doc/log_archive.md). Each run of `backup log` adds a *batch*: objects with rows from the nodes' change logs,
 * and a description of them. A batch continues where its predecessor has stopped reading. Thread: one at a time. Blocks: yes. */
#ifndef RF_CLI_BACKUP_LOG_ARCHIVE_H
#define RF_CLI_BACKUP_LOG_ARCHIVE_H

#include "cli/backup/repository.h"

#define RF_LOG_BATCHES "log/batches/"
#define RF_LOG_OBJECTS "log/objects/"
/* A batch's id is the time of its start in milliseconds, followed by this many random bits. */
#define RF_BATCH_RANDOM_BITS 20

/* What the name of a batch's document says about it. */
struct rf_batch_name {
    uint64_t cluster, id;
    uint64_t previous; /* the id of its predecessor; 0: it has none */
    /* The batch and its predecessors have everything that was archived after this time. It is 0 if none of them is missing or was pruned. */
    uint64_t reach_ms;
};

/* A zero-initialised struct is an empty archive. */
struct rf_archive {
    struct rf_batch_name *names; /* sorted by cluster and id */
    size_t                n;

    /* Private to archive.c. */
    struct rf_buf memory;
    json_t       *last_loaded;
};

static inline uint64_t rf_batch_ms(uint64_t id)
{
    return id >> RF_BATCH_RANDOM_BITS;
}

/* Lists the batches. The caller must free the archive even after a failure. */
bool rf_archive_list(struct rf_repository *repository, struct rf_archive *ret_archive,
                     struct rf_err *error);
void rf_archive_fini(struct rf_archive *archive);
/* Returns NULL if there is no such batch. */
const struct rf_batch_name *rf_archive_find(const struct rf_archive *archive, uint64_t cluster,
                                            uint64_t id);
/* Returns the cluster's newest batch that reaches back to this time, or NULL if there is none. */
const struct rf_batch_name *rf_archive_newest(const struct rf_archive *archive, uint64_t cluster,
                                              uint64_t since_ms);
/* Returns the batch of the same cluster with the next lower id, or NULL. It need not be the predecessor. */
const struct rf_batch_name *rf_archive_before(const struct rf_archive    *archive,
                                              const struct rf_batch_name *name);

void rf_batch_path(const struct rf_batch_name *name, char ret_path[RF_OBJECT_NAME]);
/* Loads the description of a batch, which the caller releases and must not change. Returns NULL on failure. */
json_t *rf_batch_load(struct rf_repository *repository, struct rf_archive *archive,
                      const struct rf_batch_name *name, struct rf_err *error);
/* Stores the description of a batch whose objects are stored, and so adds it to the archive. */
bool rf_batch_store(struct rf_repository *repository, const struct rf_batch_name *name,
                    json_t *batch, struct rf_err *error);

/* Computes the owner id of a batch's objects. It shows their age even if the batch was never finished. */
void    rf_batch_owner(uint64_t id, uint8_t ret_owner[RF_OWNER]);
json_t *rf_batch_ref_to_json(const struct rf_ref *ref);
/* Returns the reference in the member "object". An invalid one names no object, so loading it fails. */
struct rf_ref rf_batch_ref(const json_t *holder);

/* Returns a member with 16 hex digits as a number, or 0. */
uint64_t rf_member_hex(const json_t *object, const char *name);
json_t  *rf_json_of_hex(uint64_t number);
/* Sets an integer member. Returns false if memory runs out. */
bool rf_member_set(json_t *object, const char *name, uint64_t value);

#endif

/* An instance under check, with its oracle. A wrong answer ends the child with a sentence. The functions that return the engine's
 * code leave its failures to the caller. Thread: as for the engine's functions. Blocks: as long as the engine likes. */
#ifndef RF_CLI_PLUGIN_CHECK_STORAGE_SUBJECT_H
#define RF_CLI_PLUGIN_CHECK_STORAGE_SUBJECT_H

#include "cli/plugin_check/storage/oracle.h"

struct rf_subject {
    struct rf_trial             *trial;
    const struct rf_storage_ops *ops;
    struct rf_oracle             oracle;
    const char                  *dir;
    void                        *instance;
    _Atomic uint32_t             written; /* the last batch that must be there */
    _Atomic uint32_t             begun;   /* the last one that may be */
};

struct rf_query {
    uint32_t first, last; /* indexes of keys */
    uint32_t flags;
    uint32_t limit; /* the sink declines after so many entries; 0: never */
    bool     get;   /* of `first` */
    bool     timed; /* for the report; only one thread may ask for it */
    bool     slow;  /* the sink gives other threads time to interfere */
};

/* For a new instance in `trial->dir`. */
void rf_subject_init(struct rf_subject *subject, struct rf_trial *trial, uint64_t seed, bool large);
/* Ends the child unless `rc`, the result of this thread's last call, is RF_OK. */
void rf_subject_must(struct rf_subject *subject, int32_t rc);

RF_CHECKED int32_t rf_subject_open(struct rf_subject *subject);
void               rf_subject_close(struct rf_subject *subject);
/* Writes the batch after `written`. */
RF_CHECKED int32_t rf_subject_write(struct rf_subject *subject);
/* Reads, and compares the answer with the oracle. */
RF_CHECKED int32_t rf_subject_read(struct rf_subject *subject, struct rf_query query);
/* A get or a scan of any kind. */
struct rf_query rf_subject_draw(const struct rf_subject *subject, struct rf_rng *rng);
/* Reads all, which must be the contents after batch `written` or `begun`, and sets both to that.
 * @param when begins the sentence for other contents, which break `rule` */
RF_CHECKED int32_t rf_subject_verify(struct rf_subject *subject, enum rf_rule rule,
                                     const char *when);
/* Opens and verifies, and takes no failure. */
void rf_subject_recover(struct rf_subject *subject, enum rf_rule rule, const char *when);

#endif

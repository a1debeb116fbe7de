/* An instance of a storage engine: the rows of one table in one partition, beside the part's memtables and files. */
#ifndef RF_STORAGE_ENGINE_INSTANCE_H
#define RF_STORAGE_ENGINE_INSTANCE_H

#include "format/entry.h"
#include "plugins/call/engine.h"
#include "storage/file/home.h"
#include "storage/file/manifest.h"

enum rf_instance_status {
    RF_INSTANCE_OPENING, /* reads wait for it */
    RF_INSTANCE_OPEN,
    RF_INSTANCE_CLOSED,  /* nothing is lost, but nothing can be read */
    RF_INSTANCE_DAMAGED, /* entries are lost; what can be read moves to a file */
};

/* A sweep visits the rows in slices, and transfers run in between. Both keep the statistics of the rows behind it. */
struct rf_pass {
    uint64_t            began_ms; /* 0: no sweep is under way */
    uint64_t            layout;   /* under which it has removed all unowned rows so far; 0: none */
    struct rf_row_stats stats;
    uint8_t  through[RF_ENTRY_KEY_MAX]; /* the key of the last entry that it has visited */
    uint32_t through_size;
};

/* The metadata that a writer keeps up to date. A job works on a copy, which the owner takes over at its end. */
struct rf_instance_meta {
    /* Until the instance is open, it has only batch and bound, as the manifest knows them. A bound of UINT64_MAX is not known. */
    struct rf_instance_state state;
    struct rf_pass           pass;
    struct rf_storage_stats  usage; /* as the engine reports it */
};

struct rf_instance {
    /* These never change. */
    const struct rf_home *home;
    uint64_t              number, table;
    uint32_t              partition;
    uint32_t              max_key; /* of an entry */
    char                 *dir;     /* has the file `about`, and the engine's own directory */
    char                 *data_dir;
    /* These change only while no call is under way. */
    struct rf_engine *engine; /* one reference; without a name if `about` is lost */
    void             *handle;
    /* The writer raises it before it erases lists of the journal, so that readers notice. */
    _Atomic uint64_t first_listed;

    /* The rest is the owner's. */
    uint32_t                refs;
    uint32_t                calls; /* reads and jobs that another thread has got */
    bool                    has_handle;
    enum rf_instance_status status;
    struct rf_engine_error  error;       /* the last one, until a batch or an `open` succeeds */
    uint32_t                failures;    /* in a row */
    uint64_t                retry_at_ms; /* no job opens or writes it before */
    struct rf_instance_meta meta;
    /* Reads under way, and those of them that began before the part last dropped a memtable or a file. */
    uint32_t reads, stale_reads;
    uint64_t drops;
    /* After it has left its part: */
    struct rf_instance *next_retired;
    bool                outlasts_losses; /* its directory stays while the partition has any */
};

/* ---- instance.c. Thread: owner. Blocks: no. */

/* An instance with one reference, as this edit of the manifest describes it. Takes a reference to the engine. NULL without memory. */
struct rf_instance *rf_instance_new(const struct rf_home *home, uint32_t partition,
                                    const struct rf_edit *edit, struct rf_engine *engine);
struct rf_instance *rf_instance_take(struct rf_instance *instance);
/* NULL is allowed. The last reference closes an instance that is still open, which blocks. */
void rf_instance_drop(struct rf_instance *instance);
/* The edit that records its last batch and its bound. */
struct rf_edit rf_instance_edit(const struct rf_instance *instance);
/* A call or a job has gone wrong. Closes the instance or gives it up, as the error says, and logs that. */
void rf_instance_note(struct rf_instance *instance, const struct rf_engine_error *error,
                      uint64_t now_ms);
/* The same with RF_IO_ERROR. */
void rf_instance_fail(struct rf_instance *instance, const char *why, uint64_t now_ms);
/* Lets jobs wait a second before the next try, and twice as long after each further failure, up to a minute. */
void rf_instance_back_off(struct rf_instance *instance, uint64_t now_ms);

/* A read that is not over at once holds the instance from its begin to its end. */
struct rf_instance_read {
    struct rf_instance *instance; /* NULL: the read does not need one */
    uint64_t            drops;
};
void rf_instance_read_begin(struct rf_instance *instance, struct rf_instance_read *ret_read);
void rf_instance_read_end(struct rf_instance_read *read);
/* The part has dropped a memtable or a file, whose rows the reads under way may still have. */
void rf_instance_note_drop(struct rf_instance *instance);

static inline bool rf_instance_fits(const struct rf_instance *instance, struct rf_slice key)
{
    return key.size <= instance->max_key - RF_ENTRY_KEY_HEAD;
}

/* A tombstone or a marker. These must stay for days, so they lie in files beside a volatile instance, and take none of its memory. */
static inline bool rf_row_is_valueless(const struct rf_row *row)
{
    return (row->flags & (RF_ROW_TOMBSTONE | RF_ROW_MARKER)) != 0;
}

/* Does it refuse new values? */
static inline bool rf_instance_is_full(const struct rf_instance *instance)
{
    return instance->meta.usage.full != 0 || instance->error.rc == RF_DISK_RESERVE;
}

static inline bool rf_instance_is_volatile(const struct rf_instance *instance)
{
    return rf_engine_is_volatile(instance->engine);
}

/* ---- directory.c. Thread: any one. Blocks. Results as of rf_fs, or RF_NO_MEMORY. */

/* Does the name in a partition's directory belong to an instance? */
bool rf_instance_parse_name(const char *name, uint64_t *ret_number);
/* Makes the directories if they are missing, and `about` unless it says the same already, all durably. */
RF_CHECKED struct rf_result rf_instance_prepare(const struct rf_instance *instance);
/* Reads `about`, which borrows the buffer. The caller frees that in any case. Also RF_CORRUPT, RF_WRONG_VERSION. */
RF_CHECKED struct rf_result rf_instance_read_about(struct rf_fs fs, const char *partition_dir,
                                                   uint64_t number, struct rf_buf *buf,
                                                   struct rf_engine_about *ret_about);
RF_CHECKED struct rf_result rf_instance_remove_dir(const struct rf_instance *instance);

/* ---- read.c. Thread: any. Block. They return RF_OK, RF_NO_MEMORY, or the code of the error. */

/* Opens the engine, and checks that its state is not older than that in `meta`, which it then replaces.
 * @param ret_opened there is a handle, also after a failure */
RF_CHECKED struct rf_result rf_instance_open(struct rf_instance      *instance,
                                             struct rf_instance_meta *meta, bool *ret_opened,
                                             struct rf_engine_error *error);

/* Entries in a buffer, one after another: u32 size of the key, u32 size of the value, key, value. */
uint8_t *rf_entries_add(struct rf_buf *entries, struct rf_slice key,
                        size_t value_size); /* the room for the value; NULL without memory */
bool     rf_entries_next(struct rf_slice *entries, struct rf_slice *ret_key,
                         struct rf_slice *ret_value);

struct rf_entry_range {
    struct rf_slice first, last; /* both included */
    uint32_t        max_entries;
    bool            keys_only;
    bool            reverse; /* from `last` down to `first` */
};
/* Puts the first entries of the range into the emptied buffer, and checks their order. After an error it has those that came before.
 * @param ret_more the range may have further ones */
RF_CHECKED struct rf_result rf_instance_scan(const struct rf_instance    *instance,
                                             const struct rf_entry_range *range,
                                             struct rf_buf *entries, bool *ret_more,
                                             struct rf_engine_error *error);
/* Finds and checks the row with this entry key. ret_entry borrows the buffer; its row has version 0 if there is none.
 * @param at_once as for rf_engine_get */
RF_CHECKED struct rf_result rf_instance_get(const struct rf_instance *instance, struct rf_slice key,
                                            bool at_once, struct rf_buf *buf,
                                            struct rf_row_entry    *ret_entry,
                                            struct rf_engine_error *error);
/* Checks that a walk over all rows has found those that were written. */
RF_CHECKED struct rf_result rf_instance_check_rows(const struct rf_row_stats *found,
                                                   const struct rf_row_stats *written,
                                                   struct rf_engine_error    *error);
/* Checks an entry of a row, which ret_entry borrows. */
RF_CHECKED struct rf_result rf_instance_decode(const struct rf_instance *instance,
                                               struct rf_slice key, struct rf_slice value,
                                               struct rf_row_entry    *ret_entry,
                                               struct rf_engine_error *error);

#endif

/* What a replica has lost of a table in one partition, and so cannot answer (D10).
 *
 * Lost for good are the rows of a damaged block, file or log: they hide the keys of a token interval, up to the highest
 * version that was there, until other nodes have given them (core/control/streaming/rebuild.c). A block that the disk does not give
 * just now is "unread": it hides keys only from the look-ups that need it.
 *
 * Thread: owner, or recovery; unless stated otherwise. */
#ifndef RF_STORAGE_LOSS_LOSSES_H
#define RF_STORAGE_LOSS_LOSSES_H

#include "store_api/store_op.h"
#include "store_api/table_traits.h"
#include "storage/file/home.h"
#include "storage/file/manifest.h"
#include "storage/file/sst_reader.h"

#define RF_DAMAGE_BITS 24u /* of a number, below the generation in which it was given */

/* Of something that the disk does not give. */
struct rf_tries {
    uint32_t n;
    uint64_t at_ms; /* the last one */
};

/* Rows of a token interval are lost: those of a block, of a whole file, or of the log. */
struct rf_damage {
    uint64_t id;   /* its number, ascending in the partition */
    uint64_t file; /* 0: rows of the log; their tokens and versions are not known */
    uint64_t first_token, last_token;
    uint32_t first_block, n_blocks; /* as in struct rf_sst_blocks */
    uint64_t max_hlc;               /* no lost row is newer */
    bool
        recorded; /* the manifest has its present state, or it is `closed`: no job has to write it */
    bool whole;   /* other nodes have given the rows. The file may still have the damaged block */
    bool
        closed; /* its file gave EIO at the start. The manifest lacks this damage; job/retry.c tries the file again */
    bool            of_volatile; /* the rows were in a volatile storage engine */
    struct rf_tries tries;       /* to open a closed file */
};

/* A block that the disk did not give. */
struct rf_unread {
    uint64_t             file;
    struct rf_sst_extent block;
    uint64_t
        tried_ms; /* when a look-up needed it last; the next ones do not wait for the disk again */
    struct rf_tries tries; /* of jobs */
};

/* Of a store. */
struct rf_loss_log {
    const struct rf_place *place;
    uint64_t               noted;  /* damages that were noted and not yet recorded, ever */
    uint64_t               closed; /* files that the start could not open, ever */
    uint64_t               blocks; /* damaged blocks, ever */
    uint64_t               ended;  /* losses that were rebuilt, ever */
    uint64_t               over;   /* these, and files that were opened after all */
    uint64_t               known;  /* damages and unread blocks, ever */
    uint64_t               unread; /* times that the disk did not give a block to a look-up */
    bool                   logged; /* an unread block was logged, last at logged_ms */
    uint64_t               logged_ms;
};

/* Of one table in one partition. */
struct rf_losses {
    uint64_t                      table;
    const struct rf_table_traits *traits;
    uint32_t                      partition;
    uint64_t           *last_id; /* highest number given in the partition, for all tables */
    struct rf_loss_log *log;
    struct rf_damage   *damages;
    uint32_t            n_damages, cap_damages;
    struct rf_unread   *unread;
    uint32_t            n_unread;
    uint64_t            unread_ms; /* when one of them was read last */
    bool                all; /* there was no memory to note a damage: no key can be answered until
                                a job has noted that all is lost */
};

void rf_losses_fini(struct rf_losses *losses);
/* Checks every invariant. */
void rf_losses_check(const struct rf_losses *losses);

/* ---- losses.c: damages */
/* Adds a damage; false without memory: then all keys are hidden, until rf_losses_add_all succeeds. */
bool rf_losses_add(struct rf_losses *losses, const struct rf_damage *damage);
/* Any row may be lost: notes that as one damage, so that all rows are copied from the other owners. A table that has none goes on with
 * what can be read. As rf_losses_add. */
bool rf_losses_add_all(struct rf_losses *losses);
/* The table begins after a restore: adds the loss RF_LOSS_RESTORED, unless it is there, or the table belongs to the node. */
void rf_losses_add_restored(struct rf_losses *losses);
/* That loss; NULL: there is none, or it is over. */
const struct rf_damage *rf_losses_restored(const struct rf_losses *losses);
/* The blocks of its file that are lost. Thread: any. */
struct rf_sst_blocks rf_damage_blocks(const struct rf_damage *damage);
/* Does the damage cover the file's block? Thread: any. */
bool rf_damage_covers(const struct rf_damage *damage, const struct rf_sst *sst,
                      const struct rf_sst_extent *block);
/* Does the manifest record the file's block as lost, by one of these damages? Thread: any. */
bool rf_damages_record(const struct rf_damage *damages, uint32_t n, const struct rf_sst *sst,
                       const struct rf_sst_extent *block);
/* Must dead rows of the token range stay for this damage? They may hide rows that can be read again one day. A damage that is recorded
 * as whole lies in an open file, and merges ask that file like any other. Thread: any. */
bool rf_damage_keeps_dead(const struct rf_damage *damage, uint64_t first_token,
                          uint64_t last_token);
/* Is the block on record? Then the record decides what it hides. */
bool rf_losses_has_block(const struct rf_losses *losses, const struct rf_sst *sst,
                         const struct rf_sst_extent *block);
/* A block failed its check, or the disk will not give it any more. False: it was noted before. */
bool rf_losses_note_block(struct rf_losses *losses, const struct rf_sst *sst,
                          const struct rf_sst_extent *block);
/* Recovery cannot open a file of the manifest. Notes it once. @param lasting it is damaged, and that is recorded;
 * else the disk does not give it, and a job tries again now and then. As rf_manifest_commit. Blocks. */
RF_CHECKED struct rf_result rf_losses_note_file(struct rf_losses     *losses,
                                                struct rf_manifest   *manifest,
                                                const struct rf_edit *edit, bool lasting);
/* The edit that records the damage as it is. Thread: any. */
struct rf_edit rf_edit_of_damage(const struct rf_damage *damage, uint64_t table);
/* The damage that an edit of the kind LOSS or WHOLE records. Thread: any. */
struct rf_damage rf_damage_of_edit(const struct rf_edit *edit);
/* The damage is in the manifest now, as it was when the job began. */
void rf_losses_recorded(struct rf_losses *losses, const struct rf_damage *damage);
/* Other nodes have given the rows of the loss, which hides nothing any more. Unknown numbers are ignored. */
void rf_losses_end(struct rf_losses *losses, uint64_t id);
/* In a table that forgets, lost rows matter as long as present ones: ends losses that have only older versions.
 * @param newest for losses whose highest version is not known: that of any row now, at most. */
void rf_losses_age(struct rf_losses *losses, uint64_t newest, uint64_t forgotten);
/* The file is gone: removes its damages that are `whole` and `recorded`. Its other damages stay. */
void rf_losses_forget_file(struct rf_losses *losses, uint64_t file);
/* Gives up the file of a `closed` damage as lost. Clears `closed` and `recorded`, so that a job writes the damage to the manifest. */
void rf_losses_close(struct rf_losses *losses, uint64_t id);
/* The file is open after all: nothing of it is lost. */
void rf_losses_remove(struct rf_losses *losses, uint64_t id);
/* Is there a damage of the file that is not recorded? @param file 0: of any file. */
bool rf_losses_unrecorded(const struct rf_losses *losses, uint64_t file);
/* May a version of the token at or above `hlc` be lost? */
bool rf_losses_hide(const struct rf_losses *losses, uint64_t token, uint64_t hlc);
/* May this version of the token have been in a file or block that is lost for good? */
bool rf_losses_in_file(const struct rf_losses *losses, uint64_t token, uint64_t hlc);
/* The highest version of the token at or above `hlc` that may be lost, as far as that is known; 0: none. */
uint64_t rf_losses_lost_hlc(const struct rf_losses *losses, uint64_t token, uint64_t hlc);
/* Losses that are not over. */
uint32_t rf_losses_n_open(const struct rf_losses *losses);
/* May any row of the table in the partition be missing? */
bool rf_losses_has_all(const struct rf_losses *losses);
/* Are all losses that are not over those of a volatile engine? */
bool rf_losses_are_volatile(const struct rf_losses *losses);
/* May rows of the token range be missing? */
bool rf_losses_in_range(const struct rf_losses *losses, uint64_t first_token, uint64_t last_token);
/* Must dead rows of the token range stay, by rf_damage_keeps_dead? */
bool rf_losses_keep_dead(const struct rf_losses *losses, uint64_t first_token, uint64_t last_token);

/* ---- unread.c: blocks that the disk does not give just now */
/* A look-up did not get the block. @param asked the disk was asked; else the block rests (below). */
void rf_unread_note(struct rf_losses *losses, const struct rf_sst *sst,
                    const struct rf_sst_extent *block, bool asked);
/* Was a block of the file that may hold the token not given a moment ago? Then a look-up does not wait for it
 * again. @param among only blocks with its numbers count; NULL: all */
bool rf_unread_rests(const struct rf_losses *losses, uint64_t file, uint64_t token,
                     const struct rf_sst_extent *among, struct rf_sst_extent *ret_block);
/* The disk gives the block again, or it is lost. */
void rf_unread_remove(struct rf_losses *losses, uint64_t file, const struct rf_sst_extent *block);

#endif

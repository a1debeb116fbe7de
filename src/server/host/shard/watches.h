/* Who is to learn that a key is written. A client that waits for a change of an item has read it, through a coordinator, with
 * `watched`: so each replica that the answer depends on has an entry here before it reads its row. When the key is written, the
 * coordinator's machine gets one notice, and reads again for all clients that wait for the key.
 *
 * The token of an entry is the item hash of a key, the token of a key group, or rf_watch_prefix_token.
 *
 * Lives with the store of the key's partition, on the thread that owns it. A notice may be lost, and may come without need: it
 * says nothing about the row. */
#ifndef RF_SERVER_HOST_SHARD_WATCHES_H
#define RF_SERVER_HOST_SHARD_WATCHES_H

#include "base/slice.h"

/* How long an entry lasts. Coordinators read again sooner while clients wait. */
#define RF_WATCH_US 60000000u
#define RF_WATCHES_MAX 262144u /* of a thread; further ones get no notice */

/* Prefixes that are watched at a time; changes below further ones are only found by reading again. */
#define RF_WATCH_PREFIXES 64u

struct rf_watch_entry;

/* Whoever lists keys with a prefix watches them as if they were one key. */
struct rf_watch_prefix {
    uint64_t table, token;
    uint64_t until_us;
    uint8_t *bytes;
    size_t   size;
};

struct rf_watches {
    struct rf_watch_entry **buckets; /* made with the first entry */
    uint32_t                n;
    struct rf_watch_prefix  prefixes[RF_WATCH_PREFIXES];
    uint32_t                n_prefixes; /* places that were ever used */
};

/* The receiver of a notice, which is a message on the link with this id. */
struct rf_watcher {
    uint64_t link; /* 0: a machine of this node */
    uint64_t id;   /* of the read: names the machine (core/request_id.h) */
};

/* Adds or renews an entry. Without memory the watcher gets no notice. */
void rf_watches_add(struct rf_watches *watches, uint64_t token, struct rf_watcher watcher,
                    uint64_t now_us);
/* The key with this token was written: removes one of its entries. False: there is none left. */
bool rf_watches_take(struct rf_watches *watches, uint64_t token, uint64_t now_us,
                     struct rf_watcher *ret_watcher);

/* The token that stands for all keys of the table with the prefix. */
uint64_t rf_watch_prefix_token(uint64_t table, struct rf_slice prefix);
/* As rf_watches_add, for keys with the prefix. */
void rf_watches_add_prefix(struct rf_watches *watches, uint64_t table, struct rf_slice prefix,
                           struct rf_watcher watcher, uint64_t now_us);
/* A row is about to be stored: which prefixes does its key not have? Bit i: prefixes[i]. One that is noted before the row is there
 * has no bit, and counts as one that it has. */
uint64_t rf_watches_others(const struct rf_watches *watches, uint64_t table, struct rf_slice key,
                           uint64_t now_us);
/* The row is stored: takes the next one of its prefixes from those that are left, and returns its token. False: there is none.
 * @param others what rf_watches_others has said; then changed by this function */
bool rf_watches_next_prefix(const struct rf_watches *watches, uint64_t *others,
                            uint64_t *ret_token);
void rf_watches_fini(struct rf_watches *watches);

#endif

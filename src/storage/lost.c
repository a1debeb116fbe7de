/* What the core asks of a partition's losses, to rebuild them from other nodes: RF_STORE_LIST_LOSSES and RF_STORE_END_LOSS. */
#include "storage/db_private.h"

/* No version that was acknowledged is so far ahead of this node's clock. */
#define AHEAD_MS 300000u

/* No other node has the records of idempotency keys: their loss ends with time. */
static void age_losses(const struct rf_store *store, struct rf_part *part)
{
    uint64_t now_ms = store->place.wall_ms;
    uint64_t life_ms = part->table->policy.max_ttl_ms;
    uint64_t forgotten = now_ms > life_ms ? rf_hlc_make(now_ms - life_ms, 0) : 0;
    if (now_ms != 0 && life_ms != 0) {
        rf_losses_age(&part->losses, rf_hlc_make(now_ms + AHEAD_MS, 0), forgotten);
    }
}

static void put_losses(const struct rf_losses *losses, struct rf_buf *found)
{
    for (uint32_t i = 0; i < losses->n_damages; i++) {
        const struct rf_damage *one = &losses->damages[i];
        struct rf_loss          loss = {.table = losses->table,
                                        .id = one->id,
                                        .span = {one->first_token, one->last_token},
                                        .max_hlc = one->max_hlc,
                                        .of_volatile = one->of_volatile};
        if (!one->whole && !one->closed) { /* a closed file may open again */
            rf_loss_encode(found, &loss);
        }
    }
}

struct rf_result rf_store_list_losses(struct rf_store *store, const struct rf_store_op *op,
                                      struct rf_store_done *done)
{
    struct rf_buf found = {0};
    rf_assert(rf_shard_of(store->place.home, op->partition) == store->place.shard);
    for (uint32_t t = 0; t < store->tables.n; t++) {
        struct rf_part *part = &store->tables.list[t]->parts[op->partition];
        if (part->losses.n_damages == 0 || part->table->policy.dropped) {
            continue;
        }
        if (part->table->traits->forgets) {
            age_losses(store, part);
        } else if (part->table->traits->replicated) {
            rf_volatile_loss_update(store, part);
            put_losses(&part->losses, &found);
        }
    }
    bool            whole = !found.failed; /* else losses are missing */
    struct rf_blob *blob = found.size == 0 || !whole ? NULL : rf_blob_copy(rf_buf_slice(&found));
    if (blob != NULL) {
        done->status = RF_STORE_FOUND;
        done->as.list_losses.blob = blob;
        done->as.list_losses.losses = rf_slice(blob->data, blob->size);
    } else if (found.size == 0 && whole) {
        done->status = RF_STORE_ABSENT;
    }
    rf_buf_fini(&found);
    return rf_result(RF_OK);
}

/* Is something lost in the partition that other nodes have? */
static bool has_losses(const struct rf_store *store, uint32_t partition)
{
    bool found = false;
    for (uint32_t t = 0; t < store->tables.n; t++) {
        const struct rf_store_table *table = store->tables.list[t];
        const struct rf_losses      *losses = &table->parts[partition].losses;
        for (uint32_t i = 0; i < losses->n_damages; i++) {
            found = found || (table->traits->replicated && !table->policy.dropped &&
                              !table->traits->forgets && !losses->damages[i].whole);
        }
    }
    return found;
}

void rf_store_gather_again(struct rf_store *store)
{
    for (struct rf_part *part = NULL; (part = rf_tables_next(&store->tables, part)) != NULL;) {
        const struct rf_damage *open = rf_losses_restored(&part->losses);
        part->partition->restored = true;
        if (open != NULL) { /* its rebuild may be under way, and must not end the new one */
            rf_losses_end(&part->losses, open->id);
        }
        if (!part->table->policy.dropped) {
            rf_losses_add_restored(&part->losses);
        }
    }
}

struct rf_result rf_store_end_loss(struct rf_store *store, const struct rf_store_op *op,
                                   struct rf_store_done *done)
{
    const struct rf_store_table *table = rf_tables_find(&store->tables, op->table);
    rf_assert(op->as.end_loss.id != 0);
    if (table != NULL) {
        rf_losses_end(&table->parts[op->partition].losses, op->as.end_loss.id);
    }
    /* The partition is whole: tables that come later are new. */
    if (!has_losses(store, op->partition)) {
        store->tables.partitions[op->partition].lost = false;
        store->tables.partitions[op->partition].restored = false;
    }
    done->status = RF_STORE_STORED;
    return rf_result(RF_OK);
}

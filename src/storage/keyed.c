/* A replica's part in writes with an idempotency key (D17): it promises to follow a
 * coordinator's ballot, and keeps a record of what it accepted beside the row. Both belong to one key, whose
 * operations run in order (cold.c).
 *
 * Promises are kept in memory, and bind later runs as well: a row of RF_TABLE_META holds for each partition a
 * version above which no ballot was promised. This ceiling is written ahead, so that promises need not wait for a sync. */
#include "format/completion.h"
#include "storage/db_private.h"

#define AHEAD (UINT64_C(500) << RF_HLC_COUNTER_BITS) /* half a second of ballots with one row */
#define SHARE_US 200000u   /* ceilings of this age are renewed with the next sync */
#define RENEW_US 300000u   /* and at this age with a sync of their own */
#define IN_USE_US 2000000u /* for so long after the last promise */
#define CEILING_KEY "promises"
/* No ballot that a replica promises to follow is so far ahead of its clock (core/shard/replica.c: 4 x 60 s + 1 s at
 * the most), also when that has been set back a little. */
#define DOUBT_MS 300000u

/* ---- Promises ------------------------------------------------------------------------------ */

void rf_promises_recover(struct rf_db *db)
{
    for (uint32_t p = 0; p < db->home.identity.n_partitions; p++) {
        struct rf_tables            *tables = &rf_store_of_partition(db, p)->tables;
        const struct rf_store_table *table = rf_tables_find(tables, RF_TABLE_META);
        struct rf_search             search;
        rf_search_init(&search, &tables->room, p, rf_slice_str(CEILING_KEY), NULL);
        enum rf_find            found = rf_tables_search(tables, table, &search, false, NULL);
        uint64_t                floor = search.best.version.hlc;
        const struct rf_losses *records =
            &rf_tables_find(tables, RF_TABLE_IDEMPOTENCY)->parts[p].losses;
        bool lost = found == RF_FIND_CANNOT_SAY ||
                    rf_losses_hide(&table->parts[p].losses, p, floor) || rf_losses_has_all(records);
        db->promised[p] = (struct rf_promised){
            .floor = floor, .highest = floor, .ceiling.hlc = floor, .doubt = lost ? UINT64_MAX : 0};
    }
    for (uint32_t s = 0; s < db->home.config.n_shards; s++) {
        rf_volatile_loss_recover(rf_db_store(db, s));
    }
}

static struct rf_promised *promised_of(const struct rf_store *store, uint64_t token)
{
    return &store->promised[rf_partition_of(store->place.home, token)];
}

/* After damage it is not known which ballots were promised up to the returned time. Later ones were not. The first question fixes it. */
static uint64_t doubtful_until(struct rf_promised *self, uint64_t now_ms)
{
    if (self->doubt == UINT64_MAX) {
        self->doubt = rf_hlc_make(now_ms + DOUBT_MS, 0);
    }
    return self->doubt;
}

static bool is_doubtful(const struct rf_store *store, const struct rf_idem *idem, uint64_t token)
{
    uint64_t hlc =
        rf_ballot_is_raised(idem->ballot) ? rf_hlc_make(idem->now_ms, 0) : idem->ballot.hlc;
    return hlc <= doubtful_until(promised_of(store, token), idem->now_ms);
}

static bool raise_ceiling(struct rf_store *store, uint32_t partition, uint64_t hlc)
{
    struct rf_promised *self = &store->promised[partition];
    struct rf_store_op  put = {
        .kind = RF_STORE_APPLY,
        .table = RF_TABLE_META,
        .token = partition,
        .as.apply.row = {.version = {hlc, 1}, .key = rf_slice_str(CEILING_KEY)}};
    struct rf_store_table *table = rf_tables_find(&store->tables, RF_TABLE_META);
    uint64_t               seq = 0;
    rf_assert(hlc > self->ceiling.hlc);
    if (rf_store_put(store, table, &put, &seq) != RF_STORE_STORED) {
        return false;
    }
    self->previous = self->ceiling;
    self->ceiling = (struct rf_ballot_ceiling){hlc, seq};
    return true;
}

/* Makes the promise valid for later runs, too, as soon as the log is durable up to *seq.
 * @param ahead so much more is promised, so that not every promise writes a row */
static bool announce(struct rf_store *store, uint32_t partition, uint64_t hlc, uint64_t ahead,
                     uint64_t *seq)
{
    struct rf_promised *self = &store->promised[partition];
    rf_assert(hlc != 0 && self->floor <= self->ceiling.hlc);
    if (hlc > self->ceiling.hlc &&
        (hlc + ahead < hlc || !raise_ceiling(store, partition, hlc + ahead))) {
        return false;
    }
    uint64_t needed = hlc <= self->previous.hlc ? self->previous.seq : self->ceiling.seq;
    self->highest = hlc > self->highest ? hlc : self->highest;
    *seq = needed > *seq ? needed : *seq;
    return true;
}

uint64_t rf_promises_due_us(const struct rf_store *store)
{
    return store->renewal.ballot_ms == 0 ? UINT64_MAX : store->renewal.renewed_us + RENEW_US;
}

void rf_promises_renew(struct rf_store *store)
{
    const struct rf_home *home = store->place.home;
    struct rf_renewal    *self = &store->renewal;
    uint64_t              now_us = store->log.now_us;
    if (self->ballot_us == 0) {
        self->ballot_us = now_us;
    } else if (now_us - self->ballot_us > IN_USE_US) {
        self->ballot_ms = 0;
    }
    if (self->ballot_ms == 0 ||
        now_us < self->renewed_us + (store->log.sync_open ? SHARE_US : RENEW_US)) {
        return;
    }
    self->renewed_us = now_us;
    /* Not by the wall clock: if that jumped ahead, the next run would refuse all ballots. */
    uint64_t hlc = rf_hlc_make(self->ballot_ms + (now_us - self->ballot_us) / 1000, 0) + AHEAD;
    for (uint32_t p = store->place.shard; p < home->identity.n_partitions;
         p += home->config.n_shards) {
        const struct rf_promised *promised = &store->promised[p];
        /* After damage, a lower ceiling would tell the next run that nothing above it was promised. */
        if (hlc > promised->ceiling.hlc && hlc > promised->doubt) {
            (void)raise_ceiling(store, p, hlc); /* else the next promise tries */
        }
    }
}

struct rf_result rf_store_fence_ballots(struct rf_store *store, struct rf_store_table *table,
                                        const struct rf_store_op *op, struct rf_store_done *done)
{
    const struct rf_fence_op *fence = &op->as.fence;
    struct rf_promised       *self = &store->promised[op->partition];
    uint64_t                  now_ms = store->place.wall_ms;
    uint64_t                  seq = 0;
    if (doubtful_until(self, now_ms) > rf_hlc_make(now_ms, 0) && !fence->ignore_doubt) {
        done->status = RF_STORE_CANNOT_SAY;
        return rf_result(RF_OK);
    }
    struct rf_part *part = &table->parts[op->partition];
    rf_volatile_loss_update(store, part);
    if (!rf_volatile_loss_raise(store, part, fence->lost_hlc, &seq)) {
        return rf_result(RF_OK); /* FAILED */
    }
    done->as.fence.lost_hlc = rf_volatile_loss_hlc(store, part);
    /* Exactly so much: two owners that follow each other's promises would else go on raising them. */
    if (fence->floor_hlc > self->floor &&
        announce(store, op->partition, fence->floor_hlc, 0, &seq)) {
        self->floor = fence->floor_hlc;
    }
    done->status = fence->floor_hlc <= self->floor ? RF_STORE_STORED : RF_STORE_FAILED;
    /* Not the ceiling: each copy would put ballots further ahead, until writes have to wait for the clock. */
    done->as.fence.highest_hlc = self->highest > self->doubt ? self->highest : self->doubt;
    return seq == 0 ? rf_result(RF_OK) : rf_log_queue_wait(&store->log, RF_SYNC_GROUP, seq, done);
}

/* ---- What is known ------------------------------------------------------------------------- */

/* Is there a record that may not be forgotten yet? */
static bool is_known(const struct rf_idem *idem, const struct rf_lookup *record)
{
    return record->found == RF_FIND_FOUND && rf_row_live(&record->search.best, idem->now_ms);
}

/* The highest ballot that this replica follows or has accepted. That of a record which may be forgotten
 * counts as well: a lower one could not take its place. */
static struct rf_version followed(const struct rf_store *store, const struct rf_store_op *op,
                                  const struct rf_lookup *record)
{
    struct rf_version highest = {promised_of(store, op->token)->floor, UINT64_MAX};
    struct rf_version others[2] = {rf_promise_bound(&store->promises, op->as.paxos.idem.hash),
                                   record->search.best.version};
    for (uint32_t i = 0; i < 2; i++) {
        highest = rf_ballot_compare(others[i], highest) > 0 ? others[i] : highest;
    }
    return highest;
}

/* A version that is not below the stamp of the write, or that damage may hide; hlc 0: there is none. */
static struct rf_version newer_than_stamp(struct rf_store *store, const struct rf_store_op *op,
                                          const struct rf_lookup *row)
{
    uint64_t                     stamp = op->as.paxos.row.version.hlc;
    const struct rf_store_table *table = rf_tables_find(&store->tables, op->table);
    rf_assert(table != NULL);
    uint64_t lost = stamp == 0 ? 0 : rf_tables_lost_hlc(&store->tables, table, &row->search, stamp);
    if (lost != 0) {
        return (struct rf_version){.hlc = lost, .writer = UINT64_MAX};
    }
    bool newer = stamp != 0 && row->search.best.version.hlc >= stamp;
    return newer ? row->search.best.version : (struct rf_version){0, 0};
}

static struct rf_result answer_newer(struct rf_store *store, struct rf_version version,
                                     struct rf_store_done *done)
{
    store->newer++;
    done->status = RF_STORE_NEWER;
    done->as.prepare.newer = version;
    return rf_result(RF_OK);
}

static struct rf_result promise(struct rf_store *store, const struct rf_store_op *op,
                                enum rf_store_status status, uint64_t seq,
                                struct rf_store_done *done)
{
    uint32_t partition = rf_partition_of(store->place.home, op->token);
    if (!announce(store, partition, op->as.paxos.idem.ballot.hlc, AHEAD, &seq)) {
        rf_store_done_fail(done);
        return rf_result(RF_OK);
    }
    rf_promise_give(&store->promises, &op->as.paxos.idem);
    done->status = status;
    enum rf_sync_mode sync = rf_tables_find(&store->tables, op->table)->policy.sync;
    if (sync == RF_SYNC_GROUP) {
        store->renewal.ballot_ms = op->as.paxos.idem.now_ms;
        store->renewal.ballot_us = 0;
    }
    return rf_log_queue_wait(&store->log, sync, seq, done);
}

/* The highest version of the key that a volatile engine may have lost; 0: none, or the key has a value or a later row. */
static uint64_t lost_with_engine(const struct rf_store *store, const struct rf_store_op *op,
                                 const struct rf_lookup *row)
{
    const struct rf_store_table *table = rf_tables_find(&store->tables, op->table);
    const struct rf_row         *found = &row->search.best;
    uint64_t                     lost =
        rf_policy_may_have_siblings(&table->policy)
            ? 0
            : rf_volatile_loss_hlc(store, rf_table_part(&store->tables, table, op->token));
    /* An older dead row proves nothing, because it was in a file. */
    return rf_row_exists(found) && (!rf_row_is_valueless(found) || found->version.hlc > lost)
               ? 0
               : lost;
}

/* Would the coordinator store the record's row again, although that may have been deleted, and lost with its tombstone? The
 * coordinator of a conditional write learns of the loss and decides. */
static bool retries_lost_write(const struct rf_idem *idem, const struct rf_lookup *record,
                               uint64_t lost_hlc)
{
    struct rf_idem_record known;
    return lost_hlc != 0 && !idem->whole && is_known(idem, record) &&
           rf_ok(rf_idem_record_open(&record->search.best, &known)) &&
           rf_idem_record_began_hlc(&known) <= lost_hlc;
}

struct rf_result rf_store_prepare(struct rf_store *store, const struct rf_store_op *op,
                                  const struct rf_lookup *row, const struct rf_lookup *record,
                                  struct rf_store_done *done)
{
    rf_assert(record != NULL && rf_idem_is_set(&op->as.paxos.idem));
    const struct rf_version higher = followed(store, op, record);
    const uint64_t          lost_hlc = lost_with_engine(store, op, row);
    if (row->found == RF_FIND_CANNOT_SAY || record->found == RF_FIND_CANNOT_SAY ||
        store->recalled.cannot_say || is_doubtful(store, &op->as.paxos.idem, op->token) ||
        retries_lost_write(&op->as.paxos.idem, record, lost_hlc)) {
        store->cannot_say++;
        done->status = RF_STORE_CANNOT_SAY;
        return rf_result(RF_OK);
    }
    if (rf_ballot_compare(higher, op->as.paxos.idem.ballot) >
        0) { /* the coordinator's next ballot must be above both */
        struct rf_version newer = newer_than_stamp(store, op, row);
        return answer_newer(store, rf_ballot_compare(newer, higher) > 0 ? newer : higher, done);
    }
    struct rf_row known = record->search.best;
    bool          seen = is_known(&op->as.paxos.idem, record);
    if (seen && op->as.paxos.idem.whole) {
        rf_idem_record_trim(&known, op->as.paxos.row.version);
    }
    if (!seen || op->as.paxos.idem.whole) {
        struct rf_version newer = newer_than_stamp(store, op, row);
        if (newer.hlc != 0) {
            return answer_newer(store, newer, done);
        }
    }
    struct rf_buf *recalled = &store->recalled.records;
    if (!seen && recalled->size == 0 && !recalled->failed &&
        (lost_hlc == 0 || !op->as.paxos.idem.whole)) {
        return promise(store, op, RF_STORE_PROMISED, 0, done);
    }
    if (seen && op->as.paxos.idem.whole) {
        rf_row_encode(recalled, &known);
    }
    return rf_ok(op->as.paxos.idem.whole
                     ? rf_completions_wrap(recalled, &op->as.paxos.idem, rf_hlc_ms(lost_hlc),
                                           &done->as.prepare.record)
                     : rf_row_copy(&known, &done->as.prepare.record))
               ? promise(store, op, RF_STORE_SEEN, record->search.seq, done)
               : rf_result(RF_OK); /* FAILED */
}

struct rf_result rf_store_recall(const struct rf_store_op *op, const struct rf_lookup *record,
                                 struct rf_store_done *done)
{
    rf_assert(record != NULL && rf_idem_is_set(&op->as.paxos.idem));
    rf_assert(record->search.token == op->token);
    done->status = record->found == RF_FIND_CANNOT_SAY    ? RF_STORE_CANNOT_SAY
                   : is_known(&op->as.paxos.idem, record) ? RF_STORE_SEEN
                                                          : RF_STORE_ABSENT;
    return rf_result(RF_OK);
}

/* Stores the record of a write, unless one with this ballot or a higher one is known. As rf_store_put. */
static enum rf_store_status put_record(struct rf_store *store, const struct rf_idem *idem,
                                       const struct rf_row *row, enum rf_apply_mode mode,
                                       const struct rf_search *known, uint64_t *ret_seq)
{
    uint8_t            value[RF_IDEM_RECORD];
    struct rf_store_op put = {.kind = RF_STORE_APPLY,
                              .table = RF_TABLE_IDEMPOTENCY,
                              .token = known->token,
                              .as.apply.mode = mode};
    rf_assert(rf_idem_is_set(idem));
    if (rf_row_exists(&known->best) && rf_ballot_compare(known->best.version, idem->ballot) >= 0) {
        *ret_seq = known->seq > *ret_seq ? known->seq : *ret_seq;
        return RF_STORE_STORED;
    }
    struct rf_buf space = {0};
    if (!idem->whole) {
        rf_idem_record_make(idem, put.token, row, value, &put.as.apply.row);
    } else if (!rf_ok(rf_idem_record_make_whole(idem, put.token, row, &space, &put.as.apply.row))) {
        rf_buf_fini(&space);
        return RF_STORE_FAILED;
    }
    enum rf_store_status stored =
        rf_store_put(store, rf_tables_find(&store->tables, RF_TABLE_IDEMPOTENCY), &put, ret_seq);
    rf_buf_fini(&space);
    return stored;
}

/* Does the record hold the version of the APPLY? That is decided, so that the ballot does not matter. */
static bool is_noted(const struct rf_apply_op *apply, const struct rf_lookup *record)
{
    struct rf_idem_record known;
    return is_known(&apply->idem, record) &&
           rf_ok(rf_idem_record_open(&record->search.best, &known)) &&
           rf_ballot_compare(known.version, apply->row.version) == 0;
}

enum rf_store_status rf_store_put_record(struct rf_store *store, const struct rf_store_op *op,
                                         const struct rf_lookup *record, uint64_t *ret_seq)
{
    const struct rf_apply_op *apply = &op->as.apply;
    const struct rf_search   *known = &record->search;
    rf_assert(op->kind == RF_STORE_APPLY && known->token == op->token);
    if (is_noted(apply, record)) {
        *ret_seq = known->seq > *ret_seq ? known->seq : *ret_seq;
        return RF_STORE_STORED;
    }
    return put_record(store, &apply->idem, &apply->row, apply->mode, known, ret_seq);
}

struct rf_result rf_store_accept(struct rf_store *store, const struct rf_store_op *op,
                                 const struct rf_lookup *record, struct rf_store_done *done)
{
    const struct rf_paxos_op *paxos = &op->as.paxos;
    struct rf_version         promised = rf_promise_of(&store->promises, paxos->idem.hash);
    uint64_t                  seq = 0;
    rf_assert(record != NULL && rf_idem_is_set(&paxos->idem));
    if (rf_ballot_compare(promised, paxos->idem.ballot) != 0) {
        done->status = RF_STORE_OVERTAKEN;
        return rf_result(RF_OK);
    }
    struct rf_row          row = paxos->row;
    struct rf_row_proposal proposal = {0};
    if (paxos->idem.whole && rf_row_proposal_decode(row.value, &proposal)) {
        row.flags = proposal.flags;
    }
    /* The completions come first in the log, so a replica that has the record has them, too. */
    done->status = paxos->idem.whole && rf_store_is_full(store, op, &row, RF_APPLY_MERGE)
                       ? RF_STORE_FULL
                       : rf_store_put_completions(store, op->token, proposal.decided, &seq);
    if (done->status == RF_STORE_STORED) {
        done->status =
            put_record(store, &paxos->idem, &paxos->row, RF_APPLY_MERGE, &record->search, &seq);
    }
    return done->status == RF_STORE_STORED
               ? rf_log_queue_wait(
                     &store->log, rf_tables_find(&store->tables, op->table)->policy.sync, seq, done)
               : rf_result(RF_OK);
}

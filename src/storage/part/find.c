#include "storage/part/find.h"

#include "base/assert.h"
#include "base/mem.h"
#include "format/set.h"

#define ENTRY_KEPT (256u * 1024) /* bytes of a room for entries that the next look-up uses again */

/* ---- Room --------------------------------------------------------------------------------- */

void rf_find_room_fini(struct rf_find_room *room)
{
    rf_sst_block_fini(&room->blocks[0]);
    rf_sst_block_fini(&room->blocks[1]);
    rf_mem_free(room->faults);
    rf_blob_drop(room->joined);
    rf_buf_fini(&room->entry);
    *room = (struct rf_find_room){0};
}

static bool add_fault(struct rf_find_room *room, const struct rf_fault *fault)
{
    if (room->n_faults == room->cap_faults) {
        uint32_t         cap = room->cap_faults == 0 ? 8 : room->cap_faults * 2;
        struct rf_fault *grown = rf_mem_realloc(room->faults, sizeof(*grown) * cap);
        if (grown == NULL) {
            return false;
        }
        room->faults = grown;
        room->cap_faults = cap;
    }
    room->faults[room->n_faults++] = *fault;
    return true;
}

bool rf_find_room_take(struct rf_find_room *room, const struct rf_find_room *from)
{
    bool taken = true;
    for (uint32_t i = 0; i < from->n_faults; i++) {
        taken = taken && add_fault(room, &from->faults[i]);
    }
    return taken;
}

/* ---- Searching ---------------------------------------------------------------------------- */

void rf_search_init(struct rf_search *search, struct rf_find_room *room, uint64_t token,
                    struct rf_slice key, const struct rf_row *floor)
{
    rf_assert(key.size >= 1 && key.size <= RF_ROW_KEY_MAX);
    room->n_faults = 0;
    if (room->joined != NULL) {
        rf_blob_drop(room->joined);
        room->joined = NULL;
    }
    *search = (struct rf_search){.room = room,
                                 .token = token,
                                 .key = key,
                                 .key_hash = rf_sst_key_hash(token, key),
                                 .floor_hlc = floor == NULL ? 0 : floor->version.hlc,
                                 .joins = floor != NULL && (floor->flags & RF_ROW_SET) != 0};
}

/* Notes that the look-up may have missed versions of the key up to `hlc`. */
static void hide(struct rf_search *search, uint64_t hlc)
{
    search->unreadable = true;
    search->unreadable_hlc = hlc > search->unreadable_hlc ? hlc : search->unreadable_hlc;
}

/* Joins a row with the best one so far. True: the row itself takes its place. */
static bool join_best(struct rf_search *search, const struct rf_row *row)
{
    struct rf_row sum;
    rf_assert(rf_slice_eq(row->key, search->key));
    struct rf_result joined = rf_row_join(&search->best, row, &sum);
    if (!rf_ok(joined)) {
        hide(search, UINT64_MAX);
        return false;
    }
    bool is_row = sum.key.data == row->key.data;
    if (is_row || sum.key.data == search->best.key.data) {
        rf_blob_drop(sum.blob);
        return is_row;
    }
    rf_blob_drop(search->room->joined);
    search->room->joined = sum.blob;
    search->best = sum;
    return false;
}

/* Compares a found row with the best one so far. True: it replaces the best one. A row without siblings makes all older
 * rows irrelevant, so it raises floor_hlc; a row with siblings does not. */
static bool is_best(struct rf_search *search, const struct rf_row *row)
{
    const struct rf_row *best = &search->best;
    rf_assert(rf_row_exists(row));
    if ((row->flags & RF_ROW_SET) == 0 && row->version.hlc > search->floor_hlc) {
        search->floor_hlc = row->version.hlc;
    }
    if (!rf_row_exists(best)) {
        return true;
    }
    return ((row->flags | best->flags) & RF_ROW_SET) != 0 ? join_best(search, row)
                                                          : rf_row_replaces(row, best);
}

/* Are all rows of the memtable too old to matter? That is usual for a write. A trace still shows where the key's row was. */
static bool is_too_old(const struct rf_search *search, const struct rf_memtable *memtable)
{
    return rf_memtable_max_hlc(memtable) < search->floor_hlc && !search->joins && !search->traced;
}

static void search_memtable(struct rf_search *search, const struct rf_memtable *memtable,
                            enum rf_trace_from from)
{
    struct rf_row row;
    uint64_t      seq = 0;
    if (memtable == NULL || is_too_old(search, memtable)) {
        return;
    }
    search->memtables++;
    if (!rf_memtable_get(memtable, search->token, search->key, &row, &seq)) {
        return;
    }
    if (is_best(search, &row)) {
        search->best = row;
        search->from = (uint8_t)from;
        search->seq = seq;
    } else if ((search->best.flags & RF_ROW_SET) != 0) {
        search->seq = seq > search->seq ? seq : search->seq;
    }
}

static void note_fault(struct rf_search *search, struct rf_data_file *file,
                       const struct rf_sst_extent *block, enum rf_fault_kind kind)
{
    struct rf_fault fault = {file, *block, kind};
    if (add_fault(search->room, &fault)) {
        search->n_faults++;
    } else {
        hide(search, rf_sst_info(file->sst)->max_hlc);
    }
}

static void note_failure(struct rf_search *search, struct rf_data_file *file, struct rf_result why)
{
    if (why.rc == RF_CORRUPT || why.rc == RF_IO_ERROR) {
        note_fault(search, file, &search->room->blocks[1].at,
                   why.rc == RF_CORRUPT ? RF_FAULT_DAMAGED : RF_FAULT_UNREAD);
        return;
    }
    hide(search, rf_sst_info(file->sst)->max_hlc);
}

static bool has_fault(const struct rf_search *search, const struct rf_data_file *file)
{
    bool found = false;
    for (uint32_t i = 0; i < search->room->n_faults; i++) {
        found = found || search->room->faults[i].file == file;
    }
    return found;
}

/* The best row so far borrows blocks[0]; a new best swaps the two. */
static void take_best(struct rf_search *search, const struct rf_data_file *file,
                      const struct rf_row *row)
{
    struct rf_sst_block *blocks = search->room->blocks;
    rf_assert(rf_row_exists(row));
    struct rf_sst_block spare = blocks[0];
    blocks[0] = blocks[1];
    blocks[1] = spare;
    search->best = *row;
    search->seq = 0;
    search->from = RF_TRACE_FILE;
    search->from_file = file->number;
}

bool rf_search_file(struct rf_search *search, struct rf_data_file *file,
                    const struct rf_sst_lead *lead)
{
    struct rf_sst_block *block = &search->room->blocks[1];
    struct rf_row        row;
    if (rf_sst_max_hlc(file->sst) < search->floor_hlc) {
        search->skipped++;
        return true;
    }
    if (search->room->n_faults != 0 && has_fault(search, file)) {
        return true;
    }
    enum rf_sst_probe probe =
        lead != NULL && lead->probe != RF_SST_UNKNOWN
            ? lead->probe
            : rf_sst_probe(file->sst, block, search->token, search->key, search->key_hash);
    if (probe == RF_SST_UNKNOWN) {
        return false;
    }
    if (probe == RF_SST_ABSENT) {
        search->negatives++;
        search->out_of_range += search->traced && !rf_sst_covers(file->sst, search->token);
        return true;
    }
    struct rf_result got =
        lead != NULL && lead->has_block
            ? rf_sst_get_from(file->sst, block, &lead->block, search->token, search->key, &row)
            : rf_sst_get(file->sst, block, search->token, search->key, &row);
    if (got.rc == RF_PENDING) {
        return false;
    }
    search->asked++;
    if (got.rc == RF_NOT_FOUND) {
        return true;
    }
    if (!rf_ok(got)) {
        note_failure(search, file, got);
    } else if (is_best(search, &row)) {
        take_best(search, file, &row);
    }
    return true;
}

/* Asks the files until one must be read from the disk; false: that is number *ret_file. */
static bool search_files(struct rf_search *search, const struct rf_part *part, uint32_t *ret_file)
{
    for (uint32_t i = 0; (i = rf_search_next_file(search, part, i)) < part->n_files; i++) {
        if (part->bounds[i].max_hlc < search->floor_hlc) {
            search->skipped++;
        } else if (!rf_search_file(search, part->files[i], NULL)) {
            *ret_file = i;
            return false;
        }
    }
    return true;
}

bool rf_search_needs_instance(const struct rf_search *search, const struct rf_instance *instance,
                              uint64_t bound)
{
    return bound != 0 && bound >= search->floor_hlc && rf_instance_fits(instance, search->key);
}

void rf_search_miss_instance(struct rf_search *search, uint64_t bound)
{
    search->engine_closed = true;
    hide(search, bound);
}

bool rf_search_instance(struct rf_search *search, const struct rf_instance *instance,
                        uint64_t bound, bool at_once, struct rf_engine_error *error)
{
    uint8_t             key[RF_ENTRY_KEY_MAX];
    struct rf_row_entry entry;
    if (search->room->entry.cap > ENTRY_KEPT) {
        rf_buf_fini(&search->room->entry);
    }
    struct rf_result got = rf_instance_get(instance, rf_entry_key(search->token, search->key, key),
                                           at_once, &search->room->entry, &entry, error);
    if (got.rc == RF_PENDING) {
        return false;
    }
    if (!rf_ok(got)) {
        rf_search_miss_instance(search, bound);
    } else if (rf_row_exists(&entry.row) && is_best(search, &entry.row)) {
        search->best = entry.row;
        search->seq = 0;
        search->from = RF_TRACE_ENGINE;
    }
    return true;
}

/* Asks the part's instance if it matters. False: another thread must do that. */
static bool search_instance(const struct rf_tables *tables, struct rf_search *search,
                            const struct rf_part *part, bool cached_only)
{
    struct rf_instance    *instance = part->instance;
    uint64_t               bound = instance->meta.state.bound;
    struct rf_engine_error error;
    if (!rf_search_needs_instance(search, instance, bound)) {
        return true;
    }
    bool open = instance->status == RF_INSTANCE_OPEN;
    if (!rf_part_engine_answers(part) || (!open && !cached_only)) {
        rf_search_miss_instance(search, bound);
        return true;
    }
    if (!open ||
        (cached_only && (rf_engine_ops(instance->engine)->capabilities & RF_GETS_AT_ONCE) == 0)) {
        return false;
    }
    error.rc = RF_OK;
    bool asked = rf_search_instance(search, instance, bound, cached_only, &error);
    if (error.rc != RF_OK) {
        rf_instance_note(instance, &error, tables->place->mono_ms);
    }
    return asked;
}

/* Files whose block failed with an I/O error a moment ago count as faults, and are not read again. */
static void leave_out_resting(struct rf_search *search, const struct rf_part *part)
{
    for (uint32_t i = 0; i < part->n_files; i++) {
        struct rf_data_file *file = part->files[i];
        struct rf_sst_extent block;
        if (!rf_unread_rests(&part->losses, file->number, search->token, NULL, &block)) {
            continue;
        }
        struct rf_sst_lead lead = rf_sst_lead(file->sst, &search->room->blocks[1], search->token,
                                              search->key, search->key_hash);
        /* A block that was given up hides nothing once it is rebuilt, and the key may lie in another one. */
        if (lead.probe != RF_SST_ABSENT &&
            rf_unread_rests(&part->losses, file->number, search->token, &lead.block, &block) &&
            !rf_sst_given_up(file->sst, &block)) {
            note_fault(search, file, &block, RF_FAULT_RESTS);
        }
    }
}

void rf_tables_offer_blocks(struct rf_tables *tables)
{
    for (uint32_t i = 0; i < 2; i++) {
        rf_sst_block_offer(&tables->room.blocks[i], tables->block_cache);
        rf_sst_block_offer(&tables->record_room.blocks[i], tables->block_cache);
    }
}

enum rf_find rf_tables_search(struct rf_tables *tables, const struct rf_store_table *table,
                              struct rf_search *search, bool cached_only, uint32_t *ret_file)
{
    struct rf_part *part = rf_table_part(tables, table, search->token);
    rf_slow_assert(rf_shard_of(tables->place->home, part->partition->number) ==
                   tables->place->shard);
    /* An offer may overwrite the cached block that the operation's row borrows, so none is made between its two look-ups. */
    if (search->room == &tables->room) {
        rf_tables_offer_blocks(tables);
    }
    for (uint32_t i = 0; i < 2; i++) {
        search->room->blocks[i].cached_only = cached_only;
        search->room->blocks[i].cache = tables->block_cache;
    }
    if (part->active != NULL && is_too_old(search, part->active)) {
        rf_memtable_expect(part->active, search->token); /* only a write has a floor by now */
    }
    for (uint32_t i = 0; (i = rf_part_next_covering(part, i, search->token)) < part->n_files; i++) {
        if (part->bounds[i].max_hlc >= search->floor_hlc) {
            rf_sst_prefetch(part->files[i]->sst, tables->block_cache, search->token,
                            search->key_hash);
        }
    }
    if (search->traced) {
        rf_trace_begin(search);
    }
    if (part->losses.n_unread != 0 && !table->traits->own) {
        leave_out_resting(search, part);
    }
    search_memtable(search, part->active, RF_TRACE_MEMTABLE);
    search_memtable(search, part->frozen, RF_TRACE_FROZEN);
    bool all_asked = search_files(search, part, ret_file);
    if (all_asked && part->instance != NULL &&
        !search_instance(tables, search, part, cached_only)) {
        all_asked = false;
        *ret_file = part->n_files;
    }
    if (search->traced) {
        rf_trace_end(search);
    }
    return all_asked ? rf_tables_judge(tables, table, search) : RF_FIND_COLD;
}

void rf_tables_search_memtable(const struct rf_tables *tables, const struct rf_store_table *table,
                               struct rf_search *search)
{
    const struct rf_part *part = rf_table_part(tables, table, search->token);
    if (search->traced) {
        rf_trace_begin(search);
    }
    search_memtable(search, part->active, RF_TRACE_MEMTABLE);
}

/* ---- Judging ------------------------------------------------------------------------------ */

/* In a table with the trait `forgets`, returns the version below which all rows have expired; else 0. */
static uint64_t forgotten_hlc(const struct rf_tables *tables, const struct rf_store_table *table)
{
    uint64_t ttl_ms = table->policy.max_ttl_ms;
    uint64_t now_ms = tables->place->wall_ms;
    return table->traits->forgets && now_ms > ttl_ms ? rf_hlc_make(now_ms - ttl_ms, 0) : 0;
}

bool rf_tables_may_hide(const struct rf_tables *tables, const struct rf_store_table *table,
                        const struct rf_search *search, uint64_t hlc)
{
    const struct rf_losses *losses = &rf_table_part(tables, table, search->token)->losses;
    uint64_t                forgotten = forgotten_hlc(tables, table);
    hlc = hlc < forgotten ? forgotten : hlc;
    if (search->unreadable && hlc <= search->unreadable_hlc) {
        return true;
    }
    return table->traits->replicated && /* else no other replica could answer instead */
           rf_losses_hide(losses, search->token, hlc);
}

/* May a newer version, or a sibling, be in a block that cannot be read, or is lost? (D10) */
static bool is_hidden(const struct rf_tables *tables, const struct rf_store_table *table,
                      const struct rf_search *search)
{
    bool has_siblings = (search->best.flags & RF_ROW_SET) != 0;
    return rf_tables_may_hide(tables, table, search,
                              has_siblings ? search->floor_hlc : search->best.version.hlc);
}

enum rf_find rf_tables_judge(struct rf_tables *tables, const struct rf_store_table *table,
                             struct rf_search *search)
{
    struct rf_part      *part = rf_table_part(tables, table, search->token);
    struct rf_find_room *room = search->room;
    rf_assert(room->n_faults <= room->cap_faults);
    tables->files_asked += search->asked;
    tables->files_skipped += search->skipped;
    tables->bloom_negatives += search->negatives;
    for (uint32_t i = 0; i < room->n_faults; i++) {
        const struct rf_fault *fault = &room->faults[i];
        if (fault->kind == RF_FAULT_DAMAGED) {
            rf_part_note_damage(part, fault->file, &fault->block);
        } else if (!rf_losses_has_block(&part->losses, fault->file->sst, &fault->block)) {
            rf_unread_note(&part->losses, fault->file->sst, &fault->block,
                           fault->kind == RF_FAULT_UNREAD);
            hide(search, rf_sst_info(fault->file->sst)->max_hlc);
        }
    }
    room->n_faults = 0;
    rf_slow_assert(!rf_row_exists(&search->best) || rf_slice_eq(search->best.key, search->key));
    if (is_hidden(tables, table, search)) {
        return RF_FIND_CANNOT_SAY;
    }
    return rf_row_exists(&search->best) ? RF_FIND_FOUND : RF_FIND_ABSENT;
}

uint64_t rf_tables_lost_hlc(const struct rf_tables *tables, const struct rf_store_table *table,
                            const struct rf_search *search, uint64_t hlc)
{
    const struct rf_losses *losses = &rf_table_part(tables, table, search->token)->losses;
    uint64_t                lost = rf_losses_lost_hlc(losses, search->token, hlc);
    uint64_t                unread = search->unreadable ? search->unreadable_hlc : 0;
    return unread != UINT64_MAX && unread >= hlc && unread > lost ? unread : lost;
}

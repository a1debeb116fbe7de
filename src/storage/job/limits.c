/* Limits of memory and log: what must be flushed when one is reached, and how much writers are slowed down.
 * This file also takes an operator's requests for flushes and major merges. */
#include "base/assert.h"
#include "storage/job/jobs.h"

#define DELAY_MAX_US 200000u  /* a group of writes waits so long at most */
#define DELAY_FULL_OVER 1500u /* it does from this score on, in thousandths above 1000 */
#define FLUSH_MIN 4096u       /* bytes: smaller tables are not worth a file when memory is short */
#define LEAST_PART 8u         /* of their budget: memtables keep so much, however short memory is */

/* Thousandths of the log's limit. The memtables that need its oldest segment are flushed from the first on, and writers are slowed
 * down from the second on. */
#define LOG_FLUSH 625u
#define LOG_DELAY 850u
#define LOG_SEGMENTS 8u         /* a store's log has room for so many segments, */
#define SEGMENT_MIN (64u << 10) /* unless they would be smaller than this */

static uint64_t share_of(const struct rf_jobs *jobs, uint64_t limit)
{
    return limit == 0 ? UINT64_MAX : rf_place_share(jobs->place, limit);
}

static void want_flush(struct rf_jobs *jobs, const struct rf_store_table *table)
{
    const struct rf_home *home = jobs->place->home;
    for (uint32_t p = jobs->place->shard; p < home->identity.n_partitions;
         p += home->config.n_shards) {
        jobs->engines.due = rf_part_want_flush(&table->parts[p]) || jobs->engines.due;
    }
    jobs->flush.due = true;
}

/* The table that follows (bytes, index) in the order of sizes, largest first; tables->n: none that is worth a
 * flush. */
static uint32_t next_largest(const struct rf_tables *tables, size_t bytes, uint32_t index)
{
    uint32_t found = tables->n;
    size_t   most = 0;
    for (uint32_t t = 0; t < tables->n; t++) {
        size_t growing = tables->list[t]->growing_bytes;
        bool   after = growing < bytes || (growing == bytes && t > index);
        if (after && growing >= FLUSH_MIN && growing > most) {
            found = t;
            most = growing;
        }
    }
    return found;
}

/* Flushes the largest tables, as many as it takes until the others have less than seven eighths of the room: one is
 * enough when it is large, and many small ones must not lag behind what is written. */
static void want_largest(struct rf_jobs *jobs, uint64_t growing, uint64_t room)
{
    const struct rf_tables *tables = jobs->tables;
    uint64_t                excess = growing - room / 8 * 7;
    uint64_t                wanted = 0;
    size_t                  bytes = SIZE_MAX;
    uint32_t                table = tables->n;
    rf_assert(growing > room);
    while (wanted < excess) {
        table = next_largest(tables, bytes, table);
        if (table == tables->n) {
            return;
        }
        bytes = tables->list[table]->growing_bytes;
        wanted += bytes;
        rf_assert(bytes >= FLUSH_MIN && bytes <= tables->memory);
        want_flush(jobs, tables->list[table]);
    }
}

/* Are all memtables together too large? Those that wait for a partition cannot be flushed now. They leave less room to the
 * others, but always a quarter, or each few rows would become a file. */
bool rf_jobs_check_total(struct rf_jobs *jobs)
{
    uint64_t limit = rf_jobs_memory_max(jobs);
    uint64_t growing = 0;
    if (jobs->tables->memory <= limit) {
        return false;
    }
    for (uint32_t t = 0; t < jobs->tables->n; t++) {
        growing += jobs->tables->list[t]->growing_bytes;
    }
    rf_assert(growing <= jobs->tables->memory);
    uint64_t waiting = jobs->tables->memory - growing;
    uint64_t room = waiting < limit / 4 * 3 ? limit - waiting : limit / 4;
    if (growing > room) {
        want_largest(jobs, growing, room);
    }
    return jobs->flush.due;
}

uint64_t rf_jobs_segment_max(const struct rf_jobs *jobs)
{
    const struct rf_db_config *config = &jobs->place->home->config;
    uint64_t of_disk = share_of(jobs, atomic_load(&jobs->disk->space->total_bytes) / LOG_SEGMENTS);
    uint64_t of_log = share_of(jobs, config->wal_max);
    uint64_t bytes =
        (of_disk < of_log ? of_disk : of_log) / LOG_SEGMENTS / SEGMENT_MIN * SEGMENT_MIN;
    bytes = bytes > SEGMENT_MIN ? bytes : SEGMENT_MIN;
    return bytes < config->segment_max ? bytes : config->segment_max;
}

/* The size of the log in thousandths of its limit; 0 if no segment could be deleted. On a disk that fills up, the limit is half of the
 * space that values may still take, so the log shrinks before a write is refused. */
static uint64_t log_fullness(const struct rf_jobs *jobs)
{
    const struct rf_wal   *wal = jobs->log->wal;
    const struct rf_space *space = jobs->disk->space;
    uint64_t old = rf_place_share(jobs->place, atomic_load(&jobs->old_log->bytes)), oldest = 0;
    if (wal == NULL || (old == 0 && !rf_wal_unneeded(wal, UINT64_MAX, 0, &oldest))) {
        return 0;
    }
    uint64_t log = rf_wal_live_bytes(wal) + old;
    uint64_t limit = share_of(jobs, jobs->place->home->config.wal_max);
    if (atomic_load(&space->reserve_bytes) != 0) {
        uint64_t free_bytes = atomic_load(&space->free_bytes),
                 needed = atomic_load(&space->needed_bytes);
        uint64_t of_disk =
            (log + rf_place_share(jobs->place, free_bytes > needed ? free_bytes - needed : 0)) / 2;
        uint64_t least = LOG_SEGMENTS / 2 * rf_jobs_segment_max(jobs);
        of_disk = of_disk > least ? of_disk : least;
        limit = of_disk < limit ? of_disk : limit;
    }
    return log * 1000 / limit;
}

void rf_jobs_check_log(struct rf_jobs *jobs)
{
    if (log_fullness(jobs) <= LOG_FLUSH) {
        return;
    }
    uint64_t seq = atomic_load(&jobs->old_log->gone) ? rf_wal_oldest_seq(jobs->log->wal) : 0;
    if (seq + 1 == jobs->flush.frees_before) {
        return;
    }
    jobs->flush.frees_before = seq + 1;
    jobs->trim.due = true; /* perhaps no memtable needs the segment */
    for (struct rf_part *part = NULL; (part = rf_tables_next(jobs->tables, part)) != NULL;) {
        if (part->active != NULL && rf_memtable_first_seq(part->active) <= seq &&
            rf_part_want_flush(part)) {
            jobs->flush.due = jobs->engines.due = true;
        }
    }
}

void rf_jobs_check_limits(struct rf_jobs *jobs, struct rf_store_table *table)
{
    if (jobs->flush.due) {
        return; /* flushes that an earlier call asked for can go on */
    }
    if (table->growing_bytes > share_of(jobs, jobs->place->home->config.memtable_max)) {
        want_flush(jobs, table);
    } else {
        (void)rf_jobs_check_total(jobs);
    }
}

uint64_t rf_jobs_memory_max(const struct rf_jobs *jobs)
{
    uint64_t share = share_of(jobs, jobs->place->home->config.memtable_total_max);
    return jobs->memory_cap != 0 && jobs->memory_cap < share ? jobs->memory_cap : share;
}

/* Rows are refused at twice the cap, which is then just where the headroom ends. Flushes begin half-way. */
void rf_jobs_set_headroom(struct rf_jobs *jobs, uint64_t bytes)
{
    uint64_t least = share_of(jobs, jobs->place->home->config.memtable_total_max) / LEAST_PART;
    uint64_t cap = bytes == 0 ? 0 : (jobs->tables->memory + rf_place_share(jobs->place, bytes)) / 2;
    jobs->memory_cap = cap > least ? cap : least;
    if (!jobs->flush.due) {
        (void)rf_jobs_check_total(jobs);
    }
}

bool rf_jobs_have_room(const struct rf_jobs *jobs)
{
    return jobs->tables->memory / 2 <= rf_jobs_memory_max(jobs);
}

bool rf_jobs_have_room_for_copy(const struct rf_jobs *jobs)
{
    return jobs->tables->memory / 7 * 4 <= rf_jobs_memory_max(jobs);
}

/* ---- What is asked for -------------------------------------------------------------------- */

void rf_jobs_drop_table(struct rf_jobs *jobs, struct rf_store_table *table)
{
    const struct rf_home *home = jobs->place->home;
    rf_assert(table->policy.dropped);
    want_flush(jobs, table);
    for (uint32_t p = jobs->place->shard; p < home->identity.n_partitions;
         p += home->config.n_shards) {
        rf_jobs_files_changed(jobs, &table->parts[p]);
    }
}

void rf_jobs_request_flush(struct rf_jobs *jobs)
{
    for (uint32_t t = 0; t < jobs->tables->n; t++) {
        want_flush(jobs, jobs->tables->list[t]);
    }
}

bool rf_jobs_flush_wanted(const struct rf_jobs *jobs)
{
    for (const struct rf_part *part = NULL; (part = rf_tables_next(jobs->tables, part)) != NULL;) {
        if (part->frozen != NULL || part->work.flush) {
            return true;
        }
    }
    return false;
}

void rf_jobs_request_merge(struct rf_jobs *jobs)
{
    for (struct rf_part *part = NULL; (part = rf_tables_next(jobs->tables, part)) != NULL;) {
        part->work.major = part->n_files != 0;
        part->work.major_pass = RF_PASS_FIRST;
        part->work.major_run = 0;
        part->work.major_failures = 0;
        rf_jobs_files_changed(jobs, part);
        part->engine.sweep = part->instance != NULL ? RF_SWEEP_WANTED : RF_SWEEP_NONE;
    }
    jobs->engines.due = true;
}

void rf_jobs_cancel_merge(struct rf_jobs *jobs)
{
    for (struct rf_part *part = NULL; (part = rf_tables_next(jobs->tables, part)) != NULL;) {
        part->work.major = false;
        part->engine.sweep = RF_SWEEP_NONE;
    }
}

static bool is_merged(const struct rf_part *part)
{
    bool merged = !part->work.major && part->engine.sweep == RF_SWEEP_NONE;
    for (uint32_t i = 0; merged && i < part->n_files; i++) {
        merged = !part->files[i]->busy;
    }
    return merged;
}

uint32_t rf_jobs_n_merged(const struct rf_jobs *jobs)
{
    const struct rf_home *home = jobs->place->home;
    uint32_t              n = 0;
    rf_assert(jobs->place->shard < home->config.n_shards);
    for (uint32_t p = jobs->place->shard; p < home->identity.n_partitions;
         p += home->config.n_shards) {
        uint32_t t = 0;
        while (t < jobs->tables->n && is_merged(&jobs->tables->list[t]->parts[p])) {
            t++;
        }
        n += t == jobs->tables->n;
    }
    return n;
}

void rf_jobs_set_merging(struct rf_jobs *jobs, bool on)
{
    jobs->merge.off = !on;
    jobs->merge.due = true; /* merges may have been put off meanwhile */
}

bool rf_jobs_merge_wanted(const struct rf_jobs *jobs)
{
    for (const struct rf_part *part = NULL; (part = rf_tables_next(jobs->tables, part)) != NULL;) {
        if (part->work.major || part->engine.sweep != RF_SWEEP_NONE) {
            return true;
        }
    }
    return false;
}

/* ---- Delay -------------------------------------------------------------------------------- */

/* By the budget, not by the cap: writes that wait hold memory, so a delay would make a shortage worse. */
uint64_t rf_jobs_backlog(const struct rf_jobs *jobs)
{
    uint64_t limit = share_of(jobs, jobs->place->home->config.memtable_total_max);
    uint64_t memory = limit / 1000 == 0 ? 0 : jobs->tables->memory / (limit / 1000);
    uint64_t files = jobs->merge.off ? 0 : rf_jobs_merge_backlog(jobs);
    uint64_t fullness = log_fullness(jobs);
    uint64_t log = fullness <= LOG_FLUSH ? 0
                   : fullness <= LOG_DELAY
                       ? (fullness - LOG_FLUSH) * 1000 / (LOG_DELAY - LOG_FLUSH)
                       : 1000 + (fullness - LOG_DELAY) * DELAY_FULL_OVER / (1000 - LOG_DELAY);
    uint64_t most = memory > files ? memory : files;
    return log > most ? log : most;
}

uint64_t rf_jobs_delay_us(const struct rf_jobs *jobs)
{
    uint64_t score = rf_jobs_backlog(jobs);
    if (score <= 1000) {
        return 0;
    }
    uint64_t over = score - 1000;
    rf_assert(over != 0);
    return over >= DELAY_FULL_OVER ? DELAY_MAX_US
                                   : over * over * DELAY_MAX_US / DELAY_FULL_OVER / DELAY_FULL_OVER;
}

#include "cli/backup/log/replay.h"

#include "base/hash.h"
#include "cli/backup/log/archive.h"
#include "cli/backup/manifest.h"
#include "format/log_page.h"
#include "format/set.h"

#define KEYS_AT_ONCE 4096u /* hashes that a worker collects before it takes the pool's lock */
#define NEVER_EXPIRES ((uint64_t)INT64_MAX)

uint64_t rf_log_life_ms(const struct rf_row *row)
{
    uint64_t version_ms = rf_hlc_ms(row->version.hlc);
    return !rf_row_live(row, 0)          ? 0
           : row->expiry_ms == 0         ? NEVER_EXPIRES
           : row->expiry_ms > version_ms ? row->expiry_ms - version_ms
                                         : 0;
}

bool rf_log_replay_add(struct rf_log_replay *replay, const json_t *objects)
{
    for (size_t i = 0; i < json_array_size(objects); i++) {
        const json_t *object = json_array_get(objects, i);
        struct rf_ref ref = rf_batch_ref(object);
        uint64_t      life_ms = rf_member_u64(object, "life_ms");
        if (rf_member_u64(object, "oldest_ms") <= replay->until_ms &&
            (replay->takes_backdated || rf_member_u64(object, "newest_ms") >= replay->floor_ms)) {
            rf_buf_append(&replay->objects.bytes, &ref, sizeof(ref));
            replay->bytes += rf_member_u64(object, "bytes");
            replay->life_ms = life_ms > replay->life_ms ? life_ms : replay->life_ms;
            replay->has_sets = replay->has_sets || rf_cli_is_true(object, "sets");
        }
    }
    return !replay->objects.bytes.failed;
}

void rf_log_replay_fini(struct rf_log_replay *replay)
{
    rf_buf_fini(&replay->objects.bytes);
    rf_id_set_fini(&replay->keys);
}

/* ---- The backup's keys ---------------------------------------------------------------------- */

struct key_pass {
    struct rf_log_replay *replay;
    const json_t         *table;
};

struct collecting {
    struct rf_worker *worker;
    struct rf_id_set *keys;
    uint64_t          hashes[KEYS_AT_ONCE];
    size_t            n;
};

static bool add_keys(struct collecting *collecting)
{
    bool good = true;
    pthread_mutex_lock(&collecting->worker->pool->lock);
    while (good && collecting->n != 0) {
        good = rf_id_set_add(collecting->keys, collecting->hashes[--collecting->n]);
    }
    pthread_mutex_unlock(&collecting->worker->pool->lock);
    return good ? rf_pool_goes_on(collecting->worker)
                : RF_FAIL_NO_MEMORY(&collecting->worker->error);
}

static bool collect_key(void *user, struct rf_slice encoded, struct rf_err *error)
{
    struct collecting *collecting = user;
    struct rf_row      row;
    (void)error; /* `error` is worker->error, which is set directly */
    if (rf_ok(rf_row_decode(&encoded, &row))) {
        collecting->hashes[collecting->n++] = rf_hash64(row.key, 0);
    }
    return collecting->n < KEYS_AT_ONCE || add_keys(collecting);
}

static bool collect_slice(struct rf_worker *worker, void *user, size_t i)
{
    const struct key_pass *pass = user;
    struct collecting      collecting = {.worker = worker, .keys = &pass->replay->keys};
    struct rf_ref          ref = rf_catalog_index(pass->table, i);
    struct rf_index        index;
    bool good = rf_index_load_whole(&worker->repository, &ref, NULL, &index, &worker->error);
    for (size_t u = 0; good && u < index.n; u++) {
        good = rf_unit_read(&worker->repository, &index.units[u], collect_key, &collecting,
                            &worker->error);
    }
    rf_index_fini(&index);
    return good && add_keys(&collecting);
}

bool rf_log_replay_prepare(struct rf_worker *worker, struct rf_log_replay *replay,
                           const json_t *table)
{
    return !replay->has_sets || replay->floor_ms == 0 ||
           rf_pool_run(worker, "reading keys", rf_catalog_n_slices(table), collect_slice,
                       &(struct key_pass){replay, table});
}

/* ---- Rows ----------------------------------------------------------------------------------- */

static bool is_replayed(const struct rf_log_replay *replay, const struct rf_row *row)
{
    uint64_t version_ms = rf_hlc_ms(row->version.hlc);
    return version_ms <= replay->until_ms &&
           (version_ms >= replay->floor_ms ||
            (replay->takes_backdated && rf_row_has_client_time(row)));
}

/* A stale replica copies deleted values into its new rows. If the backup lacks the key, every value from before the floor is such a one. */
static bool take_without_deleted(const struct rf_log_replay *replay, const struct rf_row *row,
                                 rf_unit_row_fn *take, void *user, struct rf_err *error)
{
    struct rf_row    rest;
    struct rf_buf    encoded = {0};
    struct rf_result dropped = rf_set_drop_unknown(row, &(struct rf_row){.key = row->key},
                                                   rf_hlc_make(replay->floor_ms, 0) - 1, &rest);
    if (!rf_ok(dropped)) {
        return RF_FAIL(error, dropped.rc, "the siblings of an archived row cannot be read: %s",
                       rf_rc_text(dropped.rc));
    }
    rf_row_encode(&encoded, &rest);
    rf_blob_drop(rest.blob);
    bool good =
        encoded.failed ? RF_FAIL_NO_MEMORY(error) : take(user, rf_buf_slice(&encoded), error);
    rf_buf_fini(&encoded);
    return good;
}

bool rf_log_replay_read(struct rf_worker *worker, const struct rf_log_replay *replay, size_t object,
                        rf_unit_row_fn *take, void *user)
{
    const struct rf_ref *ref = rf_refs_at(&replay->objects, object);
    struct rf_buf        bytes = {0};
    bool good = rf_object_get_in(&worker->repository, RF_LOG_OBJECTS, ref, RF_OBJECT_MAX / 2,
                                 &bytes, &worker->error);
    for (struct rf_slice rest = rf_buf_slice(&bytes); good && rest.size != 0;) {
        struct rf_slice encoded = rest;
        struct rf_row   row;
        if (!rf_ok(rf_row_decode(&rest, &row))) {
            good = rf_object_fault_in(&worker->repository, RF_LOG_OBJECTS, ref,
                                      "has a row that is not valid", &worker->error);
            break;
        }
        encoded.size -= rest.size;
        if (!is_replayed(replay, &row)) {
            atomic_fetch_add(&worker->pool->done, encoded.size);
        } else if ((row.flags & RF_ROW_SET) != 0 && replay->floor_ms != 0 &&
                   !rf_id_set_has(&replay->keys, rf_hash64(row.key, 0))) {
            good = take_without_deleted(replay, &row, take, user, &worker->error);
        } else {
            good = take(user, encoded, &worker->error);
        }
    }
    rf_buf_fini(&bytes);
    return good;
}

/* ---- Checking objects ----------------------------------------------------------------------- */

struct life_check {
    const struct rf_log_replay *replay;
    uint64_t                    max_ms;
};

static bool check_life(void *user, struct rf_slice encoded, struct rf_err *error)
{
    const struct life_check *check = user;
    struct rf_row            row;
    return !rf_ok(rf_row_decode(&encoded, &row)) || rf_log_life_ms(&row) <= check->max_ms ||
           RF_FAIL(error, RF_CONFLICT,
                   "its max_ttl was raised after the backup, and items live longer: give the later "
                   "definition with --definition FILE");
}

static bool check_lives_in(struct rf_worker *worker, void *user, size_t i)
{
    const struct life_check *check = user;
    return rf_log_replay_read(worker, check->replay, i, check_life, user);
}

/* An object's `life_ms` also covers its rows after the recovery time, so it only shows whether the rows must be read. */
bool rf_log_replay_check_lives(struct rf_worker *worker, const struct rf_log_replay *replay,
                               uint64_t max_ms)
{
    return replay->life_ms <= max_ms ||
           rf_pool_run(worker, "checking expiry times", rf_refs_count(&replay->objects),
                       check_lives_in, &(struct life_check){replay, max_ms});
}

bool rf_log_replay_verify(struct rf_worker *worker, const struct rf_log_replay *replay,
                          size_t object)
{
    const struct rf_log_replay of_no_rows = {.floor_ms = UINT64_MAX, .objects = replay->objects};
    return rf_log_replay_read(worker, &of_no_rows, object, NULL, NULL);
}

static bool verify_object(struct rf_worker *worker, void *user, size_t i)
{
    return rf_log_replay_verify(worker, user, i);
}

static bool find_objects(struct rf_worker *worker, const struct rf_log_replay *replay,
                         const struct rf_id_set *present)
{
    for (size_t i = 0; i < rf_refs_count(&replay->objects); i++) {
        const struct rf_ref *ref = rf_refs_at(&replay->objects, i);
        if (!rf_id_set_has(present, rf_ref_id(ref))) {
            return rf_object_fault_in(&worker->repository, RF_LOG_OBJECTS, ref,
                                      "is missing, or has a wrong size", &worker->error);
        }
    }
    return true;
}

bool rf_log_replay_check(struct rf_worker *worker, const struct rf_log_replay *replays, size_t n,
                         bool every_byte)
{
    struct rf_id_set present = {0};
    bool good = every_byte ||
                rf_objects_list_in(&worker->repository, RF_LOG_OBJECTS, &present, &worker->error);
    for (size_t t = 0; good && t < n; t++) {
        good = every_byte
                   ? rf_pool_run(worker, "verifying the log", rf_refs_count(&replays[t].objects),
                                 verify_object, (void *)&replays[t])
                   : find_objects(worker, &replays[t], &present);
    }
    rf_id_set_fini(&present);
    return good;
}

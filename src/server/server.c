/* The daemon from its start to its end: configuration, database, threads, and the order in which they stop. */
#include "server/host/server.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/random.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "config/fixed.h"
#include "io/clock.h"
#include "io/fs_posix.h"
#include "io/headroom.h"
#include "io/heap.h"
#include "io/parallel.h"
#include "io/processors.h"
#include "plugins/call/blame.h"
#include "plugins/call/quarantine.h"
#include "plugins/call/saved_calls.h"
#include "server/api/api.h"
#include "server/host/control_host.h"
#include "server/host/control/reload.h"
#include "server/catalog/engines.h"
#include "server/catalog/rights.h"
#include "server/catalog/tables.h"
#include "server/host/start/seed_check.h"
#include "server/host/shard_host.h"
#include "server/host/start/upgrade.h"
#include "storage/file/whole_file.h"
#include "storage/wal/change_log.h"

#define EXIT_ROWS_DROPPED 3
#define MEMORY_MIN_MIB 64u
#define SPARE_THREADS 4u /* for name lookups, hooks and storage engines */

#define SEGMENT_MAX (16u * 1024 * 1024) /* bytes of a WAL segment */
/* The WAL allocates this much ahead, because syncing a file that has grown also commits the file system's journal. Allocating whole
 * segments would cost a small node 16 MiB for each shard. */
#define WAL_ALLOCATE (1u << 20)
#define NO_THREAD "a thread cannot be started: check the limits of processes and of memory"

/* ---- Configuration ------------------------------------------------------------------------ */

/* Prints all problems at once, also those of the files that a wrong configuration names. */
static bool load_config(struct rf_server *server, const char *path, bool *ret_unreadable)
{
    struct rf_problems           problems = {0};
    const struct rf_node_config *config = &server->config;
    (void)rf_node_config_load(path, &server->config, &problems).rc;
    rf_node_config_fit(&server->config, rf_memory_limit(""));
    *ret_unreadable = !rf_server_can_read(config); /* before anything is written to the directory */
    if (*ret_unreadable) {
        rf_problems_fini(&problems);
        return false;
    }
    server->hash_secret = rf_hash_secret_load(config, &problems);
    if (config->node.data_dir[0] != 0) {
        rf_quarantine_open(config->node.data_dir);
        rf_blame_open(config->node.data_dir);
        if (config->plugins.save_failed_calls) {
            rf_saved_calls_enable(config->node.data_dir);
        }
    }
    bool has_catalog = rf_catalog_init(&server->catalog, config, server->hash_secret);
    server->catalog.suspects_engines = rf_blame_suspects_all();
    if (!has_catalog || rf_tables_load(&server->catalog, &problems).rc == RF_NO_MEMORY) {
        rf_problem(&problems, "out of memory");
    }
    rf_server_watch_begin(server);
    (void)rf_check_certificate(config, &problems);
    rf_note_tls_end(server, config);
    (void)rf_audit_file_check(config, &problems);
    (void)rf_tokens_load(config, &server->catalog.rights.file, &problems).rc;
    server->catalog.fixed_changed = rf_fixed_compare(config, &server->catalog.fixed, &problems);
    rf_server_restored_load(&server->restored, config, server->hash_secret, &problems);
    rf_restored_rights_load(&server->restored_rights, config, &problems);
    rf_tables_settle_files(&server->catalog);
    if (!rf_rights_join(&server->catalog)) {
        rf_problem(&problems, "out of memory");
    }
    bool fine = problems.count == 0;
    if (problems.n_warnings != 0) {
        fwrite(problems.warnings.data, 1, problems.warnings.size, stderr);
    }
    if (!fine) {
        fwrite(problems.text.data, 1, problems.text.size, stderr);
        fprintf(stderr, "%u problem%s; the server does not start\n", problems.count,
                problems.count == 1 ? "" : "s");
    }
    rf_problems_fini(&problems);
    return fine;
}

/* ---- Start and stop ----------------------------------------------------------------------- */

/* Logs why the start fails. Returns false. */
static bool fail_start(const char *why)
{
    rf_log(RF_LOG_ERROR, "start_failed", "text=\"%s\"", why);
    return false;
}

static bool get_random(void *ret_bytes, size_t size)
{
    return getrandom(ret_bytes, size, 0) == (ssize_t)size ||
           fail_start("the kernel gives no random numbers: getrandom failed");
}

static void log_recovery(const struct rf_db *db)
{
    struct rf_recovery found = rf_db_recovery(db);
    rf_log(
        found.lost_partitions + found.damaged_files == 0 ? RF_LOG_INFO : RF_LOG_ERROR, "recovered",
        "segments=%llu records=%llu torn_tails=%llu files=%llu deleted_files=%llu adopted_files=%llu "
        "damaged_segments=%llu damaged_files=%llu lost_partitions=%llu "
        "unclean_logs=%llu memtable_peak=%llu generation=%llu",
        (unsigned long long)found.segments, (unsigned long long)found.records,
        (unsigned long long)found.torn_tails, (unsigned long long)found.files,
        (unsigned long long)found.deleted_files, (unsigned long long)found.adopted_files,
        (unsigned long long)found.damaged_segments, (unsigned long long)found.damaged_files,
        (unsigned long long)found.lost_partitions, (unsigned long long)found.unclean_logs,
        (unsigned long long)found.memtable_peak, (unsigned long long)rf_db_generation(db));
}

/* The node works without its hooks, too. */
static void start_hooks(struct rf_server *server)
{
    struct rf_result started = rf_hooks_start(server->catalog.hooks, rf_db_log_run(server->db));
    if (!rf_ok(started)) {
        rf_log(RF_LOG_ERROR, "hooks_not_started",
               "why=\"%s\" text=\"hooks whose directories in %s/hooks cannot be made do not run "
               "until the next start\"",
               rf_rc_text(started.rc), server->config.node.data_dir);
    }
}

/* How often marks of comparisons are saved: once a minute, but as often as the deletes of a table with a short
 * tombstone_grace may leave the disk. Longer than two requests in any case (rule P2 of core/control/repair/README.md). */
static uint32_t mark_interval_ms(const struct rf_server *server)
{
    int64_t                       least_ms = 2 * server->config.limits.request_timeout_ms + 1000;
    int64_t                       interval_ms = 60000;
    const struct rf_server_table *table = NULL;
    for (uint32_t at = 0; (table = rf_table_slots_next(&server->catalog.tables, &at)) != NULL;) {
        int64_t grace_ms = (int64_t)table->view.tombstone_grace_ms;
        interval_ms = grace_ms < interval_ms ? grace_ms : interval_ms;
    }
    return (uint32_t)(interval_ms > least_ms ? interval_ms : least_ms);
}

static bool is_known(const struct rf_server *server, uint64_t table)
{
    bool known = false;
    for (uint32_t s = 0; s < server->n_shards && !known; s++) {
        known = rf_store_policy(rf_db_store(server->db, s), table) != NULL;
    }
    return known;
}

/* Lets the stores delete what they still have of dropped tables. */
static struct rf_result drop_tables(struct rf_server *server)
{
    for (uint32_t t = 0; t < server->catalog.defined.n_tables; t++) {
        const struct rf_map_table *table = &server->catalog.defined.tables[t];
        uint32_t last = table->text == NULL ? table->incarnation : table->incarnation - 1;
        for (uint32_t i = 1; i <= last; i++) {
            struct rf_table_policy policy = {.id = rf_table_id(table->name, i), .dropped = true};
            if (is_known(server, policy.id)) {
                RF_TRY(rf_db_add_table(server->db, &policy));
            }
        }
    }
    return rf_result(RF_OK);
}

static struct rf_result add_tables(struct rf_server *server)
{
    const struct rf_server_table *table = NULL;
    for (uint32_t at = 0; (table = rf_table_slots_next(&server->catalog.tables, &at)) != NULL;) {
        RF_TRY(rf_db_add_table(server->db, &table->policy));
    }
    RF_TRY(drop_tables(server));
    rf_db_load_former(server->db, rf_engines_load_former, &server->catalog);
    if (server->catalog.suspects_engines) { /* the quarantine remembers it from here on */
        server->catalog.suspects_engines = false;
        rf_quarantine_save();
        rf_blame_close();
    }
    return rf_result(RF_OK);
}

/* Connections may take three quarters of the process's descriptors. Logs, manifests and peers need some of the rest. */
static uint32_t count_open_files(const struct rf_node_config *config)
{
    struct rlimit limit;
    rlim_t share = getrlimit(RLIMIT_NOFILE, &limit) == 0 ? limit.rlim_cur / 8 + 1 : RLIM_INFINITY;
    return (uint32_t)(share < (rlim_t)config->storage.open_files
                          ? share
                          : (rlim_t)config->storage.open_files);
}

static uint64_t wall_ms(void)
{
    return rf_clock_now().wall_ms;
}

static bool open_change_log(struct rf_server *server)
{
    struct rf_change_log_config config = {
        .fs = rf_fs_posix(),
        .data_dir = server->config.node.data_dir,
        .max_bytes = (uint64_t)server->config.storage.change_log_bytes,
        .secret = rf_db_log_run(server->db)->secret,
        .first_segment = rf_db_log_run(server->db)->first_segment,
        .wall_ms = wall_ms,
    };
    if (config.max_bytes == 0) {
        rf_change_log_remove(config.fs, config.data_dir);
        return true;
    }
    if (!get_random(&config.run_id, sizeof(config.run_id))) {
        return false;
    }
    server->change_log = rf_change_log_open(&config);
    rf_db_set_change_log(server->db, server->change_log);
    return server->change_log != NULL || fail_start("out of memory");
}

static bool open_db(struct rf_server *server)
{
    const struct rf_node_config *config = &server->config;
    struct rf_err                error;
    uint64_t                     random[2] = {0};
    if (!get_random(random, sizeof(random))) {
        return false;
    }
    uint32_t  n_tables = rf_catalog_count(&server->catalog);
    uint64_t *tables = RF_NEW_ARRAY(uint64_t, n_tables + 1);
    if (tables == NULL) {
        return fail_start("out of memory");
    }
    for (uint32_t t = 0, at = 0; t < n_tables; t++) {
        tables[t] = rf_table_slots_next(&server->catalog.tables, &at)->policy.id;
    }
    struct rf_db_config db = {
        .fs = rf_fs_posix(),
        .dir = config->node.data_dir,
        .n_partitions = (uint32_t)config->storage.partitions,
        .n_shards = server->n_shards,
        .segment_max = SEGMENT_MAX,
        .wal_allocate = WAL_ALLOCATE,
        .random = random[0],
        .secret = random[1],
        .memtable_max = (uint64_t)config->storage.memtable_bytes,
        .memtable_total_max = (uint64_t)config->storage.memtable_total_bytes,
        .file_max = (uint64_t)config->storage.file_max_bytes,
        .block_cache = (uint64_t)config->storage.block_cache_bytes,
        .open_files = count_open_files(config),
        .wal_max = (uint64_t)config->storage.wal_max_bytes,
        .hint_window_ms = (uint64_t)config->repair.hint_window_ms,
        .mark_interval_ms = mark_interval_ms(server),
        .tables = tables,
        .n_tables = n_tables,
        .idempotency_window_ms = rf_idempotency_window_ms(&server->config),
        .disk_reserve = (uint32_t)config->storage.disk_reserve,
        .run_all = rf_parallel_run,
    };
    db.followers = rf_hooks_followers(server->catalog.hooks, &db.n_followers);
    struct rf_result opened = rf_db_open(&db, &server->db, &error);
    rf_mem_free(tables);
    if (!rf_ok(opened)) {
        rf_log(RF_LOG_ERROR, "storage_failed", "text=\"%s\"", error.text);
        return false;
    }
    log_recovery(server->db);
    if (config->given.partitions && rf_db_n_partitions(server->db) != db.n_partitions) {
        rf_log(RF_LOG_WARN, "setting_fixed",
               "key=storage.partitions configured=%u in_force=%u "
               "text=\"it is fixed when the data directory is created\"",
               db.n_partitions, rf_db_n_partitions(server->db));
    }
    struct rf_result added = add_tables(server);
    if (!rf_ok(added)) {
        return fail_start(rf_rc_text(added.rc));
    }
    rf_server_keep_crl(server, config);
    start_hooks(server);
    return open_change_log(server);
}

static bool is_dir_in_use(const struct rf_server *server)
{
    char           path[RF_PATH_MAX + 8];
    struct rf_fs   fs = rf_fs_posix();
    struct rf_file lock;
    snprintf(path, sizeof(path), "%s/LOCK", server->config.node.data_dir);
    if (!rf_ok(fs.ops->open(fs.context, path, RF_OPEN_READ, &lock))) {
        return false;
    }
    bool in_use = fs.ops->lock(fs.context, lock).rc == RF_CONFLICT;
    fs.ops->close(fs.context, lock);
    return in_use;
}

/* Asked before the first write to the data directory, and again before the threads listen: recovery may take long. */
static bool can_listen(const struct rf_server *server)
{
    char why[256];
    return (rf_ok(rf_listen_probe(server->config.listen.client, why)) &&
            rf_ok(rf_listen_probe(server->config.listen.peer, why))) ||
           fail_start(why);
}

static bool start_threads(struct rf_server *server)
{
    char why[256];
    server->shard_hosts = RF_NEW_ARRAY(struct rf_shard_host, server->n_shards);
    server->control = RF_NEW(struct rf_control_host);
    if (server->shard_hosts == NULL || server->control == NULL) {
        return fail_start("out of memory");
    }
    if (!can_listen(server)) {
        return false;
    }
    rf_slow_log_init(&server->slow_log);
    rf_audit_file_init(&server->audit_file);
    rf_audit_spool_recover(&server->audit_file, &server->config);
    for (uint32_t s = 0; s < server->n_shards; s++) {
        if (!rf_ok(rf_shard_host_init(&server->shard_hosts[s], server, s, why))) {
            return fail_start(why);
        }
    }
    if (!rf_ok(rf_control_host_init(server->control, server, why))) {
        return fail_start(why);
    }
    for (uint32_t s = 0; s < server->n_shards; s++) {
        if (!rf_ok(rf_shard_host_start(&server->shard_hosts[s]))) {
            return fail_start(NO_THREAD);
        }
    }
    return true;
}

static void end_early(int number)
{
    (void)number;
    rf_quarantine_close();
    rf_blame_close();
    _exit(0); /* nothing is served yet, and what is on disk survives any end */
}

/* While the server starts or ends: SIGTERM and SIGINT end it at once, also when it is process 1, for which the
 * kernel throws signals without a handler away. SIGHUP waits until the control thread takes signals. */
static void take_signals(void)
{
    sigset_t hangup;
    sigemptyset(&hangup);
    sigaddset(&hangup, SIGHUP);
    (void)pthread_sigmask(SIG_BLOCK, &hangup, NULL);
    signal(SIGTERM, end_early);
    signal(SIGINT, end_early);
    signal(SIGPIPE, SIG_IGN);
    signal(SIGXFSZ, SIG_IGN); /* a write beyond a limit of files is an answer, not the end */
}

/* A thread that hangs in an engine or at the audit file may wake up at any time, so nothing can be freed. All rows are on the disk. */
static void end_if_threads_hang(struct rf_server *server)
{
    uint32_t n_calls = 0;
    for (uint32_t s = 0; s < server->n_shards; s++) {
        n_calls += server->shard_hosts[s].background.engines.n_out;
    }
    bool audit_hangs = rf_audit_file_hangs(&server->audit_file);
    if (n_calls != 0 || audit_hangs) {
        for (uint32_t s = 0; s < server->n_shards; s++) {
            (audit_hangs ? rf_audit_log_abandon
                         : rf_audit_log_close)(&server->shard_hosts[s].audit);
        }
        rf_hooks_stop(server->catalog.hooks);
        if (n_calls != 0) {
            rf_log(RF_LOG_WARN, "stopped",
                   "text=\"bye; %u calls of storage engines have not returned\"", n_calls);
        } else {
            rf_log(RF_LOG_WARN, "stopped", "text=\"bye; a write to audit.file has not returned\"");
        }
        rf_quarantine_close();
        rf_blame_close();
        _exit(server->end != RF_END_STOPPED ? 1 : server->dropped_rows ? EXIT_ROWS_DROPPED : 0);
    }
}

static void stop(struct rf_server *server)
{
    for (uint32_t s = 0; s < server->n_shards; s++) {
        uv_thread_join(&server->shard_hosts[s].base.thread);
        rf_shard_log_stop(&server->shard_hosts[s].log);
    }
    end_if_threads_hang(server);
    server->ended = true;
    for (uint32_t s = 0; s < server->n_shards; s++) {
        rf_shard_host_fini(&server->shard_hosts[s]);
    }
    rf_control_host_fini(server->control);
    take_signals(); /* libuv has put the default handlers back */
    rf_mem_free(server->shard_hosts);
    rf_mem_free(server->control);
    rf_hooks_stop(server->catalog.hooks);
    rf_db_close(server->db);
    rf_change_log_close(server->change_log);
    rf_slow_log_fini(&server->slow_log);
    rf_audit_file_fini(&server->audit_file);
    rf_catalog_fini(&server->catalog);
    rf_mem_free(server->watched.config);
    rf_buf_fini(&server->restored.bytes);
    rf_log(RF_LOG_INFO, "stopped", "text=\"bye\"");
}

/* The soft limit is often 1,024, the hard one far above. */
static void raise_descriptor_limit(void)
{
    struct rlimit limit;
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur < limit.rlim_max) {
        limit.rlim_cur = limit.rlim_max;
        (void)setrlimit(RLIMIT_NOFILE, &limit);
    }
}

static uint32_t count_threads(const struct rf_node_config *config)
{
    return config->node.threads != 0 ? (uint32_t)config->node.threads
                                     : rf_request_threads(rf_processors(""), rf_memory_limit(""));
}

static bool has_enough_memory(void)
{
    char     why[200];
    uint64_t mib = rf_memory_limit("") >> 20;
    snprintf(why, sizeof(why),
             "the machine or its control group allows %llu MiB of memory, and a node needs %u: "
             "with less, the system would kill it under load",
             (unsigned long long)mib, MEMORY_MIN_MIB);
    return mib >= MEMORY_MIN_MIB || fail_start(why);
}

/* libuv aborts the process if it cannot start its thread pool, so the limit is tried before. */
static bool has_enough_threads(uint32_t n_shards)
{
    char     why[300];
    uint32_t needed = rf_background_pool_size(n_shards) + 2 * n_shards + SPARE_THREADS;
    uint32_t room = rf_parallel_room(needed);
    snprintf(
        why, sizeof(why),
        "a thread cannot be started. The node needs %u threads, and can start only %u: raise the limit of processes "
        "(--pids-limit, TasksMax or ulimit -u) or of memory, or lower node.threads",
        needed, room);
    return room == needed || fail_start(why);
}

/* A server whose start failed. The process ends without freeing it; the pointer keeps leak checks quiet. */
static struct rf_server *volatile unfinished;

/* Starts the node, serves, and stops it. rf_server_run calls it again only when the data directory
 * was older than the cluster's record of this node, or a new one needs other partitions
 * (raise_generation and watch_partitions in host/control_host.c). */
static int run_once(const char *config_path, const struct rf_process *process, enum rf_end *ret_end)
{
    struct rf_server *server = RF_NEW(struct rf_server);
    take_signals();
    if (server == NULL) {
        (void)fail_start("out of memory");
        return 1;
    }
    bool unreadable = false;
    if (!load_config(server, config_path, &unreadable)) {
        rf_quarantine_undo_start();
        rf_catalog_fini(&server->catalog);
        rf_buf_fini(&server->restored.bytes);
        rf_mem_free(server);
        return unreadable ? 1 : 2;
    }
    server->config_path = config_path;
    server->client_ops = &rf_http_ops;
    server->routes = &rf_routes;
    server->process = *process;
    raise_descriptor_limit();
    rf_clock_set_offset(server->config.clock.test_offset_ms);
    atomic_store(&server->cut_off, server->config.cluster.test_cut_off);
    rf_log_setup((enum rf_log_level)server->config.log.level, server->config.node.name);
    rf_log_keep();
    server->n_shards = count_threads(&server->config);
    rf_assert(server->n_shards >= 1 && server->n_shards <= RF_REQUEST_THREADS_MAX);
    if (!has_enough_memory() ||
        (process->n_restarts == 0 && !has_enough_threads(server->n_shards)) ||
        !get_random(&server->run, sizeof(server->run))) {
        rf_quarantine_undo_start();
        unfinished = server;
        return 1;
    }
    rf_background_init(server->n_shards);
    server->drain_delay_us = (uint64_t)server->config.limits.drain_delay_ms * 1000;
    server->started_ms = rf_clock_now().mono_us / 1000;
    /* Of two processes with one configuration, the database gives the better reason. */
    if (!(is_dir_in_use(server) || (can_listen(server) && rf_seed_check(server))) ||
        !rf_server_upgrade(server) || !open_db(server)) {
        rf_quarantine_undo_start();
        unfinished = server;
        return 1;
    }
    rf_quarantine_note_start();
    if (!start_threads(server)) {
        unfinished = server;
        return 1;
    }
    rf_log(RF_LOG_INFO, "started",
           "client=%s peer=%s processors=%u threads=%u tables=%u memory_bytes=%llu",
           server->config.listen.client, server->config.listen.peer, rf_processors(""),
           server->n_shards, rf_catalog_count(&server->catalog),
           (unsigned long long)rf_memory_limit(""));
    rf_control_host_run(server->control);
    if (server->end == RF_END_AGAIN) {
        take_signals(); /* nothing reads libuv's any more, and the next run would not learn of them */
    }
    stop(server);
    *ret_end = server->end;
    int code = server->end == RF_END_REFUSED ? 1 : server->dropped_rows ? EXIT_ROWS_DROPPED : 0;
    rf_mem_free(server);
    return code;
}

int rf_server_run(const char *config_path)
{
    struct rf_process process = {.began_us = rf_clock_now().mono_us,
                                 .began_wall_ms = rf_clock_now().wall_ms};
    enum rf_end       end = RF_END_AGAIN;
    int               code = 0;
    rf_heap_fit(rf_memory_limit(""));
    rf_headroom_init(rf_memory_limit(""));
    rf_blame_own_thread();
    if (!get_random(&process.number, sizeof(process.number))) {
        return 1;
    }
    while (end == RF_END_AGAIN) {
        end = RF_END_STOPPED;
        code = run_once(config_path, &process, &end);
        process.n_restarts++;
    }
    rf_quarantine_close();
    rf_blame_close();
    return code;
}

/* The check of hooks: a log with changes of all kinds, which the plugin gets in a process of its own, as in the server. */
#include <inttypes.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/file.h"
#include "base/rng.h"
#include "cli/plugin_check/check.h"
#include "cli/term/output.h"
#include "format/set.h"
#include "hooks/hooks.h"
#include "io/clock.h"
#include "io/fs_posix.h"
#include "plugins/call/tracer.h"

#define TABLE 1000u
#define CHANGES 3000u
#define GROUP 100u         /* changes that are written together */
#define PATIENCE_MS 30000u /* without progress: failed */
#define VALUE_MAX (64u * 1024)

static const struct rf_log_run log_run = {.secret = 1, .first_segment = 1, .first_seq = {1}};

struct checking {
    struct rf_rng    rng;
    struct rf_hooks *hooks;
    struct rf_wal   *wal;
    char             dir[64];
    uint8_t          value[VALUE_MAX];
};

/* ---- The log ------------------------------------------------------------------------------ */

static bool write_group(struct rf_wal *wal)
{
    bool began = rf_wal_begin(wal, true);
    rf_wal_run(wal);
    return began && rf_ok(rf_wal_end(wal));
}

/* Two values that were written at the same time. */
static bool make_siblings(struct rf_row *row)
{
    struct rf_row       one = {0};
    struct rf_row       two = {0};
    struct rf_row       nothing = {.key = row->key};
    struct rf_set_write write = {.dot = {row->version.hlc, 1}, .value = row->value};
    bool                made = rf_ok(rf_set_write(&nothing, &write, &one));
    write.dot = (struct rf_version){row->version.hlc + 1, 2};
    made = made && rf_ok(rf_set_write(&one, &write, &two));
    rf_blob_drop(one.blob);
    *row = made ? two : *row;
    return made;
}

/* Keys and values of any bytes, empty and large values, deletes, siblings. */
static bool add_change(struct checking *checking, uint32_t number)
{
    uint8_t  key[40];
    uint64_t seq = 0;
    uint64_t kind = rf_rng_below(&checking->rng, 20);
    size_t   size = (size_t)rf_rng_below(&checking->rng, kind == 0 ? VALUE_MAX : 100);
    size_t   key_size = 1 + (size_t)rf_rng_below(&checking->rng, sizeof(key));
    for (size_t i = 0; i < key_size; i++) {
        key[i] = (uint8_t)rf_rng_below(&checking->rng, 256);
    }
    struct rf_row row = {
        .version = {rf_hlc_make(1766500000000 + number, 0), 1},
        .expiry_ms = kind == 1 ? 1766600000000 : 0,
        .flags = kind == 2 ? RF_ROW_TOMBSTONE : 0,
        .key = rf_slice(key, key_size),
        .value = rf_slice(checking->value, kind == 2 ? 0 : size),
    };
    if (kind == 3 && !make_siblings(&row)) {
        return false;
    }
    struct rf_wal_record record = {.table = TABLE, .token = number, .row = row};
    bool                 added = rf_ok(rf_wal_append(checking->wal, &record, &seq));
    rf_blob_drop(row.blob);
    return added;
}

static bool add_changes(struct checking *checking, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++) {
        if (!add_change(checking, i) || (i % GROUP == GROUP - 1 && !write_group(checking->wal))) {
            return false;
        }
    }
    return true;
}

static bool begin_log(struct checking *checking)
{
    char                 dir[80];
    struct rf_wal_config config = {
        .fs = rf_fs_posix(),
        .dir = dir,
        .n_shards = 1,
        .n_partitions = 1,
        .secret = log_run.secret,
        .segment = log_run.first_segment,
        .next_seq = log_run.first_seq[0],
        .segment_max = 1 << 20,
    };
    snprintf(checking->dir, sizeof(checking->dir), "/tmp/ringfort-check-XXXXXX");
    if (mkdtemp(checking->dir) == NULL) {
        return false;
    }
    snprintf(dir, sizeof(dir), "%s/wal", checking->dir);
    return mkdir(dir, 0700) == 0 && rf_ok(rf_wal_new(&config, &checking->wal));
}

/* ---- The rules ---------------------------------------------------------------------------- */

static uint64_t now_ms(void)
{
    return rf_clock_now().mono_us / 1000;
}

/* Waits until the hook has acknowledged the first n records of the log. False at once when it has ended more often than expected. */
static bool wait_for(const struct checking *checking, uint64_t n, uint64_t restarts)
{
    uint64_t seen = 0;
    for (uint64_t since_ms = now_ms(); now_ms() < since_ms + PATIENCE_MS;) {
        struct rf_hook_status status = rf_hooks_status(checking->hooks, 0);
        if (status.restarts > restarts) {
            return false;
        }
        if (status.position > n) { /* it is the number of the next one */
            return true;
        }
        bool is_debugged = rf_tracer_has_process((pid_t)status.pid);
        since_ms = status.changes > seen || is_debugged ? now_ms() : since_ms;
        seen = status.changes;
        (void)usleep(2000);
    }
    return false;
}

static bool takes_changes(struct checking *checking)
{
    return add_changes(checking, CHANGES) && wait_for(checking, CHANGES, 0) &&
           rf_hooks_status(checking->hooks, 0).restarts == 0;
}

static bool survives_kill(struct checking *checking)
{
    struct rf_hook_status before = rf_hooks_status(checking->hooks, 0);
    if (before.pid == 0 || kill((pid_t)before.pid, SIGKILL) != 0 ||
        !add_changes(checking, CHANGES)) {
        return false;
    }
    return wait_for(checking, 2 * CHANGES, 1) && rf_hooks_status(checking->hooks, 0).restarts == 1;
}

static bool ends(struct checking *checking)
{
    uint64_t begin_ms = now_ms();
    rf_hooks_stop(checking->hooks);
    return now_ms() < begin_ms + RF_HOOK_GOODBYE_MS;
}

static const struct rule {
    const char *text;
    bool (*holds)(struct checking *checking);
} rules[] = {
    {"takes changes of all kinds: binary keys, large and empty values, deletes, siblings",
     takes_changes},
    {"continues after it was killed", survives_kill},
    {"ends when the server does", ends},
};

static bool check_rules(struct checking *checking)
{
    for (size_t i = 0; i < sizeof(rules) / sizeof(rules[0]); i++) {
        uint64_t begin_ms = now_ms();
        bool     holds = rules[i].holds(checking);
        printf("%s%s (%" PRIu64 " ms)\n", holds ? "ok        " : "FAILED    ", rules[i].text,
               now_ms() - begin_ms);
        (void)fflush(stdout);
        if (!holds) {
            printf("\nThe log above has the reason, unless the hook did not respond within %u s.\n",
                   PATIENCE_MS / 1000);
            return false;
        }
    }
    return true;
}

bool rf_check_hook(const char *dir, const struct rf_plugin_notes *notes, const void *options)
{
    static struct checking checking;
    struct rf_hook_task   *task = NULL;
    checking = (struct checking){.rng = {.state = 1}};
    bool ready = begin_log(&checking);
    checking.hooks = ready ? rf_hooks_new(checking.dir) : NULL;
    ready = checking.hooks != NULL &&
            rf_ok(rf_hooks_add(checking.hooks, "check", notes->note.name, 1 << 30, &task));
    bool good = false;
    if (ready) {
        snprintf(task->node, sizeof(task->node), "check");
        snprintf(task->plugin_dir, sizeof(task->plugin_dir), "%s", dir);
        memcpy(task->options, options, sizeof(task->options));
        task->content_hash = notes->content_hash;
        task->table_id = TABLE;
        task->timeout_ms = PATIENCE_MS;
        good = rf_ok(rf_hooks_start(checking.hooks, &log_run)) && check_rules(&checking);
        rf_hooks_stop(checking.hooks);
    } else {
        rf_notice("cannot make the files of the check in %s", checking.dir);
    }
    rf_hooks_free(checking.hooks);
    rf_wal_free(checking.wal);
    rf_remove_tree(checking.dir);
    return good;
}

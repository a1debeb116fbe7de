/* The command `storage restore`. The storage layer copies the files, and this file makes the decisions that need the cluster map. */
#include <stdio.h>

#include "cli/backup/rights.h"
#include "cli/command/command.h"
#include "cli/command/json.h"
#include "cli/term/output.h"
#include "cli/term/progress.h"
#include "cli/offline/snapshot_map.h"
#include "format/restored.h"
#include "io/fs_posix.h"
#include "ring/map_rights.h"
#include "ring/map_tables.h"
#include "storage/file/whole_file.h"
#include "storage/restore.h"

static struct {
    const char *data_dir;
    bool        whole_cluster;
} options;

static const struct rf_cli_option option_table[] = {
    {"data-dir", "DIR", "the new data directory; it must be empty or not exist",
     .text = &options.data_dir},
    {"whole-cluster", NULL, "all nodes are being restored, so none has newer data",
     .flag = &options.whole_cluster},
    {0},
};

/* The information collected from the cluster maps in the snapshots. */
struct maps {
    struct rf_map newest; /* has epoch 0 if no snapshot contains a map */
    const char   *newest_dir;
    struct rf_buf tables; /* entries written by rf_restored_put_table */
    struct rf_buf definitions;
    bool          is_alone; /* the node was the only member */
};

static void print_damage(void *argument, const struct rf_finding *finding)
{
    (void)argument;
    printf("%s %s:%llu: %s\n", finding->damage ? "CORRUPT" : "note   ", finding->path,
           (unsigned long long)finding->offset, finding->what);
}

static struct rf_result note_source(struct maps *maps, const struct rf_restore_source *source)
{
    struct rf_map map = {0};
    RF_TRY(rf_snapshot_map_read(source, &map));
    struct rf_restored_table table = {.table = source->manifest.table,
                                      .layout = map.layout,
                                      .taken_ms = source->manifest.wall_ms,
                                      .kept_since_ms = source->manifest.kept_since_ms};
    for (uint32_t i = 0; i < map.n; i++) {
        table.n_gone += map.members[i].state == RF_MEMBER_LEFT;
    }
    rf_restored_put_table(&maps->tables, &table);
    if (map.epoch > maps->newest.epoch) {
        rf_map_fini(&maps->newest);
        maps->newest = map;
        maps->newest_dir = source->dir;
    } else {
        rf_map_fini(&map);
    }
    return rf_result(RF_OK);
}

/* The planning callback of struct rf_restore. It checks that the snapshots belong together. */
static struct rf_result plan_restore(void *argument, const struct rf_restore_source *sources,
                                     uint32_t n, struct rf_restore_plan *ret_plan,
                                     char ret_why[RF_RESTORE_WHY])
{
    struct maps *maps = argument;
    for (uint32_t i = 0; i < n; i++) {
        struct rf_result noted = note_source(maps, &sources[i]);
        if (!rf_ok(noted)) {
            snprintf(ret_why, RF_RESTORE_WHY, "%.200s: its cluster map cannot be read: %s",
                     sources[i].dir, rf_rc_text(noted.rc));
            return noted;
        }
    }
    for (uint32_t i = 0; i < n; i++) {
        if (rf_map_has_dropped(&maps->newest, sources[i].manifest.table)) {
            snprintf(
                ret_why, RF_RESTORE_WHY,
                "%.160s: its table was dropped before %.160s was taken, so the node would delete "
                "these rows. Leave out one of the two",
                sources[i].dir, maps->newest_dir);
            return rf_result(RF_INVALID_VALUE);
        }
    }
    if (maps->newest.n_tables != 0) {
        rf_map_tables_write(&maps->definitions, &maps->newest);
    }
    maps->is_alone =
        maps->newest.n == 1 && maps->newest.members[0].node == sources[0].manifest.node;
    *ret_plan = (struct rf_restore_plan){.tables = rf_buf_slice(&maps->tables),
                                         .definitions = rf_buf_slice(&maps->definitions),
                                         .gathers = maps->newest.n != 0 && !maps->is_alone};
    return rf_result(maps->tables.failed || maps->definitions.failed ? RF_NO_MEMORY : RF_OK);
}

/* Writes a marker file that makes the node deactivate the restored roles and tokens, because no node knows which were revoked after the snapshots. */
static struct rf_result deactivate_rights(const struct rf_map *map, char ret_why[RF_RESTORE_WHY])
{
    char text[64];
    snprintf(text, sizeof(text), RF_RESTORED_RIGHTS_HEAD "%llu\n",
             (unsigned long long)rf_map_restores(map));
    struct rf_result result = rf_whole_file_write(rf_fs_posix(), options.data_dir,
                                                  RF_RESTORED_RIGHTS_FILE, rf_slice_str(text));
    if (!rf_ok(result)) {
        snprintf(ret_why, RF_RESTORE_WHY, "%.180s: %s; delete the directory, and restore again",
                 options.data_dir, rf_rc_text(result.rc));
    }
    return result;
}

static int print_restored(const struct rf_cli *cli, const struct rf_restored *restored,
                          bool deactivates)
{
    if (cli->json) {
        return rf_cli_print_json(
            json_pack("{so,so,sI,sI,sI,sI,sb}", "node",
                      json_sprintf("%016llx", (unsigned long long)restored->node), "cluster",
                      json_sprintf("%016llx", (unsigned long long)restored->cluster), "generation",
                      (json_int_t)restored->generation, "files", (json_int_t)restored->files,
                      "bytes", (json_int_t)restored->bytes, "rows", (json_int_t)restored->rows,
                      "whole_cluster", options.whole_cluster));
    }
    printf(
        "%s: node %016llx of cluster %016llx, %llu rows in %llu files, %llu bytes\n%s\n",
        options.data_dir, (unsigned long long)restored->node, (unsigned long long)restored->cluster,
        (unsigned long long)restored->rows, (unsigned long long)restored->files,
        (unsigned long long)restored->bytes,
        options.whole_cluster
            ? "it serves the data in the snapshots; restore every other node, too"
            : "it accepts writes, copies what it missed from the other nodes, and then serves reads");
    if (deactivates) {
        printf(
            "The roles and tokens in the snapshots are inactive, because some may have been revoked since.\n"
            "When the cluster runs, review them with `ringfort token ls` and `ringfort role ls`, and activate some or all:\n" RF_ACTIVATE_COMMANDS);
    }
    return RF_EXIT_OK;
}

static int run_storage_restore(struct rf_cli *cli)
{
    struct maps        maps = {0};
    struct rf_restored restored;
    struct rf_restore  restore = {
        /* Two passes: one to copy, and one to verify. */
        .fs = rf_progress_fs(cli->words, cli->n_words, 2),
        .snapshots = (const char *const *)cli->words,
        .n = (uint32_t)cli->n_words,
        .dir = options.data_dir,
        .whole_cluster = options.whole_cluster,
        .each = print_damage,
        .plan = plan_restore,
        .argument = &maps,
    };
    if (options.data_dir == NULL) {
        rf_notice("storage restore needs --data-dir DIR, an empty directory");
        return RF_EXIT_USAGE;
    }
    struct rf_result result = rf_restore_run(&restore, &restored);
    bool             deactivates = options.whole_cluster || maps.is_alone;
    if (rf_ok(result) && deactivates) {
        result = deactivate_rights(&maps.newest, restored.why);
    }
    rf_map_fini(&maps.newest);
    rf_buf_fini(&maps.tables);
    rf_buf_fini(&maps.definitions);
    if (!rf_ok(result)) {
        rf_notice("%s", restored.why[0] == 0 ? rf_rc_text(result.rc) : restored.why);
        return result.rc == RF_NOT_FOUND ? RF_EXIT_NOT_FOUND : RF_EXIT_FAILED;
    }
    return print_restored(cli, &restored, deactivates);
}

RF_COMMAND(storage_restore, .name = "storage restore", .words = {"DIR...", 1, 65536},
           .run = run_storage_restore, .options = option_table,
           .takes = "output data-dir whole-cluster",
           .help = "create a data directory from one node's snapshots",
           .example = "storage restore backup/*-monday --data-dir data");

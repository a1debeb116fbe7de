/* Exports items by merging the SSTables of one table's snapshots. It handles one storage partition at a time, so memory holds only one block
 * for each file of that partition. Snapshots of several nodes are reconciled as a strong read reconciles replicas. */
#include "cli/offline/snapshot_items.h"

#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "cli/backup/definition.h"
#include "cli/command/installed.h"
#include "cli/term/output.h"
#include "cli/term/progress.h"
#include "cli/offline/snapshot_map.h"
#include "cli/offline/snapshot_owners.h"
#include "http/json.h"
#include "io/clock.h"
#include "plugins/call/conflict.h"
#include "plugins/load/plugin_file.h"
#include "ring/map_regions.h"
#include "ring/map_tables.h"
#include "storage/job/snapshot.h"
#include "storage/part/merge_rows.h"

#define OPEN_FILES 256u

struct table_file {
    struct rf_sst *sst;
    const char    *dir;
    uint64_t       number;
    uint64_t       node; /* the node that took the snapshot */
};

struct dump {
    const struct rf_cli      *cli;
    const char               *definition_path, *plugin_path;
    struct rf_fs              fs;
    struct rf_restore_source *sources;
    uint64_t                 *layouts; /* the replica placement id of each snapshot */
    uint32_t                  n_sources;
    struct rf_snapshot_owners owners;
    int                       code; /* the exit code after a failure */
    char                      table[RF_SNAPSHOT_TABLE_MAX + 1];
    struct rf_map             map; /* the newest cluster map among the snapshots */
    struct rf_definition      definition;
    struct rf_registry       *registry;
    /* The plugin registry borrows this file's directory name. */
    struct rf_plugin_file plugin_file;
    struct rf_plugin_use *conflict; /* NULL if the table's definition is not known */
    struct rf_open_files  descriptors;
    struct table_file    *files; /* the SSTables of the current storage partition */
    uint32_t              n_files;
    uint64_t              now_ms;
    struct rf_buf         line;
};

/* Prints a message, and returns false. */
__attribute__((format(printf, 1, 2))) static bool fail(const char *format, ...)
{
    char    text[RF_ERR_TEXT_SIZE];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    rf_notice("%s", text);
    return false;
}

/* ---- The snapshots -------------------------------------------------------------------------- */

static bool read_source(struct dump *dump, struct rf_restore_source *source)
{
    const struct rf_snapshot_manifest *first = &dump->sources[0].manifest;
    const struct rf_snapshot_manifest *own = &source->manifest;
    char                               path[RF_SNAPSHOT_PATH];
    struct rf_map                      map = {0};
    snprintf(path, sizeof(path), "%.4100s/snapshot", source->dir);
    struct rf_result read = rf_snapshot_read(dump->fs, path, &source->buf, &source->manifest);
    if (!rf_ok(read)) {
        dump->code = read.rc == RF_NOT_FOUND ? RF_EXIT_NOT_FOUND : RF_EXIT_FAILED;
        return fail("%s: %s; --items takes directories of snapshots", path,
                    read.rc == RF_NOT_FOUND ? "not found" : rf_rc_text(read.rc));
    }
    if (own->cluster != first->cluster || own->table != first->table) {
        return fail("%s and %s are not snapshots of the same table in the same cluster",
                    dump->sources[0].dir, source->dir);
    }
    if (own->n_partitions != first->n_partitions) {
        return fail("the nodes of %s and %s differ in storage.partitions: dump them one by one",
                    dump->sources[0].dir, source->dir);
    }
    read = rf_snapshot_map_read(source, &map);
    dump->layouts[source - dump->sources] = map.layout;
    if (map.epoch > dump->map.epoch) {
        rf_map_fini(&dump->map);
        dump->map = map;
    } else {
        rf_map_fini(&map);
    }
    return rf_ok(read) ||
           fail("%s: its cluster map cannot be read: %s", source->dir, rf_rc_text(read.rc));
}

static bool read_sources(struct dump *dump)
{
    size_t n_files = 0;
    dump->sources = RF_NEW_ARRAY(struct rf_restore_source, (size_t)dump->cli->n_words);
    dump->layouts = RF_NEW_ARRAY(uint64_t, (size_t)dump->cli->n_words);
    if (dump->sources == NULL || dump->layouts == NULL) {
        return fail(RF_NO_MEMORY_TEXT);
    }
    for (int i = 0; i < dump->cli->n_words; i++) {
        struct rf_restore_source *source = &dump->sources[dump->n_sources++];
        source->dir = dump->cli->words[i];
        if (!read_source(dump, source)) {
            return false;
        }
        n_files += source->manifest.n_files;
    }
    struct rf_slice name = dump->sources[0].manifest.name;
    snprintf(dump->table, sizeof(dump->table), "%.*s", (int)name.size, (const char *)name.data);
    dump->files = RF_NEW_ARRAY(struct table_file, n_files + 1);
    return dump->files != NULL || fail(RF_NO_MEMORY_TEXT);
}

/* True if one of the snapshots is a complete snapshot of this node. */
static bool has_node(const struct dump *dump, uint64_t node)
{
    for (uint32_t i = 0; i < dump->n_sources; i++) {
        const struct rf_snapshot_manifest *manifest = &dump->sources[i].manifest;
        if (manifest->node == node &&
            memchr(manifest->incomplete, true, manifest->n_partitions) == NULL) {
            return true;
        }
    }
    return false;
}

/* Warns if the output may be incomplete. An acknowledged write is on at least write_quorum nodes, so it can be absent only if the
 * snapshots of that many nodes are missing. */
static void tell_of_gaps(const struct dump *dump)
{
    const struct rf_table_config *config = &dump->definition.config;
    int64_t                       owners = 0, absent = 0;
    struct rf_regions regions = rf_regions_or(&config->regions, rf_map_first_region(&dump->map), 1);
    for (uint32_t i = 0; i < dump->n_sources; i++) {
        const struct rf_snapshot_manifest *manifest = &dump->sources[i].manifest;
        if (memchr(manifest->incomplete, true, manifest->n_partitions) != NULL) {
            rf_notice("%s is not complete: its node had lost rows", dump->sources[i].dir);
        }
    }
    for (uint32_t i = 0; i < dump->map.n; i++) {
        const struct rf_map_member *member = &dump->map.members[i];
        if (rf_state_owns(member->state, 0) &&
            rf_regions_find(&regions, rf_rack_region_id(member->rack)) != regions.n) {
            owners++;
            absent += !has_node(dump, member->node);
        }
    }
    if (absent != 0 && absent >= config->write_quorum) {
        rf_notice("this is the data of %lld of %lld nodes, so %s. Give the snapshots of "
                  "all nodes at once",
                  (long long)(owners - absent), (long long)owners,
                  absent >= config->n
                      ? "it may have only a part of the keys"
                      : "it may lack writes and deletes that these nodes had missed");
    }
}

/* ---- The conflict plugin -------------------------------------------------------------------- */

/* Reads the table's definition from --definition, or else from the cluster map. Maps of
 * earlier releases lack tables that were defined in the nodes' files. */
static bool read_definition(struct dump *dump, bool *ret_known)
{
    const struct rf_map_table *table = rf_map_table(&dump->map, dump->table);
    const char                *file = dump->definition_path;
    struct rf_err              error;
    json_t *texts = file == NULL ? json_object() : rf_definitions_load(file, &error);
    if (texts == NULL) {
        return fail("%s", file == NULL ? RF_NO_MEMORY_TEXT : error.text);
    }
    if (file == NULL && table != NULL && table->text != NULL &&
        rf_table_id(table->name, table->incarnation) == dump->sources[0].manifest.table) {
        struct rf_slice saved = rf_slice(table->text->data, table->text->size);
        json_object_set_new(texts, dump->table,
                            json_stringn_nocheck((const char *)saved.data, saved.size));
    }
    const char *text = json_string_value(json_object_get(texts, dump->table));
    bool        good =
        text == NULL
            ? file == NULL || fail("%s does not define the table %s", file, dump->table)
            : rf_definition_parse(text, &dump->definition, &error) || fail("%s", error.text);
    *ret_known = text != NULL;
    json_decref(texts);
    return good;
}

static bool load_plugin(struct dump *dump)
{
    const struct rf_policy_config *config = &dump->definition.config.conflict;
    const struct rf_plugin        *plugin = NULL;
    struct rf_problems             problems = {0};
    char                           why[512];
    if (dump->plugin_path == NULL) {
        rf_cli_beside("../lib/ringfort/plugins", dump->plugin_file.dir);
    } else if (!rf_cli_plugin_file(dump->plugin_path, &dump->plugin_file)) {
        return false;
    } else if (strcmp(dump->plugin_file.name, config->plugin) != 0) {
        return fail("the conflict plugin of the table %s is %s, not %s", dump->table,
                    config->plugin, dump->plugin_file.name);
    }
    rf_guard_expect_faults(); /* a plugin failure then ends the command with an explanation */
    dump->registry = rf_registry_new(dump->plugin_file.dir);
    if (dump->registry == NULL) {
        return fail(RF_NO_MEMORY_TEXT);
    }
    if (!rf_ok(rf_registry_get(dump->registry, RF_KIND_CONFLICT, config->plugin, &plugin, why))) {
        return fail("the values of the table %s need its conflict plugin; give its file with "
                    "--plugin: %s",
                    dump->table, why);
    }
    bool good = rf_ok(rf_plugin_use_new(plugin, dump->table, dump->sources[0].manifest.table,
                                        config->options, &dump->definition.document,
                                        &dump->conflict, &problems)) ||
                fail("%s does not accept the table's options: %.*s", config->plugin,
                     (int)problems.text.size, (const char *)problems.text.data);
    rf_problems_fini(&problems);
    return good;
}

/* ---- Former owners -------------------------------------------------------------------------- */

/* Returns the token seed recorded in the table's SSTables, or 0 if none records it. */
static uint64_t find_token_seed(const struct dump *dump)
{
    for (uint32_t s = 0; s < dump->n_sources; s++) {
        const struct rf_snapshot_manifest *manifest = &dump->sources[s].manifest;
        struct rf_sst_info                 info;
        for (uint32_t i = 0; i < manifest->n_files; i++) {
            if (rf_ok(rf_snapshot_file(manifest, i, &info)) && info.table == manifest->table &&
                info.token_seed != 0) {
                return info.token_seed;
            }
        }
    }
    return 0;
}

/* Works out which nodes own each key, so that deleted items can be detected.
 * @param is_of_map the table's definition came from the cluster map */
static void find_owners(struct dump *dump, bool is_of_map)
{
    uint64_t seed = find_token_seed(dump);
    if (dump->n_sources == 1 || dump->map.layout <= 1 || seed == 0) {
        return; /* there is nothing to compare with, or the owners have never changed */
    }
    if (!is_of_map ||
        !rf_snapshot_owners_init(&dump->owners, &dump->map, &dump->definition, seed)) {
        rf_notice("the owners of the keys cannot be determined here, so the output may have items "
                  "that were deleted long ago, and that a former owner had kept");
        return;
    }
    for (uint32_t i = 0; i < dump->n_sources; i++) {
        if (dump->layouts[i] == dump->map.layout) {
            rf_snapshot_owners_add(&dump->owners, &dump->sources[i].manifest);
        }
    }
}

/* True if the merge's current row was deleted, and survives only on former owners of its range. */
static bool is_deleted(const struct dump *dump, const struct rf_merge_rows *merge)
{
    for (uint32_t i = 0; i < dump->n_files; i++) {
        const struct rf_merge_rows_source *source = &merge->sources[i];
        bool has_key = merge->only != NULL ? source == merge->only : source->current;
        if (has_key &&
            rf_snapshot_owners_include(&dump->owners, merge->token, dump->files[i].node)) {
            return false;
        }
    }
    return rf_snapshot_owners_prove_delete(&dump->owners, merge->token, merge->row);
}

/* ---- Items ---------------------------------------------------------------------------------- */

static void put_value(struct rf_buf *line, const struct rf_set_value *value)
{
    rf_json_base64(line, "value", value->bytes);
    rf_json_u64(line, "timestamp", rf_hlc_ms(value->dot.hlc));
    if (value->expiry_ms != 0) {
        rf_json_u64(line, "expires_at", value->expiry_ms);
    }
}

static bool print_item(struct rf_buf *line, struct rf_slice key, const struct rf_shown *values,
                       uint32_t n)
{
    rf_buf_clear(line);
    rf_json_open(line, NULL, "{");
    rf_json_key(line, key);
    if (n == 1) {
        put_value(line, &values[0].value);
    } else {
        rf_json_open(line, "siblings", "[");
        for (uint32_t i = 0; i < n; i++) {
            rf_json_open(line, NULL, "{");
            put_value(line, &values[i].value);
            rf_json_close(line, "}");
        }
        rf_json_close(line, "]");
    }
    rf_buf_append_str(line, "}\n");
    if (line->failed) {
        return fail(RF_NO_MEMORY_TEXT);
    }
    fwrite(line->data, 1, line->size, stdout);
    return ferror(stdout) == 0; /* main() reports a write error */
}

/* Prints a row as an item. A merging conflict plugin stores its own internal state, which is
 * converted to the value that a client would read, as `import` needs it. */
static bool print_row(struct dump *dump, const struct rf_row *row)
{
    if ((row->flags & RF_ROW_SET) == 0) {
        struct rf_shown one = {.value = {row->version, row->expiry_ms, row->value}};
        return !rf_row_live(row, dump->now_ms) || print_item(&dump->line, row->key, &one, 1);
    }
    if (dump->conflict == NULL) {
        return fail("the values of the table %s need its conflict plugin, which the snapshot does "
                    "not name: give the table definition file with --definition",
                    dump->table);
    }
    struct rf_shown_values shown = {0};
    enum rf_store_status   status = rf_conflict_show(dump->conflict, row, dump->now_ms, &shown);
    if (status != RF_STORE_FOUND) {
        return status == RF_STORE_ABSENT ||
               fail("%s cannot make the value of the key '%.*s'; the output is not complete",
                    dump->conflict->plugin, (int)row->key.size, (const char *)row->key.data);
    }
    bool good = print_item(&dump->line, row->key, shown.list, shown.n);
    rf_shown_values_fini(&shown);
    return good;
}

static bool fail_at(const struct table_file *file, const char *why)
{
    return fail("%s/%016llx.sst: %s; the output is not complete", file->dir,
                (unsigned long long)file->number, why);
}

static bool open_files(struct dump *dump, const struct rf_restore_source *source,
                       uint32_t partition)
{
    for (uint32_t i = 0; i < source->manifest.n_files; i++) {
        struct rf_sst_info info;
        char               path[RF_SNAPSHOT_PATH];
        struct rf_result   read = rf_snapshot_file(&source->manifest, i, &info);
        if (!rf_ok(read)) {
            return fail("%s/snapshot: %s", source->dir, rf_rc_text(read.rc));
        }
        if (info.table != source->manifest.table || info.partition != partition) {
            continue;
        }
        struct table_file file = {
            .dir = source->dir, .number = info.file, .node = source->manifest.node};
        snprintf(path, sizeof(path), "%.4100s/%016llx.sst", file.dir,
                 (unsigned long long)file.number);
        read = rf_sst_open(dump->fs, path, file.number, &file.sst);
        if (!rf_ok(read)) {
            return fail_at(&file, read.rc == RF_NOT_FOUND ? "not found" : rf_rc_text(read.rc));
        }
        dump->files[dump->n_files++] = file;
        rf_sst_share_descriptor(file.sst, &dump->descriptors);
        if (!rf_snapshot_same_file(rf_sst_info(file.sst), &info)) {
            return fail_at(&file, "it is not the file that the snapshot names");
        }
    }
    return true;
}

static bool merge_files(struct dump *dump)
{
    struct rf_merge_rows merge;
    struct rf_sst_extent block;
    uint32_t             failed = 0;
    bool                 good = true;
    struct rf_result     read = rf_merge_rows_init(&merge, dump->n_files);
    for (uint32_t i = 0; rf_ok(read) && i < dump->n_files; i++) {
        rf_merge_rows_add_whole_sst(&merge, dump->files[i].sst);
    }
    read = rf_ok(read) ? rf_merge_rows_start(&merge) : read;
    while (good && rf_ok(read) && !merge.end) {
        good = is_deleted(dump, &merge) || print_row(dump, merge.row);
        read = rf_merge_rows_next(&merge);
    }
    if (good && !rf_ok(read)) {
        good = rf_merge_rows_failed(&merge, &failed, &block)
                   ? fail_at(&dump->files[failed], rf_rc_text(read.rc))
                   : fail("%s; the output is not complete", rf_rc_text(read.rc));
    }
    rf_merge_rows_fini(&merge);
    return good;
}

static bool print_partition(struct dump *dump, uint32_t partition)
{
    bool good = true;
    for (uint32_t i = 0; good && i < dump->n_sources; i++) {
        good = open_files(dump, &dump->sources[i], partition);
    }
    good = good && merge_files(dump);
    while (dump->n_files != 0) {
        rf_sst_close(dump->files[--dump->n_files].sst);
    }
    return good;
}

int rf_snapshot_items_print(struct rf_cli *cli, const char *definition_path,
                            const char *plugin_path)
{
    struct dump dump = {.cli = cli,
                        .definition_path = definition_path,
                        .plugin_path = plugin_path,
                        .fs = rf_progress_fs(cli->words, cli->n_words, 1),
                        .code = RF_EXIT_FAILED,
                        .now_ms = rf_clock_now().wall_ms};
    bool        known = false;
    rf_open_files_init(&dump.descriptors, OPEN_FILES);
    bool good =
        read_sources(&dump) && read_definition(&dump, &known) && (!known || load_plugin(&dump));
    if (good) {
        tell_of_gaps(&dump);
        find_owners(&dump, known && definition_path == NULL);
        cli->prints_lines = true;
        rf_output_exact(false);
    }
    for (uint32_t p = 0; good && p < dump.sources[0].manifest.n_partitions; p++) {
        good = print_partition(&dump, p);
    }
    for (uint32_t i = 0; i < dump.n_sources; i++) {
        rf_buf_fini(&dump.sources[i].buf);
    }
    rf_snapshot_owners_fini(&dump.owners);
    rf_mem_free(dump.layouts);
    rf_mem_free(dump.sources);
    rf_mem_free(dump.files);
    rf_mem_free(dump.conflict);
    rf_registry_free(dump.registry);
    rf_definition_fini(&dump.definition);
    rf_map_fini(&dump.map);
    rf_open_files_fini(&dump.descriptors);
    rf_buf_fini(&dump.line);
    return good ? RF_EXIT_OK : dump.code;
}

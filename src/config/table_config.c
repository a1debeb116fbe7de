#include "config/hook_config.h"

#include <dirent.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/hash.h"
#include "base/mem.h"
#include "config/environment.h"
#include "config/index_config.h"
#include "config/regions_config.h"
#include "config/storage_config.h"
#include "config/tree_text.h"

#define AT(field) (uint32_t)offsetof(struct rf_table_config, field)
#define DAY_MS INT64_C(86400000)
#define GIB (INT64_C(1) << 30)
#define START RF_EFFECT_AT_START
#define LIVE RF_EFFECT_LIVE

/* path, type, offset, min, max, default, choices, effect, doc */
const struct rf_setting rf_table_settings[] = {
    {"version", RF_SET_VERSION, AT(version), 1, 1, NULL, NULL, START, "format of this file: 1"},
    {"table", RF_SET_NAME, AT(table), 1, 63, NULL, NULL, START, "name of the table"},
    {"replication.n", RF_SET_INT, AT(n), 1, 8, "3", NULL, START,
     "replication factor (N): the number of replicas of each item"},
    {"replication.write_quorum", RF_SET_INT, AT(write_quorum), 1, 8, "2", NULL, START,
     "write consistency level (W): the acknowledgements that a write needs. Unless set, a majority of n "
     "where 2 does not suit n"},
    {"replication.read_quorum", RF_SET_INT, AT(read_quorum), 1, 8, "2", NULL, START,
     "read consistency level (R): the responses that a strongly consistent read needs. Unless set, a "
     "majority of n where 2 does not suit n"},
    {"replication.regions", RF_SET_SUBTREE, AT(regions_tree), 0, 0, "", NULL, START,
     "replication factor in each region, such as {main: 3, us: 3}, instead of n and its quorums; at most "
     "9 replicas in total"},
    {"replication.quorum", RF_SET_NAME, AT(quorum), 1, 63, "", NULL, START,
     "with regions, the replicas of which a request needs a majority: local (its own region's, like "
     "`LOCAL_QUORUM`), the name of a region, or global (all)"},
    {"replication.weak", RF_SET_BOOL, AT(weak), 0, 0, "false", NULL, START,
     "allow R + W <= N: strong reads may then miss writes"},
    {"read_repair", RF_SET_CHOICE, AT(read_repair), 0, 0, "confirm", "confirm|background", START,
     "read repair mode. confirm: a strong read that finds stale replicas responds after repairing them "
     "(blocking). background: it responds immediately"},
    {"key_groups.delimiter", RF_SET_TEXT, AT(delimiter), 1, RF_DELIMITER_MAX, "", NULL, START,
     "keys that are equal up to this delimiter form a key group (like a partition key), which is stored "
     "together and listed in order. It cannot be changed"},
    {"key_groups.parts", RF_SET_INT, AT(group_parts), 1, 16, "1", NULL, START,
     "which occurrence of the delimiter ends the group part of a key. It cannot be changed"},
    {"placement.plugin", RF_SET_NAME, AT(placement.plugin), 1, 63, "placement-rack", NULL, START,
     "replica placement strategy: decides which nodes hold the replicas"},
    {"placement.options", RF_SET_SUBTREE, AT(placement.options), 0, 0, "", NULL, START,
     "options of the plugin"},
    {"conflict.plugin", RF_SET_NAME, AT(conflict.plugin), 1, 63, "conflict-lww", NULL, START,
     "conflict resolution, such as last write wins: decides which version of an item survives"},
    {"conflict.options", RF_SET_SUBTREE, AT(conflict.options), 0, 0, "", NULL, START,
     "options of the plugin"},
    {"compaction.plugin", RF_SET_NAME, AT(compaction.plugin), 1, 63, "compaction-stl", NULL, START,
     "compaction strategy: decides which SSTables are compacted"},
    {"compaction.options", RF_SET_SUBTREE, AT(compaction.options), 0, 0, "", NULL, START,
     "options of the plugin"},
    {"storage.plugin", RF_SET_NAME, AT(storage.plugin), 1, 63, "storage-lsm", NULL, START,
     "storage engine of the table: storage-lsm, storage-lmdb, storage-memory, or another plugin"},
    {"storage.options", RF_SET_SUBTREE, AT(storage.options), 0, 0, "", NULL, START,
     "options of the plugin"},
    {"durability", RF_SET_CHOICE, AT(durability), 0, 0, "node", "node|group|interval|none", LIVE,
     "when the write-ahead log is synced. node: the value of storage.durability. group: group commit, so "
     "acknowledged writes are on disk (fdatasync). interval (10ms) or {interval: TIME}: a power failure "
     "loses at most the writes of that time. none: the operating system decides when to write"},
    {"durability.interval", RF_SET_TIME, AT(interval_ms), 1, 60000, "", NULL, LIVE,
     "time between syncs"},
    {"compression", RF_SET_CHOICE, AT(compression), 0, 0, "lz4", "none|lz4|zstd", LIVE,
     "compression of SSTables. zstd halves the disk usage of JSON, but reads and compactions cost more; "
     "existing files change when they are compacted"},
    {"ttl", RF_SET_TIME, AT(ttl_ms), 1000, 3650 * DAY_MS, "", "none", START,
     "default time to live (TTL), for items that are written without one"},
    {"max_ttl", RF_SET_TIME, AT(max_ttl_ms), 1000, 3650 * DAY_MS, "", "none", START,
     "maximum time to live (TTL); when it is set, every item expires"},
    {"tombstone_grace", RF_SET_TIME, AT(tombstone_grace_ms), 1000, 3650 * DAY_MS, "10d", NULL,
     START,
     "minimum time for which a tombstone (delete marker) is kept, like Cassandra's `gc_grace_seconds`; at "
     "least four times limits.request_timeout"},
    {"row_cache", RF_SET_SIZE, AT(row_cache_bytes), 0, 64 * GIB, "off", "off", LIVE,
     "size of the row cache for frequently read items, on each node"},
    {"requests_per_second", RF_SET_INT, AT(requests_per_second), 0, 10000000, "0", NULL, START,
     "rate limit for item requests to the table, across the cluster; 0: no limit"},
    {"bloom_bits_per_key", RF_SET_INT, AT(bloom_bits_per_key), 0, 32, "10", NULL, LIVE,
     "size of the Bloom filters; 0: no filters. Existing files change when they are compacted"},
    {"default_consistency", RF_SET_CHOICE, AT(default_consistency), 0, 0, "eventual",
     "eventual|strong", START, "default consistency level, for reads that do not specify one"},
    {"indexes", RF_SET_SUBTREE, AT(indexes), 0, 0, "", NULL, START,
     "up to 8 secondary indexes, by name. Each is a list of JSON fields, such as `by_status: /status /placed`, "
     "or {plugin, options, scope}"},
    {"hooks", RF_SET_SUBTREE, AT(hooks), 0, 0, "", NULL, START,
     "a list of hook plugins that receive the changes of the table: {plugin, options, backlog, timeout}"},
    {"restored_from", RF_SET_NAMES, AT(restored_from), 0, 0, "", NULL, START,
     "the tables of which this one is a copy, recorded by a restore under another name. The table is "
     "audited like them"},
    {"restoring", RF_SET_SUBTREE, AT(restoring_tree), 0, 0, "", NULL, START,
     "not for definition files: `ringfort backup restore` records its progress here while it fills the table"},
};
const uint32_t rf_n_table_settings = sizeof(rf_table_settings) / sizeof(rf_table_settings[0]);

/* Quorums that the file does not name are 2 wherever that is valid, as they always were. Elsewhere they are a majority. */
static void fit_quorums(struct rf_table_config *config, const struct rf_document *document)
{
    const struct rf_tree *n = rf_tree_find(document, "replication.n");
    if (n == NULL || config->n == 0 ||
        (config->n >= 2 &&
         (config->weak || config->read_quorum + config->write_quorum > config->n))) {
        return;
    }
    if (rf_tree_find(document, "replication.write_quorum") == NULL) {
        config->write_quorum = config->n / 2 + 1;
    }
    if (rf_tree_find(document, "replication.read_quorum") == NULL) {
        config->read_quorum = config->n / 2 + 1;
    }
}

static void take_groups(struct rf_table_config *config, const struct rf_document *document,
                        struct rf_problems *problems)
{
    const struct rf_tree *rule = rf_tree_find(document, "key_groups");
    size_t                size = strlen(config->delimiter);
    if (size != 0) {
        config->groups.parts = (uint8_t)config->group_parts;
        config->groups.delimiter_size = (uint8_t)size;
        memcpy(config->groups.delimiter, config->delimiter, size);
    } else if (rule != NULL && rule->kind == RF_TREE_MAP &&
               rf_tree_find(document, "key_groups.delimiter") == NULL) {
        /* A bare ~ is null. Taking that for "no groups" would be a mistake that cannot be undone. */
        rf_problem_at(problems, document, rule->line, rule->column,
                      "key_groups: name the delimiter, in quotes: delimiter: \"/\"");
    }
}

/* Checks values that depend on each other. */
static void check_together(const struct rf_table_config *config, const struct rf_document *document,
                           struct rf_problems *problems)
{
    const struct rf_tree *place = rf_tree_get(&document->root, "replication");
    uint32_t              line = place == NULL ? 1 : place->line;
    uint32_t              column = place == NULL ? 1 : place->column;
    if (config->n == 0 || config->write_quorum == 0 || config->read_quorum == 0 ||
        config->regions_tree != NULL) {
        /* one of them is wrong by itself and was reported before, or the regions give them */
    } else if (config->write_quorum > config->n || config->read_quorum > config->n) {
        rf_problem_at(problems, document, line, column,
                      "replication: a quorum above n = %lld can never be met",
                      (long long)config->n);
    } else if (config->read_quorum + config->write_quorum <= config->n && !config->weak) {
        rf_problem_at(problems, document, line, column,
                      "replication: read_quorum + write_quorum must be above n, or strong reads "
                      "may miss writes; to accept that, write `weak: true`");
    }
    if (config->max_ttl_ms != 0 && config->ttl_ms > config->max_ttl_ms) {
        const struct rf_tree *ttl = rf_tree_get(&document->root, "ttl");
        rf_problem_at(problems, document, ttl->line, ttl->column, "ttl: above max_ttl");
    }
}

/* Definitions in maps, backups and table files may have a setting that never had an effect. Takes it out, and returns whether it was there. */
static bool drop_sloppy(struct rf_document *document, struct rf_problems *problems)
{
    struct rf_tree *section = (struct rf_tree *)(uintptr_t)rf_tree_find(document, "replication");
    const struct rf_tree *sloppy = rf_tree_find(document, "replication.sloppy");
    if (sloppy != NULL) {
        rf_warning_at(problems, document, sloppy->key_line, sloppy->key_column, RF_SLOPPY_IS_GONE);
        rf_tree_remove(section, (uint32_t)(sloppy - section->children));
    }
    return sloppy != NULL;
}

/* @param before number of problems before the document was parsed */
static struct rf_result take_document(struct rf_document     *ret_document,
                                      struct rf_table_config *ret_config,
                                      struct rf_problems *problems, uint32_t before)
{
    struct rf_table_config config = {.names_sloppy = drop_sloppy(ret_document, problems)};
    (void)rf_schema_apply(rf_table_settings, rf_n_table_settings, ret_document, &ret_document->root,
                          &config, problems)
        .rc;
    rf_hooks_config_take(&config, ret_document, problems);
    rf_indexes_config_take(&config, ret_document, problems);
    rf_storage_config_check(&config, ret_document, problems);
    rf_restoring_take(config.restoring_tree, ret_document, &config.restoring, problems);
    if (ret_document->whole && ret_document->root.kind == RF_TREE_MAP) {
        fit_quorums(&config, ret_document);
        rf_regions_config_take(&config, ret_document, problems);
        take_groups(&config, ret_document, problems);
        check_together(&config, ret_document, problems);
    }
    if (problems->count != before) {
        return rf_result(RF_CONFIG_INVALID);
    }
    *ret_config = config;
    return rf_result(RF_OK);
}

struct rf_result rf_table_config_parse(const char *path, struct rf_slice source,
                                       struct rf_table_config *ret_config,
                                       struct rf_document     *ret_document,
                                       struct rf_problems     *problems)
{
    uint32_t before = problems->count;
    (void)rf_tree_parse(path, source, ret_document, problems).rc;
    return take_document(ret_document, ret_config, problems, before);
}

/* ---- Options ------------------------------------------------------------------------------ */

uint64_t rf_tree_digest(const struct rf_tree *tree, uint64_t seed)
{
    struct rf_tree_walk walk = {.next = tree};
    uint64_t            digest = seed;
    for (const struct rf_tree *node = NULL; (node = rf_tree_next(&walk)) != NULL;) {
        uint64_t shape = (uint64_t)node->kind << 32 | node->n_children;
        digest = rf_hash64(rf_slice_str(node->key == NULL ? "" : node->key), digest ^ shape);
        digest = rf_hash64(rf_slice_str(node->text == NULL ? "" : node->text), digest);
    }
    return digest;
}

uint64_t rf_table_options_digest(const struct rf_table_config *config)
{
    return rf_tree_digest(config->placement.options, 1) ^
           rf_tree_digest(config->conflict.options, 2) ^
           rf_tree_digest(config->compaction.options, 3) ^ rf_tree_digest(config->hooks, 4) ^
           rf_tree_digest(config->indexes, 5) ^ rf_tree_digest(config->storage.options, 0);
}

/* ---- A directory of them ------------------------------------------------------------------ */

static int is_table_file(const struct dirent *entry)
{
    const char *end = strrchr(entry->d_name, '.');
    return entry->d_name[0] != '.' && end != NULL &&
           (strcmp(end, ".yaml") == 0 || strcmp(end, ".yml") == 0);
}

/* Other nodes get the definition from the map, where no variable is replaced, so its text needs the values. The options of hooks are the
 * exception: they may be secrets, and decide nothing about the table's rows. */
static void resolve_variables(struct rf_document *document, struct rf_problems *problems)
{
    if (!rf_environment_expand(document, problems)) {
        return;
    }
    const struct rf_tree *hooks = rf_tree_get(&document->root, "hooks");
    for (uint32_t h = 0; hooks != NULL && h < hooks->n_children; h++) {
        const struct rf_tree *options = rf_tree_get(&hooks->children[h], "options");
        for (uint32_t i = 0; options != NULL && i < options->n_children; i++) {
            options->children[i].verbatim = true;
        }
    }
    rf_tree_write(&document->root, true, &document->resolved);
    if (document->resolved.failed) {
        rf_problem(problems, "out of memory");
    }
}

/* Names of the tables that were found so far. */
struct found {
    uint32_t n, n_hooks, n_engines;
    char     names[RF_TABLES_MAX][64];
};

struct loading {
    const struct rf_node_config *node; /* whose files they are; NULL: they are for `table apply` */
    void (*take)(void *user, const struct rf_table_file *file);
    void               *user;
    struct rf_problems *problems;
    struct found        found;
};

static bool is_new(struct found *found, const struct rf_table_file *file,
                   struct rf_problems *problems)
{
    const struct rf_tree *place = rf_tree_get(&file->document->root, "table");
    const char           *name = file->config->table;
    for (uint32_t i = 0; i < found->n; i++) {
        if (strcmp(found->names[i], name) == 0) {
            rf_problem_at(problems, file->document, place->line, place->column,
                          "table '%s' is defined twice", name);
            return false;
        }
    }
    if (found->n == RF_TABLES_MAX) {
        rf_problem_at(problems, file->document, place->line, place->column,
                      "too many tables (at most %u)", RF_TABLES_MAX);
        return false;
    }
    found->n_hooks += file->config->n_hooks;
    if (found->n_hooks > RF_HOOKS_MAX) {
        rf_problem_at(problems, file->document, place->line, place->column,
                      "too many hooks in all tables (at most %u)", RF_HOOKS_MAX);
        return false;
    }
    snprintf(found->names[found->n++], sizeof(found->names[0]), "%s", name);
    return true;
}

static void take_table(void *user, struct rf_document *document, uint32_t before)
{
    struct loading        *loading = user;
    struct rf_problems    *problems = loading->problems;
    struct rf_table_config table;
    struct rf_table_file   file = {document->path, &table, document};
    if (loading->node != NULL) {
        resolve_variables(document, problems);
    } else {
        rf_environment_warn(document, problems);
    }
    const struct rf_tree *restoring = rf_tree_get(&document->root, "restoring");
    if (restoring != NULL) {
        rf_problem_at(problems, document, restoring->key_line, restoring->key_column,
                      "restoring: only `ringfort backup restore` sets it; remove this line");
        return;
    }
    if (rf_ok(take_document(document, &table, problems, before)) &&
        is_new(&loading->found, &file, problems) &&
        (loading->node == NULL ||
         (rf_hooks_config_allowed(loading->node, &file, problems) &&
          rf_storage_config_allowed(loading->node, &file, loading->found.n_engines, problems)))) {
        loading->found.n_engines += !rf_storage_is_built_in(&table);
        loading->take(loading->user, &file);
    }
}

struct rf_result rf_table_files_load(char *const *paths, int n,
                                     void (*take)(void *user, const struct rf_table_file *file),
                                     void *user, struct rf_problems *problems)
{
    uint32_t       before = problems->count;
    struct loading loading = {.take = take, .user = user, .problems = problems};
    for (int i = 0; i < n; i++) {
        rf_tree_load_each(paths[i], take_table, &loading, problems);
    }
    return rf_result(problems->count == before ? RF_OK : RF_CONFIG_INVALID);
}

void rf_table_dir_each(const struct rf_node_config *config,
                       void (*take)(void *user, struct rf_document *document, uint32_t before),
                       void *user, struct rf_problems *problems)
{
    struct dirent **names = NULL;
    const char     *dir = config->tables_dir;
    int             n = scandir(dir, &names, is_table_file, alphasort);
    if (n < 0) {
        rf_problem_of(problems, config->path, "tables_dir", "cannot read %s: %m", dir);
    }
    for (int i = 0; i < n; i++) {
        char path[RF_PATH_MAX + 300];
        snprintf(path, sizeof(path), "%s/%s", dir, names[i]->d_name);
        rf_tree_load_each(path, take, user, problems);
        free(names[i]);
    }
    free(names);
}

struct rf_result rf_table_dir_load(const struct rf_node_config *config,
                                   void (*take)(void *user, const struct rf_table_file *file),
                                   void *user, struct rf_problems *problems)
{
    uint32_t        before = problems->count;
    struct loading *loading = RF_NEW(struct loading);
    if (loading == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    loading->node = config;
    loading->take = take;
    loading->user = user;
    loading->problems = problems;
    rf_table_dir_each(config, take_table, loading, problems);
    rf_mem_free(loading);
    return rf_result(problems->count == before ? RF_OK : RF_CONFIG_INVALID);
}

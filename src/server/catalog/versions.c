#include "server/catalog/versions.h"

#include "base/assert.h"
#include "server/catalog/indexes.h"

static struct rf_plugin_use **list_uses(const struct rf_catalog *catalog, size_t *ret_n)
{
    *ret_n = catalog->uses.size / sizeof(struct rf_plugin_use *);
    return (struct rf_plugin_use **)(void *)catalog->uses.data;
}

void rf_versions_track(struct rf_catalog *catalog, struct rf_plugin_use *use)
{
    size_t size = catalog->uses.size;
    if (use != NULL) {
        rf_buf_append(&catalog->uses, (const void *)&use, sizeof(struct rf_plugin_use *));
    }
    if (catalog->uses.size != size) {
        rf_plugin_use_take(use);
    }
}

static bool calls(const struct rf_plugin_use *use, const struct rf_plugin *plugin)
{
    return use != NULL && use->ops == &plugin->ops;
}

void rf_versions_sweep(struct rf_catalog *catalog)
{
    size_t                 n = 0, n_held = 0;
    struct rf_plugin_use **uses = list_uses(catalog, &n);
    for (size_t u = 0; u < n; u++) {
        /* catalog->uses holds the last reference to this plugin instance. */
        if (atomic_load(&uses[u]->extra_refs) == 0) {
            rf_plugin_use_drop(uses[u]);
        } else {
            uses[n_held++] = uses[u];
        }
    }
    catalog->uses.size = n_held * sizeof(struct rf_plugin_use *);
    if (catalog->uses.failed) {
        /* The list of plugin instances is incomplete for lack of memory, so a plugin that looks unused may still be in use. */
        return;
    }
    for (uint32_t i = rf_registry_count(catalog->registry); i-- > 0;) {
        const struct rf_plugin *plugin = rf_registry_at(catalog->registry, i);
        bool needed = plugin->is_current || plugin->notes.note.kind == RF_KIND_STORAGE;
        for (size_t u = 0; u < n_held && !needed; u++) {
            needed = calls(uses[u], plugin);
        }
        if (!needed) {
            rf_registry_unload(catalog->registry, i);
        }
    }
}

void rf_versions_fini(struct rf_catalog *catalog)
{
    size_t                 n = 0;
    struct rf_plugin_use **uses = list_uses(catalog, &n);
    for (size_t u = 0; u < n; u++) {
        rf_plugin_use_drop(uses[u]);
    }
    rf_buf_fini(&catalog->uses);
}

const struct rf_plugin *rf_versions_find(const struct rf_catalog    *catalog,
                                         const struct rf_plugin_use *use)
{
    uint32_t i = 0;
    while (!calls(use, rf_registry_at(catalog->registry, i))) {
        i++;
    }
    return rf_registry_at(catalog->registry, i);
}

/* ---- Reports ------------------------------------------------------------------------------ */

static bool has_table(const struct rf_catalog *catalog, const struct rf_plugin *plugin)
{
    const struct rf_server_table *table = NULL;
    for (uint32_t at = 0; (table = rf_table_slots_next(&catalog->tables, &at)) != NULL;) {
        if (calls(table->view.side[0].placement, plugin) || calls(table->policy.conflict, plugin) ||
            calls(table->policy.compaction, plugin) ||
            (table->policy.storage != NULL && calls(table->policy.storage->use, plugin))) {
            return true;
        }
        for (uint32_t i = 0; i < table->config.n_indexes; i++) {
            if (calls(rf_indexes_plugin(table, i), plugin)) {
                return true;
            }
        }
    }
    return false;
}

static void put_version(struct rf_buf *body, const char *name, const char *version,
                        uint64_t content_hash)
{
    rf_put_text(body, name);
    rf_put_text(body, version);
    rf_put_u64(body, content_hash);
}

void rf_versions_encode(const struct rf_catalog *catalog, struct rf_buf *body)
{
    for (uint32_t i = 0; i < rf_registry_count(catalog->registry); i++) {
        const struct rf_plugin *plugin = rf_registry_at(catalog->registry, i);
        if (has_table(catalog, plugin)) {
            put_version(body, plugin->notes.note.name, plugin->notes.note.version,
                        plugin->notes.content_hash);
        }
    }
    for (uint32_t i = 0; i < rf_hooks_count(catalog->hooks); i++) {
        struct rf_hook_status hook = rf_hooks_status(catalog->hooks, i);
        if (!hook.ended && hook.version[0] != 0) {
            put_version(body, hook.plugin, hook.version, 0);
        }
    }
    rf_put_text(body, "");
}

bool rf_versions_decode(struct rf_slice *body, struct rf_buf *versions)
{
    struct rf_reader reader = rf_reader(*body);
    size_t           size = versions->size;
    while (!reader.bad) {
        struct rf_plugin_version one = {0};
        rf_get_text(&reader, one.name, sizeof(one.name) - 1);
        if (!reader.bad && one.name[0] == 0) {
            *body = reader.rest;
            return true;
        }
        rf_get_text(&reader, one.version, sizeof(one.version) - 1);
        one.content_hash = rf_get_u64(&reader);
        rf_buf_append(versions, &one, sizeof(one));
    }
    versions->size = size;
    return false;
}

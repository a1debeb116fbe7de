/* Finds, checks and loads plugins. The registry may have several versions of one, of which at most one is current. Thread: one at a
 * time, unless stated otherwise. Blocks: reads files. */
#ifndef RF_PLUGINS_LOAD_LOADER_H
#define RF_PLUGINS_LOAD_LOADER_H

#include "config/table_config.h"
#include "plugins/load/elf_note.h"
#include "plugins/call/guard.h"

#define RF_REGISTRY_PLUGINS_MAX 128u /* with each version counted */

#define RF_LOADED_PATH_SIZE 48u
#define RF_COPY_NAME_SIZE 96u

/* One loaded plugin. */
struct rf_plugin {
    struct rf_plugin_notes notes;
    char                   path[RF_PATH_MAX + 1];
    union {
        struct rf_compaction_ops compaction;
        struct rf_conflict_ops   conflict;
        struct rf_placement_ops  placement;
        struct rf_index_ops      index;
        struct rf_storage_ops    storage;
        struct rf_hook_ops       hook; /* only in a process of its own: src/hooks */
    } ops; /* copy of the plugin's table; functions that an older plugin does not have are NULL */
    const void        *symbol; /* `ringfort_plugin`: an address inside the loaded file */
    void              *handle; /* of dlopen */
    int                fd;     /* the sealed copy of its file */
    char               loaded_path[RF_LOADED_PATH_SIZE]; /* of `fd`, as dlopen got it */
    bool               is_current;                       /* rf_registry_get returns it */
    struct rf_helpers *helpers; /* the processes that run its calls; NULL: this one does */
};

/* What keeps a fault of a plugin from ending the node. */
enum rf_containment { RF_CONTAINED_NOT, RF_CONTAINED_BY_KEYS, RF_CONTAINED_BY_PROCESS };

/* Which file of a plugin is meant. The hash tells apart two files that name the same version. */
struct rf_plugin_version {
    char     name[64], version[32];
    uint64_t content_hash;
};

/* What other threads may know of a loaded version. */
struct rf_plugin_state {
    struct rf_plugin_version version;
    enum rf_containment      containment;
    bool                     is_current, is_shipped;
};

struct rf_registry;

/* "compaction", "index" and so on. Thread: any. */
const char *rf_kind_name(enum rf_kind kind);

/* @param dir directory of the files NAME.so; borrowed. Returns NULL without memory. */
struct rf_registry *rf_registry_new(const char *dir);
void                rf_registry_free(struct rf_registry *registry);
/* For a node: from now on, a policy that protection keys cannot contain runs in helper processes, unless it is shipped.
 * @param trusted names of those that stay in this process all the same; borrowed */
void rf_registry_use_helpers(struct rf_registry *registry, const struct rf_addresses *trusted);

/* Returns the current version of a plugin; loads it if necessary. RF_OK, or RF_PLUGIN_REFUSED with a sentence. The plugin
 * lives as long as the registry, or until rf_registry_unload. */
RF_CHECKED struct rf_result rf_registry_get(struct rf_registry *registry, enum rf_kind kind,
                                            const char *name, const struct rf_plugin **ret_plugin,
                                            char ret_why[512]);

/* The same for what a file contains now. The current version stays what it is.
 * @param path of a copy in the server's own directory; NULL: the file in the registry's directory */
RF_CHECKED struct rf_result rf_registry_load(struct rf_registry *registry, enum rf_kind kind,
                                             const char *name, const char *path,
                                             const struct rf_plugin **ret_plugin,
                                             char                     ret_why[512]);
void rf_registry_make_current(struct rf_registry *registry, const struct rf_plugin *plugin);
/* Unloads a version that no thread can call any more. Those behind it get a lower index. */
void rf_registry_unload(struct rf_registry *registry, uint32_t index);
/* Copies what is known of a loaded version. False: the index is past the last one. Thread: any. Blocks: no. */
bool                     rf_registry_describe(struct rf_registry *registry, uint32_t index,
                                              struct rf_plugin_state *ret_state);
struct rf_plugin_version rf_plugin_version_of(const struct rf_plugin *plugin);
/* Appends the bytes that were loaded, whatever has become of the file. RF_OK, or RF_PLUGIN_REFUSED with a sentence. */
RF_CHECKED struct rf_result rf_plugin_bytes(const struct rf_plugin *plugin, struct rf_buf *bytes,
                                            char ret_why[512]);

/* Writes the name of the plugin's sealed copy, which /proc/PID/maps and perf show as "/memfd:NAME (deleted)". It contains the file's hash, so that
 * a profile tells versions apart. Thread: any. */
void rf_plugin_copy_name(const struct rf_plugin_notes *notes, char ret_name[RF_COPY_NAME_SIZE]);

/* For a helper process: loads the sealed copy of a plugin that its node has checked. RF_OK, or RF_PLUGIN_REFUSED with a sentence. */
RF_CHECKED struct rf_result rf_plugin_load_copy(int fd, struct rf_plugin *ret_plugin,
                                                char ret_why[512]);

/* May plugins be taken from the directory? RF_OK or RF_PLUGIN_REFUSED with a sentence. */
RF_CHECKED struct rf_result rf_plugin_dir_check(const char *dir, char ret_why[512]);
/* Makes the checks of rf_registry_get that need no code of the plugin: owner, mode, note, imports. RF_OK, or
 * RF_PLUGIN_REFUSED with a sentence. @param kind 0: any. */
RF_CHECKED struct rf_result rf_plugin_inspect(const char *dir, enum rf_kind kind, const char *name,
                                              struct rf_plugin_notes *ret_notes, char ret_why[512]);
/* Fills the plugin's options struct: the defaults, then the values of a table file, checked against the notes.
 * @param tree NULL: defaults only. @param ret_options RF_OPTIONS_SIZE bytes of zeros. Adds the problems. */
void rf_plugin_options_take(const struct rf_plugin_notes *notes, const struct rf_tree *tree,
                            const struct rf_document *document, uint8_t *ret_options,
                            struct rf_problems *problems);

uint32_t                rf_registry_count(const struct rf_registry *registry);
const struct rf_plugin *rf_registry_at(const struct rf_registry *registry, uint32_t index);

/* A plugin for one table, with the options of the table file (tree NULL: defaults only). The values are checked against
 * the plugin's notes, then by its function `check`; problems are added.
 * @param ret_use for the caller (rf_mem_free); borrows the plugin. RF_OK, RF_CONFIG_INVALID, RF_NO_MEMORY. */
RF_CHECKED struct rf_result rf_plugin_use_new(const struct rf_plugin *plugin, const char *table,
                                              uint64_t table_id, const struct rf_tree *tree,
                                              const struct rf_document *document,
                                              struct rf_plugin_use    **ret_use,
                                              struct rf_problems       *problems);

#endif

#define _GNU_SOURCE /* memfd_create, seals */
#include "plugins/load/loader.h"

#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/file.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/mem.h"
#include "plugins/load/elf_imports.h"
#include "plugins/call/arena.h"
#include "plugins/call/engine.h"
#include "plugins/call/helpers.h"
#include "plugins/call/quarantine.h"

#define FILE_MAX (64u * 1024 * 1024) /* bytes of a plugin file */

struct rf_registry {
    const char       *dir;
    pthread_mutex_t   lock; /* for changes of the list, and for other threads that read it */
    struct rf_plugin *plugins[RF_REGISTRY_PLUGINS_MAX];
    uint32_t          n;
    const struct rf_addresses *trusted; /* NULL: no plugin gets helper processes */
};

static const char *const kind_names[] = {"?",    "compaction", "conflict", "placement",
                                         "hook", "storage",    "index"};

const char *rf_kind_name(enum rf_kind kind)
{
    rf_assert(kind <= RF_KIND_INDEX);
    return kind_names[kind];
}

/* Hooks and storage engines are not policies: they may import anything, and run without the guard. */
static bool is_policy(const struct rf_plugin *plugin)
{
    return plugin->notes.note.kind != RF_KIND_HOOK && plugin->notes.note.kind != RF_KIND_STORAGE;
}

static struct rf_result refuse(char why[512], const char *format, ...)
    __attribute__((format(printf, 2, 3)));

static struct rf_result refuse(char why[512], const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(why, 512, format, args);
    va_end(args);
    return rf_result(RF_PLUGIN_REFUSED);
}

/* ---- Reading the file --------------------------------------------------------------------- */

/* Checks owner and mode: who may write a plugin or its directory may run code in the server. */
static struct rf_result check_owner(int fd, const char *what, const char *path, char why[512])
{
    struct stat status;
    if (fstat(fd, &status) != 0) {
        return refuse(why, "cannot look at %s: %s", path, strerror(errno));
    }
    if (status.st_uid != 0 && status.st_uid != geteuid()) {
        return refuse(why,
                      "the %s %s belongs to another user; it must belong to root or to the "
                      "server's user",
                      what, path);
    }
    char cause[RF_FILE_WHY];
    if (rf_file_has_other_writers(fd, cause)) {
        return refuse(why, "the %s %s may be written by others; chmod go-w it (%s)", what, path,
                      cause);
    }
    return rf_result(RF_OK);
}

struct rf_result rf_plugin_dir_check(const char *dir, char ret_why[512])
{
    int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0) {
        return refuse(ret_why, "cannot open the plugin directory %s: %s", dir, strerror(errno));
    }
    struct rf_result result = check_owner(fd, "plugin directory", dir, ret_why);
    close(fd);
    return result;
}

static struct rf_result read_all(int fd, const char *path, struct rf_buf *bytes, char why[512])
{
    struct stat status;
    if (fstat(fd, &status) != 0 || !S_ISREG(status.st_mode) || status.st_size > FILE_MAX) {
        return refuse(why, "%s is not a regular file of at most 64 MiB", path);
    }
    size_t  before = bytes->size;
    ssize_t got = 1; /* helper processes share the position in a sealed copy, so it is not used */
    while (got > 0 && rf_buf_reserve(bytes, 65536) != NULL) {
        got = pread(fd, bytes->data + bytes->size, 65536, (off_t)(bytes->size - before));
        bytes->size += got > 0 ? (size_t)got : 0;
    }
    if (got != 0) {
        return refuse(why, "cannot read %s", path);
    }
    return rf_result(RF_OK);
}

/* The names of shipped plugins begin with their kind, which is easily left out. */
static struct rf_result refuse_missing(const char *path, int error, char why[512])
{
    static const char *const kinds[] = {"storage",   "conflict", "compaction",
                                        "placement", "hook",     "index"};
    const char              *slash = strrchr(path, '/');
    char                     other[RF_PATH_MAX + 128];
    for (size_t i = 0; error == ENOENT && slash != NULL && i < sizeof(kinds) / sizeof(kinds[0]);
         i++) {
        snprintf(other, sizeof(other), "%.*s/%s-%s", (int)(slash - path), path, kinds[i],
                 slash + 1);
        if (access(other, F_OK) == 0) {
            return refuse(why, "cannot open %s: %s; did you mean %s-%.*s?", path, strerror(error),
                          kinds[i], (int)strcspn(slash + 1, "."), slash + 1);
        }
    }
    return refuse(why, "cannot open %s: %s", path, strerror(error));
}

static struct rf_result read_plugin(const char *path, struct rf_buf *bytes, char why[512])
{
    int fd = open(path, O_RDONLY | O_NOFOLLOW | O_CLOEXEC | O_NONBLOCK); /* a FIFO: no waiting */
    if (fd < 0) {
        return refuse_missing(path, errno, why);
    }
    struct rf_result result = check_owner(fd, "plugin", path, why);
    if (rf_ok(result)) {
        result = read_all(fd, path, bytes, why);
    }
    close(fd);
    return result;
}

/* ---- Loading ------------------------------------------------------------------------------ */

/* Writes the path by which dlopen gets an open file. Debuggers open the same path in their own process, where /proc/self would lead to one of
 * their own descriptors. The number is read from /proc, because getpid() differs from it if /proc belongs to another PID namespace. */
static void name_descriptor(int fd, char ret_path[RF_LOADED_PATH_SIZE])
{
    char process[16] = "";
    if (readlink("/proc/self", process, sizeof(process) - 1) < 0) {
        strcpy(process, "self"); /* dlopen will report the error */
    }
    snprintf(ret_path, RF_LOADED_PATH_SIZE, "/proc/%s/fd/%d", process, fd);
}

void rf_plugin_copy_name(const struct rf_plugin_notes *notes, char ret_name[RF_COPY_NAME_SIZE])
{
    snprintf(ret_name, RF_COPY_NAME_SIZE, "%s %016" PRIx64, notes->note.name, notes->content_hash);
}

/* Loads a sealed copy of the checked bytes, so that a file that is replaced on disk cannot change or crash the
 * running server. */
static void *load_bytes(struct rf_plugin *plugin, struct rf_slice bytes, char why[512])
{
    char name[RF_COPY_NAME_SIZE];
    rf_plugin_copy_name(&plugin->notes, name);
    int fd = memfd_create(name, MFD_CLOEXEC | MFD_ALLOW_SEALING);
    if (fd < 0) {
        (void)refuse(why, "memfd_create: %s", strerror(errno));
        return NULL;
    }
    void *handle = NULL;
    bool  copied =
        write(fd, bytes.data, bytes.size) == (ssize_t)bytes.size &&
        fcntl(fd, F_ADD_SEALS, F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_WRITE | F_SEAL_SEAL) == 0;
    if (copied) {
        name_descriptor(fd, plugin->loaded_path);
        handle = dlopen(plugin->loaded_path, RTLD_NOW | RTLD_LOCAL);
    }
    if (handle == NULL) {
        (void)refuse(why, "it cannot be loaded: %s", copied ? dlerror() : "no memory for a copy");
        close(fd);
        return NULL;
    }
    plugin->fd = fd;
    return handle;
}

/* dlopen identifies objects by their path, so the descriptor stays open while its object is loaded: another plugin with the same number
 * would be taken for it. dlclose leaves some objects loaded, such as those linked with -z nodelete. */
static void unload(const struct rf_plugin *plugin)
{
    rf_helpers_free(plugin->helpers);
    dlclose(plugin->handle);
    if (dlopen(plugin->loaded_path, RTLD_NOW | RTLD_LOCAL | RTLD_NOLOAD) == NULL) {
        close(plugin->fd);
    }
}

struct rf_result rf_plugin_bytes(const struct rf_plugin *plugin, struct rf_buf *bytes,
                                 char ret_why[512])
{
    return read_all(plugin->fd, plugin->path, bytes, ret_why);
}

static size_t ops_size_of(uint16_t kind)
{
    return kind == RF_KIND_COMPACTION ? sizeof(struct rf_compaction_ops)
           : kind == RF_KIND_CONFLICT ? sizeof(struct rf_conflict_ops)
           : kind == RF_KIND_HOOK     ? sizeof(struct rf_hook_ops)
           : kind == RF_KIND_INDEX    ? sizeof(struct rf_index_ops)
           : kind == RF_KIND_STORAGE  ? sizeof(struct rf_storage_ops)
                                      : sizeof(struct rf_placement_ops);
}

static struct rf_result check_engine(const struct rf_storage_ops *ops, char why[512])
{
    const char *missing = ops->open == NULL    ? "open"
                          : ops->close == NULL ? "close"
                          : ops->write == NULL ? "write"
                          : ops->scan == NULL  ? "scan"
                                               : NULL;
    if (missing != NULL) {
        return refuse(why,
                      "its operation `%s` is missing; an engine has open, close, write and scan",
                      missing);
    }
    if (ops->max_key < 64) {
        return refuse(why, "its .max_key is %u; an engine takes keys of at least 64 bytes",
                      ops->max_key);
    }
    if ((ops->capabilities & RF_GETS_AT_ONCE) != 0 && ops->get == NULL) {
        return refuse(why, "it has the capability RF_GETS_AT_ONCE, but no operation `get`");
    }
    return rf_result(RF_OK);
}

static struct rf_result check_conflict(struct rf_plugin *plugin, char why[512])
{
    struct rf_conflict_ops *ops = &plugin->ops.conflict;
    if (plugin->notes.note.minor < 2) {
        ops->update = NULL; /* whatever its table has there */
    }
    if (ops->change != NULL && (ops->capabilities & RF_MERGES) == 0) {
        return refuse(why, "it has the operation `change`, which is called only for plugins with "
                           ".capabilities = RF_MERGES");
    }
    if (ops->update != NULL &&
        (ops->capabilities & (RF_LATEST_WINS | RF_MERGES)) != RF_LATEST_WINS) {
        return refuse(why, "it has the operation `update`, which is called only for plugins with "
                           ".capabilities = RF_LATEST_WINS");
    }
    return rf_result(RF_OK);
}

/* Copies the table of operations: what a newer plugin has at its end is left out, what an older one lacks is NULL. */
static struct rf_result take_ops(void *handle, struct rf_plugin *plugin, char why[512])
{
    void    *ops = dlsym(handle, "ringfort_plugin");
    uint32_t size = 0;
    uint16_t kind = plugin->notes.note.kind;
    size_t   mine = ops_size_of(kind);
    if (ops == NULL) {
        return refuse(why, "it does not export ringfort_plugin");
    }
    plugin->symbol = ops;
    memcpy(&size, ops, sizeof(size));
    if (size != plugin->notes.note.ops_size || size < 3 * sizeof(uint64_t)) {
        return refuse(why, "its operations table says %u bytes, its note %u", size,
                      plugin->notes.note.ops_size);
    }
    memcpy(&plugin->ops, ops, size < mine ? size : mine);
    if (kind == RF_KIND_STORAGE) {
        return check_engine(&plugin->ops.storage, why);
    }
    const struct rf_call_arena **arena = dlsym(handle, "ringfort_arena");
    if (arena != NULL && kind != RF_KIND_HOOK) {
        *arena = &rf_plugin_arena;
    }
    if (kind == RF_KIND_INDEX) {
        const struct rf_index_ops *index = &plugin->ops.index;
        return index->terms != NULL && index->query != NULL
                   ? rf_result(RF_OK)
                   : refuse(why,
                            "its operation `%s` is missing; an index plugin has terms and query",
                            index->terms == NULL ? "terms" : "query");
    }
    bool complete = kind == RF_KIND_CONFLICT    ? plugin->ops.conflict.merge != NULL
                    : kind == RF_KIND_HOOK      ? plugin->ops.hook.changes != NULL
                    : kind == RF_KIND_PLACEMENT ? plugin->ops.placement.place != NULL
                                                : plugin->ops.compaction.pick != NULL;
    if (!complete) {
        return refuse(why, "its main operation (%s) is missing",
                      kind == RF_KIND_CONFLICT    ? "merge"
                      : kind == RF_KIND_HOOK      ? "changes"
                      : kind == RF_KIND_PLACEMENT ? "place"
                                                  : "pick");
    }
    return kind == RF_KIND_CONFLICT ? check_conflict(plugin, why) : rf_result(RF_OK);
}

static struct rf_result check_note(const struct rf_plugin *plugin, enum rf_kind kind,
                                   const char *name, char why[512])
{
    const struct rf_plugin_note *note = &plugin->notes.note;
    if (strcmp(note->name, name) != 0) {
        return refuse(why, "%s calls itself '%s'; a plugin's file is named after it", plugin->path,
                      note->name);
    }
    if (note->kind < RF_KIND_COMPACTION || note->kind > RF_KIND_INDEX) {
        return refuse(why, "'%s' is of a kind that this server does not know", name);
    }
    if (note->kind == RF_KIND_HOOK && note->io_version != RF_IO_VERSION) {
        return refuse(why,
                      "'%s' was built for version %u of io_plugin.h, this server has %u: build "
                      "it with this server's header",
                      name, note->io_version, RF_IO_VERSION);
    }
    if (kind != 0 && note->kind != kind) {
        return refuse(why, "'%s' is %s %s plugin, %s %s plugin is needed here", name,
                      note->kind == RF_KIND_INDEX ? "an" : "a", kind_names[note->kind],
                      kind == RF_KIND_INDEX ? "an" : "a", kind_names[kind]);
    }
    return rf_result(RF_OK);
}

/* Reads the notes and checks the imports. @param name NULL: any */
static struct rf_result inspect_bytes(struct rf_plugin *plugin, enum rf_kind kind, const char *name,
                                      struct rf_slice bytes, char why[512])
{
    char reason[256] = "";
    if (!rf_ok(rf_plugin_notes_read(bytes, &plugin->notes, reason))) {
        return refuse(why, "%s: %s", plugin->path, reason);
    }
    RF_TRY(check_note(plugin, kind, name == NULL ? plugin->notes.note.name : name, why));
    if (is_policy(plugin) && !rf_ok(rf_plugin_imports_check(bytes, reason))) {
        return refuse(why, "%s: %s", plugin->path, reason);
    }
    plugin->notes.capabilities = rf_plugin_capabilities(bytes);
    plugin->notes.content_hash = rf_hash64(bytes, 0);
    return rf_result(RF_OK);
}

/* Makes all checks that need no code of the plugin. `bytes` then holds the file.
 * @param dir NULL: plugin->path is set already */
static struct rf_result inspect_file(struct rf_plugin *plugin, const char *dir, enum rf_kind kind,
                                     const char *name, struct rf_buf *bytes, char why[512])
{
    if (strchr(name, '/') != NULL || name[0] == '.') {
        return refuse(why, "'%s' is a path; plugins are named, not addressed", name);
    }
    if (dir != NULL) {
        snprintf(plugin->path, sizeof(plugin->path), "%.900s/%.63s.so", dir, name);
        RF_TRY(rf_plugin_dir_check(dir, why));
    }
    RF_TRY(read_plugin(plugin->path, bytes, why));
    return inspect_bytes(plugin, kind, name, rf_buf_slice(bytes), why);
}

struct rf_result rf_plugin_load_copy(int fd, struct rf_plugin *ret_plugin, char ret_why[512])
{
    struct rf_buf bytes = {0};
    *ret_plugin = (struct rf_plugin){.fd = fd};
    name_descriptor(fd, ret_plugin->loaded_path);
    strcpy(ret_plugin->path, ret_plugin->loaded_path);
    struct rf_result result = rf_plugin_bytes(ret_plugin, &bytes, ret_why);
    if (rf_ok(result)) {
        result = inspect_bytes(ret_plugin, (enum rf_kind)0, NULL, rf_buf_slice(&bytes), ret_why);
    }
    rf_buf_fini(&bytes);
    RF_TRY(result);
    ret_plugin->handle = dlopen(ret_plugin->loaded_path, RTLD_NOW | RTLD_LOCAL);
    return ret_plugin->handle == NULL ? refuse(ret_why, "it cannot be loaded: %s", dlerror())
                                      : take_ops(ret_plugin->handle, ret_plugin, ret_why);
}

struct rf_result rf_plugin_inspect(const char *dir, enum rf_kind kind, const char *name,
                                   struct rf_plugin_notes *ret_notes, char ret_why[512])
{
    struct rf_buf     bytes = {0};
    struct rf_plugin *plugin = RF_NEW(struct rf_plugin);
    if (plugin == NULL) {
        return refuse(ret_why, "out of memory");
    }
    struct rf_result result = inspect_file(plugin, dir, kind, name, &bytes, ret_why);
    if (rf_ok(result)) {
        *ret_notes = plugin->notes;
    }
    rf_buf_fini(&bytes);
    rf_mem_free(plugin);
    return result;
}

/* ---- The registry ------------------------------------------------------------------------- */

struct rf_registry *rf_registry_new(const char *dir)
{
    struct rf_registry *registry = RF_NEW(struct rf_registry);
    if (registry != NULL) {
        registry->dir = dir;
        pthread_mutex_init(&registry->lock, NULL);
    }
    return registry;
}

void rf_registry_free(struct rf_registry *registry)
{
    for (uint32_t i = 0; registry != NULL && i < registry->n; i++) {
        rf_helpers_free(registry->plugins[i]->helpers);
        rf_mem_free(registry->plugins[i]);
    }
    if (registry != NULL) {
        pthread_mutex_destroy(&registry->lock);
    }
    rf_mem_free(registry);
}

void rf_registry_use_helpers(struct rf_registry *registry, const struct rf_addresses *trusted)
{
    registry->trusted = trusted;
}

uint32_t rf_registry_count(const struct rf_registry *registry)
{
    return registry->n;
}

const struct rf_plugin *rf_registry_at(const struct rf_registry *registry, uint32_t index)
{
    rf_assert(index < registry->n);
    return registry->plugins[index];
}

struct rf_plugin_version rf_plugin_version_of(const struct rf_plugin *plugin)
{
    struct rf_plugin_version version = {.content_hash = plugin->notes.content_hash};
    memcpy(version.name, plugin->notes.note.name, sizeof(version.name));
    memcpy(version.version, plugin->notes.note.version, sizeof(version.version));
    return version;
}

static enum rf_containment containment_of(const struct rf_plugin *plugin)
{
    return plugin->helpers != NULL                    ? RF_CONTAINED_BY_PROCESS
           : is_policy(plugin) && rf_guard_protects() ? RF_CONTAINED_BY_KEYS
                                                      : RF_CONTAINED_NOT;
}

bool rf_registry_describe(struct rf_registry *registry, uint32_t index,
                          struct rf_plugin_state *ret_state)
{
    pthread_mutex_lock(&registry->lock);
    bool found = index < registry->n;
    if (found) {
        const struct rf_plugin *plugin = registry->plugins[index];
        *ret_state = (struct rf_plugin_state){.version = rf_plugin_version_of(plugin),
                                              .containment = containment_of(plugin),
                                              .is_current = plugin->is_current,
                                              .is_shipped = plugin->notes.is_shipped};
    }
    pthread_mutex_unlock(&registry->lock);
    return found;
}

/* Gives a loaded policy its helper processes, if nothing else contains it. */
static struct rf_result contain(const struct rf_registry *registry, struct rf_plugin *plugin,
                                char why[512])
{
    char reason[RF_REASON_SIZE];
    bool stays = registry->trusted == NULL || !is_policy(plugin) || plugin->notes.is_shipped ||
                 containment_of(plugin) != RF_CONTAINED_NOT;
    for (uint32_t i = 0; !stays && i < registry->trusted->n; i++) {
        stays = strcmp(registry->trusted->list[i], plugin->notes.note.name) == 0;
    }
    if (!stays && (plugin->helpers = rf_helpers_new(plugin->fd, reason)) == NULL) {
        return refuse(why, "%s; with its name in plugins.trusted, the plugin needs none", reason);
    }
    return rf_result(RF_OK);
}

/* Loads the checked bytes, unless they are loaded already. The registry owns `plugin` if that is what it returns. */
static struct rf_result add_plugin(struct rf_registry *registry, struct rf_plugin *plugin,
                                   struct rf_slice bytes, const struct rf_plugin **ret_plugin,
                                   char why[512])
{
    for (uint32_t i = 0; i < registry->n; i++) {
        if (registry->plugins[i]->notes.content_hash == plugin->notes.content_hash) {
            *ret_plugin = registry->plugins[i];
            return rf_result(RF_OK);
        }
    }
    if (registry->n == RF_REGISTRY_PLUGINS_MAX) {
        return refuse(why, "no room for another plugin (at most %u)", RF_REGISTRY_PLUGINS_MAX);
    }
    plugin->handle = load_bytes(plugin, bytes, why);
    if (plugin->handle == NULL) {
        return rf_result(RF_PLUGIN_REFUSED);
    }
    if (!rf_ok(take_ops(plugin->handle, plugin, why)) || !rf_ok(contain(registry, plugin, why))) {
        if (is_policy(plugin)) { /* the others may have started threads */
            unload(plugin);
        }
        return rf_result(RF_PLUGIN_REFUSED);
    }
    pthread_mutex_lock(&registry->lock);
    registry->plugins[registry->n++] = plugin;
    pthread_mutex_unlock(&registry->lock);
    *ret_plugin = plugin;
    return rf_result(RF_OK);
}

struct rf_result rf_registry_load(struct rf_registry *registry, enum rf_kind kind, const char *name,
                                  const char *path, const struct rf_plugin **ret_plugin,
                                  char ret_why[512])
{
    struct rf_buf     bytes = {0};
    struct rf_plugin *plugin = RF_NEW(struct rf_plugin);
    if (plugin == NULL) {
        return refuse(ret_why, "out of memory");
    }
    snprintf(plugin->path, sizeof(plugin->path), "%s", path == NULL ? "" : path);
    struct rf_result result =
        inspect_file(plugin, path == NULL ? registry->dir : NULL, kind, name, &bytes, ret_why);
    if (rf_ok(result)) {
        result = add_plugin(registry, plugin, rf_buf_slice(&bytes), ret_plugin, ret_why);
    }
    rf_buf_fini(&bytes);
    if (!rf_ok(result) || *ret_plugin != plugin) {
        rf_mem_free(plugin);
    }
    return result;
}

void rf_registry_make_current(struct rf_registry *registry, const struct rf_plugin *plugin)
{
    pthread_mutex_lock(&registry->lock);
    for (uint32_t i = 0; i < registry->n; i++) {
        if (strcmp(registry->plugins[i]->notes.note.name, plugin->notes.note.name) == 0) {
            registry->plugins[i]->is_current = registry->plugins[i] == plugin;
        }
    }
    pthread_mutex_unlock(&registry->lock);
}

void rf_registry_unload(struct rf_registry *registry, uint32_t index)
{
    rf_assert(index < registry->n);
    struct rf_plugin *plugin = registry->plugins[index];
    pthread_mutex_lock(&registry->lock);
    registry->n--;
    for (uint32_t i = index; i < registry->n; i++) {
        registry->plugins[i] = registry->plugins[i + 1];
    }
    pthread_mutex_unlock(&registry->lock);
    unload(plugin);
    rf_mem_free(plugin);
}

struct rf_result rf_registry_get(struct rf_registry *registry, enum rf_kind kind, const char *name,
                                 const struct rf_plugin **ret_plugin, char ret_why[512])
{
    for (uint32_t i = 0; i < registry->n; i++) {
        const struct rf_plugin *plugin = registry->plugins[i];
        if (plugin->is_current && strcmp(plugin->notes.note.name, name) == 0) {
            RF_TRY(check_note(plugin, kind, name, ret_why));
            *ret_plugin = plugin;
            return rf_result(RF_OK);
        }
    }
    RF_TRY(rf_registry_load(registry, kind, name, NULL, ret_plugin, ret_why));
    rf_registry_make_current(registry, *ret_plugin);
    return rf_result(RF_OK);
}

/* ---- Options ------------------------------------------------------------------------------ */

static struct rf_setting setting_of(const struct rf_option *option)
{
    static const enum rf_setting_type types[] = {
        [RF_OPTION_INT] = RF_SET_INT,       [RF_OPTION_SIZE] = RF_SET_SIZE,
        [RF_OPTION_TIME] = RF_SET_TIME,     [RF_OPTION_BOOL] = RF_SET_CHOICE,
        [RF_OPTION_CHOICE] = RF_SET_CHOICE, [RF_OPTION_TEXT] = RF_SET_TEXT};
    bool text = option->type == RF_OPTION_TEXT;
    rf_assert(option->type >= RF_OPTION_INT && option->type <= RF_OPTION_TEXT);
    return (struct rf_setting){
        .path = option->name,
        .type = types[option->type],
        .offset = option->offset,
        .min = option->min,
        .max = text ? option->max - 1 : option->max, /* of a text: without the NUL */
        .choices = option->type == RF_OPTION_BOOL     ? "false|true"
                   : option->type == RF_OPTION_CHOICE ? option->text
                                                      : NULL,
    };
}

static void take_option(const struct rf_option *option, const struct rf_tree *entry,
                        const char *plugin_name, const struct rf_document *document,
                        uint8_t *options, struct rf_problems *problems)
{
    char              why[160] = "expected one value";
    struct rf_setting row = setting_of(option);
    const char       *text = entry->kind == RF_TREE_SCALAR ? entry->text : NULL;
    if (entry->refused) {
        return; /* the problem was reported before */
    }
    if (text == NULL || !rf_ok(rf_setting_parse(&row, text, "", options, why))) {
        rf_problem_at(problems, document, entry->line, entry->column, "%s.%s: %s", plugin_name,
                      option->name, why);
    }
}

static void take_entry(const struct rf_plugin_notes *notes, const struct rf_tree *entry,
                       const struct rf_document *document, uint8_t *options,
                       struct rf_problems *problems)
{
    const char *names[RF_PLUGIN_OPTIONS_MAX];
    for (uint32_t i = 0; i < notes->n_options; i++) {
        names[i] = notes->options[i].name;
        if (strcmp(names[i], entry->key) == 0) {
            take_option(&notes->options[i], entry, notes->note.name, document, options, problems);
            return;
        }
    }
    const char *meant = rf_did_you_mean(entry->key, names, notes->n_options);
    rf_problem_at(problems, document, entry->key_line, entry->key_column,
                  "%s has no option '%s'%s%s%s", notes->note.name, entry->key,
                  meant == NULL ? "" : "; did you mean '", meant == NULL ? "" : meant,
                  meant == NULL ? "" : "'?");
}

void rf_plugin_options_take(const struct rf_plugin_notes *notes, const struct rf_tree *tree,
                            const struct rf_document *document, uint8_t *ret_options,
                            struct rf_problems *problems)
{
    for (uint32_t i = 0; i < notes->n_options; i++) {
        const struct rf_option *option = &notes->options[i];
        if (option->type == RF_OPTION_TEXT) {
            snprintf((char *)ret_options + option->offset, (size_t)option->max, "%s", option->text);
        } else {
            memcpy(ret_options + option->offset, &option->def, sizeof(option->def));
        }
    }
    if (tree != NULL && tree->kind != RF_TREE_MAP) {
        rf_problem_at(problems, document, tree->line, tree->column, "options: expected a map");
    }
    for (uint32_t i = 0; tree != NULL && tree->kind == RF_TREE_MAP && i < tree->n_children; i++) {
        take_entry(notes, &tree->children[i], document, ret_options, problems);
    }
}

/* Asks the plugin whether its options fit together. A plugin that faults here has answered nothing: it must not keep the
 * server from starting (C6). */
static void ask_check(const struct rf_plugin *plugin, struct rf_plugin_use *use,
                      const struct rf_document *document, struct rf_problems *problems)
{
    int32_t (*check)(const void *, struct rf_error *) =
        plugin->ops.conflict.check; /* of any kind */
    struct rf_error *error = check == NULL ? NULL : rf_guard_memory(sizeof(*error));
    int32_t          rc = RF_FAILED;
    if (error == NULL) {
        return;
    }
    enum rf_call call = RF_CALL_OK;
    if (plugin->notes.note.kind == RF_KIND_STORAGE) {
        rc = rf_engine_call_check(use, error);
    } else {
        call = rf_guard_call(use, RF_OP_CHECK, (const void *)(uintptr_t)check, use->options, error,
                             &rc);
    }
    error->text[sizeof(error->text) - 1] = 0;
    if (call == RF_CALL_OK && rc != RF_OK) {
        rf_problem_in(problems, document == NULL ? "" : document->path,
                      "%s rejects its options: %s", plugin->notes.note.name,
                      error->text[0] == 0 ? "it gives no reason" : error->text);
    }
}

/* For rf_ring_fingerprint. */
static void list_texts(const struct rf_plugin_notes *notes, struct rf_plugin_use *use)
{
    for (uint32_t i = 0; i < notes->n_options; i++) {
        if (notes->options[i].type == RF_OPTION_TEXT && use->n_texts < RF_TEXTS_MAX) {
            use->texts[use->n_texts++] = (uint16_t)notes->options[i].offset;
        }
    }
}

/* The hash in a version that ends with "+for." and 16 hex digits (docs/plugins/porting.md); else 0. */
static uint64_t replaced_hash_of(const char *version)
{
    const char *suffix = strstr(version, "+for.");
    const char *digits = suffix == NULL ? "" : suffix + strlen("+for.");
    bool        is_hash = strlen(digits) == 16 && strspn(digits, "0123456789abcdef") == 16;
    return is_hash ? strtoull(digits, NULL, 16) : 0;
}

struct rf_result rf_plugin_use_new(const struct rf_plugin *plugin, const char *table,
                                   uint64_t table_id, const struct rf_tree *tree,
                                   const struct rf_document *document,
                                   struct rf_plugin_use **ret_use, struct rf_problems *problems)
{
    uint32_t              before = problems->count;
    struct rf_plugin_use *use = RF_NEW(struct rf_plugin_use);
    if (use == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    use->ops = &plugin->ops;
    use->helpers = plugin->helpers;
    use->is_shipped = plugin->notes.is_shipped;
    use->table_id = table_id;
    use->content_hash = plugin->notes.content_hash;
    use->replaced_hash = replaced_hash_of(plugin->notes.note.version);
    snprintf(use->plugin, sizeof(use->plugin), "%s", plugin->notes.note.name);
    snprintf(use->table, sizeof(use->table), "%s", table);
    rf_plugin_options_take(&plugin->notes, tree, document, (uint8_t *)use->options, problems);
    list_texts(&plugin->notes, use);
    rf_quarantine_admit(use);
    if (problems->count == before) {
        ask_check(plugin, use, document, problems);
    }
    if (problems->count != before) {
        rf_mem_free(use);
        return rf_result(RF_CONFIG_INVALID);
    }
    *ret_use = use;
    return rf_result(RF_OK);
}

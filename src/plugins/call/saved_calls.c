#include "plugins/call/saved_calls.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/hash.h"
#include "base/log.h"
#include "plugins/call/helper_wire.h"

#define NAME_SIZE 128u

static_assert(sizeof(struct rf_saved_call_head) == 480 && sizeof(struct rf_helper_request) == 88,
              "the layout of the file has changed, so it needs a new RF_SAVED_CALL_MAGIC");

/* A call that waits to be written. */
struct queued {
    char                      name[NAME_SIZE];
    struct rf_saved_call_head head;
    struct rf_buf             request;
};

static char dir[4200]; /* empty while saving is disabled */
/* A thread owns an entry once it has removed it from this array. */
static _Atomic(struct queued *) queue[RF_SAVED_CALLS_MAX];

static uint64_t checksum_of(const struct rf_saved_call_head *head, struct rf_slice request)
{
    size_t from = offsetof(struct rf_saved_call_head, content_hash);
    return rf_hash64(request,
                     rf_hash64(rf_slice((const char *)head + from, sizeof(*head) - from), 0));
}

static void free_queued(struct queued *call)
{
    if (call != NULL) {
        rf_buf_fini(&call->request);
        rf_mem_free(call);
    }
}

static void log_not_saved(const char *plugin, const char *table, const char *why)
{
    rf_log(RF_LOG_WARN, "plugin_case_not_saved", "plugin=%s table=%s why=\"%s\"", plugin, table,
           why);
}

/* ---- The queue ---------------------------------------------------------------------------- */

void rf_saved_calls_enable(const char *data_dir)
{
    if (dir[0] == 0) { /* else the server is restarting within the same process */
        snprintf(dir, sizeof(dir), "%.4096s/" RF_SAVED_CALLS_DIR, data_dir);
    }
}

/* Returns NULL, or the reason why the call cannot be saved. */
static const char *encode(struct queued *call, const struct rf_plugin_use *use,
                          enum rf_operation operation, const void *in, const char *why)
{
    /* A replay provides its own result memory, so a blank one is saved. */
    static const union {
        struct rf_conflict_out   conflict;
        struct rf_compaction_out compaction;
        struct rf_placement_out  placement;
    } blank;
    struct timespec now;
    if (!rf_helper_request_pack(&call->request, use, operation, in,
                                rf_slice(&blank, sizeof(blank)))) {
        return "out of memory";
    }
    if (sizeof(call->head) + call->request.size > RF_SAVED_CALL_SIZE_MAX) {
        return "the call's input is larger than 4 MiB";
    }
    memcpy(call->head.magic, RF_SAVED_CALL_MAGIC, sizeof(call->head.magic));
    memcpy(call->head.plugin, use->plugin, sizeof(call->head.plugin));
    memcpy(call->head.table, use->table, sizeof(call->head.table));
    snprintf(call->head.why, sizeof(call->head.why), "%s", why);
    call->head.content_hash = use->content_hash;
    /* The names sort by time, which is how the oldest file is found. */
    (void)clock_gettime(CLOCK_REALTIME, &now);
    snprintf(call->name, sizeof(call->name), "%010" PRId64 "%09ld-%s.case", (int64_t)now.tv_sec,
             now.tv_nsec, use->plugin);
    return NULL;
}

static bool enqueue(struct queued *call)
{
    for (uint32_t i = 0; i < RF_SAVED_CALLS_MAX; i++) {
        struct queued *none = NULL;
        if (atomic_compare_exchange_strong(&queue[i], &none, call)) {
            return true;
        }
    }
    return false;
}

void rf_saved_calls_add(const struct rf_plugin_use *use, enum rf_operation operation,
                        const void *in, const char *why)
{
    if (dir[0] == 0) {
        return;
    }
    struct queued *call = RF_NEW(struct queued);
    const char    *problem = call == NULL ? "out of memory" : encode(call, use, operation, in, why);
    if (problem != NULL || !enqueue(call)) {
        log_not_saved(use->plugin, use->table,
                      problem != NULL ? problem : "too many calls are waiting to be saved");
        free_queued(call);
    }
}

/* ---- Writing ------------------------------------------------------------------------------ */

static int is_case(const struct dirent *entry)
{
    const char *suffix = strrchr(entry->d_name, '.');
    return suffix != NULL && strcmp(suffix, ".case") == 0;
}

/* Deletes the oldest files until there is room for one more. Returns false with errno. */
static bool make_room(int dir_fd)
{
    struct dirent **entries = NULL;
    int             n = scandir(dir, &entries, is_case, alphasort);
    bool            has_room = n >= 0;
    for (int i = 0; i < n; i++) {
        if (has_room && n - i >= (int)RF_SAVED_CALLS_MAX) {
            has_room = unlinkat(dir_fd, entries[i]->d_name, 0) == 0 || errno == ENOENT;
        }
        free(entries[i]);
    }
    free((void *)entries);
    return has_room;
}

/* Returns 0, or an errno. It leaves no incomplete file. */
static int write_file(int dir_fd, const struct queued *call)
{
    int fd = openat(dir_fd, call->name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0) {
        return errno;
    }
    errno = ENOSPC; /* the cause of a short write, which sets none */
    bool is_whole =
        write(fd, &call->head, sizeof(call->head)) == (ssize_t)sizeof(call->head) &&
        write(fd, call->request.data, call->request.size) == (ssize_t)call->request.size;
    int failed = is_whole ? 0 : errno;
    (void)close(fd);
    if (failed != 0) {
        (void)unlinkat(dir_fd, call->name, 0);
    }
    return failed;
}

static void save(struct queued *call)
{
    call->head.checksum = checksum_of(&call->head, rf_buf_slice(&call->request));
    int dir_fd = mkdir(dir, 0700) == 0 || errno == EEXIST
                     ? open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
                     : -1;
    int failed = dir_fd >= 0 && make_room(dir_fd) ? write_file(dir_fd, call) : errno;
    if (dir_fd >= 0) {
        (void)close(dir_fd);
    }
    if (failed != 0) {
        char why[RF_REASON_SIZE];
        snprintf(why, sizeof(why), "cannot write to %.160s: %s", dir, strerror(failed));
        log_not_saved(call->head.plugin, call->head.table, why);
        return;
    }
    rf_log(RF_LOG_WARN, "plugin_case_saved",
           "plugin=%s table=%s file=\"%s/%s\" text=\"the file contains users' data; `ringfort "
           "plugin check --replay` repeats the call\"",
           call->head.plugin, call->head.table, dir, call->name);
}

void rf_saved_calls_write(void)
{
    for (uint32_t i = 0; i < RF_SAVED_CALLS_MAX; i++) {
        struct queued *call = atomic_exchange(&queue[i], NULL);
        if (call != NULL) {
            save(call);
            free_queued(call);
        }
    }
}

/* ---- Reading ------------------------------------------------------------------------------ */

static bool has_nul(const char *text, size_t size)
{
    return memchr(text, 0, size) != NULL;
}

bool rf_saved_call_decode(void *bytes, size_t size, struct rf_saved_call *ret_call)
{
    struct rf_saved_call_head *head = bytes;
    if (size < sizeof(*head) + sizeof(struct rf_helper_request)) {
        return false;
    }
    struct rf_helper_request *request = (void *)(head + 1);
    const uint8_t            *start = (const uint8_t *)request;
    if (memcmp(head->magic, RF_SAVED_CALL_MAGIC, sizeof(head->magic)) != 0 ||
        head->checksum != checksum_of(head, rf_slice(request, size - sizeof(*head))) ||
        !has_nul(head->plugin, sizeof(head->plugin)) ||
        !has_nul(head->table, sizeof(head->table)) || !has_nul(head->why, sizeof(head->why)) ||
        !rf_helper_request_is_valid(request, size - sizeof(*head))) {
        return false;
    }
    *ret_call = (struct rf_saved_call){
        .head = head,
        .operation = (enum rf_operation)request->operation,
        .options = rf_slice(start + request->options_at, request->options_size),
        .in = request->operation == RF_OP_CHECK ? NULL : start + request->in_at};
    rf_helper_request_unpack(request, request, NULL, NULL);
    return true;
}

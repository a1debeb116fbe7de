#include "cli/plugin_check/node_case.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/mman.h>

#include "cli/plugin_check/closed.h"
#include "cli/term/output.h"
#include "plugins/call/answer.h"
#include "plugins/call/compaction.h"
#include "plugins/call/conflict.h"
#include "plugins/call/conflict_ask.h"
#include "plugins/call/index_batch.h"
#include "plugins/call/placement.h"
#include "plugins/call/saved_calls.h"

#define VALUES_SHOWN 20u

static void                *memory; /* RF_SAVED_CALL_SIZE_MAX bytes, with the file's content */
static struct rf_saved_call saved;

/* ---- The call. It goes through the same validation of the result as on the node. ---------- */

static void note_bytes(struct rf_case *one, const char *what, struct rf_bytes bytes)
{
    char text[RF_ESCAPED_SIZE(60)];
    rf_case_escape(bytes.data, bytes.size < 60 ? bytes.size : 60, text);
    rf_case_note(one, "%s: \"%s%s\" (%" PRIu64 " bytes)", what, text, bytes.size > 60 ? "..." : "",
                 bytes.size);
}

static bool call_conflict(struct rf_checked *checked, struct rf_case *one)
{
    struct rf_conflict_in    in = *(const struct rf_conflict_in *)saved.in;
    struct rf_conflict_reply reply;
    in.options = checked->use->options;
    note_bytes(one, "key", in.key);
    for (uint32_t i = 0; i < in.n_values && i < VALUES_SHOWN; i++) {
        note_bytes(one, "value", in.values[i].bytes);
    }
    if (in.n_values > VALUES_SHOWN) {
        rf_case_note(one, "and %" PRIu32 " more values", in.n_values - VALUES_SHOWN);
    }
    if (saved.operation == RF_OP_CHANGE || saved.operation == RF_OP_UPDATE) {
        note_bytes(one, "sent", in.sent);
    }
    rf_check_call_begin(checked);
    enum rf_store_status status = saved.operation == RF_OP_MERGE && rf_conflict_merges(checked->use)
                                      ? rf_conflict_ask_for_one(checked->use, &in, &reply)
                                      : rf_conflict_ask(checked->use, saved.operation, &in, &reply);
    rf_check_call_end(checked);
    rf_conflict_reply_fini(&reply);
    if (status == RF_STORE_BAD_VALUE || status == RF_STORE_TOO_MANY) {
        rf_case_note(one, "The plugin rejects the write.");
        return true;
    }
    return status == RF_STORE_FOUND || status == RF_STORE_NEEDS_ALL;
}

static bool call_pick(struct rf_checked *checked, struct rf_case *one)
{
    struct rf_compaction_in  in = *(const struct rf_compaction_in *)saved.in;
    struct rf_compaction_out plan;
    rf_case_note(one, "%" PRIu32 " runs, %" PRIu64 " free bytes", in.n_runs, in.free_bytes);
    rf_check_call_begin(checked);
    bool picked = rf_compaction_pick(checked->use, &in, &plan);
    rf_check_call_end(checked);
    return picked;
}

static bool call_place(struct rf_checked *checked, struct rf_case *one)
{
    struct rf_placement_in in = *(const struct rf_placement_in *)saved.in;
    rf_case_note(one, "%" PRIu32 " nodes, %" PRIu32 " racks, replication factor %" PRIu32,
                 in.n_nodes, in.n_racks, in.copies);
    uint16_t *replicas = RF_NEW_ARRAY(uint16_t, (size_t)in.n_positions *in.copies + 1);
    bool      placed = replicas != NULL && rf_ok(rf_placement_place(checked->use, &in, replicas));
    rf_mem_free(replicas);
    return placed;
}

static void note_failure(void *user, uint32_t, struct rf_terms terms)
{
    *(bool *)user |= terms.status == RF_TERMS_FAILED;
}

static bool call_terms(struct rf_checked *checked, struct rf_case *one)
{
    const struct rf_index_batch *batch = saved.in;
    bool                         failed = false;
    for (uint32_t i = 0; i < batch->n_items && i < VALUES_SHOWN; i++) {
        const struct rf_index_item *item = &batch->items[i];
        note_bytes(one, "key", (struct rf_bytes){item->key.data, item->key.size});
        note_bytes(one, "value", (struct rf_bytes){item->value.data, item->value.size});
    }
    struct rf_terms_call call = {.plugin = checked->use,
                                 .items = batch->items,
                                 .n_items = batch->n_items,
                                 .in_background = batch->in_background != 0,
                                 .first_in = batch->has_first_in != 0 ? &batch->first_in : NULL,
                                 .reverse = batch->reverse != 0,
                                 .take = note_failure,
                                 .user = &failed};
    return rf_index_call_terms(&call) && !failed;
}

static bool call_query(struct rf_checked *checked, struct rf_case *one)
{
    struct rf_slice      where = ((const struct rf_index_batch *)saved.in)->items[0].value;
    struct rf_buf        bounds = {0};
    struct rf_term_range range;
    char                 why[RF_REASON_SIZE];
    note_bytes(one, "query", (struct rf_bytes){where.data, where.size});
    enum rf_rc rc = rf_index_call_query(checked->use, where, &bounds, &range, why).rc;
    rf_buf_fini(&bounds);
    if (rc == RF_BAD_INDEX_QUERY) {
        rf_case_note(one, "The plugin rejects the query.");
    }
    return rc == RF_OK || rc == RF_BAD_INDEX_QUERY;
}

static bool call_check(struct rf_plugin_use *use)
{
    struct rf_error *error = rf_guard_memory(sizeof(*error));
    return error != NULL &&
           rf_policy_ask(use, RF_OP_CHECK, rf_guard_function(use->ops, RF_OP_CHECK), use->options,
                         error, error);
}

static void note_origin(const struct rf_checked *checked, struct rf_case *one)
{
    const struct rf_saved_call_head *head = saved.head;
    char table[RF_ESCAPED_SIZE(sizeof(head->table))], why[RF_ESCAPED_SIZE(sizeof(head->why))];
    rf_case_escape(head->table, strlen(head->table), table);
    rf_case_escape(head->why, strlen(head->why), why);
    rf_case_note(one, "On the node, %s failed for the table %s: %s",
                 rf_operation_name(saved.operation), table, why);
    if (head->content_hash != checked->use->content_hash) {
        rf_case_note(one, "The node had a different build of the plugin.");
    }
}

static bool call_succeeds(struct rf_checked *checked, struct rf_case *one)
{
    note_origin(checked, one);
    rf_closed_begin(memory, RF_SAVED_CALL_SIZE_MAX);
    bool succeeded = saved.operation == RF_OP_CHECK   ? call_check(checked->use)
                     : saved.operation == RF_OP_PICK  ? call_pick(checked, one)
                     : saved.operation == RF_OP_TERMS ? call_terms(checked, one)
                     : saved.operation == RF_OP_QUERY ? call_query(checked, one)
                     : saved.operation == RF_OP_PLACE ? call_place(checked, one)
                                                      : call_conflict(checked, one);
    rf_closed_end(memory, RF_SAVED_CALL_SIZE_MAX);
    return succeeded || rf_check_failed(checked, one, rf_operation_name(saved.operation));
}

/* ---- The file ----------------------------------------------------------------------------- */

/* Returns the number of bytes that were read. */
static size_t read_start(const char *path, void *to, size_t most)
{
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return 0;
    }
    size_t size = fread(to, 1, most, file);
    (void)fclose(file);
    return size;
}

bool rf_node_case_is(const char *path)
{
    char start[sizeof(RF_SAVED_CALL_MAGIC)] = "";
    (void)read_start(path, start, sizeof(start) - 1);
    return strcmp(start, RF_SAVED_CALL_MAGIC) == 0;
}

static bool has_operation(const struct rf_checked *checked, enum rf_operation operation)
{
    enum rf_kind kind = operation == RF_OP_PICK                                ? RF_KIND_COMPACTION
                        : operation == RF_OP_TERMS || operation == RF_OP_QUERY ? RF_KIND_INDEX
                        : operation == RF_OP_PLACE                             ? RF_KIND_PLACEMENT
                                                                               : RF_KIND_CONFLICT;
    return (operation == RF_OP_CHECK || kind == checked->notes->note.kind) &&
           rf_guard_function(checked->use->ops, operation) != NULL;
}

const struct rf_property *rf_node_case_load(const char *path, struct rf_checked *checked,
                                            bool keeps_options)
{
    static const struct rf_property rule = {"the call that a node saved succeeds", 1,
                                            call_succeeds};
    struct rf_plugin_use           *use = checked->use;
    memory = mmap(NULL, RF_SAVED_CALL_SIZE_MAX, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS,
                  -1, 0);
    if (memory == MAP_FAILED) {
        rf_notice("out of memory");
        return NULL;
    }
    if (!rf_saved_call_decode(memory, read_start(path, memory, RF_SAVED_CALL_SIZE_MAX), &saved)) {
        rf_notice("%s is corrupt or incomplete; copy it from the node again", path);
        return NULL;
    }
    if (strcmp(saved.head->plugin, use->plugin) != 0) {
        rf_notice("%s is not a test case for %s", path, use->plugin);
        return NULL;
    }
    if (!has_operation(checked, saved.operation)) {
        rf_notice("%s is a call of `%s`, which %s does not have", path,
                  rf_operation_name(saved.operation), use->plugin);
        return NULL;
    }
    if (!keeps_options) {
        memset(use->options, 0, sizeof(use->options));
        memcpy(use->options, saved.options.data, saved.options.size);
    }
    return &rule;
}

#include "config/restoring.h"

#include <stdio.h>

#include <stddef.h>

#include "config/schema.h"

struct written {
    struct rf_restoring   restoring;
    const struct rf_tree *done;
};

#define AT(field) (uint32_t)offsetof(struct written, field)
#define START RF_EFFECT_AT_START

/* path, type, offset, min, max, default, choices, effect, doc */
static const struct rf_setting settings[] = {
    {"backup", RF_SET_NAME, AT(restoring.backup), 1, 63, NULL, NULL, START, "name of the backup"},
    {"source", RF_SET_NAME, AT(restoring.source), 1, 95, NULL, NULL, START, "table in the backup"},
    {"id", RF_SET_NAME, AT(restoring.id), 1, 16, NULL, NULL, START, "names this restore"},
    {"tables", RF_SET_TEXT, AT(restoring.tables), 0, 16, "", NULL, START,
     "names the tables that open together"},
    {"until", RF_SET_INT, AT(restoring.until_ms), 0, INT64_MAX, "0", NULL, START,
     "time of a point-in-time recovery"},
    {"batch", RF_SET_TEXT, AT(restoring.batch), 0, 16, "", NULL, START,
     "last batch of the log archive that is replayed"},
    {"units", RF_SET_INT, AT(restoring.units), 1, INT64_C(1) << 40, NULL, NULL, START,
     "units of the table in the backup"},
    {"done", RF_SET_SUBTREE, AT(done), 0, 0, NULL, NULL, START, "restored units of each slice"},
};

static bool take_done(const struct rf_tree *list, struct rf_restoring *restoring)
{
    if (list->kind != RF_TREE_LIST || list->n_children > RF_RESTORING_SLICES_MAX) {
        return false;
    }
    restoring->n_slices = list->n_children;
    for (uint32_t i = 0; i < list->n_children; i++) {
        const struct rf_tree *item = &list->children[i];
        uint64_t              done = 0;
        if (item->kind != RF_TREE_SCALAR || !rf_slice_number(rf_slice_str(item->text), &done) ||
            done > UINT32_MAX) {
            return false;
        }
        restoring->done[i] = (uint32_t)done;
    }
    return true;
}

void rf_restoring_take(const struct rf_tree *tree, const struct rf_document *document,
                       struct rf_restoring *ret_restoring, struct rf_problems *problems)
{
    struct written written = {0};
    if (tree == NULL) {
        return;
    }
    if (tree->kind != RF_TREE_MAP) {
        rf_problem_at(problems, document, tree->line, tree->column,
                      "restoring: only `ringfort backup restore` sets it");
    } else if (!rf_ok(rf_schema_apply(settings, sizeof(settings) / sizeof(settings[0]), document,
                                      tree, &written, problems))) {
        return;
    } else if (written.done == NULL || !take_done(written.done, &written.restoring)) {
        rf_problem_at(problems, document, tree->line, tree->column,
                      "restoring.done: expected a list of at most %u numbers",
                      RF_RESTORING_SLICES_MAX);
    } else {
        *ret_restoring = written.restoring;
    }
}

void rf_restoring_write(const struct rf_restoring *restoring, struct rf_buf *text)
{
    rf_buf_printf(text, "restoring: {backup: \"%s\", source: \"%s\", id: \"%s\", ",
                  restoring->backup, restoring->source, restoring->id);
    if (restoring->until_ms != 0) {
        rf_buf_printf(text, "until: %lld, batch: \"%s\", ", (long long)restoring->until_ms,
                      restoring->batch);
    }
    rf_buf_printf(text, "units: %lld, done: [", (long long)restoring->units);
    for (uint32_t i = 0; i < restoring->n_slices; i++) {
        rf_buf_append_str(text, i == 0 ? "" : ", ");
        rf_buf_append_u64(text, restoring->done[i]);
    }
    bool named = restoring->tables[0] != 0;
    rf_buf_append_str(text, named ? "], tables: \"" : "]");
    rf_buf_append_str(text, restoring->tables);
    rf_buf_append_str(text, named ? "\"}\n" : "}\n");
}

uint64_t rf_restoring_done(const struct rf_restoring *restoring)
{
    uint64_t sum = 0;
    for (uint32_t i = 0; i < restoring->n_slices; i++) {
        sum += restoring->done[i];
    }
    return sum;
}

static bool goes_forward(const struct rf_restoring *before, const struct rf_restoring *after)
{
    bool forward = strcmp(before->id, after->id) == 0 && before->units == after->units &&
                   before->until_ms == after->until_ms && before->n_slices == after->n_slices;
    for (uint32_t i = 0; i < before->n_slices && forward; i++) {
        forward = after->done[i] >= before->done[i];
    }
    return forward;
}

void rf_restoring_source_table(const struct rf_restoring *restoring, char ret_name[64])
{
    /* The source is KIND.TABLE.HASH, and the table's name may have dots of its own. */
    const char *first = strchr(restoring->source, '.'), *last = strrchr(restoring->source, '.');
    snprintf(ret_name, 64, "%.*s", first == last ? 0 : (int)(last - first - 1),
             first == last ? "" : first + 1);
}

void rf_restoring_trial_name(const struct rf_restoring *restoring, char ret_name[64])
{
    snprintf(ret_name, 64, "restore-%s", restoring->id);
}

const char *rf_restoring_refusal(const struct rf_restoring *before,
                                 const struct rf_restoring *after)
{
    if (before == NULL) {
        return rf_restoring_done(after) == 0 ? NULL : "the table was dropped during its restore";
    }
    /* The table must be new, or its tombstones would hide the restored rows. */
    if (!rf_is_restoring(before)) {
        return rf_is_restoring(after) ? "the table is in use, and a restore makes a new one" : NULL;
    }
    if (rf_is_restoring(after)) {
        return goes_forward(before, after) ? NULL : "another restore has changed the table";
    }
    return rf_restoring_done(before) == (uint64_t)before->units
               ? NULL
               : "the table is being restored, and lacks items: run `ringfort backup restore` again "
                 "to finish it, or drop it";
}

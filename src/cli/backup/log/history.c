#include "cli/backup/log/history.h"

#include "cli/backup/selection.h"
#include "format/row.h"

/* No table has a larger write quorum, so further departures at one time change nothing. */
#define DEPARTURES_MAX 16u

static json_t *last_of(const json_t *list)
{
    return json_array_get(list, json_array_size(list) - 1);
}

static json_t *find_member(const json_t *members, const json_t *member)
{
    for (size_t i = 0; i < json_array_size(members); i++) {
        if (rf_same_member(json_array_get(members, i), member, "id")) {
            return json_array_get(members, i);
        }
    }
    return NULL;
}

/* Returns a table's list in the batch's "tables" or "backdated", and creates it if necessary. */
static json_t *list_of(json_t *batch, const char *part, const char *table_id)
{
    json_t *lists = json_object_get(batch, part);
    if (json_object_get(lists, table_id) == NULL) {
        json_object_set_new(lists, table_id, json_array());
    }
    return json_object_get(lists, table_id);
}

/* Returns the time after which an earlier batch can only have started by a wrong clock. */
static uint64_t latest_credible_ms(const struct rf_history_input *input)
{
    return rf_member_u64(input->inventory, "time_ms") +
           rf_hlc_lead_max_ms(rf_member_u64(input->inventory, "max_ahead_ms"));
}

/* Returns a time before which the predecessor has seen all members and tables. */
static uint64_t previous_ms(const struct rf_history_input *input)
{
    uint64_t started_ms = rf_member_u64(input->previous, "started_ms");
    return started_ms > latest_credible_ms(input) ? 0 : started_ms;
}

/* ---- Carrying forward ----------------------------------------------------------------------- */

/* Removes the entries that had ended before `since_ms`. A start after `now_ms` is from a clock that was ahead, so the true one is unknown. */
static bool trim(json_t *list, uint64_t since_ms, uint64_t now_ms)
{
    bool good = true;
    for (size_t i = json_array_size(list); i-- > 0;) {
        json_t *entry = json_array_get(list, i);
        if (json_object_get(entry, "to_ms") != NULL && rf_member_u64(entry, "to_ms") < since_ms) {
            json_array_remove(list, i);
        } else if (rf_member_u64(entry, "from_ms") > now_ms) {
            good = rf_member_set(entry, "from_ms", 0) && good;
        }
    }
    return good;
}

static bool trim_lists(json_t *lists, uint64_t since_ms, uint64_t now_ms)
{
    const char *id = NULL;
    json_t     *list = NULL;
    void       *next = NULL;
    bool        good = true;
    json_object_foreach_safe (lists, next, id, list) {
        good = trim(list, since_ms, now_ms) && good;
        if (json_array_size(list) == 0) {
            json_object_del(lists, id);
        }
    }
    return good;
}

static json_t *carry_forward(const struct rf_history_input *input)
{
    json_t  *batch = input->previous != NULL
                         ? json_deep_copy(input->previous)
                         : json_pack("{s[]s[]s{}s{}}", "members", "gaps", "tables", "backdated");
    uint64_t since_ms = rf_member_u64(batch, "since_ms");
    uint64_t now_ms = rf_member_u64(input->inventory, "time_ms");
    uint64_t latest_ms = latest_credible_ms(input);
    since_ms = since_ms > input->name->reach_ms ? since_ms : input->name->reach_ms;
    bool good = trim(json_object_get(batch, "members"), since_ms, latest_ms) &&
                trim(json_object_get(batch, "gaps"), since_ms, latest_ms) &&
                trim_lists(json_object_get(batch, "tables"), since_ms, latest_ms) &&
                trim_lists(json_object_get(batch, "backdated"), since_ms, latest_ms) &&
                rf_member_set(batch, "since_ms", since_ms) &&
                rf_member_set(batch, "started_ms", now_ms) &&
                rf_member_set(batch, "margin_ms", rf_member_u64(input->inventory, "margin_ms")) &&
                json_object_set_new(batch, "rows", json_object()) == 0;
    /* Batches from a clock that was ahead claim to cover times at which they were already finished. */
    if (good && input->previous != NULL && previous_ms(input) == 0) {
        good = json_object_set_new(batch, "first_trusted", rf_json_of_hex(input->name->id)) == 0;
    }
    if (!good) {
        json_decref(batch);
    }
    return good ? batch : NULL;
}

/* ---- Members -------------------------------------------------------------------------------- */

static bool add_gap(json_t *batch, const json_t *member, uint64_t from_ms, uint64_t to_ms,
                    bool has_left)
{
    json_t *gap = json_pack("{sO*sO*sIsIsb}", "id", json_object_get(member, "id"), "name",
                            json_object_get(member, "name"), "from_ms", (json_int_t)from_ms,
                            "to_ms", (json_int_t)to_ms, "left", has_left);
    return json_array_append_new(json_object_get(batch, "gaps"), gap) == 0;
}

bool rf_history_note_gap(json_t *batch, const json_t *member, uint64_t to_ms)
{
    json_t  *gaps = json_object_get(batch, "gaps");
    uint64_t from_ms = rf_member_u64(member, "from_ms");
    for (size_t i = 0; i < json_array_size(gaps); i++) {
        json_t *gap = json_array_get(gaps, i);
        if (rf_same_member(gap, member, "id") && rf_member_u64(gap, "from_ms") <= from_ms &&
            rf_member_u64(gap, "to_ms") >= from_ms) {
            return rf_member_u64(gap, "to_ms") >= to_ms || rf_member_set(gap, "to_ms", to_ms);
        }
    }
    return to_ms < from_ms || add_gap(batch, member, from_ms, to_ms, false);
}

/* Returns a time by which this many nodes had left the cluster. */
static uint64_t departed_by_ms(const struct rf_history_input *input, uint64_t n_departed)
{
    uint64_t by_ms = rf_member_u64(input->inventory, "time_ms");
    for (size_t i = 0; i < json_array_size(input->manifests); i++) {
        const json_t *manifest = json_array_get(input->manifests, i);
        uint64_t      started_ms = rf_member_u64(manifest, "started_ms");
        if (rf_same_member(manifest, input->inventory, "cluster_id") &&
            rf_member_u64(manifest, "n_departed") >= n_departed && started_ms < by_ms &&
            started_ms >= previous_ms(input)) {
            by_ms = started_ms;
        }
    }
    return by_ms;
}

/* A node that leaves takes the unread end of its log with it. So does one that no batch has seen, of which only the count of departures tells. */
static bool note_departures(const struct rf_history_input *input, json_t *batch)
{
    const json_t *owners = json_object_get(input->inventory, "owners");
    json_t       *members = json_object_get(batch, "members");
    uint64_t      n_known = rf_member_u64(batch, "n_departed");
    uint64_t      n_departed = rf_member_u64(input->inventory, "n_departed");
    bool          good = n_departed <= n_known || rf_member_set(batch, "n_departed", n_departed);
    for (size_t i = json_array_size(members); good && i-- > 0;) {
        const json_t *member = json_array_get(members, i);
        if (find_member(owners, member) == NULL) {
            good = add_gap(batch, member, rf_member_u64(member, "from_ms"),
                           rf_member_u64(batch, "started_ms"), true) &&
                   json_array_remove(members, i) == 0;
            n_known++;
        }
    }
    for (uint64_t n = 0; good && n < DEPARTURES_MAX && n_known + n < n_departed; n++) {
        good =
            add_gap(batch, NULL, previous_ms(input), departed_by_ms(input, n_departed - n), true);
    }
    return good;
}

/* A node that the predecessor did not know has acknowledged no write before that batch. */
static bool add_members(const struct rf_history_input *input, json_t *batch)
{
    json_t *members = json_object_get(batch, "members"), *owner = NULL;
    size_t  i = 0;
    bool    good = true;
    json_array_foreach (json_object_get(input->inventory, "owners"), i, owner) {
        if (good && find_member(members, owner) == NULL) {
            good = json_array_append_new(
                       members, json_pack("{sssssssI}", "id", rf_cli_text(owner, "id"), "name",
                                          rf_cli_text(owner, "name"), "position", "", "from_ms",
                                          (json_int_t)previous_ms(input))) == 0;
        }
    }
    return good;
}

/* ---- Tables --------------------------------------------------------------------------------- */

json_t *rf_history_table(const json_t *batch, const char *table_id)
{
    return last_of(json_object_get(json_object_get(batch, "tables"), table_id));
}

bool rf_history_is_unnamed(const json_t *period)
{
    return period != NULL && json_object_get(period, "name") == NULL;
}

/* Returns the earliest time at which a record that this batch reads may have been logged. */
static uint64_t unread_since_ms(const json_t *batch)
{
    const json_t *members = json_object_get(batch, "members");
    uint64_t      since_ms = rf_member_u64(batch, "started_ms");
    for (size_t i = 0; i < json_array_size(members); i++) {
        uint64_t from_ms = rf_member_u64(json_array_get(members, i), "from_ms");
        since_ms = from_ms < since_ms ? from_ms : since_ms;
    }
    return since_ms;
}

/* Extends the table's last period if its settings are the same, and starts a new one otherwise. */
static bool see_table(const struct rf_history_input *input, json_t *batch, json_t *table)
{
    json_t *periods = list_of(batch, "tables", rf_cli_text(table, "id"));
    if (rf_history_is_unnamed(last_of(periods))) {
        json_array_clear(periods);
    }
    json_t  *last = last_of(periods);
    uint64_t now_ms = rf_member_u64(batch, "started_ms");
    uint64_t created_ms = rf_member_u64(table, "created_ms");
    bool     is_excluded = !rf_selection_has(input->options, table);
    json_t  *period = json_pack("{sssIsbsb}", "name", rf_cli_text(table, "name"), "write_quorum",
                                (json_int_t)rf_member_u64(table, "write_quorum"), "local",
                                rf_cli_is_true(table, "local"), "excluded", is_excluded);
    if (rf_same_member(last, period, "write_quorum") && rf_same_member(last, period, "local") &&
        rf_same_member(last, period, "excluded")) {
        json_decref(period);
        json_object_del(last, "to_ms");
        return rf_member_set(last, "seen_ms", now_ms);
    }
    bool is_dated = last == NULL && created_ms != 0 && created_ms < now_ms;
    return json_array_append_new(periods, period) == 0 &&
           rf_member_set(period, "from_ms",
                         is_excluded ? unread_since_ms(batch) : previous_ms(input)) &&
           rf_member_set(period, "first_seen_ms", is_dated ? created_ms : now_ms) &&
           rf_member_set(period, "seen_ms", now_ms);
}

static bool see_tables(const struct rf_history_input *input, json_t *batch)
{
    const char *id = NULL;
    json_t     *one = NULL;
    size_t      t = 0;
    bool        good = true;
    json_object_foreach (json_object_get(batch, "tables"), id, one) {
        good = good && (json_object_get(last_of(one), "to_ms") != NULL ||
                        rf_member_set(last_of(one), "to_ms", rf_member_u64(batch, "started_ms")));
    }
    json_array_foreach (json_object_get(input->inventory, "tables"), t, one) {
        good = good && see_table(input, batch, one);
    }
    return good;
}

/* Records that a table existed from its oldest row to its newest. A restored table has rows from before its creation, so no time before the previous
 * batch counts.
 * @param since_ms the start of the previous batch */
static bool note_versions(json_t *batch, const char *table_id, uint64_t since_ms,
                          uint64_t oldest_ms, uint64_t newest_ms)
{
    json_t  *periods = list_of(batch, "tables", table_id);
    uint64_t now_ms = rf_member_u64(batch, "started_ms");
    since_ms = since_ms < now_ms ? since_ms : 0;
    oldest_ms = oldest_ms > since_ms ? oldest_ms : since_ms;
    if (json_array_size(periods) == 0 &&
        json_array_append_new(periods, json_pack("{sIsI}", "from_ms", (json_int_t)since_ms,
                                                 "first_seen_ms", (json_int_t)oldest_ms)) != 0) {
        return false;
    }
    json_t *first = json_array_get(periods, 0), *last = last_of(periods);
    bool    is_undated = rf_member_u64(first, "first_seen_ms") == now_ms;
    bool    good =
        (!is_undated || oldest_ms > now_ms || rf_member_set(first, "first_seen_ms", oldest_ms)) &&
        (newest_ms < rf_member_u64(last, "written_ms") ||
         rf_member_set(last, "written_ms", newest_ms));
    if (rf_history_is_unnamed(last)) {
        /* The inventory lacks the table. So it was dropped before this batch began, or created since. */
        good = good && rf_member_set(last, "seen_ms", rf_member_u64(last, "written_ms")) &&
               (newest_ms > now_ms || json_object_get(last, "to_ms") != NULL ||
                rf_member_set(last, "to_ms", now_ms));
    }
    return good;
}

bool rf_history_note_rows(json_t *batch, const struct rf_batch_name *name)
{
    const char *id = NULL;
    json_t     *objects = NULL;
    bool        good = true;
    json_object_foreach (json_object_get(batch, "rows"), id, objects) {
        uint64_t oldest_ms = UINT64_MAX, newest_ms = 0;
        for (size_t i = 0; i < json_array_size(objects); i++) {
            uint64_t from_ms = rf_member_u64(json_array_get(objects, i), "oldest_ms");
            uint64_t to_ms = rf_member_u64(json_array_get(objects, i), "newest_ms");
            oldest_ms = from_ms < oldest_ms ? from_ms : oldest_ms;
            newest_ms = to_ms > newest_ms ? to_ms : newest_ms;
        }
        good = good && note_versions(batch, id, rf_batch_ms(name->previous), oldest_ms, newest_ms);
    }
    return good;
}

static bool is_late(const json_t *batch, uint64_t from_ms, uint64_t oldest_ms)
{
    return oldest_ms + rf_member_u64(batch, "margin_ms") < from_ms;
}

/* Consecutive batches with timestamps that are more than a margin late share one entry, because every backup between them is affected anyway. */
bool rf_history_note_backdated(json_t *batch, const char *table_id, uint64_t from_ms,
                               uint64_t to_ms, uint64_t oldest_ms)
{
    json_t *entries = list_of(batch, "backdated", table_id);
    json_t *last = last_of(entries);
    if (last == NULL || rf_member_u64(last, "to_ms") < from_ms ||
        !is_late(batch, from_ms, oldest_ms) ||
        !is_late(batch, rf_member_u64(last, "from_ms"), rf_member_u64(last, "oldest_ms"))) {
        last = json_object();
        if (json_array_append_new(entries, last) != 0) {
            return false;
        }
    } else {
        from_ms =
            rf_member_u64(last, "from_ms") < from_ms ? rf_member_u64(last, "from_ms") : from_ms;
        oldest_ms = rf_member_u64(last, "oldest_ms") < oldest_ms ? rf_member_u64(last, "oldest_ms")
                                                                 : oldest_ms;
    }
    return rf_member_set(last, "from_ms", from_ms) && rf_member_set(last, "to_ms", to_ms) &&
           rf_member_set(last, "oldest_ms", oldest_ms);
}

json_t *rf_history_begin(const struct rf_history_input *input)
{
    json_t *batch = carry_forward(input);
    if (batch != NULL &&
        !(note_departures(input, batch) && add_members(input, batch) && see_tables(input, batch))) {
        json_decref(batch);
        return NULL;
    }
    return batch;
}

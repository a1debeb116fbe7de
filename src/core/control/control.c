#include "core/control/control.h"

#include "base/hash.h"
#include "base/mem.h"
#include "core/control/machine.h"
#include "core/message_check.h"

#define HURRY_US (3u * RF_SECOND_US)

uint64_t rf_control_cluster(const struct rf_control *control)
{
    return control->cluster;
}

uint32_t rf_control_n_members(const struct rf_control *control)
{
    return control->members.n;
}

const struct rf_member *rf_control_member(const struct rf_control *control, uint32_t index)
{
    rf_assert(index < control->members.n);
    return rf_entry_member(&control->members.entries[index]);
}

bool rf_control_find(const struct rf_control *control, uint64_t node, uint32_t *ret_index)
{
    const struct rf_node_entry *entry = rf_members_find(&control->members, node);
    if (entry != NULL) {
        *ret_index = (uint32_t)(entry - control->members.entries);
    }
    return entry != NULL;
}

bool rf_control_has_alive(const struct rf_control *control, uint64_t node)
{
    uint32_t i = 0;
    return rf_control_find(control, node, &i) && rf_control_alive(control, i);
}

bool rf_control_alive(const struct rf_control *control, uint32_t index)
{
    rf_assert(index < control->members.n);
    return control->members.entries[index].alive;
}

enum rf_storage_state rf_control_storage(const struct rf_control *control, uint32_t index)
{
    rf_assert(index < control->members.n);
    return rf_members_storage(&control->members, index);
}

uint64_t rf_control_silence_us(const struct rf_control *control, uint32_t index)
{
    rf_assert(index < control->members.n);
    uint32_t changed = control->members.pulses.changed[index];
    return changed == 0 || index == control->members.self
               ? 0
               : (uint64_t)(rf_pulse_time(control->now.mono_us) - changed) << 16;
}

/* ---- Life and steps ----------------------------------------------------------------------- */

struct rf_result rf_control_new(const struct rf_control_config *config,
                                struct rf_control             **ret_control)
{
    rf_assert(config->n_seeds <= RF_SEEDS_MAX);
    rf_assert(config->self.node != 0 && (config->self.node & 0xff) == 0);
    struct rf_control *control = RF_NEW(struct rf_control);
    if (control == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    control->magic = RF_CONTROL_MAGIC;
    control->config = *config;
    control->config.state = rf_slice(NULL, 0);
    rf_twin_set_generation(control, config->self.generation);
    control->config.checkpoints = rf_slice(NULL, 0);
    control->state.hlc = config->state_hlc;
    control->checkpoints.hlc = config->checkpoints_hlc;
    control->detector_at = RF_NO_MEMBER;
    control->rng.state = config->rng_seed;
    control->forming.question = rf_rng_next(&control->rng) << 8 | RF_CONTROL_SHARD;
    control->twin.began_us = config->began_us;
    rf_clock_watch_init(&control->clock_watch, config->max_ahead_ms);
    if (!rf_members_init(&control->members, config->pool)) {
        rf_control_free(control);
        return rf_result(RF_NO_MEMORY);
    }
    control->bodies = rf_member_pool_space(control->members.pool)->bodies;
    rf_forming_init(control);
    rf_repair_init(control);
    rf_rebuild_init(control);
    rf_compare_init_responders(control);
    rf_move_init(control);
    if (config->state.size != 0) {
        struct rf_result decoded = rf_state_load(control, config->state);
        if (!rf_ok(decoded)) {
            rf_control_free(control);
            return decoded;
        }
        if (config->cluster != 0 && control->cluster != 0 && control->cluster != config->cluster) {
            rf_control_free(control);
            return rf_result(RF_CORRUPT);
        }
        control->members.changed = control->cluster != 0;
        control->members.unsaved = control->members.changed;
    }
    struct rf_result loaded = rf_rollback_load(control, config->checkpoints);
    if (!rf_ok(loaded)) {
        rf_control_free(control);
        return loaded;
    }
    *ret_control = control;
    return rf_result(RF_OK);
}

void rf_control_free(struct rf_control *control)
{
    if (control == NULL) {
        return;
    }
    rf_assert(control->magic == RF_CONTROL_MAGIC);
    rf_rates_fini(control);
    rf_handoff_fini(control);
    rf_move_fini(control);
    rf_rebuild_fini(control);
    rf_repair_fini(control);
    rf_view_drop(control->view);
    rf_proposals_fini(control);
    rf_maps_fini(control);
    rf_agree_fini(control);
    rf_members_fini(&control->members);
    control->magic = 0;
    rf_mem_free(control);
}

/* ---- Events ------------------------------------------------------------------------------- */

/* One certificate counts as one member: the sender's id and the name in its certificate must belong to one entry. A
 * node that is no member may only ask to be admitted, answer our own question whether it would form a cluster, and
 * probe. */
static bool may_send(struct rf_control *control, const struct rf_message *message)
{
    if (message->kind == RF_MSG_FORM_ASK || message->kind == RF_MSG_FORM_SAY ||
        message->kind == RF_MSG_PROBE) {
        return true;
    }
    struct rf_node_entry *sender = rf_members_by_node(&control->members, message->from);
    if (sender == NULL && (message->kind == RF_MSG_MAP || message->kind == RF_MSG_MAP_ACK)) {
        return rf_maps_has_left(control, message); /* it learns that from the map */
    }
    if (sender == NULL || sender->shared->name_hash != message->from_name) {
        return false;
    }
    if (message->from != control->config.self.node) {
        control->forming.last_message_us = control->now.mono_us;
        sender->link_broke = false;
    }
    return true;
}

static void on_gossip(struct rf_control *control, const struct rf_message *message)
{
    struct rf_gossip_head head;
    if (!rf_gossip_take_head(control, message, &head)) {
        return;
    }
    if (control->maps.map.epoch != 0) {
        rf_maps_note(control, message->from, head.epoch);
    }
    rf_gossip_message(control, message, &head);
}

static void on_map(struct rf_control *control, const struct rf_message *message)
{
    if (message->body.size != 0 && message->body.data[0] == RF_MAP_MOVE) {
        rf_move_message(control, message);
    } else if (message->body.size != 0 && message->body.data[0] == RF_MAP_GONE) {
        rf_split_message(control, message);
    } else {
        rf_proposals_message(control, message);
    }
}

/* A node whose directory is not confirmed gives no rows to repair or streaming. The other side asks again. */
static void on_compare(struct rf_control *control, const struct rf_message *message)
{
    bool is_question = message->kind == RF_MSG_COMPARE || message->kind == RF_MSG_ROWS;
    rf_witness_message(control, message);
    if (is_question && !rf_rollback_is_confirmed(control)) {
        rf_compare_stranger(control, message);
    } else {
        rf_repair_message(control, message, rf_rebuild_misses_rows(control));
    }
}

static void on_checkpoint(struct rf_control *control, const struct rf_message *message)
{
    uint64_t epoch = rf_rollback_message(control, message);
    if (epoch != 0) {
        rf_maps_note(control, message->from, epoch);
    }
}

static void dispatch(struct rf_control *control, const struct rf_message *message)
{
    switch (message->kind) {
    case RF_MSG_FORM_ASK:
        rf_forming_ask(control, message);
        break;
    case RF_MSG_FORM_SAY:
        rf_forming_say(control, message);
        break;
    case RF_MSG_GOSSIP_SYN:
    case RF_MSG_GOSSIP_ACK:
    case RF_MSG_GOSSIP_DELTA:
        on_gossip(control, message);
        break;
    case RF_MSG_PROBE:
    case RF_MSG_PROBE_ACK:
        rf_reach_message(control, message);
        rf_detector_message(control, message);
        break;
    case RF_MSG_WRITE_ACK:
        rf_handoff_ack(control, message);
        break;
    case RF_MSG_COMPARE:
    case RF_MSG_COMPARE_ACK:
    case RF_MSG_ROWS:
    case RF_MSG_ROWS_ACK:
        on_compare(control, message);
        break;
    case RF_MSG_MAP:
    case RF_MSG_MAP_ACK:
        on_map(control, message);
        break;
    case RF_MSG_RATE:
    case RF_MSG_RATE_ACK:
        rf_rates_message(control, message);
        break;
    case RF_MSG_RELEASE:
    case RF_MSG_RELEASE_ACK:
        rf_releases_message(control, message);
        break;
    case RF_MSG_CHECKPOINT:
    case RF_MSG_CHECKPOINT_ACK:
        on_checkpoint(control, message);
        break;
    case RF_MSG_UNKNOWN_KIND:
        if (rf_rollback_is_answer(message)) {
            on_checkpoint(control, message);
        }
        break;
    case RF_MSG_HELLO:
    case RF_MSG_REPORT:
    case RF_MSG_COLLECT:
    case RF_MSG_COLLECT_ACK:
    case RF_MSG_RELOAD:
    case RF_MSG_WRITE:
    case RF_MSG_UPDATE:
    case RF_MSG_UPDATE_ACK:
    case RF_MSG_LIST:
    case RF_MSG_QUERY:
    case RF_MSG_LIST_ACK:
    case RF_MSG_CHANGED:
    case RF_MSG_READ:
    case RF_MSG_READ_ACK:
    case RF_MSG_HINT:
    case RF_MSG_HINT_ACK:
        break;
    default:
        rf_unreachable();
    }
}

static void on_message(struct rf_control *control, const struct rf_message *message)
{
    bool silent = control->twin.silent && message->kind != RF_MSG_PROBE_ACK;
    if (silent || !rf_message_check(message)) {
        return;
    }
    if (!may_send(control, message)) {
        rf_compare_stranger(control, message);
        rf_calls_note_stranger(control, message);
        return;
    }
    /* The sender's host answers unknown kinds, without its time. */
    if (message->kind != RF_MSG_UNKNOWN_KIND) {
        rf_clock_poll_note(control, message);
    }
    dispatch(control, message);
}

static void on_stored(struct rf_control *control, const struct rf_store_done *done)
{
    if (rf_id_unpack(done->tag).purpose == RF_ID_STATE) {
        rf_state_stored(control, done);
    } else if (rf_id_unpack(done->tag).purpose == RF_ID_SERVICE) {
        rf_survey_stored(control, done);
    } else {
        rf_handoff_stored(control, done);
    }
}

static void on_view(struct rf_control *control, struct rf_view *view)
{
    if (rf_repair_view(control, view)) {
        rf_rebuild_reset(control);
    }
    rf_move_view(control, view);
}

static void on_repair_command(struct rf_control *control, const struct rf_event *event)
{
    if (event->as.repair.command != RF_REPAIR_ACCEPT_LOSS) {
        rf_repair_command(control, event);
        return;
    }
    rf_rollback_accept(control);
    if (rf_rebuild_accept(control, event->as.repair.table) || control->move.n_tables != 0) {
        rf_witness_accept(control);
    }
    rf_move_accept(control, event->as.repair.table);
}

/* What this node's storage takes has changed. The next heartbeat carries it and is sent at once: until the others have
 * it, they send writes that are refused. */
static void on_storage(struct rf_control *control, enum rf_storage_state storage)
{
    control->storage = (uint8_t)storage;
    if (control->cluster != 0) {
        control->next_round_us = control->now.mono_us;
    }
}

/* Between the rounds of a node that cannot serve yet. If that has lasted for seconds, the others may be busy with hundreds like it. */
static uint64_t hurried_interval_us(const struct rf_control *control)
{
    uint64_t half_us = control->config.gossip_interval_us / 2;
    bool     has_lasted = control->now.mono_us - control->calls.began_us > HURRY_US;
    return !has_lasted || half_us < RF_FORM_INTERVAL_US ? RF_FORM_INTERVAL_US
           : half_us < RF_SECOND_US                     ? half_us
                                                        : RF_SECOND_US;
}

static void round_if_due(struct rf_control *control)
{
    if (control->now.mono_us < control->next_round_us || control->twin.silent) {
        if (control->twin.silent) {
            control->detector_at = RF_NO_MEMBER;
        } else if (control->detector_at != RF_NO_MEMBER) {
            rf_detector_go_on(control);
        }
        return;
    }
    if (control->cluster == 0) {
        control->next_round_us = control->now.mono_us + hurried_interval_us(control);
        rf_forming_round(control);
        return;
    }
    control->next_round_us = control->now.mono_us + control->config.gossip_interval_us;
    if (control->clock_watch.verdict.state == RF_CLOCK_UNKNOWN || control->twin.is_starting) {
        control->next_round_us =
            control->now.mono_us +
            hurried_interval_us(control); /* sooner: clients wait for an exchange */
    }
    if (control->members.self != RF_NO_MEMBER) {
        rf_members_beat_self(&control->members);
        uint8_t storage = control->storage == RF_STORAGE_OK && control->repair.behind
                              ? RF_STORAGE_BEHIND
                              : control->storage;
        rf_members_set_storage(&control->members, &control->members.entries[control->members.self],
                               storage);
    }
    rf_forming_look_for_others(control);
    rf_calls_round(control, rf_forming_introduction);
    rf_releases_round(control);
    rf_witness_round(control, control->rebuild.has_looked && control->rebuild.n_losses == 0);
    rf_gossip_round(control);
    rf_detector_round(control);
    if (rf_twin_may_serve(control)) { /* before that, the host knows no member's address */
        rf_clock_poll_round(control);
        rf_reach_round(control);
        rf_split_round(control);
    }
}

/* What the shards do not know yet goes to them, as far as there is room in the effects. */
static void send_news(struct rf_control *control)
{
    uint8_t *news = control->members.pulses.news;
    for (uint32_t i = 0; control->members.n_news != 0; i++) {
        while (i + 8 <= control->members.n && rf_load_le(news + i, 8) == 0) {
            i += 8;
        }
        rf_assert(i < control->members.n);
        struct rf_node_entry *entry = &control->members.entries[i];
        if (news[i] == 0) {
            continue;
        }
        if (control->out->max - control->out->n < 3) {
            return; /* the next step goes on */
        }
        if ((news[i] & RF_NEWS_MOVED) != 0) {
            rf_effect_add(control->out, RF_FX_MOVED)->node = rf_entry_member(entry)->node;
        }
        if ((news[i] & RF_NEWS_ALIVE) != 0) {
            struct rf_effect *effect = rf_effect_add(control->out, RF_FX_ALIVE);
            effect->node = rf_entry_member(entry)->node;
            effect->as.up = rf_entry_is_reachable(entry);
            effect->as.is_unreachable = entry->is_unreachable;
            if (effect->as.up) {
                rf_handoff_alive(control, entry);
            }
            if (!entry->alive) {
                rf_rollback_lost_contact(control, effect->node);
            }
            rf_repair_alive(control, effect->node, effect->as.up);
        }
        if ((news[i] & RF_NEWS_STORAGE) != 0) {
            struct rf_effect *effect = rf_effect_add(control->out, RF_FX_STORAGE);
            effect->node = rf_entry_member(entry)->node;
            effect->as.storage = rf_members_storage(&control->members, i);
        }
        news[i] = 0;
        control->members.n_news--;
    }
}

static uint64_t parts_wake_us(const struct rf_control *control)
{
    uint64_t handoff_us = control->cluster != 0 ? control->handoff.due_us : UINT64_MAX;
    bool     has_news = control->members.n_news != 0 && !control->twin.is_starting;
    if (has_news || control->detector_at != RF_NO_MEMBER) {
        return control->now.mono_us;
    }
    if (control->twin.address != NULL &&
        (control->twin.silent || control->twin.due_us < control->next_round_us)) {
        return control->twin.due_us;
    }
    if (control->twin.is_starting) {
        return control->next_round_us;
    }
    uint64_t repair_us = rf_repair_wake_us(control);
    uint64_t rebuild_us = rf_rebuild_wake_us(control);
    uint64_t maps_us = rf_proposals_wake_us(control);
    uint64_t state_us = rf_state_wake_us(control);
    uint64_t move_us = rf_move_wake_us(control);
    maps_us = state_us < maps_us ? state_us : maps_us;
    maps_us = move_us < maps_us ? move_us : maps_us;
    rebuild_us = maps_us < rebuild_us ? maps_us : rebuild_us;
    repair_us = rebuild_us < repair_us ? rebuild_us : repair_us;
    handoff_us = repair_us < handoff_us ? repair_us : handoff_us;
    return handoff_us < control->next_round_us ? handoff_us : control->next_round_us;
}

static uint64_t next_wake_us(const struct rf_control *control)
{
    uint64_t parts_us = parts_wake_us(control), rollback_us = rf_rollback_wake_us(control);
    return control->twin.ended ? UINT64_MAX : parts_us < rollback_us ? parts_us : rollback_us;
}

/* What is due whether or not something came in. */
static void go_on(struct rf_control *control)
{
    rf_calls_run(control);
    rf_twin_run(control);
    if (control->twin.ended) {
        return;
    }
    rf_rollback_run(control);
    rf_state_run_checkpoints(control);
    rf_twin_end_start(control, rf_rollback_is_confirmed(control),
                      rf_rollback_is_confirming(control));
    rf_clock_poll_judge(
        control); /* before the first view, without which the shards serve nothing */
    round_if_due(control);
    if (!rf_twin_may_serve(control) || rf_calls_hold_back(control)) {
        if (!control->twin.silent && control->maps.taken.epoch != 0) {
            rf_state_run(control); /* the newest map is used when it is durable */
        }
        return; /* no requests before it is known that no other process has this node id, and that the data is not old */
    }
    rf_proposals_run(control);
    rf_upkeep_run(control);
    rf_catch_up_run(control);
    bool counts = rf_control_counts(control);
    if ((control->members.changed || counts != control->rollback.counts) &&
        control->maps.map.epoch != 0) {
        control->members.changed = false;
        control->rollback.counts = counts;
        rf_effect_add(control->out, RF_FX_PUBLISH);
        control->confirms.published = control->maps.map.epoch;
    }
    if (control->members.unsaved && control->maps.map.epoch != 0) {
        rf_state_save_members(control);
    }
    rf_state_run(control);
    send_news(control);
    if (control->cluster != 0 && control->out->n < control->out->max) {
        rf_handoff_run(control);
    }
    rf_repair_run(control);
    rf_rebuild_run(control);
    rf_move_run(control);
}

struct rf_result rf_control_step(struct rf_control *control, const struct rf_event *events,
                                 uint32_t n_events, struct rf_effects *ret_effects)
{
    rf_assert(control->magic == RF_CONTROL_MAGIC);
    rf_assert(ret_effects->max >= RF_EFFECTS_MIN);
    control->out = ret_effects;
    control->n_bodies = 0;
    /* The host has carried out every RF_FX_PUBLISH of earlier steps, so the published map counts as used. */
    control->confirms.used = control->confirms.published;
    ret_effects->n = 0;
    ret_effects->consumed = 0;
    /* A step takes only one event: it has only RF_BODIES_MAX buffers for bodies of messages, and one event may need several. */
    for (uint32_t i = 0; i < n_events && i == 0; i++) {
        control->now = events[i].now;
        control->members.now_us = events[i].now.mono_us;
        if (control->twin.ended) {
            ret_effects->consumed++;
            continue;
        }
        if (events[i].kind == RF_EV_MESSAGE) {
            on_message(control, &events[i].as.message);
        } else if (events[i].kind == RF_EV_STORED) {
            on_stored(control, &events[i].as.stored);
        } else if (events[i].kind == RF_EV_VIEW) {
            on_view(control, events[i].as.view);
        } else if (events[i].kind == RF_EV_REPAIR) {
            on_repair_command(control, &events[i]);
        } else if (events[i].kind == RF_EV_LINK && !events[i].as.peer.up) {
            rf_repair_link_broke(control, events[i].as.peer.node);
            rf_reach_doubt(control, events[i].as.peer.node);
            rf_calls_link_broke(control, events[i].as.peer.node);
            rf_rollback_lost_contact(control, events[i].as.peer.node);
        } else if (events[i].kind == RF_EV_STORAGE) {
            on_storage(control, events[i].as.peer.storage);
        } else if (events[i].kind == RF_EV_SEED) {
            rf_forming_found(control, events[i].as.seed.setting, events[i].as.seed.addresses,
                             events[i].as.seed.n);
        } else if (events[i].kind == RF_EV_CLOCK) {
            rf_clock_watch_accept(&control->clock_watch, control->now);
        } else if (events[i].kind == RF_EV_TOPOLOGY) {
            rf_proposals_command(control, &events[i].as.topology);
        } else if (events[i].kind == RF_EV_RATE) {
            rf_rates_asked(control, events[i].as.rate.id, events[i].as.rate.n);
        } else if (events[i].kind == RF_EV_ABSENT) {
            control->upkeep.unfilled_changes.is_held_up = true;
        } else if (events[i].kind == RF_EV_DIFFERS) {
            rf_maps_differ(control, events[i].as.peer.node);
            rf_forming_introduce(control,
                                 events[i].as.peer.node); /* it may not know this node yet */
        }
        ret_effects->consumed++;
    }
    if (!control->twin.ended) {
        go_on(control);
    }
    ret_effects->wake_at_us = next_wake_us(control);
    control->out = NULL;
    return rf_result(ret_effects->consumed < n_events ? RF_MORE : RF_OK);
}

bool rf_control_wants_seeds(const struct rf_control *control)
{
    return control->cluster == 0 || rf_forming_is_alone(control);
}

uint32_t rf_control_needed_partitions(const struct rf_control *control)
{
    return control->forming.needed_partitions;
}

struct rf_control_stats rf_control_stats(const struct rf_control *control)
{
    return control->stats;
}

size_t rf_control_memory(const struct rf_control *control)
{
    size_t bytes =
        sizeof(*control) +
        (sizeof(struct rf_node_entry) + 2 * sizeof(uint32_t) + 2) * control->members.cap +
        2 * sizeof(uint16_t) * control->members.index_room;
    bytes += sizeof(struct rf_map_member) * (control->maps.map.n + control->maps.taken.n);
    for (uint32_t i = 0; i < RF_BODIES_MAX; i++) {
        bytes += control->bodies[i].cap;
    }
    return bytes;
}

uint64_t rf_control_set_hash(const struct rf_control *control)
{
    return control->members.set_hash;
}

uint64_t rf_control_digest(const struct rf_control *control)
{
    uint64_t digest = control->members.set_hash ^ control->cluster ^ control->maps.digest;
    for (uint32_t i = 0; i < control->members.n; i++) {
        uint64_t facts[2] = {control->members.pulses.list[i] >> 2,
                             control->members.entries[i].alive};
        digest = rf_hash64(rf_slice(facts, sizeof(facts)), digest);
    }
    return digest;
}

void rf_control_check(const struct rf_control *control)
{
    const struct rf_members *members = &control->members;
    rf_assert(control->magic == RF_CONTROL_MAGIC);
    rf_members_check(members);
    rf_assert(members->self == RF_NO_MEMBER ||
              rf_entry_member(&members->entries[members->self])->node == control->config.self.node);
    rf_assert(control->forming.n_seeds <= RF_SEED_ADDRESSES_MAX);
    rf_assert(control->handoff.n_open <= control->handoff.n_items);
    rf_assert(control->handoff.n_items <= RF_HANDOFF_WINDOW);
    rf_assert(control->twin.n_addresses <= RF_TWIN_ADDRESSES);
    rf_maps_check(control);
    rf_repair_check(control);
    rf_rebuild_check(control);
    rf_move_check(control);
}

uint64_t rf_control_confirmed_time_ms(const struct rf_control *control)
{
    return rf_control_confirmed_ms(control);
}

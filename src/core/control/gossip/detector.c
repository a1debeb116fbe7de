/* Failure detection: a heartbeat that stands still for nearly dead_after makes a node suspect. It is
 * probed directly, and two others are asked for the heartbeat that they know (after SWIM, Das et al.
 * 2002); it is dead when the probes have failed and dead_after is over. Only our own monotonic clock
 * counts; a recovered node shows by its moving heartbeat. */
#include "core/control/machine.h"

#define PROBE_ROUNDS 3u
#define PROBE_EFFECTS (1u + RF_PROBE_HELPERS)
/* The rest of the step needs these without asking whether there is room: a question to all voters, a new view, the state. */
#define KEPT_EFFECTS (RF_VOTERS_MAX + 8u)

static bool is_self(const struct rf_control *control, const struct rf_node_entry *entry)
{
    return rf_entry_member(entry)->node == control->config.self.node;
}

bool rf_detector_has_room(const struct rf_control *control)
{
    return control->out->max - control->out->n >= PROBE_EFFECTS + KEPT_EFFECTS;
}

/* The id holds the time of sending, and comes back in the answer. */
void rf_detector_probe(struct rf_control *control, uint64_t node)
{
    struct rf_message *probe = rf_control_send(control, node, RF_MSG_PROBE, NULL);
    probe->probed = node;
    probe->request_id = rf_id_pack((struct rf_id){
        .machine = RF_CONTROL_SHARD, .generation = (uint32_t)(control->now.mono_us / 1000)});
}

uint32_t rf_detector_round_trip_ms(const struct rf_control *control,
                                   const struct rf_message *message)
{
    uint32_t sent_ms = rf_id_unpack(message->request_id).generation;
    return message->kind == RF_MSG_PROBE_ACK && sent_ms != 0
               ? (uint32_t)(control->now.mono_us / 1000) - sent_ms
               : RF_NO_ROUND_TRIP;
}

/* Asks two other nodes what they know of the suspects, in one message each: when a rack fails, every node of a large cluster suspects
 * all of its nodes.
 * @param others ids of the suspects besides the first one; NULL: there is no buffer, and the next round asks about them */
static void ask_helpers(struct rf_control *control, uint64_t first, const struct rf_buf *others)
{
    const struct rf_node_entry *asked = NULL; /* two different nodes are asked */
    rf_assert(first != 0);
    for (uint32_t i = 0, n = 0; i < 8 && n < RF_PROBE_HELPERS; i++) {
        const struct rf_node_entry *helper = rf_neighbours_draw(control);
        if (helper != asked && rf_entry_is_reachable(helper) && helper->probe == RF_PROBE_NONE &&
            !is_self(control, helper)) {
            rf_control_send(control, rf_entry_member(helper)->node, RF_MSG_PROBE, others)->probed =
                first;
            asked = helper;
            n++;
        }
    }
}

/* Returns how long a member may be silent before the detector looks at it, in units of rf_pulse_time. */
static uint32_t suspect_time(const struct rf_control *control)
{
    uint64_t probes_us = PROBE_ROUNDS * control->config.gossip_interval_us;
    uint64_t dead_us = control->config.dead_after_us;
    return rf_pulse_time(dead_us > 2 * probes_us ? dead_us - probes_us : dead_us);
}

/* For how long the member has been silent; 0 when it is dead already, or is this node. */
static uint32_t silence_of(const struct rf_pulses *pulses, size_t index, uint32_t now)
{
    return pulses->watched[index] == RF_WATCHED_NEVER ? 0 : now - pulses->changed[index];
}

static uint32_t longest_silence(const struct rf_pulses *pulses, uint32_t n, uint32_t now)
{
    uint32_t longest = 0;
    for (size_t i = 0; i < n; i++) {
        uint32_t silence = silence_of(pulses, i, now);
        longest = silence > longest ? silence : longest;
    }
    return longest;
}

/* The next member from `index` on that has been silent for so long that it may have to be looked at. */
static uint32_t next_silent(const struct rf_control *control, uint32_t index)
{
    uint32_t now = rf_pulse_time(control->now.mono_us);
    uint32_t suspect = suspect_time(control);
    while (index < control->members.n &&
           silence_of(&control->members.pulses, index, now) < suspect) {
        index++;
    }
    return index;
}

/* Must it be looked at? */
static bool is_suspect(struct rf_control *control, uint32_t index)
{
    uint32_t                   *changed = &control->members.pulses.changed[index];
    const struct rf_node_entry *entry = &control->members.entries[index];
    if (!entry->alive || is_self(control, entry) ||
        rf_entry_member(entry)->state == RF_MEMBER_LEFT) {
        return false;
    }
    if (*changed == 0) {
        *changed = rf_pulse_time(control->now.mono_us); /* known from the stored state only */
        return false;
    }
    return true;
}

/* Asks the node itself, every round until it is alive or dead: at 5 % loss one round, with two helpers, misses once in a thousand
 * times, PROBE_ROUNDS of them once in 10^9. False: it is dead. */
static bool look_at(struct rf_control *control, struct rf_node_entry *entry)
{
    rf_assert(entry->alive);
    rf_assert(!is_self(control, entry));
    if (entry->probe == RF_PROBE_NONE) {
        rf_members_set_probe(&control->members, entry, RF_PROBE_WAITING);
        entry->probe_until_us =
            control->now.mono_us + PROBE_ROUNDS * control->config.gossip_interval_us;
    }
    if (control->now.mono_us >= entry->probe_until_us) {
        rf_members_set_alive(&control->members, entry, false);
        return false;
    }
    rf_detector_probe(control, rf_entry_member(entry)->node);
    return true;
}

void rf_detector_round(struct rf_control *control)
{
    const struct rf_members *members = &control->members;
    if (longest_silence(&members->pulses, members->n, rf_pulse_time(control->now.mono_us)) <
        suspect_time(control)) {
        control->detector_at = RF_NO_MEMBER;
        return;
    }
    control->detector_at = 0;
    rf_detector_go_on(control);
}

void rf_detector_go_on(struct rf_control *control)
{
    uint64_t       first = 0;
    struct rf_buf *others = NULL;
    uint32_t       at = next_silent(control, control->detector_at);
    for (; at < control->members.n; at = next_silent(control, at + 1)) {
        struct rf_node_entry *entry = &control->members.entries[at];
        if (!is_suspect(control, at)) {
            continue;
        }
        if (!rf_detector_has_room(control)) {
            break;
        }
        if (!look_at(control, entry)) {
            continue;
        }
        if (first == 0) {
            first = rf_entry_member(entry)->node;
            others = rf_control_body(control);
        } else if (others != NULL) {
            rf_put_u64(others, rf_entry_member(entry)->node);
        }
    }
    if (first != 0) {
        ask_helpers(control, first, others);
    }
    control->detector_at = at < control->members.n ? at : RF_NO_MEMBER;
}

/* An answer contains the newest heartbeat of the target that the answering node has, and its generation. An answer about
 * an earlier generation is ignored: heartbeats begin again after a restart, and would not count until they were above
 * the old one. */
static bool take_pulse(struct rf_control *control, struct rf_reader *reader,
                       struct rf_node_entry *target)
{
    rf_assert(target == NULL || target < control->members.entries + control->members.n);
    uint64_t generation = rf_get_varint(reader);
    uint64_t pulse = rf_get_varint(reader);
    bool     valid = !reader->bad && target != NULL && !is_self(control, target) &&
                     generation == rf_entry_member(target)->generation;
    if (valid) {
        rf_members_beat(&control->members, target, pulse);
    }
    return valid;
}

static void on_probe_ack(struct rf_control *control, const struct rf_message *message,
                         struct rf_node_entry *target)
{
    struct rf_reader reader = rf_reader(message->body);
    bool             valid = take_pulse(control, &reader, target);
    if (message->from != message->probed) {
        while (!reader.bad && reader.rest.size != 0) {
            uint64_t node = rf_get_u64(&reader);
            (void)take_pulse(control, &reader, rf_members_by_node(&control->members, node));
        }
    } else if (valid) {
        bool suspected = !target->alive || target->probe != RF_PROBE_NONE;
        control->members.pulses.changed[target - control->members.entries] =
            rf_pulse_time(control->now.mono_us); /* it has answered itself */
        if (suspected) {
            rf_members_set_alive(&control->members, target, true);
        }
    }
}

/* @param target NULL: a node that is not known here has generation 0, which no member has */
static void put_pulse(const struct rf_control *control, struct rf_buf *body,
                      const struct rf_node_entry *target)
{
    rf_put_varint(body, target == NULL ? 0 : rf_entry_member(target)->generation);
    rf_put_varint(body, target == NULL ? 0 : *rf_members_pulse(&control->members, target));
}

/* `probed` says who is meant: the receiver itself, or somebody that it is asked about. Then the body may have more ids, and is
 * answered also when `probed` is not known here: a node may have joined a moment ago. */
static void on_probe(struct rf_control *control, const struct rf_message *message,
                     const struct rf_node_entry *target)
{
    struct rf_buf *body = rf_control_body(control);
    if (body == NULL) {
        return;
    }
    put_pulse(control, body, target);
    if (message->probed == control->config.self.node) {
        rf_twin_put(control, body);
        rf_twin_asked(control, message);
    } else {
        struct rf_reader reader = rf_reader(message->body);
        while (reader.rest.size >= sizeof(uint64_t)) {
            uint64_t                    node = rf_get_u64(&reader);
            const struct rf_node_entry *other = rf_members_by_node(&control->members, node);
            if (other != NULL) {
                rf_put_u64(body, node);
                put_pulse(control, body, other);
            }
        }
    }
    struct rf_message *answer = rf_control_answer(control, message, RF_MSG_PROBE_ACK, body);
    answer->probed = message->probed;
    answer->request_id = message->request_id;
}

void rf_detector_message(struct rf_control *control, const struct rf_message *message)
{
    struct rf_node_entry *target = rf_members_by_node(&control->members, message->probed);
    if (message->kind == RF_MSG_PROBE_ACK && message->probed == control->config.self.node) {
        rf_twin_answer(control, message);
    } else if (message->kind == RF_MSG_PROBE_ACK) {
        rf_twin_relay_answer(control, message);
        on_probe_ack(control, message, target);
    } else if (message->probed == message->from && message->from != control->config.self.node) {
        rf_twin_relay(control, message, target);
    } else {
        on_probe(control, message, target);
    }
}

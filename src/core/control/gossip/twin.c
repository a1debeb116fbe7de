/* Entries about this node that others pass on, and other processes with its node id.
 *
 * An entry that this process did not make is one of two things. Its proof shows which (proof_of):
 * - A process with this data directory made it: a copy of the directory runs somewhere, or this directory was restored
 *   from a backup. That is a claim. The process at the address of the claim is asked for a random number that it drew at
 *   its start, and how long it has run. The voters pass the question on, in case the two cannot reach each other. Two processes with one id would give different writes equal versions, so the
 *   one that has run longer stays and the other ends. Durations on monotonic clocks are compared; no wall clock matters.
 *   When they differ by less than YOUNG_US the random numbers decide. The bounds are such that both stay only if a
 *   message takes YOUNG_US / 2.
 *   When no other process answers, the claim is about a former run of this node whose data is not in this directory. Then
 *   acknowledged writes may be missing: the host makes the generation of the claim durable and begins anew above it, and
 *   the store answers "cannot say" until it is repaired (D10).
 *   A start at a new address also opens a claim, for the old address (rf_twin_stored). Its generation is below that of this run,
 *   so the node goes on unchanged when no other process answers.
 * - Nobody with this data directory made it. A directory that was restored from a snapshot of format 1 has a secret of its own, so at
 *   a start an entry with another address is a claim, too. Otherwise the entry counts as false, and this node goes on in a generation above it. It still
 *   asks at the entry's address: if a process answers there, the two decide as above. */
#include "core/control/machine.h"

#define BEATS_AHEAD 64u /* so many heartbeats of ours may be known to others before we make them */
#define YOUNG_US 1000000u       /* processes whose ages differ by less are equally old */
#define WAIT_MIN_US 1000000u    /* for an answer, at least; else ANSWER_ROUNDS of gossip */
#define ANSWER_ROUNDS 3u        /* as before a death */
#define ASK_INTERVAL_US 100000u /* between two questions */
#define RELAYED_ID rf_id_pack((struct rf_id){.machine = RF_CONTROL_SHARD, .purpose = RF_ID_SERVICE})

/* A copy that lives as long as the machine: links are found by their address. NULL: there are too many. */
static const char *keep_address(struct rf_twin *twin, const char *address)
{
    for (uint32_t i = 0; i < twin->n_addresses; i++) {
        if (strcmp(twin->addresses[i], address) == 0) {
            return twin->addresses[i];
        }
    }
    if (twin->n_addresses == RF_TWIN_ADDRESSES) {
        return NULL;
    }
    char *kept = twin->addresses[twin->n_addresses++];
    memcpy(kept, address, strlen(address) + 1);
    return kept;
}

static void open_claim(struct rf_control *control, const struct rf_member *claimed)
{
    rf_assert(claimed->node == control->config.self.node);
    rf_assert(claimed->generation < RF_GENERATION_MAX);
    struct rf_twin *twin = &control->twin;
    const char     *address = keep_address(twin, claimed->peer_addr);
    if (address == NULL) {
        return;
    }
    bool further = twin->address != address || claimed->generation > twin->generation;
    if (twin->address != NULL && !further) {
        return; /* being asked already */
    }
    twin->address = address;
    twin->generation = claimed->generation;
    twin->unproven = false;
    twin->until_us = 0;
    twin->due_us = 0;
}

void rf_twin_address(struct rf_control *control, uint64_t node)
{
    struct rf_twin             *twin = &control->twin;
    const struct rf_node_entry *entry =
        twin->is_starting ? rf_members_by_node(&control->members, node) : NULL;
    if (entry == NULL) {
        return;
    }
    struct rf_effect *effect = &control->out->list[control->out->n - 1];
    rf_assert(effect->kind == RF_FX_SEND && effect->node == node);
    effect->kind = RF_FX_SEND_ADDR;
    effect->text = twin->n_addresses < RF_TWIN_ADDRESSES / 2 /* the others are left for claims */
                       ? keep_address(twin, rf_entry_member(entry)->peer_addr)
                       : twin->addresses[control->now.mono_us % twin->n_addresses];
}

static bool has_met(const struct rf_control *control, uint64_t node)
{
    bool has = node == control->config.self.node;
    for (uint32_t i = 0; i < control->twin.n_met; i++) {
        has = has || control->twin.met[i] == node;
    }
    return has;
}

/* Neighbours that were off together have the same old map. Most voters know a newer one, unless `cluster recover` has gone on without
 * them; so where there are several regions, another one must answer, too. */
static bool has_met_enough(const struct rf_control *control, const uint64_t *voters,
                           uint32_t n_voters)
{
    uint64_t own_region = rf_rack_region_id(control->config.self.rack);
    uint32_t n_met = 0, n_far = 0, n_far_met = 0;
    for (uint32_t i = 0; i < n_voters; i++) {
        bool is_far =
            rf_rack_region_id(rf_map_find(control->members.map, voters[i])->rack) != own_region;
        bool is_met = has_met(control, voters[i]);
        n_met += is_met;
        n_far += is_far;
        n_far_met += is_far && is_met;
    }
    return 2 * n_met > n_voters && (n_far == 0 || n_far_met != 0);
}

/* After each pass over the voters, one turn goes to any member: all voters may be down. */
uint64_t rf_twin_next_voter(struct rf_control *control)
{
    uint64_t voters[RF_VOTERS_MAX];
    uint32_t n_voters = control->twin.is_starting ? rf_map_voters(control->members.map, voters) : 0;
    while (n_voters != 0) {
        uint32_t turn = control->twin.n_asked++ % (n_voters + 1);
        if (turn == n_voters) {
            break;
        }
        if (!has_met(control, voters[turn])) {
            return voters[turn];
        }
    }
    return 0;
}

void rf_twin_exchanged(struct rf_control *control, uint64_t node)
{
    struct rf_twin *twin = &control->twin;
    if (!twin->is_starting) {
        return;
    }
    uint64_t voters[RF_VOTERS_MAX];
    uint32_t n_voters = rf_map_voters(control->members.map, voters);
    for (uint32_t i = 0; i < n_voters && twin->n_met < RF_VOTERS_MAX; i++) {
        if (voters[i] == node && !has_met(control, node)) {
            twin->met[twin->n_met++] = node;
        }
    }
    bool old_map = control->members.newest_epoch > control->members.map->epoch;
    twin->is_informed = !old_map && has_met_enough(control, voters, n_voters);
}

bool rf_twin_has_waited(const struct rf_control *control)
{
    return control->twin.serve_at_us != 0 && control->now.mono_us >= control->twin.serve_at_us;
}

void rf_twin_end_start(struct rf_control *control, bool is_confirmed, bool is_confirming)
{
    struct rf_twin *twin = &control->twin;
    if (twin->is_starting && twin->address == NULL) {
        bool is_ready = twin->is_informed && is_confirmed;
        bool gives_up = rf_twin_has_waited(control) && !is_confirming;
        twin->is_starting = control->members.n != 1 && !is_ready && !gives_up;
    }
}

void rf_twin_from_backup(struct rf_control *control, const struct rf_member *known,
                         uint64_t generation)
{
    struct rf_twin *twin = &control->twin;
    uint64_t        own = control->config.self.generation;
    generation = generation > own ? generation : own;
    if (twin->address == NULL) {
        open_claim(control, known);
    }
    if (twin->address == NULL) { /* there is no room for its address */
        twin->address = control->config.self.peer_addr;
    }
    if (twin->unproven || generation > twin->generation) {
        twin->generation = generation;
    }
    twin->unproven = false;
}

bool rf_twin_is_superseded(const struct rf_control *control)
{
    const struct rf_twin *twin = &control->twin;
    return twin->address != NULL && !twin->unproven &&
           twin->generation >= control->config.self.generation;
}

bool rf_twin_may_serve(const struct rf_control *control)
{
    const struct rf_twin *twin = &control->twin;
    rf_assert(!twin->is_starting || control->cluster != 0);
    return !twin->silent && !twin->is_starting;
}

void rf_twin_stored(struct rf_control *control, const struct rf_member *stored)
{
    control->twin.is_starting = true;
    if (strcmp(stored->peer_addr, control->config.self.peer_addr) != 0 &&
        stored->peer_addr[0] != 0) {
        open_claim(control, stored);
        control->twin.silent = control->twin.address != NULL;
    }
}

static uint64_t proof_of(const struct rf_control *control, const struct rf_member *member,
                         uint64_t process)
{
    return rf_member_proof(member, control->config.secret, process);
}

void rf_twin_set_generation(struct rf_control *control, uint64_t generation)
{
    rf_assert(generation >= control->config.self.generation);
    rf_assert(generation < RF_GENERATION_MAX);
    struct rf_member *self = &control->config.self;
    self->generation = generation;
    self->proof = proof_of(control, self, control->config.process);
}

/* What an entry about this node is, when another node sends it. */
enum claim {
    CLAIM_NONE,  /* this process made it, or a former run */
    CLAIM_OPEN,  /* another process with this data directory made it */
    CLAIM_FALSE, /* nobody with this data directory made it */
};

/* Other members may have taken in the false entry, and take ours only when its generation is higher. So this node
 * goes on in a higher one, which the host makes durable before it is sent. False: there is none above. */
static bool go_above(struct rf_control *control, const struct rf_member *claimed)
{
    if (claimed->generation + 1 >= RF_GENERATION_MAX) {
        return false;
    }
    rf_twin_set_generation(control, claimed->generation + 1);
    rf_effect_add(control->out, RF_FX_GENERATION)->as.generation = claimed->generation + 1;
    return true;
}

static enum claim claim_of(struct rf_control *control, const struct rf_member *member)
{
    const struct rf_member *self = &control->config.self;
    if (member->generation < self->generation) {
        return CLAIM_NONE;
    }
    if (member->proof != proof_of(control, member, member->proof >> 48)) {
        bool elsewhere = strcmp(member->peer_addr, self->peer_addr) != 0;
        bool plausible =
            member->generation < RF_GENERATION_MAX / 2; /* leaves room for later starts */
        return control->twin.is_starting && elsewhere && plausible ? CLAIM_OPEN : CLAIM_FALSE;
    }
    /* After one run since the backup, the restored directory has the same generation: the proof names the process. */
    return member->generation == self->generation && member->proof == self->proof ? CLAIM_NONE
                                                                                  : CLAIM_OPEN;
}

/* Our own entry, newer than the given one. */
static bool put_own(struct rf_control *control, const struct rf_member *claimed)
{
    rf_assert(claimed->node == control->config.self.node);
    struct rf_member member = control->config.self;
    member.version = member.generation > claimed->generation ? 1 : claimed->version + 1;
    return rf_members_put_own(&control->members, &member);
}

static bool merge_own(struct rf_control *control, const struct rf_member *member)
{
    const struct rf_node_entry *entry = rf_members_by_name(&control->members, member->name);
    if (entry != rf_members_by_node(&control->members, member->node)) {
        return false;
    }
    enum claim claim = claim_of(control, member);
    if (claim == CLAIM_OPEN) {
        open_claim(control, member);
        return true;
    }
    if (claim == CLAIM_FALSE) {
        if (control->twin.address == NULL &&
            strcmp(member->peer_addr, control->config.self.peer_addr) != 0) {
            open_claim(control, member);
            control->twin.unproven = true;
        }
        return !go_above(control, member) || put_own(control, member);
    }
    bool newer = entry == NULL || rf_member_compare(member, entry->shared) > 0;
    return !newer || put_own(control, member);
}

bool rf_twin_merge(struct rf_control *control, const struct rf_member *member, uint64_t pulse)
{
    return member->node == control->config.self.node
               ? merge_own(control, member)
               : rf_members_merge(&control->members, member, pulse);
}

/* Other members ignore our heartbeats while they hold a higher one for ours. An honest member is at most one ahead: it
 * counts heartbeat 0 of a new generation as 1. A higher one is false, and heartbeats begin again with a new
 * generation. */
void rf_twin_beat(struct rf_control *control, uint64_t heartbeat)
{
    rf_assert(control->members.self < control->members.n);
    const struct rf_node_entry *entry = &control->members.entries[control->members.self];
    const struct rf_member      now = *rf_entry_member(entry);
    if (heartbeat > (*rf_members_pulse(&control->members, entry) >> 2) + BEATS_AHEAD &&
        go_above(control, &now) && put_own(control, &now)) {
        control->members.pulses.list[control->members.self] &= 3;
    }
}

static void ask(struct rf_control *control)
{
    rf_assert(control->twin.address != NULL);
    struct rf_buf *body = rf_control_body(control);
    if (body == NULL) {
        return;
    }
    rf_put_u64(body, control->config.process);
    rf_control_send(control, 0, RF_MSG_PROBE, body)->probed = control->config.self.node;
    struct rf_effect *effect = &control->out->list[control->out->n - 1];
    effect->kind = RF_FX_SEND_ADDR;
    effect->text = control->twin.address;
    uint64_t voters[RF_VOTERS_MAX];
    uint32_t n_voters = control->twin.unproven ? 0 : rf_map_voters(control->members.map, voters);
    const struct rf_node_entry *helper =
        n_voters == 0
            ? NULL
            : rf_members_by_node(&control->members, voters[control->twin.n_helped++ % n_voters]);
    if (helper != NULL && helper->node != control->config.self.node) {
        rf_control_send_to(control, helper->node, rf_entry_member(helper)->peer_addr, RF_MSG_PROBE,
                           body)
            ->probed = control->config.self.node;
    }
}

void rf_twin_relay(struct rf_control *control, const struct rf_message *probe,
                   const struct rf_node_entry *target)
{
    struct rf_buf *body = rf_control_body(control);
    if (body == NULL || target == NULL || target->shared->name_hash != probe->from_name) {
        return;
    }
    rf_buf_append_slice(body, probe->body);
    control->twin.relay_node = target->node;
    control->twin.relay_link = probe->link;
    struct rf_message *relayed = rf_control_send(control, target->node, RF_MSG_PROBE, body);
    relayed->probed = target->node;
    relayed->request_id = RELAYED_ID;
    rf_twin_address(control, target->node);
}

void rf_twin_relay_answer(struct rf_control *control, const struct rf_message *answer)
{
    bool is_relayed = answer->request_id == RELAYED_ID && answer->from == answer->probed &&
                      answer->from == control->twin.relay_node;
    struct rf_buf *body = is_relayed ? rf_control_body(control) : NULL;
    if (body != NULL) {
        rf_buf_append_slice(body, answer->body);
        rf_control_answer(control, &(struct rf_message){.link = control->twin.relay_link},
                          RF_MSG_PROBE_ACK, body)
            ->probed = answer->probed;
    }
}

/* No other process runs with this node id, or it is going to end. */
static void close_claim(struct rf_control *control)
{
    rf_assert(control->twin.address != NULL);
    rf_assert(!control->twin.ended);
    struct rf_twin *twin = &control->twin;
    uint64_t        own = control->config.self.generation;
    twin->ended = rf_twin_is_superseded(control) || control->rollback.is_from_backup;
    twin->address = NULL;
    twin->silent = false;
    if (twin->ended) {
        rf_effect_add(control->out, RF_FX_RAISE)->as.generation =
            twin->generation > own ? twin->generation : own;
    }
}

void rf_twin_run(struct rf_control *control)
{
    struct rf_twin *twin = &control->twin;
    uint64_t        wait_us = ANSWER_ROUNDS * control->config.gossip_interval_us;
    wait_us = wait_us < WAIT_MIN_US ? WAIT_MIN_US : wait_us;
    if (twin->began_us == 0) {
        twin->began_us = control->now.mono_us;
    }
    if (twin->serve_at_us == 0) {
        twin->serve_at_us = control->now.mono_us + wait_us;
    }
    if (twin->address == NULL || control->now.mono_us < twin->due_us) {
        return;
    }
    if (twin->until_us == 0) {
        twin->until_us = control->now.mono_us + wait_us;
    }
    if (control->now.mono_us >= twin->until_us) {
        close_claim(control);
        return;
    }
    twin->due_us = control->now.mono_us + ASK_INTERVAL_US;
    ask(control);
}

static uint64_t age_us(const struct rf_control *control)
{
    return control->now.mono_us - control->twin.began_us;
}

void rf_twin_put(const struct rf_control *control, struct rf_buf *body)
{
    rf_put_u64(body, control->config.process);
    rf_put_varint(body, age_us(control));
}

/* Reports another process to the host, once. */
static void report(struct rf_control *control, uint64_t process, const char *address)
{
    if (process != control->twin.seen) {
        control->twin.seen = process;
        rf_effect_add(control->out, RF_FX_TWIN)->text = address;
    }
}

static bool may_stay(const struct rf_control *control, uint64_t process, uint64_t its_age_us)
{
    uint64_t ours_us = age_us(control);
    if (control->twin.silent) {
        return false; /* this one has sent nothing yet */
    }
    if (ours_us > its_age_us + YOUNG_US) {
        return true;
    }
    return control->config.process > process && ours_us + YOUNG_US / 2 > its_age_us;
}

void rf_twin_answer(struct rf_control *control, const struct rf_message *message)
{
    struct rf_twin  *twin = &control->twin;
    struct rf_reader reader = rf_reader(message->body);
    (void)rf_get_varint(&reader); /* generation */
    (void)rf_get_varint(&reader); /* pulse */
    uint64_t process = rf_get_u64(&reader);
    uint64_t its_age_us = rf_get_varint(&reader);
    /* A relayed answer of this very process proves nothing. And a member that has made up the claim could make up the answer. */
    bool is_relayed = message->from != message->probed;
    if (reader.bad || twin->address == NULL ||
        (is_relayed && (process == control->config.process || twin->unproven))) {
        return;
    }
    if (process == control->config.process) {
        close_claim(control); /* this process has that address now */
        return;
    }
    if (may_stay(control, process, its_age_us)) {
        report(control, process, twin->address);
        if (twin->unproven) { /* the other process may have acknowledged writes in this node's name */
            twin->unproven = false;
            twin->generation = control->config.self.generation;
        }
        close_claim(control);
        return;
    }
    twin->ended = true;
    rf_effect_add(control->out, RF_FX_TWIN_FIRST)->text = twin->address;
}

void rf_twin_asked(struct rf_control *control, const struct rf_message *message)
{
    struct rf_reader reader = rf_reader(message->body);
    uint64_t         process = rf_get_u64(&reader);
    bool is_own = message->from == control->config.self.node || message->request_id == RELAYED_ID;
    if (!reader.bad && is_own && process != control->config.process) {
        report(control, process, "");
    }
}

#include "core/shard/shard.h"

#include "base/hash.h"
#include "base/mem.h"
#include "core/message_check.h"
#include "core/own_rows.h"
#include "core/shard/ask.h"
#include "core/shard/requests.h"

/* Most effects that one event can cause: 3 x 18 replicas and a reply. A broken link touches many requests: it is
 * handled in portions, by the caller's RF_MORE loop. */
#define EFFECTS_PER_EVENT (3u * RF_REPLICAS_MAX + 4u)

#define CLOCK_WAIT_MS 10u   /* how often to look whether time has caught up with the clock */
#define CHANGES_US 2000000u /* usual time from the proposal of a map until all use it */
#define REST_US 20000u      /* a longer gap between steps means an idle or paused node */

/* ---- Life --------------------------------------------------------------------------------- */

static bool make_services(struct rf_shard *shard)
{
    uint32_t max = shard->config.max_replica_ops;
    shard->services = RF_NEW_ARRAY(struct rf_service, max);
    for (uint32_t i = 0; shard->services != NULL && i < max; i++) {
        shard->services[i].next = i + 1 < max ? i + 1 : RF_NO_SLOT;
    }
    return shard->services != NULL;
}

static bool make_parts(struct rf_shard *shard)
{
    char key[RF_KEY_CEILING_SIZE];
    rf_key_ceiling(shard->config.shard, key);
    shard->ceiling_key = rf_blob_copy(rf_slice_str(key));
    shard->timers.max = shard->config.max_requests;
    shard->timers.heap = RF_NEW_ARRAY(struct rf_timer, shard->timers.max);
    bool slots = rf_slots_init(&shard->slots, shard->config.max_requests);
    bool peers = rf_peers_init(&shard->peers, shard->config.max_members);
    bool explains = rf_explains_init(&shard->explains, shard->config.max_explains);
    return make_services(shard) && slots && peers && explains && shard->ceiling_key != NULL &&
           shard->timers.heap != NULL;
}

struct rf_result rf_shard_new(const struct rf_shard_config *config, struct rf_shard **ret_shard)
{
    rf_assert(config->max_requests >= 1 && config->max_requests <= 65536);
    rf_assert(config->max_replica_ops >= 1 && config->max_replica_ops <= 65536);
    rf_assert(config->shard < RF_WRITER_STAMPED);
    rf_assert((config->node & 0xff) == 0 && config->node != 0);
    struct rf_shard *shard = RF_NEW(struct rf_shard);
    if (shard == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    shard->magic = RF_SHARD_MAGIC;
    shard->config = *config;
    shard->config.max_members = config->max_members == 0 ? RF_MEMBERS_MAX : config->max_members;
    shard->config.max_explains = config->max_explains == 0 ? RF_EXPLAINS_MAX : config->max_explains;
    shard->rng.state = config->rng_seed;
    shard->writer = config->node | config->shard;
    rf_hlc_init(&shard->clock, config->hlc_ceiling, config->max_ahead_ms);
    if (!make_parts(shard)) {
        rf_shard_free(shard);
        return rf_result(RF_NO_MEMORY);
    }
    *ret_shard = shard;
    return rf_result(RF_OK);
}

void rf_shard_free(struct rf_shard *shard)
{
    if (shard == NULL) {
        return;
    }
    rf_assert(shard->magic == RF_SHARD_MAGIC);
    rf_slots_fini(&shard->slots);
    rf_peers_fini(&shard->peers);
    rf_explains_fini(&shard->explains);
    rf_view_drop(shard->view);
    rf_blob_drop(shard->ceiling_key);
    for (uint32_t i = 0; shard->services != NULL && i < shard->config.max_replica_ops; i++) {
        rf_blob_drop(shard->services[i].joined);
    }
    rf_mem_free(shard->services);
    rf_mem_free(shard->timers.heap);
    shard->magic = 0;
    rf_mem_free(shard);
}

const struct rf_view *rf_shard_view(const struct rf_shard *shard)
{
    return shard->view;
}

bool rf_shard_alive(const struct rf_shard *shard, uint16_t member)
{
    rf_assert(member < shard->config.max_members);
    return !shard->peers.list[member].dead;
}

bool rf_shard_is_unreachable(const struct rf_shard *shard, uint16_t member)
{
    return !rf_shard_alive(shard, member) && shard->peers.list[member].is_unreachable;
}

bool rf_shard_misses_owner(const struct rf_shard *shard)
{
    const struct rf_view *view = rf_shard_view(shard);
    bool                  misses = view == NULL;
    for (uint32_t m = 0; !misses && m < view->ring->n_members; m++) {
        uint8_t state = view->ring->members[m].state;
        misses = state != RF_MEMBER_JOINING && state != RF_MEMBER_LEFT &&
                 !rf_shard_alive(shard, (uint16_t)m);
    }
    return misses;
}

bool rf_shard_circuit_open(const struct rf_shard *shard, uint16_t member, uint64_t now_us)
{
    rf_assert(member < shard->config.max_members);
    return rf_circuit_accuses(&shard->peers.list[member].circuit, now_us);
}

enum rf_storage_state rf_shard_storage(const struct rf_shard *shard, uint16_t member)
{
    rf_assert(member < shard->config.max_members);
    return (enum rf_storage_state)shard->peers.list[member].storage;
}

struct rf_shard_stats rf_shard_stats(const struct rf_shard *shard)
{
    return shard->stats;
}

/* ---- Members and links ---------------------------------------------------------------------- */

static void take_view(struct rf_shard *shard, struct rf_view *view)
{
    rf_peers_move(shard, view);
    rf_view_drop(shard->view);
    shard->view = rf_view_take(view);
    shard->view_wait_until_us = 0;
    for (uint32_t i = shard->slots.oldest; i != RF_NO_SLOT; i = shard->slots.list[i].next) {
        struct rf_slot *slot = &shard->slots.list[i];
        for (uint32_t r = 0; r < slot->n; r++) {
            slot->replicas[r].member = rf_ring_by_node(view->ring, slot->replicas[r].node);
        }
    }
}

static bool is_hint_holder(const struct rf_slot *slot, uint64_t node)
{
    for (uint32_t r = 0; r < slot->n; r++) {
        if (slot->replicas[r].state == RF_REPLICA_HINTING && slot->replicas[r].holder == node) {
            return true;
        }
    }
    return false;
}

static bool waits_for(struct rf_slot *slot, uint64_t node)
{
    const struct rf_replica *replica = rf_slot_replica(slot, node);
    bool                     asked = replica != NULL && rf_replica_waits(replica);
    bool waits = slot->state == RF_SLOT_RUNNING || slot->state == RF_SLOT_ANSWERED;
    return waits && (asked || is_hint_holder(slot, node));
}

/* The node will not answer the request that waits for it. */
static void go_on_without(struct rf_shard *shard, struct rf_slot *slot, uint64_t node)
{
    if (is_hint_holder(slot, node)) {
        slot->ops->hinted(shard, slot, node, false);
    } else {
        slot->ops->broken(shard, slot, rf_slot_replica(slot, node));
    }
}

static bool has_room(const struct rf_shard *shard)
{
    return shard->out->max - shard->out->n >= EFFECTS_PER_EVENT;
}

/* The link to `node` broke: requests that wait for its answer go on without it. False: the list of effects is full; call
 * again. */
static bool link_broke(struct rf_shard *shard, uint64_t node)
{
    uint32_t next = RF_NO_SLOT;
    for (uint32_t i = shard->slots.oldest; i != RF_NO_SLOT; i = next) {
        struct rf_slot *slot = &shard->slots.list[i];
        next = slot->next;
        if (!waits_for(slot, node)) {
            continue;
        }
        if (!has_room(shard)) {
            return false;
        }
        go_on_without(shard, slot, node);
    }
    return true;
}

/* Returns a node that has left the cluster and whose answer the request waits for; 0: there is none. A request still
 * waits for the owner that performs a write with siblings, because only that owner knows the outcome. */
static uint64_t find_left(struct rf_slot *slot)
{
    if (slot->ops == &rf_update_ops && slot->may_apply) {
        return 0;
    }
    for (uint32_t r = 0; r < slot->n; r++) {
        if (slot->replicas[r].member == RF_NO_MEMBER && waits_for(slot, slot->replicas[r].node)) {
            return slot->replicas[r].node;
        }
    }
    return 0;
}

/* Nodes that have left the cluster answer nothing any more: requests that began with an older map must not wait for them. This
 * runs with each new view, and when such a request has asked one of them in a further round. False as for link_broke. */
static bool give_up_left(struct rf_shard *shard)
{
    uint32_t i = shard->slots.oldest;
    while (i != RF_NO_SLOT) {
        struct rf_slot *slot = &shard->slots.list[i];
        uint64_t        node = find_left(slot);
        rf_slot_pass_over_left(slot);
        if (node == 0) {
            i = slot->next;
            continue;
        }
        if (!has_room(shard)) {
            return false;
        }
        slot->may_start_again = true;
        go_on_without(shard, slot, node);
        i = shard->slots.oldest; /* the slot may be free now */
    }
    shard->asked_left = false;
    return true;
}

/* Reports that a watched key has changed. With `any`, notices of replicas may be lost, so every watched key may have
 * changed. */
static void notify_watchers(struct rf_shard *shard, uint64_t token, bool any)
{
    if (shard->has_watched) {
        struct rf_effect *effect = rf_effect_add(shard->out, RF_FX_CHANGED);
        effect->as.changed.token = token;
        effect->as.changed.any = any;
    }
}

/* A peer died, came back, has or lacks disk space, or its link broke. False as for link_broke. */
static bool on_peer(struct rf_shard *shard, const struct rf_event *event)
{
    struct rf_peer *peer = rf_peer_of(shard, event->as.peer.node);
    if (peer == NULL) {
        return true;
    }
    if (event->kind == RF_EV_STORAGE) {
        peer->storage = (uint8_t)event->as.peer.storage;
        return true;
    }
    if (event->kind == RF_EV_ALIVE) {
        peer->dead = !event->as.peer.up;
        peer->is_unreachable = event->as.peer.is_unreachable;
        peer->hint_bytes = peer->dead ? peer->hint_bytes : 0;
        peer->circuit = (struct rf_circuit){0}; /* it has come back, or is not asked anyhow */
        return true;
    }
    peer->broken = !event->as.peer.up;
    peer->reached = event->as.peer.up;
    if (peer->broken) {
        notify_watchers(shard, 0, true);
    }
    return !peer->broken || link_broke(shard, event->as.peer.node);
}

/* ---- Answers -------------------------------------------------------------------------------- */

/* Owners after a change copy rows, which may take all room in their memtables and logs for a moment. Where the key
 * gets no new owner, a busy replica is overloaded, and asking again would add to that. */
static bool is_busy_with_change(const struct rf_slot *slot, const struct rf_replica *replica,
                                enum rf_store_status status)
{
    bool busy = (replica->groups & RF_OWNER_AFTER) != 0 &&
                (status == RF_STORE_BUSY || status == RF_STORE_FAILED);
    for (uint32_t r = 0; busy && r < slot->n; r++) {
        if (rf_is_arriving(&slot->replicas[r])) {
            return true;
        }
    }
    return false;
}

/* Notes how long a replica took to respond, also if the client already has its response. */
static void time_answer(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *replica,
                        const struct rf_answer *answer)
{
    if (slot->state == RF_SLOT_RUNNING) {
        rf_slot_charge_wait(shard, slot, replica->node);
    }
    if (answer->current && replica->sent_us != 0 && shard->config.round_trips != NULL) {
        enum rf_trip_kind kind = slot->op.kind == RF_CLIENT_LIST ? RF_TRIP_LIST
                                 : answer->to_write              ? RF_TRIP_WRITE
                                                                 : RF_TRIP_READ;
        rf_round_trips_add(shard->config.round_trips, slot->view->ring->n_members, replica->node,
                           kind, shard->now.mono_us - replica->sent_us);
        replica->sent_us = 0;
    }
}

/* A replica has answered a request of ours, which may have ended. */
static void route_answer(struct rf_shard *shard, uint64_t id, uint64_t node,
                         struct rf_answer *answer)
{
    struct rf_slot    *slot = rf_slot_by_id(shard, id);
    struct rf_replica *replica = slot == NULL ? NULL : rf_slot_replica(slot, node);
    if (replica != NULL && (slot->state == RF_SLOT_RUNNING || slot->state == RF_SLOT_ANSWERED)) {
        rf_peer_responded(shard, replica);
        answer->current = rf_id_unpack(id).attempt == slot->attempt % RF_ID_ATTEMPTS;
        time_answer(shard, slot, replica, answer);
        slot->has_refilling = slot->has_refilling || answer->is_refilling;
        if (answer->status == RF_STORE_DIFFERS) {
            slot->may_start_again = true;
            rf_peer_differs(shard, node);
        } else if (is_busy_with_change(slot, replica, answer->status)) {
            slot->may_start_again = true;
        }
        slot->ops->answer(shard, slot, replica, answer);
    }
}

static void on_message_answer(struct rf_shard *shard, const struct rf_message *message)
{
    struct rf_slot  *slot = rf_slot_by_id(shard, message->request_id);
    struct rf_answer answer = {
        .status = (enum rf_store_status)message->status,
        .to_write = message->kind != RF_MSG_READ_ACK,
        .digest = message->digest,
        .is_refilling = message->status == RF_STORE_CANNOT_SAY && message->digest,
        .value_hash = message->value_hash,
        .trace = message->trace,
        .dot = message->dot,
        .token = message->token,
        .more = message->more,
        .row = message->row,
    };
    if (message->kind == RF_MSG_LIST_ACK) {
        answer.row.key = message->context;
        answer.digest_bytes = message->digest_bytes;
    }
    /* An answer with a row of another key counts as a failure. Two kinds are exempt: a WRITE_ACK may carry the record of an
     * idempotency key, and a LIST_ACK carries the key where the listing goes on. */
    bool wrong_key = message->kind != RF_MSG_WRITE_ACK && message->kind != RF_MSG_LIST_ACK &&
                     slot != NULL && answer.row.key.size != 0 &&
                     !rf_slice_eq(answer.row.key, slot->op.row.key);
    if (message->kind == RF_MSG_UNKNOWN_KIND || wrong_key || !rf_message_check(message)) {
        if (slot != NULL && waits_for(slot, message->from)) {
            go_on_without(shard, slot, message->from);
        }
    } else if (message->kind == RF_MSG_HINT_ACK) {
        if (slot != NULL && is_hint_holder(slot, message->from)) {
            slot->ops->hinted(shard, slot, message->from, message->status == RF_STORE_STORED);
        }
    } else {
        route_answer(shard, message->request_id, message->from, &answer);
    }
}

/* Is the message from the owner that was asked to perform a write with siblings? Its answer counts even if it has just
 * left the cluster. */
static bool is_performer(struct rf_shard *shard, const struct rf_message *message)
{
    struct rf_slot *slot = rf_slot_by_id(shard, message->request_id);
    return slot != NULL && slot->ops == &rf_update_ops && waits_for(slot, message->from);
}

static void on_message(struct rf_shard *shard, const struct rf_message *message)
{
    bool member = rf_peer_of(shard, message->from) != NULL; /* and known here as one */
    if (member) {
        rf_hlc_observe(&shard->clock, message->hlc, shard->now.wall_ms);
    }
    if (!rf_message_is_answer(message->kind)) {
        rf_replica_message(shard, message, member);
    } else if (message->kind == RF_MSG_CHANGED) {
        if (member) {
            notify_watchers(shard, message->token, false);
        }
    } else if (member || is_performer(shard, message)) {
        on_message_answer(shard, message);
    }
}

/* Returns the tag of the store operation for the newest requested ceiling. Completions for earlier ceilings have other
 * tags and are ignored. */
static uint64_t ceiling_tag(const struct rf_shard *shard)
{
    return rf_id_pack((struct rf_id){.machine = shard->config.shard,
                                     .purpose = RF_ID_STATE,
                                     .generation = (uint32_t)rf_hlc_ms(shard->clock.asked)});
}

static void on_stored(struct rf_shard *shard, const struct rf_store_done *done)
{
    uint8_t purpose = rf_id_unpack(done->tag).purpose;
    if (purpose == RF_ID_STATE) {
        if (shard->clock.asked != 0 && done->tag == ceiling_tag(shard)) {
            rf_hlc_durable(&shard->clock, shard->now.wall_ms, done->status == RF_STORE_STORED);
        }
    } else if (purpose == RF_ID_HINT) {
        shard->stats.hints_stored += done->status == RF_STORE_STORED;
    } else if (purpose == RF_ID_SERVICE) {
        rf_replica_stored(shard, done);
    } else {
        struct rf_answer answer = rf_answer_of_store(done);
        route_answer(shard, done->tag, shard->config.node, &answer);
    }
}

/* ---- Steps ---------------------------------------------------------------------------------- */

/* False: effects are full before the event was done with; the same event is to be handled again,
 * and goes on where it stopped. */
static bool handle(struct rf_shard *shard, const struct rf_event *event)
{
    switch (event->kind) {
    case RF_EV_TICK:
        break;
    case RF_EV_CLIENT:
        shard->has_watched = shard->has_watched || event->as.client.watched;
        rf_admit(shard, &event->as.client);
        break;
    case RF_EV_MESSAGE:
        on_message(shard, &event->as.message);
        break;
    case RF_EV_STORED:
        on_stored(shard, &event->as.stored);
        break;
    case RF_EV_VIEW:
        take_view(shard, event->as.view);
        notify_watchers(shard, 0, true);
        return give_up_left(shard);
    case RF_EV_CLOCK:
        shard->clock_verdict = event->as.clock;
        shard->others_base_ms = rf_clock_base_ms(shard->now) - event->as.clock.ahead_ms;
        break;
    case RF_EV_ALIVE:
    case RF_EV_STORAGE:
    case RF_EV_LINK:
        return on_peer(shard, event);
    case RF_EV_TOPOLOGY:
        shard->changes_until_us = shard->now.mono_us + CHANGES_US;
        break;
    case RF_EV_SEED:
    case RF_EV_REPAIR:
    case RF_EV_DIFFERS:
    case RF_EV_ABSENT:
    case RF_EV_RATE:
    default:
        rf_unreachable();
    }
    return true;
}

#define AHEAD 4u /* events */

/* Asks for the memory that an event will need. With many requests under way, their slots have left the cache when the answers come. */
static void prefetch(const struct rf_shard *shard, const struct rf_event *event)
{
    if (event->kind == RF_EV_STORED) {
        rf_slot_prefetch(shard, event->as.stored.tag);
    } else if (event->kind == RF_EV_MESSAGE && rf_message_is_answer(event->as.message.kind)) {
        rf_slot_prefetch(shard, event->as.message.request_id);
    }
}

/* May the first write that waits for the clock go on, or must it fail? */
static bool is_clock_decided(struct rf_shard *shard)
{
    enum rf_clock_state state = rf_shard_clock(shard);
    rf_assert(shard->clock_waits);
    return state == RF_CLOCK_OFF ||
           (state == RF_CLOCK_RIGHT && rf_hlc_is_ready(&shard->clock, shard->now.wall_ms));
}

/* Writes that waited for the clock go on when its ceiling is durable, time has caught up, or the clock has been
 * found right. When it is off they fail. Until then no step looks for them among all requests. */
static void resume_clock_waits(struct rf_shard *shard)
{
    uint32_t next = RF_NO_SLOT;
    if (!shard->clock_waits || !is_clock_decided(shard)) {
        return;
    }
    shard->clock_waits = false;
    for (uint32_t i = shard->slots.oldest; i != RF_NO_SLOT; i = next) {
        struct rf_slot *slot = &shard->slots.list[i];
        next = slot->next;
        if (slot->state != RF_SLOT_WAIT_CLOCK) {
            continue;
        }
        if (!has_room(shard)) {
            shard->clock_waits = true; /* the next step goes on */
            return;
        }
        if (rf_shard_clock(shard) == RF_CLOCK_OFF) {
            rf_slot_reply(shard, slot, RF_CLOCK_OFFSET, NULL);
            rf_slot_release(shard, slot);
            continue;
        }
        slot->state = RF_SLOT_RUNNING;
        slot->ops->start(shard, slot);
        if (slot->state == RF_SLOT_WAIT_CLOCK) {
            return; /* the clock has no stamp for it, nor for those behind it */
        }
    }
}

/* Requests whose replicas had another map start again after a short rest, or with the next view. */
static void resume_view_waits(struct rf_shard *shard)
{
    uint32_t next = RF_NO_SLOT;
    if (shard->view_wait_until_us > shard->now.mono_us) {
        return;
    }
    shard->view_wait_until_us = UINT64_MAX;
    for (uint32_t i = shard->slots.oldest; i != RF_NO_SLOT; i = next) {
        struct rf_slot *slot = &shard->slots.list[i];
        next = slot->next;
        if (slot->state != RF_SLOT_WAIT_VIEW) {
            continue;
        }
        bool over = slot->view != shard->view || slot->rests_until_us <= shard->now.mono_us;
        if (over && has_room(shard)) {
            rf_start_again(shard, slot);
        } else {
            rf_slot_note_rest(shard, over ? shard->now.mono_us : slot->rests_until_us);
        }
    }
}

static void expire_requests(struct rf_shard *shard)
{
    struct rf_slots *slots = &shard->slots;
    while (slots->oldest != RF_NO_SLOT &&
           slots->list[slots->oldest].deadline_us <= shard->now.mono_us && has_room(shard)) {
        struct rf_slot *slot = &slots->list[slots->oldest];
        rf_peers_failed(shard, slot, false);
        slot->ops->deadline(shard, slot);
    }
}

static void run_timers(struct rf_shard *shard)
{
    uint64_t id = 0;
    while (has_room(shard) && rf_timers_take(&shard->timers, shard->now.mono_us, &id)) {
        struct rf_slot *slot = rf_slot_by_id(shard, id);
        if (slot != NULL && slot->state == RF_SLOT_RUNNING) {
            rf_assert(slot->ops->timer != NULL);
            slot->ops->timer(shard, slot);
        }
    }
}

static void raise_ceiling(struct rf_shard *shard)
{
    uint64_t ceiling = 0;
    if (shard->out->n == shard->out->max ||
        !rf_hlc_wants_ceiling(&shard->clock, shard->now.wall_ms, &ceiling)) {
        return;
    }
    struct rf_effect *effect = rf_effect_add(shard->out, RF_FX_STORE);
    struct rf_slice   key = rf_slice(shard->ceiling_key->data, shard->ceiling_key->size);
    effect->as.store = (struct rf_store_op){
        .kind = RF_STORE_APPLY,
        .tag = ceiling_tag(shard),
        .table = RF_TABLE_META,
        .token = rf_ring_token(0, key),
        .as.apply.mode = RF_APPLY_MERGE,
        .as.apply.row = {.version = {ceiling, shard->config.node | shard->config.shard},
                         .key = key,
                         .blob = rf_blob_take(shard->ceiling_key)},
    };
}

static uint64_t next_wake_us(const struct rf_shard *shard)
{
    uint64_t check_ms = rf_hlc_check_after_ms(&shard->clock, shard->now.wall_ms);
    uint64_t wake_us = UINT64_MAX;
    check_ms = shard->clock_waits && shard->clock.asked == 0 ? CLOCK_WAIT_MS : check_ms;
    if (check_ms != 0) {
        wake_us = shard->now.mono_us + check_ms * 1000;
    }
    const struct rf_slots *slots = &shard->slots;
    if (slots->oldest != RF_NO_SLOT && slots->list[slots->oldest].deadline_us < wake_us) {
        wake_us = slots->list[slots->oldest].deadline_us;
    }
    uint64_t timer_us = rf_timers_next_us(&shard->timers);
    timer_us = timer_us < shard->view_wait_until_us ? timer_us : shard->view_wait_until_us;
    return timer_us < wake_us ? timer_us : wake_us;
}

struct rf_result rf_shard_step(struct rf_shard *shard, const struct rf_event *events,
                               uint32_t n_events, struct rf_effects *ret_effects)
{
    rf_assert(shard->magic == RF_SHARD_MAGIC);
    rf_assert(ret_effects->max >= RF_EFFECTS_MIN);
    shard->out = ret_effects;
    if (n_events != 0 && events[0].now.mono_us - shard->now.mono_us > REST_US) {
        shard->awake_us = events[0].now.mono_us;
    }
    ret_effects->n = 0;
    ret_effects->consumed = 0;
    rf_explains_reclaim(&shard->explains);
    bool full = false;
    for (uint32_t i = 0; i < n_events && !full; i++) {
        shard->now = events[i].now;
        if (i + AHEAD < n_events) {
            prefetch(shard, &events[i + AHEAD]);
        }
        full = !has_room(shard) || !handle(shard, &events[i]);
        ret_effects->consumed += !full;
    }
    resume_clock_waits(shard);
    resume_view_waits(shard);
    expire_requests(shard);
    run_timers(shard);
    bool again = shard->asked_left && !give_up_left(shard);
    raise_ceiling(shard);
    ret_effects->wake_at_us = again ? shard->now.mono_us : next_wake_us(shard);
    rf_assert(ret_effects->n <= ret_effects->max && ret_effects->consumed <= n_events);
    rf_assert(full == (ret_effects->consumed < n_events));
    shard->out = NULL;
    return rf_result(full ? RF_MORE : RF_OK);
}

/* ---- Checking ----------------------------------------------------------------------------- */

uint64_t rf_shard_digest(const struct rf_shard *shard)
{
    uint64_t facts[] = {
        shard->clock.last,          shard->clock.ceiling,
        shard->stats.writes,        shard->stats.reads,
        shard->stats.deletes,       shard->stats.in_flight,
        shard->stats.timeouts,      shard->stats.restamps,
        shard->stats.read_repairs,  shard->stats.replica_writes,
        shard->stats.replica_reads, shard->view == NULL ? 0 : shard->view->ring->digest};
    uint64_t digest = rf_hash64(rf_slice(facts, sizeof(facts)), shard->config.shard);
    for (uint32_t i = shard->slots.oldest; i != RF_NO_SLOT; i = shard->slots.list[i].next) {
        uint64_t id[2] = {rf_slot_id(shard, &shard->slots.list[i]), shard->slots.list[i].state};
        digest = rf_hash64(rf_slice(id, sizeof(id)), digest);
    }
    return digest;
}

void rf_shard_check(const struct rf_shard *shard)
{
    rf_assert(shard->magic == RF_SHARD_MAGIC);
    rf_assert(shard->out == NULL);
    rf_assert(rf_slots_check(&shard->slots) == shard->stats.in_flight);
    rf_explains_check(&shard->explains, &shard->slots);
    rf_timers_check(&shard->timers);
    uint32_t n = 0;
    for (uint32_t i = shard->free_service; i != RF_NO_SLOT; i = shard->services[i].next) {
        rf_assert(!shard->services[i].used);
        n++;
        rf_assert(n <= shard->config.max_replica_ops);
    }
    for (uint32_t i = 0; i < shard->config.max_replica_ops; i++) {
        n += shard->services[i].used;
    }
    rf_assert(n == shard->config.max_replica_ops);
    rf_assert(shard->clock.last <= shard->clock.ceiling || shard->clock.ceiling == 0 ||
              shard->clock.max_ahead_ms != 0);
}

/* Implements both sides of the exchange that detects a rolled-back data directory (rollback.h): the node that sends its checkpoints (progress numbers),
 * and the witness, a peer that stores them. src/format/doc/frame.md describes the messages, and row.md the stored row. A witness responds immediately
 * and keeps no list of pending requests, so the node repeats its request until the response reports that the checkpoint is durable. */
#include "base/hash.h"
#include "core/control/machine.h"
#include "format/restored.h"

#define ROW_FORMAT 1u
#define ROW_MUST_CATCH_UP 1u
#define ANSWER_DURABLE 1u
#define ANSWER_CONFIRMED 2u
#define FIRST_BACKOFF_US 4000u /* about the duration of a disk sync */
#define CONFIRMING_US 500000u  /* longer than two disk syncs and a round trip usually take */
/* The minimum interval, per member, between two checkpoint writes that nobody is waiting for. */
#define REST_US 10000u
#define QUESTION_ID rf_id_pack((struct rf_id){.machine = RF_CONTROL_SHARD, .purpose = RF_ID_STATE})

static uint64_t start_of(uint64_t generation)
{
    return generation << 32;
}

/* Returns the keyed hash that authenticates a checkpoint number. Only this data directory has the secret, so no other member can forge a checkpoint that
 * makes the node discard its data. */
static uint64_t proof_of(const struct rf_control *control, uint64_t number)
{
    uint8_t  bytes[8];
    uint64_t key[2] = {control->config.secret, control->config.self.node};
    rf_store_le(bytes, number, sizeof(bytes));
    return rf_hash_keyed(rf_slice(bytes, sizeof(bytes)), key);
}

/* ---- Checkpoints of other members ----------------------------------------------------------- */

static void put_checkpoint(struct rf_buf *buf, struct rf_checkpoint checkpoint)
{
    rf_put_u64(buf, checkpoint.number);
    rf_put_u64(buf, checkpoint.proof);
}

static struct rf_checkpoint get_checkpoint(struct rf_reader *reader)
{
    uint64_t number = rf_get_u64(reader);
    return (struct rf_checkpoint){number, rf_get_u64(reader)};
}

static void remember(struct rf_control *control, struct rf_node_entry *entry,
                     struct rf_checkpoint checkpoint)
{
    if (checkpoint.number > entry->checkpoint.number) {
        entry->checkpoint = checkpoint;
        entry->checkpoint_write = control->checkpoints.begun + 1;
        control->rollback.is_unsaved = true;
    }
}

static void put_all(const struct rf_control *control, struct rf_buf *buf)
{
    for (uint32_t i = 0; i < control->members.n; i++) {
        const struct rf_node_entry *entry = &control->members.entries[i];
        if (entry->checkpoint.number != 0) {
            rf_put_u64(buf, entry->node);
            put_checkpoint(buf, entry->checkpoint);
        }
    }
}

static void take_all(struct rf_control *control, struct rf_reader *reader)
{
    while (!reader->bad && reader->rest.size != 0) {
        struct rf_node_entry *entry = rf_members_by_node(&control->members, rf_get_u64(reader));
        struct rf_checkpoint  checkpoint = get_checkpoint(reader);
        if (!reader->bad && entry != NULL && entry->node != control->config.self.node) {
            remember(control, entry, checkpoint);
        }
    }
}

void rf_rollback_encode(const struct rf_control *control, struct rf_buf *buf)
{
    rf_put_u8(buf, ROW_FORMAT);
    rf_put_u8(buf, control->rollback.must_catch_up ? ROW_MUST_CATCH_UP : 0);
    rf_put_u64(buf, control->rollback.newest);
    put_all(control, buf);
}

struct rf_result rf_rollback_load(struct rf_control *control, struct rf_slice row)
{
    const struct rf_control_config *config = &control->config;
    struct rf_rollback             *self = &control->rollback;
    struct rf_reader                reader = rf_reader(row);
    if (rf_get_u8(&reader) > ROW_FORMAT) {
        return rf_result(RF_WRONG_VERSION);
    }
    self->must_catch_up = (rf_get_u8(&reader) & ROW_MUST_CATCH_UP) != 0 || config->may_lack_writes;
    uint64_t stored = rf_get_u64(&reader);
    take_all(control, &reader);
    /* Ignore the checkpoints from before this start if the store already treats all its rows as lost. Also ignore those from before a restore of the
     * whole cluster, which moves the generation (the node's start counter) beyond the next multiple of RF_RESTORED_GENERATIONS. */
    uint64_t generation = config->self.generation;
    uint64_t floor =
        start_of(generation - (config->has_lost_all ? 0 : generation % RF_RESTORED_GENERATIONS));
    self->base = self->newest = self->announced = stored > floor ? stored : floor;
    self->is_unsaved = false;
    control->checkpoints.changed = config->has_lost_all || config->may_lack_writes;
    /* No rollback check is needed at the first start with a data directory, when it cannot be an old copy, or on a node without a store. */
    self->is_confirmed = generation == 1 || config->n_partitions == 0;
    return rf_result(RF_OK);
}

/* ---- The witness ---------------------------------------------------------------------------- */

static struct rf_rollback_witness *find_witness(struct rf_control *control, uint64_t node)
{
    for (uint32_t i = 0; i < control->rollback.n_witnesses; i++) {
        if (control->rollback.witnesses[i].node == node) {
            return &control->rollback.witnesses[i];
        }
    }
    return NULL;
}

static void ask_soon(struct rf_control *control, uint64_t delay_us)
{
    struct rf_rollback *self = &control->rollback;
    uint64_t            at_us = control->now.mono_us + delay_us;
    self->ask_us = at_us < self->ask_us ? at_us : self->ask_us;
    self->backoff_us = FIRST_BACKOFF_US;
}

static void answer(struct rf_control *control, const struct rf_message *question)
{
    struct rf_reader      reader = rf_reader(question->body);
    struct rf_checkpoint  checkpoint = get_checkpoint(&reader);
    bool                  is_urgent = rf_get_u8(&reader) != 0;
    bool                  wants_all = rf_get_u8(&reader) != 0;
    struct rf_node_entry *entry = rf_members_by_node(&control->members, question->from);
    struct rf_buf        *body = rf_control_body(control);
    if (reader.bad || body == NULL) {
        return;
    }
    remember(control, entry, checkpoint);
    if (is_urgent && entry->checkpoint_write > control->checkpoints.begun) {
        control->checkpoints.changed = true;
    }
    /* A witness whose disk is full or has failed may never store the checkpoint. It reports it as durable, so that the other node can still serve reads. */
    bool is_durable =
        entry->checkpoint_write <= control->checkpoints.done || control->storage != RF_STORAGE_OK;
    rf_put_varint(body, control->members.map->epoch);
    rf_put_u8(body, (uint8_t)((is_durable ? ANSWER_DURABLE : 0) |
                              (rf_rollback_is_confirmed(control) ? ANSWER_CONFIRMED : 0)));
    put_checkpoint(body, entry->checkpoint);
    rf_buf_append_slice(body, rf_buf_slice(&entry->shared->bytes));
    if (wants_all) {
        put_all(control, body);
    }
    rf_control_answer(control, question, RF_MSG_CHECKPOINT_ACK, body);
    const struct rf_rollback_witness *asker = find_witness(control, question->from);
    if (asker != NULL && !asker->has_answered && !control->rollback.is_confirmed) {
        /* The sender is a witness that this node is waiting for, and it is now up. */
        ask_soon(control, FIRST_BACKOFF_US);
    }
}

/* ---- Responses from witnesses --------------------------------------------------------------- */

/* Returns true if this data directory contains the checkpoint. A number between `base` and `first` was made by a server process whose writes this
 * directory lacks, however often the node has restarted since. */
static bool is_in_directory(const struct rf_rollback *self, uint64_t number)
{
    return number <= self->base ||
           (self->first != 0 && number >= self->first && number <= self->announced);
}

static uint64_t take_answer(struct rf_control *control, struct rf_rollback_witness *witness,
                            struct rf_slice body)
{
    struct rf_rollback  *self = &control->rollback;
    struct rf_reader     reader = rf_reader(body);
    uint64_t             epoch = rf_get_varint(&reader);
    uint8_t              flags = rf_get_u8(&reader);
    struct rf_checkpoint known = get_checkpoint(&reader);
    struct rf_member     entry = {0};
    if (!rf_ok(rf_member_decode(&reader, &entry)) || entry.node != control->config.self.node) {
        return 0;
    }
    bool is_forged = known.number != 0 && known.proof != proof_of(control, known.number);
    (void)rf_twin_merge(control, &entry, 0);
    if (!is_forged && !is_in_directory(self, known.number)) {
        self->is_from_backup = true;
        rf_twin_from_backup(control, &entry, known.number >> 32);
        return epoch;
    }
    if (!witness->has_answered) {
        ask_soon(control, 0);
    }
    witness->has_answered = true;
    witness->is_confirmed = (flags & ANSWER_CONFIRMED) != 0;
    witness->known = known.number;
    witness->is_durable = (flags & ANSWER_DURABLE) != 0;
    take_all(control, &reader);
    return epoch;
}

static void note_old_release(struct rf_rollback_witness *witness)
{
    if (witness->is_old_release && witness->has_gossiped) {
        witness->has_answered = witness->is_confirmed = witness->is_durable = true;
        witness->known = UINT64_MAX;
    }
}

bool rf_rollback_is_answer(const struct rf_message *message)
{
    return message->request_id == QUESTION_ID;
}

uint64_t rf_rollback_message(struct rf_control *control, const struct rf_message *message)
{
    struct rf_rollback_witness *witness = find_witness(control, message->from);
    if (message->from == control->config.self.node || control->members.map->epoch == 0) {
        return 0;
    }
    if (message->kind == RF_MSG_CHECKPOINT) {
        answer(control, message);
    } else if (witness != NULL && message->kind == RF_MSG_CHECKPOINT_ACK) {
        return take_answer(control, witness, message->body);
    } else if (witness != NULL) {
        witness->is_old_release = true;
        note_old_release(witness);
    }
    return 0;
}

void rf_rollback_note_link(struct rf_control *control, const struct rf_message *message)
{
    struct rf_rollback_witness *witness = find_witness(control, message->from);
    if (witness != NULL) {
        witness->has_link = true;
        witness->link = message->link;
    }
}

void rf_rollback_gossiped(struct rf_control *control, uint64_t node)
{
    struct rf_rollback_witness *witness = find_witness(control, node);
    if (witness != NULL) {
        witness->has_gossiped = true;
        note_old_release(witness);
    }
}

uint64_t rf_rollback_next_partner(struct rf_control *control)
{
    const struct rf_rollback *self = &control->rollback;
    for (uint32_t i = 0; i < self->n_witnesses && !self->is_confirmed; i++) {
        const struct rf_rollback_witness *witness = &self->witnesses[i];
        if (witness->is_old_release && !witness->has_gossiped &&
            rf_members_is_reachable(&control->members, witness->node)) {
            return witness->node;
        }
    }
    return 0;
}

void rf_rollback_lost_contact(struct rf_control *control, uint64_t node)
{
    struct rf_rollback_witness *witness = find_witness(control, node);
    if (witness != NULL && witness->has_answered && node != control->config.self.node) {
        ask_soon(control, 0);
        *witness = (struct rf_rollback_witness){
            .node = node, .is_voter = witness->is_voter, .is_near = witness->is_near};
    }
}

/* ---- Who the witnesses are, and how many are enough ----------------------------------------- */

static bool is_near(const struct rf_control *control, const struct rf_map_member *member)
{
    return rf_rack_region_id(member->rack) == rf_rack_region_id(control->config.self.rack);
}

static void add_witness(struct rf_control *control, const struct rf_map_member *member,
                        bool is_voter)
{
    bool is_self = member->node == control->config.self.node;
    control->rollback.witnesses[control->rollback.n_witnesses++] =
        (struct rf_rollback_witness){.node = member->node,
                                     .is_voter = is_voter,
                                     .is_near = is_near(control, member),
                                     .known = is_self ? UINT64_MAX : 0,
                                     .is_durable = is_self,
                                     .has_answered = is_self,
                                     .is_confirmed = is_self};
}

/* Chooses the witnesses, the peers that remember this node's checkpoints. They are the voters of the cluster map, plus further owners in this node's
 * region if the region has too few voters to operate alone. */
static void choose_witnesses(struct rf_control *control)
{
    const struct rf_map *map = control->members.map;
    uint64_t             voters[RF_VOTERS_MAX];
    uint32_t             n_voters = rf_map_voters(map, voters), n_near = 0;
    control->rollback.epoch = map->epoch;
    control->rollback.n_witnesses = 0;
    for (uint32_t i = 0; i < n_voters; i++) {
        add_witness(control, rf_map_find(map, voters[i]), true);
        n_near += control->rollback.witnesses[i].is_near;
    }
    bool has_far = n_near != n_voters;
    for (uint32_t i = 0; has_far && i < map->n && n_near < RF_REGION_WITNESSES; i++) {
        const struct rf_map_member *member = &map->members[i];
        if (member->state == RF_MEMBER_NORMAL && !member->silent && is_near(control, member) &&
            find_witness(control, member->node) == NULL) {
            add_witness(control, member, false);
            n_near++;
        }
    }
    ask_soon(control, 0);
}

static bool has_other_witnesses(const struct rf_control *control)
{
    const struct rf_rollback *self = &control->rollback;
    return self->n_witnesses > 1 ||
           (self->n_witnesses == 1 && self->witnesses[0].node != control->config.self.node);
}

enum progress {
    ANSWERED, /* the witness knows no checkpoint that this data directory lacks */
    /* As ANSWERED, and the witness has passed its own rollback check, so it has heard from the members that were running at that time. */
    VOUCHES,
    RECORDED, /* the witness has durably stored the newest checkpoint */
};

static bool has_reached(const struct rf_rollback *self, const struct rf_rollback_witness *witness,
                        enum progress progress)
{
    return witness->has_answered &&
           (progress == VOUCHES    ? witness->is_confirmed
            : progress == RECORDED ? witness->known >= self->newest && witness->is_durable
                                   : true);
}

struct tally {
    uint32_t n, n_reached;
    bool     has_other; /* n_reached includes a witness other than this node */
};

/* Counts the witnesses, and how many of them have reached `progress`.
 * @param of_region count the witnesses in this node's region instead of the voters */
static struct tally count(const struct rf_control *control, enum progress progress, bool of_region)
{
    const struct rf_rollback *self = &control->rollback;
    struct tally              tally = {0};
    for (uint32_t i = 0; i < self->n_witnesses; i++) {
        const struct rf_rollback_witness *witness = &self->witnesses[i];
        bool                              is_reached = has_reached(self, witness, progress);
        if (of_region ? witness->is_near : witness->is_voter) {
            tally.n++;
            tally.n_reached += is_reached;
            tally.has_other |= is_reached && witness->node != control->config.self.node;
        }
    }
    return tally;
}

/* Returns true if a majority of the voters has reached `progress`. After the startup wait, a majority of the witnesses in this node's region is also
 * enough, so that a partitioned region stays available. */
static bool has_majority(const struct rf_control *control, enum progress progress)
{
    struct tally voters = count(control, progress, false), near = count(control, progress, true);
    return 2 * voters.n_reached > voters.n ||
           (rf_twin_has_waited(control) && near.has_other && 2 * near.n_reached > near.n);
}

/* Returns true if every possible majority includes a witness, other than this node, that has responded. */
static bool meets_each_majority(struct tally tally)
{
    return tally.n_reached == tally.n || tally.n - tally.n_reached < tally.n / 2;
}

/* Returns true if enough witnesses have responded to rule out a rollback. Two majorities may have only this node in common, and then the second knows
 * nothing of the checkpoint that the first has stored. So a data directory that is known to be a copy waits for more witnesses. Other directories cannot
 * require that, because a minority may be dead. They still give the remaining witnesses until the end of the startup wait, unless most witnesses were
 * already running. */
static bool is_checked(const struct rf_control *control)
{
    if (meets_each_majority(count(control, ANSWERED, false)) &&
        meets_each_majority(count(control, ANSWERED, true))) {
        return true;
    }
    return !control->config.is_copy &&
           has_majority(control, rf_twin_has_waited(control) ? ANSWERED : VOUCHES);
}

/* ---- This node's checkpoints ---------------------------------------------------------------- */

static void advance(struct rf_control *control)
{
    struct rf_rollback *self = &control->rollback;
    uint64_t            start = start_of(control->config.self.generation);
    self->newest = (self->newest > start ? self->newest : start) + 1;
    self->first = self->first == 0 ? self->newest : self->first;
    self->advanced_us = control->now.mono_us;
    self->has_writes = false;
    self->write = control->checkpoints.begun + 1;
    control->checkpoints.changed = true;
}

static void try_to_confirm(struct rf_control *control)
{
    struct rf_rollback *self = &control->rollback;
    if (control->twin.address != NULL || !is_checked(control)) {
        return;
    }
    if (self->first == 0 && has_other_witnesses(control)) {
        advance(control);
    }
    /* A node with failed or full storage cannot store a checkpoint. It acknowledges no writes either, so it passes the rollback check anyway, to keep
     * serving reads. */
    self->is_confirmed = has_majority(control, RECORDED) ||
                         (control->storage != RF_STORAGE_OK && rf_twin_has_waited(control));
}

static bool is_waited_for(const struct rf_rollback *self)
{
    return !self->is_confirmed || self->is_stopping;
}

static bool must_ask(struct rf_control *control, const struct rf_rollback_witness *witness)
{
    const struct rf_rollback   *self = &control->rollback;
    const struct rf_node_entry *entry = rf_members_by_node(&control->members, witness->node);
    bool lags = self->first != 0 && self->announced >= self->first &&
                (witness->known < self->announced || (is_waited_for(self) && !witness->is_durable));
    bool may_vouch_soon = !self->is_confirmed && !witness->is_confirmed;
    return (!witness->has_answered || lags || may_vouch_soon) && !witness->is_old_release &&
           entry != NULL && (entry->alive || !self->is_confirmed);
}

/* Builds a checkpoint request. The first request to a witness carries no checkpoint, so that it cannot overwrite the evidence of a rollback. If this
 * node is a witness too, that request also asks for the checkpoints of all members, which it missed while it was down. */
static struct rf_buf *make_question(struct rf_control *control, bool is_first)
{
    const struct rf_rollback *self = &control->rollback;
    uint64_t       number = is_first || self->announced == self->base ? 0 : self->announced;
    struct rf_buf *body = rf_control_body(control);
    if (body != NULL) {
        put_checkpoint(body, (struct rf_checkpoint){number, proof_of(control, number)});
        rf_put_u8(body, is_waited_for(self));
        rf_put_u8(body, is_first && find_witness(control, control->config.self.node) != NULL);
    }
    return body;
}

/* Sends a checkpoint request. If the witness is unreachable, for example because this node's DNS is down, the request uses the connection that the
 * witness has opened. */
static void send_question(struct rf_control *control, const struct rf_rollback_witness *witness,
                          const struct rf_buf *body)
{
    const struct rf_node_entry *entry = rf_members_by_node(&control->members, witness->node);
    if (entry->is_unreachable && witness->has_link) {
        rf_control_answer(control, &(struct rf_message){.link = witness->link}, RF_MSG_CHECKPOINT,
                          body)
            ->request_id = QUESTION_ID;
        return;
    }
    rf_control_send(control, witness->node, RF_MSG_CHECKPOINT, body)->request_id = QUESTION_ID;
    rf_twin_address(control, witness->node);
}

static void ask_witnesses(struct rf_control *control)
{
    struct rf_rollback *self = &control->rollback;
    struct rf_buf      *bodies[2] = {NULL, NULL};
    uint64_t            longest_us = control->config.gossip_interval_us;
    for (uint32_t i = 0; i < self->n_witnesses && rf_detector_has_room(control); i++) {
        const struct rf_rollback_witness *witness = &self->witnesses[i];
        struct rf_buf                   **body = &bodies[witness->has_answered];
        if (!must_ask(control, witness)) {
            continue;
        }
        *body = *body != NULL ? *body : make_question(control, !witness->has_answered);
        if (*body != NULL) {
            send_question(control, witness, *body);
        }
    }
    bool has_asked = bodies[0] != NULL || bodies[1] != NULL;
    if (!has_asked || !is_waited_for(self) || self->backoff_us > longest_us) {
        self->backoff_us = longest_us;
    }
    self->ask_us = control->now.mono_us + self->backoff_us;
    self->backoff_us *= 2;
}

/* Returns the time when the next checkpoint is due, or UINT64_MAX if none is. A node without writes makes no checkpoints, and so does not sync its WAL. */
static uint64_t advance_at_us(const struct rf_control *control)
{
    const struct rf_rollback *self = &control->rollback;
    if (!self->has_writes || !self->is_confirmed || self->announced != self->newest ||
        !has_other_witnesses(control)) {
        return UINT64_MAX;
    }
    return self->is_stopping ? 0 : self->advanced_us + control->config.gossip_interval_us;
}

static bool is_running(const struct rf_control *control)
{
    return control->config.n_partitions != 0 && control->members.map->epoch != 0 &&
           !control->twin.silent && !control->rollback.is_from_backup;
}

void rf_rollback_run(struct rf_control *control)
{
    struct rf_rollback *self = &control->rollback;
    struct rf_state    *row = &control->checkpoints;
    if (!is_running(control)) {
        return;
    }
    if (self->epoch != control->members.map->epoch) {
        choose_witnesses(control);
    }
    if (self->announced != self->newest && self->write <= row->done) {
        self->announced = self->newest;
        ask_soon(control, 0);
    }
    if (!self->is_confirmed) {
        try_to_confirm(control);
    }
    if (control->now.mono_us >= advance_at_us(control)) {
        advance(control);
    }
    if (control->now.mono_us >= self->ask_us) {
        ask_witnesses(control);
    }
    if (self->is_unsaved && (self->is_stopping || control->now.mono_us - row->began_us >=
                                                      (uint64_t)control->members.n * REST_US)) {
        row->changed = true;
    }
}

uint64_t rf_rollback_wake_us(const struct rf_control *control)
{
    uint64_t advance_us = advance_at_us(control), ask_us = control->rollback.ask_us;
    return !is_running(control) ? UINT64_MAX : advance_us < ask_us ? advance_us : ask_us;
}

void rf_rollback_accept(struct rf_control *control)
{
    struct rf_rollback *self = &control->rollback;
    /* Pretend that there were writes, so that the node makes its first checkpoint since it started. */
    self->has_writes = self->has_writes || !self->is_confirmed;
    self->is_confirmed = true;
}

bool rf_rollback_is_confirming(const struct rf_control *control)
{
    const struct rf_rollback *self = &control->rollback;
    return !self->is_confirmed && self->first != 0 &&
           control->now.mono_us < self->advanced_us + CONFIRMING_US;
}

bool rf_rollback_is_confirmed(const struct rf_control *control)
{
    return control->rollback.is_confirmed && !control->rollback.is_from_backup &&
           !rf_twin_is_superseded(control);
}

/* ---- For the host --------------------------------------------------------------------------- */

bool rf_control_is_confirmed(const struct rf_control *control)
{
    return rf_rollback_is_confirmed(control);
}

bool rf_control_counts(const struct rf_control *control)
{
    return rf_rollback_is_confirmed(control) && !control->rollback.must_catch_up;
}

void rf_control_note_writes(struct rf_control *control)
{
    control->rollback.has_writes = true;
}

bool rf_control_prepare_stop(struct rf_control *control)
{
    struct rf_rollback *self = &control->rollback;
    self->is_stopping = true;
    if (!is_running(control) || !self->is_confirmed || !has_other_witnesses(control)) {
        return true;
    }
    bool is_done = !self->has_writes && self->announced == self->newest && !self->is_unsaved;
    for (uint32_t i = 0; i < self->n_witnesses && is_done; i++) {
        const struct rf_rollback_witness *witness = &self->witnesses[i];
        is_done = !witness->has_answered || witness->known >= self->announced || self->first == 0 ||
                  !rf_members_is_reachable(&control->members, witness->node);
    }
    return is_done;
}

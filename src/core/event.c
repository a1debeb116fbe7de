#include "core/event.h"

#include "base/assert.h"
#include "base/mem.h"

struct rf_effect *rf_effect_add(struct rf_effects *effects, enum rf_effect_kind kind)
{
    rf_assert(effects->list != NULL);
    rf_assert(effects->n < effects->max);
    struct rf_effect *effect = &effects->list[effects->n++];
    memset(effect, 0, sizeof(*effect));
    effect->kind = kind;
    return effect;
}

struct rf_map_entry rf_map_entry_make(const char *name, struct rf_slice definition,
                                      struct rf_slice previous)
{
    struct rf_buf bytes = {0};
    size_t        name_size = strlen(name) + 1;
    rf_assert(name_size > 1);
    rf_blob_begin(&bytes);
    rf_buf_append(&bytes, name, name_size);
    rf_buf_append_slice(&bytes, definition);
    rf_buf_append_slice(&bytes, previous);
    struct rf_blob *blob = rf_blob_end(&bytes);
    if (blob == NULL) {
        return (struct rf_map_entry){0};
    }
    return (struct rf_map_entry){
        .name = (const char *)blob->data,
        .definition = rf_slice(blob->data + name_size, definition.size),
        .previous = rf_slice(blob->data + name_size + definition.size, previous.size),
        .blob = blob,
    };
}

struct rf_map_entry rf_map_entry_take(const struct rf_map_entry *entry)
{
    (void)rf_blob_take(entry->blob);
    return *entry;
}

void rf_event_drop(const struct rf_event *event)
{
    switch (event->kind) {
    case RF_EV_CLIENT:
        rf_blob_drop(event->as.client.row.blob);
        break;
    case RF_EV_MESSAGE:
        rf_blob_drop(event->as.message.row.blob);
        break;
    case RF_EV_STORED:
        rf_blob_drop(rf_store_done_blob(&event->as.stored));
        break;
    case RF_EV_VIEW:
        rf_view_drop(event->as.view);
        break;
    case RF_EV_TOPOLOGY:
        rf_blob_drop(event->as.topology.entry.blob);
        break;
    case RF_EV_TICK:
    case RF_EV_ALIVE:
    case RF_EV_STORAGE:
    case RF_EV_LINK:
    case RF_EV_SEED:
    case RF_EV_CLOCK:
    case RF_EV_REPAIR:
    case RF_EV_DIFFERS:
    case RF_EV_ABSENT:
    case RF_EV_RATE:
    default:
        break;
    }
}

struct rf_event rf_event_for_others(const struct rf_effect *effect)
{
    struct rf_event event = {.as.peer = {.node = effect->node}};
    switch ((int)effect->kind) {
    case RF_FX_ALIVE:
        event.kind = RF_EV_ALIVE;
        event.as.peer.up = effect->as.up;
        event.as.peer.is_unreachable = effect->as.is_unreachable;
        break;
    case RF_FX_STORAGE:
        event.kind = RF_EV_STORAGE;
        event.as.peer.storage = effect->as.storage;
        break;
    case RF_FX_CLOCK:
        event = (struct rf_event){.kind = RF_EV_CLOCK, .as.clock = effect->as.clock};
        break;
    case RF_FX_CHANGES:
        event = (struct rf_event){.kind = RF_EV_TOPOLOGY};
        break;
    case RF_FX_ABSENT:
        event.kind = RF_EV_ABSENT;
        break;
    case RF_FX_DIFFERS:
        event.kind = RF_EV_DIFFERS;
        break;
    default:
        rf_unreachable();
    }
    return event;
}

bool rf_event_from_frame(struct rf_blob *frame, uint64_t from, uint64_t name, uint64_t link,
                         struct rf_event *ret_event)
{
    struct rf_message message = {0};
    rf_assert(frame != NULL);
    if (!rf_ok(rf_message_decode(rf_slice(frame->data, frame->size), &message))) {
        rf_blob_drop(frame);
        return false;
    }
    message.from = from;
    message.from_name = name;
    message.link = link;
    message.row.blob = frame;
    *ret_event = (struct rf_event){.kind = RF_EV_MESSAGE, .as.message = message};
    return true;
}

/* Makes room for so many events beside the places that are kept. */
static bool make_room(struct rf_event_queue *queue, uint32_t n)
{
    uint32_t free_places = queue->kept > queue->n_clients ? queue->kept - queue->n_clients : 0;
    uint32_t needed = queue->n + free_places + n;
    uint32_t cap = queue->cap == 0 ? 16 : queue->cap;
    rf_assert(queue->n <= queue->cap);
    while (cap < needed + needed / 2) { /* a third stays free, so that events are seldom moved */
        cap *= 2;
    }
    if (cap != queue->cap) {
        size_t           before = (size_t)(queue->list - queue->memory);
        struct rf_event *grown = rf_mem_realloc(queue->memory, sizeof(*grown) * cap);
        if (grown == NULL) {
            return needed <= queue->cap;
        }
        queue->memory = grown;
        queue->list = grown + before;
        queue->cap = cap;
    }
    return true;
}

/* Moves the events to the front of the memory when there is none left behind them. */
static void close_gap(struct rf_event_queue *queue)
{
    rf_assert(queue->list >= queue->memory && queue->n < queue->cap);
    rf_assert(queue->list + queue->n <= queue->memory + queue->cap);
    if (queue->list + queue->n == queue->memory + queue->cap) {
        memmove(queue->memory, queue->list, sizeof(*queue->list) * queue->n);
        queue->list = queue->memory;
    }
}

bool rf_queue_keep(struct rf_event_queue *queue, uint32_t places)
{
    rf_assert(places != 0);
    bool found = make_room(queue, places);
    queue->kept += found ? places : 0;
    return found;
}

void rf_queue_give_back(struct rf_event_queue *queue, uint32_t places)
{
    rf_assert(queue->kept >= places);
    queue->kept -= places;
}

struct rf_event *rf_queue_add(struct rf_event_queue *queue, enum rf_event_kind kind,
                              struct rf_time now)
{
    bool client = kind == RF_EV_CLIENT;
    rf_assert(queue->n_clients <= queue->n);
    bool has_place = client && queue->n_clients < queue->kept;
    if (!has_place && !make_room(queue, 1)) {
        return NULL;
    }
    rf_assert(queue->n < queue->cap);
    close_gap(queue);
    struct rf_event *event = &queue->list[queue->n++];
    queue->n_clients += client;
    event->kind = kind;
    event->now = now;
    return event;
}

void rf_queue_push(struct rf_event_queue *queue, const struct rf_event *event)
{
    struct rf_event *added = rf_queue_add(queue, event->kind, event->now);
    if (added == NULL) {
        rf_event_drop(event);
    } else {
        added->as = event->as;
    }
}

void rf_queue_consume(struct rf_event_queue *queue, uint32_t n)
{
    rf_assert(n <= queue->n);
    for (uint32_t i = 0; i < n; i++) {
        queue->n_clients -= queue->list[i].kind == RF_EV_CLIENT;
        rf_event_drop(&queue->list[i]);
    }
    queue->n -= n;
    queue->list = queue->n == 0 ? queue->memory : queue->list + n;
}

void rf_queue_fini(struct rf_event_queue *queue)
{
    rf_queue_consume(queue, queue->n);
    rf_mem_free(queue->memory);
    *queue = (struct rf_event_queue){0};
}

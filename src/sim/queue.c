/* Virtual time: events, ordered by time and then by the order of scheduling. Most of them are due within a millisecond. These are in
 * a wheel with a list for each microsecond. Later ones wait in a heap, and move to the wheel when their time is near. */
#include "base/mem.h"
#include "sim/sim_private.h"

#define CHILDREN 4u

static bool before(const struct rf_sim_place *a, const struct rf_sim_place *b)
{
    return a->at_us != b->at_us ? a->at_us < b->at_us : a->order < b->order;
}

static void sift_up(struct rf_sim_queue *queue, uint32_t at)
{
    struct rf_sim_place place = queue->heap[at];
    while (at > 0 && before(&place, &queue->heap[(at - 1) / CHILDREN])) {
        queue->heap[at] = queue->heap[(at - 1) / CHILDREN];
        at = (at - 1) / CHILDREN;
    }
    queue->heap[at] = place;
}

static uint32_t first_child(const struct rf_sim_queue *queue, uint32_t at)
{
    uint32_t best = CHILDREN * at + 1;
    uint32_t end = best + CHILDREN < queue->n ? best + CHILDREN : queue->n;
    for (uint32_t child = best + 1; child < end; child++) {
        if (before(&queue->heap[child], &queue->heap[best])) {
            best = child;
        }
    }
    return best;
}

static void sift_down(struct rf_sim_queue *queue, uint32_t at)
{
    struct rf_sim_place place = queue->heap[at];
    while (CHILDREN * at + 1 < queue->n) {
        uint32_t child = first_child(queue, at);
        if (!before(&queue->heap[child], &place)) {
            break;
        }
        queue->heap[at] = queue->heap[child];
        at = child;
    }
    queue->heap[at] = place;
}

static void put_far(struct rf_sim_queue *queue, uint64_t at_us, struct rf_sim_event *event)
{
    if (queue->n == queue->cap) {
        queue->cap = queue->cap == 0 ? 256 : queue->cap * 2;
        queue->heap = rf_mem_realloc(queue->heap, sizeof(*queue->heap) * queue->cap);
        rf_assert(queue->heap != NULL);
    }
    queue->heap[queue->n] = (struct rf_sim_place){at_us, queue->order++, event};
    sift_up(queue, queue->n++);
}

static struct rf_sim_place take_far(struct rf_sim_queue *queue)
{
    rf_assert(queue->n != 0);
    struct rf_sim_place first = queue->heap[0];
    queue->heap[0] = queue->heap[--queue->n];
    if (queue->n != 0) {
        sift_down(queue, 0);
    }
    return first;
}

static void put_near(struct rf_sim_queue *queue, uint64_t at_us, struct rf_sim_event *event)
{
    uint32_t            slot = (uint32_t)(at_us % RF_SIM_WHEEL_US);
    struct rf_sim_list *list = &queue->wheel[slot];
    event->next = NULL;
    *(list->first == NULL ? &list->first : &list->last->next) = event;
    list->last = event;
    queue->used[slot / 64] |= UINT64_C(1) << slot % 64;
}

/* The time of the next event; UINT64_MAX: there is none. */
static uint64_t next_us(const struct rf_sim_queue *queue, uint64_t now_us)
{
    for (uint64_t at_us = now_us; at_us - now_us < RF_SIM_WHEEL_US; at_us = (at_us | 63) + 1) {
        uint64_t used = queue->used[at_us % RF_SIM_WHEEL_US / 64] >> at_us % 64;
        if (used != 0) {
            return at_us + (uint64_t)__builtin_ctzll(used);
        }
    }
    return queue->n == 0 ? UINT64_MAX : queue->heap[0].at_us;
}

/* Events enter the wheel before anything else can be scheduled for their time, so ties keep their order. */
static void advance(struct rf_sim *sim, uint64_t to_us)
{
    struct rf_sim_queue *queue = &sim->queue;
    rf_assert(to_us >= sim->now_us);
    sim->now_us = to_us;
    while (queue->n != 0 && queue->heap[0].at_us - to_us < RF_SIM_WHEEL_US) {
        struct rf_sim_place place = take_far(queue);
        put_near(queue, place.at_us, place.event);
    }
}

struct rf_sim_event *rf_sim_schedule(struct rf_sim *sim, enum rf_sim_kind kind, uint64_t delay_us)
{
    struct rf_sim_queue *queue = &sim->queue;
    struct rf_sim_event *event = queue->free;
    if (event != NULL) {
        queue->free = event->next;
    } else {
        event = RF_NEW(struct rf_sim_event);
        rf_assert(event != NULL);
    }
    event->kind = kind;
    if (delay_us < RF_SIM_WHEEL_US) {
        put_near(queue, sim->now_us + delay_us, event);
    } else {
        put_far(queue, sim->now_us + delay_us, event);
    }
    return event;
}

struct rf_sim_event *rf_sim_pop(struct rf_sim *sim, uint64_t until_us)
{
    struct rf_sim_queue *queue = &sim->queue;
    uint64_t             at_us = next_us(queue, sim->now_us);
    if (at_us > until_us) {
        advance(sim, until_us > sim->now_us ? until_us : sim->now_us);
        return NULL;
    }
    advance(sim, at_us);
    uint32_t             slot = (uint32_t)(at_us % RF_SIM_WHEEL_US);
    struct rf_sim_event *event = queue->wheel[slot].first;
    rf_assert(event != NULL);
    queue->wheel[slot].first = event->next;
    if (event->next == NULL) {
        queue->used[slot / 64] &= ~(UINT64_C(1) << slot % 64);
    }
    return event;
}

/* Drops what the event still owns. */
void rf_sim_recycle(struct rf_sim *sim, struct rf_sim_event *event)
{
    rf_blob_drop(event->frame);
    event->frame = NULL;
    if (event->kind == RF_SIM_MAIL) {
        rf_event_drop(&event->as.event);
    } else if (event->kind == RF_SIM_STORE) {
        rf_blob_drop(rf_store_op_blob(&event->as.store));
    }
    event->next = sim->queue.free;
    sim->queue.free = event;
}

void rf_sim_queue_fini(struct rf_sim *sim)
{
    struct rf_sim_queue *queue = &sim->queue;
    struct rf_sim_event *event = NULL;
    for (uint32_t i = 0; i < queue->n; i++) {
        rf_sim_recycle(sim, queue->heap[i].event);
    }
    for (uint32_t slot = 0; slot < RF_SIM_WHEEL_US; slot++) {
        while ((event = queue->wheel[slot].first) != NULL) {
            queue->wheel[slot].first = event->next;
            rf_sim_recycle(sim, event);
        }
    }
    while ((event = queue->free) != NULL) {
        queue->free = event->next;
        rf_mem_free(event);
    }
    rf_mem_free(queue->heap);
}

#include "server/http/crowd.h"

#include "base/assert.h"
#include "io/clock.h"

#define PERIOD_US 100000u /* between two changes of the limit */
#define REST_MS 200u      /* for which a connection waits for room, and is not read */
#define LOOK_MS 5u        /* between two looks at those that wait */
#define LEAST                                                                                      \
    320u /* operations that are always allowed: those of one batch, and some beside them */
/* Operations may take this share of limits.request_timeout on average. That is 40 ms by default: more than a healthy
 * node needs. More operations at a time would only push each other out of the processor's caches. */
#define SHARE 50u

static void on_look(uv_timer_t *timer);

/* ---- How many --------------------------------------------------------------------------------- */

bool rf_crowd_is_full(const struct rf_shard_host *host)
{
    return host->clients->crowd.inside >= host->clients->crowd.max;
}

bool rf_crowd_has_spare(struct rf_shard_host *host)
{
    struct rf_crowd *crowd = &host->clients->crowd;
    bool             spare = crowd->inside < crowd->max / 2;
    crowd->was_full = crowd->was_full || !spare; /* lets the limit grow */
    return spare;
}

uint64_t rf_crowd_enter(struct rf_shard_host *host)
{
    struct rf_crowd *crowd = &host->clients->crowd;
    uint64_t         now_us = rf_loop_now(&host->base.loop).mono_us;
    crowd->inside++;
    if (rf_crowd_is_full(host)) {
        crowd->was_full = true;
        crowd->full_us = now_us;
    }
    return now_us - host->base.loop.busy_us;
}

static uint64_t within(uint64_t value, uint64_t least, uint64_t most)
{
    return value < least ? least : value > most ? most : value;
}

/* The rate at which a busy thread answers does not depend on how many operations it works on. So the time that each takes
 * grows with their number (Little's law), and the number is changed by the ratio of the intended time to the real one. A
 * thread that is idle most of the time waits for disks and other nodes, and serves more at the same speed. */
static void adjust(struct rf_shard_host *host, uint64_t now_us)
{
    struct rf_crowd *crowd = &host->clients->crowd;
    uint64_t         most = (uint64_t)host->base.server->config.limits.max_requests;
    uint64_t aim_us = (uint64_t)host->base.server->config.limits.request_timeout_ms * 1000 / SHARE;
    bool     busy = (host->base.loop.worked_us - crowd->worked_us) * 2 > now_us - crowd->since_us;
    uint64_t max = busy ? crowd->max * aim_us / (crowd->sum_us / crowd->n + 1) : most;
    max = within(max, crowd->max / 2, (uint64_t)crowd->max * (crowd->was_full ? 2 : 1));
    crowd->max = (uint32_t)within(max, most < LEAST ? most : LEAST, most);
}

void rf_crowd_leave(struct rf_shard_host *host, uint64_t since_us)
{
    struct rf_crowd *crowd = &host->clients->crowd;
    uint64_t         now_us = rf_loop_now(&host->base.loop).mono_us;
    rf_assert(crowd->inside != 0 && now_us >= since_us);
    if (crowd->inside-- == crowd->max && crowd->first != NULL) {
        uv_timer_start(&crowd->rest, on_look, 0, 0);
    }
    crowd->sum_us += now_us - since_us;
    crowd->n++;
    if (now_us - crowd->since_us >= PERIOD_US) {
        adjust(host, now_us);
        crowd->since_us = now_us;
        crowd->worked_us = host->base.loop.worked_us;
        crowd->sum_us = 0;
        crowd->n = 0;
        crowd->was_full = false;
    }
}

/* ---- Who is turned away ----------------------------------------------------------------------- */

/* The answer is made once. It has no Date, which a 5xx may leave out (RFC 9110, 6.6.1): each byte is encrypted and copied. */
struct rf_slice rf_crowd_refusal(struct rf_shard_host *host)
{
    struct rf_crowd *crowd = &host->clients->crowd;
    crowd->refused++;
    if (crowd->refusal.size == 0 || crowd->refusal.failed) {
        struct rf_buf body = {0};
        rf_problem_json(&body, RF_OVERLOADED, "the node is overloaded", "-",
                        rf_slice_str("\"write_outcome\":\"not_applied\""));
        rf_buf_clear(&crowd->refusal);
        struct rf_http_response response = {
            .status = 503,
            .cache_control = "no-store",
            .content_type = "application/problem+json",
            .body = rf_buf_slice(&body),
            .keep_alive = true,
        };
        rf_response_add(&response, "Retry-After", "1");
        rf_http_write(&crowd->refusal, &response);
        crowd->refusal.failed = crowd->refusal.failed || body.failed;
        rf_buf_fini(&body);
    }
    return rf_buf_slice(&crowd->refusal);
}

void rf_crowd_forget(struct rf_http_conn *http)
{
    struct rf_crowd *crowd = &http->host->clients->crowd;
    if (http->rests_until_us == 0) {
        return;
    }
    *(http->previous_resting == NULL ? &crowd->first : &http->previous_resting->next_resting) =
        http->next_resting;
    *(http->next_resting == NULL ? &crowd->last : &http->next_resting->previous_resting) =
        http->previous_resting;
    http->next_resting = NULL;
    http->previous_resting = NULL;
    http->rests_until_us = 0;
}

/* All requests of a turn get the same verdict, so that they share one read, and their answers one write. A turn may therefore go
 * beyond crowd.max, but not beyond limits.max_requests. */
enum rf_verdict rf_crowd_judge(const struct rf_http_conn *http)
{
    const struct rf_shard_host *host = http->host;
    const struct rf_crowd      *crowd = &host->clients->crowd;
    if (crowd->turn != http) {
        return rf_crowd_is_full(host) || crowd->first != NULL ? RF_VERDICT_WAIT : RF_VERDICT_SERVE;
    }
    if (!crowd->had_room) {
        return RF_VERDICT_REFUSE;
    }
    bool fits = crowd->inside < (uint64_t)host->base.server->config.limits.max_requests;
    return fits ? RF_VERDICT_SERVE : RF_VERDICT_WAIT;
}

bool rf_crowd_refuses(const struct rf_http_conn *http)
{
    return rf_crowd_is_full(http->host) && rf_crowd_judge(http) != RF_VERDICT_SERVE;
}

bool rf_crowd_lasts(const struct rf_http_conn *http)
{
    const struct rf_crowd *crowd = &http->host->clients->crowd;
    uint64_t               now_us = rf_loop_now(&http->host->base.loop).mono_us;
    return crowd->turn == http && http->for_items &&
           (rf_crowd_is_full(http->host) || now_us - crowd->full_us < PERIOD_US);
}

/* Reads what the connection has sent during its rest, and serves or refuses it. */
static void take_turn(struct rf_http_conn *http)
{
    struct rf_crowd *crowd = &http->host->clients->crowd;
    crowd->turn = http;
    crowd->had_room = !rf_crowd_is_full(http->host);
    rf_conn_read_ahead(http->conn);
    rf_exchange_go_on(http);
    crowd->turn = NULL;
}

/* Connections have their turn when there is room, or when their rest is over. Each has at most one turn in a look. */
static void on_look(uv_timer_t *timer)
{
    struct rf_shard_host *host = timer->data;
    struct rf_crowd      *crowd = &host->clients->crowd;
    uint64_t              now_us = rf_loop_now(&host->base.loop).mono_us;
    struct rf_http_conn  *last = crowd->last;
    for (struct rf_http_conn *http = NULL; http != last && crowd->first != NULL;) {
        http = crowd->first;
        if (rf_crowd_is_full(host) && http->rests_until_us > now_us) {
            break;
        }
        rf_crowd_forget(http);
        take_turn(http);
    }
    if (crowd->first != NULL) {
        uv_timer_start(timer, on_look, LOOK_MS, 0);
    }
}

void rf_crowd_rest(struct rf_http_conn *http)
{
    struct rf_crowd *crowd = &http->host->clients->crowd;
    uint64_t         now_us = rf_loop_now(&http->host->base.loop).mono_us;
    crowd->was_full = crowd->was_full || rf_crowd_is_full(http->host);
    if (http->rests_until_us != 0) {
        return;
    }
    http->rests_until_us = now_us + REST_MS * 1000;
    http->previous_resting = crowd->last;
    *(crowd->last == NULL ? &crowd->first : &crowd->last->next_resting) = http;
    crowd->last = http;
    if (crowd->first == http) {
        uv_timer_start(&crowd->rest, on_look, LOOK_MS, 0);
    }
}

/* ---- Life ------------------------------------------------------------------------------------- */

void rf_crowd_init(struct rf_shard_host *host)
{
    uint64_t most = (uint64_t)host->base.server->config.limits.max_requests;
    host->clients->crowd.max = (uint32_t)(most < LEAST ? most : LEAST);
    uv_timer_init(&host->base.loop.uv, &host->clients->crowd.rest);
    host->clients->crowd.rest.data = host;
    uv_unref((uv_handle_t *)&host->clients->crowd.rest);
}

void rf_crowd_fini(struct rf_shard_host *host)
{
    rf_assert(host->clients->crowd.first == NULL);
    uv_close((uv_handle_t *)&host->clients->crowd.rest, NULL);
    rf_buf_fini(&host->clients->crowd.refusal);
}

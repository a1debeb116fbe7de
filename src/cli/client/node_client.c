#include "cli/client/node_client.h"

#include "base/assert.h"
#include "cli/client/verdict.h"
#include "cli/term/output.h"
#include "http/client.h"
#include "io/clock.h"

#define SECOND_US UINT64_C(1000000)
#define BACKOFF_MAX_US (4 * SECOND_US)
#define SILENT_US (2 * SECOND_US)  /* failures are reported only after they last this long */
#define NOTICE_US (30 * SECOND_US) /* interval between notices about retries */
#define CONNECT_US SECOND_US       /* try a second node if connecting takes this long */
#define TURN_US 2000u              /* how long to wait on one of two attempts before the other */
#define BYTES_PER_US 4u            /* the lowest write speed assumed of a busy node */
/* How long an idempotency key is reused: well within the default of limits.idempotency_window. */
#define KEY_LIFE_MS 300000u
#define NEVER UINT64_MAX
/* Extra delay before a hedged request replaces one that was sent. Their URL may be one slow node, and an aborted write is in doubt. */
#define REPLACE_US SECOND_US
#define SPARES_MAX 6u  /* extra connections to the only URL while one attempt lasts */
#define REDIALS_MAX 2u /* immediate retries at the only URL, in the hope of reaching another node */

struct attempt {
    struct rf_http_client *http;
    struct rf_http_result  result;
    uint32_t               url;
    bool                   is_open;
    bool                   asks_region; /* the attempt is still checking the node's region */
};

/* The attempts of one request. Up to two run concurrently (hedged requests). */
struct race {
    struct rf_node_client        *client;
    const struct rf_node_request *request;
    struct attempt                attempts[2];
    /* The latest attempt to start, and the latest to end. */
    struct attempt       *newest, *last;
    struct rf_retries     retries;
    struct rf_try_verdict best; /* the classification of client->result */
    uint32_t              n_tries;
    uint32_t              n_spares, n_redials; /* see SPARES_MAX and REDIALS_MAX */
    uint32_t              asked_urls;          /* bit set of the URLs tried in this round */
    uint32_t              astray_urls;         /* bit set of the URLs that do not lead to a node */
    /* The start time on the wall clock, which also advances while the machine is suspended. */
    uint64_t began_ms;
    uint64_t due_us;      /* earliest start of the next attempt; NEVER: no more attempts */
    bool     may_overlap; /* two nodes may process the request concurrently */
    bool     was_sent;
    bool     is_refused; /* no further node may get the request */
};

struct rf_result rf_node_client_init(struct rf_node_client *client, struct rf_http_access access,
                                     uint32_t timeout_ms)
{
    /* Validate all URLs now, or a wrong one would stay unnoticed until a node fails. */
    for (uint32_t i = 0; i < client->n_urls; i++) {
        RF_TRY(rf_http_client_point(&client->http, client->urls[i], &client->error));
    }
    RF_TRY(rf_http_client_init(&client->http, client->urls[client->url_at], access, timeout_ms,
                               &client->error));
    client->http.is_cancelled = rf_is_interrupted;
    client->http.avoided = &client->avoided;
    (void)rf_credential_refresh(&client->credential, &client->http.access, true);
    return rf_result(RF_OK);
}

void rf_node_client_fini(struct rf_node_client *client)
{
    rf_http_client_fini(&client->http);
    rf_credential_fini(&client->credential);
    rf_buf_fini(&client->result.body);
}

/* ---- Backoff between attempts --------------------------------------------------------------- */

static uint64_t least(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t deadline_of(const struct rf_node_client *client)
{
    return client->http.deadline_us == 0 ? NEVER : client->http.deadline_us;
}

static uint64_t time_until(uint64_t then_us)
{
    uint64_t now_us = rf_clock_now().mono_us;
    return then_us > now_us ? then_us - now_us : 0;
}

static void move_on(struct rf_node_client *client)
{
    client->url_at = (client->url_at + 1) % client->n_urls;
}

/* Closes the connection to a node that has failed. Behind a load balancer or a shared DNS name, only a new one can reach another node. */
static void leave(struct rf_http_client *http)
{
    rf_http_client_avoid(http);
    rf_http_client_fini(http);
}

/* Prints a rate-limited notice about retrying. All threads of a command fail for the same reason, so only one of them prints it. */
static void tell_of_wait(const char *why, uint64_t left_us)
{
    static _Atomic uint64_t told_us;
    uint64_t                now_us = rf_clock_now().mono_us, last_us = told_us;
    if ((last_us != 0 && now_us < last_us + NOTICE_US) ||
        !atomic_compare_exchange_strong(&told_us, &last_us, now_us)) {
        return;
    }
    if (left_us == 0) {
        rf_notice("%s; trying again", why);
    } else {
        rf_notice("%s; trying again for %llu s", why,
                  (unsigned long long)((left_us + SECOND_US - 1) / SECOND_US));
    }
}

/* This function and the next return the time at which the backoff ends, or NEVER if no retry is allowed. */
static uint64_t plan_for_limit(const struct rf_node_client *client, struct rf_retries *retries)
{
    static atomic_flag is_told = ATOMIC_FLAG_INIT;
    if (!client->policy.waits_for_limits && client->policy.tries == 0) {
        return NEVER;
    }
    if (client->policy.waits_for_limits && !atomic_flag_test_and_set(&is_told)) {
        rf_notice("a rate limit is slowing the transfer down");
    }
    return rf_clock_now().mono_us +
           rf_backoff_us(++retries->pauses, client->result.retry_after_s, BACKOFF_MAX_US);
}

static uint64_t plan_round(const struct rf_node_client *client, struct rf_retries *retries,
                           uint32_t patience_s)
{
    uint64_t now_us = rf_clock_now().mono_us;
    retries->began_us = retries->began_us == 0 ? now_us : retries->began_us;
    uint64_t left_us =
        time_until(retries->began_us + (client->was_answered ? patience_s * SECOND_US : 0));
    if (++retries->rounds >= client->policy.rounds && left_us == 0) {
        return NEVER;
    }
    if (client->error.text[0] != 0 && now_us >= retries->began_us + SILENT_US) {
        tell_of_wait(client->error.text, left_us);
    }
    uint64_t pause_us =
        rf_backoff_us(++retries->pauses, client->result.retry_after_s, BACKOFF_MAX_US);
    return now_us + (left_us != 0 ? least(left_us, pause_us) : pause_us);
}

bool rf_node_client_pause(struct rf_node_client *client, struct rf_retries *retries,
                          bool is_limited)
{
    uint64_t due_us = is_limited ? plan_for_limit(client, retries)
                                 : plan_round(client, retries, client->policy.patience_s);
    if (!is_limited) {
        leave(&client->http);
        move_on(client);
    }
    return due_us < deadline_of(client) && rf_pause(time_until(due_us), client->stop);
}

/* ---- Starting an attempt -------------------------------------------------------------------- */

static struct attempt *other_than(struct race *race, const struct attempt *attempt)
{
    return &race->attempts[attempt == race->attempts];
}

static bool has_sent(const struct attempt *attempt)
{
    return attempt->is_open && !attempt->asks_region && attempt->result.sent;
}

/* Returns the index of the next URL to try, or RF_URLS_MAX if this round has none left. */
static uint32_t next_url(const struct race *race)
{
    const struct rf_node_client *client = race->client;
    uint32_t                     taken = race->asked_urls | race->astray_urls | client->far_urls;
    for (int i = 0; i < 2; i++) {
        taken |= (uint32_t)race->attempts[i].is_open << race->attempts[i].url;
    }
    for (uint32_t i = 0; i < client->n_urls; i++) {
        uint32_t url = (client->url_at + i) % client->n_urls;
        if ((taken & 1u << url) == 0) {
            return url;
        }
    }
    return RF_URLS_MAX;
}

/* Returns the time at which a running attempt counts as slow, so that a second one is started. */
static uint64_t late_at(const struct race *race, const struct attempt *attempt)
{
    uint64_t late_us = race->client->policy.late_ms * UINT64_C(1000);
    if (!has_sent(attempt)) {
        return attempt->result.moved_us + (race->request->is_for_item ? late_us : CONNECT_US);
    }
    return race->may_overlap
               ? attempt->result.moved_us + late_us +
                     (race->request->call.body.size + attempt->result.body.size) / BYTES_PER_US
               : NEVER;
}

/* True if there is only one URL, which may stand for several nodes. */
static bool has_one_url(const struct rf_node_client *client)
{
    return client->n_urls == 1 && client->http.socket_path == NULL;
}

/* Returns the running attempt that started last, or else one that has ended. */
static struct attempt *latest_open(struct race *race)
{
    return race->newest->is_open ? race->newest : other_than(race, race->newest);
}

/* Returns the attempt that must make room for a third one, or NULL. One that has not been sent is preferred, because aborting it leaves nothing
 * in doubt. Of two such attempts the older one stays, so that a distant node can finish its handshake. */
static struct attempt *find_replaced(struct race *race)
{
    struct attempt *older = other_than(race, race->newest);
    return !race->newest->is_open || !older->is_open ? NULL
           : has_sent(race->newest)                  ? older
                                                     : race->newest;
}

/* Returns the time at which a spare attempt goes to the only URL, on a new connection. The delay doubles each time, so that
 * a single slow node gets few of them. */
static uint64_t spare_at(struct race *race)
{
    const struct attempt *latest = latest_open(race);
    uint64_t              late_us = late_at(race, latest);
    if (late_us == NEVER || race->n_spares == SPARES_MAX) {
        return NEVER;
    }
    const struct attempt *replaced = find_replaced(race);
    return latest->result.moved_us + ((late_us - latest->result.moved_us) << race->n_spares) +
           (replaced != NULL && has_sent(replaced) ? REPLACE_US : 0);
}

/* Returns the time at which the next attempt starts, unless a running one ends first. */
static uint64_t next_try_at(struct race *race)
{
    const struct rf_node_client *client = race->client;
    const struct attempt        *open = latest_open(race), *replaced = find_replaced(race);
    bool                         is_spare = open->is_open && has_one_url(client);
    uint32_t n_tries = race->n_tries - (replaced != NULL && !has_sent(replaced));
    if ((!is_spare && (replaced != NULL || next_url(race) == RF_URLS_MAX)) ||
        (client->policy.tries != 0 && n_tries >= client->policy.tries) ||
        !rf_pause(0, client->stop)) {
        return NEVER;
    }
    if (race->request->is_for_item && race->was_sent &&
        rf_clock_now().wall_ms > race->began_ms + KEY_LIFE_MS) {
        return NEVER;
    }
    uint64_t at_us = is_spare ? spare_at(race) : open->is_open ? late_at(race, open) : 0;
    at_us = at_us > race->due_us ? at_us : race->due_us;
    return at_us < deadline_of(client) && time_until(deadline_of(client)) != 0 ? at_us : NEVER;
}

/* Reads the credential's files again, while no attempt is running. Returns true if they have changed. A write that may have been
 * applied keeps its credential, because the nodes would not recognise its idempotency key under another one. */
static bool renew_credential(struct race *race, bool is_urgent)
{
    struct rf_node_client        *client = race->client;
    const struct rf_node_request *request = race->request;
    struct rf_http_access         access = client->http.access;
    bool is_harmless = request->is_repeatable && request->call.idempotency_key == NULL;
    if (client->keeps_credential || (client->is_in_doubt && !is_harmless) ||
        !rf_credential_refresh(&client->credential, &access, is_urgent)) {
        return false;
    }
    for (int i = 0; i < 2; i++) {
        race->attempts[i].http->access = access;
        rf_http_client_fini(race->attempts[i].http);
    }
    return true;
}

static void begin_try(struct race *race)
{
    struct rf_node_client *client = race->client;
    struct attempt        *attempt = &race->attempts[race->attempts[0].is_open];
    const struct attempt  *late = other_than(race, attempt);
    struct rf_buf          target = {0};
    struct rf_err          error;
    uint32_t               url = has_one_url(client) ? 0 : next_url(race);
    if (late->is_open) {
        rf_http_client_avoid(late->http);
    } else {
        (void)renew_credential(race, false);
    }
    race->n_spares = late->is_open ? race->n_spares + 1 : 0;
    rf_assert(url < RF_URLS_MAX);
    struct rf_result pointed = rf_http_client_point(attempt->http, client->urls[url], &error);
    rf_assert(rf_ok(pointed)); /* rf_node_client_init has validated the URL */
    attempt->url = client->url_at = url;
    attempt->is_open = true;
    attempt->asks_region =
        client->table != NULL && url != 0 && (client->near_urls & 1u << url) == 0;
    race->asked_urls |= 1u << url;
    race->n_tries++;
    race->newest = attempt;
    if (!attempt->asks_region) {
        rf_http_client_begin(attempt->http, &race->request->call, &attempt->result);
        return;
    }
    rf_buf_append_str(&target, "/api/v1/ring?table=");
    rf_http_encode(&target, rf_slice_str(client->table));
    rf_buf_append(&target, "", 1);
    struct rf_http_call ring = {.method = "GET",
                                .target = target.failed ? "/" : (const char *)target.data};
    rf_http_client_begin(attempt->http, &ring, &attempt->result);
    rf_buf_fini(&target);
}

/* ---- Ending an attempt ---------------------------------------------------------------------- */

/* Aborts an attempt. It counts only if it was sent. */
static void withdraw(struct race *race, struct attempt *attempt)
{
    const struct attempt *other = other_than(race, attempt);
    struct rf_err         error;
    bool                  was_sent = has_sent(attempt);
    (void)rf_http_client_end(attempt->http, &error);
    attempt->is_open = false;
    if (!other->is_open || other->url != attempt->url) {
        race->asked_urls &= ~(1u << attempt->url);
    }
    race->n_tries -= !was_sent;
    race->client->is_in_doubt |= was_sent && race->best.ending != RF_TRY_DECIDED;
}

static void end_round(struct race *race)
{
    struct rf_node_client *client = race->client;
    race->asked_urls = 0;
    move_on(client);
    if (client->policy.tries != 0 && race->was_sent) {
        race->retries.rounds++;
        race->due_us =
            rf_clock_now().mono_us + rf_backoff_us(++race->retries.pauses, 0, BACKOFF_MAX_US) / 2;
    } else {
        race->due_us = plan_round(client, &race->retries, race->best.patience_s);
    }
}

/* Moves on to the next node, or to the next round of all nodes.
 * @param why the reason, for a notice; may be NULL */
static void go_on(struct race *race, const char *why)
{
    const struct rf_node_client *client = race->client;
    uint32_t                     url = next_url(race);
    char                         address[sizeof(client->http.address)];
    if (race->due_us == NEVER || !rf_pause(0, client->stop)) {
        return;
    }
    if (url == RF_URLS_MAX) {
        end_round(race);
    } else if (why != NULL && !client->policy.is_quiet && race->retries.rounds == 0 &&
               next_try_at(race) != NEVER &&
               rf_http_url_address(client->urls[url], "https://", address)) {
        rf_notice("%s; trying %s", why, address);
    }
}

/* Handles a node's response to the query for its region: skips a node that serves the table from other replicas, and otherwise sends the real request.
 * If the region stays unknown, the request may not overlap with another attempt. */
static void take_region(struct race *race, struct attempt *attempt)
{
    struct rf_node_client *client = race->client;
    enum rf_try_region     region = rf_try_judge_region(&attempt->result, client->urls[0]);
    if (region == RF_TRY_FAR) {
        client->far_urls |= 1u << attempt->url;
        race->n_tries--;
        go_on(race, NULL);
        return;
    }
    client->near_urls |= (uint32_t)(region == RF_TRY_NEAR) << attempt->url;
    race->may_overlap &= region == RF_TRY_NEAR;
    attempt->is_open = true;
    attempt->asks_region = false;
    rf_http_client_begin(attempt->http, &race->request->call, &attempt->result);
}

/* Keeps the attempt's result as the client's. The two body buffers are swapped instead of copied. */
static void keep(struct rf_node_client *client, struct attempt *attempt, const struct rf_err *error)
{
    struct rf_buf spare = client->result.body;
    client->result = attempt->result;
    attempt->result.body = spare;
    client->error = *error;
}

static void end_try(struct race *race, struct attempt *attempt)
{
    struct rf_node_client        *client = race->client;
    const struct rf_node_request *request = race->request;
    struct rf_err                 error = {0};
    attempt->is_open = false;
    if (rf_ok(rf_http_client_end(attempt->http, &error)) && attempt->asks_region) {
        take_region(race, attempt);
        return;
    }
    attempt->result.sent &= !attempt->asks_region;
    struct rf_try_verdict verdict = rf_try_judge(
        request, attempt->http->address, client->policy.patience_s, &attempt->result, &error);
    uint16_t status = attempt->result.status;
    bool     is_limited = status == 429 && race->due_us != NEVER;
    /* Neither a failed handshake nor a policy of one round is otherwise retried, although other nodes may be behind the URL. */
    bool redials =
        has_one_url(client) &&
        (attempt->result.was_cut || (client->policy.rounds == 1 && status >= 502 && status <= 504));
    if (verdict.ending < RF_TRY_REFUSED && status != 429) {
        leave(attempt->http);
    }
    race->last = attempt;
    race->astray_urls |= (uint32_t)verdict.is_astray << attempt->url;
    client->was_answered |= status != 0;
    client->is_in_doubt =
        verdict.ending != RF_TRY_DECIDED && (client->is_in_doubt || verdict.is_in_doubt);
    if (verdict.ending >= race->best.ending || is_limited) {
        keep(client, attempt, &error);
        race->best = verdict;
        /* A 429 response is given the lowest rank, so that a later failure replaces it as the reported result. */
        race->best.ending = is_limited ? RF_TRY_NOT_SENT : verdict.ending;
    }
    if (verdict.ending >= RF_TRY_REFUSED || !(request->is_repeatable || verdict.is_harmless)) {
        race->due_us = NEVER;
        race->is_refused = true;
    } else if (is_limited) {
        race->asked_urls &= ~(1u << attempt->url);
        client->url_at = attempt->url;
        race->due_us = plan_for_limit(client, &race->retries);
    } else if (redials && race->n_redials++ < REDIALS_MAX) {
        race->asked_urls = 0;
    } else {
        go_on(race, error.text);
    }
}

/* ---- A request ------------------------------------------------------------------------------ */

/* True if the attempt should be aborted. Of two attempts that must not overlap, only the first to connect is sent. */
static bool is_needless(struct race *race, const struct attempt *attempt)
{
    bool is_last_spare = has_one_url(race->client) && race->due_us == NEVER;
    return race->best.ending == RF_TRY_DECIDED ||
           (!has_sent(attempt) && (race->is_refused || is_last_spare ||
                                   (!race->may_overlap && has_sent(other_than(race, attempt)))));
}

/* Advances an attempt. Returns true if it has just ended. */
static bool step(struct race *race, struct attempt *attempt)
{
    if (!attempt->is_open) {
        return false;
    }
    if (is_needless(race, attempt)) {
        withdraw(race, attempt);
        return true;
    }
    bool has_ended = !rf_http_client_step(attempt->http);
    race->was_sent |= has_sent(attempt);
    if (has_ended && has_one_url(race->client) && attempt == find_replaced(race) &&
        attempt == race->newest) {
        /* A spare connection has failed, which says nothing about the attempt that is still running. */
        withdraw(race, attempt);
        leave(attempt->http);
    } else if (has_ended) {
        end_try(race, attempt);
    }
    return has_ended;
}

static void run_race(struct race *race)
{
    begin_try(race);
    for (;;) {
        if (step(race, &race->attempts[0]) || step(race, &race->attempts[1])) {
            continue;
        }
        uint64_t        at_us = next_try_at(race);
        uint64_t        wait_us = time_until(least(at_us, deadline_of(race->client)));
        struct attempt *open = latest_open(race), *replaced = find_replaced(race);
        if (time_until(at_us) == 0) {
            if (replaced != NULL) {
                withdraw(race, replaced);
                leave(replaced->http);
            }
            begin_try(race);
        } else if (open->is_open) {
            rf_http_client_wait(
                open->http, other_than(race, open)->is_open ? least(wait_us, TURN_US) : wait_us);
        } else if (at_us == NEVER || !rf_pause(wait_us, race->client->stop)) {
            return;
        }
    }
}

/* Performs all attempts of a request. Returns true if it was rejected with 401, and the credential has changed since.
 * @param may_renew otherwise the result is false */
static bool send_once(struct rf_node_client *client, const struct rf_node_request *request,
                      bool may_renew)
{
    struct rf_http_client second = client->http; /* same settings, but a new connection */
    second.curl = second.multi = NULL;
    second.dialed.n = 0;
    struct race race = {
        .client = client,
        .request = request,
        .attempts = {{.http = &client->http, .result.body = client->result.body},
                     {.http = &second}},
        .retries.began_us = rf_clock_now().mono_us,
        .began_ms = rf_clock_now().wall_ms,
        .may_overlap = request->is_repeatable && !request->is_serial && client->policy.late_ms != 0,
    };
    race.last = &race.attempts[0];
    client->result = (struct rf_http_result){0};
    run_race(&race);
    bool is_renewed = may_renew && client->result.status == 401 && renew_credential(&race, true);
    client->url_at = race.last->url;
    rf_http_client_fini(other_than(&race, race.last)->http);
    client->http = *race.last->http;
    rf_buf_fini(&race.attempts[0].result.body);
    rf_buf_fini(&race.attempts[1].result.body);
    return is_renewed;
}

bool rf_node_client_send(struct rf_node_client *client, const struct rf_node_request *request)
{
    client->is_in_doubt = false;
    if (send_once(client, request, true)) {
        (void)send_once(client, request, false);
    }
    return client->result.status != 0;
}

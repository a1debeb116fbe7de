/* The command `backup log`. It copies the new rows of every node's change log into the log archive. */
#include "base/mem.h"
#include "cli/backup/ask.h"
#include "cli/backup/log/history.h"
#include "cli/backup/log/spool.h"
#include "cli/backup/log/status.h"
#include "cli/backup/operations.h"
#include "cli/backup/selection.h"
#include "format/log_page.h"
#include "io/clock.h"

/* A batch ends after this much work, so that an interruption loses no more. */
#define BATCH_BYTES (UINT64_C(1) << 30)
#define BATCH_US 60000000u
#define ROUND_MAX                                                                                  \
    16u /* nodes that give a page before the rows are stored, which bounds the memory */
/* A node that does not respond is left for the next run, because the other replicas' logs normally have the same writes. */
#define ATTEMPTS 3u

/* The reading of one node's log. */
struct reader {
    json_t  *member; /* in the batch's "members" */
    uint32_t url, n_urls_tried;
    bool     has_more;
};

struct copying {
    struct rf_archive    archive;
    struct rf_documents  manifests;
    struct rf_spool     *spool;
    json_t              *inventory;
    json_t              *batch; /* while workers run, the pool's lock protects it */
    struct rf_batch_name name;
    /* For the members of the batch that have more to read, in the order of their turns. */
    struct reader *readers;
    size_t         n_readers;
    uint32_t       failed_urls; /* a bit for each; protected by the pool's lock */
    json_t        *unread;      /* for each node that could not be read, by its name, the reason */
    uint64_t       batch_bytes, n_rows;
};

/* ---- Reading -------------------------------------------------------------------------------- */

static bool is_page(struct rf_slice body)
{
    struct rf_log_page page;
    return rf_log_page_decode(body, &page);
}

static bool ask_page(struct rf_worker *worker, struct copying *copying, const json_t *member,
                     struct rf_log_page *ret_page)
{
    struct rf_buf          target = {0};
    struct rf_retry_policy policy = worker->client.policy;
    pthread_mutex_lock(&worker->pool->lock);
    uint64_t from_ms = rf_member_u64(member, "from_ms");
    uint64_t margin_ms = rf_member_u64(copying->batch, "margin_ms");
    pthread_mutex_unlock(&worker->pool->lock);
    /* A row that arrives more than a margin late is a copy from repair or streaming, and no write was acknowledged because of it. */
    rf_buf_printf(&target, "/admin/v1/log?newer_than=%llu",
                  (unsigned long long)(from_ms > margin_ms ? from_ms - margin_ms : 0));
    rf_target_add(&target, "&member=", rf_cli_text(member, "name"));
    rf_target_add(&target, "&position=",
                  rf_cli_is(member, "position", "") ? NULL : rf_cli_text(member, "position"));
    rf_buf_append(&target, "", 1);
    worker->client.policy =
        (struct rf_retry_policy){.tries = ATTEMPTS, .late_ms = RF_HEDGE_MS, .is_quiet = true};
    bool good =
        target.failed
            ? RF_FAIL_NO_MEMORY(&worker->error)
            : rf_ask(worker, (struct rf_node_request){
                                 .call = {.method = "GET", .target = (const char *)target.data},
                                 .is_whole = is_page});
    worker->client.policy = policy;
    rf_buf_fini(&target);
    return good &&
           ((rf_log_page_decode(rf_buf_slice(&worker->client.result.body), ret_page) &&
             ret_page->member == rf_member_hex(member, "id")) ||
            RF_FAIL(&worker->error, RF_CONFLICT, "another node has responded under its name"));
}

static bool take_page(struct rf_worker *worker, struct copying *copying, json_t *member,
                      const struct rf_log_page *page)
{
    json_t *batch = copying->batch;
    copying->batch_bytes += page->records.size;
    return rf_spool_add(copying->spool, batch, page->records, rf_member_u64(member, "from_ms"),
                        &worker->error) &&
           (((page->complete_since_ms == 0 ||
              rf_history_note_gap(batch, member, page->complete_since_ms)) &&
             json_object_set_new(
                 member, "position",
                 json_stringn((const char *)page->position.data, page->position.size)) == 0 &&
             (!page->at_end ||
              rf_member_set(member, "from_ms", rf_member_u64(batch, "started_ms")))) ||
            RF_FAIL_NO_MEMORY(&worker->error));
}

/* Any node forwards the request, but that doubles the cost for the cluster. So a reader tries the URLs in turn until one is that of its node. */
static void choose_url(struct copying *copying, const struct rf_node_client *client,
                       struct reader *reader)
{
    copying->failed_urls |= (uint32_t)(client->url_at != reader->url) << reader->url;
    reader->url = client->url_at;
    for (uint32_t url = reader->url;
         client->result.was_forwarded && reader->n_urls_tried < client->n_urls;) {
        reader->n_urls_tried++;
        url = (url + 1) % client->n_urls;
        if ((copying->failed_urls >> url & 1) == 0) {
            reader->url = url;
            break;
        }
    }
}

static bool read_page(struct rf_worker *worker, void *user, size_t i)
{
    struct copying    *copying = user;
    struct reader     *reader = &copying->readers[i];
    struct rf_log_page page = {0};
    worker->client.url_at = reader->url;
    bool is_read = ask_page(worker, copying, reader->member, &page);
    reader->has_more = is_read && !page.at_end;
    pthread_mutex_lock(&worker->pool->lock);
    bool good = !is_read || take_page(worker, copying, reader->member, &page);
    if (is_read) {
        choose_url(copying, &worker->client, reader);
    } else {
        json_object_set_new(copying->unread, rf_cli_text(reader->member, "name"),
                            json_string_nocheck(worker->error.text));
    }
    pthread_mutex_unlock(&worker->pool->lock);
    return good && rf_pool_pace(worker, page.records.size);
}

/* Reads a page from each of the next nodes. The logs advance in step, so that the copies of a row arrive close together. */
static bool read_round(struct rf_worker *worker, struct copying *copying)
{
    struct reader round[ROUND_MAX];
    size_t        n = copying->n_readers < ROUND_MAX ? copying->n_readers : ROUND_MAX;
    bool          good = rf_pool_run(worker, NULL, n, read_page, copying);
    memcpy(round, copying->readers, n * sizeof(*round));
    copying->n_readers -= n;
    memmove(copying->readers, copying->readers + n, copying->n_readers * sizeof(*round));
    for (size_t i = 0; i < n; i++) {
        if (round[i].has_more) {
            copying->readers[copying->n_readers++] = round[i];
        }
    }
    return good && rf_spool_store(worker, copying->spool, copying->batch);
}

/* ---- Batches -------------------------------------------------------------------------------- */

/* Loads the newest batch that is intact. Continuing from an older one reads some records again, and loses none that the nodes still have. */
static bool find_previous(struct rf_worker *worker, struct copying *copying)
{
    uint64_t                    cluster = rf_member_hex(copying->inventory, "cluster_id");
    const struct rf_batch_name *name = rf_archive_newest(&copying->archive, cluster, UINT64_MAX);
    copying->name = (struct rf_batch_name){cluster, .id = name == NULL ? 0 : name->id};
    for (; name != NULL; name = rf_archive_before(&copying->archive, name)) {
        copying->batch =
            rf_batch_load(&worker->repository, &copying->archive, name, &worker->error);
        if (copying->batch != NULL) {
            copying->name.previous = name->id;
            copying->name.reach_ms = name->reach_ms;
            return true;
        }
        if (worker->error.rc != RF_CORRUPT) {
            return false;
        }
        rf_notice("%s; continuing from the batch before it", worker->error.text);
    }
    return true;
}

static bool begin_batch(struct rf_worker *worker, struct copying *copying)
{
    struct rf_pool *pool = worker->pool;
    json_t         *previous = copying->batch, *member = NULL;
    size_t          m = 0;
    uint64_t        id = rf_member_u64(copying->inventory, "time_ms") << RF_BATCH_RANDOM_BITS;
    id = id > copying->name.id ? id : copying->name.id + 1;
    copying->name.id = id + rf_rng_below(&worker->rng, 1u << RF_BATCH_RANDOM_BITS);
    copying->batch = rf_history_begin(&(struct rf_history_input){
        pool->options, copying->inventory, previous, copying->manifests.list, &copying->name});
    json_decref(previous);
    for (uint32_t i = 0; i < pool->n_workers; i++) {
        rf_batch_owner(copying->name.id, pool->workers[i].repository.owner);
    }
    copying->batch_bytes = 0;
    json_object_clear(copying->unread);
    json_t *members = json_object_get(copying->batch, "members");
    rf_mem_free(copying->readers);
    copying->readers = RF_NEW_ARRAY(struct reader, json_array_size(members) + 1);
    copying->n_readers = 0;
    bool good = copying->batch != NULL && copying->readers != NULL;
    json_array_foreach (members, m, member) {
        const char *name = rf_cli_text(member, "name");
        if (!rf_cli_is_true(rf_find_named(json_object_get(copying->inventory, "owners"), name),
                            "alive")) {
            good =
                good && json_object_set_new(copying->unread, name, json_string("it is down")) == 0;
        } else if (good) { /* the URL that has given the inventory is known to work */
            copying->readers[copying->n_readers++] =
                (struct reader){.member = member, .url = worker->client.url_at};
        }
    }
    return good || RF_FAIL_NO_MEMORY(&worker->error);
}

static uint64_t count_rows(const json_t *batch)
{
    const char *id = NULL;
    json_t     *objects = NULL;
    uint64_t    n = 0;
    json_object_foreach (json_object_get(batch, "rows"), id, objects) {
        for (size_t i = 0; i < json_array_size(objects); i++) {
            n += rf_member_u64(json_array_get(objects, i), "rows");
        }
    }
    return n;
}

/* @param asked_us when the inventory was requested */
static bool write_batch(struct rf_worker *worker, struct copying *copying, uint64_t asked_us)
{
    uint64_t began_us = rf_clock_now().mono_us;
    bool     good = begin_batch(worker, copying);
    while (good && copying->n_readers != 0 && copying->batch_bytes < BATCH_BYTES &&
           rf_clock_now().mono_us - began_us < BATCH_US) {
        good = read_round(worker, copying);
    }
    uint64_t ended_ms =
        rf_member_u64(copying->batch, "started_ms") + (rf_clock_now().mono_us - asked_us) / 1000;
    good = good && rf_spool_finish(worker, copying->spool, copying->batch, ended_ms) &&
           (rf_history_note_rows(copying->batch, &copying->name) ||
            RF_FAIL_NO_MEMORY(&worker->error)) &&
           rf_batch_store(&worker->repository, &copying->name, copying->batch, &worker->error);
    copying->name.previous = copying->name.id;
    copying->n_rows += count_rows(copying->batch);
    return good;
}

static bool check_inventory(struct rf_worker *worker, const struct copying *copying)
{
    if (rf_member_u64(copying->inventory, "margin_ms") == 0) {
        return RF_FAIL(&worker->error, RF_WRONG_VERSION,
                       "%s runs a release without point-in-time recovery: upgrade all nodes first",
                       worker->client.http.address);
    }
    return rf_member_hex(copying->inventory, "cluster_id") == copying->name.cluster ||
           RF_FAIL(&worker->error, RF_CONFLICT, "the URLs lead to nodes of different clusters");
}

/* Writes batches until one has reached the end of every log that can be read. */
static bool write_batches(struct rf_worker *worker, struct copying *copying)
{
    do {
        uint64_t asked_us = rf_clock_now().mono_us;
        json_decref(copying->inventory);
        copying->inventory = rf_ask_inventory(worker);
        if (copying->inventory == NULL || !check_inventory(worker, copying) ||
            !write_batch(worker, copying, asked_us)) {
            return false;
        }
    } while (copying->n_readers != 0);
    return true;
}

bool rf_backup_log(struct rf_worker *worker)
{
    struct copying copying = {.inventory = rf_ask_connect(worker), .unread = json_object()};
    bool           good =
        copying.inventory != NULL &&
        (rf_cli_random(&worker->rng.state) ||
         RF_FAIL(&worker->error, RF_IO_ERROR, "the batch has no id")) &&
        ((copying.spool = rf_spool_new(rf_rng_next(&worker->rng))) != NULL ||
         RF_FAIL_NO_MEMORY(&worker->error)) &&
        rf_selection_check(worker->pool->options, copying.inventory, &worker->error) &&
        rf_documents_load(&worker->repository, RF_MANIFESTS, &copying.manifests, &worker->error) &&
        rf_archive_list(&worker->repository, &copying.archive, &worker->error) &&
        find_previous(worker, &copying) && write_batches(worker, &copying) &&
        rf_log_report(worker, &(struct rf_log_run){copying.inventory, copying.manifests.list,
                                                   copying.unread, copying.n_rows});
    rf_spool_free(copying.spool);
    rf_archive_fini(&copying.archive);
    rf_documents_fini(&copying.manifests);
    json_decref(copying.inventory);
    json_decref(copying.batch);
    rf_mem_free(copying.readers);
    json_decref(copying.unread);
    return good;
}

#include "io/processors.h"
#include "server/host/control/reload.h"

#include <stdio.h>
#include <sys/stat.h>

#include "base/assert.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/mem.h"
#include "http/json.h"
#include "io/clock.h"
#include "io/crl_history.h"
#include "io/fs_posix.h"
#include "io/tls_check.h"
#include "server/host/control_host.h"
#include "server/catalog/rights.h"
#include "server/catalog/tables.h"
#include "server/host/control/apply_map.h"
#include "server/host/links/links.h"
#include "storage/file/whole_file.h"

void rf_live_init(struct rf_live *live, const struct rf_node_config *config, struct rf_auth *auth)
{
    *live = (struct rf_live){
        .max_value_bytes = config->limits.max_value_bytes,
        .max_connections = config->limits.max_connections,
        .max_connections_per_address = config->limits.max_connections_per_address,
        .client_memory_bytes = config->limits.client_memory_bytes,
        .header_timeout_ms = config->limits.header_timeout_ms,
        .body_timeout_ms = config->limits.body_timeout_ms,
        .idle_timeout_ms = config->limits.idle_timeout_ms,
        .slow_request_ms = config->log.slow_request_ms,
        .max_streams = config->http.max_streams,
        .cors_origins = config->http.cors_origins,
        .auth = auth == NULL ? NULL : rf_auth_take(auth),
    };
}

struct rf_result rf_contexts_make(const struct rf_node_config *config,
                                  struct rf_reload *ret_contexts, char ret_why[256])
{
    uint32_t    inherited = ret_contexts->inherited;
    bool        has_identity = (inherited & RF_TLS_IDENTITY) == 0;
    const char *ca = (inherited & RF_TLS_CA) == 0 ? config->tls.ca : NULL;
    const char *cert = has_identity ? config->tls.cert : NULL;
    const char *key = has_identity ? config->tls.key : NULL;
    RF_TRY(rf_tls_context(RF_TLS_PEER_SERVER, ca, cert, key, &ret_contexts->peer_server, ret_why));
    RF_TRY(rf_tls_context(RF_TLS_PEER_CLIENT, ca, cert, key, &ret_contexts->peer_client, ret_why));
    if (has_identity && config->tls.client_cert[0] != 0) {
        cert = config->tls.client_cert;
        key = config->tls.client_key;
    }
    RF_TRY(rf_tls_context(RF_TLS_HTTPS, ca, cert, key, &ret_contexts->https, ret_why));
    if (config->http.http2) {
        rf_tls_offer_http2(ret_contexts->https);
    }
    if (config->tls.crl[0] != 0 && (inherited & RF_TLS_CRL) == 0) {
        RF_TRY(rf_tls_crl(ret_contexts->peer_server, config->tls.crl, ret_why));
        RF_TRY(rf_tls_crl(ret_contexts->peer_client, config->tls.crl, ret_why));
        RF_TRY(rf_tls_crl(ret_contexts->https, config->tls.crl, ret_why));
    }
    return rf_result(RF_OK);
}

struct wrong_files {
    const struct rf_node_config *config;
    struct rf_problems          *problems;
};

static void on_wrong_file(void *user, const char *file, const char *why)
{
    struct wrong_files *wrong = user;
    char                setting[32];
    snprintf(setting, sizeof(setting), "tls.%s", file);
    rf_problem_of(wrong->problems, wrong->config->path, setting, "%s", why);
}

static struct rf_tls_files files_of(const struct rf_node_config *config)
{
    return (struct rf_tls_files){
        config->tls.ca,          config->tls.cert,       config->tls.key,      config->tls.crl,
        config->tls.client_cert, config->tls.client_key, config->node.data_dir};
}

uint32_t rf_check_certificate(const struct rf_node_config *config, struct rf_problems *problems)
{
    struct wrong_files  wrong = {config, problems};
    struct rf_tls_files files = files_of(config);
    if (config->tls.ca[0] == 0 || config->tls.cert[0] == 0 || config->tls.key[0] == 0 ||
        config->cluster.name[0] == 0 || config->node.name[0] == 0) {
        return RF_TLS_CA | RF_TLS_CRL |
               RF_TLS_IDENTITY; /* these are problems of the configuration already */
    }
    return rf_tls_check_node(&files, config->cluster.name, config->node.name, on_wrong_file,
                             &wrong);
}

/* ---- Certificates end --------------------------------------------------------------------- */

static int64_t wall_s(void)
{
    return (int64_t)(rf_clock_now().wall_ms / 1000);
}

void rf_note_tls_end(struct rf_server *server, const struct rf_node_config *config)
{
    struct rf_tls_files files = files_of(config);
    const char         *file = "";
    int64_t             left_s = rf_tls_seconds_left(&files, &file);
    rf_assert((left_s == INT64_MAX) == (file[0] == 0));
    atomic_store(&server->tls_end.file, file);
    atomic_store(&server->tls_end.at_s, left_s == INT64_MAX ? left_s : wall_s() + left_s);
    server->watched.warn_ms = 0;
}

/* Once a day, from RF_TLS_WARN_S before the end. */
static void warn_of_end(struct rf_server *server)
{
    uint64_t now_ms = rf_clock_now().mono_us / 1000;
    int64_t  left_s = rf_tls_left_s(server);
    if (left_s < RF_TLS_WARN_S && now_ms >= server->watched.warn_ms) {
        rf_assert(atomic_load(&server->tls_end.file) != NULL);
        server->watched.warn_ms = now_ms + (uint64_t)86400 * 1000;
        rf_log(
            RF_LOG_WARN, "certificate_expires",
            "file=tls.%s days_left=%lld text=\"after it expires no new connection succeeds; renew it\"",
            atomic_load(&server->tls_end.file), (long long)(left_s / 86400));
    }
}

/* ---- Shard side --------------------------------------------------------------------------- */

static void swap_context(SSL_CTX **mine, SSL_CTX **theirs)
{
    SSL_CTX *old = *mine;
    rf_assert(old != NULL && *theirs != NULL);
    *mine = *theirs;
    *theirs = old; /* connections that use it hold references of their own */
}

/* Switches to the new contexts, and ends what they no longer trust. */
static void take_contexts(struct rf_shard_host *host, struct rf_reload *reload)
{
    if (!rf_tls_inherit(reload->https, host->https, reload->inherited) ||
        !rf_tls_inherit(reload->peer_server, host->peers.server_tls, reload->inherited) ||
        !rf_tls_inherit(reload->peer_client, host->peers.client_tls, reload->inherited)) {
        rf_log(RF_LOG_ERROR, "reload_failed",
               "text=\"out of memory; run `ringfort config reload`\"");
        return;
    }
    swap_context(&host->https, &reload->https);
    swap_context(&host->peers.server_tls, &reload->peer_server);
    swap_context(&host->peers.client_tls, &reload->peer_client);
    rf_links_sweep(host);
    host->base.server->client_ops->check_certificates(host);
}

static bool take_reload(struct rf_task *task, struct rf_thread *thread)
{
    struct rf_shard_host *host = rf_shard_host_of(thread);
    struct rf_reload     *reload = (struct rf_reload *)task;
    struct rf_auth       *auth = reload->live.auth;
    reload->live.auth = host->live.auth;
    host->live = reload->live;
    reload->live.auth = auth;
    if (auth != NULL) {
        rf_rights_swap(host, &reload->live.auth);
    }
    rf_audit_log_configure(&host->audit, &reload->audit);
    take_contexts(host, reload);
    return true;
}

static void release_reload(struct rf_task *task)
{
    struct rf_reload *reload = (struct rf_reload *)task;
    rf_auth_drop(reload->live.auth);
    SSL_CTX_free(reload->https);
    SSL_CTX_free(reload->peer_server);
    SSL_CTX_free(reload->peer_client);
}

/* ---- Control side ------------------------------------------------------------------------- */

struct report {
    struct rf_buf live, restart; /* JSON array items */
};

static void put_item(struct rf_buf *list, const char *text)
{
    rf_buf_append_str(list, list->size == 0 ? "" : ",");
    rf_json_string(list, rf_slice_str(text));
}

static void on_changed(const struct rf_setting *row, void *user)
{
    struct report *report = user;
    put_item(row->effect == RF_EFFECT_LIVE ? &report->live : &report->restart, row->path);
}

static void on_table_changed(const char *what, bool live, void *user)
{
    struct report *report = user;
    put_item(live ? &report->live : &report->restart, what);
}

/* Sends each shard new TLS contexts and the tokens. Returns whether all shards get them.
 * @param auth NULL: the shards keep their tokens @param inherited as in struct rf_reload */
static bool send_to_shards(struct rf_server *server, struct rf_thread *control,
                           const struct rf_node_config *config, struct rf_auth *auth,
                           uint32_t inherited, struct rf_problems *problems)
{
    char why[256] = "out of memory";
    bool all = true;
    rf_assert(control->number == server->n_shards);
    for (uint32_t s = 0; s < server->n_shards; s++) {
        struct rf_reload *reload = RF_NEW(struct rf_reload);
        if (reload != NULL) {
            rf_live_init(&reload->live, config, auth);
            reload->audit = config->audit;
            reload->inherited = inherited;
        }
        bool made = reload != NULL && rf_ok(rf_contexts_make(config, reload, why));
        if (made) {
            reload->task = (struct rf_task){.run = take_reload, .release = release_reload};
            rf_task_send(control, s, &reload->task);
            continue;
        }
        if (reload != NULL) {
            release_reload(&reload->task);
            rf_mem_free(reload);
        }
        if (all) {
            rf_problem(problems, "%s", why);
        }
        all = false;
    }
    return all;
}

static void put_report(struct rf_buf *json, const struct report *report,
                       const struct rf_problems *problems)
{
    rf_buf_append_str(json, "\"reloaded\":[");
    rf_buf_append_slice(json, rf_buf_slice(&report->live));
    rf_buf_append_str(json, "],\"restart_needed\":[");
    rf_buf_append_slice(json, rf_buf_slice(&report->restart));
    rf_buf_append_str(json, "],\"problems\":");
    rf_json_string(json, rf_buf_slice(&problems->text));
    rf_buf_append_str(json, ",\"warnings\":");
    rf_json_string(json, rf_buf_slice(&problems->warnings));
}

/* A digest of the files' inodes, sizes and times, with symbolic links followed. It changes when
 * a file is replaced, written over, or a link is changed. */
static uint64_t digest_files(const struct rf_node_config *config)
{
    const char *files[] = {config->tls.ca,          config->tls.cert,        config->tls.key,
                           config->tls.crl,         config->tls.client_cert, config->tls.client_key,
                           config->auth.tokens_file};
    uint64_t    digest = 0;
    for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++) {
        struct stat at = {0};
        (void)stat(files[i], &at); /* a file that does not exist counts as zeros */
        uint64_t facts[] = {at.st_dev,
                            at.st_ino,
                            (uint64_t)at.st_size,
                            (uint64_t)at.st_mtim.tv_sec,
                            (uint64_t)at.st_mtim.tv_nsec,
                            (uint64_t)at.st_ctim.tv_sec,
                            (uint64_t)at.st_ctim.tv_nsec};
        digest = rf_hash64(rf_slice(facts, sizeof(facts)), digest);
    }
    return digest;
}

void rf_server_keep_crl(const struct rf_server *server, const struct rf_node_config *config)
{
    const char   *dir = server->config.node.data_dir;
    char          path[RF_PATH_MAX + 32];
    struct rf_buf crl = {0}, kept = {0};
    if (config->tls.crl[0] == 0) {
        return;
    }
    snprintf(path, sizeof(path), "%s/" RF_CRL_HISTORY_FILE, dir);
    struct rf_result result = rf_whole_file_read(rf_fs_posix(), config->tls.crl, &crl);
    bool             is_kept = rf_ok(rf_whole_file_read(rf_fs_posix(), path, &kept)) &&
                               rf_slice_eq(rf_buf_slice(&crl), rf_buf_slice(&kept));
    /* A file that has changed since its check is left to the next reload. */
    if (rf_ok(result) && !is_kept && digest_files(config) == server->watched.taken) {
        result = rf_whole_file_write(rf_fs_posix(), dir, RF_CRL_HISTORY_FILE, rf_buf_slice(&crl));
    }
    if (!rf_ok(result)) {
        rf_log(
            RF_LOG_WARN, "crl_not_kept",
            "why=\"%s\" text=\"tls.crl is in use, but without its copy in the data directory the "
            "node cannot reject an older CRL; fix the cause, and run `ringfort config reload`\"",
            rf_rc_text(result.rc));
    }
    rf_buf_fini(&crl);
    rf_buf_fini(&kept);
}

/* Loads the tokens file. If it has mistakes, only its removals take effect. False: the tokens stay as they are. */
static bool load_tokens(struct rf_server *server, const struct rf_node_config *config,
                        struct rf_problems *problems)
{
    struct rf_tokens *tokens = RF_NEW(struct rf_tokens);
    /* With auth or without: that takes a restart, as the listener's address does. */
    bool       same = config->auth.none == server->config.auth.none;
    enum rf_rc rc = tokens == NULL ? RF_NO_MEMORY : rf_tokens_load(config, tokens, problems).rc;
    bool       loaded = rc == RF_OK && same;
    if (loaded) {
        server->catalog.rights.file = *tokens;
        server->catalog.rights.requests_per_second = config->limits.requests_per_second;
    } else if (rc == RF_CONFIG_INVALID && same &&
               strcmp(config->auth.tokens_file, rf_server_config(server)->auth.tokens_file) == 0) {
        loaded = rf_tokens_drop_removed(config->auth.tokens_file, &server->catalog.rights.file);
    }
    if (rc == RF_NO_MEMORY || (loaded && !rf_rights_join(&server->catalog))) {
        rf_problem(problems, "out of memory");
        server->watched.taken = 0; /* the next rf_server_watch tries again */
        loaded = false;
    }
    rf_mem_free(tokens);
    return loaded;
}

static void apply(struct rf_server *server, struct rf_thread *control,
                  const struct rf_node_config *config, struct rf_problems *problems)
{
    server->watched.taken = digest_files(
        config); /* before the files are read: later changes are seen by the next call */
    bool     tokens = load_tokens(server, config, problems);
    uint32_t faulty = rf_check_certificate(config, problems);
    if ((faulty & RF_TLS_CRL) == 0) {
        rf_server_keep_crl(server, config);
    }
    /* A valid CA file or CRL takes effect whatever else is wrong, because it may revoke access. A new certificate may depend on both. */
    uint32_t inherited = faulty == 0 ? 0 : faulty | RF_TLS_IDENTITY;
    if (!send_to_shards(server, control, config, tokens ? server->catalog.rights.auth : NULL,
                        inherited, problems)) {
        server->watched.taken = 0; /* the next rf_server_watch tries again */
    } else if (faulty == 0) {
        rf_note_tls_end(server, config);
    }
    rf_clock_set_offset(config->clock.test_offset_ms);
    atomic_store(&server->cut_off, config->cluster.test_cut_off);
    server->drain_delay_us = (uint64_t)config->limits.drain_delay_ms * 1000;
    rf_repairs_configure(server->control, config);
}

/* For a configuration that is wrong: nothing is taken over, but the files that it names are
 * checked, too, so that the operator sees all problems at once. */
static void check_only(const struct rf_node_config *config, struct rf_problems *problems)
{
    struct rf_tokens *tokens = RF_NEW(struct rf_tokens);
    if (tokens != NULL) {
        (void)rf_tokens_load(config, tokens, problems).rc;
    }
    (void)rf_check_certificate(config, problems);
    rf_mem_free(tokens);
}

static bool log_outcome(const struct report *report, const struct rf_problems *problems)
{
    bool ok = problems->count == 0;
    rf_log(ok ? RF_LOG_INFO : RF_LOG_ERROR, ok ? "reloaded" : "reload_failed",
           "changed=\"%.*s\" restart_needed=\"%.*s\" text=\"%.*s\"", (int)report->live.size,
           report->live.data == NULL ? "" : (const char *)report->live.data,
           (int)report->restart.size,
           report->restart.data == NULL ? "" : (const char *)report->restart.data,
           (int)(problems->text.size > 1200 ? 1200 : problems->text.size),
           problems->text.data == NULL ? "" : (const char *)problems->text.data);
    return ok;
}

bool rf_server_reload(struct rf_server *server, struct rf_thread *control,
                      struct rf_buf *ret_report)
{
    bool                   loaded = false;
    struct rf_problems     problems = {0};
    struct report          report = {0};
    struct rf_node_config *config = RF_NEW(struct rf_node_config);
    rf_assert(control->number == server->n_shards);
    if (config == NULL) {
        rf_problem(&problems, "out of memory");
    } else if (rf_ok(rf_node_config_load(server->config_path, config, &problems))) {
        rf_node_config_fit(config, rf_memory_limit(""));
        if (!rf_audit_file_check_change(&rf_server_config(server)->audit, config, &problems)) {
            config->audit = rf_server_config(server)->audit;
        }
        /* Compared with the configuration of the start: that one is in force. */
        rf_schema_diff(rf_node_settings, rf_n_node_settings, &server->config, config, on_changed,
                       &report);
        apply(server, control, config, &problems);
        rf_log_set_level((enum rf_log_level)config->log.level);
        loaded = true;
    } else {
        check_only(config, &problems);
    }
    if (config != NULL && config->tables_dir[0] != 0 && config->plugins.dir[0] != 0) {
        struct rf_buf tuned = {0};
        rf_tables_reload(&server->catalog, config, on_table_changed, &report, &tuned, &problems);
        if (loaded) {
            rf_apply_tuning(control, config, &tuned, &problems);
        }
        rf_buf_fini(&tuned);
    }
    bool ok = log_outcome(&report, &problems);
    put_report(ret_report, &report, &problems);
    rf_buf_fini(&report.live);
    rf_buf_fini(&report.restart);
    rf_problems_fini(&problems);
    if (loaded) {
        rf_mem_free(server->watched.config);
        server->watched.config = config;
    } else {
        rf_mem_free(config);
    }
    return ok;
}

void rf_server_watch_begin(struct rf_server *server)
{
    server->watched.taken = server->watched.seen = digest_files(&server->config);
}

void rf_server_watch(struct rf_server *server, struct rf_thread *control)
{
    struct rf_watched           *watched = &server->watched;
    const struct rf_node_config *config = rf_server_config(server);
    uint64_t                     now = digest_files(config);
    bool                         rests = now == watched->seen;
    watched->seen = now;
    if (rests && now != watched->taken) {
        struct rf_problems problems = {0};
        struct report      report = {0};
        put_item(&report.live, "files of tls and auth");
        apply(server, control, config, &problems);
        (void)log_outcome(&report, &problems);
        rf_buf_fini(&report.live);
        rf_problems_fini(&problems);
    }
    warn_of_end(server);
}

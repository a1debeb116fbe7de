/* GET /admin/v1/config, POST /admin/v1/config/reload and POST /admin/v1/log-level. */
#include <jansson.h>

#include "base/assert.h"
#include "base/log.h"
#include "http/json.h"
#include "server/api/admin/admin.h"
#include "server/host/control/reload.h"

/* ---- The settings in force ---------------------------------------------------------------- */

static void put_addresses(struct rf_buf *body, const char *name,
                          const struct rf_addresses *addresses)
{
    rf_json_open(body, name, "[");
    for (uint32_t i = 0; i < addresses->n; i++) {
        rf_buf_append_str(body, i == 0 ? "" : ",");
        rf_json_string(body, rf_slice_str(addresses->list[i]));
    }
    rf_json_close(body, "]");
}

/* A setting that is unset is left out. No setting is a secret: keys and tokens are in files, and settings have their paths. */
static void put_setting(struct rf_buf *body, const struct rf_setting *row, const void *value)
{
    char text[32];
    switch (row->type) {
    case RF_SET_TEXT:
    case RF_SET_NAME:
    case RF_SET_PATH:
    case RF_SET_ADDRESS:
        if (*(const char *)value != 0) {
            rf_json_text(body, row->path, value);
        }
        break;
    case RF_SET_INT:
    case RF_SET_VERSION:
        rf_json_u64(body, row->path, (uint64_t)*(const int64_t *)value);
        break;
    case RF_SET_SIZE:
    case RF_SET_TIME:
    case RF_SET_RATE:
    case RF_SET_PERCENT:
    case RF_SET_CHOICE:
        if (rf_setting_format(row, *(const int64_t *)value, text)) {
            rf_json_text(body, row->path, text);
        }
        break;
    case RF_SET_BOOL:
        rf_json_bool(body, row->path, *(const bool *)value);
        break;
    case RF_SET_ADDRESSES:
    case RF_SET_ORIGINS:
    case RF_SET_NAMES:
    case RF_SET_PATTERNS:
        put_addresses(body, row->path, value);
        break;
    case RF_SET_NONE_OR_MAP:
        if (*(const bool *)value) {
            rf_json_text(body, row->path, "none");
        }
        break;
    case RF_SET_SUBTREE:
    default:
        rf_unreachable();
    }
}

/* Live settings are those of the last reload, the others those of the start. Three may differ from the file. */
static bool show_config(struct rf_task *task, struct rf_thread *thread)
{
    struct rf_buf               *body = &((struct rf_api_ask *)task)->body;
    const struct rf_server      *server = thread->server;
    const struct rf_node_config *start = &server->config;
    const struct rf_node_config *live = rf_server_config(server);
    int64_t                      level = rf_log_level();
    int64_t                      threads = server->n_shards;
    int64_t                      partitions = rf_db_n_partitions(server->db);
    rf_assert(thread->number == server->n_shards); /* `watched` belongs to the control thread */
    rf_json_open(body, NULL, "{");
    rf_json_text(body, "file", server->config_path);
    rf_json_open(body, "settings", "{");
    for (uint32_t i = 0; i < rf_n_node_settings; i++) {
        const struct rf_setting *row = &rf_node_settings[i];
        const void              *value =
            (const char *)(row->effect == RF_EFFECT_LIVE ? live : start) + row->offset;
        put_setting(body, row,
                    strcmp(row->path, "log.level") == 0            ? &level
                    : strcmp(row->path, "node.threads") == 0       ? &threads
                    : strcmp(row->path, "storage.partitions") == 0 ? &partitions
                                                                   : value);
    }
    rf_json_close(body, "}");
    rf_json_close(body, "}");
    return true;
}

void rf_api_config(struct rf_exchange *exchange)
{
    rf_api_ask_control(exchange, show_config);
}

/* ---- Changes ------------------------------------------------------------------------------ */

static bool reload(struct rf_task *task, struct rf_thread *thread)
{
    struct rf_api_ask *ask = (struct rf_api_ask *)task;
    struct rf_buf      report = {0};
    bool               ok = rf_server_reload(thread->server, thread, &report);
    rf_buf_append_str(&ask->body, ok ? "{" : "");
    rf_buf_append_slice(&ask->body, rf_buf_slice(&report));
    rf_buf_append_str(&ask->body, ok ? "}" : "");
    ask->body.failed = ask->body.failed || report.failed;
    ask->wait.rc = ok ? RF_OK : RF_INVALID_VALUE;
    ask->detail = "a configuration file is not valid; the field \"problems\" lists the errors";
    rf_buf_fini(&report);
    return true;
}

void rf_api_reload(struct rf_exchange *exchange)
{
    rf_api_ask_control(exchange, reload);
}

/* Parses {"level": NAME}. Returns RF_OK, RF_BAD_JSON or RF_INVALID_VALUE. */
static enum rf_rc take_level(struct rf_slice body, enum rf_log_level *ret_level)
{
    json_t     *root = json_loadb((const char *)body.data, body.size, JSON_REJECT_DUPLICATES, NULL);
    const char *name =
        json_object_size(root) == 1 ? json_string_value(json_object_get(root, "level")) : NULL;
    enum rf_rc rc = json_is_object(root) ? RF_INVALID_VALUE : RF_BAD_JSON;
    for (enum rf_log_level level = RF_LOG_DEBUG; name != NULL && level <= RF_LOG_ERROR; level++) {
        if (strcmp(name, rf_log_level_name(level)) == 0) {
            *ret_level = level;
            rc = RF_OK;
        }
    }
    json_decref(root);
    return rc;
}

void rf_api_log_level(struct rf_exchange *exchange)
{
    struct rf_buf     body = {0};
    enum rf_log_level before = rf_log_level();
    enum rf_log_level level = before;
    enum rf_rc        rc =
        exchange->request->query.size != 0 ? RF_BAD_QUERY : take_level(exchange->body, &level);
    if (rc != RF_OK) {
        rf_exchange_problem(
            exchange, rc,
            "send {\"level\": LEVEL} with debug, info, warn or error, and no parameters", NULL);
        return;
    }
    rf_log(RF_LOG_WARN, "log_level",
           "now=%s text=\"set by an operator; the level applies until the next reload\"",
           rf_log_level_name(level));
    rf_log_set_level(level);
    rf_json_open(&body, NULL, "{");
    rf_json_text(&body, "level", rf_log_level_name(level));
    rf_json_text(&body, "before", rf_log_level_name(before));
    rf_json_close(&body, "}");
    rf_exchange_json(exchange, 200, &body);
}

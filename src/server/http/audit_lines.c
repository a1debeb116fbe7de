#include "server/http/audit_lines.h"

#include <stdio.h>

#include "base/log.h"
#include "base/mem.h"
#include "base/name.h"
#include "base/text.h"
#include "http/base64.h"
#include "io/tls.h"
#include "server/catalog/audited.h"
#include "server/http/access.h"
#include "server/http/connection.h"

#define PATH_SHOWN 200u /* bytes */
#define TEXT_ROOM 256u  /* bytes that most requests need */

static const struct {
    const char *name;
    enum rf_may needs;
    bool        reads,
        /* Whether audit.read and audit.write select the tables for which the operation is audited. If both are false, it is audited
         * for all tables. */
        writes;
} ops[] = {
    [RF_AUDIT_GET] = {"get", RF_MAY_READ, .reads = true},
    [RF_AUDIT_PUT] = {"put", RF_MAY_WRITE, .writes = true},
    [RF_AUDIT_DELETE] = {"delete", RF_MAY_DELETE, .writes = true},
    [RF_AUDIT_UPDATE] = {"update", RF_MAY_WRITE, .reads = true,
                         .writes = true}, /* also a read: it returns the value */
    [RF_AUDIT_LIST] = {"list", RF_MAY_READ, .reads = true},
    [RF_AUDIT_QUERY] = {"query", RF_MAY_READ, .reads = true},
    [RF_AUDIT_CHANGES] = {"changes", RF_MAY_READ, .reads = true},
    [RF_AUDIT_LOG] = {"log", RF_MAY_READ, .reads = true},
    [RF_AUDIT_STATS] = {"stats", RF_MAY_READ, .reads = true},
    [RF_AUDIT_BACKUP] = {"backup", .needs = RF_MAY_BACKUP},
    [RF_AUDIT_RESTORE] = {"restore", .needs = RF_MAY_ADMIN},
};

struct note {
    uint32_t op_at, fields_at; /* offsets in `text`; the fields end where the next note begins */
    uint16_t status;           /* the operation's status in a batch; 0 if it has none yet */
    /* The operation is audited. If false, it gets an audit line only if the request ends with 401 or 403. */
    bool is_wanted;
};

struct rf_audit_notes {
    /* The audit log fields about the client, followed by those of each operation. */
    struct rf_buf text;
    struct rf_buf list; /* struct note */
    uint64_t      n_items;
    bool          has_items, is_batch, is_local;
};

static struct rf_audit_log *log_of(const struct rf_exchange *exchange)
{
    return &exchange->host->audit;
}

static struct note *list_of(const struct rf_audit_notes *notes, uint32_t *ret_n)
{
    *ret_n = (uint32_t)(notes->list.size / sizeof(struct note));
    return (struct note *)(void *)notes->list.data;
}

/* ---- Fields ---- */

static void put_word(struct rf_buf *text, const char *name, const char *word)
{
    rf_buf_append_str(text, " ");
    rf_buf_append_str(text, name);
    rf_buf_append_str(text, "=");
    rf_buf_append_str(text, word);
}

/* Appends a quoted field. If quoting cannot represent the text exactly, a base64 field follows, as in API responses. */
static void put_text(struct rf_buf *text, const char *name, struct rf_slice value)
{
    put_word(text, name, "");
    if (!rf_text_quote(text, value)) {
        rf_buf_printf(text, " %s_b64=\"", name);
        rf_base64_encode(text, value);
        rf_buf_append_str(text, "\"");
    }
}

/* Appends a field with secrets masked, because a user may have put an access token where a name belongs. */
static void put_public(struct rf_buf *text, const char *name, struct rf_slice value)
{
    uint8_t copy[PATH_SHOWN];
    size_t  size = value.size < sizeof(copy) ? value.size : sizeof(copy);
    memcpy(copy, value.data, size);
    rf_text_hide_secrets(copy, size);
    put_text(text, name, rf_slice(copy, size));
}

static void put_address(struct rf_buf *text, const struct rf_http_conn *http)
{
    const char *address = rf_conn_remote(http->conn), *port = strrchr(address, ':');
    size_t      size = port == NULL ? 0 : (size_t)(port - address), brackets = address[0] == '[';
    put_word(text, "from", "");
    rf_buf_append(text, address + brackets, size - 2 * brackets);
}

static void put_client(struct rf_buf *text, const struct rf_exchange *exchange)
{
    const struct rf_http_conn *http = exchange->conn;
    char                       cluster[64], name[64];
    if (exchange->principal[0] != 0) {
        put_text(text, "who", rf_slice_str(exchange->principal));
    }
    if (exchange->role != NULL) {
        put_word(text, "role", exchange->role->name);
    }
    if (http->is_member) {
        put_word(text, "via",
                 rf_tls_identity(rf_conn_ssl(http->conn), "node", cluster, name) ? name : "?");
    } else if (http->is_local) {
        put_word(text, "from", "socket");
    } else {
        if (http->role[0] != 0) {
            put_word(text, "serial", "");
            rf_tls_put_serial(rf_conn_ssl(http->conn), text);
        }
        put_address(text, http);
    }
}

/* ---- Notes ---- */

/* Adds a note, the record of one operation that may become an audit line. Returns its number, starting at 1, or 0 if out of memory. */
static uint32_t add_note(struct rf_exchange *exchange, const char *op, bool is_wanted)
{
    struct rf_audit_notes *notes = exchange->audit;
    if (notes == NULL) {
        notes = exchange->audit = RF_NEW(struct rf_audit_notes);
        if (notes == NULL) {
            return 0;
        }
        notes->is_batch = exchange->batch.is;
        notes->is_local = exchange->conn->is_local;
        (void)rf_buf_reserve(&notes->text, TEXT_ROOM);
        put_client(&notes->text, exchange);
    }
    struct note note = {.op_at = (uint32_t)notes->text.size, .is_wanted = is_wanted};
    put_word(&notes->text, "op", op);
    note.fields_at = (uint32_t)notes->text.size;
    rf_buf_append(&notes->list, &note, sizeof(note));
    return notes->list.failed || notes->text.failed ? 0
                                                    : (uint32_t)(notes->list.size / sizeof(note));
}

/* Returns true if the request must be rejected because the audit log cannot be written. The unix socket is exempt, so that an
 * operator can fix the problem. */
static bool is_behind(const struct rf_exchange *exchange, char ret_detail[200])
{
    const struct rf_audit_log *log = log_of(exchange);
    if (!atomic_load_explicit(&log->is_behind, memory_order_relaxed) || exchange->conn->is_local) {
        return false;
    }
    snprintf(ret_detail, 200, "%s cannot write its audit log (%.80s); ask another node",
             exchange->host->base.server->config.node.name,
             log->error != 0 ? uv_strerror(-log->error) : "the disk is too slow");
    return true;
}

static bool is_audited(const struct rf_exchange *exchange, enum rf_audit_op op, const char *name)
{
    const struct rf_audit_config *config = &log_of(exchange)->config;
    const struct rf_server_table *table =
        rf_catalog_find(&exchange->host->base.server->catalog, name);
    const struct rf_addresses *origins = table == NULL ? NULL : &table->config.restored_from;
    return (ops[op].reads && rf_audit_covers(&config->read, name, origins)) ||
           (ops[op].writes && rf_audit_covers(&config->write, name, origins)) ||
           (!ops[op].reads && !ops[op].writes);
}

/* Notes an operation on a table if it is audited or was denied. @param access the result of the permission check */
static enum rf_rc note_table(struct rf_exchange *exchange, enum rf_audit_op op, const char *table,
                             struct rf_slice key, enum rf_rc access, uint32_t *ret_note,
                             char ret_detail[200])
{
    bool is_wanted = access == RF_OK && is_audited(exchange, op, table);
    if (is_wanted && is_behind(exchange, ret_detail)) {
        return RF_AUDIT_BEHIND;
    }
    /* An update may still be denied later, for lack of the read or delete permission. */
    if (!is_wanted && access == RF_OK && op != RF_AUDIT_UPDATE) {
        return RF_OK;
    }
    uint32_t note = add_note(exchange, ops[op].name, is_wanted);
    if (note == 0) {
        return RF_NO_MEMORY;
    }
    rf_audit_name(exchange, "table", table);
    rf_audit_field(exchange, "key", key);
    *ret_note = note;
    return exchange->audit->text.failed ? RF_NO_MEMORY : access;
}

enum rf_rc rf_audit_access(struct rf_exchange *exchange, enum rf_audit_op op, const char *table,
                           struct rf_slice key, uint32_t *ret_note, char ret_detail[256])
{
    uint32_t   unused = 0;
    enum rf_rc rc = rf_access_item(exchange->role, ops[op].needs, table, key, ret_detail);
    return log_of(exchange)->is_on ? note_table(exchange, op, table, key, rc,
                                                ret_note == NULL ? &unused : ret_note, ret_detail)
                                   : rc;
}

enum rf_rc rf_audit_table(struct rf_exchange *exchange, enum rf_audit_op op, const char *table,
                          char ret_detail[200])
{
    uint32_t unused = 0;
    return log_of(exchange)->is_on
               ? note_table(exchange, op, table, rf_slice(NULL, 0), RF_OK, &unused, ret_detail)
               : RF_OK;
}

void rf_audit_field(struct rf_exchange *exchange, const char *name, struct rf_slice text)
{
    if (exchange->audit != NULL && text.size != 0) {
        put_text(&exchange->audit->text, name, text);
    }
}

void rf_audit_name(struct rf_exchange *exchange, const char *field, const char *name)
{
    if (exchange->audit != NULL && rf_is_name(name) && strstr(name, RF_TOKEN_PREFIX) == NULL) {
        put_word(&exchange->audit->text, field, name);
    } else if (exchange->audit != NULL) {
        put_public(&exchange->audit->text, field, rf_slice_str(name));
    }
}

static bool note_call(struct rf_exchange *exchange, const char *op, bool is_wanted)
{
    if (add_note(exchange, op, is_wanted) == 0) {
        return false;
    }
    put_word(&exchange->audit->text, "method", rf_http_method_name(exchange->method));
    put_public(&exchange->audit->text, "path", exchange->request->path);
    return !exchange->audit->text.failed;
}

void rf_audit_refusal(struct rf_exchange *exchange)
{
    if (log_of(exchange)->is_on && exchange->principal[0] == 0) {
        (void)add_note(exchange, "login", false);
    } else if (log_of(exchange)->is_on) {
        (void)note_call(exchange, exchange->route->right == RF_RIGHT_ITEMS ? "items" : "admin",
                        false);
    }
}

/* ---- Lines ---- */

/* Writes the line of one note. @param op replaces the note's operation, unless it is NULL
 * @param status 0 if it is not known yet */
static void add_line(const struct rf_exchange *exchange, uint32_t index, const char *op,
                     uint16_t status)
{
    const struct rf_audit_notes *notes = exchange->audit;
    uint32_t                     n = 0;
    const struct note           *list = list_of(notes, &n);
    const uint8_t               *text = notes->text.data;
    struct rf_buf               *line = &exchange->host->clients->audit_line;
    size_t                       end = index + 1 < n ? list[index + 1].op_at : notes->text.size;
    size_t                       begin = op == NULL ? list[index].op_at : list[index].fields_at;
    char                         id[40], digits[RF_DECIMAL_SIZE];
    rf_buf_clear(line);
    rf_buf_append(line, text, list[0].op_at);
    if (op != NULL) {
        put_word(line, "op", op);
    }
    /* For a forwarded batch, the node that executes it logs the individual operations. */
    rf_buf_append(line, text + begin, exchange->relayed && notes->is_batch ? 0 : end - begin);
    if (notes->has_items && status / 100 == 2) {
        put_word(line, "items", rf_decimal(digits, notes->n_items));
    }
    if (exchange->coordinator != NULL) {
        put_word(line, "to", exchange->coordinator);
    }
    if (status != 0) {
        put_word(line, "status", rf_decimal(digits, status));
    }
    rf_exchange_id(exchange, id);
    put_word(line, "request", id);
    if (notes->is_local && atomic_load(&log_of(exchange)->is_behind)) {
        rf_log_always("audit", "%.*s", (int)line->size - 1, (const char *)line->data + 1);
    } else {
        rf_audit_log_add(log_of(exchange), rf_buf_slice(line));
    }
}

enum rf_rc rf_audit_admin(struct rf_exchange *exchange, char ret_detail[200])
{
    if (!log_of(exchange)->is_on) {
        return RF_OK;
    }
    if (is_behind(exchange, ret_detail)) {
        return RF_AUDIT_BEHIND;
    }
    if (!note_call(exchange, "admin", true)) {
        return RF_NO_MEMORY;
    }
    add_line(exchange, 0, "admin_call", 0);
    return RF_OK;
}

void rf_audit_set_count(struct rf_exchange *exchange, uint64_t n_items)
{
    if (exchange->audit != NULL) {
        exchange->audit->has_items = true;
        exchange->audit->n_items = n_items;
    }
}

void rf_audit_set_status(struct rf_exchange *exchange, uint32_t note, uint16_t status)
{
    uint32_t n = 0;
    if (note != 0) {
        list_of(exchange->audit, &n)[note - 1].status = status;
    }
}

void rf_audit_end(struct rf_exchange *exchange, uint16_t status)
{
    struct rf_audit_notes *notes = exchange->audit;
    uint32_t               n = 0;
    if (notes == NULL) {
        return;
    }
    const struct note *list = list_of(notes, &n);
    bool               is_relay = exchange->relayed && exchange->route->right == RF_RIGHT_ITEMS;
    for (uint32_t i = 0; i < n && log_of(exchange)->is_on; i++) {
        /* A successful batch has a result for each operation, unless the client disconnected before that operation began. */
        uint16_t own = !notes->is_batch || is_relay || status >= 400 ? status : RF_AUDIT_UNANSWERED;
        own = list[i].status != 0 && !is_relay ? list[i].status : own;
        if (list[i].is_wanted ||
            ((own == 401 || own == 403) && rf_audit_log_admit_refusal(log_of(exchange)))) {
            add_line(exchange, i, is_relay && notes->is_batch ? "batch" : NULL, own);
            n = is_relay ? 0 : n;
        }
    }
    rf_buf_fini(&notes->text);
    rf_buf_fini(&notes->list);
    rf_mem_free(notes);
    exchange->audit = NULL;
}

#include "core/message_check.h"

#include "format/completion.h"
#include "format/index.h"
#include "format/set.h"
#include "store_api/store_op.h"

static bool is_key(struct rf_slice key)
{
    return key.size >= 1 && key.size <= RF_KEY_MAX;
}

static bool is_item(const struct rf_row *row)
{
    return is_key(row->key) && rf_version_check(row->version);
}

bool rf_item_check(const struct rf_row *row)
{
    struct rf_set set;
    return is_item(row) && ((row->flags & RF_ROW_SET) == 0 || rf_ok(rf_set_open(row, &set)));
}

static bool is_node(uint64_t node)
{
    return node != 0 && (node & 0xff) == 0;
}

/* The value of a PREPARE has the names of records, and that of an ACCEPT a proposal. Release 0.4.0 may send one name
 * more than there are requests. */
static bool check_completing(const struct rf_message *message)
{
    struct rf_slice        value = message->row.value;
    struct rf_row_proposal proposal;
    if (message->mode == RF_WRITE_PREPARE) {
        return value.size % RF_IDEM_HASH == 0 &&
               value.size / RF_IDEM_HASH <= RF_COMPLETION_KEYS_MAX + 1;
    }
    return message->mode == RF_WRITE_ACCEPT && is_item(&message->row) &&
           value.size <= (size_t)2 * RF_IDEM_VALUE_MAX &&
           rf_row_proposal_decode(value, &proposal) && rf_completions_check(proposal.decided) &&
           rf_completions_check(proposal.pending);
}

static bool check_write(const struct rf_message *message)
{
    const struct rf_row *row = &message->row;
    bool                 keyed = rf_idem_is_set(&message->idem);
    if (message->as_former_owner) { /* only an UPDATE has this flag */
        return false;
    }
    if (message->idem.whole) {
        return is_key(row->key) && row->version.hlc >> 63 == 0 && row->flags == 0 &&
               check_completing(message);
    }
    if (message->mode == RF_WRITE_RECALL) {
        return keyed && is_key(row->key) && row->value.size == 0;
    }
    if (message->mode == RF_WRITE_PREPARE) { /* hlc 0: not to be compared with newer versions */
        return keyed && is_key(row->key) && row->value.size == 0 && row->version.hlc >> 63 == 0;
    }
    if (message->mode == RF_WRITE_ACCEPT) {
        return keyed && is_item(row) && row->value.size == 0;
    }
    bool known = message->mode <= RF_APPLY_REPAIR || message->mode == RF_APPLY_COMPARE ||
                 message->mode == RF_WRITE_HINTED;
    return known && (message->mode == RF_APPLY_COMPARE ? is_item(row) : rf_item_check(row));
}

#define CONTEXT_ENTRY 16u /* bytes: store, seen */

/* What a client writes is a value, and becomes part of a set only at the owner. */
static bool check_update(const struct rf_message *message)
{
    return is_item(&message->row) && (message->row.flags & RF_ROW_SET) == 0 &&
           !message->idem.whole && message->context.size % CONTEXT_ENTRY == 0;
}

/* A found row has its key and version. Other answers have at most the version of a newer row. */
static bool check_answer(const struct rf_message *message)
{
    bool found = message->kind == RF_MSG_READ_ACK && message->status == RF_STORE_FOUND;
    if (found && message->digest) {
        return is_item(&message->row) && message->row.value.size == 0;
    }
    bool forgotten = message->status == RF_STORE_SEEN && message->row.key.size == 0;
    bool performed = message->kind == RF_MSG_UPDATE_ACK && !forgotten &&
                     (message->status == RF_STORE_UPDATED || message->status == RF_STORE_SEEN);
    if (found || performed) {
        return rf_item_check(&message->row);
    }
    return message->row.version.hlc >> 63 == 0;
}

#define PARTITIONS_MAX 256u

static bool check_list(const struct rf_message *message)
{
    uint32_t n = message->n_partitions;
    return n != 0 && n <= PARTITIONS_MAX && (n & (n - 1)) == 0 && message->partition < n &&
           message->token <= message->token_last &&
           (!message->order.ranged || message->token == message->token_last) &&
           message->row.key.size <= RF_KEY_MAX && message->context.size <= RF_KEY_MAX &&
           message->row.value.size == 0;
}

bool rf_message_check(const struct rf_message *message)
{
    switch (message->kind) {
    case RF_MSG_WRITE:
        return check_write(message);
    case RF_MSG_UPDATE:
        return check_update(message);
    case RF_MSG_READ:
        return is_key(message->row.key);
    case RF_MSG_LIST:
        return check_list(message);
    case RF_MSG_QUERY:
        return rf_index_scan_decode(message->context, &(struct rf_index_scan){0});
    case RF_MSG_LIST_ACK: /* its rows are checked where they are merged */
        return message->context.size <= RF_KEY_MAX &&
               message->digest_bytes <= message->row.value.size;
    case RF_MSG_HINT:
        return rf_item_check(&message->row) && is_node(message->hint_target);
    case RF_MSG_WRITE_ACK:
    case RF_MSG_UPDATE_ACK:
    case RF_MSG_READ_ACK:
    case RF_MSG_HINT_ACK:
        return check_answer(message);
    case RF_MSG_PROBE:
    case RF_MSG_PROBE_ACK:
        return is_node(message->probed);
    case RF_MSG_CHANGED:
    case RF_MSG_UNKNOWN_KIND:
    case RF_MSG_GOSSIP_SYN:
    case RF_MSG_GOSSIP_ACK:
    case RF_MSG_GOSSIP_DELTA:
    case RF_MSG_FORM_ASK:
    case RF_MSG_FORM_SAY:
    case RF_MSG_COMPARE:
    case RF_MSG_COMPARE_ACK:
    case RF_MSG_ROWS:
    case RF_MSG_ROWS_ACK:
    case RF_MSG_MAP:
    case RF_MSG_MAP_ACK:
    case RF_MSG_RATE:
    case RF_MSG_RATE_ACK:
    case RF_MSG_RELEASE:
    case RF_MSG_RELEASE_ACK:
    case RF_MSG_CHECKPOINT:
    case RF_MSG_CHECKPOINT_ACK:
        return true;
    case RF_MSG_HELLO: /* for the host */
    case RF_MSG_REPORT:
    case RF_MSG_COLLECT:
    case RF_MSG_COLLECT_ACK:
    case RF_MSG_RELOAD:
    default:
        return false;
    }
}

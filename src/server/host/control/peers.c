#include "server/host/control/peers.h"

#include "base/hash.h"
#include "base/mem.h"
#include "server/host/links/links.h"

/* Returns an interned copy of the address, which lives as long as the links that refer to it. Returns NULL if out of memory. */
static const char *keep_address(struct rf_control_host *host, const char *address)
{
    char **known = (char **)(void *)host->addresses.data;
    for (size_t i = 0; i < host->addresses.size / sizeof(*known); i++) {
        if (strcmp(known[i], address) == 0) {
            return known[i];
        }
    }
    char *copy = rf_buf_reserve(&host->addresses, sizeof(copy)) == NULL
                     ? NULL
                     : rf_mem_strndup(address, strlen(address));
    if (copy != NULL) {
        rf_buf_append(&host->addresses, (const void *)&copy, sizeof(copy));
    }
    return copy;
}

/* Chooses the dial priority. Changes of the cluster map and of plugins are urgent because an operator waits, and rate shares because clients wait. */
static enum rf_dial_lane lane_of(const struct rf_message *message)
{
    enum rf_message_kind kind = message->kind;
    if (message->is_urgent || kind == RF_MSG_MAP || kind == RF_MSG_RELOAD || kind == RF_MSG_RATE) {
        return RF_DIAL_URGENT;
    }
    return kind == RF_MSG_PROBE ? RF_DIAL_DOUBTFUL : RF_DIAL_ROUTINE;
}

static void mail_frame(struct rf_control_host *host, uint32_t to, enum rf_mail_kind kind,
                       const struct rf_effect *effect)
{
    rf_assert(to < host->base.server->n_shards);
    struct rf_blob *blob = rf_message_frame(&effect->as.message);
    struct rf_mail  mail = {
        .kind = kind,
        .as.frame = {.node = effect->node,
                     .link = effect->as.message.link,
                     .blob = blob,
                     .text = effect->text,
                     .lane = lane_of(&effect->as.message)},
    };
    if (blob == NULL || !rf_thread_mail(&host->base, to, &mail)) {
        rf_blob_drop(blob);
    }
}

void rf_control_host_send(struct rf_control_host *host, uint64_t node,
                          const struct rf_message *message)
{
    struct rf_effect effect = {.kind = RF_FX_SEND, .node = node, .as.message = *message};
    mail_frame(host, rf_link_thread(host->base.server, node), RF_MAIL_SEND, &effect);
}

void rf_control_host_answer(struct rf_control_host *host, const struct rf_message *message)
{
    struct rf_effect effect = {.kind = RF_FX_ANSWER, .as.message = *message};
    mail_frame(host, rf_link_handle_thread(message->link), RF_MAIL_ANSWER, &effect);
}

void rf_control_host_send_to_address(struct rf_control_host *host, struct rf_effect *effect)
{
    uint64_t hash = rf_hash64(rf_slice_str(effect->text), 0);
    effect->text = keep_address(host, effect->text);
    if (effect->text != NULL) {
        mail_frame(host, (uint32_t)(hash % host->base.server->n_shards), RF_MAIL_SEND_ADDR, effect);
    }
}

const struct rf_member *rf_control_host_member(const struct rf_control_host *host, uint64_t node)
{
    static const struct rf_member nobody = {.name = "?", .peer_addr = "?"};
    uint32_t                      i = 0;
    return rf_control_find(host->control, node, &i) ? rf_control_member(host->control, i) : &nobody;
}

/* Returns a node's name, preferably from the cluster map. Gossip forgets a node as soon as its successor takes its name, but the map
 * keeps it while it is being replaced. */
const char *rf_control_host_name(const struct rf_control_host *host, uint64_t node)
{
    const struct rf_map_member *in_map = rf_map_find(rf_control_map(host->control), node);
    return in_map != NULL ? in_map->name : rf_control_host_member(host, node)->name;
}

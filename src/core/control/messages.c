/* What the parts of the control machine send. */
#include "core/control/machine.h"

struct rf_buf *rf_control_body(struct rf_control *control)
{
    rf_assert(control->n_bodies <= RF_BODIES_MAX);
    if (control->n_bodies == RF_BODIES_MAX) {
        return NULL;
    }
    struct rf_buf *body = &control->bodies[control->n_bodies++];
    rf_buf_clear(body);
    return body;
}

static void fill_message(struct rf_control *control, struct rf_message *message,
                         enum rf_message_kind kind, const struct rf_buf *body)
{
    rf_assert(rf_message_is_control(kind) || kind == RF_MSG_WRITE);
    message->kind = kind;
    message->request_id = RF_CONTROL_SHARD;
    message->wall_ms = control->now.wall_ms;
    message->hlc = rf_hlc_make(control->now.wall_ms, 0);
    if (body != NULL && !body->failed) {
        message->body = rf_buf_slice(body);
    }
}

struct rf_message *rf_control_send(struct rf_control *control, uint64_t node,
                                   enum rf_message_kind kind, const struct rf_buf *body)
{
    struct rf_effect *effect = rf_effect_add(control->out, RF_FX_SEND);
    effect->node = node;
    fill_message(control, &effect->as.message, kind, body);
    return &effect->as.message;
}

struct rf_message *rf_control_send_to(struct rf_control *control, uint64_t node,
                                      const char *address, enum rf_message_kind kind,
                                      const struct rf_buf *body)
{
    struct rf_effect *effect = rf_effect_add(control->out, RF_FX_SEND_ADDR);
    effect->node = node;
    effect->text = address;
    fill_message(control, &effect->as.message, kind, body);
    return &effect->as.message;
}

struct rf_message *rf_control_answer(struct rf_control *control, const struct rf_message *request,
                                     enum rf_message_kind kind, const struct rf_buf *body)
{
    struct rf_effect *effect = rf_effect_add(control->out, RF_FX_ANSWER);
    fill_message(control, &effect->as.message, kind, body);
    effect->as.message.link = request->link;
    return &effect->as.message;
}

#include "plugins/call/helper_wire.h"

#include <errno.h>
#include <poll.h>
#include <unistd.h>

#include "base/assert.h"
#include "plugins/call/arena.h"
#include "plugins/call/index_batch.h"
#include "plugins/call/messages.h"

#define ALIGNMENT 16u

_Static_assert(sizeof(struct rf_conflict_in) == 104 && sizeof(struct rf_conflict_out) == 296 &&
                   sizeof(struct rf_compaction_in) == 64 && sizeof(struct rf_placement_in) == 80 &&
                   sizeof(struct rf_index_batch) == 72,
               "pack each new pointer of the ABI, and change RF_HELPER_PROTOCOL");

/* ---- Packing ------------------------------------------------------------------------------ */

struct packer {
    struct rf_buf  *request;
    struct rf_buf   pointers; /* an array of struct rf_helper_pointer */
    struct rf_slice answer;
};

/* Appends aligned data to the request, and returns its offset there. */
static uint64_t put(struct packer *packer, const void *data, size_t size)
{
    static const uint8_t padding[ALIGNMENT];
    rf_buf_append(packer->request, padding, -packer->request->size % ALIGNMENT);
    uint64_t at = packer->request->size;
    rf_buf_append(packer->request, data, size);
    return at;
}

/* Records that the pointer at request offset `at` must be relocated to `base` + `offset`. */
static void point(struct packer *packer, uint64_t at, enum rf_helper_base base, uintptr_t offset)
{
    struct rf_helper_pointer pointer = {at, base};
    if (!packer->request->failed) {
        memcpy(packer->request->data + at, &offset, sizeof(offset));
        rf_buf_append(&packer->pointers, &pointer, sizeof(pointer));
    }
}

/* Copies `data` into the request, and redirects the pointer at offset `at` to the copy. Returns the copy's offset, or 0 if `data` is NULL. */
static uint64_t follow(struct packer *packer, uint64_t at, const void *data, size_t size)
{
    if (data == NULL) {
        return 0;
    }
    uint64_t copy_at = put(packer, data, size);
    point(packer, at, RF_BASE_REQUEST, copy_at);
    return copy_at;
}

static void follow_text(struct packer *packer, uint64_t at, const char *text)
{
    (void)follow(packer, at, text, text == NULL ? 0 : strlen(text) + 1);
}

static void point_to_answer(struct packer *packer, uint64_t at, const void *place)
{
    point(packer, at, RF_BASE_ANSWER, (uintptr_t)place - (uintptr_t)packer->answer.data);
}

/* The offset of a member of `in` or `out` within the request. */
#define IN_AT(member) (head->in_at + (uint64_t)((const char *)&in->member - (const char *)in))
#define OUT_AT(member) (head->out_at + (uint64_t)((const char *)&out->member - (const char *)out))

static void put_structs(struct packer *packer, struct rf_helper_request *head, const void *in,
                        size_t in_size, size_t out_size)
{
    head->in_at = put(packer, in, in_size);
    head->out_at = put(packer, packer->answer.data, out_size);
    head->out_size = out_size;
}

static void pack_conflict(struct packer *packer, struct rf_helper_request *head,
                          const struct rf_conflict_in *in, const struct rf_conflict_out *out)
{
    put_structs(packer, head, in, sizeof(*in), sizeof(*out));
    point(packer, IN_AT(options), RF_BASE_OPTIONS, 0);
    point(packer, IN_AT(arena), RF_BASE_ARENA, 0);
    point_to_answer(packer, IN_AT(scratch), in->scratch);
    point_to_answer(packer, OUT_AT(kept), out->kept);
    point_to_answer(packer, OUT_AT(buffer), out->buffer);
    (void)follow(packer, IN_AT(key.data), in->key.data, in->key.size);
    (void)follow(packer, IN_AT(sent.data), in->sent.data, in->sent.size);
    uint64_t at = follow(packer, IN_AT(values), in->values, in->n_values * sizeof(*in->values));
    for (uint32_t i = 0; i < in->n_values; i++, at += sizeof(*in->values)) {
        struct rf_bytes bytes = in->values[i].bytes;
        (void)follow(packer, at + offsetof(struct rf_value, bytes.data), bytes.data, bytes.size);
    }
}

static void pack_compaction(struct packer *packer, struct rf_helper_request *head,
                            const struct rf_compaction_in *in, const struct rf_compaction_out *out)
{
    uint32_t n = in->n_runs;
    put_structs(packer, head, in, sizeof(*in), sizeof(*out));
    point(packer, IN_AT(options), RF_BASE_OPTIONS, 0);
    point(packer, IN_AT(arena), RF_BASE_ARENA, 0);
    point_to_answer(packer, IN_AT(scratch), in->scratch);
    point_to_answer(packer, OUT_AT(inputs), out->inputs);
    (void)follow(packer, IN_AT(runs), in->runs, n * sizeof(*in->runs));
}

static void pack_placement(struct packer *packer, struct rf_helper_request *head,
                           const struct rf_placement_in *in, const struct rf_placement_out *out)
{
    put_structs(packer, head, in, sizeof(*in), sizeof(*out));
    point(packer, IN_AT(options), RF_BASE_OPTIONS, 0);
    point(packer, IN_AT(arena), RF_BASE_ARENA, 0);
    point_to_answer(packer, IN_AT(scratch), in->scratch);
    point_to_answer(packer, OUT_AT(replicas), out->replicas);
    (void)follow(packer, IN_AT(tokens), in->tokens, in->n_positions * sizeof(*in->tokens));
    (void)follow(packer, IN_AT(owners), in->owners, in->n_positions * sizeof(*in->owners));
    uint64_t at = follow(packer, IN_AT(nodes), in->nodes, in->n_nodes * sizeof(*in->nodes));
    for (uint32_t i = 0; i < in->n_nodes; i++, at += sizeof(*in->nodes)) {
        follow_text(packer, at + offsetof(struct rf_node, name), in->nodes[i].name);
    }
    at = follow(packer, IN_AT(racks), (const void *)in->racks, in->n_racks * sizeof(*in->racks));
    for (uint32_t i = 0; in->racks != NULL && i < in->n_racks; i++, at += sizeof(*in->racks)) {
        follow_text(packer, at, in->racks[i]);
    }
}

static void pack_index(struct packer *packer, struct rf_helper_request *head,
                       const struct rf_index_batch *in)
{
    const struct rf_term_range *range = &in->first_in;
    put_structs(packer, head, in, sizeof(*in), 0);
    /* The helper has its own struct rf_plugin_use, which contains the options. */
    point(packer, IN_AT(use), RF_BASE_OPTIONS, 0 - offsetof(struct rf_plugin_use, options));
    (void)follow(packer, IN_AT(first_in.low.data), range->low.data, range->low.size);
    (void)follow(packer, IN_AT(first_in.high.data), range->high.data, range->high.size);
    uint64_t at = follow(packer, IN_AT(items), in->items, in->n_items * sizeof(*in->items));
    for (uint32_t i = 0; i < in->n_items; i++, at += sizeof(*in->items)) {
        struct rf_slice key = in->items[i].key, value = in->items[i].value;
        (void)follow(packer, at + offsetof(struct rf_index_item, key.data), key.data, key.size);
        (void)follow(packer, at + offsetof(struct rf_index_item, value.data), value.data,
                     value.size);
    }
}

bool rf_helper_request_pack(struct rf_buf *request, const struct rf_plugin_use *use,
                            enum rf_operation operation, const void *in, struct rf_slice answer)
{
    struct packer            packer = {.request = request, .answer = answer};
    const void              *out = answer.data;
    struct rf_helper_request head = {
        .operation = operation,
        .options_size = rf_helper_trim(rf_slice(use->options, sizeof(use->options))),
        .answer_size = answer.size,
        .wants_messages = rf_messages_are_wanted()};
    rf_buf_clear(request);
    rf_buf_append(request, &head, sizeof(head));
    head.options_at = put(&packer, use->options, head.options_size);
    if (operation == RF_OP_PICK) {
        pack_compaction(&packer, &head, in, out);
    } else if (operation == RF_OP_PLACE) {
        pack_placement(&packer, &head, in, out);
    } else if (operation == RF_OP_TERMS || operation == RF_OP_QUERY) {
        pack_index(&packer, &head, in);
    } else if (operation != RF_OP_CHECK) {
        pack_conflict(&packer, &head, in, out);
    }
    head.n_pointers = packer.pointers.size / sizeof(struct rf_helper_pointer);
    head.pointers_at = put(&packer, packer.pointers.data, packer.pointers.size);
    head.size = request->size;
    bool is_whole = !request->failed && !packer.pointers.failed;
    if (is_whole) {
        memcpy(request->data, &head, sizeof(head));
    }
    rf_buf_fini(&packer.pointers);
    return is_whole;
}

static bool fits(uint64_t at, uint64_t part_size, size_t size)
{
    return at >= sizeof(struct rf_helper_request) && at % sizeof(uint64_t) == 0 && at <= size &&
           part_size <= size - at;
}

bool rf_helper_request_is_valid(const struct rf_helper_request *request, size_t size)
{
    uint64_t operation = request->operation;
    size_t   in_size = operation == RF_OP_PICK    ? sizeof(struct rf_compaction_in)
                       : operation == RF_OP_PLACE ? sizeof(struct rf_placement_in)
                       : operation == RF_OP_TERMS || operation == RF_OP_QUERY
                           ? sizeof(struct rf_index_batch)
                           : sizeof(struct rf_conflict_in);
    if (request->size != size || operation >= RF_OPERATIONS || operation == RF_OP_STORAGE ||
        request->options_size > RF_OPTIONS_SIZE ||
        !fits(request->options_at, request->options_size, size) ||
        (operation != RF_OP_CHECK && !fits(request->in_at, in_size, size)) ||
        request->n_pointers > size ||
        !fits(request->pointers_at, request->n_pointers * sizeof(struct rf_helper_pointer), size)) {
        return false;
    }
    const struct rf_helper_pointer *pointers =
        (const void *)((const uint8_t *)request + request->pointers_at);
    for (uint64_t i = 0; i < request->n_pointers; i++) {
        if (!fits(pointers[i].at, sizeof(uintptr_t), request->pointers_at) ||
            pointers[i].base >= RF_BASES) {
            return false;
        }
    }
    return true;
}

void rf_helper_request_unpack(struct rf_helper_request *request, const void *view,
                              const void *options, const void *answer)
{
    uint8_t                        *bytes = (uint8_t *)request;
    const struct rf_helper_pointer *pointers = (const void *)(bytes + request->pointers_at);
    const void *const               bases[RF_BASES] = {[RF_BASE_REQUEST] = view,
                                                       [RF_BASE_ANSWER] = answer,
                                                       [RF_BASE_OPTIONS] = options,
                                                       [RF_BASE_ARENA] = &rf_plugin_arena};
    for (uint64_t i = 0; i < request->n_pointers; i++) {
        uintptr_t address = 0;
        rf_assert(pointers[i].at + sizeof(address) <= request->size && pointers[i].base < RF_BASES);
        memcpy(&address, bytes + pointers[i].at, sizeof(address));
        address += (uintptr_t)bases[pointers[i].base];
        memcpy(bytes + pointers[i].at, &address, sizeof(address));
    }
}

size_t rf_helper_trim(struct rf_slice bytes)
{
    static const uint8_t zeros[64];
    size_t               size = bytes.size;
    while (size >= sizeof(zeros) &&
           memcmp(bytes.data + size - sizeof(zeros), zeros, sizeof(zeros)) == 0) {
        size -= sizeof(zeros);
    }
    while (size > 0 && bytes.data[size - 1] == 0) {
        size--;
    }
    return size;
}

/* ---- The pipes ---------------------------------------------------------------------------- */

/* Adds the result of a read or write to *done, and waits if the pipe was not ready. Returns false if the transfer cannot continue. */
static bool advance(size_t *done, ssize_t moved, int pipe, short events, rf_helper_wait *wait,
                    void *user)
{
    *done += moved > 0 ? (size_t)moved : 0;
    return moved > 0 ||
           (moved < 0 && (errno == EINTR || (errno == EAGAIN && wait(user, pipe, events))));
}

bool rf_helper_send(int pipe, const void *data, size_t size, rf_helper_wait *wait, void *user)
{
    for (size_t done = 0; done < size;) {
        ssize_t moved = write(pipe, (const char *)data + done, size - done);
        if (!advance(&done, moved, pipe, POLLOUT, wait, user)) {
            return false;
        }
    }
    return true;
}

bool rf_helper_receive(int pipe, void *data, size_t size, rf_helper_wait *wait, void *user)
{
    for (size_t done = 0; done < size;) {
        ssize_t moved = read(pipe, (char *)data + done, size - done);
        if (!advance(&done, moved, pipe, POLLIN, wait, user)) {
            return false;
        }
    }
    return true;
}

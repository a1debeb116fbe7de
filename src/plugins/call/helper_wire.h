/* What a node and the helper process of a policy say to each other over two pipes. The helper sends one reply when it has
 * loaded the plugin, and then one for each request. Thread: any. */
#ifndef RF_PLUGINS_CALL_HELPER_WIRE_H
#define RF_PLUGINS_CALL_HELPER_WIRE_H

#include "base/buf.h"
#include "plugins/call/guard.h"

/* The first argument of ringfort-plugin-host. An upgrade may replace that program while a node runs, so the number changes with
 * the structs below, and with those of the ABI that a request contains. */
#define RF_HELPER_PROTOCOL "policy-1"

/* What the number in a pointer of a request counts from. Only the helper knows these addresses. */
enum rf_helper_base { RF_BASE_REQUEST, RF_BASE_ANSWER, RF_BASE_OPTIONS, RF_BASE_ARENA, RF_BASES };

struct rf_helper_pointer {
    uint64_t at;   /* where the pointer lies in the request */
    uint64_t base; /* enum rf_helper_base */
};

/* The beginning of a request. Each `_at` counts bytes from here. */
struct rf_helper_request {
    uint64_t size; /* of the whole request */
    uint64_t operation;
    uint64_t options_at, options_size; /* without the zeros at their end */
    uint64_t in_at;                    /* 0: the plugin gets the options, as for `check` */
    uint64_t out_at, out_size;         /* what the answer's memory begins with; zeros follow */
    uint64_t answer_size;
    uint64_t pointers_at, n_pointers;
};

/* The beginning of a reply. */
struct rf_helper_reply {
    struct rf_call_end end;
    uint64_t size; /* of the answer's memory, which follows without the zeros at its end */
    char     reason[RF_REASON_SIZE];
};

/* Replaces the content of `request` by a call: a copy of `in` and of all that it points to.
 * @param answer the block of rf_guard_memory that begins with `out`. False: no memory. */
RF_CHECKED bool rf_helper_request_pack(struct rf_buf *request, const struct rf_plugin_use *use,
                                       enum rf_operation operation, const void *in,
                                       struct rf_slice answer);
/* Turns the numbers in the pointers of a request into addresses. @param view where the plugin sees the request */
void rf_helper_request_unpack(struct rf_helper_request *request, const void *view,
                              const void *options, const void *answer);

/* How many bytes remain without the zeros at the end? */
size_t rf_helper_trim(struct rf_slice bytes);

/* Waits until a pipe is ready for these events of poll. False: give up. */
typedef bool rf_helper_wait(void *user, int pipe, short events);
/* Send or receive exactly so many bytes. False: the other process has ended, or `wait` gave up. Blocks.
 * @param wait may be NULL for a pipe that blocks */
RF_CHECKED bool rf_helper_send(int pipe, const void *data, size_t size, rf_helper_wait *wait,
                               void *user);
RF_CHECKED bool rf_helper_receive(int pipe, void *data, size_t size, rf_helper_wait *wait,
                                  void *user);

#endif

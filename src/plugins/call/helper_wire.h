/* What a node and the helper process of a policy say to each other over their socket. The helper sends one reply when it has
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
/* Makes the pointers of a request true for the place where it lies now. */
void rf_helper_request_unpack(struct rf_helper_request *request, const void *options,
                              const void *answer);

/* How many bytes remain without the zeros at the end? */
size_t rf_helper_trim(struct rf_slice bytes);

/* Asked whenever the socket's time-out passes. False: give up. */
typedef bool rf_helper_patience(void *user);
/* Send or receive exactly so many bytes. False: the other process has ended, or patience has. Blocks.
 * @param has_patience may be NULL for a socket without a time-out */
RF_CHECKED bool rf_helper_send(int socket, const void *data, size_t size,
                               rf_helper_patience *has_patience, void *user);
RF_CHECKED bool rf_helper_receive(int socket, void *data, size_t size,
                                  rf_helper_patience *has_patience, void *user);

#endif

/* Requests that another thread answers, and what the routes about long jobs share. Thread, unless stated otherwise: that of the
 * exchange's host. */
#ifndef RF_SERVER_API_ASK_H
#define RF_SERVER_API_ASK_H

#include "server/http/exchange.h"

/* The first member of a task that writes an answer. The exchange belongs to the thread that sent it. */
struct rf_api_ask {
    struct rf_store_wait wait; /* its rc is the outcome: RF_OK, or a problem */
    struct rf_exchange  *exchange;
    uint16_t             status;        /* with RF_OK; 0: 200 */
    const char          *type;          /* of the body with RF_OK; static. NULL: JSON */
    const char          *detail;        /* of the problem; static, or NULL */
    struct rf_buf        body;          /* JSON; of a problem: further members */
    char                 location[128]; /* "": none */
};

/* Makes an ask of `size` bytes, filled with zeros. NULL: there is no memory, and the exchange is answered. */
void *rf_api_ask_new(struct rf_exchange *exchange, size_t size);
/* Lets thread `to` call `run`, as a task; then answers the exchange and frees the ask. NULL is allowed. */
void rf_api_ask_send(struct rf_api_ask *ask, uint32_t to,
                     bool (*run)(struct rf_task *task, struct rf_thread *thread));
/* Lets the control thread answer a request without parameters: `run` gets a struct rf_api_ask. */
void rf_api_ask_control(struct rf_exchange *exchange,
                        bool (*run)(struct rf_task *task, struct rf_thread *thread));

/* Reads ?wait=true, the only parameter of routes about long jobs. False: the exchange is answered. */
bool rf_api_take_wait(struct rf_exchange *exchange, bool *ret_wait);
/* The same, and refuses a body, because the route would ignore it: a request to flush one table must not flush all.
 * @param ret_wait may be NULL */
bool rf_api_take_nothing(struct rf_exchange *exchange, bool *ret_wait);

/* Appends the members "progress", "rate" and "eta_seconds" of a job that works on partitions. @param began_ms by the wall clock.
 * Thread: any. */
void rf_api_put_progress(struct rf_buf *body, uint32_t done, uint32_t total, uint64_t began_ms,
                         bool running);

#endif

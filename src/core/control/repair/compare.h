/* A conversation with one partner about the rows of one table (core/control/repair/README.md). Who asks drives it; who answers keeps
 * only the tickets of its marks, and without them one comparison is repeated. */
#ifndef RF_CORE_CONTROL_REPAIR_COMPARE_H
#define RF_CORE_CONTROL_REPAIR_COMPARE_H

#include "core/control/repair/compare_body.h"
#include "core/control/repair/pairs.h"
#include "core/control/repair/survey.h"

struct rf_compare;

/* The next step of who asks. It begins a survey, asks the partner, or ends the conversation. */
typedef void rf_compare_step(struct rf_control *control, struct rf_compare *compare);
/* An answer of the partner; the body lives for this step. */
typedef void rf_compare_answer(struct rf_control *control, struct rf_compare *compare,
                               const struct rf_compare_body *answer);
/* The conversation has ended. @param why NULL: as it should; else a reason for operators. */
typedef void rf_compare_end(struct rf_control *control, struct rf_compare *compare,
                            const char *why);

/* The side that asks, and drives the session. */
struct rf_initiator {
    void              *context;  /* its owner, for the callbacks */
    struct rf_compare *sibling;  /* the next one in the machine's list of initiators */
    rf_compare_step   *next;     /* after the pause; NULL: none */
    rf_compare_answer *answered; /* NULL: no question is open */
    rf_compare_end    *end;
    rf_compare_step   *equal;      /* after rf_compare_reconcile */
    uint64_t           began_us;   /* of this question or batch */
    uint64_t           timeout_us; /* for one question */
    uint64_t           slowest_us; /* the longest time that the partner has taken for an answer */
    /* The spans that differ, each a struct work. The present batch is the last ones. */
    struct rf_buf work;
    uint32_t      batch; /* rows whose ids are compared at a time */
    bool          more;  /* the batch had more rows than fit into a message */
    uint64_t      moved; /* bytes of its rows, in the larger of both messages */
    bool          lost;  /* the peer has answered that it has lost rows itself */
    /* The peer's last answer said that it may lack rows since a loss was accepted. */
    bool unmerged;
    /* With key groups: */
    bool     is_slice; /* the batch is a slice of one group */
    bool     slice_differs;
    bool     has_crowded; /* with `more`: the rows ended at the token `crowded` */
    uint64_t crowded;
};

/* The side that answers. It serves one question at a time. */
struct rf_responder {
    uint64_t link;
    uint8_t  kind;         /* of the question */
    bool     lost_too;     /* the peer wants rows also where some are lost */
    bool     salvages;     /* but only where a volatile engine has lost them */
    bool     has_sum;      /* the question has a sum in place of its ids */
    uint32_t summed_bytes; /* `bytes` of the question's body */
    /* The table and the upper version for which the survey holds tickets to raise the repair watermarks. */
    uint64_t ticket_table, ticket_to;
    /* The answer in `body` waits for bandwidth until then; 0: it does not wait. */
    uint64_t send_us;
};

/* One side of a session. It uses either `initiator` or `responder`, for its whole life. */
struct rf_compare {
    struct rf_survey survey; /* its context is this session */
    bool             used;
    uint64_t         partner;
    uint64_t         table;
    struct rf_window window;
    uint64_t         due_us; /* the pause ends, or the question times out; UINT64_MAX: neither */
    uint64_t         request_id; /* of the open question */
    struct rf_buf    places;     /* u32 each: places of the ranges in question (struct rf_shared) */
    struct rf_buf    spans;      /* their tokens, or those of the batch */
    struct rf_buf    after_key, last_key; /* that narrow them (struct rf_key_range) */
    struct rf_buf    sums;                /* of the spans: own ones, or the initiator's */
    /* The initiator's: ids of rows that the peer wants. The responder's: sums, or a bit for each row that it wants. */
    struct rf_buf wanted;
    struct rf_buf body; /* of the last message */
    /* Rows of the answer that waits, in survey.found; or those that the peer has sent, in `frame`. */
    struct rf_slice rows;
    struct rf_blob *frame; /* the peer's message; one reference, or NULL */
    /* When watermarks with the peer first rose in another session, since the last question; 0: they have not. */
    uint64_t            overtaken_us;
    struct rf_initiator initiator;
    struct rf_responder responder;
};

/* ---- Who asks */

/* After a conversation that failed: is the partner down, or has it lost the rows itself? Only then can an operator accept
 * that it gives nothing. Other partners are asked again. */
bool rf_compare_gives_nothing(struct rf_control *control, const struct rf_compare *compare,
                              uint64_t partner);

/* Registers a session in which this node asks, for the life of the machine. Answers and completions find it from then on. */
void rf_compare_init_initiator(struct rf_control *control, struct rf_compare *compare,
                               void *context);
/* Begins a conversation; the steps follow. @param timeout_us for each question. */
void rf_compare_begin(struct rf_control *control, struct rf_compare *compare, uint64_t table,
                      uint64_t partner, uint64_t timeout_us, rf_compare_end *end);
/* Ends it. @param why see rf_compare_end. */
void rf_compare_stop(struct rf_control *control, struct rf_compare *compare, const char *why);
/* Why a conversation ends with this status of the partner. */
const char *rf_compare_describe(uint8_t status);
/* Sends a question; table and window are those of the conversation. Other statuses than DONE and LOWER end it. */
void rf_compare_ask(struct rf_control *control, struct rf_compare *compare,
                    struct rf_compare_body *body, rf_compare_answer *answered);
/* Adds a span that differs. Spans are compared together when each lies below the one that was added before it. @param rows the larger number of rows that a side has there, as far as it is known. */
void rf_compare_add_work(struct rf_compare *compare, struct rf_span span, uint64_t rows);
/* Makes the rows of all added spans equal on both sides, as far as their versions are in the window; then calls
 * `equal`. */
void rf_compare_reconcile(struct rf_control *control, struct rf_compare *compare,
                          rf_compare_step *equal);

/* Clients come first: the conversation rests as long as its last batch took, and until the node's bandwidth permits more. */
void rf_compare_rest(struct rf_control *control, struct rf_compare *compare, rf_compare_step *next);

/* ---- Both sides */

/* Keeps the rows of a message, or none, in place of former ones. They are not copied: `rows` lies in the message's blob. */
void rf_compare_keep_rows(struct rf_compare *compare, const struct rf_message *message,
                          struct rf_slice rows);
void rf_compare_drop_rows(struct rf_compare *compare);

/* May the partner's rows have been held up so long that a delete of one of them was compared and purged meanwhile? */
bool rf_compare_is_overtaken(const struct rf_control *control, const struct rf_compare *compare);

/* Adds a shared range to `places` and `spans`. */
void rf_compare_choose(struct rf_compare *compare, struct rf_shared shared, uint32_t place);
/* Asks for a ticket, and for this side's marks of all shared ranges. */
void rf_compare_ask_marks(struct rf_control *control, struct rf_compare *compare,
                          rf_survey_end *end);
enum rf_summing {
    RF_SUM_ALL,  /* one sum or a few for all chosen ranges, which is quicker */
    RF_SUM_EACH, /* a sum for each of them */
    RF_SUM_PARTS, /* a sum for each span of a batch. It is not paced: the conversation rests between its batches */
};
/* Adds up the rows of `spans`. Reads of files count against the bandwidth, unless the window is recent. */
void rf_compare_add_up(struct rf_control *control, struct rf_compare *compare, enum rf_summing how,
                       rf_survey_end *end);
static inline struct rf_key_range rf_compare_keys(const struct rf_compare *compare)
{
    return (struct rf_key_range){rf_buf_slice(&compare->after_key),
                                 rf_buf_slice(&compare->last_key)};
}
/* The limits of one message. @param usual bytes of rows */
uint32_t rf_compare_max_bytes(const struct rf_control *control, uint32_t usual);
uint32_t rf_compare_max_ids(const struct rf_control *control);
/* List ids, or the rows of sorted ids, in the conversation's spans, keys and window. */
void rf_compare_list_ids(struct rf_control *control, struct rf_compare *compare, uint32_t max_ids,
                         rf_survey_end *end);
void rf_compare_list_rows(struct rf_control *control, struct rf_compare *compare,
                          struct rf_slice ids, rf_survey_end *end);
/* Raises this side's marks of ranges that are equal. @param places u32 each, ascending */
void rf_compare_raise(struct rf_control *control, struct rf_compare *compare,
                      struct rf_slice places, rf_survey_end *end);
/* Gives a COMPARE_ACK or ROWS_ACK to the session that waits for it. */
void rf_compare_ack(struct rf_control *control, const struct rf_message *message);
/* Continues after a rest, and gives up after a timeout. */
void rf_compare_run(struct rf_control *control, struct rf_compare *compare);
/* For who answers: sends an answer that has waited for the bandwidth, and gives up a question that takes too long. */
void rf_compare_expire(struct rf_control *control, struct rf_compare *compare);
void rf_compare_fini(struct rf_compare *compare);

/* ---- Who answers */

void rf_compare_init_responders(struct rf_control *control);
/* A COMPARE or ROWS. @param misses_rows this node may still need unowned rows of other members, which they may ask */
void rf_compare_question(struct rf_control *control, const struct rf_message *message,
                         bool misses_rows);
/* A message of a node that is no member here, or that came before this node had its first view. That may change soon: a question is
 * refused, so that it is asked again at once. */
void rf_compare_stranger(struct rf_control *control, const struct rf_message *message);
/* The ranges have changed: who waits for an answer asks again. */
void rf_compare_refuse(struct rf_control *control, struct rf_compare *compare);

#endif

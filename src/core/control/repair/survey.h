/* Surveys: questions to all partitions of this node's store, whose answers are put together
 * (core/control/repair/README.md). Comparisons and rebuilds consist of them, on both sides. */
#ifndef RF_CORE_CONTROL_REPAIR_SURVEY_H
#define RF_CORE_CONTROL_REPAIR_SURVEY_H

#include "core/control/repair/compare_body.h"
#include "core/event.h"

struct rf_control;
struct rf_survey;

#define RF_SURVEYS_MAX 32u
#define RF_PARTITIONS_MAX 256u
#define RF_SURVEY_WINDOW                                                                           \
    32u /* operations of a survey under way at a time, so as many effects of a step */

/* Called when a survey has ended. It may begin the next one. */
typedef void rf_survey_end(struct rf_control *control, struct rf_survey *survey);

struct rf_survey {
    void *context; /* its owner, for `end` */
    /* Its index in rf_repair.surveys, by which completions find it. The handle is also part of the peer protocol: it travels in the
     * `attempt` bits of a request id, and the peer tells this node's sessions apart by it (find_responder). It cannot move to other bits. */
    uint8_t  handle;
    uint32_t number; /* of the question: answers to former ones are void */
    bool     asking;
    struct rf_share
                   share; /* only partitions with such tokens are asked, and only their ids count */
    rf_survey_end *end;
    struct rf_store_op op;          /* for each partition; its slices lie in `input` */
    struct rf_slice    rows;        /* that rf_survey_apply has still to store, in `input` */
    struct rf_blob    *input;       /* one reference */
    uint32_t           partition;   /* the next one to ask */
    uint32_t           n_open;      /* operations under way */
    uint64_t           answered_us; /* when the last one ended */

    /* Set by the caller: sums end, incomplete, as soon as they count more rows than this, and are not paced. 0: no limit. */
    uint64_t max_rows;

    /* Other sums with max_bytes are *paced*: the survey rests after each answer, as the node's bandwidth demands. */
    bool
        may_give_up; /* set by the caller: it ends with `more` when it has used up its time for rests */
    uint64_t rests_end_us; /* it rests no more from then on */
    uint64_t wake_us;      /* it rests until then; 0: it does not */
    uint64_t
        next_token; /* after the rest, the partition before `partition` goes on behind this token … */
    struct rf_buf
        next_key; /* … and key; none: the next partition begins. With `more`: where the last partition stopped, if it has more */

    /* The result, valid until the next question. */
    bool failed;  /* a partition could not answer */
    bool differs; /* … because it has not got the map of the operation's layout yet */
    bool
        lost; /* rows of these spans may be missing here: IDS and ROWS are not complete, and all SUMS are RF_SUM_LOST */
    bool more; /* there are more ids or rows than were asked for; of sums: they are incomplete */
    struct rf_buf
        found; /* SCAN: sums, ids or rows; GET_MARKS: u64 for each span, the lowest of all partitions;
                  LIST_LOSSES: u32 partition and struct rf_loss, each */
    uint64_t *
        tickets; /* of the last GET_MARKS, for RAISE_MARKS: one for each partition; NULL before the first */
    struct rf_fence_done fenced; /* FENCE_BALLOTS: the highest values of all partitions */
};

/* Registers the survey with the machine, for its whole life. */
void rf_survey_init(struct rf_control *control, struct rf_survey *survey, void *context);
/* The tag of an operation, or with partition 0 the id of a question to a peer. It names the survey and its present question. */
uint64_t rf_survey_tag(const struct rf_survey *survey, uint32_t partition);
uint8_t  rf_survey_handle(uint64_t tag);
/* The table's rule. The node's own tables have no groups. */
const struct rf_key_groups *rf_survey_groups(const struct rf_control *control, uint64_t table);
/* The token of a row of the table; records of idempotency keys have that of their item. */
uint64_t rf_survey_token(const struct rf_control *control, uint64_t table,
                         const struct rf_row *row);
/* Do the stores usually have all versions of the window in memory? */
bool rf_survey_is_recent(const struct rf_control *control, struct rf_window window);
/* Asks all partitions of survey->share.
 * @param op its spans or ranges are copied, unless they are all of its blob. Partition, tag and the ticket
 * of a RAISE_MARKS are set here. */
void rf_survey_ask(struct rf_control *control, struct rf_survey *survey,
                   const struct rf_store_op *op, rf_survey_end *end);
/* As rf_survey_ask, for a SCAN of spans, whose tokens and keys are set here. It stops when it has found max_bytes, or up to twice as many. */
void rf_survey_scan(struct rf_control *control, struct rf_survey *survey,
                    const struct rf_store_op *op, struct rf_key_range keys, rf_survey_end *end);
/* Ends as a survey that has failed, when there was no memory for its question. */
void rf_survey_fail(struct rf_control *control, struct rf_survey *survey, rf_survey_end *end);
/* Stores encoded rows of a table, which a partner has sent; `failed` when one of them could not be stored, or is none.
 * @param rows inside `blob`, of which the survey takes a reference. */
void rf_survey_apply(struct rf_control *control, struct rf_survey *survey, uint64_t table,
                     struct rf_slice rows, struct rf_blob *blob, rf_survey_end *end);
/* Gives a completion to the survey that has asked for it. */
void rf_survey_stored(struct rf_control *control, const struct rf_store_done *done);
/* Goes on if a rest is over, and returns true then. */
bool rf_survey_run(struct rf_control *control, struct rf_survey *survey);
/* Forgets the question; the end is not called. */
void rf_survey_stop(struct rf_survey *survey);
void rf_survey_fini(struct rf_survey *survey);

#endif

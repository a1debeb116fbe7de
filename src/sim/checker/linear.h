/* Is what clients saw of one key the history of a single register? Each write must seem to take effect at
 * one moment between its call and its return, and each read must return what was written last (Herlihy
 * and Wing, "Linearizability", 1990). */
#ifndef RF_SIM_CHECKER_LINEAR_H
#define RF_SIM_CHECKER_LINEAR_H

#include <stdbool.h>
#include <stdint.h>

#define RF_LINEAR_NEVER UINT64_MAX /* returned: the outcome of a write is unknown */

struct rf_linear_op {
    uint64_t called, returned; /* on one clock; a before b means: a.returned < b.called */
    uint64_t value; /* 0: nothing (a delete, a read of an absent item); else one of a put, which
                                  no other put writes */
    bool     write;
};

enum rf_linear_verdict {
    RF_LINEAR_YES,
    RF_LINEAR_NO,
    RF_LINEAR_TOO_HARD, /* more than 64 operations at one time, or too many possible orders */
};

/* Judges the operations on one key, in any order; sorts them by the time of their call. A write of which the
 * outcome is unknown may take effect at any time after its call, or never. What failed for sure must not be
 * among them. ret_culprit: RF_LINEAR_NO: index of the operation whose return leaves no possible order, in view
 * of what later reads return. */
enum rf_linear_verdict rf_linear_check(struct rf_linear_op *ops, uint32_t n, uint32_t *ret_culprit);

/* Prints the operations around the culprit on stderr. */
void rf_linear_print(const struct rf_linear_op *ops, uint32_t n, uint32_t culprit);

/* Judges a file of histories, one operation a line: KEY put|get|delete VALUE CALLED RETURNED, all but the kind
 * decimal numbers; RETURNED 0: the outcome is unknown. Prints the verdict. Returns the exit code: 0 when every
 * key is linearizable, 1 when one is not, 2 for a file that cannot be judged. */
int rf_linear_judge_file(const char *path);

#endif

/* Histories of real clusters, written by the fault tests (tests/harness/faultlib.py). */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "sim/checker/linear.h"

#define PRINTED 24u /* operations before and after the one that does not fit */

struct line {
    uint64_t            key;
    struct rf_linear_op op;
};

void rf_linear_print(const struct rf_linear_op *ops, uint32_t n, uint32_t culprit)
{
    rf_assert(culprit < n);
    for (uint32_t i = culprit < PRINTED ? 0 : culprit - PRINTED; i < n && i < culprit + PRINTED;
         i++) {
        const struct rf_linear_op *op = &ops[i];
        char                       returned[32] = "unknown";
        if (op->returned != RF_LINEAR_NEVER) {
            snprintf(returned, sizeof(returned), "%" PRIu64, op->returned);
        }
        fprintf(stderr, "%c %s %" PRIu64 " from %" PRIu64 " to %s\n", i == culprit ? '>' : ' ',
                op->write ? "write" : "read ", op->value, op->called, returned);
    }
}

static int by_key(const void *a, const void *b)
{
    const struct line *left = a;
    const struct line *right = b;
    return left->key < right->key ? -1 : left->key > right->key;
}

static bool parse_line(const char *text, struct line *ret_line)
{
    char                 kind[8];
    struct rf_linear_op *op = &ret_line->op;
    int n = sscanf(text, "%" SCNu64 " %7s %" SCNu64 " %" SCNu64 " %" SCNu64, &ret_line->key, kind,
                   &op->value, &op->called, &op->returned);
    op->write = strcmp(kind, "get") != 0;
    op->returned = op->returned == 0 ? RF_LINEAR_NEVER : op->returned;
    bool known = !op->write || strcmp(kind, "put") == 0 || strcmp(kind, "delete") == 0;
    return n == 5 && known && op->called <= op->returned &&
           (op->write || op->returned != RF_LINEAR_NEVER);
}

/* NULL when some line is none. */
static struct line *read_lines(FILE *file, uint32_t *ret_n)
{
    struct line *lines = NULL;
    uint32_t     n = 0;
    uint32_t     cap = 0;
    char         text[128];
    while (fgets(text, sizeof(text), file) != NULL) {
        if (n == cap) {
            cap = cap == 0 ? 1024 : cap * 2;
            lines = rf_mem_realloc(lines, sizeof(*lines) * cap);
            rf_assert(lines != NULL);
        }
        if (!parse_line(text, &lines[n++])) {
            fprintf(stderr, "line %" PRIu32 " is no operation: %s", n, text);
            rf_mem_free(lines);
            return NULL;
        }
    }
    *ret_n = n;
    return lines;
}

/* The lines of one key, which come first among `n`. Returns how many they are. */
static uint32_t judge_key(const struct line *lines, uint32_t n, struct rf_linear_op *ops, int *code)
{
    uint32_t of_key = 0;
    uint32_t culprit = 0;
    for (; of_key < n && lines[of_key].key == lines[0].key; of_key++) {
        ops[of_key] = lines[of_key].op;
    }
    enum rf_linear_verdict verdict = rf_linear_check(ops, of_key, &culprit);
    if (verdict == RF_LINEAR_NO) {
        fprintf(stderr, "key %" PRIu64 " is not linearizable:\n", lines[0].key);
        rf_linear_print(ops, of_key, culprit);
        *code = 1;
    } else if (verdict == RF_LINEAR_TOO_HARD) {
        fprintf(stderr, "key %" PRIu64 " has too many operations at one time\n", lines[0].key);
        *code = *code == 0 ? 2 : *code;
    }
    return of_key;
}

int rf_linear_judge_file(const char *path)
{
    FILE        *file = fopen(path, "r");
    uint32_t     n = 0;
    struct line *lines = file == NULL ? NULL : read_lines(file, &n);
    int          code = lines == NULL ? 2 : 0;
    if (file == NULL) {
        perror(path);
    } else {
        fclose(file);
    }
    if (lines != NULL) {
        struct rf_linear_op *ops = RF_NEW_ARRAY(struct rf_linear_op, n);
        rf_assert(ops != NULL);
        qsort(lines, n, sizeof(*lines), by_key);
        for (uint32_t i = 0; i < n;) {
            i += judge_key(lines + i, n - i, ops, &code);
        }
        rf_mem_free(ops);
    }
    rf_mem_free(lines);
    return code;
}

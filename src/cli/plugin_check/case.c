#include "cli/plugin_check/case.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/assert.h"
#include "base/mem.h"
#include "cli/term/output.h"

#define SHRINK_S 5       /* seconds */
#define ELEMENT_DRAWS 3u /* an element of a list takes up to so many draws */

uint32_t rf_case_draw(struct rf_case *one, uint32_t n)
{
    uint32_t value = 0;
    rf_assert(n != 0);
    if (one->at < one->n) {
        value = one->draws[one->at] % n;
    } else if (one->fresh) {
        value = (uint32_t)rf_rng_below(&one->rng, n);
    }
    if (one->at < RF_CASE_DRAWS) {
        one->draws[one->at++] = value;
    }
    return value;
}

void rf_case_note(struct rf_case *one, const char *format, ...)
{
    size_t  left = sizeof(one->text) - one->text_size;
    va_list args;
    if (!one->verbose || left < 2) {
        return;
    }
    va_start(args, format);
    int n = vsnprintf(one->text + one->text_size, left - 1, format, args);
    va_end(args);
    one->text_size += (uint32_t)(n < 0 ? 0 : (size_t)n < left - 1 ? (size_t)n : left - 2);
    one->text[one->text_size++] = '\n';
    one->text[one->text_size] = 0;
}

bool rf_case_fail(struct rf_case *one, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(one->why, sizeof(one->why), format, args);
    va_end(args);
    return false;
}

void rf_case_escape(const void *data, size_t size, char *ret_text)
{
    const uint8_t *bytes = data;
    ret_text[0] = 0;
    for (size_t i = 0; i < size; i++) {
        bool plain = bytes[i] >= 0x20 && bytes[i] < 0x7f;
        ret_text += snprintf(ret_text, RF_ESCAPED_SIZE(1), plain ? "%c" : "\\x%02x", bytes[i]);
    }
}

bool rf_case_run(struct rf_case *one, rf_case_test *test, void *context)
{
    one->at = 0;
    one->text_size = 0;
    one->text[0] = 0;
    one->why[0] = 0;
    bool holds = test(context, one);
    one->n = one->at; /* draws that it did not need are left out */
    return holds;
}

/* ---- Shrinking ---------------------------------------------------------------------------- */

struct shrinking {
    struct rf_case *best, *trial;
    rf_case_test   *test;
    void           *context;
    time_t          until;
};

static bool is_over(const struct shrinking *shrinking)
{
    return time(NULL) >= shrinking->until;
}

/* Does the trial fail, too, and is it simpler: shorter, or lower in its first difference? Then it is the best one. */
static bool take_trial(struct shrinking *shrinking)
{
    struct rf_case *best = shrinking->best, *trial = shrinking->trial;
    if (rf_case_run(trial, shrinking->test, shrinking->context) || trial->n > best->n) {
        return false;
    }
    uint32_t i = 0;
    while (i < trial->n && trial->draws[i] == best->draws[i]) {
        i++;
    }
    if (trial->n == best->n && (i == trial->n || trial->draws[i] > best->draws[i])) {
        return false;
    }
    *best = *trial;
    return true;
}

static void cut(struct shrinking *shrinking, uint32_t from, uint32_t n)
{
    struct rf_case *trial = shrinking->trial;
    *trial = *shrinking->best;
    memmove(trial->draws + from, trial->draws + from + n,
            sizeof(*trial->draws) * (trial->n - from - n));
    trial->n -= n;
}

static bool leave_out(struct shrinking *shrinking, uint32_t from, uint32_t n)
{
    cut(shrinking, from, n);
    return take_trial(shrinking);
}

/* A draw may be the length of a list. Lowers it by one, and leaves out the next draws, which may be the first element. */
static bool shorten(struct shrinking *shrinking, uint32_t at)
{
    for (uint32_t n = 1; n <= ELEMENT_DRAWS && at + n < shrinking->best->n; n++) {
        cut(shrinking, at + 1, n);
        shrinking->trial->draws[at]--;
        if (take_trial(shrinking)) {
            return true;
        }
    }
    return false;
}

static bool lower(struct shrinking *shrinking, uint32_t at, uint32_t value)
{
    *shrinking->trial = *shrinking->best;
    shrinking->trial->draws[at] = value;
    return take_trial(shrinking);
}

static bool leave_out_parts(struct shrinking *shrinking)
{
    bool better = false;
    for (uint32_t size = shrinking->best->n / 2; size != 0; size = size > 8 ? size / 2 : size - 1) {
        for (uint32_t from = 0; from + size <= shrinking->best->n && !is_over(shrinking);) {
            bool taken = leave_out(shrinking, from, size);
            better = better || taken;
            from += taken ? 0 : size;
        }
    }
    return better;
}

static bool lower_draws(struct shrinking *shrinking)
{
    bool better = false;
    for (uint32_t i = 0; i < shrinking->best->n && !is_over(shrinking); i++) {
        while (i < shrinking->best->n && shrinking->best->draws[i] != 0 && !is_over(shrinking)) {
            uint32_t value = shrinking->best->draws[i];
            if (!shorten(shrinking, i) && !lower(shrinking, i, 0) &&
                !lower(shrinking, i, value / 2) && !lower(shrinking, i, value - 1)) {
                break;
            }
            better = true;
        }
    }
    return better;
}

void rf_case_shrink(struct rf_case *one, rf_case_test *test, void *context)
{
    struct shrinking shrinking = {
        .best = one, .trial = RF_NEW(struct rf_case), .test = test, .context = context};
    shrinking.until = time(NULL) + SHRINK_S;
    one->fresh = false;
    bool better = shrinking.trial != NULL;
    while (better && !is_over(&shrinking)) {
        better = leave_out_parts(&shrinking);
        better = lower_draws(&shrinking) || better;
    }
    rf_mem_free(shrinking.trial);
}

/* ---- Files -------------------------------------------------------------------------------- */

bool rf_case_save(const struct rf_case *one, const char *path, const char *plugin)
{
    FILE *file = fopen(path, "we");
    if (file == NULL) {
        rf_notice("cannot write %s: %s", path, strerror(errno));
        return false;
    }
    fprintf(file, "ringfort case 1 %s %" PRIu32 " %" PRIu32, plugin, one->property, one->n);
    for (uint32_t i = 0; i < one->n; i++) {
        fprintf(file, "%c%" PRIu32, i % 24 == 0 ? '\n' : ' ', one->draws[i]);
    }
    fputc('\n', file);
    bool written = ferror(file) == 0;
    if (fclose(file) != 0 || !written) {
        rf_notice("cannot write %s", path);
        return false;
    }
    return true;
}

bool rf_case_load(struct rf_case *one, const char *path, const char *plugin)
{
    char  name[64] = "";
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        rf_notice("%s is not a test case for %s: %s", path, plugin, strerror(errno));
        return false;
    }
    bool good = fscanf(file, "ringfort case 1 %63s %" SCNu32 " %" SCNu32, name, &one->property,
                       &one->n) == 3 &&
                strcmp(name, plugin) == 0 && one->n <= RF_CASE_DRAWS;
    for (uint32_t i = 0; good && i < one->n; i++) {
        good = fscanf(file, "%" SCNu32, &one->draws[i]) == 1;
    }
    fclose(file);
    if (!good) {
        rf_notice("%s is not a test case for %s", path, plugin);
    }
    return good;
}

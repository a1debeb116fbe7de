#define _GNU_SOURCE /* strptime, timegm */
#include "cli/backup/log/until.h"

#include <ctype.h>
#include <stdio.h>
#include <strings.h>
#include <time.h>

#include "config/spelling.h"

#define EXAMPLES "2027-01-05T14:30:00Z, '2027-01-05 15:30 +01:00', '10m ago' or latest"
#define DIGITS "0123456789"
#define YEAR_10000_S 253402300800u

/* A date and a time of day for strptime, and what follows the zone. Longer forms come first. */
static const struct {
    const char *before_zone, *after_zone;
} formats[] = {
    {"%Y-%m-%dT%H:%M:%S", ""},
    {"%Y-%m-%d %H:%M:%S", ""},
    {"%Y-%m-%dT%H:%M", ""},
    {"%Y-%m-%d %H:%M", ""},
    {"%4Y%2m%2dT%2H%2M%2S", ""},
    {"%a, %d %b %Y %H:%M:%S", ""},
    /* The output of `date` in the English locales. */
    {"%a %b %d %I:%M:%S %p", " %Y"},
    {"%a %d %b %Y %I:%M:%S %p", ""},
    {"%a %b %d %H:%M:%S", " %Y"},
    {"%a %d %b %H:%M:%S", " %Y"},
    {"%a %d %b %Y %H:%M:%S", ""},
};

static const char *skip_spaces(const char *text)
{
    return text + strspn(text, " \t\r\n");
}

static const char *skip_utc(const char *text)
{
    return strncasecmp(text, "UTC", 3) == 0 || strncasecmp(text, "GMT", 3) == 0 ? text + 3 : text;
}

/* Reads decimals of a second. Returns the rest of the text. */
static const char *take_fraction(const char *text, uint64_t *ret_ms)
{
    if ((text[0] != '.' && text[0] != ',') || !isdigit((unsigned char)text[1])) {
        return text;
    }
    text++;
    for (uint64_t unit = 100; isdigit((unsigned char)*text); unit /= 10) {
        *ret_ms += (uint64_t)(*text++ - '0') * unit;
    }
    return text;
}

/* Reads Z, UTC, +01, +0100, +01:00, UTC+01 or, as Go prints it, +0000 UTC. Returns the rest of the text, or NULL. */
static const char *take_zone(const char *text, long *ret_east_s)
{
    struct tm   zone = {0};
    const char *offset = skip_utc(text);
    if (offset != text && *offset != '+' && *offset != '-') {
        return offset;
    }
    const char *rest = strptime(offset, "%z", &zone);
    *ret_east_s = zone.tm_gmtoff;
    if (rest == NULL || zone.tm_gmtoff < -12 * 3600 || zone.tm_gmtoff > 14 * 3600) {
        return NULL;
    }
    return zone.tm_gmtoff == 0 ? skip_utc(skip_spaces(rest)) : rest;
}

/* Parses what follows the time of day. */
static const char *finish(const char *text, const char *after_zone, struct tm date,
                          uint64_t *ret_ms)
{
    long east_s = 0;
    int  weekday = date.tm_wday;
    text = skip_spaces(text);
    if (*text == 0) {
        return "it has no time zone, so it is ambiguous. Add Z for UTC, or an offset such as +01:00";
    }
    const char *rest = take_zone(text, &east_s);
    rest = rest == NULL ? NULL : strptime(rest, after_zone, &date);
    if (rest == NULL || *skip_spaces(rest) != 0) {
        return "write the time of day with 24 hours, and the zone as Z, UTC or an offset such as "
               "+01:00. Other names of zones are ambiguous";
    }
    struct tm normal = date;
    time_t    seconds = timegm(&normal);
    if (date.tm_year < 100 || normal.tm_mday != date.tm_mday || normal.tm_wday != weekday) {
        return "there is no such day, or its year does not have four digits";
    }
    *ret_ms += (uint64_t)(seconds - east_s) * 1000;
    return NULL;
}

static const char *parse_date(const char *given, uint64_t *ret_ms)
{
    char text[96] = "";
    for (size_t i = 0; i + 1 < sizeof(text) && given[i] != 0; i++) {
        text[i] = (char)toupper((unsigned char)given[i]);
    }
    for (size_t i = 0; i < sizeof(formats) / sizeof(formats[0]); i++) {
        struct tm   date = {0};
        const char *rest = strptime(text, formats[i].before_zone, &date);
        if (rest != NULL) {
            bool has_seconds = formats[i].before_zone[strlen(formats[i].before_zone) - 1] == 'S';
            return finish(has_seconds ? take_fraction(rest, ret_ms) : rest, formats[i].after_zone,
                          date, ret_ms);
        }
    }
    struct tm part;
    return strptime(text, "%H:%M", &part) != NULL
               ? "it has no date, so it is ambiguous. Write it like " EXAMPLES
           : strptime(text, "%Y-%m-%d", &part) != NULL
               ? "it has no valid time of day. Write it like " EXAMPLES
               : "write it like " EXAMPLES;
}

const char *rf_until_parse(const char *text, struct rf_until *ret_until)
{
    struct rf_slice all = rf_slice_str(skip_spaces(text));
    int64_t         span_ms = 0;
    while (all.size != 0 && isspace(all.data[all.size - 1])) {
        all.size--;
    }
    *ret_until = (struct rf_until){.kind = RF_UNTIL_TIME};
    if (rf_spelling_is(all, "latest")) {
        ret_until->kind = RF_UNTIL_LATEST;
        return NULL;
    }
    if (all.size > 4 && rf_spelling_is(rf_slice(all.data + all.size - 4, 4), " ago")) {
        bool is_valid =
            rf_spelling_duration(rf_slice(all.data, all.size - 4), &span_ms) == RF_SPELLING_OK;
        *ret_until = (struct rf_until){RF_UNTIL_AGO, (uint64_t)span_ms};
        return is_valid ? NULL : "write a duration like '10m ago', '2 hours ago' or '1h30m ago'";
    }
    if (all.size != 0 && all.data[0] == '@' &&
        rf_slice_number(rf_slice(all.data + 1, all.size - 1), &ret_until->ms) &&
        ret_until->ms < YEAR_10000_S) {
        ret_until->ms *= 1000;
        return NULL;
    }
    ret_until->ms = 0;
    if (all.size != 0 && strspn((const char *)all.data, DIGITS) == all.size) {
        return "a number is ambiguous. Put @ before seconds since 1970, or write it like " EXAMPLES;
    }
    return rf_spelling_duration(all, &span_ms) == RF_SPELLING_OK
               ? "a duration needs the word `ago`, as in '10m ago'"
               : parse_date((const char *)all.data, &ret_until->ms);
}

const char *rf_until_write(uint64_t ms, char ret_text[32])
{
    rf_spelling_write_instant((int64_t)ms, ret_text);
    if (ms % 1000 != 0) {
        snprintf(ret_text + strlen(ret_text) - 1, 6, ".%03uZ", (unsigned)(ms % 1000));
    }
    return ret_text;
}

#include "server/api/items/index_request.h"

#include <stdio.h>

#include "format/row.h"
#include "http/base64.h"
#include "http/scan.h"
#include "server/api/json_text.h"

#define EXAMPLE "{\"where\":{\"/status\":\"open\"},\"limit\":20}"

enum { WHERE, LIMIT, VALUES, REVERSE, CONSISTENCY, GROUP, GROUP_B64, CURSOR, N_MEMBERS };

static const struct {
    const char *name, *form;
} members[] = {
    [WHERE] = {"where", NULL},
    [LIMIT] = {"limit", "a number from 1 to 1000"},
    [VALUES] = {"values", "true or false"},
    [REVERSE] = {"reverse", "true or false"},
    [CONSISTENCY] = {"consistency", "\"strong\" or \"eventual\""},
    [GROUP] = {"group", "a string of 1 to 2048 bytes, such as \"ann/\", and excludes group_b64"},
    [GROUP_B64] = {"group_b64", "1 to 2048 bytes in base64, and excludes group"},
    [CURSOR] = {"cursor", "the string that the previous page has returned"},
};

static bool take_bool(struct rf_slice value, bool *ret_value)
{
    *ret_value = rf_slice_is(value, "true");
    return *ret_value || rf_slice_is(value, "false");
}

static bool take_base64(struct rf_slice value, struct rf_buf *to)
{
    struct rf_buf text = {0};
    bool taken = rf_json_take_text(value, &text) && rf_base64_append(rf_buf_slice(&text), to);
    rf_buf_fini(&text);
    return taken;
}

static bool take_value(struct rf_index_request *request, size_t member, struct rf_slice value)
{
    uint64_t limit = 0;
    switch (member) {
    case WHERE:
        request->where = value;
        return true;
    case LIMIT:
        request->limit =
            rf_slice_number(value, &limit) && limit <= RF_QUERY_LIMIT_MAX ? (uint32_t)limit : 0;
        return request->limit != 0;
    case VALUES:
        return take_bool(value, &request->values);
    case REVERSE:
        return take_bool(value, &request->reverse);
    case CONSISTENCY:
        request->is_eventual = rf_slice_is(value, "\"eventual\"");
        return request->is_eventual || rf_slice_is(value, "\"strong\"");
    case CURSOR:
        return take_base64(value, &request->cursor);
    default:
        return request->group.size == 0 &&
               (member == GROUP ? rf_json_take_text : take_base64)(value, &request->group) &&
               request->group.size != 0 && request->group.size <= RF_KEY_MAX;
    }
}

/* @param given a bit for each member so far */
static enum rf_rc take_member(struct rf_scan *scan, struct rf_index_request *request,
                              uint32_t *given, char ret_why[256])
{
    struct rf_slice name;
    size_t          member = 0;
    bool            has_name = rf_scan_string(scan, &name) && rf_scan_take(scan, ':');
    rf_scan_blanks(scan);
    const uint8_t *begin = scan->at;
    if (!has_name || !rf_scan_value(scan)) {
        return RF_BAD_JSON;
    }
    struct rf_slice value = rf_slice(begin, (size_t)(scan->at - begin));
    while (member < N_MEMBERS && !rf_slice_is(name, members[member].name)) {
        member++;
    }
    if (member == N_MEMBERS) {
        snprintf(ret_why, 256,
                 "a query has the members where, limit, cursor, reverse, values, group and "
                 "consistency, and its conditions belong in `where`, as in " EXAMPLE);
    } else if ((*given & 1u << member) != 0) {
        snprintf(ret_why, 256, "%s is given twice", members[member].name);
    } else if (!rf_slice_is(value, "null") && !take_value(request, member, value)) {
        snprintf(ret_why, 256, "%s must be %s", members[member].name, members[member].form);
    } else {
        *given |= 1u << member;
        return RF_OK;
    }
    return request->group.failed || request->cursor.failed ? RF_NO_MEMORY : RF_BAD_INDEX_QUERY;
}

enum rf_rc rf_index_request_parse(struct rf_slice body, struct rf_index_request *request,
                                  char ret_why[256])
{
    bool           has_bom = rf_slice_starts_with(body, rf_slice_str("\xef\xbb\xbf"));
    struct rf_scan scan = rf_scan_of(has_bom ? rf_slice(body.data + 3, body.size - 3) : body);
    enum rf_rc     rc = RF_OK;
    uint32_t       given = 0;
    *request =
        (struct rf_index_request){.where = rf_slice_str("{}"), .limit = RF_QUERY_LIMIT_DEFAULT};
    if (rf_scan_take(&scan, '{') && !rf_scan_take(&scan, '}')) {
        do {
            rc = take_member(&scan, request, &given, ret_why);
        } while (rc == RF_OK && rf_scan_take(&scan, ','));
        rc = rc != RF_OK || rf_scan_take(&scan, '}') ? rc : RF_BAD_JSON;
    }
    rf_scan_blanks(&scan);
    if (rc == RF_BAD_JSON || (rc == RF_OK && scan.at != scan.end)) {
        snprintf(ret_why, 256, "the body must be one JSON object, such as " EXAMPLE);
        return RF_BAD_JSON;
    }
    return rc;
}

void rf_index_request_fini(struct rf_index_request *request)
{
    rf_buf_fini(&request->group);
    rf_buf_fini(&request->cursor);
}

#include "cli/command/json.h"

#include <string.h>
#include <time.h>

#include "cli/command/cli.h"
#include "cli/term/output.h"

const char *rf_cli_text(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));
    return text == NULL ? "?" : text;
}

const char *rf_cli_text_or_empty(const json_t *object, const char *name)
{
    const char *text = json_string_value(json_object_get(object, name));
    return text == NULL ? "" : text;
}

bool rf_cli_is(const json_t *object, const char *name, const char *word)
{
    return strcmp(rf_cli_text(object, name), word) == 0;
}

bool rf_cli_is_true(const json_t *object, const char *name)
{
    return json_is_true(json_object_get(object, name));
}

long long rf_cli_integer(const json_t *object, const char *name)
{
    return json_integer_value(json_object_get(object, name));
}

double rf_cli_real(const json_t *object, const char *name)
{
    return json_number_value(json_object_get(object, name));
}

void rf_cli_age(char ret_text[32], long long then_ms)
{
    long long s = (long long)time(NULL) - then_ms / 1000;
    if (then_ms == 0) {
        snprintf(ret_text, 32, "never");
    } else if (s < 120) {
        snprintf(ret_text, 32, "%lld s ago", s < 0 ? 0 : s);
    } else if (s < 7200) {
        snprintf(ret_text, 32, "%lld min ago", s / 60);
    } else {
        snprintf(ret_text, 32, "%lld %s ago", s < 172800 ? s / 3600 : s / 86400,
                 s < 172800 ? "h" : "d");
    }
}

int rf_cli_print_json(json_t *value)
{
    bool printed = json_dumpf(value, stdout, JSON_COMPACT) == 0;
    json_decref(value);
    if (!printed) {
        rf_notice("the result cannot be written as JSON");
        return RF_EXIT_FAILED;
    }
    putchar('\n');
    return RF_EXIT_OK;
}

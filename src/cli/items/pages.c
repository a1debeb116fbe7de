#include "cli/items/pages.h"

#include <limits.h>
#include <stdlib.h>

#include "cli/command/request.h"
#include "http/base64.h"

#define PAGE_MAX 1000L

/* Prints bytes with line breaks and tabs escaped, so that an item takes one line. Standard output escapes the other control characters itself. */
static void print_bytes(const uint8_t *bytes, size_t size)
{
    for (size_t i = 0; i < size; i++) {
        if (bytes[i] == '\n' || bytes[i] == '\t' || bytes[i] == '\r') {
            printf("\\u%04x", bytes[i]);
        } else {
            putchar(bytes[i]);
        }
    }
}

static struct rf_slice slice_of(const json_t *text)
{
    return rf_slice(json_string_value(text), json_string_length(text));
}

static void print_base64(const json_t *text)
{
    size_t   size = 0;
    uint8_t *bytes = malloc(json_string_length(text) + 4);
    if (bytes != NULL && rf_ok(rf_base64_decode(slice_of(text), bytes, &size))) {
        print_bytes(bytes, size);
    }
    free(bytes);
}

void rf_pages_print_item(const json_t *item)
{
    const json_t *key = json_object_get(item, "key");
    const json_t *siblings = json_object_get(item, "siblings");
    if (key != NULL) {
        print_bytes(slice_of(key).data, slice_of(key).size);
    } else {
        print_base64(json_object_get(item, "key_b64"));
    }
    for (size_t i = 0; i < (json_is_array(siblings) ? json_array_size(siblings) : 1); i++) {
        const json_t *value =
            json_object_get(json_is_array(siblings) ? json_array_get(siblings, i) : item, "value");
        if (value != NULL) {
            putchar('\t');
            print_base64(value);
        }
    }
    putchar('\n');
}

/* Prints one page. With -o json, all pages form one object, which is streamed as they arrive. */
static void print_page(struct rf_transfer *transfer, const json_t *page, bool json, bool only_count)
{
    const json_t *items = json_object_get(page, "items");
    if (only_count) {
        transfer->items += json_array_size(items);
        rf_transfer_show(transfer);
        return;
    }
    for (size_t i = 0; i < json_array_size(items); i++, transfer->items++) {
        if (json) {
            fputs(transfer->items == 0 ? "" : ",", stdout);
            json_dumpf(json_array_get(items, i), stdout, JSON_COMPACT);
        } else {
            rf_pages_print_item(json_array_get(items, i));
        }
    }
}

int rf_pages_print(struct rf_transfer *transfer, rf_pages_ask *ask, struct rf_buf *request,
                   long limit, bool only_count)
{
    struct rf_cli *cli = transfer->cli;
    size_t         fixed = request->size;
    bool           json = cli->json;
    json_t        *page = NULL;
    const char    *cursor = NULL;
    int            code = RF_EXIT_OK;
    long           left = limit == 0 ? LONG_MAX : limit;
    do {
        code = ask(transfer, request, left < PAGE_MAX ? left : PAGE_MAX, cursor);
        request->size = fixed;
        if (code != RF_EXIT_OK || transfer->client.result.status != 200) {
            code = code != RF_EXIT_OK ? code : rf_cli_problem(cli, &transfer->client.result);
            break;
        }
        json_decref(page);
        page = rf_transfer_parse_page(transfer);
        /* The JSON object has been opened, so disable JSON output for errors, which would print a second object. */
        if (cli->json && !only_count) {
            fputs("{\"items\":[", stdout);
            cli->json = false;
        }
        print_page(transfer, page, json, only_count);
        left -= (long)json_array_size(json_object_get(page, "items"));
        cursor = json_string_value(json_object_get(page, "cursor"));
    } while (cursor != NULL && left > 0 && ferror(stdout) == 0);
    if (only_count && code == RF_EXIT_OK) {
        printf(json ? "{\"count\":%llu}\n" : "%llu\n", (unsigned long long)transfer->items);
    } else if (json && !cli->json) {
        printf("],\"complete\":%s}\n", code == RF_EXIT_OK && cursor == NULL ? "true" : "false");
    }
    json_decref(page);
    return code;
}

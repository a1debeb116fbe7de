#include "config/tree_text.h"

#include <stdio.h>

#define BARE "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_./"

/* YAML takes the controls from U+007F to U+009F, and U+2028 and U+2029, for line breaks or refuses them. */
static void write_quoted(const char *value, struct rf_buf *text)
{
    rf_buf_append_str(text, "\"");
    for (const unsigned char *at = (const unsigned char *)value; *at != 0; at++) {
        char escape[8] = {(char)*at};
        if (*at == '"' || *at == '\\') {
            snprintf(escape, sizeof(escape), "\\%c", *at);
        } else if (*at < 0x20 || *at == 0x7f) {
            snprintf(escape, sizeof(escape), "\\x%02x", *at);
        } else if (*at == 0xc2 && at[1] >= 0x80 && at[1] < 0xa0) {
            snprintf(escape, sizeof(escape), "\\x%02x", *++at);
        } else if (*at == 0xe2 && at[1] == 0x80 && (at[2] == 0xa8 || at[2] == 0xa9)) {
            snprintf(escape, sizeof(escape), "\\%c", at[2] == 0xa8 ? 'L' : 'P');
            at += 2;
        }
        rf_buf_append_str(text, escape);
    }
    rf_buf_append_str(text, "\"");
}

static void write_text(const char *value, struct rf_buf *text)
{
    if (strspn(value, BARE) != 0 && value[strspn(value, BARE "-")] == 0 &&
        !rf_tree_reads_null(value)) {
        rf_buf_append_str(text, value);
    } else {
        write_quoted(value, text);
    }
}

/* Writes a value, or the bracket that opens a map or list. */
static void write_start(const struct rf_tree *node, struct rf_buf *text)
{
    if (node->kind == RF_TREE_SCALAR) {
        write_text(node->verbatim && node->written != NULL ? node->written : node->text, text);
    } else if (node->kind != RF_TREE_EMPTY) {
        rf_buf_append_str(text, node->kind == RF_TREE_MAP ? "{" : "[");
    }
}

static void write_line(const struct rf_tree *tree, struct rf_buf *text)
{
    struct frame {
        const struct rf_tree *node;
        uint32_t              at;
    } stack[RF_TREE_DEPTH_MAX + 1] = {{.node = tree}};
    write_start(tree, text);
    for (uint32_t depth = 1; depth > 0;) {
        struct frame     *frame = &stack[depth - 1];
        enum rf_tree_kind kind = frame->node->kind;
        if (frame->at == frame->node->n_children) {
            rf_buf_append_str(text, kind == RF_TREE_MAP ? "}" : kind == RF_TREE_LIST ? "]" : "");
            depth--;
            continue;
        }
        const struct rf_tree *child = &frame->node->children[frame->at];
        rf_buf_append_str(text, frame->at++ == 0 ? "" : ", ");
        if (kind == RF_TREE_MAP) {
            write_text(child->key, text);
            rf_buf_append_str(text, ": ");
        }
        write_start(child, text);
        stack[depth++] = (struct frame){.node = child};
    }
}

void rf_tree_write(const struct rf_tree *tree, bool lines, struct rf_buf *text)
{
    if (!lines || tree->kind != RF_TREE_MAP) {
        write_line(tree, text);
        return;
    }
    for (uint32_t i = 0; i < tree->n_children; i++) {
        write_text(tree->children[i].key, text);
        rf_buf_append_str(text, ": ");
        write_line(&tree->children[i], text);
        rf_buf_append_str(text, "\n");
    }
}

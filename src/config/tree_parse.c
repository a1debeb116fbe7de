/* Splits a YAML file into its documents, and builds a tree for each from the events of libyaml. */
#include <iconv.h>
#include <stdio.h>
#include <errno.h>
#include <fcntl.h>
#include <unistd.h>
#include <yaml.h>

#include "base/assert.h"
#include "base/file.h"
#include "base/mem.h"
#include "config/anchors.h"
#include "config/tree.h"

/* ---- Building the tree -------------------------------------------------------------------- */

struct builder {
    yaml_parser_t       parser;
    struct rf_document *document;
    struct rf_problems *problems;
    struct rf_tree     *stack[RF_TREE_DEPTH_MAX + 1]; /* maps and lists that have not ended yet */
    /* The anchor name of each entry in `stack`, or NULL. */
    char              *stack_anchors[RF_TREE_DEPTH_MAX + 1];
    struct rf_anchors *anchors; /* NULL until the first anchor or alias */
    uint32_t           depth;
    char              *key; /* key of the map entry whose value comes next */
    uint32_t           key_line, key_column;
    bool               root_done;
    bool               refused; /* the next node uses a rejected YAML feature */
    bool               stop;
};

static uint32_t line_of(const struct builder *builder, yaml_mark_t mark)
{
    return builder->document->lines_before + (uint32_t)mark.line + 1;
}

static void report(struct builder *builder, yaml_mark_t mark, const char *text)
{
    rf_problem_at(builder->problems, builder->document, line_of(builder, mark),
                  (uint32_t)mark.column + 1, "%s", text);
}

/* Reports the error from a function of anchors.h, if any, and stops parsing, so that a file beyond a limit is rejected quickly. */
static void note_anchor(struct builder *builder, uint32_t line, uint32_t column, const char *why)
{
    if (why != NULL) {
        rf_problem_at(builder->problems, builder->document, line, column, "%s", why);
        builder->stop = true;
    }
}

/* Allocates the table of anchors on first use. Returns false if memory runs out. */
static bool need_anchors(struct builder *builder)
{
    builder->anchors = builder->anchors != NULL ? builder->anchors : RF_NEW(struct rf_anchors);
    builder->stop = builder->stop || builder->anchors == NULL;
    return builder->anchors != NULL;
}

/* Registers a finished node under its anchor. A top-level key x-NAME exists only to hold an anchor, as in Compose files, so it is then removed.
 * @param name NULL if the node has no anchor */
static void keep_anchor(struct builder *builder, const char *name, const struct rf_tree *node)
{
    if (name == NULL || builder->stop || !need_anchors(builder)) {
        return;
    }
    note_anchor(builder, node->line, node->column, rf_anchors_add(builder->anchors, name, node));
    if (builder->depth == 1 && node->key != NULL && strncmp(node->key, "x-", 2) == 0) {
        rf_tree_remove(builder->stack[0], builder->stack[0]->n_children - 1);
    }
}

static bool key_is_next(const struct builder *builder)
{
    return builder->depth > 0 && builder->stack[builder->depth - 1]->kind == RF_TREE_MAP &&
           builder->key == NULL;
}

/* Adds the node for the next value: the root, a list entry, or the value of `key`. */
static struct rf_tree *next_node(struct builder *builder, yaml_mark_t mark)
{
    struct rf_tree *node = NULL;
    if (builder->depth == 0) {
        if (builder->root_done) {
            report(builder, mark, "only one document is allowed");
            builder->stop = true;
            return NULL;
        }
        builder->root_done = true;
        node = &builder->document->root;
    } else if (builder->stack[builder->depth - 1]->n_children == RF_TREE_ENTRIES_MAX) {
        report(builder, mark, "too many entries (at most 4096 in one map or list)");
    } else {
        node = rf_tree_add(builder->stack[builder->depth - 1]);
    }
    if (node == NULL) {
        builder->stop = true;
        return NULL;
    }
    node->line = line_of(builder, mark);
    node->column = (uint32_t)mark.column + 1;
    node->key = builder->key;
    node->key_line = builder->key_line;
    node->key_column = builder->key_column;
    node->refused = builder->refused;
    builder->refused = false;
    builder->key = NULL;
    return node;
}

#define QUOTE_ADDRESS "an address that begins with * or [ needs quotes"

/* True if the line has an unquoted *:PORT or [HOST]:PORT, which YAML mistakes for an alias or a list. */
static bool has_bare_address(struct rf_slice line)
{
    bool is_quoted = false;
    for (size_t i = 0; i + 2 < line.size; i++) {
        const uint8_t *at = line.data + i;
        is_quoted = is_quoted != (at[0] == '"' || at[0] == '\'');
        if (!is_quoted && (at[0] == '*' || at[0] == ']') && at[1] == ':' && at[2] >= '0' &&
            at[2] <= '9') {
            return true;
        }
    }
    return false;
}

static void open_node(struct builder *builder, yaml_mark_t mark, enum rf_tree_kind kind,
                      const char *anchor)
{
    if (key_is_next(builder)) {
        bool is_address =
            has_bare_address(rf_document_line(builder->document, line_of(builder, mark)));
        report(builder, mark, is_address ? QUOTE_ADDRESS : "a key must be plain text");
        builder->stop = true;
        return;
    }
    if (builder->depth == RF_TREE_DEPTH_MAX) {
        report(builder, mark, "nested too deeply (at most 16 levels)");
        builder->stop = true;
        return;
    }
    struct rf_tree *node = next_node(builder, mark);
    if (node != NULL) {
        node->kind = kind;
        builder->stack_anchors[builder->depth] =
            anchor == NULL ? NULL : rf_mem_strndup(anchor, strlen(anchor));
        builder->stop = anchor != NULL && builder->stack_anchors[builder->depth] == NULL;
        builder->stack[builder->depth++] = node;
    }
}

/* Expands the merge key, and then removes keys whose value is null. In this order, a null also cancels an entry that the merge brings in. */
static void finish_map(struct builder *builder, struct rf_tree *map)
{
    const struct rf_tree *merge = rf_tree_get(map, "<<");
    if (merge != NULL) {
        uint32_t line = merge->key_line, column = merge->key_column;
        note_anchor(builder, line, column,
                    rf_anchors_merge(map, (uint32_t)(merge - map->children)));
    }
    for (uint32_t i = map->n_children; i > 0; i--) {
        const struct rf_tree *entry = &map->children[i - 1];
        if (entry->kind == RF_TREE_SCALAR && entry->plain && !entry->refused &&
            rf_tree_reads_null(entry->text)) {
            (void)rf_tree_leave_out(map, i - 1);
        }
    }
}

static void close_node(struct builder *builder)
{
    rf_assert(builder->depth > 0);
    struct rf_tree *node = builder->stack[--builder->depth];
    if (node->kind == RF_TREE_MAP) {
        finish_map(builder, node);
    }
    keep_anchor(builder, builder->stack_anchors[builder->depth], node);
    rf_mem_free(builder->stack_anchors[builder->depth]);
}

static void on_alias(struct builder *builder, const yaml_event_t *event)
{
    if (key_is_next(builder)) {
        report(builder, event->start_mark, "a key must be plain text");
        builder->stop = true;
        return;
    }
    struct rf_tree *node = need_anchors(builder) ? next_node(builder, event->start_mark) : NULL;
    if (node == NULL) {
        return;
    }
    const char *why = rf_anchors_copy(builder->anchors, (const char *)event->data.alias.anchor,
                                      builder->depth, node);
    note_anchor(builder, node->line, node->column, why);
    if (why != NULL && builder->depth > 0) { /* a partial copy must not be used */
        struct rf_tree *parent = builder->stack[builder->depth - 1];
        rf_tree_remove(parent, parent->n_children - 1);
    }
}

bool rf_tree_reads_null(const char *text)
{
    static const char *const words[] = {"", "~", "null", "Null", "NULL"};
    bool                     found = false;
    for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++) {
        found = found || strcmp(text, words[i]) == 0;
    }
    return found;
}

static void add_scalar(struct builder *builder, const yaml_event_t *event)
{
    const char *text = (const char *)event->data.scalar.value;
    bool        plain = event->data.scalar.style == YAML_PLAIN_SCALAR_STYLE;
    bool        in_list = builder->depth > 0 && builder->key == NULL;
    bool        empty = plain && text[0] == 0 && !in_list;
    if (empty && builder->depth == 0) {
        return; /* the document is empty */
    }
    if (in_list && plain && rf_tree_reads_null(text)) {
        report(
            builder, event->start_mark,
            "no value is given; write one, or remove the entry (text that reads null needs quotes)");
        builder->refused = true;
    }
    char           *copy = rf_mem_strndup(text, event->data.scalar.length);
    struct rf_tree *node = copy == NULL ? NULL : next_node(builder, event->start_mark);
    if (node == NULL) {
        rf_mem_free(copy);
        builder->stop = true;
        return;
    }
    node->kind = empty ? RF_TREE_EMPTY : RF_TREE_SCALAR;
    node->text = copy;
    node->plain = plain;
    keep_anchor(builder, (const char *)event->data.scalar.anchor, node);
}

static void on_scalar(struct builder *builder, const yaml_event_t *event)
{
    const char *text = (const char *)event->data.scalar.value;
    size_t      n = event->data.scalar.length;
    if (memchr(text, 0, n) != NULL) {
        report(builder, event->start_mark, "NUL is not allowed");
        builder->stop = true;
        return;
    }
    if (key_is_next(builder)) {
        const struct rf_tree *parent = builder->stack[builder->depth - 1];
        if (event->data.scalar.anchor != NULL) {
            report(builder, event->start_mark,
                   "a key cannot have an anchor; put it after the colon of the map's own key");
        }
        const struct rf_tree *before = NULL;
        builder->key = rf_mem_strndup(text, n);
        builder->key_line = line_of(builder, event->start_mark);
        builder->key_column = (uint32_t)event->start_mark.column + 1;
        builder->stop = builder->key == NULL;
        before = builder->stop ? NULL : rf_tree_get(parent, builder->key);
        if (before != NULL) {
            rf_problem_at(builder->problems, builder->document, builder->key_line,
                          builder->key_column, "duplicate key '%s' (first on line %u)",
                          builder->key, before->key_line);
        }
        return;
    }
    add_scalar(builder, event);
}

static bool has_tag(const yaml_event_t *event)
{
    return (event->type == YAML_SCALAR_EVENT && event->data.scalar.tag != NULL) ||
           (event->type == YAML_MAPPING_START_EVENT && event->data.mapping_start.tag != NULL) ||
           (event->type == YAML_SEQUENCE_START_EVENT && event->data.sequence_start.tag != NULL);
}

static void on_event(struct builder *builder, const yaml_event_t *event)
{
    if (has_tag(event)) {
        /* A tagged value is skipped, so that the rest of the file can still be checked. */
        report(builder, event->start_mark,
               "tags are not allowed; text that begins with ! needs quotes");
        builder->stop = key_is_next(builder);
        builder->refused = !builder->stop;
    }
    switch (builder->stop ? (int)YAML_NO_EVENT : (int)event->type) {
    case YAML_ALIAS_EVENT:
        on_alias(builder, event);
        break;
    case YAML_SCALAR_EVENT:
        on_scalar(builder, event);
        break;
    case YAML_MAPPING_START_EVENT:
        open_node(builder, event->start_mark, RF_TREE_MAP,
                  (const char *)event->data.mapping_start.anchor);
        break;
    case YAML_SEQUENCE_START_EVENT:
        open_node(builder, event->start_mark, RF_TREE_LIST,
                  (const char *)event->data.sequence_start.anchor);
        break;
    case YAML_MAPPING_END_EVENT:
    case YAML_SEQUENCE_END_EVENT:
        close_node(builder);
        break;
    default:
        break;
    }
}

/* Reports a syntax error. libyaml only names the grammar rule that was broken, so this adds a hint about the likely typing mistake. */
static void report_syntax(struct builder *builder)
{
    const yaml_parser_t      *parser = &builder->parser;
    const struct rf_document *document = builder->document;
    yaml_mark_t               mark = parser->problem_mark;
    const char               *hint = "";
    uint32_t                  column = 0;
    for (size_t i = 0; parser->error == YAML_READER_ERROR && i < parser->problem_offset &&
                       i < document->source.size;
         i++) {
        bool ends = document->source.data[i] == '\n';
        mark.line += ends;
        mark.column = ends ? 0 : mark.column + 1;
    }
    uint32_t        line = line_of(builder, mark);
    struct rf_slice text = rf_document_line(document, line);
    if (parser->error == YAML_READER_ERROR) {
        hint = "; save the file as UTF-8 text";
    } else if (mark.column < text.size && text.data[mark.column] == '\t') {
        hint = "; this is a tab, and YAML indents with spaces only";
    } else if (text.size >= 3 && memcmp(text.data, "```", 3) == 0) {
        hint = "; remove the fences that Markdown has around code";
    } else if (mark.column > 0 && mark.column < text.size &&
               memcmp(text.data + mark.column - 1, "${", 2) == 0) {
        hint = "; within {} and [], a value with ${NAME} needs quotes";
    } else if (has_bare_address(text)) {
        hint = "; " QUOTE_ADDRESS;
    } else if (mark.line > 0 && rf_document_lookalike(document, line - 1, &column) != NULL) {
        line--; /* the mistake is on the previous line, which libyaml joined with this one */
    }
    rf_problem_at(builder->problems, document, line, (uint32_t)mark.column + 1, "%s%s",
                  parser->problem != NULL ? parser->problem : "this is not YAML", hint);
}

static void run_parser(struct builder *builder)
{
    yaml_event_t event;
    bool         end = false;
    while (!end && !builder->stop) {
        if (yaml_parser_parse(&builder->parser, &event) == 0) {
            if (builder->parser.error != YAML_MEMORY_ERROR) {
                report_syntax(builder);
            }
            return;
        }
        end = event.type == YAML_STREAM_END_EVENT;
        builder->document->whole = end;
        on_event(builder, &event);
        yaml_event_delete(&event);
    }
}

static struct rf_result parse_value(const char *path, struct rf_slice source, uint32_t lines_before,
                                    struct rf_document *ret_document, struct rf_problems *problems)
{
    uint32_t before = problems->count;
    *ret_document = (struct rf_document){.path = rf_mem_strndup(path, strlen(path)),
                                         .lines_before = lines_before};
    rf_buf_append_slice(&ret_document->source, source);
    if (ret_document->path == NULL || ret_document->source.failed) {
        rf_problem(problems, "out of memory");
        return rf_result(RF_NO_MEMORY);
    }
    if (source.size > RF_TREE_SIZE_MAX) {
        rf_problem_in(problems, path, "the file is larger than 1 MiB");
        return rf_result(RF_CONFIG_INVALID);
    }
    struct builder builder = {.document = ret_document, .problems = problems};
    if (yaml_parser_initialize(&builder.parser) != 0) {
        yaml_parser_set_input_string(&builder.parser, source.data, source.size);
        run_parser(&builder);
        yaml_parser_delete(&builder.parser);
        rf_mem_free(builder.key);
    }
    while (builder.depth > 0) {
        rf_mem_free(builder.stack_anchors[--builder.depth]);
    }
    if (builder.anchors != NULL) {
        rf_anchors_fini(builder.anchors);
        rf_mem_free(builder.anchors);
    }
    /* An incomplete tree without a reported problem means that memory ran out. It must not be accepted. */
    if (problems->count == before && !ret_document->whole) {
        rf_problem(problems, "out of memory");
        return rf_result(RF_NO_MEMORY);
    }
    return rf_result(problems->count == before ? RF_OK : RF_CONFIG_INVALID);
}

static struct rf_result parse_document(const char *path, struct rf_slice source,
                                       uint32_t lines_before, struct rf_document *ret_document,
                                       struct rf_problems *problems)
{
    RF_TRY(parse_value(path, source, lines_before, ret_document, problems));
    if (ret_document->root.kind != RF_TREE_MAP) {
        rf_problem_at(problems, ret_document, lines_before + 1, 1,
                      "the file must be a map of keys and values");
        return rf_result(RF_CONFIG_INVALID);
    }
    return rf_result(RF_OK);
}

struct rf_result rf_tree_parse_value(struct rf_slice source, struct rf_document *ret_document,
                                     struct rf_problems *problems)
{
    return parse_value("", source, 0, ret_document, problems);
}

struct rf_result rf_tree_parse(const char *path, struct rf_slice source,
                               struct rf_document *ret_document, struct rf_problems *problems)
{
    return parse_document(path, source, 0, ret_document, problems);
}

/* ---- Files -------------------------------------------------------------------------------- */

/* Converts UTF-16, which Windows PowerShell writes, to UTF-8. libyaml could read it, but quoting lines and
 * splitting documents need UTF-8. Text that cannot be converted stays unchanged. */
static void convert_utf16(struct rf_buf *source)
{
    if (source->size < 2 ||
        (memcmp(source->data, "\xff\xfe", 2) != 0 && memcmp(source->data, "\xfe\xff", 2) != 0)) {
        return;
    }
    iconv_t converter = iconv_open("UTF-8", "UTF-16");
    if ((intptr_t)converter == -1) {
        return;
    }
    struct rf_buf text = {0};
    size_t        left = source->size, room = 2 * left;
    char         *from = (char *)source->data, *to = (char *)rf_buf_reserve(&text, room);
    if (to != NULL && iconv(converter, &from, &left, &to, &room) == 0) {
        text.size = 2 * source->size - room;
        rf_buf_fini(source);
        *source = text;
    } else {
        rf_buf_fini(&text);
    }
    iconv_close(converter);
}

/* Opens a file. With `streams`, standard input and a shell's <(…) pipes are allowed too. Any
 * other pipe is rejected, because a node would wait on it forever. */
static FILE *open_source(const char *path, bool streams, char why[RF_FILE_WHY])
{
    bool standard = strcmp(path, "-") == 0 || strcmp(path, "/dev/stdin") == 0;
    if (!streams || !(standard || strncmp(path, "/dev/fd/", 8) == 0)) {
        return rf_file_open(path, RF_FILE_PUBLIC, why);
    }
    int   fd = standard ? dup(STDIN_FILENO) : open(path, O_RDONLY | O_CLOEXEC);
    FILE *file = fd < 0 ? NULL : fdopen(fd, "r");
    snprintf(why, RF_FILE_WHY, "%s", strerror(errno));
    return file;
}

static bool read_file(const char *path, bool streams, struct rf_buf *source,
                      struct rf_problems *problems)
{
    char  why[RF_FILE_WHY];
    FILE *file = open_source(path, streams, why);
    if (file == NULL) {
        rf_problem_in(problems, path, "cannot open the file: %s", why);
        return false;
    }
    while (!feof(file) && !ferror(file) && source->size <= RF_TREE_SIZE_MAX &&
           rf_buf_reserve(source, 4096) != NULL) {
        source->size += fread(source->data + source->size, 1, 4096, file);
    }
    bool failed = ferror(file) != 0 || source->failed;
    fclose(file);
    if (failed || source->size > RF_TREE_SIZE_MAX) {
        rf_problem_in(problems, path,
                      failed ? "cannot read the file" : "the file is larger than 1 MiB");
        return false;
    }
    convert_utf16(source);
    return true;
}

struct rf_result rf_tree_load(const char *path, struct rf_document *ret_document,
                              struct rf_problems *problems)
{
    struct rf_buf    source = {0};
    struct rf_result result = rf_result(RF_CONFIG_INVALID);
    *ret_document = (struct rf_document){0};
    if (read_file(path, false, &source, problems)) {
        result = rf_tree_parse(path, rf_buf_slice(&source), ret_document, problems);
    }
    rf_buf_fini(&source);
    return result;
}

static bool is_blank(uint8_t c)
{
    return c == ' ' || c == '\t' || c == '\r' || c == '\n';
}

static bool has_marker(struct rf_slice line, const char *marker)
{
    return line.size >= 3 && memcmp(line.data, marker, 3) == 0 &&
           (line.size == 3 || is_blank(line.data[3]));
}

/* True if the line has anything besides document markers, directives and comments. */
static bool has_content(struct rf_slice line)
{
    size_t at = has_marker(line, "---") || has_marker(line, "...") ? 3 : 0;
    while (at < line.size && is_blank(line.data[at])) {
        at++;
    }
    return at < line.size && line.data[at] != '#' && line.data[0] != '%';
}

/* Splits the first non-empty document off the text, or returns false if there is none. In YAML, a line that begins with --- always starts
 * a document, even within quotes, and documents share nothing, so each piece can be parsed and sent separately. */
static bool cut_document(struct rf_slice *text, uint32_t *n_lines, struct rf_slice *ret_piece)
{
    bool   found = false, ended = false;
    size_t at = text->size >= 3 && memcmp(text->data, "\xef\xbb\xbf", 3) == 0 ? 3 : 0;
    while (at < text->size) {
        const uint8_t  *end = memchr(text->data + at, '\n', text->size - at);
        struct rf_slice line = rf_slice(
            text->data + at, end == NULL ? text->size - at : (size_t)(end - text->data) + 1 - at);
        if (found && (has_marker(line, "---") || (ended && line.data[0] == '%'))) {
            break;
        }
        found = found || has_content(line);
        ended = ended || (found && has_marker(line, "..."));
        at += line.size;
        ++*n_lines;
    }
    *ret_piece = rf_slice(text->data, at);
    *text = rf_slice(text->data + at, text->size - at);
    return found;
}

void rf_tree_load_each(const char *path,
                       void (*take)(void *user, struct rf_document *document, uint32_t before),
                       void *user, struct rf_problems *problems)
{
    struct rf_buf   source = {0};
    bool            more = read_file(path, true, &source, problems);
    struct rf_slice rest = rf_buf_slice(&source), piece;
    for (uint32_t n_lines = 0; more; more = rest.size != 0) {
        uint32_t lines_before = n_lines, before = problems->count;
        /* A file without any document is parsed too, so that the error says what is missing. */
        if (cut_document(&rest, &n_lines, &piece) || lines_before == 0) {
            struct rf_document document;
            (void)parse_document(path, piece, lines_before, &document, problems).rc;
            take(user, &document, before);
            rf_document_free(&document);
        }
    }
    rf_buf_fini(&source);
}

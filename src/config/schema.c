#include "config/schema.h"

#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/name.h"
#include "config/spelling.h"

#define CANDIDATES_MAX 96u
#define PEER_PORT ":7444"
#define ADDRESS_LETTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789.-_*:[]%"
#define SEPARATORS ", \t\r\n"

/* ---- Values ------------------------------------------------------------------------------- */

struct unit {
    const char *name;
    int64_t     factor;
};

/* The units in which values are printed. */
static const struct unit size_units[] = {{"TiB", INT64_C(1) << 40},
                                         {"GiB", INT64_C(1) << 30},
                                         {"MiB", 1 << 20},
                                         {"KiB", 1 << 10},
                                         {"B", 1},
                                         {NULL, 0}};
static const struct unit rate_units[] = {
    {"GiB/s", INT64_C(1) << 30}, {"MiB/s", 1 << 20}, {"KiB/s", 1 << 10}, {"B/s", 1}, {NULL, 0}};
static const struct unit time_units[] = {{"ms", 1},      {"s", 1000},     {"m", 60000},
                                         {"h", 3600000}, {"d", 86400000}, {NULL, 0}};

static struct rf_result refuse(char why[160], const char *text)
{
    snprintf(why, 160, "%s", text);
    return rf_result(RF_CONFIG_INVALID);
}

static bool parse_digits(const char *text, int64_t *ret_value, const char **ret_rest)
{
    char *end = NULL;
    errno = 0;
    long long value = strtoll(text, &end, 10);
    if (end == text || errno != 0 || !(text[0] == '-' || (text[0] >= '0' && text[0] <= '9'))) {
        return false;
    }
    *ret_value = value;
    *ret_rest = end;
    return true;
}

static const struct unit *units_of(enum rf_setting_type type)
{
    return type == RF_SET_TIME ? time_units : type == RF_SET_RATE ? rate_units : size_units;
}

static struct rf_result parse_unit(enum rf_setting_type type, const char *text, int64_t *ret_value,
                                   char why[160])
{
    static const char *const reasons[] = {
        [RF_SPELLING_NO_NUMBER] = "expected a number with a unit, such as",
        [RF_SPELLING_NO_UNIT] = "the unit is missing; write for example",
        [RF_SPELLING_UNKNOWN_UNIT] = "unknown unit; write for example",
        [RF_SPELLING_COMMA] =
            "a number has no comma, and a point before its decimals; write for example",
        [RF_SPELLING_TOO_LARGE] = "the number is too large; write for example",
        [RF_SPELLING_TOO_FINE] = "times count in whole milliseconds; write for example",
    };
    rf_spelling_fn  *read = type == RF_SET_SIZE   ? rf_spelling_size
                            : type == RF_SET_TIME ? rf_spelling_duration
                                                  : rf_spelling_rate;
    enum rf_spelling found = rf_spelling_signed(read, rf_slice_str(text), ret_value);
    if (found == RF_SPELLING_OK) {
        return rf_result(RF_OK);
    }
    snprintf(why, 160, "%s %s", reasons[found],
             type == RF_SET_SIZE   ? "64MiB"
             : type == RF_SET_TIME ? "10s"
                                   : "50MiB/s");
    return rf_result(RF_CONFIG_INVALID);
}

static struct rf_result parse_percent(const char *text, int64_t *ret_value, char why[160])
{
    const char *rest = NULL;
    int64_t     whole = 0;
    int64_t     hundredths = 0;
    if (!parse_digits(text, &whole, &rest) || whole < 0 || whole > 1000) {
        return refuse(why, "expected a percentage, such as 5%");
    }
    if (*rest == '.') {
        const char *digits = ++rest;
        for (int64_t weight = 10; *rest >= '0' && *rest <= '9'; rest++, weight /= 10) {
            hundredths += weight * (*rest - '0');
        }
        if (rest == digits || rest - digits > 2) {
            return refuse(why, "expected a percentage with at most two decimals, such as 2.5%");
        }
    }
    rest += strspn(rest, " ");
    if (strcmp(rest, "%") != 0) {
        return refuse(why, *rest == 0 ? "the unit is missing; write for example 5%"
                                      : "only a percentage is allowed, such as 5% or 2.5%");
    }
    *ret_value = whole * 100 + hundredths;
    return rf_result(RF_OK);
}

/* A program that loads and saves a YAML file turns `off` into `false`, so the words of a switch stand for each other. */
static bool means_word(const char *text, struct rf_slice word)
{
    bool given = false, meant = false;
    return rf_spelling_is(word, text) || (rf_spelling_bool(rf_slice_str(text), &given) &&
                                          rf_spelling_bool(word, &meant) && given == meant);
}

/* The index of the text in "a|b|c"; -1: it is not there. */
static int64_t find_choice(const char *choices, const char *text, bool exactly)
{
    for (int64_t index = 0;; index++) {
        struct rf_slice word = rf_slice(choices, strcspn(choices, "|"));
        if (exactly ? rf_slice_is(word, text) : means_word(text, word)) {
            return index;
        }
        if (choices[word.size] == 0) {
            return -1;
        }
        choices += word.size + 1;
    }
}

static struct rf_result parse_choice(const char *choices, const char *text, int64_t *ret_value,
                                     char why[160])
{
    int64_t index = find_choice(choices, text, true);
    index = index >= 0 ? index : find_choice(choices, text, false);
    if (index < 0) {
        snprintf(why, 160, "expected one of %s", choices);
        return rf_result(RF_CONFIG_INVALID);
    }
    *ret_value = index;
    return rf_result(RF_OK);
}

/* Is it the word with which a number is turned off? Not 0, which for an interval could also mean "all the time". */
static bool means_nothing(const struct rf_setting *row, const char *text)
{
    return row->type != RF_SET_CHOICE && row->choices != NULL && text[0] != '0' &&
           (strcasecmp(text, "none") == 0 || means_word(text, rf_slice_str("off")));
}

bool rf_schema_is_address(const char *text)
{
    const char *colon = strrchr(text, ':');
    int64_t     port = 0;
    const char *rest = NULL;
    if (colon == NULL || colon == text || text[strspn(text, ADDRESS_LETTERS)] != 0) {
        return false;
    }
    if (text[0] != '[' && memchr(text, ':', (size_t)(colon - text)) != NULL) {
        return false; /* IPv6 without brackets */
    }
    return parse_digits(colon + 1, &port, &rest) && *rest == 0 && port >= 1 && port <= 65535;
}

bool rf_schema_path_in_use(const char *base_dir, const char *path)
{
    char full[2 * RF_PATH_MAX + 2];
    bool relative = path[0] != '/' && base_dir[0] != 0;
    snprintf(full, sizeof(full), "%s%s%s", relative ? base_dir : "", relative ? "/" : "", path);
    DIR *dir = opendir(full);
    if (dir == NULL) {
        return access(full, F_OK) == 0;
    }
    uint32_t n = 0;
    while (n < 3 && readdir(dir) != NULL) {
        n++;
    }
    closedir(dir);
    return n == 3; /* . and .. and another one */
}

static struct rf_result parse_text(const struct rf_setting *row, const char *text,
                                   const char *base_dir, char *ret_text, char why[160])
{
    size_t limit = (size_t)row->max;
    if (row->type == RF_SET_NAME && !rf_name_check(text)) {
        return refuse(why, "expected a name of letters, digits, '.', '_' and '-'");
    }
    if (row->type == RF_SET_ADDRESS && !rf_schema_is_address(text)) {
        snprintf(why, 160, "expected an address host:port, such as \"10.0.0.1:7444\"%s",
                 strchr(text, ':') == NULL ? "; the port is missing"
                 : text[0] != '[' && strchr(text, ':') != strrchr(text, ':') &&
                         strchr(text, '/') == NULL
                     ? "; IPv6 needs brackets: \"[fd00::1]:7444\""
                     : "");
        return rf_result(RF_CONFIG_INVALID);
    }
    if (text[0] == 0 && row->type == RF_SET_PATH && row->min == 0) {
        ret_text[0] = 0;
        return rf_result(RF_OK);
    }
    if (text[0] == 0) {
        return refuse(why, "must not be empty");
    }
    if (row->type == RF_SET_PATH && text[0] == '~' && !rf_schema_path_in_use(base_dir, text)) {
        base_dir = getenv("HOME");
        if (text[1] != '/') {
            return refuse(
                why,
                "only ~/ stands for a home directory; write the whole path, or ./~ for a directory of such a name");
        }
        if (base_dir == NULL || base_dir[0] != '/') {
            return refuse(why,
                          "~ needs the environment variable HOME; set it, or write the whole path");
        }
        text += 1 + strspn(text + 1, "/");
    }
    bool   relative = row->type == RF_SET_PATH && text[0] != '/' && base_dir[0] != 0;
    size_t n = strlen(text) + (relative ? strlen(base_dir) + 1 : 0);
    if (n > limit) {
        snprintf(why, 160, "longer than %zu bytes", limit);
        return rf_result(RF_CONFIG_INVALID);
    }
    snprintf(ret_text, limit + 1, "%s%s%s", relative ? base_dir : "", relative ? "/" : "", text);
    return rf_result(RF_OK);
}

static struct rf_result parse_number(const struct rf_setting *row, const char *text,
                                     int64_t *ret_value, char why[160])
{
    const char *rest = NULL;
    if (means_nothing(row, text)) {
        *ret_value = 0;
        return rf_result(RF_OK);
    }
    switch (row->type) {
    case RF_SET_SIZE:
    case RF_SET_TIME:
    case RF_SET_RATE:
        RF_TRY(parse_unit(row->type, text, ret_value, why));
        break;
    case RF_SET_PERCENT:
        RF_TRY(parse_percent(text, ret_value, why));
        break;
    case RF_SET_CHOICE:
        return parse_choice(row->choices, text, ret_value, why);
    case RF_SET_INT:
    case RF_SET_VERSION:
        if (!parse_digits(text, ret_value, &rest) || *rest != 0) {
            return refuse(why, "expected a whole number");
        }
        break;
    case RF_SET_TEXT:
    case RF_SET_NAME:
    case RF_SET_PATH:
    case RF_SET_ADDRESS:
    case RF_SET_BOOL:
    case RF_SET_ADDRESSES:
    case RF_SET_ORIGINS:
    case RF_SET_NAMES:
    case RF_SET_PATTERNS:
    case RF_SET_SUBTREE:
    case RF_SET_NONE_OR_MAP:
    default:
        rf_unreachable();
    }
    if (*ret_value < row->min || *ret_value > row->max) {
        int64_t bound = *ret_value < row->min ? row->min : row->max;
        bool    percent = row->type == RF_SET_PERCENT; /* stored in hundredths */
        snprintf(why, 160, "%s is %s the allowed %lld%s", text,
                 *ret_value < row->min ? "below" : "above",
                 (long long)(percent ? bound / 100 : bound),
                 percent                                                ? "%"
                 : row->type == RF_SET_TIME                             ? " ms"
                 : row->type == RF_SET_SIZE || row->type == RF_SET_RATE ? " bytes"
                                                                        : "");
        return rf_result(RF_CONFIG_INVALID);
    }
    return rf_result(RF_OK);
}

static bool is_list(const struct rf_setting *row)
{
    return row->type == RF_SET_ADDRESSES || row->type == RF_SET_ORIGINS ||
           row->type == RF_SET_NAMES || row->type == RF_SET_PATTERNS;
}

struct rf_result rf_setting_parse(const struct rf_setting *row, const char *text,
                                  const char *base_dir, void *ret_struct, char ret_why[160])
{
    uint8_t *target = (uint8_t *)ret_struct + row->offset;
    if (row->type == RF_SET_TEXT || row->type == RF_SET_NAME || row->type == RF_SET_PATH ||
        row->type == RF_SET_ADDRESS) {
        return parse_text(row, text, base_dir, (char *)target, ret_why);
    }
    if (row->type == RF_SET_BOOL) {
        bool yes = false;
        if (!rf_spelling_bool(rf_slice_str(text), &yes)) {
            return refuse(ret_why, "expected true or false");
        }
        memcpy(target, &yes, sizeof(yes));
        return rf_result(RF_OK);
    }
    if (row->type == RF_SET_NONE_OR_MAP) {
        bool none = strcmp(text, "none") == 0;
        if (!none) {
            return refuse(ret_why, "expected the word none, or a map");
        }
        memcpy(target, &none, sizeof(none));
        return rf_result(RF_OK);
    }
    if (is_list(row) || row->type == RF_SET_SUBTREE) {
        return refuse(ret_why, row->type == RF_SET_SUBTREE ? "expected a map" : "expected a list");
    }
    int64_t value = 0;
    RF_TRY(parse_number(row, text, &value, ret_why));
    memcpy(target, &value, sizeof(value));
    return rf_result(RF_OK);
}

/* ---- Walking the document ----------------------------------------------------------------- */

struct checker {
    const struct rf_setting  *rows;
    uint32_t                  n_rows;
    const struct rf_document *document;
    const struct rf_tree     *map; /* the root of the paths in the rows */
    void                     *target;
    struct rf_problems       *problems;
    char                      base_dir[RF_PATH_MAX + 1];
    bool                      seen[CANDIDATES_MAX];
};

static const struct rf_setting *find_row(const struct checker *checker, const char *path)
{
    for (uint32_t i = 0; i < checker->n_rows; i++) {
        if (strcmp(checker->rows[i].path, path) == 0) {
            return &checker->rows[i];
        }
    }
    return NULL;
}

static bool has_children(const struct checker *checker, const char *path)
{
    size_t n = strlen(path);
    for (uint32_t i = 0; i < checker->n_rows; i++) {
        if (strncmp(checker->rows[i].path, path, n) == 0 && checker->rows[i].path[n] == '.') {
            return true;
        }
    }
    return false;
}

static void unknown_key(const struct checker *checker, const struct rf_tree *entry,
                        const char *prefix)
{
    char        names[CANDIDATES_MAX][64];
    const char *list[CANDIDATES_MAX];
    uint32_t    n = 0;
    size_t      skip = strlen(prefix);
    for (uint32_t i = 0; i < checker->n_rows && n < CANDIDATES_MAX; i++) {
        const char *path = checker->rows[i].path;
        if (strncmp(path, prefix, skip) != 0) {
            continue;
        }
        snprintf(names[n], sizeof(names[n]), "%.*s", (int)strcspn(path + skip, "."), path + skip);
        list[n] = names[n];
        n++;
    }
    const char *meant = rf_did_you_mean(entry->key, list, n);
    rf_problem_at(checker->problems, checker->document, entry->key_line, entry->key_column,
                  "unknown key '%s%s'%s%s%s", prefix, entry->key,
                  meant == NULL ? "" : "; did you mean '", meant == NULL ? "" : meant,
                  meant == NULL ? "" : "'?");
}

/* As browsers send it: without a path, in lower case. */
static bool is_origin(const char *text)
{
    size_t scheme = strncmp(text, "https://", 8) == 0  ? 8
                    : strncmp(text, "http://", 7) == 0 ? 7
                                                       : 0;
    size_t valid = strspn(text + scheme, "abcdefghijklmnopqrstuvwxyz0123456789.-_:[]");
    return strcmp(text, "*") == 0 || (scheme != 0 && valid != 0 && text[scheme + valid] == 0);
}

/* Browsers leave the scheme's default port out of the header Origin. */
static void drop_default_port(char *origin)
{
    const char *port = strncmp(origin, "https:", 6) == 0 ? ":443" : ":80";
    char       *colon = strrchr(origin, ':');
    if (colon != NULL && strcmp(colon, port) == 0) {
        *colon = 0;
    }
}

/* Adds a word of a list. False: it is not of the list's type, or the list is full. */
static bool add_address(struct rf_addresses *addresses, enum rf_setting_type type, const char *word,
                        size_t n)
{
    if (addresses->n == RF_ADDRESSES_MAX || n > RF_ADDRESS_MAX) {
        return false;
    }
    char  *text = addresses->list[addresses->n];
    bool   bare = type == RF_SET_ADDRESSES && (memchr(word, ':', n) == NULL || word[n - 1] == ']');
    size_t size =
        (size_t)snprintf(text, RF_ADDRESS_MAX + 1, "%.*s%s", (int)n, word, bare ? PEER_PORT : "");
    bool fits = type == RF_SET_ORIGINS    ? is_origin(text)
                : type == RF_SET_NAMES    ? rf_is_name(text)
                : type == RF_SET_PATTERNS ? rf_is_name_pattern(text)
                                          : rf_schema_is_address(text);
    if (size > RF_ADDRESS_MAX || !fits) {
        return false;
    }
    if (type == RF_SET_ORIGINS) {
        drop_default_port(text);
    }
    addresses->n++;
    return true;
}

/* One text may hold several addresses, because an environment variable cannot be a list. */
static bool add_addresses(struct rf_addresses *addresses, enum rf_setting_type type,
                          const struct rf_tree *item)
{
    bool good = item->kind == RF_TREE_SCALAR;
    for (const char *at = item->text; good && *(at += strspn(at, SEPARATORS)) != 0;) {
        size_t n = strcspn(at, SEPARATORS);
        good = add_address(addresses, type, at, n);
        at += n;
    }
    return good;
}

static void take_addresses(struct checker *checker, const struct rf_setting *row,
                           const struct rf_tree *entry)
{
    struct rf_addresses *addresses =
        (struct rf_addresses *)(void *)((uint8_t *)checker->target + row->offset);
    bool list = entry->kind == RF_TREE_LIST;
    bool all = false;
    addresses->n = 0;
    /* In place of a list of patterns, `true` selects all tables and `false` none. Other words for "no" could be tables, which must stay audited. */
    if (row->type == RF_SET_PATTERNS && entry->kind == RF_TREE_SCALAR &&
        rf_spelling_bool(rf_slice_str(entry->text), &all) &&
        (all ? strlen(entry->text) > 1 : strcmp(entry->text, "false") == 0)) {
        if (all) {
            (void)add_address(addresses, row->type, "*", 1);
        }
        return;
    }
    for (uint32_t i = 0; i < (list ? entry->n_children : 1); i++) {
        const struct rf_tree *item = list ? &entry->children[i] : entry;
        if (item->refused) {
            return;
        }
        if (!add_addresses(addresses, row->type, item)) {
            rf_problem_at(checker->problems, checker->document, item->line, item->column,
                          "%s: expected at most 32 %s", row->path,
                          row->type == RF_SET_ORIGINS
                              ? "origins, such as https://app.example.com, in lower case"
                          : row->type == RF_SET_NAMES ? "names of letters, digits and . _ -"
                          : row->type == RF_SET_PATTERNS
                              ? "names of tables, or their beginnings and a *"
                              : "addresses host:port");
            return;
        }
    }
    if (addresses->n == 0 && row->type == RF_SET_ADDRESSES) {
        rf_problem_at(checker->problems, checker->document, entry->line, entry->column,
                      "%s: at least one seed is needed", row->path);
    }
}

static void take_leaf(struct checker *checker, const struct rf_setting *row,
                      const struct rf_tree *entry)
{
    char why[160];
    checker->seen[row - checker->rows] = true;
    if (entry->refused || (entry->kind == RF_TREE_EMPTY &&
                           (row->type == RF_SET_SUBTREE || row->type == RF_SET_ORIGINS ||
                            row->type == RF_SET_NAMES || row->type == RF_SET_PATTERNS))) {
        return;
    }
    if (entry->kind == RF_TREE_EMPTY) {
        rf_problem_at(checker->problems, checker->document, entry->line, entry->column,
                      "%s: no value is given; write one, or remove the key", row->path);
        return;
    }
    if (row->type == RF_SET_SUBTREE) {
        memcpy((uint8_t *)checker->target + row->offset, &entry, sizeof(entry));
        return;
    }
    if (is_list(row)) {
        take_addresses(checker, row, entry);
        return;
    }
    if (entry->kind != RF_TREE_SCALAR) {
        rf_problem_at(checker->problems, checker->document, entry->line, entry->column,
                      "%s: expected one value", row->path);
        return;
    }
    if (!rf_ok(rf_setting_parse(row, entry->text, checker->base_dir, checker->target, why))) {
        rf_problem_at(checker->problems, checker->document, entry->line, entry->column, "%s: %s",
                      row->path, why);
        return;
    }
    if (row->type == RF_SET_PATH && entry->text[0] == '$' && entry->text[1] != '{') {
        rf_warning_at(checker->problems, checker->document, entry->line, entry->column,
                      "%s: $ is a part of the name here. A variable needs braces: ${NAME}",
                      row->path);
    }
}

/* Reports a section that is not a map. That is one mistake, so its keys are not reported as missing, too. */
static void refuse_section(struct checker *checker, const struct rf_tree *entry, const char *path)
{
    size_t n = strlen(path);
    for (uint32_t i = 0; i < checker->n_rows; i++) {
        const char *row = checker->rows[i].path;
        checker->seen[i] = checker->seen[i] || (strncmp(row, path, n) == 0 && row[n] == '.');
    }
    if (!entry->refused) {
        rf_problem_at(checker->problems, checker->document, entry->line, entry->column,
                      "%s: expected a map of keys and values", path);
    }
}

/* Walks all maps. The stack is large enough: rf_tree_load limits the depth. */
static void check_map(struct checker *checker)
{
    struct frame {
        const struct rf_tree *map;
        uint32_t              at;
        char                  prefix[128];
    } stack[RF_TREE_DEPTH_MAX + 1];
    uint32_t depth = 1;
    stack[0] = (struct frame){.map = checker->map};
    while (depth > 0) {
        struct frame *frame = &stack[depth - 1];
        if (frame->at == frame->map->n_children) {
            depth--;
            continue;
        }
        const struct rf_tree *entry = &frame->map->children[frame->at++];
        char                  path[128 + 64];
        snprintf(path, sizeof(path), "%s%.63s", frame->prefix, entry->key);
        const struct rf_setting *row = find_row(checker, path);
        bool inner = has_children(checker, path) && strlen(path) < sizeof(frame->prefix) - 1;
        if (inner && entry->kind == RF_TREE_EMPTY) {
            continue; /* all keys of the section are commented out */
        }
        if (row != NULL && !(inner && entry->kind == RF_TREE_MAP)) {
            take_leaf(checker, row, entry);
        } else if (!inner) {
            unknown_key(checker, entry, frame->prefix);
        } else if (entry->kind != RF_TREE_MAP) {
            refuse_section(checker, entry, path);
        } else {
            struct frame *next = &stack[depth++];
            *next = (struct frame){.map = entry};
            snprintf(next->prefix, sizeof(next->prefix), "%.126s.", path);
        }
    }
}

/* Reports a missing key, at the innermost map of its path that exists. */
static void missing_key(const struct checker *checker, const struct rf_setting *row)
{
    const struct rf_tree *map = checker->map;
    const char           *at = row->path;
    for (size_t n = strcspn(at, "."); at[n] != 0; n = strcspn(at, ".")) {
        char name[64];
        snprintf(name, sizeof(name), "%.*s", (int)n, at);
        const struct rf_tree *inner = rf_tree_get(map, name);
        if (inner == NULL) {
            break;
        }
        map = inner;
        at += n + 1;
    }
    bool named = map->key != NULL;
    rf_problem_at(checker->problems, checker->document, named ? map->key_line : map->line,
                  named ? map->key_column : map->column, "the key '%s' is missing (%s)", row->path,
                  row->doc);
}

static void fill_defaults(struct checker *checker)
{
    char why[160];
    for (uint32_t i = 0; i < checker->n_rows; i++) {
        const struct rf_setting *row = &checker->rows[i];
        if (checker->seen[i]) {
            continue;
        }
        if (row->def == NULL) {
            missing_key(checker, row);
        } else if (row->def[0] != 0) {
            struct rf_result parsed =
                rf_setting_parse(row, row->def, checker->base_dir, checker->target, why);
            rf_assert(rf_ok(parsed));
        }
    }
}

void rf_schema_base_dir(const struct rf_document *document, char ret_dir[RF_PATH_MAX + 1])
{
    const char *slash = strrchr(document->path, '/');
    snprintf(ret_dir, RF_PATH_MAX + 1, "%.*s", slash == NULL ? 1 : (int)(slash - document->path),
             slash == NULL ? "." : document->path);
}

struct rf_result rf_schema_apply(const struct rf_setting *rows, uint32_t n_rows,
                                 const struct rf_document *document, const struct rf_tree *map,
                                 void *ret_struct, struct rf_problems *problems)
{
    rf_assert(n_rows <= CANDIDATES_MAX);
    uint32_t       before = problems->count;
    struct checker checker = {.rows = rows,
                              .n_rows = n_rows,
                              .document = document,
                              .map = map,
                              .target = ret_struct,
                              .problems = problems};
    if (map->kind != RF_TREE_MAP) { /* rf_tree_load has reported it */
        return rf_result(RF_CONFIG_INVALID);
    }
    rf_schema_base_dir(document, checker.base_dir);
    check_map(&checker);
    if (document->whole) {
        fill_defaults(&checker);
    }
    return rf_result(problems->count == before ? RF_OK : RF_CONFIG_INVALID);
}

/* ---- Differences -------------------------------------------------------------------------- */

/* Size in bytes of the setting's value in the struct. */
static size_t value_size(const struct rf_setting *row)
{
    switch (row->type) {
    case RF_SET_TEXT:
    case RF_SET_NAME:
    case RF_SET_PATH:
    case RF_SET_ADDRESS:
        return (size_t)row->max + 1;
    case RF_SET_BOOL:
    case RF_SET_NONE_OR_MAP:
        return sizeof(bool);
    case RF_SET_ADDRESSES:
    case RF_SET_ORIGINS:
    case RF_SET_NAMES:
    case RF_SET_PATTERNS:
        return sizeof(struct rf_addresses);
    case RF_SET_INT:
    case RF_SET_SIZE:
    case RF_SET_TIME:
    case RF_SET_RATE:
    case RF_SET_PERCENT:
    case RF_SET_CHOICE:
    case RF_SET_VERSION:
        return sizeof(int64_t);
    case RF_SET_SUBTREE:
    default:
        return 0;
    }
}

void rf_schema_diff(const struct rf_setting *rows, uint32_t n_rows, const void *before,
                    const void *after, void (*changed)(const struct rf_setting *row, void *user),
                    void       *user)
{
    for (uint32_t i = 0; i < n_rows; i++) {
        const uint8_t *a = (const uint8_t *)before + rows[i].offset;
        const uint8_t *b = (const uint8_t *)after + rows[i].offset;
        if (memcmp(a, b, value_size(&rows[i])) != 0) {
            changed(&rows[i], user);
        }
    }
}

bool rf_setting_format(const struct rf_setting *row, int64_t value, char ret_text[32])
{
    if (row->type == RF_SET_CHOICE || (value == 0 && row->choices != NULL)) {
        const char *word = row->choices;
        for (int64_t i = 0; i < value; i++) {
            word += strcspn(word, "|");
            rf_assert(*word == '|');
            word++;
        }
        snprintf(ret_text, 32, "%.*s", (int)strcspn(word, "|"), word);
        return true;
    }
    if (row->type == RF_SET_PERCENT) {
        snprintf(ret_text, 32, "%g%%", (double)value / 100);
        return true;
    }
    if (value == 0 && row->def != NULL && row->def[0] == 0) {
        return false;
    }
    const struct unit *best = NULL;
    const struct unit *unit = units_of(row->type);
    for (; value != 0 && unit->name != NULL; unit++) {
        best = value % unit->factor == 0 && (best == NULL || unit->factor > best->factor) ? unit
                                                                                          : best;
    }
    snprintf(ret_text, 32, "%lld%s", (long long)(best == NULL ? 0 : value / best->factor),
             best == NULL ? "" : best->name);
    return true;
}

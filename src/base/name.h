/* Names of nodes, racks, clusters and tables: safe in logs, headers, paths and URLs. */
#ifndef RF_BASE_NAME_H
#define RF_BASE_NAME_H

#include <stdbool.h>
#include <string.h>

#define RF_NAME_MAX 63u /* bytes */

/* Letters, digits, '.', '_' and '-', the first one no '.' or '-'. The empty text is one, too. */
static inline bool rf_name_check(const char *text)
{
    for (const char *at = text; *at != 0; at++) {
        bool letter = (*at >= 'a' && *at <= 'z') || (*at >= 'A' && *at <= 'Z');
        bool digit = *at >= '0' && *at <= '9';
        bool mark = *at == '_' || (at != text && (*at == '.' || *at == '-'));
        if (!letter && !digit && !mark) {
            return false;
        }
    }
    return true;
}

/* The same, with 1 to RF_NAME_MAX bytes. */
static inline bool rf_is_name(const char *text)
{
    return text[0] != 0 && strlen(text) <= RF_NAME_MAX && rf_name_check(text);
}

/* Is it a name, or the beginning of one and a '*'? */
static inline bool rf_is_name_pattern(const char *text)
{
    char   name[RF_NAME_MAX + 2] = "";
    size_t size = strlen(text);
    if (size == 0 || size >= sizeof(name)) {
        return false;
    }
    memcpy(name, text, size - (text[size - 1] == '*'));
    return rf_name_check(name);
}

static inline bool rf_name_matches(const char *pattern, const char *name)
{
    while (*pattern != '*' && *pattern == *name && *name != 0) {
        pattern++;
        name++;
    }
    return *pattern == '*' || *pattern == *name;
}

#endif

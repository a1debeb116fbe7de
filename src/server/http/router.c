#include "server/http/router.h"

#include <stdio.h>

#include "base/assert.h"
#include "config/tree.h"

#define ROUTES_MAX 128u
#define ALL_METHODS "GET, HEAD, POST, PUT, DELETE, PATCH"
#define BEFORE_MEMBER "/admin/v1/nodes/"
#define AFTER_MEMBER "/proxy"

struct rf_slice rf_router_member(struct rf_slice path)
{
    size_t start = strlen(BEFORE_MEMBER), after = strlen(AFTER_MEMBER "/");
    if (path.size <= start || memcmp(path.data, BEFORE_MEMBER, start) != 0) {
        return rf_slice(NULL, 0);
    }
    const uint8_t *end = memchr(path.data + start, '/', path.size - start);
    bool           is_proxy = end != NULL && (size_t)(path.data + path.size - end) >= after &&
                              memcmp(end, AFTER_MEMBER "/", after) == 0;
    return is_proxy ? rf_slice(path.data + start, (size_t)(end - path.data) - start)
                    : rf_slice(NULL, 0);
}

struct rf_slice rf_router_own_path(struct rf_slice path)
{
    size_t size = rf_router_member(path).size;
    size_t prefix = strlen(BEFORE_MEMBER AFTER_MEMBER) + size;
    return size == 0 ? path : rf_slice(path.data + prefix, path.size - prefix);
}

static bool matches(const char *pattern, struct rf_slice path,
                    struct rf_slice ret_captured[RF_CAPTURES_MAX])
{
    size_t   at = 0;
    uint32_t n = 0;
    while (*pattern != 0) {
        if (*pattern != '{') {
            if (at == path.size || path.data[at] != (uint8_t)*pattern) {
                return false;
            }
            at++;
            pattern++;
            continue;
        }
        size_t start = at;
        while (at < path.size && path.data[at] != '/') {
            at++;
        }
        if (at == start) {
            return false;
        }
        rf_assert(n < RF_CAPTURES_MAX);
        ret_captured[n++] = rf_slice(path.data + start, at - start);
        pattern = strchr(pattern, '}') + 1;
    }
    return at == path.size;
}

static bool is_below(const char *path, const char *folder)
{
    size_t n = strlen(folder);
    return strncmp(path, folder, n) == 0 && path[n] == '/';
}

/* A path below a known one, such as "/api/v1/item/KEY", or above one, such as "/health", means that one.
 * Paths in the same folder are compared by what follows it: "/admin/v1/" is no reason to take one word for
 * another. With no path in that folder, whole paths are compared. */
static const char *meant_path(const struct rf_routes *routes, const char *path)
{
    const char *all[ROUTES_MAX];
    const char *rests[ROUTES_MAX];
    const char *found[ROUTES_MAX];
    const char *slash = strrchr(path, '/');
    size_t      folder = slash == NULL ? 0 : (size_t)(slash - path) + 1;
    uint32_t    n_all = 0;
    uint32_t    n_rests = 0;
    rf_assert(routes->n <= ROUTES_MAX);
    for (uint32_t i = 0; i < routes->n; i++) {
        const char *known = routes->list[i].path;
        if (strchr(known, '{') != NULL) {
            continue;
        }
        if (is_below(path, known) || is_below(known, path)) {
            return known;
        }
        all[n_all++] = known;
        if (strncmp(known, path, folder) == 0) {
            rests[n_rests] = known + folder;
            found[n_rests++] = known;
        }
    }
    if (n_rests == 0) {
        return rf_did_you_mean(path, all, n_all);
    }
    const char *meant = rf_did_you_mean(path + folder, rests, n_rests);
    for (uint32_t i = 0; meant != NULL && i < n_rests; i++) {
        if (rests[i] == meant) {
            return found[i];
        }
    }
    return NULL;
}

static void describe_missing(const struct rf_routes *routes, struct rf_slice path,
                             char ret_detail[200])
{
    char text[64];
    snprintf(text, sizeof(text), "%.*s", (int)(path.size < 62 ? path.size : 62),
             (const char *)path.data);
    const char *meant = meant_path(routes, text);
    snprintf(ret_detail, 200, "no route '%s'%s%s%s", text, meant == NULL ? "" : "; did you mean '",
             meant == NULL ? "" : meant, meant == NULL ? "" : "'?");
}

/* Is this a route of the path? Of several patterns that match, the first one in the list counts: "/repairs/pause" is no repair.
 * @param pattern of the first one, for the next calls; NULL at first */
static bool is_route_of(const struct rf_route *route, struct rf_slice path, const char **pattern)
{
    struct rf_slice captured[RF_CAPTURES_MAX];
    if (*pattern == NULL && matches(route->path, path, captured)) {
        *pattern = route->path;
    }
    return *pattern != NULL && strcmp(route->path, *pattern) == 0;
}

/* The methods of the path's routes, as text for the Allow header; "": there is no such path. */
static void list_methods(const struct rf_routes *routes, struct rf_slice path, char ret_list[200])
{
    const char *pattern = NULL;
    size_t      at = 0;
    ret_list[0] = 0;
    for (uint32_t i = 0; i < routes->n; i++) {
        if (is_route_of(&routes->list[i], path, &pattern)) {
            enum rf_http_method method = routes->list[i].method;
            at +=
                (size_t)snprintf(ret_list + at, 200 - at, "%s%s", at == 0 ? "" : ", ",
                                 method == RF_HTTP_GET ? "GET, HEAD" : rf_http_method_name(method));
            rf_assert(at < 200);
        }
    }
}

enum rf_rc rf_router_find(const struct rf_routes *routes, enum rf_http_method method,
                          struct rf_slice path, const struct rf_route **ret_route,
                          char ret_detail[200])
{
    enum rf_http_method wanted = method == RF_HTTP_HEAD ? RF_HTTP_GET : method;
    const char         *pattern = NULL;
    path = rf_router_own_path(path);
    if (rf_slice_is(path, "*")) { /* OPTIONS for the whole server: no route has that method */
        snprintf(ret_detail, 200, ALL_METHODS);
        return RF_METHOD_NOT_ALLOWED;
    }
    for (uint32_t i = 0; i < routes->n; i++) {
        if (is_route_of(&routes->list[i], path, &pattern) && routes->list[i].method == wanted) {
            *ret_route = &routes->list[i];
            return RF_OK;
        }
    }
    list_methods(routes, path, ret_detail);
    if (ret_detail[0] != 0) {
        return RF_METHOD_NOT_ALLOWED;
    }
    describe_missing(routes, path, ret_detail);
    return RF_ROUTE_NOT_FOUND;
}

void rf_router_capture(const struct rf_route *route, struct rf_slice path,
                       struct rf_slice ret_captured[RF_CAPTURES_MAX])
{
    bool found = matches(route->path, rf_router_own_path(path), ret_captured);
    rf_assert(found);
}

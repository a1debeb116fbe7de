#include "server/api/admin/body.h"

#include <strings.h>

#define YAML_BODY_MAX (64u * 1024)

json_t *rf_api_body_parse(struct rf_slice body, size_t max)
{
    const char *name = NULL;
    json_t     *member = NULL;
    void       *next = NULL;
    json_t     *root = body.size > max ? NULL
                                       : json_loadb((const char *)body.data, body.size,
                                                    JSON_REJECT_DUPLICATES, NULL);
    json_object_foreach_safe (root, next, name, member) {
        if (json_is_null(member)) {
            json_object_del(root, name);
        }
    }
    return root;
}

static bool may_have_surrogate_or_null(struct rf_slice body)
{
    for (size_t i = 0; i + 3 <= body.size; i++) {
        if (body.data[i] == '\\' && strncasecmp((const char *)body.data + i + 1, "ud", 2) == 0) {
            return true;
        }
        if (i + 4 <= body.size && memcmp(body.data + i, "null", 4) == 0) {
            return true;
        }
    }
    return false;
}

static int append(const char *text, size_t size, void *space)
{
    rf_buf_append(space, text, size);
    return 0;
}

struct rf_slice rf_api_body_as_yaml(struct rf_slice body, struct rf_buf *space)
{
    json_t *root = may_have_surrogate_or_null(body) ? rf_api_body_parse(body, YAML_BODY_MAX) : NULL;
    bool    written = root != NULL && json_dump_callback(root, append, space, JSON_COMPACT) == 0 &&
                      !space->failed;
    json_decref(root);
    return written ? rf_buf_slice(space) : body;
}

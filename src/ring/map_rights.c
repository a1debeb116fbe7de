#include "ring/map_rights.h"

#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/text.h"

/* What a right takes in a map besides its name and text. */
#define OVERHEAD 8u

static struct rf_map_right *find(const struct rf_map *map, const char *name)
{
    for (uint32_t i = 0; i < map->n_rights; i++) {
        if (strcmp(map->rights[i].name, name) == 0) {
            return &map->rights[i];
        }
    }
    return NULL;
}

static uint64_t digest_of(const struct rf_map_right *right, uint64_t seed)
{
    return rf_hash64(rf_slice(right->text->data, right->text->size),
                     rf_hash64(rf_slice_str(right->name), seed));
}

uint64_t rf_map_right_digest(const struct rf_map *map, const char *name)
{
    const struct rf_map_right *right = find(map, name);
    return right == NULL ? 0 : digest_of(right, 0) | 1;
}

struct rf_slice rf_map_right_text(const struct rf_map *map, const char *name)
{
    const struct rf_map_right *right = find(map, name);
    return right == NULL ? rf_slice(NULL, 0) : rf_slice(right->text->data, right->text->size);
}

uint64_t rf_map_restores(const struct rf_map *map)
{
    uint64_t n = 0;
    return rf_slice_number(rf_map_right_text(map, RF_RIGHTS_RESTORES), &n) ? n : 0;
}

bool rf_map_right_is_note(const char *name)
{
    return strcmp(name, RF_RIGHTS_RESTORES) == 0 ||
           rf_slice_starts_with(rf_slice_str(name), rf_slice_str(RF_RIGHTS_RECEIPT));
}

void rf_map_receipt_name(const char *name, struct rf_slice text,
                         char ret_name[RF_RIGHT_NAME_MAX + 1])
{
    char        digits[RF_DECIMAL_SIZE];
    const char *hash = rf_decimal(digits, rf_hash64(text, rf_hash64(rf_slice_str(name), 0)));
    memcpy(ret_name, RF_RIGHTS_RECEIPT, sizeof(RF_RIGHTS_RECEIPT));
    memcpy(ret_name + strlen(RF_RIGHTS_RECEIPT), hash, strlen(hash) + 1);
}

/* ---- The next map --------------------------------------------------------------------------- */

size_t rf_map_rights_bytes(const struct rf_map *map)
{
    size_t bytes = 0;
    for (uint32_t i = 0; i < map->n_rights; i++) {
        bytes += OVERHEAD + strlen(map->rights[i].name) + map->rights[i].text->size;
    }
    return bytes;
}

/* Takes over the text. False without memory. */
static bool append(struct rf_map *map, const char *name, struct rf_blob *text)
{
    struct rf_map_right *grown =
        rf_mem_realloc(map->rights, sizeof(struct rf_map_right) * (map->n_rights + 1));
    rf_assert(strlen(name) <= RF_RIGHT_NAME_MAX && text != NULL);
    if (grown == NULL) {
        return false;
    }
    map->rights = grown;
    struct rf_map_right *added = &map->rights[map->n_rights++];
    *added = (struct rf_map_right){.text = text};
    memcpy(added->name, name, strlen(name) + 1);
    return true;
}

static void take_away(struct rf_map *map, struct rf_map_right *right)
{
    rf_assert(map->n_rights != 0);
    rf_blob_drop(right->text);
    memmove(right, right + 1, sizeof(*right) * (size_t)(map->rights + map->n_rights - (right + 1)));
    map->n_rights--;
}

static bool is_inactive(const char *name)
{
    return name[0] == RF_RIGHT_INACTIVE[0];
}

/* The inactive entry for an active name, or the reverse. NULL: there is none. */
static struct rf_map_right *find_twin(const struct rf_map *map, const char *name)
{
    char twin[RF_RIGHT_NAME_MAX + 2] = RF_RIGHT_INACTIVE;
    rf_assert(strlen(name) <= RF_RIGHT_NAME_MAX);
    memcpy(twin + 1, name, strlen(name));
    return find(map, is_inactive(name) ? name + 1 : twin);
}

/* The names grow by a byte, which may take the map slightly above RF_RIGHTS_BYTES_MAX. */
static void deactivate_all(struct rf_map *map)
{
    /* Release 0.4.0 may have added an active twin, which is then the newer one. */
    for (uint32_t i = map->n_rights; i-- > 0;) {
        if (is_inactive(map->rights[i].name) && find_twin(map, map->rights[i].name) != NULL) {
            take_away(map, &map->rights[i]);
        }
    }
    for (uint32_t i = 0; i < map->n_rights; i++) {
        char  *name = map->rights[i].name;
        size_t size = strlen(name);
        if (!is_inactive(name) && !rf_map_right_is_note(name) && size < RF_RIGHT_NAME_MAX) {
            memmove(name + 1, name, size + 1);
            name[0] = RF_RIGHT_INACTIVE[0];
        }
    }
}

static const char *set_text(struct rf_map *map, const char *name, struct rf_slice text)
{
    struct rf_map_right *right = find(map, name);
    bool                 is_restore = strcmp(name, RF_RIGHTS_RESTORES) == 0;
    size_t               more = OVERHEAD + strlen(name) + text.size;
    if (text.size > RF_RIGHT_TEXT_MAX ||
        (rf_map_rights_bytes(map) + more > RF_RIGHTS_BYTES_MAX && !is_restore)) {
        return "the cluster has too many roles and tokens: together they may have 128 KiB. Remove "
               "those that nobody uses";
    }
    struct rf_blob *blob = rf_blob_copy(text);
    if (blob == NULL || (right == NULL && !append(map, name, blob))) {
        rf_blob_drop(blob);
        return "out of memory";
    }
    if (right != NULL) {
        rf_blob_drop(right->text);
        right->text = blob;
    }
    struct rf_map_right *twin = find_twin(map, name);
    if (twin != NULL) {
        take_away(map, twin);
    }
    if (is_restore) {
        deactivate_all(map);
    }
    return NULL;
}

/* Adds an inactive role or token with its receipt, or neither. */
static const char *offer(struct rf_map *map, const char *name, struct rf_slice text)
{
    char receipt[RF_RIGHT_NAME_MAX + 1];
    rf_map_receipt_name(name, text, receipt);
    bool        is_new = find(map, receipt) == NULL;
    const char *why = is_new ? set_text(map, receipt, rf_slice_str("1")) : NULL;
    if (why != NULL) {
        return why;
    }
    why = set_text(map, name, text);
    if (why != NULL && is_new) {
        take_away(map, find(map, receipt));
    }
    return why;
}

const char *rf_map_grant(struct rf_map *map, const char *name, struct rf_slice text)
{
    struct rf_map_right *right = find(map, name);
    bool                 activates = is_inactive(name) && rf_slice_is(text, RF_RIGHT_ACTIVATE);
    const char          *why = NULL;
    if (right == NULL && (text.size == 0 || activates)) {
        why = "it does not exist";
    } else if (text.size == 0) {
        take_away(map, right);
    } else if (is_inactive(name) && find_twin(map, name) != NULL) {
        why = "an active one has this name";
    } else if (activates) {
        memmove(right->name, right->name + 1, strlen(right->name));
    } else {
        why = is_inactive(name) ? offer(map, name, text) : set_text(map, name, text);
    }
    map->epoch += why == NULL;
    return why;
}

/* ---- Copies and bytes ----------------------------------------------------------------------- */

void rf_map_rights_fini(struct rf_map *map)
{
    for (uint32_t i = 0; i < map->n_rights; i++) {
        rf_blob_drop(map->rights[i].text);
    }
    rf_mem_free(map->rights);
    map->rights = NULL;
    map->n_rights = 0;
}

struct rf_result rf_map_rights_copy(const struct rf_map *map, struct rf_map *ret_copy)
{
    ret_copy->rights = NULL;
    ret_copy->n_rights = 0;
    if (map->n_rights == 0) {
        return rf_result(RF_OK);
    }
    ret_copy->rights = RF_NEW_ARRAY(struct rf_map_right, map->n_rights);
    if (ret_copy->rights == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    for (; ret_copy->n_rights < map->n_rights; ret_copy->n_rights++) {
        struct rf_map_right *right = &ret_copy->rights[ret_copy->n_rights];
        *right = map->rights[ret_copy->n_rights];
        right->text = rf_blob_take(right->text);
    }
    return rf_result(RF_OK);
}

void rf_map_rights_encode(struct rf_buf *buf, const struct rf_map *map)
{
    rf_put_varint(buf, map->n_rights);
    for (uint32_t i = 0; i < map->n_rights; i++) {
        const struct rf_map_right *right = &map->rights[i];
        rf_put_text(buf, right->name);
        rf_put_slice16(buf, rf_slice(right->text->data, right->text->size));
    }
}

struct rf_result rf_map_rights_decode(struct rf_reader *reader, struct rf_map *ret_map)
{
    uint64_t n = rf_get_varint(reader);
    rf_assert(ret_map->rights == NULL && ret_map->n_rights == 0);
    if (reader->bad || n > RF_RIGHTS_BYTES_MAX / OVERHEAD || n > reader->rest.size) {
        return rf_result(RF_CORRUPT);
    }
    for (uint64_t i = 0; i < n; i++) {
        char name[RF_RIGHT_NAME_MAX + 1] = "";
        rf_get_text(reader, name, RF_RIGHT_NAME_MAX);
        struct rf_slice text = rf_get_slice16(reader);
        if (reader->bad || name[0] == 0 || text.size == 0 || text.size > RF_RIGHT_TEXT_MAX ||
            find(ret_map, name) != NULL) {
            rf_map_rights_fini(ret_map);
            return rf_result(RF_CORRUPT);
        }
        struct rf_blob *blob = rf_blob_copy(text);
        if (blob == NULL || !append(ret_map, name, blob)) {
            rf_blob_drop(blob);
            rf_map_rights_fini(ret_map);
            return rf_result(RF_NO_MEMORY);
        }
    }
    return rf_result(RF_OK);
}

uint64_t rf_map_rights_digest(const struct rf_map *map, uint64_t seed)
{
    uint64_t digest = seed;
    for (uint32_t i = 0; i < map->n_rights; i++) {
        digest = digest_of(&map->rights[i], digest);
    }
    return digest;
}

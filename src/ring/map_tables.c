#include "ring/map_tables.h"

#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/name.h"
#include "ring/features.h"
#include "store_api/store_op.h"

#define DEFINED_FORMAT 2u /* of the file; the first one has no number, and ends with the tables */
static const char too_many[] =
    "the cluster has had 4096 names of tables, and never forgets one: use the name of a table that "
    "was dropped";

uint64_t rf_table_id(const char *name, uint32_t incarnation)
{
    uint64_t id = rf_hash64(rf_slice_str(name), incarnation);
    rf_assert(incarnation != 0);
    return id < RF_TABLE_FIRST_USER ? id + RF_TABLE_FIRST_USER : id;
}

static struct rf_map_table *find(const struct rf_map *map, const char *name)
{
    for (uint32_t t = 0; t < map->n_tables; t++) {
        if (strcmp(map->tables[t].name, name) == 0) {
            return &map->tables[t];
        }
    }
    return NULL;
}

const struct rf_map_table *rf_map_table(const struct rf_map *map, const char *name)
{
    return find(map, name);
}

bool rf_map_has_dropped(const struct rf_map *map, uint64_t table)
{
    for (uint32_t t = 0; t < map->n_tables; t++) {
        const struct rf_map_table *one = &map->tables[t];
        uint32_t last = one->text == NULL ? one->incarnation : one->incarnation - 1;
        for (uint32_t i = 1; i <= last; i++) {
            if (rf_table_id(one->name, i) == table) {
                return true;
            }
        }
    }
    return false;
}

/* ---- The next map --------------------------------------------------------------------------- */

size_t rf_map_text_bytes(const struct rf_map *map, bool of_files)
{
    size_t bytes = 0;
    for (uint32_t t = 0; t < map->n_tables; t++) {
        const struct rf_map_table *table = &map->tables[t];
        if ((table->file_ms != 0) == of_files) {
            bytes += table->text == NULL ? 0 : table->text->size;
            bytes += table->next == NULL ? 0 : table->next->size;
        }
    }
    return bytes;
}

/* NULL without memory. */
static struct rf_map_table *append(struct rf_map *map, const char *name)
{
    rf_assert(find(map, name) == NULL && map->n_tables < RF_MAP_TABLES_MAX);
    struct rf_map_table *grown =
        rf_mem_realloc(map->tables, sizeof(struct rf_map_table) * (map->n_tables + 1));
    if (grown == NULL) {
        return NULL;
    }
    map->tables = grown;
    struct rf_map_table *added = &map->tables[map->n_tables++];
    *added = (struct rf_map_table){.incarnation = 1};
    rf_assert(strlen(name) <= RF_NAME_MAX);
    memcpy(added->name, name, strlen(name) + 1);
    return added;
}

const char *rf_map_define(struct rf_map *map, const char *name, struct rf_slice text,
                          bool of_restore)
{
    struct rf_map_table *table = find(map, name);
    rf_assert(name[0] != 0 && text.size != 0);
    if (text.size > RF_TABLE_TEXT_MAX ||
        rf_map_text_bytes(map, false) + text.size >
            (of_restore ? RF_RESTORED_TEXTS_MAX : RF_TABLE_TEXTS_MAX)) {
        return "the definitions of all tables are too long; leave out comments and values that are "
               "defaults";
    }
    if (table != NULL && table->next != NULL) {
        return "the table's replicas are being streamed to other nodes; try again when that is done";
    }
    bool again = table != NULL && table->text == NULL;
    if (table == NULL && map->n_tables == RF_MAP_TABLES_MAX) {
        return too_many;
    }
    if (again && table->incarnation == RF_INCARNATIONS_MAX) {
        return "tables of this name were dropped too often: use another name";
    }
    struct rf_blob *blob = rf_blob_copy(text);
    table = table != NULL || blob == NULL ? table : append(map, name);
    if (blob == NULL || table == NULL) {
        rf_blob_drop(blob);
        return "out of memory";
    }
    table->incarnation += again;
    rf_blob_drop(table->text);
    table->text = blob;
    table->file_ms = 0;
    map->epoch++;
    map->layout = rf_map_is_moving(map) ? map->epoch : map->layout; /* nodes may copy it only now */
    return NULL;
}

void rf_map_note_created(struct rf_map *map, const char *name, uint64_t wall_ms)
{
    find(map, name)->created_ms = (map->features & RF_FEATURE_RESTORE_UNTIL) != 0 ? wall_ms : 0;
}

const char *rf_map_reshape(struct rf_map *map, const char *name, struct rf_slice present,
                           struct rf_slice text)
{
    if (rf_map_is_moving(map)) {
        return "data is being streamed to other nodes; try again when that is done, or cancel it";
    }
    if (text.size > RF_TABLE_TEXT_MAX ||
        rf_map_text_bytes(map, false) + present.size + text.size > RF_TABLE_TEXTS_MAX) {
        return "the definitions of all tables are too long; leave out comments and values that are "
               "defaults";
    }
    struct rf_blob *next = rf_blob_copy(text);
    const char     *why =
        next == NULL ? "out of memory" : rf_map_define(map, name, present, false); /* epoch + 1 */
    if (why != NULL) {
        rf_blob_drop(next);
        return why;
    }
    find(map, name)->next = next;
    map->layout = map->epoch;
    return NULL;
}

void rf_map_note_places(struct rf_map *map, const char *name, uint64_t places, uint64_t next_places)
{
    struct rf_map_table *table = find(map, name);
    rf_assert(table != NULL && (table->next != NULL || next_places == 0));
    table->places = places;
    table->next_places = next_places;
}

bool rf_map_tables_moving(const struct rf_map *map)
{
    bool moving = false;
    for (uint32_t t = 0; t < map->n_tables; t++) {
        moving = moving || map->tables[t].next != NULL;
    }
    return moving;
}

uint32_t rf_map_tables_end(struct rf_map *map, bool done)
{
    uint32_t n = 0;
    for (uint32_t t = 0; t < map->n_tables; t++) {
        struct rf_map_table *table = &map->tables[t];
        if (table->next != NULL) {
            rf_assert(table->text != NULL);
            rf_blob_drop(done ? table->text : table->next);
            table->text = done ? table->next : table->text;
            table->next = NULL;
            table->places = done ? table->next_places : table->places;
            table->next_places = 0;
            n++;
        }
    }
    return n;
}

const char *rf_map_drop(struct rf_map *map, const char *name)
{
    struct rf_map_table *table = find(map, name);
    bool                 moving = rf_map_is_moving(map);
    if (table != NULL && table->text == NULL) {
        return "the table was dropped already";
    }
    if (table == NULL && map->n_tables == RF_MAP_TABLES_MAX) {
        return "the cluster has had 4096 names of tables, and cannot record another dropped one: delete the "
               "table definition file on all nodes, and restart them";
    }
    table = table != NULL ? table : append(map, name);
    if (table == NULL) {
        return "out of memory";
    }
    rf_blob_drop(table->text);
    rf_blob_drop(table->next);
    rf_blob_drop(table->unfilled);
    table->text = NULL;
    table->next = NULL;
    table->unfilled = NULL;
    table->places = 0;
    table->next_places = 0;
    table->file_ms = 0;
    table->created_ms = 0;
    map->epoch++;
    /* Its ranges may be on their way to other nodes: these begin the step again, without it. */
    map->layout = moving ? map->epoch : map->layout;
    return NULL;
}

static bool is_edited(const struct rf_map_table *table, const struct rf_map_table *file)
{
    return table->file_ms != 0 && file->file_ms > table->file_ms &&
           !rf_slice_eq(rf_slice(table->text->data, table->text->size),
                        rf_slice(file->text->data, file->text->size));
}

bool rf_map_adopt(struct rf_map *map, const struct rf_map_table *files, uint32_t n, bool edits)
{
    size_t bytes = rf_map_text_bytes(map, true);
    bool   changed = false;
    for (const struct rf_map_table *file = files; file != files + n; file++) {
        struct rf_map_table *table = find(map, file->name);
        bool                 wanted =
            table == NULL ? map->n_tables < RF_MAP_TABLES_MAX : edits && is_edited(table, file);
        size_t freed = table == NULL || !wanted ? 0 : table->text->size;
        rf_assert(file->file_ms != 0 && file->text->size != 0);
        if (!wanted || (file->needs & ~map->features) != 0 ||
            file->text->size > RF_TABLE_TEXT_MAX ||
            bytes - freed + file->text->size > RF_TABLE_FILES_MAX) {
            continue;
        }
        if (table == NULL) {
            table = append(map, file->name);
            if (table == NULL) {
                break;
            }
            table->places = file->places;
            /* A step under way begins again, because the arriving owners copy the table only now. */
            map->layout = rf_map_is_moving(map) ? map->epoch + 1 : map->layout;
        }
        rf_blob_drop(table->text);
        table->text = rf_blob_take(file->text);
        table->file_ms = file->file_ms;
        bytes += file->text->size - freed;
        changed = true;
    }
    return changed;
}

/* ---- Copies and bytes ----------------------------------------------------------------------- */

void rf_map_tables_fini(struct rf_map *map)
{
    for (uint32_t t = 0; t < map->n_tables; t++) {
        rf_blob_drop(map->tables[t].text);
        rf_blob_drop(map->tables[t].next);
        rf_blob_drop(map->tables[t].unfilled);
    }
    rf_mem_free(map->tables);
    map->tables = NULL;
    map->n_tables = 0;
}

struct rf_result rf_map_tables_copy(const struct rf_map *map, struct rf_map *ret_copy)
{
    ret_copy->tables = NULL;
    ret_copy->n_tables = 0;
    if (map->n_tables == 0) {
        return rf_result(RF_OK);
    }
    ret_copy->tables = RF_NEW_ARRAY(struct rf_map_table, map->n_tables);
    if (ret_copy->tables == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    for (; ret_copy->n_tables < map->n_tables; ret_copy->n_tables++) {
        struct rf_map_table *table = &ret_copy->tables[ret_copy->n_tables];
        *table = map->tables[ret_copy->n_tables];
        table->text = table->text == NULL ? NULL : rf_blob_take(table->text);
        table->next = table->next == NULL ? NULL : rf_blob_take(table->next);
        rf_blob_take(table->unfilled);
    }
    return rf_result(RF_OK);
}

static void put_text(struct rf_buf *buf, const struct rf_blob *text)
{
    rf_put_u32(buf, text == NULL ? 0 : (uint32_t)text->size);
    if (text != NULL) {
        rf_buf_append(buf, text->data, text->size);
    }
}

void rf_map_tables_encode(struct rf_buf *buf, const struct rf_map *map)
{
    rf_put_varint(buf, map->n_tables);
    for (uint32_t t = 0; t < map->n_tables; t++) {
        const struct rf_map_table *table = &map->tables[t];
        rf_put_text(buf, table->name);
        rf_put_varint(buf, table->incarnation);
        put_text(buf, table->text);
        put_text(buf, table->next);
        rf_put_u64(buf, table->places);
        rf_put_u64(buf, table->next_places);
    }
}

/* False without memory. */
static bool copy_text(struct rf_slice text, struct rf_blob **ret_text)
{
    *ret_text = text.size == 0 ? NULL : rf_blob_copy(text);
    return text.size == 0 || *ret_text != NULL;
}

#define NAME_BUCKETS (2u * RF_MAP_TABLES_MAX)

/* Enters the map's last table into a hash set of indexes + 1. False: one before it has its name. */
static bool is_unique(const struct rf_map *map, uint16_t names[NAME_BUCKETS])
{
    const char *name = map->tables[map->n_tables - 1].name;
    uint64_t    at = rf_hash64(rf_slice_str(name), 0) % NAME_BUCKETS;
    for (; names[at] != 0; at = (at + 1) % NAME_BUCKETS) {
        if (strcmp(map->tables[names[at] - 1].name, name) == 0) {
            return false;
        }
    }
    names[at] = (uint16_t)map->n_tables;
    return true;
}

struct rf_result rf_map_tables_decode(struct rf_reader *reader, struct rf_map *ret_map)
{
    uint64_t n = rf_get_varint(reader);
    rf_assert(ret_map->tables == NULL && ret_map->n_tables == 0);
    if (reader->bad || n > RF_MAP_TABLES_MAX || n > reader->rest.size) {
        return rf_result(RF_CORRUPT);
    }
    ret_map->tables = n == 0 ? NULL : RF_NEW_ARRAY(struct rf_map_table, n);
    if (n != 0 && ret_map->tables == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    uint16_t names[NAME_BUCKETS] = {0};
    while (ret_map->n_tables < n) {
        struct rf_map_table *table = &ret_map->tables[ret_map->n_tables++];
        char                *name = table->name;
        rf_get_text(reader, name, RF_NAME_MAX);
        uint64_t        incarnation = rf_get_varint(reader);
        struct rf_slice text = rf_get_bytes(reader, rf_get_u32(reader));
        struct rf_slice next = rf_get_bytes(reader, rf_get_u32(reader));
        uint64_t        places = rf_get_u64(reader);
        uint64_t        next_places = rf_get_u64(reader);
        if (reader->bad || (text.size == 0 && next.size != 0) || next.size > RF_TABLE_TEXT_MAX ||
            name[0] == 0 || !rf_name_check(name) || !is_unique(ret_map, names) ||
            incarnation == 0 || incarnation > RF_INCARNATIONS_MAX ||
            text.size > RF_TABLE_TEXT_MAX) {
            rf_map_tables_fini(ret_map);
            return rf_result(RF_CORRUPT);
        }
        if (!copy_text(text, &table->text) || !copy_text(next, &table->next)) {
            rf_map_tables_fini(ret_map);
            return rf_result(RF_NO_MEMORY);
        }
        table->incarnation = (uint32_t)incarnation;
        table->places = places;
        table->next_places = next_places;
    }
    return rf_result(RF_OK);
}

void rf_map_sources_encode(struct rf_buf *buf, const struct rf_map *map)
{
    for (uint32_t t = 0; t < map->n_tables; t++) {
        rf_put_varint(buf, map->tables[t].file_ms);
    }
}

void rf_map_sources_decode(struct rf_reader *reader, struct rf_map *map)
{
    for (uint32_t t = 0; t < map->n_tables; t++) {
        struct rf_map_table *table = &map->tables[t];
        table->file_ms = rf_get_varint(reader);
        reader->bad = reader->bad ||
                      (table->file_ms != 0 &&
                       (table->text == NULL || table->next != NULL || table->incarnation != 1));
    }
}

bool rf_map_has_created(const struct rf_map *map)
{
    bool has = false;
    for (uint32_t t = 0; !has && t < map->n_tables; t++) {
        has = map->tables[t].created_ms != 0;
    }
    return has;
}

void rf_map_created_encode(struct rf_buf *buf, const struct rf_map *map)
{
    for (uint32_t t = 0; t < map->n_tables; t++) {
        rf_put_varint(buf, map->tables[t].created_ms);
    }
}

void rf_map_created_decode(struct rf_reader *reader, struct rf_map *map)
{
    for (uint32_t t = 0; t < map->n_tables; t++) {
        map->tables[t].created_ms = rf_get_varint(reader);
    }
    reader->bad = reader->bad || !rf_map_has_created(map);
}

static uint64_t digest_of(const struct rf_map_table *table, uint64_t seed)
{
    uint64_t places[3] = {table->places, table->next_places, table->file_ms};
    uint64_t digest = rf_hash64(rf_slice_str(table->name), seed ^ table->incarnation);
    digest = rf_hash64(rf_slice(places, sizeof(places)), digest);
    if (table->next != NULL) {
        digest = rf_hash64(rf_slice(table->next->data, table->next->size), digest);
    }
    return table->text == NULL ? rf_hash64(rf_slice_str("dropped"), digest)
                               : rf_hash64(rf_slice(table->text->data, table->text->size), digest);
}

uint64_t rf_map_definition_digest(const struct rf_map_table *table)
{
    return digest_of(table, 0) | 1;
}

uint64_t rf_map_table_digest(const struct rf_map *map, const char *name)
{
    const struct rf_map_table *table = find(map, name);
    return table == NULL ? 0 : rf_map_definition_digest(table);
}

uint64_t rf_map_tables_digest(const struct rf_map *map, uint64_t seed)
{
    uint64_t digest = seed;
    for (uint32_t t = 0; t < map->n_tables; t++) {
        digest = digest_of(&map->tables[t], digest) + map->tables[t].created_ms;
    }
    return digest;
}

/* ---- The file ------------------------------------------------------------------------------- */

void rf_map_tables_write(struct rf_buf *buf, const struct rf_map *map)
{
    struct rf_buf tables = {0};
    rf_map_tables_encode(&tables, map);
    if (rf_map_text_bytes(map, true) != 0) {
        rf_put_u8(&tables, DEFINED_FORMAT);
        rf_map_sources_encode(&tables, map);
    }
    rf_put_u64(buf, rf_hash64(rf_buf_slice(&tables), 0));
    rf_buf_append_slice(buf, rf_buf_slice(&tables));
    buf->failed = buf->failed || tables.failed;
    rf_buf_fini(&tables);
}

bool rf_map_tables_read(struct rf_slice content, struct rf_map *ret_map)
{
    struct rf_reader reader = rf_reader(content);
    uint64_t         digest = rf_get_u64(&reader);
    if (content.size < 8 || digest != rf_hash64(reader.rest, 0) ||
        !rf_ok(rf_map_tables_decode(&reader, ret_map))) {
        return false;
    }
    if (reader.rest.size != 0) {
        reader.bad = rf_get_u8(&reader) != DEFINED_FORMAT;
        rf_map_sources_decode(&reader, ret_map);
    }
    if (reader.bad) {
        rf_map_tables_fini(ret_map);
    }
    return !reader.bad;
}

/* The tables of a map: definitions on which the members have agreed (core/control/topology/README.md). Pure functions. Thread: any.
 * Blocks: no. */
#ifndef RF_RING_MAP_TABLES_H
#define RF_RING_MAP_TABLES_H

#include "base/blob.h"
#include "format/codec.h"
#include "ring/map.h"

#define RF_TABLE_TEXT_MAX 16384u /* bytes of a definition */
#define RF_TABLE_TEXTS_MAX                                                                         \
    262144u /* bytes of all definitions: every change of the map carries them */
#define RF_TABLE_FILES_MAX 524288u /* bytes of those from table files, which come on top */
/* For a restore, in place of RF_TABLE_TEXTS_MAX: it applies the definitions of both kinds, each with its progress. */
#define RF_RESTORED_TEXTS_MAX 1048576u
#define RF_MAP_TABLES_MAX 4096u /* with those that were dropped */
#define RF_INCARNATIONS_MAX 65535u

/* A table that operators have defined while the cluster ran, or that a member has as a file. Those that were dropped stay in the map, so that their rows
 * never return, also when a table of the same name is made again. */
struct rf_map_table {
    char            name[RF_NAME_MAX + 1];
    uint32_t        incarnation; /* 1 …; a table that is made again after a drop has a higher one */
    struct rf_blob *text; /* the definition, as in a table file; NULL: the table was dropped */
    /* Its number of copies, quorums or placement change: the definition after the step under way. Else NULL */
    struct rf_blob *next;
    /* rf_ring_fingerprint of the plugin that places the copies, now and after the step under way; 0: not known */
    uint64_t places, next_places;
    /* The text is that of a table file, which was written at this time. Nodes with a file of their own take from it only what decides
     * where rows lie. 0: it was given to `table apply`, or the table was dropped, and no file counts */
    uint64_t file_ms;
    /* Only of a file that a node offers: the features (ring/features.h) of its settings */
    uint32_t needs;
    /* When `table apply` or a restore created this incarnation, for point-in-time recovery. 0: unknown, or the table was dropped. It is no part of
     * the definition's digest. */
    uint64_t created_ms;
    /* ring/map_unfilled.h. It is no part of the definition, nor of its digest */
    struct rf_blob *unfilled;
};

/* The value of `places` that names a placement plugin by the bytes of its file. It is even, and fingerprints are odd. */
static inline uint64_t rf_places_of_file(uint64_t content_hash)
{
    return (content_hash | 2) & ~UINT64_C(1);
}

/* May a plugin be the version that `places` names? 0 stands for a value that is not known, which fits all.
 * @param replaced_hash rf_places_of_file of another file whose placement the plugin declares to reproduce; 0: none */
static inline bool rf_places_fit(uint64_t places, uint64_t fingerprint, uint64_t content_hash,
                                 uint64_t replaced_hash)
{
    return places % 2 == 0
               ? places == 0 || places == rf_places_of_file(content_hash) || places == replaced_hash
               : fingerprint == 0 || places == fingerprint;
}

/* Id of a table, from which all nodes know it. */
uint64_t rf_table_id(const char *name, uint32_t incarnation);

/* NULL: the map has no table of that name. */
const struct rf_map_table *rf_map_table(const struct rf_map *map, const char *name);
/* A number for the table as it is in the map; 0: it is not there. */
uint64_t rf_map_table_digest(const struct rf_map *map, const char *name);
/* The same, without the search for the name. */
uint64_t rf_map_definition_digest(const struct rf_map_table *table);
/* Bytes of the definitions. @param of_files those of table files; else all others */
size_t rf_map_text_bytes(const struct rf_map *map, bool of_files);
/* Was the table with this id dropped? */
bool rf_map_has_dropped(const struct rf_map *map, uint64_t table);

/* The next map (as in map.h), with another definition of the table. The caller has checked the text.
 * @param of_restore it, or the former one, has the progress of a restore, for which there is more room */
const char *rf_map_define(struct rf_map *map, const char *name, struct rf_slice text,
                          bool of_restore);
/* Completes a definition that rf_map_define or rf_map_reshape has taken. */
void rf_map_note_places(struct rf_map *map, const char *name, uint64_t places,
                        uint64_t next_places);
/* Records when rf_map_define created the table, if the map has the feature for that. */
void rf_map_note_created(struct rf_map *map, const char *name, uint64_t wall_ms);
/* The next map, in which a step begins: the table's copies are placed anew, or its quorums change. When the step is done, the table
 * has the definition `text`. @param present its definition until then */
const char *rf_map_reshape(struct rf_map *map, const char *name, struct rf_slice present,
                           struct rf_slice text);
/* The next map, without the table. One that the map does not have is in files of the nodes, and is dropped as well. */
const char *rf_map_drop(struct rf_map *map, const char *name);
/* Takes in the tables that the map does not have, as far as it has room and their features. The epoch stays, and the caller raises it. Returns whether
 * anything has changed.
 * @param files each with name, text, places, file_ms and needs
 * @param edits also takes a file that was written later than the one in the map. The caller has checked that it places rows alike */
bool rf_map_adopt(struct rf_map *map, const struct rf_map_table *files, uint32_t n, bool edits);

/* The content of the file `definitions` in a node's data directory: src/format/doc/definitions.md. */
#define RF_DEFINED_FILE "definitions"
#define RF_DEFINED_MAX (2u << 20)
void rf_map_tables_write(struct rf_buf *buf, const struct rf_map *map);
/* Sets the tables of `ret_map`, which has none yet. False: the content is damaged, or there is no memory. */
bool rf_map_tables_read(struct rf_slice content, struct rf_map *ret_map);

/* ---- Parts of the functions of map.h that are about tables. */
bool rf_map_tables_moving(const struct rf_map *map);
/* The step is done, or dropped. Returns the number of tables that were to change. */
uint32_t rf_map_tables_end(struct rf_map *map, bool done);
void     rf_map_tables_fini(struct rf_map *map);
/* RF_OK, RF_NO_MEMORY. */
RF_CHECKED struct rf_result rf_map_tables_copy(const struct rf_map *map, struct rf_map *ret_copy);
void                        rf_map_tables_encode(struct rf_buf *buf, const struct rf_map *map);
/* Sets the tables of `ret_map`, which has none yet. RF_OK, RF_CORRUPT, RF_NO_MEMORY. */
RF_CHECKED struct rf_result rf_map_tables_decode(struct rf_reader *reader, struct rf_map *ret_map);
/* Where the tables come from: their file_ms. */
void rf_map_sources_encode(struct rf_buf *buf, const struct rf_map *map);
void rf_map_sources_decode(struct rf_reader *reader, struct rf_map *map);
/* The creation times of the tables. */
bool     rf_map_has_created(const struct rf_map *map);
void     rf_map_created_encode(struct rf_buf *buf, const struct rf_map *map);
void     rf_map_created_decode(struct rf_reader *reader, struct rf_map *map);
uint64_t rf_map_tables_digest(const struct rf_map *map, uint64_t seed);

#endif

/* The *name* of a row is a hash of all its bytes, and a unit is a set of names. Each backup stores which names came and which went.
 * Versions play no part in that, so late writes, repairs and purged deletes cannot mislead it. */
#ifndef RF_CLI_BACKUP_NAMES_H
#define RF_CLI_BACKUP_NAMES_H

#include "cli/backup/index.h"
#include "format/row_page.h"

/* All zero is the empty set. */
struct rf_names {
    struct rf_buf sorted;
    uint8_t      *found;         /* for each name: has rf_names_find met it? */
    bool          keeps_origins; /* set before it is loaded, for rf_names_drop_dead */
    struct rf_buf came; /* for each change: the size of the names that it has brought, and these */
};

enum rf_found { RF_NAME_UNKNOWN, RF_NAME_FOUND, RF_NAME_FOUND_AGAIN };

/* @param row encoded */
void rf_row_name(struct rf_slice row, uint8_t ret_name[RF_ROW_NAME]);
void rf_tally_add(struct rf_tally *tally, const uint8_t name[RF_ROW_NAME], size_t bytes);

/* Applies the unit's changes in turn to the empty set, and checks the result against its tally. The set is to be freed in any case. */
bool          rf_names_load(struct rf_repository *repository, const struct rf_unit *unit,
                            struct rf_names *names, struct rf_err *error);
bool          rf_names_have(const struct rf_names *names, const uint8_t name[RF_ROW_NAME]);
enum rf_found rf_names_find(struct rf_names *names, const uint8_t name[RF_ROW_NAME]);
/* Writes the change in which the names go that were not found, and those of `came` come. Sorts `came`. Writes nothing if that
 * changes nothing. */
void rf_names_write_change(const struct rf_names *names, uint8_t *came, size_t n_came,
                           struct rf_buf *ret_change);
/* Takes the pieces of those earlier backups out of the unit, of whose rows none was found. If none at all was, the unit and the set are
 * empty afterwards. @param unit the one that the names were loaded from, or a copy */
void rf_names_drop_dead(struct rf_names *names, struct rf_unit *unit);
void rf_names_fini(struct rf_names *names);

/* Gets a row of a unit, encoded. False ends the reading. */
typedef bool rf_unit_row_fn(void *user, struct rf_slice row, struct rf_err *error);
/* Gives `take` each row that the unit had at the time of the backup, once. Fails at the end if they are not all there. */
bool rf_unit_read(struct rf_repository *repository, const struct rf_unit *unit,
                  rf_unit_row_fn *take, void *user, struct rf_err *error);

#endif

/* Makes an item of any JSON object, whose key fields give the key. Thread: owner. Blocks: no. */
#ifndef RF_CLI_IMPORT_DOCUMENT_H
#define RF_CLI_IMPORT_DOCUMENT_H

#include "cli/import/form.h"
#include "cli/import/import_item.h"

/* Begins as all zero, but for the first two members. */
struct rf_document {
    const struct rf_form *form;
    struct rf_slice       delimiter; /* between the parts of a key */
    struct rf_buf         record;    /* the result, for rf_import_item_parse */
    uint64_t n_split; /* keys with the delimiter within a part that is not their last */
    /* What follows is private. */
    struct rf_buf plain, key;
    size_t        n_parts, last_part; /* the latter is an offset in `key` */
    bool          is_split;
};

/* Makes document->record. False: the object is wrong. @param fields the form's key fields, as the input spells them */
bool rf_document_take(struct rf_document *document, struct rf_slice object,
                      const char *const *fields, char ret_why[RF_IMPORT_WHY]);
void rf_document_fini(struct rf_document *document);

#endif

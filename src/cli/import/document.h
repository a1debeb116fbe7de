/* Converts any JSON object to an item, whose key is built from the object's --key-field members. Thread: owner. Blocks: no. */
#ifndef RF_CLI_IMPORT_DOCUMENT_H
#define RF_CLI_IMPORT_DOCUMENT_H

#include "cli/import/form.h"
#include "cli/import/import_item.h"
#include "cli/import/key_set.h"

/* The state of the converter. It starts zero-initialised, except for the first three members. */
struct rf_document {
    const struct rf_form *form;
    struct rf_slice       delimiter;   /* separates the parts of a key */
    size_t                group_parts; /* as in struct rf_import_target */
    struct rf_buf         record;      /* the result, for rf_import_item_parse */
    uint64_t
        written_us; /* if the object is a change in an incremental export, its time; otherwise 0 */
    uint64_t n_split; /* counts keys with the delimiter inside a part other than the last */
    /* The objects with a time in --expires-field: within the longest TTL, and beyond it. */
    uint64_t n_expiring, n_distant;
    /* Describes the first key part that does not sort as its values do, or is empty. */
    char misorder[RF_IMPORT_WHY];
    /* An attribute of a DynamoDB table's primary key that no --key-field names, or empty. */
    char unused_attribute[64];
    bool needs_other_key; /* the last object was rejected because the options give wrong keys */
    /* The remaining members are private. */
    struct rf_buf     plain, key, field, part;
    size_t            n_parts, last_part; /* last_part is an offset into `key` */
    bool              is_split, has_taken;
    struct rf_key_set origins; /* for the key of each change, a hash of its unused key attributes */
    struct rf_key_shape shapes[RF_KEY_PARTS_MAX];
};

/* Converts an object to document->record. Returns false if the object is invalid.
 * @param fields the names of the object's members that make up the key, in the spelling of the input file
 * @param expires_field likewise for --expires-field; may be NULL */
bool rf_document_take(struct rf_document *document, struct rf_slice object,
                      const char *const *fields, const char *expires_field,
                      char ret_why[RF_IMPORT_WHY]);
void rf_document_fini(struct rf_document *document);

#endif

/* A node's ringfort.yaml as a tree that is changed and written. A value therefore stays one value, whatever its text is. All functions
 * print why they fail. Blocks: those with a path. */
#ifndef RF_CLI_SETUP_NODE_FILE_H
#define RF_CLI_SETUP_NODE_FILE_H

#include "cli/command/save.h"
#include "config/schema.h"

struct rf_node_file {
    struct rf_document document;
    bool               failed; /* a change was not made, so rf_node_file_save fails */
};

/* Reads the file, or `form` in its place unless that is NULL. The order of keys, their layout and their quotes are kept; comments are not.
 * Call rf_document_free on the document whatever the result. */
RF_CHECKED bool rf_node_file_open(struct rf_node_file *file, struct rf_path path, const char *form);

/* Gives a setting such as "storage.memtable" a copy of a scalar, or of a list of scalars.
 * @param line what problems with the setting will have as their line */
void rf_node_file_put(struct rf_node_file *file, const char *setting, const struct rf_tree *value,
                      uint32_t line);
/* Gives the setting SECTION.KEY this text, in quotes unless the value that it replaces has none. "" removes the setting. */
void rf_node_file_set(struct rf_node_file *file, const char *setting, const char *text);
void rf_node_file_set_seeds(struct rf_node_file *file, const struct rf_addresses *seeds);

/* @param head comment lines for the top of the file, or "" */
RF_CHECKED bool rf_node_file_save(const struct rf_node_file *file, struct rf_path path,
                                  const char *head);

#endif

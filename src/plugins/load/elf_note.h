/* Reads the notes of a plugin from the bytes of its file, before any of its code runs. The bytes are not trusted:
 * every offset is checked against the size of the file. Thread: any. Blocks: no. */
#ifndef RF_PLUGINS_LOAD_ELF_NOTE_H
#define RF_PLUGINS_LOAD_ELF_NOTE_H

#include "base/rc.h"
#include "base/slice.h"
#include "plugins/call/abi.h"

#define RF_PLUGIN_OPTIONS_MAX 64u
#define RF_PLUGIN_EXAMPLES_MAX 64u

struct rf_plugin_notes {
    struct rf_plugin_note note;
    struct rf_option      options[RF_PLUGIN_OPTIONS_MAX];
    struct rf_example     examples[RF_PLUGIN_EXAMPLES_MAX];
    uint32_t              n_options, n_examples;
    uint64_t              capabilities; /* of its operations table */
    uint64_t              content_hash; /* of the whole file */
    bool is_shipped; /* it was built with the server; its name alone does not say so */
};

/* RF_OK, or RF_PLUGIN_REFUSED with a sentence: not an ELF shared object of this machine, no note,
 * two notes, another ABI, an option outside the options struct. */
RF_CHECKED struct rf_result rf_plugin_notes_read(struct rf_slice         file,
                                                 struct rf_plugin_notes *ret_notes,
                                                 char                    ret_why[256]);

/* The word of a choice (RF_OPTION_CHOICE) with this number; empty when there is none. Borrows the option. */
struct rf_slice rf_plugin_choice(const struct rf_option *option, int64_t number);

#endif

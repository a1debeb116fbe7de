/* `ringfort plugin check`: does a plugin keep the rules of its kind? Thread: one. Blocks: for seconds. */
#ifndef RF_CLI_PLUGIN_CHECK_CHECK_H
#define RF_CLI_PLUGIN_CHECK_CHECK_H

#include "plugins/load/loader.h"

struct rf_check_options {
    uint64_t    seed;
    uint32_t    cases;  /* of each property; 0: the usual number */
    const char *replay; /* file with one case, which is run alone; NULL: none */
    struct rf_plugin_use
        *against; /* an older build of an index plugin, to compare with; NULL: none */
    bool
        has_plugin_options; /* the command line sets options of the plugin; they replace those of a node's case */
};

/* Makes the check print the debug messages of a policy: all of them, or only those of a case that fails or is replayed. Call it before the
 * plugin is loaded. */
void rf_check_show_messages(bool all);

/* Checks the plugin, and prints to standard output what it found. The first case that breaks a rule is made smaller,
 * printed, and saved in the file NAME.case of the working directory. Returns whether all rules are kept. */
RF_CHECKED bool rf_check_plugin(const struct rf_plugin *plugin, struct rf_plugin_use *use,
                                const struct rf_check_options *options);

/* As rf_check_plugin, for a hook, which runs in processes of its own.
 * @param dir of the plugin's file; notes: of that file; options: the plugin's struct options, RF_OPTIONS_SIZE bytes. */
RF_CHECKED bool rf_check_hook(const char *dir, const struct rf_plugin_notes *notes,
                              const void *options);

/* Loads a plugin with its options, until the process ends. NULL: it is refused, and a message was printed. */
struct rf_check_loader {
    struct rf_plugin_use *(*load)(const void *context);
    const void *context;
    const char *path; /* of its file */
};

enum rf_check_verdict { RF_CHECK_PASSED, RF_CHECK_FAILED, RF_CHECK_REFUSED };

/* As rf_check_plugin, for a storage engine, which only child processes load. Its cases begin small, and are not made smaller. */
RF_CHECKED enum rf_check_verdict rf_check_storage(const char *name, struct rf_check_loader loader,
                                                  const struct rf_check_options *options);

#endif

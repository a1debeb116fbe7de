/* Profiles: files that say how to reach a cluster. Thread: that of main. Blocks: yes. */
#ifndef RF_CLI_SETUP_PROFILE_H
#define RF_CLI_SETUP_PROFILE_H

#include "cli/command/cli.h"
#include "cli/command/save.h"
#include "config/schema.h"

#define RF_PROFILE_DEFAULT "default"

struct rf_profile {
    struct rf_path        path;
    int64_t               version;
    const struct rf_tree *url_tree;                        /* only while the file is read */
    char                  urls[RF_URLS_MAX * RF_URL_SIZE]; /* separated by commas */
    char                  ca[RF_PATH_MAX + 1];
    char                  token[256];
    char                  token_file[RF_PATH_MAX + 1];
    char                  client_cert[RF_PATH_MAX + 1];
    char                  client_key[RF_PATH_MAX + 1];
    bool                  confirm;
};

/* The directory of saved profiles; empty when the user has no home. */
struct rf_path rf_profile_directory(void);
/* The file that a name means. A word with a slash, or one that ends in .yaml or .yml, is a file itself. */
struct rf_path rf_profile_path(const char *name);
/* False: a message was printed. */
RF_CHECKED bool rf_profile_load(struct rf_path path, struct rf_profile *ret_profile);

/* Completes URLs, authority and credential of the command line: from the environment, and from a profile. False: a message was printed. */
RF_CHECKED bool rf_profile_apply(struct rf_cli *cli);
/* The same from the environment alone. */
RF_CHECKED bool rf_profile_apply_environment(struct rf_cli *cli);

#endif

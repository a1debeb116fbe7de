/* The cases of the check of an engine. Thread: the main one. Blocks: yes. */
#ifndef RF_CLI_PLUGIN_CHECK_STORAGE_CASES_H
#define RF_CLI_PLUGIN_CHECK_STORAGE_CASES_H

#include "cli/plugin_check/storage/trial.h"

/* These run in one child. */
void rf_try_reads(struct rf_trial *trial);
void rf_try_directories(struct rf_trial *trial);
void rf_try_threads(struct rf_trial *trial);
void rf_try_limits(struct rf_trial *trial);
void rf_try_full_disk(struct rf_trial *trial);
void rf_try_read_errors(struct rf_trial *trial);
void rf_try_store(struct rf_trial *trial);

/* These start several children, and return whether the engine has passed. */
bool rf_try_crashes(struct rf_trial *trial); /* kills, or with RF_SYS_POWER power cuts */
bool rf_try_damage(struct rf_trial *trial);  /* counts in `damage_outcomes` */

#endif

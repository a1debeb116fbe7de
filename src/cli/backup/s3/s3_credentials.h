/* Temporary credentials, from a profile's credential_process or for a web identity. The threads of a command share them, and renew them
 * before they expire. Thread: any. Blocks: yes. */
#ifndef RF_CLI_BACKUP_S3_CREDENTIALS_H
#define RF_CLI_BACKUP_S3_CREDENTIALS_H

#include "cli/backup/s3/s3_request.h"

/* Puts the present keys into the settings; fixed ones stay. False: there are none, and the outcome says whether another try may help. */
bool rf_s3_credentials_get(struct rf_s3_settings *settings, struct rf_s3_outcome *ret_outcome);
/* The store has found these keys expired. True: the next call gets others. */
bool rf_s3_credentials_expire(const struct rf_s3_settings *settings);

#endif

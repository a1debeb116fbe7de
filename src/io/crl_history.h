/* Protection against the rollback of a certificate revocation list (CRL). A node keeps a copy of the last CRL file that it accepted in its
 * data directory, so that an older file cannot undo a revocation, even across a restart. Thread: any. Blocks: reads files. */
#ifndef RF_IO_CRL_HISTORY_H
#define RF_IO_CRL_HISTORY_H

#include <stdbool.h>

#define RF_CRL_HISTORY_FILE "accepted-crl.pem"

/* Returns whether the CRL file may replace the copy in the data directory; true if there is no copy. Each CRL in the copy needs a
 * successor from the same issuer that is newer or revokes the same certificates, unless that issuer is not in the CA file.
 * @param crl, ca paths of PEM files @param ret_why set only if the result is false */
bool rf_crl_history_check(const char *crl, const char *ca, const char *data_dir, char ret_why[512]);

#endif

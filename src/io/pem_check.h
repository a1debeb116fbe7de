/* Finds the blocks of a PEM file that OpenSSL would skip without an error, such as an indented CRL. */
#ifndef RF_IO_PEM_CHECK_H
#define RF_IO_PEM_CHECK_H

#include "base/rc.h"

/* RF_CONFIG_INVALID with a sentence if a line that is no comment has a "-----BEGIN" which starts no readable block. Otherwise RF_OK,
 * also if the file cannot be opened. Thread: any. Blocks: reads the file. */
RF_CHECKED struct rf_result rf_pem_check(const char *path, char ret_why[256]);

#endif

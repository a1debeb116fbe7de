/* The dialect of INI in which Amazon's tools keep their profiles. Other readers of INI take its nested keys for the rest of a value. */
#ifndef RF_CLI_BACKUP_S3_INI_H
#define RF_CLI_BACKUP_S3_INI_H

#include <jansson.h>
#include <stdio.h>

#include "base/buf.h"
#include "base/error.h"

/* The text without blanks and ends of lines around it. */
struct rf_slice rf_trim(struct rf_slice text);
/* Adds an object for each section, under a name such as "profile backup". Its keys are in lower case, and a key that is indented below
 * `s3 =` is "s3.KEY". Of equal keys the first one stays. @param path for sentences */
bool rf_ini_read(FILE *file, const char *path, json_t *sections, struct rf_err *error);

#endif

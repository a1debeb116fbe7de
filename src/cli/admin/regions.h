/* Regions in the output of commands. Blocks: they print. */
#ifndef RF_CLI_ADMIN_REGIONS_H
#define RF_CLI_ADMIN_REGIONS_H

#include <jansson.h>

#define RF_PLACE_SIZE 128u

/* The rack of a node in an answer, as REGION/RACK outside `main`. */
const char *rf_cli_place(json_t *node, char ret_text[RF_PLACE_SIZE]);
/* The regions of a plan with their lags and warnings, if it has several. */
void rf_cli_print_regions(json_t *plan);
/* A line for a table of the status, if it names regions. */
void rf_cli_print_table_regions(json_t *table);

#endif

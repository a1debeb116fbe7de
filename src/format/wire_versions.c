/* In a file of its own, so that a test can link a node that speaks other versions
 * (tests/cluster/compatibility/next_release.c). */
#include "format/message.h"

const struct rf_wire_versions rf_wire_versions = {.oldest = 1, .newest = 1};

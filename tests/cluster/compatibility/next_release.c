/* `ringfortd-next` is the server with the wire versions of a possible later release. The linker takes this
 * definition instead of the one in src/format/wire_versions.c. test_upgrade.py uses it. */
#include "format/message.h"

const struct rf_wire_versions rf_wire_versions = {.oldest = 1, .newest = 2};

/* The plugin ABI (the headers of ringfort/), for the server. Its RF_OK and the server's have the same value, but C allows only one. All other
 * files include this one instead. */
#ifndef RF_PLUGINS_CALL_ABI_H
#define RF_PLUGINS_CALL_ABI_H

#include "base/rc.h"

#define RF_OK RF_OK_OF_PLUGINS
#include "ringfort/index_plugin.h"
#include "ringfort/io_plugin.h"
#include "ringfort/storage_plugin.h"
#undef RF_OK

_Static_assert((int)RF_OK_OF_PLUGINS == (int)RF_OK, "one value for success");

#endif

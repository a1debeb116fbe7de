/* The releases of the members, and the features that the cluster uses. The control machine learns them; each shard has a copy. */
#ifndef RF_SERVER_HOST_CONTROL_RELEASES_H
#define RF_SERVER_HOST_CONTROL_RELEASES_H

#include <stdbool.h>
#include <stdint.h>

#include "base/blob.h"
#include "ring/member.h"

#define RF_RELEASE_TEXT 16u /* bytes, with the NUL */

struct rf_control_host;

/* The release of this program, as RF_RELEASE makes it. */
uint32_t rf_own_release(void);
/* Gives the shards a new copy when there is news. Thread: control's. */
void rf_releases_publish(struct rf_control_host *host);

/* ---- Thread: a shard's. `releases` is its copy, or NULL. */
/* False: the member has not said it yet. */
bool rf_releases_find(const struct rf_blob *releases, uint64_t node,
                      char ret_text[RF_RELEASE_TEXT]);
/* A member without which the cluster would use all features of this release; NULL: it uses them. */
const char *rf_releases_waited_for(const struct rf_blob *releases);
/* Does a member lack one of these features? Thread: control's. */
bool rf_releases_lack(const struct rf_control_host *host, uint32_t features, char ret_why[320]);

#endif

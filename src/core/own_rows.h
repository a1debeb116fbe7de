/* The rows of RF_TABLE_META that the core keeps for itself. Their token is rf_ring_token(0, key): the cluster's
 * seed may not be known yet when they are needed. */
#ifndef RF_CORE_OWN_ROWS_H
#define RF_CORE_OWN_ROWS_H

#include <stdbool.h>

#include "core/request_id.h"

/* What the node knows of its cluster (core/control). */
#define RF_KEY_CLUSTER "cluster"
/* The newest checkpoints of this node and of the other members (core/control/gossip/rollback.h). */
#define RF_KEY_CHECKPOINTS "checkpoints"

/* A shard's clock ceiling, in the row's version. */
#define RF_KEY_CEILING_SIZE 12u
_Static_assert(sizeof("ceiling/000") == RF_KEY_CEILING_SIZE, "with the 0 at its end");
static inline void rf_key_ceiling(uint8_t shard, char ret_key[RF_KEY_CEILING_SIZE])
{
    rf_assert(shard < RF_CONTROL_SHARD);
    const char key[RF_KEY_CEILING_SIZE] = {'c', 'e', 'i', 'l', 'i', 'n', 'g', '/'};
    memcpy(ret_key, key, sizeof(key));
    ret_key[8] = (char)('0' + shard / 100);
    ret_key[9] = (char)('0' + shard / 10 % 10);
    ret_key[10] = (char)('0' + shard % 10);
}

/* Reads the version of such a row from the node's store; hlc 0: it is not there. */
typedef struct rf_version rf_own_version(void *context, const char *key);

/* Where the clocks of all shards go on after a start: above all ceilings, also those of shards that existed when
 * the node had more threads. */
static inline uint64_t rf_highest_ceiling(rf_own_version *read, void *context)
{
    uint64_t highest = 0;
    for (uint8_t shard = 0; shard < RF_CONTROL_SHARD; shard++) {
        char key[RF_KEY_CEILING_SIZE];
        rf_key_ceiling(shard, key);
        uint64_t ceiling = read(context, key).hlc;
        highest = ceiling > highest ? ceiling : highest;
    }
    return highest;
}

#endif

/* Member entries as gossip sends them and as they are stored (src/format/doc/frame.md). */
#ifndef RF_CORE_CONTROL_GOSSIP_MEMBER_CODEC_H
#define RF_CORE_CONTROL_GOSSIP_MEMBER_CODEC_H

#include "format/codec.h"
#include "ring/member.h"
#include "base/rc.h"

/* Highest generation, and highest version within one: 100 starts per second for a year. Higher ones are false. */
#define RF_GENERATION_MAX (UINT64_C(1) << 32)

void rf_member_encode(struct rf_buf *buf, const struct rf_member *member);
/* RF_OK, or RF_CORRUPT when a field has an impossible value. */
RF_CHECKED struct rf_result rf_member_decode(struct rf_reader *reader,
                                             struct rf_member *ret_member);
/* The id in the entry with which the bytes begin; 0: they are too few. */
static inline uint64_t rf_member_peek_node(struct rf_slice bytes)
{
    struct rf_reader reader = rf_reader(bytes);
    return rf_get_u64(&reader);
}
/* What the node itself puts into `proof`: 16 bits that name its process, and a hash with the secret.
 * @param secret of its data directory @param process random number; its low 16 bits count. A proof is right when it is made again
 * from its own upper 16 bits. */
uint64_t rf_member_proof(const struct rf_member *member, uint64_t secret, uint64_t process);
uint64_t rf_member_hash(const struct rf_member *member);

#endif

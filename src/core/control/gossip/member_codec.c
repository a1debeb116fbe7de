/* Member entries as gossip sends them and as they are kept in RF_TABLE_META. */
#include "base/assert.h"
#include "base/hash.h"
#include "base/regions.h"
#include "core/control/gossip/member_codec.h"

void rf_member_encode(struct rf_buf *buf, const struct rf_member *member)
{
    rf_put_u64(buf, member->node);
    rf_put_varint(buf, member->generation);
    rf_put_varint(buf, member->version);
    rf_put_u64(buf, member->proof);
    rf_put_u16(buf, member->vnodes);
    rf_put_text(buf, member->name);
    rf_put_text(buf, member->rack);
    rf_put_text(buf, member->peer_addr);
    rf_put_text(buf, member->client_addr);
}

/* Addresses are written to logs and answers, and dialed. */
static bool is_address(const char *text)
{
    const char *at = text;
    while (*at > ' ' && *at < 0x7f && *at != '"' && *at != '\\') {
        at++;
    }
    return *at == 0;
}

static bool is_member(const struct rf_member *member)
{
    bool texts = member->name[0] != 0 && rf_name_check(member->name) &&
                 rf_rack_check(member->rack) && is_address(member->peer_addr) &&
                 is_address(member->client_addr);
    bool numbers = member->node != 0 && (member->node & 0xff) == 0 &&
                   member->generation < RF_GENERATION_MAX && member->version < RF_GENERATION_MAX &&
                   member->vnodes >= 1 && member->vnodes <= RF_VNODES_MAX;
    return texts && numbers;
}

struct rf_result rf_member_decode(struct rf_reader *reader, struct rf_member *ret_member)
{
    struct rf_member member = {.node = rf_get_u64(reader)};
    member.generation = rf_get_varint(reader);
    member.version = rf_get_varint(reader);
    member.proof = rf_get_u64(reader);
    member.vnodes = rf_get_u16(reader);
    rf_get_text(reader, member.name, RF_NAME_MAX);
    rf_get_text(reader, member.rack, RF_NAME_MAX);
    rf_get_text(reader, member.peer_addr, RF_ADDR_MAX);
    rf_get_text(reader, member.client_addr, RF_ADDR_MAX);
    if (reader->bad || !is_member(&member)) {
        return rf_result(RF_CORRUPT);
    }
    *ret_member = member;
    return rf_result(RF_OK);
}

uint64_t rf_member_proof(const struct rf_member *member, uint64_t secret, uint64_t process)
{
    uint8_t bytes[10 + RF_ADDR_MAX];
    size_t  n = strlen(member->peer_addr);
    rf_assert(n <= RF_ADDR_MAX);
    uint64_t key[2] = {secret, member->node};
    rf_store_le(bytes, member->generation, 8);
    rf_store_le(bytes + 8, process & 0xffff, 2);
    memcpy(bytes + 10, member->peer_addr, n);
    return process << 48 | rf_hash_keyed(rf_slice(bytes, 10 + n), key) >> 16;
}

uint64_t rf_member_hash(const struct rf_member *member)
{
    uint8_t  bytes[64 + 2 * (RF_NAME_MAX + 1) + 2 * (RF_ADDR_MAX + 1)];
    uint64_t facts[5] = {member->node, member->generation, member->version, member->proof,
                         member->vnodes};
    size_t   at = sizeof(facts);
    memcpy(bytes, facts, sizeof(facts));
    const char *texts[4] = {member->name, member->rack, member->peer_addr, member->client_addr};
    for (int i = 0; i < 4; i++) {
        size_t n = strlen(texts[i]) + 1;
        rf_assert(at + n <= sizeof(bytes));
        memcpy(bytes + at, texts[i], n);
        at += n;
    }
    return rf_hash64(rf_slice(bytes, at), 0);
}

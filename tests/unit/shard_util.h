/* Common parts of the tests of the shard machine: a small ring without a plugin file, one table, and ids. */
#ifndef RF_SHARD_UTIL_H
#define RF_SHARD_UTIL_H

#include <stdio.h>
#include <string.h>

#include "core/shard/shard.h"
#include "plugins/call/guard.h"
#include "test_util.h"

#define TEST_NODES_MAX 8u

/* Node number 0, 1, … */
static inline uint64_t test_node_id(uint32_t index)
{
    return (uint64_t)(index + 1) << 12;
}

/* Replicas are the first distinct nodes on the ring. */
static inline int32_t test_place(const struct rf_placement_in *in, struct rf_placement_out *out)
{
    for (uint32_t p = 0; p < in->n_positions; p++) {
        uint16_t *chosen = out->replicas + (size_t)p * in->copies;
        uint32_t  n = 0;
        for (uint32_t at = p; n < in->copies; at = rf_next_position(in, at)) {
            uint32_t i = 0;
            while (i < n && chosen[i] != in->owners[at]) {
                i++;
            }
            if (i == n) {
                chosen[n++] = in->owners[at];
            }
        }
    }
    return RF_OK;
}

static struct rf_plugin_use test_placement = {
    .ops = &(const struct rf_placement_ops){.place = test_place}};

/* The default table: N = 3, R = W = 2, strong reads are confirmed. */
static inline struct rf_table test_table(uint64_t id)
{
    return (struct rf_table){.id = id,
                             .name = "default",
                             .side[0].copies = 3,
                             .side[0].write_quorum = 2,
                             .side[0].read_quorum = 2,
                             .read_repair_confirm = true,
                             .side[0].placement = &test_placement};
}

/* The configuration that most tests start from. */
static inline struct rf_shard_config test_shard_config(uint64_t node, uint32_t max_requests)
{
    return (struct rf_shard_config){.node = node,
                                    .max_requests = max_requests,
                                    .max_replica_ops = max_requests,
                                    .request_timeout_us = 2000000,
                                    .hint_window_ms = 3600000,
                                    .max_ahead_ms = 500,
                                    .rng_seed = 1};
}

/* Returns a view of n nodes named n1, n2, …, with one reference for the caller. */
static inline struct rf_view *test_view(uint32_t n, const struct rf_table *tables,
                                        uint32_t n_tables)
{
    struct rf_member members[TEST_NODES_MAX] = {0};
    struct rf_ring  *ring = NULL;
    struct rf_view  *view = NULL;
    assert_true(n <= TEST_NODES_MAX);
    for (uint32_t i = 0; i < n; i++) {
        members[i] = (struct rf_member){
            .node = test_node_id(i), .generation = 1, .state = RF_MEMBER_NORMAL, .vnodes = 8};
        snprintf(members[i].name, sizeof(members[i].name), "n%u", i + 1);
    }
    assert_rc_ok(rf_ring_build(members, n, 7, &ring));
    assert_rc_ok(rf_view_build(ring, 0, tables, n_tables, NULL, &view));
    rf_ring_drop(ring);
    return view;
}

/* The completion of an APPLY, which takes only the row's version, or of a READ. */
static inline struct rf_event stored_event(bool write, enum rf_store_status status, uint64_t tag,
                                           struct rf_row row)
{
    struct rf_store_done done = {
        .kind = write ? RF_STORE_APPLY : RF_STORE_READ, .status = status, .tag = tag};
    if (write) {
        done.as.apply.version = row.version;
    } else {
        done.as.read.row = row;
    }
    return (struct rf_event){.kind = RF_EV_STORED, .as.stored = done};
}

#endif

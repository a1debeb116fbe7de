#include "cli/admin/placement_report.h"

#include <string.h>

#include "base/mem.h"
#include "base/rng.h"

#define SAMPLES_MAX 1000u
#define LOOKS_MAX 30000000u /* positions that the samples of one number of nodes look at */

struct member {
    double   held; /* copies of all data */
    uint32_t rack;
    bool     failed;
};

struct reporting {
    const struct rf_ring *ring;
    const uint16_t       *replicas;
    uint32_t              copies, quorum, n_racks;
    struct member        *members; /* as in the ring */
};

static void number_racks(struct reporting *self)
{
    const struct rf_ring *ring = self->ring;
    for (uint32_t m = 0; m < ring->n_members; m++) {
        uint32_t same = 0;
        while (strcmp(ring->members[same].rack, ring->members[m].rack) != 0) {
            same++;
        }
        self->members[m].rack = same == m ? self->n_racks++ : self->members[same].rack;
    }
}

static uint32_t racks_of(const struct reporting *self, const uint16_t *replicas)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < self->copies; i++) {
        uint32_t j = 0;
        while (self->members[replicas[j]].rack != self->members[replicas[i]].rack) {
            j++;
        }
        n += j == i;
    }
    return n;
}

static void report_data(const struct reporting *self, struct rf_placement_report *report)
{
    const struct rf_ring *ring = self->ring;
    for (uint32_t p = 0; p < ring->n_tokens; p++) {
        const uint16_t *replicas = self->replicas + (size_t)p * self->copies;
        double          width = rf_ring_width(ring, p);
        report->in_racks[racks_of(self, replicas)] += width;
        for (uint32_t i = 0; i < self->copies; i++) {
            self->members[replicas[i]].held += width;
        }
    }
    for (uint32_t m = 0; m < ring->n_members; m++) {
        const struct rf_member *member = &ring->members[m];
        double                  share = (double)self->copies * member->vnodes / ring->n_tokens;
        if (member->state == RF_MEMBER_NORMAL && self->members[m].held / share > report->fullest) {
            report->fullest = self->members[m].held / share;
        }
    }
}

/* ---- Failures ----------------------------------------------------------------------------- */

/* The share of the data that has no quorum without the failed members. */
static double lost_data(const struct reporting *self)
{
    double lost = 0;
    for (uint32_t p = 0; p < self->ring->n_tokens; p++) {
        uint32_t left = 0;
        for (uint32_t i = 0; i < self->copies; i++) {
            left += !self->members[self->replicas[(size_t)p * self->copies + i]].failed;
        }
        lost += left < self->quorum ? rf_ring_width(self->ring, p) : 0;
    }
    return lost;
}

/* Random nodes fail together. */
static struct rf_outage fail_nodes(const struct reporting *self, uint32_t n_failed)
{
    struct rf_rng    rng = {n_failed};
    struct rf_outage outage = {0};
    uint32_t         samples = LOOKS_MAX / self->ring->n_tokens + 1;
    samples = samples < SAMPLES_MAX ? samples : SAMPLES_MAX;
    for (uint32_t s = 0; s < samples; s++) {
        for (uint32_t n = 0; n < n_failed;) {
            uint64_t                m = rf_rng_below(&rng, self->ring->n_members);
            const struct rf_member *member = &self->ring->members[m];
            if (member->state == RF_MEMBER_NORMAL && !self->members[m].failed) {
                self->members[m].failed = true;
                n++;
            }
        }
        double lost = lost_data(self);
        outage.data += lost / samples;
        outage.chance += lost > 0 ? 1.0 / samples : 0;
        for (uint32_t m = 0; m < self->ring->n_members; m++) {
            self->members[m].failed = false;
        }
    }
    return outage;
}

/* Each rack fails once. */
static struct rf_outage fail_racks(const struct reporting *self)
{
    struct rf_outage outage = {0};
    for (uint32_t r = 0; r < self->n_racks; r++) {
        for (uint32_t m = 0; m < self->ring->n_members; m++) {
            self->members[m].failed = self->members[m].rack == r;
        }
        double lost = lost_data(self);
        outage.data = lost > outage.data ? lost : outage.data;
        outage.chance += lost > 0 ? 1.0 / self->n_racks : 0;
    }
    return outage;
}

struct rf_result rf_placement_report(const struct rf_ring *ring, const uint16_t *replicas,
                                     uint32_t copies, uint32_t quorum,
                                     struct rf_placement_report *ret_report)
{
    struct reporting self = {
        .ring = ring, .replicas = replicas, .copies = copies, .quorum = quorum};
    self.members = RF_NEW_ARRAY(struct member, ring->n_members);
    if (self.members == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    *ret_report = (struct rf_placement_report){0};
    number_racks(&self);
    report_data(&self, ret_report);
    for (uint32_t n = 1; n <= RF_REPORT_NODES_MAX && n <= ring->n_owners; n++) {
        ret_report->nodes[n] = fail_nodes(&self, n);
    }
    ret_report->rack = fail_racks(&self);
    rf_mem_free(self.members);
    return rf_result(RF_OK);
}

double rf_placement_moved(const struct rf_ring *ring, const uint16_t *before, uint32_t n_before,
                          const uint16_t *after, uint32_t n_after)
{
    double moved = 0;
    for (uint32_t p = 0; p < ring->n_tokens; p++) {
        for (uint32_t i = 0; i < n_after; i++) {
            uint32_t j = 0;
            while (j < n_before &&
                   before[(size_t)p * n_before + j] != after[(size_t)p * n_after + i]) {
                j++;
            }
            moved += j == n_before ? rf_ring_width(ring, p) / n_after : 0;
        }
    }
    return moved;
}

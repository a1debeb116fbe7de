#include "cli/admin/placement_report.h"

#include <string.h>

#include "base/mem.h"
#include "base/rng.h"

#define LOOKS_MAX 2000000u /* positions that the samples of three failed nodes look at */

struct member {
    double   held; /* copies of all data */
    uint32_t rack;
    uint32_t first, n_positions; /* of which it has a copy, in `positions` */
    uint32_t counted_in;         /* the last of `counts` that has found it */
    bool     failed;
};

struct reporting {
    const struct rf_ring *ring;
    const uint16_t       *replicas;
    uint32_t              copies, quorum, n_racks;
    struct member        *members;   /* as in the ring */
    uint32_t             *positions; /* of one member after another */
    uint16_t             *owners;    /* the members that have tokens */
    uint32_t              n_holders; /* members with any data */
    uint32_t              counts;    /* of different members, so far */
};

static const uint16_t *replicas_of(const struct reporting *self, uint32_t position)
{
    return self->replicas + (size_t)position * self->copies;
}

/* Lists the owners, and the positions of each that have any keys. */
static void index_members(struct reporting *self)
{
    const struct rf_ring *ring = self->ring;
    uint32_t              n_listed = 0, n_owners = 0;
    for (size_t i = 0; i < (size_t)ring->n_tokens * self->copies; i++) {
        self->members[self->replicas[i]].n_positions++;
    }
    for (uint32_t m = 0; m < ring->n_members; m++) {
        self->members[m].first = n_listed;
        n_listed += self->members[m].n_positions;
        self->members[m].n_positions = 0;
        if (ring->members[m].state == RF_MEMBER_NORMAL) {
            self->owners[n_owners++] = (uint16_t)m;
        }
    }
    for (uint32_t p = 0; p < ring->n_tokens; p++) {
        for (uint32_t i = 0; i < self->copies && rf_ring_width(ring, p) > 0; i++) {
            struct member *member = &self->members[replicas_of(self, p)[i]];
            self->n_holders += member->n_positions == 0;
            self->positions[member->first + member->n_positions++] = p;
        }
    }
}

/* The live replicas of the position that the present count has not found before. */
static uint32_t count_new(struct reporting *self, uint32_t position)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < self->copies; i++) {
        struct member *member = &self->members[replicas_of(self, position)[i]];
        n += !member->failed && member->counted_in != self->counts;
        member->counted_in = self->counts;
    }
    return n;
}

/* ---- Data --------------------------------------------------------------------------------- */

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
        const uint16_t *replicas = replicas_of(self, p);
        double          width = rf_ring_width(ring, p);
        report->in_racks[racks_of(self, replicas)] += width;
        for (uint32_t i = 0; i < self->copies; i++) {
            self->members[replicas[i]].held += width;
        }
    }
    for (uint32_t o = 0; o < ring->n_owners; o++) {
        uint16_t m = self->owners[o];
        double   share = (double)self->copies * ring->members[m].vnodes / ring->n_tokens;
        double   load = self->members[m].held / share;
        report->fullest = load > report->fullest ? load : report->fullest;
        report->emptiest = o == 0 || load < report->emptiest ? load : report->emptiest;
    }
}

static void report_partners(struct reporting *self, struct rf_placement_report *report)
{
    for (uint32_t o = 0; o < self->ring->n_owners; o++) {
        struct member *member = &self->members[self->owners[o]];
        uint32_t       n = 0;
        member->counted_in = ++self->counts;
        for (uint32_t i = 0; i < member->n_positions; i++) {
            n += count_new(self, self->positions[member->first + i]);
        }
        report->partners += n;
        report->most_partners = n > report->most_partners ? n : report->most_partners;
    }
    report->partners /= self->ring->n_owners;
}

/* ---- Failures ----------------------------------------------------------------------------- */

static uint32_t copies_left(const struct reporting *self, uint32_t position)
{
    uint32_t left = 0;
    for (uint32_t i = 0; i < self->copies; i++) {
        left += !self->members[replicas_of(self, position)[i]].failed;
    }
    return left;
}

/* The share of the data that has no quorum without the failed members. */
static double lost_data(const struct reporting *self)
{
    double lost = 0;
    for (uint32_t p = 0; p < self->ring->n_tokens; p++) {
        lost += copies_left(self, p) < self->quorum ? rf_ring_width(self->ring, p) : 0;
    }
    return lost;
}

/* The ways to choose k of n. */
static double binomial(uint32_t n, uint32_t k)
{
    double ways = k <= n;
    for (uint32_t i = 0; i < k && i < n; i++) {
        ways = ways * (n - i) / (i + 1);
    }
    return ways;
}

/* The chance that one key loses its quorum, which is the same wherever its copies lie. */
static double expected_loss(const struct reporting *self, uint32_t n_failed)
{
    uint32_t n = self->ring->n_owners;
    double   ways = 0;
    for (uint32_t hit = self->copies - self->quorum + 1; hit <= n_failed; hit++) {
        ways += binomial(self->copies, hit) * binomial(n - self->copies, n_failed - hit);
    }
    return ways / binomial(n, n_failed);
}

/* The chance that some key has no quorum when these members fail, and any one more. */
static double chance_with_another(struct reporting *self, const uint16_t *failed, uint32_t n)
{
    uint32_t n_needed = self->quorum == self->copies ? self->n_holders : 0;
    bool     is_lost = false;
    self->counts++;
    for (uint32_t f = 0; f < n; f++) {
        self->members[failed[f]].failed = true;
    }
    for (uint32_t f = 0; f < n; f++) {
        const struct member *member = &self->members[failed[f]];
        for (uint32_t i = 0; i < member->n_positions && !is_lost; i++) {
            uint32_t position = self->positions[member->first + i];
            uint32_t left = copies_left(self, position);
            is_lost = left < self->quorum;
            n_needed += left == self->quorum ? count_new(self, position) : 0;
        }
    }
    for (uint32_t f = 0; f < n; f++) {
        self->members[failed[f]].failed = false;
    }
    return is_lost ? 1 : (double)n_needed / (self->ring->n_owners - n);
}

/* Random nodes fail together. Each node is tried as the first and as the last one; only a node in between is sampled. */
static struct rf_outage fail_nodes(struct reporting *self, uint32_t n_failed)
{
    _Static_assert(RF_REPORT_NODES_MAX == 3, "at most one node in between");
    struct rf_rng    rng = {n_failed};
    struct rf_outage outage = {.data = expected_loss(self, n_failed)};
    uint32_t         n = self->ring->n_owners, others = n > 1 ? n - 1 : 1;
    uint32_t samples = n_failed < 3 ? 1 : LOOKS_MAX / 2 / self->copies / self->ring->n_tokens + 1;
    samples = samples < others ? samples : others;
    for (uint32_t first = 0; first < n; first++) {
        uint64_t start = rf_rng_below(&rng, others);
        for (uint32_t s = 0; s < samples; s++) {
            uint16_t failed[] = {self->owners[first],
                                 self->owners[(first + 1 + (start + s) % others) % n]};
            outage.chance += chance_with_another(self, failed, n_failed - 1);
        }
    }
    outage.chance /= (double)n * samples;
    outage.struck = outage.chance > 0 ? outage.data / outage.chance : 0;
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
    self.positions = RF_NEW_ARRAY(uint32_t, (size_t)ring->n_tokens *copies);
    self.owners = RF_NEW_ARRAY(uint16_t, ring->n_owners);
    bool has_memory = self.members != NULL && self.positions != NULL && self.owners != NULL;
    if (has_memory) {
        *ret_report = (struct rf_placement_report){0};
        index_members(&self);
        number_racks(&self);
        report_data(&self, ret_report);
        report_partners(&self, ret_report);
        for (uint32_t n = 1; n <= RF_REPORT_NODES_MAX && n <= ring->n_owners; n++) {
            ret_report->nodes[n] = fail_nodes(&self, n);
        }
        ret_report->rack = fail_racks(&self);
    }
    rf_mem_free(self.members);
    rf_mem_free(self.positions);
    rf_mem_free(self.owners);
    return rf_result(has_memory ? RF_OK : RF_NO_MEMORY);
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

/* The first start of a cluster, admission, and the seeds. */
#ifndef RF_CORE_CONTROL_TOPOLOGY_FORMING_H
#define RF_CORE_CONTROL_TOPOLOGY_FORMING_H

#include "core/control/gossip/members.h"
#include "core/control/topology/admission.h"

struct rf_control;

#define RF_FORM_INTERVAL_US 100000u /* asking the seeds while not part of a cluster */
#define RF_SEED_ADDRESSES_MAX (2u * RF_SEEDS_MAX)

/* An address to ask at the first start, and what it answered. */
struct rf_seed {
    const char            *address;
    uint8_t                setting; /* which of cluster.seeds it belongs to */
    bool                   named;   /* that is a name, and this one of the addresses behind it */
    bool                   answered;
    uint8_t                rounds; /* in which it was asked, up to RF_SEED_ROUNDS */
    uint64_t               found;  /* which nodes it found itself; 0: it still looks for some */
    uint32_t               features;
    struct rf_partitioning partitions;
    struct rf_member       member;
};

struct rf_forming {
    uint32_t       n_seeds;
    uint32_t       needed_partitions; /* rf_control_needed_partitions */
    uint64_t       question;          /* request id of our questions to the seeds; random */
    uint64_t       last_message_us;   /* from another member */
    char           refused[256];
    struct rf_seed seeds[RF_SEED_ADDRESSES_MAX];
};

void rf_forming_init(struct rf_control *control);
void rf_forming_round(struct rf_control *control);
/* The addresses behind a seed that is a name; they live as long as the machine. */
void rf_forming_found(struct rf_control *control, uint32_t setting, const char *const *addresses,
                      uint32_t n);
/* Has this member received nothing from another one for some rounds of gossip? */
bool rf_forming_is_alone(const struct rf_control *control);
/* At each round of gossip of a member: asks its seeds when it is alone, and introduces itself to a member that has not
 * answered since the round before. */
void rf_forming_look_for_others(struct rf_control *control);
/* The body of a question in which a member only introduces itself. NULL: it is no member yet, or no buffer is left in this step. */
struct rf_buf *rf_forming_introduction(struct rf_control *control);
/* Asks a node that has refused a request of this one to admit it, too. Who knows this node ignores that. */
void rf_forming_introduce(struct rf_control *control, uint64_t node);
void rf_forming_ask(struct rf_control *control, const struct rf_message *message);
void rf_forming_say(struct rf_control *control, const struct rf_message *message);

#endif

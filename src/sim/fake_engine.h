/* A storage engine for the simulator and for tests: sorted arrays in memory that outlive the node, with faults on demand.
 * Thread: one. */
#ifndef RF_SIM_FAKE_ENGINE_H
#define RF_SIM_FAKE_ENGINE_H

#include "base/rng.h"
#include "plugins/call/engine.h"

#define RF_FAKE_MAX_KEY 64u

struct rf_fake_map;

/* All instances of one node. Set the faults at any time. */
struct rf_fake_engine {
    struct rf_rng rng;
    uint32_t      fails_one_in; /* calls; a write that fails may have arrived. 0: none */
    uint32_t      waits_one_in; /* gets that must not wait. 0: none */
    bool          lacks_space;  /* writes that add bytes get RF_NO_SPACE */
    const char
            *unreadable; /* a read that comes to the row of this key gets RF_DAMAGED; may be NULL */
    uint64_t max_bytes;  /* an instance with so many says that it is full; 0: none does */
    uint64_t writes, rollbacks, entries_read;
    struct rf_fake_map *maps;
};

void rf_fake_engine_fini(struct rf_fake_engine *fake);
/* An engine of this name on the fake, with one reference. */
struct rf_engine *rf_fake_engine_load(struct rf_fake_engine *fake, const char *name, uint64_t table,
                                      bool is_volatile);

/* Each of these spoils one instance, chosen by chance. False: none has anything to spoil. */
/* It silently forgets its last batches the next time that it is opened. */
bool rf_fake_engine_roll_back(struct rf_fake_engine *fake);
/* A bit of a row's entry flips. */
bool rf_fake_engine_flip(struct rf_fake_engine *fake);
/* A row's entry vanishes. */
bool rf_fake_engine_evict(struct rf_fake_engine *fake);

#endif

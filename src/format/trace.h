/* A trace: which parts of a store one operation used. The store makes it on demand, acknowledgements carry it
 * (src/format/doc/frame.md), and clients get it with `explain=true` (docs/explain.md). */
#ifndef RF_FORMAT_TRACE_H
#define RF_FORMAT_TRACE_H

#include "base/rc.h"
#include "base/slice.h"

#define RF_TRACE_SIZE 48u /* bytes of the encoding */

/* Where the row that a look-up found came from. */
enum rf_trace_from {
    RF_TRACE_NOWHERE, /* there is none */
    RF_TRACE_ROW_CACHE,
    RF_TRACE_MEMTABLE,
    RF_TRACE_FROZEN, /* the memtable that is being flushed */
    RF_TRACE_FILE,
    RF_TRACE_ENGINE, /* the table's storage engine */
};

enum rf_trace_cache {
    RF_TRACE_CACHE_UNASKED, /* the table has none, or this is a write */
    RF_TRACE_CACHE_MISS,
    RF_TRACE_CACHE_HIT,
};

/* What the completion waited for in the log: nothing, its group's write, or its group's sync (D5). */
enum rf_trace_log { RF_TRACE_LOG_NONE, RF_TRACE_LOG_WRITE, RF_TRACE_LOG_SYNC };

struct rf_trace {
    bool     present; /* the store made a trace; otherwise all members are 0 */
    bool     queued;  /* it waited for an earlier operation on its key */
    uint8_t  from;    /* enum rf_trace_from */
    uint8_t  cache;   /* enum rf_trace_cache */
    uint8_t  log;     /* enum rf_trace_log */
    uint8_t  memtables;
    uint16_t files;            /* of the partition; each was one of the four: */
    uint16_t skipped_versions; /* all that it has is older than what is known or written */
    uint16_t skipped_range;    /* the token is not between its first and last */
    uint16_t skipped_bloom;    /* its filter excludes the key */
    uint16_t read;
    uint16_t blocks_cache;  /* blocks that the block cache had */
    uint16_t blocks_memory; /* blocks of files that were in memory */
    uint16_t blocks_disk;   /* blocks read by a thread that may wait for the disk */
    uint16_t damaged;       /* blocks and files that could not be read */
    uint64_t file;          /* number of the file that the row is from; 0: none */
    uint64_t sequence; /* of the log, that makes durable what was answered; 0: it was already */
    /* Comparisons have proven that all owners of the key's range have the same rows up to this time; 0: none has. */
    uint64_t equal_until_ms;
};

/* Counters above 65,535 stay there. */
static inline uint16_t rf_trace_count(uint64_t n)
{
    return n > UINT16_MAX ? UINT16_MAX : (uint16_t)n;
}

/* Writes into an encoded trace what its completion waits for; the rest is known before. */
void rf_trace_set_log(uint8_t bytes[RF_TRACE_SIZE], enum rf_trace_log log, uint64_t sequence);
void rf_trace_encode(const struct rf_trace *trace, uint8_t to[RF_TRACE_SIZE]);
/* RF_OK, or RF_CORRUPT: not RF_TRACE_SIZE bytes, or a word that is none. ret_trace is `present`. */
RF_CHECKED struct rf_result rf_trace_decode(struct rf_slice bytes, struct rf_trace *ret_trace);

#endif

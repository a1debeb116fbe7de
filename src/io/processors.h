/* How many processors and how much memory this process may use, by affinity and control groups. */
#ifndef RF_IO_PROCESSORS_H
#define RF_IO_PROCESSORS_H

#include <stdint.h>

/* At least 1. @param root "" for this machine; tests give a folder with proc and sys in it. Blocks: reads
 * small files; what cannot be read limits nothing. */
uint32_t rf_processors(const char *root);
/* Bytes: of the machine, or the smallest limit of the process's control groups. */
uint64_t rf_memory_limit(const char *root);
/* The same, but `known_bytes` while the process lacks the descriptors or the memory to look: the limit would seem lifted under load. */
uint64_t rf_memory_limit_again(const char *root, uint64_t known_bytes);

#define RF_REQUEST_THREADS_MAX 64u /* the largest node.threads */

/* The default number of request threads, 1 to RF_REQUEST_THREADS_MAX: one fewer than the processors, because the log, merges and
 * gossip need one, too, and at most one for each 64 MiB of memory. @param processors at least 1 */
uint32_t rf_request_threads(uint32_t processors, uint64_t memory_bytes);

#endif

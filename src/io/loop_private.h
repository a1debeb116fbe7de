/* What loop.c asks of conn.c in each turn, and the sizes of the buffers that it keeps for that. */
#ifndef RF_IO_LOOP_PRIVATE_H
#define RF_IO_LOOP_PRIVATE_H

#include "io/loop.h"

#define RF_LOOP_READ_SIZE (64u * 1024)
#define RF_LOOP_WAITING_MAX (16u * 1024) /* bytes that wait for the reads of other sockets */
#define RF_LOOP_PLAIN_SIZE (16u * 1024)  /* one TLS record */

/* Decrypts what the poll has read, and hands it to the connections. */
void rf_conns_take_reads(struct rf_reads *reads);
/* Sends what was written in the turn. */
void rf_conns_flush(struct rf_loop *loop);

#endif

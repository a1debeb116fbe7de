/* Snapshots over HTTP: a client's thread takes the request apart (snapshots.c), the first shard's
 * thread, which owns the list of snapshots, answers it (snapshot_list.c). */
#ifndef RF_SERVER_API_ADMIN_SNAPSHOT_LIST_H
#define RF_SERVER_API_ADMIN_SNAPSHOT_LIST_H

#include "server/api/ask.h"
#include "storage/job/snapshot.h"

#define RF_SNAPSHOTS_PATH "/admin/v1/snapshots"

enum rf_snapshot_verb { RF_ASK_CREATE, RF_ASK_LIST, RF_ASK_GET, RF_ASK_REMOVE };

/* A task for the first shard's thread. */
struct rf_snapshot_ask {
    struct rf_api_ask     base;
    enum rf_snapshot_verb verb;
    bool                  waits;   /* the answer comes when it is done */
    bool                  unnamed; /* the server has made the name, and may change it */
    char                  name[RF_SNAPSHOT_NAME_SIZE];
    char                  table_name[RF_SNAPSHOT_NAME_SIZE];
    uint64_t              table, definition;
};

/* snapshots.c. Thread: the first shard's. */
/* The `run` of a struct rf_snapshot_ask. */
bool rf_snapshots_ask(struct rf_task *task, struct rf_thread *thread);

#endif

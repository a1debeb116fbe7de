/* Where a repository lies: named objects that are written whole, in a directory or on an S3 server. Names are relative, with '/'
 * between their parts. Sentences about failures name the object. Thread: each bucket has one at a time. Blocks: yes. */
#ifndef RF_CLI_BACKUP_BUCKET_H
#define RF_CLI_BACKUP_BUCKET_H

#include "base/buf.h"
#include "base/error.h"

#define RF_OBJECT_MAX (256u << 20) /* bytes; the largest row with a piece before it has less */
#define RF_OBJECT_NAME 160u

struct rf_bucket;

/* Gets each object of a listing. False ends the listing, which then fails with this sentence. */
typedef bool rf_listed_fn(void *user, const char *name, uint64_t size, struct rf_err *error);

struct rf_bucket_ops {
    /* Replaces the contents of the buffer. RF_OK; RF_NOT_FOUND without a sentence; RF_IO_ERROR, also above RF_OBJECT_MAX. */
    enum rf_rc (*get)(struct rf_bucket *bucket, const char *name, struct rf_buf *ret_bytes,
                      struct rf_err *error);
    /* Durable when it returns. Readers see the former object or the new one. */
    bool (*put)(struct rf_bucket *bucket, const char *name, struct rf_slice bytes,
                struct rf_err *error);
    /* A missing object is no failure. */
    bool (*remove)(struct rf_bucket *bucket, const char *name, struct rf_err *error);
    /* The objects of a folder such as "data/", in any order. `take` may use the bucket, and remove the object.
     * @param depth 0: those in the folder itself; 1: also those in its folders. Deeper ones may be of another repository. */
    bool (*list)(struct rf_bucket *bucket, const char *folder, int depth, rf_listed_fn *take,
                 void *user, struct rf_err *error);
    void (*close)(struct rf_bucket *bucket);
};

/* The first member of each kind of bucket. */
struct rf_bucket {
    const struct rf_bucket_ops *ops;
    char place[1024]; /* as the user has named it, without a '/' at the end */
    bool
        unavailable; /* the last request failed at a server, which says nothing about the object's bytes */
};

/* These touch nothing yet. NULL: the place or the settings are not valid. Thread: the main one. */
struct rf_bucket *rf_bucket_of_directory(const char *path, struct rf_err *error);
/* @param url s3://BUCKET[/PREFIX] @param endpoint NULL: from the environment */
struct rf_bucket *rf_bucket_of_s3(const char *url, const char *endpoint, struct rf_err *error);

#endif

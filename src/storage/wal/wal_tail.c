#include "storage/wal/wal_tail.h"

#include "base/assert.h"

#define BLOCK 4096u                 /* marks begin at its multiples */
#define CHUNK ((size_t)1024 * 1024) /* bytes that are read at a time, unless one group is larger */
#define HEADER_MAX (RF_WAL_GROUP_HEADER + RF_WAL_PARTS_MAX * RF_WAL_PART_SIZE)
_Static_assert(BLOCK + HEADER_MAX < CHUNK, "a chunk has room for the next header");

struct rf_result rf_wal_tail_open(struct rf_fs fs, const char *path, uint64_t secret,
                                  uint64_t segment, struct rf_wal_tail *ret_tail)
{
    rf_assert(segment != 0);
    *ret_tail = (struct rf_wal_tail){.fs = fs, .secret = secret, .segment = segment};
    return fs.ops->open(fs.context, path, RF_OPEN_READ, &ret_tail->file);
}

void rf_wal_tail_close(struct rf_wal_tail *tail)
{
    rf_assert(tail->segment != 0);
    tail->fs.ops->close(tail->fs.context, tail->file);
    *tail = (struct rf_wal_tail){0};
}

/* Reads up to `size` bytes from the offset on; fewer when the file ends there. */
static struct rf_result load(const struct rf_wal_tail *tail, size_t size, struct rf_buf *buf)
{
    uint64_t end = 0;
    RF_TRY(tail->fs.ops->size(tail->fs.context, tail->file, &end));
    uint64_t left = end > tail->offset ? end - tail->offset : 0;
    size = left < size ? (size_t)left : size;
    rf_buf_clear(buf);
    if (size != 0 && rf_buf_reserve(buf, size) == NULL) {
        buf->failed = false;
        return rf_result(RF_NO_MEMORY);
    }
    struct rf_result read = rf_result(RF_OK);
    if (size != 0) {
        read = tail->fs.ops->pread(tail->fs.context, tail->file, buf->data, size, tail->offset);
    }
    buf->size = rf_ok(read) ? size : 0;
    return read.rc == RF_TRUNCATED ? rf_result(RF_OK) : read; /* the log has just cut its end off */
}

/* Is there a header at this place of the buffer, and is it one of this segment and place? */
static bool has_group(const struct rf_wal_tail *tail, const struct rf_buf *buf, size_t at,
                      struct rf_wal_group *ret_group, size_t *ret_size)
{
    return at < buf->size &&
           rf_ok(rf_wal_header_decode(rf_slice(buf->data + at, buf->size - at), tail->secret,
                                      ret_group, ret_size)) &&
           ret_group->segment == tail->segment && ret_group->offset == tail->offset + at;
}

/* The next group lies right behind the last one or, when it is a mark, in the next block. Moves *at there. */
static bool find_group(const struct rf_wal_tail *tail, const struct rf_buf *buf, size_t *at,
                       struct rf_wal_group *ret_group, size_t *ret_size)
{
    size_t past = (tail->offset + *at) % BLOCK;
    size_t next = past == 0 ? *at : *at + BLOCK - past;
    if (has_group(tail, buf, *at, ret_group, ret_size)) {
        return true;
    }
    if (!has_group(tail, buf, next, ret_group, ret_size)) {
        return false;
    }
    rf_assert(next >= *at && next < buf->size);
    *at = next;
    return true;
}

static void give_records(const struct rf_wal_group *group, uint64_t from_seq, rf_wal_each each,
                         void *argument)
{
    struct rf_slice records = group->records;
    for (uint32_t i = 0; i < group->n_records; i++) {
        struct rf_wal_record record;
        enum rf_rc           rc = rf_wal_record_decode(&records, &record).rc;
        rf_assert(rc == RF_OK); /* rf_wal_records_decode */
        if (group->first_seq + i >= from_seq) {
            each(argument, &record, group->first_seq + i);
        }
    }
}

struct rf_result rf_wal_tail_read(struct rf_wal_tail *tail, uint64_t from_seq, struct rf_buf *buf,
                                  rf_wal_each each, void *argument)
{
    struct rf_wal_group group;
    size_t              at = 0;
    size_t              size = 0;
    rf_assert(tail->segment != 0);
    RF_TRY(load(tail, BLOCK + HEADER_MAX, buf));
    if (!find_group(tail, buf, &at, &group, &size)) {
        return rf_result(RF_NOT_FOUND);
    }
    bool found = true;
    while (found && group.first_seq + group.n_records <= from_seq) { /* known, or a mark */
        tail->offset += at + size;
        rf_buf_consume(buf, at + size < buf->size ? at + size : buf->size);
        at = 0;
        found = find_group(tail, buf, &at, &group, &size);
    }
    if (!found) {
        return rf_result(RF_MORE);
    }
    RF_TRY(load(tail, at + size > CHUNK ? at + size : CHUNK, buf));
    RF_TRY(tail->fs.ops->sync(tail->fs.context, tail->file));
    bool   full = buf->size >= CHUNK;
    size_t end = 0;
    for (at = 0; find_group(tail, buf, &at, &group, &size); at += size) {
        struct rf_slice bytes = rf_slice(buf->data + at, buf->size - at);
        if (size > bytes.size || !rf_ok(rf_wal_group_check(bytes, &group)) ||
            !rf_wal_records_decode(&group)) {
            break; /* it is being written, or torn, or lies behind the end of the buffer */
        }
        give_records(&group, from_seq, each, argument);
        end = at + size;
    }
    tail->offset += end;
    rf_assert(end <= buf->size);
    return rf_result(end == 0 ? RF_NOT_FOUND : full ? RF_MORE : RF_OK);
}

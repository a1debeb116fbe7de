#include "storage/wal/stream.h"

#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "storage/wal/wal_tail.h"

#define PATH_SIZE 4352u

_Static_assert(RF_LOGS_MAX == 256, "the names of segments have room for 256 logs");

struct log {
    struct rf_wal_tail tail;     /* of the segment that is being read; segment 0: none */
    bool               ending;   /* that segment does not grow any more */
    uint64_t           last;     /* number of the last segment that was read to its end */
    uint64_t           next_seq; /* 0: any */
    uint64_t           read_in;  /* the segment with the record before that; 0: none */
};

struct segment {
    uint32_t log;
    uint64_t number;
};

struct rf_log_stream {
    struct rf_log_stream_config config;
    char                        wal_dir[PATH_SIZE], own_dir[PATH_SIZE];
    struct rf_buf               buf;
    struct segment *segments; /* of both directories, not read to their end; some are there twice */
    uint32_t        n_segments, cap_segments;
    bool            no_memory;
    uint32_t        at; /* the log that is read next */
    struct log      logs[RF_LOGS_MAX];
};

struct rf_log_stream *rf_log_stream_new(const struct rf_log_stream_config *config,
                                        const struct rf_log_position      *position)
{
    struct rf_log_stream *stream = RF_NEW(struct rf_log_stream);
    rf_assert(config->run.first_segment != 0);
    if (stream != NULL) {
        stream->config = *config;
        snprintf(stream->wal_dir, sizeof(stream->wal_dir), "%s", config->wal_dir);
        snprintf(stream->own_dir, sizeof(stream->own_dir), "%s", config->own_dir);
        stream->config.wal_dir = stream->wal_dir;
        stream->config.own_dir = stream->own_dir;
        for (uint32_t i = 0; i < RF_LOGS_MAX; i++) {
            stream->logs[i].next_seq = position->next_seq[i];
            stream->logs[i].read_in = position->segment[i];
        }
    }
    return stream;
}

void rf_log_stream_free(struct rf_log_stream *stream)
{
    for (uint32_t i = 0; stream != NULL && i < RF_LOGS_MAX; i++) {
        if (stream->logs[i].tail.segment != 0) {
            rf_wal_tail_close(&stream->logs[i].tail);
        }
    }
    if (stream != NULL) {
        rf_buf_fini(&stream->buf);
        rf_mem_free(stream->segments);
    }
    rf_mem_free(stream);
}

/* ---- Segments ----------------------------------------------------------------------------- */

static void take_name(void *argument, const char *name)
{
    struct rf_log_stream *stream = argument;
    struct segment        segment;
    if (!rf_wal_segment_parse(name, &segment.log, &segment.number) ||
        segment.number <= stream->logs[segment.log].last) {
        return;
    }
    if (stream->n_segments == stream->cap_segments) {
        uint32_t        cap = stream->cap_segments == 0 ? 64 : stream->cap_segments * 2;
        struct segment *grown = rf_mem_realloc(stream->segments, sizeof(*grown) * cap);
        if (grown == NULL) {
            stream->no_memory = true;
            return;
        }
        stream->segments = grown;
        stream->cap_segments = cap;
    }
    stream->segments[stream->n_segments++] = segment;
}

/* The log's own directory comes first: a segment that leaves it meanwhile is found in the other one. */
static struct rf_result list_segments(struct rf_log_stream *stream)
{
    struct rf_fs fs = stream->config.fs;
    stream->n_segments = 0;
    stream->no_memory = false;
    struct rf_result listed = fs.ops->list(fs.context, stream->config.wal_dir, take_name, stream);
    if (rf_ok(listed)) {
        listed = fs.ops->list(fs.context, stream->config.own_dir, take_name, stream);
    }
    return stream->no_memory ? rf_result(RF_NO_MEMORY)
           : rf_ok(listed)   ? listed
                             : rf_result(RF_IO_ERROR);
}

/* RF_NOT_FOUND: it is in neither directory. */
static struct rf_result open_segment(const struct rf_log_stream *stream,
                                     const struct segment *segment, struct rf_wal_tail *ret_tail)
{
    char             name[RF_WAL_NAME_SIZE];
    char             path[PATH_SIZE];
    struct rf_result result = rf_result(RF_NOT_FOUND);
    rf_assert(segment->log < RF_LOGS_MAX && segment->number != 0);
    rf_wal_segment_name(segment->log, segment->number, name);
    for (int own = 0; own < 2 && result.rc == RF_NOT_FOUND; own++) {
        snprintf(path, sizeof(path), "%.4000s/%s",
                 own ? stream->config.own_dir : stream->config.wal_dir, name);
        result = rf_wal_tail_open(stream->config.fs, path, stream->config.run.secret,
                                  segment->number, ret_tail);
    }
    if (!rf_ok(result)) {
        *ret_tail = (struct rf_wal_tail){0};
    }
    return result;
}

/* Closes segments whose end was read. A segment has ended when its run has, or when the next one has begun; it is then read
 * once more. Returns whether the reader should go on. */
static bool end_segments(struct rf_log_stream *stream)
{
    bool more = false;
    for (uint32_t i = 0; i < RF_LOGS_MAX; i++) {
        struct log *log = &stream->logs[i];
        uint64_t    number = log->tail.segment;
        if (number == 0) {
            continue;
        }
        rf_assert(number > log->last);
        if (log->ending) {
            rf_wal_tail_close(&log->tail);
            log->last = number;
            log->ending = false;
            more = true;
            continue;
        }
        log->ending = number < stream->config.run.first_segment;
        for (uint32_t s = 0; s < stream->n_segments; s++) {
            const struct segment *next = &stream->segments[s];
            log->ending = log->ending || (next->log == i && next->number > number);
        }
        more = more || log->ending;
    }
    return more;
}

/* The segment to be read next: of earlier runs the oldest of all, one at a time; then the oldest of each log. NULL: none. */
static const struct segment *next_segment(const struct rf_log_stream *stream)
{
    const struct segment *best = NULL;
    for (uint32_t s = 0; s < stream->n_segments; s++) {
        const struct segment *segment = &stream->segments[s];
        const struct log     *log = &stream->logs[segment->log];
        bool                  old = segment->number < stream->config.run.first_segment;
        if (log->tail.segment != 0 && old) {
            return NULL; /* an old one is being read */
        }
        if (log->tail.segment == 0 && segment->number > log->last &&
            (best == NULL || segment->number < best->number ||
             (segment->number == best->number && segment->log < best->log))) {
            best = segment;
        }
    }
    return best;
}

/* Opens what is to be read next. ret_more: there is something. */
static struct rf_result open_segments(struct rf_log_stream *stream, bool *ret_more)
{
    const struct segment *next = NULL;
    while ((next = next_segment(stream)) != NULL) {
        struct log *log = &stream->logs[next->log];
        rf_assert(log->tail.segment == 0 && !log->ending);
        struct rf_result opened = open_segment(stream, next, &log->tail);
        if (opened.rc == RF_NOT_FOUND) {
            log->last = next->number; /* lost: the sequence numbers will show it */
            continue;
        }
        RF_TRY(opened);
        rf_assert(log->tail.segment == next->number);
        *ret_more = true;
        if (next->number < stream->config.run.first_segment) {
            break;
        }
        if (log->next_seq == 0) { /* else nobody could see that the log's first segments are lost */
            log->next_seq = stream->config.run.first_seq[next->log];
        }
    }
    return rf_result(RF_OK);
}

/* ---- Records ------------------------------------------------------------------------------ */

struct giving {
    struct rf_log_stream *stream;
    uint32_t              log;
    void (*each)(void *argument, const struct rf_log_entry *entry);
    void *argument;
};

static void give_record(void *argument, const struct rf_wal_record *record, uint64_t seq)
{
    const struct giving *giving = argument;
    struct log          *log = &giving->stream->logs[giving->log];
    struct rf_log_entry  entry = {
        .record = record,
        .log = giving->log,
        .seq = seq,
        .gap = log->next_seq != 0 && log->next_seq != seq,
    };
    rf_assert(seq >= log->next_seq || log->tail.segment > log->read_in);
    log->next_seq = seq + 1;
    log->read_in = log->tail.segment;
    giving->each(giving->argument, &entry);
}

/* The next log that has something new. RF_NOT_FOUND: none up to the last one. */
static struct rf_result read_logs(struct rf_log_stream *stream, struct giving *giving)
{
    struct rf_result read = rf_result(RF_NOT_FOUND);
    while (stream->at < RF_LOGS_MAX && read.rc == RF_NOT_FOUND) {
        struct log *log = &stream->logs[stream->at];
        giving->log = stream->at;
        if (log->tail.segment != 0) {
            bool new =
                log->tail.segment > log->read_in; /* it has only records that were not read */
            read = rf_wal_tail_read(&log->tail, new ? 0 : log->next_seq, &stream->buf, give_record,
                                    giving);
        }
        if (read.rc ==
            RF_IO_ERROR) { /* tried again until the log has a newer segment: then this is a gap */
            read = rf_result(RF_NOT_FOUND);
        }
        stream->at += read.rc != RF_MORE;
    }
    return read.rc == RF_MORE ? rf_result(RF_OK) : read;
}

struct rf_result rf_log_stream_read(struct rf_log_stream *stream,
                                    void (*each)(void *argument, const struct rf_log_entry *entry),
                                    void *argument)
{
    struct giving giving = {.stream = stream, .each = each, .argument = argument};
    for (bool more = true; more;) {
        struct rf_result read = read_logs(stream, &giving);
        if (read.rc != RF_NOT_FOUND) {
            return read;
        }
        rf_assert(stream->at == RF_LOGS_MAX);
        stream->at = 0;
        RF_TRY(list_segments(stream));
        more = end_segments(stream);
        RF_TRY(open_segments(stream, &more));
    }
    return rf_result(RF_NOT_FOUND);
}

void rf_log_stream_position(const struct rf_log_stream *stream,
                            struct rf_log_position     *ret_position)
{
    for (uint32_t i = 0; i < RF_LOGS_MAX; i++) {
        ret_position->next_seq[i] = stream->logs[i].next_seq;
        ret_position->segment[i] = stream->logs[i].read_in;
    }
}

/* ---- The follower's directory ------------------------------------------------------------- */

static void forget_name(void *argument, const char *name)
{
    const struct rf_log_stream *stream = argument;
    struct segment              segment;
    char                        path[PATH_SIZE];
    struct rf_fs                fs = stream->config.fs;
    if (rf_wal_segment_parse(name, &segment.log, &segment.number) &&
        segment.number <= stream->logs[segment.log].last) {
        snprintf(path, sizeof(path), "%.4000s/%s", stream->config.own_dir, name);
        (void)fs.ops->unlink(fs.context, path).rc; /* after a failure the next call deletes it */
    }
}

void rf_log_stream_forget(struct rf_log_stream *stream)
{
    struct rf_fs fs = stream->config.fs;
    (void)fs.ops->list(fs.context, stream->config.own_dir, forget_name, stream).rc;
}

uint64_t rf_log_stream_backlog(struct rf_log_stream *stream)
{
    struct rf_fs fs = stream->config.fs;
    uint64_t     bytes = 0;
    if (!rf_ok(list_segments(stream))) {
        return 0;
    }
    for (uint32_t s = 0; s < stream->n_segments; s++) {
        const struct segment *segment = &stream->segments[s];
        const struct log     *log = &stream->logs[segment->log];
        struct rf_wal_tail    tail;
        uint64_t              size = 0;
        if (rf_ok(open_segment(stream, segment, &tail))) {
            size = rf_ok(fs.ops->size(fs.context, tail.file, &size)) ? size : 0;
            rf_wal_tail_close(&tail);
        }
        uint64_t read = segment->number == log->tail.segment ? log->tail.offset : 0;
        bytes += size > read ? size - read : 0;
    }
    return bytes;
}

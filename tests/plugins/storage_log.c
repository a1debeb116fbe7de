/* An engine for the tests of `plugin check`: a log of batches with checksums, and a sorted array of its entries in memory.
 * The option `style` chooses among right ways to make a batch durable. Each value of `fault` makes it a faulty engine. */
#define _GNU_SOURCE /* syncfs */
#include <ringfort/storage_plugin.h>

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#define MAP_BYTES (1L << 34)

enum style { FDATASYNC, DSYNC, STDIO, MMAP, RENAME, THREAD, SYNCFS };

struct options {
    int64_t style;
    char    fault[32];
};

/* In the file, the sizes and bytes of keys and values follow `sum`. */
struct record {
    struct record *next;
    uint64_t       size, sum;
    uint8_t        bytes[];
};
#define HEAD 16u

struct instance {
    const struct options *options;
    pthread_mutex_t       lock; /* guards the array */
    struct rf_entry      *entries;
    size_t                n;
    struct record        *records; /* which the entries point into */
    int                   dir, fd, sync_error;
    off_t                 end;
    uint8_t              *map;
};

static bool has(const struct instance *self, const char *fault)
{
    return strcmp(self->options->fault, fault) == 0;
}

static void *allocate(size_t size)
{
    void *memory = calloc(1, size + sizeof(uint64_t));
    if (memory == NULL) {
        abort();
    }
    return memory;
}

static int error_of(long result)
{
    return result < 0 ? errno : 0;
}

static int32_t report(int rc, struct rf_error *error)
{
    return rc == 0 ? RF_OK
                   : rf_fail(error, rc == ENOSPC ? (int32_t)RF_NO_SPACE : RF_FAILED, strerror(rc));
}

/* ---- Records and the array ---- */

static struct record *add_record(struct instance *self, uint64_t size)
{
    struct record *record = allocate(sizeof(*record) + size);
    record->next = self->records;
    record->size = size;
    return self->records = record;
}

static uint64_t sum_of(const struct record *record)
{
    uint64_t sum = record->size;
    for (uint64_t at = 0; at < record->size; at += sizeof(sum)) {
        uint64_t word = 0;
        memcpy(&word, record->bytes + at, sizeof(word));
        sum = (sum ^ word ^ sum >> 29) * 0x9e3779b97f4a7c15u;
    }
    return sum;
}

static uint8_t *put_bytes(uint8_t *at, struct rf_bytes bytes)
{
    memcpy(at, &bytes.size, sizeof(bytes.size));
    if (bytes.size != 0) {
        memcpy(at + sizeof(bytes.size), bytes.data, bytes.size);
    }
    return at + sizeof(bytes.size) + bytes.size;
}

static const uint8_t *take_bytes(const uint8_t *at, struct rf_bytes *ret_bytes)
{
    memcpy(&ret_bytes->size, at, sizeof(ret_bytes->size));
    ret_bytes->data = at + sizeof(ret_bytes->size);
    return ret_bytes->data + ret_bytes->size;
}

static void apply(struct instance *self, const struct record *record)
{
    size_t           old = 0;
    size_t           n = 0;
    struct rf_entry *merged = allocate((self->n + record->size / HEAD) * sizeof(*merged));
    for (const uint8_t *at = record->bytes; at < record->bytes + record->size;) {
        struct rf_entry entry;
        at = take_bytes(take_bytes(at, &entry.key), &entry.value);
        while (old < self->n && rf_compare(self->entries[old].key, entry.key) < 0) {
            merged[n++] = self->entries[old++];
        }
        if (entry.value.size != 0 || !has(self, "ignores-erase")) {
            old += old < self->n && rf_compare(self->entries[old].key, entry.key) == 0;
        }
        if (entry.value.size != 0) {
            merged[n++] = entry;
        }
    }
    while (old < self->n && !has(self, "evicts")) {
        merged[n++] = self->entries[old++];
    }
    pthread_mutex_lock(&self->lock);
    if (has(self, "empty-meanwhile")) {
        self->n = 0;
        pthread_mutex_unlock(&self->lock);
        usleep(2000);
        pthread_mutex_lock(&self->lock);
    }
    free(self->entries);
    self->entries = merged;
    self->n = n;
    pthread_mutex_unlock(&self->lock);
}

/* ---- Opening ---- */

/* Applies the records up to the first that is torn, and cuts that off. */
static int recover(struct instance *self)
{
    off_t size = lseek(self->fd, 0, SEEK_END);
    while (self->end + HEAD <= size) {
        uint64_t head[2] = {0};
        if (pread(self->fd, head, HEAD, self->end) < 0) {
            return errno;
        }
        if (head[0] == 0 || head[0] > (uint64_t)(size - self->end - HEAD)) {
            break;
        }
        struct record *record = add_record(self, head[0]);
        if (pread(self->fd, record->bytes, record->size, self->end + HEAD) < 0 &&
            !has(self, "hides-read-error")) {
            return errno;
        }
        if (sum_of(record) != head[1] && !has(self, "no-checksum")) {
            break;
        }
        apply(self, record);
        self->end += (off_t)(HEAD + record->size);
    }
    self->end = has(self, "keeps-torn-tail") ? size : self->end;
    return error_of(ftruncate(self->fd, self->end));
}

static int open_files(struct instance *self, const char *dir)
{
    const char *below = has(self, "outside") ? "../logs" : "logs";
    int         top = open(dir, O_RDONLY | O_CLOEXEC);
    (void)mkdirat(top, below, 0700);
    int rc = has(self, "no-parent-sync") ? 0 : error_of(fsync(top));
    self->dir = openat(top, below, O_RDONLY | O_CLOEXEC);
    close(top);
    self->fd =
        openat(self->dir, "log",
               O_RDWR | O_CREAT | O_CLOEXEC | (self->options->style == DSYNC ? O_DSYNC : 0), 0600);
    rc = rc != 0 ? rc : error_of(self->fd);
    return rc != 0 || has(self, "no-dir-sync") ? rc : error_of(fsync(self->dir));
}

static void log_close(void *instance)
{
    struct instance *self = instance;
    while (self->records != NULL) {
        struct record *record = self->records;
        self->records = record->next;
        free(record);
    }
    if (self->map != MAP_FAILED) {
        munmap(self->map, MAP_BYTES);
    }
    close(self->fd);
    close(self->dir);
    free(self->entries);
    free(self);
}

static int32_t log_open(const struct rf_storage_in *in, void **ret_instance, struct rf_error *error)
{
    struct instance *self = allocate(sizeof(*self));
    *self = (struct instance){
        .options = in->options, .lock = PTHREAD_MUTEX_INITIALIZER, .map = MAP_FAILED};
    int rc = open_files(self, in->dir);
    rc = rc != 0 ? rc : recover(self);
    if (rc == 0 && self->options->style == MMAP) {
        self->map = mmap(NULL, MAP_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED, self->fd, 0);
        rc = self->map == MAP_FAILED ? errno : error_of(ftruncate(self->fd, MAP_BYTES));
        (void)madvise(self->map, MAP_BYTES, MADV_RANDOM);
    }
    if (rc != 0) {
        log_close(self);
        return report(rc, error);
    }
    *ret_instance = self;
    return RF_OK;
}

/* ---- The styles. Each appends bytes durably, and returns 0 or an errno. ---- */

static int write_all(const struct instance *self, int fd, struct rf_bytes bytes)
{
    for (uint64_t done = 0; done < bytes.size;) {
        ssize_t n = pwrite(fd, bytes.data + done, bytes.size - done, self->end + (off_t)done);
        if (n < 0) {
            return has(self, "hides-full-disk") ? 0 : errno;
        }
        done += (uint64_t)n;
    }
    return 0;
}

static int append_by_stdio(struct instance *self, struct rf_bytes bytes)
{
    FILE *file = fdopen(openat(self->dir, "log", O_WRONLY | O_APPEND | O_CLOEXEC), "a");
    if (file == NULL) {
        return errno;
    }
    bool good = fwrite(bytes.data, bytes.size, 1, file) == 1 &&
                (has(self, "no-fflush") || fflush(file) == 0) && fsync(fileno(file)) == 0;
    int  rc = good ? 0 : errno;
    fclose(file);
    return rc;
}

static int append_by_map(struct instance *self, struct rf_bytes bytes)
{
    size_t before = (size_t)(self->end % sysconf(_SC_PAGESIZE));
    memcpy(self->map + self->end, bytes.data, bytes.size);
    return error_of(msync(self->map + self->end - before,
                          has(self, "short-msync") ? 1 : before + bytes.size, MS_SYNC));
}

static int append_by_rename(struct instance *self, struct rf_bytes bytes)
{
    bool late = has(self, "renames-first");
    int  fd = openat(self->dir, "draft", O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    int  rc = error_of(fd);
    for (off_t at = 0; rc == 0 && at < self->end;) {
        rc = error_of(sendfile(fd, self->fd, &at, (size_t)(self->end - at)));
    }
    rc = rc != 0 ? rc : write_all(self, fd, bytes);
    rc = rc != 0 || late ? rc : error_of(fsync(fd));
    rc = rc != 0 ? rc : error_of(renameat(self->dir, "draft", self->dir, "log"));
    rc = rc != 0 ? rc : error_of(fsync(self->dir));
    rc = rc != 0 || !late ? rc : error_of(fsync(fd));
    close(rc == 0 ? self->fd : fd);
    self->fd = rc == 0 ? fd : self->fd;
    return rc;
}

/* As a runtime might: with all signals blocked, and past the C library's fsync. */
static void *sync_apart(void *instance)
{
    struct instance *self = instance;
    sigset_t         all;
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, NULL);
    self->sync_error = error_of(syscall(SYS_fsync, self->fd));
    return NULL;
}

static int append_by_write(struct instance *self, struct rf_bytes bytes)
{
    pthread_t thread;
    int       rc = write_all(self, self->fd, bytes);
    if (rc != 0 || self->options->style == DSYNC || has(self, "no-sync")) {
        return rc;
    }
    if (self->options->style == THREAD) {
        rc = pthread_create(&thread, NULL, sync_apart, self);
        rc = rc != 0 ? rc : pthread_join(thread, NULL);
        return rc != 0 ? rc : self->sync_error;
    }
    rc = error_of(self->options->style == SYNCFS ? syncfs(self->fd) : fdatasync(self->fd));
    return has(self, "hides-sync-error") ? 0 : rc;
}

/* ---- Writing and reading ---- */

static int commit(struct instance *self, const struct rf_entry *entries, uint32_t n)
{
    uint64_t size = 0;
    for (uint32_t i = 0; i < n; i++) {
        size += HEAD + entries[i].key.size + entries[i].value.size;
    }
    struct record *record = add_record(self, size);
    uint8_t       *at = record->bytes;
    for (uint32_t i = 0; i < n; i++) {
        at = put_bytes(put_bytes(at, entries[i].key), entries[i].value);
    }
    record->sum = sum_of(record);
    struct rf_bytes bytes = {(uint8_t *)record + offsetof(struct record, size), HEAD + size};
    int             rc = self->options->style == STDIO    ? append_by_stdio(self, bytes)
                         : self->options->style == MMAP   ? append_by_map(self, bytes)
                         : self->options->style == RENAME ? append_by_rename(self, bytes)
                                                          : append_by_write(self, bytes);
    if (rc == 0 || has(self, "applies-refused")) {
        apply(self, record);
    }
    self->end += rc == 0 ? (off_t)bytes.size : 0;
    return rc == ENOSPC && ftruncate(self->fd, self->end) != 0 ? EIO : rc;
}

static int32_t log_write(void *instance, const struct rf_entry *entries, uint32_t n,
                         struct rf_error *error)
{
    struct instance *self = instance;
    uint32_t         first = has(self, "two-commits") ? n / 2 : 0;
    if (has(self, "crashes")) {
        raise(SIGSEGV);
    }
    if (has(self, "exits")) {
        _exit(0);
    }
    while (has(self, "hangs")) {
        printf("hanging in %d\n", getpid());
        pause();
    }
    if (has(self, "few-entries") && n > 10000) {
        return rf_fail(error, RF_FAILED, "too \033[1mmany");
    }
    int rc = first == 0 ? 0 : commit(self, entries, first);
    return report(rc != 0 ? rc : commit(self, entries + first, n - first), error);
}

static int32_t log_scan(void *instance, struct rf_bytes first, struct rf_bytes last, uint32_t flags,
                        struct rf_sink *sink, struct rf_error *error)
{
    struct instance *self = instance;
    bool             reverse = (flags & RF_REVERSE) != 0 && !has(self, "only-forward");
    int              least = reverse && has(self, "skips-bound") ? 1 : 0;
    (void)error;
    pthread_mutex_lock(&self->lock);
    /* Of the first cases, only the store has so many entries. */
    size_t n = self->n > 100 && has(self, "forgets-rows") ? 100 : self->n;
    for (size_t i = 0; i < n; i++) {
        const struct rf_entry *entry = &self->entries[reverse ? n - 1 - i : i];
        if (rf_compare(entry->key, first) >= least && rf_compare(entry->key, last) <= 0 &&
            !sink->take(sink, entry->key, entry->value) && !has(self, "ignores-sink")) {
            break;
        }
    }
    pthread_mutex_unlock(&self->lock);
    return RF_OK;
}

static int32_t check(const void *options, struct rf_error *error)
{
    struct instance probe = {.options = options};
    if (has(&probe, "aborts-in-check")) {
        abort();
    }
    return has(&probe, "refuses") ? rf_fail(error, RF_FAILED, "as it was told") : RF_OK;
}

RF_STORAGE_PLUGIN("storage-log", "1", .max_key = 64, .check = check, .open = log_open,
                  .close = log_close, .write = log_write, .scan = log_scan);
RF_CHOICE(style, 0, "fdatasync|dsync|stdio|mmap|rename|thread|syncfs",
          "how a batch becomes durable");
RF_TEXT(fault, "", "what it does wrong");

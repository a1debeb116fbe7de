#define _GNU_SOURCE /* O_PATH, SEEK_DATA, memfd_create, nftw */
#include "cli/plugin_check/storage/synced.h"

#include <dirent.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/buf.h"

#define CHUNK (16 * RF_PAGE)
#define DEPTH_MAX 32u /* limits recursion, since moved but unsynced directories can form a cycle */
#define NOTES_MAX 6u

struct inode {
    struct inode *next;
    ino_t         number;
    mode_t        mode;
    int           live;     /* kept open, so that no later file reuses its inode number */
    int           copy;     /* for a file: a copy of its durable contents */
    off_t         shortest; /* for a file: its smallest size since the last sync */
    struct rf_buf names;    /* for a directory: a struct name for each durable entry */
};

struct name {
    struct inode *inode;
    char          text[NAME_MAX + 1];
};

static struct rf_trial *current;
static struct inode    *inodes;
static uint32_t         n_notes;

static void need(bool done)
{
    rf_trial_need(current, done, "copy the files of the engine");
}

static off_t least(off_t a, off_t b)
{
    return a < b ? a : b;
}

static off_t size_of(int fd)
{
    return lseek(fd, 0, SEEK_END);
}

static struct inode *inode_of(int fd)
{
    struct stat status;
    char        link[32];
    need(fstat(fd, &status) == 0);
    for (struct inode *inode = inodes; inode != NULL; inode = inode->next) {
        if (inode->number == status.st_ino) {
            return inode;
        }
    }
    struct inode *inode = rf_trial_alloc(current, sizeof(*inode));
    *inode = (struct inode){.next = inodes, .number = status.st_ino, .mode = status.st_mode};
    /* Reopen the file, because a duplicated descriptor would share the engine's file position and locks. */
    snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    inode->live = open(link, (S_ISREG(inode->mode) ? O_RDONLY : O_PATH) | O_CLOEXEC);
    inode->copy = S_ISREG(inode->mode) ? memfd_create("synced", MFD_CLOEXEC) : 0;
    need(inode->live >= 0 && inode->copy >= 0);
    inodes = inode;
    return inode;
}

static struct inode *inode_at(int dir, const char *path)
{
    int fd = openat(dir, path, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    need(fd >= 0);
    struct inode *inode = inode_of(fd);
    close(fd);
    return inode;
}

static const struct name *name_at(const struct inode *dir, size_t i)
{
    const struct name *names = (const void *)dir->names.data;
    return i < dir->names.size / sizeof(*names) ? &names[i] : NULL;
}

/* Copies a range from `source` to `target`, or with `some` only about half of its pages. Holes are skipped,
 * because a mapped file may have terabytes of them. Returns true if the files differed. */
static bool copy_range(int source, int target, off_t from, off_t to, struct rf_rng *some)
{
    static uint8_t wanted[CHUNK];
    static uint8_t present[CHUNK];
    bool           differed = false;
    while (from < to) {
        off_t in_source = lseek(source, from, SEEK_DATA);
        off_t in_target = lseek(target, from, SEEK_DATA);
        from = least(to, least(in_source < 0 ? to : in_source, in_target < 0 ? to : in_target));
        ssize_t size = least(to - from, some == NULL ? CHUNK : RF_PAGE);
        need(pread(source, wanted, (size_t)size, from) == size &&
             pread(target, present, (size_t)size, from) == size);
        if (memcmp(wanted, present, (size_t)size) != 0 &&
            (some == NULL || rf_rng_below(some, 2) == 0)) {
            need(pwrite(target, wanted, (size_t)size, from) == size);
            differed = true;
        }
        from += size;
    }
    return differed;
}

/* ---- Syncs -------------------------------------------------------------------------------- */

/* Makes the file's size and a range of its bytes durable. Returns true if any of that was not durable before. */
static bool keep_bytes(struct inode *file, off_t from, off_t to)
{
    off_t size = size_of(file->live);
    bool  resized = size != size_of(file->copy);
    need(ftruncate(file->copy, file->shortest) == 0 && ftruncate(file->copy, size) == 0);
    file->shortest = size;
    return copy_range(file->live, file->copy, from, least(to, size), NULL) || resized;
}

static void list_names(const struct inode *dir, struct rf_buf *names)
{
    int  fd = openat(dir->live, ".", O_RDONLY | O_CLOEXEC);
    DIR *listing = fd < 0 ? NULL : fdopendir(fd);
    need(listing != NULL);
    rf_buf_clear(names);
    for (const struct dirent *entry = NULL; (entry = readdir(listing)) != NULL;) {
        if (strcmp(entry->d_name, ".") != 0 && strcmp(entry->d_name, "..") != 0) {
            struct name name = {.inode = inode_at(dir->live, entry->d_name)};
            snprintf(name.text, sizeof(name.text), "%s", entry->d_name);
            rf_buf_append(names, &name, sizeof(name));
        }
    }
    closedir(listing);
    need(!names->failed);
}

static void keep(struct inode *inode, off_t from, off_t to)
{
    if (S_ISREG(inode->mode)) {
        (void)keep_bytes(inode, from, to);
    } else if (S_ISDIR(inode->mode)) {
        list_names(inode, &inode->names);
    }
}

static int keep_entry(const char *path, const struct stat *status, int kind, struct FTW *walk)
{
    (void)status;
    (void)kind;
    (void)walk;
    keep(inode_at(AT_FDCWD, path), 0, INT64_MAX);
    return 0;
}

void rf_synced_start(struct rf_trial *trial)
{
    current = trial;
    rf_synced_keep_all();
}

void rf_synced_keep(int fd, off_t from, off_t to)
{
    if (current != NULL) {
        keep(inode_of(fd), from, to);
    }
}

void rf_synced_keep_all(void)
{
    if (current != NULL) {
        need(nftw(current->dir, keep_entry, 16, FTW_PHYS) == 0);
    }
}

void rf_synced_note_size(int fd)
{
    if (current != NULL) {
        struct inode *file = inode_of(fd);
        file->shortest = least(file->shortest, size_of(file->live));
    }
}

/* ---- The power cut ------------------------------------------------------------------------ */

/* Simulates torn writes. Of the unsynced data, overwritten pages reach the disk in any order, and appended pages in order, as on ext4. */
static void tear_file(const struct inode *file, int fd, struct rf_rng *torn)
{
    off_t size = size_of(file->live);
    off_t old = least(file->shortest, size);
    off_t end = old + (off_t)rf_rng_below(torn, (uint64_t)(size - old + RF_PAGE));
    end = end >= size ? size : end - least(end % RF_PAGE, end - old);
    /* A file that ends in a hole was extended in one step, so its size is not torn. */
    end = lseek(file->live, size - 1, SEEK_DATA) < 0 ? size : end;
    need(ftruncate(fd, old) == 0 && ftruncate(fd, end) == 0);
    (void)copy_range(file->live, fd, 0, old, torn);
    (void)copy_range(file->live, fd, old, end, NULL);
}

static void restore_file(int dir, const struct name *name, struct rf_rng *torn)
{
    const struct inode *file = name->inode;
    int fd = openat(dir, name->text, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, file->mode & 0777);
    need(fd >= 0 && ftruncate(fd, size_of(file->copy)) == 0);
    (void)copy_range(file->copy, fd, 0, size_of(file->copy), NULL);
    if (torn != NULL && rf_rng_below(torn, 4) != 0) {
        tear_file(file, fd, torn);
    }
    close(fd);
}

/* Recreates a directory as a power cut leaves it.
 * @param all_names unsynced directory entries have survived too */
/* NOLINTNEXTLINE(misc-no-recursion): DEPTH_MAX limits it */
static void restore_dir(int parent, const char *path, const struct inode *dir, struct rf_rng *torn,
                        bool all_names, uint32_t depth)
{
    struct inode       listed = {0};
    const struct name *name = NULL;
    if (all_names) {
        list_names(dir, &listed.names);
    }
    need(mkdirat(parent, path, 0700) == 0);
    int fd = openat(parent, path, O_PATH | O_CLOEXEC);
    if (fd < 0) {
        rf_trial_give_up(current, "copy the files of the engine");
    }
    for (size_t i = 0; (name = name_at(all_names ? &listed : dir, i)) != NULL; i++) {
        char target[PATH_MAX] = "";
        if (S_ISREG(name->inode->mode)) {
            restore_file(fd, name, torn);
        } else if (S_ISDIR(name->inode->mode) && depth < DEPTH_MAX) {
            restore_dir(fd, name->text, name->inode, torn, all_names, depth + 1);
        } else if (S_ISLNK(name->inode->mode)) {
            need(readlinkat(name->inode->live, "", target, sizeof(target) - 1) > 0 &&
                 symlinkat(target, fd, name->text) == 0);
        }
    }
    close(fd);
    rf_buf_fini(&listed.names);
}

static bool has_name(const struct inode *dir, const char *text, const struct inode *inode)
{
    const struct name *name = NULL;
    for (size_t i = 0; (name = name_at(dir, i)) != NULL; i++) {
        if (name->inode == inode && strcmp(name->text, text) == 0) {
            return true;
        }
    }
    return false;
}

static int note_entry(const char *path, const struct stat *status, int kind, struct FTW *walk)
{
    char parent[PATH_MAX];
    (void)kind;
    if (walk->level == 0) {
        return 0;
    }
    struct inode *inode = inode_at(AT_FDCWD, path);
    const char   *shown = path + strlen(current->dir) + 1;
    snprintf(parent, sizeof(parent), "%.*s", walk->base, path);
    if (!has_name(inode_at(AT_FDCWD, parent), path + walk->base, inode)) {
        rf_case_note(&current->found->one,
                     "  Not synced: the name of '%s', which takes an fsync of its directory.",
                     shown);
        n_notes++;
    }
    if (S_ISREG(status->st_mode) && keep_bytes(inode, 0, INT64_MAX)) {
        rf_case_note(&current->found->one, "  Not synced: the last changes of '%s'.", shown);
        n_notes++;
    }
    return n_notes >= NOTES_MAX;
}

void rf_synced_cut_power(struct rf_rng *torn)
{
    char left[PATH_MAX];
    snprintf(left, sizeof(left), "%s/case/left", current->root);
    restore_dir(AT_FDCWD, left, inode_at(AT_FDCWD, current->dir), torn,
                torn != NULL && rf_rng_below(torn, 2) == 0, 0);
    (void)nftw(current->dir, note_entry, 16, FTW_PHYS);
    if (torn != NULL && n_notes != 0) {
        rf_case_note(&current->found->one,
                     "  Some of that may have reached the disk all the same.");
    }
}

void rf_synced_restore(const struct rf_trial *trial)
{
    char left[PATH_MAX];
    snprintf(left, sizeof(left), "%s/case/left", trial->root);
    rf_remove_tree(trial->dir);
    (void)rename(left, trial->dir); /* if this fails, the next child process reports it */
}

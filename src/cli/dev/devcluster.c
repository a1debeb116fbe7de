#define _GNU_SOURCE /* nftw */
#include "cli/dev/devcluster.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <openssl/rand.h>
#include <openssl/sha.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/pidfd.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/hex.h"
#include "cli/dev/certs.h"
#include "cli/dev/plugin_copy.h"

#define STOP_WAIT_MS 60000
#define SEEDS_MAX 16u /* of a node that is added */

extern char **environ;

static struct rf_result fail(char why[256], const char *what, const char *path)
{
    snprintf(why, 256, "%.60s %.150s: %s", what, path, strerror(errno));
    return rf_result(RF_IO_ERROR);
}

static void path_in(const struct rf_devcluster *dev, char path[1024], const char *format, ...)
    __attribute__((format(printf, 3, 4)));

static void path_in(const struct rf_devcluster *dev, char path[1024], const char *format, ...)
{
    va_list args;
    int     n = snprintf(path, 1024, "%s/", dev->dir);
    va_start(args, format);
    vsnprintf(path + n, 1024 - (size_t)n, format, args);
    va_end(args);
}

static struct rf_result write_file(const char *path, mode_t mode, const char *text, char why[256])
{
    int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, mode);
    if (fd < 0 || write(fd, text, strlen(text)) != (ssize_t)strlen(text) || close(fd) != 0) {
        return fail(why, "cannot write", path);
    }
    return rf_result(RF_OK);
}

/* ---- Making ------------------------------------------------------------------------------- */

static struct rf_result write_token(const struct rf_devcluster *dev, char why[256])
{
    uint8_t random[20];
    uint8_t hash[32];
    char    token[64] = "rft_";
    char    text[256] = "tokens:\n  - {id: dev, role: admin, sha256: ";
    char    path[1024];
    if (RAND_bytes(random, sizeof(random)) != 1) {
        return fail(why, "no randomness for", "a token");
    }
    rf_hex_write(random, sizeof(random), token + 4);
    SHA256((const unsigned char *)token, strlen(token), hash);
    size_t at = strlen(text);
    rf_hex_write(hash, sizeof(hash), text + at);
    at += 2 * sizeof(hash);
    snprintf(text + at, sizeof(text) - at, "}\n");
    path_in(dev, path, "token");
    RF_TRY(write_file(path, 0600, token, why));
    path_in(dev, path, "tokens.yaml");
    return write_file(path, 0600, text, why);
}

static bool is_hook(const struct rf_devcluster *dev)
{
    return dev->plugin != NULL && strcmp(dev->plugin_kind, "hook") == 0;
}

static bool is_engine(const struct rf_devcluster *dev)
{
    return dev->plugin != NULL && strcmp(dev->plugin_kind, "storage") == 0;
}

/* The node's directory with its certificate. */
static struct rf_result make_folder(const struct rf_devcluster *dev, uint32_t node, char why[256])
{
    char path[1024];
    char cert[1024];
    char key[1024];
    char name[16];
    snprintf(name, sizeof(name), "n%u", node + 1);
    path_in(dev, path, "%s", name);
    if (mkdir(path, 0700) != 0) {
        return fail(why, "cannot make", path);
    }
    path_in(dev, cert, "%s/node.crt", name);
    path_in(dev, key, "%s/node.key", name);
    if (!rf_ok(rf_certs_make(dev->dir, "dev", "node", name, cert, key))) {
        return fail(why, "cannot make the certificate", cert);
    }
    return rf_result(RF_OK);
}

/* The lines of a configuration that belong to one node. */
static void own_lines(const struct rf_devcluster *dev, uint32_t node, char node_line[128],
                      char listen_line[128])
{
    char rack[16];
    snprintf(rack, sizeof(rack), "r%u", node + 1);
    snprintf(node_line, 128, "node:    {name: n%u, rack: %.40s, data_dir: data, threads: %u}\n",
             node + 1, dev->rack != NULL ? dev->rack : rack, dev->n_threads);
    snprintf(listen_line, 128, "listen:  {client: \"127.0.0.1:%u\", peer: \"127.0.0.1:%u\"}\n",
             dev->base_port + 2 * node, dev->base_port + 2 * node + 1);
}

static struct rf_result write_node(const struct rf_devcluster *dev, uint32_t node, char why[256])
{
    char   path[1024];
    char   seeds[RF_DEV_NODES_MAX * 24] = "";
    char   node_line[128];
    char   listen_line[128];
    char   text[8192];
    size_t at = 0;
    RF_TRY(make_folder(dev, node, why));
    own_lines(dev, node, node_line, listen_line);
    for (uint32_t i = 0; i < dev->n_nodes; i++) {
        at += (size_t)snprintf(seeds + at, sizeof(seeds) - at, "%s\"127.0.0.1:%u\"",
                               i == 0 ? "" : ", ", dev->base_port + 2 * i + 1);
    }
    snprintf(text, sizeof(text),
             "version: 1\n"
             "%s"
             "cluster: {name: dev, gossip_interval: 200ms, dead_after: 2s, seeds: [%s]}\n"
             "%s"
             "tls:     {ca: ../ca.crt, cert: node.crt, key: node.key}\n"
             "auth:    {tokens_file: ../tokens.yaml}\n"
             "plugins: {dir: \"%s\"%s}\n"
             "tables_dir: ../tables.d\n",
             node_line, seeds, listen_line, dev->plugin == NULL ? dev->plugins : "../plugins",
             is_hook(dev) || is_engine(dev) ? ", allow_io: true" : "");
    path_in(dev, path, "n%u/ringfort.yaml", node + 1);
    return write_file(path, 0640, text, why);
}

/* @param policy more lines of the table's file */
static struct rf_result write_table(const struct rf_devcluster *dev, const char *table,
                                    const char *policy, char why[256])
{
    char        path[1024];
    char        text[512];
    const char *replication = dev->n_nodes == 1   ? "{n: 1, write_quorum: 1, read_quorum: 1}"
                              : dev->n_nodes == 2 ? "{n: 2}"
                                                  : "{n: 3}";
    snprintf(text, sizeof(text), "version: 1\ntable: %s\nreplication: %s\n%s", table, replication,
             policy);
    path_in(dev, path, "tables.d/%s.yaml", table);
    return write_file(path, 0640, text, why);
}

static struct rf_result write_cluster(const struct rf_devcluster *dev, char why[256])
{
    char path[1024];
    char text[32];
    snprintf(text, sizeof(text), "%u %u\n", dev->n_nodes, dev->base_port);
    path_in(dev, path, "cluster");
    return write_file(path, 0640, text, why);
}

struct rf_result rf_dev_create(const struct rf_devcluster *dev, char ret_why[256])
{
    char path[1024];
    bool made = mkdir(dev->dir, 0700) == 0;
    if (!made && errno == EEXIST) {
        snprintf(ret_why, 256,
                 "%.150s exists, and holds no cluster; delete it, or choose another one with --dir",
                 dev->dir);
        return rf_result(RF_IO_ERROR);
    }
    if (!made) {
        return fail(ret_why, "cannot make", dev->dir);
    }
    path_in(dev, path, "tables.d");
    if (mkdir(path, 0700) != 0) {
        return fail(ret_why, "cannot make", path);
    }
    RF_TRY(write_table(dev, "default", "", ret_why));
    if (dev->plugin != NULL) {
        char policy[160];
        snprintf(policy, sizeof(policy),
                 is_hook(dev) ? "%ss: [{plugin: %s}]\n" : "%s: {plugin: %s}\n", dev->plugin_kind,
                 dev->plugin_name);
        RF_TRY(write_table(dev, dev->plugin_name, policy, ret_why));
        path_in(dev, path, "plugins");
        RF_TRY(rf_dev_copy_plugins(dev, path, ret_why));
    }
    if (!rf_ok(rf_certs_make_ca(dev->dir, "dev"))) {
        return fail(ret_why, "cannot make the CA in", dev->dir);
    }
    RF_TRY(write_token(dev, ret_why));
    for (uint32_t i = 0; i < dev->n_nodes; i++) {
        RF_TRY(write_node(dev, i, ret_why));
    }
    return write_cluster(dev, ret_why);
}

/* Is the node there, and not deleted? */
static bool exists(const struct rf_devcluster *dev, uint32_t node)
{
    char path[1024];
    path_in(dev, path, "n%u/ringfort.yaml", node + 1);
    return access(path, F_OK) == 0;
}

/* Returns the number of seeds for this node. Running nodes come first: those that have left keep their folders, and could fill the list. */
static uint32_t choose_seeds(const struct rf_devcluster *dev, uint32_t node,
                             uint32_t ret_seeds[SEEDS_MAX])
{
    uint32_t n = 0;
    for (int pass = 0; pass < 2; pass++) {
        for (uint32_t i = 0; n < SEEDS_MAX && (i <= node || i < dev->n_nodes); i++) {
            if ((i == node || exists(dev, i)) && (rf_dev_pid(dev, i) != 0) == (pass == 0)) {
                ret_seeds[n++] = i;
            }
        }
    }
    return n;
}

/* Writes the configuration of node `to` with the lines of node `from`. The seeds become nodes that exist now. */
static struct rf_result copy_config(const struct rf_devcluster *dev, uint32_t from, uint32_t to,
                                    char why[256])
{
    char   path[1024];
    char   line[1024];
    char   own[2][128];
    char   text[8192] = "";
    size_t at = 0;
    path_in(dev, path, "n%u/ringfort.yaml", from + 1);
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return fail(why, "cannot read", path);
    }
    own_lines(dev, to, own[0], own[1]);
    while (fgets(line, sizeof(line), file) != NULL && at + 2 * sizeof(line) < sizeof(text)) {
        char *seeds = strstr(line, "seeds: [");
        char *end = seeds == NULL ? NULL : strchr(seeds, ']');
        bool  is_node = from != to && strncmp(line, "node:", 5) == 0;
        bool  is_listen = from != to && strncmp(line, "listen:", 7) == 0;
        if (end == NULL) {
            const char *kept = is_node ? own[0] : is_listen ? own[1] : line;
            at += (size_t)snprintf(text + at, sizeof(text) - at, "%s", kept);
            continue;
        }
        at += (size_t)snprintf(text + at, sizeof(text) - at, "%.*s", (int)(seeds + 8 - line), line);
        uint32_t chosen[SEEDS_MAX];
        for (uint32_t i = 0, n = choose_seeds(dev, to, chosen); i < n; i++) {
            at += (size_t)snprintf(text + at, sizeof(text) - at, "%s\"127.0.0.1:%u\"",
                                   i == 0 ? "" : ", ", dev->base_port + 2 * chosen[i] + 1);
        }
        at += (size_t)snprintf(text + at, sizeof(text) - at, "%s", end);
    }
    fclose(file);
    path_in(dev, path, "n%u/ringfort.yaml", to + 1);
    return write_file(path, 0640, text, why);
}

struct rf_result rf_dev_add(struct rf_devcluster *dev, char ret_why[256])
{
    uint32_t from = 0;
    while (from < dev->n_nodes && !exists(dev, from)) {
        from++;
    }
    if (dev->n_nodes == RF_DEV_NODES_MAX) {
        snprintf(ret_why, 256, "a development cluster has at most %u nodes", RF_DEV_NODES_MAX);
        return rf_result(RF_LIMIT);
    }
    RF_TRY(make_folder(dev, dev->n_nodes, ret_why));
    RF_TRY(copy_config(dev, from, dev->n_nodes, ret_why));
    dev->n_nodes++;
    return write_cluster(dev, ret_why);
}

/* Can only this user change the directory? The default one has a known name under /tmp, where any local user can
 * create it first. */
static bool is_private(const struct rf_devcluster *dev)
{
    struct stat status;
    return lstat(dev->dir, &status) == 0 && S_ISDIR(status.st_mode) && status.st_uid == geteuid() &&
           (status.st_mode & (S_IWGRP | S_IWOTH)) == 0;
}

struct rf_result rf_dev_open(struct rf_devcluster *dev)
{
    if (access(dev->dir, F_OK) == 0 && !is_private(dev)) {
        return rf_result(RF_FORBIDDEN);
    }
    char     path[1024];
    unsigned n_nodes = 0;
    unsigned base_port = 0;
    path_in(dev, path, "cluster");
    FILE *file = fopen(path, "re");
    bool known = file != NULL && fscanf(file, "%u %u", &n_nodes, &base_port) == 2 && n_nodes >= 1 &&
                 n_nodes <= RF_DEV_NODES_MAX;
    if (file != NULL) {
        fclose(file);
    }
    if (!known) {
        return rf_result(RF_NOT_FOUND);
    }
    dev->n_nodes = n_nodes;
    dev->base_port = (uint16_t)base_port;
    return rf_result(RF_OK);
}

static int remove_entry(const char *path, const struct stat *status, int type, struct FTW *walk)
{
    (void)status;
    (void)type;
    (void)walk;
    return remove(path);
}

void rf_dev_remove(const struct rf_devcluster *dev)
{
    nftw(dev->dir, remove_entry, 16, FTW_DEPTH | FTW_PHYS);
}

struct rf_result rf_dev_wipe(const struct rf_devcluster *dev, uint32_t node, char ret_why[256])
{
    char path[1024];
    path_in(dev, path, "n%u/data", node + 1);
    nftw(path, remove_entry, 16, FTW_DEPTH | FTW_PHYS);
    return copy_config(dev, node, node, ret_why);
}

void rf_dev_forget(const struct rf_devcluster *dev, uint32_t node)
{
    char path[1024];
    path_in(dev, path, "n%u", node + 1);
    nftw(path, remove_entry, 16, FTW_DEPTH | FTW_PHYS);
}

/* ---- Processes ---------------------------------------------------------------------------- */

int rf_dev_node_number(const struct rf_devcluster *dev, const char *name)
{
    char again[16];
    for (uint32_t i = 0; i < dev->n_nodes; i++) {
        snprintf(again, sizeof(again), "n%u", i + 1);
        if (strcmp(again, name) == 0 && exists(dev, i)) {
            return (int)i;
        }
    }
    return -1;
}

/* Does the process serve this node? Another one may have the number in the pid file: after a reboot, or after many others. */
static bool serves(const struct rf_devcluster *dev, uint32_t node, int pid)
{
    static const char option[] = "--config";
    char              path[1024], words[4096] = "";
    struct stat       ours, theirs;
    (void)waitpid(pid, NULL, WNOHANG); /* a zombie child of this process */
    snprintf(path, sizeof(path), "/proc/%d/cmdline", pid);
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return false;
    }
    size_t      n = fread(words, 1, sizeof(words) - 1, file);
    const char *config = memmem(words, n, option, sizeof(option)); /* with its NUL */
    fclose(file);
    if (n == 0) {
        /* It has just been started, and its words are not there yet. One that has ended has no program, either. */
        char program[8];
        snprintf(path, sizeof(path), "/proc/%d/exe", pid);
        return readlink(path, program, sizeof(program)) > 0;
    }
    snprintf(path, sizeof(path), "/proc/%d/cwd", pid);
    int cwd = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);
    path_in(dev, path, "n%u/ringfort.yaml", node + 1);
    bool same = config != NULL && cwd >= 0 && stat(path, &ours) == 0 &&
                fstatat(cwd, config + sizeof(option), &theirs, 0) == 0 &&
                ours.st_ino == theirs.st_ino && ours.st_dev == theirs.st_dev;
    if (cwd >= 0) {
        close(cwd);
    }
    return same;
}

int rf_dev_pid(const struct rf_devcluster *dev, uint32_t node)
{
    char path[1024];
    int  pid = 0;
    path_in(dev, path, "n%u/pid", node + 1);
    FILE *file = fopen(path, "re");
    if (file != NULL) {
        (void)!fscanf(file, "%d", &pid);
        fclose(file);
    }
    return pid > 0 && serves(dev, node, pid) ? pid : 0;
}

struct rf_result rf_dev_start(const struct rf_devcluster *dev, uint32_t node, char ret_why[256])
{
    char                       config[1024];
    char                       log[1024];
    char                       path[1024];
    char                       text[32];
    pid_t                      pid = 0;
    posix_spawn_file_actions_t actions;
    posix_spawnattr_t          attributes;
    sigset_t                   none; /* the caller may have blocked signals */
    sigemptyset(&none);
    path_in(dev, config, "n%u/ringfort.yaml", node + 1);
    path_in(dev, log, "n%u/log", node + 1);
    char *argv[] = {(char *)(uintptr_t)dev->server, (char *)(uintptr_t) "--config", config, NULL};
    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_addopen(&actions, 0, "/dev/null", O_RDONLY, 0);
    posix_spawn_file_actions_addopen(&actions, 1, log, O_WRONLY | O_CREAT | O_APPEND, 0640);
    posix_spawn_file_actions_adddup2(&actions, 1, 2);
    posix_spawnattr_init(&attributes);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSID | POSIX_SPAWN_SETSIGMASK);
    posix_spawnattr_setsigmask(&attributes, &none);
    errno = posix_spawn(&pid, dev->server, &actions, &attributes, argv, environ);
    posix_spawn_file_actions_destroy(&actions);
    posix_spawnattr_destroy(&attributes);
    if (errno != 0) {
        return fail(ret_why, "cannot start", dev->server);
    }
    snprintf(text, sizeof(text), "%d\n", (int)pid);
    path_in(dev, path, "n%u/pid", node + 1);
    return write_file(path, 0640, text, ret_why);
}

/* Waits until the process has ended. True: it has. Its state in /proc changes while some of its threads still have
 * files open and lock the data directory; a pidfd is readable only after the last thread has ended. */
static bool wait_end(int process)
{
    struct pollfd end = {.fd = process, .events = POLLIN};
    int           ready = 0;
    do {
        ready = poll(&end, 1, STOP_WAIT_MS);
    } while (ready < 0 && errno == EINTR);
    return ready == 1;
}

/* Kills a node that does not end within a minute. That is a failure: it hung. */
struct rf_result rf_dev_signal(const struct rf_devcluster *dev, uint32_t node, int signal_number)
{
    int pid = rf_dev_pid(dev, node);
    if (pid == 0) {
        return rf_result(RF_NOT_FOUND);
    }
    int process = pidfd_open(pid, 0);
    if (process < 0) {
        return rf_result(errno == ESRCH ? RF_NOT_FOUND : RF_IO_ERROR);
    }
    (void)pidfd_send_signal(process, signal_number, NULL, 0);
    bool ended = wait_end(process);
    if (!ended) {
        (void)pidfd_send_signal(process, SIGKILL, NULL, 0);
    }
    close(process);
    (void)waitpid(pid, NULL, WNOHANG); /* if it is a child of this process */
    return rf_result(ended ? RF_OK : RF_LIMIT);
}

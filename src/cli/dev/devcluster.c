#define _GNU_SOURCE /* memmem, O_PATH, POSIX_SPAWN_SETSID */
#include "cli/dev/devcluster.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "base/file.h"
#include "base/regions.h"
#include "cli/dev/certs.h"
#include "cli/dev/plugin_copy.h"
#include "cli/dev/settings.h"
#include "cli/setup/site.h"
#include "cli/term/output.h"

#define STOP_WAIT_MS 60000
#define SEEDS_MAX 16u /* of a node that is added */

extern char **environ;

static bool fail(const char *what, const char *path)
{
    rf_notice("%s %s: %s", what, path, strerror(errno));
    return false;
}

/* The path of a file in a node's folder. */
static struct rf_path path_of(const struct rf_devcluster *dev, uint32_t node, const char *name)
{
    return rf_path("%s/n%u/%s", dev->dir, node + 1, name);
}

/* ---- Making ------------------------------------------------------------------------------- */

static bool is_kind(const struct rf_devcluster *dev, const char *kind)
{
    return dev->plugin != NULL && strcmp(dev->plugin_kind, kind) == 0;
}

static void add_seed(const struct rf_devcluster *dev, uint32_t node, struct rf_addresses *seeds)
{
    snprintf(seeds->list[seeds->n++], sizeof(seeds->list[0]), "127.0.0.1:%u",
             dev->base_port + 2 * node + 1);
}

static const char *const region_names[RF_DEV_REGIONS_MAX] = {"eu", "us", "za"};

const char *rf_dev_region_of(const struct rf_devcluster *dev, uint32_t node)
{
    return region_names[node / (dev->n_nodes / dev->n_regions)];
}

/* "": the file names none. */
static const char *region_in(const struct rf_node_file *file)
{
    const struct rf_tree *region = rf_tree_find(&file->document, "node.region");
    return region == NULL || region->text == NULL ? "" : region->text;
}

/* Sets what belongs to one node. */
static void place_node(const struct rf_devcluster *dev, uint32_t node, struct rf_node_file *file)
{
    struct rf_site_node place = {.host = "127.0.0.1", .port = dev->base_port + 2 * (long)node};
    snprintf(place.name, sizeof(place.name), "n%u", node + 1);
    snprintf(place.rack, sizeof(place.rack), "r%u", node + 1);
    if (dev->rack != NULL) {
        snprintf(place.rack, sizeof(place.rack), "%s", dev->rack);
    }
    snprintf(place.region, sizeof(place.region), "%s",
             dev->n_regions > 1    ? rf_dev_region_of(dev, node)
             : dev->region != NULL ? dev->region
                                   : region_in(file));
    rf_site_place_node(file, &place);
    rf_node_file_set(file, "node.data_dir", "data");
}

static void set_threads(const struct rf_devcluster *dev, struct rf_node_file *file)
{
    if (dev->n_threads != 0) {
        rf_node_file_set(file, "node.threads", rf_path("%u", dev->n_threads).text);
    }
}

/* The configuration of the first node of a new cluster. The caller frees its document whatever the result. */
static bool make_config(const struct rf_devcluster *dev, struct rf_node_file *file)
{
    /* Scripts edit these lines as text, so their form stays. */
    static const char   form[] = "version: 1\n"
                                 "node:    {name: n1, rack: r1, data_dir: data, threads: 0}\n"
                                 "cluster: {name: dev, gossip_interval: 200ms, dead_after: 2s}\n"
                                 "listen:  {}\n"
                                 "tls:     {ca: ../ca.crt, cert: node.crt, key: node.key}\n"
                                 "auth:    {tokens_file: ../tokens.yaml}\n"
                                 "plugins: {dir: \"\", allow_io: false}\n"
                                 "tables_dir: ../tables.d\n"
                                 "storage: {change_log: 256MiB}\n";
    struct rf_addresses seeds = {0};
    if (!rf_node_file_open(file, path_of(dev, 0, "ringfort.yaml"), form)) {
        return false;
    }
    for (uint32_t i = 0; i < dev->n_nodes; i++) {
        add_seed(dev, i, &seeds);
    }
    rf_node_file_set_seeds(file, &seeds);
    place_node(dev, 0, file);
    set_threads(dev, file);
    rf_node_file_set(file, "plugins.dir", dev->plugin == NULL ? dev->plugins : "../plugins");
    rf_node_file_set(file, "plugins.allow_io",
                     is_kind(dev, "hook") || is_kind(dev, "storage") ? "true" : "");
    return rf_dev_settings_apply(file, dev->settings, dev->n_settings) && !file->failed;
}

bool rf_dev_check_settings(const struct rf_devcluster *dev)
{
    struct rf_node_file file;
    bool                good =
        make_config(dev, &file) && rf_dev_settings_check(&file, dev->settings, dev->n_settings);
    rf_document_free(&file.document);
    return good;
}

/* Writes the folder of a node, with this configuration but for what belongs to one node. */
static bool save_node(const struct rf_devcluster *dev, uint32_t node, struct rf_node_file *file)
{
    place_node(dev, node, file);
    return rf_save_directory(path_of(dev, node, "")) &&
           rf_ok(rf_certs_make(dev->dir, "dev", "node", rf_path("n%u", node + 1).text,
                               path_of(dev, node, "node.crt").text,
                               path_of(dev, node, "node.key").text)) &&
           rf_node_file_save(file, path_of(dev, node, "ringfort.yaml"), "");
}

static struct rf_path choose_replication(const struct rf_devcluster *dev)
{
    uint32_t nodes = dev->n_regions > 1 ? dev->n_nodes / dev->n_regions : dev->n_nodes;
    uint32_t copies = nodes < 3 ? nodes : 3;
    if (dev->n_regions <= 1) {
        return rf_site_replication(copies, copies == 1);
    }
    struct rf_path regions = rf_path("%s: %u", region_names[0], copies);
    for (uint32_t r = 1; r < dev->n_regions; r++) {
        regions = rf_path("%s, %s: %u", regions.text, region_names[r], copies);
    }
    return rf_path("{regions: {%s}, quorum: %s}", regions.text, copies == 1 ? "global" : "local");
}

static bool save_tables(const struct rf_devcluster *dev)
{
    struct rf_path replication = choose_replication(dev);
    bool           saved = rf_save_directory(rf_path("%s/tables.d", dev->dir)) &&
                           rf_site_save_table(dev->dir, "default", replication.text, "");
    if (!saved || dev->plugin == NULL) {
        return saved;
    }
    struct rf_path policy = rf_path(is_kind(dev, "hook")    ? "%ss: [{plugin: %s}]\n"
                                    : is_kind(dev, "index") ? "%ses: {example: {plugin: %s}}\n"
                                                            : "%s: {plugin: %s}\n",
                                    dev->plugin_kind, dev->plugin_name);
    return rf_site_save_table(dev->dir, dev->plugin_name, replication.text, policy.text) &&
           rf_dev_copy_plugins(dev, rf_path("%s/plugins", dev->dir).text);
}

static bool save_cluster(const struct rf_devcluster *dev)
{
    struct rf_buf text = {0};
    rf_buf_printf(&text, "%u %u\n", dev->n_nodes, dev->base_port);
    return rf_save_text(rf_path("%s/cluster", dev->dir), &text, RF_MODE_PUBLIC);
}

bool rf_dev_create(const struct rf_devcluster *dev)
{
    bool made = mkdir(dev->dir, 0700) == 0;
    if (!made && errno == EEXIST) {
        rf_notice("%s exists, and holds no cluster; delete it, or choose another one with --dir",
                  dev->dir);
        return false;
    }
    if (!made) {
        return fail("cannot make", dev->dir);
    }
    struct rf_node_file file;
    made = make_config(dev, &file) && save_tables(dev) &&
           rf_ok(rf_certs_make_ca(dev->dir, "dev")) && rf_site_save_token(dev->dir, "dev", "");
    for (uint32_t i = 0; made && i < dev->n_nodes; i++) {
        made = save_node(dev, i, &file);
    }
    rf_document_free(&file.document);
    return made && save_cluster(dev);
}

bool rf_dev_exists(const struct rf_devcluster *dev, uint32_t node)
{
    return access(path_of(dev, node, "ringfort.yaml").text, F_OK) == 0;
}

/* Reads the configuration of node `from`, and gives it the seeds for node `to`: nodes that exist now. Running nodes come first: those that
 * have left keep their folders, and could fill the list. The caller frees the document whatever the result. */
static bool load_config(const struct rf_devcluster *dev, uint32_t from, uint32_t to,
                        struct rf_node_file *file)
{
    struct rf_addresses seeds = {0};
    if (!rf_node_file_open(file, path_of(dev, from, "ringfort.yaml"), NULL)) {
        return false;
    }
    for (int pass = 0; pass < 2; pass++) {
        for (uint32_t i = 0; seeds.n < SEEDS_MAX && (i <= to || i < dev->n_nodes); i++) {
            if ((i == to || rf_dev_exists(dev, i)) && (rf_dev_pid(dev, i) != 0) == (pass == 0)) {
                add_seed(dev, i, &seeds);
            }
        }
    }
    rf_node_file_set_seeds(file, &seeds);
    return true;
}

bool rf_dev_add(struct rf_devcluster *dev)
{
    uint32_t from = 0;
    while (from < dev->n_nodes && !rf_dev_exists(dev, from)) {
        from++;
    }
    if (dev->n_nodes == RF_DEV_NODES_MAX) {
        rf_notice("a development cluster has at most %u nodes", RF_DEV_NODES_MAX);
        return false;
    }
    if ((dev->rack != NULL && !rf_site_check_name("a rack", dev->rack)) ||
        (dev->region != NULL &&
         !(rf_site_check_name("a region", dev->region) &&
           rf_site_check_place(dev->region, dev->rack == NULL ? "r100" : dev->rack)))) {
        return false;
    }
    struct rf_node_file file;
    bool                made = load_config(dev, from, dev->n_nodes, &file);
    if (made) {
        set_threads(dev, &file);
        made = save_node(dev, dev->n_nodes, &file);
    }
    rf_document_free(&file.document);
    dev->n_nodes += made;
    return made && save_cluster(dev);
}

/* Can only this user change the directory? The default one has a known name under /tmp, where any local user can
 * create it first. */
static bool is_private(const struct rf_devcluster *dev)
{
    struct stat status;
    char        why[RF_FILE_WHY];
    int         fd = open(dev->dir, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd < 0) {
        return false;
    }
    bool is = fstat(fd, &status) == 0 && status.st_uid == geteuid() &&
              !rf_file_has_other_writers(fd, why);
    close(fd);
    return is;
}

struct rf_result rf_dev_open(struct rf_devcluster *dev)
{
    if (access(dev->dir, F_OK) == 0 && !is_private(dev)) {
        return rf_result(RF_FORBIDDEN);
    }
    unsigned n_nodes = 0;
    unsigned base_port = 0;
    FILE    *file = fopen(rf_path("%s/cluster", dev->dir).text, "re");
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

void rf_dev_remove(const struct rf_devcluster *dev)
{
    rf_remove_tree(dev->dir);
}

bool rf_dev_wipe(const struct rf_devcluster *dev, uint32_t node)
{
    struct rf_node_file file;
    bool                saved = load_config(dev, node, node, &file) &&
                                rf_node_file_save(&file, path_of(dev, node, "ringfort.yaml"), "");
    rf_document_free(&file.document);
    if (saved) {
        rf_remove_tree(path_of(dev, node, "data").text);
    }
    return saved;
}

bool rf_dev_is_in(const struct rf_devcluster *dev, uint32_t node, const char *region)
{
    struct rf_node_file file;
    bool is = rf_node_file_open(&file, path_of(dev, node, "ringfort.yaml"), NULL) &&
              strcmp(region_in(&file)[0] == 0 ? RF_MAIN_REGION : region_in(&file), region) == 0;
    rf_document_free(&file.document);
    return is;
}

bool rf_dev_share_region(const struct rf_devcluster *dev, uint32_t node, uint32_t other)
{
    struct rf_node_file file;
    bool                share =
        rf_node_file_open(&file, path_of(dev, node, "ringfort.yaml"), NULL) &&
        rf_dev_is_in(dev, other, region_in(&file)[0] == 0 ? RF_MAIN_REGION : region_in(&file));
    rf_document_free(&file.document);
    return share;
}

bool rf_dev_set_cut_off(const struct rf_devcluster *dev, uint32_t node, bool is_cut)
{
    struct rf_node_file file;
    struct rf_path      path = path_of(dev, node, "ringfort.yaml");
    bool                saved = rf_node_file_open(&file, path, NULL);
    if (saved) {
        rf_node_file_set(&file, "cluster.test_cut_off", is_cut ? "true" : "");
        saved = rf_node_file_save(&file, path, "");
    }
    rf_document_free(&file.document);
    return saved;
}

void rf_dev_forget(const struct rf_devcluster *dev, uint32_t node)
{
    rf_remove_tree(rf_path("%s/n%u", dev->dir, node + 1).text);
}

/* ---- Processes ---------------------------------------------------------------------------- */

int rf_dev_node_number(const struct rf_devcluster *dev, const char *name)
{
    char again[16];
    for (uint32_t i = 0; i < dev->n_nodes; i++) {
        snprintf(again, sizeof(again), "n%u", i + 1);
        if (strcmp(again, name) == 0 && rf_dev_exists(dev, i)) {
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
    bool              is_child = waitpid(pid, NULL, WNOHANG) == 0; /* it also reaps one */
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
    if (is_child && config == NULL) {
        return true; /* under qemu-user, posix_spawn returns before the child has its own words */
    }
    snprintf(path, sizeof(path), "/proc/%d/cwd", pid);
    int  cwd = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);
    bool same = config != NULL && cwd >= 0 &&
                stat(path_of(dev, node, "ringfort.yaml").text, &ours) == 0 &&
                fstatat(cwd, config + sizeof(option), &theirs, 0) == 0 &&
                ours.st_ino == theirs.st_ino && ours.st_dev == theirs.st_dev;
    if (cwd >= 0) {
        close(cwd);
    }
    return same;
}

int rf_dev_pid(const struct rf_devcluster *dev, uint32_t node)
{
    int   pid = 0;
    FILE *file = fopen(path_of(dev, node, "pid").text, "re");
    if (file != NULL) {
        (void)!fscanf(file, "%d", &pid);
        fclose(file);
    }
    return pid > 0 && serves(dev, node, pid) ? pid : 0;
}

bool rf_dev_start(const struct rf_devcluster *dev, uint32_t node)
{
    struct rf_path             config = path_of(dev, node, "ringfort.yaml");
    struct rf_path             log = path_of(dev, node, "log");
    struct rf_buf              text = {0};
    pid_t                      pid = 0;
    posix_spawn_file_actions_t actions;
    posix_spawnattr_t          attributes;
    sigset_t                   none; /* the caller may have blocked signals */
    sigemptyset(&none);
    char *argv[] = {(char *)(uintptr_t)dev->server, (char *)(uintptr_t)"--config", config.text,
                    NULL};
    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_addopen(&actions, 0, "/dev/null", O_RDONLY, 0);
    posix_spawn_file_actions_addopen(&actions, 1, log.text, O_WRONLY | O_CREAT | O_APPEND, 0640);
    posix_spawn_file_actions_adddup2(&actions, 1, 2);
    posix_spawnattr_init(&attributes);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSID | POSIX_SPAWN_SETSIGMASK);
    posix_spawnattr_setsigmask(&attributes, &none);
    errno = posix_spawn(&pid, dev->server, &actions, &attributes, argv, environ);
    posix_spawn_file_actions_destroy(&actions);
    posix_spawnattr_destroy(&attributes);
    if (errno != 0) {
        return fail("cannot start", dev->server);
    }
    rf_buf_printf(&text, "%d\n", (int)pid);
    return rf_save_text(path_of(dev, node, "pid"), &text, RF_MODE_PUBLIC);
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

struct process {
    int pid;
    int fd; /* a pidfd; -1: the process does not run */
};

/* glibc has functions for pidfds only since 2.36. */
static void signal_process(struct process process, int signal_number)
{
    (void)syscall(SYS_pidfd_send_signal, process.fd, signal_number, NULL, 0);
}

static struct process send_signal(const struct rf_devcluster *dev, uint32_t node, int signal_number)
{
    struct process process = {.pid = rf_dev_pid(dev, node)};
    process.fd = process.pid == 0 ? -1 : (int)syscall(SYS_pidfd_open, process.pid, 0);
    if (process.fd >= 0) {
        signal_process(process, signal_number);
    }
    return process;
}

/* Kills a node that does not end within a minute. That is a failure: it hung. Closes the pidfd. */
static bool finish(struct process process)
{
    bool ended = wait_end(process.fd);
    if (!ended) {
        signal_process(process, SIGKILL);
    }
    (void)waitpid(process.pid, NULL, WNOHANG); /* if it is a child of this process */
    close(process.fd);
    return ended;
}

bool rf_dev_signal(const struct rf_devcluster *dev, uint32_t node, int signal_number)
{
    struct process process = send_signal(dev, node, signal_number);
    return process.fd >= 0 && finish(process);
}

void rf_dev_stop_all(const struct rf_devcluster *dev)
{
    struct process processes[RF_DEV_NODES_MAX];
    for (uint32_t i = 0; i < dev->n_nodes; i++) {
        processes[i] = send_signal(dev, i, SIGTERM);
    }
    for (uint32_t i = 0; i < dev->n_nodes; i++) {
        if (processes[i].fd >= 0) {
            (void)finish(processes[i]);
        }
    }
}

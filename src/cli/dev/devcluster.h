/* A cluster of real `ringfortd` processes on loopback, for development, demos and tests. Everything
 * lives in one directory; processes are found again by their pid files.
 *
 *   DIR/ca.crt ca.key token tokens.yaml tables.d/default.yaml plugins/
 *   DIR/nK/{ringfort.yaml,node.crt,node.key,pid,log,data/}
 *
 * Functions print why they fail, unless their comment names another result. Blocks: yes. Thread: one. */
#ifndef RF_CLI_DEV_DEVCLUSTER_H
#define RF_CLI_DEV_DEVCLUSTER_H

#include "base/rc.h"

#define RF_DEV_NODES_MAX 128u /* over its whole life; at most 32 make the cluster */
#define RF_DEV_REGIONS_MAX 3u

struct rf_devcluster {
    char dir[512];
    char ca[600];       /* path of the authority's certificate */
    char server[1024];  /* path of ringfortd */
    char plugins[1024]; /* directory of the shipped plugins */
    /* One more plugin, which gets a table of its own; NULL: none. */
    const char        *plugin, *plugin_name, *plugin_kind; /* path, name, "conflict" */
    const char        *plugin_example; /* a value that a client may send to its table */
    uint32_t           n_nodes;
    const char *const *settings; /* the words of --set, for rf_dev_create */
    int                n_settings;
    uint32_t           n_threads; /* request threads of each new node; 0: not given */
    const char        *rack;      /* of a node that is added; NULL: one of its own */
    const char        *region;    /* of a node that is added; NULL: that of the first node */
    uint32_t n_regions; /* for rf_dev_create: so many share the nodes; 0 or 1: all are in `main` */
    uint16_t base_port; /* node k: client base + 2k, peer base + 2k + 1, k from 0 */
};

/* Would a node accept the configuration that the settings give? It writes nothing. */
RF_CHECKED bool rf_dev_check_settings(const struct rf_devcluster *dev);
/* Makes the directory with CA, certificates, token and configurations. */
RF_CHECKED bool rf_dev_create(const struct rf_devcluster *dev);
/* Makes the files of one more node, number n_nodes, with the configuration of the first one, but for name, rack, data directory and
 * addresses. Then n_nodes is one higher. */
RF_CHECKED bool rf_dev_add(struct rf_devcluster *dev);
/* Reads n_nodes and base_port of a directory that rf_dev_create made. RF_OK; RF_NOT_FOUND; RF_FORBIDDEN: another
 * user owns the directory or may write to it, so nothing in it can be trusted. */
RF_CHECKED struct rf_result rf_dev_open(struct rf_devcluster *dev);
/* Starts node number k (0 …) as a process of its own session. */
RF_CHECKED bool rf_dev_start(const struct rf_devcluster *dev, uint32_t node);
/* Is the node there, and not deleted? */
bool rf_dev_exists(const struct rf_devcluster *dev, uint32_t node);
/* Does the node's configuration have this region? */
bool rf_dev_is_in(const struct rf_devcluster *dev, uint32_t node, const char *region);
bool rf_dev_share_region(const struct rf_devcluster *dev, uint32_t node, uint32_t other);
/* Sets cluster.test_cut_off in the node's configuration, or takes it out. A running node needs a reload then. */
RF_CHECKED bool rf_dev_set_cut_off(const struct rf_devcluster *dev, uint32_t node, bool is_cut);
/* The region of a node of a new cluster that has several. */
const char *rf_dev_region_of(const struct rf_devcluster *dev, uint32_t node);
/* Returns the node's process id, 0 when it does not run. */
int rf_dev_pid(const struct rf_devcluster *dev, uint32_t node);
/* Sends a signal and waits until the process has ended. False: it does not run, or it did not end within a minute and was killed. */
bool rf_dev_signal(const struct rf_devcluster *dev, uint32_t node, int signal_number);
/* The same with SIGTERM for all nodes at once. */
void rf_dev_stop_all(const struct rf_devcluster *dev);
/* The number of the node with this name: 1 for "n2". -1: there is none, or its files are deleted. */
int rf_dev_node_number(const struct rf_devcluster *dev, const char *name);
/* Deletes the data directory of a node that does not run, as if it had got a new disk, and names the present nodes as its
 * seeds. */
RF_CHECKED bool rf_dev_wipe(const struct rf_devcluster *dev, uint32_t node);
/* Deletes all files of a node that does not run. Its number is not used again. */
void rf_dev_forget(const struct rf_devcluster *dev, uint32_t node);
/* Deletes the directory. */
void rf_dev_remove(const struct rf_devcluster *dev);

#endif

#include "server/api/admin/node_problems.h"

#include "server/host/control/region_change.h"
#include "server/host/control/reports.h"
#include "server/host/shard_host.h"

const struct rf_node_problem rf_node_problems[] = {
    {RF_ALARM_SPLIT, "cluster_split",
     "sees that the cluster is split (split brain): another side continued without this one",
     "see that the cluster is split (split brain): another side continued without this one",
     "Both sides acknowledge writes that the other lacks. Choose the side to keep, and send all clients there. First save the other side's "
     "tables with `ringfort export`, and `ringfort import` what you need. Only then stop that side's nodes, start them with empty data "
     "directories and a node of this side as a seed, and join them. The log of @ names one of them (`cluster_split`)."},
    {RF_ALARM_CUT_OFF, "test_cut_off", "is partitioned from other regions for a drill",
     "are partitioned from other regions for a drill",
     "To end the drill, remove `cluster.test_cut_off` from the settings of @, and run `ringfort config reload` there."},
    {RF_NODE_IS_DOWN, "node_down", "is down", "are down",
     "Start @ again. If its disk is lost, start it with an empty data directory. If the machine is "
     "lost, run `ringfort cluster replace @ --with NODE` and `ringfort cluster commit`."},
    {RF_NODE_IS_UNREACHABLE, "node_unreachable", "is unreachable from here",
     "are unreachable from here",
     "Other nodes still reach @. Check the routes, firewalls and DNS between this node and its peer address."},
    {RF_NODE_IS_SILENT, "node_silent", "does not respond to requests", "do not respond to requests",
     "Restart @, or find out why its disk hangs."},
    {RF_NODE_IS_READ_ONLY, "disk_failed", "cannot write to its disk", "cannot write to their disks",
     "Check the disk, then restart @."},
    {RF_NODE_IS_FULL, "disk_full", "has a full disk", "have full disks",
     "Add space, or delete items and run `ringfort compaction start` on @."},
    {RF_ALARM_AUDIT_BEHIND, "audit_behind", "cannot write its audit log",
     "cannot write their audit logs",
     "@ rejects requests for audited tables, and administrative calls except on its unix "
     "socket. The disk of `audit.file` is full or hangs; the log (`audit_behind`) names the cause."},
    {RF_ALARM_AUDIT_DIVERTED, "audit_diverted", "cannot open its audit log after a rotation",
     "cannot open their audit logs after a rotation",
     "The node may not write the new `audit.file`, usually because logrotate has created it for another user. "
     "Until it can, @ writes to a file with the same name and `" RF_AUDIT_FALLBACK
     "`. Delete the new file, and use `nocreate` in the "
     "logrotate rule. The log (`audit_diverted`) has the error."},
    {RF_ALARM_AUDIT_NO_TABLE, "audit_no_table",
     "is configured to audit a table that does not exist",
     "are configured to audit tables that do not exist",
     "A name in `audit.read` or `audit.write` matches no table; the log of @ (`audit_no_table`) has it. Names are case-sensitive. "
     "Correct it and run `ringfort config reload`, or create the table."},
    {RF_ALARM_CLOCK_TIE, "clocks_tied", "sees a tie between two groups of clocks",
     "see a tie between two groups of clocks",
     "No majority agrees on the time, so a lock may have two holders. Check NTP on @."},
    {RF_ALARM_CLOCK, "clock_off", "has a wrong clock", "have wrong clocks",
     "@ rejects writes until its clock agrees with those of the others."},
    {RF_ALARM_REGION_DAMAGED, "region_damaged",
     "has lost data, as have too many other nodes of its region", "have lost data together",
     RF_REBUILD_REGION("#")},
    {RF_NODE_IS_REBUILDING, "node_rebuilding", "is rebuilding the data of its lost disk",
     "are rebuilding the data of their lost disks",
     "`ringfort cluster status` shows the progress of @. Wait until that is done before you stop another node."},
    {RF_ALARM_ABSTAINS, "data_unconfirmed",
     "does not count towards quorums, because its data may be outdated",
     "do not count towards quorums, because their data may be outdated",
     "Start the nodes that are down. The log of @ (`replica_abstains`) says what it waits for."},
    {RF_ALARM_DAMAGED, "data_damaged", "has lost data", "have lost data",
     "@ streams the rows from the other replicas. If this persists, see `ringfort repair status` there."},
    {RF_NODE_IS_UNFILLED, "node_unfilled", "has missed a restore", "have missed a restore",
     "@ streams the table from the other replicas. If this persists, see `ringfort repair status` there."},
    {RF_ALARM_ENGINE_CLOSED, "engine_closed", "cannot use the storage engine",
     "cannot use the storage engine", "`ringfort status` on @ names the cause."},
    {RF_ALARM_ENGINE_FULL, "engine_full", "has no room in the storage engine",
     "have no room in the storage engine",
     "@ rejects new values for it. Give the engine more room, or delete items and run `ringfort "
     "compaction start` on @. The keys of deleted items take room for the table's tombstone_grace."},
    {RF_ALARM_ENGINE_LOST, "rows_given_up", "has permanently lost rows",
     "have permanently lost rows",
     "They were only in memory, and their replicas crashed together. Write them again, or restore a backup. This alarm ends after an hour, or with `ringfort repair start --accept-loss --table TABLE` on @."},
    {RF_ALARM_ENGINE_UNSAVED, "no_room_to_save", "has no disk space to save the rows",
     "have no disk space to save the rows",
     "They are in memory, and a stop of @ may drop them. Add space, or stop one node at a time, and wait until its /health/ready is 200."},
    {RF_ALARM_TABLE_UNUSABLE, "table_unusable", "cannot serve the items", "cannot serve the items",
     "A conflict or placement plugin is missing or disabled; `ringfort plugin ls` on @ has the cause. Install a working "
     "version and run `ringfort plugin reload`, or try the same one again with `ringfort plugin enable`."},
    {RF_ALARM_PLUGIN, "plugin_problem", "has a table whose plugin is missing or disabled",
     "have tables whose plugins are missing or disabled",
     "`ringfort status` on @ names the table and the cause."},
    {RF_ALARM_INDEX_STALLED, "index_stalled", "cannot build an index", "cannot build an index",
     "@ keeps trying, and its log has the cause, such as a full disk. `ringfort table indexes TABLE` names the index."},
    {RF_ALARM_INDEX_SKIPS, "index_skips_items", "has skipped too many items in an index",
     "have skipped too many items in an index",
     "More than 64 items have too many terms or make the plugin fail, so @ answers no queries on the index. `ringfort table indexes TABLE` "
     "names it. Fix the plugin, or change or delete those items. Their old versions are counted until `ringfort compaction start` on @ removes them."},
    {RF_ALARM_INDEX_CHANGED, "index_terms_changed",
     "got other terms from a new plugin version for an index",
     "got other terms from a new plugin version for an index",
     "The plugin's `format` should have been raised. Queries can miss items until all nodes run the same version and have rebuilt their index files. "
     "This problem ends when @ is restarted."},
    {RF_ALARM_INDEX_BUILDING, "index_building", "is building an index", "are building an index",
     "@ answers no queries on it yet. `ringfort table indexes TABLE` shows the progress. Wait until that is done before you stop another node."},
    {RF_ALARM_CHANGE_STUCK, "change_stuck", "waits for a topology change that cannot finish",
     "wait for a topology change that cannot finish", "`ringfort cluster status` says what to do."},
    {RF_ALARM_DISK_LOW, "disk_low", "has little free disk space", "have little free disk space",
     "Make room or add space before @ rejects new values."},
    {RF_ALARM_CERTIFICATE, "certificate_expires", "has a certificate that expires within 30 days",
     "have certificates that expire within 30 days",
     "Run `ringfort cert renew`. `ringfort status` on @ names the file."},
    {RF_ALARM_CLIENT_CERTIFICATE, "client_certificate_expires",
     "has a client whose certificate expires soon", "have clients whose certificates expire soon",
     "`client_certificate_expires` in the log of @ names it. Run `ringfort cert renew NAME`, and restart the client with the new "
     "certificate. This problem ends an hour after the last use of the old one."},
    {RF_ALARM_TOKEN, "token_expires", "has an access token that expires soon or has just expired",
     "have an access token that expires soon or has just expired",
     "`ringfort token ls` marks it. Run `ringfort token rotate NAME --expires TIME` and give its clients the new secret, or revoke it. "
     "A token from the tokens file must be replaced in that file on @."},
    {RF_NODE_IS_BEHIND, "catching_up", "is catching up", "are catching up",
     "@ was down or unreachable, and is receiving the writes that it missed. Wait until that is "
     "done. If it was reachable all the time, "
     "its anti-entropy repair is too slow: see `ringfort repair status` there."},
    {RF_ALARM_STOPPING, "node_stopping", "is stopping", "are stopping",
     "Wait until @ is back before you stop another node."},
    {RF_ALARM_HOOK_BEHIND, "hook_behind", "has a hook that is more than a minute behind",
     "have hooks that are more than a minute behind", "See `ringfort plugin ls` and the log on @."},
    {RF_ALARM_TOMBSTONES, "tombstones_blocked", "keeps deleted items on disk for an absent node",
     "keep deleted items on disk for an absent node",
     "`ringfort status` on @ names that node. Start it again, or replace it."},
    {RF_ALARM_REPAIR_OFF, "repair_off", "does not run anti-entropy repair",
     "do not run anti-entropy repair",
     "Run `ringfort repair resume` on @, or set `repair.interval`."},
    {RF_ALARM_COMPACTION_OFF, "compaction_off", "has compaction disabled",
     "have compaction disabled",
     "Set `storage.compaction: on` on @, and run `ringfort config reload`."},
};
const size_t rf_n_node_problems = sizeof(rf_node_problems) / sizeof(rf_node_problems[0]);

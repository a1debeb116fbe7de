# Tests of alerts.yml: promtool test rules alerts.test.yml
# Each alert stays quiet for a healthy node and during a short disturbance, and fires when the problem lasts.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - interval: 1m
    input_series:
      - {series: 'ringfort_table_unavailable_ratio{job="ringfort", instance="a", table="carts", request="write"}', values: 0 0 0.5x3}
      - {series: 'ringfort_table_unavailable_ratio{job="ringfort", instance="a", table="carts", request="read"}', values: 0x5}
    alert_rule_test:
      - {alertname: RingfortKeysUnavailable, eval_time: 2m}
      - alertname: RingfortKeysUnavailable
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, job: ringfort, table: carts, request: write}
            exp_annotations:
              summary: "50% of the keys of carts have too few replicas for write requests."
              action: "Run `ringfort health`, and fix the nodes or plugins that it names."
  - interval: 1m
    input_series:
      - {series: 'ringfort_member_up{job="ringfort", instance="a", member="n3"}', values: 1 1 0x4}
      - {series: 'ringfort_member_up{job="ringfort", instance="b", member="n3"}', values: 1 1 0x4}
      - {series: 'ringfort_member_up{job="ringfort", instance="c", member="n3"}', values: 1x6}
      - {series: 'ringfort_member_up{job="ringfort", instance="a", member="n1"}', values: 1x6}
      - {series: 'ringfort_member_up{job="ringfort", instance="b", member="n1"}', values: 1x6}
      - {series: 'ringfort_member_up{job="ringfort", instance="c", member="n1"}', values: 1 1 0x4}
    alert_rule_test:
      - {alertname: RingfortNodeDead, eval_time: 3m}
      - alertname: RingfortNodeDead
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, member: n3}
            exp_annotations:
              summary: "The other nodes cannot reach n3."
              action: "Start it again, or replace it."
  - interval: 1m
    input_series:
      - {series: 'ringfort_client_requests_total{job="ringfort", instance="a"}', values: 0+1000x30}
      - {series: 'ringfort_client_requests_total{job="ringfort", instance="idle"}', values: 0x30}
      - {series: 'ringfort_client_errors_total{job="ringfort", instance="idle", code="RF-PLUGIN-OFF", kind="failed"}', values: 0x30}
      - {series: 'ringfort_client_errors_total{job="ringfort", instance="a", code="RF-PLUGIN-OFF", kind="failed"}', values: 0 0 500x8 600+100x19}
      - {series: 'ringfort_client_errors_total{job="ringfort", instance="a", code="RF-DRAINING", kind="rejected"}', values: 0+500x8 4000x21}
    alert_rule_test:
      - {alertname: RingfortRequestsFail, eval_time: 12m}
      - alertname: RingfortRequestsFail
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: critical, job: ringfort}
            exp_annotations:
              summary: "10% of the requests to a node fail."
              action: "Run `ringfort health`, which names the nodes and the error."
      - {alertname: RingfortClientErrors, eval_time: 12m}
      - alertname: RingfortClientErrors
        eval_time: 25m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, code: RF-PLUGIN-OFF}
            exp_annotations:
              summary: "Valid requests keep getting RF-PLUGIN-OFF."
              action: "Run `ringfort health`, and look up the code in docs/troubleshooting.md."
  - interval: 1m
    input_series:
      - {series: 'ringfort_node_problem{job="ringfort", instance="a", code="cluster_split"}', values: 0 1x10}
      - {series: 'ringfort_node_problem{job="ringfort", instance="a", code="audit_behind"}', values: 0 1x10}
      - {series: 'ringfort_node_problem{job="ringfort", instance="a", code="audit_diverted"}', values: 0 1x10}
      - {series: 'ringfort_node_problem{job="ringfort", instance="a", code="catching_up"}', values: 0 1x10}
      - {series: 'ringfort_node_problem{job="ringfort", instance="a", code="disk_failed"}', values: 0x11}
    alert_rule_test:
      - {alertname: RingfortSplitBrain, eval_time: 1m}
      - alertname: RingfortSplitBrain
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, job: ringfort}
            exp_annotations:
              summary: "The cluster is split, and both sides acknowledge writes."
              action: "Run `ringfort health`, and follow its advice."
      - {alertname: RingfortAuditBehind, eval_time: 1m}
      - alertname: RingfortAuditBehind
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: critical, job: ringfort, instance: a, code: audit_behind}
            exp_annotations:
              summary: "a rejects audited requests, because it cannot write its audit log."
              action: "Check whether the disk of `audit.file` is full or hangs."
      - {alertname: RingfortNodeProblem, eval_time: 5m}
      - alertname: RingfortNodeProblem
        eval_time: 6m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, instance: a, code: audit_diverted}
            exp_annotations:
              summary: "a has the problem audit_diverted."
              action: "Run `ringfort health`, and follow its advice."
  - interval: 1m
    input_series:
      - {series: 'ringfort_limit_used_ratio{job="ringfort", instance="a", limit="table_names"}', values: 0.79x5 0.8x10}
    alert_rule_test:
      - {alertname: RingfortLimitNear, eval_time: 10m}
      - alertname: RingfortLimitNear
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, limit: table_names}
            exp_annotations:
              summary: "80% of the fixed limit for table_names is used."
              action: "Run `ringfort health`, and follow its advice."
  - interval: 1m
    input_series:
      - {series: 'ringfort_backup_unreadable_tables{job="node", cluster="prod"}', values: 0 1}
    alert_rule_test:
      - {alertname: RingfortBackupIncomplete, eval_time: 0m}
      - alertname: RingfortBackupIncomplete
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: prod}
            exp_annotations:
              summary: "The last backup of prod lacks tables whose plugins were missing or disabled."
              action: "Fix the plugins that `ringfort health` names, and take another backup."
  - interval: 1m
    input_series:
      - {series: 'ringfort_moving{job="ringfort", instance="a"}', values: 0 1x730}
    alert_rule_test:
      - {alertname: RingfortChangeDoesNotEnd, eval_time: 11h}
      - alertname: RingfortChangeDoesNotEnd
        eval_time: 12h5m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort}
            exp_annotations:
              summary: "A topology change has been running for 12 hours."
              action: "See `ringfort cluster status`."
  - interval: 1m
    input_series:
      - {series: 'ringfort_tombstones_blocked{job="ringfort", instance="a", node="n3"}', values: 0 2x20}
      - {series: 'ringfort_tombstones_blocked{job="ringfort", instance="a", node="n2"}', values: 0x21}
    alert_rule_test:
      - {alertname: RingfortTombstonesBlocked, eval_time: 15m}
      - alertname: RingfortTombstonesBlocked
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, node: n3}
            exp_annotations:
              summary: "Tombstones stay on disk because n3 is absent."
              action: "Start it again, or replace it."
  - interval: 1m
    input_series:
      - {series: 'ringfort_region_lag_seconds{job="ringfort", instance="a", table="t", region="us"}', values: 7+60x15}
      - {series: 'ringfort_region_lag_seconds{job="ringfort", instance="b", table="t", region="eu"}', values: 7x15}
    alert_rule_test:
      - {alertname: RingfortRegionLags, eval_time: 9m}
      - alertname: RingfortRegionLags
        eval_time: 10m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, region: us}
            exp_annotations:
              summary: "Losing the region us now could lose more than five minutes of its writes."
              action: "See `ringfort health` and `ringfort cluster status`."
  - interval: 1m
    input_series:
      - {series: 'up{job="ringfort", instance="a"}', values: 1 1 0x5}
      - {series: 'up{job="ringfort", instance="b"}', values: 1x7}
      - {series: 'up{job="other", instance="c"}', values: 0x7}
    alert_rule_test:
      - {alertname: RingfortScrapeFails, eval_time: 3m}
      - alertname: RingfortScrapeFails
        eval_time: 4m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, instance: a}
            exp_annotations:
              summary: "Prometheus gets no metrics from a."
              action: "If the node runs, check the token and the certificates of Prometheus."
  - interval: 1m
    input_series:
      - {series: 'ringfort_ready{job="ringfort", instance="a"}', values: 1 1 0x8}
      - {series: 'ringfort_ready{job="ringfort", instance="b"}', values: 1x10}
    alert_rule_test:
      - {alertname: RingfortNodeNotReady, eval_time: 6m}
      - alertname: RingfortNodeNotReady
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, instance: a}
            exp_annotations:
              summary: "a is not ready."
              action: "Its /health/ready gives the reason. If it is rebuilding, let it finish, and stop no other node."
  - interval: 1m
    input_series:
      - {series: 'ringfort_operation_duration_seconds_bucket{job="ringfort", instance="a", le="0.250000"}', values: 0+900x20}
      - {series: 'ringfort_operation_duration_seconds_bucket{job="ringfort", instance="a", le="0.500000"}', values: 0+1000x20}
      - {series: 'ringfort_operation_duration_seconds_bucket{job="ringfort", instance="a", le="+Inf"}', values: 0+1000x20}
      - {series: 'ringfort_operation_duration_seconds_bucket{job="ringfort", instance="b", le="0.250000"}', values: 0+995x20}
      - {series: 'ringfort_operation_duration_seconds_bucket{job="ringfort", instance="b", le="0.500000"}', values: 0+1000x20}
      - {series: 'ringfort_operation_duration_seconds_bucket{job="ringfort", instance="b", le="+Inf"}', values: 0+1000x20}
    alert_rule_test:
      - {alertname: RingfortSlowRequests, eval_time: 9m}
      - alertname: RingfortSlowRequests
        eval_time: 15m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, instance: a}
            exp_annotations:
              summary: "1% of the requests through a take more than 250 ms."
              action: "Compare the nodes in `ringfort status`, and repeat a slow request with --explain."
  - interval: 1m
    input_series:
      - {series: 'ringfort_storage_disk_low{job="ringfort", instance="a"}', values: 0 0 1x4}
      - {series: 'ringfort_storage_disk_low{job="ringfort", instance="b"}', values: 0x6}
    alert_rule_test:
      - {alertname: RingfortDiskLow, eval_time: 2m}
      - alertname: RingfortDiskLow
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, instance: a}
            exp_annotations:
              summary: "The disk of a is nearly full."
              action: "Free or add disk space."
  - interval: 1m
    input_series:
      - {series: 'ringfort_storage_disk_full{job="ringfort", instance="a"}', values: 0 0 1x4}
      - {series: 'ringfort_storage_disk_full{job="ringfort", instance="b"}', values: 0x6}
    alert_rule_test:
      - {alertname: RingfortDiskFull, eval_time: 2m}
      - alertname: RingfortDiskFull
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, job: ringfort, instance: a}
            exp_annotations:
              summary: "a rejects new values, because its disk is full."
              action: "Add space, or delete items and run `ringfort compaction start` there."
  - interval: 1m
    input_series:
      - {series: 'ringfort_damaged_ranges{job="ringfort", instance="a"}', values: 0 0 3x8}
      - {series: 'ringfort_damaged_ranges{job="ringfort", instance="b"}', values: 0x10}
      - {series: 'ringfort_lost_partitions{job="ringfort", instance="a"}', values: 0x10}
      - {series: 'ringfort_lost_partitions{job="ringfort", instance="b"}', values: 0x10}
    alert_rule_test:
      - {alertname: RingfortDataDamaged, eval_time: 6m}
      - alertname: RingfortDataDamaged
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, instance: a}
            exp_annotations:
              summary: "a has lost data, and has not yet copied it from the other replicas."
              action: "See `ringfort repair status` there, and check its disk."
  - interval: 1m
    input_series:
      - {series: 'ringfort_clock_off{job="ringfort", instance="a"}', values: 0 0 1x4}
      - {series: 'ringfort_clock_off{job="ringfort", instance="b"}', values: 0x6}
    alert_rule_test:
      - {alertname: RingfortClockOff, eval_time: 2m}
      - alertname: RingfortClockOff
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, instance: a}
            exp_annotations:
              summary: "a rejects writes, because its clock disagrees with the others."
              action: "Correct the clock."
  - interval: 1m
    input_series:
      - {series: 'ringfort_plugin_off{job="ringfort", instance="a", plugin="mine", table="carts"}', values: 0 0 1x3}
      - {series: 'ringfort_plugin_off{job="ringfort", instance="b", plugin="mine", table="carts"}', values: 0x5}
    alert_rule_test:
      - {alertname: RingfortPluginOff, eval_time: 1m}
      - alertname: RingfortPluginOff
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, instance: a, plugin: mine, table: carts}
            exp_annotations:
              summary: "a has disabled mine for carts."
              action: "See `ringfort plugin ls` there."
  - interval: 1m
    input_series:
      - {series: 'ringfort_engine_closed{job="ringfort", instance="a", plugin="mine", table="carts"}', values: 0 0 1x3}
      - {series: 'ringfort_engine_closed{job="ringfort", instance="b", plugin="mine", table="carts"}', values: 0x5}
    alert_rule_test:
      - {alertname: RingfortEngineClosed, eval_time: 2m}
      - alertname: RingfortEngineClosed
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, instance: a, plugin: mine, table: carts}
            exp_annotations:
              summary: "The storage engine of carts is closed on a."
              action: "See `ringfort status` there."
  - interval: 1m
    input_series:
      - {series: 'ringfort_engine_full{job="ringfort", instance="a", plugin="mine", table="carts"}', values: 0 0 1x3}
      - {series: 'ringfort_engine_full{job="ringfort", instance="b", plugin="mine", table="carts"}', values: 0x5}
    alert_rule_test:
      - {alertname: RingfortEngineFull, eval_time: 2m}
      - alertname: RingfortEngineFull
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, instance: a, plugin: mine, table: carts}
            exp_annotations:
              summary: "The storage engine of carts is full on a."
              action: "Delete items, or give the engine more room."
  - interval: 1m
    input_series:
      - {series: 'ringfort_index_ready{job="ringfort", instance="a", table="orders", index="by_total"}', values: 1 1 0x63}
      - {series: 'ringfort_index_ready{job="ringfort", instance="b", table="orders", index="by_total"}', values: 0x30 1x34}
    alert_rule_test:
      - {alertname: RingfortIndexNotReady, eval_time: 61m}
      - alertname: RingfortIndexNotReady
        eval_time: 62m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, instance: a, table: orders, index: by_total}
            exp_annotations:
              summary: "a has been unable to answer queries on the index by_total of orders for an hour."
              action: "See `ringfort table indexes orders`."
  - interval: 1m
    input_series:
      - {series: 'ringfort_large_groups{job="ringfort", instance="a"}', values: 0 0 1x18}
      - {series: 'ringfort_large_groups{job="ringfort", instance="b"}', values: 0x20}
    alert_rule_test:
      - {alertname: RingfortLargeGroup, eval_time: 16m}
      - alertname: RingfortLargeGroup
        eval_time: 17m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, instance: a}
            exp_annotations:
              summary: "A key group on a has more than a million rows or 1 GiB."
              action: "The log there names the table. See `ringfort table stats TABLE`."
  - interval: 1m
    input_series:
      - {series: 'ringfort_hook_lag_seconds{job="ringfort", instance="a", plugin="mine", table="carts"}', values: 60 60 61x8}
      - {series: 'ringfort_hook_lag_seconds{job="ringfort", instance="b", plugin="mine", table="carts"}', values: 60x10}
    alert_rule_test:
      - {alertname: RingfortHookBehind, eval_time: 6m}
      - alertname: RingfortHookBehind
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, instance: a, plugin: mine, table: carts}
            exp_annotations:
              summary: "The hook mine of carts is behind on a."
              action: "See the log of the node."
  - interval: 1m
    input_series:
      - {series: 'ringfort_compaction_on{job="ringfort", instance="a"}', values: 1 1 0x363}
      - {series: 'ringfort_compaction_on{job="ringfort", instance="b"}', values: 1x365}
    alert_rule_test:
      - {alertname: RingfortCompactionOff, eval_time: 361m}
      - alertname: RingfortCompactionOff
        eval_time: 362m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, instance: a}
            exp_annotations:
              summary: "Compaction has been off on a for 6 hours."
              action: "Set `storage.compaction: on`, and reload."
  - interval: 1m
    input_series:
      - {series: 'ringfort_repair_on{job="ringfort", instance="a"}', values: 1 1 0x363}
      - {series: 'ringfort_repair_on{job="ringfort", instance="b"}', values: 1x365}
    alert_rule_test:
      - {alertname: RingfortRepairOff, eval_time: 361m}
      - alertname: RingfortRepairOff
        eval_time: 362m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, instance: a}
            exp_annotations:
              summary: "Repair has been off on a for 6 hours."
              action: "Run `ringfort repair resume`, or set `repair.interval`."
  - interval: 1m
    input_series:
      - {series: 'ringfort_certificate_expires_seconds{job="ringfort", instance="a"}', values: 2592000 2592000 2591999x3}
      - {series: 'ringfort_certificate_expires_seconds{job="ringfort", instance="b"}', values: 2592000x5}
    alert_rule_test:
      - {alertname: RingfortCertificateExpires, eval_time: 1m}
      - alertname: RingfortCertificateExpires
        eval_time: 2m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, instance: a}
            exp_annotations:
              summary: "A certificate of a expires within 30 days."
              action: "Run `ringfort cert renew`."
  - interval: 1m
    input_series:
      - {series: 'process_open_fds{job="ringfort", instance="a"}', values: 900 900 901x8}
      - {series: 'process_open_fds{job="ringfort", instance="b"}', values: 900x10}
      - {series: 'process_max_fds{job="ringfort", instance="a"}', values: 1000x10}
      - {series: 'process_max_fds{job="ringfort", instance="b"}', values: 1000x10}
    alert_rule_test:
      - {alertname: RingfortFileDescriptorsLow, eval_time: 6m}
      - alertname: RingfortFileDescriptorsLow
        eval_time: 7m
        exp_alerts:
          - exp_labels: {severity: warning, job: ringfort, instance: a}
            exp_annotations:
              summary: "a uses more than 90% of its file descriptors."
              action: "Raise LimitNOFILE, or lower `limits.max_connections`."
  - interval: 1m
    input_series:
      - {series: 'ringfort_backup_degraded{job="node", instance="a", cluster="prod"}', values: 0 1 0}
    alert_rule_test:
      - {alertname: RingfortBackupDegraded, eval_time: 0m}
      - alertname: RingfortBackupDegraded
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: prod}
            exp_annotations:
              summary: "The last backup of prod may lack writes."
              action: "Bring back the nodes that `ringfort health` names, and take another backup."
      - {alertname: RingfortBackupDegraded, eval_time: 2m}
  # The clock of a test begins at 0, so -108000 is 30 hours ago. An old file of prod was left on the machine a.
  - interval: 1m
    input_series:
      - {series: 'ringfort_backup_last_success_timestamp_seconds{job="node", instance="a", cluster="prod"}', values: -200000x3}
      - {series: 'ringfort_backup_last_success_timestamp_seconds{job="node", instance="b", cluster="prod"}', values: -86400x3}
      - {series: 'ringfort_backup_last_success_timestamp_seconds{job="node", instance="b", cluster="test"}', values: -108000 -108000 120x1}
    alert_rule_test:
      - {alertname: RingfortBackupTooOld, eval_time: 0m}
      - alertname: RingfortBackupTooOld
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: test}
            exp_annotations:
              summary: "The last backup of test is more than 30 hours old."
              action: "See `journalctl -u ringfort-backup`."
      - {alertname: RingfortBackupTooOld, eval_time: 2m}
    promql_expr_test:
      - {expr: 'ALERTS{alertname="RingfortBackupMissing"}', eval_time: 2m, exp_samples: []}
  - interval: 1m
    input_series:
      - {series: 'kube_cronjob_status_last_successful_time{namespace="db", cronjob="ringfort-backup"}', values: -108000x3}
      - {series: 'kube_cronjob_status_last_successful_time{namespace="db", cronjob="other-backup"}', values: -108000x3}
    alert_rule_test:
      - {alertname: RingfortBackupJobTooOld, eval_time: 0m}
      - alertname: RingfortBackupJobTooOld
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: db, cronjob: ringfort-backup}
            exp_annotations:
              summary: "ringfort-backup has not succeeded for more than 30 hours."
              action: "See the logs of its pods."
    promql_expr_test:
      - {expr: 'ALERTS{alertname="RingfortBackupMissing"}', eval_time: 2m, exp_samples: []}
  # The job of the namespace db has never succeeded.
  - interval: 1m
    input_series:
      - {series: 'ringfort_backup_recoverable_until_timestamp_seconds{job="node", cluster="prod"}', values: -1800 -1800 100}
      - {series: 'kube_cronjob_created{namespace="db", cronjob="ringfort-backup-log"}', values: -1800x2}
      - {series: 'kube_cronjob_created{namespace="test", cronjob="ringfort-backup-log"}', values: -9000x2}
      - {series: 'kube_cronjob_status_last_successful_time{namespace="test", cronjob="ringfort-backup-log"}', values: 0x2}
    alert_rule_test:
      - {alertname: RingfortLogArchiveBehind, eval_time: 0m}
      - alertname: RingfortLogArchiveBehind
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: warning, cluster: prod}
            exp_annotations:
              summary: "Point-in-time recovery of prod is not possible for the last 30 minutes."
              action: "See `journalctl -u ringfort-backup-log`, and `ringfort backup ls`."
      - {alertname: RingfortLogArchiveBehind, eval_time: 2m}
      - {alertname: RingfortLogArchiveJobBehind, eval_time: 0m}
      - alertname: RingfortLogArchiveJobBehind
        eval_time: 1m
        exp_alerts:
          - exp_labels: {severity: warning, namespace: db, cronjob: ringfort-backup-log}
            exp_annotations:
              summary: "ringfort-backup-log has not succeeded for more than 30 minutes."
              action: "See the logs of its pods, and `ringfort backup ls`."
  - interval: 1m
    input_series: []
    alert_rule_test:
      - {alertname: RingfortBackupMissing, eval_time: 5h59m}
      - alertname: RingfortBackupMissing
        eval_time: 6h
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: "Prometheus knows of no backup."
              action: "Schedule `ringfort backup create`, and collect its metrics. Delete this rule if you need no backups."

# Alert rules for Prometheus; docs/monitoring.md explains them. Each cluster is a job whose name begins with "ringfort".
# After a change, run: promtool test rules alerts.test.yml
groups:
  - name: ringfort-cluster
    rules:
      - alert: RingfortKeysUnavailable
        expr: max by (job, table, request) (ringfort_table_unavailable_ratio) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the keys of {{ $labels.table }} have too few replicas for {{ $labels.request }} requests."
          action: "Run `ringfort health`, and fix the nodes or plugins that it names."
      # The majority's view counts, so that a single partitioned node does not raise this alert for all the others.
      - alert: RingfortNodeDead
        expr: avg by (job, member) (ringfort_member_up) <= 0.5
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The other nodes cannot reach {{ $labels.member }}."
          action: "Start it again, or replace it."
      # These two rules count the errors that clients get, whatever the cause. Like `ringfort health`, the first one judges each node by its own clients.
      - alert: RingfortRequestsFail
        expr: |
          max by (job) (
            sum by (job, instance) (rate(ringfort_client_errors_total{kind="failed"}[2m]))
            / sum by (job, instance) (rate(ringfort_client_requests_total[2m])) > 0.01
          )
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests to a node fail."
          action: "Run `ringfort health`, which names the nodes and the error."
      - alert: RingfortClientErrors
        expr: sum by (job, code) (rate(ringfort_client_errors_total[2m])) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Valid requests keep getting {{ $labels.code }}."
          action: "Run `ringfort health`, and look up the code in docs/troubleshooting.md."
      - alert: RingfortSplitBrain
        expr: max by (job) (ringfort_node_problem{code="cluster_split"}) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "The cluster is split, and both sides acknowledge writes."
          action: "Run `ringfort health`, and follow its advice."
      - alert: RingfortLimitNear
        expr: max by (job, limit) (ringfort_limit_used_ratio) >= 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value | humanizePercentage }} of the fixed limit for {{ $labels.limit }} is used."
          action: "Run `ringfort health`, and follow its advice."
      - alert: RingfortChangeDoesNotEnd
        expr: max by (job) (ringfort_moving) == 1
        for: 12h
        labels: {severity: warning}
        annotations:
          summary: "A topology change has been running for 12 hours."
          action: "See `ringfort cluster status`."
      - alert: RingfortTombstonesBlocked
        expr: max by (job, node) (ringfort_tombstones_blocked) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Tombstones stay on disk because {{ $labels.node }} is absent."
          action: "Start it again, or replace it."
      - alert: RingfortRegionLags
        expr: max by (job, region) (ringfort_region_lag_seconds) > 300
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Losing the region {{ $labels.region }} now could lose more than five minutes of its writes."
          action: "See `ringfort health` and `ringfort cluster status`."

  - name: ringfort-node
    rules:
      - alert: RingfortScrapeFails
        expr: up{job=~"ringfort.*"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus gets no metrics from {{ $labels.instance }}."
          action: "If the node runs, check the token and the certificates of Prometheus."
      - alert: RingfortNodeNotReady
        expr: ringfort_ready == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not ready."
          action: "Its /health/ready gives the reason. If it is rebuilding, let it finish, and stop no other node."
      - alert: RingfortSlowRequests
        expr: histogram_quantile(0.99, sum by (job, instance, le) (rate(ringfort_operation_duration_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "1% of the requests through {{ $labels.instance }} take more than 250 ms."
          action: "Compare the nodes in `ringfort status`, and repeat a slow request with --explain."
      - alert: RingfortDiskLow
        expr: ringfort_storage_disk_low == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is nearly full."
          action: "Free or add disk space."
      - alert: RingfortDiskFull
        expr: ringfort_storage_disk_full == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} rejects new values, because its disk is full."
          action: "Add space, or delete items and run `ringfort compaction start` there."
      - alert: RingfortAuditBehind
        expr: ringfort_node_problem{code="audit_behind"} == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} rejects audited requests, because it cannot write its audit log."
          action: "Check whether the disk of `audit.file` is full or hangs."
      # Every problem that `ringfort health` reports for a node, except for those that have their own rules or are a normal part of a restart.
      - alert: RingfortNodeProblem
        expr: |
          ringfort_node_problem{
            code!~"cluster_split|audit_behind|disk_full|disk_low|data_damaged|clock_off|engine_closed|engine_full|hook_behind",
            code!~"compaction_off|repair_off|certificate_expires|tombstones_blocked|node_rebuilding|node_stopping|catching_up|index_building"
          } == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has the problem {{ $labels.code }}."
          action: "Run `ringfort health`, and follow its advice."
      - alert: RingfortDataDamaged
        expr: ringfort_damaged_ranges + ringfort_lost_partitions > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has lost data, and has not yet copied it from the other replicas."
          action: "See `ringfort repair status` there, and check its disk."
      - alert: RingfortClockOff
        expr: ringfort_clock_off == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} rejects writes, because its clock disagrees with the others."
          action: "Correct the clock."
      - alert: RingfortPluginOff
        expr: ringfort_plugin_off == 1
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has disabled {{ $labels.plugin }} for {{ $labels.table }}."
          action: "See `ringfort plugin ls` there."
      - alert: RingfortEngineClosed
        expr: ringfort_engine_closed == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The storage engine of {{ $labels.table }} is closed on {{ $labels.instance }}."
          action: "See `ringfort status` there."
      - alert: RingfortEngineFull
        expr: ringfort_engine_full == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The storage engine of {{ $labels.table }} is full on {{ $labels.instance }}."
          action: "Delete items, or give the engine more room."
      - alert: RingfortIndexNotReady
        expr: ringfort_index_ready == 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has been unable to answer queries on the index {{ $labels.index }} of {{ $labels.table }} for an hour."
          action: "See `ringfort table indexes {{ $labels.table }}`."
      - alert: RingfortLargeGroup
        expr: ringfort_large_groups > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A key group on {{ $labels.instance }} has more than a million rows or 1 GiB."
          action: "The log there names the table. See `ringfort table stats TABLE`."
      - alert: RingfortHookBehind
        expr: ringfort_hook_lag_seconds > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The hook {{ $labels.plugin }} of {{ $labels.table }} is behind on {{ $labels.instance }}."
          action: "See the log of the node."
      - alert: RingfortCompactionOff
        expr: ringfort_compaction_on == 0
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: "Compaction has been off on {{ $labels.instance }} for 6 hours."
          action: "Set `storage.compaction: on`, and reload."
      - alert: RingfortRepairOff
        expr: ringfort_repair_on == 0
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: "Repair has been off on {{ $labels.instance }} for 6 hours."
          action: "Run `ringfort repair resume`, or set `repair.interval`."
      - alert: RingfortCertificateExpires
        expr: ringfort_certificate_expires_seconds < 30 * 86400
        labels: {severity: warning}
        annotations:
          summary: "A certificate of {{ $labels.instance }} expires within 30 days."
          action: "Run `ringfort cert renew`."
      - alert: RingfortFileDescriptorsLow
        expr: process_open_fds{job=~"ringfort.*"} / process_max_fds > 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses more than 90% of its file descriptors."
          action: "Raise LimitNOFILE, or lower `limits.max_connections`."

  # The times suit a daily backup. The first metric comes from `ringfort backup create --metrics-file` through the node exporter.
  # The second is that of kube-state-metrics for the chart's CronJob, in a release whose name begins with "ringfort".
  - name: ringfort-backup
    rules:
      - alert: RingfortBackupTooOld
        expr: time() - max by (cluster) (ringfort_backup_last_success_timestamp_seconds) > 30 * 3600
        labels: {severity: warning}
        annotations:
          summary: "The last backup of {{ $labels.cluster }} is more than 30 hours old."
          action: "See `journalctl -u ringfort-backup`."
      - alert: RingfortBackupDegraded
        expr: max by (cluster) (ringfort_backup_degraded) > 0
        labels: {severity: warning}
        annotations:
          summary: "The last backup of {{ $labels.cluster }} may lack writes."
          action: "Bring back the nodes that `ringfort health` names, and take another backup."
      - alert: RingfortBackupIncomplete
        expr: max by (cluster) (ringfort_backup_unreadable_tables) > 0
        labels: {severity: warning}
        annotations:
          summary: "The last backup of {{ $labels.cluster }} lacks tables whose plugins were missing or disabled."
          action: "Fix the plugins that `ringfort health` names, and take another backup."
      - alert: RingfortBackupJobTooOld
        expr: time() - max by (namespace, cronjob) (kube_cronjob_status_last_successful_time{cronjob=~"ringfort.*-backup"}) > 30 * 3600
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cronjob }} has not succeeded for more than 30 hours."
          action: "See the logs of its pods."
      # These two suit `ringfort backup log` every five minutes. Its job also fails if the present is not recoverable.
      - alert: RingfortLogArchiveBehind
        expr: time() - max by (cluster) (ringfort_backup_recoverable_until_timestamp_seconds) > 30 * 60
        labels: {severity: warning}
        annotations:
          summary: "Point-in-time recovery of {{ $labels.cluster }} is not possible for the last 30 minutes."
          action: "See `journalctl -u ringfort-backup-log`, and `ringfort backup ls`."
      - alert: RingfortLogArchiveJobBehind
        expr: |
          time() - max by (namespace, cronjob) (
            kube_cronjob_status_last_successful_time{cronjob=~"ringfort.*-backup-log"} or kube_cronjob_created{cronjob=~"ringfort.*-backup-log"}
          ) > 30 * 60
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cronjob }} has not succeeded for more than 30 minutes."
          action: "See the logs of its pods, and `ringfort backup ls`."
      # If no backup has ever succeeded, there is no timestamp, so the rules above cannot fire.
      - alert: RingfortBackupMissing
        expr: |
          absent(ringfort_backup_last_success_timestamp_seconds)
          and absent(kube_cronjob_status_last_successful_time{cronjob=~"ringfort.*-backup"})
        for: 6h
        labels: {severity: warning}
        annotations:
          summary: "Prometheus knows of no backup."
          action: "Schedule `ringfort backup create`, and collect its metrics. Delete this rule if you need no backups."

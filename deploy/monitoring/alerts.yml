# SPDX-License-Identifier: Apache-2.0
# Alerting rules for Prometheus, for one cluster. docs/OPERATIONS.md has a section under each alert's name.
groups:
  - name: lightcone
    rules:
      - alert: ClusterUnhealthy
        expr: max(lightcone_health_status) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "The cluster is degraded or unavailable"
          runbook: docs/OPERATIONS.md#clusterunhealthy
      - alert: NodeDown
        expr: up{job="lightcone"} == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is unreachable"
          runbook: docs/OPERATIONS.md#nodedown
      - alert: NoLeader
        # A node in a minority counts only if no node reaches a majority.
        expr: >-
          max(lightcone_shards_without_leader and on (instance) avg by (instance) (lightcone_peer_up) >= 0.5) > 0
          or max(lightcone_shards_without_leader) > 0 unless on () avg by (instance) (lightcone_peer_up) >= 0.5
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} shards have no reachable leader"
          runbook: docs/OPERATIONS.md#noleader
      - alert: FewVoters
        expr: lightcone_shards_short_of_voters > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} shards led by {{ $labels.instance }} are under-replicated"
          runbook: docs/OPERATIONS.md#fewvoters
      - alert: Errors
        expr: sum(rate(lightcone_rpc_requests_total{code=~"UNAVAILABLE|UNKNOWN|INTERNAL|DEADLINE_EXCEEDED"}[5m])) / sum(rate(lightcone_rpc_requests_total{method!~"Health.Check|Data.Hello"}[5m])) > 0.01
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "More than 1% of requests are failing"
          runbook: docs/OPERATIONS.md#errors
      - alert: SlowCommits
        expr: histogram_quantile(0.99, sum by (le) (rate(lightcone_txn_commit_duration_seconds_bucket[5m]))) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "More than 1% of commits take over a second"
          runbook: docs/OPERATIONS.md#slowcommits
      - alert: ReplicaBehind
        expr: lightcone_shards_behind > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} reports {{ $value }} shards with a lagging replica"
          runbook: docs/OPERATIONS.md#replicabehind
      - alert: StuckLock
        expr: lightcone_lock_oldest_seconds > 10
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A stuck transaction is holding locks on {{ $labels.instance }}"
          runbook: docs/OPERATIONS.md#stucklock
      - alert: JobStalled
        expr: max(lightcone_job_lag_seconds) > 300 or max(lightcone_backup_overdue_seconds) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "A backup, ledger, outbox sender or change feed is {{ $value | humanizeDuration }} behind"
          runbook: docs/OPERATIONS.md#jobstalled
      - alert: HomeBehind
        expr: max by (home, source) (lightcone_home_lag_seconds) > 30
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Home {{ $labels.home }} is {{ $value | humanizeDuration }} behind region {{ $labels.source }}"
          runbook: docs/OPERATIONS.md#homebehind
      - alert: ClockOff
        expr: lightcone_clock_synced == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The clock of {{ $labels.instance }} is not in sync with a majority of nodes"
          runbook: docs/OPERATIONS.md#clockoff
      - alert: DiskSlow
        expr: lightcone_disk_healthy == 0 or lightcone_store_write_stopped == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The disk of {{ $labels.instance }} is slow or stalled"
          runbook: docs/OPERATIONS.md#diskslow
      - alert: DiskFills
        expr: lightcone_disk_free_bytes < on (instance) group_left () 4 * lightcone_disk_reserve_bytes
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.store }} disk of {{ $labels.instance }} is nearly full"
          runbook: docs/OPERATIONS.md#diskfills
      - alert: CertificateExpires
        expr: >-
          lightcone_certificate_expiry_timestamp_seconds - time() < 14 * 86400
          unless lightcone_certificate_expiry_timestamp_seconds - time() >= lightcone_certificate_lifetime_seconds / 5
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} expires within 14 days"
          runbook: docs/OPERATIONS.md#certificateexpires
      - alert: ClientCredentialExpires
        expr: lightcone_expiring_credential_used_timestamp_seconds > time() - 2 * 3600
        labels: {severity: warning}
        annotations:
          summary: "A client of {{ $labels.instance }} uses a certificate or token that expires soon"
          runbook: docs/OPERATIONS.md#clientcredentialexpires
      - alert: MasterKeyUnusable
        expr: lightcone_health_problems{check="master_key"} > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot use its encryption key file, and may be unable to restart"
          runbook: docs/OPERATIONS.md#masterkeyunusable
      - alert: ReloadRefused
        expr: lightcone_health_problems{check="reload"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot load its certificates or single sign-on files"
          runbook: docs/OPERATIONS.md#reloadrefused
      - alert: NodeNotEncrypted
        expr: lightcone_encryption_enabled == 0 and ignoring (check) lightcone_health_problems{check="encryption"} > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} stores plaintext, although other nodes are encrypted"
          runbook: docs/OPERATIONS.md#nodenotencrypted
      - alert: ReplicasDiffer
        expr: increase(lightcone_digest_mismatches_total[1h]) > 0
        for: 0m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has detected diverged replicas"
          runbook: docs/OPERATIONS.md#replicasdiffer
      - alert: DiskReadErrors
        expr: lightcone_store_read_errors_total > 0 unless lightcone_store_read_errors_total == lightcone_store_read_errors_total offset 1h
        for: 0m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has found corrupt or unreadable data on its disk"
          runbook: docs/OPERATIONS.md#diskreaderrors
      - alert: TwoVersions
        expr: count(count by (version) (lightcone_build_info)) > 1
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "Nodes have been running different releases for a day"
          runbook: docs/OPERATIONS.md#twoversions
      - alert: QueueStalled
        expr: max by (keyspace, topic) (lightcone_outbox_due_seconds) > 600
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "A message of topic {{ $labels.topic }} in keyspace {{ $labels.keyspace }} has been due for {{ $value | humanizeDuration }}"
          runbook: docs/OPERATIONS.md#queuestalled
      - alert: QuotaFills
        expr: max by (keyspace) (lightcone_quota_used_bytes / lightcone_quota_limit_bytes) >= 0.8
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Keyspace {{ $labels.keyspace }} has used {{ $value | humanizePercentage }} of its storage quota"
          runbook: docs/OPERATIONS.md#quotafills
      - alert: HistoryGrows
        expr: max(lightcone_etcd_uncompacted_bytes) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "etcd keyspaces of {{ $value | humanize1024 }}B are mostly history that nobody compacts"
          runbook: docs/OPERATIONS.md#historygrows

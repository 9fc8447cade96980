# SPDX-License-Identifier: Apache-2.0
# For `promtool test rules`: each alert is silent shortly before its time, then fires for the sick instances alone.
rule_files: [../../../deploy/monitoring/alerts.yml]
evaluation_interval: 30s
tests:
  - name: ClusterUnhealthy
    interval: 30s
    input_series:
      - {series: 'lightcone_health_status{instance="a"}', values: '0x9 1x40'}
      - {series: 'lightcone_health_status{instance="b"}', values: '0x50'}
    promql_expr_test:
      - {expr: &ClusterUnhealthy 'count by (instance) (ALERTS{alertname="ClusterUnhealthy",alertstate="firing"})', eval_time: 19m, exp_samples: []}
      - {expr: *ClusterUnhealthy, eval_time: 20m, exp_samples: [{labels: '{}', value: 1}]}
  - name: NodeDown
    interval: 30s
    input_series:
      - {series: 'up{job="lightcone",instance="a"}', values: '0x10'}
      - {series: 'up{job="lightcone",instance="b"}', values: '1x10'}
      - {series: 'up{job="other",instance="c"}', values: '0x10'}
    promql_expr_test:
      - {expr: &NodeDown 'count by (instance) (ALERTS{alertname="NodeDown",alertstate="firing"})', eval_time: 90s, exp_samples: []}
      - {expr: *NodeDown, eval_time: 2m, exp_samples: [{labels: '{instance="a"}', value: 1}]}
  - name: NoLeader
    interval: 30s
    input_series:
      # Node a is isolated. Then b, which reaches c, lacks a leader too. Then all three are isolated,
      # and c knows no shard.
      - {series: 'lightcone_shards_without_leader{instance="a"}', values: '9x40'}
      - {series: 'lightcone_shards_without_leader{instance="b"}', values: '0x9 1x9 0x9 9x9'}
      - {series: 'lightcone_shards_without_leader{instance="c"}', values: '0x39'}
      - {series: 'lightcone_peer_up{instance="a",peer="2"}', values: '0x40'}
      - {series: 'lightcone_peer_up{instance="a",peer="3"}', values: '0x40'}
      - {series: 'lightcone_peer_up{instance="b",peer="1"}', values: '0x40'}
      - {series: 'lightcone_peer_up{instance="b",peer="3"}', values: '1x29 0x9'}
      - {series: 'lightcone_peer_up{instance="c",peer="1"}', values: '0x40'}
      - {series: 'lightcone_peer_up{instance="c",peer="2"}', values: '1x29 0x9'}
    promql_expr_test:
      - {expr: &NoLeader 'count by (instance) (ALERTS{alertname="NoLeader",alertstate="firing"})', eval_time: 4m, exp_samples: []}
      - {expr: *NoLeader, eval_time: 5m, exp_samples: []}
      - {expr: *NoLeader, eval_time: 5m30s, exp_samples: [{labels: '{}', value: 1}]}
      - {expr: *NoLeader, eval_time: 14m, exp_samples: []}
      - {expr: *NoLeader, eval_time: 15m30s, exp_samples: [{labels: '{}', value: 1}]}
  - name: FewVoters
    interval: 30s
    input_series:
      - {series: 'lightcone_shards_short_of_voters{instance="a"}', values: '1x40'}
      - {series: 'lightcone_shards_short_of_voters{instance="b"}', values: '0x40'}
    promql_expr_test:
      - {expr: &FewVoters 'count by (instance) (ALERTS{alertname="FewVoters",alertstate="firing"})', eval_time: 9m, exp_samples: []}
      - {expr: *FewVoters, eval_time: 10m, exp_samples: [{labels: '{instance="a"}', value: 1}]}
  - name: Errors
    interval: 30s
    input_series:
      - {series: 'lightcone_rpc_requests_total{code="OK"}', values: '0+1000x60'}
      - {series: 'lightcone_rpc_requests_total{code="ABORTED"}', values: '0+500x60'}
      - {series: 'lightcone_rpc_requests_total{code="UNAVAILABLE"}', values: '0+14x19 280+100x40'}
    promql_expr_test:
      - {expr: &Errors 'count by (instance) (ALERTS{alertname="Errors",alertstate="firing"})', eval_time: 15m, exp_samples: []}
      - {expr: *Errors, eval_time: 16m, exp_samples: [{labels: '{}', value: 1}]}
  - name: SlowCommits
    interval: 30s
    input_series:
      - {series: 'lightcone_txn_commit_duration_seconds_bucket{le="0.524288"}', values: '0+1000x19 20000+900x40'}
      - {series: 'lightcone_txn_commit_duration_seconds_bucket{le="4.194304"}', values: '0+1000x60'}
      - {series: 'lightcone_txn_commit_duration_seconds_bucket{le="+Inf"}', values: '0+1000x60'}
    promql_expr_test:
      - {expr: &SlowCommits 'count by (instance) (ALERTS{alertname="SlowCommits",alertstate="firing"})', eval_time: 20m, exp_samples: []}
      - {expr: *SlowCommits, eval_time: 22m, exp_samples: [{labels: '{}', value: 1}]}
  - name: ReplicaBehind
    interval: 30s
    input_series:
      - {series: 'lightcone_shards_behind{instance="a"}', values: '1x40'}
      - {series: 'lightcone_shards_behind{instance="b"}', values: '0x40'}
    promql_expr_test:
      - {expr: &ReplicaBehind 'count by (instance) (ALERTS{alertname="ReplicaBehind",alertstate="firing"})', eval_time: 9m, exp_samples: []}
      - {expr: *ReplicaBehind, eval_time: 10m, exp_samples: [{labels: '{instance="a"}', value: 1}]}
  - name: StuckLock
    interval: 30s
    input_series:
      - {series: 'lightcone_lock_oldest_seconds{instance="a"}', values: '11x40'}
      - {series: 'lightcone_lock_oldest_seconds{instance="b"}', values: '10x40'}
    promql_expr_test:
      - {expr: &StuckLock 'count by (instance) (ALERTS{alertname="StuckLock",alertstate="firing"})', eval_time: 30s, exp_samples: []}
      - {expr: *StuckLock, eval_time: 1m, exp_samples: [{labels: '{instance="a"}', value: 1}]}
  - name: JobStalled
    interval: 30s
    input_series:
      - {series: 'lightcone_job_lag_seconds{instance="a"}', values: '0+30x40'}
      - {series: 'lightcone_job_lag_seconds{instance="b"}', values: '0x40'}
    promql_expr_test:
      - {expr: &JobStalled 'count(ALERTS{alertname="JobStalled",alertstate="firing"})', eval_time: 6m, exp_samples: []}
      - {expr: *JobStalled, eval_time: 7m, exp_samples: [{labels: '{}', value: 1}]}
  - name: JobStalled for a scheduled backup
    interval: 30s
    input_series:
      - {series: 'lightcone_job_lag_seconds{instance="a"}', values: '0x40'}
      - {series: 'lightcone_backup_overdue_seconds{instance="a"}', values: '0x10 1+30x30'}
    promql_expr_test:
      - {expr: *JobStalled, eval_time: 6m, exp_samples: []}
      - {expr: *JobStalled, eval_time: 7m, exp_samples: [{labels: '{}', value: 1}]}
  - name: HomeBehind
    interval: 30s
    input_series:
      - {series: 'lightcone_home_lag_seconds{instance="a",home="carts@eu",source="us"}', values: '0+30x40'}
      - {series: 'lightcone_home_lag_seconds{instance="a",home="carts@eu",source="ap"}', values: '1x40'}
    promql_expr_test:
      - {expr: &HomeBehind 'count by (source) (ALERTS{alertname="HomeBehind",alertstate="firing"})', eval_time: 2m, exp_samples: []}
      - {expr: *HomeBehind, eval_time: 4m, exp_samples: [{labels: '{source="us"}', value: 1}]}
  - name: ClockOff
    interval: 30s
    input_series:
      - {series: 'lightcone_clock_synced{instance="a"}', values: '0x40'}
      - {series: 'lightcone_clock_synced{instance="b"}', values: '1x40'}
    promql_expr_test:
      - {expr: &ClockOff 'count by (instance) (ALERTS{alertname="ClockOff",alertstate="firing"})', eval_time: 4m, exp_samples: []}
      - {expr: *ClockOff, eval_time: 5m, exp_samples: [{labels: '{instance="a"}', value: 1}]}
  - name: DiskSlow
    interval: 30s
    input_series:
      - {series: 'lightcone_disk_healthy{instance="a"}', values: '0x40'}
      - {series: 'lightcone_disk_healthy{instance="b"}', values: '1x40'}
      - {series: 'lightcone_store_write_stopped{instance="c",store="data"}', values: '1x40'}
    promql_expr_test:
      - {expr: &DiskSlow 'count by (instance) (ALERTS{alertname="DiskSlow",alertstate="firing"})', eval_time: 30s, exp_samples: []}
      - {expr: *DiskSlow, eval_time: 1m, exp_samples: [{labels: '{instance="a"}', value: 1}, {labels: '{instance="c"}', value: 1}]}
  - name: DiskFills
    interval: 30s
    input_series:
      - {series: 'lightcone_disk_free_bytes{instance="a",store="data"}', values: '399x40'}
      - {series: 'lightcone_disk_free_bytes{instance="a",store="log"}', values: '400x40'}
      - {series: 'lightcone_disk_free_bytes{instance="b",store="data"}', values: '399x40'}
      - {series: 'lightcone_disk_reserve_bytes{instance="a"}', values: '100x40'}
      - {series: 'lightcone_disk_reserve_bytes{instance="b"}', values: '99x40'}
    promql_expr_test:
      - {expr: &DiskFills 'count by (instance) (ALERTS{alertname="DiskFills",alertstate="firing"})', eval_time: 9m, exp_samples: []}
      - {expr: *DiskFills, eval_time: 10m, exp_samples: [{labels: '{instance="a"}', value: 1}]}
  - name: CertificateExpires  # the clock begins at 0, and 14 days are 1209600 s
    interval: 30s
    input_series:
      - {series: 'lightcone_certificate_expiry_timestamp_seconds{instance="a",certificate="node"}', values: '1209599x130'}
      - {series: 'lightcone_certificate_expiry_timestamp_seconds{instance="b",certificate="node"}', values: '1209660x130'}
      - {series: 'lightcone_certificate_expiry_timestamp_seconds{instance="c",certificate="ca"}', values: '1209599x130'}
      # a is in the last fifth of its lifetime, c is an older node without that metric, and d has a fresh 24-hour certificate.
      - {series: 'lightcone_certificate_lifetime_seconds{instance="a",certificate="node"}', values: '6048000x130'}
      - {series: 'lightcone_certificate_expiry_timestamp_seconds{instance="d",certificate="node"}', values: '86400x130'}
      - {series: 'lightcone_certificate_lifetime_seconds{instance="d",certificate="node"}', values: '86400x130'}
    promql_expr_test:
      - {expr: &CertificateExpires 'count by (instance) (ALERTS{alertname="CertificateExpires",alertstate="firing"})', eval_time: 59m, exp_samples: []}
      - {expr: *CertificateExpires, eval_time: 1h, exp_samples: [{labels: '{instance="a"}', value: 1}, {labels: '{instance="c"}', value: 1}]}
  - name: ClientCredentialExpires
    interval: 1m
    input_series:
      - {series: 'lightcone_expiring_credential_used_timestamp_seconds{instance="a"}', values: '0x179 10800x130'}
    promql_expr_test:
      - {expr: &ClientCredentialExpires 'count by (instance) (ALERTS{alertname="ClientCredentialExpires",alertstate="firing"})', eval_time: 179m, exp_samples: []}
      - {expr: *ClientCredentialExpires, eval_time: 299m, exp_samples: [{labels: '{instance="a"}', value: 1}]}
      - {expr: *ClientCredentialExpires, eval_time: 301m, exp_samples: []}
  - name: MasterKeyUnusable
    interval: 30s
    input_series:
      - {series: 'lightcone_health_problems{instance="a",check="master_key"}', values: '1x9'}
      - {series: 'lightcone_health_problems{instance="b",check="master_key"}', values: '0x9'}
      - {series: 'lightcone_health_problems{instance="b",check="disk"}', values: '1x9'}
    promql_expr_test:
      - {expr: &MasterKeyUnusable 'count by (instance) (ALERTS{alertname="MasterKeyUnusable",alertstate="firing"})', eval_time: 30s, exp_samples: []}
      - {expr: *MasterKeyUnusable, eval_time: 1m, exp_samples: [{labels: '{instance="a"}', value: 1}]}
  - name: ReloadRefused
    interval: 1m
    input_series:
      - {series: 'lightcone_health_problems{instance="a",check="reload"}', values: '1x9'}
      - {series: 'lightcone_health_problems{instance="b",check="reload"}', values: '0x9'}
      - {series: 'lightcone_health_problems{instance="b",check="disk"}', values: '1x9'}
    promql_expr_test:
      - {expr: &ReloadRefused 'count by (instance) (ALERTS{alertname="ReloadRefused",alertstate="firing"})', eval_time: 4m, exp_samples: []}
      - {expr: *ReloadRefused, eval_time: 5m, exp_samples: [{labels: '{instance="a"}', value: 1}]}
  - name: NodeNotEncrypted  # b is encrypted from minute 10, and a from minute 20
    interval: 1m
    input_series:
      - {series: 'lightcone_encryption_enabled{job="lightcone",instance="a"}', values: '0x19 1x9'}
      - {series: 'lightcone_encryption_enabled{job="lightcone",instance="b"}', values: '0x9 1x19'}
      - {series: 'lightcone_health_problems{job="lightcone",instance="a",check="encryption"}', values: '0x9 1x9 0x9'}
      - {series: 'lightcone_health_problems{job="lightcone",instance="b",check="encryption"}', values: '0x9 1x9 0x9'}
    promql_expr_test:
      - {expr: &NodeNotEncrypted 'count by (instance) (ALERTS{alertname="NodeNotEncrypted",alertstate="firing"})', eval_time: 14m, exp_samples: []}
      - {expr: *NodeNotEncrypted, eval_time: 15m, exp_samples: [{labels: '{instance="a"}', value: 1}]}
      - {expr: *NodeNotEncrypted, eval_time: 21m, exp_samples: []}
  - name: ReplicasDiffer
    interval: 30s
    input_series:
      - {series: 'lightcone_digest_mismatches_total{instance="a"}', values: '0x9 1x30'}
      - {series: 'lightcone_digest_mismatches_total{instance="b"}', values: '0x40'}
    promql_expr_test:
      - {expr: &ReplicasDiffer 'count by (instance) (ALERTS{alertname="ReplicasDiffer",alertstate="firing"})', eval_time: 4m, exp_samples: []}
      - {expr: *ReplicasDiffer, eval_time: 5m, exp_samples: [{labels: '{instance="a"}', value: 1}]}
  - name: DiskReadErrors
    interval: 30s
    input_series:
      - {series: 'lightcone_store_read_errors_total{instance="a"}', values: '0x9 1x30'}
      - {series: 'lightcone_store_read_errors_total{instance="b"}', values: '0x40'}
    promql_expr_test:
      - {expr: &DiskReadErrors 'count by (instance) (ALERTS{alertname="DiskReadErrors",alertstate="firing"})', eval_time: 4m, exp_samples: []}
      - {expr: *DiskReadErrors, eval_time: 5m, exp_samples: [{labels: '{instance="a"}', value: 1}]}
  - name: TwoVersions
    interval: 4m
    input_series:
      - {series: 'lightcone_build_info{instance="a",version="0.2"}', values: '1x420'}
      - {series: 'lightcone_build_info{instance="b",version="0.2"}', values: '1x420'}
      - {series: 'lightcone_build_info{instance="c",version="0.3"}', values: '_x30 1x390'}
    promql_expr_test:
      - {expr: &TwoVersions 'count by (instance) (ALERTS{alertname="TwoVersions",alertstate="firing"})', eval_time: 25h, exp_samples: []}
      - {expr: *TwoVersions, eval_time: 26h, exp_samples: [{labels: '{}', value: 1}]}
  - name: QuotaFills
    interval: 30s
    input_series:
      - {series: 'lightcone_quota_used_bytes{instance="a",keyspace="shop"}', values: '79x10 81x20'}
      - {series: 'lightcone_quota_limit_bytes{instance="a",keyspace="shop"}', values: '100x20 200x10'}
    promql_expr_test:
      - {expr: &QuotaFills 'count by (keyspace) (ALERTS{alertname="QuotaFills",alertstate="firing"})', eval_time: 5m, exp_samples: []}
      - {expr: *QuotaFills, eval_time: 9m, exp_samples: [{labels: '{keyspace="shop"}', value: 1}]}
      - {expr: *QuotaFills, eval_time: 12m, exp_samples: []}
  - name: HistoryGrows
    interval: 1m
    input_series:
      - {series: 'lightcone_etcd_uncompacted_bytes{instance="a"}', values: '0x10 300000000x15 0x5'}
    promql_expr_test:
      - {expr: &HistoryGrows 'count(ALERTS{alertname="HistoryGrows",alertstate="firing"})', eval_time: 15m, exp_samples: []}
      - {expr: *HistoryGrows, eval_time: 25m, exp_samples: [{labels: '{}', value: 1}]}
      - {expr: *HistoryGrows, eval_time: 30m, exp_samples: []}
  - name: QueueStalled
    interval: 30s
    input_series:
      # The shard's leader changes while the alert is pending.
      - {series: 'lightcone_outbox_due_seconds{instance="a",keyspace="shop",topic="mail"}', values: '15+30x24 stale'}
      - {series: 'lightcone_outbox_due_seconds{instance="b",keyspace="shop",topic="mail"}', values: '_x25 765+30x15'}
      - {series: 'lightcone_outbox_due_seconds{instance="a",keyspace="shop",topic="busy"}', values: '60x40'}
    promql_expr_test:
      - {expr: &QueueStalled 'count by (topic) (ALERTS{alertname="QueueStalled",alertstate="firing"})', eval_time: 14m, exp_samples: []}
      - {expr: *QueueStalled, eval_time: 16m, exp_samples: [{labels: '{topic="mail"}', value: 1}]}

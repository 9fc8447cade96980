// SPDX-License-Identifier: Apache-2.0
// metrics_list.h - every metric of a node: X(TYPE, name, help, labels...).
// Invariants: counters end in _total, histograms in _duration_seconds; a name with "_seconds" is
//             fed nanoseconds; no label takes a shard, or an unbounded set of values.
// Ownership:  constants.
// Thread:     any.
// See:        dataplane/obs/README.md; docs/reference/metrics.md "Metrics"
#pragma once

// clang-format off
#define METRICS_LIST(X)                                                                            \
X(COUNTER, rpc_requests_total,                                                                     \
  "Completed requests, including those in a Batch.", "method", "code")                             \
X(HISTOGRAM, rpc_duration_seconds, "Request latency, excluding streams.", "method")                \
X(GAUGE, rpc_in_flight_requests, "Calls, streams and Batch requests in progress.", NULL)           \
X(COUNTER, rpc_refused_total, "Calls and connections rejected on arrival.", "reason")              \
X(GAUGE, rpc_pool_used_percent, "Use of a pool that clients share; can exceed 100.", "pool")       \
X(COUNTER, rpc_pool_refused_total, "Requests rejected because a pool was full.", "pool")           \
X(GAUGE, json_connections, "Open connections to `listen.etcd_http`.", NULL)                        \
X(COUNTER, json_responses_total, "Responses on `listen.etcd_http`, by HTTP status.", "status")     \
X(COUNTER, gateway_attempts_total, "Attempts to route a request to a shard.", "result")            \
X(COUNTER, gateway_unknown_outcomes_total, "Commits that returned UNKNOWN_OUTCOME.", NULL)         \
X(HISTOGRAM, gateway_share_wait_duration_seconds, "Waits of commits for their fair share.", NULL)  \
X(HISTOGRAM, gateway_limit_wait_duration_seconds, "Waits of requests for a rate limit.", NULL)     \
X(COUNTER, gateway_limit_refused_total, "Requests refused by a rate limit.", "keyspace")           \
X(COUNTER, txn_commits_total, "Successful commits.", "shards")                                     \
X(GAUGE, txn_cross_shard_percent, "Share of recent commits that cross shards.", "keyspace")        \
X(COUNTER, txn_aborts_total, "Commits that failed and changed nothing.", "reason")                 \
X(HISTOGRAM, txn_commit_duration_seconds, "Commit latency, including failures.", "shards")         \
X(COUNTER, txn_recoveries_total, "Recoveries of abandoned transactions.", "result")                \
X(HISTOGRAM, lock_wait_duration_seconds, "Time spent waiting for locks.", NULL)                    \
X(GAUGE, lock_waiters, "Requests waiting for a lock.", NULL)                                       \
X(GAUGE, lock_oldest_seconds, "Age of the oldest prepared transaction.", NULL)                     \
X(GAUGE, replicas, "Replicas on this node.", "role")                                               \
X(GAUGE, shards_without_leader, "Shards with no leader reachable from this node.", NULL)           \
X(GAUGE, shards_short_of_voters, "Under-replicated shards that this node leads.", NULL)            \
X(COUNTER, raft_leader_changes_total, "Leaderships that this node lost.", "reason")                \
X(COUNTER, raft_elections_total, "Elections that this node started.", "result")                    \
X(COUNTER, digest_mismatches_total, "Consistency checks that found diverged replicas.", NULL)      \
X(COUNTER, store_read_errors_total, "Disk reads that found corruption or an I/O error.", NULL)     \
X(COUNTER, range_splits_total, "Finished shard split attempts.", "result")                         \
X(COUNTER, range_merges_total, "Finished shard merge attempts.", "result")                         \
X(HISTOGRAM, range_pause_seconds, "Time for which splits and merges delayed requests.", NULL)      \
X(COUNTER, snapshots_total, "Finished snapshot transfers.", "direction", "result")                 \
X(COUNTER, snapshot_bytes_total, "Snapshot bytes transferred.", "direction")                       \
X(GAUGE, shards_behind, "Shards with a replica that lags by over a second.", NULL)                 \
X(GAUGE, replication_lag_entries, "Largest log lag of a live follower.", NULL)                     \
X(GAUGE, apply_lag_entries, "Largest backlog of committed but unapplied entries.", NULL)           \
X(GAUGE, closed_timestamp_age_seconds, "Largest closed timestamp lag of an active shard.", NULL)   \
X(GAUGE, clock_offset_seconds, "This node's clock minus the cluster median.", NULL)                \
X(GAUGE, clock_drift_ppm, "Microseconds per second that the clock gains on the median.", NULL)     \
X(COUNTER, clock_jumps_total, "Steps of this node's clock by more than 250 ms.", NULL)             \
X(GAUGE, clock_hlc_lead_seconds, "How far the HLC is ahead of this node's time.", NULL)            \
X(GAUGE, clock_synced, "1 if the clock agrees with a majority of nodes.", NULL)                    \
X(COUNTER, clock_refused_total, "Requests and timestamps rejected for clock skew.", NULL)          \
X(GAUGE, peer_up, "1 if the direct link is up.", "peer")                                           \
X(GAUGE, peer_round_trip_seconds, "Latest round-trip time to the peer.", "peer")                   \
X(HISTOGRAM, peer_round_trip_duration_seconds, "Round-trip times of heartbeats.", "peer")          \
X(GAUGE, peer_queue_bytes, "Bytes queued for the peer.", "peer")                                   \
X(COUNTER, peer_bytes_total, "Bytes exchanged with peers.", "direction")                           \
X(COUNTER, peer_dropped_messages_total, "Messages to peers that were dropped or lost.", NULL)      \
X(COUNTER, peer_refused_total, "Rejected peer handshakes.", "reason")                              \
X(HISTOGRAM, log_sync_duration_seconds, "Raft log sync (fsync) latency.", NULL)                    \
X(GAUGE, log_sync_pending_seconds, "Age of the sync in progress.", NULL)                           \
X(GAUGE, disk_healthy, "0 while syncs take disk.slow_ms or longer.", NULL)                         \
X(GAUGE, disk_free_bytes, "Free disk space.", "store")                                             \
X(GAUGE, disk_reserve_bytes, "Free space below which commits are rejected.", NULL)                 \
X(GAUGE, store_size_bytes, "Size of the table or log segment files.", "store")                     \
X(GAUGE, store_memtable_bytes, "Unflushed bytes, or the size of the log index.", "store")          \
X(GAUGE, store_pending_compaction_bytes, "Bytes awaiting compaction.", "store")                    \
X(GAUGE, store_level0_files, "Files in level 0.", "store")                                         \
X(GAUGE, store_write_stopped, "1 during a write stall.", "store")                                  \
X(GAUGE, store_debt_percent, "Flush and compaction backlog.", "store")                             \
X(COUNTER, writes_slowed_total, "Writes rejected by throttling.", "size")                          \
X(COUNTER, write_stalls_total, "Write stalls that delayed applying the log.", NULL)                \
X(COUNTER, store_cache_requests_total, "Block cache lookups, excluding long scans.", "result")     \
X(COUNTER, read_jobs_total, "Reads and scans run on the read threads.", "rank")                    \
X(GAUGE, read_waiting_jobs, "Reads and scans queued for a thread.", "rank")                        \
X(COUNTER, read_refused_total, "Reads and scans rejected by read.waiting_max.", "rank")            \
X(HISTOGRAM, loop_turn_duration_seconds, "Duration of shard loop iterations.", NULL)               \
X(GAUGE, loop_queue_tasks, "Tasks queued for the shard loop.", NULL)                               \
X(GAUGE, health_status, "Overall health: 0 healthy, 1 degraded, 2 unavailable.", NULL)             \
X(GAUGE, health_problems, "Warnings and critical findings per health check.", "check")             \
X(GAUGE, cluster_version, "The cluster version in use on this node.", NULL)                        \
X(COUNTER, log_lines_total, "Log lines emitted.", "level")                                         \
X(COUNTER, log_dropped_lines_total, "Log lines dropped because output was blocked.", NULL)         \
X(GAUGE, build_info, "Always 1; the labels identify the build.", "version", "commit")              \
X(GAUGE, memory_used_bytes, "Memory in use, by owner.", "owner")                                   \
X(GAUGE, memory_budget_bytes, "Each owner's share of limits.memory_mb.", "owner")                  \
X(COUNTER, process_cpu_seconds_total, "User and system CPU time.", NULL)                           \
X(GAUGE, process_resident_memory_bytes, "Resident memory.", NULL)                                  \
X(GAUGE, process_open_fds, "Open file descriptors.", NULL)                                         \
X(GAUGE, process_max_fds, "Limit on open file descriptors.", NULL)                                 \
X(GAUGE, expiring_credential_used_timestamp_seconds, "Last use of an expiring credential.", NULL)  \
X(GAUGE, certificate_expiry_timestamp_seconds, "Expiry, as Unix time.", "certificate")             \
X(GAUGE, certificate_lifetime_seconds, "Length of the validity period.", "certificate")            \
X(GAUGE, encryption_enabled, "1 if the node encrypts its data at rest.", NULL)                     \
X(GAUGE, process_start_time_seconds, "Process start, as Unix time.", NULL)                         \
X(GAUGE, quota_used_bytes, "Size of each keyspace that has a storage quota.", "keyspace")          \
X(GAUGE, quota_limit_bytes, "The storage quota, set with --max-size.", "keyspace")                 \
X(GAUGE, etcd_uncompacted_bytes, "Size of the etcd keyspaces that are mostly history.", NULL)      \
X(GAUGE, job_lag_seconds, "Lag of each job, and of the slowest pinned follower.", "name")          \
X(GAUGE, backup_lag_seconds, "Continuous backup lag on shards this node leads.", NULL)             \
X(GAUGE, backup_overdue_seconds, "Time by which a scheduled backup is overdue.", NULL)             \
X(GAUGE, home_lag_seconds, "Replication lag of a home behind another.", "home", "source")          \
X(GAUGE, home_catching_up, "1 while a home is copying another.", "home")                           \
X(COUNTER, home_transactions_total, "Transactions that applied other homes' commits.", NULL)       \
X(COUNTER, home_keys_total, "Keys received from other homes.", NULL)                               \
X(COUNTER, home_scans_total, "Full copies requested from other homes.", NULL)                      \
X(COUNTER, home_sent_bytes_total, "Bytes sent to other homes.", NULL)                              \
X(COUNTER, home_stock_transfers_total, "Transfers of stock to other homes.", NULL)                 \
X(GAUGE, outbox_pending_messages, "Pending messages on shards this node leads.", NULL)             \
X(GAUGE, outbox_oldest_seconds, "Age of the oldest pending message.", NULL)                        \
X(GAUGE, outbox_due_seconds,                                                                       \
  "How long the oldest due message has gone unacknowledged.", "keyspace", "topic")                 \
X(GAUGE, outbox_dead_letters, "Dead letters on shards this node leads.", NULL)                     \
X(COUNTER, outbox_deliveries_total, "Message deliveries, by consumer response.", "result")
// clang-format on

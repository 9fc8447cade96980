// SPDX-License-Identifier: Apache-2.0
// metrics_list.h - every metric of a node: X(TYPE, name, help, labels...).
// Invariants: counters end in _total, histograms in _duration_seconds; a name with "_seconds" is
//             fed nanoseconds; no label takes a value that a client chooses, or a shard.
// Ownership:  constants.
// Thread:     any.
// See:        dataplane/obs/README.md; docs/reference/metrics.md "Metrics"
#pragma once

// clang-format off
#define METRICS_LIST(X)                                                                            \
X(COUNTER, rpc_requests_total, "Requests that ended, those in a Batch too.", "method", "code")     \
X(HISTOGRAM, rpc_duration_seconds, "Time from a request to its answer, but of streams.", "method") \
X(GAUGE, rpc_in_flight_requests, "Calls, streams and requests of Batch under way.", NULL)          \
X(COUNTER, rpc_refused_total, "Calls and connections refused at the door.", "reason")              \
X(COUNTER, gateway_attempts_total, "Attempts to have a shard serve a request.", "result")          \
X(COUNTER, gateway_unknown_outcomes_total, "Commits answered with UNKNOWN_OUTCOME.", NULL)         \
X(COUNTER, txn_commits_total, "Commits that succeeded, at their gateway.", "shards")               \
X(COUNTER, txn_aborts_total, "Commits that failed and changed nothing.", "reason")                 \
X(HISTOGRAM, txn_commit_duration_seconds, "Time that commits took, failed ones too.", "shards")    \
X(COUNTER, txn_recoveries_total, "Transactions finished for a silent gateway.", "result")          \
X(HISTOGRAM, lock_wait_duration_seconds, "Time that requests waited for a lock.", NULL)            \
X(GAUGE, lock_waiters, "Requests that wait at the shards led here.", NULL)                         \
X(GAUGE, lock_oldest_seconds, "Age of the oldest prepared transaction led here.", NULL)            \
X(GAUGE, replicas, "Replicas on this node.", "role")                                               \
X(GAUGE, shards_without_leader, "Shards of the cluster whose leader is not heard here.", NULL)     \
X(GAUGE, shards_short_of_voters, "Shards led here with a voter away or without a copy.", NULL)     \
X(COUNTER, raft_leader_changes_total, "Leaderships that this node lost.", "reason")                \
X(COUNTER, raft_elections_total, "Elections that this node stood in.", "result")                   \
X(COUNTER, digest_mismatches_total, "Comparisons that found replicas to differ.", NULL)            \
X(COUNTER, range_splits_total, "Splits that ended at this leader.", "result")                      \
X(HISTOGRAM, range_pause_seconds, "Time for which splits held prepares back.", NULL)               \
X(COUNTER, snapshots_total, "Snapshots that ended.", "direction", "result")                        \
X(COUNTER, snapshot_bytes_total, "Bytes of snapshots.", "direction")                               \
X(GAUGE, replication_lag_entries, "Most entries that a live follower lacks.", NULL)                \
X(GAUGE, apply_lag_entries, "Most committed entries that a replica has not applied.", NULL)        \
X(GAUGE, closed_timestamp_age_seconds, "Oldest closed timestamp, of shards in use.", NULL)         \
X(GAUGE, clock_offset_seconds, "How far this clock is ahead of the median of all nodes.", NULL)    \
X(GAUGE, clock_synced, "1 while this clock agrees with a majority of the nodes.", NULL)            \
X(COUNTER, clock_refused_total, "Requests and timestamps refused because of a clock.", NULL)       \
X(GAUGE, peer_up, "1 while that node is heard.", "peer")                                           \
X(GAUGE, peer_round_trip_seconds, "Latest round trip to that node.", "peer")                       \
X(GAUGE, peer_queue_bytes, "Bytes that wait to be sent to that node.", "peer")                     \
X(COUNTER, peer_bytes_total, "Bytes exchanged with other nodes.", "direction")                     \
X(COUNTER, peer_dropped_messages_total, "Messages to nodes that were dropped or lost.", NULL)      \
X(COUNTER, peer_refused_total, "Handshakes of other nodes that were refused.", "reason")           \
X(HISTOGRAM, log_sync_duration_seconds, "Time that syncs of the raft log took.", NULL)             \
X(GAUGE, log_sync_pending_seconds, "Age of the sync under way.", NULL)                             \
X(GAUGE, disk_healthy, "0 while syncs take disk.slow_ms or more.", NULL)                           \
X(GAUGE, disk_free_bytes, "Free space on the disk of a store.", "store")                           \
X(GAUGE, disk_reserve_bytes, "Free space below which commits are refused.", NULL)                  \
X(GAUGE, store_size_bytes, "Size of the table files of a store.", "store")                         \
X(GAUGE, store_memtable_bytes, "Bytes that a store has not flushed.", "store")                     \
X(GAUGE, store_pending_compaction_bytes, "Bytes that compactions have to rewrite.", "store")       \
X(GAUGE, store_level0_files, "Files in level 0 of a store.", "store")                              \
X(GAUGE, store_write_stopped, "1 while a store holds its writer back.", "store")                   \
X(GAUGE, store_debt_percent, "How far flushes and compactions are behind.", "store")               \
X(COUNTER, writes_slowed_total, "Writes that were told to come back later.", "size")               \
X(COUNTER, write_stalls_total, "Times that applying had to wait for the store.", NULL)             \
X(COUNTER, store_cache_requests_total, "Blocks that the loop and short reads wanted.", "result")   \
X(COUNTER, read_jobs_total, "Reads and walks that ran off the shard loop.", "rank")                \
X(GAUGE, read_waiting_jobs, "Reads and walks that wait for a thread.", "rank")                     \
X(COUNTER, read_refused_total, "Reads and walks refused by read.waiting_max.", "rank")             \
X(HISTOGRAM, loop_turn_duration_seconds, "Time that turns of the shard loop took.", NULL)          \
X(GAUGE, loop_queue_tasks, "Tasks that wait for the shard loop.", NULL)                            \
X(GAUGE, health_status, "The health verdict: 0 healthy, 1 degraded, 2 unavailable.", NULL)         \
X(GAUGE, health_problems, "Warnings and critical findings of a health check.", "check")            \
X(GAUGE, cluster_version, "Version of the formats that this node writes.", NULL)                   \
X(COUNTER, log_lines_total, "Lines of the log.", "level")                                          \
X(COUNTER, log_dropped_lines_total, "Lines that the reader of the log did not take.", NULL)        \
X(GAUGE, build_info, "Always 1; the labels name the program.", "version", "commit")                \
X(COUNTER, process_cpu_seconds_total, "Processor time, user and system.", NULL)                    \
X(GAUGE, process_resident_memory_bytes, "Resident memory.", NULL)                                  \
X(GAUGE, process_open_fds, "Open file descriptors.", NULL)                                         \
X(GAUGE, process_max_fds, "Limit of open file descriptors.", NULL)                                 \
X(GAUGE, certificate_expiry_timestamp_seconds, "Its end, as Unix time.", "certificate")            \
X(GAUGE, process_start_time_seconds, "Start of the process, as Unix time.", NULL)                  \
X(GAUGE, backup_lag_seconds, "How far backup follow is behind, in the shards led here.", NULL)     \
X(GAUGE, outbox_pending_messages, "Effects that wait in the shards led here.", NULL)               \
X(GAUGE, outbox_oldest_seconds, "Time since the commit of the oldest of them.", NULL)              \
X(GAUGE, outbox_dead_letters, "Dead letters in the shards led here.", NULL)                        \
X(COUNTER, outbox_deliveries_total, "Deliveries of effects, by their answer.", "result")
// clang-format on

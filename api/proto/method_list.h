// SPDX-License-Identifier: Apache-2.0
// method_list.h - every method of lightcone.proto, for the node and its clients.
// Invariants: the rows match the schema. A node does not start with a method that has no row.
// Ownership:  constants.
// Thread:     any.
// See:        api/proto/README.md "Adding a method"; tests/unit/api/proto/methods_test.c
#pragma once

// X(Service, Method, c_name, Messages, ACCESS, EFFECT, HANDLER)
//
// Messages  The names of the request and the response, without "Request" or "Response".
// ACCESS    See enum proto_access. KEYS is DATA for a call that ends when a key that it has used is
//           no longer granted.
// EFFECT    See enum proto_effect.
// HANDLER   UNARY or STREAM if a package registers its own. Otherwise api/admin runs admin__c_name
//           on the shard loop, and this says what it needs: only the LOOP, a node that has joined
//           a cluster (CORE), or also the CATALOG.

// clang-format off
#define PROTO_METHODS(X)                                                                           \
X(Data, Read, read, Read, DATA, READS, UNARY)                                                      \
X(Data, Scan, scan, Scan, KEYS, READS, STREAM)                                                     \
X(Data, Count, count, Count, DATA, READS, UNARY)                                                   \
X(Data, Commit, commit, Commit, DATA, COMMITS, UNARY)                                              \
X(Data, TxnStatus, txn_status, TxnStatus, DATA, COMMITS, UNARY)                                    \
X(Data, Batch, batch, Batch, DATA, COMMITS, STREAM)                                                \
X(Data, Transact, transact, Transact, KEYS, COMMITS, STREAM)                                       \
X(Data, Watch, watch, Watch, KEYS, READS, STREAM)                                                  \
X(Data, Hello, hello, Hello, PUBLIC, READS, UNARY)                                                 \
X(Data, Acquire, acquire, Acquire, KEYS, COMMITS, UNARY)                                           \
X(Data, Observe, observe, Observe, KEYS, READS, STREAM)                                            \
X(Data, DocGet, doc_get, DocGet, DATA, READS, UNARY)                                               \
X(Data, DocWrite, doc_write, DocWrite, DATA, COMMITS, UNARY)                                       \
X(Data, DocFind, doc_find, DocFind, DATA, READS, UNARY)                                            \
X(Data, IndexList, index_list, IndexList, DATA, READS, UNARY)                                      \
X(Data, IndexChange, index_change, IndexChange, DATA, COMMITS, UNARY)                              \
X(Data, IndexVerify, index_verify, IndexVerify, DATA, COMMITS, UNARY)                              \
X(Outbox, Show, outbox_show, OutboxShow, DATA, READS, CATALOG)                                     \
X(Outbox, Subscribe, outbox_subscribe, Subscribe, KEYS, COMMITS, STREAM)                           \
X(Outbox, Tally, outbox_tally, OutboxTally, USER, READS, CATALOG)                                  \
X(Outbox, Amend, outbox_amend, OutboxAmend, DATA, CHANGES, CATALOG)                                \
X(Admin, ClusterInit, cluster_init, ClusterInit, ADMIN, CHANGES, LOOP)                             \
X(Admin, ClusterStatus, cluster_status, ClusterStatus, USER, READS, LOOP)                          \
X(Admin, ClusterUpgrade, cluster_upgrade, ClusterUpgrade, ADMIN, CHANGES, CATALOG)                 \
X(Admin, ClusterUnsafeRecover, cluster_unsafe_recover, ClusterUnsafeRecover,                       \
  ADMIN, IDEMPOTENT, CORE)                                                                         \
X(Admin, ClusterSettings, cluster_settings, ClusterSettings, ADMIN, CHANGES, CATALOG)              \
X(Admin, NodeList, node_list, NodeList, OPERATOR, READS, CORE)                                     \
X(Admin, NodeShow, node_show, NodeShow, OPERATOR, READS, CORE)                                     \
X(Admin, NodeSkew, node_skew, NodeSkew, OPERATOR, READS, CORE)                                     \
X(Admin, NodeLog, node_log, NodeLog, OPERATOR, READS, UNARY)                                       \
X(Admin, NodeInspect, node_inspect, NodeInspect, OPERATOR, READS, UNARY)                           \
X(Admin, NodeTrustClock, node_trust_clock, NodeTrustClock, ADMIN, CHANGES, CORE)                   \
X(Admin, NodePurge, node_purge, NodePurge, ADMIN, IDEMPOTENT, CATALOG)                             \
X(Admin, NodeChange, node_change, NodeChange, ADMIN, CHANGES, CATALOG)                             \
X(Admin, OpList, op_list, OpList, OPERATOR, READS, CATALOG)                                        \
X(Admin, KeyspaceAlter, keyspace_alter, KeyspaceAlter, ADMIN, CHANGES, CATALOG)                    \
X(Admin, KeyspaceDelete, keyspace_delete, KeyspaceRetire, ADMIN, CHANGES, CATALOG)                 \
X(Admin, KeyspaceRestore, keyspace_restore, KeyspaceRetire, ADMIN, CHANGES, CATALOG)               \
X(Admin, KeyspaceErase, keyspace_erase, KeyspaceRetire, ADMIN, CHANGES, CATALOG)                   \
X(Admin, KeyspaceFence, keyspace_fence, KeyspaceFence, ADMIN, IDEMPOTENT, CATALOG)                 \
X(Admin, KeyspaceCreate, keyspace_create, KeyspaceCreate, ADMIN, CHANGES, CATALOG)                 \
X(Admin, KeyspaceList, keyspace_list, KeyspaceList, USER, READS, CATALOG)                          \
X(Admin, KeyspaceHomes, keyspace_homes, KeyspaceHomes, USER, READS, CATALOG)                       \
X(Admin, TopicCreate, topic_create, TopicCreate, ADMIN, CHANGES, CATALOG)                          \
X(Admin, TopicAlter, topic_alter, TopicAlter, ADMIN, CHANGES, CATALOG)                             \
X(Admin, TopicDelete, topic_delete, TopicDelete, ADMIN, CHANGES, CATALOG)                          \
X(Admin, TopicList, topic_list, TopicList, USER, READS, CATALOG)                                   \
X(Admin, ShardList, shard_list, ShardList, OPERATOR, READS, CORE)                                  \
X(Admin, ShardShow, shard_show, ShardShow, OPERATOR, READS, CORE)                                  \
X(Admin, ShardHeat, shard_heat, ShardHeat, OPERATOR, READS, CORE)                                  \
X(Admin, ShardTroubles, shard_troubles, ShardTroubles, OPERATOR, READS, CORE)                      \
X(Admin, ShardPlace, shard_place, ShardPlace, ADMIN, CHANGES, CATALOG)                             \
X(Admin, ShardCancel, shard_cancel, ShardCancel, ADMIN, CHANGES, CATALOG)                          \
X(Admin, ShardUnsafeRecover, shard_unsafe_recover, ShardUnsafeRecover, ADMIN, CHANGES, CORE)       \
X(Admin, ShardSplit, shard_split, ShardSplit, ADMIN, CHANGES, CATALOG)                             \
X(Admin, ShardMerge, shard_merge, ShardMerge, ADMIN, CHANGES, CATALOG)                             \
X(Admin, ShardRetain, shard_retain, ShardRetain, ADMIN, IDEMPOTENT, CATALOG)                       \
X(Admin, FollowerSet, follower_set, FollowerSet, ADMIN, IDEMPOTENT, CATALOG)                       \
X(Admin, ShardTransferLeader, shard_transfer_leader, ShardTransferLeader, ADMIN, CHANGES, CATALOG) \
X(Admin, TxnList, txn_list, TxnList, OPERATOR, READS, CORE)                                        \
X(Admin, TxnWhy, txn_why, TxnWhy, OPERATOR, READS, CATALOG)                                        \
X(Admin, TxnTrace, txn_trace, TxnTrace, OPERATOR, READS, CATALOG)                                  \
X(Admin, KeyHistory, key_history, KeyHistory, DATA, READS, CATALOG)                                \
X(Admin, NodeRescue, node_rescue, NodeRescue, DATA, READS, CATALOG)                                \
X(Admin, RecordExport, record_export, RecordExport, ADMIN, READS, CATALOG)                         \
X(Admin, RecordImport, record_import, RecordImport, ADMIN, CHANGES, CATALOG)                       \
X(Admin, MapGet, map_get, MapGet, USER, READS, CATALOG)                                            \
X(Admin, GrantAdd, grant_add, GrantAdd, ADMIN, CHANGES, CATALOG)                                   \
X(Admin, GrantRemove, grant_remove, GrantRemove, ADMIN, CHANGES, CATALOG)                          \
X(Admin, GrantList, grant_list, GrantList, OPERATOR, READS, CATALOG)                               \
X(Admin, TokenCreate, token_create, TokenCreate, ADMIN, CHANGES, CATALOG)                          \
X(Admin, TokenRevoke, token_revoke, TokenRevoke, ADMIN, CHANGES, CATALOG)                          \
X(Admin, TokenList, token_list, TokenList, ADMIN, IDEMPOTENT, CATALOG)                             \
X(Admin, CertRevoke, cert_revoke, CertRevoke, ADMIN, CHANGES, CATALOG)                             \
X(Admin, RevocationList, revocation_list, RevocationList, OPERATOR, READS, CATALOG)                \
X(Admin, JobChange, job_change, JobChange, ADMIN, CHANGES, CATALOG)                                \
X(Admin, JobList, job_list, JobList, OPERATOR, READS, CATALOG)                                     \
X(Admin, WhoAmI, who_am_i, WhoAmI, USER, READS, LOOP)                                              \
X(Admin, DevBlock, dev_block, DevBlock, ADMIN, CHANGES, CORE)                                      \
X(Admin, DevClock, dev_clock, DevClock, ADMIN, CHANGES, LOOP)
// clang-format on

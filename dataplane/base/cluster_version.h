// SPDX-License-Identifier: Apache-2.0
// cluster_version.h - which forms of entries, records and messages a cluster may use.
// Invariants: a version is added at the end and never changes its meaning. What a version brings is
//             written only while the cluster's version, which the catalogue holds, is at least
//             that; reading depends on what was written, never on the cluster's version, so that
//             replicas of two builds decide the same entry alike.
// Ownership:  constants.
// Thread:     any.
// See:        env_has_version in dataplane/port/env.h; docs/how-to/upgrade.md, "Upgrades"
#pragma once

enum cluster_version {
    CLUSTER_VERSION_1 = 1,  // the first release; a node that names no versions speaks this one
    CLUSTER_VERSION_2 = 2,
    CLUSTER_VERSION_3 = 3,
    CLUSTER_VERSION_4 = 4,
    CLUSTER_VERSION_5 = 5,
    CLUSTER_VERSION_6 = 6,
    CLUSTER_VERSION_7 = 7,
    CLUSTER_VERSION_8 = 8,
    CLUSTER_VERSION_9 = 9,
    CLUSTER_VERSION_10 = 10,
    CLUSTER_VERSION_11 = 11,
    CLUSTER_VERSION_12 = 12,
    CLUSTER_VERSION_13 = 13,
    CLUSTER_VERSION_14 = 14,
    CLUSTER_VERSION_MIN = CLUSTER_VERSION_13,  // the oldest at which a node runs shards
    CLUSTER_VERSION_MAX = CLUSTER_VERSION_14,

    // A gate names the feature that it needs. A release adds one version, shared by its features.
    CLUSTER_VERSION_SHARED_OUTCOMES =
        CLUSTER_VERSION_2,  // every shard of a transaction keeps its outcome
    CLUSTER_VERSION_LEADER_BOUNDED_READS =
        CLUSTER_VERSION_2,  // a leader serves bounded reads at the present

    CLUSTER_VERSION_TOPICS = CLUSTER_VERSION_3,            // outbox topics and messages
    CLUSTER_VERSION_COUNT = CLUSTER_VERSION_3,             // counting the keys of a range
    CLUSTER_VERSION_STAGED_SNAPSHOTS = CLUSTER_VERSION_3,  // snapshots are staged on disk
    CLUSTER_VERSION_LONG_LEASES = CLUSTER_VERSION_3,  // longer liveness leases for distant peers

    CLUSTER_VERSION_STREAMS = CLUSTER_VERSION_4,  // subscriptions, watches and topic settings

    CLUSTER_VERSION_TYPED_VALUES = CLUSTER_VERSION_5,  // merge types in scans and writes
    CLUSTER_VERSION_HIGH_KEYS = CLUSTER_VERSION_5,     // keys at the very top of a keyspace
    CLUSTER_VERSION_TRACES = CLUSTER_VERSION_5,        // trace ids and wait times between nodes

    CLUSTER_VERSION_SPLITS = CLUSTER_VERSION_6,  // shard splits
    CLUSTER_VERSION_PLACEMENT =
        CLUSTER_VERSION_6,  // the placement controller, policies and heartbeats
    CLUSTER_VERSION_SETTINGS = CLUSTER_VERSION_6,  // cluster settings

    CLUSTER_VERSION_DELETION = CLUSTER_VERSION_7,  // keyspaces and former nodes can be removed
    CLUSTER_VERSION_UNSAFE_RECOVERY = CLUSTER_VERSION_7,  // recovery of a shard without a quorum

    CLUSTER_VERSION_RETENTION = CLUSTER_VERSION_8,  // GC thresholds, pins and restores

    CLUSTER_VERSION_GRANTS = CLUSTER_VERSION_9,  // grants, tokens and certificate names

    CLUSTER_VERSION_EXPIRY = CLUSTER_VERSION_10,           // keys with a TTL
    CLUSTER_VERSION_PEER_THROTTLING = CLUSTER_VERSION_10,  // peers report their compaction backlog

    CLUSTER_VERSION_FENCE = CLUSTER_VERSION_11,            // in-place restores, sealed keyspaces
    CLUSTER_VERSION_INCREMENT = CLUSTER_VERSION_11,        // counter TTLs and returned values
    CLUSTER_VERSION_COMMIT_BEFORE = CLUSTER_VERSION_11,    // a condition on the commit timestamp
    CLUSTER_VERSION_REBUILD = CLUSTER_VERSION_11,          // a rebuild itself upgrades to it
    CLUSTER_VERSION_BURY = CLUSTER_VERSION_11,             // Outbox.Amend makes dead letters
    CLUSTER_VERSION_RETRIES = CLUSTER_VERSION_11,          // durable retry state, deliveries_max
    CLUSTER_VERSION_TOPIC_DELETION = CLUSTER_VERSION_11,   // topic slots have generations
    CLUSTER_VERSION_PLACED_CREATION = CLUSTER_VERSION_11,  // a policy and unfit nodes in a creation
    CLUSTER_VERSION_BACKUP_RECORDS = CLUSTER_VERSION_11,   // journals, exports and imports
    CLUSTER_VERSION_WATCH_EXPIRY = CLUSTER_VERSION_11,     // expirations in watches
    CLUSTER_VERSION_WATCH_STANDBY = CLUSTER_VERSION_11,    // all replicas buffer a watched shard
    CLUSTER_VERSION_TOKEN_RESTORE = CLUSTER_VERSION_11,    // a token is added under its old id
    CLUSTER_VERSION_CHANGE_TYPES = CLUSTER_VERSION_11,     // merge types in PEER_CHANGES
    CLUSTER_VERSION_LOG_SEGMENTS = CLUSTER_VERSION_11,     // the Raft log in append-only files
    CLUSTER_VERSION_STARVING_CLAIMS = CLUSTER_VERSION_11,  // prepares yield to long-retrying claims
    CLUSTER_VERSION_SHARD_LOAD = CLUSTER_VERSION_11,       // load in heartbeats; its settings
    CLUSTER_VERSION_SHARD_MERGES = CLUSTER_VERSION_11,     // CEDE, ABSORB and their catalog state
    CLUSTER_VERSION_READ_REPLICAS = CLUSTER_VERSION_11,    // read regions and a maximum read age
    CLUSTER_VERSION_HOMES = CLUSTER_VERSION_11,            // active-active keyspaces
    CLUSTER_VERSION_STORED_CATALOG = CLUSTER_VERSION_11,   // every node stores its catalog copy

    CLUSTER_VERSION_OUTCOME_ORIGIN = CLUSTER_VERSION_12,  // restored outcomes keep their old ids
    CLUSTER_VERSION_HOME_RESTORE = CLUSTER_VERSION_12,    // backups mark stocks; swaps take homes

    CLUSTER_VERSION_PRIVILEGE = CLUSTER_VERSION_12,      // forwarded requests of root are marked
    CLUSTER_VERSION_INIT_CONSENT = CLUSTER_VERSION_12,   // nodes agree on who bootstraps
    CLUSTER_VERSION_RIVALS_END = CLUSTER_VERSION_12,     // a FORGET may drop a record's rivals
    CLUSTER_VERSION_RANGE_STAGES = CLUSTER_VERSION_12,   // a stage may be for another range
    CLUSTER_VERSION_NAME_TIMES = CLUSTER_VERSION_12,     // keyspaces record when they were named
    CLUSTER_VERSION_DELETED_WATCH = CLUSTER_VERSION_12,  // backups read deleted keyspaces
    CLUSTER_VERSION_BACKUP_ALERT = CLUSTER_VERSION_12,   // shards record the time of backups
    CLUSTER_VERSION_SWAP_BACKUPS = CLUSTER_VERSION_12,   // swaps override pins and copy alerts
    CLUSTER_VERSION_SWAP_HOLDER = CLUSTER_VERSION_12,    // a swap fails if its name has become free
    CLUSTER_VERSION_SPLIT_PROOFS = CLUSTER_VERSION_12,   // snapshot offers prove recent splits
    CLUSTER_VERSION_LOG_REPAIR = CLUSTER_VERSION_12,     // a damaged Raft log is repaired in place
    CLUSTER_VERSION_DATA_REPAIR = CLUSTER_VERSION_12,    // a corrupt data store is rebuilt
    CLUSTER_VERSION_LOW_BALLAST = CLUSTER_VERSION_12,    // heartbeats report a low ballast
    CLUSTER_VERSION_STORED_GRANTS = CLUSTER_VERSION_12,  // nodes sync and trust their grants
    CLUSTER_VERSION_DUE_AGE = CLUSTER_VERSION_12,        // tallies report the oldest due message
    CLUSTER_VERSION_DETOURS = CLUSTER_VERSION_12,        // messages bypass a broken link
    CLUSTER_VERSION_FIRST_QUORUM = CLUSTER_VERSION_12,   // new shards may start on leaving nodes
    CLUSTER_VERSION_HOME_QUORUM = CLUSTER_VERSION_12,    // a new home starts with a live quorum
    CLUSTER_VERSION_HOME_STATES = CLUSTER_VERSION_12,    // initializing and removed homes; heirs
    CLUSTER_VERSION_MERGE_CAUSES = CLUSTER_VERSION_12,   // a rejected merge has an exact cause
    CLUSTER_VERSION_ORPHANS = CLUSTER_VERSION_12,        // replicas left by a rollback are removed

    CLUSTER_VERSION_RANGE_RECOVERY = CLUSTER_VERSION_12,  // recovery from every survivor
    CLUSTER_VERSION_STRICT = CLUSTER_VERSION_12,          // strict keyspaces and their ticks
    CLUSTER_VERSION_RECORDS = CLUSTER_VERSION_12,         // record keyspaces; timestamp slots
    CLUSTER_VERSION_WATCH_DEMAND = CLUSTER_VERSION_12,    // watches resolve a timestamp on demand

    CLUSTER_VERSION_PROVENANCE = CLUSTER_VERSION_12,    // versions record their writers
    CLUSTER_VERSION_HISTORY = CLUSTER_VERSION_12,       // paged history; watches from the oldest
    CLUSTER_VERSION_LIMITS = CLUSTER_VERSION_12,        // keyspace quotas and rate limits
    CLUSTER_VERSION_REVOCATION = CLUSTER_VERSION_12,    // revoked certificates in the catalog
    CLUSTER_VERSION_FRAGMENTS = CLUSTER_VERSION_12,     // large peer messages are sent in parts
    CLUSTER_VERSION_PIN_RENEWAL = CLUSTER_VERSION_12,   // a renewal requires the previous pin
    CLUSTER_VERSION_TOMBSTONE_GC = CLUSTER_VERSION_12,  // nodes forget shards that no longer exist
    CLUSTER_VERSION_FULL_VOTERS = CLUSTER_VERSION_12,   // appends that a full follower must store

    CLUSTER_VERSION_SPAN_DIGESTS = CLUSTER_VERSION_13,  // consistency checks compare each span
    CLUSTER_VERSION_RECEIPTS = CLUSTER_VERSION_13,  // entries carry the version; no FORGET phase
    CLUSTER_VERSION_CHANGE_INDEX = CLUSTER_VERSION_13,  // watched shards store changes by time
    CLUSTER_VERSION_AFFINITY = CLUSTER_VERSION_13,  // heartbeats say which shards commit together
    CLUSTER_VERSION_JOBS = CLUSTER_VERSION_13,      // the catalog holds jobs
    CLUSTER_VERSION_EPOCHS = CLUSTER_VERSION_13,    // each catalog leader adds a random epoch
    CLUSTER_VERSION_MANUAL_COMPACTION = CLUSTER_VERSION_13,  // etcd history outlasts the retention

    CLUSTER_VERSION_REQUEST_IDS = CLUSTER_VERSION_14,    // a transaction ID names one request
    CLUSTER_VERSION_RECEIPT_KEYS = CLUSTER_VERSION_14,   // receipts keep more of their keys
    CLUSTER_VERSION_HOST_DOMAINS = CLUSTER_VERSION_14,   // a host is a failure domain
    CLUSTER_VERSION_LARGE_DELETES = CLUSTER_VERSION_14,  // of ranges, in record keyspaces
    CLUSTER_VERSION_MOD_REVISIONS = CLUSTER_VERSION_14,  // a record can keep an imported one
    CLUSTER_VERSION_LEADER_ORDER = CLUSTER_VERSION_14,   // leaders take floors and publish
    CLUSTER_VERSION_EXPIRY_BOUNDS = CLUSTER_VERSION_14,  // follower scans learn of expiry times
    CLUSTER_VERSION_REQUEUES = CLUSTER_VERSION_14,       // a message keeps its earlier periods
    CLUSTER_VERSION_JOB_OPTIONS = CLUSTER_VERSION_14,    // jobs with headers, skips and tuples
    CLUSTER_VERSION_LAPSED_GRANTS = CLUSTER_VERSION_14,  // are told from removed ones
    CLUSTER_VERSION_FOLLOWERS = CLUSTER_VERSION_14,      // one record replaces a follower's pins
};

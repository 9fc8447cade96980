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
    CLUSTER_VERSION_13 = 13,
    CLUSTER_VERSION_14 = 14,
    CLUSTER_VERSION_MIN = CLUSTER_VERSION_13,  // the oldest at which a node runs shards
    CLUSTER_VERSION_MAX = CLUSTER_VERSION_14,

    // A gate names the feature that it needs. A release adds one version, shared by its features,
    // and the next release deletes those gates and raises CLUSTER_VERSION_MIN.
    CLUSTER_VERSION_REQUEST_IDS = CLUSTER_VERSION_14,    // a transaction ID names one request
    CLUSTER_VERSION_RECEIPT_KEYS = CLUSTER_VERSION_14,   // receipts keep more of their keys
    CLUSTER_VERSION_LOAD_MOVES = CLUSTER_VERSION_14,     // heartbeats carry moves and due splits
    CLUSTER_VERSION_HOST_DOMAINS = CLUSTER_VERSION_14,   // a host is a failure domain
    CLUSTER_VERSION_LARGE_DELETES = CLUSTER_VERSION_14,  // of ranges, in record keyspaces
    CLUSTER_VERSION_MOD_REVISIONS = CLUSTER_VERSION_14,  // a record can keep an imported one
    CLUSTER_VERSION_LEADER_ORDER = CLUSTER_VERSION_14,   // leaders take floors and publish
    CLUSTER_VERSION_EXPIRY_BOUNDS = CLUSTER_VERSION_14,  // follower scans learn of expiry times
    CLUSTER_VERSION_REQUEUES = CLUSTER_VERSION_14,       // a message keeps its earlier periods
    CLUSTER_VERSION_JOB_OPTIONS = CLUSTER_VERSION_14,    // jobs with headers, skips and tuples
    CLUSTER_VERSION_LAPSED_GRANTS = CLUSTER_VERSION_14,  // are told from removed ones
    CLUSTER_VERSION_FOLLOWERS = CLUSTER_VERSION_14,      // one record replaces a follower's pins
    CLUSTER_VERSION_COLLECTIONS = CLUSTER_VERSION_14,    // completed commits and cutoffs
    CLUSTER_VERSION_GRANT_OPTIONS = CLUSTER_VERSION_14,  // audit, two roles and qualified names
    CLUSTER_VERSION_ENCRYPTION = CLUSTER_VERSION_14,     // a node may encrypt its files
    CLUSTER_VERSION_BACKGROUND = CLUSTER_VERSION_14,     // forwarded requests keep that flag

    CLUSTER_VERSION_SNAPSHOT_STREAMS = CLUSTER_VERSION_14,  // windows and compressed chunks
};

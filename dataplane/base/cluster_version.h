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
    CLUSTER_VERSION_MAX = CLUSTER_VERSION_11,

    // From version 11 on, code names the feature that it needs.
    CLUSTER_VERSION_FENCE = CLUSTER_VERSION_11,            // in-place restores, sealed keyspaces
    CLUSTER_VERSION_REBUILD = CLUSTER_VERSION_11,          // a rebuild itself upgrades to it
    CLUSTER_VERSION_BURY = CLUSTER_VERSION_11,             // Outbox.Amend makes dead letters
    CLUSTER_VERSION_PLACED_CREATION = CLUSTER_VERSION_11,  // a policy and unfit nodes in a creation
    CLUSTER_VERSION_BACKUP_RECORDS = CLUSTER_VERSION_11,   // journals, exports and imports
    CLUSTER_VERSION_TOKEN_RESTORE = CLUSTER_VERSION_11,    // a token is added under its old id
    CLUSTER_VERSION_CHANGE_TYPES = CLUSTER_VERSION_11,     // merge types in PEER_CHANGES
};

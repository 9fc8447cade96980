// SPDX-License-Identifier: Apache-2.0
// join.h - the two messages by which a node without identity gets one: JOIN asks, WELCOME gives.
// Invariants: an identity is given once per incarnation; a WELCOME repeats the same answer to the
//             same incarnation; the founding members and their ids are fixed in the initiator's
//             durable identity before another node hears of them.
// Ownership:  values; decoded text is copied.
// Thread:     pure.
// See:        api/node/node_bootstrap.c; tests/cluster/admin/bootstrap_test.py
#pragma once

#include "controlplane/catalog/catalog.h"
#include "controlplane/catalog/catalog_recover.h"

// A founding member: one of the catalogue's group.
struct join_member {
    struct node_id id;
    uint64_t incarnation;
    char peer_address[CATALOG_ADDRESS_SIZE_MAX];
};

// What a node must keep about its cluster for good.
struct join_cluster {
    struct cluster_id cluster;
    struct node_id self;
    uint32_t member_count;
    struct join_member members[SHARD_REPLICAS_MAX];
    uint32_t founded_version;  // of the cluster (cluster_version.h) when it was founded; from 1
    uint32_t version;          // the highest that this node has seen; not below founded_version
    struct catalog_rebuild rebuild;
};

// JOIN carries the asker as it describes itself; its id is 0. An uninitialised receiver remembers
// it.
void join_request_encode(struct codec_writer *w, const struct catalog_node *self);
NODISCARD enum status join_request_decode(struct slice body, struct catalog_node *out);

void join_welcome_encode(struct codec_writer *w, const struct join_cluster *cluster);
// NOT_SUPPORTED, with versions in *out, when the cluster's version is too new for this program.
NODISCARD enum status join_welcome_decode(struct slice body, struct join_cluster *out);

// The versions of a cluster, for WELCOME and the identity. False when they were read and are too
// new for this program; what follows may have any form then.
void join_put_versions(struct codec_writer *w, const struct join_cluster *cluster);
NODISCARD bool join_get_versions(struct codec_reader *r, struct join_cluster *out);

// Asks for consent to bootstrap a cluster, or answers (node_consent.c).
enum join_vote_kind { JOIN_VOTE_ASK = 4, JOIN_VOTE_YES, JOIN_VOTE_NO };
struct join_vote {
    enum join_vote_kind kind;
    uint64_t round;  // an answer repeats it
};
void join_vote_encode(struct codec_writer *w, const struct join_vote *vote);
// STATUS_CORRUPT for any other message.
NODISCARD enum status join_vote_decode(struct slice body, struct join_vote *out);

// True when body is a JOIN, false when it is a WELCOME (or garbage, which does not decode as
// either).
bool join_is_request(struct slice body);

// The member with that incarnation, or NULL.
const struct join_member *join_find(const struct join_cluster *cluster, uint64_t incarnation);

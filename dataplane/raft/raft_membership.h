// SPDX-License-Identifier: Apache-2.0
// raft_membership.h - the members of a shard as a value: its changes, its checks, its wire form.
// Invariants: each node appears once; each configuration has a voter.
// Ownership:  plain values.
// Thread:     any.
// See:        dataplane/raft/README.md; Ongaro, Consensus (2014), chapter 4
#pragma once

#include "dataplane/base/err.h"
#include "dataplane/codec/codec.h"
#include "dataplane/shard/shard.h"

enum {
    RAFT_VOTERS_MAX = SHARD_REPLICAS_MAX,  // of one configuration
    RAFT_MEMBERS_MAX = 2 * RAFT_VOTERS_MAX,
};

// What a member is in the newer configuration.
enum raft_member_role {
    RAFT_VOTER,
    RAFT_LEARNER,  // gets entries, counts for nothing
    RAFT_LEAVING,  // no longer a member once the joint configuration is left
    RAFT_MEMBER_ROLE_COUNT
};

// One replica of the shard. Its identity is (node, incarnation): a node that was removed and comes
// back is another replica, whose predecessor's votes and acknowledgements count for nothing.
struct raft_member {
    struct node_id node;
    uint64_t incarnation;  // config_epoch of the change that added it; 1 for the first members
    enum raft_member_role role;
    bool outgoing;  // voter of the older configuration, while it is joint
};

// Whether it is a voter of either configuration.
static inline bool raft_member_votes(const struct raft_member *self) {
    return self->role == RAFT_VOTER || self->outgoing;
}

// Joint while any member is outgoing: then every decision needs a majority of the voters and one of
// the outgoing (Ongaro 4.3). Each node appears once.
struct raft_membership {
    uint64_t config_epoch;  // counts configurations: joint and final ones
    uint32_t count;
    struct raft_member members[RAFT_MEMBERS_MAX];
};

// What is asked of a membership: the role each named node shall have; others keep theirs.
struct raft_change {
    struct node_id node;
    enum raft_member_role role;  // RAFT_LEAVING = remove
};

// The membership that the changes lead to. STATUS_INVALID_ARGUMENT (err names the node and why: no
// voter left, too many, unknown), STATUS_ALREADY_EXISTS when nothing would change,
// STATUS_FAILED_PRECONDITION while joint.
NODISCARD enum status raft_membership_change(const struct raft_membership *self,
                                             const struct raft_change *changes, uint32_t count,
                                             struct raft_membership *out, struct err *err);
bool raft_membership_is_joint(const struct raft_membership *self);
// The final membership that a joint one leads to.
void raft_membership_leave(const struct raft_membership *self, struct raft_membership *out);
// The first membership of a shard, given its second. It lacks any learners that the change removed.
void raft_membership_first(const struct raft_membership *second, struct raft_membership *out);
const struct raft_member *raft_membership_find(const struct raft_membership *self,
                                               struct node_id node);
// Sane by itself: sizes, roles, each node once, a voter in each configuration.
bool raft_membership_check(const struct raft_membership *self);
void raft_membership_encode(struct codec_writer *w, const struct raft_membership *self);
NODISCARD enum status raft_membership_decode(struct codec_reader *r, struct raft_membership *out);

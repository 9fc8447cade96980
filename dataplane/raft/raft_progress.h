// SPDX-License-Identifier: Apache-2.0
// raft_progress.h - what a leader or candidate knows of one peer.
// Invariants: match < next.
// Ownership:  the core owns one for each peer.
// Thread:     confined to the shard loop.
// See:        dataplane/raft/raft_progress.c
#pragma once

#include "dataplane/shard/shard.h"

enum { RAFT_WINDOW_SLOTS = 16 };

enum raft_progress_state {
    RAFT_PROBE,      // where the logs meet is not known: one message at a time
    RAFT_REPLICATE,  // it is known: messages follow each other without waiting
    // Entries are of no use, trimmed here or its log damaged: messages without any are sent.
    RAFT_SNAPSHOT,
};

enum raft_vote { RAFT_VOTE_NONE, RAFT_VOTE_YES, RAFT_VOTE_NO };

// The messages in flight to one peer, oldest first. A slot stands for a run of messages, so that a
// window of hundreds of messages costs a fixed 400 bytes a peer.
struct raft_window {
    struct {
        uint64_t last_index;
        uint32_t messages;
        uint64_t size;
    } slots[RAFT_WINDOW_SLOTS];
    uint32_t head;
    uint32_t used;
    uint32_t messages;  // sum over the slots
    uint64_t size;      // likewise, by raft_flow_size
};

// How recently a replica had everything that was committed; see raft_pace.c.
struct raft_pace {
    uint64_t goal;  // the commit index at goal_ns
    uint64_t goal_ns;
    uint64_t current_ns;  // it has all that was committed until then; 0 = unknown
};

struct raft_progress {
    struct node_id node;
    uint64_t incarnation;
    bool voter;        // of the newer configuration
    bool outgoing;     // of the older one
    bool departed;     // no member any more: gets entries until that is committed
    bool probe_sent;   // RAFT_PROBE: a probe is on its way
    bool awaits_link;  // entries for it stand in line at the driver
    enum raft_progress_state state;
    enum raft_vote vote;  // candidates
    uint32_t backoff;     // times it was asked since the last answer
    uint64_t ask_round;   // RAFT_PROBE after silence: answers to earlier rounds do not end it
    uint64_t match;       // highest index known to be durable and equal there
    // What the peer itself knows to be equal, by its latest acceptance. After a restart it knows
    // less than `match`, and applies no further until it is told.
    uint64_t verified;
    uint64_t verified_sequence;  // of that answer; ordered over the peer's boots
    uint64_t next;               // next index to send
    uint64_t sent_ns;            // latest append; 0 = none in this term
    uint64_t heard_ns;           // latest answer of this term; 0 = none
    uint64_t sent_epoch;         // learners: the lease epoch held at the latest append
    uint64_t epoch_round;        // the first round sent under that epoch
    uint64_t fort_epoch;         // support epoch under which it fortifies this leader; 0 = none
    uint64_t read_round;         // latest round it confirmed
    struct raft_window window;
    struct raft_pace pace;  // of `match`
    // Snapshots. What it says of itself counts in the order of its own messages.
    bool wants;  // it asks for one that reaches wanted_index
    uint64_t wanted_index;
    uint64_t wants_sequence;    // of the latest answer
    uint64_t damaged_sequence;  // up to this one its answers mean nothing
    bool sending;               // the driver has one under way
    uint64_t send_again_ns;     // after a failure not before
};

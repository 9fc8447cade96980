// SPDX-License-Identifier: Apache-2.0
// clients_deliveries.h - the load whose effects go through subscriptions to a receiver outside.
// Invariants: the receiver, which compares positions, accepts every committed effect and no other.
// Ownership:  the world owns the load.
// Thread:     confined to the world.
// See:        tests/sim/README.md; docs/internals/protocols/outbox.md
#pragma once

#include "tests/sim/actor.h"
#include "tests/sim/clients_deletions.h"

enum {
    SIM_MAILS_MAX = 256,
    SIM_MAIL_KEYS = 6,
    SIM_SENDERS = 3,
    SIM_CONSUMERS = 3,
    SIM_COPIES_MAX = 256
};

// An effect and its commit. That puts a key too, by which the stores tell whether it committed.
struct sim_mail {
    struct txn_id txn;
    uint32_t put_shard;
    uint32_t shard;
    uint16_t key;
    uint32_t refusals;
    uint32_t deliveries;
    bool doomed;            // it goes to a topic that is deleted, and must be purged
    uint32_t round;         // of that topic
    uint32_t worked;        // times, by the receiver
    uint32_t worked_by_id;  // by a second one that keeps ids
    uint64_t seen_ns;
};

struct sim_consumer {
    struct sim_stream stream;  // first
    struct subscription *subscription;
    uint32_t silences;  // that it may still keep without losing all its room
};

// A delivery on its way to the receiver.
struct sim_copy {
    struct sim_event event;  // first
    struct sim_consumer *consumer;
    struct sim_mail *mail;
    struct command_position position;
    uint32_t tries;
};

struct sim_deliveries {
    struct sim_actor producers[SIM_SENDERS];
    struct sim_actor keeper;  // sets the topic up, and sends dead letters back
    uint32_t keeper_step;
    uint64_t unconfigured_ns;  // when a node last ran with the topic's default settings
    struct sim_deletions deletions;
    struct sim_copy dead;      // that the keeper has found; without a mail: none
    struct sim_actor worker;   // removes accepted messages by a transaction, or skips them
    struct sim_copy accepted;  // that the worker has; without a mail: none
    struct sim_consumer consumers[SIM_CONSUMERS];
    struct sim_copy copies[SIM_COPIES_MAX];
    struct command_position last[SIM_SHARDS_MAX][SIM_MAIL_KEYS];  // of the receiver
    uint16_t count;
    struct sim_mail mails[SIM_MAILS_MAX];
};

void sim_deliveries_init(struct sim_world *world);
void sim_deliveries_deinit(struct sim_world *world);
void sim_deliveries_start(struct sim_world *world);
void sim_deliveries_turn(const struct sim_node *node);
// Runs a world that is at rest until its outbox is empty, and judges; fails the world.
void sim_deliveries_finish(struct sim_world *world);

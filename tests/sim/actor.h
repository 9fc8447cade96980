// SPDX-License-Identifier: Apache-2.0
// actor.h - a client of a load: it makes one call after the other, through any gateway.
// Invariants: an actor draws from a random stream that its name selects, so a new kind of client
//             changes no other client's choices.
// Ownership:  the load owns its actors.
// Thread:     confined to the world.
// See:        tests/sim/README.md "Entry points"
#pragma once

#include "tests/sim/clients.h"

struct sim_actor {
    struct sim_call call;  // first
    struct prng prng;
    struct sim_event step;
    uint64_t rest_ns;          // added to the pause behind an answer; `told` may set it
    uint64_t think_ns_max;     // 0 = the plan's
    uint64_t budget_ns;        // of each call; 0 = drawn as the plan says
    bool outlasts;             // it goes on when the clients stop
    struct sim_node *gateway;  // `ask` may set it; NULL = any
    uint64_t first_try_ns;     // of the latest request
    bool is_retrying;
    // Fills in the next call. False ends the actor.
    bool (*ask)(struct sim_actor *self);
    // Takes the answer: NULL when the gateway has crashed. May be NULL.
    void (*told)(struct sim_actor *self, const struct router_result *result);
};

// Keeps `ask` and `told`, which the caller has set.
void sim_actor_init(struct sim_actor *self, struct sim_world *world, const char *name,
                    uint32_t index);
void sim_actor_deinit(struct sim_actor *self);
// Begins to call; ends when the world's clients stop.
void sim_actor_start(struct sim_actor *self);
// For `ask`: declares the next call a retry of the last one. Returns false instead if the cluster
// might have forgotten the outcome by the time it arrives.
bool sim_actor_retry(struct sim_actor *self);
// For `ask`, which returns the result: makes no call now, and asks again later.
bool sim_actor_wait(struct sim_actor *self, uint64_t for_ns);
// Draws a transaction id.
struct txn_id sim_actor_id(struct sim_actor *self);
// Begins a call of this kind, routed by the key; the writer takes its payload.
struct codec_writer sim_call_set(struct sim_call *call, enum command_kind kind, struct slice key);
void sim_call_set_commit(struct sim_call *call, const struct command_commit *commit);

// A client that keeps a stream open: at another gateway now and then, and after each crash.
struct sim_stream {
    struct sim_event step;  // first; the load cancels it at its end
    struct sim_world *world;
    struct prng prng;
    struct sim_node *node;
    uint64_t node_started_ns;
    void (*open)(struct sim_stream *self);
    void (*close)(struct sim_stream *self);
};
// Keeps `open` and `close`, which the caller has set.
void sim_stream_start(struct sim_stream *self, struct sim_world *world, const char *name,
                      uint32_t index);
bool sim_stream_is_open(const struct sim_stream *self);

// Draws a node that takes calls; NULL when there is none.
struct sim_node *sim_draw_gateway(struct sim_world *world, struct prng *prng);
// Returns key `number` of the load with this letter in a shard.
struct slice sim_load_key(const struct sim_world *world, uint32_t shard, char letter,
                          uint16_t number, uint8_t out[SIM_KEY_SIZE]);
// Returns where [start, end) ends within the shard of its first key. For judges, at the end.
struct slice sim_piece_end(struct sim_world *world, struct slice start, struct slice end);
// Returns the state of a whole replica of the key's shard, for audits.
struct apply *sim_state_of(struct sim_world *world, struct slice key, struct shard_id *out_shard);
// Reads the newest version of a load's key there.
bool sim_load_find(struct sim_world *world, uint32_t shard, char letter, uint16_t number,
                   struct mvcc_version *out);

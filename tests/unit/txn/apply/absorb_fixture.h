// SPDX-License-Identifier: Apache-2.0
// absorb_fixture.h - two stores whose shards split and merge. A shard is named by one of its keys.
// Invariants: both get every entry, and agree on its result and on the digest. The lazy one never
//             deletes anything; the eager one collects, restarts and takes snapshots.
// Ownership:  global state, from setup to teardown.
// Thread:     the test's.
// See:        docs/internals/protocols/shard-merges.md
#pragma once

#include "tests/unit/txn/apply/apply_fixture.h"

#define KEY(text) SLICE_LITERAL("\0\0\0\1" text)
#define END       SLICE_LITERAL("\0\0\0\2")
#define HOUR_US   (UINT64_C(3600) * 1000 * 1000)
#define FOLLOWER  SHARD_FOLLOW_PIN_OWNER "test"

enum { FIRST = 16 };

extern struct fixture lazy;
extern struct fixture eager;
extern struct fixture *const stores[2];
extern struct buf message;
extern uint64_t last_shard;

struct slice letter_key(char letter);
struct shard_id shard_of(char letter);
void expect_equal_stores(struct shard_id id);
struct apply_result submit(char at, struct slice payload);
enum status split(char at);
enum status cede_below(char at, struct hlc_ts left_gc);
enum status cede(char at);
void absorb(char boundary);
void merge(char boundary);
struct apply_result commit(uint64_t txn, const struct op *ops);
void prepare(uint64_t txn, uint64_t attempt, const char *letters);
enum command_txn_state resolve(char at, uint64_t txn, uint64_t attempt,
                               enum command_decision decision);
void commit_part(uint64_t txn, uint64_t attempt, const char *letters);
void retain(char at, struct command_retain order);
void follow(char at, uint64_t pin);
void raise_gc(char at);
void pass_hours(char at, uint64_t hours);
void open_store(struct fixture *self, struct engine *engine);
void restart(void);
void collect(uint32_t count);
void send_snapshot(char at);
enum command_txn_state state_of(char at, uint64_t txn);
enum status outcome_of(char at, uint64_t txn);
int setup(void **state);
// The shards belong to a home. `commit` and `prepare` do not write to it.
int setup_home(void **state);
int teardown(void **state);

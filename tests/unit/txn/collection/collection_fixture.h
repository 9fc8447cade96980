// SPDX-License-Identifier: Apache-2.0
// collection_fixture.h - a fleet of three nodes with the collection "c", for cmocka cases.
// Invariants: after collection_setup, its documents, entries and schema lie on three shards, which
//             nodes 1, 2 and 3 lead. After collection_setup_whole, node 1 leads the only shard.
// Ownership:  keys, texts and requests last until teardown.
// Thread:     one.
// See:        tests/sim/merge_fixture.h, for `fleet`, `lead` and AWAIT
#pragma once

#include "tests/lib/test.h"
#include "tests/sim/merge_fixture.h"
#include "txn/collection/collection.h"
#include "txn/collection/collection_rejection.h"

#define ROOT       KEY("\2c\0")
#define SCHEMA_KEY KEY("\2c\0\2schema\0")

// A call or a raw commit, and how it ended.
struct request {
    struct collection_call call;
    struct router_call raw;
    uint32_t node;
    bool has_ended;
    enum status status;
    struct collection_rejection why;  // of a rejection or an error
    uint32_t position;                // of the rejected write, or of the failed condition
    struct hlc_ts timestamp;
    struct slice outcome;  // encoded
    struct collection_document *documents;
    uint32_t document_count;
    bool is_done;
    uint64_t index_id;
};

int collection_setup(void **state);
int collection_setup_whole(void **state);
int collection_teardown(void **state);
// Splits a shard at the key. The new one gets this ID and this leader.
void split_at(struct slice key, uint64_t shard, uint32_t leader);

// Returns zeroed memory.
void *keep(size_t size);
struct slice printed(const char *format, ...) __attribute__((format(printf, 1, 2)));
// Returns the text with its single quotes turned into double ones.
struct slice json(const char *text);
// The keys (c, "doc", name) and (c, "index", id, value). A NULL value gives the index's prefix.
struct slice doc_key(const char *name);
struct slice entry_key(uint64_t id, const char *value);
// Returns the packed string, as in the value of an entry.
struct slice primary_of(const char *name);

// --- Calls. A zero ID stands for a new one.

// Copies the call, and sets its root and deadline if they are zero.
struct request *start_call(uint32_t node, const struct collection_call *call);
// The writes must last until the call ends.
struct request *start_writes(uint32_t node, uint64_t id, struct collection_writes writes);
struct request *start_write(uint32_t node, uint64_t id, struct collection_write write);
struct request *start_commit(uint32_t node, uint64_t id, struct command_commit commit);
// Runs the fleet until the request has ended, and returns it.
struct request *wait_for(struct request *request);

// These run through node 1.
struct request *run_write(struct collection_write write);
struct request *run_mutation(struct command_mutation mutation);
void insert(const char *name, struct slice text);
void create_index(const char *name, const char *path, const char *type, bool is_unique);
void drop_index(const char *name);
// Makes a gateway trust its cached schema. It leaves no document behind.
void warm_up(uint32_t node);
// These commit without any check, as a cluster of release 0.5 would.
void plant_commit(struct command_commit commit);
void plant(struct command_mutation mutation);
// Makes the shard of the key refuse reads of the past, as if its retention period had ended.
void forget_history(struct slice key);

// --- Checks

struct command_row stored(struct slice key);
// Lists all keys under (c, "index"), as in `1 "x" -> "ann"; 2 [7, "bob"] -> "bob"`.
const char *entries(void);
void expect_document(const char *name, struct slice text);
void expect_end(const struct request *request, enum status st, const char *reason);
// Returns the number of attempts to commit that all gateways have made.
uint64_t commit_count(void);

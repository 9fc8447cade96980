// SPDX-License-Identifier: Apache-2.0
// clients_collections_internal.h - a client of the collection workload, and its tasks.
// Invariants: a client runs one task at a time, as a chain of calls through any gateways.
// Thread:     confined to the world.
#pragma once

#include "tests/sim/clients_collections.h"
#include "tests/sim/collection_checker.h"
#include "txn/collection/collection.h"

enum { SIM_COLLECTION_CLIENTS = 8 };

enum sim_task {
    SIM_TASK_WRITE,
    SIM_TASK_FIND,
    SIM_TASK_TRANSACTION,
    SIM_TASK_RAW_WRITE,
    SIM_TASK_DELETE_ALL,
    SIM_TASK_DELETE_PART,  // which the guard must refuse if it would break an index
    SIM_TASK_CREATE,
    SIM_TASK_DROP,
    SIM_TASK_VERIFY,
    SIM_TASK_OLD_WRITE,  // these three as in release 0.5
    SIM_TASK_OLD_CREATE,
    SIM_TASK_OLD_DROP,
};

struct sim_collection_client;
// Prepares the next call.
typedef void (*sim_collection_step_fn)(struct sim_collection_client *self);
// Takes its result. For a raw call, only `base` is set. UNKNOWN_OUTCOME stands for a crash too.
typedef void (*sim_collection_answer_fn)(struct sim_collection_client *self,
                                         const struct collection_result *result);

// What the model of release 0.5's client has read.
struct sim_old_view {
    struct hlc_ts snapshot;
    struct model_text schema_text;
    struct model_schema schema;
    struct model_document documents[MODEL_DOCUMENTS + 1];
    struct model_key keys[MODEL_DOCUMENTS + 1];  // unique entries, and the backfill's position
    uint32_t holders[MODEL_DOCUMENTS + 1];       // the documents that they name; 0 = none
    uint32_t key_count;
    uint32_t index_id;  // of the index that it builds
};

struct sim_collection_client {
    struct sim_actor actor;  // first
    struct sim_collections *load;
    enum sim_task task;
    sim_collection_step_fn next;  // NULL = no task is running
    sim_collection_answer_fn answered;
    bool has_succeeded;  // the last task
    bool is_raw;         // the call under way
    struct collection_call call;
    const struct collection_result *result;  // while the call ends
    void **kept;                             // memory that lasts until the next task
    uint32_t kept_count, kept_capacity;
    uint32_t steps;  // of this task

    uint32_t op;  // its number in the history; 0 = the task writes no document
    struct txn_id id;
    bool is_in_doubt;
    struct hlc_ts outcome_at;  // of the first answer that had an outcome
    struct hlc_ts session;     // the last commit that this client made

    struct model_find find;
    enum model_index index;  // to create or drop
    struct interactive buffer;
    struct collection_txn txn;
    struct sim_old_view old;
};

struct sim_collections {
    struct sim_world *world;
    struct sim_collection_client clients[SIM_COLLECTION_CLIENTS];
    struct model_history history;
    uint64_t acknowledged[MODEL_DOCUMENTS + 1];  // the last commit of each document
    uint64_t newest;                             // of all those
    enum model_index built;                      // the index that was last completed
    uint32_t change_count;                       // of tasks that create an index
    uint32_t rejections;                         // of writes
    const enum sim_task *final_tasks;            // NULL until the cluster has healed
    uint32_t final_count, final_done;
};

// --- For the tasks (clients_collections.c)

void *sim_collection_keep(struct sim_collection_client *self, size_t size);
struct slice sim_collection_copy(struct sim_collection_client *self, struct slice bytes);
// Returns the full key. The second form returns the end of all tuples that begin with it.
struct slice sim_collection_key(struct sim_collection_client *self, struct model_key key);
struct slice sim_collection_end(struct sim_collection_client *self, struct model_key key);
// Returns a key just beyond the collection, whose shard no schema change reaches.
struct model_key sim_collection_outside(void);
struct model_op *sim_collection_op(const struct sim_collection_client *self);
// Returns a raw put or delete of the write's document.
struct command_mutation sim_collection_mutation(struct sim_collection_client *self,
                                                const struct model_write *write);
// Fails the run if the text is malformed.
struct model_document sim_collection_parse(struct sim_collection_client *self, struct slice text,
                                           struct hlc_ts version, struct hlc_ts expires);

// These prepare the next call: `call`, a raw call that is set in the actor, or a raw commit.
void sim_collection_ask(struct sim_collection_client *self, sim_collection_answer_fn answered);
void sim_collection_ask_raw(struct sim_collection_client *self, sim_collection_answer_fn answered);
void sim_collection_commit(struct sim_collection_client *self, struct command_commit commit,
                           sim_collection_answer_fn answered);
// Records the result of the operation's write or commit, and may repeat it.
void sim_collection_settle(struct sim_collection_client *self,
                           const struct collection_result *result);
// Records that the operation was rejected, unless an earlier copy may still apply.
void sim_collection_reject(struct sim_collection_client *self, const char *reason,
                           uint32_t position);

// --- The first step of each task

// clients_collections_calls.c
void sim_collection_write(struct sim_collection_client *self);
void sim_collection_find(struct sim_collection_client *self);
void sim_collection_transact(struct sim_collection_client *self);
void sim_collection_write_raw(struct sim_collection_client *self);
void sim_collection_delete_part(struct sim_collection_client *self);
void sim_collection_change(struct sim_collection_client *self);
void sim_collection_verify(struct sim_collection_client *self);
// clients_collections_old.c
void sim_collection_as_old_client(struct sim_collection_client *self);

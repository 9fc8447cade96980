// SPDX-License-Identifier: Apache-2.0
// recover.h - recovers data after the loss of a quorum.
#pragma once

#include "api/proto/lightcone.pb-c.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/formats/rows.h"
#include "api/toolkit/session/columns.h"
#include "api/toolkit/session/range.h"

// --- Prints what an unsafe recovery keeps and loses, and what to do about it.
// Invariants: both `unsafe-recover` commands report a keyspace alike.
// Ownership:  the messages are borrowed.
// See:        docs/how-to/disaster-recovery.md "What is lost"

struct remains {
    Lightcone__V1__KeyspaceRemains *const *keyspaces;
    size_t count;
};

struct columns *remains_describe(struct cli *cli, struct remains remains);
#define REMAINS_LAYOUT "KEYSPACE, >SHARDS, >RECOVERED, >LOST, COMPLETE UNTIL"
// Names the lost shards, the detached homes and the interrupted restores, each with its remedy.
void remains_print_advice(FILE *out, struct remains remains);

// Adds up the plans of single shards by keyspace. It begins zeroed, and borrows from them.
struct remains_sum {
    Lightcone__V1__KeyspaceRemains **keyspaces;
    size_t count;
};
void remains_sum_add(struct remains_sum *self, const Lightcone__V1__KeyspaceRemains *part);
void remains_sum_add_lost(struct remains_sum *self, char *keyspace, uint64_t shard,
                          struct slice start, struct slice end);
void remains_sum_deinit(struct remains_sum *self);

// --- Reads what is left of a keyspace without a quorum, for `kv export --rescue`.
// Invariants: rows come in key order; a range that cannot be read is named, and stops no other.
// Ownership:  a row is valid during its callback.
// See:        docs/how-to/disaster-recovery.md "Rescue the rows of a node"

struct rescue {
    enum cli_exit (*row)(void *ctx, const struct rows_row *row);
    void *ctx;
    uint64_t missing;  // out: ranges that no reachable node holds
};

// Reads each range from the addressed node if that holds it, and otherwise from any replica.
NODISCARD enum cli_exit rescue_walk(struct cli *cli, const struct session *session,
                                    const struct range *range, struct rescue *rescue);

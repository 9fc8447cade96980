// SPDX-License-Identifier: Apache-2.0
// remains.h - prints what an unsafe recovery keeps and loses, and what to do about it.
// Invariants: both `unsafe-recover` commands report a keyspace alike.
// Ownership:  the messages are borrowed.
// Thread:     the CLI's.
// See:        docs/how-to/disaster-recovery.md "What is lost"
#pragma once

#include "api/cli/commands.h"
#include "api/proto/lightcone.pb-c.h"

struct remains {
    Lightcone__V1__KeyspaceRemains *const *keyspaces;
    size_t count;
};

// Returns a new array.
json_t *remains_json(struct remains remains);
void remains_print_table(struct cli *cli, struct remains remains);
// Names the lost shards, the detached homes and the interrupted restores, each with its way out.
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

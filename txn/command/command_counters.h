// SPDX-License-Identifier: Apache-2.0
// command_counters.h - the counter values that a commit returns, as its outcome stores them.
// Invariants: a counter appears once. The size is bounded, because keys are stored as hashes.
// Ownership:  values.
// Thread:     pure.
// See:        docs/internals/protocols/merges.md "Returned values"
#pragma once

#include "dataplane/codec/codec.h"
#include "dataplane/hlc/hlc.h"

enum { COMMAND_COUNTERS_MAX = 8, COMMAND_COUNTERS_SIZE_MAX = 1 + COMMAND_COUNTERS_MAX * 24 };

struct command_counter {
    uint64_t id;  // command_counter_id
    int64_t value;
    struct hlc_ts expires;  // before the commit; zero = it was permanent or absent
};

struct command_counters {
    uint32_t count;
    struct command_counter items[COMMAND_COUNTERS_MAX];
};

// Identifies a full key within one commit.
uint64_t command_counter_id(struct slice key);
// Returns NULL if the list has no such counter.
const struct command_counter *command_counters_find(const struct command_counters *self,
                                                    uint64_t id);
// Returns false, and changes nothing, if the list has the id already or is full.
bool command_counters_add(struct command_counters *self, struct command_counter counter);
void command_counters_add_all(struct command_counters *self, const struct command_counters *more);

// An empty list has no bytes, so the enclosing record needs a flag to announce any other.
struct slice command_counters_store(const struct command_counters *self,
                                    uint8_t out[COMMAND_COUNTERS_SIZE_MAX]);
void command_counters_encode(struct codec_writer *w, const struct command_counters *self);
void command_counters_decode(struct codec_reader *r, struct command_counters *out);

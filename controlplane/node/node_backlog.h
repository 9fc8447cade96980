// SPDX-License-Identifier: Apache-2.0
// node_backlog.h - counts the effects that wait in the shards led here, for the outbox's gauges.
// Invariants: it takes about a hundredth of the loop's time, so a large backlog is counted late.
// Ownership:  reads the core; the caller owns the struct, which begins zeroed.
// Thread:     the shard loop, between turns of the core.
// See:        docs/reference/metrics.md "Metrics"; tests/e2e/metrics_test.py
#pragma once

#include "controlplane/node/node_core.h"

struct node_backlog {
    uint64_t due_ns;
    uint32_t position;         // of the shard in the catalogue
    struct command_effect at;  // the record found last in it; an empty key = none yet
    uint8_t key[SHARD_KEY_SIZE_MAX];
    uint64_t count;
    uint64_t dead_count;
    struct hlc_ts oldest;
};

// Goes on counting when it is due, and sets the gauges at the end of a pass.
void node_backlog_step(struct node_backlog *self, struct node_core *core, uint64_t now_ns);
// Returns the dead letters that the latest complete pass has found.
uint64_t node_backlog_dead_letters(const struct node_core *core);

// SPDX-License-Identifier: Apache-2.0
// node_backlog.h - counts the effects that wait in the shards led here, for the outbox's gauges.
// Invariants: it takes about a hundredth of the loop's time, so a large backlog is counted late.
// Ownership:  reads the core; the caller owns the struct, which begins zeroed.
// Thread:     the shard loop, between turns of the core.
// See:        docs/reference/metrics.md "Metrics"; tests/cluster/monitoring/metrics_test.py
#pragma once

#include "controlplane/node/node_core.h"

struct metric;

// If more topics have a backlog at once, the rest share one series.
enum { NODE_BACKLOG_SERIES_MAX = 256 };

struct node_backlog_series {
    uint64_t name;  // a hash of the labels
    struct metric *metric;
    uint64_t due_us;  // of its oldest due message in this pass; 0 = none
};

struct node_backlog {
    uint64_t due_ns;
    uint32_t position;         // of the shard in the catalogue
    struct command_effect at;  // the record found last in it; an empty key = none yet
    uint8_t key[SHARD_KEY_SIZE_MAX];
    uint64_t count;
    uint64_t dead_count;
    struct hlc_ts oldest;
    uint64_t line;                        // a hash of the key and topic of `at`
    uint64_t due_us[COMMAND_TOPICS_MAX];  // in this shard, by slot; 0 = none
    uint32_t series_count;
    struct node_backlog_series series[NODE_BACKLOG_SERIES_MAX + 1];  // the last is the shared one
};

// Goes on counting when it is due, and sets the gauges at the end of a pass.
void node_backlog_step(struct node_backlog *self, struct node_core *core, uint64_t now_ns);
// Returns the dead letters that the latest complete pass has found.
uint64_t node_backlog_dead_letters(const struct node_core *core);

// SPDX-License-Identifier: Apache-2.0
// catalog_epoch_list.h - the epochs of a cluster's history, which reveal a reset of all nodes.
//
// Each new catalog leader adds an epoch: the Unix time in milliseconds, followed by random bits.
// Nodes that start from older copies of their files elect a leader, whose epoch follows the copied
// ones. So the list skips the epochs that were undone, and any copy of it can tell.
// Invariants: epochs ascend, and none is 0.
// Ownership:  plain data; all zero is an empty list.
// Thread:     any.
// See:        docs/how-to/deploy.md "Reset all nodes"; tests/unit/controlplane/catalog
#pragma once

#include <stdbool.h>
#include <stdint.h>

enum { CATALOG_EPOCHS_MAX = 1024, CATALOG_EPOCH_RANDOM_BITS = 20 };

struct catalog_epoch_list {
    bool is_partial;  // epochs before the first were forgotten
    uint32_t count;
    uint64_t items[CATALOG_EPOCHS_MAX];
};

enum catalog_epoch_verdict {
    CATALOG_EPOCH_KNOWN,  // in the list, or too old to tell
    CATALOG_EPOCH_NEWER,  // than the list, which may be out of date
    CATALOG_EPOCH_UNDONE,
};

// Returns 0 for an empty list.
static inline uint64_t catalog_epoch_newest(const struct catalog_epoch_list *self) {
    return self->count > 0 ? self->items[self->count - 1] : 0;
}

static inline enum catalog_epoch_verdict catalog_epoch_judge(const struct catalog_epoch_list *self,
                                                             uint64_t epoch) {
    if (epoch == 0) { return CATALOG_EPOCH_KNOWN; }
    // No two epochs of one history have the same time.
    if (epoch >> CATALOG_EPOCH_RANDOM_BITS > catalog_epoch_newest(self) >>
        CATALOG_EPOCH_RANDOM_BITS) {
        return CATALOG_EPOCH_NEWER;
    }
    for (uint32_t i = self->count; i > 0; i--) {
        if (self->items[i - 1] == epoch) { return CATALOG_EPOCH_KNOWN; }
    }
    return self->is_partial && epoch < self->items[0] ? CATALOG_EPOCH_KNOWN : CATALOG_EPOCH_UNDONE;
}

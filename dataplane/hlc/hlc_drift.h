// SPDX-License-Identifier: Apache-2.0
// hlc_drift.h - how fast a peer's clock offset changes, over the last one to two minutes.
// Invariants: a jump of either clock restarts the estimate, and so does another peer.
// Ownership:  the caller owns the struct, which begins zeroed.
// Thread:     confined to its owner.
// See:        dataplane/hlc/README.md; tests/unit/dataplane/hlc/hlc_skew_test.c
#pragma once

#include "dataplane/hlc/hlc_skew.h"

struct hlc_drift {
    uint32_t node;
    struct hlc_skew_sample oldest, middle, latest;
};

// Returns false until the samples span five seconds. The rate is positive if the peer gains time.
bool hlc_drift_update(struct hlc_drift *self, uint32_t node, struct hlc_skew_sample sample,
                      int64_t *out_ppm);

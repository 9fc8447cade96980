// SPDX-License-Identifier: Apache-2.0
// pause.h - a node's advice to a bulk job, for the CLI.
// Thread:     pure.
// See:        CommitResponse.pause_us in api/proto/lightcone.proto
#pragma once

#include "api/client/lightcone.h"

// struct lc_result cannot grow, and a commit that succeeded has no other use for `limit`.
static inline uint64_t lc_result_pause_us(const struct lc_result *result) {
    return result->outcome == LC_COMMITTED ? result->limit : 0;
}

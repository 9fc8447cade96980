// SPDX-License-Identifier: Apache-2.0
// gateway_partial.h - partial reads, and their gaps: the key ranges that could not be read.
// A READ or PIN with `partial_ms` succeeds without the shards that fail, and lists them in the
// result's `gaps`. If a READ has gaps, a byte precedes each row: 1 = the key is missing.
// Invariants: the snapshot meets the consistency level only outside the gaps, so a scan must skip
//             them even if their shards come back. If all is missing, there is no certificate.
// Ownership:  a decoded gap points into its encoding.
// Thread:     any, except for the function that takes a gateway.
// See:        docs/internals/protocols/snapshot-reads.md; tests/unit/txn/gateway
#pragma once

#include "txn/gateway/gateway.h"

struct gateway_gap {
    struct slice start;  // full keys, never empty
    struct slice end;
    struct shard_id shard;  // 0 = unknown
    enum status status;
    struct slice reason;
};

// Takes the next gap of a list. Returns false at its end, or after failing the reader.
bool gateway_gap_next(struct codec_reader *r, struct gateway_gap *out);
// Returns whether a list from a client is well formed, with valid ranges of that keyspace.
bool gateway_gaps_are_valid(struct slice gaps, uint32_t keyspace);
// Finds the first gap that the scan would meet, clipped to its range. Gaps may overlap, and may be
// in any order.
bool gateway_gaps_first(struct slice gaps, const struct command_scan *scan,
                        struct gateway_gap *out);

// Returns the deadline for one round of requests to shards, which leaves time for further rounds.
uint64_t gateway_partial_deadline_ns(uint64_t now_ns, uint64_t deadline_ns, uint32_t partial_ms);
// Returns whether an error concerns one shard, rather than the request or the whole keyspace.
bool gateway_partial_tolerates(const struct router_result *result);
// Appends the gap for a SCAN that failed with such an error: its range within the failed shard.
// Returns false if the map has no such shard.
bool gateway_partial_skip_page(const struct gateway *self, const struct router_call *call,
                               const struct router_result *result, struct codec_writer *w);

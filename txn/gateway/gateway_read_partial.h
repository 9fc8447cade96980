// SPDX-License-Identifier: Apache-2.0
// gateway_read_partial.h - the parts of a partial read that have failed.
// Invariants: a failed part is never asked again, and yields a gap instead of rows.
// Ownership:  the read owns its failures.
// Thread:     the shard loop.
// See:        txn/gateway/gateway_partial.h
#pragma once

#include "txn/gateway/gateway_internal.h"
#include "txn/gateway/gateway_partial.h"

// Why a partial read does without a shard.
struct gateway_failure {
    struct shard_id shard;
    uint64_t epoch;
    enum status status;
    char reason[GATEWAY_TEXT_SIZE];
};

void gateway__part_fail(struct gateway_read_part *part, const struct router_result *result);
void gateway__part_recall_failure(struct gateway_read_part *part);
// Adds a failed part for keys that the map lacks. Returns NULL if the read should wait for the map.
struct gateway_read_part *gateway__read_add_hole(struct gateway_read *read);
void gateway__part_put_gap(const struct gateway_read_part *part, struct slice start,
                           struct slice end, struct codec_writer *w);

// gateway_partial.c
void gateway__gap_encode(struct codec_writer *w, const struct gateway_gap *gap);
// `lock_us` is the time that the read had waited for locks before the call.
void gateway__describe_failure(const struct router_call *call, uint32_t lock_us,
                               const struct router_result *result, char out[GATEWAY_TEXT_SIZE]);

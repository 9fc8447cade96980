// SPDX-License-Identifier: Apache-2.0
// A shard that fails takes no part in later rounds, so the result is that of an ordinary read of
// the other keys. Failures are remembered by shard and epoch: after a split or merge elsewhere the
// read starts over, and does not wait for them again.
#include "txn/gateway/gateway_read_partial.h"

#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "txn/gateway/gateway_internal.h"

void gateway__part_fail(struct gateway_read_part *part, const struct router_result *result) {
    struct gateway_read *read = part->read;
    ARRAY_RESERVE(read->failures, read->failure_count, read->failure_capacity, 4);
    struct gateway_failure *failure = &read->failures[read->failure_count++];
    *failure = (struct gateway_failure){part->shard, part->epoch, .status = result->status};
    gateway__describe_failure(&part->call, part->lock_us, result, failure->reason);
    part->failure = read->failure_count;
    part->has_rows = true;
}

void gateway__part_recall_failure(struct gateway_read_part *part) {
    const struct gateway_read *read = part->read;
    for (uint32_t i = 0; i < read->failure_count; i++) {
        const struct gateway_failure *failure = &read->failures[i];
        if (shard_id_equal(failure->shard, part->shard) && failure->epoch == part->epoch) {
            part->failure = i + 1;
            part->has_rows = true;
            return;
        }
    }
}

struct gateway_read_part *gateway__read_add_hole(struct gateway_read *read) {
    static const struct shard_descriptor unknown;
    if (read->call->partial_ms == 0 || gateway__now(read->gateway) < read->map_until_ns) {
        return NULL;
    }
    struct gateway_read_part *part = gateway__read_add_part(read, &unknown);
    const struct router_result result = {.status = STATUS_UNAVAILABLE,
                                         .detail = SLICE_LITERAL("no known shard holds the range")};
    if (part->failure == 0) { gateway__part_fail(part, &result); }
    return part;
}

void gateway__part_put_gap(const struct gateway_read_part *part, struct slice start,
                           struct slice end, struct codec_writer *w) {
    ASSERT(part->failure != 0);
    const struct gateway_failure *failure = &part->read->failures[part->failure - 1];
    gateway__gap_encode(w, &(struct gateway_gap){start, end, failure->shard, failure->status,
                                                 slice_from_string(failure->reason)});
}

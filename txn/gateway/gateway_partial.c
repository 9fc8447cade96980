// SPDX-License-Identifier: Apache-2.0
// Gaps are key ranges rather than shard ids, so they stay valid through splits and merges.
#include "txn/gateway/gateway_partial.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "txn/command/command_reach.h"
#include "txn/gateway/gateway_internal.h"
#include "txn/gateway/gateway_read_partial.h"

#include <stdio.h>

// --- Gaps ---

void gateway__gap_encode(struct codec_writer *w, const struct gateway_gap *gap) {
    codec_put_slice(w, gap->start);
    codec_put_slice(w, gap->end);
    codec_put_varint(w, gap->shard.v);
    codec_put_u8(w, (uint8_t)gap->status);
    codec_put_slice(w, gap->reason);
}

bool gateway_gap_next(struct codec_reader *r, struct gateway_gap *out) {
    if (codec_remaining(r) == 0) { return false; }
    out->start = codec_get_slice(r, SHARD_KEY_SIZE_MAX);
    out->end = codec_get_slice(r, SHARD_KEY_SIZE_MAX + 1);
    out->shard.v = codec_get_varint(r);
    out->status = (enum status)codec_get_u8(r);
    out->reason = codec_get_slice(r, GATEWAY_TEXT_SIZE);
    if (out->start.size < SHARD_KEYSPACE_PREFIX_SIZE ||
        out->end.size < SHARD_KEYSPACE_PREFIX_SIZE || out->status == STATUS_OK ||
        out->status >= STATUS_COUNT) {
        codec_fail(r);
    }
    return r->status == STATUS_OK;
}

bool gateway_gaps_are_valid(struct slice gaps, uint32_t keyspace) {
    struct codec_reader r;
    codec_reader_init(&r, gaps);
    for (struct gateway_gap gap; gateway_gap_next(&r, &gap);) {
        const struct command_scan range = {.start = gap.start, .end = gap.end, .row_limit = 1};
        if (shard_keyspace_of(gap.start) != keyspace || gap.end.size > SHARD_KEY_SIZE_MAX ||
            command_scan_check(&range, NULL) != STATUS_OK) {
            return false;
        }
    }
    return r.status == STATUS_OK;
}

// Returns false if nothing is left.
static bool clip(struct gateway_gap *gap, const struct command_scan *scan) {
    if (slice_compare(gap->start, scan->start) < 0) { gap->start = scan->start; }
    if (scan->end.size > 0 && slice_compare(gap->end, scan->end) > 0) { gap->end = scan->end; }
    return slice_compare(gap->start, gap->end) < 0;
}

bool gateway_gaps_first(struct slice gaps, const struct command_scan *scan,
                        struct gateway_gap *out) {
    struct codec_reader r;
    bool found = false;
    codec_reader_init(&r, gaps);
    for (struct gateway_gap gap; gateway_gap_next(&r, &gap);) {
        if (!clip(&gap, scan)) { continue; }
        if (!found || (scan->reverse ? slice_compare(gap.end, out->end) > 0
                                     : slice_compare(gap.start, out->start) < 0)) {
            *out = gap;
        }
        found = true;
    }
    ASSERT(r.status == STATUS_OK);
    return found;
}

// --- Failures ---

uint64_t gateway_partial_deadline_ns(uint64_t now_ns, uint64_t deadline_ns, uint32_t partial_ms) {
    if (deadline_ns <= now_ns) { return deadline_ns; }
    return now_ns + min_u64(partial_ms * UINT64_C(1000000), (deadline_ns - now_ns) / 2);
}

bool gateway_partial_tolerates(const struct router_result *result) {
    const enum status st = result->status;
    return result->barrier == COMMAND_BARRIER_NONE &&
           (st == STATUS_DEADLINE_EXCEEDED || st == STATUS_UNAVAILABLE || st == STATUS_OVERLOADED ||
            st == STATUS_IO || st == STATUS_CORRUPT);
}

void gateway__describe_failure(const struct router_call *call, uint32_t lock_us,
                               const struct router_result *result, char out[GATEWAY_TEXT_SIZE]) {
    const struct story *breakdown = call->story;
    const char *cause = status_text(result->status);
    if (result->status == STATUS_DEADLINE_EXCEEDED) {
        const bool locked = breakdown != NULL && (breakdown->cause == COMMAND_WAIT_LOCK ||
                                                  breakdown->waits.us[COMMAND_WAIT_LOCK] > lock_us);
        cause = locked ? "an unresolved transaction holds a lock"
                       : "no replica could serve the read in time";
    }
    (void)snprintf(out, GATEWAY_TEXT_SIZE, "%s%s%.*s", cause, result->detail.size > 0 ? ": " : "",
                   (int)result->detail.size,
                   result->detail.size > 0 ? (const char *)result->detail.data : "");
}

bool gateway_partial_skip_page(const struct gateway *self, const struct router_call *call,
                               const struct router_result *result, struct codec_writer *w) {
    struct command_scan scan;
    uint8_t key[SHARD_KEY_SIZE_MAX];
    char reason[GATEWAY_TEXT_SIZE];
    const enum status st = command_scan_decode(call->payload, &scan);
    const struct shard_descriptor *shard =
        st == STATUS_OK ? shard_map_find(self->config.map, command_scan_key(&scan, key)) : NULL;
    if (shard == NULL) { return false; }
    gateway__describe_failure(call, 0, result, reason);
    struct gateway_gap gap = {bytes_slice(shard->start), bytes_slice(shard->end), shard->id,
                              result->status, slice_from_string(reason)};
    if (!clip(&gap, &scan)) { return false; }
    gateway__gap_encode(w, &gap);
    return true;
}

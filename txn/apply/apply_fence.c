// SPDX-License-Identifier: Apache-2.0
// Applies orders to the fence of a shard, by the rules of docs/internals/protocols/restore.md. Any
// order may arrive late or twice.
#include "dataplane/shard/shard_home.h"
#include "txn/apply/apply_backup.h"
#include "txn/apply/apply_cutoff.h"
#include "txn/apply/apply_internal.h"

#include <string.h>

static void drop_oldest_gap(struct command_fence *fence) {
    fence->gap_count--;
    memmove(fence->gaps, fence->gaps + 1, fence->gap_count * sizeof(fence->gaps[0]));
}

// LIMIT: beyond COMMAND_GAPS_MAX the two oldest gaps merge, and the time between them is lost.
static void add_gap(struct command_fence *fence, struct command_gap gap) {
    if (fence->gap_count == COMMAND_GAPS_MAX) {
        fence->gaps[1].after = fence->gaps[0].after;
        drop_oldest_gap(fence);
    }
    fence->gaps[fence->gap_count++] = gap;
}

void apply__fence_trim(struct command_held *held) {
    while (held->fence.gap_count > 0 && !hlc_before(held->gc, held->fence.gaps[0].before)) {
        drop_oldest_gap(&held->fence);
    }
}

static enum status raise_fence(struct apply_shard *shard, const struct command_fence_order *order,
                               struct hlc_ts now) {
    struct command_fence *fence = &shard->held.fence;
    const bool same = order->restore.id == fence->restore.id;
    if (same ? order->restore.run < fence->restore.run
             : fence->raised || order->restore.id < fence->restore.id) {
        return STATUS_PERMISSION_DENIED;
    }
    fence->restore = order->restore;
    if (!same) {
        fence->raised = true;
        fence->since = now;
        fence->frozen = HLC_ZERO;
        fence->reopened = HLC_ZERO;
        fence->decision = COMMAND_FENCE_UNDECIDED;
        fence->note = order->note;
    }
    const bool draining = fence->raised && lock_table_count(shard->locks) > 0;
    return draining ? STATUS_ABORTED_RETRY : STATUS_OK;
}

// FREEZE, DECIDE and LIFT.
static enum status advance(struct apply_shard *shard, const struct command_fence_order *order) {
    struct command_fence *fence = &shard->held.fence;
    if (order->restore.id != fence->restore.id || order->restore.run != fence->restore.run) {
        return STATUS_PERMISSION_DENIED;
    }
    if (!fence->raised) { return STATUS_OK; }
    if (order->action == COMMAND_FENCE_FREEZE) {
        if (fence->frozen.v == 0) { fence->frozen = order->at; }
        return STATUS_OK;
    }
    if (fence->decision == COMMAND_FENCE_UNDECIDED) {
        fence->decision = order->decision;
        fence->reopened = order->at;
    }
    if (order->action != COMMAND_FENCE_LIFT) { return STATUS_OK; }
    fence->raised = false;
    (void)apply_cutoff_invalidate(fence, fence->reopened);
    // No restore writes to a fenced home, so all of its snapshots stay valid.
    if (!shard_key_is_in_home(bytes_slice(shard->range_start))) {
        add_gap(fence, (struct command_gap){fence->frozen, fence->reopened});
    }
    return STATUS_OK;
}

// The later version of the keyspace wins; within one version, the seal does.
static void set_seal(struct command_fence *fence, bool sealed, uint64_t version) {
    if (version > fence->seal_version || (sealed && version == fence->seal_version)) {
        fence->sealed = sealed;
        fence->seal_version = version;
    }
}

// The right shard was not fenced, so it is never ahead in a restore that the left one has not seen.
void apply__fence_absorb(struct command_fence *left, const struct command_fence *right,
                         struct hlc_ts now) {
    set_seal(left, right->sealed, right->seal_version);
    left->created = hlc_larger(left->created, right->created);
    if (right->topics_version > left->topics_version) {
        left->topics_version = right->topics_version;
    }
    // A side without a cutoff has not noted its range deletes and restores.
    const bool has_one = (left->cutoff.v == 0) != (right->cutoff.v == 0);
    left->cutoff = hlc_larger(left->cutoff, right->cutoff);
    if (has_one) { (void)apply_cutoff_invalidate(left, now); }
}

enum status apply__fence_order(struct apply_shard *shard, const struct log_entry *entry) {
    struct command_fence *fence = &shard->held.fence;
    struct command_fence_order order;
    if (command_fence_order_decode(entry->payload, &order) != STATUS_OK) {
        return STATUS_INVALID_ARGUMENT;
    }
    switch (order.action) {
    case COMMAND_FENCE_RAISE:
        return raise_fence(shard, &order, entry->timestamp);
    case COMMAND_FENCE_FREEZE:
    case COMMAND_FENCE_DECIDE:
    case COMMAND_FENCE_LIFT:
        return advance(shard, &order);
    case COMMAND_FENCE_SEAL:
    case COMMAND_FENCE_UNSEAL:
        set_seal(fence, order.action == COMMAND_FENCE_SEAL, order.version);
        break;
    case COMMAND_FENCE_CREATED:
        fence->created = hlc_larger(fence->created, order.at);
        break;
    case COMMAND_FENCE_TOPICS:
        if (order.version > fence->topics_version) { fence->topics_version = order.version; }
        break;
    case COMMAND_FENCE_CUTOFF:
        if (fence->cutoff.v == 0) { fence->cutoff = entry->timestamp; }
        (void)apply_cutoff_invalidate(fence, order.at);
        return apply_cutoff_waits(shard->locks, order.at) ? STATUS_ABORTED_RETRY : STATUS_OK;
    case COMMAND_FENCE_ACTION_COUNT:
        break;
    }
    return STATUS_OK;
}

const struct command_fence *apply_fence(struct apply *self, struct shard_id id) {
    return &apply__shard(self, id)->held.fence;
}

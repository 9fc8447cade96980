// SPDX-License-Identifier: Apache-2.0
// Admits new messages: the topic must be open, and the shard within bytes_max.
//
// The store's estimate costs little, but it includes removed effects until a compaction,
// which a shard that refuses emits may never get. So once it is beyond the bound, walks count what
// waits.
#include "dataplane/base/mutant.h"
#include "txn/command/command_reach.h"
#include "txn/dispatch/dispatch_internal.h"

enum { JUDGE_NS = 1000 * DISPATCH_MS };

static enum status count_slice(struct dispatch_lead *lead) {
    const struct dispatch_config *config = &lead->dispatch->config;
    const uint64_t until = lead->counting + COMMAND_OUTBOX_PAGE_SIZE;
    struct bytes *from = lead->count_key;
    struct outbox_walk walk;
    enum status st = STATUS_OK;
    lead->count_at.key = bytes_slice(from);
    outbox_walk_open(&walk, apply_effects(config->apply, lead->shard), lead->count_at);
    for (uint32_t i = 0; i < config->limits.slice && st == STATUS_OK && lead->counting < until;
         i++) {
        struct slice record = SLICE_EMPTY;
        st = outbox_walk_next(&walk);
        if (st == STATUS_OK) {
            st = outbox_walk_read(&walk, &record, &(struct command_outbox_row){0});
        }
        if (st == STATUS_OK) { lead->counting += walk.at.key.size + record.size; }
    }
    if (st == STATUS_NOT_CACHED) { st = STATUS_OK; }
    lead->count_key = st == STATUS_OK ? bytes_copy(walk.at.key) : NULL;
    lead->count_at = walk.at;
    outbox_walk_close(&walk);
    bytes_unref(from);
    return st;
}

void dispatch__count(void *ctx) {
    struct dispatch_lead *lead = ctx;
    struct dispatch *self = lead->dispatch;
    const uint64_t began_ns = dispatch__now(self);
    if (lead->count_key == NULL) {
        lead->count_key = bytes_ref(lead->start);
        lead->count_at = (struct command_effect){0};
        lead->counting = 0;
        lead->rested_ns = began_ns + JUDGE_NS;
    }
    const enum status st = count_slice(lead);
    const uint64_t now_ns = dispatch__now(self);
    lead->rested_ns += DISPATCH_REST * (now_ns - began_ns);
    if (st == STATUS_NOT_FOUND || lead->counting > lead->counted) {
        lead->counted = lead->counting;
    }
    if (st == STATUS_OK) {
        timer_by(self->config.timers, &lead->timer, now_ns + DISPATCH_MS);
    } else if (lead->counted > lead->bytes_max) {
        timer_by(self->config.timers, &lead->timer, lead->rested_ns);
    }
}

static bool is_beyond(struct dispatch_lead *lead, uint64_t bytes_max) {
    struct dispatch *self = lead->dispatch;
    const uint64_t now_ns = dispatch__now(self);
    if (now_ns >= lead->estimate_due_ns) {
        lead->estimate = apply_effects_size(self->config.apply, lead->shard);
        lead->estimate_due_ns = now_ns + JUDGE_NS;
    }
    if (lead->estimate <= bytes_max) { return false; }
    if (bytes_max < lead->bytes_max) { lead->bytes_max = bytes_max; }
    if (lead->count_key == NULL) { timer_by(self->config.timers, &lead->timer, lead->rested_ns); }
    return lead->counted > bytes_max;
}

bool dispatch_has_catalog(const struct dispatch *self, uint64_t version) {
    return self->config.catalog_version == NULL ||
           self->config.catalog_version(self->config.ctx) >= version;
}

static bool may_be_closed(const struct dispatch *self, struct shard_id shard,
                          const struct command_topic *topic) {
    const uint64_t required = apply_fence(self->config.apply, shard)->topics_version;
    return (topic->closed != 0 && !MUTANT(EMIT_TO_CLOSED)) ||
           (!dispatch_has_catalog(self, required) && !MUTANT(STALE_LEADER_EMITS));
}

enum status dispatch_check_topic(struct dispatch *self, struct shard_id shard, uint32_t keyspace,
                                 uint32_t id) {
    const struct command_topic topic = self->config.settings(self->config.ctx, keyspace, id);
    if (topic.deleted) { return STATUS_NOT_FOUND; }
    return may_be_closed(self, shard, &topic) ? STATUS_UNAVAILABLE : STATUS_OK;
}

enum status dispatch_check_emits(struct dispatch *self, struct shard_id shard,
                                 struct slice commit) {
    uint64_t bytes_max = UINT64_MAX;
    struct command_commit_reader reader = command_commit_mutations(commit);
    for (struct command_mutation mutation; command_commit_each(&reader, &mutation);) {
        const uint32_t id = command_topic_of(&mutation);
        if (id == 0) { continue; }
        const struct command_topic topic =
            self->config.settings(self->config.ctx, shard_keyspace_of(mutation.key), id);
        if (topic.deleted && !MUTANT(EMIT_TO_DELETED)) { return STATUS_NOT_FOUND; }
        if (mutation.kind != COMMAND_EMIT) { continue; }
        if (may_be_closed(self, shard, &topic)) { return STATUS_UNAVAILABLE; }
        if (topic.bytes_max < bytes_max) { bytes_max = topic.bytes_max; }
    }
    const bool full = bytes_max != UINT64_MAX && is_beyond(dispatch__lead(self, shard), bytes_max);
    return full ? STATUS_RESOURCE_EXHAUSTED : STATUS_OK;
}

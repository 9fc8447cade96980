// SPDX-License-Identifier: Apache-2.0
// Walks find the keys that no line stands for: those of a new leader, and those that found no room.
// A walk goes in slices, waits while the list is full, and rests when it has ended.
//
// A walk leaves effects that were committed after its start to the next one. Otherwise new keys
// could keep it from ending, and the keys behind it would starve.
#include "txn/dispatch/dispatch_internal.h"

enum {
    RESUME_EIGHTHS = 7,
    FULL_EIGHTHS = 8,
    REST_NS_MIN = 10 * DISPATCH_MS,
    BROKEN_NS = 1000 * DISPATCH_MS
};

void dispatch__walk_plan(struct dispatch_queue *queue) {
    struct heap *timers = queue->dispatch->config.timers;
    if (queue->walk_key == NULL) {
        timer_by(timers, &queue->timer,
                 queue->due_ns > queue->rested_ns ? queue->due_ns : queue->rested_ns);
    } else if (!heap_has(&queue->timer.node) && dispatch__has_room(queue, RESUME_EIGHTHS)) {
        timer_by(timers, &queue->timer, dispatch__now(queue->dispatch) + DISPATCH_MS);
    }
}

void dispatch__walk_by(struct dispatch_queue *queue, struct slice key, uint64_t at_ns) {
    const bool ahead =
        queue->walk_key != NULL && slice_compare(bytes_slice(queue->walk_key), key) < 0;
    if (ahead || at_ns >= queue->due_ns) { return; }
    queue->due_ns = at_ns;
    dispatch__walk_plan(queue);
}

// Takes the first effect of a key. No sleeping line goes for it: that one's key may have been
// passed in this very slice.
static enum status visit(struct dispatch_queue *queue, struct outbox_walk *walk) {
    const struct dispatch *self = queue->dispatch;
    struct dispatch_line *line = dispatch__line(queue, walk->at.key);
    if (line != NULL && (line->state != DISPATCH_IDLE || dispatch__is_empty(line))) {
        return STATUS_OK;
    }
    if (hlc_before(queue->walk_latest, walk->at.position.commit)) {
        if (line == NULL) { dispatch__stray(queue, walk->at.key); }
        dispatch__walk_by(queue, SLICE_EMPTY, 0);
        return STATUS_OK;
    }
    if (line != NULL) {
        dispatch__move(line, DISPATCH_READY);
        return STATUS_OK;
    }
    struct slice record;
    struct command_outbox_row row;
    const enum status st = outbox_walk_read(walk, &record, &row);
    if (st != STATUS_OK) { return st; }
    const uint64_t due_ns = dispatch__due_ns(queue->lead, &walk->at, &row);
    if (due_ns == 0) {
        dispatch__move(dispatch__line_create(queue, walk->at.key), DISPATCH_READY);
    } else if (self->sizes[DISPATCH_ASLEEP] < self->config.limits.size_max) {
        line = dispatch__line_create(queue, walk->at.key);
        line->head = walk->at.position;
        dispatch__sleep(line, due_ns);
    } else {
        dispatch__stray(queue, walk->at.key);
        dispatch__walk_by(queue, SLICE_EMPTY, due_ns);
    }
    return STATUS_OK;
}

static enum status walk_slice(struct dispatch_queue *queue) {
    const struct dispatch_config *config = &queue->dispatch->config;
    struct bytes *from = queue->walk_key;
    struct outbox_walk walk;
    enum status st = STATUS_OK;
    outbox_walk_open(&walk, apply_effects(config->apply, queue->lead->shard),
                     (struct command_effect){.key = bytes_slice(from), .topic = queue->walk_topic});
    for (uint32_t i = 0;
         i < config->limits.slice && st == STATUS_OK && dispatch__has_room(queue, FULL_EIGHTHS);
         i++) {
        st = outbox_walk_next(&walk);
        if (st == STATUS_OK && walk.at.topic == queue->topic->id) { st = visit(queue, &walk); }
        if (st == STATUS_NOT_CACHED) { break; }
        outbox_walk_skip(&walk, queue->topic->id);
    }
    queue->walk_key = st == STATUS_OK || st == STATUS_NOT_CACHED ? bytes_copy(walk.at.key) : NULL;
    queue->walk_topic = walk.at.topic;
    outbox_walk_close(&walk);
    bytes_unref(from);
    return st;
}

void dispatch__walk(void *ctx) {
    struct dispatch_queue *queue = ctx;
    struct dispatch *self = queue->dispatch;
    const uint64_t began_ns = dispatch__now(self);
    if (queue->walk_key == NULL) {
        queue->walk_key = bytes_ref(queue->lead->start);
        queue->walk_topic = 0;
        queue->walk_latest = apply_latest(self->config.apply, queue->lead->shard);
        queue->walk_era = self->era;
        queue->due_ns = UINT64_MAX;
        queue->rested_ns = began_ns + REST_NS_MIN;
    }
    const enum status st = walk_slice(queue);
    if (st == STATUS_NOT_FOUND) { queue->walked_era = queue->walk_era; }
    if (st != STATUS_OK && st != STATUS_NOT_FOUND && st != STATUS_NOT_CACHED) {
        dispatch__walk_by(queue, SLICE_EMPTY, began_ns + BROKEN_NS);
    }
    queue->rested_ns += DISPATCH_REST * (dispatch__now(self) - began_ns);
    timer_stop(self->config.timers, &queue->timer);
    if (st == STATUS_NOT_CACHED) {
        timer_by(self->config.timers, &queue->timer, began_ns + DISPATCH_MISS_NS);
    }
    dispatch__walk_plan(queue);
}

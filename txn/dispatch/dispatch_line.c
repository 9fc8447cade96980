// SPDX-License-Identifier: Apache-2.0
// The states of a line, and the room for each. Lines only say where to look: the store has the
// effects.
//
//   IDLE --hint, walk--> READY --take--> OUT --done--> READY or IDLE
//                         ^  \            |
//                   timer |   +-not due-+ | later, refused, silence
//                         |             v v
//                         +----------- ASLEEP
#include "dataplane/base/mutant.h"
#include "txn/dispatch/dispatch_internal.h"

#include <string.h>

enum {
    WAKE_EIGHTHS = 6,  // the rest of the list is the walk's, so that busy keys starve no others
    LISTED_MIN = 16,   // a queue may list, whatever other queues take of the node's room
};

static size_t size_of(const struct dispatch_line *line) {
    return sizeof(*line) + line->hh.keylen;
}

static struct dispatch_line **list_of(const struct dispatch_line *line) {
    struct dispatch *self = line->queue->dispatch;
    if (line->state == DISPATCH_READY) { return &line->queue->ready; }
    if (line->state == DISPATCH_OUT) { return &line->taker->out; }
    return line->state == DISPATCH_IDLE ? &self->idle : &self->asleep;
}

static void leave(struct dispatch_line *line) {
    struct dispatch_queue *queue = line->queue;
    struct dispatch_line **list = list_of(line);
    DL_DELETE(*list, line);
    queue->dispatch->sizes[line->state] -= size_of(line);
    timer_stop(queue->dispatch->config.timers, &line->timer);
    if (line->state != DISPATCH_READY) { return; }
    if (--queue->ready_count == 0) { dispatch__offer(queue, false); }
    dispatch__walk_plan(queue);
}

static void evict(struct dispatch_line *line) {
    if (!dispatch__is_empty(line)) { dispatch__stray(line->queue, dispatch__effect(line).key); }
    if (line->state == DISPATCH_ASLEEP && !MUTANT(DROPPED)) {
        dispatch__walk_by(line->queue, dispatch__effect(line).key, line->timer.node.key);
    }
    dispatch__line_destroy(line);
}

static void enter(struct dispatch_line *line, enum dispatch_state state) {
    struct dispatch_queue *queue = line->queue;
    struct dispatch *self = queue->dispatch;
    line->state = state;
    struct dispatch_line **list = list_of(line);
    while ((state == DISPATCH_IDLE || state == DISPATCH_ASLEEP) &&
           self->sizes[state] >= self->config.limits.size_max) {
        evict(*list);
    }
    DL_APPEND(*list, line);
    self->sizes[state] += size_of(line);
    if (state == DISPATCH_READY && queue->ready_count++ == 0) { dispatch__offer(queue, true); }
}

void dispatch__move(struct dispatch_line *line, enum dispatch_state state) {
    leave(line);
    enter(line, state);
}

static void on_timer(void *ctx) {
    struct dispatch_line *line = ctx;
    (line->state == DISPATCH_OUT ? dispatch__timed_out : dispatch__wake)(line);
}

struct dispatch_line *dispatch__line(struct dispatch_queue *queue, struct slice key) {
    struct dispatch_line *line = NULL;
    if (queue != NULL) { HASH_FIND(hh, queue->lines, key.data, key.size, line); }
    return line;
}

struct dispatch_line *dispatch__line_create(struct dispatch_queue *queue, struct slice key) {
    struct dispatch_line *line = mem_alloc(sizeof(*line) + key.size);
    *line = (struct dispatch_line){queue, .timer = {.fire = on_timer, .ctx = line}, .more = true};
    memcpy(line->key, key.data, key.size);
    HASH_ADD_KEYPTR(hh, queue->lines, line->key, key.size, line);
    enter(line, DISPATCH_IDLE);
    return line;
}

void dispatch__line_destroy(struct dispatch_line *line) {
    leave(line);
    HASH_DEL(line->queue->lines, line);
    mem_free(line->keepalive);
    mem_free(line);
}

bool dispatch__has_room(const struct dispatch_queue *queue, uint32_t eighths) {
    const struct dispatch *self = queue->dispatch;
    const struct dispatch_limits *limits = &self->config.limits;
    const bool crowded = self->sizes[DISPATCH_READY] >= limits->size_max / 8 * eighths &&
                         limits->listed_max > LISTED_MIN;
    return 8 * queue->ready_count < eighths * (crowded ? LISTED_MIN : limits->listed_max);
}

void dispatch__sleep(struct dispatch_line *line, uint64_t until_ns) {
    dispatch__move(line, DISPATCH_ASLEEP);
    timer_by(line->queue->dispatch->config.timers, &line->timer, until_ns);
}

void dispatch__wake(struct dispatch_line *line) {
    const bool room = dispatch__has_room(line->queue, WAKE_EIGHTHS);
    dispatch__move(line, room ? DISPATCH_READY : DISPATCH_IDLE);
    if (!room && !MUTANT(UNMARKED)) {
        dispatch__walk_by(line->queue, dispatch__effect(line).key, 0);
    }
}

void dispatch__pass(struct dispatch_line *line) {
    line->after = line->head;
    line->removing = true;
    line->head = (struct command_position){0};
    line->unanswered = false;
    if (line->more) {
        dispatch__wake(line);
    } else {
        dispatch__move(line, DISPATCH_IDLE);
    }
}

void dispatch__on_effect(void *ctx, struct shard_id shard, const struct command_effect *effect,
                         bool there) {
    struct dispatch_queue *queue = dispatch__queue(ctx, shard, effect->topic);
    if (queue == NULL) { return; }
    struct dispatch_line *line = dispatch__line(queue, effect->key);
    if (!there) { dispatch__unpark(queue->lead, effect); }
    if (line == NULL) {
        line = dispatch__line_create(queue, effect->key);
        line->more = dispatch__may_stray(queue, effect->key);
    }
    if (there && dispatch__is_empty(line)) {
        line->head = effect->position;
    } else if (there) {
        line->more = true;
    } else if (line->head.commit.v != 0 &&
               command_position_compare(line->head, effect->position) == 0) {
        dispatch__pass(line);
    }
    if (!there && command_position_compare(line->after, effect->position) == 0) {
        line->removing = false;
    }
    if (line->state == DISPATCH_IDLE && !dispatch__is_empty(line)) { dispatch__wake(line); }
}

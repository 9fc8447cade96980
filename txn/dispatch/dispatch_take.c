// SPDX-License-Identifier: Apache-2.0
// Takers and their pages. Takers are served by turns, and so are the queues of a topic.
#include "dataplane/base/mutant.h"
#include "txn/dispatch/dispatch_internal.h"

enum { LOOKS_MAX = 1024, BROKEN_NS = 1000 * DISPATCH_MS };
#define GONE_NS  UINT64_C(3000000000)  // a gateway that takes no further page for so long is gone
#define CHECK_NS (GONE_NS / 4)         // until then, its liveness is checked this often

// --- Pages ---

// Adds the line's head to the rows, if it is due. Returns whether it did.
static bool add_head(struct dispatch_line *line, struct outbox_walk *walk, struct codec_writer *w) {
    const struct dispatch_lead *lead = line->queue->lead;
    struct command_outbox_row row;
    struct slice record = SLICE_EMPTY;
    const bool known = line->head.commit.v != 0;
    enum status st = known ? outbox_walk_to(walk, line->head) : outbox_walk_next(walk);
    if (st == STATUS_NOT_FOUND) {
        line->more = false;
        dispatch__move(line, DISPATCH_IDLE);
        return false;
    }
    if (st == STATUS_OK) { st = outbox_walk_read(walk, &record, &row); }
    if (st != STATUS_OK) {
        dispatch__sleep(line, dispatch__now(lead->dispatch) +
                                  (st == STATUS_NOT_CACHED ? DISPATCH_MISS_NS : BROKEN_NS));
        return false;
    }
    line->head = walk->at.position;
    const uint64_t due_ns = dispatch__due_ns(lead, &walk->at, &row);
    if (due_ns != 0) {
        dispatch__sleep(line, due_ns);
    } else {
        command_outbox_row_encode(w, &walk->at, record);
        line->tries = dispatch__failure(lead, &walk->at, &row.retry).tries + 1;
        codec_put_u32(w, line->tries);
    }
    if (!known) { line->more = outbox_walk_next(walk) != STATUS_NOT_FOUND; }
    return due_ns == 0;
}

static bool send_line(struct dispatch_line *line, struct dispatch_taker *taker,
                      struct codec_writer *w) {
    if (line->keepalive != NULL && dispatch__retry_keepalive(line)) { return false; }
    const struct dispatch_lead *lead = line->queue->lead;
    struct command_effect behind = dispatch__effect(line);
    struct outbox_walk walk;
    behind.position = line->after;
    outbox_walk_open(&walk, apply_effects(lead->dispatch->config.apply, lead->shard), behind);
    outbox_walk_confine(&walk);
    const bool sent = add_head(line, &walk, w);
    outbox_walk_close(&walk);
    if (!sent) { return false; }
    line->taker = taker;
    line->unanswered = true;
    dispatch__move(line, DISPATCH_OUT);
    dispatch__await(line);
    if (MUTANT(GONE_WHEN_SENT)) { dispatch__pass(line); }
    return true;
}

// Returns the queue to be served next, or NULL. The survey offers those again that cannot send now.
static struct dispatch_queue *next_offer(struct dispatch_topic *topic) {
    while (topic->offers != NULL && !dispatch__may_send(topic->offers)) {
        dispatch__offer(topic->offers, false);
    }
    return topic->offers;
}

// Returns the rows for a taker. Without memory there are none, and its effects time out.
static struct slice fill(struct dispatch_taker *taker) {
    struct buf *rows = &taker->topic->dispatch->rows;
    uint32_t room = taker->take.room;
    struct codec_writer w = codec_rewrite(rows);
    for (uint32_t i = 0; i < LOOKS_MAX && room > 0 && rows->size <= taker->take.room_size; i++) {
        struct dispatch_queue *queue = next_offer(taker->topic);
        if (queue == NULL) { break; }
        dispatch__offer(queue, true);
        room -= send_line(queue->ready, taker, &w);
    }
    return w.status == STATUS_OK ? buf_slice(rows) : SLICE_EMPTY;
}

static struct node_id gateway_of(const struct dispatch_taker *taker) {
    return (struct node_id){(uint32_t)taker->name[0]};
}

static void set_timer(struct dispatch_taker *taker, uint64_t after_ns) {
    const struct dispatch *self = taker->topic->dispatch;
    timer_stop(self->config.timers, &taker->timer);
    timer_by(self->config.timers, &taker->timer, dispatch__now(self) + after_ns);
}

static void await_next_take(struct dispatch_taker *taker) {
    taker->gone_ns = dispatch__now(taker->topic->dispatch) + GONE_NS;
    set_timer(taker, CHECK_NS);
}

static void answer(struct dispatch_taker *taker, struct slice rows, bool more) {
    struct dispatch *self = taker->topic->dispatch;
    await_next_take(taker);
    struct codec_writer w = codec_rewrite(&self->message);
    command_taken_encode(&w, &(struct command_taken){taker->take.subscription, taker->take.page,
                                                     more, rows, taker->reclaim});
    if (w.status != STATUS_OK) { return; }
    taker->reclaim = false;
    taker->page = buf_steal(&self->message);
    env_send(self->config.env, gateway_of(taker), PEER_EFFECTS, bytes_slice(taker->page));
}

// A taker that is suspect gets effects only where all are.
static bool is_served(const struct dispatch_taker *taker) {
    const struct command_topic settings = dispatch__settings(taker->topic);
    if (settings.paused || settings.deleted) { return false; }
    const uint64_t now_ns = dispatch__now(taker->topic->dispatch);
    if (taker->suspect_ns <= now_ns) { return true; }
    for (const struct dispatch_taker *it = taker->topic->takers; it != NULL; it = it->next) {
        if (it->suspect_ns <= now_ns) { return false; }
    }
    return true;
}

static bool has_more(struct dispatch_taker *taker) {
    return next_offer(taker->topic) != NULL && is_served(taker);
}

void dispatch__serve(void *ctx) {
    struct dispatch_topic *topic = ctx;
    struct dispatch_taker *last = topic->takers != NULL ? topic->takers->prev : NULL;
    for (struct dispatch_taker *next, *taker = topic->takers; taker != NULL; taker = next) {
        next = taker == last ? NULL : taker->next;
        if (taker->page != NULL || taker->take.room == 0) { continue; }
        const struct slice rows = has_more(taker) ? fill(taker) : SLICE_EMPTY;
        if (rows.size > 0 || taker->take.kind == COMMAND_TAKE_FETCH) {
            answer(taker, rows, has_more(taker));
        }
        if (rows.size == 0) { continue; }
        DL_DELETE(topic->takers, taker);
        DL_APPEND(topic->takers, taker);
    }
    for (struct dispatch_taker *taker = topic->takers; taker != NULL; taker = taker->next) {
        if (taker->page != NULL || taker->take.page == 0) { continue; }
        if (taker->reclaim || (taker->take.kind == COMMAND_TAKE_WAIT && has_more(taker))) {
            answer(taker, SLICE_EMPTY, has_more(taker));
        }
    }
}

// --- Takers ---

void dispatch__taker_destroy(struct dispatch_taker *taker) {
    struct dispatch *self = taker->topic->dispatch;
    while (taker->out != NULL) {
        dispatch__park(taker->out, false);
    }
    DL_DELETE(taker->topic->takers, taker);
    HASH_DEL(self->takers, taker);
    timer_stop(self->config.timers, &taker->timer);
    bytes_unref(taker->page);
    mem_free(taker);
}

// The consumer of a frozen gateway soon subscribes elsewhere, and would wait there for its effects.
static bool is_gone(const struct dispatch_taker *taker) {
    const struct dispatch *self = taker->topic->dispatch;
    const uint64_t now_ns = dispatch__now(self);
    if (now_ns >= taker->gone_ns) { return true; }
    const struct support_peer *peer = support_find(self->config.support, gateway_of(taker));
    if (peer == NULL || peer->held_epoch == 0) { return false; }
    return !support_is_answering(self->config.support, gateway_of(taker), now_ns);
}

static void on_timer(void *ctx) {
    struct dispatch_taker *taker = ctx;
    if (taker->take.page == 0) {  // it has only reclaimed messages
        dispatch__taker_destroy(taker);
    } else if (taker->page == NULL) {
        answer(taker, SLICE_EMPTY, has_more(taker));
    } else if (is_gone(taker)) {
        dispatch__taker_destroy(taker);
    } else {
        set_timer(taker, CHECK_NS);
    }
}

static void take_page(struct dispatch_taker *taker, const struct command_take *take) {
    struct dispatch *self = taker->topic->dispatch;
    const struct env *env = self->config.env;
    if (take->page < taker->take.page) { return; }
    if (take->page > taker->take.page) {
        bytes_unref(taker->page);
        taker->page = NULL;
        set_timer(taker, COMMAND_TAKE_HOLD_NS);
    }
    taker->take = *take;
    if (taker->page == NULL) {
        timer_by(self->config.timers, &taker->topic->timer, TIMER_AT_ONCE);
    } else if (take->again) {
        await_next_take(taker);
        if (env_crowded(env, gateway_of(taker))) { return; }
        env_send(env, gateway_of(taker), PEER_EFFECTS, bytes_slice(taker->page));
    }
}

static struct dispatch_taker *find_taker(struct dispatch *self, struct node_id gateway,
                                         uint64_t subscription) {
    const uint64_t name[] = {gateway.v, subscription};
    struct dispatch_taker *taker;
    HASH_FIND(hh, self->takers, name, sizeof(name), taker);
    return taker;
}

struct dispatch_taker *dispatch__taker(struct dispatch_topic *topic, struct node_id gateway,
                                       uint64_t subscription) {
    struct dispatch *self = topic->dispatch;
    struct dispatch_taker *taker = find_taker(self, gateway, subscription);
    topic->taken_ns = dispatch__now(self);
    if (taker != NULL) { return taker; }
    taker = mem_alloc(sizeof(*taker));
    *taker = (struct dispatch_taker){
        {gateway.v, subscription}, topic, .timer = {.fire = on_timer, .ctx = taker}};
    HASH_ADD(hh, self->takers, name, sizeof(taker->name), taker);
    DL_APPEND(topic->takers, taker);
    set_timer(taker, GONE_NS);
    return taker;
}

// The gateway has reported what the consumer held, so the rest never reached it.
static void leave(struct dispatch_taker *taker) {
    while (taker->out != NULL) {
        dispatch__wake(taker->out);
    }
    dispatch__taker_destroy(taker);
}

enum status dispatch_on_take(struct dispatch *self, struct node_id from, struct slice body) {
    struct command_take take;
    if (command_take_decode(body, &take) != STATUS_OK) { return STATUS_CORRUPT; }
    if (take.kind == COMMAND_TAKE_LEAVE) {
        struct dispatch_taker *taker = find_taker(self, from, take.subscription);
        if (taker != NULL) { leave(taker); }
    } else {
        struct dispatch_topic *topic = dispatch__topic(self, take.keyspace, take.topic);
        take_page(dispatch__taker(topic, from, take.subscription), &take);
    }
    return STATUS_OK;
}

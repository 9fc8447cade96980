// SPDX-License-Identifier: Apache-2.0
// One take waits at each node with replicas of the keyspace. While no node has a backlog, each
// holds some room, so that an effect leaves in the turn that applies it. Nodes with a backlog share
// all that is free. Empty pages bring room back twice a second, and show both sides that the other
// lives.
//
// In a strict keyspace, a page waits until its commits are published. If that takes long, its
// messages go back unstarted, so that an outage of the first shard does not count against them.
#include "txn/subscription/subscription.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/mutant.h"
#include "txn/gateway/gateway_strict.h"
#include "txn/subscription/subscription_internal.h"

enum {
    OVERDUE_NS = COMMAND_TAKE_HOLD_NS + 600000000,
    MEMORY_RETRY_NS = 20000000,
    PUBLISH_NS = 500000000,
    TAKE_SIZE_MAX = 64,
    MISSED_HEARTBEATS_MAX = 3
};

// A node that is asked for effects.
struct source {
    struct node_id node;
    struct source *prev, *next;
    uint64_t page;
    uint64_t overdue_ns;  // of the page; 0 = it was not asked for yet
    uint32_t room;        // granted for it
    bool backlog;
    bool silent;                      // the page is overdue, and its room has gone to others
    bool wanted;                      // by the map
    struct publication *publication;  // nothing is taken until it ends; may be NULL
};

struct publication {
    struct gateway_tick tick;
    struct subscription *subscription;
    struct bytes *page;  // NULL if there was no memory to keep it
};

// --- Sources ---

static struct source *find_source(const struct subscription *self, struct node_id node) {
    struct source *source;
    LL_SEARCH_SCALAR(self->sources, source, node.v, node.v);
    return source;
}

static void set_room(struct subscription *self, struct source *source, uint32_t room) {
    self->free += source->room - room;
    source->room = room;
}

static void end_publication(struct subscription *self, struct source *source) {
    struct publication *publication = source->publication;
    if (publication == NULL) { return; }
    gateway_tick_cancel(&publication->tick);
    fair_pool_release(router_waiting_pool(self->table->router), self->config.keyspace,
                      bytes_slice(publication->page).size);
    bytes_unref(publication->page);
    mem_free(publication);
    source->publication = NULL;
}

static void remove_source(struct subscription *self, struct source *source) {
    end_publication(self, source);
    set_room(self, source, 0);
    DL_DELETE(self->sources, source);
    self->source_count--;
    mem_free(source);
}

static void want(struct subscription *self, struct node_id node) {
    struct source *source = find_source(self, node);
    if (source == NULL) {
        source = mem_alloc(sizeof(*source));
        // The node may remember pages of an earlier time as a source: the clock lies above them.
        *source = (struct source){node, .page = env_now(self->table->env) + 1};
        DL_APPEND(self->sources, source);
        self->source_count++;
    }
    source->wanted = true;
}

static void follow_map(struct subscription *self) {
    const struct shard_map *map = self->table->map;
    if (self->sources != NULL && self->map_version == shard_map_version(map)) { return; }
    self->map_version = shard_map_version(map);
    const struct shard_descriptor *shard = NULL;
    while ((shard = shard_map_next_of(map, self->config.keyspace, shard)) != NULL) {
        for (uint32_t i = 0; i < shard->replica_count; i++) {
            want(self, shard->replicas[i].node);
        }
    }
    for (struct source *next, *source = self->sources; source != NULL; source = next) {
        next = source->next;
        if (source->wanted) {
            source->wanted = false;
        } else {
            remove_source(self, source);
        }
    }
}

bool subscription_is_stalled(const struct subscription *self) {
    uint32_t silent = 0;
    for (const struct source *it = self->sources; it != NULL; it = it->next) {
        silent += it->silent;
    }
    return 2 * silent > self->source_count;
}

// --- Heartbeats ---

bool subscription__is_frozen(const struct subscription *self) {
    return self->silence_ns_max != 0 &&
           env_now(self->table->env) - self->heard_ns > self->silence_ns_max;
}

void subscription_expect_heartbeats(struct subscription *self, uint64_t interval_ns) {
    self->silence_ns_max = MISSED_HEARTBEATS_MAX * interval_ns;
    self->heard_ns = env_now(self->table->env);
}

void subscription_heard(struct subscription *self) {
    if (self->silence_ns_max == 0) { return; }
    if (subscription__is_frozen(self)) {
        timer_by(self->table->timers, &self->timer, TIMER_AT_ONCE);
    }
    self->heard_ns = env_now(self->table->env);
}

// --- Takes ---

// A page has at least one message, whatever this returns.
static uint32_t page_size(const struct subscription *self) {
    const uint64_t size =
        min_u64(self->config.room_size / self->source_count, COMMAND_OUTBOX_PAGE_SIZE);
    return subscription__has_memory(self, size) ? (uint32_t)size : 0;
}

static void send_take(struct subscription *self, const struct source *source,
                      enum command_take_kind kind) {
    const bool reclaims = self->config.progress != NULL;
    struct codec_writer w = codec_rewrite(&self->message);
    command_take_encode(&w, &(struct command_take){.subscription = self->id,
                                                   .page = source->page,
                                                   .keyspace = self->config.keyspace,
                                                   .topic = self->config.topic,
                                                   .kind = kind,
                                                   .again = source->silent,
                                                   .reclaims = reclaims,
                                                   .room = source->room,
                                                   .room_size = page_size(self)});
    if (w.status == STATUS_OK) {
        env_send(self->table->env, source->node, PEER_TAKE, buf_slice(&self->message));
    }
}

// Returns the room for a source that has none, beside so many with a backlog.
static uint32_t share_of(const struct subscription *self, const struct source *source,
                         uint32_t backlogs) {
    if (source->silent || self->held_size >= self->config.room_size) { return 0; }
    if (subscription__is_frozen(self)) { return 0; }
    if (self->refused_size > 0) { return 0; }
    if (self->exclusive != NULL || (backlogs > 0 && !source->backlog)) { return 0; }
    if (self->expects_exclusive) { return source->backlog && self->free > 0; }
    const uint32_t share = backlogs > 0 ? (self->config.room + backlogs - 1) / backlogs
                                        : self->config.room / (2 * self->source_count);
    return share < self->free ? share : self->free;
}

static uint64_t timeout_ns(const struct subscription *self, const struct source *source) {
    return OVERDUE_NS + router_distance_ns(self->table->router, source->node);
}

static void take(struct subscription *self) {
    const uint64_t now_ns = env_now(self->table->env);
    uint32_t backlogs = 0;
    for (struct source *it = self->sources; it != NULL; it = it->next) {
        if (it->publication == NULL && it->overdue_ns != 0 && now_ns >= it->overdue_ns) {
            set_room(self, it, 0);
            it->overdue_ns = 0;
            it->silent = true;
            it->backlog = false;
        }
        backlogs += it->backlog;
    }
    if (self->refused_size > 0 && subscription__has_memory(self, self->refused_size)) {
        self->refused_size = 0;
    }
    timer_by(self->table->timers, &self->timer,
             now_ns + (self->refused_size > 0 ? MEMORY_RETRY_NS : OVERDUE_NS));
    for (struct source *it = self->sources; it != NULL; it = it->next) {
        if (it->publication != NULL) { continue; }
        const uint32_t room = it->room == 0 ? share_of(self, it, backlogs) : 0;
        if (room > 0 || it->overdue_ns == 0) {
            set_room(self, it, room);
            send_take(self, it, it->backlog ? COMMAND_TAKE_FETCH : COMMAND_TAKE_WAIT);
            it->overdue_ns = now_ns + timeout_ns(self, it);
        }
        timer_by(self->table->timers, &self->timer, it->overdue_ns);
    }
}

// --- Deliveries ---

static void accept_page(struct subscription *self, struct source *source,
                        const struct command_taken *page) {
    set_room(self, source, 0);
    *source =
        (struct source){source->node,   source->prev,          source->next,
                        page->page + 1, .backlog = page->more, .publication = source->publication};
    if (page->rows.size > 0) {  // others get room first
        DL_DELETE(self->sources, source);
        DL_APPEND(self->sources, source);
    }
    struct codec_reader r;
    struct command_outbox_row row;
    codec_reader_init(&r, page->rows);
    if (page->reclaim) { subscription__reclaim(self); }
    size_t start = 0;
    for (uint32_t tries; !self->closing && command_taken_next(&r, &row, &tries);) {
        const size_t end = page->rows.size - codec_remaining(&r);
        subscription__accept(self, &row, tries, slice_make(page->rows.data + start, end - start));
        start = end;
    }
    timer_by(self->table->timers, &self->timer, TIMER_AT_ONCE);
}

bool subscription__is_published(const struct subscription *self, struct hlc_ts commit) {
    return !shard_is_strict(self->config.keyspace) || MUTANT(DELIVERY_UNPUBLISHED) ||
           !hlc_before(gateway_mark(self->table->gateway, self->config.keyspace), commit);
}

static void on_published(struct gateway_tick *tick, const struct router_result *result) {
    struct source *source = tick->ctx;
    struct subscription *self = source->publication->subscription;
    (void)result;  // each row is checked against the mark
    if (source->publication->page != NULL) {
        struct command_taken page;
        const enum status st = command_taken_decode(bytes_slice(source->publication->page), &page);
        ASSERT(st == STATUS_OK);
        accept_page(self, source, &page);
    }
    end_publication(self, source);
    timer_by(self->table->timers, &self->timer, TIMER_AT_ONCE);
}

// Starts to publish the rows if necessary. Returns whether their page is kept until then.
static bool holds_page(struct subscription *self, struct source *source, struct slice rows,
                       struct slice page) {
    struct hlc_ts newest = HLC_ZERO;
    struct codec_reader r;
    struct command_outbox_row row;
    codec_reader_init(&r, rows);
    for (uint32_t tries; command_taken_next(&r, &row, &tries);) {
        newest = hlc_larger(newest, row.position.commit);
    }
    if (subscription__is_published(self, newest)) { return false; }
    const struct subscriptions *table = self->table;
    const bool fits =
        fair_pool_take(router_waiting_pool(table->router), self->config.keyspace, page.size);
    source->publication = mem_alloc(sizeof(*source->publication));
    *source->publication =
        (struct publication){.tick = {.keyspace = self->config.keyspace,
                                      .deadline_ns = env_now(table->env) + PUBLISH_NS,
                                      .done = on_published,
                                      .ctx = source},
                             .subscription = self,
                             .page = fits ? bytes_copy(page) : NULL};
    gateway_publish(table->gateway, &source->publication->tick, newest);
    return fits;
}

enum status subscriptions_on_page(struct subscriptions *table, struct node_id from,
                                  struct slice body) {
    struct command_taken page;
    struct subscription *self;
    if (command_taken_decode(body, &page) != STATUS_OK) { return STATUS_CORRUPT; }
    HASH_FIND(hh, table->by_id, &page.subscription, sizeof(page.subscription), self);
    struct source *source = self != NULL ? find_source(self, from) : NULL;
    if (source == NULL || source->page != page.page || source->publication != NULL) {
        return STATUS_OK;
    }
    if (!shard_is_strict(self->config.keyspace) || !holds_page(self, source, page.rows, body)) {
        accept_page(self, source, &page);
    }
    return STATUS_OK;
}

uint64_t subscription_confirmed(const struct subscription *self) {
    return self->answers.confirmed;
}

bool subscription_has_lost(const struct subscription *self) {
    return self->answers.lost;
}

// --- Life ---

static void destroy(struct subscription *self) {
    subscription_answers_deinit(&self->answers);
    while (self->sources != NULL) {
        remove_source(self, self->sources);
    }
    subscription__forget_held(self);
    timer_stop(self->table->timers, &self->timer);
    HASH_DEL(self->table->by_id, self);
    buf_deinit(&self->message);
    mem_free(self);
}

// The consumer leaves behind its answers: else what it has done would go to another one.
static void on_timer(void *ctx) {
    struct subscription *self = ctx;
    const uint64_t confirmed = self->answers.confirmed;
    if (!self->closing) { subscription__deliver_deferred(self); }
    if (self->closing) { subscription__abandon(self); }
    subscription_answers_send(&self->answers);
    if (!self->closing) {
        if (self->config.progress != NULL &&
            (self->answers.confirmed != confirmed || self->answers.lost)) {
            self->config.progress(self->config.ctx);
        }
        follow_map(self);
        take(self);
    } else if (self->answers.outlets == NULL) {
        for (const struct source *it = self->sources; it != NULL; it = it->next) {
            send_take(self, it, COMMAND_TAKE_LEAVE);
        }
        if (self->closed != NULL) { self->closed(self->config.ctx, !self->answers.lost); }
        destroy(self);
    }
}

struct subscription *subscription_open(struct subscriptions *table,
                                       const struct subscription_config *config) {
    struct subscription *self = mem_alloc(sizeof(*self));
    *self = (struct subscription){env_random(table->env),
                                  table,
                                  *config,
                                  .free = config->room,
                                  .received = UINT64_MAX,
                                  .answers = {.table = table, .wake = &self->timer},
                                  .timer = {.fire = on_timer, .ctx = self}};
    buf_init(&self->message, TAKE_SIZE_MAX);
    HASH_ADD(hh, table->by_id, id, sizeof(self->id), self);
    timer_by(table->timers, &self->timer, TIMER_AT_ONCE);
    return self;
}

void subscription_close(struct subscription *self, void (*closed)(void *ctx, bool kept)) {
    self->closing = true;
    self->closed = closed;
    timer_by(self->table->timers, &self->timer, TIMER_AT_ONCE);
}

void subscription_interrupt(struct subscription *self) {
    self->interrupted = true;
    subscription_close(self, NULL);
}

void subscriptions_deinit(struct subscriptions *self) {
    while (self->by_id != NULL) {
        destroy(self->by_id);
    }
}

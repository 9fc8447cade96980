// SPDX-License-Identifier: Apache-2.0
// Composes what serves streams: the side of the replicas, and that of the gateway. The two speak by
// peer messages, also within this node, where a letter waits for the next firing of the timers.
#include "controlplane/node/node_streams.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/memory_shares.h"
#include "dataplane/base/tables.h"

#include <string.h>

enum { QUEUED_PAGE_SIZE_MAX = 8 << 10 };

struct node_letter {
    struct node_letter *prev, *next;
    enum peer_message_type type;
    size_t size;
    uint8_t body[];
};

struct node_streams {
    struct node_lane *lane;
    struct node_streams_config config;
    struct env streams_env;
    struct node_letter *letters;  // from this node to itself
    struct timer letter_timer;
    struct dispatch *dispatch;
    struct subscriptions subscriptions;
    struct watches range_watches;
};

static uint64_t lane_now(void *ctx) {
    const struct node_streams *self = ctx;
    return env_now(self->lane->env);
}

static uint64_t lane_wall(void *ctx) {
    const struct node_streams *self = ctx;
    return env_wall_us(self->lane->env);
}

static uint64_t lane_random(void *ctx) {
    const struct node_streams *self = ctx;
    return env_random(self->lane->env);
}

static struct env_queue lane_queue(void *ctx, struct node_id peer, bool direct) {
    const struct node_streams *self = ctx;
    return env_queue(self->lane->env, peer, direct);
}

static void send_anywhere(void *ctx, struct node_id peer, enum peer_message_type type,
                          struct slice body) {
    struct node_streams *self = ctx;
    if (!node_id_equal(peer, self->lane->self)) {
        env_send(self->lane->env, peer, type, body);
        return;
    }
    // One commit can answer thousands of watches. Their pages must be admitted one by one instead
    // of piling up here. Taking a page only sets timers, so it is safe at any point of a turn.
    if ((type == PEER_CHANGES || type == PEER_EFFECTS) && body.size > QUEUED_PAGE_SIZE_MAX) {
        const enum status st = type == PEER_CHANGES
                                   ? watches_on_page(&self->range_watches, peer, body)
                                   : subscriptions_on_page(&self->subscriptions, peer, body);
        ASSERT(st == STATUS_OK);
        return;
    }
    struct node_letter *letter = mem_try_alloc(sizeof(*letter) + body.size);
    if (letter == NULL) { return; }
    *letter = (struct node_letter){.type = type, .size = body.size};
    memcpy(letter->body, body.data, body.size);
    DL_APPEND(self->letters, letter);
    timer_by(&self->lane->timers, &self->letter_timer, TIMER_AT_ONCE);
}

static bool is_crowded(void *ctx, struct node_id peer) {
    const struct node_streams *self = ctx;
    return !node_id_equal(peer, self->lane->self) && env_crowded(self->lane->env, peer);
}

static void drop_letter(struct node_streams *self) {
    struct node_letter *letter = self->letters;
    DL_DELETE(self->letters, letter);
    mem_free(letter);
}

static void read_letters(void *ctx) {
    struct node_streams *self = ctx;
    for (; self->letters != NULL; drop_letter(self)) {
        const struct node_letter *letter = self->letters;
        const enum status st = self->config.deliver(self->config.ctx, letter->type,
                                                    slice_make(letter->body, letter->size));
        ASSERT(st == STATUS_OK);
    }
}

static struct command_topic topic_settings(void *ctx, uint32_t keyspace, uint32_t topic) {
    const struct node_streams *self = ctx;
    return catalog_topic_settings(self->config.catalog, keyspace, topic);
}

static uint64_t settings_version(void *ctx) {
    const struct node_streams *self = ctx;
    return catalog_version(self->config.catalog);
}

struct node_streams *node_streams_create(struct node_lane *lane,
                                         const struct node_streams_config *config) {
    struct node_streams *self = mem_alloc(sizeof(*self));
    self->lane = lane;
    self->config = *config;
    self->letter_timer = (struct timer){.fire = read_letters, .ctx = self};
    self->streams_env = (struct env){self,        lane_now,      lane_wall,
                                     lane_random, send_anywhere, lane->env->cluster_version,
                                     is_crowded,  lane_queue};
    self->lane->changes = changes_create(&(struct changes_config){
        .env = &self->streams_env,
        .timers = &self->lane->timers,
        .table = self->lane->table,
        .apply = self->lane->apply,
        .limits = self->config.changes,
        .hlc = self->config.hlc,
    });
    self->dispatch = dispatch_create(&(struct dispatch_config){
        .env = &self->streams_env,
        .timers = &self->lane->timers,
        .table = self->lane->table,
        .apply = self->lane->apply,
        .map = catalog_shard_map(self->config.catalog),
        .settings = topic_settings,
        .ctx = self,
        .limits = self->config.dispatch,
        .support = self->config.support,
        .catalog_version = settings_version,
    });
    return self;
}

void node_streams_destroy(struct node_streams *self) {
    changes_destroy(self->lane->changes);
    dispatch_destroy(self->dispatch);
    while (self->letters != NULL) {
        drop_letter(self);
    }
    timer_stop(&self->lane->timers, &self->letter_timer);
    mem_free(self);
}

void node_streams_start(struct node_streams *self) {
    const uint64_t pages_size = memory_share(MEMORY_WATCHES, self->config.memory_mb);
    self->range_watches = (struct watches){
        .self = self->lane->self,
        .env = &self->streams_env,
        .timers = &self->lane->timers,
        .hlc = self->config.hlc,
        .router = self->lane->router,
        .map = catalog_shard_map(self->config.catalog),
        .prefetched.capacity = pages_size - pages_size / 4,
        .urgent.capacity = pages_size / 4,
        .gateway = self->lane->gateway,
    };
    self->subscriptions = (struct subscriptions){
        .env = &self->streams_env,
        .timers = &self->lane->timers,
        .router = self->lane->router,
        .map = catalog_shard_map(self->config.catalog),
        .self = self->lane->self,
        .settings = topic_settings,
        .ctx = self,
        .gateway = self->lane->gateway,
    };
}

void node_streams_stop(struct node_streams *self) {
    watches_deinit(&self->range_watches);
    subscriptions_deinit(&self->subscriptions);
}

struct dispatch *node_streams_dispatch(const struct node_streams *self) {
    return self->dispatch;
}

struct subscriptions *node_streams_subscriptions(struct node_streams *self) {
    return &self->subscriptions;
}

struct watches *node_streams_watches(struct node_streams *self) {
    return &self->range_watches;
}

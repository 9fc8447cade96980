// SPDX-License-Identifier: Apache-2.0
// Composes what serves streams: the side of the replicas, and that of the gateway. The two speak by
// peer messages, also within this node, where a letter waits for the next firing of the timers.
#include "controlplane/node/cleanup/node_cleanup.h"
#include "controlplane/node/homes/node_homes.h"
#include "controlplane/node/node_core_internal.h"
#include "dataplane/base/assert.h"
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

static void send_anywhere(void *ctx, struct node_id peer, enum peer_message_type type,
                          struct slice body) {
    struct node_core *self = ctx;
    if (!node_id_equal(peer, self->config.self.id)) {
        env_send(&self->env, peer, type, body);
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
    timer_by(&self->timers, &self->letter_timer, TIMER_AT_ONCE);
}

static bool is_crowded(void *ctx, struct node_id peer) {
    const struct node_core *self = ctx;
    return !node_id_equal(peer, self->config.self.id) && env_crowded(&self->env, peer);
}

static void drop_letter(struct node_core *self) {
    struct node_letter *letter = self->letters;
    DL_DELETE(self->letters, letter);
    mem_free(letter);
}

static void read_letters(void *ctx) {
    struct node_core *self = ctx;
    for (; self->letters != NULL; drop_letter(self)) {
        const struct node_letter *letter = self->letters;
        const enum status st = node_core_on_message(self, self->config.self.id, letter->type, NULL,
                                                    slice_make(letter->body, letter->size));
        ASSERT(st == STATUS_OK);
    }
}

static struct command_topic topic_settings(void *ctx, uint32_t keyspace, uint32_t topic) {
    const struct node_core *self = ctx;
    return catalog_topic_settings(self->catalog, keyspace, topic);
}

static uint64_t settings_version(void *ctx) {
    const struct node_core *self = ctx;
    return catalog_version(self->catalog);
}

void node_core__sources_create(struct node_core *self) {
    heap_init(&self->timers);
    self->letter_timer = (struct timer){.fire = read_letters, .ctx = self};
    self->streams_env = self->env;
    self->streams_env.send = send_anywhere;
    self->streams_env.crowded = is_crowded;
    self->changes = changes_create(&(struct changes_config){
        .env = &self->streams_env,
        .timers = &self->timers,
        .table = self->table,
        .apply = self->apply,
        .limits = self->config.changes,
        .hlc = &self->hlc,
    });
    self->dispatch = dispatch_create(&(struct dispatch_config){
        .env = &self->streams_env,
        .timers = &self->timers,
        .table = self->table,
        .apply = self->apply,
        .map = catalog_shard_map(self->catalog),
        .settings = topic_settings,
        .ctx = self,
        .limits = self->config.dispatch,
        .support = &self->support,
        .catalog_version = settings_version,
    });
}

void node_core__sources_destroy(struct node_core *self) {
    changes_destroy(self->changes);
    dispatch_destroy(self->dispatch);
    while (self->letters != NULL) {
        drop_letter(self);
    }
    heap_deinit(&self->timers);
}

void node_core__streams_init(struct node_core *self) {
    const uint64_t pages_size = memory_share(MEMORY_WATCHES, self->config.memory_mb);
    self->range_watches = (struct watches){
        .self = self->config.self.id,
        .env = &self->streams_env,
        .timers = &self->timers,
        .hlc = &self->hlc,
        .router = self->router,
        .map = catalog_shard_map(self->catalog),
        .prefetched.capacity = pages_size - pages_size / 4,
        .urgent.capacity = pages_size / 4,
        .gateway = self->gateway,
    };
    self->subscriptions = (struct subscriptions){
        .env = &self->streams_env,
        .timers = &self->timers,
        .router = self->router,
        .map = catalog_shard_map(self->catalog),
        .self = self->config.self.id,
        .settings = topic_settings,
        .ctx = self,
        .gateway = self->gateway,
    };
    node_cleanup_start(self);
    node_core__homes_init(self, &self->range_watches, self->config.homes);
}

void node_core__streams_deinit(struct node_core *self) {
    node_core__homes_deinit(self);
    node_cleanup_stop(self);
    watches_deinit(&self->range_watches);
    subscriptions_deinit(&self->subscriptions);
}

struct subscriptions *node_core_subscriptions(struct node_core *self) {
    return &self->subscriptions;
}

struct watches *node_core_watches(struct node_core *self) {
    return &self->range_watches;
}

struct heap *node_core_timers(struct node_core *self) {
    return &self->timers;
}

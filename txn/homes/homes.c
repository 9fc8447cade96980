// SPDX-License-Identifier: Apache-2.0
// Dispatches messages, and finds the nodes of other homes.
#include "txn/homes/homes.h"

#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "txn/homes/homes_internal.h"

enum {
    // Such a page fits into a transaction even if each key is in another shard.
    PAGE_KEYS = COMMAND_PARTICIPANTS_MAX - 1,
    WINDOW = 64,
};

struct homes *homes_create(const struct homes_config *config) {
    struct homes *self = mem_alloc(sizeof(*self));
    *self = (struct homes){*config, .timers = config->watches->timers};
    struct homes_limits *limits = &self->config.limits;
    if (limits->page_keys == 0) { limits->page_keys = PAGE_KEYS; }
    if (limits->join_keys == 0) { limits->join_keys = CRDT_COMMIT_KEYS_MAX; }
    if (limits->window == 0) { limits->window = WINDOW; }
    if (limits->size_max == 0) { limits->size_max = UINT64_MAX; }
    buf_init(&self->scratch, SHARD_VALUE_SIZE_MAX + 3 * CRDT_VECTOR_SIZE_MAX);
    return self;
}

void homes_destroy(struct homes *self) {
    while (self->senders != NULL) {
        homes__sender_destroy(self->senders);
    }
    while (self->receivers != NULL) {
        homes__receiver_destroy(self->receivers);
    }
    while (self->transfers != NULL) {
        homes__transfer_destroy(self->transfers);
    }
    ASSERT(self->stats.sending_size == 0);
    ASSERT(self->stats.receiving_size == 0);
    buf_deinit(&self->scratch);
    mem_free(self);
}

struct homes_stats homes_stats(const struct homes *self) {
    return self->stats;
}

enum status homes_on_message(struct homes *self, struct node_id from, struct slice body) {
    struct homes_message message;
    struct bytes *owner = bytes_copy(body);
    const enum status st = homes_message_decode(bytes_slice(owner), &message);
    if (st == STATUS_OK && homes__are_peers(self, message.source, message.target)) {
        if (message.kind == HOMES_SUBSCRIBE) {
            homes__on_subscribe(self, from, &message);
        } else if (message.kind == HOMES_BORROW) {
            homes__on_borrow(self, &message);
        } else {
            homes__on_reply(self, &message, owner);
        }
    }
    bytes_unref(owner);
    return st;
}

void homes__send(struct homes *self, struct node_id to, const struct homes_message *message) {
    struct codec_writer w = codec_rewrite(&self->scratch);
    homes_message_encode(&w, message);
    if (w.status == STATUS_OK) {
        env_send(self->config.watches->env, to, PEER_HOMES, buf_slice(&self->scratch));
    }
}

bool homes__are_peers(const struct homes *self, uint32_t a, uint32_t b) {
    const struct shard_homes homes = self->config.homes_of(self->config.ctx, a);
    for (uint32_t i = 0; i < homes.count; i++) {
        if (homes.keyspaces[i] == b) { return true; }
    }
    return false;
}

uint64_t homes__quarter_retention_ns(const struct homes *self, uint32_t keyspace, uint64_t max_ns) {
    uint8_t prefix[SHARD_KEYSPACE_PREFIX_SIZE];
    shard_keyspace_prefix(keyspace, prefix);
    const uint64_t us =
        self->config.retention_us(self->config.ctx, slice_make(prefix, sizeof(prefix)));
    return us == 0 ? max_ns : min_u64(us / 4, max_ns / 1000) * 1000;
}

uint64_t homes__round_trip_ns(const struct homes *self, struct node_id node) {
    return support_distance_ns(self->config.support, node);
}

bool homes__is_reachable(const struct homes *self, struct node_id node) {
    return node.v != 0 && (node_id_equal(node, self->config.watches->self) ||
                           support_is_answering(self->config.support, node, homes__now(self)));
}

struct node_id homes__choose_node(const struct homes *self, uint32_t keyspace,
                                  struct slice user_key, struct node_id last) {
    uint8_t key[SHARD_KEY_SIZE_MAX];
    const struct shard_descriptor *shard =
        shard_map_find(self->config.watches->map, shard_full_key(keyspace, user_key, key));
    if (shard == NULL) { return (struct node_id){0}; }
    const struct shard_replica *from =
        shard_descriptor_replica(shard, last.v != 0 ? last : shard->leader);
    const uint32_t first = from == NULL ? 0 : (uint32_t)(from - shard->replicas) + (last.v != 0);
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        const struct node_id node = shard->replicas[(first + i) % shard->replica_count].node;
        if (homes__is_reachable(self, node)) { return node; }
    }
    return (struct node_id){0};
}

void homes__set_bytes(struct bytes **field, struct slice value) {
    struct bytes *copy = value.size > 0 ? bytes_copy(value) : NULL;
    bytes_unref(*field);
    *field = copy;
}

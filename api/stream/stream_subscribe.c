// SPDX-License-Identifier: Apache-2.0
// Outbox.Subscribe: the first request opens a subscription, and each may bring answers.
#include "api/stream/effect_wire.h"
#include "api/stream/stream_internal.h"

#include <string.h>

enum { ROOM = 256, ROOM_SIZE = 4 << 20, ROOM_SIZE_MAX = 16 << 20, ANSWERS_MAX = 10000 };
enum { HEARTBEAT_MS_MIN = 100 };
#define LOST_TEXT \
    "some acknowledgments did not reach a leader; their outbox messages may be redelivered"

struct subscriber {
    struct stream stream;  // first
    struct subscription *subscription;
    struct subscription_config config;
    uint64_t confirmed;  // as last sent
    char topic[CATALOG_KEYSPACE_NAME_SIZE_MAX + 1];
};

static void deliver(void *ctx, const struct command_outbox_row *row, uint32_t tries) {
    struct subscriber *self = ctx;
    struct buf *out = stream__out(&self->stream);
    struct proto_writer w;
    if (out != NULL) {
        proto_writer_init(&w, out);
        effect_wire_put(&w, self->topic, row, tries);
    }
    if (out != NULL && w.status == STATUS_OK) {
        stream__charge(&self->stream);
        stream__wake(self);
    } else {
        stream__end(&self->stream, STATUS_OVERLOADED, "too many unread deliveries");
    }
}

static bool has_memory(void *ctx, size_t size) {
    return rpc_pool_admits(rpc_call_of(ctx), RPC_POOL_REPLIES, size);
}

static enum status subscribe(struct subscriber *self, struct slice request, struct err *err) {
    struct subscription_config *config = &self->config;
    const struct catalog_keyspace *keyspace;
    struct slice name = SLICE_EMPTY;
    struct slice topic = SLICE_EMPTY;
    uint32_t heartbeat_ms = 0;
    struct proto_reader r;
    proto_reader_init(&r, request);
    for (struct proto_field field; proto_next(&r, &field);) {
        if (field.number == 1) { name = proto_get_bytes(&r, &field); }
        if (field.number == 2) { config->keyspace = proto_get_uint32(&r, &field); }
        if (field.number == 3) { topic = proto_get_bytes(&r, &field); }
        if (field.number == 4) { config->room = proto_get_uint32(&r, &field); }
        if (field.number == 5) { config->room_size = proto_get_uint32(&r, &field); }
        if (field.number == 9) { heartbeat_ms = proto_get_uint32(&r, &field); }
        if (field.number == 7) {
            config->progress = proto_get_bool(&r, &field) ? stream__wake : NULL;
        }
    }
    if (r.status != STATUS_OK) { return stream__garbage(err); }
    if (config->room > COMMAND_TAKE_ROOM_MAX || config->room_size > ROOM_SIZE_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "room must be at most %d, and room_bytes at most %d", COMMAND_TAKE_ROOM_MAX,
                       ROOM_SIZE_MAX);
    }
    if (heartbeat_ms != 0 && heartbeat_ms < HEARTBEAT_MS_MIN) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "heartbeat_ms must be 0 or at least %d",
                       HEARTBEAT_MS_MIN);
    }
    enum status st = stream__keyspace(&self->stream, name, config->keyspace, &keyspace, err);
    if (st == STATUS_OK) {
        st = stream__permit_span(&self->stream, access_span_of_topic(keyspace->id, topic),
                                 ACCESS_CONSUME, err);
    }
    if (st != STATUS_OK) { return st; }
    *config = (struct subscription_config){keyspace->id,
                                           catalog_topic(keyspace, topic),
                                           config->room != 0 ? config->room : ROOM,
                                           config->room_size != 0 ? config->room_size : ROOM_SIZE,
                                           deliver,
                                           self,
                                           config->progress,
                                           has_memory};
    if (config->topic == 0) { return node_core_not_found(self->stream.core, "topic", topic, err); }
    memcpy(self->topic, keyspace->topics[command_topic_slot(config->topic)], sizeof(self->topic));
    self->subscription = subscription_open(node_core_subscriptions(self->stream.core), config);
    subscription_expect_heartbeats(self->subscription, heartbeat_ms * UINT64_C(1000000));
    return STATUS_OK;
}

static enum status take(struct stream *stream, struct slice request, struct err *err) {
    struct subscriber *self = (struct subscriber *)stream;
    if (self->subscription == NULL && subscribe(self, request, err) != STATUS_OK) {
        return err->status;
    }
    subscription_heard(self->subscription);
    uint8_t key[SHARD_KEY_SIZE_MAX];
    uint32_t count = 0;
    struct proto_reader r;
    shard_keyspace_prefix(self->config.keyspace, key);
    proto_reader_init(&r, request);
    for (struct proto_field field; proto_next(&r, &field);) {
        struct command_act act;
        if (field.number == 8) {
            subscription_received(self->subscription, proto_get_uint(&r, &field));
        }
        if (field.number != 6) { continue; }
        if (effect_wire_answer(proto_get_bytes(&r, &field), self->topic, key, &act, err) !=
            STATUS_OK) {
            err_wrap(err, "answers[%u]", count);
            return err->status;
        }
        if (++count > ANSWERS_MAX) {
            return err_set(err, STATUS_INVALID_ARGUMENT,
                           "answers: at most %d are allowed per message", ANSWERS_MAX);
        }
        act.effect.topic = self->config.topic;
        subscription_answer(self->subscription, &act);
    }
    return r.status == STATUS_OK ? STATUS_OK : stream__garbage(err);
}

static void closed(void *ctx, bool kept) {
    struct subscriber *self = ctx;
    self->subscription = NULL;
    stream__end(&self->stream, kept ? STATUS_OK : STATUS_UNAVAILABLE, LOST_TEXT);
}

static void leave(struct stream *stream) {
    struct subscriber *self = (struct subscriber *)stream;
    if (self->subscription != NULL) {
        subscription_close(self->subscription, closed);
    } else {
        stream__end(stream, STATUS_INVALID_ARGUMENT,
                    "the first message must specify the keyspace and topic");
    }
}

static struct command_topic settings_of(const struct subscriber *self) {
    return catalog_topic_settings(node_core_catalog(self->stream.core), self->config.keyspace,
                                  self->config.topic);
}

static enum status check(struct stream *stream, struct err *err) {
    const struct subscriber *self = (const struct subscriber *)stream;
    if (settings_of(self).deleted) {
        return err_set(err, STATUS_NOT_FOUND, "topic \"%s\" was deleted", self->topic);
    }
    if (self->config.progress != NULL && subscription_has_lost(self->subscription)) {
        return err_set(err, STATUS_UNAVAILABLE, LOST_TEXT);
    }
    return STATUS_OK;
}

static bool fill(struct stream *stream, struct proto_writer *w) {
    struct subscriber *self = (struct subscriber *)stream;
    const bool has_effects = w->buf->size > 0;
    const uint64_t before = self->confirmed;
    proto_put_uint(w, 2, settings_of(self).visibility_ms);
    if (self->config.progress != NULL) {
        self->confirmed = subscription_confirmed(self->subscription);
        proto_put_uint(w, 3, self->confirmed);
        proto_put_uint(w, 4, true);
    }
    return has_effects || self->confirmed != before;
}

static bool is_stalled(const struct stream *stream) {
    return subscription_is_stalled(((const struct subscriber *)stream)->subscription);
}

static void end(struct stream *stream) {
    struct subscriber *self = (struct subscriber *)stream;
    if (self->subscription == NULL) { return; }
    if (stream->canceled) {
        subscription_close(self->subscription, NULL);
    } else {
        subscription_interrupt(self->subscription);
    }
}

static void start(void *ctx, struct rpc_call *call, struct slice request) {
    static const struct stream_kind kind = {take, leave, fill, is_stalled, end, check};
    stream__start(ctx, call, &kind, request);
}

struct rpc_method stream__subscribe_method(struct streams *streams) {
    static const struct rpc_handler handler = {start, stream__on_message, stream__on_half_closed,
                                               STREAM_HANDLERS};
    return (struct rpc_method){
        "/lightcone.v1.Outbox/Subscribe",        RPC_BIDI_STREAM,     .may_be_recalled = true,
        .state_size = sizeof(struct subscriber), .handler = &handler, .ctx = streams};
}

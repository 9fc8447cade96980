// SPDX-License-Identifier: Apache-2.0
// A delivery is one block: the struct, its headers, and a copy of its bytes from the wire.
#include "api/client/follow.h"
#include "api/client/lightcone_stream.h"
#include "dataplane/base/mem.h"

#include <string.h>

enum { ANSWERS_OF_MESSAGE = 1024, ANSWER_OVERHEAD = 32, HEARTBEAT_MS = 1000 };

struct lc_subscription {
    struct lc_follow follow;
    struct proto_reader effects;  // those left of the latest message
    uint32_t visibility_ms;
    uint64_t confirmed;  // by that message; it takes effect after its deliveries
};

struct lc_subscription *lc_subscribe(struct lc_client *client,
                                     const struct lc_subscribe_options *options) {
    struct lc_subscription *self = mem_alloc(sizeof(*self));
    struct proto_writer w;
    lc__follow_init(&self->follow, client, "/lightcone.v1.Outbox/Subscribe", true);
    proto_reader_init(&self->effects, SLICE_EMPTY);
    proto_writer_init(&w, &self->follow.request);
    proto_put_uint(&w, 2, options->keyspace);
    proto_put_uint(&w, 4, options->room);
    proto_put_uint(&w, 5, options->room_bytes);
    proto_put_uint(&w, 7, true);
    proto_put_uint(&w, 9, HEARTBEAT_MS);
    proto_put_bytes(&w, 3,
                    slice_from_string(options->topic));  // last: a node refuses a cut request
    return self;
}

bool lc_subscription_close(struct lc_subscription *self) {
    const bool kept = self == NULL || lc__follow_deinit(&self->follow);
    mem_free(self);
    return kept;
}

// Counts the headers of an Effect; with `out` it lists them too.
static uint32_t take_headers(struct slice effect, struct lc_header *out) {
    struct proto_reader r;
    uint32_t count = 0;
    proto_reader_init(&r, effect);
    for (struct proto_field field; proto_next(&r, &field);) {
        struct proto_fields header;
        if (field.number != 4 || !proto_fields_of(proto_get_bytes(&r, &field), &header)) {
            continue;
        }
        if (out != NULL) { out[count] = (struct lc_header){header.bytes[1], header.bytes[2]}; }
        count++;
    }
    return count;
}

// NULL = it does not decode.
static struct lc_delivery *delivery_of(struct slice message) {
    struct proto_fields waiting;
    struct proto_fields effect;
    if (!proto_fields_of(message, &waiting) || !proto_fields_of(waiting.bytes[1], &effect) ||
        effect.bytes[2].size == 0) {
        return NULL;
    }
    const uint32_t count = take_headers(waiting.bytes[1], NULL);
    struct lc_delivery *self =
        mem_alloc(sizeof(*self) + count * sizeof(struct lc_header) + message.size);
    struct lc_header *headers = (struct lc_header *)(self + 1);
    message.data = memcpy(headers + count, message.data, message.size);
    (void)proto_fields_of(message, &waiting);
    (void)proto_fields_of(waiting.bytes[1], &effect);
    *self = (struct lc_delivery){
        .effect = {effect.bytes[1], headers, take_headers(waiting.bytes[1], headers),
                   effect.values[5]},
        .key = effect.bytes[2],
        .payload = effect.bytes[3],
        .position = waiting.bytes[2],
        .id = waiting.bytes[3],
        .timestamp = waiting.values[4],
        .tries = (uint32_t)waiting.values[5],
    };
    return self;
}

static enum status next_delivery(struct lc_subscription *self, uint64_t until_ns,
                                 struct lc_delivery **out, struct err *err) {
    struct proto_field field = {0};
    *out = NULL;
    while (field.number != 1) {
        if (proto_next(&self->effects, &field)) { continue; }
        struct slice message;
        struct proto_fields fields;
        if (self->confirmed > 0) { lc__follow_confirm(&self->follow, self->confirmed); }
        self->confirmed = 0;
        const uint64_t beat_ns = lc__follow_beat(&self->follow, HEARTBEAT_MS);
        const enum status st =
            lc__follow_next(&self->follow, beat_ns < until_ns ? beat_ns : until_ns, &message, err);
        if (message.size == 0 && st == STATUS_OK && beat_ns < until_ns) { continue; }
        if (message.size == 0) { return st; }
        if (!proto_fields_of(message, &fields)) { break; }
        self->visibility_ms = (uint32_t)fields.values[2];
        self->confirmed = fields.values[3];
        proto_reader_init(&self->effects, message);
    }
    if (field.number == 1) { *out = delivery_of(proto_get_bytes(&self->effects, &field)); }
    if (*out == NULL) { return err_set(err, STATUS_CORRUPT, "cannot decode a delivery"); }
    self->follow.received++;
    (*out)->visibility_ms = self->visibility_ms;
    return STATUS_OK;
}

static bool has_done_for(const void *ctx, struct slice request) {
    const struct lc_delivery *delivery = ctx;
    struct proto_reader r;
    proto_reader_init(&r, request);
    for (struct proto_field field; proto_next(&r, &field);) {
        struct proto_fields answer;
        struct proto_fields effect;
        if (proto_fields_of(field.bytes, &answer) && answer.values[LC_DONE] != 0 &&
            proto_fields_of(answer.bytes[1], &effect) &&
            slice_equal(effect.bytes[2], delivery->key) &&
            slice_equal(effect.bytes[3], delivery->position)) {
            return true;
        }
    }
    return false;
}

// After a failover, a message can be delivered again before its resent answer has removed it.
enum status lc_subscription_next(struct lc_subscription *self, uint32_t wait_ms,
                                 struct lc_delivery **out, struct err *err) {
    const uint64_t until_ns = lc__follow_until(wait_ms);
    for (;;) {
        const enum status st = next_delivery(self, until_ns, out, err);
        if (*out == NULL || !lc__follow_any_resent(&self->follow, has_done_for, *out)) {
            return st;
        }
        lc_answer(self, &(struct lc_answer){*out, .kind = LC_DONE}, 1);
        lc_delivery_free(*out);
    }
}

void lc_delivery_free(struct lc_delivery *self) {
    mem_free(self);
}

static void put_answer(struct proto_writer *w, const struct lc_answer *answer) {
    const struct lc_delivery *delivery = answer->delivery;
    const struct slice reason =
        answer->reason == NULL
            ? SLICE_EMPTY
            : slice_make(answer->reason, strnlen(answer->reason, LC_TEXT_SIZE_MAX));
    const size_t outer = proto_open(w, 6, delivery->key.size + ANSWER_OVERHEAD);
    const size_t inner = proto_open(w, 1, delivery->key.size + ANSWER_OVERHEAD);
    proto_put_bytes(w, 2, delivery->key);
    proto_put_bytes(w, 3, delivery->position);
    proto_close(w, inner);
    if (answer->kind == LC_REFUSED) {
        proto_put_bytes_always(w, LC_REFUSED, reason);
    } else if (answer->kind == LC_LATER || answer->kind == LC_UNSTARTED) {
        proto_put_uint_always(w, LC_LATER, answer->later_ms);
        proto_put_bytes(w, 6, reason);
        proto_put_uint(w, 7, answer->kind == LC_UNSTARTED);
    } else {
        proto_put_uint(w, answer->kind, true);
    }
    proto_put_uint(w, 8, delivery->tries);
    proto_close(w, outer);
}

void lc_answer(struct lc_subscription *self, const struct lc_answer *answers, uint32_t count) {
    struct buf message;
    buf_init(&message, LC_MESSAGE_SIZE_MAX);
    for (uint32_t i = 0; i < count;) {
        struct proto_writer w;
        const uint32_t first = i;
        buf_reset(&message);
        proto_writer_init(&w, &message);
        do {
            put_answer(&w, &answers[i++]);
        } while (i < count && i % ANSWERS_OF_MESSAGE != 0);
        if (w.status == STATUS_OK) {
            lc__follow_send(&self->follow, buf_slice(&message), i - first);
        }
    }
    buf_deinit(&message);
}

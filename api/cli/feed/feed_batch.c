// SPDX-License-Identifier: Apache-2.0
// Kafka gets one record per event, but only one per key at a time, so that a failure cannot reorder
// a key. Other sinks get one request at a time, with many events.
#include "api/cli/base/key.h"
#include "api/cli/base/progress.h"
#include "api/cli/base/text.h"
#include "api/cli/feed/feed_internal.h"
#include "api/cli/session/change_json.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/hex.h"
#include "dataplane/base/minmax.h"

enum { KEY_SHOWN = 40 };

bool feed__batch_is_full(const struct feed_batch *self) {
    return self->count == FEED_BATCH_COUNT_MAX || self->bytes.size >= FEED_BATCH_SIZE_FULL;
}

void feed__batch_add(struct feed_batch *self, struct slice key, json_t *object,
                     uint32_t partition) {
    ASSERT(!feed__batch_is_full(self));
    const size_t offset = self->bytes.size;
    text_add(&self->bytes, key);
    change_json_dump(&self->bytes, object, JSON_COMPACT);
    self->events[self->count++] = (struct feed_event){
        offset, key.size, self->bytes.size - offset - key.size, .partition = partition};
}

static void start(struct feed_batch *self, struct parcel *parcel, struct lc_delivery *delivery) {
    parcel->delivery = delivery;
    parcel->is_feed = true;
    parcel->attempt = (struct breaker_attempt){.sent_ns = progress_now_ns()};
    self->sink->start(self->sink, parcel);
}

// Names the event if the receiver may have refused it for its content.
static enum status explain(const struct parcel *parcel, const struct lc_delivery *event,
                           struct err *err) {
    const enum breaker_result result = parcel->attempt.result;
    if ((result != BREAKER_INVALID && result != BREAKER_REJECTED) || event->key.size == 0) {
        return err_set(err, STATUS_UNAVAILABLE, "cannot deliver: %s", parcel->reason);
    }
    struct buf key;
    buf_init(&key, TEXT_BUF_MAX);
    key_escape(&key, slice_make(event->key.data, min_u64(event->key.size, KEY_SHOWN)));
    (void)err_set(err, STATUS_UNAVAILABLE,
                  "the receiver refuses the event of key %.60s (%zu bytes): %.60s; %s",
                  text_string(&key), event->payload.size, parcel->reason,
                  result == BREAKER_INVALID
                      ? "raise message.max.bytes in --kafka-config, and the topic's limit"
                      : "the feed waits until it is accepted");
    buf_deinit(&key);
    return STATUS_UNAVAILABLE;
}

static bool is_delivered(const struct feed_event *event) {
    return event == NULL || event->parcel.attempt.result == BREAKER_DELIVERED;
}

static void link_keys(struct feed_batch *self) {
    for (uint32_t i = 0; i < self->count; i++) {
        struct feed_event *it = &self->events[i];
        for (uint32_t j = i; j > 0 && it->previous == NULL && it->key_size > 0; j--) {
            const struct feed_event *other = &self->events[j - 1];
            if (slice_equal(other->delivery.key, it->delivery.key)) { it->previous = other; }
        }
        if (!is_delivered(it)) { it->parcel.attempt = (struct breaker_attempt){0}; }
    }
}

static enum status send_records(struct feed_batch *self, struct err *err) {
    struct feed_event *const end = self->events + self->count;
    link_keys(self);
    for (bool is_busy = true; is_busy;) {
        self->sink->work(self->sink);
        is_busy = false;
        for (struct feed_event *it = self->events; it < end; it++) {
            if (it->parcel.attempt.sent_ns == 0 && is_delivered(it->previous)) {
                it->parcel.partition = it->partition;
                start(self, &it->parcel, &it->delivery);
            }
            is_busy |=
                it->parcel.attempt.sent_ns != 0 && it->parcel.attempt.result == BREAKER_PENDING;
        }
    }
    for (const struct feed_event *it = self->events; it < end; it++) {
        if (!is_delivered(it)) { return explain(&it->parcel, &it->delivery, err); }
    }
    return STATUS_OK;
}

// Sends the next `count` events, as JSON lines or as an array.
static void send_request(struct feed_batch *self, uint32_t count, struct parcel *parcel) {
    const bool as_lines = self->sink->takes_lines;
    struct buf body;
    buf_init(&body, TEXT_BUF_MAX);
    for (uint32_t i = 0; i < count; i++) {
        text_add_string(&body, as_lines ? "" : i == 0 ? "[" : ",");
        text_add(&body, self->events[self->delivered + i].delivery.payload);
        text_add_string(&body, as_lines ? "\n" : i + 1 == count ? "]" : "");
    }
    if (self->id[0] == '\0') {
        uint8_t random[LC_TXN_ID_SIZE];
        lc_txn_id_make(random);
        (void)hex_format(random, sizeof(random), self->id);
    }
    struct lc_delivery request = {.payload = buf_slice(&body), .id = slice_from_string(self->id)};
    start(self, parcel, &request);
    while (parcel->attempt.result == BREAKER_PENDING) {
        self->sink->work(self->sink);
    }
    buf_deinit(&body);
}

// Halving a rejected request finds the receiver's size limit, or the one event that it refuses.
static enum status send_requests(struct feed_batch *self, struct err *err) {
    if (self->request_count == 0) { self->request_count = self->count; }
    while (self->delivered < self->count) {
        const uint32_t count =
            (uint32_t)min_u64(self->request_count, self->count - self->delivered);
        struct parcel parcel = {0};
        send_request(self, count, &parcel);
        if (parcel.attempt.result == BREAKER_DELIVERED) {
            self->delivered += count;
        } else if (parcel.attempt.result == BREAKER_REJECTED && count > 1) {
            self->request_count = count / 2;
        } else {
            return explain(&parcel, &self->events[self->delivered].delivery, err);
        }
        self->id[0] = '\0';  // only a retry of the same body keeps its id
    }
    return STATUS_OK;
}

enum status feed__batch_send(struct feed_batch *self, struct err *err) {
    for (struct feed_event *it = self->events; it < self->events + self->count; it++) {
        const uint8_t *key = self->bytes.data + it->offset;
        it->delivery.key = slice_make(key, it->key_size);
        it->delivery.payload = slice_make(key + it->key_size, it->line_size);
    }
    const enum status st =
        self->sink->count_partitions != NULL ? send_records(self, err) : send_requests(self, err);
    if (st != STATUS_OK) { return st; }
    self->count = self->delivered = self->request_count = 0;
    buf_reset(&self->bytes);
    return STATUS_OK;
}

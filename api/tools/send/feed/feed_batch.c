// SPDX-License-Identifier: Apache-2.0
// Kafka gets one record per event. Other sinks get one request at a time, with many events.
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/progress.h"
#include "api/toolkit/base/runner.h"
#include "api/toolkit/base/text.h"
#include "api/tools/send/feed/feed_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/hex.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/utf8.h"

enum { KEY_SHOWN = 40, NS_PER_MS = 1000000 };

bool feed__batch_is_full(const struct feed_batch *self) {
    return self->count == FEED_BATCH_COUNT_MAX || self->bytes.size >= FEED_BATCH_SIZE_FULL;
}

void feed__batch_add(struct feed_batch *self, struct slice key, struct slice line,
                     const struct feed_event *event) {
    ASSERT(!feed__batch_is_full(self));
    const size_t offset = self->bytes.size;
    text_add(&self->bytes, key);
    text_add(&self->bytes, line);
    struct feed_event *added = &self->events[self->count++];
    *added = *event;
    added->offset = offset;
    added->key_size = key.size;
    added->line_size = self->bytes.size - offset - key.size;
}

static void start(struct feed_batch *self, struct parcel *parcel, struct lc_delivery *delivery) {
    parcel->delivery = delivery;
    parcel->is_feed = true;
    parcel->attempt = (struct breaker_attempt){.sent_ns = progress_now_ns()};
    self->sink->start(self->sink, parcel);
}

static bool is_refused(const struct parcel *parcel) {
    return parcel->attempt.result == BREAKER_INVALID || parcel->attempt.result == BREAKER_REJECTED;
}

// Names the event if it may be the cause. `event` is NULL if the parcel had several.
static enum status explain(const struct parcel *parcel, const struct feed_event *event,
                           struct err *err) {
    const enum breaker_result result = parcel->attempt.result;
    if (result == BREAKER_UNAVAILABLE || result == BREAKER_UNREACHABLE || event == NULL ||
        event->id[0] == '\0') {
        return err_set(err, STATUS_UNAVAILABLE, "cannot deliver: %s", parcel->reason);
    }
    struct buf key;
    buf_init(&key, TEXT_BUF_MAX);
    key_escape(&key, slice_make(event->delivery.key.data, min_u64(event->key_size, KEY_SHOWN)));
    // Escapes may have lengthened it. A job's problem is stored outside the keyspace's regions, and
    // is shown to users without a grant.
    key.size = runner_is_present() ? 0 : min_u64(key.size, KEY_SHOWN);
    while (!utf8_is_valid(buf_slice(&key))) {
        key.size--;
    }
    (void)err_set(err, STATUS_UNAVAILABLE,
                  "%s the event%s%s (%zu bytes): %.45s; %s, or drop it with --skip %s",
                  is_refused(parcel) ? "the receiver refuses" : "cannot deliver",
                  key.size > 0 ? " of key " : "", text_string(&key), event->line_size,
                  parcel->reason,
                  result == BREAKER_INVALID ? "raise message.max.bytes and the topic's limit"
                                            : "fix the receiver",
                  event->id);
    buf_deinit(&key);
    return STATUS_UNAVAILABLE;
}

// --- Records

static bool is_delivered(const struct feed_event *event) {
    return event == NULL || event->parcel.attempt.result == BREAKER_DELIVERED;
}

// A record that follows an undelivered one is sent again in any case, so that it ends up last.
static void prepare_records(struct feed_batch *self) {
    for (uint32_t i = 0; i < self->count; i++) {
        struct feed_event *it = &self->events[i];
        for (uint32_t j = i; !it->is_linked && j > 0 && it->previous == NULL && it->key_size > 0;
             j--) {
            const struct feed_event *other = &self->events[j - 1];
            if (slice_equal(other->delivery.key, it->delivery.key)) { it->previous = other; }
        }
        it->is_linked = true;
        if (is_delivered(it) && is_delivered(it->previous)) { continue; }
        it->parcel = (struct parcel){.partition = it->partition,
                                     .is_tombstone = it->line_size == 0,
                                     .goes_alone = self->is_split};
    }
}

static bool is_under_way(const struct feed_event *event) {
    return event->parcel.attempt.sent_ns != 0 && event->parcel.attempt.result == BREAKER_PENDING;
}

// Sends each key's next record, or all that remain. Returns one that has failed, preferring one
// that was refused, or NULL.
static const struct feed_event *send_round(struct feed_batch *self, bool sends_all,
                                           const struct wait *lease) {
    struct feed_event *const end = self->events + self->count;
    for (struct feed_event *it = self->events; it < end && !wait_is_over(lease); it++) {
        if (is_delivered(it) || !(sends_all || is_delivered(it->previous))) { continue; }
        start(self, &it->parcel, &it->delivery);
        if (sends_all && !is_under_way(it)) { break; }  // the sink cannot see this gap
    }
    const struct feed_event *failed = NULL;
    for (const struct feed_event *it = self->events; it < end; it++) {
        while (is_under_way(it)) {
            self->sink->work(self->sink);
        }
        if (it->parcel.attempt.sent_ns == 0 || is_delivered(it)) { continue; }
        if (failed == NULL || (is_refused(&it->parcel) && !is_refused(&failed->parcel))) {
            failed = it;
        }
    }
    return failed;
}

// Two rounds suffice, however often a key has changed. A broker accepts any sequence number from a
// producer that it does not know, so only after the first round can it refuse to leave a gap.
static enum status send_records(struct feed_batch *self, const struct wait *lease,
                                struct err *err) {
    prepare_records(self);
    const struct feed_event *failed = send_round(self, false, lease);
    if (failed == NULL && !self->is_split) { failed = send_round(self, true, lease); }
    while (self->delivered < self->count && is_delivered(&self->events[self->delivered])) {
        self->delivered++;
    }
    if (failed == NULL) { return STATUS_OK; }
    if (self->is_split || !is_refused(&failed->parcel)) {
        return explain(&failed->parcel, failed, err);
    }
    self->is_split = true;
    return STATUS_OK;
}

// --- Requests

// Sends the next `count` events, as JSON lines or as an array.
static void post(struct feed_batch *self, uint32_t count, struct parcel *parcel) {
    const bool as_lines = self->sink->takes_lines;
    struct buf body;
    buf_init(&body, TEXT_BUF_MAX);
    for (uint32_t i = 0; i < count; i++) {
        text_add_string(&body, as_lines ? "" : i == 0 ? "[" : ",");
        text_add(&body, self->events[self->delivered + i].delivery.payload);
        text_add_string(&body, as_lines ? "\n" : i + 1 == count ? "]" : "");
    }
    struct lc_delivery request = {.payload = buf_slice(&body),
                                  .id = slice_from_string(self->request_id)};
    start(self, parcel, &request);
    while (parcel->attempt.result == BREAKER_PENDING) {
        self->sink->work(self->sink);
    }
    buf_deinit(&body);
}

// Only a retry of the same body keeps its ID.
static struct feed_request plan_request(struct feed_batch *self) {
    struct feed_request request = {0};
    for (uint32_t i = self->delivered; i < self->count; i++) {
        const size_t size = request.size + self->events[i].line_size;
        request.is_full = request.count > 0 && self->limit.size > 0 && size > self->limit.size;
        if (request.is_full) { break; }
        request.count++;
        request.size = size;
    }
    if (request.count != self->request_count) {
        uint8_t random[LC_TXN_ID_SIZE];
        lc_txn_id_make(random);
        (void)hex_format(random, sizeof(random), self->request_id);
    }
    self->request_count = request.count;
    return request;
}

static enum status send_request(struct feed_batch *self, struct err *err) {
    struct feed_request request = plan_request(self);
    struct parcel parcel = {0};
    post(self, request.count, &parcel);
    request.is_slow =
        (progress_now_ns() - parcel.attempt.sent_ns) / NS_PER_MS > self->timeout_ms / 2;
    request.is_rejected = parcel.attempt.result == BREAKER_REJECTED;
    self->retry_after_ms = parcel.attempt.retry_after_ms;
    if (parcel.attempt.result == BREAKER_DELIVERED) {
        feed__limit_succeed(&self->limit, request);
        self->delivered += request.count;
        self->request_count = 0;
        return STATUS_OK;
    }
    const bool has_shrunk = parcel.may_be_too_large && feed__limit_fail(&self->limit, request);
    if (has_shrunk && request.is_rejected && self->retry_after_ms == 0) { return STATUS_OK; }
    return explain(&parcel, request.count == 1 ? &self->events[self->delivered] : NULL, err);
}

enum status feed__batch_send(struct feed_batch *self, const struct wait *lease, struct err *err) {
    for (struct feed_event *it = self->events; it < self->events + self->count; it++) {
        const uint8_t *key = self->bytes.data + it->offset;
        it->delivery.key = slice_make(key, it->key_size);
        it->delivery.payload = slice_make(key + it->key_size, it->line_size);
    }
    const enum status st = self->sink->count_partitions != NULL ? send_records(self, lease, err)
                                                                : send_request(self, err);
    if (self->delivered < self->count) { return st; }
    self->count = self->delivered = 0;
    self->is_split = false;
    buf_reset(&self->bytes);
    return STATUS_OK;
}

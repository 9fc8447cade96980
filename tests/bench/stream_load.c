// SPDX-License-Identifier: Apache-2.0
// Measures deliveries and changes through liblightcone, in the keyspace `bench`. Prints one line of
// JSON.
//
//   deliver  N effects are between the start of their commit and their answer
//   drain    answers what waits with `done`, with room for N, until no more comes
//   park     the same with `later`, for an hour
//   watch    puts a key every N ms, and watches the whole keyspace
//
// A latency runs from the start of the commit, which the payload holds, to the receiver.
#include "api/client/lightcone_stream.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/obs/histogram.h"
#include "tests/bench/program.h"

#include <stdio.h>
#include <string.h>

enum { ROOM_MAX = 4096, MS = 1000000, QUIET_MS = 3000, HOUR_MS = 3600000, PAYLOAD_SIZE = 100 };

struct load {
    struct lc_client *client;
    uint32_t keyspace;
    const char *topic;
    uint32_t n;
    uint64_t begin_ns;
    uint64_t last_ns;  // of an arrival
    uint64_t end_ns;
    uint64_t count;
    struct histogram latency;
};

static void on_committed(void *ctx, const struct lc_result *result) {
    (void)ctx;
    if (result->status != STATUS_OK && result->status != STATUS_CANCELLED &&
        result->status != STATUS_UNKNOWN_OUTCOME) {
        FATAL("a commit failed: %s", status_text(result->status));
    }
}

static void commit(const struct load *self, enum lc_mutation_kind kind) {
    const uint64_t now_ns = program_now_ns();
    const uint64_t key = hash64_u64(now_ns) & ~UINT64_C(1);  // not FF FF
    uint8_t payload[PAYLOAD_SIZE] = {0};
    memcpy(payload, &now_ns, sizeof(now_ns));
    const struct lc_mutation mutation = {kind,
                                         slice_make(&key, sizeof(key)),
                                         {payload, sizeof(payload)},
                                         .effect = {.topic = slice_from_string(self->topic)}};
    const enum status st =
        lc_commit(self->client,
                  &(struct lc_commit){self->keyspace, .mutations = &mutation, .mutation_count = 1},
                  &(struct lc_call){.done = on_committed});
    ASSERT(st == STATUS_OK);
}

static void arrived(struct load *self, struct slice payload) {
    uint64_t sent_ns = 0;
    self->count++;
    self->last_ns = program_now_ns();
    if (payload.size == PAYLOAD_SIZE) { memcpy(&sent_ns, payload.data, sizeof(sent_ns)); }
    if (sent_ns >= self->begin_ns) { histogram_record(&self->latency, self->last_ns - sent_ns); }
}

// Answers for the deliveries that have come. Returns their number.
static uint32_t answer(struct load *self, struct lc_subscription *subscription,
                       enum lc_answer_kind kind) {
    static struct lc_delivery *deliveries[ROOM_MAX];
    static struct lc_answer answers[ROOM_MAX];
    struct err err;
    uint32_t count = 0;
    for (; count < self->n; count++) {
        if (lc_subscription_next(subscription, count == 0 ? QUIET_MS : 0, &deliveries[count],
                                 &err) != STATUS_OK) {
            FATAL("%s", err.message);
        }
        if (deliveries[count] == NULL) { break; }
        arrived(self, deliveries[count]->payload);
        answers[count] = (struct lc_answer){deliveries[count], kind, HOUR_MS, NULL};
    }
    lc_answer(subscription, answers, count);
    for (uint32_t i = 0; i < count; i++) {
        lc_delivery_free(deliveries[i]);
    }
    return count;
}

static void consume(struct load *self, bool emits, enum lc_answer_kind kind) {
    struct lc_subscription *subscription =
        lc_subscribe(self->client, &(struct lc_subscribe_options){self->keyspace, self->topic,
                                                                  emits ? 0 : self->n, 0});
    uint64_t emitted = 0;
    do {
        for (; emits && emitted < self->count + self->n && self->last_ns < self->end_ns;
             emitted++) {
            commit(self, LC_EMIT);
        }
    } while ((!emits || self->count < emitted) && answer(self, subscription, kind) > 0);
    if (!lc_subscription_close(subscription) || self->count < emitted) {
        FATAL("effects or answers are missing");
    }
}

static void watch(struct load *self) {
    struct lc_watch *stream =
        lc_watch_open(self->client, &(struct lc_watch_options){.keyspace = self->keyspace});
    uint64_t puts = 0;
    for (uint64_t due_ns = 0; due_ns < self->end_ns || self->latency.count < puts;) {
        struct lc_changes changes;
        struct err err;
        if (lc_watch_next(stream, 1, &changes, &err) != STATUS_OK) { FATAL("%s", err.message); }
        for (uint32_t i = 0; i < changes.count; i++) {
            arrived(self, changes.items[i].row.value);
        }
        if (changes.resolved == 0 || due_ns >= self->end_ns || program_now_ns() < due_ns) {
            continue;
        }
        commit(self, LC_PUT);
        puts++;
        due_ns = program_now_ns() + (uint64_t)self->n * MS;
    }
    lc_watch_close(stream);
}

int main(int argc, char **argv) {
    static struct load self = {.topic = "t"};
    const char *addresses[LC_ADDRESSES_MAX];
    struct lc_config config = {.addresses = addresses};
    uint32_t seconds = 0;
    struct err err;
    if (argc != 5 || strstr("deliver drain park watch", argv[2]) == NULL ||
        !program_addresses(argv[1], LC_ADDRESSES_MAX, addresses, &config.address_count) ||
        !program_number(argv[3], 1, ROOM_MAX, &self.n) ||
        !program_number(argv[4], 1, 3600, &seconds)) {
        (void)fputs("usage: stream_load ADDRESSES deliver|drain|park|watch N SECONDS\n", stderr);
        return 2;
    }
    if (lc_connect(&config, &self.client, &err) != STATUS_OK ||
        lc_keyspace(self.client, "bench", &self.keyspace, &err) != STATUS_OK) {
        FATAL("%s", err.message);
    }
    histogram_init(&self.latency);
    self.begin_ns = program_now_ns();
    self.end_ns = self.begin_ns + UINT64_C(1000) * MS * seconds;
    if (strcmp(argv[2], "watch") == 0) {
        watch(&self);
    } else {
        consume(&self, strcmp(argv[2], "deliver") == 0,
                strcmp(argv[2], "park") == 0 ? LC_LATER : LC_DONE);
    }
    lc_close(self.client);
    printf("{\"ops\": %.0f, \"ops_s\": %.0f, \"p50_us\": %.0f, \"p99_us\": %.0f}\n",
           (double)self.count, (double)self.count * 1e9 / (double)(self.last_ns - self.begin_ns),
           (double)histogram_percentile(&self.latency, 50) / 1e3,
           (double)histogram_percentile(&self.latency, 99) / 1e3);
    return 0;
}

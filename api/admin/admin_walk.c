// SPDX-License-Identifier: Apache-2.0
// The shard map only cuts the keyspace into parts. Each part then follows the keys that its
// responses name, so a split hides nothing, and it ends at its own end, so a merge repeats nothing.
#include "api/admin/admin_round.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"
#include "txn/command/command_retain.h"

#include <string.h>

// One leader may get all the requests of a round in the same turn, so they share a budget.
enum { ROUND_RECORDS = 16384, PAGE_RECORDS_MAX = 4096 };

struct part {
    struct admin_request request;  // first
    struct command_outbox next;    // a fence order uses its range only; no key = the part is done
    uint8_t key[SHARD_KEY_SIZE_MAX];
    uint8_t end[SHARD_KEY_SIZE_MAX];
};

struct admin_walk {
    struct admin_round round;  // first
    enum gateway_rate_mode rate_mode;
    struct router_call *request;
    struct slice resume;  // where the next request must begin; empty = anywhere
    struct slice rest;    // the first key that no part has had; empty = none is left
    struct slice end;
    uint32_t part_count;  // in progress; they come first, in key order
    struct part *parts[ADMIN_ROUND_MAX];
    // Of the current round.
    struct hlc_ts latest;
    struct command_tally tallies[COMMAND_TOPICS_MAX];
    uint8_t rest_bytes[SHARD_KEY_SIZE_MAX];
    uint8_t end_bytes[SHARD_KEYSPACE_PREFIX_SIZE];
};

static struct slice copy_key(struct slice key, uint8_t out[SHARD_KEY_SIZE_MAX]) {
    ASSERT(key.size <= SHARD_KEY_SIZE_MAX);
    return key.size > 0 ? slice_make(memmove(out, key.data, key.size), key.size) : SLICE_EMPTY;
}

// --- Responses

static enum status take_response(struct admin_walk *self, struct part *part, struct slice payload) {
    if (self->request->kind == COMMAND_TALLY) {
        return command_tally_add(payload, self->tallies, &part->next);
    }
    struct command_space space = {0};
    const enum status st = command_space_decode(payload, &space);
    part->next.from.key = space.end;
    command_held_deinit(&space.held);
    return st;
}

static void on_answer(struct admin_round *round, struct admin_request *request,
                      const struct router_result *result) {
    struct admin_walk *self = (struct admin_walk *)round;
    struct part *part = (struct part *)request;
    if (result->status != STATUS_OK) {
        admin__round_fail(round, result);
    } else if (take_response(self, part, result->payload) != STATUS_OK) {
        admin__round_fail_corrupt(round);
    } else {
        const struct slice key = part->next.from.key;
        const bool is_done = slice_compare(key, part->next.end) >= 0;
        part->next.from.key = is_done ? SLICE_EMPTY : copy_key(key, part->key);
        self->latest = hlc_larger(self->latest, result->certificate.timestamp);
    }
}

// Keeps their memory behind the others, for later parts.
static void retire_finished_parts(struct admin_walk *self) {
    uint32_t kept = 0;
    for (uint32_t i = 0; i < self->part_count; i++) {
        struct part *part = self->parts[i];
        if (part->next.from.key.size == 0) { continue; }
        self->parts[i] = self->parts[kept];
        self->parts[kept++] = part;
    }
    self->part_count = kept;
}

static void on_end(struct admin_round *round) {
    struct admin_walk *self = (struct admin_walk *)round;
    if (round->failure.status != STATUS_OK) {
        self->resume = SLICE_EMPTY;
        self->request->done(self->request, &round->failure);
        return;
    }
    retire_finished_parts(self);
    self->resume = self->part_count > 0 ? self->parts[0]->next.from.key : self->rest;
    struct codec_writer w = codec_rewrite(&round->call->payload);
    if (self->request->kind == COMMAND_TALLY) {
        command_tally_encode(&w, self->tallies, &(struct command_effect){.key = self->resume});
    } else {
        command_space_encode(&w, &(struct command_space){.end = self->resume});
    }
    self->request->done(self->request,
                        &(struct router_result){w.status, .certificate.timestamp = self->latest,
                                                .payload = buf_slice(w.buf)});
}

// --- Requests

static void add_part(struct admin_walk *self) {
    struct admin_call *call = self->round.call;
    struct part **slot = &self->parts[self->part_count++];
    if (*slot == NULL) { *slot = admin__alloc(call, sizeof(**slot)); }
    struct part *part = *slot;
    part->next = (struct command_outbox){
        .from.key = copy_key(self->rest, part->key),
        .end = copy_key(admin__shard_end(call, self->rest, self->end), part->end)};
    const bool is_last = slice_equal(part->next.end, self->end);
    self->rest = is_last ? SLICE_EMPTY : copy_key(part->next.end, self->rest_bytes);
}

static void send_part(struct admin_walk *self, struct part *part) {
    struct buf *payload = &self->round.call->payload;
    struct codec_writer w;
    codec_writer_init(&w, payload);  // a fence order is the same for all
    if (self->request->kind == COMMAND_TALLY) {
        part->next.limit = (uint32_t)min_u64(ROUND_RECORDS / self->part_count, PAGE_RECORDS_MAX);
        w = codec_rewrite(payload);
        command_outbox_encode(&w, &part->next);
    }
    part->request.router = (struct router_call){self->request->kind, part->next.from.key,
                                                .deadline_ns = self->request->deadline_ns};
    admin__round_send(&self->round, &part->request, &w);
}

void admin__walk_step(struct admin_walk *self, struct router_call *request) {
    ASSERT(request->kind == COMMAND_TALLY || request->kind == COMMAND_RETAIN);
    ASSERT_IF(self->resume.size > 0, slice_equal(request->key, self->resume));
    if (self->resume.size == 0) {
        self->part_count = 0;
        self->rest = copy_key(request->key, self->rest_bytes);
        self->end = command_keyspace_end(self->rest, self->end_bytes);
    }
    self->request = request;
    self->latest = HLC_ZERO;
    memset(self->tallies, 0, sizeof(self->tallies));
    while (self->part_count < ADMIN_ROUND_MAX && self->rest.size > 0) {
        add_part(self);
    }
    admin__round_begin(&self->round, self->rate_mode);
    for (uint32_t i = 0; i < self->part_count && self->round.failure.status == STATUS_OK; i++) {
        send_part(self, self->parts[i]);
    }
    admin__round_close(&self->round);
}

struct admin_walk *admin__walk_create(struct admin_call *call, enum gateway_rate_mode rate_mode) {
    struct admin_walk *self = admin__alloc(call, sizeof(*self));
    self->round = (struct admin_round){call, .on_answer = on_answer, .on_end = on_end};
    self->rate_mode = rate_mode;
    return self;
}

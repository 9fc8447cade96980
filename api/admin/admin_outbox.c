// SPDX-License-Identifier: Apache-2.0
// Outbox.Show: the shards' pages in key order, written into the answer until that is full.
// `resume` is a position and a user key.
//
// A round asks for the page that is needed next, and reads ahead in the following shards. Reading
// ahead is wasted behind a shard with several pages, so a round grows only while none had them.
#include "api/admin/admin_access.h"
#include "api/admin/admin_round.h"
#include "api/rpc/admission.h"
#include "api/stream/effect_wire.h"
#include "dataplane/base/minmax.h"
#include "dataplane/loop/clock.h"
#include "txn/command/command_outbox.h"

#include <string.h>

enum { EFFECTS_DEFAULT = 1000, ANSWER_FULL_SIZE = 3 << 20 };
enum { PAGES_MAX = 32, PAGES_GROWTH = 4, AHEAD_EFFECTS_MIN = 16 };
// No further page is begun after this time, so that a long range ends within usual deadlines.
#define GATHER_NS UINT64_C(1000000000)

struct page {
    struct admin_request request;  // first
    struct bytes *start;
    struct bytes *rows;  // NULL = they are missing
};

struct show {
    struct admin_round round;  // first
    struct page pages[PAGES_MAX];
    uint32_t page_count;
    uint32_t pages_wanted;
    size_t held_size;            // of the pages' rows
    struct command_outbox next;  // its limit is what the answer still takes
    struct proto_writer w;
    uint64_t until_ns;
    uint8_t key[SHARD_KEY_SIZE_MAX];
    uint8_t end[SHARD_KEYSPACE_PREFIX_SIZE];
};

static void reply(struct admin_call *call) {
    struct show *self = call->progress;
    if (self->next.from.key.size > 0) {
        uint8_t resume[COMMAND_POSITION_SIZE + SHARD_USER_KEY_SIZE_MAX];
        const struct slice key = shard_user_key(self->next.from.key);
        command_position_store(self->next.from.after, resume);
        memcpy(resume + COMMAND_POSITION_SIZE, key.data, key.size);
        proto_put_bytes(&self->w, 2, slice_make(resume, COMMAND_POSITION_SIZE + key.size));
    }
    if (self->w.status != STATUS_OK) {
        admin__fail(call, self->w.status, NULL, "out of memory for the response");
        return;
    }
    if (rpc_refuse_reply(call->call, call->answer.size)) { return; }
    rpc_reply(call->call, buf_slice(&call->answer));
}

static bool is_full(const struct show *self) {
    return self->next.limit == 0 || self->w.buf->size >= ANSWER_FULL_SIZE;
}

static enum status take_page(struct admin_call *call, struct slice page) {
    const Lightcone__V1__OutboxShowRequest *request = (const void *)call->request;
    struct show *self = call->progress;
    struct command_outbox_place next = {0};
    struct command_outbox_row row;
    struct codec_reader r;
    codec_reader_init(&r, page);
    while (!is_full(self) && command_outbox_next(&r, &row)) {
        effect_wire_put(&self->w, request->topic, &row, 0);
        self->next.limit--;
        next = (struct command_outbox_place){row.key,
                                             request->ready ? COMMAND_POSITION_LAST : row.position};
    }
    if (!is_full(self) && command_outbox_end_decode(&r, &next) != STATUS_OK) {
        return STATUS_CORRUPT;
    }
    if (next.key.size > 0) { memcpy(self->key, next.key.data, next.key.size); }
    self->next.from =
        (struct command_outbox_place){slice_make(self->key, next.key.size), next.after};
    return STATUS_OK;
}

static void ask(struct admin_call *call);

// A page that was read ahead may be missing. Its shard then comes first in a later round.
static void on_page(struct admin_round *round, struct admin_request *request,
                    const struct router_result *result) {
    struct show *self = (struct show *)round;
    struct page *page = (struct page *)request;
    const bool is_needed = page == &self->pages[0];
    if (result->status != STATUS_OK) {
        if (is_needed) { admin__round_fail(round, result); }
    } else if (is_needed || self->held_size < ANSWER_FULL_SIZE) {
        page->rows = bytes_copy(result->payload);
        self->held_size += result->payload.size;
    }
}

static bool is_next(const struct show *self, const struct page *page) {
    static const struct command_position first;
    return page == &self->pages[0] || (slice_equal(self->next.from.key, bytes_slice(page->start)) &&
                                       command_position_compare(self->next.from.after, first) == 0);
}

static void on_round_end(struct admin_round *round) {
    struct show *self = (struct show *)round;
    const struct page *page = self->pages;
    const struct page *end = page + self->page_count;
    for (; page < end && page->rows != NULL && !is_full(self) && is_next(self, page); page++) {
        if (take_page(round->call, bytes_slice(page->rows)) != STATUS_OK) {
            admin__round_fail_corrupt(round);
            break;
        }
    }
    // A shard that does not respond gets the call's whole time, and then fails the call.
    const bool is_stuck = page < end && page->rows == NULL && is_next(self, page);
    self->pages_wanted =
        page == end ? (uint32_t)min_u64(PAGES_GROWTH * (uint64_t)self->page_count, PAGES_MAX) : 1;
    for (page = self->pages; page < end; page++) {
        bytes_unref(page->start);
        bytes_unref(page->rows);
    }
    if (admin__round_report(round)) { return; }
    if (self->next.from.key.size == 0 || is_full(self) ||
        (loop_monotonic_ns() > self->until_ns && !is_stuck)) {
        reply(round->call);
    } else {
        admin__go_on(round->call, ask);
    }
}

static void ask_for_page(struct show *self, const struct command_outbox *request,
                         uint64_t deadline_ns) {
    struct page *page = &self->pages[self->page_count++];
    *page = (struct page){.start = bytes_copy(request->from.key)};
    page->request.router =
        (struct router_call){COMMAND_OUTBOX, bytes_slice(page->start), .deadline_ns = deadline_ns};
    struct codec_writer w = codec_rewrite(&self->round.call->payload);
    command_outbox_encode(&w, request);
    admin__round_send(&self->round, &page->request, &w);
}

static void ask(struct admin_call *call) {
    struct show *self = call->progress;
    struct err err;
    if (admin__failed(call, command_outbox_check(&self->next, &err), &err)) { return; }
    self->page_count = 0;
    self->held_size = 0;
    admin__round_begin(&self->round, GATEWAY_RATE_NEW);
    ask_for_page(self, &self->next, admin__deadline_ns(call));
    const uint64_t deadline_ns = min_u64(admin__deadline_ns(call), loop_monotonic_ns() + GATHER_NS);
    struct command_outbox ahead = self->next;
    ahead.limit = (uint32_t)max_u64(ahead.limit / self->pages_wanted, AHEAD_EFFECTS_MIN);
    while (self->page_count < self->pages_wanted && self->round.failure.status == STATUS_OK) {
        const struct slice previous = bytes_slice(self->pages[self->page_count - 1].start);
        ahead.from =
            (struct command_outbox_place){.key = admin__shard_end(call, previous, ahead.end)};
        if (slice_equal(ahead.from.key, ahead.end)) { break; }
        ask_for_page(self, &ahead, deadline_ns);
    }
    admin__round_close(&self->round);
}

// False: the call has failed.
static bool take_range(struct admin_call *call, uint32_t keyspace, struct show *self) {
    const Lightcone__V1__OutboxShowRequest *request = (const void *)call->request;
    const ProtobufCBinaryData resume = request->resume;
    ProtobufCBinaryData start = request->start;
    if (resume.len >= COMMAND_POSITION_SIZE) {
        self->next.from.after = command_position_load(resume.data);
        start = (ProtobufCBinaryData){resume.len - COMMAND_POSITION_SIZE,
                                      resume.data + COMMAND_POSITION_SIZE};
    } else if (resume.len > 0) {
        admin__fail(call, STATUS_INVALID_ARGUMENT, "resume",
                    "invalid value: no answer from the server contained it");
        return false;
    }
    if (!admin__full_key(call, keyspace, start, "start", &self->next.from.key)) { return false; }
    self->next.end = command_keyspace_end(self->next.from.key, self->end);
    if (request->end.len > 0 &&
        !admin__full_key(call, keyspace, request->end, "end", &self->next.end)) {
        return false;
    }
    const struct access_span topic =
        access_span_of_topic(keyspace, slice_from_string(request->topic));
    if (admin__covers(call, topic, ACCESS_CONSUME)) {
        return admin__permit(call, topic, ACCESS_CONSUME);
    }
    // Judges the range that is read, which begins where `resume` says.
    return admin__permit(call, access_span_of_range(self->next.from.key, self->next.end),
                         ACCESS_READ);
}

void admin__outbox_show(struct admin_call *call) {
    const Lightcone__V1__OutboxShowRequest *request = (const void *)call->request;
    const struct catalog_keyspace *keyspace =
        admin__keyspace_granted(call, request->keyspace, request->keyspace_id);
    if (keyspace == NULL) { return; }
    struct show *self = admin__alloc(call, sizeof(*self));
    self->next =
        (struct command_outbox){.topic = admin__topic_of(call, keyspace, request->topic),
                                .limit = request->limit == 0 ? EFFECTS_DEFAULT : request->limit,
                                .ready = request->ready};
    if (self->next.topic == 0) { return; }
    if (!take_range(call, keyspace->id, self)) { return; }
    if (request->dead && request->ready) {
        admin__fail(call, STATUS_INVALID_ARGUMENT, "dead", "no dead letter is ready");
        return;
    }
    if (request->ready && keyspace->settings[command_topic_slot(self->next.topic)].paused) {
        rpc_reply(call->call, SLICE_EMPTY);
        return;
    }
    if (request->dead) { self->next.topic |= COMMAND_TOPIC_DEAD; }
    self->round = (struct admin_round){call, .on_answer = on_page, .on_end = on_round_end};
    self->pages_wanted = 1;
    self->until_ns = loop_monotonic_ns() + GATHER_NS;
    proto_writer_init(&self->w, &call->answer);
    call->progress = self;
    ask(call);
}

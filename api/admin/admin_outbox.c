// SPDX-License-Identifier: Apache-2.0
// Outbox.Show: pages of one shard after the other, written into the answer until that is full.
// `resume` is a position and a user key.
#include "api/admin/admin_access.h"
#include "api/rpc/admission.h"
#include "api/stream/effect_wire.h"
#include "dataplane/loop/clock.h"
#include "txn/command/command_outbox.h"

#include <string.h>

enum { EFFECTS_DEFAULT = 1000, ANSWER_FULL_SIZE = 3 << 20 };
// No further page is begun after this time, so that a long range ends within usual deadlines.
#define GATHER_NS UINT64_C(1000000000)

struct show {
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

static void told(struct router_call *router, const struct router_result *result) {
    struct admin_call *call = admin__told(router, result);
    if (call == NULL) { return; }
    const struct show *self = call->progress;
    if (take_page(call, result->payload) != STATUS_OK) {
        admin__fail(call, STATUS_CORRUPT, NULL, "cannot decode the leader's response");
    } else if (self->next.from.key.size == 0 || is_full(self) ||
               loop_monotonic_ns() > self->until_ns) {
        reply(call);
    } else {
        admin__go_on(call, ask);
    }
}

static void ask(struct admin_call *call) {
    const struct show *self = call->progress;
    struct err err;
    struct codec_writer w = codec_rewrite(&call->payload);
    command_outbox_encode(&w, &self->next);
    if (command_outbox_check(&self->next, &err) != STATUS_OK) {
        admin__fail(call, err.status, NULL, err.message);
    } else if (w.status != STATUS_OK) {
        admin__fail(call, w.status, NULL, "out of memory for the request");
    } else {
        admin__read(call, COMMAND_OUTBOX, self->next.from.key, told);
    }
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
    self->until_ns = loop_monotonic_ns() + GATHER_NS;
    proto_writer_init(&self->w, &call->answer);
    call->progress = self;
    ask(call);
}

// SPDX-License-Identifier: Apache-2.0
// Observe reads the leader at the revision of each change, so it skips no value and buffers none.
// If that revision has been compacted, it continues from the present.
#include "api/etcd/core/etcd.h"
#include "api/etcd/core/etcd_internal.h"
#include "dataplane/base/mem.h"

struct observer {
    struct etcd_call inner;  // first
    struct etcd_wait wait;
    struct etcd *etcd;
    struct etcd_stream *stream;  // NULL while it closes
    struct timer timer;
    struct etcd_lock_name name;
    Etcdpb__RangeRequest range;
    int64_t sent_revision;
    bool is_calling;
    bool is_blocked;
};

static void on_close(struct etcd_stream *stream) {
    struct observer *self = stream->state;
    self->stream = NULL;
    if (self->is_calling) { self->inner.cancel(&self->inner); }
    etcd_wait_cancel(&self->wait);
    timer_stop(self->etcd->config.timers, &self->timer);
    etcd__lock_name_deinit(&self->name);
    mem_free(self);
}

static void fail(struct etcd_stream *stream, const struct etcd_error *error) {
    on_close(stream);
    stream->end(stream, error);
}

static void read_after(struct observer *self, uint64_t delay_ns) {
    timer_by(self->etcd->config.timers, &self->timer, etcd_now(self->etcd) + delay_ns);
}

static void on_changed(struct etcd_wait *wait, struct hlc_ts at) {
    struct observer *self = (void *)((char *)wait - offsetof(struct observer, wait));
    self->range.revision = at.v != 0 ? etcd_revision(at) : 0;
    read_after(self, at.v != 0 ? 0 : ETCD_RETRY_NS);
}

static void send_leader(struct observer *self, Etcdpb__KeyValue *leader) {
    Etcdpb__ResponseHeader header = ETCDPB__RESPONSE_HEADER__INIT;
    Etcdpb__LeaderResponse response = ETCDPB__LEADER_RESPONSE__INIT;
    header.revision = self->range.revision;
    response.header = &header;
    response.kv = leader;
    self->is_blocked =
        !self->stream->has_room(self->stream, protobuf_c_message_get_packed_size(&response.base));
    if (self->is_blocked) { return; }
    self->sent_revision = leader->mod_revision;
    self->stream->send(self->stream, &response.base);
}

static void on_leader(struct observer *self, const Etcdpb__RangeResponse *response) {
    Etcdpb__KeyValue *leader = response->n_kvs > 0 ? response->kvs[0] : NULL;
    const bool follows_change = self->range.revision != 0;
    if (!follows_change) { self->range.revision = response->header->revision; }
    if (leader != NULL && (follows_change || leader->mod_revision != self->sent_revision)) {
        send_leader(self, leader);
    }
    if (self->is_blocked) { return; }
    uint8_t key[SHARD_KEY_SIZE_MAX];
    self->wait = (struct etcd_wait){bytes_slice(self->name.start), bytes_slice(self->name.end),
                                    etcd_timestamp(self->range.revision),
                                    .owner = self->inner.caller.owner, .changed = on_changed};
    if (leader != NULL) {
        self->wait.start =
            shard_full_key(self->inner.caller.keyspace, etcd_slice(leader->key), key);
        self->wait.end = SLICE_EMPTY;
    }
    etcd_wait_start(self->etcd, &self->wait);
}

static void on_done(struct etcd_call *inner, ProtobufCMessage *response,
                    const struct etcd_error *error) {
    struct observer *self = (struct observer *)inner;
    self->is_calling = false;
    if (self->stream == NULL) { return; }
    if (error == NULL) {
        on_leader(self, (Etcdpb__RangeResponse *)response);
    } else if (error->code == ETCD_CODE_OUT_OF_RANGE) {
        on_changed(&self->wait, HLC_ZERO);
    } else if (etcd__is_transient(error) && !inner->caller.needs_leader) {
        read_after(self, ETCD_RETRY_NS);
    } else {
        fail(self->stream, error);
    }
}

static void on_timer(void *ctx) {
    struct observer *self = ctx;
    self->inner = (struct etcd_call){self->stream->caller, &self->range.base,
                                     etcd_now(self->etcd) + ETCD_ATTEMPT_NS, .done = on_done};
    self->is_calling = true;
    etcd_kv_range(self->etcd, &self->inner);
}

static void on_open(struct etcd *etcd, struct etcd_stream *stream) {
    struct observer *self = mem_alloc(sizeof(*self));
    *self =
        (struct observer){.etcd = etcd, .stream = stream, .timer = {.fire = on_timer, .ctx = self}};
    stream->state = self;
}

static void on_request(struct etcd_stream *stream, const ProtobufCMessage *request) {
    static const struct etcd_error missing = {ETCD_CODE_INVALID_ARGUMENT,
                                              "lightcone: Observe needs a request with a name"};
    struct observer *self = stream->state;
    const struct etcd_error *error = &missing;
    if (self->name.start != NULL) { return; }
    if (request != NULL) {
        error = etcd__lock_name_init(&self->name, stream->caller.keyspace,
                                     ((const Etcdpb__LeaderRequest *)request)->name);
    }
    if (error != NULL) {
        fail(stream, error);
        return;
    }
    self->range = etcd__lock_holder_request(&self->name);
    read_after(self, 0);
}

static void on_writable(struct etcd_stream *stream) {
    struct observer *self = stream->state;
    if (self->is_blocked) { read_after(self, 0); }
    self->is_blocked = false;
}

const struct etcd_stream_method etcd_election_observe = {on_open, on_request, on_writable,
                                                         on_close};

// SPDX-License-Identifier: Apache-2.0
// Flow control and grants of a stream. While its client is behind, no more requests are read
// either, since each may cause a response.
#include "api/access/access.h"
#include "api/etcd/etcd_server_internal.h"
#include "api/rpc/admission.h"

enum {
    UNSENT_SIZE_MAX = 1 << 20,
    RETRY_NS = 20000000,  // the pool does not announce free space
};

static struct etcd_job *job_of(struct etcd_stream *stream) {
    return (struct etcd_job *)(void *)((char *)stream - offsetof(struct etcd_job, stream));
}

// Aborts the stream if a certificate, grant or token that it relies on is gone.
static bool may_continue(struct etcd_job *self) {
    if (self->failure.status != STATUS_OK) { return false; }
    if (access_is_revoked(rpc_call_of(self))) {
        const enum status st = access_need_again(rpc_call_of(self), &(struct err){0});  // audits it
        etcd__job_abort(self,
                        (struct rpc_error){st, .message = SLICE_LITERAL(ACCESS_REVOKED_TEXT)});
        return false;
    }
    if (self->stream.caller.permits == NULL) { return true; }
    struct access_view view;
    struct err err;
    enum status st = access_need_again(rpc_call_of(self), &err);
    access_view_open(&view, rpc_call_of(self));
    if (st == STATUS_OK) { st = access_need_keyspace(&view, self->stream.caller.keyspace, &err); }
    if (st == STATUS_OK && self->method->rule.effect == PROTO_COMMITS) {
        st = access_need_writer(&view, self->stream.caller.keyspace, &err);
    }
    access_view_close(&view);
    if (st != STATUS_OK) { etcd__job_abort(self, (struct rpc_error){.status = st}); }
    return st == STATUS_OK;
}

// After false, etcd__stream_resume will run.
static bool fits(struct etcd_job *self, size_t size) {
    struct rpc_call *call = rpc_call_of(self);
    const size_t unsent = rpc_unsent(call);
    if (unsent + size <= RPC_SMALL_SIZE ||
        (unsent < UNSENT_SIZE_MAX && rpc_pool_admits(call, RPC_POOL_REPLIES, size))) {
        return true;
    }
    atomic_store(&self->wants_writable, true);
    if (rpc_unsent(call) == 0) {
        const struct etcd *etcd = self->server->etcd;
        timer_by(etcd->config.timers, &self->timer, etcd_now(etcd) + RETRY_NS);
    }
    return false;
}

static bool has_room(struct etcd_stream *stream, size_t size) {
    struct etcd_job *self = job_of(stream);
    if (fits(self, size)) { return true; }
    self->wants_room = true;
    self->wanted_size = size;
    return false;
}

static void send_response(struct etcd_stream *stream, ProtobufCMessage *response) {
    struct etcd_job *self = job_of(stream);
    struct buf packed;
    if (!may_continue(self)) { return; }
    if (etcd__job_pack(self, response, &packed)) {
        rpc_send_take(rpc_call_of(self), &packed);
    } else {
        etcd__job_abort(self, rpc_pool_error(rpc_call_of(self), RPC_POOL_REPLIES));
    }
}

static void read_request(struct etcd_stream *stream) {
    struct etcd_job *self = job_of(stream);
    if (self->is_reading || self->method->kind != ETCD_BIDI_STREAM) { return; }
    self->is_reading = fits(self, 1);
    self->wants_read = !self->is_reading;
    if (self->is_reading) { rpc_read(rpc_call_of(self)); }
}

static void end_stream(struct etcd_stream *stream, const struct etcd_error *error) {
    etcd__job_end(job_of(stream), error);
}

void etcd__stream_open(struct etcd_job *self) {
    self->stream = (struct etcd_stream){self->call.caller, has_room,   send_response,
                                        read_request,      end_stream, NULL};
    self->method->stream->open(self->server->etcd, &self->stream);
    if (!self->is_running) { return; }
    if (self->method->kind == ETCD_BIDI_STREAM) {
        read_request(&self->stream);
    } else {
        self->method->stream->request(&self->stream, self->request);
    }
}

void etcd__stream_deliver(struct etcd_job *self) {
    if (self->request_error.status != STATUS_OK) { etcd__job_abort(self, self->request_error); }
    if (!may_continue(self)) { return; }
    // The next request can arrive as soon as the service asks for it.
    ProtobufCMessage *request = self->request;
    rpc_pool_release(rpc_call_of(self), RPC_POOL_REQUESTS, self->request_charge);
    self->request = NULL;
    self->is_reading = false;
    self->method->stream->request(&self->stream, request);
    protobuf_c_message_free_unpacked(request, NULL);
}

void etcd__stream_resume(struct etcd_job *self) {
    if (self->wants_read) { read_request(&self->stream); }
    if (self->wants_room && fits(self, self->wanted_size)) {
        self->wants_room = false;
        self->method->stream->writable(&self->stream);
    }
}

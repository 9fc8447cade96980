// SPDX-License-Identifier: Apache-2.0
// Takes a call from the poller, which decodes it, to a service on the loop, and back.
//
// Lock and Campaign are registered as server streams, which look the same on the wire. That way
// they notice a client that leaves, a revoked grant and a shutdown.
#include "api/access/access.h"
#include "api/etcd/core/etcd.h"
#include "api/etcd/etcd_codec.h"
#include "api/etcd/etcd_server_internal.h"
#include "api/node/node.h"
#include "api/rpc/admission.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/tables.h"

enum { START = 1, REQUEST = 2, HALF_CLOSED = 4, WRITABLE = 8, DRAINED = 16, CANCELED = 32 };

// --- Responses ---

// All responses begin with their header. A service may share it with nested responses.
bool etcd__job_pack(const struct etcd_job *self, ProtobufCMessage *response, struct buf *out) {
    ASSERT(response->descriptor == self->method->response);
    const ProtobufCFieldDescriptor *field = &response->descriptor->fields[0];
    ASSERT(field->descriptor == &etcdpb__response_header__descriptor);
    Etcdpb__ResponseHeader **member = (void *)((char *)response + field->offset);
    Etcdpb__ResponseHeader *given = *member;
    Etcdpb__ResponseHeader header = ETCDPB__RESPONSE_HEADER__INIT;
    header.cluster_id = self->server->cluster_id;
    header.member_id = self->server->etcd->config.self.v;
    header.revision = given != NULL ? given->revision : 0;
    header.raft_term = ETCD_RAFT_TERM;
    *member = &header;
    const size_t size = protobuf_c_message_get_packed_size(response);
    buf_init(out, size);
    const bool fits = buf_reserve(out, size) == STATUS_OK;
    if (fits) { buf_filled(out, protobuf_c_message_pack(response, out->data)); }
    *member = given;
    return fits;
}

static void retire(struct etcd_job *self) {
    ASSERT(self->is_running);
    self->is_running = false;
    DL_DELETE(self->server->jobs, self);
    timer_stop(self->server->etcd->config.timers, &self->timer);
}

void etcd__job_end(struct etcd_job *self, const struct etcd_error *error) {
    retire(self);
    if (self->failure.status == STATUS_OK && error == NULL) {
        rpc_finish(rpc_call_of(self));
        return;
    }
    const struct rpc_error failure =
        self->failure.status != STATUS_OK ? self->failure : etcd__rpc_error(error);
    rpc_fail(rpc_call_of(self), &failure);
}

// Only a call that has changed nothing may fail for the size of its response.
static bool has_only_read(const struct etcd_job *self, const ProtobufCMessage *response) {
    if (response->descriptor != &etcdpb__txn_response__descriptor) {
        return self->method->rule.effect == PROTO_READS;
    }
    const Etcdpb__TxnResponse *txn = (const void *)response;
    for (size_t i = 0; i < txn->n_responses; i++) {
        if (txn->responses[i]->response_case != ETCDPB__RESPONSE_OP__RESPONSE_RESPONSE_RANGE) {
            return false;
        }
    }
    return true;
}

static void on_done(struct etcd_call *call, ProtobufCMessage *response,
                    const struct etcd_error *error) {
    struct etcd_job *self = etcd__job_of(call);
    struct rpc_call *rpc = rpc_call_of(self);
    struct buf packed;
    etcd__rate_settle(self, error == NULL ? response : NULL);
    if (error != NULL || !etcd__job_pack(self, response, &packed)) {
        etcd__job_end(self, error != NULL ? error : &etcd_error_timeout);
        return;
    }
    retire(self);
    if (self->method->kind == ETCD_WAIT) {
        rpc_send_take(rpc, &packed);
        rpc_finish(rpc);
    } else if (has_only_read(self, response) && rpc_refuse_reply(rpc, packed.size)) {
        buf_deinit(&packed);
    } else {
        rpc_reply_take(rpc, &packed);
    }
}

// --- On the loop ---

static bool permits(void *ctx, enum etcd_access access, struct slice start, struct slice end) {
    const struct access_span span =
        end.size == 0 ? access_span_of_key(start) : access_span_of_range(start, end);
    struct access_view view;
    struct err err;
    const enum access_use use =
        access == ETCD_READ || access == ETCD_READ_AGAIN ? ACCESS_READ : ACCESS_WRITE;
    enum status st = STATUS_OK;
    access_view_open(&view, ctx);
    if (access == ETCD_WRITE_OPTIONAL) {
        st = access_view_covers(&view, &span, use) ? STATUS_OK : STATUS_PERMISSION_DENIED;
    } else if (access == ETCD_READ_AGAIN) {
        st = access_need_still(&view, &span, use, &err);
    } else {
        st = access_need(&view, &span, use, &err);
    }
    access_view_close(&view);
    // The client must try another node, instead of hearing that it lacks a permission.
    struct etcd_job *self = rpc_call_state(ctx);
    if (st == STATUS_UNAVAILABLE && self->is_running) {
        etcd__job_abort(self,
                        (struct rpc_error){st, .message = SLICE_LITERAL(ACCESS_UNRECORDED_TEXT)});
    }
    return st == STATUS_OK;
}

void etcd__job_abort(struct etcd_job *self, struct rpc_error failure) {
    ASSERT(self->is_running);
    if (self->failure.status == STATUS_OK) { self->failure = failure; }
    timer_by(self->server->etcd->config.timers, &self->timer, TIMER_AT_ONCE);
}

static void on_timer(void *ctx) {
    struct etcd_job *self = ctx;
    rpc_call_ref(rpc_call_of(self));
    if (self->failure.status == STATUS_OK) {
        etcd__stream_resume(self);
    } else if (self->method->stream != NULL) {
        self->method->stream->close(&self->stream);
        etcd__job_end(self, NULL);
    } else {
        self->call.cancel(&self->call);
        ASSERT(!self->is_running);
    }
    rpc_call_unref(rpc_call_of(self));
}

// These methods write without naming a key.
static bool changes_leases(const struct etcd_method *method) {
    return method->call == etcd_lease_grant || method->call == etcd_lease_revoke ||
           method->stream == &etcd_lease_keep_alive;
}

static enum status admit(struct etcd_job *self, struct err *err) {
    const struct etcd *etcd = self->server->etcd;
    if (etcd == NULL || (etcd->keyspace == 0 && self->method->kind != ETCD_LOCAL)) {
        *err = self->server->unavailable;
        return STATUS_UNAVAILABLE;
    }
    self->call.caller.keyspace = etcd->keyspace;
    if (self->method->rule.access != PROTO_ACCESS_DATA) { return STATUS_OK; }
    struct access_view view;
    access_view_open(&view, rpc_call_of(self));
    if (!access_view_is_free(&view)) { self->call.caller.permits = permits; }
    enum status st = access_need_keyspace(&view, etcd->keyspace, err);
    if (st == STATUS_OK && changes_leases(self->method)) {
        st = access_need_writer(&view, etcd->keyspace, err);
    }
    access_view_close(&view);
    if (st != STATUS_OK) { return st; }
    return access_stamp(rpc_call_of(self), self->server->has_provenance, SLICE_EMPTY,
                        &self->call.caller.stamp, err);
}

static void begin(struct etcd_job *self) {
    struct err err;
    const enum status st = admit(self, &err);
    if (st != STATUS_OK) {
        rpc_fail(rpc_call_of(self),
                 &(struct rpc_error){st, .message = slice_from_string(err.message)});
        return;
    }
    self->is_running = true;
    self->timer = (struct timer){.fire = on_timer, .ctx = self};
    DL_APPEND(self->server->jobs, self);
    if (self->method->stream != NULL) {
        etcd__stream_open(self);
    } else if (!etcd__rate_takes(self)) {
        self->method->call(self->server->etcd, &self->call);
    }
}

static void run(struct loop_task *task) {
    struct etcd_job *self = (struct etcd_job *)task;
    const unsigned events = atomic_exchange(&self->events, 0);
    if ((events & START) != 0) { begin(self); }
    if ((events & REQUEST) != 0 && self->is_running) { etcd__stream_deliver(self); }
    if ((events & HALF_CLOSED) != 0 && self->is_running) {
        self->method->stream->request(&self->stream, NULL);
    }
    if ((events & WRITABLE) != 0 && self->is_running) { etcd__stream_resume(self); }
    if ((events & DRAINED) != 0 && self->is_running) {
        etcd__job_abort(self, rpc_call_drain_error(rpc_call_of(self)));
    }
    if ((events & CANCELED) != 0 && self->is_running) {
        etcd__job_abort(self, etcd__rpc_error(&etcd_error_canceled));
    }
    rpc_call_unref(rpc_call_of(self));
}

// --- On a poller, or the JSON thread ---

static void post(struct rpc_call *call, unsigned event) {
    struct etcd_job *self = rpc_call_state(call);
    if (atomic_fetch_or(&self->events, event) != 0) { return; }
    struct loop *loop = node_loop(self->server->config.node);
    rpc_call_ref(call);
    // The end of the burst wakes the loop for new calls. The pool of calls bounds all these tasks.
    if (event != START || loop_post_quietly(loop, &self->task) != STATUS_OK) {
        loop_post_completion(loop, &self->task);
    }
}

// The server has charged the encoded size of a single request, but not of a stream's messages.
static struct rpc_error decode(struct etcd_job *self, struct slice message) {
    struct rpc_call *call = rpc_call_of(self);
    const bool is_single = self->method->kind != ETCD_BIDI_STREAM;
    uint64_t size = 0;
    const char *fault = etcd_decode_check(self->method->request, message, &size);
    if (fault != NULL) {
        return (struct rpc_error){STATUS_INVALID_ARGUMENT, .message = slice_from_string(fault)};
    }
    if (is_single) { size -= message.size; }
    self->request_charge = size > RPC_SMALL_SIZE ? size : 0;
    if (self->request_charge > 0 && !rpc_pool_take(call, RPC_POOL_REQUESTS, size)) {
        return rpc_pool_error(call, RPC_POOL_REQUESTS);
    }
    self->request = protobuf_c_message_unpack(self->method->request,
                                              is_single ? rpc_call_allocator(call) : NULL,
                                              message.size, message.data);
    rpc_drop_message(call);
    return (struct rpc_error){self->request != NULL ? STATUS_OK : STATUS_INVALID_ARGUMENT,
                              .message = SLICE_LITERAL(ETCD_MALFORMED)};
}

static bool may_return_old_values(const ProtobufCMessage *request) {
    if (request->descriptor == &etcdpb__put_request__descriptor) {
        return ((const Etcdpb__PutRequest *)(const void *)request)->prev_kv;
    }
    if (request->descriptor == &etcdpb__delete_range_request__descriptor) {
        return ((const Etcdpb__DeleteRangeRequest *)(const void *)request)->prev_kv;
    }
    return request->descriptor == &etcdpb__txn_request__descriptor;
}

static void on_start(void *ctx, struct rpc_call *call, struct slice request) {
    const struct etcd_route *route = ctx;
    const struct etcd_method *method = route->method;
    struct etcd_job *self = rpc_call_state(call);
    struct rpc_error error = {0};
    self->task.run = run;
    self->server = route->server;
    self->method = method;
    // Too many watches must not make leases expire.
    if (method->kind >= ETCD_WAIT && method->stream != &etcd_lease_keep_alive &&
        !rpc_pool_take(call, RPC_POOL_STREAMS, 1)) {
        error = rpc_pool_error(call, RPC_POOL_STREAMS);
    } else if (method->kind != ETCD_BIDI_STREAM) {
        error = decode(self, request);
    }
    if (error.status != STATUS_OK) {
        rpc_fail(call, &error);
        return;
    }
    // The response to a write cannot be refused, so a client that reads none is stopped here.
    if (method->kind == ETCD_UNARY && may_return_old_values(self->request) &&
        rpc_refuse_reply(call, RPC_SMALL_SIZE + 1)) {
        return;
    }
    const struct slice has_leader = rpc_call_metadata(call, SLICE_LITERAL(ETCD_LEADER_HEADER));
    self->call = (struct etcd_call){
        .caller = {.owner = rpc_call_owner(call),
                   .privileged = rpc_call_is_privileged(call),
                   .needs_leader = slice_equal(has_leader, SLICE_LITERAL("true")),
                   .ctx = call},
        .request = self->request,
        .deadline_ns = etcd__deadline_ns(self, rpc_call_deadline_ns(call)),
        .done = on_done,
    };
    access_follow_name(call);
    post(call, START);
}

static void on_message(void *ctx, struct rpc_call *call, struct slice message) {
    struct etcd_job *self = rpc_call_state(call);
    (void)ctx;
    self->request_error = decode(self, message);
    post(call, REQUEST);
}

static void on_half_closed(void *ctx, struct rpc_call *call) {
    (void)ctx;
    post(call, HALF_CLOSED);
}

static void on_writable(void *ctx, struct rpc_call *call) {
    struct etcd_job *self = rpc_call_state(call);
    (void)ctx;
    if (atomic_exchange(&self->wants_writable, false)) { post(call, WRITABLE); }
}

static void on_canceled(void *ctx, struct rpc_call *call) {
    (void)ctx;
    post(call, CANCELED);
}

static void on_drain(void *ctx, struct rpc_call *call) {
    (void)ctx;
    post(call, DRAINED);
}

static void on_released(void *ctx, struct rpc_call *call) {
    const struct etcd_job *self = rpc_call_state(call);
    (void)ctx;
    if (self->request != NULL) { protobuf_c_message_free_unpacked(self->request, NULL); }
}

struct rpc_method etcd__rpc_method(struct etcd_route *route) {
    static const struct rpc_handler single = {
        .start = on_start, .writable = on_writable, .cancelled = on_canceled, .drain = on_drain};
    static const struct rpc_handler bidi = {on_start,    on_message, on_half_closed, on_writable,
                                            on_canceled, on_drain,   on_released};
    static const enum rpc_kind kinds[] = {[ETCD_UNARY] = RPC_UNARY,
                                          [ETCD_LOCAL] = RPC_UNARY,
                                          [ETCD_WAIT] = RPC_SERVER_STREAM,
                                          [ETCD_SERVER_STREAM] = RPC_SERVER_STREAM,
                                          [ETCD_BIDI_STREAM] = RPC_BIDI_STREAM};
    const enum etcd_kind kind = route->method->kind;
    return (struct rpc_method){
        .path = route->method->rule.path,
        .kind = kinds[kind],
        .may_be_recalled = kind >= ETCD_WAIT,
        .ignores_age = kind == ETCD_WAIT,
        // A delete that still waits for its snapshot must not commit after its client has left.
        .watch_cancel = route->method->call == etcd_kv_delete_range,
        .state_size = sizeof(struct etcd_job),
        .handler = kind == ETCD_BIDI_STREAM ? &bidi : &single,
        .ctx = route,
        .listener = route->server->listener,
    };
}

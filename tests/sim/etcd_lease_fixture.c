// SPDX-License-Identifier: Apache-2.0
// Results of reads and commits are delivered by timers, so a private heap can hold them back.
#include "tests/sim/etcd_lease_fixture.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

static struct heap paused_timers;

int lease_teardown(void **state) {
    etcd_destroy(etcds[PAUSED]);
    etcds[PAUSED] = NULL;
    assert_int_equal(paused_timers.count, 0);
    heap_deinit(&paused_timers);
    heap_init(&paused_timers);
    return etcd_teardown(state);
}

static bool has_room(struct etcd_stream *stream, size_t size) {
    (void)size;
    return !((struct test_stream *)stream)->is_full;
}

static void on_send(struct etcd_stream *stream, ProtobufCMessage *response) {
    struct test_stream *self = (struct test_stream *)stream;
    self->last = keep_message(response);
    self->count++;
    if (self->received != NULL) { self->received(self); }
}

static void on_read(struct etcd_stream *stream) {
    ((struct test_stream *)stream)->wants_request = true;
}

static void on_end(struct etcd_stream *stream, const struct etcd_error *error) {
    (void)error;
    ((struct test_stream *)stream)->method = NULL;
}

void stream_open(struct test_stream *self, uint32_t node, const struct etcd_stream_method *method,
                 const ProtobufCMessage *request) {
    *self = (struct test_stream){
        {request_caller, has_room, on_send, on_read, on_end, NULL}, method, .wants_request = true};
    fleet->nodes[node].touched = true;
    method->open(etcds[node], &self->stream);
    stream_send(self, request);
}

void stream_send(struct test_stream *self, const ProtobufCMessage *request) {
    assert_true(self->wants_request);
    self->wants_request = false;
    self->method->request(&self->stream, request);
}

void stream_close(struct test_stream *self) {
    if (self->method != NULL) { self->method->close(&self->stream); }
    self->method = NULL;
}

void grant(int64_t lease, int64_t ttl) {
    (void)request_succeeds(3, etcd_lease_grant, GRANT(lease, ttl));
}

void revoke_lease(int64_t lease) {
    (void)request_succeeds(3, etcd_lease_revoke, REVOKE(lease));
}

int64_t keep_alive(uint32_t node, int64_t lease) {
    struct test_stream stream;
    stream_open(&stream, node, &etcd_lease_keep_alive, KEEP_ALIVE(lease));
    stream_send(&stream, NULL);
    AWAIT(stream.method == NULL)
    assert_int_equal(stream.count, 1);
    return ((Etcdpb__LeaseKeepAliveResponse *)stream.last)->ttl;
}

Etcdpb__LeaseTimeToLiveResponse *time_to_live(int64_t lease) {
    return request_succeeds(3, etcd_lease_time_to_live, TIME_TO_LIVE(lease));
}

static void expect_ok(struct etcd_op *op) {
    assert_int_equal(op->status, STATUS_OK);
}

uint64_t reserved_count(uint8_t kind) {
    uint8_t start[ETCD_RESERVED_KEY_SIZE];
    uint8_t end[ETCD_RESERVED_KEY_SIZE];
    const struct command_span range = {etcd_reserved_key(keyspace, kind, start),
                                       etcd_reserved_key(keyspace, (uint8_t)(kind + 1), end)};
    struct etcd_op op;
    etcd_op_init(&op, etcds[3], &request_caller, NULL);
    op.deadline_ns = fleet->now_ns + request_timeout_ms * MS;
    etcd_op_floor(&op, expect_ok);
    AWAIT(op.done == NULL)
    etcd_op_count(&op, op.ts, range, expect_ok);
    AWAIT(op.done == NULL)
    etcd_op_deinit(&op);
    return op.count;
}

void create_paused(uint32_t node) {
    struct etcd_config config = etcds[node]->config;
    config.timers = &paused_timers;
    etcds[PAUSED] = etcd_create(&config);
}

void run_paused(uint32_t ms) {
    for (uint32_t passed = 0; passed < ms; passed += FLEET_STEP_MS) {
        (void)timers_fire(&paused_timers, fleet->now_ns);
        fleet->nodes[etcds[PAUSED]->config.self.v].touched = true;
        fleet_run(fleet, FLEET_STEP_MS);
    }
}

static bool fire_until(enum command_kind kind, struct slice prefix) {
    fleet->nodes[etcds[PAUSED]->config.self.v].touched = true;
    while (timers_deadline_ns(&paused_timers) <= fleet->now_ns) {
        struct timer *timer = (struct timer *)heap_peek(&paused_timers);
        const struct etcd_op *op = timer->ctx;
        const bool is_op = (uintptr_t)timer - (uintptr_t)op == offsetof(struct etcd_op, timer);
        if (is_op && op->call.kind == kind &&
            slice_has_prefix(shard_user_key(op->call.key), prefix)) {
            return true;
        }
        timer_stop(&paused_timers, timer);
        timer->fire(timer->ctx);
    }
    return false;
}

void pause_after(enum command_kind kind, const char *prefix) {
    AWAIT(fire_until(kind, slice_from_string(prefix)))
}

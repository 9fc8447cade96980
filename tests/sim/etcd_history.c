// SPDX-License-Identifier: Apache-2.0
// The events define the state at each revision. Each call is then run on the state before its own
// revision, and each revision must be the work of exactly one call, or of a lease's end.
#include "tests/sim/etcd_history.h"

#include "api/etcd/core/etcd.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#define IS(message, name) ((message)->descriptor == &etcdpb__##name##__descriptor)
enum { KEYS = 128 };

struct replay {
    Etcdpb__KeyValue keys[KEYS];  // zeroed if absent
    int64_t revision;             // for writes
    bool has_written;
};

int64_t etcd_history_revision(const ProtobufCMessage *response) {
    return ((const Etcdpb__HeaderResponse *)response)->header->revision;
}

static bool is_same(const Etcdpb__KeyValue *a, const Etcdpb__KeyValue *b) {
    static const Etcdpb__KeyValue absent;
    a = a != NULL ? a : &absent;
    b = b != NULL ? b : &absent;
    return slice_equal(etcd_slice(a->key), etcd_slice(b->key)) &&
           slice_equal(etcd_slice(a->value), etcd_slice(b->value)) &&
           a->create_revision == b->create_revision && a->mod_revision == b->mod_revision &&
           a->version == b->version && a->lease == b->lease;
}

void etcd_history_add_event(struct etcd_history *self, uint32_t position, Etcdpb__Event *event,
                            uint64_t now_ns) {
    assert_true(position < ETCD_HISTORY_MAX);
    if (position == self->event_count) {
        self->seen_ns[position] = now_ns;
        self->events[self->event_count++] = event;
    }
    assert_int_equal(event->type, self->events[position]->type);
    assert_true(is_same(event->kv, self->events[position]->kv));
    assert_true(is_same(event->prev_kv, self->events[position]->prev_kv));
}

static void apply_event(struct replay *replay, const Etcdpb__Event *event) {
    const bool is_put = event->type == ETCDPB__EVENT__EVENT_TYPE__PUT;
    replay->keys[event->kv->key.data[0]] = is_put ? *event->kv : (Etcdpb__KeyValue){0};
}

static struct replay state_at(const struct etcd_history *self, int64_t revision) {
    struct replay replay = {.revision = revision + 1};
    for (uint32_t i = 0; i < self->event_count && self->events[i]->kv->mod_revision <= revision;
         i++) {
        apply_event(&replay, self->events[i]);
    }
    return replay;
}

// --- The reference implementation. It compares its results with the response, if there is one. ---

static uint32_t end_of(ProtobufCBinaryData key, ProtobufCBinaryData range_end) {
    return range_end.len > 0 ? range_end.data[0] : key.data[0] + 1U;
}

static void run_range(const struct replay *replay, const Etcdpb__RangeRequest *request,
                      const Etcdpb__RangeResponse *response) {
    if (response == NULL) { return; }
    size_t count = 0;
    const size_t limit = request->limit > 0 ? (size_t)request->limit : KEYS;
    for (uint32_t key = request->key.data[0]; key < end_of(request->key, request->range_end);
         key++) {
        if (replay->keys[key].version == 0) { continue; }
        assert_true(count >= response->n_kvs || is_same(response->kvs[count], &replay->keys[key]));
        count++;
    }
    assert_int_equal(response->count, count);
    assert_int_equal(response->more, count > limit);
    assert_int_equal(response->n_kvs, count > limit ? limit : count);
}

static void run_put(struct replay *replay, const Etcdpb__PutRequest *request,
                    const Etcdpb__PutResponse *response) {
    Etcdpb__KeyValue *row = &replay->keys[request->key.data[0]];
    assert_true(response == NULL || is_same(response->prev_kv, request->prev_kv ? row : NULL));
    if (row->version++ == 0) { row->create_revision = replay->revision; }
    row->mod_revision = replay->revision;
    row->key = request->key;
    row->value = request->value;
    if (!request->ignore_lease) { row->lease = request->lease; }
    replay->has_written = true;
}

static void run_delete(struct replay *replay, const Etcdpb__DeleteRangeRequest *request,
                       const Etcdpb__DeleteRangeResponse *response) {
    size_t count = 0;
    for (uint32_t key = request->key.data[0]; key < end_of(request->key, request->range_end);
         key++) {
        if (replay->keys[key].version == 0) { continue; }
        if (response != NULL && request->prev_kv) {
            assert_true(count < response->n_prev_kvs &&
                        is_same(response->prev_kvs[count], &replay->keys[key]));
        }
        count++;
        replay->keys[key] = (Etcdpb__KeyValue){0};
        replay->has_written = true;
    }
    assert_true(response == NULL || response->deleted == (int64_t)count);
}

// The only comparison is "mod_revision is less than".
static void run_txn(struct replay *replay, const Etcdpb__TxnRequest *request,
                    const Etcdpb__TxnResponse *response) {
    static const Etcdpb__ResponseOp unknown;
    const Etcdpb__Compare *compare = request->compare[0];
    bool holds = true;
    for (uint32_t key = compare->key.data[0]; key < end_of(compare->key, compare->range_end);
         key++) {
        holds = holds && replay->keys[key].mod_revision < compare->mod_revision;
    }
    assert_true(response == NULL || response->succeeded == holds);
    for (size_t i = 0; i < (holds ? request->n_success : request->n_failure); i++) {
        const Etcdpb__RequestOp *op = holds ? request->success[i] : request->failure[i];
        const Etcdpb__ResponseOp *result = response != NULL ? response->responses[i] : &unknown;
        if (op->request_case == ETCDPB__REQUEST_OP__REQUEST_REQUEST_PUT) {
            run_put(replay, op->request_put, result->response_put);
        } else if (op->request_case == ETCDPB__REQUEST_OP__REQUEST_REQUEST_RANGE) {
            run_range(replay, op->request_range, result->response_range);
        } else {
            run_delete(replay, op->request_delete_range, result->response_delete_range);
        }
    }
}

static void run_time_to_live(const struct replay *replay,
                             const Etcdpb__LeaseTimeToLiveResponse *response) {
    size_t count = 0;
    for (uint32_t key = 0; response != NULL && key < KEYS; key++) {
        if (replay->keys[key].lease != response->id) { continue; }
        assert_true(count < response->n_keys && response->keys[count].data[0] == key);
        count++;
    }
    assert_true(response == NULL || response->n_keys == count);
}

static void end_lease(struct replay *replay, int64_t lease) {
    for (uint32_t key = 0; key < KEYS; key++) {
        if (replay->keys[key].lease != lease) { continue; }
        replay->keys[key] = (Etcdpb__KeyValue){0};
        replay->has_written = true;
    }
}

static void run(struct replay *replay, const struct etcd_history_call *call) {
    const void *request = call->request;
    const void *response = call->response;
    if (IS(call->request, range_request)) { run_range(replay, request, response); }
    if (IS(call->request, put_request)) { run_put(replay, request, response); }
    if (IS(call->request, delete_range_request)) { run_delete(replay, request, response); }
    if (IS(call->request, txn_request)) { run_txn(replay, request, response); }
    if (IS(call->request, lease_time_to_live_request)) { run_time_to_live(replay, response); }
    // The keys are gone by the revision of a Revoke, whichever node deleted them.
    if (IS(call->request, lease_revoke_request) && response != NULL) {
        end_lease(replay, ((const Etcdpb__LeaseRevokeRequest *)request)->id);
    }
}

// --- Checks ---

// Claims the replay's revision if its events have the same effect.
static bool explain(struct etcd_history *self, const struct replay *replay) {
    if (!replay->has_written) { return false; }
    const struct replay actual = state_at(self, replay->revision);
    for (uint32_t key = 0; key < KEYS; key++) {
        if (!is_same(&actual.keys[key], &replay->keys[key])) { return false; }
    }
    for (uint32_t i = 0; i < self->event_count; i++) {
        if (self->events[i]->kv->mod_revision != replay->revision) { continue; }
        assert_false(self->is_explained[i]);
        self->is_explained[i] = true;
    }
    return true;
}

static bool reports_write(const ProtobufCMessage *response) {
    return IS(response, put_response) ||
           (IS(response, txn_response) && ((const Etcdpb__TxnResponse *)response)->succeeded) ||
           (IS(response, delete_range_response) &&
            ((const Etcdpb__DeleteRangeResponse *)response)->deleted > 0);
}

static void check_call(struct etcd_history *self, const struct etcd_history_call *call) {
    const Etcdpb__RangeRequest *range =
        IS(call->request, range_request) ? (const void *)call->request : NULL;
    const bool writes = reports_write(call->response);
    int64_t snapshot = etcd_history_revision(call->response) - writes;
    assert_true(snapshot >= call->seen_revision || (range != NULL && range->serializable));
    if (range != NULL && range->revision != 0) { snapshot = range->revision; }
    struct replay replay = state_at(self, snapshot);
    run(&replay, call);
    assert_true(writes ? explain(self, &replay) : !replay.has_written);
}

static bool may_have_ended(const struct etcd_history_lease *lease, uint64_t at_ns) {
    return at_ns >= lease->promised_ns || (lease->revoked_ns != 0 && at_ns >= lease->revoked_ns);
}

static void check_unclaimed(struct etcd_history *self, uint32_t position) {
    const Etcdpb__Event *event = self->events[position];
    const struct replay before = state_at(self, event->kv->mod_revision - 1);
    const int64_t lease = event->prev_kv != NULL ? event->prev_kv->lease : 0;
    struct replay replay = before;
    if (lease != 0 && may_have_ended(&self->leases[lease], self->seen_ns[position])) {
        end_lease(&replay, lease);
    }
    if (explain(self, &replay)) {
        self->expiries += self->leases[lease].revoked_ns == 0;
        return;
    }
    // Several deletions may fit. The latest is the likeliest.
    for (uint32_t i = self->call_count; i-- > 0;) {
        struct etcd_history_call *call = &self->calls[i];
        if (!call->is_in_doubt || call->seen_revision >= before.revision) { continue; }
        replay = before;
        run(&replay, call);
        if (!explain(self, &replay)) { continue; }
        call->is_in_doubt = false;
        self->unconfirmed++;
        return;
    }
    fail_msg("neither a call nor a due lease explains event %u", position);
}

void etcd_history_check(struct etcd_history *self) {
    struct replay replay = {0};
    for (uint32_t i = 0; i < self->event_count; i++) {
        const Etcdpb__Event *event = self->events[i];
        assert_true(event->kv->mod_revision >= replay.revision);
        assert_true(is_same(event->prev_kv, &replay.keys[event->kv->key.data[0]]));
        assert_true(event->prev_kv != NULL || event->type == ETCDPB__EVENT__EVENT_TYPE__PUT);
        replay.revision = event->kv->mod_revision;
        apply_event(&replay, event);
    }
    for (uint32_t key = 0; key < KEYS; key++) {
        assert_int_equal(replay.keys[key].lease, 0);
    }
    for (uint32_t i = 0; i < self->call_count; i++) {
        if (self->calls[i].response != NULL) { check_call(self, &self->calls[i]); }
    }
    for (uint32_t i = 0; i < self->event_count; i++) {
        if (!self->is_explained[i]) { check_unclaimed(self, i); }
    }
    for (uint32_t id = 1; id <= self->lease_count; id++) {
        const struct etcd_history_lease *lease = &self->leases[id];
        assert_true(lease->missed_ns == 0 || may_have_ended(lease, lease->missed_ns));
    }
}

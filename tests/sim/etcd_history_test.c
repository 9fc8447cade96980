// SPDX-License-Identifier: Apache-2.0
// Random clients of the etcd API, through crashes, partitions, message loss, clock skew, leader
// transfers, splits and merges. ETCD_SEEDS=FIRST:COUNT selects the seeds.
#include "tests/sim/etcd_history.h"

#include "api/etcd/core/etcd.h"
#include "controlplane/catalog/catalog_merge.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/prng.h"
#include "dataplane/obs/log.h"
#include "tests/lib/test.h"
#include "tests/sim/etcd_lease_fixture.h"

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { SEEDS = 16, CLIENTS = 9, WATCHERS = 3, RUN_MS = 40 * SECOND, KEYS = 12, RECENT_LEASES = 4 };

struct client {
    struct request request;
    struct test_stream stream;       // instead, for a keep-alive
    struct etcd_history_call *call;  // NULL while it is idle
    uint32_t node;
    uint64_t begun_ns;
    int64_t lease;
};

struct watcher {
    struct test_stream stream;  // first
    uint32_t node;
    uint32_t position;  // of its next event
    int64_t revision;   // it has all events up to this one
};

static struct run {
    struct prng prng;
    struct etcd_history history;
    struct client clients[CLIENTS];
    struct watcher watchers[WATCHERS];
    int64_t recent_leases[RECENT_LEASES];
    int64_t first_revision;
    int64_t revision;  // the highest seen
    uint32_t loss_percent;
    struct node_split_call split;  // these two run while they have a `done`
    struct router_call merge;
    uint8_t split_key[ETCD_RESERVED_KEY_SIZE];
} * run;

static struct { uint32_t responses, events, expiries, unconfirmed, splits, merges; } totals;

static uint32_t below(uint32_t bound) {
    return (uint32_t)prng_below(&run->prng, bound);
}

static ProtobufCBinaryData key_at(uint32_t index) {
    static uint8_t letters[] = "acegikmoqsuwy";
    return (ProtobufCBinaryData){1, &letters[index]};
}

static ProtobufCBinaryData end_after(uint32_t index) {
    return below(2) == 0 ? binary("") : key_at(index + 1 + below(KEYS - index));
}

static void see(int64_t revision) {
    run->revision = revision > run->revision ? revision : run->revision;
}

// --- Clients ---

static void *random_range(bool stands_alone) {
    Etcdpb__RangeRequest range = ETCDPB__RANGE_REQUEST__INIT;
    const uint32_t key = below(KEYS);
    range.key = key_at(key);
    range.range_end = end_after(key);
    range.limit = below(4);
    range.serializable = stands_alone && below(5) == 0;
    if (stands_alone && below(4) == 0) {
        range.revision = run->history.calls[below(run->history.call_count)].seen_revision;
    }
    return keep_message(&range.base);
}

static void *random_put(uint32_t key, int64_t lease) {
    Etcdpb__PutRequest message = ETCDPB__PUT_REQUEST__INIT;
    message.key = key_at(key);
    message.value = etcd_binary(slice_make(&run->history.call_count, sizeof(uint32_t)));
    message.prev_kv = below(2) == 0;
    message.ignore_lease = below(8) == 0;
    message.lease = !message.ignore_lease && below(3) > 0 ? lease : 0;
    return keep_message(&message.base);
}

static void *random_delete(uint32_t key) {
    Etcdpb__DeleteRangeRequest message = ETCDPB__DELETE_RANGE_REQUEST__INIT;
    message.key = key_at(key);
    message.range_end = end_after(key);
    message.prev_kv = below(2) == 0;
    return keep_message(&message.base);
}

// If some keys are unchanged, it writes twice and reads. Otherwise it only reads.
static void *random_txn(int64_t lease) {
    Etcdpb__Compare compare = ETCDPB__COMPARE__INIT;
    const uint32_t compared = below(KEYS);
    compare.key = key_at(compared);
    compare.range_end = end_after(compared);
    compare.result = ETCDPB__COMPARE__COMPARE_RESULT__LESS;
    compare.target = ETCDPB__COMPARE__COMPARE_TARGET__MOD;
    compare.target_union_case = ETCDPB__COMPARE__TARGET_UNION_MOD_REVISION;
    compare.mod_revision = run->revision;
    Etcdpb__RequestOp ops[] = {ETCDPB__REQUEST_OP__INIT, ETCDPB__REQUEST_OP__INIT,
                               ETCDPB__REQUEST_OP__INIT};
    const uint32_t second = 1 + below(KEYS - 1);
    ops[0].request_case = ops[1].request_case = ETCDPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    ops[0].request_put = random_put(below(second), lease);
    if (below(4) == 0) {
        ops[1].request_case = ETCDPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE;
        ops[1].request_delete_range = random_delete(second);
    } else {
        ops[1].request_put = random_put(second, lease);
    }
    ops[2].request_case = ETCDPB__REQUEST_OP__REQUEST_REQUEST_RANGE;
    ops[2].request_range = random_range(false);
    Etcdpb__Compare *compares[] = {&compare};
    Etcdpb__RequestOp *list[] = {&ops[0], &ops[1], &ops[2]};
    return keep_message(MESSAGE(TxnRequest, txn_request, .n_compare = 1, .compare = compares,
                                .n_success = 3, .success = list, .n_failure = 1,
                                .failure = &list[2]));
}

static void start(struct client *self, etcd_method_fn method, const ProtobufCMessage *message) {
    request_start(&self->request, self->node, method, message);
    self->call->request = self->request.call.request;
}

static void begin_call(struct client *self) {
    struct etcd_history *history = &run->history;
    const uint32_t dice = below(100);
    *self = (struct client){.node = self->node,
                            .begun_ns = fleet->now_ns,
                            .lease = run->recent_leases[below(RECENT_LEASES)]};
    assert_true(history->call_count < ETCD_HISTORY_MAX - 1);
    self->call = &history->calls[history->call_count++];
    self->call->seen_revision = run->revision;
    struct etcd_history_lease *lease = &history->leases[self->lease];
    if (self->lease == 0) {
        self->lease = ++history->lease_count;
        start(self, etcd_lease_grant, GRANT(self->lease, 2 + below(2)));
    } else if (dice < 2) {
        self->call->request = keep_message(KEEP_ALIVE(self->lease));
        stream_open(&self->stream, self->node, &etcd_lease_keep_alive, self->call->request);
        stream_send(&self->stream, NULL);
    } else if (dice < 3 && self->lease % 2 == 0) {
        if (lease->revoked_ns == 0) { lease->revoked_ns = fleet->now_ns; }
        start(self, etcd_lease_revoke, REVOKE(self->lease));
    } else if (dice < 15) {
        start(self, etcd_lease_time_to_live, TIME_TO_LIVE(self->lease));
    } else if (dice < 45) {
        start(self, etcd_kv_put, random_put(below(KEYS), self->lease));
    } else if (dice < 50) {
        start(self, etcd_kv_delete_range, random_delete(below(KEYS)));
    } else if (dice < 70) {
        start(self, etcd_kv_txn, random_txn(self->lease));
    } else {
        start(self, etcd_kv_range, random_range(true));
    }
}

// Records that the client's lease lasts for `ttl` from the start of the call, or is gone if that is
// negative.
static void note_lease(const struct client *self, int64_t ttl) {
    struct etcd_history_lease *lease = &run->history.leases[self->lease];
    int64_t *slot = &run->recent_leases[self->lease % RECENT_LEASES];
    if (ttl > 0) {
        lease->promised_ns =
            max_u64(lease->promised_ns, self->begun_ns + (uint64_t)ttl * SECOND * MS);
        if (*slot == 0) { *slot = self->lease; }
    } else if (ttl < 0) {
        if (lease->missed_ns == 0) { lease->missed_ns = fleet->now_ns; }
        if (*slot == self->lease) { *slot = 0; }
    }
}

static void note_error(const struct client *self) {
    const int code = self->request.code;
    const Etcdpb__RangeRequest *range = (const void *)self->call->request;
    const bool is_local = self->call->request->descriptor == &etcdpb__range_request__descriptor &&
                          range->serializable;
    self->call->is_in_doubt =
        code == ETCD_CODE_CANCELLED || strcmp(self->request.text, etcd_error_timeout.text) == 0;
    if (code == ETCD_CODE_NOT_FOUND) {
        // With ignore_lease, the error may be about another lease.
        const Etcdpb__PutRequest *message = (const void *)self->call->request;
        if (self->call->request->descriptor == &etcdpb__put_request__descriptor &&
            message->lease != 0) {
            note_lease(self, -1);
        }
    } else if (code != ETCD_CODE_CANCELLED && code != ETCD_CODE_UNAVAILABLE) {
        assert_string_equal(self->request.text, is_local ? etcd_error_future_revision.text
                                                         : etcd_error_key_not_found.text);
    }
}

static void poll_call(struct client *self) {
    const bool is_stream = self->stream.stream.send != NULL;
    if (self->call == NULL ||
        (is_stream ? self->stream.method != NULL : !self->request.has_ended)) {
        return;
    }
    const ProtobufCMessage *response = is_stream ? self->stream.last : self->request.response;
    if (response == NULL && !is_stream) { note_error(self); }
    self->call->response = response;
    const ProtobufCMessage *request = self->call->request;
    self->call = NULL;
    if (response == NULL) { return; }
    totals.responses++;
    if (request->descriptor != &etcdpb__range_request__descriptor ||
        !((const Etcdpb__RangeRequest *)request)->serializable) {
        see(etcd_history_revision(response));
    }
    if (is_stream) {
        const int64_t ttl = ((const Etcdpb__LeaseKeepAliveResponse *)response)->ttl;
        note_lease(self, ttl > 0 ? ttl : -1);
    } else if (response->descriptor == &etcdpb__lease_grant_response__descriptor) {
        note_lease(self, ((const Etcdpb__LeaseGrantResponse *)response)->ttl);
    } else if (response->descriptor == &etcdpb__lease_time_to_live_response__descriptor) {
        note_lease(self, ((const Etcdpb__LeaseTimeToLiveResponse *)response)->ttl);
    }
}

static void cancel_call(struct client *self) {
    stream_close(&self->stream);
    if (self->request.call.cancel != NULL && !self->request.has_ended) {
        self->request.call.cancel(&self->request.call);
    }
    poll_call(self);
}

// --- Watchers ---

static void on_watch_response(struct test_stream *stream) {
    struct watcher *self = (struct watcher *)stream;
    const Etcdpb__WatchResponse *response = stream->last;
    assert_false(response->canceled);
    if (response->created) { return; }
    for (size_t i = 0; i < response->n_events; i++) {
        assert_in_range(response->events[i]->kv->mod_revision, self->revision + 1,
                        response->header->revision);
        etcd_history_add_event(&run->history, self->position++, response->events[i], fleet->now_ns);
    }
    // Clients resume from the header, also that of a progress response.
    if (response->header->revision > self->revision) {
        self->revision = response->header->revision;
    }
    see(response->header->revision);
}

static void resume(struct watcher *self) {
    stream_close(&self->stream);
    self->node = 1 + below(3);
    if (etcds[self->node] == NULL) { return; }
    Etcdpb__WatchCreateRequest create = ETCDPB__WATCH_CREATE_REQUEST__INIT;
    create.key = key_at(0);
    create.range_end = key_at(KEYS);
    create.start_revision = self->revision + 1;
    create.prev_kv = create.progress_notify = true;
    stream_open(&self->stream, self->node, &etcd_watch_method,
                MESSAGE(WatchRequest, watch_request,
                        .request_union_case = ETCDPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST,
                        .create_request = &create));
    self->stream.received = on_watch_response;
}

static void step_watcher(struct watcher *self) {
    const uint32_t dice = below(600);
    Etcdpb__Empty empty = ETCDPB__EMPTY__INIT;
    if (self->stream.method == NULL || dice == 0) {
        resume(self);
    } else if (dice < 2) {
        self->stream.is_full = true;
    } else if (dice < 12 && self->stream.is_full) {
        self->stream.is_full = false;
        etcd_watch_method.writable(&self->stream.stream);
    } else if (dice < 8 && self->stream.wants_request) {
        stream_send(
            &self->stream,
            MESSAGE(WatchRequest, watch_request,
                    .request_union_case = ETCDPB__WATCH_REQUEST__REQUEST_UNION_PROGRESS_REQUEST,
                    .progress_request = &empty));
    }
}

// --- Faults ---

static bool drops(enum peer_message_type type, struct slice body) {
    (void)type, (void)body;
    return below(100) < run->loss_percent;
}

static void crash(uint32_t node) {
    for (uint32_t i = 0; i < CLIENTS; i++) {
        if (run->clients[i].node == node) { cancel_call(&run->clients[i]); }
    }
    for (uint32_t i = 0; i < WATCHERS; i++) {
        if (run->watchers[i].node == node) { stream_close(&run->watchers[i].stream); }
    }
    stop_node(node);
}

static void heal(void) {
    run->loss_percent = 0;
    for (uint32_t node = 1; node <= 3; node++) {
        fleet->nodes[node].side = fleet->nodes[node].deaf_to = fleet->nodes[node].delay_ms = 0;
        if (etcds[node] == NULL) { start_node(node); }
    }
}

static void on_split_done(struct node_split_call *call, enum status status,
                          const struct command_split *answer, struct slice text) {
    (void)answer, (void)text;
    totals.splits += status == STATUS_OK;
    call->done = NULL;
}

static void on_merge_planned(struct router_call *call, const struct router_result *result) {
    (void)result;
    call->done = NULL;
}

// Also between the rows of a lease.
static struct slice random_boundary(uint8_t *out) {
    if (below(3) > 0) { return shard_full_key(keyspace, etcd_slice(key_at(below(KEYS))), out); }
    return etcd_reserved_key(keyspace, (uint8_t) "mnqtx"[below(5)], out);
}

static void split_shard(struct node_core *core) {
    if (run->split.done != NULL) { return; }
    run->split =
        (struct node_split_call){random_boundary(run->split_key),
                                 .deadline_ns = fleet->now_ns + 3000 * MS, .done = on_split_done};
    node_core_split(core, &run->split);
}

static void merge_shard(struct node_core *core, const struct shard_descriptor *shard) {
    if (run->merge.done != NULL) { return; }
    struct codec_writer w = fleet_writer(fleet);
    catalog_plan_merge_encode(&w, shard->id, shard->epoch);
    run->merge =
        (struct router_call){COMMAND_CATALOG, .payload = buf_slice(&fleet->payload),
                             .deadline_ns = fleet->now_ns + 3000 * MS, .done = on_merge_planned};
    gateway_start(node_core_gateway(core), &run->merge);
}

static void transfer(struct shard_id shard, uint32_t to) {
    for (uint32_t node = 1; node <= 3; node++) {
        if (node == to || frontiers(node, shard.v).role != RAFT_LEADER) { continue; }
        fleet->nodes[node].touched |= replica_transfer(fleet_replica(fleet, node, shard.v),
                                                       (struct node_id){to}) == STATUS_OK;
    }
}

static void inject_fault(void) {
    const uint32_t node = 1 + below(3);
    const uint32_t dice = below(20);
    struct fleet_node *at = &fleet->nodes[node];
    uint8_t key[ETCD_RESERVED_KEY_SIZE];
    const struct shard_descriptor *shard =
        at->core != NULL ? shard_map_find(etcds[node]->config.map, random_boundary(key)) : NULL;
    at->touched = true;
    if (shard == NULL || dice < 4) {
        heal();
    } else if (dice < 6) {
        crash(node);
    } else if (dice < 7) {
        at->side = node;
    } else if (dice < 8) {
        at->deaf_to = 1 + node % 3;
    } else if (dice < 9) {
        run->loss_percent = below(10);
    } else if (dice < 10) {
        at->delay_ms = below(60);
    } else if (dice < 13) {
        // Only one clock is ever far off, so that the cluster keeps working.
        const int64_t unit_us = node == 1 && below(4) == 0 ? 100000 : 1000;
        at->wall_offset_us = ((int64_t)below(200) - 100) * unit_us;
    } else if (dice < 15) {
        split_shard(at->core);
    } else if (dice < 17) {
        merge_shard(at->core, shard);
    } else {
        transfer(below(2) == 0 ? (struct shard_id){LEFT} : shard->id, node);
    }
}

// --- Runs ---

static void step(bool is_calm) {
    if (!is_calm && below(120) == 0) { inject_fault(); }
    for (uint32_t i = 0; i < CLIENTS; i++) {
        poll_call(&run->clients[i]);
    }
    for (uint32_t i = 0; i < CLIENTS && !is_calm; i++) {
        struct client *client = &run->clients[i];
        client->node = 1 + i % 3;
        if (below(2000) == 0) { cancel_call(client); }
        if (client->call == NULL && etcds[client->node] != NULL && below(12) == 0) {
            begin_call(client);
        }
    }
    for (uint32_t i = 0; i < WATCHERS; i++) {
        step_watcher(&run->watchers[i]);
    }
    fleet_run(fleet, FLEET_STEP_MS);
}

// All leases must end, and all watches must catch up, including a new one from the start.
static void settle(void) {
    heal();
    fleet->nodes[1].wall_offset_us = 0;
    for (uint32_t ms = 0; ms < 25 * SECOND; ms += FLEET_STEP_MS) {
        step(true);
    }
    for (uint32_t i = 0; i < CLIENTS; i++) {
        assert_null(run->clients[i].call);
    }
    for (const char *kind = "mnqx"; *kind != '\0'; kind++) {
        assert_int_equal(reserved_count((uint8_t)*kind), 0);
    }
    const int64_t last = put(1, "z", "", 0);
    run->watchers[0].position = 0;
    run->watchers[0].revision = run->first_revision;
    resume(&run->watchers[0]);
    for (uint32_t i = 0; i < WATCHERS; i++) {
        AWAIT((step_watcher(&run->watchers[i]), run->watchers[i].revision >= last))
        stream_close(&run->watchers[i].stream);
        assert_int_equal(run->watchers[i].position, run->history.event_count);
    }
}

static void run_seed(uint64_t seed) {
    (void)fprintf(stderr, "ETCD_SEEDS=%llu:1\n", (unsigned long long)seed);
    run = mem_alloc(sizeof(*run));
    prng_init(&run->prng, seed);
    assert_int_equal(etcd_setup(NULL), 0);
    fleet->drops = drops;
    request_timeout_ms = 2 * SECOND;
    run->revision = run->first_revision = put(1, "z", "", 0);
    for (uint32_t i = 0; i < WATCHERS; i++) {
        run->watchers[i].revision = run->first_revision;
    }
    for (uint32_t ms = 0; ms < RUN_MS; ms += FLEET_STEP_MS) {
        step(false);
    }
    settle();
    etcd_history_check(&run->history);
    totals.events += run->history.event_count;
    totals.expiries += run->history.expiries;
    totals.unconfirmed += run->history.unconfirmed;
    for (uint64_t shard = LEFT; shard < LEFT + 100; shard++) {
        totals.merges +=
            catalog_absorbed(fleet_catalog(fleet, 1), (struct shard_id){shard}) != NULL;
    }
    assert_int_equal(etcd_teardown(NULL), 0);
    mem_free(run);
}

TEST(test_random_histories_replay) {
    char *text = getenv("ETCD_SEEDS");
    const uint64_t first = text != NULL ? strtoull(text, &text, 10) : 1;
    const uint64_t count = text != NULL && *text == ':' ? strtoull(text + 1, NULL, 10) : SEEDS;
    for (uint64_t seed = first; seed < first + count; seed++) {
        run_seed(seed);
    }
    print_message(
        "%u responses, %u events, %u expiries, %u unconfirmed writes, %u splits, %u merges\n",
        totals.responses, totals.events, totals.expiries, totals.unconfirmed, totals.splits,
        totals.merges);
    assert_true(count < SEEDS || (totals.expiries > 0 && totals.unconfirmed > 0 &&
                                  totals.splits > 0 && totals.merges > 0));
}

void test_program_setup(void) {
    log_set_level(LOG_LEVEL_ERROR);
}

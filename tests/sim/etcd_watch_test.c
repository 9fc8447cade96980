// SPDX-License-Identifier: Apache-2.0
// The rules of docs/internals/protocols/etcd.md on simulated nodes. The client checks the
// order of every message. Keys are single letters, so a string describes the events of a watch.
#include "api/etcd/core/etcd.h"
#include "api/etcd/core/etcd_internal.h"
#include "dataplane/base/prng.h"
#include "dataplane/obs/log.h"
#include "txn/fence/fence.h"
// Last, because parameters in the other headers would shadow its globals.
#include "tests/lib/test.h"
#include "tests/sim/etcd_fixture.h"

#include <stddef.h>
#include <string.h>

enum { WATCHES_MAX = 200, KEYS_MAX = 512, KIB = 1 << 10, MIB = 1 << 20, SEEDS = 8 };
enum { FRAGMENTS = 1, PREV_KV = 2, NOTIFY = 4 };

struct seen {
    char keys[KEYS_MAX];
    int64_t revision;  // up to which the client believes that it has everything
    int64_t compact_revision;
    bool is_canceled;
    bool has_reason;
};

static struct client {
    struct etcd_stream stream;  // first
    uint32_t node;
    bool is_asked;
    uint64_t room;  // in messages
    const struct etcd_error *error;
    const struct seen *fragmenting;
    uint32_t fragment_count;
    uint32_t refusal_count;
    int64_t progress;
    uint32_t count;
    struct seen watches[WATCHES_MAX];
} clients[2];

// --- The client ---

static bool has_room(struct etcd_stream *stream, size_t size) {
    (void)size;
    return ((struct client *)stream)->room > 0;
}

static void advance(struct seen *seen, int64_t revision) {
    assert_true(revision >= seen->revision);
    seen->revision = revision;
}

static void take_events(struct client *self, struct seen *seen,
                        const Etcdpb__WatchResponse *response) {
    size_t count = strlen(seen->keys);
    assert_true(count + response->n_events < KEYS_MAX);
    for (size_t i = 0; i < response->n_events; i++) {
        const Etcdpb__KeyValue *row = response->events[i]->kv;
        assert_in_range(row->mod_revision, seen->revision + 1, response->header->revision);
        seen->keys[count++] = (char)row->key.data[0];
    }
    self->fragment_count += response->fragment != 0;
    if (!response->fragment) { advance(seen, response->header->revision); }
}

static void on_message(struct etcd_stream *stream, ProtobufCMessage *message) {
    struct client *self = (struct client *)stream;
    const Etcdpb__WatchResponse *response = (Etcdpb__WatchResponse *)message;
    struct seen *seen = response->watch_id >= 0 ? &self->watches[response->watch_id] : NULL;
    const struct hlc_ts mark = gateway_mark(etcds[self->node]->config.gateway, keyspace);
    assert_true(self->room-- > 0);
    assert_true(response->header->revision <= etcd_revision(mark));
    assert_true(self->fragmenting == NULL || self->fragmenting == seen);
    assert_true(seen == NULL || !seen->is_canceled);
    self->fragmenting = response->fragment ? seen : NULL;
    if (response->created) {
        ++*(response->canceled ? &self->refusal_count : &self->count);
    } else if (seen == NULL) {
        self->progress = response->header->revision;
        for (uint32_t i = 0; i < self->count; i++) {
            advance(&self->watches[i], self->progress);
        }
    } else if (response->canceled) {
        seen->is_canceled = true;
        seen->compact_revision = response->compact_revision;
        seen->has_reason = response->cancel_reason[0] != '\0';
    } else {
        take_events(self, seen, response);
    }
}

static void on_read(struct etcd_stream *stream) {
    ((struct client *)stream)->is_asked = true;
}

static void on_end(struct etcd_stream *stream, const struct etcd_error *error) {
    ((struct client *)stream)->error = error;
}

static struct client *open_client(uint32_t node) {
    struct client *self = &clients[clients[0].stream.state != NULL];
    *self = (struct client){{request_caller, has_room, on_message, on_read, on_end, NULL},
                            node,
                            true,
                            .room = UINT64_MAX};
    etcd_watch_method.open(etcds[node], &self->stream);
    return self;
}

static void give_room(struct client *self, uint64_t room) {
    self->room = room;
    etcd_watch_method.writable(&self->stream);
}

static void send_request(struct client *self, const Etcdpb__WatchRequest *request) {
    self->is_asked = false;
    fleet->nodes[self->node].touched = true;
    etcd_watch_method.request(&self->stream, &request->base);
    AWAIT(self->is_asked || self->error != NULL)
}

// `range` is a key, and optionally the end of the range.
static struct seen *watch(struct client *self, const char *range, int64_t start, unsigned flags) {
    Etcdpb__WatchCreateRequest create = ETCDPB__WATCH_CREATE_REQUEST__INIT;
    create.key = etcd_binary(slice_make(range, 1));
    create.range_end = binary(range + 1);
    create.start_revision = start;
    create.fragment = (flags & FRAGMENTS) != 0;
    create.prev_kv = (flags & PREV_KV) != 0;
    create.progress_notify = (flags & NOTIFY) != 0;
    Etcdpb__WatchRequest request = ETCDPB__WATCH_REQUEST__INIT;
    request.request_union_case = ETCDPB__WATCH_REQUEST__REQUEST_UNION_CREATE_REQUEST;
    request.create_request = &create;
    assert_true(self->count < WATCHES_MAX);
    struct seen *seen = &self->watches[self->count];
    send_request(self, &request);
    return seen;
}

static void request_progress(struct client *self) {
    Etcdpb__WatchRequest request = ETCDPB__WATCH_REQUEST__INIT;
    request.request_union_case = ETCDPB__WATCH_REQUEST__REQUEST_UNION_PROGRESS_REQUEST;
    send_request(self, &request);
}

static void expect(const struct seen *seen, const char *keys) {
    AWAIT(strlen(seen->keys) >= strlen(keys) || seen->is_canceled)
    assert_string_equal(seen->keys, keys);
}

// --- The cluster ---

static struct slice key_of(char letter) {
    static uint8_t keys[UINT8_MAX][SHARD_KEYSPACE_PREFIX_SIZE + 1];
    return shard_full_key(keyspace, slice_make(&letter, 1), keys[(uint8_t)letter]);
}

static void set_flag(void *ctx) {
    *(bool *)ctx = true;
}

static void on_committed(struct etcd_op *op) {
    set_flag(op->ctx);
}

// Commits through node 1. A size of 0 deletes the keys.
static int64_t commit(const char *keys, size_t size, bool is_published) {
    static uint8_t value[MIB];
    struct command_mutation mutations['z' - 'a' + 1];
    struct command_commit request = {.mutations = mutations};
    for (; *keys != '\0'; keys++) {
        mutations[request.mutation_count++] = (struct command_mutation){
            size > 0 ? COMMAND_PUT : COMMAND_DELETE, key_of(*keys), .value = {value, size}};
    }
    static struct etcd_op op;
    static bool has_ended;
    has_ended = false;
    etcd_op_init(&op, etcds[1], &request_caller, &has_ended);
    op.deadline_ns = fleet->now_ns + MS * 15 * SECOND;
    op.is_unordered = !is_published;
    fleet->nodes[1].touched = true;
    etcd_op_commit(&op, &request, on_committed);
    AWAIT(has_ended)
    assert_int_equal(op.status, STATUS_OK);
    etcd_op_deinit(&op);
    return etcd_revision(op.ts);
}

static int64_t write_keys(const char *keys) {
    return commit(keys, 1, true);
}

static struct command_restore run_fence(enum fence_goal goal, struct command_restore restore) {
    bool is_awake = false;
    const struct fence_config config = {
        node_core_router(fleet->nodes[1].core),
        etcds[1]->config.map,
        keyspace,
        goal,
        {.restore = restore,
         .decision = goal == FENCE_LIFT ? COMMAND_FENCE_FINISH : COMMAND_FENCE_UNDECIDED},
        .random = 1,
        fleet->now_ns + MS * 10 * SECOND,
        set_flag,
        &is_awake};
    struct fence_job *job = fence_create(&config);
    const struct fence_result *result;
    for (; (result = fence_step(job)) == NULL; is_awake = false) {
        fleet->nodes[1].touched = true;
        AWAIT(is_awake)
    }
    assert_int_equal(result->err.status, STATUS_OK);
    restore = result->first.restore;
    fence_destroy(job);
    return restore;
}

static void limit_memory(uint32_t node, uint64_t size) {
    etcds[node]->config.watches->prefetched.capacity = size - size / 4;
    etcds[node]->config.watches->urgent.capacity = size / 4;
}

static bool is_page(enum peer_message_type type, struct slice body) {
    (void)body;
    return type == PEER_CHANGES;
}

static bool is_frontier_or_renewal(enum peer_message_type type, struct slice body) {
    struct command_request request;
    return type == PEER_FRONTIER || type == PEER_LEADS ||
           (type == PEER_REQUEST && command_request_decode(body, &request) == STATUS_OK &&
            request.kind == COMMAND_RENEW);
}

static int close_all(void **state) {
    for (size_t i = 0; i < 2; i++) {
        if (clients[i].stream.state != NULL) { etcd_watch_method.close(&clients[i].stream); }
    }
    return etcd_teardown(state);
}

TEST_FIXTURE(etcd_setup, close_all);

// --- Events ---

TEST(test_a_revision_is_whole_and_in_key_order) {
    const struct seen *seen = watch(open_client(2), "az", 0, 0);
    (void)commit("abcdijqr", (size_t)400 * KIB, true);
    (void)commit("aekq", 0, true);
    (void)write_keys("abijqr");
    expect(seen, "abcdijqr"
                 "aq"
                 "abijqr");
}

TEST(test_a_watch_publishes_for_the_writer) {
    const struct seen *seen = watch(open_client(3), "q", 0, 0);
    (void)commit("q", 1, false);
    expect(seen, "q");
    assert_non_null(get(2, "q"));
}

TEST(test_a_native_watch_starts_at_a_floor) {
    static bool is_awake;
    const int64_t revision = write_keys("a");
    (void)commit("q", 1, false);
    struct watch *native =
        watch_open(etcds[3]->config.watches,
                   &(struct watch_config){key_of('q'), key_of('r'), .interval_ns = MS * SECOND,
                                          set_flag, &is_awake});
    AWAIT(watch_origin(native).v != 0)
    assert_true(etcd_revision(watch_origin(native)) > revision);
    assert_non_null(get(2, "q"));  // the watch will not report it
    watch_close(native);
}

// Time is counted in messages here: each takes one step.
TEST(test_an_event_waits_for_no_timer) {
    const struct seen *seen = watch(open_client(2), "az", 0, 0);
    fleet->nodes[1].wall_offset_us = 100000;
    fleet_run(fleet, 2 * SECOND);
    fleet->drops = is_frontier_or_renewal;
    (void)write_keys("a");
    fleet_run(fleet, 8 * FLEET_STEP_MS);
    assert_string_equal(seen->keys, "a");
}

TEST(test_watches_start_in_the_past_and_the_future) {
    struct client *client = open_client(2);
    const struct seen *live = watch(client, "az", 0, 0);
    (void)write_keys("a");
    const int64_t second = write_keys("i");
    expect(live, "ai");
    const struct seen *past = watch(client, "az", second, 0);
    const struct seen *future =
        watch(client, "az", etcd_revision(hlc_add_us(etcd_timestamp(second), 6000000)), NOTIFY);
    (void)write_keys("q");
    request_progress(client);
    fleet_run(fleet, 7 * SECOND);
    assert_int_equal(client->progress + future->revision, 0);
    (void)write_keys("b");
    expect(past, "iqb");
    expect(future, "b");
}

static bool permits(void *ctx, enum etcd_access access, struct slice start, struct slice end) {
    (void)start, (void)end;
    return (access == ETCD_READ || access == ETCD_READ_AGAIN) && *(bool *)ctx;
}

TEST(test_a_watch_ends_with_its_permission) {
    static bool is_granted = true;
    request_caller.permits = permits;
    request_caller.ctx = &is_granted;
    struct client *client = open_client(2);
    const struct seen *seen = watch(client, "a", 0, 0);
    (void)write_keys("a");
    expect(seen, "a");
    is_granted = false;
    (void)write_keys("a");
    AWAIT(seen->has_reason)
    expect(seen, "a");
    (void)watch(client, "a", 0, 0);
    assert_int_equal(client->refusal_count, 1);
}

TEST(test_a_restore_ends_watches_as_compacted) {
    struct client *client = open_client(2);
    const int64_t start = write_keys("a");
    const struct seen *before = watch(client, "i", 0, 0);
    const struct seen *future = watch(client, "i", INT64_MAX, 0);
    const struct command_restore run = run_fence(FENCE_RAISE, (struct command_restore){.id = 7});
    fleet_run(fleet, 2 * SECOND);
    const struct seen *during = watch(client, "az", 0, 0);
    assert_false(before->is_canceled);
    (void)run_fence(FENCE_LIFT, run);
    (void)write_keys("i");
    const struct seen *resumed = watch(client, "q", start, 0);
    AWAIT(before->is_canceled && during->is_canceled && resumed->is_canceled)
    expect(before, "");
    expect(watch(client, "az", before->compact_revision, 0), "i");
    assert_false(future->is_canceled);
}

TEST(test_collected_history_is_compacted) {
    struct client *client = open_client(2);
    const int64_t start = write_keys("a");
    (void)run_fence(FENCE_START_HISTORY, (struct command_restore){0});
    (void)write_keys("a");
    const struct seen *seen = watch(client, "az", start, 0);
    AWAIT(seen->compact_revision > start)
    (void)write_keys("b");
    expect(watch(client, "az", seen->compact_revision, 0), "b");
}

TEST(test_only_hasleader_ends_a_stalled_stream) {
    const struct seen *seen = watch(open_client(3), "q", 0, 0);
    request_caller.needs_leader = true;
    struct client *client = open_client(3);
    request_caller.needs_leader = false;
    (void)watch(client, "q", 0, 0);
    fleet_run(fleet, 10 * SECOND);
    assert_null(client->error);
    fleet->nodes[3].side = 1;
    AWAIT(client->error == &etcd_error_no_leader)
    (void)write_keys("q");
    fleet->nodes[3].side = 0;
    expect(seen, "q");
}

static struct hlc_ts changed_at;

static void on_changed(struct etcd_wait *wait, struct hlc_ts at) {
    (void)wait;
    changed_at = at;
}

TEST(test_a_wait_ends_at_the_first_deletion) {
    struct etcd_wait wait = {key_of('a'), .after = etcd_timestamp(write_keys("ab")),
                             .only_deletions = true, .changed = on_changed};
    etcd_wait_start(etcds[2], &wait);
    (void)write_keys("a");
    (void)commit("b", 0, true);
    const int64_t revision = commit("a", 0, true);
    AWAIT(wait.state == NULL)
    assert_int_equal(etcd_revision(changed_at), revision);
    assert_null(etcds[2]->watch_state);
}

// --- Sharing and memory ---

TEST(test_watches_share_sources_by_shard) {
    struct client *client = open_client(2);
    const int64_t start = write_keys("a");
    const struct seen *wide = watch(client, "\1h", 0, 0);
    for (uint32_t i = 1; i < WATCHES_MAX; i++) {
        (void)watch(client, (char[]){(char)(i / 2 + 1), 0}, start, 0);
        if (i == 1) { (void)write_keys("Ab"); }
    }
    fleet_run(fleet, SECOND);
    assert_int_equal(etcds[2]->watch_state->source_count, 1);
    (void)write_keys("Ac");
    start_split(key_of('B'), false);
    fleet_run(fleet, 3 * SECOND);
    assert_in_range(etcds[2]->watch_state->source_count, 3, 18);
    (void)write_keys("Aa");
    expect(wide, "AbAcAa");
    expect(&client->watches[2 * 'A' - 1], "AAA");
    expect(&client->watches[2 * 'a' - 1], "aa");
    expect(&client->watches[2 * 'B' - 1], "");
}

TEST(test_too_many_watches_are_refused) {
    limit_memory(1, (size_t)16 * KIB);
    struct client *client = open_client(1);
    while (client->refusal_count == 0) {
        (void)watch(client, "a", 0, 0);
    }
    (void)write_keys("a");
    expect(&client->watches[client->count - 1], "a");
}

TEST(test_a_slow_client_loses_nothing_and_delays_nobody) {
    static const char keys[] = "abcdefghijklmnopqrst";
    limit_memory(2, MIB);
    struct client *slow = open_client(2);
    const struct seen *late = watch(slow, "az", 0, 0);
    const struct seen *seen = watch(open_client(2), "az", 0, 0);
    slow->room = 0;
    for (const char *key = keys; *key != '\0'; key++) {
        (void)commit((char[]){*key, 0}, (size_t)60 * KIB, true);
        assert_true(etcds[2]->watch_state->queued_size < MIB / 2);
    }
    expect(seen, keys);
    give_room(slow, UINT64_MAX);
    expect(late, keys);
}

TEST(test_a_huge_revision_needs_fragments) {
    static const char keys[] = "abcdijklqrst";
    for (const char *key = keys; *key != '\0'; key++) {
        (void)commit((char[]){*key, 0}, (size_t)300 * KIB, true);
    }
    limit_memory(2, (size_t)4 * MIB);
    struct client *client = open_client(2);
    const struct seen *first = watch(client, "az", 0, PREV_KV | FRAGMENTS);
    const struct seen *second = watch(client, "az", 0, PREV_KV | FRAGMENTS);
    const struct seen *whole = watch(client, "az", 0, PREV_KV);
    const struct seen *left = watch(client, "ap", 0, PREV_KV);
    const struct seen *right = watch(client, "hz", 0, PREV_KV);
    const struct seen *bare = watch(client, "az", 0, 0);
    client->room = 0;
    const int64_t revision = commit(keys, 0, true);
    while (client->fragment_count < 2) {  // each pause drops the queues
        give_room(client, 1);
        AWAIT(client->room == 0)
        fleet_run(fleet, 3 * SECOND);
        assert_int_equal(etcds[2]->watch_state->queued_size, 0);
    }
    give_room(client, UINT64_MAX);
    expect(first, keys);
    expect(second, keys);
    expect(bare, keys);
    expect(left, "abcdijkl");
    expect(right, "ijklqrst");
    AWAIT(whole->has_reason)
    assert_int_equal(whole->compact_revision, revision + 1);
}

// Regression: each resumed watch searched all of the shard's recent changes in one turn.
TEST(test_resumed_watches_search_in_several_turns) {
    enum { WAITS = 100, COMMITS = 1500 };
    static struct etcd_wait waits[WAITS];
    const struct seen *live = watch(open_client(1), "g", 0, 0);
    const int64_t start = write_keys("g");
    for (uint32_t i = 0; i < COMMITS; i++) {
        (void)commit("abcdef", 1, false);
    }
    const int64_t revision = write_keys("g");
    expect(live, "gg");
    for (uint32_t i = 0; i < WAITS; i++) {  // each starts earlier, so none shares a source
        waits[i] = (struct etcd_wait){key_of('g'), .after = {etcd_timestamp(start).v + WAITS - i},
                                      .changed = on_changed};
        etcd_wait_start(etcds[1], &waits[i]);
    }
    fleet_run(fleet, FLEET_STEP_MS);
    const bool has_yielded = waits[WAITS - 1].state != NULL;
    for (uint32_t i = 0; i < WAITS; i++) {
        AWAIT(waits[i].state == NULL)
    }
    assert_int_equal(etcd_revision(changed_at), revision);
    assert_true(has_yielded);
}

TEST(test_resumed_native_watches_search_in_several_turns) {
    enum { WATCHES = 100, COMMITS = 1500 };
    static bool is_awake;
    const struct seen *live = watch(open_client(1), "g", 0, 0);
    const struct watch_config config = {
        key_of('g'), key_of('h'), etcd_timestamp(write_keys("g")), .interval_ns = MS * SECOND,
        set_flag,    &is_awake};
    for (uint32_t i = 0; i < COMMITS; i++) {
        (void)commit("abcdef", 1, false);
    }
    (void)write_keys("g");
    expect(live, "gg");
    struct watch *last = NULL;
    for (uint32_t i = 0; i < WATCHES; i++) {
        last = watch_open(etcds[1]->config.watches, &config);
    }
    fleet_run(fleet, FLEET_STEP_MS);
    struct command_change change;
    assert_false(watch_next(last, &change));
    AWAIT(watch_next(last, &change))
}

// Regression: a real clock advances during a turn, so any wakeup ended the pause.
TEST(test_a_source_yields_until_the_next_turn) {
    const struct seen *seen = watch(open_client(2), "az", commit("aiq", MIB, true), 0);
    const struct etcd_watches *hub = etcds[2]->watch_state;
    AWAIT(hub->queued_size > 0)
    fleet->now_ns++;
    etcd__source_wake(hub->sources);
    (void)timers_fire(etcds[2]->config.timers, TIMER_AT_ONCE);
    assert_int_equal(hub->queued_size / MIB, 1);
    expect(seen, "aiq");
}

// --- Progress ---

TEST(test_progress_waits_for_the_slowest_watch) {
    struct client *client = open_client(1);
    const struct seen *local = watch(client, "a", 0, 0);
    const struct seen *remote = watch(client, "i", 0, 0);
    const struct seen *idle = watch(client, "q", 0, NOTIFY);
    fleet->drops = is_page;
    (void)write_keys("i");
    request_progress(client);
    const int64_t revision = write_keys("a");
    expect(local, "a");
    assert_int_equal(client->progress, 0);
    fleet->drops = NULL;
    AWAIT(client->progress >= revision)
    assert_string_equal(remote->keys, "i");
    const int64_t last = write_keys("a");
    AWAIT(idle->revision >= last)
}

// Regression: each `created` response overtook the answer, which then needed a newer revision.
TEST(test_new_watches_do_not_starve_progress) {
    struct client *client = open_client(1);
    (void)watch(client, "i", 0, 0);
    fleet_run(fleet, SECOND);
    fleet->nodes[2].delay_ms = 100;
    (void)write_keys("a");
    request_progress(client);
    while (client->progress == 0) {  // fails at WATCHES_MAX
        (void)write_keys("a");
        (void)watch(client, "b", 0, 0);
    }
}

// Regression: they stayed at the last revision that their own node had seen.
TEST(test_quiet_watches_follow_writes_of_other_nodes) {
    const struct seen *seen = watch(open_client(3), "q", 0, NOTIFY);
    fleet_run(fleet, 2 * SECOND);
    const int64_t revision = write_keys("a");
    AWAIT(seen->revision >= revision)
}

// --- Everything at once ---

struct planned_watch {
    struct seen *seen;
    char range[3];
    size_t first;  // its first key in the history
};

static void disturb(struct prng *random, uint32_t step) {
    if (step == 15) { merge(); }
    if (step == 30) { start_split(key_of('d'), true); }
    if (step == 45) { stop_node(3); }
    if (step == 55) { start_node(3); }
    fleet->drops = prng_below(random, 10) == 0 ? is_page : NULL;
    fleet->nodes[1 + prng_below(random, 3)].delay_ms = (uint32_t)prng_below(random, 20);
    give_room(&clients[0], prng_below(random, 3) * prng_below(random, 20));
    if (prng_below(random, 10) == 0) { fleet_run(fleet, 2 * SECOND); }
}

static void run_seed(uint64_t seed) {
    enum { STEPS = 70, WIDTH = 3 };
    struct prng random;
    char history[STEPS * WIDTH + 1] = "";
    int64_t revisions[STEPS];
    struct planned_watch watches[STEPS];
    prng_init(&random, seed);
    limit_memory(2, (size_t)64 * KIB << (seed % 4 * 2));
    (void)open_client(2), (void)open_client(2);
    for (uint32_t step = 0; step < STEPS; step++) {
        char *keys = history + (size_t)step * WIDTH;
        for (size_t i = 0; i < WIDTH; i++) {
            keys[i] = (char)((i == 0 ? 'a' : keys[i - 1] + 1) + (int)prng_below(&random, 8));
        }
        disturb(&random, step);
        revisions[step] = commit(keys, 1 + prng_below(&random, 2000), true);
        struct client *client = &clients[prng_below(&random, 2)];
        struct planned_watch *it = &watches[step];
        const size_t from = prng_below(&random, step + 1);
        *it = (struct planned_watch){NULL, {keys[0], (char)(keys[step % WIDTH] + 1)}, from * WIDTH};
        give_room(client, UINT64_MAX);
        it->seen = watch(client, it->range, revisions[from], (unsigned)prng_below(&random, 8));
        request_progress(client);
    }
    fleet->drops = NULL;
    for (size_t i = 0; i < 2; i++) {
        give_room(&clients[i], UINT64_MAX);
        request_progress(&clients[i]);
        // With the least memory, the sources catch up one revision at a time.
        for (int waits = 0; waits < 100 && clients[i].progress < revisions[STEPS - 1]; waits++) {
            fleet_run(fleet, SECOND);
        }
        assert_true(clients[i].progress >= revisions[STEPS - 1]);
    }
    for (const struct planned_watch *it = watches; it < watches + STEPS; it++) {
        char expected[KEYS_MAX] = "";
        for (const char *key = history + it->first; *key != '\0'; key++) {
            if (it->range[0] <= *key && *key < it->range[1]) { expected[strlen(expected)] = *key; }
        }
        expect(it->seen, expected);
    }
}

TEST_WITH(test_every_watch_gets_its_history_under_faults, NULL, NULL) {
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        (void)etcd_setup(state);
        run_seed(seed);
        (void)close_all(state);
    }
}

void test_program_setup(void) {
    log_set_level(LOG_LEVEL_ERROR);
}

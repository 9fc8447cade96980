// SPDX-License-Identifier: Apache-2.0
// What gateways and replicas send each other, and what stands in the log of a data shard. A request
// that was decoded is encoded again, and has to decode to as much.
#include "tests/fuzz/fuzz.h"
#include "txn/command/command.h"
#include "txn/command/command_act.h"
#include "txn/command/command_claim.h"
#include "txn/command/command_completion.h"
#include "txn/command/command_context.h"
#include "txn/command/command_merge.h"
#include "txn/command/command_outbox.h"
#include "txn/command/command_retain.h"
#include "txn/command/command_take.h"
#include "txn/command/command_topic.h"
#include "txn/command/command_txn.h"
#include "txn/command/command_versions.h"
#include "txn/crdt/crdt.h"
#include "txn/homes/homes_internal.h"

enum { BUF_MAX = 64 << 20 };

static struct codec_writer writer(struct buf *buf) {
    struct codec_writer w;
    buf_init(buf, BUF_MAX);
    codec_writer_init(&w, buf);
    return w;
}

static struct codec_reader reader(struct slice in) {
    struct codec_reader r;
    codec_reader_init(&r, in);
    return r;
}

// --- Commits and what comes of them ---

static void walk_commit(struct slice in) {
    struct command_commit_reader r;
    struct command_span span;
    struct command_condition condition;
    struct command_mutation mutation;
    enum status st = command_commit_open(&r, in);
    for (uint32_t i = 0; st == STATUS_OK && i < r.read_count; i++) {
        st = command_commit_next_read(&r, &span);
    }
    for (uint32_t i = 0; st == STATUS_OK && i < r.condition_count; i++) {
        st = command_commit_next_condition(&r, &condition);
    }
    for (uint32_t i = 0; st == STATUS_OK && i < r.mutation_count; i++) {
        st = command_commit_next_mutation(&r, &mutation);
    }
    ASSERT((st == STATUS_OK) == (command_commit_verify(in) == STATUS_OK));
}

static void run_commit(struct slice in) {
    struct slice low;
    struct slice high;
    walk_commit(in);
    (void)!command_commit_span(in, &low, &high);
    (void)command_is_prepare(in);
    (void)command_is_resolve(in);
}

static const uint8_t key_a[] = {0, 0, 0, 7, 'a'};
static const uint8_t key_b[] = {0, 0, 0, 7, 'b'};
static const uint8_t key_c[] = {0, 0, 0, 7, 'c'};
#define KEY(name) ((struct slice){name, sizeof(name)})

static void put_commit(struct codec_writer *w) {
    struct buf merge;
    struct codec_writer m = writer(&merge);
    command_merge_encode(&m, &(struct command_merge){.type = COMMAND_MERGE_COUNTER, .amount = 3});
    const struct command_span read = {KEY(key_a), SLICE_EMPTY};
    const struct command_condition conditions[] = {
        {COMMAND_VALUE_EQUALS, KEY(key_a), SLICE_LITERAL("v"), {0}},
        {COMMAND_VERSION_EQUALS, KEY(key_b), SLICE_EMPTY, {5}},
        {COMMAND_COMMIT_BEFORE, KEY(key_c), SLICE_EMPTY, {50}}};
    const struct command_mutation mutations[] = {
        {COMMAND_PUT, KEY(key_a), .value = SLICE_LITERAL("value")},
        {COMMAND_MERGE, KEY(key_b), .value = buf_slice(&merge)},
        {COMMAND_DELETE, KEY(key_c), .value = SLICE_EMPTY}};
    command_commit_encode(w, &(struct command_commit){.txn = {{1}},
                                                      .snapshot = {9},
                                                      .read_count = 1,
                                                      .condition_count = 3,
                                                      .mutation_count = 3,
                                                      .reads = &read,
                                                      .conditions = conditions,
                                                      .mutations = mutations});
    buf_deinit(&merge);
}

static void seed_commit(const struct fuzz_seeds *seeds) {
    struct buf buf;
    struct codec_writer w = writer(&buf);
    put_commit(&w);
    fuzz_seed_buf(seeds, &buf);
    struct command_stamp stamp;
    command_stamp_init(&stamp, SLICE_LITERAL("user"), SLICE_LITERAL("note"));
    command_stamp_encode(&w, &stamp);
    put_commit(&w);
    fuzz_seed_buf(seeds, &buf);
    command_completion_encode(
        &w, &(struct command_completion){
                .has_hashes = true, .schema_at = {9}, .assumption_count = 1, .moves_home = true});
    put_commit(&w);
    fuzz_seed_buf(seeds, &buf);
    buf_deinit(&buf);
}

static void run_txn(struct slice in) {
    struct command_prepare_view prepare;
    struct command_resolve_reader resolve;
    struct command_resolution item;
    struct command_txn_answer answer;
    struct command_outcome outcome;
    struct command_claim hold;
    if (command_prepare_decode(in, &prepare) == STATUS_OK) {
        struct slice rest = prepare.participants;
        struct slice anchor;
        uint32_t count = 0;
        while (command_anchors_next(&rest, &anchor)) {
            count++;
        }
        ASSERT(count == prepare.participant_count);
        ASSERT(command_commit_verify(prepare.part) == STATUS_OK);
    }
    if (command_resolve_open(&resolve, in) == STATUS_OK) {
        for (uint32_t i = 0; i < resolve.count; i++) {
            if (command_resolve_next(&resolve, &item) != STATUS_OK) { break; }
        }
    }
    struct codec_reader r = reader(in);
    (void)!command_txn_answer_decode(&r, &answer);
    r = reader(in);
    (void)!command_outcome_decode(&r, &outcome);
    (void)!command_claim_decode(in, &hold);
}

static void seed_counter_values(const struct fuzz_seeds *seeds) {
    const struct command_counters counters = {2, {{1, -3, {0}}, {2, INT64_MAX, {9}}}};
    const struct command_outcome outcome = {
        .timestamp = {8}, .counters = counters, .origin = {7, {0, 3}}};
    struct buf buf;
    struct codec_writer w = writer(&buf);
    command_outcome_encode(&w, &outcome);
    fuzz_seed_buf(seeds, &buf);
    command_txn_answer_encode(&w, &(struct command_txn_answer){.state = COMMAND_TXN_PREPARED,
                                                               .timestamp = {8},
                                                               .until = {9},
                                                               .counters = counters});
    fuzz_seed_buf(seeds, &buf);
    command_txn_answer_encode(&w, &(struct command_txn_answer){.state = COMMAND_TXN_COMMITTED,
                                                               .has_outcome = true,
                                                               .outcome = outcome});
    fuzz_seed_buf(seeds, &buf);
    command_resolve_begin(&w, 1);
    command_resolution_encode(
        &w, &(struct command_resolution){
                {{1}}, {2, 3}, {4}, COMMAND_DECIDE_COMMIT, {8}, .counters = counters});
    fuzz_seed_buf(seeds, &buf);
    buf_deinit(&buf);
}

static void seed_txn(const struct fuzz_seeds *seeds) {
    struct buf part;
    struct buf buf;
    struct codec_writer p = writer(&part);
    struct codec_writer w = writer(&buf);
    put_commit(&p);
    const struct slice anchors[] = {KEY(key_a), KEY(key_b)};
    command_prepare_encode(&w, &(struct command_prepare){.txn = {{1}},
                                                         .attempt = {2, 3},
                                                         .begin = {4},
                                                         .participant_count = 2,
                                                         .participants = anchors,
                                                         .part = buf_slice(&part)});
    fuzz_seed_buf(seeds, &buf);
    command_resolve_begin(&w, 2);
    for (int i = 0; i < 2; i++) {
        command_resolution_encode(
            &w, &(struct command_resolution){.txn = {{1}},
                                             .attempt = {2, 3},
                                             .begin = {4},
                                             .decision = i == 0 ? COMMAND_DECIDE_COMMIT
                                                                : COMMAND_DECIDE_ABORT,
                                             .commit = {i == 0 ? 8 : 0}});
    }
    fuzz_seed_buf(seeds, &buf);
    command_txn_answer_encode(&w, &(struct command_txn_answer){.state = COMMAND_TXN_ABORTED,
                                                               .reason = COMMAND_REASON_LOCKED,
                                                               .holder = {{5}},
                                                               .key = KEY(key_a)});
    fuzz_seed_buf(seeds, &buf);
    command_claim_encode(&w, &(struct command_claim){.kind = COMMAND_CLAIM_TAKE,
                                                     .txn = {{1}},
                                                     .begin = {4},
                                                     .lease_ms = 100,
                                                     .key = KEY(key_a)});
    fuzz_seed_buf(seeds, &buf);
    buf_deinit(&buf);
    buf_deinit(&part);
    seed_counter_values(seeds);
}

// --- Reads ---

static void walk_rows(struct slice in) {
    struct command_row row;
    struct command_version_row version;
    bool end = false;
    bool more = false;
    struct slice resume;
    struct codec_reader r = reader(in);
    while (command_read_row_decode(&r, &row) == STATUS_OK) {}
    r = reader(in);
    while (command_scan_row_decode(&r, &row, &more, &resume) == STATUS_OK && row.found) {}
    r = reader(in);
    while (command_version_row_decode(&r, &version, &end, &more) == STATUS_OK && !end) {}
}

static void walk_effects(struct slice in) {
    struct command_outbox request;
    struct codec_reader r = reader(in);
    (void)!command_outbox_decode(in, &request);
    for (struct command_outbox_row row; command_outbox_next(&r, &row);) {
        ASSERT(command_emit_headers_size(&row.emit) <= COMMAND_HEADERS_SIZE_MAX);
    }
    (void)!command_outbox_end_decode(&r, &request.from);
}

static void run_read(struct slice in) {
    struct command_read_reader read;
    struct command_scan scan;
    struct command_versions versions;
    struct command_snapshot snapshot;
    struct slice key;
    (void)!command_snapshot_peek(in, &snapshot);
    if (command_read_open(&read, in) == STATUS_OK) {
        for (uint32_t i = 0; i < read.key_count; i++) {
            if (command_read_next(&read, &key) != STATUS_OK) { break; }
        }
    }
    struct buf buf;
    struct codec_writer w = writer(&buf);
    if (command_scan_decode(in, &scan) == STATUS_OK) {
        command_scan_encode(&w, &scan);
        ASSERT(command_scan_decode(buf_slice(&buf), &scan) == STATUS_OK);
    }
    buf_reset(&buf);
    if (command_versions_decode(in, &versions) == STATUS_OK) {
        command_versions_encode(&w, &versions);
        ASSERT(command_versions_decode(buf_slice(&buf), &versions) == STATUS_OK);
    }
    buf_deinit(&buf);
    walk_rows(in);
    walk_effects(in);
}

static void seed_read(const struct fuzz_seeds *seeds) {
    struct buf buf;
    struct codec_writer w = writer(&buf);
    const struct slice keys[] = {KEY(key_a), KEY(key_b)};
    command_read_encode(&w, &(struct command_read){{.at_least = {5}}, 2, keys});
    fuzz_seed_buf(seeds, &buf);
    command_scan_encode(
        &w, &(struct command_scan){.start = KEY(key_a), .end = KEY(key_c), .row_limit = 10});
    fuzz_seed_buf(seeds, &buf);
    command_versions_encode(
        &w, &(struct command_versions){.key = KEY(key_a), .limit = 10, .value_size_max = 100});
    fuzz_seed_buf(seeds, &buf);
    const struct command_outbox outbox = {1, {.key = KEY(key_a)}, KEY(key_c), 10, true};
    command_outbox_encode(&w, &outbox);
    fuzz_seed_buf(seeds, &buf);
    command_outbox_row_encode(&w, &(struct command_effect){KEY(key_a), 1, outbox.from.after},
                              SLICE_LITERAL("a transaction id\0\0\1\0\0\0\0\1p\1n\1v"));
    command_outbox_end_encode(&w, outbox.from);
    fuzz_seed_buf(seeds, &buf);
    const struct command_row row = {true, KEY(key_a), SLICE_LITERAL("value"), {5}, .type = 0};
    command_read_row_encode(&w, &row);
    fuzz_seed_buf(seeds, &buf);
    command_read_row_encode(
        &w, &(struct command_row){.writers = SLICE_LITERAL("a transaction id\1u\1n")});
    fuzz_seed_buf(seeds, &buf);
    command_scan_row_encode(&w, &row);
    command_scan_end_encode(&w, true, KEY(key_b));
    fuzz_seed_buf(seeds, &buf);
    buf_deinit(&buf);
}

// --- The envelopes ---

static void run_envelope(struct slice in) {
    struct command_request request;
    struct command_response response;
    struct buf buf;
    struct codec_writer w = writer(&buf);
    if (command_request_decode(in, &request) == STATUS_OK) {
        command_request_encode(&w, &request);
        ASSERT(command_request_decode(buf_slice(&buf), &request) == STATUS_OK);
    }
    buf_reset(&buf);
    if (command_response_decode(in, &response) == STATUS_OK) {
        command_response_encode(&w, &response);
        ASSERT(command_response_decode(buf_slice(&buf), &response) == STATUS_OK);
    }
    buf_deinit(&buf);
}

static void seed_envelope(const struct fuzz_seeds *seeds) {
    struct buf buf;
    struct codec_writer w = writer(&buf);
    command_request_encode(&w, &(struct command_request){.id = 1,
                                                         .boot = 2,
                                                         .sequence = 3,
                                                         .kind = COMMAND_READ,
                                                         .shard = {16},
                                                         .epoch = 1,
                                                         .hlc = {5},
                                                         .budget_us = 100,
                                                         .payload = SLICE_LITERAL("payload")});
    fuzz_seed_buf(seeds, &buf);
    command_response_encode(&w, &(struct command_response){.id = 1,
                                                           .status = STATUS_NOT_LEADER,
                                                           .hlc = {5},
                                                           .leader = {2},
                                                           .leader_term = 3,
                                                           .detail = SLICE_LITERAL("detail"),
                                                           .payload = SLICE_LITERAL("rows")});
    fuzz_seed_buf(seeds, &buf);
    buf_deinit(&buf);
}

// --- Merges: first the operation with its size in front, then the value that it meets ---

static void run_merge(struct slice in) {
    struct codec_reader r = reader(in);
    const struct slice encoded = codec_get_slice(&r, in.size);
    struct command_merge merge;
    if (r.status != STATUS_OK || command_merge_decode(encoded, &merge) != STATUS_OK) { return; }
    const struct slice before = codec_get_raw(&r, codec_remaining(&r));
    struct buf out;
    struct buf twice;
    buf_init(&out, BUF_MAX);
    buf_init(&twice, BUF_MAX);
    for (int exists = 0; exists < 2; exists++) {
        buf_reset(&out);
        buf_reset(&twice);
        if (command_merge_apply(&merge, exists ? before : SLICE_EMPTY, exists, &out) == STATUS_OK) {
            // What a merge made is a value that the same operation takes, but for its bounds.
            (void)!command_merge_apply(&merge, buf_slice(&out), true, &twice);
        }
    }
    buf_deinit(&out);
    buf_deinit(&twice);
}

static void seed_one_merge(const struct fuzz_seeds *seeds, const struct command_merge *merge) {
    struct buf one;
    struct buf buf;
    struct codec_writer o = writer(&one);
    struct codec_writer w = writer(&buf);
    ASSERT(command_merge_check(merge, 0, &(struct err){0}) == STATUS_OK);
    command_merge_encode(&o, merge);
    codec_put_slice(&w, buf_slice(&one));
    ASSERT(command_merge_apply(merge, SLICE_EMPTY, false, &buf) == STATUS_OK);
    fuzz_seed_buf(seeds, &buf);
    buf_deinit(&buf);
    buf_deinit(&one);
}

static void seed_merge(const struct fuzz_seeds *seeds) {
    for (int type = COMMAND_MERGE_COUNTER; type < COMMAND_MERGE_TYPE_COUNT; type++) {
        const bool number = type <= COMMAND_MERGE_GROW_COUNTER;
        const struct slice element = number ? SLICE_EMPTY : SLICE_LITERAL("element");
        seed_one_merge(seeds,
                       &(struct command_merge){(enum command_merge_type)type,
                                               .amount = number ? 3 : 0, .element = element});
    }
    const struct command_merge counters[] = {
        {COMMAND_MERGE_COUNTER, .amount = 3, .has_max = true, .max = 9, .returns = true},
        {COMMAND_MERGE_COUNTER, .resets = true, .expiry = {COMMAND_EXPIRES_AFTER, .ttl_ms = 9}},
        {COMMAND_MERGE_COUNTER, .element = SLICE_LITERAL("7"), .assigns = true,
         .expiry = {COMMAND_EXPIRES_AT, .at = {9}}}};
    for (size_t i = 0; i < sizeof(counters) / sizeof(counters[0]); i++) {
        seed_one_merge(seeds, &counters[i]);
    }
}

// --- Queues: actions, takes, pages with retry state, and topic settings ---

static void run_queue(struct slice in) {
    struct command_take take;
    struct command_taken taken;
    struct buf buf;
    struct codec_writer w = writer(&buf);
    if (command_acts_verify(in) == STATUS_OK) {
        struct codec_reader acts = command_acts_open(in);
        for (struct command_act act; command_acts_next(&acts, &act);) {
            command_act_encode(&w, &act);
        }
        ASSERT_IF(buf.size > 0, command_acts_verify(buf_slice(&buf)) == STATUS_OK);
    }
    buf_reset(&buf);
    if (command_take_decode(in, &take) == STATUS_OK) {
        command_take_encode(&w, &take);
        ASSERT(command_take_decode(buf_slice(&buf), &take) == STATUS_OK);
    }
    buf_reset(&buf);
    if (command_taken_decode(in, &taken) == STATUS_OK) {
        command_taken_encode(&w, &taken);
        ASSERT(command_taken_decode(buf_slice(&buf), &taken) == STATUS_OK);
    }
    buf_reset(&buf);
    struct codec_reader r = reader(in);
    const struct command_topic topic = command_topic_decode(&r);
    if (r.status == STATUS_OK) {
        command_topic_encode(&w, &topic);
        r = reader(buf_slice(&buf));
        const struct command_topic again = command_topic_decode(&r);
        ASSERT(command_topic_equal(&topic, &again));
    }
    buf_deinit(&buf);
}

static void seed_queue(const struct fuzz_seeds *seeds) {
    const struct command_effect effect = {KEY(key_a), 1 + COMMAND_TOPICS_MAX, {{5}, 0}};
    const struct command_retry retry = {{COMMAND_RETRY_COUNT_MAX, 3, 2, 1}, 1, 500, 9000};
    struct buf buf;
    struct buf record;
    struct codec_writer w = writer(&buf);
    struct codec_writer r = writer(&record);
    for (enum command_act_kind kind = COMMAND_DONE; kind < COMMAND_ACT_KIND_COUNT; kind++) {
        command_act_encode(
            &w,
            &(struct command_act){kind, effect, 500, SLICE_LITERAL("why"), {2, 7, 3, true}, retry});
        ASSERT(command_acts_verify(buf_slice(&buf)) == STATUS_OK);
        fuzz_seed_buf(seeds, &buf);
    }
    command_take_encode(&w, &(struct command_take){7, 1, 7, effect.topic, .reclaims = true});
    fuzz_seed_buf(seeds, &buf);
    command_outbox_retry_encode(&r, (struct txn_id){{1}}, &retry);
    command_emit_encode(&r, &(struct command_emit){.topic = effect.topic});
    command_taken_encode(&w, &(struct command_taken){7, 1, .reclaim = true});
    command_outbox_row_encode(&w, &effect, buf_slice(&record));
    codec_put_u32(&w, 4);
    ASSERT(command_taken_decode(buf_slice(&buf), &(struct command_taken){0}) == STATUS_OK);
    fuzz_seed_buf(seeds, &buf);
    struct command_topic topic = COMMAND_TOPIC_DEFAULT;
    topic.deliveries_max = 5;
    command_topic_encode(&w, &topic);
    fuzz_seed_buf(seeds, &buf);
    buf_deinit(&record);
    buf_deinit(&buf);
}

// --- Orders for fences, and what a shard stores of its fence, pins and journal ---

static void run_fence(struct slice in) {
    struct command_fence_order order;
    struct command_space space = {0};
    struct buf buf;
    struct codec_writer w = writer(&buf);
    if (command_fence_order_decode(in, &order) == STATUS_OK) {
        command_fence_order_encode(&w, &order);
        ASSERT(buf.size <= COMMAND_FENCE_ORDER_SIZE_MAX);
        ASSERT(command_fence_order_decode(buf_slice(&buf), &order) == STATUS_OK);
    }
    buf_reset(&buf);
    if (command_space_decode(in, &space) == STATUS_OK) {
        (void)command_fence_gap_end(&space.held.fence, space.held.gc);
        command_space_encode(&w, &space);
        command_held_deinit(&space.held);
        ASSERT(command_space_decode(buf_slice(&buf), &space) == STATUS_OK);
    }
    command_held_deinit(&space.held);
    buf_deinit(&buf);
}

static void seed_fence(const struct fuzz_seeds *seeds) {
    struct buf buf;
    struct codec_writer w = writer(&buf);
    struct command_pin pin = {1, {5}, {9}, "backup", true};
    const struct command_fence fence = {
        {2, 1}, true, .note = {4, "note"}, .gap_count = 1, .gaps = {{{6}, {7}}}};
    command_fence_order_encode(
        &w, &(struct command_fence_order){.restore = fence.restore, .note = fence.note});
    fuzz_seed_buf(seeds, &buf);
    command_space_encode(&w, &(struct command_space){.held = {{5}, fence, 1, &pin, {{5}, {6}}}});
    fuzz_seed_buf(seeds, &buf);
    buf_deinit(&buf);
}

// --- Messages between homes, with the states and the progress in a page ---

static void join_rows(const struct homes_page *page, const struct crdt_progress *sender,
                      struct buf *scratch) {
    struct crdt ours = {0};
    struct codec_reader r;
    codec_reader_init(&r, page->rows);
    for (struct homes_row row; homes_row_next(&r, &row);) {
        struct crdt other;
        ASSERT(crdt_decode(row.state, &other) == STATUS_OK);
        (void)crdt_join_states(&ours, &row.news, &other, crdt_progress_at(sender, row.key));
        crdt_deinit(&other);
        const struct command_row stored = crdt_to_row(&ours, 0, page->at, scratch);
        ASSERT(crdt_from_row(&stored, 0, &other) == STATUS_OK);
        ASSERT(other.item_count == ours.item_count && other.share_count == ours.share_count);
        crdt_deinit(&other);
    }
    crdt_deinit(&ours);
}

static void run_homes(struct slice in) {
    struct homes_message message;
    if (homes_message_decode(in, &message) != STATUS_OK || message.kind != HOMES_PAGE) { return; }
    const struct homes_page *page = &message.page;
    struct crdt_progress sender = {0};
    struct crdt_progress receiver = {0};
    struct buf scratch;
    buf_init(&scratch, COMMAND_PAYLOAD_SIZE_MAX);
    ASSERT(crdt_progress_load(&sender, page->progress, 1, page->at) == STATUS_OK);
    ASSERT(crdt_progress_load(&receiver, SLICE_EMPTY, 0, HLC_MAX) == STATUS_OK);
    join_rows(page, &sender, &scratch);
    crdt_progress_scanned(&receiver, &sender, page->start, page->end);
    ASSERT(crdt_progress_below_baseline(&receiver, &receiver) == 0);
    crdt_progress_deinit(&sender);
    crdt_progress_deinit(&receiver);
    buf_deinit(&scratch);
}

static void seed_homes(const struct fuzz_seeds *seeds) {
    struct crdt_item item = {COMMAND_MERGE_SET, 1, {5}, SLICE_LITERAL("x")};
    struct crdt_share share = {CRDT_STOCK, 2, {6}, {4}, {3, 3, 9}, {1, 1, 3}};
    struct buf state;
    struct buf buf;
    struct codec_writer w = writer(&state);
    crdt_encode(
        &w, &(struct crdt){.items = &item, .item_count = 1, .shares = &share, .share_count = 1});
    w = writer(&buf);
    const struct homes_page page = {
        .at = {7}, .end = SLICE_LITERAL("z"), .progress = SLICE_LITERAL("\1m\4timespan\0\0\0\0")};
    homes_message_encode(&w, &(struct homes_message){HOMES_PAGE, shard_home_keyspace(1, 1),
                                                     shard_home_keyspace(2, 0), .page = page});
    homes_row_encode(&w, &(struct homes_row){SLICE_LITERAL("a"), .state = buf_slice(&state)});
    homes_row_encode(&w, &(struct homes_row){SLICE_LITERAL("n"), .state = buf_slice(&state)});
    ASSERT(homes_message_decode(buf_slice(&buf), &(struct homes_message){0}) == STATUS_OK);
    fuzz_seed_buf(seeds, &buf);
    buf_deinit(&state);
    buf_deinit(&buf);
}

const struct fuzz_target fuzz_command_targets[] = {
    {"commit", run_commit, seed_commit, false},
    {"txn", run_txn, seed_txn, false},
    {"read", run_read, seed_read, false},
    {"envelope", run_envelope, seed_envelope, false},
    {"merge", run_merge, seed_merge, false},
    {"queue", run_queue, seed_queue, false},
    {"fence", run_fence, seed_fence, false},
    {"homes", run_homes, seed_homes, false},
    {NULL, NULL, NULL, false},
};

// SPDX-License-Identifier: Apache-2.0
// The effects and outcomes that a backup gets from a shard, and what a restore makes of them.
#include "dataplane/base/checksum.h"
#include "dataplane/shard/shard_range.h"
#include "storage/spans/spans.h"
#include "tests/unit/txn/apply/apply_fixture.h"
#include "txn/command/command_act.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

#define KEY(text) SLICE_LITERAL("\0\0\0\1" text)

enum { BUF_MAX = 16 << 20, TTL_US = 1 << 30, STEPS = 600 };

static const struct shard_id ONE = {1};
static const struct shard_id TWO = {2};
static const struct shard_id RIGHT = {17};
static struct fixture f;
static struct fixture other;
static struct buf message;
static struct buf records;  // of the last export
static void (*reshard)(void);
static struct shard_id upper;  // holds the keys from "m" on

static void open_one(struct fixture *self, struct engine *engine) {
    fixture_open(self, engine);
    apply_set_range(self->apply, ONE, KEY(""), SLICE_LITERAL("\0\0\0\2"));
    self->next_id = 1000;
}

static int setup(void **state) {
    (void)state;
    open_one(&f, sim_engine_create(&(struct sim_engine_options){0}));
    open_one(&other, sim_engine_create(&(struct sim_engine_options){0}));
    buf_init(&message, BUF_MAX);
    buf_init(&records, BUF_MAX);
    return 0;
}

static int teardown(void **state) {
    (void)state;
    fixture_close(&f);
    fixture_close(&other);
    engine_close(f.engine);
    engine_close(other.engine);
    buf_deinit(&message);
    buf_deinit(&records);
    return 0;
}

static struct codec_writer writer(void) {
    struct codec_writer w;
    buf_reset(&message);
    codec_writer_init(&w, &message);
    return w;
}

// --- Entries; each returns its timestamp

static uint64_t submit(struct fixture *to) {
    assert_int_equal(fixture_apply(to, 1, buf_slice(&message)).status, STATUS_OK);
    return to->clock.v;
}

static uint64_t run(struct fixture *on, const struct op *ops) {
    return fixture_run(on, 1, ops).timestamp.v;
}

static uint64_t pin(struct fixture *on, uint64_t id, uint64_t at, bool effects) {
    struct codec_writer w = writer();
    command_retain_encode(&w, &(struct command_retain){.action = COMMAND_RETAIN_PIN,
                                                       .at = {at},
                                                       .id = id,
                                                       .ttl_us = TTL_US,
                                                       .effects = effects});
    return submit(on);
}

static uint64_t act(struct fixture *on, enum command_act_kind kind, uint64_t at) {
    struct codec_writer w = writer();
    command_act_encode(&w, &(struct command_act){kind, .effect = {KEY("a"), 1, {{at}, 0}}});
    return submit(on);
}

static uint64_t prepare(const struct op *ops) {
    const struct slice anchors[] = {KEY("a"), KEY("z")};
    struct codec_writer w = writer();
    command_prepare_encode(
        &w, &(struct command_prepare){.txn = fixture_id(1),
                                      .attempt = {1, 7},
                                      .begin = {1000},
                                      .participant_count = 2,
                                      .participants = anchors,
                                      .part = fixture_commit(&f, fixture_id(1), ops)});
    return submit(&f);
}

static uint64_t resolve(uint64_t commit) {
    struct codec_writer w = writer();
    command_resolve_begin(&w, 1);
    command_resolution_encode(&w, &(struct command_resolution){.txn = fixture_id(1),
                                                               .attempt = {1, 7},
                                                               .begin = {1000},
                                                               .decision = COMMAND_DECIDE_COMMIT,
                                                               .commit = {commit}});
    return submit(&f);
}

static void split_at_m(void) {
    const struct log_entry entry = {
        ++f.index[0], 1, apply_range(f.apply, ONE).epoch, {++f.clock.v}, .kind = LOG_ENTRY_COMMAND};
    const struct shard_split split = {RIGHT, .key = KEY("m")};
    struct apply_result result;
    f.machine->split(f.machine->ctx, ONE,
                     &(struct state_split){&entry, &split, 10, .base = SLICE_LITERAL("base")},
                     &result);
    assert_int_equal(result.status, STATUS_OK);
    upper = RIGHT;
}

static void merge_at_m(void) {
    uint8_t cede[SHARD_MERGE_ENTRY_SIZE_MAX];
    assert_int_equal(fixture_apply(&f, TWO.v, shard_cede_encode(HLC_ZERO, cede)).status, STATUS_OK);
    const struct log_entry entry = {
        ++f.index[0], 1, FIXTURE_EPOCH, {++f.clock.v}, .kind = LOG_ENTRY_COMMAND};
    f.machine->absorb(f.machine->ctx, ONE, &entry, TWO);
    upper = ONE;
}

static void merge_and_split(void) {
    merge_at_m();
    split_at_m();
}

static enum status import(uint64_t at) {
    struct codec_writer w = writer();
    command_import_encode(&w, &(struct command_import){{at}, .records = buf_slice(&records)});
    return fixture_apply(&other, 1, buf_slice(&message)).status;
}

// --- Exports

struct summary {
    enum status status;
    bool inexact;
    uint32_t effects;
    uint32_t outcomes;
    uint64_t keys;  // the sum of their hashes, minus that of removed ones
    uint64_t contents;
};

static void summarize(struct summary *out) {
    struct codec_reader r;
    codec_reader_init(&r, buf_slice(&records));
    for (struct command_record it; command_record_next(&r, &it);) {
        struct command_fact fact;
        out->keys += it.value.size > 0 ? hash64(it.key, 0) : 0 - hash64(it.key, 0);
        out->contents += hash64(it.value, hash64(it.key, it.version.v));
        if (it.value.size == 0) { continue; }
        assert_int_equal(command_fact_decode(&it, &fact), STATUS_OK);
        *(fact.topic != 0 ? &out->effects : &out->outcomes) += 1;
    }
}

// Calls `reshard` after that many pages; 0 = never.
static struct summary export(struct fixture *of, struct command_export request, uint32_t pause) {
    struct summary summary = {0};
    uint8_t place[256];
    buf_reset(&records);
    for (uint32_t pages = 1;; pages++) {
        struct codec_writer w = writer();
        struct command_export_page page;
        summary.status =
            apply_records_page(of->apply, request.place.shard.size > 0 ? upper : ONE, &request, &w);
        if (summary.status != STATUS_OK) { break; }
        assert_int_equal(command_export_page_decode(buf_slice(&message), &page), STATUS_OK);
        assert_int_equal(buf_append(&records, page.records), STATUS_OK);
        summary.inexact |= page.inexact;
        if (page.next.size == 0) { break; }
        page.next.data = memcpy(place, page.next.data, page.next.size);
        assert_int_equal(command_export_place_decode(page.next, &request.place), STATUS_OK);
        if (pages == pause) { reshard(); }
    }
    summarize(&summary);
    return summary;
}

static struct summary between(struct fixture *of, uint64_t after, uint64_t at) {
    return export(of, (struct command_export){.after = {after}, .at = {at}}, 0);
}

static uint64_t digest(const struct fixture *of) {
    uint64_t sum = 0;
    assert_int_equal(fixture_digest_shard(of, ONE, &sum), STATUS_OK);
    return sum;
}

static bool journal_is_empty(struct fixture *of) {
    return sim_engine_digest_range(spans_store(apply_store(of->apply)), ENGINE_LOCAL,
                                   SLICE_LITERAL("\x1C"), SLICE_LITERAL("\x1D")) == 0;
}

// --- Cases

static void random_step(struct fixture *on, uint64_t random) {
    static const enum command_act_kind acts[] = {COMMAND_DONE, COMMAND_REFUSED, COMMAND_REFUSED,
                                                 COMMAND_BACK, COMMAND_BACK,    COMMAND_SKIP,
                                                 COMMAND_DROP};
    const uint64_t recent = on->clock.v - random / 12 % 3;
    if (random % 12 < 7) {
        (void)act(on, acts[random % 12], recent);
    } else {
        (void)run(on, random % 12 == 7 ? OPS(CONSUME("a", recent)) : OPS(EMIT("a", "1", 0)));
    }
}

// One replica is exported after every entry. The other applies them all in one turn.
static void test_every_past_state_and_interval_is_exact(void **state) {
    (void)state;
    struct summary then[STEPS];
    (void)pin(&other, 7, 0, true);
    const uint64_t first = pin(&f, 7, 0, true);
    for (uint64_t i = 0; i < STEPS; i++) {
        then[i] = between(&other, 0, first + i);
        random_step(&other, hash64_u64(i + 1));
        random_step(&f, hash64_u64(i + 1));
    }
    assert_int_equal(digest(&f), digest(&other));
    assert_true(then[STEPS - 1].effects > 0);
    for (uint64_t i = 0; i < STEPS; i++) {
        const struct summary now = between(&f, 0, first + i);
        assert_false(now.inexact);
        assert_int_equal(now.contents, then[i].contents);
        assert_int_equal(then[i / 2].keys + between(&f, first + i / 2, first + i).keys, now.keys);
    }
}

static void test_a_consume_counts_from_its_commit_timestamp(void **state) {
    (void)state;
    const uint64_t emitted = run(&f, OPS(EMIT("a", "1", 0)));
    const uint64_t pinned = pin(&f, 7, 0, true);
    const uint64_t commit = prepare(OPS(CONSUME("a", emitted)));
    (void)act(&f, COMMAND_DONE, emitted);
    (void)resolve(commit);
    assert_true(between(&f, 0, pinned).effects > 0);
    assert_int_equal(between(&f, 0, commit).effects, 0);
    assert_int_equal(between(&f, pinned, commit).outcomes, 1);
}

static void test_the_journal_reaches_back_to_the_oldest_pin(void **state) {
    (void)state;
    const uint64_t before = run(&f, OPS(EMIT("a", "1", 0)));
    const uint64_t first = pin(&f, 7, before, true);
    (void)pin(&f, 8, first, true);
    const uint64_t last = run(&f, OPS(CONSUME("a", before)));
    (void)pin(&f, 7, last, true);
    assert_int_equal(between(&f, first, last).outcomes, 1);
    (void)pin(&f, 8, first, false);
    assert_true(journal_is_empty(&f));
    assert_int_equal(between(&f, first, last).status, STATUS_SNAPSHOT_TOO_OLD);
    (void)run(&f, OPS(PUT("a", "1")));
    assert_false(journal_is_empty(&f));
    f.clock = hlc_add_us(f.clock, TTL_US);
    (void)run(&f, OPS(PUT("a", "2")));
    assert_true(journal_is_empty(&f));
    assert_int_equal(between(&f, last, pin(&f, 7, last, true)).status, STATUS_SNAPSHOT_TOO_OLD);
    assert_true(between(&f, 0, last).inexact);
}

static void copy_to_other(void) {
    struct state_export *out = f.machine->export_open(f.machine->ctx, ONE);
    other.machine->ingest_begin(other.machine->ctx, ONE);
    for (bool last = false; !last;) {
        buf_reset(&message);
        assert_int_equal(f.machine->export_next(f.machine->ctx, out, 300, &message, &last),
                         STATUS_OK);
        assert_int_equal(other.machine->ingest(other.machine->ctx, ONE, buf_slice(&message)),
                         STATUS_OK);
    }
    f.machine->export_close(f.machine->ctx, out);
    other.machine->ingest_end(other.machine->ctx, ONE, f.index[0], SLICE_LITERAL("base"));
    assert_int_equal(digest(&other), digest(&f));
}

static void test_the_journal_survives_snapshots_and_restarts(void **state) {
    (void)state;
    const uint64_t emitted = run(&f, OPS(EMIT("a", "1", 0)));
    const uint64_t at = pin(&f, 7, 0, true);
    (void)act(&f, COMMAND_DONE, emitted);
    copy_to_other();
    fixture_close(&other);
    open_one(&other, other.engine);
    other.clock = f.clock;
    other.next_id = f.next_id;
    (void)run(&other, OPS(PUT("a", "1")));
    assert_int_equal(between(&other, 0, at).effects, 1);
    (void)pin(&f, 7, 0, false);
    copy_to_other();
    assert_true(journal_is_empty(&other));
}

static void test_a_split_between_two_pages_loses_nothing(void **state) {
    const uint32_t count = COMMAND_RECORDS_MAX + 1;
    reshard = split_at_m;
    for (uint32_t split = 1; split < 6; split++) {
        const uint64_t first = f.clock.v + 1;
        for (uint32_t i = 0; i < count; i++) {
            (void)run(&f, OPS(EMIT("x", "1", 0), EMIT("a", "1", 0)));
        }
        const uint64_t at = pin(&f, 7, 0, true);
        for (uint32_t i = 0; i < count / 2 + 1; i++) {
            (void)run(&f, OPS(CONSUME("x", first + i)));
        }
        const struct summary found = export(&f, (struct command_export){.at = {at}}, split);
        assert_false(found.inexact);
        assert_int_equal(found.effects, 2 * count);
        assert_int_equal(found.outcomes, 2 * count);  // each half has them all
        (void)teardown(state);
        (void)setup(state);
    }
}

enum { COMMITS = 2 * COMMAND_RECORDS_MAX + 2 };  // two pages per shard

// Returns the timestamp before the first commit.
static uint64_t fill_two_followed_shards(void) {
    apply_set_range(f.apply, ONE, KEY(""), KEY("m"));
    apply_set_range(f.apply, TWO, KEY("m"), SLICE_LITERAL("\0\0\0\2"));
    upper = TWO;
    struct codec_writer w = writer();
    command_retain_encode(
        &w, &(struct command_retain){COMMAND_RETAIN_PIN, .id = 7, .ttl_us = TTL_US,
                                     .owner = SHARD_FOLLOW_PIN_OWNER, .effects = true});
    assert_int_equal(fixture_apply(&f, TWO.v, buf_slice(&message)).status, STATUS_OK);
    const uint64_t pinned = submit(&f);
    for (uint32_t i = 0; i < COMMITS / 2; i++) {
        (void)fixture_run(&f, ONE.v, OPS(PUT("a", "1")));
        (void)fixture_run(&f, TWO.v, OPS(PUT("x", "1")));
    }
    return pinned;
}

static void expect_every_outcome(uint64_t after) {
    bool found[COMMITS] = {false};
    struct codec_reader r;
    codec_reader_init(&r, buf_slice(&records));
    for (struct command_record it; command_record_next(&r, &it);) {
        assert_in_range(it.version.v, after + 1, after + COMMITS);
        found[it.version.v - after - 1] = true;
    }
    assert_null(memchr(found, false, sizeof(found)));
}

// An interval has four pages. A state has four empty ones, and then four of outcomes.
static void test_a_merge_between_two_pages_loses_nothing(void **state) {
    for (uint32_t i = 0; i < 14; i++) {
        const uint32_t pause = 1 + i / 2;
        const uint64_t pinned = fill_two_followed_shards();
        const struct command_export request = {.after = {pause < 4 ? pinned : 0}, .at = f.clock};
        reshard = i % 2 == 0 ? merge_at_m : merge_and_split;
        assert_int_equal(export(&f, request, pause).status, STATUS_OK);
        assert_int_not_equal(upper.v, TWO.v);
        expect_every_outcome(pinned);
        (void)teardown(state);
        (void)setup(state);
    }
}

static void test_an_import_keeps_ids_positions_and_outcomes(void **state) {
    (void)state;
    const struct op *order = OPS(COUNT_UP("n"), EMIT("a", "1", 0));
    (void)act(&f, COMMAND_REFUSED, run(&f, order));
    const uint64_t at = run(&f, order);
    const struct summary saved = between(&f, 0, at);
    assert_int_equal(import(at), STATUS_CLOCK_AHEAD);
    other.clock.v = at + 10;
    const uint64_t pinned = pin(&other, 7, 0, true);
    assert_int_equal(import(at - 1), STATUS_INVALID_ARGUMENT);
    assert_int_equal(import(at), STATUS_OK);
    assert_int_equal(import(at), STATUS_OK);
    const struct command_export since = {.at = other.clock, .outcomes_after = {pinned}};
    assert_int_equal(export(&other, since, 0).contents, saved.contents);
    assert_int_equal(between(&other, pinned, other.clock.v - 1).keys, saved.keys);
    assert_true(between(&other, 0, pinned).inexact);
    assert_true(run(&other, order) < at);  // the fixture gives it the first commit's id
    assert_string_equal(fixture_get(&other, "n"), "-");
}

// Regression: a consume journaled the message without a retry state from the same turn.
static void test_consume_after_a_retry_does_not_depend_on_turns(void **state) {
    (void)state;
    struct fixture *replicas[] = {&f, &other};
    for (int i = 0; i < 2; i++) {
        (void)pin(replicas[i], 1, 0, true);
        const uint64_t at = run(replicas[i], OPS(EMIT("a", "1job", 0)));
        (void)act(replicas[i], COMMAND_RETRY, at);
        f.machine->end(f.machine->ctx);  // `other` stays in its turn
        assert_int_equal(fixture_run(replicas[i], 1, OPS(CONSUME("a", at))).status, STATUS_OK);
    }
    other.machine->end(other.machine->ctx);
    assert_int_equal(sim_engine_digest(f.engine), sim_engine_digest(other.engine));
}

static void test_digest_shows_which_span_differs(void **state) {
    (void)state;
    (void)pin(&f, 1, 0, true);
    const uint64_t at = run(&f, OPS(PUT("a", "1"), EMIT("a", "1job", 0)));
    struct state_digest_slice slices[2];
    for (int i = 0; i < 2; i++) {
        struct state_digest *view = f.machine->digest_open(f.apply, ONE);
        assert_int_equal(f.machine->digest_next(f.apply, view, BUF_MAX, &slices[i]), STATUS_OK);
        f.machine->digest_close(f.apply, view);
        (void)act(&f, COMMAND_RETRY, at);
    }
    for (int span = 0; span < STATE_SPAN_COUNT; span++) {
        assert_int_equal(slices[0].spans.of[span] != slices[1].spans.of[span],
                         span == STATE_SPAN_OUTBOX || span == STATE_SPAN_METADATA);
    }
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void) {
    const struct CMUnitTest tests[] = {
        TEST(test_digest_shows_which_span_differs),
        TEST(test_consume_after_a_retry_does_not_depend_on_turns),
        TEST(test_every_past_state_and_interval_is_exact),
        TEST(test_a_consume_counts_from_its_commit_timestamp),
        TEST(test_the_journal_reaches_back_to_the_oldest_pin),
        TEST(test_the_journal_survives_snapshots_and_restarts),
        TEST(test_a_split_between_two_pages_loses_nothing),
        TEST(test_a_merge_between_two_pages_loses_nothing),
        TEST(test_an_import_keeps_ids_positions_and_outcomes),
    };
    int failed = 0;
    FIXTURE_RUN_BOTH(failed, tests);
    return failed;
}

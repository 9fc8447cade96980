// SPDX-License-Identifier: Apache-2.0
// Applies each entry to both stores, and compares them.
#include "tests/unit/txn/apply/absorb_fixture.h"

#include "dataplane/shard/shard_home.h"
#include "dataplane/shard/shard_range.h"
#include "txn/apply/apply_absorb.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

struct fixture lazy;
struct fixture eager;
struct fixture *const stores[] = {&lazy, &eager};
struct buf message;
uint64_t last_shard;
static uint32_t keyspace;

// --- Shards are named by one of their keys, which is a letter ---

struct slice letter_key(char letter) {
    static uint8_t keys[128][5];
    shard_keyspace_prefix(keyspace, keys[(int)letter]);
    keys[(int)letter][4] = (uint8_t)letter;
    return slice_make(keys[(int)letter], 5);
}

struct shard_id shard_of(char letter) {
    for (struct shard_id id = {last_shard};; id.v--) {
        const struct shard_range range = apply_range(lazy.apply, id);
        if (range.epoch != 0 && slice_compare(range.start, letter_key(letter)) <= 0 &&
            slice_compare(letter_key(letter), range.end) < 0) {
            return id;
        }
    }
}

void expect_equal_stores(struct shard_id id) {
    uint64_t digests[2];
    for (int i = 0; i < 2; i++) {
        assert_int_equal(fixture_digest_shard(stores[i], id, &digests[i]), STATUS_OK);
    }
    assert_int_equal(digests[0], digests[1]);
}

// --- Entries ---

static struct log_entry next_entry(struct shard_id id, struct slice payload) {
    const struct hlc_ts closed = {lazy.clock.v++};
    return (struct log_entry){.index = lazy.machine->applied(lazy.apply, id) + 1,
                              .term = 1,
                              .shard_epoch = apply_range(lazy.apply, id).epoch,
                              .timestamp = lazy.clock,
                              .closed = closed,
                              .kind = LOG_ENTRY_COMMAND,
                              .cluster_version = fixture_version,
                              .payload = payload};
}

struct apply_result submit(char at, struct slice payload) {
    const struct shard_id id = shard_of(at);
    const struct log_entry entry = next_entry(id, payload);
    struct apply_result results[2];
    for (int i = 0; i < 2; i++) {
        stores[i]->machine->apply(stores[i]->apply, id, &entry, &results[i]);
        stores[i]->machine->end(stores[i]->apply);
    }
    assert_int_equal(results[0].status, results[1].status);
    assert_true(slice_equal(results[0].payload, results[1].payload));
    expect_equal_stores(id);
    return results[0];
}

enum status split(char at) {
    const struct shard_id id = shard_of(at);
    const struct log_entry entry = next_entry(id, SLICE_EMPTY);
    const struct state_split order = {&entry,
                                      &(struct shard_split){{++last_shard}, .key = letter_key(at)},
                                      10, .base = SLICE_LITERAL("base")};
    struct apply_result result;
    for (int i = 0; i < 2; i++) {
        stores[i]->machine->split(stores[i]->apply, id, &order, &result);
        stores[i]->machine->end(stores[i]->apply);
    }
    return result.status;
}

enum status cede_below(char at, struct hlc_ts left_gc) {
    uint8_t payload[SHARD_MERGE_ENTRY_SIZE_MAX];
    return submit(at, shard_cede_encode(left_gc, payload)).status;
}

enum status cede(char at) {
    return cede_below(at, lazy.clock);
}

void absorb(char boundary) {
    const struct shard_id left = shard_of((char)(boundary - 1));
    const struct shard_id right = shard_of(boundary);
    const struct log_entry entry = next_entry(left, SLICE_EMPTY);
    for (int i = 0; i < 2; i++) {
        stores[i]->machine->absorb(stores[i]->apply, left, &entry, right);
        stores[i]->machine->end(stores[i]->apply);
        stores[i]->machine->remove(stores[i]->apply, right);
    }
    expect_equal_stores(left);
}

void merge(char boundary) {
    assert_int_equal(cede(boundary), STATUS_OK);
    absorb(boundary);
}

struct apply_result commit(uint64_t txn, const struct op *ops) {
    return submit(ops->key[0], fixture_commit(&lazy, fixture_id(txn), ops));
}

// Prepares a put of the first anchor.
void prepare(uint64_t txn, uint64_t attempt, const char *letters) {
    const struct slice anchors[] = {letter_key(letters[0]), letter_key(letters[1])};
    const char key[] = {letters[0], 0};
    struct codec_writer w = codec_rewrite(&message);
    command_prepare_encode(
        &w, &(struct command_prepare){
                .txn = fixture_id(txn),
                .attempt = {attempt, 7},
                .begin = lazy.clock,
                .request_hash = 1,
                .sent_hash = 2,
                .known_everywhere = true,
                .participant_count = 2,
                .participants = anchors,
                .part = fixture_commit(&lazy, fixture_id(txn), OPS(PUT(key, "prepared")))});
    assert_int_equal(submit(letters[0], buf_slice(&message)).status, STATUS_OK);
}

enum command_txn_state resolve(char at, uint64_t txn, uint64_t attempt,
                               enum command_decision decision) {
    struct codec_writer w = codec_rewrite(&message);
    command_resolve_begin(&w, 1);
    command_resolution_encode(
        &w, &(struct command_resolution){.txn = fixture_id(txn),
                                         .attempt = {attempt, 7},
                                         .begin = lazy.clock,
                                         .decision = decision,
                                         .commit = decision == COMMAND_DECIDE_COMMIT ? lazy.clock
                                                                                     : HLC_ZERO});
    struct codec_reader r;
    struct command_txn_answer answer;
    codec_reader_init(&r, submit(at, buf_slice(&message)).payload);
    assert_int_equal(command_txn_answer_decode(&r, &answer), STATUS_OK);
    return answer.state;
}

void commit_part(uint64_t txn, uint64_t attempt, const char *letters) {
    prepare(txn, attempt, letters);
    assert_int_equal(resolve(letters[0], txn, attempt, COMMAND_DECIDE_COMMIT),
                     COMMAND_TXN_COMMITTED);
}

void retain(char at, struct command_retain order) {
    struct codec_writer w = codec_rewrite(&message);
    command_retain_encode(&w, &order);
    assert_int_equal(submit(at, buf_slice(&message)).status, STATUS_OK);
}

void follow(char at, uint64_t pin) {
    retain(at, (struct command_retain){COMMAND_RETAIN_PIN, lazy.clock, pin, HOUR_US, FOLLOWER,
                                       .effects = true});
}

void raise_gc(char at) {
    retain(at, (struct command_retain){COMMAND_RETAIN_FRONTIER, .at = lazy.clock});
}

void pass_hours(char at, uint64_t hours) {
    lazy.clock = hlc_add_us(lazy.clock, hours * HOUR_US);
    retain(at, (struct command_retain){.action = COMMAND_RETAIN_FRONTIER});
}

// --- The eager store ---

void open_store(struct fixture *self, struct engine *engine) {
    fixture_open(self, engine);
    apply_set_epoch(self->apply, (struct shard_id){FIRST}, 1);
    uint8_t bounds[2][SHARD_KEYSPACE_PREFIX_SIZE];
    shard_keyspace_prefix(keyspace, bounds[0]);
    shard_keyspace_prefix(keyspace + 1, bounds[1]);
    apply_set_range(self->apply, (struct shard_id){FIRST}, slice_make(bounds[0], sizeof(bounds[0])),
                    slice_make(bounds[1], sizeof(bounds[1])));
}

void restart(void) {
    fixture_close(&eager);
    open_store(&eager, eager.engine);
}

void collect(uint32_t count) {
    (void)apply_flatten(eager.apply, count, true);
    (void)apply_collect(eager.apply, count);
    fixture_flush(&eager);
    (void)fixture_compact(&eager);
}

void send_snapshot(char at) {
    const struct shard_id id = shard_of(at);
    eager.machine->ingest_begin(eager.apply, id);
    struct state_export *export = lazy.machine->export_open(lazy.apply, id);
    for (bool last = false; !last;) {
        buf_reset(&message);
        assert_int_equal(lazy.machine->export_next(lazy.apply, export, 300, &message, &last),
                         STATUS_OK);
        assert_int_equal(eager.machine->ingest(eager.apply, id, buf_slice(&message)), STATUS_OK);
    }
    lazy.machine->export_close(lazy.apply, export);
    eager.machine->ingest_end(eager.apply, id, lazy.machine->applied(lazy.apply, id),
                              SLICE_LITERAL("base"));
    expect_equal_stores(id);
}

enum command_txn_state state_of(char at, uint64_t txn) {
    return apply_txn_state(eager.apply, shard_of(at), fixture_id(txn));
}

enum status outcome_of(char at, uint64_t txn) {
    struct command_outcome outcome;
    const enum status st = apply_outcome(eager.apply, shard_of(at), fixture_id(txn), &outcome);
    return st == STATUS_OK ? outcome.status : st;
}

// The shards are [, m), [m, z) and [z, ).
static int setup_in(uint32_t id) {
    keyspace = id;
    for (int i = 0; i < 2; i++) {
        open_store(stores[i], sim_engine_create(&(struct sim_engine_options){0}));
    }
    buf_init(&message, 16 << 20);
    last_shard = FIRST;
    return split('z') != STATUS_OK || split('m') != STATUS_OK;
}

int setup(void **state) {
    (void)state;
    return setup_in(1);
}

int setup_home(void **state) {
    (void)state;
    return setup_in((uint32_t)SHARD_HOME_TAG << 24 | SHARD_HOME_NUMBERS);
}

int teardown(void **state) {
    (void)state;
    for (int i = 0; i < 2; i++) {
        fixture_close(stores[i]);
        engine_close(stores[i]->engine);
    }
    buf_deinit(&message);
    return 0;
}

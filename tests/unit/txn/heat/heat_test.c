// SPDX-License-Identifier: Apache-2.0
// Heat: what samples add up to, and which times are kept.
#include "txn/heat/heat.h"

#include "tests/lib/test.h"
#include "txn/command/command.h"

#include <stdint.h>
#include <string.h>

#define SECOND UINT64_C(1000000000)
#define START  (100 * SECOND)

struct rates {
    double all, shard_17, key_h;
    uint32_t cut;
};

static void add(void *ctx, const struct heat_sample *sample, double per_second) {
    struct rates *rates = ctx;
    rates->all += per_second;
    rates->shard_17 += sample->shard.v == 17 ? per_second : 0;
    rates->key_h += sample->key[4] == 'h' ? per_second * sample->key_count : 0;
    rates->cut += sample->key_is_cut && sample->key_size == HEAT_KEY_SIZE_MAX;
}

static struct rates rates_at(const struct heat *heat, uint64_t now_ns) {
    struct rates rates = {0};
    heat_each(heat, now_ns, add, &rates);
    return rates;
}

static void note_read(struct heat *heat, uint64_t now_ns, uint64_t shard,
                      const struct command_read *read) {
    struct buf buf;
    struct codec_writer w;
    buf_init(&buf, 1000);
    codec_writer_init(&w, &buf);
    command_read_encode(&w, read);
    assert_int_equal(w.status, STATUS_OK);
    heat_note(heat, now_ns, (struct shard_id){shard}, COMMAND_READ, buf_slice(&buf));
    buf_deinit(&buf);
}

// Goal: a burst at the end of each second is drawn as often as its start, and one key of a request
// of two gets its whole rate; ten seconds later nothing is left.
TEST(test_heat_estimates_rates_of_shards_and_keys) {
    const struct slice keys[] = {SLICE_LITERAL("\0\0\0\1cold"), SLICE_LITERAL("\0\0\0\1hot")};
    struct heat *heat = heat_create(START, NULL);
    const uint64_t end_ns = START + 15 * SECOND;
    for (uint64_t now_ns = START; now_ns < end_ns; now_ns += SECOND / 5000) {
        const bool late = now_ns % SECOND >= SECOND / 5 * 4;
        note_read(heat, now_ns, late ? 17 : 16,
                  &(struct command_read){.key_count = late ? 2 : 1, .keys = keys});
        heat_note(heat, now_ns, (struct shard_id){16}, COMMAND_RESOLVE, SLICE_EMPTY);
    }
    const struct rates rates = rates_at(heat, end_ns - 1);
    assert_in_range(rates.all, 4999, 5001);
    assert_in_range(rates.shard_17, 900, 1100);
    assert_in_range(rates.key_h, 850, 1150);
    assert_true(rates_at(heat, end_ns + 9 * SECOND).all == 0);
    heat_destroy(heat);
}

// Goal: a young node divides by its own age; a long key is cut; garbage counts without a key.
TEST(test_heat_takes_long_keys_and_garbage) {
    uint8_t key[300] = {0, 0, 0, 1, 'h'};
    struct heat *heat = heat_create(START, NULL);
    note_read(heat, START, 17,
              &(struct command_read){.key_count = 1, .keys = &(struct slice){key, sizeof(key)}});
    for (enum command_kind kind = COMMAND_COMMIT; kind < COMMAND_KIND_COUNT; kind++) {
        heat_note(heat, START, (struct shard_id){16}, kind, SLICE_LITERAL("\xff\xff"));
    }
    const struct rates rates = rates_at(heat, START + SECOND / 2);
    assert_int_equal(rates.cut, 1);
    assert_float_equal(rates.key_h, 2, 0.01);
    assert_float_equal(rates.all, 12, 0.01);
    heat_destroy(heat);
}

// Goal: of many shards the slowest are kept, each with its longest time, for ten seconds.
TEST(test_heat_keeps_the_slowest_shards) {
    struct heat *heat = heat_create(START, NULL);
    for (uint64_t shard = 100; shard < 200; shard++) {
        heat_note_time(heat, START, (struct shard_id){shard}, shard);
        for (uint64_t ns = 1000; ns < 1020; ns++) {
            heat_note_time(heat, START, (struct shard_id){16}, ns);
        }
    }
    assert_int_equal(heat_slowest_ns(heat, START + 9 * SECOND, (struct shard_id){16}), 1019);
    assert_int_equal(heat_slowest_ns(heat, START, (struct shard_id){193}), 193);
    assert_int_equal(heat_slowest_ns(heat, START, (struct shard_id){192}), 0);
    assert_int_equal(heat_slowest_ns(heat, START + 10 * SECOND, (struct shard_id){16}), 0);
    heat_destroy(heat);
}

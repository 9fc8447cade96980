// SPDX-License-Identifier: Apache-2.0
// Random grants against a model that asks each grant about each key. Prefixes and bounds have up to
// two bytes of a small alphabet; the model's keys are longer and have one more letter, so each gap
// between two grants holds one of them.
#include "api/access/access_table.h"

#include "dataplane/base/prng.h"
#include "tests/lib/test.h"

#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

enum { GRANTS_MAX = 24, KEYSPACES = 2, ROUNDS = 1500, SPANS = 20, KEY_COUNT = 1 + 5 + 25 + 125 };
static const uint8_t LETTERS[] = {0x00, 0x01, 0xFE, 0xFF, 0x02};

struct word {
    uint8_t bytes[3];
    size_t size;
};

struct world {
    struct prng prng;
    struct catalog_grant grants[GRANTS_MAX];
    uint32_t count;
    struct word bounds[SPANS][2];
};

static struct slice word_slice(const struct word *self) {
    return slice_make(self->bytes, self->size);
}

static struct word key_at(uint32_t number) {
    struct word key = {0};
    for (; number > 0; number = (number - 1) / sizeof(LETTERS)) {
        key.bytes[key.size++] = LETTERS[(number - 1) % sizeof(LETTERS)];
    }
    return key;
}

static struct word draw_word(struct prng *prng) {
    struct word word = {.size = prng_chance(prng, 1, 10) ? 0 : prng_between(prng, 1, 2)};
    for (size_t i = 0; i < word.size; i++) {
        word.bytes[i] = LETTERS[prng_below(prng, sizeof(LETTERS) - 1)];
    }
    return word;
}

static void draw_grants(struct world *self, uint64_t seed) {
    prng_init(&self->prng, seed);
    self->count = (uint32_t)prng_below(&self->prng, GRANTS_MAX + 1);
    for (uint32_t i = 0; i < self->count; i++) {
        struct catalog_grant *grant = &self->grants[i];
        *grant = (struct catalog_grant){.id = i + 1};
        static const char *const users[] = {"app", "app", "app", "ap", "apps"};
        (void)snprintf(grant->user, sizeof(grant->user), "%s", users[prng_below(&self->prng, 5)]);
        const bool is_wide = prng_chance(&self->prng, 1, 50);
        grant->role = (enum catalog_role)(prng_between(&self->prng, 1, 2) + (is_wide ? 2 : 0));
        if (is_wide) { continue; }
        const struct word prefix = draw_word(&self->prng);
        grant->keyspace = (uint32_t)prng_below(&self->prng, KEYSPACES + 1);
        grant->prefix_size = (uint32_t)prefix.size;
        memcpy(grant->prefix, prefix.bytes, prefix.size);
    }
}

static struct access_span draw_span(struct world *self, uint32_t place) {
    struct word *bounds = self->bounds[place];
    do {
        bounds[0] = draw_word(&self->prng);
        bounds[1] = draw_word(&self->prng);
    } while (bounds[1].size > 0 && slice_compare(word_slice(bounds), word_slice(bounds + 1)) >= 0);
    return (struct access_span){(uint32_t)prng_between(&self->prng, 1, KEYSPACES),
                                word_slice(bounds), word_slice(bounds + 1),
                                prng_chance(&self->prng, 1, 3)};
}

static struct access_table *table_of(const struct world *self) {
    const struct catalog_grant *grants[GRANTS_MAX];
    for (uint32_t i = 0; i < self->count; i++) {
        grants[i] = &self->grants[i];
    }
    return access_table_create(
        &(struct access_source){.grants = grants, .grant_count = self->count});
}

// --- The model ---

static bool model_allows(const struct world *self, uint32_t keyspace, struct slice key,
                         enum access_use use) {
    for (const struct catalog_grant *it = self->grants; it < self->grants + self->count; it++) {
        if (strcmp(it->user, "app") != 0) { continue; }
        if (it->role == CATALOG_ROLE_ADMIN) { return true; }
        const bool has_role = it->role == CATALOG_ROLE_WRITER ||
                              (it->role == CATALOG_ROLE_READER && use == ACCESS_READ);
        if (has_role && (it->keyspace == 0 || it->keyspace == keyspace) &&
            slice_has_prefix(key, catalog_grant_prefix(it))) {
            return true;
        }
    }
    return false;
}

static bool holds(const struct access_span *span, struct slice key) {
    if (span->is_key) { return slice_equal(key, span->start); }
    return slice_compare(key, span->start) >= 0 &&
           (span->end.size == 0 || slice_compare(key, span->end) < 0);
}

// Counts the keys of the span that are allowed, or those that are not.
static uint32_t model_count(const struct world *self, const struct access_span *span,
                            enum access_use use, bool allowed) {
    uint32_t count = 0;
    for (uint32_t i = 0; i < KEY_COUNT; i++) {
        const struct word key = key_at(i);
        count += holds(span, word_slice(&key)) &&
                 model_allows(self, span->keyspace, word_slice(&key), use) == allowed;
    }
    return count;
}

// --- Tests ---

TEST(test_cover_agrees_with_the_model) {
    struct world world;
    uint32_t outcomes[2] = {0};
    for (uint64_t seed = 1; seed <= ROUNDS; seed++) {
        draw_grants(&world, seed);
        struct access_table *table = table_of(&world);
        const struct access_rights *rights = access_table_rights(table, "app");
        for (uint32_t i = 0; i < SPANS; i++) {
            const struct access_span span = draw_span(&world, i);
            const enum access_use use = i % 2 == 0 ? ACCESS_READ : ACCESS_WRITE;
            const bool expected = model_count(&world, &span, use, false) == 0;
            assert_int_equal(access_rights_cover(rights, &span, use), expected);
            outcomes[expected]++;
        }
        for (uint32_t id = 1; id <= KEYSPACES + 1; id++) {
            const struct access_span all = {.keyspace = id};
            assert_int_equal(access_rights_reach(rights, id),
                             model_count(&world, &all, ACCESS_READ, true) > 0);
        }
        assert_null(access_table_rights(table, "a"));
        access_table_unref(table);
    }
    assert_true(outcomes[false] > ROUNDS && outcomes[true] > ROUNDS);
}

// Goal: a clipped range loses no readable key, and its new bounds tell of no other.
static void check_clip(const struct world *world, const struct access_rights *rights,
                       const struct access_span *range) {
    struct access_span clipped = *range;
    const uint32_t readable = model_count(world, range, ACCESS_READ, true);
    assert_int_equal(access_rights_clip(rights, &clipped), readable > 0);
    if (readable == 0) { return; }
    assert_int_equal(model_count(world, &clipped, ACCESS_READ, true), readable);
    assert_true(model_allows(world, range->keyspace, clipped.start, ACCESS_READ));
    struct word last = {0};
    for (uint32_t i = 0; i < KEY_COUNT; i++) {
        const struct word key = key_at(i);
        if (!holds(&clipped, word_slice(&key))) { continue; }
        assert_true(holds(range, word_slice(&key)));
        if (slice_compare(word_slice(&key), word_slice(&last)) > 0) { last = key; }
    }
    assert_true(model_allows(world, range->keyspace, word_slice(&last), ACCESS_READ));
}

TEST(test_clip_agrees_with_the_model) {
    struct world world;
    for (uint64_t seed = 1; seed <= ROUNDS / 2; seed++) {
        draw_grants(&world, seed);
        struct access_table *table = table_of(&world);
        for (uint32_t i = 0; i < SPANS; i++) {
            struct access_span range = draw_span(&world, i);
            range.is_key = false;
            check_clip(&world, access_table_rights(table, "app"), &range);
        }
        access_table_unref(table);
    }
}

// Goal: whichever grant goes, a stream notices if it has used a key of it, and a stream of one span
// notices only then.
TEST(test_held_spans_notice_a_lost_grant) {
    struct world world;
    uint32_t losses = 0;
    for (uint64_t seed = 1; seed <= ROUNDS; seed++) {
        struct access_span used[SPANS];
        uint32_t count = 0;
        draw_grants(&world, seed);
        struct access_table *table = table_of(&world);
        const struct access_rights *rights = access_table_rights(table, "app");
        struct access_held *held = access_held_create();
        for (uint32_t i = 0; i < SPANS && (count == 0 || seed % 2 == 0); i++) {
            used[count] = draw_span(&world, i);
            if (!access_rights_cover(rights, &used[count], count % 2)) { continue; }
            access_held_add(held, rights, &used[count], count % 2);
            count++;
        }
        assert_int_equal(access_held_lost(held, rights), 0);
        access_table_unref(table);
        world.count -= (world.count + 3) / 4;
        bool is_lost = false;
        for (uint32_t i = 0; i < count; i++) {
            is_lost = is_lost || model_count(&world, &used[i], i % 2, false) > 0;
        }
        table = table_of(&world);
        const bool noticed = access_held_lost(held, access_table_rights(table, "app")) != 0;
        assert_true(noticed == is_lost || (noticed && count > 1));
        losses += is_lost;
        access_table_unref(table);
        access_held_destroy(held);
    }
    assert_true(losses > ROUNDS / 10);
}

TEST(test_roles_of_the_cluster) {
    struct world world = {.grants = {{.user = "boss", .role = CATALOG_ROLE_ADMIN},
                                     {.user = "watcher", .role = CATALOG_ROLE_OPERATOR},
                                     {.user = "app", .role = CATALOG_ROLE_WRITER}},
                          .count = 3};
    struct access_table *table = table_of(&world);
    static const char *const users[] = {"boss", "watcher", "app", "stranger"};
    for (uint32_t i = 0; i < 4; i++) {
        const struct access_rights *rights = access_table_rights(table, users[i]);
        assert_int_equal(access_rights_is_admin(rights), i == 0);
        assert_int_equal(access_rights_is_operator(rights), i <= 1);
        assert_int_equal(access_rights_has_data(rights), i == 0 || i == 2);
    }
    access_table_unref(table);
}

TEST(test_a_writer_of_all_keyspaces_only_reads_that_of_the_jobs) {
    static const struct catalog_keyspace shop = {.id = 1, .name = "shop"};
    static const struct catalog_keyspace jobs = {.id = 2, .name = "lightcone-jobs"};
    static const struct catalog_grant grant = {.user = "app", .role = CATALOG_ROLE_WRITER};
    struct access_table *table = access_table_create(
        &(struct access_source){.grants = (const struct catalog_grant *[]){&grant},
                                .grant_count = 1,
                                .keyspaces = (const struct catalog_keyspace *[]){&shop, &jobs},
                                .keyspace_count = 2});
    const struct access_rights *rights = access_table_rights(table, "app");
    assert_true(access_rights_cover(rights, &(struct access_span){.keyspace = 1}, ACCESS_WRITE));
    assert_true(access_rights_cover(rights, &(struct access_span){.keyspace = 2}, ACCESS_READ));
    assert_false(access_rights_cover(rights, &(struct access_span){.keyspace = 2}, ACCESS_WRITE));
    assert_false(access_rights_write_some(rights, 2));
    access_table_unref(table);
}

// Goal: grants that are divided among a user and its groups permit what they would for one user,
// and a span is audited exactly if one of its keys is in an audited grant.
TEST(test_a_union_and_its_audited_grants_match_the_model) {
    static const char *const groups[] = {"none", "group:a", "group:b"};
    for (uint64_t seed = 0; seed < ROUNDS / 5; seed++) {
        struct world world;
        draw_grants(&world, seed);
        struct world divided = world;
        struct world audited = {0};
        for (uint32_t i = 0; i < world.count; i++) {
            struct catalog_grant *it = &divided.grants[i];
            if (strcmp(it->user, "app") != 0) { continue; }
            it->audit = prng_chance(&world.prng, 1, 4);
            if (it->audit) {
                audited.grants[audited.count] = *it;
                audited.grants[audited.count++].role = CATALOG_ROLE_READER;
            }
            if (i % 3 != 0) { (void)snprintf(it->user, sizeof(it->user), "%s", groups[i % 3]); }
        }
        struct access_table *table = table_of(&divided);
        const struct access_rights *rights = access_table_rights_of(table, "app", groups, 3);
        for (uint32_t place = 0; place < SPANS; place++) {
            const struct access_span span = draw_span(&world, place);
            const enum access_use use = place % 2 == 0 ? ACCESS_READ : ACCESS_WRITE;
            bool is_covered = true;
            bool is_audited = false;
            for (uint32_t number = 0; number < KEY_COUNT; number++) {
                const struct word key = key_at(number);
                if (!holds(&span, word_slice(&key))) { continue; }
                is_covered &= model_allows(&world, span.keyspace, word_slice(&key), use);
                is_audited |= model_allows(&audited, span.keyspace, word_slice(&key), ACCESS_READ);
            }
            assert_int_equal(access_rights_cover(rights, &span, use), is_covered);
            assert_int_equal(access_rights_auditor(rights, &span, use) != 0, is_audited);
        }
        access_rights_release(rights);
        access_table_unref(table);
    }
}

// SPDX-License-Identifier: Apache-2.0
// watch_fixture.h - replicas of two shards and a gateway with a watch. Each change shows as its
// value, a delete as "-" and the old value, and an expiry as "~" and the old value.
#pragma once

#include "dataplane/base/mark.h"
#include "tests/unit/txn/router/router_world.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

static const char LETTERS[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789";
static struct world *world;
static struct watch *watch;
static struct hlc_ts resolved;
static uint64_t commits;

static inline int setup(void **state) {
    (void)state;
    world_within_keyspace = true;
    world = world_create_led();
    return 0;
}

static inline int teardown(void **state) {
    (void)state;
    world_destroy(world);
    return 0;
}

static inline void wake(void *ctx) {
    (void)ctx;
}

static inline void open_at(uint32_t node, uint64_t after) {
    watch = watch_open(
        &world_node(world, node)->watches,
        &(struct watch_config){KEY("b"), KEY("y"), {after}, true, UINT64_MAX / 2, .wake = wake});
    for (int ms = 0; (resolved = watch_origin(watch)).v == 0; ms++) {
        assert_true(ms < 100);
        world_run(world, 1);
    }
}

// Returns the changes of the next milliseconds.
static inline const char *within(uint32_t ms) {
    static char text[256];
    char *at = text;
    for (; ms > 0; ms--) {
        world_run(world, 1);
        for (struct command_change change; watch_next(watch, &change);) {
            assert_true(hlc_before(resolved, change.now.version) && at + 2 < text + sizeof(text));
            if (!change.now.found) { *at++ = change.expired ? '~' : '-'; }
            *at++ = (char)(change.now.found ? change.now : change.old).value.data[0];
        }
        resolved = watch_resolved(watch);
    }
    *at = '\0';
    return text;
}

static inline uint64_t mutate(struct command_mutation mutation) {
    struct world_call call;
    world_commit(world_node(world, 1), &call, ++commits, 3000,
                 &(struct command_commit){.mutation_count = 1, .mutations = &mutation});
    world_run(world, 1);
    assert_int_equal(call.status, STATUS_OK);
    world_call_deinit(&call);
    return call.certificate.timestamp.v;
}

static inline uint64_t put(struct slice key, const char *letter) {
    return mutate((struct command_mutation){COMMAND_PUT, key, .value = slice_make(letter, 1)});
}

static inline void open_range(uint32_t node, uint64_t after, struct slice start, struct slice end) {
    watch = watch_open(&world_node(world, node)->watches,
                       &(struct watch_config){
                           start, end, {after}, true, UINT64_MAX / 2, wake, .expirations = true});
    for (int ms = 0; (resolved = watch_origin(watch)).v == 0; ms++) {
        assert_true(ms < 100);
        world_run(world, 1);
    }
}

static inline void open_expiring(uint32_t node, uint64_t after) {
    open_range(node, after, KEY("b"), KEY("y"));
}

static inline uint64_t put_for(struct slice key, const char *letter, uint64_t ttl_ms) {
    return mutate((struct command_mutation){COMMAND_PUT, key, slice_make(letter, 1),
                                            .expiry = {COMMAND_EXPIRES_AFTER, .ttl_ms = ttl_ms}});
}

enum { FILLER_KEYS = 600 };

// Writes keys between "f" and "g", which take a scan 40 to 150 ms. Returns the last timestamp.
static inline uint64_t write_filler(void) {
    uint64_t last = 0;
    for (uint32_t i = 0; i < FILLER_KEYS; i++) {
        last = put(slice_make((uint8_t[]){0, 0, 0, 1, 'f', (uint8_t)(i >> 8), (uint8_t)i}, 7), ".");
    }
    return last;
}

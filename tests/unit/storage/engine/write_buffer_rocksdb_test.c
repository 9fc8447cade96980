// SPDX-License-Identifier: Apache-2.0
// The write buffer on RocksDB: the conformance suite, a random comparison with an unbuffered store,
// and real threads.
#include "dataplane/base/assert.h"
#include "dataplane/base/prng.h"
#include "storage/engine/rocksdb_engine.h"
#include "storage/engine/write_buffer.h"
#include "tests/unit/storage/engine/engine_conformance.h"
#include "tests/unit/storage/engine/scratch_dir.h"

#include <pthread.h>
#include <sched.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

enum { TABLE_SIZE = 8 << 10 };

struct store {
    struct scratch_dir dir;
    struct engine *engine;
};

static struct engine *open_store(struct store *self) {
    const struct rocksdb_engine_options options = {
        .use = ROCKSDB_ENGINE_DATA, .path = self->dir.path, .create_if_missing = true};
    struct err err;
    assert_int_equal(rocksdb_engine_open(&options, &self->engine, &err), STATUS_OK);
    return self->engine;
}

static struct engine *create_store(struct store *self) {
    scratch_dir_init(&self->dir);
    return open_store(self);
}

static void destroy_store(struct store *self) {
    engine_close(self->engine);
    scratch_dir_deinit(&self->dir);
}

static struct engine *open_buffered(void *store) {
    return write_buffer_create(create_store(store), TABLE_SIZE);
}

static void dispose_buffered(void *store, struct engine *buffer) {
    engine_close(buffer);
    destroy_store(store);
}

static struct engine *reopen_buffered(void *store, struct engine *buffer) {
    engine_close(buffer);
    engine_close(((struct store *)store)->engine);
    return write_buffer_create(open_store(store), TABLE_SIZE);
}

// --- Random comparison ---

enum { CURSORS = 4, KEY_SIZE = 1 + ENGINE_VERSION_SUFFIX_SIZE, STEPS = 30000 };

// Both sides draw the same numbers. Cursors with an even index are point cursors.
struct side {
    struct prng prng;
    struct engine *engine;
    struct engine_batch *batch;
    struct engine_cursor *cursors[CURSORS];
    uint8_t key[KEY_SIZE];
    enum status status;  // of the last get
    struct buf value;
};

static enum engine_family random_family(struct side *self) {
    return prng_chance(&self->prng, 1, 3) ? ENGINE_LOCAL : ENGINE_VERSION;
}

static struct slice random_key(struct side *self) {
    self->key[0] = (uint8_t)prng_below(&self->prng, 24);
    self->key[KEY_SIZE - 1] = (uint8_t)prng_below(&self->prng, 6);
    return slice_make(self->key, KEY_SIZE);
}

static void random_write(struct side *self) {
    const uint64_t count_max = prng_chance(&self->prng, 1, 100) ? 100 : 6;
    for (uint64_t count = prng_below(&self->prng, count_max); count > 0; count--) {
        const enum engine_family family = random_family(self);
        const struct slice key = random_key(self);
        const uint64_t bits = prng_next(&self->prng);
        const uint8_t end = (uint8_t)(key.data[0] + 2);
        if (bits % 1000 == 0) {
            engine_remove_range(self->batch, family, key, slice_make(&end, 1));
        } else if (bits % 3 == 0) {
            engine_remove(self->batch, family, key);
        } else {
            engine_put(self->batch, family, key, slice_make(&bits, bits % sizeof(bits)));
        }
    }
    assert_int_equal(engine_write(self->engine, self->batch, false), STATUS_OK);
    engine_batch_clear(self->batch);
}

static struct engine_cursor *random_cursor(struct side *self, bool point) {
    const enum engine_family family = random_family(self);
    if (point) { return engine_point_cursor_create(self->engine, family); }
    return prng_chance(&self->prng, 1, 2)
               ? engine_cursor_create(self->engine, family)
               : engine_cursor_create_below(self->engine, family, random_key(self));
}

static void random_move(struct side *self, struct engine_cursor *cursor, bool point) {
    const bool backward = !point && prng_chance(&self->prng, 1, 2);
    if (engine_cursor_valid(cursor) && prng_chance(&self->prng, 4, 5)) {
        (backward ? engine_cursor_prev : engine_cursor_next)(cursor);
    } else {
        (backward ? engine_cursor_seek_for_prev : engine_cursor_seek)(cursor, random_key(self));
    }
}

static void random_step(struct side *self) {
    const uint64_t index = prng_below(&self->prng, CURSORS);
    const uint64_t dice = prng_below(&self->prng, 100);
    if (dice < 10) {
        random_write(self);
    } else if (dice < 20) {
        const enum engine_family family = random_family(self);
        self->status = engine_get(self->engine, family, random_key(self), &self->value);
    } else if (dice < 22) {
        engine_cursor_destroy(self->cursors[index]);
        self->cursors[index] = random_cursor(self, index % 2 == 0);
    } else if (dice < 25) {
        engine_cursor_refresh(self->cursors[index]);
    } else {
        random_move(self, self->cursors[index], index % 2 == 0);
    }
}

static void side_init(struct side *self, struct engine *engine) {
    *self = (struct side){.engine = engine, .batch = engine_batch_create(engine)};
    prng_init(&self->prng, 1);
    buf_init(&self->value, TABLE_SIZE);
    for (int i = 0; i < CURSORS; i++) {
        self->cursors[i] = random_cursor(self, i % 2 == 0);
    }
}

static void side_deinit(struct side *self) {
    for (int i = 0; i < CURSORS; i++) {
        engine_cursor_destroy(self->cursors[i]);
    }
    buf_deinit(&self->value);
    engine_batch_destroy(self->batch);
}

static void assert_same(const struct side *a, const struct side *b) {
    assert_int_equal(a->status, b->status);
    assert_true(slice_equal(buf_slice(&a->value), buf_slice(&b->value)));
    for (int i = 0; i < CURSORS; i++) {
        const struct engine_cursor *x = a->cursors[i];
        const struct engine_cursor *y = b->cursors[i];
        assert_int_equal(engine_cursor_valid(x), engine_cursor_valid(y));
        assert_int_equal(engine_cursor_status(x), engine_cursor_status(y));
        if (!engine_cursor_valid(x)) { continue; }
        assert_true(slice_equal(engine_cursor_key(x), engine_cursor_key(y)));
        assert_true(slice_equal(engine_cursor_value(x), engine_cursor_value(y)));
    }
}

static void test_write_buffer_random_operations_match_the_plain_engine(void **state) {
    (void)state;
    struct store stores[2];
    struct side plain;
    struct side buffered;
    side_init(&plain, create_store(&stores[0]));
    side_init(&buffered, open_buffered(&stores[1]));
    int frozen_steps = 0;
    for (int step = 0; step < STEPS; step++) {
        random_step(&plain);
        random_step(&buffered);
        if (step % 700 == 0) { write_buffer_write_oldest(buffered.engine); }
        frozen_steps += write_buffer_state(buffered.engine) == WRITE_BUFFER_READY;
        assert_same(&plain, &buffered);
    }
    assert_in_range(frozen_steps, STEPS / 10, STEPS - STEPS / 10);
    side_deinit(&plain);
    side_deinit(&buffered);
    destroy_store(&stores[0]);
    dispose_buffered(&stores[1], buffered.engine);
}

// --- Threads ---

// Batch n adds the key n and removes the key n - WINDOW.
enum { WINDOW = 20, BATCHES = 4000, SCANS = 300 };

struct race {
    struct engine *buffer;
    atomic_uint written;
    atomic_uint scans;
    atomic_bool stop;
};

static struct slice key_of(uint32_t number, uint8_t out[4]) {
    for (int i = 0; i < 4; i++) {
        out[i] = (uint8_t)(number >> (24 - 8 * i));
    }
    return slice_make(out, 4);
}

static void slide_window(struct race *race, struct engine_batch *batch) {
    const uint32_t number = atomic_load(&race->written);
    uint8_t key[4];
    engine_put(batch, ENGINE_LOCAL, key_of(number, key), slice_make(&number, sizeof(number)));
    engine_remove(batch, ENGINE_LOCAL, key_of(number - WINDOW, key));
    assert_int_equal(engine_write(race->buffer, batch, false), STATUS_OK);
    engine_batch_clear(batch);
    atomic_store(&race->written, number + 1);
}

static void *scan_windows(void *arg) {
    struct race *race = arg;
    struct engine_cursor *cursor = engine_cursor_create(race->buffer, ENGINE_LOCAL);
    while (!atomic_load(&race->stop)) {
        const uint32_t written = atomic_load(&race->written);
        uint32_t count = 0;
        uint32_t last = 0;
        uint8_t key[4];
        engine_cursor_refresh(cursor);
        for (engine_cursor_seek(cursor, key_of(written - WINDOW, key)); engine_cursor_valid(cursor);
             engine_cursor_next(cursor), count++) {
            memcpy(&last, engine_cursor_value(cursor).data, sizeof(last));
        }
        ASSERT(count == WINDOW);
        ASSERT(last + 1 >= written);
        atomic_fetch_add(&race->scans, 1);
    }
    engine_cursor_destroy(cursor);
    return NULL;
}

static void *write_tables(void *arg) {
    struct race *race = arg;
    while (!atomic_load(&race->stop)) {
        write_buffer_write_oldest(race->buffer);
        (void)sched_yield();
    }
    return NULL;
}

static void test_write_buffer_concurrent_readers_see_whole_recent_batches(void **state) {
    (void)state;
    enum { THREADS = 4 };
    struct store store;
    struct race race = {.buffer = open_buffered(&store)};
    struct engine_batch *batch = engine_batch_create(race.buffer);
    for (int i = 0; i < WINDOW; i++) {
        slide_window(&race, batch);
    }
    pthread_t threads[THREADS];
    for (int i = 0; i < THREADS; i++) {
        assert_int_equal(
            pthread_create(&threads[i], NULL, i % 2 == 0 ? scan_windows : write_tables, &race), 0);
    }
    while (atomic_load(&race.written) < BATCHES || atomic_load(&race.scans) < SCANS) {
        slide_window(&race, batch);
    }
    atomic_store(&race.stop, true);
    for (int i = 0; i < THREADS; i++) {
        assert_int_equal(pthread_join(threads[i], NULL), 0);
    }
    engine_batch_destroy(batch);
    dispose_buffered(&store, race.buffer);
}

int main(void) {
    struct store store;
    struct engine_provider provider = {&store, open_buffered, dispose_buffered, reopen_buffered};
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_write_buffer_random_operations_match_the_plain_engine),
        cmocka_unit_test(test_write_buffer_concurrent_readers_see_whole_recent_batches),
    };
    const int failed = engine_conformance_run("write_buffer_conformance", &provider);
    return failed + cmocka_run_group_tests(tests, NULL, NULL);
}

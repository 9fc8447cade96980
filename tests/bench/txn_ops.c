// SPDX-License-Identifier: Apache-2.0
// The life of one transaction:
//
//   start --> read --> commit --> committed: counted, the slot's next one starts
//               ^         |
//               +---------+ aborted: again, with the same keys, id and gateway
//
// Plans without reads begin at the commit, those that only read end before it.
#include "api/client/lightcone.h"
#include "tests/bench/program.h"
#include "tests/bench/txn_load.h"

#include <stdio.h>
#include <time.h>

// --- Keys ---

static uint32_t key_of_shard(struct txn_load *load, uint32_t shard) {
    const uint32_t size = load->config.key_count / load->config.shards;
    return shard * size + (uint32_t)prng_below(&load->prng, size);
}

static bool is_taken(const struct txn_slot *slot, uint32_t count, uint32_t key) {
    for (uint32_t i = 0; i < count; i++) {
        if (slot->keys[i] == key) { return true; }
    }
    return false;
}

static uint32_t choose_shard(struct txn_load *load) {
    const struct txn_config *config = &load->config;
    uint32_t shard = 0;
    do {
        shard = (uint32_t)prng_below(&load->prng, config->shards);
    } while (config->only != 0 && (config->only >> shard & 1) == 0);
    return shard;
}

static uint32_t choose_key(struct txn_load *load, uint32_t place, uint32_t shard) {
    const struct txn_plan *plan = load->config.plan;
    if (plan->hot) { return place * (load->config.key_count / plan->key_count); }
    return plan->zipf ? zipf_key(&load->zipf, &load->prng) : key_of_shard(load, shard);
}

// Uniform keys lie in different shards.
void txn_ops_choose(struct txn_load *load, struct txn_slot *slot) {
    const uint32_t shards = load->config.shards;
    uint32_t shard = choose_shard(load);
    for (uint32_t i = 0; i < load->config.plan->key_count; i++) {
        do {
            slot->keys[i] =
                load->config.first_key + load->config.key_step * choose_key(load, i, shard);
        } while (is_taken(slot, i, slot->keys[i]));
        if (shards > 1) {
            shard = (shard + 1 + (uint32_t)prng_below(&load->prng, shards - 1)) % shards;
        }
    }
    slot->started_ns = program_now_ns();
}

static void choose_id(struct txn_load *load, struct txn_slot *slot) {
    if (load->config.random_ids) {
        random_fill(&load->prng, slot->id, sizeof(slot->id));
    } else {
        lc_txn_id_make(slot->id);
    }
}

// --- Steps ---

static void send_step(struct txn_load *load, struct txn_slot *slot, bool commit) {
    slot->committing = commit;
    if (commit) {
        txn_encode_commit(load, slot);
    } else {
        txn_encode_read(load, slot);
    }
    // etcd reads by Txn as well.
    calls_start(load->calls, slot->number, slot->number,
                commit ? TXN_METHOD_COMMIT : TXN_METHOD_READ, buf_slice(&load->request));
}

static void begin(struct txn_load *load, struct txn_slot *slot) {
    slot->read = (struct txn_read_result){0};
    slot->keys_read = 0;
    send_step(load, slot, load->config.plan->read_count == 0);
}

static void preload_next(struct txn_load *load, struct txn_slot *slot) {
    const uint32_t first = load->preload_next;
    if (first >= load->config.key_count) {
        atomic_fetch_sub(&load->running, 1);
        return;
    }
    const uint32_t left = load->config.key_count - first;
    const uint32_t count = left < TXN_PRELOAD_KEYS ? left : TXN_PRELOAD_KEYS;
    load->preload_next += count;
    txn_encode_preload(load, load->config.first_key + load->config.key_step * first, count);
    slot->committing = true;
    calls_start(load->calls, slot->number, slot->number, TXN_METHOD_COMMIT,
                buf_slice(&load->request));
}

void txn_ops_start(struct txn_load *load, struct txn_slot *slot) {
    if (atomic_load(&load->preloading)) {
        preload_next(load, slot);
    } else if (atomic_load(&load->stopping)) {
        atomic_fetch_sub(&load->running, 1);
    } else {
        choose_id(load, slot);
        txn_ops_choose(load, slot);
        begin(load, slot);
    }
}

// Only of a load with one slot: it holds up all others.
static void pace(const struct txn_load *load) {
    if (load->config.pace_us == 0) { return; }
    struct timespec time = {.tv_nsec = (long)load->config.pace_us * 1000};
    (void)nanosleep(&time, NULL);
}

void txn_ops_succeeded(struct txn_load *load, const struct txn_slot *slot) {
    if (!atomic_load(&load->preloading)) { load->done_total++; }
    if (atomic_load_explicit(&load->measuring, memory_order_relaxed)) {
        load->done++;
        histogram_record(&load->latency, program_now_ns() - slot->started_ns);
    }
    pace(load);
}

static void finished(struct txn_load *load, struct txn_slot *slot) {
    txn_ops_succeeded(load, slot);
    txn_ops_start(load, slot);
}

void txn_ops_failed(struct txn_load *load, int code, struct slice message) {
    if (load->errors_total++ == 0) {
        (void)fprintf(stderr, "txn_load: code %d: %.*s\n", code, (int)message.size,
                      (const char *)message.data);
    }
    load->errors += atomic_load(&load->measuring) ? 1 : 0;
}

static void on_read(struct txn_load *load, struct txn_slot *slot, struct slice response) {
    txn_decode_read(load, response, &slot->read);
    slot->keys_read += txn_keys_per_read(load->config.plan);
    if (slot->keys_read < load->config.plan->read_count) {
        send_step(load, slot, false);
        return;
    }
    if (slot->read.found != load->config.plan->read_count) { load->missing++; }
    if (!load->config.plan->read_only) {
        send_step(load, slot, true);
        return;
    }
    if (atomic_load(&load->measuring)) {
        histogram_record(&load->age, slot->read.age_us * 1000);
        if (slot->read.method < TXN_CERTIFICATES) { load->certificates[slot->read.method]++; }
    }
    finished(load, slot);
}

static void on_commit(struct txn_load *load, struct txn_slot *slot, bool committed) {
    const bool measuring = atomic_load(&load->measuring);
    load->tries += measuring ? 1 : 0;
    load->aborts += measuring && !committed ? 1 : 0;
    if (committed) {
        finished(load, slot);
    } else {
        begin(load, slot);
    }
}

void txn_ops_done(void *ctx, uint32_t number, int code, struct slice response,
                  struct slice message) {
    struct txn_load *load = ctx;
    struct txn_slot *slot = &load->slots[number];
    (void)pthread_mutex_lock(&load->lock);
    if (code != 0 && (code != TXN_CODE_ABORTED || !slot->committing)) {
        txn_ops_failed(load, code, message);
        txn_ops_start(load, slot);
    } else if (slot->committing) {
        on_commit(load, slot, code == 0 && txn_decode_commit(load, response));
    } else {
        on_read(load, slot, response);
    }
    (void)pthread_mutex_unlock(&load->lock);
}

// SPDX-License-Identifier: Apache-2.0
// txn_load.h - closed-loop load of transactions: read, commit if nothing read has changed, again if
// it has; on Lightcone and on etcd by the same unary calls, or through liblightcone.
// Invariants: each slot has one transaction in flight until the time is up; a transaction that is
//             aborted begins again with its reads, and counts once, when it has committed; its
//             latency is that of all its tries together.
// Ownership:  the program owns everything until it ends.
// Thread:     the thread of the calls, and the main thread while it starts slots, hold the lock.
// See:        tests/bench/README.md
#pragma once

#include "dataplane/base/bytes.h"
#include "dataplane/base/prng.h"
#include "dataplane/obs/histogram.h"
#include "tests/bench/calls.h"
#include "tests/bench/random.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

enum { TXN_KEY_SIZE = 16, TXN_KEYS_MAX = 4, TXN_PRELOAD_KEYS = 100, TXN_ID_SIZE = 16 };
enum { TXN_VALUE_MAX = 32, TXN_METHODS = 2, TXN_CODE_ABORTED = 10, TXN_CERTIFICATES = 6 };

enum txn_target { TXN_LIGHTCONE, TXN_ETCD };
enum txn_method { TXN_METHOD_READ, TXN_METHOD_COMMIT };

// What one transaction does. Keys: those read come first, those written last; they overlap when
// there are fewer keys than reads and writes.
struct txn_plan {
    const char *name;
    uint32_t key_count;
    uint32_t read_count;
    uint32_t write_count;
    bool read_only;  // no commit follows
    bool hot;        // always the same keys
    bool zipf;       // keys by rank, 0.99; otherwise uniform, of two shards
    bool merge;      // the write is a counter's merge
    bool bounded;    // the merges are a transfer that cannot overdraw, in one commit
    bool separate;   // each key is read by its own request, after the previous one
};

struct txn_config {
    enum txn_target target;
    const struct txn_plan *plan;
    const char *keyspace;
    const char *addresses[CALLS_CHANNELS_MAX];
    uint32_t address_count;
    uint32_t outstanding;
    uint32_t first_key;
    uint32_t key_step;  // between the numbers of adjacent keys
    uint32_t key_count;
    uint32_t shards;  // equal parts of the keys
    uint32_t only;    // bits: reads of one key stay in these shards; 0 = all
    uint32_t window_ms;
    uint32_t warmup_ms;
    uint32_t consistency;   // number as in lightcone.proto; of reads
    uint32_t staleness_ms;  // of bounded reads
    uint32_t pace_us;       // from one transaction of a slot to its next; 0 = at once
    bool preload;
    bool preload_only;
    bool random_ids;
    bool library;
    bool via_gateway;
};

struct txn_key {
    char text[TXN_KEY_SIZE + 1];
};

struct txn_row {
    int64_t value;
    uint64_t version;  // etcd: mod_revision
};

struct txn_read_result {
    struct txn_row rows[TXN_KEYS_MAX];
    uint32_t count;
    uint32_t found;
    uint64_t snapshot;
    uint64_t age_us;
    uint64_t hlc;
    uint32_t method;
};

struct txn_slot {
    uint32_t number;
    uint8_t id[TXN_ID_SIZE];
    uint32_t keys[TXN_KEYS_MAX];
    struct txn_read_result read;
    uint32_t keys_read;  // so far in this attempt
    uint64_t started_ns;
    bool committing;
};

struct txn_load {
    struct txn_config config;
    pthread_mutex_t lock;
    struct calls *calls;
    struct lc_client *client;    // with --library
    struct txn_worker *workers;  // likewise
    struct prng prng;
    struct txn_slot *slots;
    struct zipf zipf;
    struct buf request;
    uint64_t hlc;
    uint32_t preload_next;
    atomic_bool preloading;
    atomic_bool measuring;
    atomic_bool stopping;
    atomic_uint_fast32_t running;
    // Measured.
    uint64_t done;
    uint64_t tries;
    uint64_t aborts;
    uint64_t errors;
    uint64_t certificates[TXN_CERTIFICATES];
    struct histogram latency;
    struct histogram age;
    // Of the whole run.
    uint64_t done_total;
    uint64_t errors_total;
    uint64_t missing;
};

// txn_wire.c. Requests are appended to load->request.
void txn_encode_read(struct txn_load *load, const struct txn_slot *slot);
void txn_encode_commit(struct txn_load *load, const struct txn_slot *slot);
void txn_encode_preload(struct txn_load *load, uint32_t first, uint32_t count);
// Appends the rows to `out`.
void txn_decode_read(struct txn_load *load, struct slice response, struct txn_read_result *out);
// Whether it committed; etcd says no in an ordinary answer.
bool txn_decode_commit(struct txn_load *load, struct slice response);
struct slice txn_key(struct txn_key *out, uint32_t key);
uint32_t txn_keys_per_read(const struct txn_plan *plan);
int64_t txn_number_of(struct slice text);
int64_t txn_write_value(const struct txn_load *load, const struct txn_slot *slot, uint32_t i);

// txn_library.c. The threads run until `stopping` is set. False: standard error says why.
bool txn_library_start(struct txn_load *load);
void txn_library_join(struct txn_load *load);

// txn_ops.c
// Chooses the keys of the slot's next transaction, and starts its clock.
void txn_ops_choose(struct txn_load *load, struct txn_slot *slot);
void txn_ops_succeeded(struct txn_load *load, const struct txn_slot *slot);
void txn_ops_failed(struct txn_load *load, int code, struct slice message);
void txn_ops_start(struct txn_load *load, struct txn_slot *slot);
void txn_ops_done(void *ctx, uint32_t slot, int code, struct slice response, struct slice message);

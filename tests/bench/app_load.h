// SPDX-License-Identifier: Apache-2.0
// app_load.h - application workloads, written once for Lightcone and etcd.
// Invariants: each client has one operation in flight. It is retried after a conflict, and counts
//             once. Any other error, or a missing row, ends the program with exit code 1.
// Ownership:  the program owns everything until it ends.
// Thread:     one step runs at a time.
// See:        tests/bench/README.md
#pragma once

#include "tests/bench/kv.h"
#include "tests/bench/random.h"

enum { APP_VALUE_MAX = 4096, APP_MIX_MAX = 5 };

// What all clients share.
struct app_data {
    uint32_t first_key;
    uint32_t key_count;
    uint32_t value_size;
    struct zipf zipf;
    struct buf inserted;  // the kv_key of each acknowledged insert, oldest first
};

struct app_client {
    struct app_data *data;
    struct kv kv;
    uint32_t step;     // responses so far in this attempt
    struct prng prng;  // rewound before each step, so all steps and attempts draw the same inputs
};

struct app_operation {
    const char *name;
    uint32_t percent;
    // Adds the next request to client->kv. The operation is complete when it adds nothing.
    void (*step)(struct app_client *client);
};

struct app_workload {
    const char *name;
    // Puts the initial row with this number, if there is one.
    void (*preload)(struct app_client *client, uint32_t row);
    struct app_operation mix[APP_MIX_MAX];
};

// Returns NULL for an unknown name.
const struct app_workload *app_ycsb_find(const char *name);
extern const struct app_workload app_tpcc;

// SPDX-License-Identifier: Apache-2.0
// --library: each slot is a thread that runs transactions, and all share one client. The library
// chooses the nodes and does the retrying.
#include "api/client/lightcone_txn.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "tests/bench/txn_load.h"

#include <inttypes.h>
#include <stdio.h>

struct txn_worker {
    struct txn_load *load;
    struct txn_slot *slot;
    pthread_t thread;
    uint32_t keyspace;
    uint64_t missing;
};

static enum status read_rows(struct txn_worker *self, struct lc_txn *txn,
                             const struct lc_txn_read *read, struct txn_row *out_rows) {
    struct lc_reply reply;
    const enum status st = lc_txn_read(txn, read, &reply);
    uint32_t found = 0;
    for (uint32_t i = 0; i < reply.result.row_count && i < read->key_count; i++) {
        out_rows[i].value = txn_number_of(reply.result.rows[i].value);
        found += reply.result.rows[i].found;
    }
    self->missing += st == STATUS_OK && found != read->key_count;
    lc_reply_free(&reply);
    return st;
}

static enum status body(struct lc_txn *txn, void *ctx) {
    struct txn_worker *self = ctx;
    const struct txn_plan *plan = self->load->config.plan;
    struct txn_key texts[TXN_KEYS_MAX];
    struct slice keys[TXN_KEYS_MAX] = {0};
    for (uint32_t i = 0; i < plan->key_count; i++) {
        keys[i] = txn_key(&texts[i], self->slot->keys[i]);
    }
    enum status st = STATUS_OK;
    for (uint32_t i = 0; st == STATUS_OK && i < plan->read_count; i += txn_keys_per_read(plan)) {
        const struct lc_txn_read read = {.keys = &keys[i], .key_count = txn_keys_per_read(plan)};
        st = read_rows(self, txn, &read, &self->slot->read.rows[i]);
    }
    for (uint32_t i = 0; st == STATUS_OK && i < plan->write_count; i++) {
        const struct slice key = keys[plan->key_count - plan->write_count + i];
        char value[TXN_VALUE_MAX];
        (void)snprintf(value, sizeof(value), "%" PRId64,
                       txn_write_value(self->load, self->slot, i));
        st = plan->merge ? lc_txn_add(txn, key, 1) : lc_txn_put(txn, key, slice_from_string(value));
    }
    return st;
}

static enum status transfer_by_additions(const struct txn_worker *self, struct lc_reply *out) {
    struct txn_key from;
    struct txn_key to;
    const struct lc_mutation additions[] = {
        {LC_MERGE, txn_key(&from, self->slot->keys[0]),
         .merge = {LC_COUNTER, .amount = -1, .has_min = true, .min = 0}},
        {LC_MERGE, txn_key(&to, self->slot->keys[1]), .merge = {LC_COUNTER, .amount = 1}},
    };
    const struct lc_commit commit = {self->keyspace, .mutations = additions, .mutation_count = 2};
    return lc_commit_wait(self->load->client, &commit, 0, out);
}

// A transfer from an empty account is refused. It counts as an abort, and is not retried.
static void count(struct txn_load *load, const struct txn_slot *slot,
                  const struct lc_result *result) {
    if (atomic_load(&load->measuring)) {
        load->tries += result->attempts;
        load->aborts += result->attempts - (result->status == STATUS_OK);
    }
    if (result->status == STATUS_OK) {
        txn_ops_succeeded(load, slot);
    } else if (result->status != STATUS_CONDITION_FAILED) {
        txn_ops_failed(load, (int)result->status, result->message);
    }
}

static void *work(void *ctx) {
    struct txn_worker *self = ctx;
    struct txn_load *load = self->load;
    const struct lc_txn_options options = {.keyspace = self->keyspace};
    (void)pthread_mutex_lock(&load->lock);
    while (!atomic_load(&load->stopping)) {
        struct lc_reply reply;
        txn_ops_choose(load, self->slot);
        (void)pthread_mutex_unlock(&load->lock);
        const enum status st = load->config.plan->bounded
                                   ? transfer_by_additions(self, &reply)
                                   : lc_txn_run(load->client, &options, body, self, &reply);
        ASSERT(st == reply.result.status);
        (void)pthread_mutex_lock(&load->lock);
        count(load, self->slot, &reply.result);
        lc_reply_free(&reply);
    }
    load->missing += self->missing;
    (void)pthread_mutex_unlock(&load->lock);
    return NULL;
}

bool txn_library_start(struct txn_load *load) {
    const struct lc_config config = {.addresses = load->config.addresses,
                                     .address_count = load->config.address_count,
                                     .via_gateway = load->config.via_gateway};
    struct err err = {0};
    uint32_t keyspace = 0;
    if (lc_connect(&config, &load->client, &err) != STATUS_OK ||
        lc_keyspace(load->client, load->config.keyspace, &keyspace, &err) != STATUS_OK) {
        (void)fprintf(stderr, "txn_load: %s\n", err.message);
        lc_close(load->client);
        return false;
    }
    load->workers = mem_alloc_array(load->config.outstanding, sizeof(*load->workers));
    for (uint32_t i = 0; i < load->config.outstanding; i++) {
        struct txn_worker *worker = &load->workers[i];
        *worker = (struct txn_worker){load, &load->slots[i], .keyspace = keyspace};
        if (pthread_create(&worker->thread, NULL, work, worker) != 0) {
            FATAL("cannot start a thread");
        }
    }
    return true;
}

void txn_library_join(struct txn_load *load) {
    for (uint32_t i = 0; i < load->config.outstanding; i++) {
        (void)pthread_join(load->workers[i].thread, NULL);
    }
    mem_free(load->workers);
    lc_close(load->client);
}

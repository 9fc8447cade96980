// SPDX-License-Identifier: Apache-2.0
// A client of liblightcone that lives as long as its input, for end-to-end tests.
//
//   visit HOST:PORT KEYSPACE batch|unary [CERTS TOKEN]     without the last two: by lc_connect
//
// Each line of input is a verb and a key. Connecting and each line print "STATUS OUTCOME message".
#include "api/client/lightcone.h"
#include "api/client/lightcone_stream.h"
#include "api/client/lightcone_txn.h"

#include <stdio.h>
#include <string.h>

// Longer than a test waits: what ends only at its deadline fails the test.
enum { VISIT_TIMEOUT_MS = 600000, VISIT_WAIT_MS = 100 };

struct visit {
    struct lc_client *client;
    uint32_t keyspace;
};

static void tell(enum status st, const char *outcome, struct slice message) {
    (void)printf("%s %s %.*s\n", status_name(st), outcome, (int)message.size,
                 message.size > 0 ? (const char *)message.data : "");
    (void)fflush(stdout);
}

static void tell_err(enum status st, const struct err *err) {
    tell(st, "-", slice_from_string(st == STATUS_OK ? "" : err->message));
}

static void tell_reply(enum status st, struct lc_reply *reply) {
    static const char *const outcomes[] = {"COMMITTED", "ABORTED", "UNKNOWN"};
    tell(st, outcomes[reply->result.outcome], reply->result.message);
    lc_reply_free(reply);
}

static void put(const struct visit *self, struct slice key) {
    struct lc_reply reply;
    tell_reply(lc_put_wait(self->client, self->keyspace, key, key, &reply), &reply);
}

static void get(const struct visit *self, struct slice key) {
    struct lc_reply reply;
    tell_reply(lc_get_wait(self->client, self->keyspace, key, &reply), &reply);
}

static enum status write_key(struct lc_txn *txn, void *ctx) {
    const struct slice *key = ctx;
    return lc_txn_put(txn, *key, *key);
}

static void run(const struct visit *self, struct slice key) {
    const struct lc_txn_options options = {.keyspace = self->keyspace};
    struct lc_reply reply;
    tell_reply(lc_txn_run(self->client, &options, write_key, &key, &reply), &reply);
}

// Makes one try of a transaction, which the library cannot repeat.
static void once(const struct visit *self, struct slice key) {
    const struct lc_txn_options options = {.keyspace = self->keyspace};
    struct lc_txn *txn = lc_txn_begin(self->client, &options);
    struct lc_reply reply;
    (void)write_key(txn, &key);
    tell_reply(lc_txn_commit(txn, NULL, 0, &reply), &reply);
    lc_txn_close(txn);
}

static void scan(const struct visit *self, struct slice key) {
    const struct lc_scan_options options = {.keyspace = self->keyspace, .start = key};
    struct lc_scan *rows = NULL;
    const struct lc_row *row = NULL;
    struct err err = {0};
    enum status st = lc_scan_open(self->client, &options, &rows, &err);
    if (st == STATUS_OK) { st = lc_scan_next(rows, &row, &err); }
    lc_scan_close(rows);
    tell_err(st, &err);
}

static void watch(const struct visit *self, struct slice key) {
    const struct lc_watch_options options = {.keyspace = self->keyspace, .start = key};
    struct lc_watch *stream = lc_watch_open(self->client, &options);
    struct lc_changes changes = {0};
    struct err err = {0};
    enum status st = STATUS_OK;
    while (st == STATUS_OK && changes.resolved == 0) {
        st = lc_watch_next(stream, VISIT_WAIT_MS, &changes, &err);
    }
    lc_watch_close(stream);
    tell_err(st, &err);
}

// Waits for an error; the key is the topic.
static void subscribe(const struct visit *self, struct slice key) {
    const struct lc_subscribe_options options = {self->keyspace, (const char *)key.data, .room = 1};
    struct lc_subscription *stream = lc_subscribe(self->client, &options);
    struct err err = {0};
    enum status st = STATUS_OK;
    while (st == STATUS_OK) {
        struct lc_delivery *delivery = NULL;
        st = lc_subscription_next(stream, VISIT_WAIT_MS, &delivery, &err);
        lc_delivery_free(delivery);
    }
    (void)lc_subscription_close(stream);
    tell_err(st, &err);
}

// Answers the topic's first delivery without its position, and then waits for two more results.
static void misanswer(const struct visit *self, struct slice key) {
    const struct lc_subscribe_options options = {self->keyspace, (const char *)key.data, .room = 1};
    struct lc_subscription *stream = lc_subscribe(self->client, &options);
    for (int i = 0; i < 3; i++) {
        struct err err = {0};
        struct lc_delivery *delivery = NULL;
        tell_err(lc_subscription_next(stream, VISIT_TIMEOUT_MS, &delivery, &err), &err);
        if (delivery == NULL) { continue; }
        if (i == 0) { delivery->position = SLICE_EMPTY; }
        lc_answer(stream, &(struct lc_answer){delivery, .kind = LC_DONE}, 1);
        lc_delivery_free(delivery);
    }
    (void)lc_subscription_close(stream);
}

static void serve(struct visit *self) {
    static const struct {
        const char *name;
        void (*run)(const struct visit *self, struct slice key);
    } verbs[] = {{"put", put},
                 {"get", get},
                 {"run", run},
                 {"once", once},
                 {"scan", scan},
                 {"watch", watch},
                 {"subscribe", subscribe},
                 {"misanswer", misanswer}};
    char verb[16];
    char key[64];
    while (scanf("%15s %63s", verb, key) == 2) {
        if (strcmp(verb, "use") == 0) {  // the key is a keyspace
            struct err err = {0};
            tell_err(lc_keyspace(self->client, key, &self->keyspace, &err), &err);
        }
        for (size_t i = 0; i < sizeof(verbs) / sizeof(verbs[0]); i++) {
            if (strcmp(verb, verbs[i].name) == 0) { verbs[i].run(self, slice_from_string(key)); }
        }
    }
}

int main(int argc, const char **argv) {
    if (argc != 4 && argc != 6) { return 2; }
    const struct lc_config config = {.addresses = argv + 1,
                                     .address_count = 1,
                                     .mode = strcmp(argv[3], "unary") == 0 ? LC_UNARY : LC_BATCH,
                                     .timeout_ms = VISIT_TIMEOUT_MS};
    struct visit self = {0};
    struct err err = {0};
    enum status st = argc == 4 ? lc_connect(&config, &self.client, &err)
                               : lc_connect_tls(&config, argv[4], argv[5], &self.client, &err);
    if (st == STATUS_OK) { st = lc_keyspace(self.client, argv[2], &self.keyspace, &err); }
    tell_err(st, &err);
    if (st == STATUS_OK) { serve(&self); }
    lc_close(self.client);
    return st != STATUS_OK;
}

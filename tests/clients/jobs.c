// SPDX-License-Identifier: Apache-2.0
// The jobs `steps`, `watch`, `idle`, `consume` and `own` of
// tests/clients/libraries/library_jobs.py, on liblightcone.
//
// usage: jobs URL TIMEOUT JOB [ARGUMENT...]
//
// Each result is a line of JSON, and an error ends the program. $UNARY selects LC_UNARY, and
// $GATEWAY sends all calls to the first address instead of the leaders.
#include "api/client/lightcone.h"
#include "api/client/lightcone_lock.h"
#include "api/client/lightcone_stream.h"
#include "api/client/lightcone_txn.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { WAIT_MS = 1000 };

static struct lc_client *client;
static uint32_t keyspace;
static struct err err;

static void check(enum status st) {
    if (st == STATUS_OK) { return; }
    (void)printf("{\"error\": \"%s\"}\n", status_text(st));
    _Exit(EXIT_FAILURE);
}

static void report(enum status st, struct lc_reply *reply) {
    check(st);
    (void)printf("{\"attempts\": %" PRIu32 ", \"served_by\": %" PRIu32 "}\n",
                 reply->result.attempts, reply->result.served_by);
    lc_reply_free(reply);
}

static enum status increment(struct lc_txn *txn, void *ctx) {
    (void)ctx;
    return lc_txn_add(txn, slice_from_string("a"), 1);
}

static void scan(void) {
    struct lc_scan *rows = NULL;
    const struct lc_row *row = NULL;
    check(lc_scan_open(client, &(struct lc_scan_options){.keyspace = keyspace}, &rows, &err));
    do {
        check(lc_scan_next(rows, &row, &err));
    } while (row != NULL);
    lc_scan_close(rows);
    (void)puts("{}");
}

static void count(void) {
    uint64_t keys = 0;
    struct lc_certificate certificate;
    check(lc_count(client, &(struct lc_scan_options){.keyspace = keyspace}, &keys, &certificate,
                   &err));
    (void)printf("{\"count\": %" PRIu64 "}\n", keys);
}

static uint32_t parse_ms(const char *seconds) {
    return 1000 * (uint32_t)strtoul(seconds, NULL, 10);
}

static struct lc_lock *acquire(const char *key, uint32_t ttl_ms, uint32_t wait_ms) {
    const struct lc_lock_options options = {
        .keyspace = keyspace, .key = slice_from_string(key), .ttl_ms = ttl_ms, .wait_ms = wait_ms};
    struct lc_lock *lock = NULL;
    check(lc_lock_take(client, &options, &lock, &err));
    return lock;
}

static _Noreturn void own(struct lc_lock *lock) {
    (void)printf("{\"owner\": \"%s\"}\n", lc_lock_owner(lock));
    (void)lc_lock_wait_lost(lock, LC_WAIT_FOREVER);
    (void)puts("{\"lost\": true}");
    _Exit(EXIT_FAILURE);
}

static void step(const char *line) {
    const struct slice key = slice_from_string("a");
    struct lc_reply reply;
    if (strcmp(line, "get\n") == 0) {
        const struct lc_read read = {.keyspace = keyspace, .keys = &key, .key_count = 1};
        report(lc_read_wait(client, &read, 0, &reply), &reply);
    } else if (strcmp(line, "add\n") == 0) {
        report(lc_add_wait(client, keyspace, key, 1, &reply), &reply);
    } else if (strcmp(line, "transact\n") == 0) {
        const struct lc_txn_options options = {.keyspace = keyspace};
        report(lc_txn_run(client, &options, increment, NULL, &reply), &reply);
    } else if (strcmp(line, "scan\n") == 0) {
        scan();
    } else if (strcmp(line, "count\n") == 0) {
        count();
    } else if (strcmp(line, "acquire\n") == 0) {
        check(lc_lock_release(acquire("a-lock", 0, 0), &err));
        (void)puts("{}");
    } else {
        check(STATUS_INVALID_ARGUMENT);
    }
}

static _Noreturn void watch(const char *prefix) {
    const struct slice start = slice_from_string(prefix);
    struct lc_watch *stream =
        lc_watch_open(client, &(struct lc_watch_options){.keyspace = keyspace, .start = start});
    struct lc_changes changes = {0};
    while (changes.resolved == 0) {
        check(lc_watch_next(stream, WAIT_MS, &changes, &err));
    }
    (void)printf("{\"start\": \"%" PRIu64 "\"}\n", changes.resolved);
    for (;;) {
        check(lc_watch_next(stream, WAIT_MS, &changes, &err));
        for (uint32_t i = 0; i < changes.count; i++) {
            const struct slice key = changes.items[i].row.key;
            if (key.size < start.size || memcmp(key.data, start.data, start.size) != 0) {
                continue;
            }
            (void)printf("{\"key\": \"%.*s\"}\n", (int)key.size, key.data);
        }
    }
}

static _Noreturn void consume(void) {
    struct lc_subscription *stream = lc_subscribe(
        client, &(struct lc_subscribe_options){.keyspace = keyspace, .topic = "mails", .room = 16});
    for (;;) {
        struct lc_delivery *delivery = NULL;
        check(lc_subscription_next(stream, WAIT_MS, &delivery, &err));
        if (delivery == NULL) { continue; }
        lc_answer(stream, &(struct lc_answer){.delivery = delivery, .kind = LC_DONE}, 1);
        (void)printf("{\"done\": \"%.*s\"}\n", (int)delivery->id.size, delivery->id.data);
        lc_delivery_free(delivery);
    }
}

static void open_keyspace(char *url, uint32_t timeout_ms) {
    const char *addresses[LC_ADDRESSES_MAX];
    struct lc_config config = {.addresses = addresses,
                               .timeout_ms = timeout_ms,
                               .via_gateway = getenv("GATEWAY") != NULL,
                               .mode = getenv("UNARY") != NULL ? LC_UNARY : LC_BATCH};
    char *name = url + strlen("lightcone://");
    char *rest = strsep(&name, "/");
    while (rest != NULL && config.address_count < LC_ADDRESSES_MAX) {
        addresses[config.address_count++] = strsep(&rest, ",");
    }
    check(lc_connect(&config, &client, &err));
    check(lc_keyspace(client, name, &keyspace, &err));
}

int main(int argc, char **argv) {
    (void)setvbuf(stdout, NULL, _IOLBF, 0);
    if (argc < 4) { check(STATUS_INVALID_ARGUMENT); }
    open_keyspace(argv[1], parse_ms(argv[2]));
    if (strcmp(argv[3], "watch") == 0 && argc > 4) { watch(argv[4]); }
    if (strcmp(argv[3], "idle") == 0) { watch(""); }
    if (strcmp(argv[3], "own") == 0 && argc > 6) {
        own(acquire(argv[4], parse_ms(argv[5]), parse_ms(argv[6])));
    }
    if (strcmp(argv[3], "consume") == 0) { consume(); }
    for (char line[32]; fgets(line, sizeof(line), stdin) != NULL;) {
        step(line);
    }
    lc_close(client);
    return 0;
}

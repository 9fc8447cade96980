// SPDX-License-Identifier: Apache-2.0
// Prints what lc_read_partial returns: one line per key, then one per missing range.
//
//   partial_get HOST:PORT KEYSPACE KEY...
#include "api/client/lightcone_partial.h"

#include <stdio.h>

#define TEXT(slice) (int)(slice).size, (const char *)(slice).data
enum { KEYS_MAX = 16, SHARD_TIMEOUT_MS = 1000 };

static void print(const struct lc_partial_reply *reply, uint32_t count) {
    for (uint32_t i = 0; i < count; i++) {
        const struct lc_row *row = reply->rows[i];
        if (row != NULL && row->found) {
            (void)printf("%.*s\n", TEXT(row->value));
        } else {
            (void)puts(row != NULL ? "not found" : "missing");
        }
    }
    for (uint32_t i = 0; i < reply->missing_count; i++) {
        (void)printf("%.*s %s\n", TEXT(reply->missing[i].start),
                     status_name(reply->missing[i].status));
    }
}

int main(int argc, char **argv) {
    if (argc < 4 || argc > 3 + KEYS_MAX) { return 2; }
    struct slice keys[KEYS_MAX];
    struct lc_partial_read read = {.read.keys = keys, .shard_timeout_ms = SHARD_TIMEOUT_MS};
    for (int i = 3; i < argc; i++) {
        keys[read.read.key_count++] = slice_from_string(argv[i]);
    }
    const char *address = argv[1];
    struct lc_client *client = NULL;
    struct lc_partial_reply *reply = NULL;
    struct err err = {0};
    enum status st =
        lc_connect(&(struct lc_config){.addresses = &address, .address_count = 1}, &client, &err);
    if (st == STATUS_OK) { st = lc_keyspace(client, argv[2], &read.read.keyspace, &err); }
    if (st == STATUS_OK) { st = lc_read_partial(client, &read, &reply, &err); }
    if (st == STATUS_OK) {
        print(reply, read.read.key_count);
    } else {
        (void)fprintf(stderr, "%s\n", err.message);
    }
    lc_partial_reply_free(reply);
    lc_close(client);
    return st != STATUS_OK;
}

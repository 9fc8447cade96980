// SPDX-License-Identifier: Apache-2.0
// Waits for the lock `k` until standard input ends, and prints "waiting" at each callback. The last
// line has the status, the fencing token and the session token.
//
//   lock_waiter URL
#include "api/client/lightcone_lock.h"
#include "api/client/lightcone_url.h"

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>

static bool keeps_waiting(void *ctx, const struct lc_holder *holder) {
    (void)ctx;
    (void)holder;
    (void)puts("waiting");
    (void)fflush(stdout);
    return poll(&(struct pollfd){.events = POLLIN}, 1, 0) == 0;
}

int main(int argc, char **argv) {
    if (argc != 2) { return 2; }
    const struct lc_url_options url = {argv[1], .config.via_gateway = true};
    struct lc_lock_options options = {.key = SLICE_LITERAL("k"),
                                      .ttl_ms = LC_LOCK_TTL_MS_MAX,
                                      .wait_ms = LC_WAIT_FOREVER,
                                      .waiting = keeps_waiting};
    struct lc_client *client = NULL;
    struct lc_lock *lock = NULL;
    if (lc_connect_url(&url, &client, &options.keyspace, NULL) != STATUS_OK) { return 1; }
    const enum status st = lc_lock_take(client, &options, &lock, NULL);
    (void)printf("%s %" PRIu64 " %" PRIu64 "\n", status_name(st),
                 lock != NULL ? lc_lock_token(lock) : 0, lc_session_token(client));
    (void)lc_lock_release(lock, NULL);
    lc_close(client);
    return 0;
}

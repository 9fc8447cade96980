// SPDX-License-Identifier: Apache-2.0
// A reset takes the position back with the data, so the older files cannot show it.
#include "api/cli/base/interrupt.h"
#include "api/cli/base/retry.h"
#include "api/cli/feed/feed_internal.h"
#include "api/proto/errors.h"

#include <string.h>

bool feed_mark_reset(struct cli *cli, const struct err *cause, const char *keyspace,
                     const char *name) {
    struct session fresh;
    struct retry retry = {.cli = cli};
    struct err err = {0};
    if (strstr(cause->message, PROTO_RESET_MESSAGE) == NULL ||
        session_open(cli, &(struct session_options){.patient = true}, &fresh) != CLI_OK) {
        return false;
    }
    while (!interrupt_came()) {
        enum status st = lc_keyspace(fresh.client, keyspace, &fresh.keyspace, &err);
        if (st == STATUS_OK) { st = feed__store_reset(&fresh, name, &err); }
        if (!retry_is_transient(st)) { break; }
        retry_pause(&retry, &err);
    }
    retry_deinit(&retry);
    session_close(&fresh);
    return true;
}

// SPDX-License-Identifier: Apache-2.0
// These questions matter most when nodes hang, so the timeout is short.
#include "api/toolkit/session/gather.h"

#include "api/toolkit/base/reason.h"
#include "api/toolkit/session/call.h"

#include <inttypes.h>

enum { GATHER_TIMEOUT_MS = 2000 };

enum cli_exit gather_ask(struct cli *cli, const struct call *call, struct gather *out) {
    const enum cli_exit exit = session_connect(cli, NULL);
    if (exit != CLI_OK) { return exit; }
    if (call->node != 0) {
        *out = (struct gather){arena_alloc(1, sizeof(*out->answers)), 1};
        out->answers[0].node = call->node;
    } else {
        const Lightcone__V1__NodeListResponse *list = ASK(cli, NodeList, NULL, NULL);
        if (list == NULL) { return cli->failure; }
        *out = (struct gather){call_replies(list), list->n_nodes};
    }
    struct call timed = *call;
    timed.timeout_ms = cli->timeout_ms < GATHER_TIMEOUT_MS ? cli->timeout_ms : GATHER_TIMEOUT_MS;
    call_each(cli->session, &timed, out->answers, out->count);
    struct call_reply last = {.err = {STATUS_UNAVAILABLE, "the cluster has no nodes"}};
    for (size_t i = 0; i < out->count; i++) {
        last = out->answers[i];
        if (last.response != NULL) { return CLI_OK; }
    }
    // A wrong request fails on every node, so any one error will do.
    const bool no_keyspace =
        reason_is(PROTO_REASON_NO_SUCH_KEYSPACE, last.reason, last.err.status, last.err.message);
    return cli_fail_err(cli, &last.err,
                        no_keyspace ? "lightcone keyspace list"
                                    : "lightcone node list; lightcone dev status");
}

void gather_note_silent(struct cli *cli, const struct gather *self) {
    for (size_t i = 0; i < self->count; i++) {
        const struct call_reply *answer = &self->answers[i];
        if (answer->response != NULL) { continue; }
        cli_warn(cli, "results omit node %" PRIu32 ": %s", answer->node, answer->err.message);
    }
}

json_t *gather_nodes_json(const struct gather *self) {
    json_t *nodes = json_array();
    for (size_t i = 0; i < self->count; i++) {
        json_t *node = json_object();
        cli_json_u64(node, "node", self->answers[i].node);
        if (self->answers[i].response == NULL) {
            cli_json_string(node, "error", self->answers[i].err.message);
        }
        (void)json_array_append_new(nodes, node);
    }
    return nodes;
}

// SPDX-License-Identifier: Apache-2.0
// What a node thinks of its clock: it answers for itself only. Without an operand, all nodes are
// asked, a line each.
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/admin_json.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/columns.h"
#include "api/toolkit/session/gather.h"

#include <inttypes.h>

static const char *time_state(const Lightcone__V1__NodeSkewResponse *skew) {
    if (skew->in_doubt != 0) { return "in doubt: shards led by this node reject commits"; }
    return skew->unconfirmed != 0 ? "unconfirmed" : "confirmed";
}

// --- One node

static void describe_verdict(struct columns *out, const Lightcone__V1__NodeSkewResponse *skew) {
    char text[TEXT_SIZE];
    char low[TEXT_SIZE];
    char high[TEXT_SIZE];
    columns_cell(out, "clock", "%s: %s", admin_json_skew_state(skew->state), skew->reason);
    if (skew->majority != 0) {
        columns_cell(
            out, "majority", "%" PRIu32 " of %" PRIu32 " hosts, within %s to %s of this node",
            skew->agreeing_count, skew->node_count, text_format_offset(skew->majority_low_us, low),
            text_format_offset(skew->majority_high_us, high));
    } else {
        columns_cell(out, "majority", "none: %" PRIu32 " of %" PRIu32 " clocks agree",
                     skew->agreeing_count, skew->node_count);
    }
    if (skew->outside_us > 0) {
        columns_cell(out, "error", "%s outside the majority",
                     units_format_duration(skew->outside_us * 1000, text));
    } else if (skew->error_us > 0) {
        columns_cell(out, "error", "at most %s from any of them",
                     units_format_duration(skew->error_us * 1000, text));
    } else {
        columns_cell(out, "error", "unknown");
    }
    columns_cell(out, "coordinator", "%s", skew->may_coordinate != 0 ? "yes" : "no");
    columns_cell(out, "time", "%s", time_state(skew));
    if (skew->kernel_known != 0) {
        columns_cell(out, "kernel", "%ssynchronized, offset %s, error %s, at most %s",
                     skew->kernel_synchronized != 0 ? "" : "not ",
                     text_format_offset(skew->kernel_offset_us, text),
                     units_format_duration(skew->kernel_error_us * 1000, low),
                     units_format_duration(skew->kernel_error_max_us * 1000, high));
    } else {
        columns_cell(out, "kernel", "unknown: adjtimex is not permitted");
    }
    columns_cell(out, "mark", "%s", text_format_timestamp(skew->clock_mark, text));
    if (skew->dev_offset_ms != 0) {
        columns_cell(out, "shifted", "%s, by `dev skew`",
                     text_format_offset(skew->dev_offset_ms * 1000, text));
    }
}

// Adds the members that both forms of the command print, and returns the peers.
static struct columns *describe(struct cli *cli, json_t *object,
                                const Lightcone__V1__NodeSkewResponse *skew) {
    struct columns *peers = columns_create(cli);
    for (size_t i = 0; i < skew->n_peers; i++) {
        const Lightcone__V1__SkewPeer *peer = skew->peers[i];
        columns_fields(columns_row(peers), peer,
                       "node[PEER] measured measured(offset_us[OFFSET:offset] error_us[ERROR:us] "
                       "round_trip_us[RTT:us] age_us[AGE:us] agrees) physics_violations[TOO FAST]");
        columns_cell(peers, "CLOCK", "%s",
                     peer->measured == 0 ? "silent"
                     : peer->agrees != 0 ? "majority"
                                         : "outlier");
    }
    (void)json_fields(object, skew,
                      "node state reason node_count agreeing_count majority majority_low_us "
                      "majority_high_us outside_us error_us may_coordinate unconfirmed in_doubt "
                      "clock_mark:time dev_offset_ms");
    cli_json_string(object, "kernel", NULL);  // replaced below, if it is known
    (void)json_fields(object, skew,
                      "kernel_known(kernel={synchronized=kernel_synchronized "
                      "offset_us=kernel_offset_us error_us=kernel_error_us "
                      "error_max_us=kernel_error_max_us})");
    cli_json_set(object, "peers", columns_json(peers));
    return peers;
}

static enum cli_exit show_one(struct cli *cli, uint32_t node) {
    Lightcone__V1__NodeSkewRequest request = LIGHTCONE__V1__NODE_SKEW_REQUEST__INIT;
    request.node = node;
    const Lightcone__V1__NodeSkewResponse *skew =
        ASK(cli, NodeSkew, &request, "lightcone node list; lightcone dev status", .node = node);
    if (skew == NULL) { return cli->failure; }
    struct columns *out = columns_row(columns_create(cli));
    const struct columns *peers = describe(cli, out->json, skew);
    describe_verdict(out, skew);
    columns_show_record(out);
    if (skew->n_peers > 0) {
        columns_print_below(peers, ">PEER, >OFFSET, >ERROR, >RTT, >AGE, CLOCK, >TOO FAST");
    }
    return CLI_OK;
}

// --- All nodes

static uint64_t violations_of(const Lightcone__V1__NodeSkewResponse *skew) {
    uint64_t count = 0;
    for (size_t i = 0; i < skew->n_peers; i++) {
        count += skew->peers[i]->physics_violations;
    }
    return count;
}

static void describe_reply(struct cli *cli, struct columns *out, const struct call_reply *reply) {
    const Lightcone__V1__NodeSkewResponse *skew = reply->response;
    columns_number(out, "NODE", "node", skew != NULL ? skew->node : reply->node);
    if (skew == NULL) {
        columns_cell(out, "CLOCK", "no response");
        columns_text(out, "REASON", "error", reply->err.message);
        return;
    }
    (void)describe(cli, out->json, skew);
    columns_fields(out, skew, "state[CLOCK] may_coordinate[COORDINATOR]");
    char text[TEXT_SIZE];
    if (skew->outside_us > 0) {
        columns_cell(out, "ERROR", "%s outside",
                     units_format_duration(skew->outside_us * 1000, text));
    } else {
        columns_number(out, "ERROR:us|-", NULL, skew->error_us);
    }
    columns_cell(out, "KERNEL", "%s",
                 skew->kernel_known == 0          ? "unknown"
                 : skew->kernel_synchronized != 0 ? "synchronized"
                                                  : "not synchronized");
    columns_number(out, "TOO FAST", NULL, violations_of(skew));
    columns_cell(out, "REASON", "%s%s", skew->in_doubt != 0 ? "in doubt: " : "", skew->reason);
}

static enum cli_exit show_all(struct cli *cli) {
    const Lightcone__V1__NodeListResponse *list = ASK(cli, NodeList, NULL, NULL);
    if (list == NULL) { return cli->failure; }
    const struct gather all = {call_replies(list), list->n_nodes};
    Lightcone__V1__NodeSkewRequest *requests = arena_alloc(all.count, sizeof(*requests));
    for (size_t i = 0; i < all.count; i++) {
        lightcone__v1__node_skew_request__init(&requests[i]);
        requests[i].node = all.answers[i].node;
        all.answers[i].request = &requests[i].base;
    }
    call_each(cli->session, CALL_OF(NodeSkew, NULL, NULL), all.answers, all.count);
    struct columns *out = columns_create(cli);
    for (size_t i = 0; i < all.count; i++) {
        describe_reply(cli, columns_row(out), &all.answers[i]);
    }
    columns_show(out, "nodes", NULL,
                 ">NODE, CLOCK, >ERROR, COORDINATOR, KERNEL, >TOO FAST, ~REASON");
    return CLI_OK;
}

static enum cli_exit trust(struct cli *cli, uint32_t node) {
    Lightcone__V1__NodeTrustClockRequest request = LIGHTCONE__V1__NODE_TRUST_CLOCK_REQUEST__INIT;
    request.node = node;
    if (ASK(cli, NodeTrustClock, &request, "lightcone node skew", .node = node) == NULL) {
        return cli->failure;
    }
    if (cli->format != CLI_JSON) {
        (void)fprintf(cli->out, "node %" PRIu32 " now trusts its clock\n\n", node);
    }
    return show_one(cli, node);
}

static enum cli_exit run_skew(struct cli *cli) {
    uint64_t node = 0;
    if (cli->args.operand_count > 0) {
        enum cli_exit exit = session_number(cli, 0, "NODE", UINT32_MAX, &node);
        if (exit != CLI_OK) { return exit; }
    }
    const bool trusts = args_flag(&cli->args, "trust");
    if (trusts && node == 0) { return cli_usage(cli, "--trust requires a NODE"); }
    if (trusts) { return trust(cli, (uint32_t)node); }
    return node != 0 ? show_one(cli, (uint32_t)node) : show_all(cli);
}

static const struct args_option options[] = {
    {.name = "trust",
     .kind = ARGS_FLAG,
     .help =
         "confirm NODE's clock without a quorum; check the clock first, because a clock that is "
         "ahead expires data permanently"},
};

const struct cli_command commands_node_skew = {
    .noun = "node",
    .verb = "skew",
    .operands = "[NODE]",
    .summary = "show clock skew between nodes",
    .details =
        "OFFSET is the peer's wall clock minus this node's, and ERROR is the uncertainty of that "
        "measurement. A node whose clock is far from the majority is quarantined: it leads no "
        "shards and accepts no commits. TOO FAST counts messages that appeared to travel faster "
        "than light, which is normal in a development cluster without --distance. KERNEL is the "
        "clock status reported by adjtimex.",
    .examples = "  lightcone node skew\n"
                "  lightcone node skew 2 --format json\n",
    .operand_min = 0,
    .operand_max = 1,
    .options = {options, 1},
    .run = run_skew,
};

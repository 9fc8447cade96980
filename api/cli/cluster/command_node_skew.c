// SPDX-License-Identifier: Apache-2.0
// What a node thinks of its clock: it answers for itself only. Without an operand, all nodes are
// asked, a line each.
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/admin_json.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/gather.h"
#include "api/toolkit/session/json_fields.h"

#include <inttypes.h>

static const char *time_state(const Lightcone__V1__NodeSkewResponse *skew) {
    if (skew->in_doubt != 0) { return "in doubt: shards led by this node reject commits"; }
    return skew->unconfirmed != 0 ? "unconfirmed" : "confirmed";
}

// --- One node

static void print_verdict(struct cli *cli, const Lightcone__V1__NodeSkewResponse *skew) {
    static const struct table_column columns[] = {{.title = "FIELD"}, {.title = "VALUE"}};
    char text[TEXT_SIZE];
    char low[TEXT_SIZE];
    char high[TEXT_SIZE];
    struct table table;
    table_init(&table, columns, 2);
    TABLE_FIELD(&table, "clock", "%s: %s", admin_json_skew_state(skew->state), skew->reason);
    table_cell(&table, "majority");
    if (skew->majority != 0) {
        table_cell(&table, "%" PRIu32 " of %" PRIu32 " nodes, within %s to %s of this node",
                   skew->agreeing_count, skew->node_count,
                   text_format_offset(skew->majority_low_us, low),
                   text_format_offset(skew->majority_high_us, high));
    } else {
        table_cell(&table, "none: %" PRIu32 " of %" PRIu32 " clocks agree", skew->agreeing_count,
                   skew->node_count);
    }
    table_cell(&table, "error");
    if (skew->outside_us > 0) {
        table_cell(&table, "%s outside the majority",
                   units_format_duration(skew->outside_us * 1000, text));
    } else if (skew->error_us > 0) {
        table_cell(&table, "at most %s from any of them",
                   units_format_duration(skew->error_us * 1000, text));
    } else {
        table_cell(&table, "unknown");
    }
    TABLE_FIELD(&table, "coordinator", "%s", skew->may_coordinate != 0 ? "yes" : "no");
    TABLE_FIELD(&table, "time", "%s", time_state(skew));
    table_cell(&table, "kernel");
    if (skew->kernel_known != 0) {
        table_cell(&table, "%ssynchronized, offset %s, error %s, at most %s",
                   skew->kernel_synchronized != 0 ? "" : "not ",
                   text_format_offset(skew->kernel_offset_us, text),
                   units_format_duration(skew->kernel_error_us * 1000, low),
                   units_format_duration(skew->kernel_error_max_us * 1000, high));
    } else {
        table_cell(&table, "unknown: adjtimex is not permitted");
    }
    TABLE_FIELD(&table, "mark", "%s", text_format_timestamp(skew->clock_mark, text));
    if (skew->dev_offset_ms != 0) {
        TABLE_FIELD(&table, "shifted", "%s, by `dev skew`",
                    text_format_offset(skew->dev_offset_ms * 1000, text));
    }
    table_print_fields(&table, cli->out, cli_style(cli));
    table_deinit(&table);
}

static void print_peers(struct cli *cli, const Lightcone__V1__NodeSkewResponse *skew) {
    static const struct table_column columns[] = {
        {.title = "PEER", .right = true},     {.title = "OFFSET", .right = true},
        {.title = "ERROR", .right = true},    {.title = "RTT", .right = true},
        {.title = "AGE", .right = true},      {.title = "CLOCK"},
        {.title = "TOO FAST", .right = true},
    };
    char text[TEXT_SIZE];
    struct table table;
    table_init(&table, columns, 7);
    for (size_t i = 0; i < skew->n_peers; i++) {
        const Lightcone__V1__SkewPeer *peer = skew->peers[i];
        table_cell(&table, "%" PRIu32, peer->node);
        if (peer->measured != 0) {
            table_cell(&table, "%s", text_format_offset(peer->offset_us, text));
            table_cell(&table, "%s", units_format_duration(peer->error_us * 1000, text));
            table_cell(&table, "%s", units_format_duration(peer->round_trip_us * 1000, text));
            table_cell(&table, "%s", units_format_duration(peer->age_us * 1000, text));
            table_cell(&table, "%s", peer->agrees != 0 ? "majority" : "outlier");
        } else {
            for (int column = 0; column < 4; column++) {
                table_cell(&table, "-");
            }
            table_cell(&table, "silent");
        }
        table_cell(&table, "%" PRIu64, peer->physics_violations);
    }
    cli_print_table(cli, &table);
}

static json_t *skew_json(const Lightcone__V1__NodeSkewResponse *skew) {
    json_t *object =
        json_of(skew, "node state reason node_count agreeing_count majority majority_low_us "
                      "majority_high_us outside_us error_us may_coordinate unconfirmed in_doubt "
                      "clock_mark:time dev_offset_ms");
    cli_json_string(object, "kernel", NULL);  // replaced below, if it is known
    return json_fields(object, skew,
                       "kernel_known(kernel={synchronized=kernel_synchronized "
                       "offset_us=kernel_offset_us error_us=kernel_error_us "
                       "error_max_us=kernel_error_max_us}) peers{node measured measured(offset_us "
                       "error_us round_trip_us age_us agrees) physics_violations}");
}

static void print_one(struct cli *cli, const Lightcone__V1__NodeSkewResponse *skew) {
    print_verdict(cli, skew);
    if (skew->n_peers > 0) {
        (void)fputc('\n', cli->out);
        print_peers(cli, skew);
    }
}

static enum cli_exit show_one(struct cli *cli, uint32_t node) {
    Lightcone__V1__NodeSkewRequest request = LIGHTCONE__V1__NODE_SKEW_REQUEST__INIT;
    request.node = node;
    const Lightcone__V1__NodeSkewResponse *skew =
        ASK(cli, NodeSkew, &request, "lightcone node list; lightcone dev status", .node = node);
    return SHOW(cli, skew, print_one, skew_json);
}

// --- All nodes

static uint64_t violations_of(const Lightcone__V1__NodeSkewResponse *skew) {
    uint64_t count = 0;
    for (size_t i = 0; i < skew->n_peers; i++) {
        count += skew->peers[i]->physics_violations;
    }
    return count;
}

static void add_row(struct table *table, const Lightcone__V1__NodeSkewResponse *skew) {
    table_cell(table, "%" PRIu32, skew->node);
    table_cell(table, "%s", admin_json_skew_state(skew->state));
    char text[TEXT_SIZE];
    if (skew->outside_us > 0) {
        table_cell(table, "%s outside", units_format_duration(skew->outside_us * 1000, text));
    } else if (skew->error_us > 0) {
        table_cell(table, "%s", units_format_duration(skew->error_us * 1000, text));
    } else {
        table_cell(table, "-");
    }
    table_cell(table, "%s", skew->may_coordinate != 0 ? "yes" : "no");
    table_cell(table, "%s",
               skew->kernel_known == 0          ? "unknown"
               : skew->kernel_synchronized != 0 ? "synchronized"
                                                : "not synchronized");
    table_cell(table, "%" PRIu64, violations_of(skew));
    table_cell(table, "%s%s", skew->in_doubt != 0 ? "in doubt: " : "", skew->reason);
}

static void add_silent(struct table *table, const struct call_reply *reply) {
    table_cell(table, "%" PRIu32, reply->node);
    table_cell(table, "no response");
    for (int column = 0; column < 4; column++) {
        table_cell(table, "-");
    }
    table_cell(table, "%s", reply->err.message);
}

static void print_all(struct cli *cli, const struct gather *all) {
    static const struct table_column columns[] = {
        {.title = "NODE", .right = true},
        {.title = "CLOCK"},
        {.title = "ERROR", .right = true},
        {.title = "COORDINATOR"},
        {.title = "KERNEL"},
        {.title = "TOO FAST", .right = true},
        {.title = "REASON", .elastic = true},
    };
    struct table table;
    table_init(&table, columns, 7);
    for (const struct call_reply *it = all->answers; it < all->answers + all->count; it++) {
        if (it->response != NULL) {
            add_row(&table, it->response);
        } else {
            add_silent(&table, it);
        }
    }
    cli_print_table(cli, &table);
}

static json_t *all_json(const struct gather *all) {
    json_t *nodes = gather_nodes_json(all);
    for (size_t i = 0; i < all->count; i++) {
        if (all->answers[i].response == NULL) { continue; }
        (void)json_array_set_new(nodes, i, skew_json(all->answers[i].response));
    }
    return json_pack("{s:o}", "nodes", nodes);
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
    if (cli->format == CLI_JSON) {
        cli_print_json(cli, all_json(&all));
    } else {
        print_all(cli, &all);
    }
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

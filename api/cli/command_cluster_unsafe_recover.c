// SPDX-License-Identifier: Apache-2.0
// Rebuilds a cluster from a lone survivor. The node plans and does the work, so the CLI may be
// interrupted at any time.
#include "api/cli/base/progress.h"
#include "api/cli/base/text.h"
#include "api/cli/commands.h"
#include "api/cli/session/operation.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum { GONE_MAX = 64, TOKEN_DIGITS = 16, HEXADECIMAL = 16, DECIMAL = 10 };

// --- Output

static void print_json(struct cli *cli, const Lightcone__V1__ClusterUnsafeRecoverResponse *answer) {
    json_t *keyspaces = json_array();
    for (size_t i = 0; i < answer->n_keyspaces; i++) {
        const Lightcone__V1__KeyspaceRemains *remains = answer->keyspaces[i];
        json_t *lost = json_array();
        for (size_t k = 0; k < remains->n_lost_shards; k++) {
            (void)json_array_append_new(lost, json_integer((json_int_t)remains->lost_shards[k]));
        }
        json_t *item = json_pack("{s:s,s:i,s:o}", "name", remains->name, "shards",
                                 (int)remains->shard_count, "lost_shards", lost);
        if (!answer->finished) {
            cli_json_timestamp(item, "complete_until", remains->complete_until);
        }
        (void)json_array_append_new(keyspaces, item);
    }
    json_t *object = json_pack("{s:b,s:o,s:o}", "finished", answer->finished, "token",
                               json_sprintf("%016" PRIx64, answer->token), "keyspaces", keyspaces);
    cli_json_u64(object, "survivor", answer->survivor);
    if (!answer->finished) {
        cli_json_timestamp(object, "catalog_complete_until", answer->catalog_complete_until);
        cli_json_timestamp(object, "clock", answer->clock);
        cli_json_u64(object, "upgrades_to", answer->upgrades_to);
    }
    cli_print_json(cli, object);
}

static void print_lost(FILE *out, const Lightcone__V1__ClusterUnsafeRecoverResponse *answer) {
    bool any = false;
    for (size_t i = 0; i < answer->n_keyspaces; i++) {
        const Lightcone__V1__KeyspaceRemains *remains = answer->keyspaces[i];
        if (remains->n_lost_shards == 0) { continue; }
        any = true;
        (void)fprintf(out, "Lost shards of keyspace %s:", remains->name);
        for (size_t k = 0; k < remains->n_lost_shards; k++) {
            (void)fprintf(out, "%s %" PRIu64, k > 0 ? "," : "", remains->lost_shards[k]);
        }
        (void)fputc('\n', out);
    }
    if (!any) { return; }
    (void)fputs("The survivor has no copy of them, so their keys stay unavailable. Restore such a\n"
                "keyspace with `backup restore --replace --swap`, or delete it.\n",
                out);
}

static void print_restores(FILE *out, const Lightcone__V1__ClusterUnsafeRecoverResponse *answer) {
    bool any = false;
    for (size_t i = 0; i < answer->n_keyspaces; i++) {
        const char *name = answer->keyspaces[i]->name;
        if (!slice_has_prefix(slice_from_string(name), SLICE_LITERAL("restoring-"))) { continue; }
        any = true;
        (void)fprintf(out, "Unfinished restore: %s\n", name);
    }
    if (!any) { return; }
    (void)fputs("The target of such a restore may be fenced or partly restored. After the\n"
                "recovery, run `backup restore --into KEYSPACE --abort`, and restore again.\n",
                out);
}

static const char *time_text(uint64_t timestamp, char out[TEXT_SIZE]) {
    return timestamp != 0 ? text_format_timestamp(timestamp, out) : "unknown";
}

static void print_keyspaces(struct cli *cli,
                            const Lightcone__V1__ClusterUnsafeRecoverResponse *plan) {
    static const struct table_column columns[] = {{.title = "KEYSPACE"},
                                                  {.title = "SHARDS", .right = true},
                                                  {.title = "LOST", .right = true},
                                                  {.title = "COMPLETE UNTIL"}};
    char text[TEXT_SIZE];
    struct table table;
    table_init(&table, columns, sizeof(columns) / sizeof(columns[0]));
    for (size_t i = 0; i < plan->n_keyspaces; i++) {
        const Lightcone__V1__KeyspaceRemains *remains = plan->keyspaces[i];
        table_cell(&table, "%s", remains->name);
        table_cell(&table, "%" PRIu32, remains->shard_count);
        table_cell(&table, "%zu", remains->n_lost_shards);
        table_cell(&table, "%s", time_text(remains->complete_until, text));
    }
    cli_print_table(cli, &table);
}

static void print_plan(struct cli *cli, const Lightcone__V1__ClusterUnsafeRecoverResponse *plan) {
    char text[TEXT_SIZE];
    (void)fprintf(cli->out, "Node %" PRIu32 " would become the whole cluster.\n\n", plan->survivor);
    print_keyspaces(cli, plan);
    print_lost(cli->out, plan);
    print_restores(cli->out, plan);
    (void)fprintf(
        cli->out,
        "\n- Later commits may be lost, even acknowledged ones. A later transaction across\n"
        "  several shards may be partial. The log of `backup follow` may still have them.\n"
        "- The catalog is complete until: %s\n"
        "  Later changes may be undone, so revoked tokens and grants may work again.\n",
        time_text(plan->catalog_complete_until, text));
    (void)fprintf(cli->out,
                  "- The node's clock becomes the cluster's time: %s\n"
                  "  If it is ahead, keys and history expire early.\n",
                  time_text(plan->clock, text));
    if (plan->upgrades_to != 0) {
        (void)fprintf(cli->out,
                      "- The cluster is upgraded to version %" PRIu32
                      ". Older releases cannot join.\n",
                      plan->upgrades_to);
    }
    (void)fprintf(cli->out,
                  "- If the other nodes are running, they continue as a second cluster. With\n"
                  "  --force, you confirm that they are off and will stay off.\n"
                  "\n"
                  "To proceed, add: --confirm %016" PRIx64 " --force --reason TEXT\n",
                  plan->token);
}

static void print(struct cli *cli, const Lightcone__V1__ClusterUnsafeRecoverResponse *answer) {
    if (cli->format == CLI_JSON) {
        print_json(cli, answer);
    } else if (!answer->finished) {
        print_plan(cli, answer);
    } else {
        (void)fprintf(cli->out,
                      "The cluster was recovered from node %" PRIu32
                      ".\nTake a backup, then join new nodes with empty data directories.\n",
                      answer->survivor);
        print_lost(cli->out, answer);
        print_restores(cli->out, answer);
    }
}

// --- The call

static bool parse_gone(const char *text, Lightcone__V1__ClusterUnsafeRecoverRequest *request) {
    while (request->n_gone < GONE_MAX && *text >= '1' && *text <= '9') {
        char *end = NULL;
        const uint64_t id = strtoull(text, &end, DECIMAL);
        if (id > UINT32_MAX) { return false; }
        request->gone[request->n_gone++] = (uint32_t)id;
        if (*end != ',') { return *end == '\0'; }
        text = end + 1;
    }
    return false;
}

static enum cli_exit parse(struct cli *cli, Lightcone__V1__ClusterUnsafeRecoverRequest *request) {
    if (args_has(&cli->args, "gone") && !parse_gone(args_text(&cli->args, "gone"), request)) {
        return cli_usage(cli, "--gone expects up to %d node ids, such as 2,3", GONE_MAX);
    }
    if (!args_has(&cli->args, "confirm")) { return CLI_OK; }
    const char *token = args_text(&cli->args, "confirm");
    request->confirm = strtoull(token, NULL, HEXADECIMAL);
    if (strspn(token, "0123456789abcdef") != TOKEN_DIGITS || token[TOKEN_DIGITS] != '\0' ||
        request->confirm == 0) {
        return cli_usage(cli, "--confirm expects the token that the plan prints");
    }
    if (!args_has(&cli->args, "force") || !args_has(&cli->args, "reason")) {
        return cli_usage(cli, "--confirm requires --force and --reason");
    }
    request->reason = (char *)args_text(&cli->args, "reason");
    return CLI_OK;
}

static enum cli_exit run(struct cli *cli) {
    uint32_t gone[GONE_MAX];
    char by[OPERATION_BY_SIZE];
    Lightcone__V1__ClusterUnsafeRecoverRequest request =
        LIGHTCONE__V1__CLUSTER_UNSAFE_RECOVER_REQUEST__INIT;
    operation_name_operator(by);
    request.gone = gone;
    request.by = by;
    enum cli_exit exit = parse(cli, &request);
    if (exit != CLI_OK) { return exit; }
    const struct lc_admin_call call = {
        "ClusterUnsafeRecover", &request.base,
        .only_reads = true,  // a token is valid at one node, and takes effect once
    };
    const uint64_t end_ns =
        progress_now_ns() + args_number(&cli->args, "wait-seconds") * UINT64_C(1000000);
    do {
        ProtobufCMessage *message = NULL;
        exit = session_direct(cli, &call, &message);
        if (exit != CLI_OK) { return exit; }
        const Lightcone__V1__ClusterUnsafeRecoverResponse *answer = (const void *)message;
        const bool done = request.confirm == 0 || answer->finished;
        if (done) { print(cli, answer); }
        protobuf_c_message_free_unpacked(message, NULL);
        if (done) { return CLI_OK; }
    } while (progress_now_ns() < end_ns);
    return cli_fail_text(cli, STATUS_DEADLINE_EXCEEDED, "the node is still recovering",
                         "check its log; run the same command to keep waiting");
}

static const struct args_option options[] = {
    {.name = "gone",
     .kind = ARGS_TEXT,
     .placeholder = "A,B",
     .help = "ids of all other nodes; they can never rejoin the cluster"},
    {.name = "confirm",
     .kind = ARGS_TEXT,
     .placeholder = "TOKEN",
     .help = "execute the plan that printed this token"},
    {.name = "force",
     .kind = ARGS_FLAG,
     .help = "confirm that the other nodes are off and will stay off"},
    {.name = "reason",
     .kind = ARGS_TEXT,
     .placeholder = "TEXT",
     .help = "reason for the recovery; recorded and displayed by `shard show`"},
    {.name = "wait-seconds",
     .kind = ARGS_NUMBER,
     .placeholder = "DURATION",
     .unit = UNITS_MS,
     .bare_unit = UNITS_SECONDS,
     .number_min = 1,
     .number_max = 86400000,
     .fallback = "10m",
     .help = "how long to wait for the recovery; a bare number means seconds"},
};

const struct cli_command commands_cluster_recover = {
    .noun = "cluster",
    .verb = "unsafe-recover",
    .operands = "",
    .summary = "rebuild from one node; may lose writes",
    .details =
        "Recovers a cluster whose catalog has permanently lost its quorum. If you can restart a "
        "lost node, do that instead. Point --address at the surviving node. Without --confirm, the "
        "command only prints a plan that shows what may be lost. Once confirmed, the recovery "
        "cannot be undone, and the node completes it even after a restart.",
    .examples = "  lightcone cluster unsafe-recover --gone 2,3\n"
                "  lightcone cluster unsafe-recover --gone 2,3 --confirm TOKEN --force \\\n"
                "    --reason fire\n",
    .options = {options, sizeof(options) / sizeof(options[0])},
    .run = run,
};

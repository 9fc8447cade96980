// SPDX-License-Identifier: Apache-2.0
// Rebuilds a cluster from its survivors. The nodes plan and do the work, so the CLI may be
// interrupted at any time.
#include "api/cli/recover/recover.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/base/wait.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/columns.h"
#include "api/toolkit/session/operation.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum { GONE_MAX = 64, TOKEN_DIGITS = 16, HEXADECIMAL = 16, DECIMAL = 10 };

// --- Output

static struct remains remains_of(const Lightcone__V1__ClusterUnsafeRecoverResponse *answer) {
    return (struct remains){answer->keyspaces, answer->n_keyspaces};
}

static void print_json(struct cli *cli, const Lightcone__V1__ClusterUnsafeRecoverResponse *answer) {
    json_t *object = json_of(answer, "finished token:hex");
    cli_json_set(object, "keyspaces", columns_json(remains_describe(cli, remains_of(answer))));
    cli_print_json(
        cli, json_fields(
                 object, answer,
                 "survivors survivor clock(catalog_complete_until:time clock:time upgrades_to)"));
}

static const char *time_text(uint64_t timestamp, char out[TEXT_SIZE]) {
    return timestamp != 0 ? text_format_timestamp(timestamp, out) : "unknown";
}

// Prints "1" or "s 1, 2", to follow the word "node".
static void print_survivors(FILE *out, const Lightcone__V1__ClusterUnsafeRecoverResponse *answer) {
    if (answer->n_survivors < 2) { (void)fprintf(out, " %" PRIu32, answer->survivor); }
    for (size_t i = 0; answer->n_survivors > 1 && i < answer->n_survivors; i++) {
        (void)fprintf(out, "%s %" PRIu32, i > 0 ? "," : "s", answer->survivors[i]);
    }
}

static void print_plan(struct cli *cli, const Lightcone__V1__ClusterUnsafeRecoverResponse *plan) {
    char text[TEXT_SIZE];
    (void)fputs("Node", cli->out);
    print_survivors(cli->out, plan);
    (void)fputs(" would become the whole cluster.\n\n", cli->out);
    columns_print(remains_describe(cli, remains_of(plan)), REMAINS_LAYOUT);
    remains_print_advice(cli->out, remains_of(plan));
    (void)fprintf(
        cli->out,
        "\n- Later commits may be lost, even acknowledged ones. A later transaction across\n"
        "  several shards may be partial. The log of `backup follow` may still have them.\n"
        "- The catalog is complete until: %s\n"
        "  Later changes may be undone, so revoked tokens and grants may work again.\n",
        time_text(plan->catalog_complete_until, text));
    (void)fprintf(cli->out,
                  "- The survivors' clocks set the cluster's time. This node's shows: %s\n"
                  "  If it is ahead, keys and history expire early.\n",
                  time_text(plan->clock, text));
    if (plan->upgrades_to != 0) {
        (void)fprintf(cli->out,
                      "- The cluster is upgraded to version %" PRIu32
                      ". Older releases cannot join.\n",
                      plan->upgrades_to);
    }
    (void)fprintf(cli->out,
                  "- If the lost nodes are running, they continue as a second cluster. With\n"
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
        (void)fputs("The cluster was recovered from node", cli->out);
        print_survivors(cli->out, answer);
        (void)fputs(".\nTake a backup, then join new nodes with empty data directories.\n",
                    cli->out);
        remains_print_advice(cli->out, remains_of(answer));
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
    struct wait wait = wait_start(args_number(&cli->args, "wait-seconds"), 0);
    const size_t mark = arena_mark();
    // Only the first response to a confirmation has the plan, which says what is lost.
    Lightcone__V1__ClusterUnsafeRecoverResponse *plan = NULL;
    do {
        Lightcone__V1__ClusterUnsafeRecoverResponse *answer =
            ASK(cli, ClusterUnsafeRecover, &request, NULL, .direct = true);
        if (answer == NULL) { return cli->failure; }
        if (plan == NULL || plan->clock == 0) { plan = answer; }
        plan->finished = answer->finished;
        if (request.confirm == 0 || plan->finished) {
            print(cli, plan);
            return CLI_OK;
        }
        arena_release(mark, plan);
    } while (!wait_is_over(&wait));
    return cli_fail_text(cli, STATUS_DEADLINE_EXCEEDED, "the node is still recovering",
                         "check its log; run the same command to keep waiting");
}

static const struct args_option options[] = {
    {.name = "gone",
     .kind = ARGS_TEXT,
     .placeholder = "A,B",
     .help = "ids of the permanently lost nodes; they can never rejoin the cluster"},
    {.name = "confirm",
     .kind = ARGS_TEXT,
     .placeholder = "TOKEN",
     .help = "execute the plan that printed this token"},
    {.name = "force",
     .kind = ARGS_FLAG,
     .help = "confirm that the lost nodes are off and will stay off"},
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
    .summary = "rebuild from survivors; may lose writes",
    .details =
        "Recovers a cluster whose catalog has permanently lost its quorum. If you can restart a "
        "lost node, do that instead. Point --address at any surviving node, and keep the others "
        "running: each shard without a quorum continues from its most recent copy. Without "
        "--confirm, the command only prints a plan that shows what may be lost. Once confirmed, "
        "the recovery cannot be undone, and the nodes complete it even after a restart.",
    .examples = "  lightcone cluster unsafe-recover --gone 2,3\n"
                "  lightcone cluster unsafe-recover --gone 2,3 --confirm TOKEN --force \\\n"
                "    --reason fire\n",
    .options = {options, sizeof(options) / sizeof(options[0])},
    .run = run,
    .any_cluster_version = true,
};

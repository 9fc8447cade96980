// SPDX-License-Identifier: Apache-2.0
// A deletion is a commit like any other: it has a timestamp and an id, also when there was nothing.
#include "api/cli/kv/write.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/bulk/bulk.h"

#include <inttypes.h>

static enum cli_exit delete_key(struct cli *cli) {
    if (range_check_match(cli, args_operand(&cli->args, 1)) != CLI_OK) { return CLI_USAGE; }
    return write_run(cli, (struct write){.mutation = {.kind = LC_DELETE},
                                         .condition = {.kind = LC_EXISTS},
                                         .conditional = args_flag(&cli->args, "if-exists")});
}

static enum cli_exit delete_range(struct cli *cli) {
    struct range range;
    uint64_t count = 0;
    enum cli_exit exit = range_init(cli, &range);
    if (exit != CLI_OK) { return exit; }
    exit = session_connect(cli, &(struct session_options){.keyspace = args_operand(&cli->args, 0),
                                                          .background = true});
    if (exit == CLI_OK) { exit = bulk_delete(cli, cli->session, &range, &count); }
    range_deinit(&range);
    if (exit != CLI_OK) { return exit; }
    if (cli->format == CLI_JSON) {
        cli_print_json(cli, json_pack("{s:s,s:I}", "keyspace", args_operand(&cli->args, 0),
                                      "deleted", (json_int_t)count));
    } else {
        (void)fprintf(cli->out, "%" PRIu64 " key%s deleted\n", count, count == 1 ? "" : "s");
    }
    return CLI_OK;
}

static enum cli_exit run(struct cli *cli) {
    static const char *const bounds[] = {"prefix", "start", "end"};
    const bool has_key = cli->args.operand_count == 2;
    bool has_bound = false;
    for (size_t i = 0; i < sizeof(bounds) / sizeof(bounds[0]); i++) {
        const char *bound = args_text(&cli->args, bounds[i]);
        // An unset variable of a script must not delete everything.
        if (bound != NULL && bound[0] == '\0') {
            return cli_usage(cli, "--%s is empty; omit it, or use --all", bounds[i]);
        }
        has_bound |= bound != NULL;
    }
    if (has_key + has_bound + args_flag(&cli->args, "all") != 1) {
        return cli_usage(cli, "specify exactly one of KEY, --prefix, --start/--end or --all");
    }
    if (!has_key && (args_has(&cli->args, "if-exists") || args_has(&cli->args, "txn-id"))) {
        return cli_usage(cli, "--if-exists and --txn-id require a single KEY");
    }
    if (!has_key && args_has(&cli->args, "note")) {
        return cli_usage(cli, "--note requires a single KEY; for a range, use `txn run`");
    }
    return has_key ? delete_key(cli) : delete_range(cli);
}

static const struct args_option options[] = {
    {.name = "if-exists", .kind = ARGS_FLAG, .help = "fail if the key does not exist"},
    RANGE_OPTIONS,
    {.name = "all", .kind = ARGS_FLAG, .help = "delete every key in the keyspace"},
    WRITE_OPTION_TXN_ID,
    WRITE_OPTION_NOTE,
};

const struct cli_command commands_kv_delete = {
    .noun = "kv",
    .verb = "delete",
    .operands = "KEYSPACE [KEY]",
    .summary = "delete a key, or a range of any size",
    .details =
        "Range deletion is not atomic: it uses multiple commits. Readers may see a partly deleted "
        "range, and keys written concurrently may survive. Run `kv count` with the same bounds to "
        "see how many keys will be deleted.",
    .examples = "  lightcone kv delete users 42\n"
                "  lightcone kv delete users 42 --if-exists\n"
                "  lightcone kv delete events --prefix 2024-05/\n",
    .takes_data = true,
    .operand_min = 1,
    .operand_max = 2,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .uses_data = true,
    .run = run,
};

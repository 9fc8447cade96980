// SPDX-License-Identifier: Apache-2.0
// `kv add`, `kv remove` and `kv register`: typed writes of sets and registers.
#include "api/cli/kv/write.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/text.h"

static enum cli_exit take_value(struct cli *cli, struct buf *out) {
    text_add_string(out, args_operand(&cli->args, 2));
    return CLI_OK;
}

static enum cli_exit run(struct cli *cli, struct lc_merge merge) {
    return write_run(
        cli, (struct write){.mutation = {LC_MERGE, .merge = merge}, .take_value = take_value});
}

static enum cli_exit run_add(struct cli *cli) {
    return run(
        cli, (struct lc_merge){.type = args_flag(&cli->args, "grow-only") ? LC_GROW_SET : LC_SET});
}

static enum cli_exit run_remove(struct cli *cli) {
    return run(cli, (struct lc_merge){.type = LC_SET, .remove = true});
}

static enum cli_exit run_register(struct cli *cli) {
    return run(cli, (struct lc_merge){.type = LC_REGISTER});
}

static const struct args_option options[] = {SESSION_OPTION_LITERAL, WRITE_OPTION_TXN_ID,
                                             WRITE_OPTION_NOTE};
static const struct args_option add_options[] = {
    {.name = "grow-only",
     .kind = ARGS_FLAG,
     .help = "use a grow-only set, whose elements cannot be removed"},
    SESSION_OPTION_LITERAL,
    WRITE_OPTION_TXN_ID,
    WRITE_OPTION_NOTE,
};

const struct cli_command commands_kv_add = {
    .noun = "kv",
    .verb = "add",
    .operands = "KEYSPACE KEY ELEMENT",
    .summary = "add an element to a set",
    .details = "A missing key is treated as an empty set. Concurrent additions never conflict.",
    .examples = "  lightcone kv add users 42/roles admin\n",
    .takes_data = true,
    .operand_min = 3,
    .operand_max = 3,
    .options = {add_options, sizeof(add_options) / sizeof(add_options[0])},
    .uses_data = true,
    .run = run_add,
};

const struct cli_command commands_kv_remove = {
    .noun = "kv",
    .verb = "remove",
    .operands = "KEYSPACE KEY ELEMENT",
    .summary = "remove an element from a set",
    .details = "Succeeds even if the element is not in the set.",
    .examples = "  lightcone kv remove users 42/roles admin\n",
    .takes_data = true,
    .operand_min = 3,
    .operand_max = 3,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .uses_data = true,
    .run = run_remove,
};

const struct cli_command commands_kv_register = {
    .noun = "kv",
    .verb = "register",
    .operands = "KEYSPACE KEY VALUE",
    .summary = "write a register",
    .details =
        "Concurrent writes to a register never conflict: the last commit wins. Read the register "
        "with `kv get`.",
    .examples = "  lightcone kv register users 42/status online\n",
    .takes_data = true,
    .operand_min = 3,
    .operand_max = 3,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .uses_data = true,
    .run = run_register,
};

// SPDX-License-Identifier: Apache-2.0
// A typed write: increments of many clients at once do not conflict with each other.
#include "api/cli/kv/write.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/text.h"

#include <inttypes.h>

static enum cli_exit take_number(struct cli *cli, const char *what, const char *text,
                                 int64_t *out) {
    if (text_parse_i64(text, out) == STATUS_OK) { return CLI_OK; }
    return cli_usage(cli, "%s: \"%.40s\" is not a 64-bit integer", what, text);
}

static enum cli_exit take_merge(struct cli *cli, struct lc_merge *out) {
    const char *amount = args_operand(&cli->args, 2);
    const char *min = args_text(&cli->args, "min");
    const char *max = args_text(&cli->args, "max");
    *out =
        (struct lc_merge){.type = args_flag(&cli->args, "grow-only") ? LC_GROW_COUNTER : LC_COUNTER,
                          .amount = 1,
                          .has_min = min != NULL,
                          .has_max = max != NULL};
    enum cli_exit exit = CLI_OK;
    if (amount != NULL) { exit = take_number(cli, "N", amount, &out->amount); }
    if (exit == CLI_OK && min != NULL) { exit = take_number(cli, "--min", min, &out->min); }
    if (exit == CLI_OK && max != NULL) { exit = take_number(cli, "--max", max, &out->max); }
    return exit;
}

static void describe_refusal(const char *key, const struct lc_merge *merge, char *out,
                             size_t size) {
    char min[TEXT_SIZE] = "";
    char max[TEXT_SIZE] = "";
    if (merge->has_min) { (void)snprintf(min, sizeof(min), "--min %" PRId64, merge->min); }
    if (merge->has_max) { (void)snprintf(max, sizeof(max), "--max %" PRId64, merge->max); }
    (void)snprintf(out, size,
                   "adding %" PRId64 " to '%.100s' would put it outside its bounds (%s%s%s)",
                   merge->amount, key, min, merge->has_min && merge->has_max ? " " : "", max);
}

static enum cli_exit run(struct cli *cli) {
    char refusal[2 * ERR_MESSAGE_SIZE] = "";
    const struct lifetime ttl = lifetime_ttl(cli);
    struct write write = {.mutation = lc_mutation_increment(SLICE_EMPTY, 1, ttl.amount),
                          .ttl = ttl,
                          .refusal = refusal,
                          .shows_value = true};
    const enum cli_exit exit = take_merge(cli, &write.mutation.merge);
    if (exit != CLI_OK) { return exit; }
    if (write.mutation.merge.type == LC_GROW_COUNTER) {
        if (ttl.kind == LIFETIME_FOR) {
            return cli_usage(cli, "--ttl cannot be used with --grow-only");
        }
        write.mutation.kind = LC_MERGE;
    }
    describe_refusal(args_operand(&cli->args, 1), &write.mutation.merge, refusal, sizeof(refusal));
    lifetime_accept_no_ttl(ttl);
    return write_run(cli, write);
}

static const struct args_option options[] = {
    {.name = "min",
     .kind = ARGS_TEXT,
     .placeholder = "N",
     .help = "fail with exit code 1 if the result would be less than N"},
    {.name = "max",
     .kind = ARGS_TEXT,
     .placeholder = "N",
     .help = "fail with exit code 1 if the result would be greater than N"},
    LIFETIME_TTL_OPTION("if this creates the counter, expire it this long after the commit"),
    {.name = "grow-only",
     .kind = ARGS_FLAG,
     .help = "use a grow-only counter, which cannot be decremented"},
    SESSION_OPTION_LITERAL,
    WRITE_OPTION_TXN_ID,
    WRITE_OPTION_NOTE,
};

const struct cli_command commands_kv_incr = {
    .noun = "kv",
    .verb = "incr",
    .operands = "KEYSPACE KEY [N]",
    .summary = "increment a counter and print its value",
    .details =
        "N defaults to 1 and may be negative. A missing key starts at 0. The command fails if "
        "the key holds a value that is not a counter. Concurrent increments never conflict. "
        "Prints the value as of the commit. An existing counter keeps its expiry time; if it "
        "has none, --ttl fails. The keyspace's default TTL does not apply. Exit code 3 means "
        "that the increment may or may not have been applied. In an active-active keyspace, "
        "--min 0 makes the counter a stock, and is required for every change to it.",
    .examples = "  lightcone kv incr stats visits\n"
                "  lightcone kv incr stock widgets -3 --min 0   # never below 0\n"
                "  lightcone kv incr limits ada --ttl 1m        # restarts after a minute\n"
                "  lightcone kv incr seats flight-7 2 --max 180 --format json\n",
    .takes_data = true,
    .operand_min = 2,
    .operand_max = 3,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .uses_data = true,
    .run = run,
};

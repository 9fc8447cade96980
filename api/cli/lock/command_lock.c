// SPDX-License-Identifier: Apache-2.0
#include "api/cli/lock/lock.h"
#include "api/toolkit/base/cli.h"

static enum cli_exit run(struct cli *cli) {
    return lock_hold(cli, NULL);
}

static const struct args_option options[] = {LOCK_HOLD_OPTIONS};

const struct cli_command commands_lock = {
    .noun = "lock",
    .operands = "KEYSPACE KEY [-- COMMAND...]",
    .summary = "run a command while holding a lock",
    .details =
        "COMMAND receives two environment variables. $LIGHTCONE_FENCE is a fencing token that "
        "increases with each owner. $LIGHTCONE_OWNER is the value of KEY, which a transaction can "
        "assert. If the lock is lost, COMMAND and its descendants receive SIGTERM, then SIGKILL "
        "after the grace period. The exit code is that of COMMAND, or 75 if the lock was not "
        "acquired, 76 if it was lost, and 126 or 127 if COMMAND could not be run. Without COMMAND, "
        "prints the token and the owner, and holds the lock until SIGINT or SIGTERM.",
    .examples = "  lightcone lock jobs nightly -- ./report.sh\n"
                "  lightcone lock jobs migrate --ttl 30s --wait 5m -- make migrate\n"
                "  lightcone lock jobs sweep --no-wait --conflict-exit-code 0 -- ./sweep.sh\n",
    .operand_min = 2,
    .operand_max = UINT32_MAX,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .uses_data = true,
    .run = run,
    .takes_command = true,
};

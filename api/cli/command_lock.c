// SPDX-License-Identifier: Apache-2.0
#include "api/cli/commands.h"
#include "api/cli/lock/lock_hold.h"

static enum cli_exit run(struct cli *cli) {
    return lock_hold(cli, NULL);
}

static const struct args_option options[] = {LOCK_HOLD_OPTIONS};

const struct cli_command commands_lock = {
    .noun = "lock",
    .operands = "KEYSPACE KEY [-- COMMAND...]",
    .summary = "run a command while holding a lock",
    .details = "COMMAND gets $LIGHTCONE_FENCE, a token that grows with each owner, and\n"
               "$LIGHTCONE_OWNER, the value of KEY, which a commit can assert. When the lock is\n"
               "lost, COMMAND and all that it has started get SIGTERM, and SIGKILL after the\n"
               "grace. The exit code is that of COMMAND; 75: the lock stayed busy; 76: it was\n"
               "lost; 126, 127: COMMAND could not be run. Without COMMAND, token and owner are\n"
               "printed, and the lock is held until SIGINT or SIGTERM.",
    .examples = "  lightcone lock jobs nightly -- ./report.sh\n"
                "  lightcone lock jobs migrate --ttl 30s --wait 5m -- make migrate\n"
                "  lightcone lock jobs sweep --no-wait --conflict-exit-code 0 -- ./sweep.sh\n",
    .operand_min = 2,
    .operand_max = UINT32_MAX,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .run = run,
};

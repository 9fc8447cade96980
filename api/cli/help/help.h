// SPDX-License-Identifier: Apache-2.0
// help.h - help texts, made from the table of commands.
// Invariants: every command and option of the table is shown; lines have at most 80 columns.
// Ownership:  nothing is kept.
// Thread:     one.
// See:        api/cli/commands.h; tests/unit/api/cli/commands_test.c
#pragma once

#include "api/toolkit/base/cli.h"

void help_overview(struct cli *cli, FILE *out);
void help_noun(struct cli *cli, const char *noun, FILE *out);
// On cli->out.
void help_command(struct cli *cli, const struct cli_command *command);
// Reports a command that does not exist, with the nearest one; verb may be NULL. CLI_USAGE.
enum cli_exit help_no_such_command(struct cli *cli, const char *noun, const char *verb);

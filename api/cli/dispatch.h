// SPDX-License-Identifier: Apache-2.0
// dispatch.h - parses a command line and runs the command that it names.
// Invariants: a command runs only with valid options and a valid number of operands.
// Ownership:  the arguments and the streams of `cli` are borrowed.
// Thread:     one, from start to end.
// See:        api/cli/README.md; tests/unit/api/cli/cli_test.c
#pragma once

#include "api/toolkit/base/cli.h"

// Parses, runs, reports. argv[0] is the program.
enum cli_exit cli_run(struct cli *cli, int argc, char **argv);

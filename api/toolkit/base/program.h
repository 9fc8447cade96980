// SPDX-License-Identifier: Apache-2.0
// program.h - runs a program that prints credentials. It uses no shell, which the image lacks.
// Invariants: the program ends within 15 s, or when a signal ends this process. It shares our
//             standard error, so it explains its own failures, and never gets $LIGHTCONE_TOKEN.
// Ownership:  the caller owns the output, whose maximum size limits what the program may print.
// Thread:     any, but one program at a time.
// See:        tests/cluster/streams/kafka_login_test.py
#pragma once

#include "dataplane/base/bytes.h"
#include "dataplane/base/err.h"

// `command` is a program and its arguments, quoted as in a shell. Appends its standard output.
NODISCARD enum status program_run(const char *command, struct buf *out, struct err *err);

// SPDX-License-Identifier: Apache-2.0
// temp_file.h - anonymous temporary files in $TMPDIR, or else in /tmp.
// Invariants: a file has mode 0600, and disappears when it is closed.
// Ownership:  the caller closes the stream.
// Thread:     any.
// See:        api/toolkit/base/README.md
#pragma once

#include "dataplane/base/err.h"

#include <stdio.h>

NODISCARD enum status temp_file_open(FILE **out_file, struct err *err);
// Prepares the file for reading. Fails with IO if any write to it has failed.
NODISCARD enum status temp_file_rewind(FILE *file, struct err *err);

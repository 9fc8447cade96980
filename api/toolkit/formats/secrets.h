// SPDX-License-Identifier: Apache-2.0
// secrets.h - small text files with secrets, as any editor saves them.
// Invariants: no message shows anything of a file's contents.
// Ownership:  a line lives during its visit.
// Thread:     any.
// See:        api/toolkit/formats/README.md
#pragma once

#include "dataplane/base/err.h"

// Takes a line, which it may change. Returns NULL, or what is wrong with it.
typedef const char *(*secrets_line_fn)(void *ctx, char *line);
// Visits the lines without their outer blanks, but for empty ones and those that begin with #.
NODISCARD enum status secrets_read(const char *path, secrets_line_fn visit, void *ctx,
                                   struct err *err);
// Cuts the blanks off both ends.
char *secrets_trim(char *text);

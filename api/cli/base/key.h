// SPDX-License-Identifier: Apache-2.0
// key.h - what --tuples means for keys in arguments and in output.
// Invariants: without --tuples, no key is read or printed as a tuple. With it, every printed key
//             reads back to the same bytes.
// Ownership:  results are appended to the caller's buffer, table or object.
// Thread:     one.
// See:        docs/reference/tuples.md "In the CLI"; tests/cluster/cli/tuples_test.py
#pragma once

#include "api/cli/base/cli.h"

// Whether an argument is to be read as a tuple.
bool key_is_tuple(const struct cli *cli, const char *text, bool literal);

// These correspond to cli_add_field, table_cell_bytes and cli_json_bytes. For a tuple, JSON gets
// the additional member "NAME_tuple".
void key_add_field(struct cli *cli, struct buf *line, struct slice key, char separator);
void key_add_cell(const struct cli *cli, struct table *table, struct slice key);
void key_add_json(const struct cli *cli, json_t *object, const char *name, struct slice key);

// SPDX-License-Identifier: Apache-2.0
// shard_worst.h - `shard list --worst`: the shards that are worst off, by what all nodes see.
// Invariants: a shard counts as led only when its leader says so itself.
// Ownership:  none.
// Thread:     one.
// See:        docs/how-to/troubleshooting.md "Hot keys and slow shards";
//             tests/cluster/shards/heat_test.py
#pragma once

#include "api/toolkit/base/cli.h"

// Reads the operand KEYSPACE and the option --limit.
enum cli_exit shard_worst_run(struct cli *cli);

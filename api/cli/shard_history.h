// SPDX-License-Identifier: Apache-2.0
// shard_history.h - `shard hot --history`: request rates by key range over time.
// Invariants: one node answers for the whole cluster.
// Ownership:  the request is borrowed for the call.
// Thread:     one.
// See:        docs/how-to/scaling.md; tests/cluster/shards/hot_shards_test.py
#pragma once

#include "api/cli/session/session.h"

enum cli_exit shard_history_run(struct cli *cli, const Lightcone__V1__ShardHeatRequest *request);

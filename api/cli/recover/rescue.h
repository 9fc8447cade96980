// SPDX-License-Identifier: Apache-2.0
// rescue.h - reads what is left of a keyspace without a quorum, for `kv export --rescue`.
// Invariants: rows come in key order; a range that cannot be read is named, and stops no other.
// Ownership:  a row is valid during its callback.
// Thread:     the CLI's.
// See:        docs/how-to/disaster-recovery.md "Rescue the rows of a node"
#pragma once

#include "api/cli/formats/rows.h"
#include "api/cli/session/range.h"

struct rescue {
    enum cli_exit (*row)(void *ctx, const struct rows_row *row);
    void *ctx;
    uint64_t missing;  // out: ranges that no reachable node holds
};

// Reads each range from the addressed node if that holds it, and otherwise from any replica.
NODISCARD enum cli_exit rescue_walk(struct cli *cli, const struct session *session,
                                    const struct range *range, struct rescue *rescue);

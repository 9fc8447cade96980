// SPDX-License-Identifier: Apache-2.0
// snapshots.h - a codec for snapshot chunks, and the formats that old releases refuse.
#pragma once

#include "tests/sim/node.h"

// Replaces zstd, whose output, and with it the timing of a run, depends on its version.
void sim_snapshots_set_codec(void);
// Fails the run if the release of the receiver could not read a snapshot message or its reply.
void sim_snapshots_check_message(const struct sim_node *to, enum peer_message_type type,
                                 struct slice body);

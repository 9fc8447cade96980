// SPDX-License-Identifier: Apache-2.0
// invariants.h - runs the invariant checks of tests/lib on a node.
// Invariants: it changes nothing, and draws no random number.
// Ownership:  none.
// Thread:     confined to the world.
// See:        tests/sim/invariants_test.c
#pragma once

#include "tests/sim/node.h"

void sim_invariants_check(struct sim_node *node);
// Compares the span cache with the store. A wrong span may be short-lived, so call it often.
void sim_invariants_check_spans(struct sim_node *node);

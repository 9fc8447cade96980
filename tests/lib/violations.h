// SPDX-License-Identifier: Apache-2.0
// violations.h - checks of private state. Each returns the first broken invariant, or NULL.
// Thread:     no other thread may use the subject meanwhile.
// See:        tests/sim/invariants_test.c
#pragma once

struct engine;
struct homes;
struct seglog;

const char *write_buffer_violation(struct engine *buffer);
// Walks the whole index.
const char *seglog_violation(struct seglog *self);
// Call it between two turns.
const char *homes_violation(const struct homes *self);

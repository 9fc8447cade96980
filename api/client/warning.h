// SPDX-License-Identifier: Apache-2.0
// warning.h - reports the nodes' warnings, and times that are probably in the wrong unit.
// Invariants: such times are not rejected, because releases accept them.
// Ownership:  arguments are borrowed.
// Thread:     any.
// See:        api/client/lightcone_warning.h
#pragma once

#include "api/client/lightcone.h"

void lc__warn(struct slice text);
// Warns if the argument `name` looks like a Unix time.
void lc__check_timestamp(const char *name, uint64_t timestamp);
void lc__check_mutation_times(const struct lc_mutation *mutation);

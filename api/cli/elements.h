// SPDX-License-Identifier: Apache-2.0
// elements.h - the elements in the value of a set.
// Invariants: the form is that of MERGE_TYPE_SET: ascending, each behind its size.
// Ownership:  views into the value.
// Thread:     pure.
// See:        api/proto/lightcone.proto; tests/e2e/everyday_test.py
#pragma once

#include "dataplane/base/bytes.h"
#include "dataplane/base/err.h"

// CONDITION_FAILED for a value that does not have the form.
NODISCARD enum status elements_check(struct slice value, struct err *err);
// Takes the first element off *rest; false when there is none.
bool elements_next(struct slice *rest, struct slice *out);

// SPDX-License-Identifier: Apache-2.0
// history.h - pages of KeyHistory, for lc_history and the CLI.
// Invariants: after a page that passes the check, the next one starts at an older version.
// Ownership:  messages are borrowed.
// Thread:     pure.
// See:        api/client/lightcone_history.h
#pragma once

#include "api/client/admin.h"
#include "api/client/lightcone_history.h"

// CORRUPT if the next page would be the same. The request must have `before`.
NODISCARD enum status lc_history_check(const Lightcone__V1__KeyHistoryRequest *request,
                                       const Lightcone__V1__KeyHistoryResponse *page,
                                       struct err *err);
// Converts a version's writers; `out` has room for them.
struct lc_writers lc_history_writers(const Lightcone__V1__KeyVersion *version,
                                     struct lc_writer *out);

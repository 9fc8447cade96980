// SPDX-License-Identifier: Apache-2.0
// watch_early.h - lets a watch deliver a huge timestamp in pieces, for the CLI's ledger.
// Invariants: changes above `resolved` are provisional. If the stream breaks before they are
//             resolved, the watch fails with ABORTED_RETRY, and the caller must discard them.
// Ownership:  as for other watches.
// Thread:     as for other watches.
// See:        api/tools/ledger/README.md; tests/cluster/ledger/ledger_test.py
#pragma once

#include "api/client/lightcone_stream.h"

enum { LC_WATCH_EARLY = 1 << 29 };       // for lc_watch_open_with
enum { LC_WATCH_EARLY_SIZE = 4 << 20 };  // of the unresolved changes that it holds back

// SPDX-License-Identifier: Apache-2.0
// scan_cursor.h - the opaque position from which any node can resume a scan.
// Invariants: a cursor only narrows the range and the limit of its request, so it needs no grant of
//             its own. It fits one keyspace id, range, direction and limit.
// Ownership:  a resumed request has views of the cursor.
// Thread:     pure.
// See:        api/data/README.md
#pragma once

#include "api/data/data_internal.h"

// A page has this much room for the missing ranges of a partial scan.
enum { DATA_CURSOR_GAPS_SIZE_MAX = 16 << 10 };

// Prepares a decoded request for cursors, and resumes it if it has one. A limit of 0 then means
// that the scan is complete. INVALID_ARGUMENT, or FAILED_PRECONDITION for another keyspace.
NODISCARD enum status data__cursor_open(struct data_scan_request *request,
                                        struct data_refusal *refusal);
// Writes ScanResponse.cursor for the request's current bounds. `left` is the rest of its limit.
void data__cursor_put(struct proto_writer *w, const struct data_scan_request *request,
                      uint64_t left, struct slice partial_token);

// SPDX-License-Identifier: Apache-2.0
// scan.h - resumable and partial scans.
// See:        api/data/README.md; txn/gateway/gateway_partial.h
#pragma once

#include "api/data/data_internal.h"
#include "api/proto/lightcone.fields.h"

// --- Cursors: opaque positions from which any node can resume a scan ---
// Invariants: a cursor only narrows the range and the limit of its request, so it needs no grant of
//             its own. It fits one keyspace id, range, direction and limit.
// Ownership:  a resumed request has views of the cursor.
// Thread:     pure.

// A page has this much room for the missing ranges of a partial scan.
enum { DATA_CURSOR_GAPS_SIZE_MAX = 16 << 10 };

// Prepares a decoded request for cursors, and resumes it if it has one. A limit of 0 then means
// that the scan is complete. INVALID_ARGUMENT, or FAILED_PRECONDITION for another keyspace.
NODISCARD enum status data__cursor_open(struct data_scan_request *request,
                                        struct data_refusal *refusal);
// Writes ScanResponse.cursor for the request's current bounds. `left` is the rest of its limit.
void data__cursor_put(struct proto_writer *w, const struct data_scan_request *request,
                      uint64_t left, struct slice partial_token);

// --- The `partial` option of scans and reads, which skips unreachable ranges ---
// Invariants: each part of a scan's range is either read or reported as missing, once and in order.
// Ownership:  the caller owns the struct, which begins zeroed, and frees `token`.
// Thread:     decoding and opening on a poller, the rest on the loop.

// ReadRequest uses the same numbers, and has no token.
enum {
    DATA_PARTIAL = PB_SCAN_REQUEST_PARTIAL,
    DATA_SHARD_TIMEOUT = PB_SCAN_REQUEST_SHARD_TIMEOUT_MS,
    DATA_PARTIAL_TOKEN = PB_SCAN_REQUEST_PARTIAL_TOKEN,
};

// Decodes these fields in a pass of its own, which other requests do not pay for. `out_token` may
// be NULL.
NODISCARD enum status data__decode_partial(struct slice request, uint32_t *out_partial_ms,
                                           struct slice *out_token, struct data_refusal *refusal);
// Writes the rows and missing ranges of a ReadResponse that has gaps.
NODISCARD enum status data__encode_partial_read(struct data *self, struct proto_writer *w,
                                                const struct data_answer *answer);

struct data_partial {
    struct buf token;   // a format byte, then the gaps
    bool owes_token;    // the client does not have the latest one
    struct slice stop;  // where the latest page was cut short by a gap; empty = it was not
};

// Starts or resumes a scan. INVALID_ARGUMENT for a bad token.
NODISCARD enum status data__partial_open(struct data_partial *self,
                                         struct data_scan_request *request,
                                         struct data_refusal *refusal);
// Adds the gaps that a PIN has found. RESOURCE_EXHAUSTED.
NODISCARD enum status data__partial_pinned(struct data_partial *self, struct slice gaps);
// Returns true if the next page has no rows, but the token or a missing range. Otherwise it limits
// the scan to the rows before the next gap.
bool data__partial_is_due(struct data_partial *self, struct command_scan *scan);
// Writes that page.
struct data_page data__partial_put_page(struct data_partial *self, const struct command_scan *scan,
                                        struct proto_writer *w);
// Makes a page of rows that ended at a gap say that more follows.
void data__partial_continue(const struct data_partial *self, struct data_page *page,
                            struct proto_writer *w);

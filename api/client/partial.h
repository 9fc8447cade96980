// SPDX-License-Identifier: Apache-2.0
// partial.h - what partial reads and scans share.
// Invariants: the status of a missing range is never OK.
// Ownership:  a range points into its message.
// Thread:     any.
// See:        api/client/lightcone_partial.h
#pragma once

#include "api/client/client_internal.h"
#include "api/client/lightcone_partial.h"

void lc__put_partial(struct proto_writer *w, uint32_t shard_timeout_ms, struct slice token);
struct lc_missing lc__missing_of(const Lightcone__V1__MissingRange *range);
// Advances the client's clock and session token. Returns the read proof, or zero without one.
struct lc_certificate lc__take_header(struct lc_client *self,
                                      const Lightcone__V1__ResponseHeader *header);

// SPDX-License-Identifier: Apache-2.0
// Halving finds the receiver's limit, or the one event that it refuses. The limit then grows
// slowly, so that few requests are wasted on probing it. It also grows after a slow answer, since
// a receiver may be slow at any size.
#include "api/tools/send/feed/feed_internal.h"

enum { GROWTH_DIVISOR = 32 };

void feed__limit_succeed(struct feed_limit *self, struct feed_request request) {
    self->failures = 0;
    if (!request.is_full) { return; }
    self->size += 1 + (self->is_recovering ? self->size : self->size / GROWTH_DIVISOR);
}

bool feed__limit_fail(struct feed_limit *self, struct feed_request request) {
    self->failures++;
    // If even one event fails, the cause was an outage or that event, and not the size.
    self->is_recovering = request.count == 1;
    // Sporadic errors would otherwise shrink the limit faster than it grows.
    const bool is_suspect = request.is_rejected || request.is_slow || self->failures > 1;
    if (request.count == 1 || !is_suspect) { return false; }
    self->size = request.size / 2;
    return true;
}

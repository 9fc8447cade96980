// SPDX-License-Identifier: Apache-2.0
// meter.h - counts the bytes that a gRPC channel receives, including those of incomplete messages.
// Invariants: it reads only socket options, and never keeps a socket open.
// Ownership:  plain data; the socket belongs to gRPC.
// Thread:     the caller serializes access.
// See:        api/client/README.md "Frozen nodes"
#pragma once

#include <stdbool.h>
#include <stdint.h>

struct lc_meter {
    int keepalive_timeout_ms;  // read-only; the channel must be created with it
    bool has_searched;         // the caller clears it when the connection is lost
    int fd;                    // private
};

// Adds less than a second to the timeout.
void lc__meter_init(struct lc_meter *self, int keepalive_timeout_ms);
// Returns the total of the established connection, or 0 if it is unknown.
uint64_t lc__meter_read(struct lc_meter *self);

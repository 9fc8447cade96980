// SPDX-License-Identifier: Apache-2.0
// stream.h - the calls that stay open for hours: their place in a server.
// Invariants: they share a fair pool of STREAMS_MAX; none holds the node up when it stops.
// Ownership:  borrows the node; the caller keeps the struct until the server has stopped.
// Thread:     pollers only pass events on; all else happens on the loop.
// See:        api/stream/README.md
#pragma once

#include "api/node/node.h"
#include "api/rpc/rpc.h"
#include "api/stream/lock_line.h"

enum { STREAMS_MAX = 4096 };

struct data;

struct streams {
    struct node *node;
    struct data *data;
    struct lock_lines lock_lines;
};

// Registers the methods, before the server starts.
void streams_register(struct streams *self, struct node *node, struct data *data,
                      struct rpc_server *server);

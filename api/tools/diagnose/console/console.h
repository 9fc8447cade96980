// SPDX-License-Identifier: Apache-2.0
// console.h - serves the console's page and its data to a browser on this machine.
// Invariants: listens on 127.0.0.1 only; answers only a GET that has the secret in its path and a
//             loopback name in Host; of a request, the owner learns a source, a number and the
//             text of that source's parameters.
// Ownership:  the console owns its socket and threads; sources and ctx are borrowed until
//             console_stop.
// Thread:     start and stop: the owner. `read` runs on the threads of connections, many at once.
// See:        api/tools/diagnose/console/README.md; tests/cluster/console/server_test.py
#pragma once

#include "dataplane/base/bytes.h"
#include "dataplane/base/err.h"

struct console;

// Data at "data/NAME", or at "data/NAME/NUMBER" with a number of 1 to number_max. A source may
// require the query parameters "keyspace" and "key".
struct console_source {
    const char *name;
    uint64_t number_max;  // 0 = it takes no number
    const void *what;     // for `read`
    bool takes_keyspace;
    bool takes_key;
};

struct console_request {
    const struct console_source *source;
    uint64_t number;
    // Any text; NULL unless the source takes it.
    const char *keyspace;
    const char *key;
};

struct console_config {
    uint16_t port;                         // 0 = any free one
    const struct console_source *sources;  // ends with a NULL name
    // Appends JSON: the data, or why there are none, and then returns false. May wait.
    bool (*read)(void *ctx, const struct console_request *request, struct buf *body);
    void *ctx;
};

// STATUS_IO when the port cannot be had; err names it.
NODISCARD enum status console_start(const struct console_config *config, struct console **out,
                                    struct err *err);
// Returns the page's address, with the secret.
const char *console_url(const struct console *self);
// Waits for the calls of `read` that are under way, and frees the console.
void console_stop(struct console *self);

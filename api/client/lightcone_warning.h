// SPDX-License-Identifier: Apache-2.0
// lightcone_warning.h - liblightcone: the reasons for errors, and warnings about requests that
// succeed but probably do not do what their author meant.
// Invariants: a process reports each distinct text once, and at most 256 of them.
// Ownership:  the text is valid during the callback only.
// Thread:     the handler runs on any thread, one call at a time. It must not call the library.
// See:        docs/how-to/c-library.md
#pragma once

#include "api/client/lightcone.h"

// Returns a stable name for the cause of an error, such as "NO_SUCH_KEYSPACE". It may be empty.
// It lives as long as the result.
struct slice lc_result_reason(const struct lc_result *result);

typedef void (*lc_warning_fn)(void *ctx, const char *text);
// Sets the handler for all clients. NULL restores the default, which prints to stderr.
void lc_set_warning_handler(lc_warning_fn handler, void *ctx);

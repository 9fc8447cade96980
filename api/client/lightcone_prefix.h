// SPDX-License-Identifier: Apache-2.0
// lightcone_prefix.h - liblightcone: the keys that start with a prefix.
// Invariants: no key outside the prefix is read or deleted.
// Ownership:  arguments are borrowed for the call.
// Thread:     any, but only lc_prefix_end may be called from a callback.
// See:        docs/how-to/c-library.md
#pragma once

#include "api/client/lightcone.h"

// Returns the exclusive end of the prefix's key range, stored in `memory`, which has room for
// prefix.size bytes. The end is empty if the range is unbounded.
struct slice lc_prefix_end(struct slice prefix, uint8_t *memory);

// Like lc_scan_open, within a prefix. `start` and `end` are optional. They are whole keys, so one
// that does not start with the prefix is INVALID_ARGUMENT.
NODISCARD enum status lc_scan_open_prefix(struct lc_client *self, struct slice prefix,
                                          const struct lc_scan_options *options,
                                          struct lc_scan **out_scan, struct err *err);

// Deletes any number of keys under a prefix, which must not be empty. This is not atomic: it
// commits in steps, each with the client's timeout, and keys written meanwhile may remain. Sets
// *out_deleted after an error too; call it again to continue.
NODISCARD enum status lc_clear_prefix(struct lc_client *self, uint32_t keyspace,
                                      struct slice prefix, uint64_t *out_deleted, struct err *err);

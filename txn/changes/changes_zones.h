// SPDX-License-Identifier: Apache-2.0
// changes_zones.h - a zone map: the timestamps in each step of a scan, so that later scans of the
// same range can skip steps.
// Invariants: the zones are adjacent and in key order. Every version up to `until` lies within the
//             timestamps of its zone.
// Ownership:  owns its bytes, and counts them in `*total`.
// Thread:     the shard loop.
// See:        docs/internals/protocols/watch.md; tests/unit/txn/changes/changes_index_test.c
#pragma once

#include "dataplane/base/bytes.h"
#include "dataplane/hlc/hlc.h"

struct changes_zone {
    struct hlc_ts earliest;  // both inclusive
    struct hlc_ts latest;
};

struct changes_zones {
    struct hlc_ts until;  // a closed timestamp; zero = there is no map
    bool is_complete;
    struct buf encoded;
    size_t offset;  // of the zone that the current scan has reached
    size_t *total;
};

void changes_zones_init(struct changes_zones *self, struct hlc_ts until, size_t *total);
void changes_zones_clear(struct changes_zones *self);
// Appends the zone that ends before an encoded key. Does nothing to a complete or cleared map.
void changes_zones_add(struct changes_zones *self, struct changes_zone zone, struct slice end);
// Returns the first encoded key from `at` on that may have a version in the window.
struct slice changes_zones_skip(struct changes_zones *self, struct changes_zone window,
                                struct slice at);

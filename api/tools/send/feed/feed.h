// SPDX-License-Identifier: Apache-2.0
// feed.h - the position of a change feed, for those that manage its sender.
// Invariants: an existing feed keeps its position.
// Ownership:  everything is borrowed.
// Thread:     one.
// See:        api/tools/send/feed/README.md; tests/cluster/streams/feed_test.py
#pragma once

#include "api/toolkit/session/session.h"

// Returns the id of the pin that holds the feed's position.
uint64_t feed_pin_id(const char *name);
// Returns whether the pin is that of a feed which has yet to deliver all rows of its --scan.
bool feed_pin_is_scanning(const Lightcone__V1__Pin *pin);

struct feed_start {
    struct slice start;
    struct slice end;
    uint64_t at;  // not 0
    bool scans;   // it begins with the rows as of then
};
// Gives a new feed its position. Safe to retry. After a failure, the position may be stored.
NODISCARD enum status feed_reserve(const struct session *session, const char *name,
                                   const struct feed_start *start, struct err *err);
// Checks the syntax of the option --skip.
NODISCARD enum cli_exit feed_check_skip(struct cli *cli);
// For whoever gets WRONG_CLUSTER. If its cause is a reset of all nodes, this marks the feed, which
// then refuses to continue, and returns true.
bool feed_mark_reset(struct cli *cli, const struct err *cause, const char *keyspace,
                     const char *name);

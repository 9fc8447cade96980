// SPDX-License-Identifier: Apache-2.0
// feed.h - the position of a change feed, for those that manage its sender.
// Invariants: an existing feed keeps its position.
// Ownership:  everything is borrowed.
// Thread:     one.
// See:        api/cli/feed/README.md; tests/cluster/streams/feed_test.py
#pragma once

#include "api/cli/session/session.h"
#include "dataplane/shard/shard.h"

#define FEED_PIN_OWNER SHARD_FOLLOW_PIN_OWNER "feed "

// Returns the id of the pin that holds the feed's position.
uint64_t feed_pin_id(const char *name);
// Gives a new feed the position `at`, which is not 0. With `scans`, it begins with the rows as of
// then. Safe to retry. After a failure, the position may be stored.
NODISCARD enum status feed_reserve(const struct session *session, const char *name,
                                   struct slice start, struct slice end, uint64_t at, bool scans,
                                   struct err *err);
// Checks the syntax of the option --skip.
NODISCARD enum cli_exit feed_check_skip(struct cli *cli);
// Returns a hash of the cluster's ID.
NODISCARD enum status feed_identify_cluster(const struct session *session, uint64_t *out,
                                            struct err *err);
// For whoever gets WRONG_CLUSTER. If a new session reaches the same cluster, then all nodes were
// reset: it marks the feed, which then refuses to continue, and returns true.
bool feed_mark_reset(struct cli *cli, uint64_t cluster, const char *keyspace, const char *name);

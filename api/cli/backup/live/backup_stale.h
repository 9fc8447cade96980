// SPDX-License-Identifier: Apache-2.0
// backup_stale.h - orders saved parts of the catalog, some of which came from a stale node.
// Invariants: a part with "stale" replaces an earlier one only if it has a higher "version". Other
//             parts always do, because a reset of all nodes lowers the catalog's version.
// Ownership:  JSON objects are borrowed.
// Thread:     any.
// See:        tests/cluster/admin/stale_catalog_test.py
#pragma once

#include "api/cli/backup/format/backup_manifest.h"
#include "api/cli/session/call.h"

// Returns 0 if no node answers.
uint64_t backup_catalog_version(const struct session *session, enum call_freshness freshness);
// Sets "version" and "stale". Pass the catalog's version and cli->stale_ns from before the read.
void backup_stale_mark(const struct session *session, json_t *part, uint64_t version,
                       uint64_t stale_ns);
bool backup_is_stale(const json_t *part);
// Returns whether the part must not replace the earlier one.
bool backup_stale_is_behind(const json_t *part, const json_t *earlier);
// Returns whether `a` replaces `b`. Each has a "timestamp", or is NULL.
bool backup_stale_supersedes(const json_t *a, const json_t *b);
// If a backup is stale and an earlier one of its keyspace knows more, adopts that one's settings,
// grants and topics. So neither a restore nor a prune has to look further back.
void backup_stale_inherit(struct backup_manifest *backup, const struct backup_manifest *earlier);
// Likewise for a cluster backup. Keyspaces that only the earlier one knows become missing.
void backup_stale_inherit_cluster(json_t *cluster, const json_t *earlier);
// Warns if the part that is being restored is stale.
void backup_stale_warn(struct cli *cli, const json_t *part, const char *name);

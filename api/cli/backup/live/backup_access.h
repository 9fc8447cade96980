// SPDX-License-Identifier: Apache-2.0
// backup_access.h - grants, tokens and revoked certificates, saved as JSON arrays.
// Invariants: restoring only adds, and may be repeated. Tokens are saved as hashes.
// Ownership:  arrays are borrowed; reading appends to them.
// Thread:     one.
// See:        docs/how-to/backup.md; tests/cluster/backup/backup_contents_test.py
#pragma once

#include "api/cli/session/session.h"

// Reads the grants on the session's keyspace or, if it has none, those on the whole cluster.
NODISCARD enum status backup_grants_read(const struct session *session, json_t *grants,
                                         struct err *err);
// `keyspace` is a name, or "*".
NODISCARD enum status backup_grants_add(const struct session *session, const json_t *grants,
                                        const char *keyspace, struct err *err);
// Names the saved grants that the cluster no longer has.
NODISCARD enum status backup_grants_warn(struct cli *cli, const struct session *session,
                                         const json_t *grants, struct err *err);
NODISCARD enum status backup_tokens_read(const struct session *session, json_t *tokens,
                                         struct err *err);
// Appends the id and user of each token to `skipped` whose id the cluster has used otherwise.
NODISCARD enum status backup_tokens_add(const struct session *session, const json_t *tokens,
                                        json_t *skipped, struct err *err);
// Sets the member "revocations" of `object`, unless the cluster version has none.
NODISCARD enum status backup_revocations_read(const struct session *session, json_t *object,
                                              struct err *err);
// Appends each one that the cluster lacks to `added` or, with a "reason", to `skipped`. The cluster
// refuses any that would lock out the caller or a live node.
NODISCARD enum status backup_revocations_add(const struct session *session,
                                             const json_t *revocations, json_t *added,
                                             json_t *skipped, struct err *err);

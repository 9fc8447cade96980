// SPDX-License-Identifier: Apache-2.0
// backup_access.h - grants and tokens, saved as JSON arrays.
// Invariants: restoring only adds, and may be repeated. Tokens are saved as hashes.
// Ownership:  arrays are borrowed; reading appends to them.
// Thread:     one.
// See:        docs/how-to/backup.md; tests/e2e/backup_contents_test.py
#pragma once

#include "api/cli/session/session.h"

// Reads the grants on the session's keyspace or, if it has none, those on the whole cluster.
NODISCARD enum status backup_grants_read(const struct session *session, json_t *grants,
                                         struct err *err);
// `keyspace` is a name, or "*".
NODISCARD enum status backup_grants_add(const struct session *session, const json_t *grants,
                                        const char *keyspace, struct err *err);
NODISCARD enum status backup_tokens_read(const struct session *session, json_t *tokens,
                                         struct err *err);
// Appends the id and user of each token to `skipped` whose id the cluster has used otherwise.
NODISCARD enum status backup_tokens_add(const struct session *session, const json_t *tokens,
                                        json_t *skipped, struct err *err);

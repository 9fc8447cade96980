// SPDX-License-Identifier: Apache-2.0
// backup_call.h - an idempotent admin call that outlasts the loss of a node.
// Invariants: it is retried for a minute while the cluster is unavailable.
// Ownership:  the caller frees a response with backup_call_free.
// Thread:     one.
// See:        docs/how-to/backup.md; tests/e2e/backup_test.py
#pragma once

#include "api/cli/session/session.h"

#include <fnmatch.h>

// Returns the response, or NULL and the error.
void *backup_call(const struct session *session, const char *method,
                  const ProtobufCMessage *request, struct err *err);
// Likewise for the keyspaces that are deleted, or for all others.
Lightcone__V1__KeyspaceListResponse *backup_call_keyspaces(const struct session *session,
                                                           bool deleted, struct err *err);
// NULL is allowed.
void backup_call_free(void *response);
// Calls, and drops the response.
NODISCARD enum status backup_call_only(const struct session *session, const char *method,
                                       const ProtobufCMessage *request, struct err *err);

static inline bool backup_is_unavailable(enum status st) {
    return st == STATUS_UNAVAILABLE || st == STATUS_DEADLINE_EXCEEDED;
}

// A session that does not know its cluster's version leaves the check to the nodes.
static inline bool backup_has_version(const struct session *session, uint32_t version) {
    return session->cluster_version == 0 || session->cluster_version >= version;
}

// The staging keyspace of a restore is not backed up.
static inline bool backup_is_staging(const char *keyspace) {
    return fnmatch("restoring-*-????????", keyspace, 0) == 0 ||
           fnmatch("restoring-*-????????@*", keyspace, 0) == 0;
}

// SPDX-License-Identifier: Apache-2.0
// backup_definition.h - the topics, policy, options and grants of a keyspace, saved as JSON.
// Invariants: topics are listed in the order of their ids. Applying only adds, and may be repeated.
//             A NULL definition, as in older backups, applies nothing.
// Ownership:  definitions are borrowed.
// Thread:     one.
// See:        docs/how-to/backup.md; tests/cluster/backup/backup_contents_test.py
#pragma once

#include "api/cli/backup/backup_home.h"
#include "api/cli/session/session.h"
#include "txn/command/command_topic.h"

// Replaces *out with the present definition of the session's keyspace.
NODISCARD enum status backup_definition_read(const struct session *session, json_t **out,
                                             struct err *err);
// Returns false for a deleted keyspace whose changes and definition the cluster does not serve.
bool backup_definition_is_readable(const Lightcone__V1__Keyspace *keyspace);
// Reads the definition, retention and TTL of a deleted keyspace. NOT_FOUND unless it is readable.
NODISCARD enum status backup_definition_read_deleted(const struct session *session,
                                                     struct backup_manifest *out, struct err *err);

// Creates a keyspace under the saved policy. `replicas` in the request overrides the voters.
// FAILED_PRECONDITION: the cluster cannot meet the policy. ALREADY_EXISTS.
NODISCARD enum status backup_definition_create(struct cli *cli, const struct session *session,
                                               const json_t *definition,
                                               Lightcone__V1__KeyspaceCreateRequest request,
                                               struct err *err);
// Fills and returns `out` with the saved provenance setting and limits, or returns NULL if there
// are none. A restore sets them in its last step, so they cannot block it.
Lightcone__V1__KeyspaceOptions *backup_definition_options(struct cli *cli,
                                                          const struct session *session,
                                                          const json_t *definition,
                                                          Lightcone__V1__KeyspaceOptions *out);
// The same with provenance alone, for a staging keyspace: its rows record who restored them.
Lightcone__V1__KeyspaceOptions *backup_definition_provenance(const struct session *session,
                                                             const json_t *definition,
                                                             Lightcone__V1__KeyspaceOptions *out);
// Creates the topics that the session's keyspace lacks. With `overwrite`, existing ones get the
// saved settings too.
NODISCARD enum status backup_definition_add_topics(const struct session *session,
                                                   const json_t *definition, bool overwrite,
                                                   struct err *err);
NODISCARD enum status backup_definition_add_grants(const struct session *session,
                                                   const json_t *definition, struct err *err);

// Lists the homes that a home's keyspace had; none for ordinary keyspaces and in older backups.
void backup_definition_homes(const json_t *definition, struct backup_homes *out);

// Returns the name of a topic; NULL beyond the last. Ids count from 1.
const char *backup_definition_topic(const json_t *definition, uint32_t id);
// Returns 0 if there is no such topic.
uint32_t backup_definition_topic_id(const json_t *definition, const char *name);
// Stores, by a topic's slot in `from`, the id of the topic with that name in `to`, or 0.
void backup_definition_map_topics(const json_t *from, const json_t *to,
                                  uint32_t out[COMMAND_TOPICS_MAX]);
// Adds the topics of the same keyspace at another time whose ids the definition lacks.
void backup_definition_merge_topics(json_t *definition, const json_t *other);

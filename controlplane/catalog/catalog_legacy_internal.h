// SPDX-License-Identifier: Apache-2.0
// catalog_legacy_internal.h - where the rest of the catalog calls into the legacy files.
#pragma once

#include "controlplane/catalog/catalog_legacy.h"

struct catalog__command;
struct catalog_receipt;

// --- Old entries (catalog_legacy.c)

// Stands in for catalog__dispatch below CLUSTER_VERSION_MIN. It may change the command.
NODISCARD enum status catalog__legacy_dispatch(struct catalog *self,
                                               struct catalog__command *command, uint64_t *out_id,
                                               struct catalog_receipt *out_receipt,
                                               struct err *err);
// Raises a private copy to CLUSTER_VERSION_MIN, as a part of its current version.
void catalog__legacy_upgrade(struct catalog *self);

// Old behavior in the middle of a command. All are false from CLUSTER_VERSION_MIN on.
bool catalog__legacy_uses_only_live_nodes(const struct catalog *self);
bool catalog__legacy_keeps_former_nodes(const struct catalog *self);
bool catalog__legacy_creates_without_quorum(const struct catalog *self);
bool catalog__legacy_keeps_stray_learners(const struct catalog *self);
bool catalog__legacy_lacks_home_states(const struct catalog *self);

// --- Old encodings (catalog_legacy.c)

// Returns whether REPLACE cannot contain this catalog.
bool catalog__legacy_predates_replace(const struct catalog *self);
// Returns the flags that a delta of that cluster version cannot have.
uint8_t catalog__legacy_unknown_delta_flags(uint32_t cluster_version);
// Stored catalogs are verified against their digest, so it cannot gain a field.
bool catalog__legacy_digest_omits_version(const struct catalog *self);

// --- Commands that are no longer proposed (catalog_legacy_recover.c)

struct catalog__rebuild {
    struct catalog_rebuild order;
    struct shard_map *shards;  // owned; applying adds to it
};

void catalog__recover_decode(struct codec_reader *r, struct catalog_recover *out);
NODISCARD enum status catalog__apply_recover(struct catalog *self,
                                             const struct catalog_recover *command,
                                             struct err *err);
void catalog__rebuild_decode(struct codec_reader *r, struct catalog__rebuild *out);
NODISCARD enum status catalog__apply_rebuild(struct catalog *self,
                                             const struct catalog__rebuild *command,
                                             struct err *err);

// SPDX-License-Identifier: Apache-2.0
// catalog_internal.h - what the files of this package share: the state and its building blocks.
// Invariants: nodes, keyspaces and shards are sorted by id; by_name holds the positions of the
//             keyspaces that are not deleted, in the order of names; no id reaches its next_
//             counter.
// Ownership:  as in catalog.h.
// Thread:     as in catalog.h.
// See:        controlplane/catalog/catalog.h
#pragma once

#include "controlplane/catalog/catalog.h"
#include "controlplane/catalog/catalog_access.h"
#include "controlplane/catalog/catalog_adopt_internal.h"
#include "controlplane/catalog/catalog_epochs.h"
#include "controlplane/catalog/catalog_homes.h"
#include "controlplane/catalog/catalog_jobs.h"
#include "controlplane/catalog/catalog_legacy_internal.h"
#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/catalog/catalog_orders.h"
#include "controlplane/catalog/catalog_recover.h"
#include "controlplane/catalog/catalog_removal.h"
#include "controlplane/catalog/catalog_settings.h"
#include "dataplane/shard/shard_range.h"

struct catalog__settings {
    uint64_t version;          // of their last change; 0 = there was none, and nothing is encoded
    struct catalog_set given;  // those that differ from their default, in the order of keys
};

struct catalog__removals {
    uint64_t version;  // of the latest; 0 = there was none, and nothing is encoded
    uint32_t count;
    struct shard_id *shards;  // owned; those erased last
};

struct catalog__absorbed {
    uint64_t forgotten;  // split-off shards absorbed up to this version were dropped; 0 = none
    uint32_t count;
    uint32_t capacity;
    struct shard_descriptor *shards;  // owned; by id
};

struct catalog__access {
    uint64_t version;     // of its last change; 0 = there was none, and nothing is encoded
    uint64_t last_grant;  // the ids given last
    uint64_t last_token;
    uint64_t forgotten;  // the version of the latest receipt that was dropped
    uint64_t lapsed;     // grants that went with their keyspace, counted from cluster version 14
    uint32_t grant_count;
    uint32_t token_count;
    uint32_t receipt_count;
    struct catalog_grant *grants;      // owned, as are the next two; by id
    struct catalog_token *tokens;      // by id
    struct catalog_receipt *receipts;  // by version
    struct catalog_revocations revocations;
};

struct catalog__jobs {
    uint64_t version;  // of their last change; 0 = there was none, and nothing is encoded
    uint32_t count;
    struct catalog_job *items;  // owned; by id
};

// Added to the format of a delta.
enum { DELTA_REMOVES = 0x80, DELTA_ACCESS = 0x40, DELTA_FORGOTTEN = 0x20 };
enum { DELTA_EPOCHS = 0x10, DELTA_JOBS = 0x08 };

// Above the largest encoding of one object: 1,040 KB of grants, tokens and revocations.
enum { CATALOG__OBJECT_SIZE_MAX = 1 << 20 };

struct catalog {
    uint64_t version;
    uint32_t cluster_version;
    uint32_t next_node;      // ids that the next objects get
    uint32_t next_keyspace;  // likewise
    uint64_t next_shard;     // likewise
    struct catalog_node *nodes;
    uint32_t node_count;
    struct catalog_keyspace *keyspaces;
    uint32_t keyspace_count;
    uint32_t keyspace_capacity;
    uint32_t name_count;
    uint32_t *by_name;  // positions in keyspaces[], ordered by name
    struct shard_descriptor *shards;
    uint32_t shard_count;
    uint32_t shard_capacity;
    struct catalog__absorbed absorbed;
    struct catalog__settings settings;
    struct catalog_epochs epochs;
    struct catalog_epochs heard_epochs;  // not replicated: from deltas that a replica skips
    struct catalog__removals removals;
    struct catalog__access access;
    struct catalog__jobs jobs;
    struct shard_map *map;   // derived from shards, plus hints
    bool machine_fed;        // the log is the only source of changes
    struct hlc_ts applying;  // the timestamp of the log entry being applied, or zero
};

// --- Objects into the state (catalog.c) ---------------------------------------------------------
// Each inserts or replaces by id, and reports RESOURCE_EXHAUSTED when the catalogue is full.
NODISCARD enum status catalog__put_node(struct catalog *self, const struct catalog_node *node);
// Moves the node to a free slot if another has its slot, and stamps it with the current version.
void catalog__assign_slot(const struct catalog *self, struct catalog_node *node);
bool catalog__has_services(const struct catalog_node *node);
void catalog__put_services(struct codec_writer *w, const struct catalog_node *node);
void catalog__get_services(struct codec_reader *r, struct catalog_node *out);
NODISCARD enum status catalog__refuse_record_ttl(struct err *err);
// CORRUPT when another keyspace has the name.
NODISCARD enum status catalog__put_keyspace(struct catalog *self,
                                            const struct catalog_keyspace *keyspace);
// Stores a copy under the current version. The caller has made sure that the shard fits.
void catalog__store_shard(struct catalog *self, const struct shard_descriptor *shard);
// An ABSORBED descriptor moves the shard to the absorbed list.
NODISCARD enum status catalog__put_shard(struct catalog *self,
                                         const struct shard_descriptor *descriptor);
// Empties the shard list and the absorbed list, but not the routing map.
void catalog__clear_shards(struct catalog *self);
// Lower bounds, in keyspaces[] and in by_name[].
uint32_t catalog__keyspace_position(const struct catalog *self, uint32_t id);
uint32_t catalog__name_position(const struct catalog *self, struct slice name);
// Both take an id that is held.
void catalog__drop_node(struct catalog *self, struct node_id id);
void catalog__drop_keyspace(struct catalog *self, uint32_t id);
struct shard_descriptor *catalog__shard(const struct catalog *self, struct shard_id id);
// Whether the invariants hold; for what a disk gave.
bool catalog__is_sound(const struct catalog *self);
// Back to version 0.
void catalog__reset(struct catalog *self);

// --- Encodings of objects (catalog_object.c) ----------------------------------------------------
// Terminated text of an array of `size` bytes. Never reads beyond the array.
void catalog__put_text(struct codec_writer *w, const char *text, size_t size);
// Fills `size` bytes, padded with NULs; an embedded NUL or a text that does not fit is corrupt.
void catalog__get_text(struct codec_reader *r, char *out, size_t size);
void catalog__put_nodes(struct codec_writer *w, const struct node_id *nodes, uint32_t count);
uint32_t catalog__get_nodes(struct codec_reader *r, struct node_id out[CATALOG_NODES_MAX]);
// What a node says of itself: everything but state and version.
void catalog__put_node_self(struct codec_writer *w, const struct catalog_node *node);
void catalog__get_node_self(struct codec_reader *r, struct catalog_node *out);
void catalog__get_host(struct codec_reader *r, struct catalog_node *out);
void catalog__node_encode(struct codec_writer *w, const struct catalog_node *node);
NODISCARD enum status catalog__node_decode(struct codec_reader *r, struct catalog_node *out);
void catalog__keyspace_encode(struct codec_writer *w, const struct catalog_keyspace *keyspace);
NODISCARD enum status catalog__keyspace_decode(struct codec_reader *r,
                                               struct catalog_keyspace *out);

// --- Commands (catalog_command.c) ---------------------------------------------------------------
struct catalog__report_split {
    uint64_t epoch;
    struct shard_split split;
    struct shard_origin origin;
};
struct catalog__merge {
    enum shard_merge_state state;  // that the right shard enters
    struct shard_id shard;         // the left one for ABSORBED, otherwise the right one
    uint64_t epoch;
    struct slice end;
};
struct catalog__command {
    enum catalog_command_kind kind;
    struct catalog__report_split report_split;
    struct catalog__merge merge;
    struct catalog_register_node register_node;
    struct catalog_create_keyspace create_keyspace;
    struct catalog_place_shard place_shard;
    struct catalog_cancel_shard cancel_shard;
    struct catalog_report_shard report_shard;
    struct catalog_raise_version raise_version;
    struct catalog_create_topic create_topic;
    struct catalog_alter_topic alter_topic;
    struct catalog_delete_topic delete_topic;
    struct catalog_set set;
    struct catalog_set_state set_state;
    struct catalog_alter_keyspace alter_keyspace;
    struct catalog_retire retire;
    struct catalog_set_homes set_homes;
    struct catalog_recover recover;
    struct catalog__rebuild rebuild;
    struct catalog__recover_ranges recover_ranges;
    struct slice replace;
    struct catalog_add_epoch add_epoch;
    struct catalog_access_change access;
    struct catalog_job_change job;
    struct catalog_steer *steer;  // owned
    struct slice *splits;         // owned; views into the input
};
// INVALID_ARGUMENT with the reason; deinit is due in every case.
NODISCARD enum status catalog__command_decode(struct slice encoded, struct catalog__command *out,
                                              struct err *err);
void catalog__command_deinit(struct catalog__command *self);
// Applies a decoded command (catalog_apply.c).
NODISCARD enum status catalog__dispatch(struct catalog *self,
                                        const struct catalog__command *command, uint64_t *out_id,
                                        struct catalog_receipt *out_receipt, struct err *err);

NODISCARD enum status catalog__check_name(struct slice name, struct err *err);

// --- Settings (catalog_settings.c) --------------------------------------------------------------
void catalog__settings_encode(struct codec_writer *w, const struct catalog__settings *settings);
void catalog__settings_decode(struct codec_reader *r, struct catalog__settings *out);
void catalog__set_decode(struct codec_reader *r, struct catalog_set *out);
NODISCARD enum status catalog__apply_set(struct catalog *self, const struct catalog_set *command,
                                         struct err *err);

// --- Jobs (catalog_jobs.c) ----------------------------------------------------------------------
void catalog__jobs_encode(struct codec_writer *w, const struct catalog__jobs *self);
// Replaces *out, whose items the caller frees in every case.
void catalog__jobs_decode(struct codec_reader *r, struct catalog__jobs *out);
// Moves the jobs into the catalog.
void catalog__take_jobs(struct catalog *self, struct catalog__jobs *jobs);
// These are part of the present version. The first binds the jobs of an earlier cluster version.
// The second gives the jobs of a replaced keyspace to the one that now has its name.
void catalog__bind_jobs(struct catalog *self);
void catalog__move_jobs(struct catalog *self, uint32_t replaced);
void catalog__job_change_decode(struct codec_reader *r, struct catalog_job_change *out);
NODISCARD enum status catalog__apply_job(struct catalog *self,
                                         const struct catalog_job_change *command, struct err *err);

// --- Epochs (catalog_epochs.c) ------------------------------------------------------------------
void catalog__epochs_encode(struct codec_writer *w, const struct catalog_epochs *self);
void catalog__epochs_decode(struct codec_reader *r, struct catalog_epochs *out);
void catalog__add_epoch_decode(struct codec_reader *r, struct catalog_add_epoch *out);
void catalog__apply_add_epoch(struct catalog *self, const struct catalog_add_epoch *command);

// --- Splits (catalog_range.c) -------------------------------------------------------------------
void catalog__report_split_decode(struct codec_reader *r, struct catalog__report_split *out);
NODISCARD enum status catalog__apply_take_id(struct catalog *self, uint64_t *out_id,
                                             struct err *err);
NODISCARD enum status catalog__apply_report_split(struct catalog *self,
                                                  const struct catalog__report_split *command,
                                                  struct err *err);

// --- Merges (catalog_merge.c, catalog_absorbed.c) -----------------------------------------------
void catalog__merge_decode(struct codec_reader *r, struct catalog__merge *out);
NODISCARD enum status catalog__apply_merge(struct catalog *self,
                                           const struct catalog__merge *command, struct err *err);
// Returns the shard as absorbed in the current version. Its keys are borrowed.
struct shard_descriptor catalog__tombstone(const struct catalog *self,
                                           const struct shard_descriptor *shard);
void catalog__put_absorbed(struct catalog *self, const struct shard_descriptor *shard);
// Drops absorbed shards that are forgotten, erased, or live again after a rebuild.
void catalog__prune_absorbed(struct catalog *self);
// Forgets the oldest split-off shard if there are too many.
void catalog__limit_absorbed(struct catalog *self);
// Both lists as one. Absorbed shards come first, because they make room for live ones.
uint32_t catalog__descriptor_count(const struct catalog *self);
const struct shard_descriptor *catalog__descriptor_at(const struct catalog *self,
                                                      uint32_t position);
const struct shard_descriptor *catalog__descriptor(const struct catalog *self, struct shard_id id);

// --- Operations (catalog_state.c, catalog_steer.c, catalog_policy.c) ----------------------------
// FAILED_PRECONDITION below that cluster version. `subject` starts the message: "X requires".
NODISCARD enum status catalog__check_version(const struct catalog *self, uint32_t version,
                                             const char *subject, struct err *err);
// Tells whether the node is a member or a target of a shard.
bool catalog__holds_replicas(const struct catalog *self, struct node_id node);
void catalog__set_state_decode(struct codec_reader *r, struct catalog_set_state *out);
NODISCARD enum status catalog__apply_set_state(struct catalog *self,
                                               const struct catalog_set_state *command,
                                               struct err *err);
struct catalog_steer *catalog__steer_decode(struct codec_reader *r);
void catalog__apply_steer(struct catalog *self, const struct catalog_steer *command);
// Places or cancels, unless that would be refused (catalog_shard.c).
void catalog__steer_shard(struct catalog *self, const struct shard_descriptor *shard,
                          const struct catalog_place_shard *place);
// Gives `changed` targets that remove the learners which `before` is not meant to have. `before` is
// the same shard before a report, or the shard that it was split from.
void catalog__drop_stray_learners(const struct catalog *self, const struct shard_descriptor *before,
                                  struct shard_descriptor *changed);
void catalog__policy_encode(struct codec_writer *w, const struct catalog_policy *policy);
void catalog__policy_decode(struct codec_reader *r, struct catalog_policy *out);
// Returns the name at *list, and moves *list past its comma; to NULL after the last name.
struct slice catalog__next_region(const char **list);
// Checks a list of regions, each of which must be in `within` unless that is empty.
NODISCARD enum status catalog__check_regions(const char *field, const char *list,
                                             const char *within, struct err *err);
// After a PLACE_SHARD: a former read region that gets a learner by hand keeps its learners.
void catalog__note_manual_learners(struct catalog *self, const struct catalog_place_shard *place);
// Returns the other keyspace that has the name which the command gives, or NULL.
const struct catalog_keyspace *catalog__name_holder(const struct catalog *catalog,
                                                    const struct catalog_alter_keyspace *self);
NODISCARD enum status catalog__refuse_home_swap(struct err *err);
void catalog__alter_keyspace_decode(struct codec_reader *r, struct catalog_alter_keyspace *out);
NODISCARD enum status catalog__apply_alter_keyspace(struct catalog *self,
                                                    const struct catalog_alter_keyspace *command,
                                                    struct err *err);

// --- Removals (catalog_removal.c) ---------------------------------------------------------------
void catalog__removals_encode(struct codec_writer *w, const struct catalog__removals *self);
// Replaces *out, which the caller frees in every case.
void catalog__removals_decode(struct codec_reader *r, struct catalog__removals *out);
// Moves the removals into the catalogue, and drops the shards of keyspaces that it does not hold.
void catalog__take_removals(struct catalog *self, struct catalog__removals *removals);
// Drops decommissioned nodes that hold nothing, as a part of the next version.
void catalog__remove_former_nodes(struct catalog *self);
// Drops a keyspace and its shards, as a part of the current version.
void catalog__erase(struct catalog *self, uint32_t keyspace);
void catalog__deletion_encode(struct codec_writer *w, const struct catalog_deletion *self);
void catalog__deletion_decode(struct codec_reader *r, struct catalog_deletion *out);
void catalog__retire_decode(struct codec_reader *r, struct catalog_retire *out);
NODISCARD enum status catalog__apply_retire(struct catalog *self,
                                            const struct catalog_retire *command, struct err *err);

// --- Grants and tokens (catalog_access.c, catalog_access_change.c) ------------------------------
void catalog__grant_encode(struct codec_writer *w, const struct catalog_grant *self);
void catalog__grant_decode(struct codec_reader *r, struct catalog_grant *out);
void catalog__token_encode(struct codec_writer *w, const struct catalog_token *self);
void catalog__token_decode(struct codec_reader *r, struct catalog_token *out);
void catalog__receipt_encode(struct codec_writer *w, const struct catalog_receipt *self);
void catalog__access_encode(struct codec_writer *w, const struct catalog__access *self);
// Replaces *out, whose deinit is due in every case.
void catalog__access_decode(struct codec_reader *r, struct catalog__access *out);
void catalog__access_deinit(struct catalog__access *self);
// Moves *access into the catalogue.
void catalog__take_access(struct catalog *self, struct catalog__access *access);
NODISCARD enum status catalog__user_check(const char *user, struct err *err);
NODISCARD enum status catalog__grant_check(const struct catalog_grant *self, struct err *err);
// Gives the grants of a keyspace to another, as a part of the present version; `to` 0 ends them.
void catalog__move_grants(struct catalog *self, uint32_t from, uint32_t to);
void catalog__access_change_decode(struct codec_reader *r, struct catalog_access_change *out);
NODISCARD enum status catalog__apply_access(struct catalog *self,
                                            const struct catalog_access_change *command,
                                            struct catalog_receipt *out, struct err *err);

// --- Recovery (catalog_recover.c) ---------------------------------------------------------------
void catalog__fence_node(const struct catalog *self, struct catalog_node *node,
                         const struct shard_recovery *recovery);

// --- Topics (catalog_topic.c) -------------------------------------------------------------------
uint32_t catalog__topic_count(const struct catalog_keyspace *keyspace);
NODISCARD enum status catalog__check_topic_room(const struct catalog *self, uint32_t added,
                                                struct err *err);
void catalog__create_topic_decode(struct codec_reader *r, struct catalog_create_topic *out);
NODISCARD enum status catalog__apply_create_topic(struct catalog *self,
                                                  const struct catalog_create_topic *command,
                                                  struct err *err);
void catalog__delete_topic_decode(struct codec_reader *r, struct catalog_delete_topic *out);
NODISCARD enum status catalog__apply_delete_topic(struct catalog *self,
                                                  const struct catalog_delete_topic *command,
                                                  struct err *err);
void catalog__alter_topic_decode(struct codec_reader *r, struct catalog_alter_topic *out);
NODISCARD enum status catalog__apply_alter_topic(struct catalog *self,
                                                 const struct catalog_alter_topic *command,
                                                 struct err *err);

// --- Commands about the members of a shard (catalog_shard.c) ------------------------------------
// The reader's status tells whether the bytes were good.
void catalog__place_shard_decode(struct codec_reader *r, struct catalog_place_shard *out);
void catalog__cancel_shard_decode(struct codec_reader *r, struct catalog_cancel_shard *out);
void catalog__report_shard_decode(struct codec_reader *r, struct catalog_report_shard *out);
NODISCARD enum status catalog__apply_place(struct catalog *self,
                                           const struct catalog_place_shard *command,
                                           struct err *err);
NODISCARD enum status catalog__apply_cancel(struct catalog *self,
                                            const struct catalog_cancel_shard *command,
                                            struct err *err);
NODISCARD enum status catalog__apply_report(struct catalog *self,
                                            const struct catalog_report_shard *command,
                                            struct err *err);

// catalog_keyspace.c
// Returns whether the command has a policy, unfit nodes or homes.
bool catalog__is_placed_creation(const struct catalog_create_keyspace *command);
// Checks that `copies` such keyspaces fit.
NODISCARD enum status catalog__check_room(const struct catalog *self,
                                          const struct catalog_create_keyspace *command,
                                          uint32_t copies, struct err *err);
// Sets *out even if there are too few nodes.
NODISCARD enum status catalog__decide_replicas(const struct catalog *self,
                                               const struct catalog_create_keyspace *command,
                                               uint32_t *out, struct err *err);
void catalog__create_shards(struct catalog *self, const struct catalog_create_keyspace *command,
                            const struct catalog_keyspace *keyspace);
NODISCARD enum status catalog__apply_create(struct catalog *self,
                                            const struct catalog_create_keyspace *command,
                                            uint64_t *out_id, struct err *err);

// --- Homes (catalog_homes_change.c, catalog_homes_rules.c) --------------------------------------
NODISCARD enum status catalog__create_homes(struct catalog *self,
                                            const struct catalog_create_keyspace *command,
                                            uint64_t *out_id, struct err *err);
void catalog__set_homes_decode(struct codec_reader *r, struct catalog_set_homes *out);
NODISCARD enum status catalog__apply_set_homes(struct catalog *self,
                                               const struct catalog_set_homes *command,
                                               struct err *err);
// Returns the record after `before`, or the first for NULL, among the current and removed homes.
const struct catalog_keyspace *catalog__next_home(const struct catalog *self, uint32_t keyspace,
                                                  const struct catalog_keyspace *before);
// catalog_homes_state.c: the parts of SET_HOMES that change a home's state, or its stock's owner.
NODISCARD enum status catalog__check_home_states(const struct catalog *self,
                                                 const struct catalog_set_homes *command,
                                                 const struct shard_homes *remaining,
                                                 struct err *err);
bool catalog__changes_home_states(const struct catalog *self,
                                  const struct catalog_set_homes *command);
// Updates `history`, which the caller stores before it calls catalog__change_home_states.
void catalog__remove_home(struct catalog *self, const struct catalog_set_homes *command,
                          uint32_t id, struct catalog_home_history *history);
void catalog__change_home_states(struct catalog *self, const struct catalog_set_homes *command,
                                 const struct shard_homes *remaining);
// Replaces a keyspace, and copies everything but its placement to its siblings. A home's name may
// lack the region.
NODISCARD enum status catalog__put_shared(struct catalog *self,
                                          const struct catalog_keyspace *keyspace);
// `base` may point into the home's own name.
void catalog__name_home(struct catalog_keyspace *home, struct slice base);
NODISCARD enum status catalog__check_home_name(struct slice base, struct slice region,
                                               const struct catalog_home_history *history,
                                               uint32_t number, struct err *err);
// Checks the form of a new name for a keyspace and its siblings.
NODISCARD enum status catalog__check_base_name(const struct catalog *self, uint32_t keyspace,
                                               const char *name, struct err *err);
// `region` is what policy->allowed must be; NULL = nothing is accepted.
NODISCARD enum status catalog__check_home_settings(const char *region,
                                                   const struct catalog_policy *policy,
                                                   uint64_t ttl_ms, struct err *err);
NODISCARD enum status catalog__check_home_target(const struct catalog *self,
                                                 const struct shard_descriptor *shard,
                                                 const struct catalog_node *node, struct err *err);
// Ends the replication of a home and its siblings, as a part of the current version.
void catalog__detach_homes(struct catalog *self, uint32_t keyspace);
// Counts the live, healthy nodes in the regions that the command allows.
uint32_t catalog__fit_node_count(const struct catalog *self,
                                 const struct catalog_create_keyspace *command);

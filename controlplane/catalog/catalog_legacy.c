// SPDX-License-Identifier: Apache-2.0
// Applies entries to a catalog below CLUSTER_VERSION_MIN. The current code does the work, and this
// file surrounds it with three steps:
//
//   check     reject a command that needs a later cluster version
//   restrict  clear the inputs that the old version ignored
//   revert    clear the fields that the old version did not set
//
// The predicates at the end cover the differences that do not fit these steps.
#include "controlplane/catalog/catalog_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mutant.h"

// --- The versions that commands need

static bool has_certificate(const struct catalog__command *command) {
    return command->register_node.node.certificate[0] != '\0';
}

static bool has_services(const struct catalog__command *command) {
    return catalog__has_services(&command->register_node.node);
}

static bool creates_strict(const struct catalog__command *command) {
    return command->create_keyspace.mode != 0;
}

static bool creates_homes(const struct catalog__command *command) {
    return command->create_keyspace.homes[0] != '\0';
}

static bool creates_with_ttl(const struct catalog__command *command) {
    return command->create_keyspace.ttl_ms != 0;
}

static bool creates_with_options(const struct catalog__command *command) {
    return shard_has_options(&command->create_keyspace.options);
}

static bool creates_with_compaction(const struct catalog__command *command) {
    return command->create_keyspace.options.manual_compaction;
}

static bool creates_with_placement(const struct catalog__command *command) {
    return catalog__is_placed_creation(&command->create_keyspace);
}

static bool alters_reads(const struct catalog__command *command) {
    return (command->alter_keyspace.sets & (CATALOG_POLICY_READERS | CATALOG_POLICY_READ_AGE)) != 0;
}

static bool alters_ttl(const struct catalog__command *command) {
    return (command->alter_keyspace.sets & CATALOG_ALTER_TTL) != 0;
}

static bool alters_more_than_policy(const struct catalog__command *command) {
    return command->alter_keyspace.sets >= CATALOG_ALTER_RETENTION;
}

static bool alters_options(const struct catalog__command *command) {
    return (command->alter_keyspace.sets & CATALOG_ALTER_OPTIONS) != 0;
}

static bool alters_compaction(const struct catalog__command *command) {
    return (command->alter_keyspace.sets & CATALOG_ALTER_COMPACTION) != 0 ||
           command->alter_keyspace.options.manual_compaction;
}

static bool limits_deliveries(const struct catalog__command *command) {
    return command->alter_topic.settings.deliveries_max != 0;
}

static bool changes_revocations(const struct catalog__command *command) {
    return command->access.step == CATALOG_REVOCATION_ADD ||
           command->access.step == CATALOG_REVOCATION_REMOVE;
}

static bool restores_token(const struct catalog__command *command) {
    return command->access.step == CATALOG_TOKEN_RESTORE;
}

static bool changes_home_states(const struct catalog__command *command) {
    const struct catalog_set_homes *homes = &command->set_homes;
    return (homes->restored | homes->opened | homes->frozen_heir) != 0;
}

// The first row that a command does not meet rejects it.
static const struct requirement {
    enum catalog_command_kind kind;
    uint32_t version;
    const char *subject;                                      // the start of the message
    bool (*applies)(const struct catalog__command *command);  // NULL = always
} REQUIREMENTS[] = {
    {CATALOG_REGISTER_NODE, 9, "registering a node certificate requires", has_certificate},
    {CATALOG_REGISTER_NODE, 12, "advertising a service requires", has_services},
    {CATALOG_CREATE_KEYSPACE, 12, "a strict keyspace requires", creates_strict},
    {CATALOG_CREATE_KEYSPACE, 11, "an active-active keyspace requires", creates_homes},
    {CATALOG_CREATE_KEYSPACE, 10, "a default TTL requires", creates_with_ttl},
    {CATALOG_CREATE_KEYSPACE, 12, "setting provenance or a limit requires", creates_with_options},
    {CATALOG_CREATE_KEYSPACE, 13, "setting the compaction mode requires", creates_with_compaction},
    {CATALOG_CREATE_KEYSPACE, 11, "creating a keyspace with a placement policy requires",
     creates_with_placement},
    {CATALOG_ALTER_KEYSPACE, 11, "setting read regions or a maximum read age requires",
     alters_reads},
    {CATALOG_ALTER_KEYSPACE, 10, "a default TTL requires", alters_ttl},
    {CATALOG_ALTER_KEYSPACE, 8, "changing the name or retention requires", alters_more_than_policy},
    {CATALOG_ALTER_KEYSPACE, 6, "a placement policy requires", NULL},
    {CATALOG_ALTER_KEYSPACE, 12, "setting provenance or a limit requires", alters_options},
    {CATALOG_ALTER_KEYSPACE, 13, "setting the compaction mode requires", alters_compaction},
    {CATALOG_RETIRE_KEYSPACE, 7, "deleting or restoring a keyspace requires", NULL},
    {CATALOG_SET_HOMES, 11, "an active-active keyspace requires", NULL},
    {CATALOG_SET_HOMES, 12, "naming an heir requires", changes_home_states},
    {CATALOG_CREATE_TOPIC, 3, "topics require", NULL},
    {CATALOG_ALTER_TOPIC, 4, "topic settings require", NULL},
    {CATALOG_ALTER_TOPIC, 11, "deliveries_max requires", limits_deliveries},
    {CATALOG_DELETE_TOPIC, 11, "deleting a topic requires", NULL},
    {CATALOG_SET_NODE_STATE, 6, "draining or decommissioning a node requires", NULL},
    {CATALOG_STEER_SHARDS, 6, "automatic placement requires", NULL},
    {CATALOG_TAKE_ID, 6, "splitting a shard requires", NULL},
    {CATALOG_REPORT_SPLIT, 6, "splitting a shard requires", NULL},
    {CATALOG_MERGE, 11, "merging shards requires", NULL},
    {CATALOG_RECOVER_SHARD, 7, "unsafe recovery requires", NULL},
    {CATALOG_RECOVER_RANGES, 12, "this recovery requires", NULL},
    {CATALOG_CHANGE_ACCESS, 12, "revoking a certificate requires", changes_revocations},
    {CATALOG_CHANGE_ACCESS, 11, "restoring a token requires", restores_token},
    {CATALOG_CHANGE_ACCESS, 9, "access control requires", NULL},
    {CATALOG_CHANGE_JOB, 13, "a job requires", NULL},
    {CATALOG_ADD_EPOCH, 13, "an epoch requires", NULL},
};

// The settings that came later than SET itself, which needs version 6.
static const uint8_t SETTING_VERSIONS[CATALOG_KEY_COUNT] = {
    [CATALOG_KEY_KEYSPACES_KEEP_MS] = 7,
    [CATALOG_KEY_AUTH] = 9,
    [CATALOG_KEY_RANGES_BUSY_PERCENT] = 11,
    [CATALOG_KEY_RANGES_BUSY_MS] = 11,
    [CATALOG_KEY_MERGES] = 11,
    [CATALOG_KEY_RANGES_COLD_MS] = 11,
    [CATALOG_KEY_DETOURS] = 12,
};

// --- Before and after a command

static enum status check_settings(const struct catalog *self, const struct catalog_set *command,
                                  struct err *err) {
    uint32_t version = 6;
    for (uint32_t i = 0; i < command->count; i++) {
        const uint32_t needed = SETTING_VERSIONS[command->items[i].key];
        if (needed > version) { version = needed; }
    }
    return catalog__check_version(self, version, "this cluster setting requires", err);
}

static bool is_about_catalog_group(const struct catalog__command *command) {
    const struct shard_id shard = command->kind == CATALOG_PLACE_SHARD ? command->place_shard.shard
                                  : command->kind == CATALOG_CANCEL_SHARD
                                      ? command->cancel_shard.shard
                                      : command->report_shard.shard;
    return shard_id_equal(shard, SHARD_CATALOG);
}

static bool swaps_homes(const struct catalog *self, const struct catalog_alter_keyspace *command) {
    const struct catalog_keyspace *holder = catalog__name_holder(self, command);
    return (command->sets & CATALOG_ALTER_NAME) != 0 && holder != NULL &&
           holder->id == command->replaced &&
           (shard_is_home(holder->id) || shard_is_home(command->keyspace));
}

static enum status check_command(const struct catalog *self, const struct catalog__command *command,
                                 struct err *err) {
    for (size_t i = 0; i < sizeof(REQUIREMENTS) / sizeof(REQUIREMENTS[0]); i++) {
        const struct requirement *it = &REQUIREMENTS[i];
        if (it->kind != command->kind || (it->applies != NULL && !it->applies(command))) {
            continue;
        }
        const enum status st = catalog__check_version(self, it->version, it->subject, err);
        if (st != STATUS_OK) { return st; }
    }
    if (command->kind == CATALOG_SET) { return check_settings(self, &command->set, err); }
    if (self->cluster_version < 6 && is_about_catalog_group(command)) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "shard: the catalog's replicas are fixed");
    }
    if (self->cluster_version < 12 && command->kind == CATALOG_ALTER_KEYSPACE &&
        swaps_homes(self, &command->alter_keyspace)) {
        return catalog__refuse_home_swap(err);
    }
    return STATUS_OK;
}

static void restrict_inputs(struct catalog *self, struct catalog__command *command) {
    // A deletion could not rename the keyspace.
    if (self->cluster_version < 11 && command->retire.step == CATALOG_RETIRE_DELETE) {
        command->retire.name[0] = '\0';
    }
    if (self->cluster_version >= 12) { return; }
    // Keyspaces did not record when they were named.
    self->applying = HLC_ZERO;
    // A swap became a rename if the name was free.
    struct catalog_alter_keyspace *alter = &command->alter_keyspace;
    if (catalog_keyspace_or_home(self, slice_from_string(alter->name)) == NULL) {
        alter->replaced_version = 0;
    }
}

static void revert_defaults(const struct catalog *self, struct catalog_keyspace *created) {
    if (self->cluster_version < 6) { created->policy = (struct catalog_policy){.version = 0}; }
    if (self->cluster_version < 8) { created->retention_ms = 0; }
    if (self->cluster_version < 11) { created->restored = false; }
}

// Timestamp slots came with version 12. An upgrade to 13 also repairs those of a catalog that an
// earlier release has rebuilt at 12.
static void update_slots(struct catalog *self, bool was_raised) {
    for (uint32_t i = 0; i < self->node_count; i++) {
        if (self->cluster_version < 12) {
            self->nodes[i].slot_shift = 0;
        } else if (was_raised && !MUTANT(SLOT_NOT_UPGRADED)) {
            catalog__assign_slot(self, &self->nodes[i]);
        }
    }
}

enum status catalog__legacy_dispatch(struct catalog *self, struct catalog__command *command,
                                     uint64_t *out_id, struct catalog_receipt *out_receipt,
                                     struct err *err) {
    const uint32_t before = self->cluster_version;
    ASSERT(before < CLUSTER_VERSION_MIN);
    enum status st = check_command(self, command, err);
    if (st != STATUS_OK) { return st; }
    restrict_inputs(self, command);
    st = catalog__dispatch(self, command, out_id, out_receipt, err);
    if (st != STATUS_OK) { return st; }
    if (command->kind == CATALOG_CREATE_KEYSPACE) {
        revert_defaults(self,
                        &self->keyspaces[catalog__keyspace_position(self, (uint32_t)*out_id)]);
    }
    update_slots(self, command->kind == CATALOG_RAISE_VERSION && self->cluster_version > before);
    return STATUS_OK;
}

// --- Differences within a command

// A new shard got replicas only on live nodes.
bool catalog__legacy_uses_only_live_nodes(const struct catalog *self) {
    return self->cluster_version < 6;
}

// A decommissioned node kept its place in the list.
bool catalog__legacy_keeps_former_nodes(const struct catalog *self) {
    return self->cluster_version < 7;
}

// Most voters of a new shard could be on nodes that were down.
bool catalog__legacy_creates_without_quorum(const struct catalog *self) {
    return self->cluster_version < 12;
}

// A learner that an abandoned move had left behind was not removed.
bool catalog__legacy_keeps_stray_learners(const struct catalog *self) {
    return self->cluster_version < 12;
}

// A new home was open at once, and a removed one was erased at once. The rights that it had
// inherited also stayed listed under its number, which was harmless, since it never returned.
bool catalog__legacy_lacks_home_states(const struct catalog *self) {
    return self->cluster_version < 12;
}

// --- Encodings

bool catalog__legacy_predates_replace(const struct catalog *self) {
    return self->cluster_version < 12;
}

uint8_t catalog__legacy_unknown_delta_flags(uint32_t cluster_version) {
    return (cluster_version < 7 ? DELTA_REMOVES : 0) | (cluster_version < 9 ? DELTA_ACCESS : 0) |
           (cluster_version < 11 ? DELTA_FORGOTTEN : 0) |
           (cluster_version < 13 ? DELTA_EPOCHS | DELTA_JOBS : 0);
}

bool catalog__legacy_digest_omits_version(const struct catalog *self) {
    return self->cluster_version <= CATALOG_LEGACY_FIRST_VERSION;
}

// --- Rebuilding a cluster that is still migrating

// Before version 6, a member of the catalog's group cannot learn that it has been removed.
enum status catalog_legacy_check_survivors(const struct catalog *self, uint32_t count,
                                           struct err *err) {
    if (count <= 1 || self->cluster_version >= 6) { return STATUS_OK; }
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "below cluster version 6, only one node can be kept: save the others' data "
                   "with `kv export --rescue`, stop them, and add them to --gone");
}

void catalog__legacy_upgrade(struct catalog *self) {
    if (self->cluster_version >= CLUSTER_VERSION_MIN) { return; }
    self->cluster_version = CLUSTER_VERSION_MIN;
    update_slots(self, true);
}

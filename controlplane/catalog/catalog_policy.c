// SPDX-License-Identifier: Apache-2.0
// The policy of a keyspace is a part of its record. A policy may name regions without nodes: they
// may come later, and until then the shards stay where they are.
#include "controlplane/catalog/catalog_internal.h"
#include "controlplane/catalog/catalog_options.h"
#include "dataplane/base/assert.h"
#include "dataplane/shard/shard_keyspace.h"
#include "txn/command/command_expiry.h"

#include <string.h>

enum {
    HAS_READ_FIELDS = 0x80,  // in the byte of the survival goal
    READ_FIELDS = CATALOG_POLICY_READERS | CATALOG_POLICY_READ_AGE,
    POLICY_FIELDS = (CATALOG_ALTER_RETENTION - 1) | READ_FIELDS,
};

uint32_t catalog_keyspace_voters(const struct catalog_keyspace *keyspace) {
    return keyspace->policy.voters != 0 ? keyspace->policy.voters : keyspace->replicas;
}

const char *catalog_survive_name(enum catalog_survive survive) {
    static const char *const names[CATALOG_SURVIVE_COUNT] = {"auto", "node", "zone", "region"};
    ASSERT(survive < CATALOG_SURVIVE_COUNT);
    return names[survive];
}

struct slice catalog__next_region(const char **list) {
    const struct slice name = slice_make(*list, strcspn(*list, ","));
    *list = (*list)[name.size] == ',' ? *list + name.size + 1 : NULL;
    return name;
}

uint32_t catalog_region_place(const char *list, struct slice region) {
    for (uint32_t i = 0; list != NULL && *list != '\0' && i < CATALOG_REGIONS_MAX; i++) {
        if (slice_equal(catalog__next_region(&list), region)) { return i; }
    }
    return CATALOG_REGIONS_MAX;
}

static bool has_read_fields(const struct catalog_policy *policy) {
    return policy->readers[0] != '\0' || policy->former_readers[0] != '\0' ||
           policy->max_read_age_ms != 0;
}

void catalog__policy_encode(struct codec_writer *w, const struct catalog_policy *policy) {
    codec_put_u8(w, (uint8_t)policy->voters);
    codec_put_u8(w, (uint8_t)(policy->survive | (has_read_fields(policy) ? HAS_READ_FIELDS : 0)));
    catalog__put_text(w, policy->allowed, sizeof(policy->allowed));
    catalog__put_text(w, policy->leaders, sizeof(policy->leaders));
    if (!has_read_fields(policy)) { return; }
    catalog__put_text(w, policy->readers, sizeof(policy->readers));
    catalog__put_text(w, policy->former_readers, sizeof(policy->former_readers));
    codec_put_varint(w, policy->max_read_age_ms);
}

void catalog__policy_decode(struct codec_reader *r, struct catalog_policy *out) {
    out->voters = codec_get_u8(r);
    const uint8_t survive = codec_get_u8(r);
    out->survive = (enum catalog_survive)(survive & ~HAS_READ_FIELDS);
    catalog__get_text(r, out->allowed, sizeof(out->allowed));
    catalog__get_text(r, out->leaders, sizeof(out->leaders));
    if (out->voters > SHARD_REPLICAS_MAX || out->survive >= CATALOG_SURVIVE_COUNT) {
        codec_fail(r);
    }
    if ((survive & HAS_READ_FIELDS) == 0) { return; }
    catalog__get_text(r, out->readers, sizeof(out->readers));
    catalog__get_text(r, out->former_readers, sizeof(out->former_readers));
    out->max_read_age_ms = codec_get_varint(r);
    if (!has_read_fields(out)) { codec_fail(r); }
}

void catalog_alter_keyspace_encode(struct codec_writer *w,
                                   const struct catalog_alter_keyspace *self) {
    codec_put_u8(w, CATALOG_ALTER_KEYSPACE);
    codec_put_u32(w, self->keyspace);
    codec_put_varint(w, self->sets);
    catalog__policy_encode(w, &self->policy);
    if ((self->sets & CATALOG_ALTER_RETENTION) != 0) { codec_put_varint(w, self->retention_ms); }
    if ((self->sets & CATALOG_ALTER_TTL) != 0) { codec_put_varint(w, self->ttl_ms); }
    if ((self->sets & CATALOG_ALTER_OPTIONS) != 0) { catalog__options_encode(w, &self->options); }
    if ((self->sets & CATALOG_ALTER_NAME) == 0) { return; }
    catalog__put_text(w, self->name, sizeof(self->name));
    codec_put_u32(w, self->replaced);
    codec_put_u64(w, self->deletion.since.v);
    catalog__put_text(w, self->deletion.by, sizeof(self->deletion.by));
    if (self->replaced_version != 0) { codec_put_u64(w, self->replaced_version); }
}

void catalog__alter_keyspace_decode(struct codec_reader *r, struct catalog_alter_keyspace *out) {
    *out = (struct catalog_alter_keyspace){.keyspace = codec_get_u32(r)};
    const uint64_t sets = codec_get_varint(r);
    if (sets >= UINT64_C(2) * CATALOG_ALTER_COMPACTION) { codec_fail(r); }
    out->sets = (uint16_t)sets;
    catalog__policy_decode(r, &out->policy);
    if ((out->sets & CATALOG_ALTER_RETENTION) != 0) { out->retention_ms = codec_get_varint(r); }
    if ((out->sets & CATALOG_ALTER_TTL) != 0) { out->ttl_ms = codec_get_varint(r); }
    if ((out->sets & CATALOG_ALTER_OPTIONS) != 0) { out->options = catalog__options_decode(r); }
    if ((out->sets & CATALOG_ALTER_NAME) == 0) { return; }
    catalog__get_text(r, out->name, sizeof(out->name));
    out->replaced = codec_get_u32(r);
    out->deletion.since.v = codec_get_u64(r);
    catalog__get_text(r, out->deletion.by, sizeof(out->deletion.by));
    if (codec_remaining(r) == 0) { return; }
    out->replaced_version = codec_get_u64(r);
    if (out->replaced_version == 0) { codec_fail(r); }
}

// Appends the regions of `list` that are in neither `except` nor `out`, as far as they fit.
static void append_regions(const char *list, const char *except, char out[CATALOG_REGIONS_SIZE]) {
    while (list != NULL && *list != '\0') {
        const struct slice name = catalog__next_region(&list);
        size_t size = strlen(out);
        if (catalog_region_place(except, name) < CATALOG_REGIONS_MAX ||
            catalog_region_place(out, name) < CATALOG_REGIONS_MAX ||
            size + (size > 0) + name.size >= CATALOG_REGIONS_SIZE) {
            continue;
        }
        if (size > 0) { out[size++] = ','; }
        memcpy(out + size, name.data, name.size);
        out[size + name.size] = '\0';
    }
}

// A descriptor does not say who placed a learner, so the policy remembers the regions it has left.
static void set_readers(struct catalog_policy *policy, const char readers[CATALOG_REGIONS_SIZE]) {
    char former[CATALOG_REGIONS_SIZE] = "";
    append_regions(policy->readers, readers, former);
    append_regions(policy->former_readers, readers, former);
    memcpy(policy->former_readers, former, sizeof(former));
    memcpy(policy->readers, readers, sizeof(policy->readers));
}

void catalog__note_manual_learners(struct catalog *self, const struct catalog_place_shard *place) {
    const struct shard_descriptor *shard = catalog_shard(self, place->shard);
    const struct slice start = bytes_slice(shard->start);
    for (uint32_t i = 0; i < place->target_count && start.size >= SHARD_KEYSPACE_PREFIX_SIZE; i++) {
        const struct shard_target *target = &place->targets[i];
        const struct shard_replica *member = shard_descriptor_replica(shard, target->node);
        const struct catalog_node *node = catalog_node(self, target->node);
        const struct catalog_keyspace *held = catalog_keyspace_by_key(self, start);
        if (target->role != SHARD_LEARNER || (member != NULL && member->role == SHARD_LEARNER) ||
            node == NULL || held == NULL ||
            catalog_region_place(held->policy.former_readers, slice_from_string(node->region)) ==
                CATALOG_REGIONS_MAX) {
            continue;
        }
        struct catalog_keyspace keyspace = *held;
        memset(keyspace.policy.former_readers, 0, CATALOG_REGIONS_SIZE);
        append_regions(held->policy.former_readers, node->region, keyspace.policy.former_readers);
        keyspace.version = ++self->version;
        const enum status st = catalog__put_keyspace(self, &keyspace);
        ASSERT(st == STATUS_OK);
    }
}

static struct catalog_policy merged(struct catalog_policy policy,
                                    const struct catalog_alter_keyspace *command) {
    const struct catalog_policy *given = &command->policy;
    if ((command->sets & CATALOG_POLICY_VOTERS) != 0) { policy.voters = given->voters; }
    if ((command->sets & CATALOG_POLICY_SURVIVE) != 0) { policy.survive = given->survive; }
    if ((command->sets & CATALOG_POLICY_ALLOWED) != 0) {
        memcpy(policy.allowed, given->allowed, sizeof(policy.allowed));
    }
    if ((command->sets & CATALOG_POLICY_LEADERS) != 0) {
        memcpy(policy.leaders, given->leaders, sizeof(policy.leaders));
    }
    if ((command->sets & CATALOG_POLICY_READERS) != 0) { set_readers(&policy, given->readers); }
    if ((command->sets & CATALOG_POLICY_READ_AGE) != 0) {
        policy.max_read_age_ms = given->max_read_age_ms;
    }
    return policy;
}

enum status catalog__check_regions(const char *field, const char *list, const char *within,
                                   struct err *err) {
    for (const char *at = list; *at != '\0'; at++) {
        if (*at > ' ' && *at <= '~') { continue; }
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "%s: only printable ASCII without spaces is allowed", field);
    }
    const char *rest = list[0] == '\0' ? NULL : list;
    for (uint32_t i = 0; rest != NULL; i++) {
        const struct slice name = catalog__next_region(&rest);
        if (name.size == 0 || i == CATALOG_REGIONS_MAX || catalog_region_place(list, name) != i) {
            return err_set(err, STATUS_INVALID_ARGUMENT,
                           "%s: expected 1 to %d distinct names, separated by commas", field,
                           CATALOG_REGIONS_MAX);
        }
        if (within[0] != '\0' && catalog_region_place(within, name) == CATALOG_REGIONS_MAX) {
            return err_set(err, STATUS_INVALID_ARGUMENT,
                           "%s: %.*s matches none of the regions allowed by the policy", field,
                           (int)name.size, (const char *)name.data);
        }
    }
    return STATUS_OK;
}

static enum status check_read_fields(const struct catalog_policy *policy, struct err *err) {
    const uint64_t age_ms = policy->max_read_age_ms;
    if (age_ms != 0 && (age_ms < CATALOG_READ_AGE_MS_MIN || age_ms > CATALOG_READ_AGE_MS_MAX)) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "max_read_age: must be from 1 s to 24 h");
    }
    return catalog__check_regions("read_regions", policy->readers, "", err);
}

enum status catalog_policy_check(const struct catalog_policy *policy, struct err *err) {
    if (policy->voters > SHARD_REPLICAS_MAX || (policy->voters != 0 && policy->voters % 2 == 0)) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "voters: %u is not an odd number from 1 to %d",
                       policy->voters, SHARD_REPLICAS_MAX);
    }
    enum status st = catalog__check_regions("regions", policy->allowed, "", err);
    if (st == STATUS_OK) { st = check_read_fields(policy, err); }
    return st != STATUS_OK
               ? st
               : catalog__check_regions("leaders", policy->leaders, policy->allowed, err);
}

const struct catalog_keyspace *catalog__name_holder(const struct catalog *catalog,
                                                    const struct catalog_alter_keyspace *self) {
    const struct catalog_keyspace *holder =
        catalog_keyspace_or_home(catalog, slice_from_string(self->name));
    return holder != NULL &&
                   shard_keyspace_serial(holder->id) != shard_keyspace_serial(self->keyspace)
               ? holder
               : NULL;
}

// Clients follow the name, and would not notice that its guarantees have changed.
static bool weakens(uint32_t old, uint32_t replacement) {
    return (shard_is_strict(old) && !shard_is_strict(replacement)) ||
           (shard_has_records(old) && !shard_has_records(replacement));
}

enum status catalog__refuse_home_swap(struct err *err) {
    return err_set(
        err, STATUS_FAILED_PRECONDITION,
        "an active-active keyspace cannot replace or be replaced, because its regions "
        "cannot switch atomically; use `backup restore --replace`, or delete the old keyspace "
        "and rename the new one");
}

static enum status check_name(const struct catalog *catalog,
                              const struct catalog_alter_keyspace *self, struct err *err) {
    const struct catalog_keyspace *holder = catalog__name_holder(catalog, self);
    if (catalog_keyspace_shown(catalog, self->keyspace) == NULL) {
        return err_set(err, STATUS_NOT_FOUND, "the keyspace was deleted");
    }
    if (holder != NULL && holder->id != self->replaced) {
        return err_set(err, STATUS_ALREADY_EXISTS, "another keyspace is called \"%s\"", self->name);
    }
    if (holder != NULL && weakens(holder->id, self->keyspace)) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "%s is a %s keyspace, but its replacement is not; to give that up, delete "
                       "it first, then rename the replacement and add the grants again",
                       self->name, shard_has_records(holder->id) ? "record" : "strict");
    }
    // A restore has checked that no home keeps accepting writes, or has the order to give it up.
    const bool restores = shard_is_staging(catalog_keyspace_by_id(catalog, self->keyspace)->name);
    if (holder != NULL && !restores &&
        (shard_is_home(holder->id) || shard_is_home(self->keyspace))) {
        return catalog__refuse_home_swap(err);
    }
    if (holder != NULL && self->replaced_version != 0 &&
        holder->version != self->replaced_version) {
        return err_set(err, STATUS_FAILED_PRECONDITION, "keyspace %s was modified concurrently",
                       holder->name);
    }
    // A swap and its undo expect the name to be taken.
    if (self->replaced_version != 0 &&
        catalog_keyspace_or_home(catalog, slice_from_string(self->name)) == NULL) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "keyspace %s was renamed or deleted concurrently; see `keyspace list`",
                       self->name);
    }
    return catalog__check_base_name(catalog, self->keyspace, self->name, err);
}

enum status catalog_ttl_check(uint64_t ttl_ms, struct err *err) {
    if (ttl_ms <= COMMAND_TTL_MS_MAX) { return STATUS_OK; }
    return err_set(err, STATUS_INVALID_ARGUMENT, "ttl: must be at most 10 years");
}

enum status catalog_alter_keyspace_check(const struct catalog *catalog,
                                         const struct catalog_alter_keyspace *self,
                                         struct err *err) {
    if (self->ttl_ms != 0 && shard_has_records(self->keyspace)) {
        return catalog__refuse_record_ttl(err);
    }
    enum status st =
        (self->sets & CATALOG_ALTER_TTL) != 0 ? catalog_ttl_check(self->ttl_ms, err) : STATUS_OK;
    if (st == STATUS_OK && (self->sets & CATALOG_ALTER_OPTIONS) != 0) {
        st = catalog__options_check(&self->options, err);
    }
    if (st == STATUS_OK &&
        ((self->sets & CATALOG_ALTER_COMPACTION) != 0 || self->options.manual_compaction)) {
        st = catalog__compaction_check(shard_has_records(self->keyspace), err);
    }
    if (st != STATUS_OK) { return st; }
    const struct catalog_keyspace *held = catalog_keyspace_by_id(catalog, self->keyspace);
    if (held == NULL) { return err_set(err, STATUS_NOT_FOUND, "no such keyspace"); }
    if (self->retention_ms > CATALOG_RETENTION_MS_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "retention: must be at most 10 years");
    }
    st = (self->sets & CATALOG_ALTER_NAME) != 0 ? check_name(catalog, self, err) : STATUS_OK;
    if (st != STATUS_OK) { return st; }
    const struct catalog_policy policy = merged(held->policy, self);
    if (shard_is_home(held->id)) {
        // No list of regions suits all homes.
        const bool moves_all = (self->sets & CATALOG_ALTER_ALL_HOMES) != 0 &&
                               (self->sets & CATALOG_POLICY_ALLOWED) != 0;
        st = catalog__check_home_settings(moves_all ? NULL : held->policy.allowed, &policy,
                                          self->ttl_ms, err);
    }
    return st != STATUS_OK ? st : catalog_policy_check(&policy, err);
}

static void free_name(struct catalog *self, const struct catalog_alter_keyspace *command) {
    const struct catalog_keyspace *holder = catalog__name_holder(self, command);
    if (holder == NULL) { return; }
    struct catalog_keyspace deleted = *holder;
    deleted.deletion = command->deletion;
    deleted.version = deleted.deletion.version = self->version;
    const enum status st = catalog__put_shared(self, &deleted);
    ASSERT(st == STATUS_OK);
    // Applications continue with what takes the keyspace's place, after a restore above all.
    catalog__move_grants(self, shard_keyspace_serial(deleted.id),
                         shard_keyspace_serial(command->keyspace));
}

// The same policy again is a change too: it ends the cooldown of shards that were placed by hand.
static void set_policy(struct catalog *self, const struct catalog_alter_keyspace *command) {
    const bool all = (command->sets & CATALOG_ALTER_ALL_HOMES) != 0;
    const struct shard_homes siblings = catalog_siblings(self, command->keyspace);
    for (uint32_t i = 0; i < siblings.count; i++) {
        if (!all && siblings.keyspaces[i] != command->keyspace) { continue; }
        struct catalog_policy *policy =
            &self->keyspaces[catalog__keyspace_position(self, siblings.keyspaces[i])].policy;
        *policy = merged(*policy, command);
        policy->version = self->version;
    }
}

enum status catalog__apply_alter_keyspace(struct catalog *self,
                                          const struct catalog_alter_keyspace *command,
                                          struct err *err) {
    enum status st = catalog_alter_keyspace_check(self, command, err);
    if (st != STATUS_OK) { return st; }
    self->version++;
    if ((command->sets & ~CATALOG_ALTER_ALL_HOMES) == 0 || (command->sets & POLICY_FIELDS) != 0) {
        set_policy(self, command);
    }
    struct catalog_keyspace keyspace = *catalog_keyspace_by_id(self, command->keyspace);
    keyspace.version = self->version;
    if ((command->sets & CATALOG_ALTER_RETENTION) != 0) {
        keyspace.retention_ms = command->retention_ms;
    }
    if ((command->sets & CATALOG_ALTER_TTL) != 0) { keyspace.ttl_ms = command->ttl_ms; }
    bool swaps = false;
    if ((command->sets & CATALOG_ALTER_NAME) != 0) {
        const struct catalog_keyspace *holder = catalog__name_holder(self, command);
        swaps = holder != NULL;
        if (holder != NULL) { catalog__options_inherit(&keyspace.options, holder); }
        free_name(self, command);
        memcpy(keyspace.name, command->name, sizeof(keyspace.name));
    }
    catalog__options_alter(&keyspace.options, command);
    st = catalog__put_shared(self, &keyspace);
    if (st == STATUS_OK && swaps) { catalog__move_jobs(self, command->replaced); }
    return st;
}

// SPDX-License-Identifier: Apache-2.0
// Design: intent and fact are two fields of one descriptor. PLACE writes what is wanted (targets),
// REPORT what the shard's own log says (members): the shard is right about its members even when
// nobody wanted them. An operation is therefore no object with a life of its own but "targets are
// there and are not reached yet", which every leader of the shard can take up from any point.
//
// CANCEL is an intent, too: the members that were there before the operation. So it may cross the
// operation's next step in flight, and the worst that follows is a step more. Given again after it
// crossed the change of the voters, it makes the voters there are the targets: whatever is waited
// for, two orders to cancel end it.
//
// The members of SHARD_CATALOG itself are the driver's alone (STEER_SHARDS).
#include "controlplane/catalog/catalog_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/minmax.h"

// --- Encoding -----------------------------------------------------------------------------------

static void put_node(struct codec_writer *w, struct node_id node) {
    codec_put_u32(w, node.v);
}

static struct node_id get_node(struct codec_reader *r) {
    return (struct node_id){codec_get_u32(r)};
}

void catalog_place_shard_encode(struct codec_writer *w, const struct catalog_place_shard *self) {
    codec_put_u8(w, CATALOG_PLACE_SHARD);
    codec_put_varint(w, self->shard.v);
    codec_put_varint(w, self->config_epoch);
    codec_put_varint(w, self->target_count);
    for (uint32_t i = 0; i < self->target_count; i++) {
        put_node(w, self->targets[i].node);
        codec_put_u8(w, (uint8_t)self->targets[i].role);
    }
}

void catalog__place_shard_decode(struct codec_reader *r, struct catalog_place_shard *out) {
    enum { TARGET_SIZE = 5 };
    out->shard.v = codec_get_varint(r);
    out->config_epoch = codec_get_varint(r);
    uint64_t count = codec_get_count(r, TARGET_SIZE);
    if (count > SHARD_REPLICAS_MAX) {
        codec_fail(r);
        return;
    }
    for (uint64_t i = 0; i < count; i++) {
        out->targets[i].node = get_node(r);
        out->targets[i].role = (enum shard_role)codec_get_u8(r);
    }
    out->target_count = (uint32_t)count;
}

void catalog_cancel_shard_encode(struct codec_writer *w, const struct catalog_cancel_shard *self) {
    codec_put_u8(w, CATALOG_CANCEL_SHARD);
    codec_put_varint(w, self->shard.v);
}

void catalog__cancel_shard_decode(struct codec_reader *r, struct catalog_cancel_shard *out) {
    out->shard.v = codec_get_varint(r);
}

void catalog_report_shard_encode(struct codec_writer *w, const struct catalog_report_shard *self) {
    codec_put_u8(w, CATALOG_REPORT_SHARD);
    codec_put_varint(w, self->shard.v);
    codec_put_varint(w, self->config_epoch);
    put_node(w, self->leader);
    codec_put_varint(w, self->replica_count);
    for (uint32_t i = 0; i < self->replica_count; i++) {
        const struct shard_replica *replica = &self->replicas[i];
        put_node(w, replica->node);
        codec_put_u8(w, (uint8_t)replica->role);
        codec_put_u8(w, replica->outgoing);
        codec_put_varint(w, replica->incarnation);
    }
}

void catalog__report_shard_decode(struct codec_reader *r, struct catalog_report_shard *out) {
    enum { REPLICA_SIZE_MIN = 7 };
    out->shard.v = codec_get_varint(r);
    out->config_epoch = codec_get_varint(r);
    out->leader = get_node(r);
    uint64_t count = codec_get_count(r, REPLICA_SIZE_MIN);
    if (count > SHARD_MEMBERS_MAX) {
        codec_fail(r);
        return;
    }
    for (uint64_t i = 0; i < count; i++) {
        struct shard_replica *replica = &out->replicas[i];
        replica->node = get_node(r);
        replica->role = (enum shard_role)codec_get_u8(r);
        uint8_t outgoing = codec_get_u8(r);
        if (outgoing > 1) { codec_fail(r); }
        replica->outgoing = outgoing == 1;
        replica->incarnation = codec_get_varint(r);
    }
    out->replica_count = (uint32_t)count;
}

// --- PLACE --------------------------------------------------------------------------------------

// What a target says of itself and of the ones before it.
static enum status check_target(const struct catalog_place_shard *command, uint32_t i,
                                struct err *err) {
    const struct shard_target *target = &command->targets[i];
    if (target->role != SHARD_VOTER && target->role != SHARD_LEARNER) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "targets[%u].role: %u is neither voter nor learner", i,
                       (unsigned)target->role);
    }
    for (uint32_t j = 0; j < i; j++) {
        if (node_id_equal(command->targets[j].node, target->node)) {
            return err_set(err, STATUS_INVALID_ARGUMENT,
                           "targets[%u].node: node %u is listed twice", i, target->node.v);
        }
    }
    return STATUS_OK;
}

static enum status check_target_node(const struct catalog *self,
                                     const struct shard_descriptor *shard,
                                     const struct shard_target *target, struct err *err) {
    const struct catalog_node *node = catalog_node(self, target->node);
    if (node == NULL) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "targets: node %u is unknown", target->node.v);
    }
    if (node->state == CATALOG_NODE_DECOMMISSIONED) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "targets: node %u was decommissioned",
                       target->node.v);
    }
    const bool closed = node->state == CATALOG_NODE_DRAINED || node->state == CATALOG_NODE_LEAVING;
    if (closed && !shard_descriptor_has_node(shard, node->id)) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "targets: node %u is %s", target->node.v,
                       catalog_node_state_name(node->state));
    }
    return catalog__check_home_target(self, shard, node, err);
}

static enum status check_targets(const struct catalog *self, const struct shard_descriptor *shard,
                                 const struct catalog_place_shard *command, struct err *err) {
    if (command->target_count > SHARD_REPLICAS_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "targets: got %u nodes; at most %d are allowed", command->target_count,
                       SHARD_REPLICAS_MAX);
    }
    uint32_t voters = 0;
    for (uint32_t i = 0; i < command->target_count; i++) {
        enum status st = check_target(command, i, err);
        if (st == STATUS_OK) { st = check_target_node(self, shard, &command->targets[i], err); }
        if (st != STATUS_OK) { return st; }
        voters += command->targets[i].role == SHARD_VOTER;
    }
    if (voters % 2 == 0) {
        // An even group needs a larger majority than one voter less, and survives no more failures.
        // Nor is it needed on the way: a change goes from odd to odd in one joint step.
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "targets: got %u voters; an odd number is required, because an even number "
                       "adds no fault tolerance",
                       voters);
    }
    return STATUS_OK;
}

bool catalog_place_shard_is_current(const struct shard_descriptor *shard,
                                    const struct catalog_place_shard *command) {
    if (shard->target_count != command->target_count) { return false; }
    for (uint32_t i = 0; i < command->target_count; i++) {
        const struct shard_target *held = shard_descriptor_target(shard, command->targets[i].node);
        if (held == NULL || held->role != command->targets[i].role) { return false; }
    }
    return true;
}

static void set_targets(struct shard_descriptor *shard, const struct catalog_place_shard *command,
                        uint64_t targets_epoch) {
    shard->target_count = command->target_count;
    for (uint32_t i = 0; i < command->target_count; i++) {
        shard->targets[i] = command->targets[i];
    }
    shard->targets_epoch = targets_epoch;
}

static enum status find_shard(const struct catalog *self, struct shard_id id,
                              const struct shard_descriptor **out, struct err *err) {
    *out = catalog__shard(self, id);
    if (*out == NULL) {
        return err_set(err, STATUS_NOT_FOUND, "shard: there is no shard %llu",
                       (unsigned long long)id.v);
    }
    if (shard_id_equal(id, SHARD_CATALOG)) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "shard: the catalog's replicas are placed automatically");
    }
    return STATUS_OK;
}

static enum status check_place(const struct catalog *catalog, const struct shard_descriptor *shard,
                               const struct catalog_place_shard *self, struct err *err) {
    struct shard_recovery order;
    if (shard_recovery_is_pending(shard, &order)) {
        return err_set(err, STATUS_FAILED_PRECONDITION, "shard: node %u is recovering it",
                       order.survivor.v);
    }
    const enum status st = check_targets(catalog, shard, self, err);
    if (st != STATUS_OK || catalog_place_shard_is_current(shard, self)) { return st; }
    if (shard->target_count > 0 || shard_descriptor_is_joint(shard)) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "shard: an operation has been in progress since config_epoch %llu; wait for "
                       "it to finish, or cancel it",
                       (unsigned long long)shard->targets_epoch);
    }
    if (self->config_epoch != shard->config_epoch) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "config_epoch: expected %llu, but the shard is at %llu",
                       (unsigned long long)self->config_epoch,
                       (unsigned long long)shard->config_epoch);
    }
    struct shard_descriptor wanted = *shard;  // keys are borrowed
    set_targets(&wanted, self, shard->config_epoch);
    if (shard_descriptor_is_reached(&wanted)) {
        return err_set(err, STATUS_ALREADY_EXISTS, "targets: the shard already has these members");
    }
    return STATUS_OK;
}

enum status catalog_place_shard_check(const struct catalog *catalog,
                                      const struct catalog_place_shard *self, struct err *err) {
    const struct shard_descriptor *shard = NULL;
    const enum status st = find_shard(catalog, self->shard, &shard, err);
    if (st == STATUS_OK && shard->merge != SHARD_MERGE_NONE) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "shard: it is merging into its left neighbor, whose members it follows");
    }
    return st == STATUS_OK ? check_place(catalog, shard, self, err) : st;
}

// Puts a changed copy of a held shard in its place, under the next version.
static void replace_shard(struct catalog *self, struct shard_descriptor *changed) {
    self->version++;
    changed->map_version = self->version;
    struct shard_descriptor owned = {.id = {0}};
    shard_descriptor_copy(&owned, changed);
    enum status st = catalog__put_shard(self, &owned);
    ASSERT(st == STATUS_OK);  // it was there before
    shard_descriptor_deinit(&owned);
}

enum status catalog__apply_place(struct catalog *self, const struct catalog_place_shard *command,
                                 struct err *err) {
    enum status st = catalog_place_shard_check(self, command, err);
    if (st != STATUS_OK) { return st; }
    const struct shard_descriptor *shard = catalog__shard(self, command->shard);
    if (catalog_place_shard_is_current(shard, command)) {
        MARK("catalog.place.repeated");
        return STATUS_OK;
    }
    struct shard_descriptor changed = *shard;
    set_targets(&changed, command, shard->config_epoch);
    replace_shard(self, &changed);
    return STATUS_OK;
}

// --- CANCEL -------------------------------------------------------------------------------------

// A cancel crossed the change of the voters: those that the operation brought vote. What is left of
// the former ones is no group to go back to, and those that went may be gone for good, so waiting
// for them could last for ever. The shard stays with the voters that it has.
static bool has_entered(const struct shard_descriptor *shard) {
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        const struct shard_replica *replica = &shard->replicas[i];
        const bool came = replica->incarnation > shard->targets_epoch;
        if (came && replica->role == SHARD_VOTER) { return true; }
    }
    return false;
}

static enum status cancel_move(struct catalog *self, const struct shard_descriptor *shard,
                               struct err *err) {
    if (shard->target_count == 0) {
        return err_set(err, STATUS_FAILED_PRECONDITION, "shard: no operation is under way");
    }
    const bool entered = has_entered(shard);
    uint32_t voters = 0;
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        voters += shard->replicas[i].role == SHARD_VOTER;
    }
    if (shard_descriptor_is_joint(shard) || voters % 2 == 0) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "shard: too late to cancel; the voters are already changing");
    }
    // There may be more members than targets: all voters stay, and as many others as fit.
    struct catalog_place_shard back = {.shard = shard->id};
    uint32_t others = SHARD_REPLICAS_MAX - voters;
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        const struct shard_replica *replica = &shard->replicas[i];
        const bool voter = replica->role == SHARD_VOTER;
        if (!voter && (replica->incarnation > shard->targets_epoch || others == 0)) { continue; }
        others -= !voter;
        back.targets[back.target_count++] = (struct shard_target){replica->node, replica->role};
    }
    if (catalog_place_shard_is_current(shard, &back)) { return STATUS_OK; }
    struct shard_descriptor changed = *shard;
    set_targets(&changed, &back, entered ? shard->config_epoch : shard->targets_epoch);
    replace_shard(self, &changed);
    return STATUS_OK;
}

static bool only_drops_learners(const struct shard_descriptor *shard) {
    uint32_t kept = 0;
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        const struct shard_replica *member = &shard->replicas[i];
        const struct shard_target *target = shard_descriptor_target(shard, member->node);
        if (member->role != (target != NULL ? target->role : SHARD_LEARNER)) { return false; }
        kept += target != NULL;
    }
    return kept == shard->target_count;
}

// A planned merge ends even if it is too late to cancel the move that prepares it. A removal of
// learners continues, because they may be strays.
static enum status cancel(struct catalog *self, const struct shard_descriptor *shard,
                          struct err *err) {
    if (shard->merge != SHARD_MERGE_PLANNED) { return cancel_move(self, shard, err); }
    const struct shard_id id = shard->id;
    const uint64_t before = self->version;
    if (catalog__legacy_keeps_stray_learners(self) || !only_drops_learners(shard)) {
        (void)cancel_move(self, shard, NULL);
    }
    self->version = before;  // both changes get one version
    struct shard_descriptor changed = *catalog_shard(self, id);
    changed.merge = SHARD_MERGE_NONE;
    replace_shard(self, &changed);
    return STATUS_OK;
}

enum status catalog__apply_cancel(struct catalog *self, const struct catalog_cancel_shard *command,
                                  struct err *err) {
    const struct shard_descriptor *shard = NULL;
    const enum status st = find_shard(self, command->shard, &shard, err);
    if (st == STATUS_OK && shard->merge == SHARD_MERGE_CEDED) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "shard: too late to cancel the merge; the range has been handed over");
    }
    return st == STATUS_OK ? cancel(self, shard, err) : st;
}

void catalog__steer_shard(struct catalog *self, const struct shard_descriptor *shard,
                          const struct catalog_place_shard *place) {
    if (place->target_count == 0) {
        (void)cancel(self, shard, NULL);
    } else if (check_place(self, shard, place, NULL) == STATUS_OK &&
               !catalog_place_shard_is_current(shard, place)) {
        struct shard_descriptor changed = *shard;
        set_targets(&changed, place, shard->config_epoch);
        replace_shard(self, &changed);
    }
}

// --- REPORT -------------------------------------------------------------------------------------

static bool same_members(const struct shard_descriptor *shard,
                         const struct catalog_report_shard *report) {
    if (shard->replica_count != report->replica_count) { return false; }
    for (uint32_t i = 0; i < report->replica_count; i++) {
        const struct shard_replica *a = &report->replicas[i];
        const struct shard_replica *b = shard_descriptor_replica(shard, a->node);
        if (b == NULL || a->role != b->role || a->incarnation != b->incarnation ||
            a->outgoing != b->outgoing) {
            return false;
        }
    }
    return true;
}

// Members that a correct shard may report: sound, known, with a voter.
static enum status check_report(const struct catalog *self, const struct shard_descriptor *changed,
                                struct err *err) {
    bool voter = false;
    for (uint32_t i = 0; i < changed->replica_count; i++) {
        const struct shard_replica *replica = &changed->replicas[i];
        if (replica->incarnation > changed->config_epoch || replica->node.v >= self->next_node) {
            return err_set(err, STATUS_INVALID_ARGUMENT,
                           "replicas[%u]: node %u with incarnation %llu is invalid", i,
                           replica->node.v, (unsigned long long)replica->incarnation);
        }
        voter = voter || replica->role == SHARD_VOTER;
    }
    if (!voter || !shard_descriptor_check(changed)) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "replicas: invalid configuration");
    }
    return STATUS_OK;
}

static void end_when_reached(struct shard_descriptor *shard) {
    if (!shard_descriptor_is_reached(shard)) { return; }
    shard->target_count = 0;
    shard->targets_epoch = 0;
}

static bool wants_learner(const struct shard_descriptor *shard, struct node_id node) {
    if (shard->target_count > 0) {
        const struct shard_target *target = shard_descriptor_target(shard, node);
        return target != NULL && target->role == SHARD_LEARNER;
    }
    const struct shard_replica *member = shard_descriptor_replica(shard, node);
    return member != NULL && member->role == SHARD_LEARNER;
}

// A leader with an outdated catalog may resume a move that has ended, or split during one. The
// placement controller corrects the voters, but would keep that move's learner as an operator's.
void catalog__drop_stray_learners(const struct catalog *self, const struct shard_descriptor *before,
                                  struct shard_descriptor *changed) {
    ASSERT(changed->target_count == 0);
    if (catalog__legacy_keeps_stray_learners(self)) { return; }
    struct catalog_place_shard back = {.shard = changed->id};
    for (uint32_t i = 0; i < changed->replica_count; i++) {
        if (changed->replicas[i].role != SHARD_VOTER) { continue; }
        if (back.target_count == SHARD_REPLICAS_MAX) { return; }
        back.targets[back.target_count++] =
            (struct shard_target){changed->replicas[i].node, SHARD_VOTER};
    }
    bool found = false;
    for (uint32_t i = 0; i < changed->replica_count; i++) {
        const struct shard_replica *replica = &changed->replicas[i];
        if (replica->role != SHARD_LEARNER) { continue; }
        if (!wants_learner(before, replica->node)) {
            found = true;
        } else if (back.target_count < SHARD_REPLICAS_MAX) {
            back.targets[back.target_count++] = (struct shard_target){replica->node, SHARD_LEARNER};
        }
    }
    if (found) {
        set_targets(changed, &back, min_u64(before->config_epoch, changed->config_epoch));
    }
}

enum status catalog__apply_report(struct catalog *self, const struct catalog_report_shard *command,
                                  struct err *err) {
    const struct shard_descriptor *shard = NULL;
    enum status st = find_shard(self, command->shard, &shard, err);
    if (shard == NULL) { return st; }  // the group of the catalog reports too
    struct shard_recovery order;
    if (shard_recovery_is_pending(shard, &order) && command->config_epoch < order.epoch) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "shard: this configuration was superseded by an unsafe recovery");
    }
    struct shard_descriptor changed = *shard;
    if (command->config_epoch == shard->config_epoch && same_members(shard, command)) {
        // An operation whose targets are the present members: one that was cancelled in time.
        end_when_reached(&changed);
        if (changed.target_count == shard->target_count) { return STATUS_OK; }
    } else if (command->config_epoch <= shard->config_epoch) {
        MARK("catalog.report.late");
        return STATUS_OK;
    } else {
        changed.config_epoch = command->config_epoch;
        changed.replica_count = command->replica_count;
        for (uint32_t i = 0; i < command->replica_count; i++) {
            changed.replicas[i] = command->replicas[i];
        }
        st = check_report(self, &changed, err);
        if (st != STATUS_OK) { return st; }
        if (shard_descriptor_has_node(&changed, command->leader)) {
            changed.leader = command->leader;
        }
        end_when_reached(&changed);
        if (shard->target_count == 0) { catalog__drop_stray_learners(self, shard, &changed); }
    }
    replace_shard(self, &changed);
    return STATUS_OK;
}

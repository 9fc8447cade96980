// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/call.h"
#include "api/tools/backup/homes/backup_homes_internal.h"
#include "api/tools/backup/live/backup_live.h"
#include "api/tools/backup/staging/backup_staging.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"

#include <string.h>

// --- Fences

struct fence {
    uint32_t restore;
    uint64_t run;
    bool is_raised;
    uint64_t frozen;
    struct backup_plan plan;
};

#define FENCE(name) LIGHTCONE__V1__FENCE_ACTION__FENCE_ACTION_##name

// Sends the restore, run and plan of *fence, and replaces it with the response.
static enum status call_fence(const struct session *home, Lightcone__V1__FenceAction action,
                              struct fence *fence, struct err *err) {
    ARENA_SCOPE;
    Lightcone__V1__KeyspaceFenceRequest request = LIGHTCONE__V1__KEYSPACE_FENCE_REQUEST__INIT;
    Lightcone__V1__KeyspaceFenceResponse *response = NULL;
    struct buf note;
    buf_init(&note, TEXT_BUF_MAX);
    backup_plan_encode(&fence->plan, &note);
    request.keyspace_id = home->keyspace;
    request.action = action;
    request.restore = fence->restore;
    request.run = fence->run;
    request.note = (ProtobufCBinaryData){note.size, note.data};
    const enum status st = retain_fence(home, &request, &response, err);
    buf_deinit(&note);
    if (st != STATUS_OK) { return st; }
    *fence = (struct fence){response->restore, response->run, response->fenced,
                            .frozen = response->frozen};
    (void)!backup_plan_decode(slice_make(response->note.data, response->note.len), &fence->plan,
                              &(struct err){0});
    return STATUS_OK;
}

// The note replaces the one with the home's lineage, which is still needed after an interruption.
static struct fence fence_of(const struct backup_home_handover *self, size_t place) {
    const uint32_t staging = self->to->to->items[0].id;
    return (struct fence){shard_keyspace_serial(staging), self->homes[place].run,
                          .plan = {.target = staging, .lineage = self->homes[place].lineage}};
}

static enum status raise_fence(struct backup_home_handover *self, size_t place, struct err *err) {
    const struct session home = backup_home_session(self->to->session, &self->old->items[place]);
    struct fence fence = fence_of(self, place);
    const enum status st = call_fence(&home, FENCE(FENCE), &fence, err);
    if (st != STATUS_OK) { return st; }
    if (!fence.is_raised) {
        return err_set(
            err, STATUS_FAILED_PRECONDITION,
            "this restore was partly aborted: finish that with --abort, and start again");
    }
    self->homes[place].run = fence.run;
    self->homes[place].frozen = fence.frozen;
    self->frozen = max_u64(self->frozen, fence.frozen);
    return STATUS_OK;
}

void backup_home_handover_release(const struct backup_home_handover *self) {
    for (size_t i = 0; i < self->old->count; i++) {
        const struct session home = backup_home_session(self->to->session, &self->old->items[i]);
        struct fence fence = fence_of(self, i);
        struct err err;
        if (fence.run == 0 || call_fence(&home, FENCE(ABORT), &fence, &err) == STATUS_OK) {
            continue;
        }
        cli_warn(self->to->cli,
                 "warning: the replaced %s stays fenced: %s; if you undelete it, run "
                 "`lightcone backup restore --into NAME --abort`",
                 self->old->items[i].name, err.message);
    }
}

enum status backup_home_handover_abort(const struct session *home, bool *lifted, struct err *err) {
    struct fence fence = {0};
    const enum status st = call_fence(home, FENCE(LOOK), &fence, err);
    if (st != STATUS_OK || !fence.is_raised || !shard_is_home(fence.plan.target)) { return st; }
    *lifted = true;
    // In a staging home, the plan must count as stored.
    return call_fence(home, fence.plan.target == home->keyspace ? FENCE(FINISH) : FENCE(ABORT),
                      &fence, err);
}

// --- Copying

// Copies a home's outcomes since the last call and, once it is fenced, its messages.
static enum status copy(struct backup_home_handover *self, size_t place, struct err *err) {
    struct backup_old_home *old = &self->homes[place];
    const struct session home = backup_home_session(self->to->session, &self->old->items[place]);
    struct backup_manifest now = {.timestamp = old->frozen,
                                  .records.outcomes_after = old->copied_until};
    enum status st = backup_describe(&home, &now, err);
    if (st == STATUS_OK && old->frozen == 0) { st = backup_pin(&home, &now, err); }
    if (st == STATUS_OK) {
        struct backup_manifest state = now;  // notes that there is no journal
        struct store_source *records = backup_records_of(&home, &state);
        struct store_source *outcomes = backup_records_outcomes(records);
        st = backup_home_import(self->to, &now, old->frozen != 0 ? records : outcomes, err);
        outcomes->close(outcomes);
        records->close(records);
        // A pin that cannot be released expires.
        if (now.pin != 0) { (void)!retain_release(&home, now.pin, &(struct err){0}); }
    }
    old->copied_until = now.timestamp;
    backup_manifest_deinit(&now);
    return st;
}

// Reads an old home's fence. UNAVAILABLE means that only --swap gets past it.
static enum status inspect_home(const struct backup_home_handover *self, size_t place,
                                uint32_t staging, struct fence *out, struct err *err) {
    const struct backup_home *home = &self->old->items[place];
    const struct session session = backup_home_session(self->to->session, home);
    *out = (struct fence){0};
    const enum status st =
        home->reachable ? call_fence(&session, FENCE(LOOK), out, err) : STATUS_UNAVAILABLE;
    // After an unsafe recovery, the fence may be impossible to lift.
    if (st == STATUS_FAILED_PRECONDITION) { return STATUS_UNAVAILABLE; }
    if (!out->is_raised || out->restore == shard_keyspace_serial(staging)) { return st; }
    // Unlike an in-place restore, a handover can be aborted at any point.
    return err_set(
        err, shard_is_home(out->plan.target) ? STATUS_FAILED_PRECONDITION : STATUS_UNAVAILABLE,
        "another restore has fenced %s: resume it with its original options, or use --abort",
        home->name);
}

static enum status begin_home(struct backup_home_handover *self, size_t place, struct err *err) {
    const struct backup_home *home = &self->old->items[place];
    struct fence fence;
    enum status st = inspect_home(self, place, self->to->to->items[0].id, &fence, err);
    if (st == STATUS_OK && !fence.is_raised) { st = copy(self, place, err); }
    self->homes[place].is_serving = st == STATUS_OK;
    self->homes[place].lineage = fence.plan.lineage;
    if (!self->source->spec.swap || !backup_is_unavailable(st)) { return st; }
    cli_warn(self->to->cli,
             "warning: %s is unavailable, so its current outbox messages and transaction "
             "outcomes stay in the replaced keyspace",
             home->name);
    return STATUS_OK;
}

// --- Lineage

// An empty cluster id stands for this cluster.
static uint32_t identity(const struct backup_home_handover *self, const char *cluster_id,
                         uint32_t keyspace) {
    struct backup_manifest of = {.keyspace_id = keyspace};
    memcpy(of.cluster_id, cluster_id[0] != '\0' ? cluster_id : self->cluster_id,
           sizeof(of.cluster_id));
    return backup_staging_source(&of);
}

static struct backup_home source_home(const struct backup_home_handover *self, size_t place) {
    const struct backup_manifest *of = self->source->spec.of;
    ASSERT(place <= self->source->count);
    return place < self->source->count ? self->source->items[place].home
                                       : backup_home_named(of->keyspace_id, of->keyspace);
}

// A recovery may have rolled back the outbox of a detached home.
static bool has_complete_outbox(const struct backup_home_handover *self, size_t place) {
    return self->homes[place].is_serving && !self->old->items[place].detached;
}

// Returns the time up to which the old homes have, or have delivered, the messages of an outbox.
static uint64_t superseded_until(const struct backup_home_handover *self, uint32_t source) {
    uint64_t until = 0;
    for (size_t i = 0; i < self->old->count; i++) {
        const struct backup_lineage *lineage = &self->homes[i].lineage;
        if (!has_complete_outbox(self, i)) { continue; }
        if (identity(self, self->cluster_id, self->old->items[i].id) == source) {
            return UINT64_MAX;
        }
        for (size_t k = 0; k < lineage->count; k++) {
            if (lineage->items[k].source == source) {
                until = max_u64(until, lineage->items[k].until);
            }
        }
    }
    return until;
}

// A home is erased once its outbox is empty, or some time after it was removed by force.
static enum status find_drained(const struct backup_home_handover *self, struct err *err) {
    ARENA_SCOPE;
    const struct lookup lookup = {.deleted = true, .retry_ms = CALL_RETRY_MS};
    const Lightcone__V1__KeyspaceListResponse *list = lookup_list(self->to->session, lookup, err);
    if (list == NULL) { return err->status; }
    uint32_t existing = 0;
    for (size_t i = 0; i < list->n_keyspaces + self->old->count; i++) {
        const uint32_t id = i < list->n_keyspaces ? list->keyspaces[i]->id
                                                  : self->old->items[i - list->n_keyspaces].id;
        if (shard_keyspace_serial(id) == shard_keyspace_serial(self->old->items[0].id)) {
            existing |= 1U << backup_home_index(id);
        }
    }
    self->to->drained = ~existing;
    return STATUS_OK;
}

// Leaving an ancestor out can only cause a redelivery, of which the restore warns.
static void add_ancestor(struct backup_lineage *self, struct backup_ancestor ancestor) {
    size_t at = 0;
    while (at < self->count && self->items[at].source != ancestor.source) {
        at++;
    }
    if (at == BACKUP_LINEAGE_MAX || ancestor.until <= self->items[at].until) { return; }
    self->items[at] = ancestor;
    self->count += at == self->count;
}

// The source comes first, because it is the most likely to be restored again.
static struct backup_lineage lineage_of(const struct backup_home_handover *self, size_t place) {
    struct backup_lineage lineage = {0};
    for (size_t i = 0; i <= self->source->count; i++) {
        const struct backup_home home = source_home(self, i);
        if (backup_home_records_index(self->to, home.region) != place) { continue; }
        const uint32_t source = identity(self, self->source->spec.of->cluster_id, home.id);
        add_ancestor(&lineage, (struct backup_ancestor){
                                   source, self->source->imported[backup_home_index(home.id)]});
    }
    for (size_t i = 0; i < self->old->count; i++) {
        const struct backup_home *home = &self->old->items[i];
        if (!has_complete_outbox(self, i) ||
            backup_home_records_index(self->to, home->region) != place) {
            continue;
        }
        add_ancestor(&lineage, (struct backup_ancestor){identity(self, self->cluster_id, home->id),
                                                        self->homes[i].frozen});
        for (size_t k = 0; k < self->homes[i].lineage.count; k++) {
            add_ancestor(&lineage, self->homes[i].lineage.items[k]);
        }
    }
    return lineage;
}

// --- The steps

enum status backup_home_handover_check(const struct backup_home_handover *self, const char *staging,
                                       struct err *err) {
    uint32_t id = 0;
    enum status st = lookup_keyspace(self->to->session, staging, &id, err);
    for (size_t i = 0; i < self->old->count && st == STATUS_OK; i++) {
        st = inspect_home(self, i, id, &(struct fence){0}, err);
        if (self->source->spec.swap && backup_is_unavailable(st)) { st = STATUS_OK; }
    }
    return st;
}

// The load may have taken hours. The swap checks this too, but fails with the target fenced.
static enum status check_same_homes(const struct backup_home_handover *self, struct err *err) {
    const char *target = self->source->spec.into;
    struct backup_homes now;
    const enum status st = backup_home_list(self->to->session, target, &now, err);
    bool is_same = now.count == self->old->count;
    for (size_t i = 0; i < now.count && is_same; i++) {
        is_same = now.items[i].id == self->old->items[i].id;
    }
    if (st != STATUS_OK || is_same) { return st; }
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "keyspace %s was renamed, replaced or given other homes during the restore: "
                   "resume with the regions chosen at the start, or abort and start again",
                   target);
}

enum status backup_home_handover_begin(struct backup_home_handover *self, struct err *err) {
    const struct backup_manifest *of = self->source->spec.of;
    enum status st = backup_origin_fetch(self->to->session, self->cluster_id, err);
    for (size_t i = 0; i < self->old->count && st == STATUS_OK; i++) {
        st = begin_home(self, i, err);
    }
    if (st != STATUS_OK || self->old->count == 0) { return st; }
    self->to->replaces = true;
    for (size_t i = 0; i <= self->source->count; i++) {
        const uint32_t id = source_home(self, i).id;
        const uint64_t until = superseded_until(self, identity(self, of->cluster_id, id));
        self->to->superseded[backup_home_index(id)] = until;
        self->is_related |= until != 0;
    }
    const bool is_own_past =
        !backup_is_foreign(of, self->cluster_id) &&
        shard_keyspace_serial(self->old->items[0].id) == shard_keyspace_serial(of->keyspace_id);
    return is_own_past ? find_drained(self, err) : STATUS_OK;
}

enum status backup_home_handover_finish(struct backup_home_handover *self, struct err *err) {
    enum status st = self->old->count > 0 ? check_same_homes(self, err) : STATUS_OK;
    for (size_t i = 0; i < self->old->count && st == STATUS_OK; i++) {
        if (self->homes[i].is_serving) { st = raise_fence(self, i, err); }
    }
    for (size_t i = 0; i < self->old->count && st == STATUS_OK; i++) {
        if (self->homes[i].is_serving) { st = copy(self, i, err); }
    }
    for (size_t i = 0; i < self->to->to->count && st == STATUS_OK; i++) {
        const struct session home = backup_home_session(self->to->session, &self->to->to->items[i]);
        self->plan.lineage = lineage_of(self, i);
        st = backup_resume_record(&home, self->plan, err);
    }
    return st;
}

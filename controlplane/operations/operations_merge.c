// SPDX-License-Identifier: Apache-2.0
// Each round derives the next step of a merge from the catalog. Only timers and the last refusal
// are kept here, so a new catalog leader resumes the merge at any point.
#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/operations/operations.h"
#include "controlplane/operations/operations_internal.h"
#include "dataplane/base/array.h"
#include "dataplane/base/mem.h"
#include "dataplane/shard/shard_keyspace.h"
#include "txn/command/command_meta.h"

#include <inttypes.h>
#include <stdio.h>

#define RETRY_NS       (OPERATIONS_SECOND / 2)
#define BLOCKED_NS_MAX (60 * OPERATIONS_SECOND)
#define PLANNED_NS_MAX (3600 * OPERATIONS_SECOND)  // includes copying the replicas
#define REFUSAL_NS     (5 * OPERATIONS_SECOND)     // after a retry was due; another node drives
enum { BACKOFF_PAUSES = 4 };

// A planned merge that this node has driven.
struct operations_merge {
    struct shard_id right;
    int64_t planned_ns;
    int64_t progress_ns;  // when it was last seen moving
    int64_t asked_ns;
    int64_t retry_ns;
    bool asking;
    uint8_t timeouts;
    char refusal[OPERATIONS_STEP_SIZE];
};

static struct operations_merge *find(const struct operations *self, struct shard_id right) {
    for (uint32_t i = 0; i < self->merge_count; i++) {
        if (shard_id_equal(self->merges[i].right, right)) { return &self->merges[i]; }
    }
    return NULL;
}

static struct operations_merge *find_or_add(struct operations *self, struct shard_id right) {
    struct operations_merge *found = find(self, right);
    if (found != NULL) { return found; }
    ARRAY_RESERVE(self->merges, self->merge_count, self->merge_capacity, 8);
    self->merges[self->merge_count] =
        (struct operations_merge){right, .planned_ns = self->now_ns, .progress_ns = self->now_ns};
    return &self->merges[self->merge_count++];
}

void operations__forget_merges(struct operations *self) {
    for (uint32_t i = self->merge_count; i > 0; i--) {
        struct operations_merge *merge = &self->merges[i - 1];
        const struct shard_descriptor *right = catalog_shard(self->catalog, merge->right);
        if (merge->asking || (right != NULL && right->merge == SHARD_MERGE_PLANNED)) { continue; }
        *merge = self->merges[--self->merge_count];
    }
}

// --- Members ------------------------------------------------------------------------------------

static bool is_moving(const struct shard_descriptor *shard) {
    return shard->target_count > 0 || shard_descriptor_is_joint(shard);
}

// Returns the members that the shard will have once its move is complete.
static uint64_t destination(const struct operations_view *view,
                            const struct shard_descriptor *shard, enum shard_role role) {
    if (shard->target_count == 0) { return operations__members(view, shard, role); }
    uint64_t set = 0;
    for (uint32_t i = 0; i < shard->target_count; i++) {
        if (shard->targets[i].role != role) { continue; }
        set |= operations__set_of(view, shard->targets[i].node);
    }
    return set;
}

// Plans to give `shard` the members of `model`. The cause is NONE if it has them.
static void follow(const struct operations_view *view, const struct shard_descriptor *shard,
                   const struct shard_descriptor *model, struct operations_plan *out) {
    const uint64_t voters = operations__members(view, shard, SHARD_VOTER);
    const uint64_t learners = operations__members(view, shard, SHARD_LEARNER);
    *out = (struct operations_plan){.voters = destination(view, model, SHARD_VOTER),
                                    .learners = destination(view, model, SHARD_LEARNER)};
    if (out->voters == voters && out->learners == learners) { return; }
    out->cause = OPERATIONS_CAUSE_MERGE;
    out->blocked = true;
    const uint64_t members = out->voters | out->learners;
    bool busy = false;
    for (uint64_t rest = members & ~(voters | learners); rest != 0; rest &= rest - 1) {
        const struct operations_place *place = &view->places[operations__first(rest)];
        busy = busy || place->incoming >= OPERATIONS_INCOMING_MAX;
        if (place->refusal == NULL) { continue; }
        (void)snprintf(out->why, sizeof(out->why), "node %" PRIu32 " cannot receive a replica: %s",
                       place->node->id.v, place->refusal);
        return;
    }
    if (operations__count(members) > SHARD_REPLICAS_MAX ||
        operations__count(out->voters) % 2 == 0 ||
        !shard_margin_allows(operations__tally_now(view, shard),
                             operations__tally(view, out->voters))) {
        (void)snprintf(out->why, sizeof(out->why),
                       "shard %" PRIu64 " cannot safely take the members of shard %" PRIu64,
                       shard->id.v, model->id.v);
        return;
    }
    out->blocked = false;
    out->ready = !busy || shard->merge != SHARD_MERGE_PLANNED;  // a ceded range cannot wait
    (void)snprintf(out->why, sizeof(out->why), "it is queued to move to the same nodes");
}

static bool needs_repair(const struct operations_view *view, const struct shard_descriptor *shard) {
    struct operations_desired desired;
    operations__desired(view, shard, &desired);
    for (uint32_t i = 0; i < shard->replica_count; i++) {
        const uint64_t node = operations__set_of(view, shard->replicas[i].node);
        if (node == 0 || desired.unfit[operations__first(node)] > OPERATIONS_CAUSE_POLICY) {
            return true;
        }
    }
    return false;
}

static const struct shard_descriptor *left_of(const struct operations *self,
                                              const struct shard_descriptor *right) {
    return catalog_shard_before(self->catalog, bytes_slice(right->start));
}

// Returns why the pair must not merge now, or NULL.
static const char *obstacle(const struct operations_view *view,
                            const struct shard_descriptor *right) {
    const struct operations *self = view->operations;
    const struct shard_descriptor *left = left_of(self, right);
    const struct shard_descriptor *next = catalog_right_neighbor(self->catalog, right);
    const struct catalog_keyspace *keyspace = operations__keyspace(self, right);
    if (catalog_keyspace_is_deleted(keyspace)) { return "the keyspace is deleted"; }
    if (shard_is_staging(keyspace->name)) { return "the keyspace is being restored"; }
    if (keyspace->options.manual_compaction && command_key_is_reserved(bytes_slice(right->start)) &&
        !command_key_is_reserved(bytes_slice(left->start))) {
        return "etcd's leases need a shard of their own, unless the keyspace has --compaction auto";
    }
    if (left->merge == SHARD_MERGE_CEDED || (next != NULL && next->merge == SHARD_MERGE_CEDED)) {
        return "an adjacent merge must finish first";
    }
    if (needs_repair(view, left) || needs_repair(view, right)) {
        return "a replica is on a dead, full or leaving node, and must be replaced first";
    }
    if (operations__added_outside(view, right, destination(view, left, SHARD_VOTER),
                                  destination(view, left, SHARD_LEARNER)) != NULL) {
        return "the left shard has a replica outside the keyspace's --regions, which must move "
               "first";
    }
    return NULL;
}

enum status operations__check_merge(const struct operations_view *view,
                                    const struct shard_descriptor *right, struct err *err) {
    const struct operations *self = view->operations;
    const enum status st = catalog_plan_merge_check(self->catalog, right->id, right->epoch, err);
    if (st != STATUS_OK || right->merge != SHARD_MERGE_NONE) { return st; }
    const struct shard_descriptor *left = left_of(self, right);
    const uint64_t mib =
        operations__shard(self, left->id)->mib + operations__shard(self, right->id)->mib;
    if (catalog_setting(self->catalog, CATALOG_KEY_SPLITS) != 0 &&
        mib > catalog_setting(self->catalog, CATALOG_KEY_RANGES_SIZE_MAX_MB)) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "the merged shard would exceed ranges.size_max_mb and split again");
    }
    struct operations_plan plan;
    follow(view, right, left, &plan);
    const char *why = obstacle(view, right);
    if (why == NULL && plan.blocked) { why = plan.why; }
    return why == NULL ? STATUS_OK : err_set(err, STATUS_FAILED_PRECONDITION, "%s", why);
}

enum status operations_check_merge(const struct operations *self,
                                   const struct shard_descriptor *right, struct err *err) {
    struct operations_view *view = operations__view(self);
    const enum status st = operations__check_merge(view, right, err);
    mem_free(view);
    return st;
}

// --- Requests to cede ---------------------------------------------------------------------------

static void ask(const struct operations *self, struct operations_merge *merge,
                struct operations_orders *orders) {
    if (self->now_ns < merge->retry_ns || orders->cede_count == OPERATIONS_MERGES_MAX) { return; }
    merge->asking = true;
    merge->asked_ns = self->now_ns;
    orders->cedes[orders->cede_count++] = (struct operations_cede){merge->right, merge->timeouts};
}

void operations_cede_answered(struct operations *self, struct shard_id shard, enum status status,
                              struct slice detail, uint64_t now_ns) {
    struct operations_merge *merge = find_or_add(self, shard);
    const int64_t took_ns = (int64_t)now_ns - merge->asked_ns;
    merge->asking = false;
    merge->retry_ns = (int64_t)now_ns + RETRY_NS;
    if (status == STATUS_OK) {
        merge->progress_ns = (int64_t)now_ns;
        merge->refusal[0] = '\0';
        return;
    }
    if (status == STATUS_ABORTED_RETRY) {
        if (merge->timeouts < UINT8_MAX) { merge->timeouts++; }
        // The call may also have waited for a leader, which paused nothing.
        const int64_t most_ns = operations__setting_ns(self, CATALOG_KEY_RANGES_PAUSE_MAX_MS) +
                                merge->timeouts * OPERATIONS_SECOND;
        merge->retry_ns += BACKOFF_PAUSES * (took_ns < most_ns ? took_ns : most_ns);
    }
    if (status == STATUS_DEADLINE_EXCEEDED) {
        detail = SLICE_LITERAL("timed out; both shards need a leader with a quorum");
    }
    if (detail.size == 0) { detail = slice_from_string(status_text(status)); }
    (void)snprintf(merge->refusal, sizeof(merge->refusal), "%.*s", (int)detail.size,
                   (const char *)detail.data);
}

void operations_add_refusals(const struct operations *self,
                             struct operations_heartbeat *heartbeat) {
    for (uint32_t i = 0; i < self->merge_count && heartbeat->step_count < OPERATIONS_STEPS_MAX;
         i++) {
        const struct operations_merge *merge = &self->merges[i];
        const bool current = merge->asking || self->now_ns < merge->retry_ns + REFUSAL_NS;
        if (merge->refusal[0] == '\0' || !current) { continue; }
        struct operations_step *step = &heartbeat->steps[heartbeat->step_count++];
        step->shard = merge->right;
        (void)snprintf(step->text, sizeof(step->text), "%s", merge->refusal);
    }
}

// --- A round ------------------------------------------------------------------------------------

static void advance_planned(const struct operations_round *round,
                            const struct shard_descriptor *left,
                            const struct shard_descriptor *right) {
    struct operations *self = round->operations;
    struct operations_merge *merge = find_or_add(self, right->id);
    if (merge->asking) { return; }
    struct operations_plan plan;
    follow(round->view, right, left, &plan);
    const bool moving = is_moving(left) || is_moving(right);
    if (moving || (plan.cause != OPERATIONS_CAUSE_NONE && !plan.blocked)) {
        merge->progress_ns = self->now_ns;
    }
    const bool overdue = self->now_ns - merge->progress_ns > BLOCKED_NS_MAX ||
                         self->now_ns - merge->planned_ns > PLANNED_NS_MAX;
    if (obstacle(round->view, right) != NULL || overdue) {
        operations__order(round, right, &(struct operations_plan){.cause = OPERATIONS_CAUSE_MERGE});
    } else if (!moving && plan.ready) {
        operations__order(round, right, &plan);
    } else if (!moving && plan.cause == OPERATIONS_CAUSE_NONE) {
        ask(self, merge, round->orders);
    }
}

// Returns one of the nodes, preferring an unreachable one.
static uint64_t least_useful(uint64_t nodes, uint64_t alive) {
    return operations__bit(operations__first((nodes & ~alive) != 0 ? nodes & ~alive : nodes));
}

// Replaces just enough voters of the right shard to put it on a live quorum of the left one.
static void follow_quorum(const struct operations_round *round, const struct shard_descriptor *left,
                          const struct shard_descriptor *right) {
    const struct operations_view *view = round->view;
    uint64_t alive = 0;
    uint64_t eligible = 0;
    for (uint32_t i = 0; i < view->count; i++) {
        alive |= view->places[i].alive ? operations__bit(i) : 0;
        eligible |= view->places[i].refusal == NULL ? operations__bit(i) : 0;
    }
    const uint64_t wanted = operations__members(view, left, SHARD_VOTER) & alive;
    const uint64_t before = operations__members(view, right, SHARD_VOTER);
    uint64_t voters = before;
    while (2 * operations__count(voters & wanted) <= operations__tally_now(view, left).voters) {
        const uint64_t candidates = wanted & eligible & ~voters;
        if (candidates == 0 || (voters & ~wanted) == 0) { return; }
        voters &= ~least_useful(voters & ~wanted, alive);
        voters |= operations__bit(operations__first(candidates));
    }
    if (voters != before && operations__count(voters) % 2 == 1 &&
        shard_margin_allows(operations__tally_now(view, right), operations__tally(view, voters))) {
        const struct operations_plan plan = {.cause = OPERATIONS_CAUSE_MERGE, .voters = voters};
        operations__order(round, right, &plan);
    }
}

// The range is unavailable until the members are equal. So if the right shard cannot follow, for
// example onto a drained node, the left one moves instead. If neither can, a quorum will do.
static void advance_ceded(const struct operations_round *round, const struct shard_descriptor *left,
                          const struct shard_descriptor *right) {
    if (is_moving(right)) { return; }
    struct operations_plan plan;
    follow(round->view, right, left, &plan);
    if (plan.ready) { operations__order(round, right, &plan); }
    if (!plan.blocked || is_moving(left) || left->merge != SHARD_MERGE_NONE) { return; }
    const uint32_t voters = operations__count(plan.voters);
    follow(round->view, left, right, &plan);
    if (plan.ready && operations__count(plan.voters) >= voters) {
        operations__order(round, left, &plan);
    } else if (catalog_merge_is_stalled(round->operations->catalog, right)) {
        follow_quorum(round, left, right);
    }
}

void operations__advance_merges(const struct operations_round *round) {
    const struct operations *self = round->operations;
    const struct catalog_steer *ordered = &round->orders->steer;
    for (uint32_t i = 0; i < catalog_shard_count(self->catalog); i++) {
        const struct shard_descriptor *right = catalog_shard_at(self->catalog, i);
        if (right->merge == SHARD_MERGE_NONE) { continue; }
        const struct shard_descriptor *left = left_of(self, right);
        if (operations__is_ordered(ordered, left->id) ||
            operations__is_ordered(ordered, right->id)) {
            continue;
        }
        (right->merge == SHARD_MERGE_PLANNED ? advance_planned : advance_ceded)(round, left, right);
    }
}

void operations__describe_merge(const struct operations_view *view,
                                const struct shard_descriptor *right, char *out, size_t size) {
    const struct operations *self = view->operations;
    const struct shard_descriptor *left = left_of(self, right);
    const bool ceded = right->merge == SHARD_MERGE_CEDED;
    struct operations_plan plan;
    follow(view, right, left, &plan);
    const char *why = ceded ? "waiting to be absorbed" : operations__step(self, right->id);
    const char *remedy = "";
    if (shard_margin(operations__tally_now(view, left)) < 0 ||
        shard_margin(operations__tally_now(view, right)) < 0) {
        why = "one of them has lost its quorum";
    } else if (is_moving(left) || is_moving(right)) {
        why = operations__step(self, is_moving(right) ? right->id : left->id);
        if (why == NULL) { why = "replicas are moving"; }
    } else if (plan.cause != OPERATIONS_CAUSE_NONE) {
        why = plan.why;
        if (ceded && plan.blocked) { remedy = "; if this persists, add a node"; }
    }
    (void)snprintf(out, size, "shard %" PRIu64 " %s shard %" PRIu64 ": %s%s", right->id.v,
                   ceded ? "has ceded its range to" : "is merging into", left->id.v,
                   why != NULL ? why : "waiting for its leader to cede the range", remedy);
}

// SPDX-License-Identifier: Apache-2.0
// Why something waits is never stored: it is the sentence of the plan, made again when an operator
// asks, or the sentence that the shard's leader has reported in its heartbeat.
#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/operations/operations_internal.h"
#include "controlplane/operations/operations_load.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/plural.h"
#include "dataplane/base/units.h"
#include "dataplane/shard/shard_recovery.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>

#define RECENT_NS (600 * OPERATIONS_SECOND)  // for so long, a move by load stays listed
enum { LINE_SIZE = 3 * OPERATIONS_TEXT_SIZE, PLANS_MAX = 4 * OPERATIONS_WINDOW };

void operations__say(void (*listener)(void *ctx, const char *text), void *ctx, const char *format,
                     ...) {
    char text[LINE_SIZE];
    va_list list;
    va_start(list, format);
    (void)vsnprintf(text, sizeof(text), format, list);
    va_end(list);
    listener(ctx, text);
}

static const char *fault_text(const struct operations_health *health) {
    static const char *const texts[OPERATIONS_FAULT_COUNT] = {"it is healthy",
                                                              "its disk is slow to sync",
                                                              "its event loop is overloaded",
                                                              "its clock is out of sync",
                                                              "it has corrupt or unreadable data",
                                                              "its disk is full"};
    return operations_is_full(health) ? "its disk is full" : texts[health->fault];
}

// --- Shards -------------------------------------------------------------------------------------

const char *operations__step(const struct operations *self, struct shard_id shard) {
    for (uint32_t i = 0; i < self->node_count; i++) {
        const struct operations_node *node = &self->nodes[i];
        for (uint32_t k = 0; k < node->step_count; k++) {
            const bool matches = shard_id_equal(node->steps[k].shard, shard);
            if (matches && operations__is_alive(self, node->id)) { return node->steps[k].text; }
        }
    }
    return NULL;
}

static const char *step_of(const struct operations *self, struct shard_id shard) {
    const char *step = operations__step(self, shard);
    return step != NULL ? step : "its leader has not reported progress yet; see `shard show`";
}

// Returns the cause as a word, with a sentence in out->why; NULL when the shard is as it should be.
static const char *evaluate_shard(struct operations_view *view,
                                  const struct shard_descriptor *shard,
                                  struct operations_plan *out) {
    struct shard_recovery order;
    if (shard_recovery_is_pending(shard, &order)) {
        *out = (struct operations_plan){.blocked = true};
        (void)snprintf(out->why, sizeof(out->why),
                       "waiting for node %" PRIu32
                       " to confirm that it has taken over as the only voter",
                       order.survivor.v);
        return "recovering";
    }
    if (shard->target_count == 0 && !shard_descriptor_is_joint(shard)) {
        operations__plan(view, shard, out);
        return out->cause == OPERATIONS_CAUSE_NONE ? NULL : operations_cause_name(out->cause);
    }
    *out =
        (struct operations_plan){.blocked = shard_margin(operations__tally_now(view, shard)) < 0};
    (void)snprintf(out->why, sizeof(out->why), "%s",
                   out->blocked ? "it has lost its quorum" : step_of(view->operations, shard->id));
    return "moving";
}

// Returns false unless the shard has been hot for ranges.busy_ms, and waiting will not help.
static bool describe_heat(const struct operations *self, const struct shard_descriptor *shard,
                          char out[LINE_SIZE]) {
    static const char *const TEXTS[OPERATIONS_OBSTACLE_COUNT] = {
        [OPERATIONS_HOT_KEY] = "one key gets most requests",
        [OPERATIONS_SEQUENTIAL] = "the load moves through the keys in order",
        [OPERATIONS_SPANNING] = "cross-shard transactions would cost more than a split saves",
        [OPERATIONS_NO_SPARE_NODE] = "no node that may lead it is less busy",
        [OPERATIONS_DISABLED] = "the `splits` or `leaders` setting is off",
        [OPERATIONS_SHARD_LIMIT] = "the cluster has reached its shard limit"};
    const struct operations_shard *known = operations__shard(self, shard->id);
    const struct operations_usage usage = operations_usage_of(self, shard);
    if (!usage.known || TEXTS[known->report.obstacle] == NULL ||
        (int64_t)usage.hot_ns < operations__setting_ns(self, CATALOG_KEY_RANGES_BUSY_MS)) {
        return false;
    }
    (void)snprintf(out, LINE_SIZE,
                   "it uses %" PRIu32 "%% of node %" PRIu32
                   "'s shard loop and does not split, because %s; see `shard hot`",
                   usage.load / OPERATIONS_LOAD_PER_PERCENT, known->affinity.reporter.v,
                   TEXTS[known->report.obstacle]);
    return true;
}

static void explain_shard_load(const struct operations *self, const struct shard_descriptor *shard,
                               const struct operations_listener *to) {
    const struct operations_shard *known = operations__shard(self, shard->id);
    char text[LINE_SIZE];
    if (describe_heat(self, shard, text)) { to->fact(to->ctx, text); }
    if (shard->target_count == 0 && operations__describe_move(self, shard, text, sizeof(text))) {
        to->fact(to->ctx, text);
    }
    const int64_t left_ns = known->moved_ns +
                            operations__setting_ns(self, CATALOG_KEY_PLACEMENT_REST_MS) -
                            self->now_ns;
    if (known->moved && left_ns > 0 && !shard_id_equal(shard->id, SHARD_CATALOG)) {
        const bool yields =
            operations__has_load_moves(self) && !operations__is_placed_by_hand(self, shard);
        operations__say(
            to->fact, to->ctx, "it moved recently and will not be rebalanced for another %s%s",
            units_format_duration((uint64_t)left_ns, text), yields ? ", except by load" : "");
    }
}

static void explain_shard_facts(struct operations_view *view, const struct shard_descriptor *shard,
                                const struct operations_listener *to) {
    const struct operations *self = view->operations;
    const uint64_t voters = operations__members(view, shard, SHARD_VOTER);
    const struct shard_tally tally = operations__tally_now(view, shard);
    struct operations_desired desired;
    operations__desired(view, shard, &desired);
    const struct operations_score score = operations__score(view, &desired, voters);
    char exposure[OPERATIONS_TEXT_SIZE];
    if (operations__describe_exposure(view, shard, exposure)) { to->fact(to->ctx, exposure); }
    operations__say(to->fact, to->ctx, "%" PRIu32 " voter%s, %" PRIu32 " alive, %" PRIu32 " wanted",
                    tally.voters, plural(tally.voters), tally.alive, desired.voters);
    operations__say(to->fact, to->ctx, "%" PRIu32 " excess voter%s in a single %s", score.exposed,
                    plural(score.exposed), catalog_survive_name(desired.survive));
    if (memcmp(desired.rank, (uint8_t[sizeof(desired.rank)]){0}, sizeof(desired.rank)) != 0) {
        operations__say(to->fact, to->ctx, "%s voter in the preferred leader region",
                        score.away == 0 ? "it has a" : "it has no");
    }
    operations__say(to->fact, to->ctx,
                    "one-way fiber delays to the nearest quorum total at least %" PRIu64 " ms",
                    UINT64_C(10) * score.far);
    operations__say(to->fact, to->ctx, "%" PRIu32 " voter%s sharing a zone with another voter",
                    score.crowded, plural(score.crowded));
    operations__explain_readers(view, shard, to);
    for (uint64_t rest = voters; rest != 0; rest &= rest - 1) {
        const struct operations_place *place = &view->places[operations__first(rest)];
        operations__say(
            to->fact, to->ctx,
            "node %" PRIu32
            " holds %.2f times the average data size and %.2f times the average replica count",
            place->node->id.v, place->use[OPERATIONS_BY_SIZE] / view->mean[OPERATIONS_BY_SIZE],
            place->use[OPERATIONS_BY_NUMBER] / view->mean[OPERATIONS_BY_NUMBER]);
    }
    explain_shard_load(self, shard, to);
}

static bool explain_shard(struct operations_view *view, const struct shard_descriptor *shard,
                          const struct operations_listener *to) {
    struct operations_plan plan;
    const char *cause = evaluate_shard(view, shard, &plan);
    const struct shard_descriptor *right = catalog_merge_of(view->operations->catalog, shard);
    struct shard_recovery recovery;
    char move[OPERATIONS_TEXT_SIZE] = "";
    char why[LINE_SIZE];
    if (right != NULL && !shard_recovery_is_pending(shard, &recovery)) {
        cause = "merging";
        operations__describe_merge(view, right, plan.why, sizeof(plan.why));
    } else if (cause == NULL && operations__is_too_large(view->operations, shard)) {
        cause = "split";
        char size[UNITS_TEXT_SIZE];
        const uint64_t mib = operations__shard(view->operations, shard->id)->mib;
        (void)snprintf(plan.why, sizeof(plan.why),
                       "its size of %s exceeds ranges.size_max_mb; if this persists, run `shard "
                       "split` to see why",
                       units_format_size(mib << 20, size));
    } else if (shard->target_count > 0) {
        (void)operations__describe_move(view->operations, shard, move, sizeof(move));
    }
    (void)snprintf(why, sizeof(why), "%s%s%s", plan.why, move[0] != '\0' ? "; " : "", move);
    return cause == NULL ||
           to->difference(to->ctx, &(struct operations_difference){OPERATIONS_SHARD, shard->id.v,
                                                                   cause, why, false});
}

static void explain_absorbed(const struct operations *self, const struct shard_descriptor *shard,
                             const struct operations_listener *to) {
    char why[LINE_SIZE];
    (void)snprintf(why, sizeof(why), "its first key now belongs to shard %" PRIu64,
                   catalog_shard_holding(self->catalog, bytes_slice(shard->start))->id.v);
    (void)to->difference(to->ctx, &(struct operations_difference){OPERATIONS_SHARD, shard->id.v,
                                                                  "merged", why, true});
}

// --- The shards of a node or of a keyspace ------------------------------------------------------

struct summary {
    uint32_t count;
    uint32_t differ;
    uint32_t weight;  // of the example: blocked, then moving, then waiting
    bool unknown_region;
    char example[OPERATIONS_TEXT_SIZE + 32];
};

static void summarise(struct operations_view *view, const struct shard_descriptor *shard,
                      struct summary *self) {
    struct operations_plan plan;
    self->count++;
    if (self->differ == PLANS_MAX || evaluate_shard(view, shard, &plan) == NULL) { return; }
    self->differ++;
    const uint32_t weight = 1U + (shard->target_count > 0) + 2U * plan.blocked;
    if (weight <= self->weight) { return; }
    self->weight = weight;
    self->unknown_region = plan.unknown_region;
    (void)snprintf(self->example, sizeof(self->example), ". Shard %" PRIu64 ": %s", shard->id.v,
                   plan.why);
}

static bool explain_deleted(const struct operations *self, const struct catalog_keyspace *keyspace,
                            const struct operations_listener *to) {
    char why[LINE_SIZE];
    char left[UNITS_TEXT_SIZE];
    const uint64_t left_s = (operations_left_ms(self, keyspace) + 999) / 1000;
    (void)snprintf(why, sizeof(why),
                   "it is erased in %" PRIu64 " s (%s) unless you run `keyspace restore`", left_s,
                   units_format_duration(left_s * (uint64_t)OPERATIONS_SECOND, left));
    if (operations__expiry(self, keyspace) == OPERATIONS_EXPIRY_PAUSED) {
        (void)snprintf(why, sizeof(why),
                       "this removed home is kept while it is unreachable or may be the only "
                       "complete copy; run `keyspace restore` or `keyspace erase`");
    }
    return to->difference(to->ctx, &(struct operations_difference){
                                       OPERATIONS_KEYSPACE, keyspace->id, "deleted", why, true});
}

// Such a move is listed with its merge, and says nothing about the placement policy.
static bool moves_only_to_merge(const struct operations_view *view,
                                const struct shard_descriptor *shard) {
    return shard->merge != SHARD_MERGE_NONE &&
           (shard->target_count > 0 || shard_descriptor_is_joint(shard)) &&
           shard_margin(operations__tally_now(view, shard)) >= 0;
}

static bool explain_keyspace(struct operations_view *view, const struct catalog_keyspace *keyspace,
                             const struct operations_listener *to) {
    const struct operations *self = view->operations;
    if (catalog_keyspace_is_deleted(keyspace)) { return explain_deleted(self, keyspace, to); }
    struct summary summary = {0};
    for (uint32_t i = 0; i < catalog_shard_count(self->catalog); i++) {
        const struct shard_descriptor *shard = catalog_shard_at(self->catalog, i);
        if (operations__keyspace(self, shard) != keyspace) { continue; }
        if (moves_only_to_merge(view, shard)) {
            summary.count++;
        } else {
            summarise(view, shard, &summary);
        }
    }
    char why[LINE_SIZE];
    (void)snprintf(why, sizeof(why),
                   "%s%" PRIu32 " of %" PRIu32 " shards do not match the placement policy%s",
                   summary.differ == PLANS_MAX ? "at least " : "", summary.differ, summary.count,
                   summary.example);
    const char *cause = summary.unknown_region ? "region" : "policy";
    return summary.differ == 0 ||
           to->difference(to->ctx, &(struct operations_difference){
                                       OPERATIONS_KEYSPACE, keyspace->id, cause, why, false});
}

static void explain_keyspace_facts(const struct operations_view *view,
                                   const struct catalog_keyspace *keyspace,
                                   const struct operations_listener *to) {
    const struct operations *self = view->operations;
    if (catalog_keyspace_is_deleted(keyspace)) { return; }
    operations_check_voters(self, keyspace, to);
    uint32_t exposed = 0;
    uint32_t outside = 0;
    const struct catalog_node *critical = NULL;
    for (uint32_t i = 0; i < catalog_shard_count(self->catalog); i++) {
        const struct shard_descriptor *shard = catalog_shard_at(self->catalog, i);
        char text[OPERATIONS_TEXT_SIZE];
        if (operations__keyspace(self, shard) != keyspace) { continue; }
        if (critical == NULL) { critical = operations__critical_region(view, shard); }
        outside += operations__violates_regions(view, shard);
        if (operations__describe_exposure(view, shard, text) && exposed++ == 0) {
            to->fact(to->ctx, text);
        }
    }
    if (exposed == 0 && critical != NULL && catalog_keyspace_voters(keyspace) > 1) {
        operations__say(to->fact, to->ctx, "the loss of region %s would stop the keyspace",
                        critical->region[0] != '\0' ? critical->region : "(unnamed)");
    }
    if (exposed > 1) {
        operations__say(to->fact, to->ctx, "%" PRIu32 " %s the survival goal", exposed,
                        exposed == 1 ? "shard violates" : "shards violate");
    }
    if (outside > 0) {
        operations__say(to->fact, to->ctx, "%" PRIu32 " %s a replica outside --regions", outside,
                        outside == 1 ? "shard has" : "shards have");
    }
    operations_check_policy(self, keyspace, to);
}

static void describe_exodus(struct operations_view *view, struct node_id node,
                            char why[LINE_SIZE]) {
    const struct catalog *catalog = view->operations->catalog;
    struct summary summary = {0};
    for (uint32_t i = 0; i < catalog_shard_count(catalog); i++) {
        const struct shard_descriptor *shard = catalog_shard_at(catalog, i);
        if (shard_descriptor_has_node(shard, node) ||
            shard_descriptor_target(shard, node) != NULL) {
            summarise(view, shard, &summary);
        }
    }
    (void)snprintf(why, LINE_SIZE, "%" PRIu32 " replica%s left%s", summary.count,
                   plural(summary.count), summary.example);
}

// Returns false for a node about which there is nothing to say. Plans only when it is `thorough`.
static bool evaluate_node(struct operations_view *view, const struct operations_place *place,
                          bool thorough, struct operations_difference *out, char why[LINE_SIZE]) {
    const struct operations *self = view->operations;
    const struct catalog_node *node = place->node;
    const struct operations_health *health = &operations__node(self, node->id)->health;
    const struct node_id *ends = operations__node(self, node->id)->bypasses;
    const bool drained = node->state == CATALOG_NODE_DRAINED;
    *out = (struct operations_difference){OPERATIONS_NODE, node->id.v,
                                          catalog_node_state_name(node->state), why, false};
    if (node->state == CATALOG_NODE_DECOMMISSIONED && (!node->fenced || place->holds == 0)) {
        return false;
    }
    if (node->fenced) { out->cause = "lost"; }
    if (node->state == CATALOG_NODE_DEAD && place->holds == 0) {
        (void)snprintf(why, LINE_SIZE, "it holds no replicas; restart or decommission it");
        out->done = true;
    } else if (place->holds == 0 && ends[0].v != 0) {
        (void)snprintf(why, LINE_SIZE,
                       "it is the last node that bypasses the broken link between nodes %" PRIu32
                       " and %" PRIu32 "; repair the link or add a node",
                       ends[0].v, ends[1].v);
    } else if (node->state == CATALOG_NODE_LEAVING && place->holds == 0 && health->replicas > 0) {
        (void)snprintf(why, LINE_SIZE,
                       "it still has %" PRIu32 " outdated replica%s; if this persists, recover the "
                       "shards that have lost their quorum",
                       health->replicas, plural(health->replicas));
    } else if (node->state == CATALOG_NODE_DEAD || node->state == CATALOG_NODE_LEAVING ||
               node->fenced || (place->full && place->alive && !drained)) {
        if (node->state == CATALOG_NODE_LIVE) { out->cause = "disk"; }
        (void)snprintf(why, LINE_SIZE, "%" PRIu32 " replica%s left", place->holds,
                       plural(place->holds));
        if (thorough) { describe_exodus(view, node->id, why); }
    } else if (drained) {
        const uint32_t movable = place->alive ? health->movable : 0;
        out->done = !place->alive || health->movable == 0;
        (void)snprintf(why, LINE_SIZE,
                       out->done ? "it may be stopped; %" PRIu32 " leader%s left to transfer"
                                 : "%" PRIu32 " leader%s waiting for a voter that can take over",
                       movable, plural(movable));
    } else if (node->state == CATALOG_NODE_SUSPECT) {
        char silence[UNITS_TEXT_SIZE];
        char grace[UNITS_TEXT_SIZE];
        (void)snprintf(
            why, LINE_SIZE, "unreachable for %s; it will be declared dead after %s",
            units_format_duration((uint64_t)operations__silence_ns(self, node->id), silence),
            units_format_duration((uint64_t)operations__grace_ns(self, node), grace));
    } else if (place->unhealthy && place->alive) {
        out->cause = "sick";
        (void)snprintf(why, LINE_SIZE, "%s", fault_text(health));
    } else {
        return false;
    }
    return true;
}

static bool explain_node(struct operations_view *view, const struct operations_place *place,
                         const struct operations_listener *to) {
    struct operations_difference difference;
    char why[LINE_SIZE];
    return !evaluate_node(view, place, true, &difference, why) ||
           to->difference(to->ctx, &difference);
}

static void explain_node_facts(const struct operations *self, const struct operations_place *place,
                               const struct operations_listener *to) {
    const struct operations_health *health = &operations__node(self, place->node->id)->health;
    operations__say(to->fact, to->ctx, "it is %s, with %" PRIu32 " replica%s",
                    catalog_node_state_name(place->state), place->holds, plural(place->holds));
    if (place->alive && health->boot != 0) {
        operations__say(to->fact, to->ctx,
                        "it leads %" PRIu32 " shard%s; %" PRIu32 "%% of its disk is free; %s",
                        health->leads, plural(health->leads), health->free_percent,
                        fault_text(health));
        operations__say(to->fact, to->ctx,
                        "its shard loop is %" PRIu32
                        "%% busy; per second, it leads %.0f requests and applies %.0f writes",
                        operations_busy_percent(self, place->node->id),
                        place->rates.of[OPERATIONS_LED], place->rates.of[OPERATIONS_APPLIED]);
    }
    if (place->refusal != NULL) {
        operations__say(to->fact, to->ctx, "it cannot receive replicas: %s", place->refusal);
    }
}

// Nothing is left to do for these, so they come last.
static bool explain_load(const struct operations *self, const struct shard_descriptor *shard,
                         const struct operations_listener *to) {
    const struct operations_shard *known = operations__shard(self, shard->id);
    char why[LINE_SIZE];
    struct operations_difference difference = {OPERATIONS_SHARD, shard->id.v, "hot", why, true};
    if (describe_heat(self, shard, why) && !to->difference(to->ctx, &difference)) { return false; }
    difference.cause = "moved";
    return known->move.cause != OPERATIONS_CAUSE_LOAD || shard->target_count > 0 ||
           self->now_ns - known->moved_ns >= RECENT_NS ||
           !operations__describe_move(self, shard, why, sizeof(why)) ||
           to->difference(to->ctx, &difference);
}

static void explain_saturation(const struct operations_view *view,
                               const struct operations_listener *to) {
    uint32_t sum = 0;
    uint32_t count = 0;
    for (uint32_t i = 0; i < view->count; i++) {
        if (view->places[i].refusal != NULL) { continue; }
        sum += operations_busy_percent(view->operations, view->places[i].node->id);
        count++;
    }
    if (count == 0 || sum < OPERATIONS_SATURATED_PERCENT * count) { return; }
    operations__say(to->fact, to->ctx,
                    "the shard loops are %" PRIu32
                    "%% busy on average; add nodes to raise the throughput",
                    sum / count);
}

// Shards that only wait are reported with their node and their keyspace.
static void explain_all(struct operations_view *view, const struct operations_listener *to) {
    const struct catalog *catalog = view->operations->catalog;
    bool more = true;
    for (uint32_t i = 0; i < view->count && more; i++) {
        more = explain_node(view, &view->places[i], to);
    }
    for (uint32_t i = 0; i < catalog_keyspace_count(catalog) && more; i++) {
        more = explain_keyspace(view, catalog_keyspace_at(catalog, i), to);
    }
    for (uint32_t i = 0; i < catalog_shard_count(catalog) && more; i++) {
        const struct shard_descriptor *shard = catalog_shard_at(catalog, i);
        if (shard->target_count == 0 && !shard_id_equal(shard->id, SHARD_CATALOG) &&
            shard->merge == SHARD_MERGE_NONE &&
            !operations__is_too_large(view->operations, shard)) {
            continue;
        }
        more = explain_shard(view, shard, to);
    }
    for (uint32_t i = 0; i < catalog_shard_count(catalog) && more; i++) {
        more = explain_load(view->operations, catalog_shard_at(catalog, i), to);
    }
    explain_saturation(view, to);
}

void operations_explain(const struct operations *self, enum operations_subject subject, uint64_t id,
                        const struct operations_listener *listener) {
    struct operations_view *view = operations__view(self);
    const struct shard_descriptor *absorbed =
        catalog_absorbed(self->catalog, (struct shard_id){id});
    if (subject == OPERATIONS_NODE &&
        catalog_node_is_removed(self->catalog, (struct node_id){(uint32_t)id})) {
        listener->fact(listener->ctx,
                       "it was decommissioned and has given its place up for a new node");
    } else if (subject == OPERATIONS_NODE) {
        const uint64_t node = operations__set_of(view, (struct node_id){(uint32_t)id});
        (void)explain_node(view, &view->places[operations__first(node)], listener);
        explain_node_facts(self, &view->places[operations__first(node)], listener);
    } else if (subject == OPERATIONS_KEYSPACE) {
        (void)explain_keyspace(view, catalog_keyspace_by_id(self->catalog, (uint32_t)id), listener);
        explain_keyspace_facts(view, catalog_keyspace_by_id(self->catalog, (uint32_t)id), listener);
    } else if (subject == OPERATIONS_SHARD && absorbed != NULL) {
        explain_absorbed(self, absorbed, listener);
    } else if (subject == OPERATIONS_SHARD) {
        const struct shard_descriptor *shard = catalog_shard(self->catalog, (struct shard_id){id});
        (void)explain_shard(view, shard, listener);
        explain_shard_facts(view, shard, listener);
    } else {
        explain_all(view, listener);
    }
    mem_free(view);
}

// --- Remarks ------------------------------------------------------------------------------------

static void remark_on_keyspaces(const struct operations_view *view,
                                const struct operations_listener *to) {
    const struct catalog *catalog = view->operations->catalog;
    uint32_t nodes = 0;
    for (uint32_t i = 0; i < view->count; i++) {
        const struct catalog_node *node = view->places[i].node;
        nodes += !catalog_node_departs(node) && node->state != CATALOG_NODE_DEAD;
    }
    for (uint32_t i = 0; i < catalog_keyspace_count(catalog); i++) {
        const struct catalog_keyspace *keyspace = catalog_keyspace_at(catalog, i);
        const uint32_t voters = catalog_keyspace_voters(keyspace);
        if (voters <= nodes || catalog_keyspace_is_deleted(keyspace)) { continue; }
        operations__say(to->fact, to->ctx,
                        "keyspace %s wants %" PRIu32 " voter%s; additional nodes needed: %" PRIu32,
                        keyspace->name, voters, plural(voters), voters - nodes);
    }
}

void operations_remark(const struct operations *self, const struct operations_listener *listener) {
    struct operations_view *view = operations__view(self);
    for (uint32_t i = 0; i < view->count; i++) {
        const struct operations_place *place = &view->places[i];
        const struct operations_health *health = &operations__node(self, place->node->id)->health;
        struct operations_difference difference;
        char why[LINE_SIZE];
        if (evaluate_node(view, place, false, &difference, why)) {
            operations__say(listener->fact, listener->ctx, "node %" PRIu64 ", %s: %s",
                            difference.id, difference.cause, why);
        } else if (place->alive && health->boot != 0 && place->state == CATALOG_NODE_LIVE &&
                   place->refusal != NULL) {
            operations__say(listener->fact, listener->ctx,
                            "node %" PRIu64 " cannot receive replicas: %s", difference.id,
                            place->refusal);
        }
    }
    remark_on_keyspaces(view, listener);
    mem_free(view);
}

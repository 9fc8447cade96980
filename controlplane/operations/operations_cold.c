// SPDX-License-Identifier: Apache-2.0
// Chooses automatic merges. Every node keeps the peak size and load of each shard over the last
// ranges.cold_ms, so a new catalog leader need not start over.
//
// A merged shard inherits the sum of both histories. A run of empty shards therefore collapses at
// once, while shards that share a daily peak stop merging before that peak could split them. A
// plain "cold since" time would give only one of the two.
#include "controlplane/catalog/catalog_merge.h"
#include "controlplane/operations/operations_internal.h"
#include "controlplane/operations/operations_load.h"
#include "dataplane/base/array.h"
#include "dataplane/base/mark.h"
#include "dataplane/base/mem.h"

#define GAP_NS_MAX (60 * OPERATIONS_SECOND)  // an election or a merge interrupts the reports
enum { PERIODS = 8, SLOTS = PERIODS + 1, LIMIT_DIVISOR = 4, MIB_SHIFT = 20 };

struct peak {
    uint64_t size;
    uint64_t load;
};

struct operations_peaks {
    struct shard_id id;
    uint64_t epoch;
    bool merging;
    int64_t since_ns;          // start of the observation
    int64_t seen_ns;           // when its usage was last known; 0 = never
    struct peak peaks[SLOTS];  // a ring, indexed by period
};

static uint32_t position_of(const struct operations_cold *cold, struct shard_id id) {
    uint32_t at = 0;
    ARRAY_LOWER_BOUND(at, cold->count, cold->shards[at].id.v < id.v);
    return at;
}

static struct operations_peaks *history_of(const struct operations_cold *cold, struct shard_id id) {
    const uint32_t at = position_of(cold, id);
    return at < cold->count && shard_id_equal(cold->shards[at].id, id) ? &cold->shards[at] : NULL;
}

static void combine(struct operations_peaks *left, const struct operations_peaks *right) {
    left->epoch = (left->epoch > right->epoch ? left->epoch : right->epoch) + 1;
    if (right->since_ns > left->since_ns) { left->since_ns = right->since_ns; }
    if (right->seen_ns < left->seen_ns) { left->seen_ns = right->seen_ns; }
    for (uint32_t i = 0; i < SLOTS; i++) {
        left->peaks[i].size += right->peaks[i].size;
        left->peaks[i].load += right->peaks[i].load;
    }
}

// --- Recording ----------------------------------------------------------------------------------

static void hand_down(struct operations *self, const struct operations_peaks *gone) {
    const struct shard_descriptor *absorbed = catalog_absorbed(self->catalog, gone->id);
    if (absorbed == NULL) { return; }
    const struct shard_descriptor *heir =
        catalog_shard_holding(self->catalog, bytes_slice(absorbed->start));
    struct operations_peaks *history = history_of(&self->cold, heir->id);
    if (history == NULL) { return; }
    combine(history, gone);
}

// Gives the histories the positions that their shards have in the catalog.
static void follow_catalog(struct operations *self) {
    struct operations_cold *cold = &self->cold;
    if (cold->version == catalog_version(self->catalog)) { return; }
    cold->version = catalog_version(self->catalog);
    const uint32_t count = catalog_shard_count(self->catalog);
    bool same = count == cold->count;
    for (uint32_t i = 0; i < cold->count; i++) {
        if (catalog_shard(self->catalog, cold->shards[i].id) != NULL) { continue; }
        hand_down(self, &cold->shards[i]);
        same = false;
    }
    if (same) { return; }
    struct operations_peaks *shards = mem_alloc_array(count, sizeof(*shards));
    for (uint32_t i = 0; i < count; i++) {
        shards[i].id = catalog_shard_at(self->catalog, i)->id;
        const struct operations_peaks *known = history_of(cold, shards[i].id);
        if (known != NULL) { shards[i] = *known; }
    }
    mem_free(cold->shards);
    cold->shards = shards;
    cold->count = count;
}

// A split, a canceled merge and a long gap in the reports each restart the observation.
static void record(const struct operations *self, const struct shard_descriptor *shard,
                   struct operations_peaks *history) {
    const bool merging = shard->merge != SHARD_MERGE_NONE;
    if (history->epoch != shard->epoch || (history->merging && !merging) || history->seen_ns == 0 ||
        self->now_ns - history->seen_ns > GAP_NS_MAX) {
        *history = (struct operations_peaks){shard->id, shard->epoch, .since_ns = self->now_ns};
    }
    history->merging = merging;
    const struct operations_usage usage = operations_usage_of(self, shard);
    if (!usage.known) { return; }
    history->seen_ns = self->now_ns;
    struct peak *peak = &history->peaks[self->cold.period % SLOTS];
    if (usage.size > peak->size) { peak->size = usage.size; }
    if (usage.load > peak->load) { peak->load = usage.load; }
}

void operations__record_peaks(struct operations *self) {
    struct operations_cold *cold = &self->cold;
    const int64_t window_ns = operations__setting_ns(self, CATALOG_KEY_RANGES_COLD_MS);
    const int64_t period = self->now_ns / (window_ns / PERIODS);
    if (window_ns != cold->window_ns) {
        mem_free(cold->shards);
        *cold = (struct operations_cold){.window_ns = window_ns, .period = period};
    }
    follow_catalog(self);
    const int64_t elapsed = period - cold->period;
    cold->period = period;
    for (uint32_t i = 0; i < cold->count; i++) {
        for (int64_t k = 0; k < elapsed && k < SLOTS; k++) {
            cold->shards[i].peaks[(period - k) % SLOTS] = (struct peak){0};
        }
        record(self, catalog_shard_at(self->catalog, i), &cold->shards[i]);
    }
}

// --- Choosing -----------------------------------------------------------------------------------

static bool is_cold(const struct operations *self, const struct operations_peaks *history) {
    if (history == NULL || history->seen_ns != self->now_ns ||
        self->now_ns - history->since_ns < self->cold.window_ns) {
        return false;
    }
    const uint64_t size_max = catalog_setting(self->catalog, CATALOG_KEY_RANGES_SIZE_MAX_MB)
                              << MIB_SHIFT;
    const uint64_t load_max = operations_hot_load(self);
    for (uint32_t i = 0; i < SLOTS; i++) {
        if (history->peaks[i].size >= size_max / LIMIT_DIVISOR ||
            history->peaks[i].load >= load_max / LIMIT_DIVISOR) {
            return false;
        }
    }
    return true;
}

static bool is_settled(const struct operations_view *view, const struct shard_descriptor *shard) {
    const struct shard_tally tally = operations__tally_now(view, shard);
    return shard->merge == SHARD_MERGE_NONE && shard->target_count == 0 &&
           tally.alive == tally.voters;
}

// Boundaries from `keyspace create` stay. A backup does not record which ones those were.
static bool has_removable_start(const struct operations *self,
                                const struct shard_descriptor *shard) {
    if (shard->split_off) { return true; }
    const struct catalog_keyspace *keyspace = operations__keyspace(self, shard);
    return keyspace != NULL && keyspace->restored &&
           shard->start->size > SHARD_KEYSPACE_PREFIX_SIZE;
}

static bool are_cold(const struct operations *self, const struct shard_descriptor *right) {
    const struct operations_peaks *history = history_of(&self->cold, right->id);
    if (!has_removable_start(self, right) || !is_cold(self, history)) { return false; }
    const struct shard_descriptor *left =
        catalog_shard_before(self->catalog, bytes_slice(right->start));
    const struct operations_peaks *other = history_of(&self->cold, left->id);
    if (other == NULL) { return false; }
    struct operations_peaks both = *other;
    combine(&both, history);
    return is_cold(self, &both);
}

static bool may_merge(const struct operations_view *view, const struct shard_descriptor *right) {
    const struct shard_descriptor *left =
        catalog_shard_before(view->operations->catalog, bytes_slice(right->start));
    return is_settled(view, left) && is_settled(view, right) &&
           operations__check_merge(view, right, NULL) == STATUS_OK;
}

// The search resumes where it stopped, so that pairs that keep failing cannot starve the others.
void operations__choose_merge(const struct operations_round *round) {
    struct operations *self = round->operations;
    if (self->cold.count == 0 || self->merge_count >= OPERATIONS_MERGES_MAX ||
        catalog_setting(self->catalog, CATALOG_KEY_MERGES) == 0) {
        return;
    }
    const uint32_t count = catalog_shard_count(self->catalog);
    for (uint32_t i = 0; i < count && i < OPERATIONS_WINDOW; i++) {
        self->cold.cursor = (self->cold.cursor + 1) % count;
        const struct shard_descriptor *right = catalog_shard_at(self->catalog, self->cold.cursor);
        const bool harmful = operations__is_harmful(self, right->id);
        if (!(harmful || are_cold(self, right)) || !may_merge(round->view, right)) { continue; }
        MARK("operations.automatic_merge");
        round->orders->merges_back = harmful;
        round->orders->merge = right->id;
        return;
    }
}

// SPDX-License-Identifier: Apache-2.0
// A search has its own reservoir, because the node's sample holds one truncated key per request.
// This one holds the smallest and largest key in full, and exists only while its shard may split.
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/prng.h"
#include "dataplane/shard/shard_separator.h"
#include "txn/command/command_txn.h"
#include "txn/heat/heat_internal.h"

enum { SAMPLES_MAX = 256, SAMPLES_MIN = 32 };

struct heat_search {
    struct heat_search *next;
    struct shard_id shard;
    struct prng prng;
    struct bytes *median;         // of the previous round; NULL = it had none
    struct bytes *least_spanned;  // the latest result; may be NULL
    uint64_t requests;
    uint32_t count;
    struct span {
        struct bytes *low;
        struct bytes *high;
        enum command_kind kind;
    } samples[SAMPLES_MAX];
};

static void release(const struct span *sample) {
    bytes_unref(sample->low);
    bytes_unref(sample->high);
}

static void clear(struct heat_search *self) {
    while (self->count > 0) {
        release(&self->samples[--self->count]);
    }
    self->requests = 0;
    bytes_unref(self->median);
    self->median = NULL;
}

struct heat_search *heat_search_start(struct heat *heat, struct shard_id shard) {
    struct heat_search *self = mem_alloc(sizeof(*self));
    self->shard = shard;
    prng_init(&self->prng, shard.v);
    self->next = *heat__searches(heat);
    *heat__searches(heat) = self;
    return self;
}

void heat_search_stop(struct heat *heat, struct heat_search *search) {
    struct heat_search **link = heat__searches(heat);
    while (*link != search) {
        link = &(*link)->next;
    }
    *link = search->next;
    clear(search);
    bytes_unref(search->least_spanned);
    mem_free(search);
}

// --- Sampling

static bool span_of_read(struct slice payload, struct slice *low, struct slice *high) {
    struct command_read_reader reader;
    if (command_read_open(&reader, payload) != STATUS_OK) { return false; }
    for (uint32_t i = 0; i < reader.key_count; i++) {
        struct slice key;
        if (command_read_next(&reader, &key) != STATUS_OK) { return false; }
        if (i == 0 || slice_compare(key, *low) < 0) { *low = key; }
        if (i == 0 || slice_compare(key, *high) > 0) { *high = key; }
    }
    return reader.key_count > 0;
}

// A scan counts at its start: its row limit usually stops it long before its end key.
static bool span_of(enum command_kind kind, struct slice payload, struct slice *low,
                    struct slice *high) {
    struct command_prepare_view prepare;
    struct command_scan scan;
    if (kind == COMMAND_READ) { return span_of_read(payload, low, high); }
    if (kind == COMMAND_COMMIT) { return command_commit_span(payload, low, high) == STATUS_OK; }
    if (kind == COMMAND_PREPARE) {
        return command_prepare_decode(payload, &prepare) == STATUS_OK &&
               command_commit_span(prepare.part, low, high) == STATUS_OK;
    }
    if (command_scan_decode(payload, &scan) != STATUS_OK) { return false; }
    *low = *high = scan.start;
    return true;
}

static void offer(struct heat_search *self, enum command_kind kind, struct slice payload) {
    self->requests++;
    const bool full = self->count == SAMPLES_MAX;
    const uint64_t place = full ? prng_next(&self->prng) % self->requests : self->count;
    struct slice low = SLICE_EMPTY;
    struct slice high = SLICE_EMPTY;
    if (place >= SAMPLES_MAX || !span_of(kind, payload, &low, &high)) { return; }
    if (full) { release(&self->samples[place]); }
    self->count += !full;
    self->samples[place] = (struct span){bytes_copy(low), bytes_copy(high), kind};
}

void heat__search_note(struct heat_search *list, struct shard_id shard, enum command_kind kind,
                       struct slice payload) {
    for (struct heat_search *self = list; self != NULL; self = self->next) {
        if (shard_id_equal(self->shard, shard) && heat__needs_leader(kind, payload)) {
            offer(self, kind, payload);
        }
    }
}

// --- Costs

static uint32_t cost_of(const struct span *sample, bool spans) {
    if (command_only_reads(sample->kind)) { return HEAT_COST_READ; }
    return HEAT_COST_WRITE + (spans || sample->kind == COMMAND_PREPARE ? HEAT_COST_CROSSING : 0);
}

// The cost of the samples before and after a split. A request that spans the key costs both sides.
struct costs {
    uint32_t whole;
    uint32_t left;
    uint32_t right;
    uint32_t rank;  // samples that start to the left
};

static struct costs costs_at(const struct heat_search *self, const struct bytes *key) {
    struct costs costs = {0};
    for (uint32_t i = 0; i < self->count; i++) {
        const struct span *sample = &self->samples[i];
        const bool left = slice_compare(bytes_slice(sample->low), bytes_slice(key)) < 0;
        const bool right = slice_compare(bytes_slice(sample->high), bytes_slice(key)) >= 0;
        costs.whole += cost_of(sample, false);
        costs.left += left ? cost_of(sample, right) : 0;
        costs.right += right ? cost_of(sample, left) : 0;
        costs.rank += left;
    }
    return costs;
}

// Returns the shortest key above `lower` that divides the samples as `key` does.
static struct bytes *shorten(const struct heat_search *self, struct slice lower,
                             const struct bytes *key) {
    for (uint32_t i = 0; i < 2 * self->count; i++) {
        const struct span *sample = &self->samples[i / 2];
        const struct slice other = bytes_slice(i % 2 == 0 ? sample->low : sample->high);
        if (slice_compare(other, bytes_slice(key)) < 0 && slice_compare(other, lower) > 0) {
            lower = other;
        }
    }
    return bytes_copy(shard_separator(lower, bytes_slice(key)));
}

// Each sample between a key and the middle counts as one get against it.
struct bytes *heat_search_least_spanned(struct heat_search *self, struct bytes *low,
                                        struct bytes *middle, struct bytes *high) {
    const struct costs at_middle = costs_at(self, middle);
    struct bytes *best = middle;
    uint64_t least = at_middle.left + at_middle.right;
    for (uint32_t i = 0; i < self->count; i++) {
        struct bytes *key = self->samples[i].low;
        if (slice_compare(bytes_slice(key), bytes_slice(low)) <= 0 ||
            slice_compare(bytes_slice(key), bytes_slice(high)) > 0) {
            continue;
        }
        const struct costs costs = costs_at(self, key);
        const uint64_t score = costs.left + costs.right + max_u64(costs.rank, at_middle.rank) -
                               min_u64(costs.rank, at_middle.rank);
        if (score < least) {
            least = score;
            best = key;
        }
    }
    if (best == middle) { return middle; }
    bytes_unref(self->least_spanned);
    self->least_spanned = shorten(self, bytes_slice(low), best);
    return self->least_spanned;
}

// --- Verdicts

// Returns the cost of the busier side of a split at `key`, or UINT32_MAX if it is not worthwhile.
static uint32_t busier_side(const struct heat_search *self, const struct bytes *key) {
    const struct costs costs = costs_at(self, key);
    const uint32_t busier = costs.left > costs.right ? costs.left : costs.right;
    return busier * 100 <= costs.whole * HEAT_RELIEF_PERCENT ? busier : UINT32_MAX;
}

// Both return NULL if there is no such key. The caller owns the median.
static struct bytes *median_of(const struct heat_search *self) {
    struct bytes *best = NULL;
    uint32_t least = UINT32_MAX;
    for (uint32_t i = 0; i < self->count; i++) {
        const uint32_t busier = busier_side(self, self->samples[i].low);
        if (busier < least) {
            least = busier;
            best = self->samples[i].low;
        }
    }
    // A worthwhile split has a sample on its left, so the result is inside the shard.
    return best != NULL ? shorten(self, SLICE_EMPTY, best) : NULL;
}

static struct bytes *hot_key_of(const struct heat_search *self) {
    for (uint32_t i = 0; i < 2 * self->count; i++) {
        struct bytes *key = i % 2 == 0 ? self->samples[i / 2].low : self->samples[i / 2].high;
        uint32_t uses = 0;
        for (uint32_t k = 0; k < self->count; k++) {
            uses += slice_equal(bytes_slice(self->samples[k].low), bytes_slice(key)) ||
                    slice_equal(bytes_slice(self->samples[k].high), bytes_slice(key));
        }
        if (2 * uses > self->count) { return key; }
    }
    return NULL;
}

static enum heat_verdict verdict_of(const struct heat_search *self, struct bytes *median,
                                    struct bytes **out_key) {
    if (self->median != NULL && busier_side(self, self->median) != UINT32_MAX) {
        *out_key = self->median;
        return HEAT_SPLITS;
    }
    *out_key = hot_key_of(self);
    if (*out_key != NULL) { return HEAT_HOT_KEY; }
    if (median == NULL) { return HEAT_SPANNING; }
    *out_key = median;
    return self->median != NULL ? HEAT_SEQUENTIAL : HEAT_UNDECIDED;
}

enum heat_verdict heat_search_round(struct heat_search *self, struct bytes **out_key) {
    *out_key = NULL;
    if (self->count < SAMPLES_MIN) { return HEAT_UNDECIDED; }
    struct bytes *median = median_of(self);
    const enum heat_verdict verdict = verdict_of(self, median, out_key);
    if (*out_key != NULL) { (void)bytes_ref(*out_key); }
    clear(self);
    self->median = median;
    return verdict;
}

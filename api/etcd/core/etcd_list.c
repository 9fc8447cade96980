// SPDX-License-Identifier: Apache-2.0
// Reads the keys of one step, with the filters, order and limit of a Range. In key order, the scan
// stops after the limit, and the rest is only counted. In any other order it visits the whole
// range, but keeps only the best rows.
#include "api/etcd/core/etcd_internal.h"
#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"

#include <string.h>

#define ORDER(name)  ETCDPB__RANGE_REQUEST__SORT_ORDER__##name
#define TARGET(name) ETCDPB__RANGE_REQUEST__SORT_TARGET__##name

enum {
    PAGE_ROWS_MIN = 16,          // for keys only: often saves the count
    SORT_TURN_SIZE = 256 << 10,  // of the items that one turn moves into or out of the heap
};

// --- Options ---

static Etcdpb__RangeRequest options_of(const struct etcd_step *step) {
    if (step->kind == ETCD_STEP_RANGE) { return *step->request.range; }
    Etcdpb__RangeRequest options = ETCDPB__RANGE_REQUEST__INIT;
    options.count_only = step->kind == ETCD_STEP_DELETE && !step->request.erase->prev_kv;
    return options;
}

static bool has_filters(const Etcdpb__RangeRequest *options) {
    return (options->min_mod_revision | options->max_mod_revision | options->min_create_revision |
            options->max_create_revision) != 0;
}

static bool is_between(int64_t revision, int64_t min, int64_t max) {
    return revision >= min && (max == 0 || revision <= max);
}

static bool is_returned(const Etcdpb__RangeRequest *options, const struct etcd_row *row) {
    return !options->count_only &&
           is_between(row->mod_revision, options->min_mod_revision, options->max_mod_revision) &&
           is_between(row->create_revision, options->min_create_revision,
                      options->max_create_revision);
}

// With a sort target but neither an order nor a filter, etcd sorts only the first limit + 1 keys.
static bool chooses_by_key(const Etcdpb__RangeRequest *options) {
    return options->sort_target == TARGET(KEY) ||
           (options->sort_order == ORDER(NONE) && !has_filters(options));
}

// --- Items ---

static uint64_t item_size(const Etcdpb__KeyValue *item) {
    return sizeof(*item) + 2 * sizeof(void *) + item->key.len + item->value.len;
}

static bool add_item(struct etcd_run *run, const struct etcd_row *row) {
    struct etcd_items *found = &run->step->state.found;
    const Etcdpb__KeyValue view = etcd_row_message(row);
    if (!etcd__charge(run, item_size(&view))) { return false; }
    Etcdpb__KeyValue *item = mem_realloc(NULL, sizeof(view) + view.key.len + view.value.len);
    *item = view;
    item->key.data = memcpy(item + 1, view.key.data, view.key.len);
    item->value.data = item->key.data + view.key.len;
    if (view.value.len > 0) { memcpy(item->value.data, view.value.data, view.value.len); }
    ARRAY_RESERVE(found->items, found->count, found->capacity, PAGE_ROWS_MIN);
    found->items[found->count++] = item;
    return true;
}

static void truncate_items(struct etcd_run *run, uint64_t count) {
    struct etcd_items *found = &run->step->state.found;
    while (found->count > count) {
        Etcdpb__KeyValue *item = found->items[--found->count];
        etcd__release(run, item_size(item));
        mem_free(item);
    }
}

void etcd__free_items(struct etcd_step *step) {
    struct etcd_items *found = &step->state.found;
    if (found->capacity == 0) { return; }
    for (size_t i = 0; i < found->count; i++) {
        mem_free(found->items[i]);
    }
    mem_free((void *)found->items);
}

// --- Sorting: a heap whose root comes last in the order ---

static int64_t sort_number(const Etcdpb__KeyValue *item, const Etcdpb__RangeRequest *options) {
    const int64_t numbers[] = {0, item->version, item->create_revision, item->mod_revision};
    return numbers[options->sort_target];
}

// Ties are in ascending key order.
static int compare_items(const Etcdpb__KeyValue *a, const Etcdpb__KeyValue *b,
                         const Etcdpb__RangeRequest *options) {
    const int by_key = slice_compare(etcd_slice(a->key), etcd_slice(b->key));
    int order = by_key;
    if (options->sort_target == TARGET(VALUE)) {
        order = slice_compare(etcd_slice(a->value), etcd_slice(b->value));
    } else if (options->sort_target != TARGET(KEY)) {
        order = (sort_number(a, options) > sort_number(b, options)) -
                (sort_number(a, options) < sort_number(b, options));
    }
    if (order == 0) { return by_key; }
    return options->sort_order == ORDER(DESCEND) ? -order : order;
}

static void sift_up(Etcdpb__KeyValue **items, size_t at, const Etcdpb__RangeRequest *options) {
    Etcdpb__KeyValue *item = items[at];
    for (; at > 0 && compare_items(items[(at - 1) / 2], item, options) < 0; at = (at - 1) / 2) {
        items[at] = items[(at - 1) / 2];
    }
    items[at] = item;
}

// Moves the root to `last`, which then no longer belongs to the heap.
static void pop_root(Etcdpb__KeyValue **items, size_t last, const Etcdpb__RangeRequest *options) {
    Etcdpb__KeyValue *root = items[0];
    size_t hole = 0;
    for (size_t child = 1; child < last; child = 2 * hole + 1) {
        child += child + 1 < last && compare_items(items[child], items[child + 1], options) < 0;
        items[hole] = items[child];
        hole = child;
    }
    items[hole] = items[last];
    sift_up(items, hole, options);
    items[last] = root;
}

// Adds the newest item to the heap.
static void keep_best(struct etcd_run *run) {
    const struct etcd_items *found = &run->step->state.found;
    Etcdpb__RangeRequest options = run->listing.options;
    if (chooses_by_key(&options)) { options.sort_target = TARGET(KEY); }
    sift_up(found->items, found->count - 1, &options);
    if (found->count <= run->listing.wanted) { return; }
    pop_root(found->items, found->count - 1, &options);
    truncate_items(run, run->listing.wanted);
}

// Returns whether the items are sorted.
static bool sort_some(struct etcd_listing *self, const struct etcd_items *found) {
    if (self->is_ordered && self->options.sort_target == TARGET(KEY)) { return true; }
    for (uint64_t size = 0; self->sort_step < 2 * found->count; self->sort_step++) {
        if (size >= SORT_TURN_SIZE) { return false; }
        const bool enters = self->sort_step < found->count;
        const size_t at = enters ? self->sort_step : 2 * found->count - 1 - self->sort_step;
        (enters ? sift_up : pop_root)(found->items, at, &self->options);
        size += item_size(found->items[at]);
    }
    return true;
}

static void finish(struct etcd_op *op) {
    struct etcd_run *run = op->ctx;
    struct etcd_listing *self = &run->listing;
    struct etcd_items *found = &run->step->state.found;
    if (!sort_some(self, found)) {
        etcd_op_yield(op, finish);
        return;
    }
    found->more = found->count == self->wanted;
    truncate_items(run, self->wanted - 1);
    for (size_t i = 0; self->options.keys_only && i < found->count; i++) {
        found->items[i]->value.len = 0;
    }
    etcd__advance(run);
}

// --- Counting ---

static void finish_page(struct etcd_run *run) {
    const struct etcd_listing *self = &run->listing;
    const struct etcd_items *found = &run->step->state.found;
    if (found->count == self->wanted) {
        uint8_t bytes[SHARD_KEY_SIZE_MAX];
        const struct slice last = shard_full_key(
            run->op.keyspace, etcd_slice(found->items[found->count - 2]->key), bytes);
        struct etcd_count rest = {.revision = etcd_revision(self->at),
                                  .range = run->step->span,
                                  .has_start = !self->is_reverse};
        *(self->is_reverse ? &rest.range.end : &rest.range.start) = last;
        rest.count = found->total - self->total_at_limit + (rest.has_start ? 1 : 0);
        etcd_counts_add(run->op.etcd, &rest);
    }
    finish(&run->op);
}

static void on_rest_counted(struct etcd_op *op) {
    struct etcd_run *run = op->ctx;
    if (!etcd__check(run)) { return; }
    run->step->state.found.total += op->count;
    finish_page(run);
}

static void on_gap_counted(struct etcd_op *op) {
    struct etcd_run *run = op->ctx;
    if (!etcd__check(run)) { return; }
    run->step->state.found.total -= op->count;
    finish_page(run);
}

static bool is_one_key(struct command_span span) {
    return span.end.size == span.start.size + 1 && span.end.data[span.start.size] == 0 &&
           slice_has_prefix(span.end, span.start);
}

// If a larger range was counted before, only the difference is counted now.
static void count_rest(struct etcd_run *run, struct command_span rest) {
    const struct command_span range = run->step->span;
    const struct hlc_ts at = run->listing.at;
    struct etcd_count *known = etcd_counts_steal(run->op.etcd, etcd_revision(at), range);
    if (known == NULL) {
        etcd_op_count(&run->op, at, rest, on_rest_counted);
        return;
    }
    const bool is_before = slice_equal(known->range.end, range.end);
    const struct command_span gap = is_before
                                        ? (struct command_span){known->range.start, range.start}
                                        : (struct command_span){range.end, known->range.end};
    const bool skips_start = is_before && known->has_start && is_one_key(gap);
    run->step->state.found.total = known->count - (skips_start ? 1 : 0);
    if (skips_start || slice_equal(gap.start, gap.end)) {
        finish_page(run);
    } else {
        etcd_op_count(&run->op, at, gap, on_gap_counted);
    }
    mem_free(known);
}

// --- Scanning ---

static void on_page(struct etcd_op *op);

static void scan(struct etcd_run *run, struct command_span range) {
    const struct etcd_listing *self = &run->listing;
    const Etcdpb__RangeRequest *options = &self->options;
    struct command_scan page = {.snapshot.at = self->at,
                                .start = range.start,
                                .end = range.end,
                                .row_limit = ETCD_PAGE_ROWS,
                                .reverse = self->is_reverse,
                                .keys_only =
                                    options->count_only ||
                                    (options->keys_only && options->sort_target != TARGET(VALUE))};
    if (self->is_ordered && !has_filters(options)) {
        const uint64_t missing = self->wanted - run->step->state.found.count;
        page.row_limit =
            (uint32_t)min_u64(max_u64(missing, page.keys_only ? PAGE_ROWS_MIN : 1), ETCD_PAGE_ROWS);
    }
    etcd_op_scan(&run->op, &page, on_page);
}

static bool was_written(const struct etcd_run *run, struct slice key) {
    for (const struct etcd_step *step = run->steps; step < run->step; step++) {
        if (step->state.writes && etcd__contains(step, key)) { return true; }
    }
    return false;
}

// A client that pages in key order continues after a short page, so its limit is lowered to fit.
static void fit_limit(struct etcd_run *run, const struct etcd_row *next) {
    struct etcd_listing *self = &run->listing;
    const size_t count = run->step->state.found.count;
    const bool is_page = run->step->parent == NULL && self->options.limit > 0 &&
                         self->options.sort_target == TARGET(KEY) && !has_filters(&self->options);
    if (!is_page || count < 2) { return; }
    const Etcdpb__KeyValue item = etcd_row_message(next);
    if (item_size(&item) <= etcd__room(run)) { return; }
    self->wanted = count;
    self->total_at_limit = count - 1;
}

static bool take_rows(struct etcd_run *run) {
    struct etcd_listing *self = &run->listing;
    struct etcd_items *found = &run->step->state.found;
    struct etcd_row row;
    while (etcd_op_next_row(&run->op, &row)) {
        if (self->is_mixed && was_written(run, row.key) != hlc_equal(self->at, run->commit)) {
            continue;
        }
        found->total++;
        fit_limit(run, &row);
        if (!is_returned(&self->options, &row) ||
            (self->is_ordered && found->count == self->wanted)) {
            continue;
        }
        if (!add_item(run, &row)) { return false; }
        if (found->count == self->wanted - 1) { self->total_at_limit = found->total; }
        if (!self->is_ordered) { keep_best(run); }
    }
    return true;
}

static void on_page(struct etcd_op *op) {
    struct etcd_run *run = op->ctx;
    if (!etcd__check(run) || !take_rows(run)) { return; }
    struct etcd_listing *self = &run->listing;
    struct command_span rest = run->step->span;
    if (op->more) {
        *(self->is_reverse ? &rest.end : &rest.start) = op->resume;
        if (self->is_ordered && run->step->state.found.count == self->wanted) {
            count_rest(run, rest);
        } else {
            scan(run, rest);
        }
    } else if (self->is_mixed && !hlc_equal(self->at, run->commit)) {
        self->at = run->commit;
        scan(run, rest);
    } else {
        finish(&run->op);
    }
}

static bool list_key(struct etcd_run *run, struct hlc_ts at) {
    struct etcd_step *step = run->step;
    if (!etcd__fetch(run, at, etcd__shown_at)) { return false; }
    const struct etcd_row *row = &step->cell->state.row;
    if (!row->found) { return true; }
    const Etcdpb__RangeRequest options = options_of(step);
    step->item = etcd_row_message(row);
    if (options.keys_only) { step->item.value.len = 0; }
    step->item_pointer = &step->item;
    step->state.found = (struct etcd_items){
        .items = &step->item_pointer, .count = is_returned(&options, row) ? 1 : 0, .total = 1};
    // Steps share a row, but the encoded response repeats it.
    return step == step->cell || etcd__charge(run, step->item.value.len);
}

bool etcd__list(struct etcd_run *run, struct hlc_ts at, bool is_mixed) {
    struct etcd_step *step = run->step;
    ASSERT(at.v != 0);
    if (step->shape != ETCD_MANY_KEYS) { return list_key(run, at); }
    struct etcd_listing *self = &run->listing;
    *self = (struct etcd_listing){.options = options_of(step), .at = at, .is_mixed = is_mixed};
    self->wanted = self->options.limit > 0 ? (uint64_t)self->options.limit + 1 : UINT64_MAX;
    self->is_ordered = chooses_by_key(&self->options) && !is_mixed;
    self->is_reverse = self->is_ordered && self->options.sort_order == ORDER(DESCEND);
    step->state.found.total = 0;
    if (self->options.count_only && !is_mixed) {
        etcd_op_count(&run->op, at, step->span, on_rest_counted);
    } else {
        scan(run, step->span);
    }
    return false;
}

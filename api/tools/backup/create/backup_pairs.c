// SPDX-License-Identifier: Apache-2.0
// While few rows have changed, the scan omits the values. A changed row then opens a window: the
// pairs from there on wait until one read has fetched the values that they lack.
//
//   keys only --- many changes in a window, or any error ---> all values, from that window on
//             <-- few changes in a stretch of rows ----------
//
// Comparing versions here, instead of sending the parent's timestamp to the nodes, also works if
// they were reset to older files: a key may then be back at a version from before the parent's.
#include "api/tools/backup/create/backup_pairs.h"

#include "api/toolkit/base/text.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#include <string.h>

enum {
    WINDOW_PAIRS_MAX = 8192,
    WINDOW_SIZE_MAX = 4 << 20,
    WANTED_MAX = 512,
    // Looking a key up costs as much as scanning the values of this many rows.
    LOOKUP_COST = 16,
    RESCAN_WANTED_MIN = 64,  // fewer keys are cheaper to look up than a new scan is to start
    STRETCH_ROWS = 16384,
};

// The window's bytes move while they grow, so its pairs have offsets instead of valid slices.
struct waiting {
    struct backup_pair pair;
    size_t offset;  // of the key, which the old value follows
};

struct window {
    struct waiting *items;  // WINDOW_PAIRS_MAX, or NULL before the first window
    uint32_t count;
    uint32_t taken;
    uint32_t wanted_count;  // of the pairs that lack a value
    uint32_t wanted_taken;
    struct buf bytes;
    struct lc_reply values;
};

struct backup_pairs {
    struct backup_pairs_spec spec;
    uint64_t trusted_until;  // the latest version whose value the parent can supply; 0 = none
    bool is_keys_only;
    struct store_row old;
    struct store_row now;
    bool is_old_used;
    bool is_now_used;
    uint32_t stretch_rows;
    uint32_t stretch_changes;
    struct window window;
};

// A home rewrites the state of its rows, and an etcd keyspace can import their revisions.
static uint64_t trusted_until(const struct backup_manifest *backup,
                              const struct backup_manifest *parent) {
    const uint32_t keyspace = backup->keyspace_id;
    if (parent == NULL || shard_is_home(keyspace) || shard_has_records(keyspace)) { return 0; }
    const bool is_same_history = parent->keyspace_id == keyspace &&
                                 strcmp(parent->cluster_id, backup->cluster_id) == 0 &&
                                 parent->timestamp > backup->recovered_at &&
                                 backup_json_number(parent->definition, "epoch") ==
                                     backup_json_number(backup->definition, "epoch");
    return is_same_history ? parent->timestamp : 0;
}

// A late merge can rewrite a version of a counter or a set, so only plain values count.
static bool is_unchanged(const struct backup_pairs *self, const struct backup_pair *pair) {
    const struct store_row *old = &pair->old;
    const struct store_row *now = &pair->now;
    return old->key.size > 0 && now->key.size > 0 && old->version == now->version &&
           now->version <= self->trusted_until && old->type == 0 && now->type == 0 &&
           old->expires_at == now->expires_at;
}

static bool is_wanted(const struct backup_pair *pair) {
    return pair->now.key.size > 0 && !pair->is_borrowed;
}

static bool is_end(const struct backup_pair *pair) {
    return pair->old.key.size == 0 && pair->now.key.size == 0;
}

static void set_keys_only(struct backup_pairs *self, bool is_keys_only) {
    self->is_keys_only = is_keys_only;
    self->stretch_rows = self->stretch_changes = 0;
    backup_live_omit_values(self->spec.live, is_keys_only);
}

// --- Joining the sources

static enum status step_old(struct backup_pairs *self, struct err *err) {
    const bool is_first = self->old.key.size == 0;
    enum status st = STATUS_OK;
    do {
        st = self->spec.old->next(self->spec.old, &self->old, err);
    } while (is_first && st == STATUS_OK && self->old.key.size > 0 &&
             slice_compare(self->old.key, bytes_slice(self->spec.backup->last_key)) <= 0);
    return st;
}

// Release 0.5 does not limit the values that a page of keys passes, so such a page can time out.
static enum status step_now(struct backup_pairs *self, struct err *err) {
    struct store_source *live = self->spec.live;
    const enum status st = live->next(live, &self->now, err);
    if (st == STATUS_OK || !self->is_keys_only) { return st; }
    set_keys_only(self, false);
    return live->next(live, &self->now, err);
}

static enum status join(struct backup_pairs *self, struct backup_pair *out, struct err *err) {
    enum status st = self->is_old_used ? step_old(self, err) : STATUS_OK;
    if (st == STATUS_OK && self->is_now_used) { st = step_now(self, err); }
    if (st != STATUS_OK) { return st; }
    self->is_old_used = self->old.key.size > 0;
    self->is_now_used = self->now.key.size > 0;
    if (self->is_old_used && self->is_now_used) {
        const int order = slice_compare(self->old.key, self->now.key);
        self->is_old_used = order <= 0;
        self->is_now_used = order >= 0;
    }
    out->old = self->is_old_used ? self->old : (struct store_row){0};
    out->now = self->is_now_used ? self->now : (struct store_row){0};
    out->is_borrowed = self->is_keys_only && is_unchanged(self, out);
    if (out->is_borrowed) { out->now.value = out->old.value; }
    return STATUS_OK;
}

// --- The window

static void window_add(struct window *self, const struct backup_pair *pair) {
    ASSERT(self->count < WINDOW_PAIRS_MAX);
    self->items[self->count++] = (struct waiting){*pair, self->bytes.size};
    text_add(&self->bytes, pair->now.key.size > 0 ? pair->now.key : pair->old.key);
    text_add(&self->bytes, pair->old.value);
    self->wanted_count += is_wanted(pair);
}

static struct backup_pair window_at(const struct window *self, uint32_t index) {
    struct backup_pair pair = self->items[index].pair;
    pair.old.key.data = pair.now.key.data = self->bytes.data + self->items[index].offset;
    pair.old.value.data = pair.old.key.data + pair.old.key.size;
    if (pair.is_borrowed) { pair.now.value = pair.old.value; }
    return pair;
}

static void window_reset(struct window *self) {
    if (self->items == NULL) {
        self->items = mem_alloc_array(WINDOW_PAIRS_MAX, sizeof(*self->items));
    }
    self->count = self->taken = self->wanted_count = self->wanted_taken = 0;
    buf_reset(&self->bytes);
    lc_reply_free(&self->values);
}

static bool window_is_full(const struct window *self) {
    return self->count == WINDOW_PAIRS_MAX || self->wanted_count == WANTED_MAX ||
           self->bytes.size >= WINDOW_SIZE_MAX;
}

// Returns false if that does not pay, or fails, as it does for over 16 MiB.
static bool look_up_values(struct backup_pairs *self) {
    struct window *window = &self->window;
    if (window->wanted_count >= RESCAN_WANTED_MIN &&
        window->wanted_count * LOOKUP_COST > window->count) {
        return false;
    }
    struct slice keys[WANTED_MAX];
    struct lc_read read = {self->spec.session->keyspace, keys, .consistency = LC_AT,
                           .at = self->spec.backup->timestamp};
    for (uint32_t i = 0; i < window->count; i++) {
        if (is_wanted(&window->items[i].pair)) {
            keys[read.key_count++] = window_at(window, i).now.key;
        }
    }
    return lc_read_wait(self->spec.session->client, &read, 0, &window->values) == STATUS_OK;
}

static enum status open_window(struct backup_pairs *self, const struct backup_pair *first,
                               struct err *err) {
    struct window *window = &self->window;
    window_reset(window);
    window_add(window, first);
    while (self->is_keys_only && !window_is_full(window)) {
        struct backup_pair pair;
        const enum status st = join(self, &pair, err);
        if (st != STATUS_OK) { return st; }
        if (is_end(&pair)) { break; }
        window_add(window, &pair);
    }
    if (self->is_keys_only && look_up_values(self)) { return STATUS_OK; }
    set_keys_only(self, false);
    backup_live_limit(self->spec.live, window_at(window, 0).now.key, SLICE_EMPTY);
    self->spec.live->rewind(self->spec.live);
    self->is_now_used = true;
    return STATUS_OK;
}

static enum status fail_changed(struct err *err) {
    return err_set(
        err, STATUS_SNAPSHOT_TOO_OLD,
        "the rows at the backup's timestamp changed while they were read, as if " BACKUP_RESET);
}

static enum status take_waiting(struct backup_pairs *self, struct backup_pair *out,
                                struct err *err) {
    struct window *window = &self->window;
    *out = window_at(window, window->taken++);
    if (!self->is_keys_only && out->now.key.size > 0) {
        const struct slice key = out->now.key;
        out->is_borrowed = false;
        const enum status st = self->spec.live->next(self->spec.live, &out->now, err);
        return st != STATUS_OK || slice_equal(out->now.key, key) ? st : fail_changed(err);
    }
    if (!is_wanted(out)) { return STATUS_OK; }
    ASSERT(window->wanted_taken < window->values.result.row_count);
    const struct lc_row *row = &window->values.result.rows[window->wanted_taken++];
    out->now.value = row->value;
    return row->found && row->version == out->now.version ? STATUS_OK : fail_changed(err);
}

// --- The pairs

// Returns to keys alone at half the share of changes that ends them, so that scans rarely restart.
static void review_stretch(struct backup_pairs *self) {
    if (self->stretch_rows < STRETCH_ROWS || !self->is_now_used) { return; }
    if (self->stretch_changes * 2 * LOOKUP_COST < self->stretch_rows) { set_keys_only(self, true); }
    self->stretch_rows = self->stretch_changes = 0;
}

enum status backup_pairs_next(struct backup_pairs *self, struct backup_pair *out, struct err *err) {
    if (self->window.taken < self->window.count) { return take_waiting(self, out, err); }
    review_stretch(self);
    enum status st = join(self, out, err);
    if (st != STATUS_OK || !is_wanted(out)) { return st; }
    if (self->is_keys_only) {
        st = open_window(self, out, err);
        return st == STATUS_OK ? take_waiting(self, out, err) : st;
    }
    self->stretch_rows++;
    self->stretch_changes += !is_unchanged(self, out);
    return STATUS_OK;
}

struct backup_pairs *backup_pairs_create(const struct backup_pairs_spec *spec) {
    ASSERT((spec->parent == NULL) == (spec->old == NULL));
    struct backup_pairs *self = mem_alloc(sizeof(*self));
    self->spec = *spec;
    self->trusted_until = trusted_until(spec->backup, spec->parent);
    self->is_old_used = spec->old != NULL;
    self->is_now_used = true;
    buf_init(&self->window.bytes, TEXT_BUF_MAX);
    set_keys_only(self, self->trusted_until != 0);
    return self;
}

void backup_pairs_destroy(struct backup_pairs *self) {
    mem_free(self->window.items);
    buf_deinit(&self->window.bytes);
    lc_reply_free(&self->window.values);
    mem_free(self);
}

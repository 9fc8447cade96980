// SPDX-License-Identifier: Apache-2.0
// Each cursor of a view stands before one of the store, and counts its moves. So every walk above
// it has a bound, also one over deleted keys that shows its caller nothing.
#include "storage/engine/engine_view.h"

#include "dataplane/base/mem.h"

// The skips of a point cursor may go uncounted, so it gets fewer.
enum { POINT_SKIPS_MAX = 64 };

struct view_cursor {
    struct engine_cursor base;
    struct engine_view *view;
    struct engine_cursor *inner;
    bool refused;  // its latest move
};

static struct view_cursor *self_of(struct engine_cursor *base) {
    return (struct view_cursor *)(void *)base;
}

static const struct view_cursor *const_self_of(const struct engine_cursor *base) {
    return (const struct view_cursor *)(const void *)base;
}

static bool may_move(struct view_cursor *self) {
    struct engine_view *view = self->view;
    self->refused = view->steps == 0 || view->bytes == 0 ||
                    (view->stop != NULL && atomic_load_explicit(view->stop, memory_order_relaxed));
    view->spent = view->spent || self->refused;
    return !self->refused;
}

static void count_move(const struct view_cursor *self) {
    struct engine_view *view = self->view;
    view->steps -= view->steps > 0;
    if (view->bytes == UINT64_MAX || !engine_cursor_valid(self->inner)) { return; }
    const uint64_t size =
        engine_cursor_key(self->inner).size + engine_cursor_value(self->inner).size;
    view->bytes -= size < view->bytes ? size : view->bytes;
}

static void ops_refresh(struct engine_cursor *base) {
    self_of(base)->refused = false;
    engine_cursor_refresh(self_of(base)->inner);
}

static void ops_bound(struct engine_cursor *base, struct slice end) {
    struct engine_cursor *inner = self_of(base)->inner;
    if (inner->ops->bound != NULL) { inner->ops->bound(inner, end); }
}

static void ops_lower_bound(struct engine_cursor *base, struct slice start) {
    engine_cursor_lower_bound(self_of(base)->inner, start);
}

static void ops_seek(struct engine_cursor *base, struct slice key) {
    struct view_cursor *self = self_of(base);
    if (!may_move(self)) { return; }
    engine_cursor_seek(self->inner, key);
    count_move(self);
}

static void ops_seek_for_prev(struct engine_cursor *base, struct slice key) {
    struct view_cursor *self = self_of(base);
    if (!may_move(self)) { return; }
    engine_cursor_seek_for_prev(self->inner, key);
    count_move(self);
}

static void ops_next(struct engine_cursor *base) {
    struct view_cursor *self = self_of(base);
    if (!may_move(self)) { return; }
    engine_cursor_next(self->inner);
    count_move(self);
}

static void ops_prev(struct engine_cursor *base) {
    struct view_cursor *self = self_of(base);
    if (!may_move(self)) { return; }
    engine_cursor_prev(self->inner);
    count_move(self);
}

static bool ops_valid(const struct engine_cursor *base) {
    const struct view_cursor *self = const_self_of(base);
    return !self->refused && engine_cursor_valid(self->inner);
}

static struct slice ops_key(const struct engine_cursor *base) {
    return engine_cursor_key(const_self_of(base)->inner);
}

static struct slice ops_value(const struct engine_cursor *base) {
    return engine_cursor_value(const_self_of(base)->inner);
}

static enum status ops_status(const struct engine_cursor *base) {
    const struct view_cursor *self = const_self_of(base);
    return self->refused ? STATUS_NOT_CACHED : engine_cursor_status(self->inner);
}

static void ops_destroy(struct engine_cursor *base) {
    engine_cursor_destroy(self_of(base)->inner);
    mem_free(base);
}

static struct engine_cursor *wrap(struct engine_view *view, struct engine_cursor *inner,
                                  uint32_t skips_max) {
    static const struct engine_cursor_ops ops = {
        .refresh = ops_refresh,
        .bound = ops_bound,
        .lower_bound = ops_lower_bound,
        .seek = ops_seek,
        .seek_for_prev = ops_seek_for_prev,
        .next = ops_next,
        .prev = ops_prev,
        .valid = ops_valid,
        .key = ops_key,
        .value = ops_value,
        .status = ops_status,
        .destroy = ops_destroy,
    };
    if (view->counts_skips) { engine_cursor_limit(inner, skips_max, &view->steps); }
    if (view->counts_skips || view->reach != ENGINE_REACH_DISK) {
        engine_cursor_reach(inner, view->reach);
    }
    struct view_cursor *self = mem_alloc(sizeof(*self));
    *self = (struct view_cursor){.base.ops = &ops, .view = view, .inner = inner};
    return &self->base;
}

static struct engine_cursor *ops_cursor_create(struct engine *base, enum engine_family family) {
    struct engine_view *self = (struct engine_view *)(void *)base;
    return wrap(self, engine_cursor_create(self->store, family), ENGINE_SKIPS_MAX);
}

static struct engine_cursor *ops_point_cursor_create(struct engine *base,
                                                     enum engine_family family) {
    struct engine_view *self = (struct engine_view *)(void *)base;
    return wrap(self, engine_point_cursor_create(self->points, family), POINT_SKIPS_MAX);
}

void engine_view_init(struct engine_view *self, struct engine *store, enum engine_reach reach) {
    static const struct engine_ops ops = {.cursor_create = ops_cursor_create,
                                          .point_cursor_create = ops_point_cursor_create};
    *self = (struct engine_view){.base.ops = &ops,
                                 .store = store,
                                 .points = store,
                                 .reach = reach,
                                 .steps = UINT64_MAX,
                                 .bytes = UINT64_MAX,
                                 .counts_skips = reach == ENGINE_REACH_CACHE};
}

// SPDX-License-Identifier: Apache-2.0
// A wait is a cursor that ends at its first event.
#include "api/etcd/core/etcd_internal.h"
#include "dataplane/base/mem.h"

enum { ATTACH_RETRY_NS = 500000000 };

struct waiter {
    struct etcd *etcd;
    struct etcd_cursor cursor;
    struct timer timer;
};

static void wake(void *ctx) {
    struct waiter *self = ctx;
    timer_by(self->etcd->config.timers, &self->timer, TIMER_AT_ONCE);
}

static void on_timer(void *ctx) {
    struct etcd_wait *wait = ctx;
    struct waiter *self = wait->state;
    if (self->cursor.count > 0 || self->cursor.compact_revision != 0) {
        const struct hlc_ts at = self->cursor.count > 0 ? self->cursor.events[0]->now.ts : HLC_ZERO;
        etcd_wait_cancel(wait);
        wait->changed(wait, at);
    } else if (!etcd_cursor_attach(&self->cursor)) {
        timer_by(self->etcd->config.timers, &self->timer, etcd_now(self->etcd) + ATTACH_RETRY_NS);
    }
}

void etcd_wait_start(struct etcd *etcd, struct etcd_wait *wait) {
    struct waiter *self = mem_alloc(sizeof(*self));
    *self = (struct waiter){etcd, .timer = {.fire = on_timer, .ctx = wait}};
    wait->state = self;
    // The transport has already admitted the call that waits.
    (void)etcd_cursor_init(&self->cursor, etcd, wait->owner, wait->start, wait->end);
    self->cursor.options =
        (struct etcd_cursor_options){.skips_puts = wait->only_deletions, .wake = wake, .ctx = self};
    etcd_cursor_start(&self->cursor, wait->after);
    wake(self);
}

void etcd_wait_cancel(struct etcd_wait *wait) {
    struct waiter *self = wait->state;
    if (self == NULL) { return; }
    etcd_cursor_deinit(&self->cursor);
    timer_stop(self->etcd->config.timers, &self->timer);
    mem_free(self);
    wait->state = NULL;
}

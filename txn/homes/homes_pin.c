// SPDX-License-Identifier: Apache-2.0
// A scan that takes long pins the sender's position on every shard. The pin then follows the stream
// through its backlog, for about twice the scan's duration. The receiver's scans of other homes
// count too, since the stream may wait for them. A stalled scan counts as finished. A pin blocks
// shard merges, so it is released as soon as the retention period covers the position. That of a
// lost sender expires.
#include "dataplane/base/mark.h"
#include "dataplane/base/minmax.h"
#include "txn/homes/homes_sender.h"

enum { TTL_US_MIN = 10000000, TTL_US_MAX = 30000000 };

// The longer a scan has run, the longer the outage that its pin survives. The outage starts with
// the receiver's last message.
static uint64_t ttl_us(const struct homes_sender *self) {
    const uint64_t now_ns = homes__now(self->homes);
    const uint64_t age_us = (now_ns - self->started_ns) / 1000;
    const uint64_t silent_us = min_u64(now_ns - self->heard_ns, HOMES_TIMEOUT_NS) / 1000;
    return min_u64(max_u64(age_us / 4, TTL_US_MIN), TTL_US_MAX) - silent_us;
}

static void update_shard(struct homes_sender *self, struct slice user_key) {
    struct command_retain order = {COMMAND_RETAIN_UNPIN, .id = self->session};
    if (self->pin.is_held) {
        MARK("homes.pin");
        order = (struct command_retain){COMMAND_RETAIN_PIN, self->position, self->session,
                                        ttl_us(self), .owner = "home replication"};
    }
    homes__call_retain(&self->pin.call, user_key, &order);
}

static void update_next_shard(struct homes_sender *self) {
    struct command_space space;
    if (command_space_decode(bytes_slice(self->pin.call.response), &space) == STATUS_OK &&
        space.end.size > SHARD_KEYSPACE_PREFIX_SIZE) {
        update_shard(self, shard_user_key(space.end));
    }
    command_held_deinit(&space.held);
}

static void start_round(struct homes_sender *self, bool holds) {
    self->pin.is_held = holds;
    update_shard(self, SLICE_EMPTY);
}

static bool has_caught_up(const struct homes_sender *self) {
    const struct watches *watches = self->homes->config.watches;
    const uint64_t margin_ns =
        2 * homes__quarter_retention_ns(self->homes, self->source, HOMES_TIMEOUT_NS);
    return self->phase == HOMES_STREAMING &&
           hlc_before(hlc_peek(watches->hlc, env_wall_us(watches->env)),
                      hlc_add_us(self->position, margin_ns / 1000));
}

void homes__pin_step(struct homes_sender *self) {
    struct homes_pin *pin = &self->pin;
    const uint64_t now_ns = homes__now(self->homes);
    if (pin->receiver_scans && (self->phase == HOMES_SCANNING || self->phase == HOMES_STREAMING)) {
        if (pin->until_ns == 0) { pin->since_ns = now_ns; }
        pin->until_ns = now_ns + 2 * (now_ns - pin->since_ns) + HOMES_TIMEOUT_NS;
    }
    if (homes__call_take(&pin->call) && pin->call.status == STATUS_OK) { update_next_shard(self); }
    if (pin->call.state != HOMES_CALL_IDLE) { return; }
    if (now_ns > pin->until_ns || self->phase == HOMES_FAILED || has_caught_up(self)) {
        pin->until_ns = 0;
        if (pin->is_held) { start_round(self, false); }
        return;
    }
    if (now_ns >= pin->due_ns) {
        if (pin->due_ns != 0) { start_round(self, true); }
        pin->due_ns =
            now_ns + homes__quarter_retention_ns(self->homes, self->source, HOMES_TIMEOUT_NS);
    }
    timer_by(self->homes->timers, &self->timer, pin->due_ns);
}

// SPDX-License-Identifier: Apache-2.0
// A scan that takes long pins the sender's position on every shard. The pin follows the stream for
// twice the scan's duration, to cover the backlog, and then expires.
#include "dataplane/base/mark.h"
#include "dataplane/base/mutant.h"
#include "txn/homes/homes_sender.h"

enum { TTL_US = 30000000 };

static void pin_shard(struct homes_sender *self, struct slice user_key) {
    MARK("homes.pin");
    homes__call_retain(&self->pin.call, user_key,
                       &(struct command_retain){COMMAND_RETAIN_PIN, self->position, self->session,
                                                TTL_US, .owner = "home replication"});
}

static void pin_next_shard(struct homes_sender *self) {
    struct command_space space;
    if (command_space_decode(bytes_slice(self->pin.call.response), &space) == STATUS_OK &&
        space.end.size > SHARD_KEYSPACE_PREFIX_SIZE) {
        pin_shard(self, shard_user_key(space.end));
    }
    command_held_deinit(&space.held);
}

void homes__pin_step(struct homes_sender *self) {
    struct homes_pin *pin = &self->pin;
    const uint64_t now_ns = homes__now(self->homes);
    if (self->phase == HOMES_SCANNING) { pin->until_ns = now_ns + 2 * (now_ns - self->started_ns); }
    if (homes__call_take(&pin->call) && pin->call.status == STATUS_OK) { pin_next_shard(self); }
    if (now_ns > pin->until_ns || pin->call.state != HOMES_CALL_IDLE ||
        MUTANT(HOME_SCAN_UNPINNED)) {
        return;
    }
    if (now_ns >= pin->due_ns) {
        if (pin->due_ns != 0) { pin_shard(self, SLICE_EMPTY); }
        pin->due_ns =
            now_ns + homes__quarter_retention_ns(self->homes, self->source, HOMES_TIMEOUT_NS);
    }
    timer_by(self->homes->timers, &self->timer, pin->due_ns);
}

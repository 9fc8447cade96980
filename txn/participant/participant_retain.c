// SPDX-License-Identifier: Apache-2.0
// Pins go through the log. Every answer reports what the shard holds, and where it ends: a caller
// goes through a keyspace from key to key, and the halves of a split take the pins with them.
#include "txn/participant/participant_internal.h"

void participant__answer_space(struct participant_exec *self, struct command_response *out) {
    if (out->status == STATUS_SNAPSHOT_TOO_OLD) {
        out->detail = SLICE_LITERAL(
            "at: the timestamp is older than the retention period, "
            "predates the keyspace, or falls within a restore; or the pin to renew is lost");
    } else if (out->status == STATUS_RESOURCE_EXHAUSTED) {
        out->detail = SLICE_LITERAL("the shard has reached its limit of 64 pins; see `pin list`");
    }
    if (out->status != STATUS_OK) { return; }
    struct command_space space;
    struct codec_writer w;
    apply_space(self->participant->config.apply, self->shard, &space);
    self->rows = participant__buf_take(self->participant);
    codec_writer_init(&w, &self->rows);
    command_space_encode(&w, &space);
    out->status = w.status;
    out->payload = buf_slice(&self->rows);
}

bool participant__exec_retain(struct participant_exec *self, struct replica *replica,
                              struct command_response *out) {
    if (command_is_fence_order(self->payload)) {
        return participant__exec_fence(self, replica, out);
    }
    struct command_retain order;
    if (command_retain_decode(self->payload, &order) != STATUS_OK) {
        participant__refuse(out, STATUS_INVALID_ARGUMENT, "cannot decode the pin request");
        return true;
    }
    if (order.action != COMMAND_RETAIN_LOOK) { return participant__propose(self, replica, out); }
    participant__answer_space(self, out);
    return true;
}

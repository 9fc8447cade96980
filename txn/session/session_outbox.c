// SPDX-License-Identifier: Apache-2.0
// A page of effects, at the leader. A commit over several shards is acknowledged while it is still
// prepared, so the page waits for those that were prepared when it was asked for. A page of ready
// effects waits for none: a hanging transaction must not hold up the keys of others.
#include "dataplane/base/mutant.h"
#include "txn/session/session_internal.h"

enum status session__effect_rows(struct session_exec *self,
                                 const struct shard_descriptor *descriptor,
                                 const char **out_detail) {
    struct command_outbox request;
    *out_detail = "the request for effects does not decode, or is of another shard";
    if (command_outbox_decode(self->payload, &request) != STATUS_OK ||
        !shard_descriptor_contains(descriptor, request.from.key)) {
        return STATUS_INVALID_ARGUMENT;
    }
    struct codec_writer w;
    codec_writer_init(&w, &self->rows);
    *out_detail = "the effects cannot be read";
    return apply_outbox_page(self->session->config.apply, self->shard, &request,
                             hlc_from_wall(session__wall(self->session)), &w);
}

bool session__effects_blocked(struct session_exec *self, const struct lock_table *locks,
                              struct hlc_ts limit, struct lock_conflict *out) {
    struct command_outbox request;
    if (self->contact.v == 0) { self->contact = limit; }
    return command_outbox_decode(self->payload, &request) == STATUS_OK && !request.ready &&
           !MUTANT(SHOW_IGNORES_LOCKS) &&
           lock_table_blocks_effects(locks, request.from.key, request.end, self->contact, out);
}

// SPDX-License-Identifier: Apache-2.0
#include "dataplane/base/minmax.h"
#include "txn/outbox/outbox.h"

void outbox_walk_open(struct outbox_walk *self, struct outbox_index *index,
                      struct command_effect behind) {
    self->at = behind;
    self->reader = (struct outbox_reader){0};
    self->opened = index == NULL ? STATUS_UNAVAILABLE : outbox_reader_open(&self->reader, index);
}

void outbox_walk_confine(struct outbox_walk *self) {
    const struct command_effect last = {self->at.key, self->at.topic, COMMAND_POSITION_LAST};
    self->reader.end = outbox_key_encode(&last, self->end);
    self->reader.is_single = true;
}

void outbox_walk_close(struct outbox_walk *self) {
    outbox_reader_close(&self->reader);
}

enum status outbox_walk_next(struct outbox_walk *self) {
    if (self->opened != STATUS_OK) { return self->opened; }
    uint8_t behind[OUTBOX_KEY_SIZE_MAX + 1];
    const size_t size = outbox_key_encode(&self->at, behind).size;
    behind[size] = 0;
    const enum status st = outbox_reader_find(&self->reader, slice_make(behind, size + 1));
    if (st != STATUS_OK) { return st; }
    self->before = self->at;
    return outbox_key_decode(self->reader.key, self->keys[self->at.key.data == self->keys[0]],
                             &self->at);
}

enum status outbox_walk_to(struct outbox_walk *self, struct command_position position) {
    self->before = self->at;
    self->at.position = position;
    self->reader.key = outbox_key_encode(&self->at, self->end);
    return self->opened;
}

void outbox_walk_skip(struct outbox_walk *self, uint32_t topic) {
    const struct slice key = self->at.key;
    self->at = self->at.topic < topic
                   ? (struct command_effect){.key = key, .topic = topic}
                   : (struct command_effect){key, UINT32_MAX, COMMAND_POSITION_LAST};
}

enum status outbox_walk_read(struct outbox_walk *self, struct slice *out_record,
                             struct command_outbox_row *out) {
    const enum status st = outbox_reader_value(&self->reader, out_record);
    if (st == STATUS_NOT_CACHED) { self->at = self->before; }
    if (st != STATUS_OK) { return st; }
    return command_outbox_record_decode(*out_record, self->at.topic >= COMMAND_TOPIC_DEAD, out);
}

uint64_t outbox_due_us(const struct command_effect *effect, const struct command_outbox_row *row) {
    const uint64_t commit_us = hlc_wall_us(effect->position.commit);
    return max_u64(commit_us, max_u64(hlc_wall_us(row->emit.not_before), row->retry.due_us));
}

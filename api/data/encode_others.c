// SPDX-License-Identifier: Apache-2.0
// Few rows have concurrent values, so the directory is taken only to name the home of one.
#include "api/data/data_internal.h"

struct others {
    struct data *data;
    struct proto_writer *w;
    uint32_t keyspace;
};

static void put_other(void *ctx, const struct crdt_value *other) {
    const struct others *self = ctx;
    struct directory *directory = directory_holder_get(&self->data->directory);
    const struct home_list *list = directory_homes_of(directory, self->keyspace);
    home_wire_put_other(self->w, other, list != NULL ? list->regions[other->home] : "");
    directory_unref(directory);
}

void data__put_others(struct data *self, struct proto_writer *w, struct slice key,
                      const struct command_row *row) {
    if (shard_key_has_record(key)) { return; }
    const enum status st =
        crdt_each_other(row, put_other, &(struct others){self, w, shard_keyspace_of(key)});
    if (st != STATUS_OK) { w->status = st; }
}

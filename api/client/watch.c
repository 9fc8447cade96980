// SPDX-License-Identifier: Apache-2.0
// Holds changes back until they are resolved: those of a stream that breaks come again in the next.
#include "api/client/call.h"
#include "api/client/follow.h"
#include "api/client/home_state.h"
#include "api/client/homes.h"
#include "api/client/lightcone_history.h"
#include "api/client/watch_early.h"
#include "api/client/watch_lazy.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"

#include <string.h>

enum { REFRESH_MS = 5000 };

struct lc_watch {
    struct lc_follow follow;
    struct buf options;  // encoded, without `after`
    uint64_t resolved;
    uint32_t call;           // that `held` came by
    struct buf held;         // changes as on the wire
    struct buf given;        // those that the caller has
    struct buf items;        // of lc_change
    struct buf writers;      // of lc_writer, for all items
    struct buf writer_ends;  // of uint32_t: where those of each item end
    enum status broken;
    const char *refusal;  // why `broken` is INVALID_ARGUMENT
    uint64_t newest;      // the timestamp of the last change that was delivered
    uint64_t idle_at;     // the latest that a node has sent
    uint64_t goal;        // of the last refresh
    uint64_t goal_ns;     // when that is no longer worth waiting for
    bool delivers_early;
    bool wants_writers;
    bool has_expirations;
    bool is_home;
};

static enum status resume_from(struct lc_watch *self, uint64_t after, bool oldest) {
    struct proto_writer w;
    buf_reset(&self->follow.request);
    proto_writer_init(&w, &self->follow.request);
    proto_put_fixed64(&w, 5, oldest ? 1 : after);
    proto_put_uint(&w, 17, oldest);
    return w.status != STATUS_OK ? w.status : buf_append(w.buf, buf_slice(&self->options));
}

struct lc_watch *lc_watch_open_with(struct lc_client *client,
                                    const struct lc_watch_options *options, uint32_t flags) {
    struct lc_watch *self = mem_alloc(sizeof(*self));
    struct proto_writer w;
    lc__follow_init(&self->follow, client, "/lightcone.v1.Data/Watch", false);
    buf_init(&self->options, LC_MESSAGE_SIZE_MAX);
    buf_init(&self->held, BYTES_SIZE_MAX);
    self->given = self->items = self->writers = self->writer_ends = self->held;
    self->delivers_early = (flags & LC_WATCH_EARLY) != 0;
    self->wants_writers = (flags & LC_WATCH_WRITERS) != 0;
    proto_writer_init(&w, &self->options);
    proto_put_uint(&w, 2, options->keyspace);
    proto_put_bytes(&w, 3, options->start);
    proto_put_bytes(&w, 4, options->end);
    proto_put_uint(&w, 6, options->old_values);
    proto_put_uint(&w, 7, options->resolved_interval_ms);
    proto_put_uint(&w, 8, true);  // types
    proto_put_uint(&w, 9, (flags & LC_WATCH_EXPIRATIONS) != 0);
    proto_put_uint(&w, 10, (flags & LC_WATCH_ATOMIC_RESTORES) != 0);
    proto_put_uint(&w, 11, (flags & LC_WATCH_ALLOW_DELETED) != 0);
    proto_put_uint(&w, 12, (flags & LC_WATCH_HOME_STATE) != 0);
    lc__put_raw(&w, client, options->keyspace);
    proto_put_uint(&w, 22, self->wants_writers);
    proto_put_uint(&w, 23, (flags & LC_WATCH_LAZY) != 0);
    const bool oldest = (flags & LC_WATCH_OLDEST) != 0 && options->after == 0;
    self->broken = w.status != STATUS_OK ? w.status : resume_from(self, options->after, oldest);
    self->is_home = shard_is_home(options->keyspace);
    if (lc__is_unix_time(options->after)) {
        self->refusal = LC_UNIX_TIME_TEXT;
    } else if (options->after > 1 && lc__home_is_implicit(client, options->keyspace)) {
        self->refusal = LC_NEEDS_HOME("a watch position");
    }
    if (self->refusal != NULL) { self->broken = STATUS_INVALID_ARGUMENT; }
    return self;
}

struct lc_watch *lc_watch_open(struct lc_client *client, const struct lc_watch_options *options) {
    return lc_watch_open_with(client, options, 0);
}

struct lc_watch *lc_watch_open_key(struct lc_client *client, const struct lc_watch_options *options,
                                   uint32_t flags) {
    uint8_t end[SHARD_USER_KEY_SIZE_MAX];
    struct lc_watch_options one = *options;
    // The node rejects a key that is too long.
    one.end = one.start.size <= sizeof(end) ? lc__key_end(one.start, end) : one.start;
    return lc_watch_open_with(client, &one, flags);
}

bool lc_watch_has_expirations(const struct lc_watch *self) {
    return self->has_expirations;
}

uint64_t lc_watch_idle_at(const struct lc_watch *self) {
    return self->idle_at;
}

// A new stream resolves the present at once. It could not continue inside a timestamp.
bool lc_watch_refresh(struct lc_watch *self) {
    if (self->idle_at > max_u64(self->resolved, self->goal) && self->newest <= self->resolved) {
        self->goal = self->idle_at;
        self->goal_ns = lc__follow_until(REFRESH_MS);
        lc__follow_reopen(&self->follow);
    }
    return self->resolved < self->goal && lc__now_ns() < self->goal_ns;
}

// The layout of lc_change is fixed, so an expiry is stored as a deletion with an expiry time.
bool lc_change_expired(const struct lc_change *change) {
    return !change->row.found && lc_row_expires_at(&change->row) != 0;
}

void lc_watch_close(struct lc_watch *self) {
    if (self == NULL) { return; }
    (void)lc__follow_deinit(&self->follow);
    buf_deinit(&self->options);
    buf_deinit(&self->held);
    buf_deinit(&self->given);
    buf_deinit(&self->items);
    buf_deinit(&self->writers);
    buf_deinit(&self->writer_ends);
    mem_free(self);
}

struct lc_writers lc_watch_writers(const struct lc_watch *self, uint32_t index) {
    const struct lc_writer *all = (const void *)self->writers.data;
    const uint32_t *ends = (const void *)self->writer_ends.data;
    if (all == NULL || index >= self->writer_ends.size / sizeof(*ends)) {
        return (struct lc_writers){0};
    }
    const uint32_t first = index > 0 ? ends[index - 1] : 0;
    return (struct lc_writers){all + first, ends[index] - first};
}

static enum status add_item(struct lc_watch *self, const struct lc_change *item,
                            struct slice change) {
    enum status st = buf_append(&self->items, slice_make(item, sizeof(*item)));
    if (!self->wants_writers) { return st; }
    struct proto_reader r;
    proto_reader_init(&r, change);
    for (struct proto_field field; st == STATUS_OK && proto_next(&r, &field);) {
        struct proto_fields from;
        if (field.number != 12) { continue; }
        if (!proto_fields_of(proto_get_bytes(&r, &field), &from) ||
            from.bytes[1].size != LC_TXN_ID_SIZE) {
            return STATUS_CORRUPT;
        }
        struct lc_writer writer = {.user = from.bytes[2], .note = from.bytes[3]};
        memcpy(writer.txn, from.bytes[1].data, LC_TXN_ID_SIZE);
        st = buf_append(&self->writers, slice_make(&writer, sizeof(writer)));
    }
    const uint32_t end = (uint32_t)(self->writers.size / sizeof(struct lc_writer));
    return st != STATUS_OK ? st : buf_append(&self->writer_ends, slice_make(&end, sizeof(end)));
}

// Makes items of the changes up to a timestamp, and holds the others on.
static enum status release(struct lc_watch *self, uint64_t resolved) {
    const struct buf all = self->held;
    struct proto_reader r;
    struct proto_writer w;
    self->held = self->given;
    self->given = all;
    buf_reset(&self->held);
    proto_writer_init(&w, &self->held);
    proto_reader_init(&r, buf_slice(&all));
    for (struct proto_field field; proto_next(&r, &field);) {
        struct proto_fields change;
        struct proto_fields old;
        if (field.number != 1) { continue; }
        if (!proto_fields_of(proto_get_bytes(&r, &field), &change) ||
            !proto_fields_of(change.bytes[5], &old)) {
            return STATUS_CORRUPT;
        }
        struct lc_change item = {
            {change.values[3] == 0, .key = change.bytes[1], change.bytes[4], change.values[2]},
            {old.values[1] != 0, .key = change.bytes[1], old.bytes[2], old.values[3]}};
        item.row.type = (enum lc_merge_type)change.values[7];
        lc__row_set_end(&item.row, change.values[8] != 0 ? item.row.version : change.values[6]);
        lc__row_set_end(&item.old, old.values[4]);
        if (self->is_home && (lc__row_set_others(&item.row, field.bytes) != STATUS_OK ||
                              lc__row_set_others(&item.old, change.bytes[5]) != STATUS_OK)) {
            return STATUS_CORRUPT;
        }
        if (item.row.version > resolved) {
            proto_put_bytes(&w, 1, field.bytes);
            continue;
        }
        self->newest = item.row.version;
        const enum status st = add_item(self, &item, field.bytes);
        if (st != STATUS_OK) { return st; }
    }
    return r.status != STATUS_OK ? r.status : w.status;
}

static enum status take(struct lc_watch *self, struct slice message) {
    struct proto_fields fields;
    if (!proto_fields_of(message, &fields)) { return STATUS_CORRUPT; }
    if (self->call != self->follow.calls) {
        if (self->newest > self->resolved) { return STATUS_ABORTED_RETRY; }
        buf_reset(&self->held);
    }
    self->call = self->follow.calls;
    if (fields.values[6] != 0) { self->idle_at = fields.values[6]; }
    const uint64_t resolved = fields.values[2];
    enum status st = fields.bytes[1].size > 0 ? buf_append(&self->held, message) : STATUS_OK;
    if (st != STATUS_OK) { return st; }
    if (resolved <= self->resolved) {
        const bool is_full = self->delivers_early && self->held.size > LC_WATCH_EARLY_SIZE;
        return is_full ? release(self, UINT64_MAX) : STATUS_OK;
    }
    self->has_expirations = fields.values[3] != 0;
    st = release(self, resolved);
    if (st == STATUS_OK) { st = resume_from(self, resolved, false); }
    if (st == STATUS_OK) { self->resolved = resolved; }
    return st;
}

enum status lc_watch_next(struct lc_watch *self, uint32_t wait_ms, struct lc_changes *out,
                          struct err *err) {
    const uint64_t until_ns = lc__follow_until(wait_ms);
    *out = (struct lc_changes){.resolved = self->resolved};
    buf_reset(&self->items);
    buf_reset(&self->writers);
    buf_reset(&self->writer_ends);
    while (self->broken == STATUS_OK && self->resolved == out->resolved && self->items.size == 0) {
        struct slice message;
        const enum status st = lc__follow_next(&self->follow, until_ns, &message, err);
        if (message.size == 0) { return st; }
        self->broken = take(self, message);
    }
    if (self->refusal != NULL) { return err_set(err, self->broken, "%s", self->refusal); }
    if (self->broken == STATUS_ABORTED_RETRY) {
        return err_set(err, self->broken, "the watch broke within the changes of one timestamp");
    }
    if (self->broken != STATUS_OK) {
        return err_set(err, self->broken, "the changes of one timestamp or restore %s",
                       self->broken == STATUS_CORRUPT ? "cannot be decoded"
                                                      : "exceed 1 GiB or the available memory");
    }
    *out = (struct lc_changes){(void *)self->items.data,
                               (uint32_t)(self->items.size / sizeof(struct lc_change)),
                               self->resolved};
    return STATUS_OK;
}

// SPDX-License-Identifier: Apache-2.0
// All versions of a key, for whoever wants to know how it came to its value. A read like others:
// what is prepared on the key is waited for, so that no version can appear below one that was
// shown.
#include "dataplane/shard/shard_home.h"
#include "txn/command/command_versions.h"
#include "txn/crdt/crdt.h"
#include "txn/participant/participant_internal.h"

struct walk {
    struct codec_writer w;
    struct hlc_ts snapshot;
    struct hlc_ts gc;
    uint32_t keyspace;
    uint32_t left;
    uint32_t value_size_max;
    struct hlc_ts before;
    size_t read_size;
    bool is_paged;  // older clients cannot ask for a next page, so they get `limit` short rows
    bool more;
};

static bool fits(struct walk *self, const struct mvcc_version *version, size_t shown) {
    const size_t size = self->w.buf->size;
    self->is_paged |= version->writers.size > 0;
    self->read_size += version->value.size;
    return size == 0 || !self->is_paged ||
           (size + shown + version->writers.size <= COMMAND_VERSIONS_PAGE_SIZE &&
            self->read_size <= COMMAND_VERSIONS_READ_SIZE);
}

// The walk must pass the newest version at or below gc, since that one hides all older ones.
static struct hlc_ts newest_to_visit(const struct walk *self) {
    if (self->before.v == 0) { return HLC_ZERO; }
    return hlc_larger(self->before, self->gc);
}

static bool add_version(void *ctx, const struct mvcc_version *version) {
    struct walk *self = ctx;
    if (hlc_before(self->snapshot, version->ts)) { return true; }
    const bool last = !hlc_before(self->gc, version->ts);  // nothing below it counts
    struct mvcc_version at_gc = *version;
    mvcc_expire(&at_gc, self->gc);
    if (last && at_gc.kind == MVCC_DELETE) { return false; }
    if (self->before.v != 0 && !hlc_before(version->ts, self->before)) { return !last; }
    const size_t shown =
        version->value.size < self->value_size_max ? version->value.size : self->value_size_max;
    self->more = self->left == 0 || !fits(self, version, shown);
    if (self->more) { return false; }
    self->left--;
    const uint32_t homes = shard_is_home(self->keyspace)
                               ? crdt_writers(version->meta, shard_home_number(self->keyspace))
                               : 0;
    const struct command_version_row row = {.kind = (uint8_t)version->kind,
                                            .ts = version->ts,
                                            .prepared = version->prepared,
                                            .expires = version->expires,
                                            .homes = homes,
                                            .writers = version->writers,
                                            .size = version->value.size,
                                            .value = slice_make(version->value.data, shown)};
    command_version_row_encode(&self->w, &row);
    return !last && self->w.status == STATUS_OK;
}

enum status participant__version_rows(struct participant_walk *self, const char **out_detail) {
    struct command_versions versions;
    *out_detail = "cannot decode the request for versions";
    if (command_versions_decode(self->payload, &versions) != STATUS_OK) {
        return STATUS_INVALID_ARGUMENT;
    }
    *out_detail = "the key is outside the shard";
    if (!participant__in_range(self->range, versions.key)) { return STATUS_INVALID_ARGUMENT; }
    struct walk walk = {.snapshot = self->timestamp,
                        .gc = self->gc,
                        .keyspace = shard_keyspace_of(versions.key),
                        .left = versions.limit,
                        .value_size_max = versions.full ? UINT32_MAX : versions.value_size_max,
                        .before = versions.before,
                        .is_paged = versions.full || versions.before.v != 0};
    codec_writer_init(&walk.w, &self->rows);
    const struct mvcc_above above = {.start = versions.key,
                                     .alone = true,
                                     .visit = add_version,
                                     .ctx = &walk,
                                     .at_most = newest_to_visit(&walk)};
    *out_detail = "cannot read the store";
    const enum status st = mvcc_above(self->reader, &above);
    if (st != STATUS_OK) { return st; }
    command_version_end_encode(&walk.w, walk.more);
    *out_detail = "out of memory for the rows";
    return walk.w.status;
}

bool participant__versions_blocked(const struct participant_exec *self,
                                   const struct lock_table *locks, struct hlc_ts limit,
                                   struct lock_conflict *out) {
    struct command_versions versions;
    return command_versions_decode(self->payload, &versions) == STATUS_OK &&
           lock_table_blocks_read(locks, versions.key, limit, out);
}

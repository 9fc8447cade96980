// SPDX-License-Identifier: Apache-2.0
// Rebuilds the index from the summaries of the sealed segments and the groups of the last one.
//
// A sector that a crash kept from being written still holds its valid older contents. A sector
// that was corrupted fails its checksum. So a group is torn only if it has an older sector, and no
// later group was started. Nothing is written until everything has been checked.
//
// An I/O error may be temporary. So an unreadable sector never ends the log, and is overwritten
// only if readable sectors prove that the log ends before it.
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/mutant.h"
#include "storage/seglog/seglog_internal.h"

#include <inttypes.h>
#include <string.h>

enum sector_state { SECTOR_CURRENT, SECTOR_OLD, SECTOR_CORRUPT, SECTOR_UNREADABLE };

struct recovery {
    struct seglog *log;
    struct err *err;
    struct buf image;       // sectors [0, limit) of the segment being scanned
    struct buf unreadable;  // a flag for each of them
    uint32_t limit;
    uint32_t position;        // of the next group
    uint32_t last_group;      // position of the last complete group
    enum status last_status;  // not STATUS_OK if that group is unsealed and has a bad sector
    uint32_t torn_end;        // what remains of a torn group ends here
};

static enum sector_state sector_state(const struct recovery *self, uint32_t position,
                                      struct seglog_stamp *out) {
    if (self->unreadable.data[position] != 0) {
        return MUTANT(UNREADABLE_ENDS_LOG) ? SECTOR_OLD : SECTOR_UNREADABLE;
    }
    if (!seglog__stamp_decode(self->image.data + seglog__bytes(position), position, out)) {
        return MUTANT(CORRUPT_TAIL_DROPPED) ? SECTOR_OLD : SECTOR_CORRUPT;
    }
    const bool current = out->count > 0 && out->salt == seglog__active(self->log)->salt;
    return current ? SECTOR_CURRENT : SECTOR_OLD;
}

static enum status status_of(enum sector_state state) {
    if (state == SECTOR_UNREADABLE) { return STATUS_IO; }
    return state == SECTOR_CORRUPT ? STATUS_CORRUPT : STATUS_OK;
}

static void report(const struct recovery *self, uint32_t position, enum status status) {
    seglog__report(self->log, seglog__active_sequence(self->log), position, status);
}

// Returns whether a group has a bad sector. Sets the count unless the group is incomplete.
static enum status check_group(const struct recovery *self, uint32_t position,
                               uint32_t *out_count) {
    struct seglog_stamp head;
    enum sector_state state = sector_state(self, position, &head);
    if (state != SECTOR_CURRENT) { return status_of(state); }
    if (head.first != position) { return STATUS_CORRUPT; }
    if (head.count > self->limit - head.first) { return STATUS_OK; }  // no manifest has sealed it
    enum status st = STATUS_OK;
    bool torn = false;
    for (uint32_t i = 1; i < head.count; i++) {
        struct seglog_stamp stamp;
        state = sector_state(self, head.first + i, &stamp);
        if (state == SECTOR_CURRENT && (stamp.first != head.first || stamp.count != head.count)) {
            return STATUS_CORRUPT;
        }
        torn = torn || state == SECTOR_OLD;
        if (st == STATUS_OK) { st = status_of(state); }
    }
    if (!torn) { *out_count = head.count; }
    return st;
}

// Reads the operations of the group at `group->first` into the log's scratch buffer, optionally
// followed by its values.
static enum status read_group(struct seglog *log, struct seglog_group *group, uint32_t count,
                              bool with_values) {
    const uint32_t offset = group->first * SEGLOG_PAYLOAD_SIZE;
    struct buf *buf = &log->sectors;
    enum status st = seglog__read(log, seglog__active(log), offset, SEGLOG_GROUP_HEADER_SIZE, buf);
    if (st != STATUS_OK) { return st; }
    const uint32_t ops_size = codec_load_u32(buf->data + 4);
    group->values_size = codec_load_u32(buf->data + 8);
    const uint64_t size = (uint64_t)SEGLOG_GROUP_HEADER_SIZE + ops_size + group->values_size;
    if (codec_load_u32(buf->data) != seglog__active_sequence(log) ||
        size > (uint64_t)count * SEGLOG_PAYLOAD_SIZE) {
        return STATUS_CORRUPT;
    }
    st = seglog__read(log, seglog__active(log), offset + SEGLOG_GROUP_HEADER_SIZE,
                      ops_size + (with_values ? group->values_size : 0), buf);
    group->ops = slice_make(buf->data, ops_size);
    return st;
}

static enum status replay_group(struct recovery *self, uint32_t count) {
    struct seglog_segment *segment = seglog__active(self->log);
    struct seglog_group group = {.first = self->position};
    enum status st = read_group(self->log, &group, count, false);
    if (st != STATUS_OK) { return st; }
    segment->end = (uint32_t)max_u64(segment->end, group.first + count);
    st = seglog__apply(self->log, &group);
    if (st != STATUS_OK) { return st; }
    self->last_group = group.first;
    self->position += count;
    return STATUS_OK;
}

// Replays the groups that a summary lists, from position `first` on.
static enum status replay_summary(struct seglog *log, struct slice summary, uint32_t first) {
    enum status st = STATUS_OK;
    struct codec_reader r;
    codec_reader_init(&r, summary);
    while (st == STATUS_OK && codec_remaining(&r) > 0) {
        struct seglog_group group;
        group.first = codec_get_u32(&r);
        group.values_size = codec_get_u32(&r);
        group.ops = codec_get_slice(&r, summary.size);
        st = r.status == STATUS_OK && group.first >= first ? seglog__apply(log, &group) : r.status;
    }
    return st;
}

// Reads the first intact interim summary after the next group.
static bool find_interim_summary(struct recovery *self, struct seglog_group *out) {
    for (out->first = self->position + 1; out->first < self->limit; out->first++) {
        uint32_t count = 0;
        if (check_group(self, out->first, &count) == STATUS_OK && count > 0 &&
            read_group(self->log, out, count, true) == STATUS_OK &&
            seglog__is_interim_summary(out)) {
            return true;
        }
    }
    return false;
}

// Replays the next group, which has a bad sector, and its successors from an interim summary.
// Returns STATUS_NOT_FOUND if none lists that group.
static enum status replay_interim(struct recovery *self) {
    struct seglog_group group = {0};
    if (!find_interim_summary(self, &group)) { return STATUS_NOT_FOUND; }
    struct codec_reader r;
    codec_reader_init(&r, slice_make(group.ops.data + group.ops.size, group.values_size));
    const struct slice copies = codec_get_slice(&r, group.values_size);
    const struct slice items = codec_get_raw(&r, codec_remaining(&r));
    if (items.size < sizeof(uint32_t) ||
        (codec_load_u32(items.data) > self->position && !MUTANT(SUMMARY_GAP_SKIPPED))) {
        return STATUS_NOT_FOUND;
    }
    struct seglog_segment *segment = seglog__active(self->log);
    segment->end = (uint32_t)max_u64(segment->end, group.first);
    const uint32_t start = group.first * SEGLOG_PAYLOAD_SIZE + SEGLOG_GROUP_HEADER_SIZE +
                           (uint32_t)(copies.data - group.ops.data);
    const enum status st = replay_summary(self->log, items, self->position);
    self->position = group.first;
    return st == STATUS_OK ? seglog__copies_recover(self->log, copies, start) : st;
}

// A group is started only after the one before it is synced, so that one cannot be torn. Bad
// sectors after the end are erased too, since they may hide parts of a torn group.
static enum status check_tail(struct recovery *self) {
    if (self->last_status != STATUS_OK) {
        self->position = self->last_group;
        return self->last_status;
    }
    self->torn_end = self->position;
    for (uint32_t at = self->position; at < self->limit; at++) {
        struct seglog_stamp stamp;
        const enum sector_state state = sector_state(self, at, &stamp);
        if (state == SECTOR_OLD) { continue; }
        if (state != SECTOR_CURRENT) {
            report(self, at, status_of(state));
        } else if (stamp.first != self->position && !MUTANT(HOLE_ENDS_LOG)) {
            return STATUS_CORRUPT;
        }
        self->torn_end = at + 1;
    }
    return STATUS_OK;
}

static void read_image(struct recovery *self, uint32_t limit) {
    struct seglog_dir *dir = self->log->dir;
    const int file = seglog__active(self->log)->file;
    uint8_t *image = seglog__scratch(&self->image, seglog__bytes(limit));
    uint8_t *unreadable = memset(seglog__scratch(&self->unreadable, limit), 0, limit);
    self->limit = limit;
    if (dir->read(dir, file, 0, seglog__bytes(limit), image) == STATUS_OK) { return; }
    for (uint32_t i = 0; i < limit; i++) {
        unreadable[i] = seglog__read_file(dir, file, seglog__bytes(i), SEGLOG_SECTOR_SIZE,
                                          image + seglog__bytes(i)) != STATUS_OK;
    }
}

// Replays the groups before `limit`. Those before `synced` are known to have been complete. A
// group may have bad sectors among its values, unless it ends the log: repair_tail rewrites that.
static enum status scan(struct recovery *self, uint32_t synced, uint32_t limit) {
    struct seglog_stamp header;
    read_image(self, limit);
    const enum sector_state state = sector_state(self, 0, &header);
    if (state != SECTOR_CURRENT) { return state == SECTOR_UNREADABLE ? STATUS_IO : STATUS_CORRUPT; }
    self->position = self->last_group = 1;
    enum status st = STATUS_OK;
    while (st == STATUS_OK && self->position < limit) {
        uint32_t count = 0;
        st = check_group(self, self->position, &count);
        if (st != STATUS_OK) {
            report(self, self->position, st);
            const enum status replayed = replay_interim(self);
            if (replayed != STATUS_NOT_FOUND) {
                st = replayed;
                continue;
            }
        }
        if (count == 0) { break; }
        if (seglog__active(self->log)->summary == 0) { self->last_status = st; }
        st = replay_group(self, count);
    }
    if (st != STATUS_OK) { return st; }
    return self->position < synced ? STATUS_CORRUPT : check_tail(self);
}

// The summary repeats all keys, so corruption elsewhere affects only the values that it hits.
static enum status replay_sealed(struct recovery *self, const struct seglog_segment *segment) {
    struct seglog_group last = {.first = segment->summary};
    enum status st = read_group(self->log, &last, segment->end - segment->summary, true);
    if (st != STATUS_OK) {
        report(self, segment->summary, st);
        return scan(self, segment->summary, segment->summary);
    }
    const struct slice copies = last.ops;
    const struct slice summary = {copies.data + copies.size, last.values_size};
    const uint32_t start = last.first * SEGLOG_PAYLOAD_SIZE + SEGLOG_GROUP_HEADER_SIZE;
    st = replay_summary(self->log, summary, 0);
    return st == STATUS_OK ? seglog__copies_recover(self->log, copies, start) : st;
}

static enum status load_segment(struct recovery *self, struct seglog_segment *segment) {
    struct seglog *log = self->log;
    char name[SEGLOG_NAME_SIZE];
    uint64_t size = 0;
    enum status st =
        log->dir->open(log->dir, seglog__name(segment->id, name), &segment->file, &size);
    if (st == STATUS_NOT_FOUND) {
        if (MUTANT(MISSING_SEGMENT_SKIPPED)) { return STATUS_OK; }
        return err_set(self->err, STATUS_CORRUPT, "segment %s is missing", name);
    }
    if (st != STATUS_OK) { return err_set(self->err, st, "cannot open segment %s", name); }
    seglog__push_segment(log, segment);
    if (size < seglog__bytes((uint32_t)max_u64(segment->capacity, segment->end))) {
        return err_set(self->err, STATUS_CORRUPT, "segment %s is truncated", name);
    }
    self->position = 0;
    st = segment->summary > 0 ? replay_sealed(self, segment)
                              : scan(self, segment->end, segment->capacity);
    if (st == STATUS_OK) { return st; }
    return err_set(self->err, st, "segment %s is %s at or after offset %" PRIu64, name,
                   st == STATUS_CORRUPT ? "corrupt" : "unreadable (I/O error)",
                   seglog__bytes(self->position));
}

static enum status load_segments(struct recovery *self) {
    struct seglog_segment *segments = NULL;
    uint32_t count = 0;
    enum status st = seglog__manifest_read(self->log, &segments, &count);
    if (st == STATUS_NOT_FOUND) {
        return err_set(self->err, STATUS_CORRUPT, SEGLOG_MANIFEST " is missing");
    }
    if (st == STATUS_FAILED_PRECONDITION) {
        return err_set(self->err, st, "expected %s log; is it another node's?",
                       self->log->options.cipher != NULL ? "an encrypted" : "an unencrypted");
    }
    if (st != STATUS_OK) { return err_set(self->err, st, SEGLOG_MANIFEST ": %s", status_text(st)); }
    for (uint32_t i = 0; st == STATUS_OK && i < count; i++) {
        st = load_segment(self, &segments[i]);
    }
    mem_free(segments);
    return st;
}

// --- Files that the manifest does not list ---

static bool is_unlisted(const struct seglog *log, uint32_t id) {
    for (uint32_t i = 0; i < log->segment_count; i++) {
        if (log->segments[i].id == id) { return false; }
    }
    return id != 0;
}

// A segment gets its first group only after a manifest lists it.
static enum status check_unlisted(void *ctx, const char *name) {
    const struct recovery *self = ctx;
    struct seglog_dir *dir = self->log->dir;
    uint8_t sector[SEGLOG_SECTOR_SIZE];
    struct seglog_stamp stamp;
    int file = -1;
    uint64_t size = 0;
    if (!is_unlisted(self->log, seglog__id(name))) { return STATUS_OK; }
    const enum status st = dir->open(dir, name, &file, &size);
    if (st != STATUS_OK) { return err_set(self->err, st, "cannot open segment %s", name); }
    const bool has_group =
        seglog__read_file(dir, file, seglog__bytes(1), sizeof(sector), sector) == STATUS_OK &&
        seglog__stamp_decode(sector, 1, &stamp) && stamp.count > 0;
    dir->close(dir, file);
    if (!has_group) { return STATUS_OK; }
    const struct seglog_segment segment = {.id = seglog__id(name), .salt = stamp.salt};
    seglog__decrypt(self->log, &segment, 1, 1, sector);
    const bool is_newer = codec_load_u32(sector) > seglog__active_sequence(self->log);
    if (!is_newer || MUTANT(STALE_MANIFEST_TRUSTED)) { return STATUS_OK; }
    return err_set(self->err, STATUS_CORRUPT, SEGLOG_MANIFEST " is older than segment %s", name);
}

static enum status remove_unlisted(void *ctx, const char *name) {
    struct seglog *log = ctx;
    const uint32_t id = seglog__id(name);
    log->last_id = (uint32_t)max_u64(log->last_id, id);
    if (is_unlisted(log, id)) { log->dir->remove(log->dir, name); }
    return STATUS_OK;
}

// --- Repair ---

// Erases a torn group, whose sectors could otherwise complete the next one. Also rewrites the last
// complete group: after a kill or a failed sync, it may exist only in the page cache.
static enum status repair_tail(struct recovery *self) {
    struct seglog_dir *dir = self->log->dir;
    const int file = seglog__active(self->log)->file;
    if (!MUTANT(TORN_GROUP_KEPT)) {
        seglog__fill(self->image.data + seglog__bytes(self->position), self->position,
                     self->torn_end - self->position);
    }
    const uint64_t offset = seglog__bytes(self->last_group);
    const struct slice tail = {self->image.data + offset, seglog__bytes(self->torn_end) - offset};
    const enum status st = dir->write(dir, file, offset, tail);
    if (st != STATUS_OK) { return err_set(self->err, st, "cannot write: %s", status_text(st)); }
    if (!MUTANT(RECOVERY_NOT_SYNCED)) {
        dir->sync(dir, file);
        dir->sync_names(dir);
    }
    return STATUS_OK;
}

enum status seglog__recover(struct seglog *self, struct err *err) {
    struct err problem = {STATUS_IO, "cannot list the directory"};
    struct recovery recovery = {.log = self, .err = &problem};
    buf_init(&recovery.image, SEGLOG_BUF_SIZE_MAX);
    buf_init(&recovery.unreadable, SEGLOG_BUF_SIZE_MAX);
    enum status st = load_segments(&recovery);
    if (st == STATUS_OK) { st = self->dir->list(self->dir, check_unlisted, &recovery); }
    if (st == STATUS_OK) { st = repair_tail(&recovery); }
    buf_deinit(&recovery.image);
    buf_deinit(&recovery.unreadable);
    if (st == STATUS_OK) { st = self->dir->list(self->dir, remove_unlisted, self); }
    return st == STATUS_OK ? st : err_set(err, st, "%s", problem.message);
}

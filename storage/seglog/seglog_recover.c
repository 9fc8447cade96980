// SPDX-License-Identifier: Apache-2.0
// Rebuilds the index from the summaries of the sealed segments and the groups of the last one.
//
// A sector that a crash kept from being written still holds its valid older contents. A sector
// that was corrupted fails its checksum. So a group is torn only if it has an older sector, and no
// later group was started. Nothing is written until everything has been checked.
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/mutant.h"
#include "storage/seglog/seglog_internal.h"

#include <inttypes.h>

enum sector_state { SECTOR_CURRENT, SECTOR_OLD, SECTOR_CORRUPT };

struct recovery {
    struct seglog *log;
    struct err *err;
    struct buf image;  // sectors [0, limit) of the segment being scanned
    uint32_t limit;
    uint32_t position;    // of the next group
    uint32_t last_group;  // position of the last complete group
    uint32_t torn_end;    // what remains of a torn group ends here
};

static enum sector_state sector_state(const struct recovery *self, uint32_t position,
                                      struct seglog_stamp *out) {
    if (!seglog__stamp_decode(self->image.data + seglog__bytes(position), position, out)) {
        return MUTANT(CORRUPT_TAIL_DROPPED) ? SECTOR_OLD : SECTOR_CORRUPT;
    }
    const bool current = out->count > 0 && out->salt == seglog__active(self->log)->salt;
    return current ? SECTOR_CURRENT : SECTOR_OLD;
}

// Classifies the next group: complete (CURRENT), never committed (OLD), or corrupt.
static enum sector_state group_state(const struct recovery *self, uint32_t *out_count) {
    struct seglog_stamp head;
    enum sector_state result = sector_state(self, self->position, &head);
    if (result != SECTOR_CURRENT) { return result; }
    if (head.first != self->position) { return SECTOR_CORRUPT; }
    if (head.count > self->limit - head.first) { return SECTOR_OLD; }  // no manifest has sealed it
    for (uint32_t i = 1; i < head.count; i++) {
        struct seglog_stamp stamp;
        const enum sector_state state = sector_state(self, head.first + i, &stamp);
        if (state == SECTOR_CORRUPT) { return state; }
        if (state == SECTOR_OLD) {
            result = SECTOR_OLD;
        } else if (stamp.first != head.first || stamp.count != head.count) {
            return SECTOR_CORRUPT;
        }
    }
    *out_count = head.count;
    return result;
}

// The results are views into the log's scratch buffer.
static enum status read_group(struct seglog *log, uint32_t first, uint32_t count,
                              struct slice *out_ops, struct slice *out_values) {
    const enum status st = seglog__read(log, seglog__active(log), first * SEGLOG_PAYLOAD_SIZE,
                                        count * SEGLOG_PAYLOAD_SIZE, &log->sectors);
    if (st != STATUS_OK) { return st; }
    struct codec_reader r;
    codec_reader_init(&r, buf_slice(&log->sectors));
    if (codec_get_u32(&r) != seglog__active_sequence(log)) { return STATUS_CORRUPT; }
    const uint32_t ops_size = codec_get_u32(&r);
    const uint32_t values_size = codec_get_u32(&r);
    *out_ops = codec_get_raw(&r, ops_size);
    *out_values = codec_get_raw(&r, values_size);
    return r.status;
}

static enum status replay_group(struct recovery *self, uint32_t count) {
    struct seglog_segment *segment = seglog__active(self->log);
    struct seglog_group group = {.first = self->position};
    struct slice values;
    enum status st = read_group(self->log, group.first, count, &group.ops, &values);
    if (st != STATUS_OK) { return st; }
    group.values_size = (uint32_t)values.size;
    segment->end = (uint32_t)max_u64(segment->end, group.first + count);
    st = seglog__apply(self->log, &group);
    if (st != STATUS_OK) { return st; }
    self->last_group = group.first;
    self->position += count;
    return STATUS_OK;
}

// A group is started only after the one before it is synced, so that one cannot be torn.
static enum status check_tail(struct recovery *self) {
    self->torn_end = self->position;
    for (uint32_t at = self->position; at < self->limit; at++) {
        struct seglog_stamp stamp;
        if (sector_state(self, at, &stamp) != SECTOR_CURRENT) { continue; }
        if (stamp.first != self->position && !MUTANT(HOLE_ENDS_LOG)) { return STATUS_CORRUPT; }
        self->torn_end = at + 1;
    }
    return STATUS_OK;
}

// Replays the groups before `limit`. Those before `synced` are known to have been complete.
static enum status scan(struct recovery *self, uint32_t synced, uint32_t limit) {
    struct seglog *log = self->log;
    struct seglog_stamp header;
    const size_t size = seglog__bytes(limit);
    enum status st = log->dir->read(log->dir, seglog__active(log)->file, 0, size,
                                    seglog__scratch(&self->image, size));
    if (st != STATUS_OK) { return st; }
    if (sector_state(self, 0, &header) != SECTOR_CURRENT && !MUTANT(SEGMENT_HEADER_IGNORED)) {
        return STATUS_CORRUPT;
    }
    self->limit = limit;
    self->position = self->last_group = 1;
    while (st == STATUS_OK && self->position < limit) {
        uint32_t count = 0;
        const enum sector_state state = group_state(self, &count);
        if (state == SECTOR_OLD) { break; }
        st = state == SECTOR_CURRENT ? replay_group(self, count) : STATUS_CORRUPT;
    }
    if (st != STATUS_OK) { return st; }
    return self->position < synced ? STATUS_CORRUPT : check_tail(self);
}

// The summary repeats all keys, so corruption elsewhere affects only the values that it hits.
static enum status replay_sealed(struct recovery *self, const struct seglog_segment *segment) {
    struct slice ops;
    struct slice summary;
    enum status st =
        read_group(self->log, segment->summary, segment->end - segment->summary, &ops, &summary);
    if (st != STATUS_OK || MUTANT(SUMMARY_IGNORED)) {
        return scan(self, segment->summary, segment->summary);
    }
    struct codec_reader r;
    codec_reader_init(&r, summary);
    while (st == STATUS_OK && codec_remaining(&r) > 0) {
        struct seglog_group group;
        group.first = codec_get_u32(&r);
        group.values_size = codec_get_u32(&r);
        group.ops = codec_get_slice(&r, summary.size);
        st = r.status == STATUS_OK ? seglog__apply(self->log, &group) : r.status;
    }
    return st;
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
                   st == STATUS_CORRUPT ? "corrupt" : "unreadable", seglog__bytes(self->position));
}

static enum status load_segments(struct recovery *self) {
    struct seglog_segment *segments = NULL;
    uint32_t count = 0;
    enum status st = seglog__manifest_read(self->log, &segments, &count);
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
    const bool is_newer =
        dir->read(dir, file, seglog__bytes(1), sizeof(sector), sector) == STATUS_OK &&
        seglog__stamp_decode(sector, 1, &stamp) &&
        codec_load_u32(sector) > seglog__active_sequence(self->log);
    dir->close(dir, file);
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
    enum status st = STATUS_OK;
    if (self->legacy == NULL) {
        buf_init(&recovery.image, SEGLOG_BUF_SIZE_MAX);
        st = load_segments(&recovery);
        if (st == STATUS_OK) { st = self->dir->list(self->dir, check_unlisted, &recovery); }
        if (st == STATUS_OK) { st = repair_tail(&recovery); }
        buf_deinit(&recovery.image);
    }
    if (st == STATUS_OK) { st = self->dir->list(self->dir, remove_unlisted, self); }
    return st == STATUS_OK ? st : err_set(err, st, "%s", problem.message);
}

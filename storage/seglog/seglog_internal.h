// SPDX-License-Identifier: Apache-2.0
// seglog_internal.h - the state and helpers that the files of the segment log share.
// Invariants: segments have consecutive sequence numbers, and all but the last are sealed. Every
//             slot of the index points into one of them.
// Ownership:  the log owns the open files of its segments, its spare and its retired segments.
// Thread:     see the fields of struct seglog. spare_mu is taken before mu.
// See:        storage/seglog/README.md
#pragma once

#include "dataplane/base/bytes.h"
#include "dataplane/codec/codec.h"
#include "storage/seglog/seglog.h"

#include <pthread.h>

// --- The index ---
// An ordered map from each live key to the location of its value.
// Invariants: runs are sorted and never empty; the slots of a run are sorted by index.
// Ownership:  the caller owns the struct, which starts zeroed except for `dropped` and `ctx`.
// Thread:     the caller synchronizes.

enum { SEGLOG_KEY_SIZE_MAX = 17, SEGLOG_KIND_END = 512 };

// Sorts like the bytes that it was parsed from.
struct seglog_key {
    uint64_t shard;
    uint32_t kind;  // twice the ninth byte, plus one if an index follows
    uint64_t index;
};

struct seglog_slot {
    uint64_t index;
    uint32_t segment;  // its sequence number
    uint32_t offset;   // in the segment, not counting the stamps
    uint32_t size;
};

struct seglog_index {
    struct seglog_run *runs;
    uint32_t count;
    uint32_t capacity;
    uint64_t size;  // bytes allocated for slots
    // Called for each slot that is overwritten or removed.
    void (*dropped)(void *ctx, const struct seglog_slot *slot);
    void *ctx;
};

struct seglog_key seglog_key_parse(struct slice bytes);
struct slice seglog_key_format(struct seglog_key key, uint8_t out[SEGLOG_KEY_SIZE_MAX]);
// Returns the smallest bound above the key. It need not be a valid key itself.
struct seglog_key seglog_key_next(struct seglog_key key);
static inline bool seglog_key_is_entry(struct seglog_key key) {
    return key.kind % 2 == 1;
}

void seglog_index_put(struct seglog_index *self, struct seglog_key key, struct seglog_slot slot);
// Removes [start, end).
void seglog_index_remove(struct seglog_index *self, struct seglog_key start, struct seglog_key end);
// Advances `key` to the first key at or after it whose segment is below `segment_end`. Returns
// NULL if there is none. The slot is valid until the next change.
const struct seglog_slot *seglog_index_seek(const struct seglog_index *self, struct seglog_key *key,
                                            uint32_t segment_end);
// Frees everything, without calling `dropped`.
void seglog_index_clear(struct seglog_index *self);

// --- The log ---

#define SEGLOG_MANIFEST_STAGED SEGLOG_MANIFEST ".new"

enum {
    SEGLOG_PAYLOAD_SIZE = SEGLOG_SECTOR_SIZE - 16,  // the stamp takes the rest
    SEGLOG_PAGE_SECTORS = 8,
    SEGLOG_GROUP_HEADER_SIZE = 12,
    // Twice this exceeds what a copied record takes besides its value, so copying always gains.
    SEGLOG_RECORD_OVERHEAD = 32,
    SEGLOG_NAME_SIZE = 16,
    SEGLOG_BUF_SIZE_MAX = INT32_MAX,
    SEGLOG_SECTORS_MAX = UINT32_MAX / SEGLOG_SECTOR_SIZE,  // of a file, so offsets fit 32 bits
};

// Positions and lengths are in sectors.
struct seglog_segment {
    int file;
    uint32_t id;         // names the file
    uint32_t salt;       // changes when the file is reused
    uint32_t capacity;   // formatted in advance
    uint32_t summary;    // where the summary starts; 0 until the segment is sealed
    uint32_t end;        // of what has been written
    uint64_t live_size;  // bytes that copying its live records would take
};

// Says which group a sector belongs to. Filler has a count of 0.
struct seglog_stamp {
    uint32_t salt;
    uint32_t first;
    uint32_t count;
};

enum seglog_op_type { SEGLOG_PUT = 1, SEGLOG_REMOVE = 2, SEGLOG_REMOVE_RANGE = 3 };

struct seglog_op {
    enum seglog_op_type type;
    struct seglog_key key;
    struct seglog_key end;  // of a removal, exclusive
    uint32_t size;          // of a put's value
};

struct seglog_batch {
    struct engine_batch base;
    struct buf ops;
    struct buf values;
    uint32_t count;
};

// What indexing a group requires. A summary is a list of these.
struct seglog_group {
    uint32_t first;
    uint32_t values_size;
    struct slice ops;
};

struct seglog {
    struct engine base;
    struct seglog_options options;
    struct seglog_dir *dir;
    atomic_bool wants_maintain;  // hints: the steps check again under mu
    atomic_bool wants_prepare;

    // The writer's own.
    enum status failure;
    const struct seglog_batch *unfinished;  // its append ran out of space
    bool is_sealing;                        // that batch is indexed, and only the seal remains
    bool is_uncommitted;                    // seglog_create has not written the manifest yet
    struct seglog_batch *copy;              // of live records, until it is appended
    struct buf summary;                     // of the last segment
    size_t summarized_size;                 // of the part of it that interim summaries cover
    struct buf sectors;                     // scratch
    struct seglog_key copy_key;             // where reclaiming continues
    uint64_t recent_size;                   // bytes of batches since the last maintenance step

    // The writer changes these under mu, and reads them without it.
    pthread_mutex_t mu;
    struct seglog_index index;
    struct seglog_segment *segments;
    uint32_t segment_count;
    uint32_t segment_capacity;
    uint32_t first_sequence;
    uint32_t victim_count;    // oldest segments that are being reclaimed
    uint32_t retry_sequence;  // victims with unreadable records wait for this segment to start
    uint64_t written;         // sectors, since the log was opened

    // Guarded by mu.
    struct seglog_cursor *cursors;
    struct seglog_index faults;      // a set of keys, for engine_take_fault
    uint32_t seal_sequence;          // segments below it should be sealed, because of a bad sector
    struct seglog_segment *retired;  // no longer in the manifest
    uint32_t retired_count;
    uint32_t retired_capacity;
    uint32_t purge_id;  // files up to this id are to be deleted
    uint64_t free_size;
    bool is_space_low;
    bool wants_summary;
    bool spare_done;         // it is ready, or has failed
    uint32_t spare_sectors;  // for statistics

    // Guarded by spare_mu, which is held during I/O.
    pthread_mutex_t spare_mu;
    struct seglog_segment spare;  // id 0 = none; ready once `end` is not 0
    uint32_t spare_formatted;     // sectors, out of spare_target
    uint32_t spare_target;
    _Atomic uint32_t last_id;  // seglog_purge reads it without spare_mu
};

static inline uint64_t seglog__bytes(uint32_t sectors) {
    return (uint64_t)sectors * SEGLOG_SECTOR_SIZE;
}
static inline struct seglog_segment *seglog__active(const struct seglog *self) {
    return &self->segments[self->segment_count - 1];
}
static inline uint32_t seglog__active_sequence(const struct seglog *self) {
    return self->first_sequence + self->segment_count - 1;
}

// seglog.c
// Returns a log without segments. engine_close frees it.
struct seglog *seglog__new(const struct seglog_options *options);
void seglog__lock(struct seglog *self);
void seglog__unlock(struct seglog *self);
// Unlocks after a change that may create or finish background work.
void seglog__unlock_changed(struct seglog *self);
// Empties the buffer and returns space for `size` bytes. Frees the excess of a large buffer.
uint8_t *seglog__scratch(struct buf *buf, size_t size);

// seglog_sector.c
// Returns false if the sector is corrupt or belongs at another position.
bool seglog__stamp_decode(const uint8_t *sector, uint32_t position, struct seglog_stamp *out);
void seglog__stamp_encode(uint8_t *sector, uint32_t position, struct seglog_stamp stamp);
void seglog__fill(uint8_t *sectors, uint32_t position, uint32_t count);
// Encrypt or decrypt the payloads of a group's sectors in place, if the log has a cipher.
void seglog__encrypt(const struct seglog *self, const struct seglog_segment *segment,
                     uint32_t position, uint32_t count, uint8_t *sectors);
void seglog__decrypt(const struct seglog *self, const struct seglog_segment *segment,
                     uint32_t position, uint32_t count, uint8_t *sectors);
// Reads from a file, and retries after an I/O error.
NODISCARD enum status seglog__read_file(struct seglog_dir *dir, int file, uint64_t offset,
                                        size_t size, uint8_t *out);
// Replaces the contents of `out` with verified payload bytes of the segment.
NODISCARD enum status seglog__read(struct seglog *self, const struct seglog_segment *segment,
                                   uint32_t offset, uint32_t size, struct buf *out);
// The same for a record. `out` is empty after an error.
NODISCARD enum status seglog__read_value(struct seglog *self, const struct seglog_slot *slot,
                                         struct buf *out);

// seglog_repair.c
void seglog__faults_init(struct seglog *self);
bool seglog__take_fault(struct engine *engine, struct engine_fault *out);
// Reports a bad sector at or after `position`. Under mu, like the next two.
void seglog__report(struct seglog *self, uint32_t sequence, uint32_t position, enum status status);
// Reports a record. Returns STATUS_OK if it is to read as empty, and otherwise `status`.
enum status seglog__report_record(struct seglog *self, struct seglog_key key,
                                  const struct seglog_slot *slot, enum status status);
bool seglog__wants_protection(const struct seglog *self);
// Seals the active segment, or appends an interim summary to it.
NODISCARD enum status seglog__protect(struct seglog *self);
bool seglog__is_interim_summary(const struct seglog_group *group);
// Initializes `out` with a copy of the live metadata in the last segment, from sector `first` on.
void seglog__copies_encode(struct seglog *self, uint32_t first, struct buf *out);
// Points unreadable metadata of the last segment to its copy. `start` is the offset of `copies`.
NODISCARD enum status seglog__copies_recover(struct seglog *self, struct slice copies,
                                             uint32_t start);

// seglog_batch.c
struct seglog_batch *seglog__batch_create(void);
// Returns false at the end, or with a failed reader.
bool seglog__op_decode(struct codec_reader *r, struct seglog_op *out);

// seglog_cursor.c
struct engine_cursor *seglog__cursor_create(struct engine *engine, enum engine_family family);
// Under mu.
bool seglog__is_being_read(const struct seglog *self, uint32_t id);

// seglog_write.c
// After STATUS_NO_SPACE, the next call must pass the same batch, and continues where this stopped.
NODISCARD enum status seglog__append(struct seglog *self, const struct seglog_batch *batch,
                                     bool sync);
// Indexes a group of the last segment, and adds it to the summary. Under mu.
NODISCARD enum status seglog__apply(struct seglog *self, const struct seglog_group *group);
void seglog__slot_dropped(void *ctx, const struct seglog_slot *slot);
void seglog__push_segment(struct seglog *self, const struct seglog_segment *segment);

// seglog_manifest.c
const char *seglog__name(uint32_t id, char out[SEGLOG_NAME_SIZE]);
// Returns 0 if the name is not that of a segment.
uint32_t seglog__id(const char *name);
// Writes a temporary manifest without the `skip` oldest segments; commit puts it in force.
NODISCARD enum status seglog__manifest_stage(struct seglog *self, uint32_t skip);
NODISCARD enum status seglog__manifest_commit(struct seglog *self);
// Sets first_sequence. The caller frees the segments, whose files are not open yet.
NODISCARD enum status seglog__manifest_read(struct seglog *self, struct seglog_segment **out,
                                            uint32_t *out_count);

// seglog_spare.c
// Appends the spare to the segments, after finishing it if necessary.
NODISCARD enum status seglog__start_segment(struct seglog *self);
// Retires the oldest segments. Under mu, like the next.
void seglog__retire(struct seglog *self, uint32_t count);
bool seglog__has_file_work(const struct seglog *self);

// seglog_reclaim.c
// Returns how many of the oldest segments to reclaim next. Under mu.
uint32_t seglog__choose_victims(const struct seglog *self);
// Appends `copy`, if there is one. It is kept after STATUS_NO_SPACE.
NODISCARD enum status seglog__append_copy(struct seglog *self);
bool seglog__wants_reclaim(const struct seglog *self);
NODISCARD enum status seglog__reclaim_step(struct seglog *self, uint64_t budget);

// seglog_recover.c
NODISCARD enum status seglog__recover(struct seglog *self, struct err *err);

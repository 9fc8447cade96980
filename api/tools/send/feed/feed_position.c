// SPDX-License-Identifier: Apache-2.0
// A feed's state is one byte for its phase. During a scan, the start of the next key follows.
#include "api/toolkit/base/interrupt.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/call.h"
#include "api/tools/send/feed/feed_internal.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/minmax.h"
#include "dataplane/shard/shard_pin.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum { NAME_SHOWN = 36, CLAIM_PAUSE_MS = 500 };

struct stored {
    uint64_t id;
    struct feed_position position;  // the newest of any shard
    uint64_t fence;
    uint64_t started;
    uint64_t gc;  // the highest threshold
};

uint64_t feed_pin_id(const char *name) {
    return hash64(slice_from_string(name), hash64(SLICE_LITERAL("feed"), 0)) | 1;
}

void feed__record_init(struct feed_record *self, const struct session *session, const char *name,
                       struct slice start, struct slice end) {
    *self = (struct feed_record){{session, feed_pin_id(name), start, .end = end}, .name = name};
    uint8_t random[LC_TXN_ID_SIZE];
    lc_txn_id_make(random);
    self->follower.process = hash64(slice_make(random, sizeof(random)), 0) | 1;
}

void feed__set_cursor(struct feed_position *self, struct slice key) {
    self->cursor_size = min_u64(key.size, sizeof(self->cursor));
    if (key.size > 0) { memcpy(self->cursor, key.data, self->cursor_size); }
}

// --- Reading

static void note_record(struct stored *self, const Lightcone__V1__Pin *pin) {
    const ProtobufCBinaryData state = pin->follower->state;
    self->position = (struct feed_position){.at = pin->at};
    self->fence = pin->follower->fence;
    self->started = pin->follower->started;
    if (state.len == 0) { return; }
    self->position.phase = (enum feed_phase)state.data[0];
    feed__set_cursor(&self->position, slice_make(state.data + 1, state.len - 1));
}

// Below cluster version 14, the owner ends in "NAME PHASE POSITION FENCE". The pin's own timestamp
// is not trusted, because a merge with a shard that lacks the pin can raise it.
static void note_pin(struct stored *self, const Lightcone__V1__Pin *pin) {
    char *next = strchrnul(pin->owner + strlen(SHARD_FEED_PIN_OWNER), ' ');
    self->position.phase = (enum feed_phase)max_u64(self->position.phase, strtoul(next, &next, 16));
    self->position.at = max_u64(self->position.at, strtoull(next, &next, 16));
    self->fence = max_u64(self->fence, strtoull(next, &next, 16));
}

bool feed_pin_is_scanning(const Lightcone__V1__Pin *pin) {
    struct stored stored = {0};
    if (!shard_is_feed_owner(slice_from_string(pin->owner))) { return false; }
    (pin->follower != NULL ? note_record : note_pin)(&stored, pin);
    return stored.position.phase == FEED_SCANNING;
}

static void note_shard(void *ctx, const Lightcone__V1__ShardRetainResponse *shard) {
    struct stored *self = ctx;
    self->gc = max_u64(self->gc, shard->gc);
    for (size_t i = 0; i < shard->n_pins; i++) {
        const Lightcone__V1__Pin *pin = shard->pins[i];
        if (pin->id != self->id || !shard_is_feed_owner(slice_from_string(pin->owner))) {
            continue;
        }
        (pin->follower != NULL ? note_record : note_pin)(self, pin);
    }
}

static enum status load(const struct feed_record *self, struct stored *out, struct err *err) {
    const uint64_t fence = follower_fence();
    *out = (struct stored){.id = self->follower.id};
    const enum status st = retain_find(self->follower.session,
                                       (struct retain_query){out->id, false}, note_shard, out, err);
    if (st != STATUS_OK || fence == 0 || fence >= out->fence) { return st; }
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "another sender has taken over: its fence is %" PRIu64
                   ", and LIGHTCONE_FENCE is %" PRIu64,
                   out->fence, fence);
}

// Also sets the record's origin.
static enum status check_history(struct feed_record *self, const struct stored *stored, bool is_new,
                                 struct err *err) {
    ARENA_SCOPE;
    const struct session *session = self->follower.session;
    if (stored->position.phase == FEED_RESET) {
        return err_set(err, STATUS_SNAPSHOT_TOO_OLD, FEED_RESET_TEXT);
    }
    if (stored->position.at < stored->gc) {
        return err_set(err, STATUS_SNAPSHOT_TOO_OLD,
                       "its pin expired or was released, or the keyspace was replaced, or "
                       "--after is beyond the retention period");
    }
    const Lightcone__V1__MapGetResponse *map = CALL(session, MapGet, NULL, err);
    if (map == NULL) { return err->status; }
    self->origin = hash64(slice_make(map->cluster_id.data, map->cluster_id.len),
                          self->follower.id + session->keyspace);
    for (size_t i = 0; i < map->n_keyspaces && is_new; i++) {
        const Lightcone__V1__Keyspace *it = map->keyspaces[i];
        if (it->id == session->keyspace && it->previously_named_at != 0 &&
            it->named_at > stored->position.at) {
            return err_set(
                err, STATUS_SNAPSHOT_TOO_OLD,
                "the keyspace got its name later than --after, and has no pin of this feed");
        }
    }
    return follower_recovered_at(map, session->keyspace) > stored->position.at
               ? err_set(err, STATUS_SNAPSHOT_TOO_OLD, FOLLOWER_RECOVERED)
               : STATUS_OK;
}

// --- Writing

// The text belongs to the arena.
static const char *owner_of(const struct feed_record *self) {
    return arena_format(SHARD_FEED_PIN_OWNER "%.*s", NAME_SHOWN, self->name);
}

// Completes `how` from the position. The texts belong to the arena.
static struct follower_position describe(const struct feed_record *self,
                                         const struct feed_position *position, uint64_t fence,
                                         struct follower_position how) {
    uint8_t *state = arena_alloc(1, 1 + position->cursor_size);
    state[0] = (uint8_t)position->phase;
    memcpy(state + 1, position->cursor, position->cursor_size);
    how.at = position->at;
    how.state = slice_make(state, 1 + position->cursor_size);
    how.owner = owner_of(self);
    how.pin_owner = arena_format("%s %x %" PRIx64 " %" PRIx64, how.owner, position->phase,
                                 position->at, max_u64(fence, follower_fence()));
    how.lease_ms = self->lease_ms;
    return how;
}

static enum status explain(const struct feed_record *self, const struct stored *stored,
                           bool must_exist, struct err *err) {
    if (err->status == STATUS_INVALID_ARGUMENT && stored->started != 0) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "feed %.40s follows another range of keys: repeat its --prefix, --start, "
                       "--end or --collection, or use a new name with `--after now --scan`",
                       self->name);
    }
    if (err->status == STATUS_FAILED_PRECONDITION && self->follower.is_claimed) {
        return err_set(err, err->status, "another sender has taken over feed %.40s", self->name);
    }
    return err->status == STATUS_SNAPSHOT_TOO_OLD && must_exist && !self->follower.has_record
               ? err_set(err, err->status, "its pin expired or was released")
               : err->status;
}

// Leaves the position that the cluster has in *stored.
static enum status claim(struct feed_record *self, struct stored *stored, bool must_exist,
                         struct err *err) {
    ARENA_SCOPE;
    const struct follower_position position =
        describe(self, &stored->position, stored->fence,
                 (struct follower_position){.until_min = must_exist, .resumes = true});
    struct stored claimed = {.id = stored->id};
    if (follower_claim(&self->follower, &position, note_shard, &claimed, err) != STATUS_OK) {
        return explain(self, stored, must_exist, err);
    }
    if (self->follower.is_claimed) { *stored = claimed; }
    self->saved = stored->position.at;
    self->started = stored->started;
    return stored->position.phase == FEED_RESET
               ? err_set(err, STATUS_SNAPSHOT_TOO_OLD, FEED_RESET_TEXT)
               : STATUS_OK;
}

static enum status check_name(const char *name, struct err *err) {
    bool is_valid = name[0] != '\0';
    for (const char *it = name; *it != '\0'; it++) {
        is_valid = is_valid && *it > ' ' && *it <= '~';
    }
    return is_valid ? STATUS_OK
                    : err_set(err, STATUS_INVALID_ARGUMENT,
                              "a feed's name must be printable ASCII without spaces");
}

static enum status try_claim(struct feed_record *self, struct feed_position *position,
                             struct err *err) {
    struct stored stored;
    enum status st = check_name(self->name, err);
    if (st == STATUS_OK) { st = load(self, &stored, err); }
    if (st != STATUS_OK) { return st; }
    const bool is_new = stored.position.phase == FEED_MISSING;
    if (is_new && position->at == 0) {
        return err_set(err, STATUS_NOT_FOUND,
                       "feed %.40s has no position: it is new, or its pin expired or was released, "
                       "or the keyspace was replaced; pass `--after now` or create a new job, with "
                       "--scan for the current rows",
                       self->name);
    }
    if (is_new) { stored.position = *position; }
    st = check_history(self, &stored, is_new, err);
    if (st == STATUS_OK) { st = claim(self, &stored, false, err); }
    if (st == STATUS_OK) { *position = stored.position; }
    return st;
}

// A sender that was killed differs from a running one only in that its lease expires.
enum status feed__claim(struct feed_record *self, struct feed_position *position, struct err *err) {
    const struct wait deadline = wait_start(FEED_LEASE_MS + FEED_SAVE_MS, 0);
    enum status st = STATUS_OK;
    while ((st = try_claim(self, position, err)) == STATUS_ALREADY_EXISTS && !interrupt_came()) {
        if (wait_is_over(&deadline)) {
            return err_set(err, st,
                           "another sender is running feed %.40s: stop it, or use a new name",
                           self->name);
        }
        wait_pause(CLAIM_PAUSE_MS);
    }
    return st;
}

// Pins enforce nothing, so each save repeats the checks. The first after the upgrade migrates them.
static enum status advance_pins(struct feed_record *self, const struct feed_position *position,
                                struct err *err) {
    struct stored stored;
    enum status st = load(self, &stored, err);
    if (st == STATUS_OK && stored.position.phase != FEED_MISSING) {
        st = check_history(self, &stored, false, err);
    }
    if (st != STATUS_OK) { return st; }
    stored.position.phase = (enum feed_phase)max_u64(stored.position.phase, position->phase);
    stored.position.at = max_u64(stored.position.at, position->at);
    return claim(self, &stored, true, err);
}

enum status feed__advance(struct feed_record *self, const struct feed_position *position,
                          struct err *err) {
    ARENA_SCOPE;
    if (!self->follower.is_claimed) {
        const enum status st = advance_pins(self, position, err);
        if (st != STATUS_OK || !self->follower.is_claimed) { return st; }
    }
    // A former sender may have moved the pins further than this one has come.
    const struct follower_position next = describe(
        self, position, 0,
        (struct follower_position){.previous = self->saved, .resumes = position->at < self->saved});
    if (follower_save(&self->follower, &next, NULL, NULL, err) != STATUS_OK) {
        return explain(self, &(struct stored){0}, true, err);
    }
    self->saved = max_u64(self->saved, position->at);
    return STATUS_OK;
}

void feed__renew(struct feed_record *self) {
    ARENA_SCOPE;
    const struct follower_position same = {
        .owner = owner_of(self), .lease_ms = FEED_LEASE_MS, .resumes = true};
    if (!self->follower.is_claimed) { return; }
    (void)!follower_save(&self->follower, &same, NULL, NULL, &(struct err){0});
}

enum status feed_reserve(const struct session *session, const char *name,
                         const struct feed_start *start, struct err *err) {
    struct feed_record record;
    struct feed_position position = {start->scans ? FEED_SCANNING : FEED_STREAMING,
                                     .at = start->at};
    feed__record_init(&record, session, name, start->start, start->end);
    return feed__claim(&record, &position, err);
}

// A feed that the older files lack cannot resume anyway.
enum status feed__mark_reset(struct feed_record *self, struct err *err) {
    ARENA_SCOPE;
    struct stored stored;
    const enum status st = load(self, &stored, err);
    if (st != STATUS_OK || stored.position.phase == FEED_MISSING) { return st; }
    const struct follower_position position =
        describe(self, &(struct feed_position){FEED_RESET, .at = self->saved}, stored.fence,
                 (struct follower_position){.previous = self->saved});
    return follower_save(&self->follower, &position, NULL, NULL, err) == STATUS_OK
               ? STATUS_OK
               : explain(self, &(struct stored){0}, false, err);
}

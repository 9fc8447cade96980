// SPDX-License-Identifier: Apache-2.0
// The pin's owner text ends in "NAME PHASE POSITION FENCE". The pin's own timestamp is not trusted,
// because a merge with a shard that lacks the pin can raise it.
#include "api/cli/feed/feed_internal.h"
#include "api/cli/session/admin_json.h"
#include "api/cli/session/call.h"
#include "api/cli/session/retain.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/minmax.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum { TTL_MS = 7 * 24 * 3600 * 1000, OWNER_SIZE = 96, NAME_SHOWN = 36 };

struct stored {
    uint64_t id;
    struct feed_position position;  // the newest of any shard
    uint64_t gc;                    // the highest threshold
};

uint64_t feed_pin_id(const char *name) {
    return hash64(slice_from_string(name), hash64(SLICE_LITERAL("feed"), 0)) | 1;
}

static struct feed_position later(struct feed_position a, struct feed_position b) {
    return (struct feed_position){a.phase > b.phase ? a.phase : b.phase, max_u64(a.at, b.at),
                                  max_u64(a.fence, b.fence)};
}

static void note_shard(void *ctx, const Lightcone__V1__ShardRetainResponse *shard) {
    struct stored *self = ctx;
    self->gc = max_u64(self->gc, shard->gc);
    for (size_t i = 0; i < shard->n_pins; i++) {
        const Lightcone__V1__Pin *pin = shard->pins[i];
        if (pin->id != self->id || strstr(pin->owner, FEED_PIN_OWNER) != pin->owner) { continue; }
        char *next = strchrnul(pin->owner + strlen(FEED_PIN_OWNER), ' ');
        struct feed_position position = {.phase = (enum feed_phase)strtoul(next, &next, 16)};
        position.at = strtoull(next, &next, 16);
        position.fence = strtoull(next, &next, 16);
        self->position = later(self->position, position);
    }
}

static enum status load(const struct session *session, uint64_t fence, struct stored *stored,
                        struct err *err) {
    Lightcone__V1__ShardRetainRequest request = LIGHTCONE__V1__SHARD_RETAIN_REQUEST__INIT;
    request.keyspace_id = session->keyspace;
    const enum status st = retain_walk(session, request, note_shard, stored, err);
    if (st != STATUS_OK || fence == 0 || fence >= stored->position.fence) { return st; }
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "another sender has taken over: its fence is %" PRIu64
                   ", and LIGHTCONE_FENCE is %" PRIu64,
                   stored->position.fence, fence);
}

static enum status check_history(const struct session *session, const struct stored *stored,
                                 bool is_new, struct err *err) {
    ARENA_SCOPE;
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
    for (size_t i = 0; i < map->n_keyspaces && is_new; i++) {
        const Lightcone__V1__Keyspace *it = map->keyspaces[i];
        if (it->id == session->keyspace && it->previously_named_at != 0 &&
            it->named_at > stored->position.at) {
            return err_set(
                err, STATUS_SNAPSHOT_TOO_OLD,
                "the keyspace got its name later than --after, and has no pin of this feed");
        }
    }
    for (size_t i = 0; i < map->n_shards; i++) {
        if (admin_json_range_of(map->shards[i]).keyspace == session->keyspace &&
            map->shards[i]->recovered_at > stored->position.at) {
            return err_set(err, STATUS_SNAPSHOT_TOO_OLD,
                           "an unsafe recovery may have lost commits");
        }
    }
    return STATUS_OK;
}

static enum status store(const struct session *session, const char *name,
                         struct feed_position position, bool must_exist, struct err *err) {
    char owner[OWNER_SIZE];
    Lightcone__V1__Pin pin = LIGHTCONE__V1__PIN__INIT;
    Lightcone__V1__ShardRetainRequest request = LIGHTCONE__V1__SHARD_RETAIN_REQUEST__INIT;
    (void)snprintf(owner, sizeof(owner), FEED_PIN_OWNER "%.*s %x %" PRIx64 " %" PRIx64, NAME_SHOWN,
                   name, position.phase, position.at, position.fence);
    pin.id = feed_pin_id(name);
    pin.at = position.at;
    pin.owner = owner;
    request.keyspace_id = session->keyspace;
    request.pin = &pin;
    request.ttl_ms = TTL_MS;
    request.until_min = must_exist;
    const enum status st = retain_walk(session, request, NULL, NULL, err);
    if (st != STATUS_SNAPSHOT_TOO_OLD) { return st; }
    return err_set(err, st, "%s",
                   must_exist ? "its pin expired or was released"
                              : "the keyspace has no snapshot at that time");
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

enum status feed__claim(const struct session *session, const char *name,
                        struct feed_position *position, struct err *err) {
    struct stored stored = {.id = feed_pin_id(name)};
    enum status st = check_name(name, err);
    if (st == STATUS_OK) { st = load(session, position->fence, &stored, err); }
    if (st != STATUS_OK) { return st; }
    const bool is_new = stored.position.phase == FEED_MISSING;
    if (!is_new) {
        position->phase = stored.position.phase;
        position->at = stored.position.at;
    } else if (position->at == 0) {
        return err_set(err, STATUS_NOT_FOUND,
                       "feed %.40s has no position: it is new, or its pin expired or was released, "
                       "or the keyspace was replaced; pass `--after now` or create a new job, with "
                       "--scan for the current rows",
                       name);
    }
    stored.position = later(stored.position, *position);
    st = check_history(session, &stored, is_new, err);
    return st == STATUS_OK ? store(session, name, stored.position, false, err) : st;
}

enum status feed__advance(const struct session *session, const char *name,
                          struct feed_position position, struct err *err) {
    struct stored stored = {.id = feed_pin_id(name)};
    enum status st = load(session, position.fence, &stored, err);
    // The old position is checked, so that the feed cannot pass an unsafe recovery.
    if (st == STATUS_OK && stored.position.phase != FEED_MISSING) {
        st = check_history(session, &stored, false, err);
    }
    return st == STATUS_OK ? store(session, name, later(stored.position, position), true, err) : st;
}

enum status feed_reserve(const struct session *session, const char *name, uint64_t at, bool scans,
                         struct err *err) {
    struct feed_position position = {scans ? FEED_SCANNING : FEED_STREAMING, .at = at};
    return feed__claim(session, name, &position, err);
}

enum status feed__store_reset(const struct session *session, const char *name, struct err *err) {
    return store(session, name, (struct feed_position){.phase = FEED_RESET}, true, err);
}

// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/progress.h"
#include "api/toolkit/base/wait.h"
#include "api/toolkit/session/retain.h"
#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/live/backup_live.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/minmax.h"

#define STALL_NS UINT64_C(60000000000)
enum { BACKUP_WAIT_MS = 10000, POLL_MS = 100, PIN_TTL_MS = 1000 };

// Returns whether a connected source is still below the timestamp.
static bool note_positions(const Lightcone__V1__HomeStatus *home, uint64_t timestamp, json_t *out) {
    bool waits = false;
    json_t *positions = json_object();
    for (size_t i = 0; i < home->n_sources; i++) {
        const Lightcone__V1__HomeSource *source = home->sources[i];
        waits |= source->connected && source->position < timestamp;
        (void)json_object_set_new(positions, source->region,
                                  backup_json_from_number(source->position));
    }
    (void)json_object_set_new(out, home->keyspace->name, positions);
    return waits;
}

json_t *backup_home_positions(const struct session *session, const char *name, uint64_t timestamp) {
    ARENA_SCOPE;
    Lightcone__V1__KeyspaceHomesRequest request = LIGHTCONE__V1__KEYSPACE_HOMES_REQUEST__INIT;
    request.keyspace = (char *)name;
    struct wait wait = wait_start(BACKUP_WAIT_MS, POLL_MS);
    json_t *positions = json_object();
    for (;;) {
        Lightcone__V1__KeyspaceHomesResponse *list =
            CALL(session, KeyspaceHomes, &request, NULL, CALL_RETRY);
        bool waits = false;
        for (size_t i = 0; list != NULL && i < list->n_homes; i++) {
            if (list->homes[i]->reachable) {
                waits |= note_positions(list->homes[i], timestamp, positions);
            }
        }
        if (!waits || !wait_again(&wait)) { return positions; }
    }
}

struct lag {
    const char *home;  // one that lacks commits; NULL = none
    uint64_t sum;      // of the positions, up to the timestamp; it changes with any progress
    bool is_copying;
};

static void add_lag(const Lightcone__V1__HomeStatus *home, uint64_t timestamp, struct lag *out) {
    if (!home->reachable || home->catching_up) { out->home = home->keyspace->name; }
    for (size_t i = 0; i < home->n_sources; i++) {
        const Lightcone__V1__HomeSource *source = home->sources[i];
        if (source->position < timestamp || !source->connected) {
            out->home = home->keyspace->name;
        }
        out->sum += min_u64(source->position, timestamp);
        out->is_copying |= source->connected && source->scanning;
    }
}

static enum status await(const struct session *session, const char *name, uint64_t timestamp,
                         struct err *err) {
    ARENA_SCOPE;
    uint64_t progress_ns = progress_now_ns();
    Lightcone__V1__KeyspaceHomesRequest request = LIGHTCONE__V1__KEYSPACE_HOMES_REQUEST__INIT;
    request.keyspace = (char *)name;
    struct wait wait = wait_start(WAIT_FOREVER, POLL_MS);
    for (uint64_t sum = 0;; (void)wait_again(&wait)) {
        Lightcone__V1__KeyspaceHomesResponse *list =
            CALL(session, KeyspaceHomes, &request, err, CALL_RETRY);
        if (list == NULL) { return err->status; }
        struct lag lag = {0};
        for (size_t i = 0; i < list->n_homes; i++) {
            add_lag(list->homes[i], timestamp, &lag);
        }
        if (lag.sum != sum || lag.is_copying) { progress_ns = progress_now_ns(); }
        sum = lag.sum;
        const bool is_stalled = lag.home != NULL && progress_now_ns() > progress_ns + STALL_NS;
        if (is_stalled) {
            (void)err_set(err, STATUS_UNAVAILABLE,
                          "home %s is not receiving the restored rows; if its region is lost, "
                          "abort, and leave the region out with --homes",
                          lag.home);
        }
        if (lag.home == NULL || is_stalled) { return err->status; }
    }
}

// Only the entry of a pin has a timestamp above all that a shard has acknowledged.
static enum status note_present(struct session home, uint64_t *present, struct err *err) {
    const struct retain_pin_spec pin = {hash64_u64(home.keyspace) | 1, .ttl_ms = PIN_TTL_MS,
                                        .owner_prefix = "restore by "};
    const enum status st = retain_set_pin(&home, pin, retain_note_present, present, err);
    return st == STATUS_OK ? retain_release(&home, pin.id, err) : st;
}

enum status backup_home_converge(const struct session *session, const struct backup_homes *homes,
                                 struct err *err) {
    char name[BACKUP_NAME_SIZE];
    struct session home = *session;
    uint64_t present = 0;
    enum status st = STATUS_OK;
    for (size_t i = 0; i < homes->count && st == STATUS_OK; i++) {
        home.keyspace = homes->items[i].id;
        st = note_present(home, &present, err);
    }
    if (st != STATUS_OK) { return st; }
    ASSERT(present != 0);
    return await(session, backup_home_base(homes->items[0].name, name), present, err);
}

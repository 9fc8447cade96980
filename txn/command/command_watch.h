// SPDX-License-Identifier: Apache-2.0
// command_watch.h - how a gateway gets the changes of a range from a replica: PEER_WATCH and
// PEER_CHANGES.
// Invariants: a page has all changes behind the place asked for, up to its `next`, in the order of
//             places.
// Ownership:  decoded structs hold views into their input.
// Thread:     pure.
// See:        docs/internals/protocols/watch.md
#pragma once

#include "txn/command/command_fence.h"

enum {
    COMMAND_WATCH_PAGE_SIZE = 1 << 20,
    COMMAND_WATCH_HOLD_NS =
        500000000,  // a request that finds nothing gets an empty page after this
};
#define COMMAND_WATCH_STANDBY_NS UINT64_C(5000000000)  // between standby requests

// Changes sort by timestamp, then by key.
struct command_place {
    struct hlc_ts ts;
    struct slice key;  // empty = behind all keys
};
int command_place_compare(struct command_place a, struct command_place b);
void command_place_encode(struct codec_writer *w, struct command_place place);
struct command_place command_place_decode(struct codec_reader *r);

enum command_watch_mode {
    COMMAND_WATCH_FETCH,
    COMMAND_WATCH_STANDBY,  // be prepared to take over the feed; there is no reply
    COMMAND_WATCH_PROBE,    // the same, but reply with READY if that would need no scan
    COMMAND_WATCH_MODE_COUNT
};

// A further request of the same number raises the `need` of the one before.
struct command_watch {
    uint64_t feed;
    uint64_t number;
    struct shard_id shard;
    struct slice start;
    struct slice end;
    // HLC_MAX asks from when on the replica has notes: `next` tells it.
    struct command_place after;
    struct hlc_ts need;  // answer as soon as this is closed; zero = only changes are urgent
    uint32_t page_size;  // the change that passes it is the page's last
    bool old_values;
    bool expirations;
    enum command_watch_mode mode;
    bool on_demand;  // a leader closes `need` at once
};
void command_watch_encode(struct codec_writer *w, const struct command_watch *self);
NODISCARD enum status command_watch_decode(struct slice encoded, struct command_watch *out);

enum command_changes_state {
    COMMAND_CHANGES_SERVED,
    COMMAND_CHANGES_WALKING,  // the replica has closed more, but has to scan first
    COMMAND_CHANGES_UNLED,    // it has no leader or is behind it, so its silence means nothing
    COMMAND_CHANGES_REFUSED,  // it has no whole copy of the range
    COMMAND_CHANGES_TOO_OLD,  // the place lies below its frontier gc
    COMMAND_CHANGES_READY,    // the reply to a probe
    COMMAND_CHANGES_STATE_COUNT
};

struct command_changes {
    uint64_t feed;
    uint64_t number;
    enum command_changes_state state;
    struct command_place next;  // TOO_OLD: where a watch could start
    struct slice rows;
    struct hlc_ts latest;       // of the rows; decoding finds it
    struct hlc_ts next_expiry;  // with expirations: when to have the shard close more; zero = never
    // Spans the restores between the requested place and `next`.
    struct command_gap gap;
};
void command_changes_encode(struct codec_writer *w, const struct command_changes *self);
// Verifies the rows too.
NODISCARD enum status command_changes_decode(struct slice encoded, struct command_changes *out);

// A row is the key as a slice, and two rows of a read, with their types.
struct command_change {
    struct slice key;
    struct command_row now;
    struct command_row old;  // not found, unless old values were asked for
    bool expired;
};
// Writes what precedes the two rows. An empty key before the real one marks an expiry.
void command_change_begin(struct codec_writer *w, struct slice key, bool expired);
// Returns false behind the last row, and when the reader has failed.
bool command_change_next(struct codec_reader *rows, struct command_change *out);

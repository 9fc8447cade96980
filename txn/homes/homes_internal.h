// SPDX-License-Identifier: Apache-2.0
// homes_internal.h - what senders, receivers and transfers share.
// Invariants: callbacks and messages only record what happened; timers act on it.
// Ownership:  as homes.h.
// Thread:     the shard loop.
// See:        docs/internals/protocols/active-active.md
#pragma once

#include "dataplane/base/tables.h"
#include "dataplane/base/timers.h"
#include "txn/command/command_retain.h"
#include "txn/crdt/crdt.h"
#include "txn/homes/homes.h"

// --- Messages ---
// The messages between homes: PEER_HOMES.
// Invariants: a page describes itself, so lost, repeated and reordered messages cost only time.
// Ownership:  decoded messages hold views into their input.
// Thread:     pure.

// By value on the wire: append only.
enum homes_message_kind {
    HOMES_SUBSCRIBE,  // also acknowledges pages, and keeps the session alive
    HOMES_PAGE,
    HOMES_NEEDS_SCAN,
    HOMES_NO_SESSION,
    HOMES_BORROW,
    HOMES_MESSAGE_KIND_COUNT
};

struct homes_subscribe {
    bool scan;          // after the first page: whether a scan of any home is advancing
    uint64_t received;  // pages
    uint64_t joined;
    struct crdt_vector vector;  // that all of the receiver's spans have reached
    struct slice start;         // the user key at which a scan begins
};

struct homes_page {
    uint64_t number;  // in the session, from 0
    bool scan;
    struct hlc_ts after;  // streamed: it has the keys that changed in (after, at]
    struct hlc_ts at;
    struct slice start;  // scanned: it has all user keys in [start, end), in order
    struct slice end;    // empty = unbounded
    struct slice progress;
    struct slice rows;
    uint32_t row_count;  // decoding finds it
};

struct homes_borrow {
    struct slice key;  // a user key
    int64_t needed;
    int64_t received;
};

struct homes_message {
    enum homes_message_kind kind;
    uint32_t source;  // the keyspace that sends pages or lends
    uint32_t target;
    uint64_t session;
    union {
        struct homes_subscribe subscribe;
        struct homes_page page;
        struct homes_borrow borrow;
    };
};
void homes_message_encode(struct codec_writer *w, const struct homes_message *self);
// Verifies a page's progress and rows too. STATUS_CORRUPT.
NODISCARD enum status homes_message_decode(struct slice encoded, struct homes_message *out);

struct homes_row {
    struct slice key;  // a user key
    struct crdt_vector news;
    struct slice state;
};
void homes_row_encode(struct codec_writer *w, const struct homes_row *self);
// Returns false after the last row, or if the reader has failed.
bool homes_row_next(struct codec_reader *rows, struct homes_row *out);

// --- Batches ---
// The latest state of each key in a series of changes.
// Invariants: a key's `news` vector covers all of its changes; iteration follows the order of first
//             arrival.
// Ownership:  copies keys and states.

struct homes_change {
    struct homes_row row;
    struct crdt_vector vector;  // at a receiver: the sender's, as of that state
    struct bytes *key;
    struct bytes *state;
    struct table_handle hh;
};

// All zero is empty.
struct homes_batch {
    struct homes_change *changes;
    uint32_t count;
    size_t size;  // of the keys and states
};

struct homes_change *homes_batch_find(const struct homes_batch *self, struct slice key);
// Adds a change that follows those already added for its key.
struct homes_change *homes_batch_add(struct homes_batch *self, const struct homes_row *row);
void homes_batch_remove(struct homes_batch *self, struct homes_change *change);
void homes_batch_clear(struct homes_batch *self);

// --- Shared state ---

enum {
    HOMES_HEARTBEAT_NS = 500000000,
    HOMES_PAUSE_NS = 100000000,   // after a failure
    HOMES_PAGE_SIZE = 256 << 10,  // unless one timestamp has more
};
#define HOMES_TIMEOUT_NS UINT64_C(5000000000)

struct homes {
    struct homes_config config;
    struct heap *timers;
    struct homes_sender *senders;      // by session
    struct homes_receiver *receivers;  // by keyspace
    struct homes_transfer *transfers;
    struct buf scratch;
    struct homes_stats stats;
};

static inline uint64_t homes__now(const struct homes *self) {
    return env_now(self->config.watches->env);
}

// Returns whether both are current homes of one keyspace.
bool homes__are_peers(const struct homes *self, uint32_t a, uint32_t b);
// Returns a quarter of the home's retention period, but at most `max_ns`.
uint64_t homes__quarter_retention_ns(const struct homes *self, uint32_t keyspace, uint64_t max_ns);
uint64_t homes__round_trip_ns(const struct homes *self, struct node_id node);
bool homes__is_reachable(const struct homes *self, struct node_id node);
// Returns a reachable replica of a key's shard: the next one after `last`, or without that its
// leader. 0 = there is none.
struct node_id homes__choose_node(const struct homes *self, uint32_t keyspace,
                                  struct slice user_key, struct node_id last);
void homes__send(struct homes *self, struct node_id to, const struct homes_message *message);
void homes__set_bytes(struct bytes **field, struct slice value);

// homes_call.c: a gateway call that keeps its result, and then fires its owner's timer.
struct homes_call {
    struct router_call call;  // first
    struct homes *homes;
    struct timer *timer;
    uint32_t keyspace;
    enum { HOMES_CALL_IDLE, HOMES_CALL_RUNNING, HOMES_CALL_DONE } state;
    struct bytes *key;
    struct buf request;
    enum status status;
    struct hlc_ts timestamp;
    struct bytes *response;
};
void homes__call_init(struct homes_call *self, struct homes *homes, struct timer *timer,
                      uint32_t keyspace);
// Cancels it. Stop the timer afterwards.
void homes__call_deinit(struct homes_call *self);
// Returns true once for each call that has ended.
bool homes__call_take(struct homes_call *self);
// For both, a zero timestamp reads the latest state.
void homes__call_read_progress(struct homes_call *self, struct hlc_ts at);
void homes__call_scan(struct homes_call *self, struct hlc_ts at, struct slice from,
                      struct slice end);
// Returns the result of homes__call_read_progress.
NODISCARD enum status homes__call_row(const struct homes_call *self, struct command_row *out);
// Takes the next row of a scan, with its user key. After the last, *end becomes the user key at
// which the scan stopped short, if it did.
bool homes__scan_next(struct codec_reader *rows, struct command_row *out, struct slice *end);
// Gives the commit an id. One that exceeds a limit ends with INVALID_ARGUMENT.
void homes__call_commit(struct homes_call *self, struct command_commit commit);
// Repeats the call with the same id and priority.
void homes__call_retry(struct homes_call *self);
void homes__call_retain(struct homes_call *self, struct slice user_key,
                        const struct command_retain *order);

// homes_transfer.c
void homes__on_borrow(struct homes *self, const struct homes_message *message);
void homes__transfer_destroy(struct homes_transfer *self);

// --- Senders ---
// One session that sends a home's data to the receiver of another.
// Invariants: its memory is bounded by the window, one page and one timestamp's changes.
// Ownership:  it frees itself when the receiver has been silent for HOMES_TIMEOUT_NS.

// Keeps the history that a long scan needs.
struct homes_pin {
    bool receiver_scans;  // this home or another
    uint64_t since_ns;    // when the scans began
    struct homes_call call;
    uint64_t due_ns;  // of the next round over the shards
    uint64_t until_ns;
    bool is_held;  // the latest round sets the pin, rather than releasing it
};

struct homes_stream {
    struct watch *watch;
    struct homes_batch page;              // changes of whole timestamps
    struct homes_batch group;             // changes at `group_ts`, of which more may come
    struct hlc_ts group_ts;               // zero = there is no group
    struct crdt_progress group_progress;  // if the group changes it
    uint64_t rest_until_ns;
};

enum homes_sender_phase {
    HOMES_CHOOSING_SNAPSHOT,
    HOMES_READING_PROGRESS,
    HOMES_SCANNING,
    HOMES_STREAMING,
    HOMES_FAILED,  // only a new scan can help
};

struct homes_sender {
    struct homes *homes;
    struct timer timer;
    struct homes_call call;
    uint64_t session;
    uint32_t source;
    uint32_t target;
    struct node_id node;
    struct homes_subscribe request;  // the latest
    enum homes_sender_phase phase;
    struct hlc_ts position;         // of the last page
    struct crdt_progress progress;  // for the next page
    struct bytes *cursor;           // the user key at which the scan continues
    struct homes_stream stream;
    struct homes_pin pin;
    struct homes_sent *window;  // pages that the receiver has yet to join
    size_t window_size;
    uint64_t page_count;
    uint64_t started_ns;
    uint64_t heard_ns;
    uint64_t sent_ns;
    uint64_t retry_ns;
    struct table_handle hh;
};

void homes__on_subscribe(struct homes *homes, struct node_id from,
                         const struct homes_message *message);
void homes__sender_destroy(struct homes_sender *self);
bool homes__sender_has_room(const struct homes_sender *self);
// Sends the batch as the rows of the page, and empties it.
void homes__sender_send(struct homes_sender *self, struct homes_page page,
                        struct homes_batch *batch);
// Converts a version of the source. The result's state is a view into the node's scratch buffer.
NODISCARD enum status homes__sender_row(struct homes_sender *self,
                                        const struct command_row *version, struct homes_row *out);
void homes__sender_fail(struct homes_sender *self);

// homes_stream.c
void homes__stream_step(struct homes_sender *self);
void homes__stream_close(struct homes_stream *self);

// --- Receivers ---
// Joins the pages of all other homes into one home, one transaction at a time.
// Invariants: `progress` is the stored one at `version`, advanced by pages that had no new writes.
// Ownership:  it frees itself when the node no longer leads the home's first shard.

struct homes_queued {
    struct homes_queued *prev, *next;
    struct bytes *owner;
    struct homes_page page;
    struct crdt_progress progress;
};

// The subscription to one source.
struct homes_link {
    uint32_t source;   // 0 = none
    uint64_t session;  // 0 = none
    struct node_id node;
    bool scans;
    bool is_narrow;  // joins of several pages have spanned too many shards
    enum { HOMES_LINK_OPEN, HOMES_LINK_LOST, HOMES_LINK_NEEDS_SCAN } state;
    struct homes_queued *pages;
    struct bytes *cursor;  // the user key up to which the first page is joined, if it is a scan's
    uint64_t received;
    uint64_t joined;
    uint32_t timeouts;     // in a row
    uint64_t active_ns;    // when a page last came, or was joined at least in part
    uint64_t advanced_ns;  // when a page last added to the progress
    uint64_t blocked_ns;   // since when the first page has waited for its baseline; 0 = it does not
    uint64_t subscribe_ns;
};

// The transaction in preparation or in flight.
struct homes_join {
    struct homes_link *link;  // NULL if it only stores the progress
    struct homes_batch batch;
    struct crdt_progress progress;  // after it
    uint32_t page_count;            // that it completes
    struct bytes *cursor;           // of the link after it
    uint32_t attempts;
};

enum homes_receiver_phase { HOMES_LOADING, HOMES_READY, HOMES_COMPARING, HOMES_COMMITTING };

struct homes_receiver {
    struct homes *homes;
    struct timer timer;
    struct homes_call call;
    uint32_t keyspace;
    enum homes_receiver_phase phase;
    struct crdt_progress progress;
    struct hlc_ts version;
    bool is_unstored;                             // the progress has advanced since `version`
    struct homes_link links[SHARD_HOME_NUMBERS];  // by home number
    uint32_t turn;                                // the link that was served last
    struct homes_join join;
    uint64_t stored_ns;
    uint64_t retry_ns;
    struct table_handle hh;
};

void homes__on_reply(struct homes *homes, const struct homes_message *message, struct bytes *owner);
void homes__receiver_destroy(struct homes_receiver *self);

// homes_link.c
// Opens, renews and replaces sessions. It leaves the link of the current join intact.
void homes__links_maintain(struct homes_receiver *self);
void homes__link_on_reply(struct homes_receiver *self, const struct homes_message *message,
                          struct bytes *owner);
// Drops the first page, which has been joined.
void homes__link_pop(struct homes_receiver *self, struct homes_link *link);
// Notes that the first page cannot be used until the receiver has more from these homes.
void homes__link_block(struct homes_receiver *self, struct homes_link *link, uint32_t homes);
void homes__link_close(struct homes_receiver *self, struct homes_link *link);

// homes_join.c
void homes__join_begin(struct homes_receiver *self, struct homes_link *link);
// Adds as many of the link's streamed pages as are usable and fit.
void homes__join_add_streamed(struct homes_receiver *self);
// Returns the user key at which the link's first page, a scan's, continues.
struct slice homes__join_scan_start(const struct homes_link *link);
// Adds the part of that page which a scan of the local home has covered. STATUS_CORRUPT.
NODISCARD enum status homes__join_add_scanned(struct homes_receiver *self, struct slice local_rows);
void homes__join_commit(struct homes_receiver *self);
void homes__join_clear(struct homes_join *self);

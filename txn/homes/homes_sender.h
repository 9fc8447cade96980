// SPDX-License-Identifier: Apache-2.0
// homes_sender.h - one session that sends a home's data to the receiver of another.
// Invariants: its memory is bounded by the window, one page and one timestamp's changes.
// Ownership:  it frees itself when the receiver has been silent for HOMES_TIMEOUT_NS.
// Thread:     the shard loop.
// See:        docs/internals/protocols/active-active.md
#pragma once

#include "txn/homes/homes_internal.h"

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
    UT_hash_handle hh;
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
// homes_pin.c
void homes__pin_step(struct homes_sender *self);

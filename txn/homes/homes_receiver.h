// SPDX-License-Identifier: Apache-2.0
// homes_receiver.h - joins the pages of all other homes into one home, one transaction at a time.
// Invariants: `progress` is the stored one at `version`, advanced by pages that had no news.
// Ownership:  it frees itself when the node no longer leads the home's first shard.
// Thread:     the shard loop.
// See:        docs/internals/protocols/active-active.md
#pragma once

#include "txn/homes/homes_internal.h"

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
    uint64_t blocked_ns;   // since when the first page has waited for its floor; 0 = it does not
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
    UT_hash_handle hh;
};

void homes__on_reply(struct homes *homes, const struct homes_message *message, struct bytes *owner);
void homes__receiver_destroy(struct homes_receiver *self);

// homes_link.c
// Opens, renews and replaces sessions. It leaves the link of the current join intact.
void homes__links_tend(struct homes_receiver *self);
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

// SPDX-License-Identifier: Apache-2.0
// lock_line.h - the order in which the calls on one node may try to take a lock.
// Invariants: a line is ordered by ticket, and exists only while it has a waiter. The order is only
//             a hint: the conditional commit decides who holds the lock.
// Ownership:  callers own their entries, which start zeroed and must not move while in a line.
// Thread:     pure.
// See:        docs/how-to/locks.md "How it works"; tests/unit/api/stream/lock_line_test.c
#pragma once

#include "dataplane/base/bytes.h"
#include "dataplane/base/tables.h"

#include <stdbool.h>
#include <stdint.h>

enum {
    LOCK_PLACES_MAX = 4096,
    LOCK_PLACE_NS = 2000000000,  // how long a client's place is kept between its calls
    LOCK_PAUSE_NS = 250000000,   // how long a line waits for the client that was first
};

struct lock_line_entry {
    // Called when its turn may have come or gone. It must not change any line.
    void (*wake)(void *ctx);
    void *ctx;
    // Read-only.
    struct lock_line *line;  // NULL = it is in none
    struct lock_line_entry *prev;
    struct lock_line_entry *next;
    uint64_t ticket;
    uint64_t client;  // a hash of the key and the connection
};

struct lock_line {
    bool is_stalled;  // the caller's: the first waiter gets no answers from the shard
    // Read-only.
    struct lock_line_entry *entries;
    // Private.
    uint64_t awaited_ticket;
    uint64_t paused_until_ns;
    struct table_handle hh;
    uint8_t key[];
};

// The lines of a node. Starts zeroed.
struct lock_lines {
    struct lock_line *by_key;
    uint64_t last_ticket;
    uint64_t places_added;
    struct lock_place {
        uint64_t client;
        uint64_t ticket;  // 0 = it has been taken
        uint64_t until_ns;
    } places[LOCK_PLACES_MAX];  // a ring
};

enum lock_exit {
    LOCK_EXIT_DONE,     // it has the lock, has failed, or was canceled
    LOCK_EXIT_TIMEOUT,  // its wait is over, but the client may ask again
    LOCK_EXIT_LOST,     // it has lost a race with time to spare, so the client will ask again
};

// Takes the best place that is kept for the connection, or else the last one.
void lock_line_join(struct lock_lines *self, struct lock_line_entry *entry, struct slice key,
                    struct slice connection, uint64_t now_ns);
// Does nothing unless the entry is in a line.
void lock_line_leave(struct lock_lines *self, struct lock_line_entry *entry, enum lock_exit exit,
                     uint64_t now_ns);
// Returns from when the entry may try: UINT64_MAX while another is ahead, and 0 outside a line.
uint64_t lock_line_turn_ns(const struct lock_line_entry *entry);

// SPDX-License-Identifier: Apache-2.0
// node_clock_internal.h - the state that node_clock.c and node_skew.c share.
#pragma once

#include "controlplane/node/clock/node_skew.h"
#include "dataplane/hlc/hlc_time.h"

// The durable clock mark.
struct node_clock_mark {
    struct hlc_ts stored;
    struct hlc_ts withheld;  // found at boot, and too far ahead to enter the HLC; zero = none
    struct hlc_ts covered;   // what `stored` would be without a withheld mark
    struct hlc_ts covering;  // likewise, of the write in progress
    uint64_t calls;          // the router's count, at the latest check
};

struct node_clock {
    struct node_clock_config config;
    struct replica_table *table;
    struct hlc_time time;
    struct node_clock_mark mark;
    uint64_t jump_us;    // how far unconfirmed time has jumped forward in this boot
    uint64_t jumped_ns;  // when it last did

    struct hlc_skew skew;
    enum hlc_skew_state skew_state;  // what was acted upon
    bool skew_dirty;                 // a measurement has arrived since
    bool gave_away;                  // its leaderships, in this quarantine
    uint64_t offer_due_ns;           // when leaderships are offered again
    uint32_t next_node;              // the catalog's next node ID, as last seen
    uint64_t joined_ns;              // when this node learned of the newest node
    uint64_t skew_group_epoch;       // of the catalog's replica, when the votes were computed
    uint32_t skew_first_new_node;    // of the rebuild order, likewise
};

// Compares the clocks, and moves the time accordingly.
void node_clock__judge(struct node_clock *self);
void node_skew__init(struct node_clock *self);

// SPDX-License-Identifier: Apache-2.0
// Confirmed time on three nodes (docs/internals/protocols/clocks.md). Node 0's wall clock shows anything, and
// steps at any moment. The others show true time. Nodes crash, boot, and hear any set of peers.
// Measurement errors and the permitted lead are 0.
#ifndef END
#define END 2  // of true time
#endif
#define FAR   (END + 1)
#define DOUBT 1

#define MIN(a, b) (((a) < (b)) -> (a) : (b))
#define MAX(a, b) (((a) < (b)) -> (b) : (a))
#define WALL(n)   (((n) == 0) -> wrong : truth)
#define LEFT      ((me + 1) % 3)
#define RIGHT     ((me + 2) % 3)

byte truth;
byte wrong;
bool up[3];
bool confirmed[3];  // by a majority, at some moment since the boot
byte clk[3];        // the node's time
byte hlc[3];
byte mark[3];

inline boot() {
    up[me] = true;
#ifdef BOOT_TRUSTED
    clk[me] = WALL(me);
#else
    clk[me] = MIN(WALL(me), mark[me]);
#endif
#ifdef MARK_UNCHECKED
    hlc[me] = mark[me];
#else
    hlc[me] = ((mark[me] <= clk[me]) -> mark[me] : 0);
#endif
}

// Two clocks are a majority: the time lies between them.
inline compare(peer) {
    clk[me] = MAX(clk[me], MIN(WALL(me), WALL(peer)));
    confirmed[me] = confirmed[me] || WALL(me) == WALL(peer);
    assert(me == 0 || peer == 0 || clk[me] == truth);  // expiry does not stall
}

#ifdef COMMITS_IN_DOUBT
#define IN_DOUBT(peer) false
#else
#define IN_DOUBT(peer) (!confirmed[me] && MAX(WALL(me), WALL(peer)) > clk[me] + DOUBT)
#endif

// A leader knows the clock of the follower that completes its quorum.
inline commit(peer) {
    hlc[me] = MAX(hlc[me], clk[me]);
    hlc[peer] = MAX(hlc[peer], hlc[me]);
    assert(hlc[me] <= truth);          // older keys do not expire early
    assert(hlc[me] + DOUBT >= truth);  // nor does this one
}

proctype node(byte me) {
end:
    do
    :: d_step { !up[me] -> boot() }
    :: d_step { up[me] -> up[me] = false; confirmed[me] = false; clk[me] = 0; hlc[me] = 0 }
    :: d_step { up[me] -> mark[me] = MAX(mark[me], MAX(clk[me], hlc[me])) }
    :: d_step { up[me] && up[LEFT] -> compare(LEFT) }
    :: d_step { up[me] && up[RIGHT] -> compare(RIGHT) }
    :: d_step { up[me] && up[LEFT] && !IN_DOUBT(LEFT) -> commit(LEFT) }
    :: d_step { up[me] && up[RIGHT] && !IN_DOUBT(RIGHT) -> commit(RIGHT) }
#ifdef MAJORITY_OF_HEARD
    :: d_step { up[me] -> clk[me] = MAX(clk[me], WALL(me)) }
#endif
    od
}

init {
    atomic {
#ifdef POISONED
        mark[1] = FAR;  // an older release wrote it, and the clock has been corrected since
#endif
        run node(0);
        run node(1);
        run node(2)
    }
end:
    do
    :: d_step { wrong = (wrong + 1) % (FAR + 1) }
    :: d_step {
           truth < END -> truth++;
           clk[0] = clk[0] + up[0];
           clk[1] = clk[1] + up[1];
           clk[2] = clk[2] + up[2]
       }
    od
}

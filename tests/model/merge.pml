// SPDX-License-Identifier: Apache-2.0
// Splits and merges of three keys, as seen by the shards' logs, the catalog, and one node that lags
// behind both (merges.md). A range is a set of keys, one bit each. Epoch 0 means absent.
#ifndef CHANGES
#define CHANGES 5  // SPLIT and ABSORB entries
#endif
#define IDS    4
#define EPOCHS (CHANGES + 2)

#define MAX(a, b)        (((a) < (b)) -> (b) : (a))
#define ANY(test)        (test(0) || test(1) || test(2) || test(3))
#define AT(id, e)        ((id) * EPOCHS + (e))
#define KEYS(id, view)   keys[AT(id, view[id])]
#define HOLDS_BEFORE(id, view, right) ((KEYS(id, view) & (first[right] >> 1)) != 0)
#define ENDS_AT(id, view, right) \
    (HOLDS_BEFORE(id, view, right) && (KEYS(id, view) & first[right]) == 0)

// The committed logs
byte first[IDS];
byte keys[IDS * EPOCHS];
byte later[IDS * EPOCHS];    // the epoch that follows
byte partner[IDS * EPOCHS];  // the shard that is then split off or absorbed
byte epoch[IDS];
byte ceded[IDS];  // in which epoch
byte ids = 2;
byte changes;

// The catalog, and the node's copy of it
byte listed[IDS];
bool absorbed[IDS];
byte seen[IDS];
bool seen_absorbed[IDS];

// The node's replicas
byte here[IDS];
bool removed[IDS];
bool truncated;  // it gets no more log entries

hidden byte i;

// --- Leaders

#ifdef SPLIT_UNLISTED
#define MAY_SPLIT true
#else
#define MAY_SPLIT (listed[me] == epoch[me])
#endif
#ifdef CEDE_UNLISTED
#define MAY_CEDE true
#else
#define MAY_CEDE (listed[me] == epoch[me])
#endif
#if defined(ABSORB_UNLISTED)
#define MAY_ABSORB(view) (view[right] != 0)
#elif defined(ABSORB_ANY_NEIGHBOR)
#define MAY_ABSORB(view) (view[me] == epoch[me])
#else
#define MAY_ABSORB(view) (view[me] == epoch[me] && view[right] != 0)
#endif

#define CAN_CHANGE (changes < CHANGES && epoch[me] != 0 && ceded[me] == 0)
#define CAN_SPLIT(key) \
    (CAN_CHANGE && MAY_SPLIT && ids < IDS && key > first[me] && (KEYS(me, epoch) & key) != 0)
#define CAN_ABSORB(replicas, view)                                                   \
    (CAN_CHANGE && replicas[me] == epoch[me] && ENDS_AT(me, epoch, right) &&         \
     ceded[right] != 0 && replicas[right] == ceded[right] && MAY_ABSORB(view))

inline change(new_keys, new_epoch, other) {
    keys[AT(me, new_epoch)] = new_keys;
    later[AT(me, epoch[me])] = new_epoch;
    partner[AT(me, epoch[me])] = other;
    epoch[me] = new_epoch;
    changes++
}

inline split(key) {
    first[ids] = key;
    epoch[ids] = epoch[me] + 1;
    KEYS(ids, epoch) = KEYS(me, epoch) & ~(key - 1);
    change(KEYS(me, epoch) & (key - 1), epoch[ids], ids);
    ids++
}

inline absorb() {
    assert(epoch[right] != 0);  // or its keys would get a second owner
    i = MAX(epoch[me], epoch[right]) + 1;
    change(KEYS(me, epoch) | KEYS(right, epoch), i, right);
    epoch[right] = 0
}

// --- Reports. A replica knows only its current range, and all replicas may be up to date.

#define IS_NEXT(view) (later[AT(me, view[me])] != 0 && partner[AT(me, view[me])] == right)
#define SPLITS(view)  (IS_NEXT(view) && !ENDS_AT(me, view, right))
#define ABSORBS(view) (IS_NEXT(view) && ENDS_AT(me, view, right) && view[right] == ceded[right])

// --- The node

#define NEEDS(id) (ENDS_AT(id, here, i) && partner[AT(id, here[id])] == i && here[i] == ceded[i])

inline remove() {
    assert(epoch[i] == 0);  // a live shard would lose a voter
    assert(!ANY(NEEDS));    // this may be the only node that can apply the ABSORB
    here[i] = 0;
    removed[i] = true
}

#define EPOCH_BEFORE(id) (HOLDS_BEFORE(id, seen, me) * seen[id])
#define LAGS(id)                     \
    (HOLDS_BEFORE(id, here, me) &&   \
     here[id] < EPOCH_BEFORE(0) + EPOCH_BEFORE(1) + EPOCH_BEFORE(2) + EPOCH_BEFORE(3))
#if defined(DROPPED_AT_ONCE)
#define MAY_DROP true
#elif defined(NEVER_DROPPED)
#define MAY_DROP false
#else
#define MAY_DROP (!ANY(LAGS))
#endif

#define OVERLAPS(id) (id != me && (KEYS(id, here) & keys[AT(me, taken)]) != 0)
#if defined(EVICTS_NOTHING)
#define MAY_EVICT(id) false
#elif defined(EVICTS_NEWER)
#define MAY_EVICT(id) (first[id] > first[me])
#elif defined(EVICTS_AT_START)
#define MAY_EVICT(id) (first[id] >= first[me] && here[id] < taken)
#else
#define MAY_EVICT(id) (first[id] > first[me] && here[id] < taken)
#endif
#define BLOCKS(id) (OVERLAPS(id) && !MAY_EVICT(id))

inline evict(key) {
    for (i : 0 .. IDS - 1) {
        if
        :: OVERLAPS(i) && first[i] == key -> remove()
        :: else
        fi
    }
}

// A snapshot may arrive long after it was taken.
proctype snapshot(byte me; byte taken) {
end:
    do
    :: d_step {
           keys[AT(me, taken)] != 0 && here[me] < taken && (here[me] != 0 || seen[me] != 0) &&
           !removed[me] && !ANY(BLOCKS) ->
           here[me] = 0;
           evict(2);
           evict(4);
           here[me] = taken
       }
    od
}

proctype shard(byte me) {
end:
    do
    :: d_step { CAN_SPLIT(2) -> split(2) }
    :: d_step { CAN_SPLIT(4) -> split(4) }
    :: d_step { CAN_CHANGE && MAY_CEDE && first[me] > 1 -> ceded[me] = epoch[me] }
    :: d_step { here[me] != 0 && seen_absorbed[me] && MAY_DROP -> i = me; remove() }
    od
}

proctype pair(byte me; byte right) {
end:
    do
    :: d_step { CAN_ABSORB(epoch, listed) -> absorb() }  // another node leads
    :: d_step { CAN_ABSORB(here, seen) -> absorb() }
    :: d_step {
           SPLITS(listed) && epoch[right] == later[AT(me, listed[me])] ->
           listed[me] = epoch[right];
           listed[right] = epoch[right]
       }
    :: d_step {
           ABSORBS(listed) && epoch[me] == later[AT(me, listed[me])] ->
           listed[me] = epoch[me];
           listed[right] = 0;
           absorbed[right] = true
       }
    :: d_step {
           !truncated && SPLITS(here) ->
           here[me] = later[AT(me, here[me])];
           here[right] = (removed[right] -> 0 : here[me])
       }
    :: d_step {
           !truncated && ABSORBS(here) ->
           here[me] = later[AT(me, here[me])];
           here[right] = 0;
           removed[right] = true
       }
    od
}

#define IS_NEWS(id) (seen[id] != listed[id])
#define DIFFERS(id) (here[id] != epoch[id] || listed[id] != epoch[id])
#define HELD(op)    (KEYS(0, here) op KEYS(1, here) op KEYS(2, here) op KEYS(3, here))

init {
    byte id, other;
    atomic {
        for (id : 0 .. 1) {
            first[id] = id + 1;
            epoch[id] = 1;
            listed[id] = 1;
            seen[id] = 1;
            here[id] = 1
        }
        KEYS(0, epoch) = 1;
        KEYS(1, epoch) = 2 | 4;
        for (id : 0 .. IDS - 1) {
            run shard(id);
            for (other : 1 .. IDS - 1) { run pair(id, other) }
            for (other : 2 .. EPOCHS - 1) { run snapshot(id, other) }
        }
    }
    do
    :: d_step {
           ANY(IS_NEWS) ->
           for (i : 0 .. IDS - 1) {
               seen[i] = listed[i];
               seen_absorbed[i] = absorbed[i]
           }
           skip
       }
    :: d_step { !truncated -> truncated = true; assert(HELD(+) == HELD(|)) }  // no overlap
    :: d_step { changes < CHANGES -> changes = CHANGES }  // a later merge must not be needed to catch up
    :: timeout -> break
    od;
    assert(!ANY(DIFFERS))  // every step makes progress, so all runs end here
}

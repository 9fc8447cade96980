// SPDX-License-Identifier: Apache-2.0
// The record of one transaction on two keys that split and merge repeatedly (merges.md). Its first
// attempt aborts, and its second commits. Replica 1 collects forgotten records; replica 0 never does.
#define NONE      0
#define ABORTED   1
#define COMMITTED 2
#define NO_ANCHOR 2

typedef record {
    byte state;
    byte anchor;
    bool forgotten
};

record records[4];
bool merged;
bool committed[2];  // a part with this anchor
bool resolved;      // on all shards, so no recovery will probe again

#define OF(replica, shard) records[2 * (replica) + (shard)]
#define SHARD(key)         (merged -> 0 : key)
#define IS_FOREIGN(replica, shard) (!merged && OF(replica, shard).anchor == 1 - (shard))
#define IS_KEPT(replica, shard)                                                    \
    (OF(replica, shard).state == COMMITTED && !OF(replica, shard).forgotten &&     \
     !IS_FOREIGN(replica, shard))

inline put(to, new_state, new_anchor, is_forgotten) {
    to.state = new_state;
    to.anchor = new_anchor;
    to.forgotten = is_forgotten
}

inline copy(r, to_shard, from) {
    put(OF(r, to_shard), OF(r, from).state, OF(r, from).anchor, OF(r, from).forgotten)
}

inline write(written) {
    put(OF(0, SHARD(key)), written, key, false);
    put(OF(1, SHARD(key)), written, key, false)
}

#if defined(LEFT_RECORD_WINS)
#define RIGHT_WINS(r) (OF(r, 0).state == NONE)
#elif defined(FORGOTTEN_WINS)
#define RIGHT_WINS(r) (OF(r, 1).state > OF(r, 0).state)
#else
#define RIGHT_WINS(r) (OF(r, 1).state > OF(r, 0).state || IS_KEPT(r, 1))
#endif

inline unite(replica) {
#ifndef FORGOTTEN_REVIVED
    OF(replica, 0).forgotten = !IS_KEPT(replica, 0);
    OF(replica, 1).forgotten = !IS_KEPT(replica, 1);
#endif
    if
    :: IS_KEPT(replica, 0) && IS_KEPT(replica, 1) ->
#ifndef ONE_ANCHOR_KEPT
       OF(replica, 0).anchor = NO_ANCHOR;
#endif
       skip
    :: !IS_KEPT(replica, 0) && RIGHT_WINS(replica) -> copy(replica, 0, 1)
    :: else
    fi
}

#define IS_UNDECIDED (!committed[0] && !committed[1])

proctype part(byte key) {
end:
    do
    :: d_step { IS_UNDECIDED -> write(ABORTED) }
    :: d_step {
           !resolved && !committed[key] && (IS_UNDECIDED || !merged) ->
           write(COMMITTED);
           committed[key] = true
       }
    :: d_step {
           resolved && committed[key] ->
           OF(0, SHARD(key)).forgotten = true;
           OF(1, SHARD(key)).forgotten = true
       }
    :: d_step { !IS_KEPT(1, SHARD(key)) -> put(OF(1, SHARD(key)), NONE, 0, false) }
    :: d_step {
           assert(!committed[key] || resolved || IS_KEPT(0, SHARD(key)));  // a probe finds it
           assert(IS_KEPT(0, SHARD(key)) == IS_KEPT(1, SHARD(key)))
       }
    od
}

init {
    atomic {
        run part(0);
        run part(1)
    }
end:
    do
    :: d_step { merged -> copy(0, 1, 0); copy(1, 1, 0); merged = false }
    :: d_step { !merged -> unite(0); unite(1); merged = true }
    :: d_step { !IS_UNDECIDED -> resolved = true }
    od
}

// SPDX-License-Identifier: Apache-2.0
// The fence of an in-place restore (docs/internals/protocols/restore.md). README.md has the
// rules. Two keys share shard 0 until a split moves key 1 to shard 1.
#ifndef RUNS
#define RUNS 3  // the original command, and two that resume or abort it
#endif

// Bits of a row, which starts as 0.
#define BACKUP 1
#define TXN    2
#define EDITED 4

#define SHARD(k) (split -> k : 0)

// The next step of a run. Phase 1 ends with SEAL, 2 with CHOOSE, 3 with DECIDE, 4 with UNFENCE1.
#define SEAL     0
#define FENCE0   1
#define FENCE1   2
#define CHOOSE   3
#define LOAD     4
#define WRITE0   5
#define WRITE1   6
#define DECIDE   7
#define UNFENCE0 8
#define UNFENCE1 9
#define COPY     10
#define RETIRE   11
#define DONE     12

mtype = { UNTOUCHED, FENCED, REOPENED, FILLING, SEALED, RETIRED, FINISH, ABORT, PREPARED, APPLIED,
          COMMITTED };

bool split;
byte row[2];
mtype fence[2] = UNTOUCHED;
byte highest[2];  // run

// Recorded on shard 0. F is represented by the rows at F and by its order relative to T.
bool f_chosen, f_above;
byte at_f[2];
mtype decision;

mtype stage = FILLING;
byte stage_run;
byte staged[2];
bool edited;

mtype txn, part[2];
bool txn_above;  // its timestamp is above T
bool txn_after;  // for the checker: acknowledged after the decision
mtype reported;  // for the checker: the result of the runs that have finished

// The reader's timestamp T is arbitrary, so a clock is one bit: whether it has passed T.
bool past[2], refused;
byte at_t[2];

#if STALE_RUN_WRITES
#define MAY_WRITE(s) (fence[s] == FENCED)
#elif OPEN_UNCHECKED
#define MAY_WRITE(s) ((fence[s] == FENCED) -> me == highest[s] : me < highest[s])
#elif WRITE_AFTER_UNFENCE
#define MAY_WRITE(s) (me == highest[s])
#else
#define MAY_WRITE(s) (fence[s] == FENCED && me == highest[s])
#endif

#if STATES_SUFFICE
#define RAISES(s)    (fence[s] != REOPENED)
#define OWNS_STAGING true
#else
#define RAISES(s)    true
#define OWNS_STAGING (me >= stage_run)
#endif

#if STAGING_UNCHECKED
#define MAY_FILL (stage == FILLING || me < stage_run)
#elif FILL_AFTER_SEAL
#define MAY_FILL OWNS_STAGING
#else
#define MAY_FILL (OWNS_STAGING && stage == FILLING)
#endif

#if COPY_AFTER_DELETE
#define MAY_COPY OWNS_STAGING
#else
#define MAY_COPY (OWNS_STAGING && stage == SEALED)
#endif

#if FENCE_AT_GATEWAY
#define ADMITS(s) true  // the gateway checked before the fence was set
#else
#define ADMITS(s) (fence[s] != FENCED)
#endif

#if FENCE_SKIPS_PREPARED
#define DRAINED true
#else
#define DRAINED (part[0] != PREPARED && part[1] != PREPARED)
#endif

#if STALE_RUN_DECIDES
#define MAY_DECIDE true
#else
#define MAY_DECIDE (me == highest[0])
#endif

// The clock of shard s passes T, which fixes what a read at T returns there.
inline advance(s, above) {
    if
    :: above && !past[s] && !refused ->
        past[s] = true;
        at_t[s] = row[s];
        at_t[1] = (split -> at_t[1] : row[1]);
#if !READS_HALF
        refused = (fence[s] == FENCED)
#endif
    :: else
    fi;
    if
    :: refused -> past[0] = 0; past[1] = 0; at_t[0] = 0; at_t[1] = 0; f_above = 0; txn_above = 0
    :: else
    fi
}

inline apply_fence(s) {
#if SAME_RUN_REFENCES
    fence[s] = ((me == highest[s]) -> FENCED : fence[s]);
#endif
    highest[s] = (RAISES(s) -> me : highest[s]);
    fence[s] = ((fence[s] == UNTOUCHED) -> FENCED : fence[s])
}

inline choose_f() {
#if F_CHOSEN_AGAIN
    f_chosen = (decision != 0);
#endif
    if
    :: !f_chosen -> f_chosen = true; at_f[0] = row[0]; at_f[1] = row[1]; f_above = past[0] | past[1]
    :: else
    fi
}

// A run that finds a decision adopts it, whatever the operator asked for, and skips phase 3.
inline choose(wish) {
    choose_f();
#if DECISION_VOLATILE
    goal = wish;
    step = ((fence[0] == REOPENED || fence[1] == REOPENED) -> UNFENCE0 : LOAD)
#else
    goal = (decision -> decision : wish);
    step = (decision -> UNFENCE0 : LOAD)
#endif
}

inline apply_unfence(s) {
#if !UNFENCE_BELOW_F
    advance(s, f_above);
#endif
#if RUN_FORGOTTEN
    fence[s] = UNTOUCHED;
    highest[s] = 0
#else
    fence[s] = REOPENED
#endif
}

// A request can arrive at any time after it was sent, and any number of times. Only the reply to
// the current request moves the run on. A run that crashes or is refused takes no further step.
#define REPLY(to, next) step = ((step == to) -> next : step)
#define CAN_FENCE(k)    (step >= FENCE0 + k && me >= highest[SHARD(k)])
#define CAN_WRITE(k)    (step >= WRITE0 + k && loaded && MAY_WRITE(SHARD(k)))
#define CAN_UNFENCE(k)  (step >= UNFENCE0 + k && me >= highest[SHARD(k)])
#define CAN_CHOOSE      (step == CHOOSE && me >= highest[0] && (f_chosen || DRAINED))

proctype command(byte me) {
    byte step, source[2];
    bool loaded;
    mtype goal;
end:
    do
    :: d_step { me == 1 && MAY_FILL -> staged[0] = BACKUP; staged[1] = BACKUP }
    :: d_step {
           step == SEAL && stage_run == me - 1 && (me > 1 || staged[0] == BACKUP) ->
           stage_run = me;
           stage = ((stage == FILLING) -> SEALED : stage);
           step++
       }
    :: d_step { CAN_FENCE(0) -> apply_fence(0); REPLY(FENCE0, (split -> FENCE1 : CHOOSE)) }
    :: d_step { split && CAN_FENCE(1) -> apply_fence(1); REPLY(FENCE1, CHOOSE) }
    :: d_step { CAN_CHOOSE -> choose(FINISH) }
    :: d_step { CAN_CHOOSE && me > 1 -> choose(ABORT) }
    :: d_step {
           step == LOAD ->
           source[0] = ((goal == FINISH) -> staged[0] : at_f[0]);
           source[1] = ((goal == FINISH) -> staged[1] : at_f[1]);
           loaded = true;
           step++
       }
    :: d_step { CAN_WRITE(0) -> row[0] = source[0]; REPLY(WRITE0, WRITE1) }
    :: d_step { CAN_WRITE(1) -> row[1] = source[1]; REPLY(WRITE1, DECIDE) }
    :: d_step { step == DECIDE && MAY_DECIDE -> decision = goal; step++ }
    :: d_step { CAN_UNFENCE(0) -> apply_unfence(0); REPLY(UNFENCE0, (split -> UNFENCE1 : COPY)) }
    :: d_step { split && CAN_UNFENCE(1) -> apply_unfence(1); REPLY(UNFENCE1, COPY) }
    :: d_step {
           step >= COPY && goal == FINISH && MAY_COPY ->
           staged[0] = at_f[0];
           staged[1] = at_f[1];
           REPLY(COPY, RETIRE)
       }
    :: d_step {
           OWNS_STAGING &&
           (step == RETIRE || step == COPY && (goal == ABORT || stage == RETIRED)) ->
           assert(!reported || reported == goal);
           stage = RETIRED;
           reported = goal;
           step = DONE
       }
    od
}

inline prepare(k) {
    part[k] = PREPARED;
    txn_above = txn_above | past[SHARD(k)];
    txn = ((part[1 - k] == PREPARED) -> COMMITTED : 0);  // acknowledged once both are prepared
    txn_after = (txn == COMMITTED && decision != 0)
}

inline resolve(k) {
    advance(SHARD(k), txn_above);
    at_t[k] = at_t[k] | ((past[SHARD(k)] && !txn_above) -> TXN : 0);
    row[k] = row[k] | TXN;
    part[k] = APPLIED
}

inline split_shard() {
    split = true;
    past[1] = past[0];
    fence[1] = fence[0];
    highest[1] = highest[0];
#if FENCE_NOT_SPLIT
    fence[1] = ((fence[0] == FENCED) -> UNTOUCHED : fence[0])
#elif RUN_NOT_SPLIT
    fence[1] = ((fence[0] == FENCED) -> FENCED : UNTOUCHED);
    highest[1] = ((fence[0] == FENCED) -> highest[0] : 0)
#endif
}

#define SERVED(k)   (past[SHARD(k)] && (part[k] != PREPARED || txn_above))
#define SURVIVES(k) (part[k] == APPLIED && (txn_after || reported == ABORT))
#define EXPECTED(k) ((reported == FINISH) * BACKUP + SURVIVES(k) * TXN)
#define OLD_ROW     ((txn == COMMITTED && !txn_after) * TXN + edited * EDITED)

inline check() {
    assert(!(SERVED(0) && SERVED(1)) || at_t[0] == at_t[1]);
    assert(!SURVIVES(0) || row[0] & TXN);
    assert(!SURVIVES(1) || row[1] & TXN);
    assert(!reported || fence[0] != FENCED && fence[1] != FENCED);
    assert(!reported || row[0] == EXPECTED(0) && row[1] == EXPECTED(1));
    assert(reported != FINISH || staged[0] == OLD_ROW && staged[1] == OLD_ROW)
}

init {
    atomic {
        run command(1);
        run command(2);
#if RUNS > 2
        run command(3)
#endif
    }
end:
    do
    :: d_step { check() }
    :: d_step { !split -> split_shard() }
    :: d_step { !part[0] && ADMITS(0) -> prepare(0) }
    :: d_step { !part[1] && ADMITS(SHARD(1)) -> prepare(1) }
    :: d_step { !txn -> part[0] = 0; part[1] = 0; txn_above = false }  // aborts, and may retry
    :: d_step { txn == COMMITTED && part[0] == PREPARED -> resolve(0) }
    :: d_step { txn == COMMITTED && part[1] == PREPARED -> resolve(1) }
    :: d_step {  // a user undeletes the old rows and writes to them
           reported == FINISH && !edited ->
           edited = true;
           staged[0] = staged[0] | EDITED;
           staged[1] = staged[1] | EDITED
       }
    :: d_step { advance(0, true) }
    :: d_step { split -> advance(1, true) }
#if FENCE_EXPIRES
    :: d_step { fence[0] == FENCED -> fence[0] = UNTOUCHED }
#endif
    od
}

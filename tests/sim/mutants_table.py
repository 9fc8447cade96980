# SPDX-License-Identifier: Apache-2.0
"""What tests/sim/mutants expects: of each mutant its classic bug, within how many seeds
the random simulator has to catch it, the seeds known to (tried first), and its directed test.

What a seed means changes with the plan: when the known ones no longer catch,
`tests/sim/mutants --full` finds others."""

from typing import NamedTuple, Tuple


class Mutant(NamedTuple):
    name: str
    number: int
    seeds_max: int
    seeds: Tuple[int, ...]
    test: str = ""
    masked: str = ""  # by what; then no seed is asked for
    # A hole: not caught, or so rarely that its seeds may not last; and what is known of why. Its
    # directed test stands in.
    open: str = ""
    first: int = 1  # seed at which the search begins: worlds below it cannot reach the mutant


RAFT = "tests/unit/dataplane/raft/"
REPLICA = "tests/unit/dataplane/replica/"
APPLY = "tests/unit/txn/apply/"
STORAGE = "tests/unit/storage/"
PARTICIPANT = "tests/unit/txn/participant/"
TXN = "tests/unit/txn/"
SUPPORT = "tests/unit/dataplane/support/"
HLC = "tests/unit/dataplane/hlc/"
SPLITS = 40000000

MUTANTS = (
    Mutant("COUNT_OLD_TERM", 1, 300, (62,), RAFT + "raft_script_test"),
    Mutant("VOTE_BEFORE_DURABLE", 2, 1000, (807,), RAFT + "raft_script_test"),
    Mutant("VOTE_AGAIN_EARLY", 2, 300, (), RAFT + "raft_script_test",
           open="the request comes twice before the vote is durable, and then a crash forgets it"),
    Mutant("ACK_BEFORE_DURABLE", 3, 300, (106,), RAFT + "raft_script_test"),
    Mutant("CONFIG_BEFORE_OWN_TERM", 4, 300, (4,), RAFT + "raft_script_test"),
    Mutant("CONFIG_NOT_ROLLED_BACK", 5, 300, (78,), RAFT + "raft_script_test"),
    Mutant("LEARNER_COUNTS", 6, 300, (1,), RAFT + "raft_script_test"),
    Mutant("OLD_INCARNATION_COUNTS", 7, 3000, (1,), RAFT + "raft_message_test"),
    Mutant("PREVOTE_KEEPS_TERM", 8, 300, (27,), RAFT + "raft_script_test"),
    Mutant("NO_CHECK_QUORUM", 9, 300, (20,), RAFT + "raft_script_test"),
    Mutant("DISK_STALL_IGNORED", 10, 300, (22, 24), "tests/unit/api/node/node_watchdog_test"),
    Mutant("SNAPSHOT_BEFORE_FLUSH", 11, 1000, (299,), REPLICA + "replica_snapshot_test"),
    Mutant("SNAPSHOT_MOVING", 12, 300, (64,), STORAGE + "snapshot/snapshot_test"),
    Mutant("DIGEST_MOVING", 12, 300, (1, 4), APPLY + "apply_snapshot_test"),
    Mutant("APPLIED_APART", 13, 300, (9,), APPLY + "apply_replay_test"),
    Mutant("BASE_APART", 13, 300, (), APPLY + "apply_snapshot_test",
           open="a crash between two batches of one turn, that writes only the first"),
    Mutant("APPLY_LOCAL", 14, 300, (1,), APPLY + "apply_replay_test"),
    Mutant("LEASE_BEFORE_READ", 15, 300, (87,), REPLICA + "replica_test"),
    Mutant("SERVE_BEFORE_OWN_TERM", 16, 300, (5,), RAFT + "raft_script_test"),
    Mutant("TRANSFER_KEEPS_LEASE", 17, 300, (87,), RAFT + "raft_script_test"),
    Mutant("NO_DEDUPE", 18, 300, (1,), APPLY + "apply_replay_test"),
    Mutant("KNOWN_AT_HOME_ALONE", 18, 300, (), APPLY + "apply_name_test",
           open="no client sends one id with two bodies"),
    Mutant("OWN_ATTEMPT_PASSED", 18, 300, (), APPLY + "apply_txn_test",
           open="no client sends one id with bodies of one and of several shards"),
    Mutant("STALE_RELEASE", 19, 300, (35, 37), RAFT + "raft_script_test"),
    Mutant("TRUNCATE_EQUAL", 20, 300, (50,), RAFT + "raft_script_test"),
    Mutant("DISTANCE_IGNORED", 64, 300, (210, 259), RAFT + "raft_distance_test"),
    Mutant("DUEL_IGNORED", 64, 300, (), RAFT + "raft_distance_test",
           open="elections take longer, by more than the simulator asks for in none of 40 worlds of regions"),
    Mutant("CEILING_FORGOTTEN", 28, 300, (2,), REPLICA + "replica_test"),
    Mutant("TOMBSTONE_IGNORED", 54, 300, (50,), REPLICA + "replica_snapshot_test"),
    Mutant("SYNC_ERROR_IGNORED", 55, 300, (25,), STORAGE + "raftlog/raftlog_test"),
    Mutant("DAMAGE_TRUNCATED", 56, 300, (11,), STORAGE + "raftlog/raftlog_kill_test"),
    Mutant("DAMAGED_VOTES", 58, 1000, (75,), RAFT + "raft_script_test"),
    Mutant("TRIM_UNFLUSHED", 59, 300, (14,), REPLICA + "replica_test"),
    Mutant("FULL_DISK_SKIPS", 60, 300, (23,), APPLY + "apply_test"),
    Mutant("CHUNK_UNCHECKED", 61, 300, (142,), REPLICA + "replica_snapshot_test"),
    Mutant("SNAPSHOT_PART_UNCOMPARED", 61, 300, (1, 9), STORAGE + "snapshot/snapshot_test"),
    Mutant("OLD_BOOT", 62, 300, (56,), "tests/unit/api/node/identity_test"),
    Mutant("OLD_COPY_SERVES", 62, 0, (), "tests/unit/api/node/node_origin_test", masked="disks that are never put back"),
    Mutant("LOST_LOG_IGNORED", 62, 0, (), RAFT + "raft_script_test", masked="disks that keep what was synced"),
    Mutant("UNKNOWN_ENTRY_IGNORED", 63, 300, (3,), APPLY + "apply_test"),
    Mutant("RAISED_UNPREPARED", 63, 300, (), "tests/unit/api/node/node_version_test",
           open="a node goes back to its old program between its answer and the command"),
    Mutant("READ_IGNORES_LOCKS", 42, 300, (6,), PARTICIPANT + "participant_locks_test"),
    Mutant("UNCERTAIN_BY_COMMIT", 30, 300, (20,), PARTICIPANT + "participant_locks_test"),
    Mutant("FOLLOWER_READS_EARLY", 26, 300, (14,), PARTICIPANT + "participant_follower_test"),
    Mutant("CLOSED_OUTLIVES_STATE", 26, 300, (8000130,), REPLICA + "replica_state_test",
           open="a move, a crash before the flush, and a read before the next snapshot"),
    Mutant("CLOSED_OF_LOST_STATE", 26, 300, (), REPLICA + "replica_state_test",
           open="a state is lost while its replica runs, and the snapshot is of before it"),
    Mutant("TRIM_PAST_SNAPSHOT", 59, 300, (), REPLICA + "replica_state_test",
           open="snapshots of worlds are in before as much is written as the log keeps"),
    Mutant("DECIDED_NOT_ADOPTED", 32, 300, (148,), PARTICIPANT + "participant_locks_test"),
    Mutant("TOMBSTONE_SKIPPED", 37, 300, (31, 38), APPLY + "apply_txn_test"),
    Mutant("LOWER_ATTEMPT_ADMITTED", 38, 1000, (36,), APPLY + "apply_txn_test"),
    Mutant("LOCK_IGNORED", 42, 300, (6,), APPLY + "apply_txn_test"),
    Mutant("READ_NOT_VALIDATED", 31, 300, (6,), APPLY + "apply_txn_test"),
    Mutant("READ_LOCK_SKIPPED", 34, 300, (73,), APPLY + "apply_txn_test"),
    Mutant("CLOSED_ABOVE_PREPARED", 26, 300, (6,), PARTICIPANT + "participant_locks_test"),
    Mutant("COMMIT_TS_LOCAL", 32, 300, (39,), APPLY + "apply_txn_test"),
    Mutant("PREPARED_TS_LOST", 30, 300, (20,), APPLY + "apply_txn_test"),
    Mutant("FORGOTTEN_EARLY", 40, 1000, (128,), APPLY + "apply_txn_test"),
    Mutant("CLOSED_ABOVE_IN_FLIGHT", 27, 300, (1,), REPLICA + "replica_test"),
    Mutant("LEAD_UNCHECKED", 29, 300, (20, 36), HLC + "hlc_test"),
    Mutant("DECIDED_EARLY", 36, 300, (6,), TXN + "coordinator/coordinator_test"),
    Mutant("NO_RECOVERY", 39, 300, (26,), TXN + "participant/waitroom_test"),
    Mutant("UNKNOWN_TOLD_ABORTED", 41, 300, (10,), TXN + "gateway/gateway_test"),
    Mutant("SETTLES_PREPARED", 41, 300, (), APPLY + "apply_txn_test",
           open="no client settles what is prepared"),
    Mutant("LOCKS_NOT_LOADED", 43, 300, (10,), APPLY + "apply_txn_test"),
    Mutant("WAITS_FOR_OLDER", 44, 1000, (20,), PARTICIPANT + "participant_locks_test"),
    Mutant("HOLDS_OWN_DURATION", 15, 300, (126,), SUPPORT + "support_duration_test"),
    Mutant("SHORTER_GRANT_CUTS", 15, 20000, (15511,), SUPPORT + "support_duration_test"),
    Mutant("OVERTAKEN_GRANTS", 15, 300, (), SUPPORT + "support_duration_test",
           open="a request is overtaken while the distance grows, and the next ones are lost"),
    Mutant("GRANT_BEFORE_RECORD", 15, 300, (58,), SUPPORT + "support_duration_test"),
    Mutant("RECORD_IGNORED", 15, 1000, (915,), SUPPORT + "support_duration_test"),
    Mutant("RECORD_FALLS_EARLY", 15, 300, (126,), SUPPORT + "support_duration_test"),
    Mutant("LINK_STAYS_CROWDED", 64, 300, (10,), REPLICA + "replica_link_test"),
    Mutant("LOST_CHUNK_IGNORED", 61, 300, (43,), REPLICA + "replica_snapshot_test"),
    Mutant("STAGE_IN_PLACE", 11, 300, (109,), APPLY + "apply_snapshot_test"),
    Mutant("SEAL_FORGOTTEN", 11, 1000, (299,), APPLY + "apply_snapshot_test"),
    Mutant("STAGE_KEEPS_REMOVALS", 61, 300, (), STORAGE + "snapshot/snapshot_stage_test",
           open="a snapshot that breaks off lacks a record which the next one has"),
    Mutant("STAGE_OVER_LATER_STATE", 61, 300, (), REPLICA + "replica_stage_test",
           open="entries are applied between two chunks of one snapshot"),
    Mutant("PIN_BY_OWN_CLOCK", 30, 1000, (426,), TXN + "gateway/gateway_range_test"),
    Mutant("PIN_UNSETTLED", 30, 1000, (554,), TXN + "gateway/gateway_range_test"),
    Mutant("NO_KEY_LOCK", 47, 300, (10,), APPLY + "apply_effect_test"),
    Mutant("SEND_PREPARED", 45, 300, (10,), APPLY + "apply_effect_test"),
    Mutant("MOVE_FORGETS", 46, 300, (10,), APPLY + "apply_effect_test"),
    Mutant("NOT_HEAD", 47, 300, (10,), APPLY + "apply_effect_test"),
    Mutant("CONSUME_BLIND", 45, 300, (10,), APPLY + "apply_effect_test"),
    Mutant("CONSUME_IN_TURN", 45, 300, (10,), APPLY + "apply_effect_test"),
    Mutant("CONSUME_UNLOCKED", 45, 300, (10,), APPLY + "apply_effect_test"),
    Mutant("CONSUME_APART", 45, 300, (10,), APPLY + "apply_effect_test"),
    Mutant("SHOW_IGNORES_LOCKS", 46, 300, (10,)),
    Mutant("GONE_WHEN_SENT", 46, 300, (15,), TXN + "dispatch/dispatch_test"),
    Mutant("REMOVED_BY_TIME", 46, 300, (15,), TXN + "dispatch/dispatch_test"),
    Mutant("SENT_ONCE", 46, 300, (15,), TXN + "dispatch/dispatch_test"),
    Mutant("BURY_UNLOCKED", 45, 300, (), APPLY + "apply_effect_test",
           open="no load consumes what a subscription refuses"),
    Mutant("BURY_APART", 45, 300, (15,), APPLY + "apply_effect_test"),
    Mutant("BURY_EARLY", 47, 300, (15,), TXN + "dispatch/dispatch_test"),
    Mutant("ANSWER_DIGS", 46, 300, (47,), APPLY + "apply_effect_test"),
    Mutant("BACK_UNLOCKED", 47, 300, (15,), APPLY + "apply_effect_test"),
    Mutant("BACK_IN_PLACE", 47, 300, (15,), APPLY + "apply_effect_test"),
    Mutant("UNMARKED", 46, 3000, (303,), TXN + "dispatch/dispatch_test"),
    Mutant("DROPPED", 46, 300, (15,), TXN + "dispatch/dispatch_test"),
    Mutant("OVERSLEPT", 46, 3000, (1711,), TXN + "dispatch/dispatch_test"),
    Mutant("WOKEN", 46, 300, (), TXN + "dispatch/dispatch_test",
           open="a new leader may send a parked effect early too, so no judge minds"),
    Mutant("STALE_CURSOR", 46, 300, (15,), TXN + "dispatch/dispatch_test"),
    Mutant("LOST_REMOVAL_KEPT", 46, 300, (), TXN + "dispatch/dispatch_test",
           open="a transfer fails, and its leader stays and keeps the line"),
    Mutant("WATCH_PAST_PREPARED", 26, 300, (15,), TXN + "watch/watch_test"),
    Mutant("NOTES_HIDE_LOSS", 46, 300, (15,), TXN + "watch/watch_test"),
    Mutant("NOTES_OUTLIVE_STATE", 46, 300, (92,), TXN + "watch/watch_test"),
    Mutant("WALK_CLAIMS_ALL", 46, 300, (15,), TXN + "watch/watch_test"),
    Mutant("RESOLVED_SPLITS", 47, 300, (15,), TXN + "watch/watch_test"),
    Mutant("STALE_PAGE_TAKEN", 47, 3000, (911,), TXN + "watch/watch_test"),
    Mutant("IDLE_NOT_RENEWED", 46, 300, (15,), TXN + "watch/watch_test"),
    Mutant("ORIGIN_NOT_CLOSED", 46, 300, (), TXN + "watch/watch_test",
           open="the judge takes the origin as it is told"),
    Mutant("STRAY_FORGOTTEN", 47, 300, (15,), TXN + "dispatch/dispatch_test"),
    Mutant("SEND_UNCOMMITTED", 45, 300, (15,), TXN + "dispatch/dispatch_test"),
    Mutant("LATE_CLOCK", 47, 300, (2,), TXN + "dispatch/dispatch_test"),
    Mutant("COMMIT_AGAIN", 45, 300, (15,), APPLY + "apply_effect_test"),
    Mutant("NOT_COMPARED", 45, 300, (15,), TXN + "dispatch/dispatch_test"),
    Mutant("POSITION_FIRST", 46, 300, (15,), TXN + "dispatch/dispatch_test"),
    Mutant("IDS_FORGOTTEN", 45, 300, (60,), TXN + "dispatch/dispatch_test"),
)

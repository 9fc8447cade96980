// SPDX-License-Identifier: Apache-2.0
// mutant.h - bugs put in on purpose, to see that the tests would find them.
// Invariants: in an ordinary build MUTANT() is the constant false and the bug is not compiled in;
//             in a build with --config=mutants at most one is on, chosen before anything runs.
// Ownership:  static.
// Thread:     mutant_choose before the first thread starts; reading is free.
// See:        tests/sim/README.md "Mutants"; dataplane/base/README.md
#pragma once

#include <stdbool.h>

// X(name, number of the classic bug that it imitates, what the bug does)
#define MUTANT_LIST(X)                                                                         \
    X(COUNT_OLD_TERM, 1, "a leader counts replicas of entries of earlier terms as committed")  \
    X(VOTE_BEFORE_DURABLE, 2, "a vote leaves before it is durable")                            \
    X(VOTE_AGAIN_EARLY, 2, "a vote that is asked for again leaves before it is durable")       \
    X(ACK_BEFORE_DURABLE, 3, "an append is acknowledged before it is durable")                 \
    X(CONFIG_BEFORE_OWN_TERM, 4, "members change before an entry of the term is committed")    \
    X(CONFIG_NOT_ROLLED_BACK, 5, "a truncated membership stays in force")                      \
    X(LEARNER_COUNTS, 6, "learners count for votes and commits")                               \
    X(OLD_INCARNATION_COUNTS, 7, "votes of a removed replica count for its successor")         \
    X(PREVOTE_KEEPS_TERM, 8, "a candidate behind the others never takes their term")           \
    X(NO_CHECK_QUORUM, 9, "a leader without a quorum leads on")                                \
    X(DISK_STALL_IGNORED, 10, "a node whose syncs hang keeps its leaderships")                 \
    X(SNAPSHOT_BEFORE_FLUSH, 11, "the log begins anew before the snapshot is durable")         \
    X(SNAPSHOT_MOVING, 12, "a snapshot is read from moving state")                             \
    X(DIGEST_MOVING, 12, "a digest is walked over moving state")                               \
    X(APPLIED_APART, 13, "the applied index is written apart from its effects")                \
    X(BASE_APART, 13, "the base of a snapshot is written apart from its state")                \
    X(APPLY_LOCAL, 14, "applying depends on the node")                                         \
    X(LEASE_BEFORE_READ, 15, "the lease is checked before the read, not after")                \
    X(SERVE_BEFORE_OWN_TERM, 16, "a new leader serves before an entry of its term is applied") \
    X(TRANSFER_KEEPS_LEASE, 17, "a leader keeps its lease while its successor campaigns")      \
    X(NO_DEDUPE, 18, "a repeated commit is applied again")                                     \
    X(KNOWN_AT_HOME_ALONE, 18, "only the home of a transaction knows which request it was")    \
    X(OWN_ATTEMPT_PASSED, 18, "a commit passes an attempt of its own id that is prepared")     \
    X(STALE_RELEASE, 19, "a release from before the election ends the promise")                \
    X(TRUNCATE_EQUAL, 20, "an overlap that agrees is truncated too")                           \
    X(DISTANCE_IGNORED, 64, "elections allow for no distance between voters")                  \
    X(DUEL_IGNORED, 64, "of two replicas that campaign at once neither gives way")             \
    X(LINK_STAYS_CROWDED, 64, "entries that waited for a link are never sent")                 \
    X(OFFER_KEEPS_SLOT, 61, "unanswered snapshot offers block those to other nodes")           \
    X(LOST_CHUNK_IGNORED, 61, "a chunk that its receiver lacks is not sent again")             \
    X(HOLDS_OWN_DURATION, 15, "a holder counts on a duration of its own choice")               \
    X(SHORTER_GRANT_CUTS, 15, "a shorter grant cuts a longer one")                             \
    X(OVERTAKEN_GRANTS, 15, "the reply to an overtaken request names a duration")              \
    X(GRANT_BEFORE_RECORD, 15, "a longer grant is given before its record is durable")         \
    X(RECORD_IGNORED, 15, "a boot is quiet for the setting, not for the record")               \
    X(RECORD_FALLS_EARLY, 15, "the record falls while the boot is still quiet")                \
    X(CEILING_FORGOTTEN, 28, "a new leader's clock does not start at the ceiling")             \
    X(TOMBSTONE_IGNORED, 54, "a removed replica is opened again by an old message")            \
    X(SYNC_ERROR_IGNORED, 55, "a failed sync counts as done")                                  \
    X(DAMAGE_TRUNCATED, 56, "a log is cut at a corrupt record in its middle")                  \
    X(DAMAGED_VOTES, 58, "a replica with a damaged log votes and acknowledges")                \
    X(TRIM_UNFLUSHED, 59, "the log is trimmed beyond what the store has flushed")              \
    X(FULL_DISK_SKIPS, 60, "an apply that meets a full disk is skipped")                       \
    X(CHUNK_UNCHECKED, 61, "a snapshot that lacks a chunk is taken as whole")                  \
    X(SNAPSHOT_PART_UNCOMPARED, 61, "a snapshot goes on over material that differs")           \
    X(STAGE_IN_PLACE, 11, "chunks change a state that still counts as whole")                  \
    X(SEAL_FORGOTTEN, 11, "a restart gives up a snapshot that is whole in its stage")          \
    X(STAGE_KEEPS_REMOVALS, 61, "a stage removes what an earlier snapshot lacked")             \
    X(STAGE_OVER_LATER_STATE, 61, "a stage is filled while entries change the state")          \
    X(OLD_BOOT, 62, "a restored node goes on under its old boot number")                       \
    X(OLD_COPY_SERVES, 62, "a node whose directory is an old copy is taken for restarted")     \
    X(LOST_LOG_IGNORED, 62, "a leader believes an acknowledgement that its peer has lost")     \
    X(UNKNOWN_ENTRY_IGNORED, 63, "a replica skips entries of a version it does not know")      \
    X(RAISED_UNPREPARED, 63, "the cluster's version rises before old programs are ruled out")  \
    X(DRIVER_UNGUARDED, 54, "a late order of the driver is taken")                             \
    X(MARGIN_BY_PLAN, 4, "voters change although less can fail afterwards")                    \
    X(IMPAIRED_COUNTS, 4, "a voter with a full or slow disk counts towards the margin")        \
    X(TRANSFER_REPEATED, 17, "a leaving leader keeps choosing a voter that ignores it")        \
    X(TRANSFER_TO_UNFIT, 17, "a leadership is offered to a node that is known to be unfit")    \
    X(FULL_DISK_LEADS, 17, "a full node keeps its leaderships while its peers are slow")       \
    X(DELETION_MISSED, 54, "a delta does not tell what has been removed")                      \
    X(ERASE_UNGUARDED, 51, "a late order erases a keyspace that was restored")                 \
    X(ERASE_OPEN_ONLY, 60, "a node erases only the replicas that are open")                    \
    X(RECOVER_OLD_EPOCH, 52, "a recovery counts on from the survivor's own epoch and term")    \
    X(ORDER_VOLATILE, 52, "a restart forgets the order to rebuild the cluster")                \
    X(APPLIED_ONLY, 52, "a survivor drops the entries that it has not applied")                \
    X(IDS_SAME, 52, "a rebuilt cluster reuses ids that lost nodes gave out")                   \
    X(REBUILD_WHILE_HEARD, 52, "a cluster is rebuilt while a peer is heard")                   \
    X(REBUILD_NOT_FIRST, 52, "commands pass a rebuild that is under way")                      \
    X(REBUILD_REMOVES, 52, "the old catalogue removes a survivor's last copy")                 \
    X(FORMER_PEER_HEARD, 54, "a rebuilt cluster listens to former peers")                      \
    X(FORMER_PEER_STOPS, 54, "a former peer's refusal stops the survivor")                     \
    X(RECOVER_UNFENCED, 54, "a node that was given up is still listened to")                   \
    X(BY_MEAN, 54, "a replica goes from above the mean to below it, whatever it weighs")       \
    X(STARVED, 54, "balance fills only the emptiest node, even one that a policy keeps empty") \
    X(REST_OVER_SURVIVAL, 54, "a shard that rests keeps violating its survival goal")          \
    X(REST_RENEWED, 54, "each repair renews the rest after a manual move")                     \
    X(SURVIVAL_QUEUES, 54, "a violated survival goal waits for other policy moves")            \
    X(CATALOG_REPAIR_WAITS, 54, "an exposed catalogue waits for catalog.grow_after_ms")        \
    X(CATALOG_OUTGROWS, 54, "the catalogue grows until one region has a majority")             \
    X(CREATED_ANYWHERE, 54, "new shards ignore the regions of their policy")                   \
    X(CREATED_ON_UNFIT, 54, "new shards go to unreachable nodes and bad disks")                \
    X(REPAIR_TO_IMPAIRED, 54, "a repair prefers a slow disk to a healthy one")                 \
    X(UNKNOWN_REGION_BLOCKS, 54, "a policy whose regions have no node stops repairs")          \
    X(NO_GRACE, 54, "a node that is silent for a moment is replaced")                          \
    X(DRAIN_LEADS, 17, "a drained node keeps its leaderships")                                 \
    X(CATALOG_SHRINKS, 54, "the catalogue drops voters that are silent")                       \
    X(NO_BAND, 54, "a replica moves for any gain, however small")                              \
    X(MOVES_UNCOUNTED, 54, "balance does not count moves that are under way")                  \
    X(TWO_MINDS, 54, "leaders are balanced without regard to their region")                    \
    X(READ_IGNORES_LOCKS, 42, "a strong read does not wait for prepared writes")               \
    X(UNCERTAIN_BY_COMMIT, 30, "what is uncertain is judged by commit timestamps alone")       \
    X(PIN_BY_OWN_CLOCK, 30, "a range is read at its gateway's clock")                          \
    X(PIN_UNSETTLED, 30, "clocks are asked for before what is prepared has ended")             \
    X(FOLLOWER_READS_EARLY, 26, "a replica serves snapshots that it has not closed")           \
    X(CLOSED_OUTLIVES_STATE, 26, "an emptied replica keeps what its old state had closed")     \
    X(CLOSED_OF_LOST_STATE, 26, "an older snapshot leaves closed where it was")                \
    X(TRIM_PAST_SNAPSHOT, 59, "the log is trimmed past a snapshot that is being sent")         \
    X(DECIDED_NOT_ADOPTED, 32, "a leader resolves without adopting the commit timestamp")      \
    X(TOMBSTONE_SKIPPED, 37, "a probe of what was never prepared leaves no record")            \
    X(LOWER_ATTEMPT_ADMITTED, 38, "a lower attempt prepares after a higher one")               \
    X(MERGE_ASSUMES_WORST, 42, "a bound is refused if prepared merges might break it")         \
    X(MERGE_BREAKS_PREPARED, 42, "a merge ignores the bounds of prepared ones")                \
    X(MERGE_OVERFLOWS, 42, "the overflow check ignores prepared merges")                       \
    X(MERGE_OVERFILLS, 42, "the size of a set ignores prepared elements")                      \
    X(MERGE_MIXES_TYPES, 42, "merges of different types share a key")                          \
    X(MERGE_IGNORES_INFLIGHT, 42, "a merge ignores proposals not yet applied")                 \
    X(MERGE_PASSES_LOCK, 42, "a locked merge is left to the log to refuse")                    \
    X(INCREMENT_SHARES_LOCK, 42, "an increment with a TTL or a result shares its lock")        \
    X(INCREMENT_EXTENDS_TTL, 42, "every increment restarts the TTL")                           \
    X(INCREMENT_IGNORES_TTL, 42, "a TTL for a permanent counter is ignored")                   \
    X(INCREMENT_VALUE_LOST, 42, "a prepared record omits the counter values")                  \
    X(MERGE_PAST_EXPIRY, 42, "a merge may commit after its counter expires")                   \
    X(MERGE_CROSSES_EXPIRY, 42, "a late merge is added to the next counter too")               \
    X(ESCROW_IGNORES_EXPIRY, 42, "escrow treats an expired counter as live")                   \
    X(LOCK_IGNORED, 42, "locks of others are not looked at when a prepare is applied")         \
    X(READ_NOT_VALIDATED, 31, "a commit does not check that its reads still stand")            \
    X(READ_LOCK_SKIPPED, 34, "reads of a prepared transaction are not locked")                 \
    X(ALONE_PASSES_PREPARED, 26, "a replica without a leader reads above a prepare")           \
    X(CLOSED_ABOVE_PREPARED, 26, "the closed timestamp passes a prepared transaction")         \
    X(COMMIT_TS_LOCAL, 32, "versions get the local timestamp, not that of the commit")         \
    X(PREPARED_TS_LOST, 30, "a version forgets when it was prepared here")                     \
    X(FORGOTTEN_EARLY, 40, "a record is dropped before every participant has resolved")        \
    X(CLOSED_ABOVE_IN_FLIGHT, 27, "the closed timestamp passes entries that are in flight")    \
    X(BOOT_TRUSTED, 29, "a node trusts its wall clock at boot")                                \
    X(MAJORITY_OF_HEARD, 29, "a majority of the clocks heard moves the time")                  \
    X(TIME_NOT_RAISED, 29, "time lags until a majority of clocks agrees")                      \
    X(ALONE_AT_BOOT, 29, "a sole founder is a majority before it has its catalogue")           \
    X(COMMITS_IN_DOUBT, 29, "a leader commits although its time may lag by days")              \
    X(MARK_RATCHETS, 29, "each boot of a crash loop moves the HLC further ahead")              \
    X(IDLE_MARK, 29, "an idle node does not record its time")                                  \
    X(BOUNDED_LAGS, 29, "a lagging node serves old data to a bounded read")                    \
    X(CLIENT_BY_WALL, 29, "an unconfirmed clock admits a client's timestamp")                  \
    X(MARK_UNCHECKED, 29, "a boot adopts a mark from the future")                              \
    X(MARK_LOWERED, 29, "a mark from the future is replaced by a lower one")                   \
    X(LEAD_UNCHECKED, 29, "a clock follows another one however far it is ahead")               \
    X(DECIDED_EARLY, 36, "a commit is decided before the last participant has prepared")       \
    X(NO_RECOVERY, 39, "nobody resolves what a dead coordinator has left prepared")            \
    X(UNKNOWN_TOLD_ABORTED, 41, "an unknown outcome is told as if nothing had happened")       \
    X(SETTLES_PREPARED, 41, "what is prepared is settled as aborted")                          \
    X(LOCKS_NOT_LOADED, 43, "a replica that starts knows nothing of what is prepared")         \
    X(NO_KEY_LOCK, 47, "two transactions that emit under one key are prepared together")       \
    X(SEND_PREPARED, 45, "an effect is there before its transaction is decided")               \
    X(MOVE_FORGETS, 46, "a snapshot lacks the effects")                                        \
    X(NOT_HEAD, 47, "an effect is ready while an older one of its key waits")                  \
    X(CONSUME_BLIND, 45, "a consume holds without its effect")                                 \
    X(CONSUME_IN_TURN, 45, "a consume does not see the entries of its own turn")               \
    X(CONSUME_UNLOCKED, 45, "two consumes of one effect are prepared together")                \
    X(CONSUME_APART, 45, "an effect outlives the commit that consumed it")                     \
    X(SHOW_IGNORES_LOCKS, 46, "a page of effects misses an acknowledged commit")               \
    X(GONE_WHEN_SENT, 46, "a key goes on when its effect is sent, not answered")               \
    X(REMOVED_BY_TIME, 46, "an answer removes older effects of other keys too")                \
    X(SENT_ONCE, 46, "an effect without an answer is not sent again")                          \
    X(BURY_UNLOCKED, 45, "an effect is buried while its consume is prepared")                  \
    X(BURY_APART, 45, "a buried effect waits on")                                              \
    X(BURY_EARLY, 47, "a key goes on before the burial is applied")                            \
    X(ANSWER_DIGS, 46, "an answer removes a dead letter")                                      \
    X(BACK_UNLOCKED, 47, "a dead letter goes back while an emit is prepared")                  \
    X(BACK_IN_PLACE, 47, "a dead letter goes back to its old position")                        \
    X(UNMARKED, 46, "a key that finds no room makes no walk due")                              \
    X(DROPPED, 46, "a sleeping key that makes room makes no walk due")                         \
    X(FROZEN_GATEWAY_KEEPS, 46, "a gateway that has stopped answering keeps its effects")      \
    X(RETRY_VOLATILE, 46, "retry counts and delays are not logged")                            \
    X(RETRY_REVIVES, 46, "a retry rewrites a message that its entry removed")                  \
    X(RESEND_COUNTED, 46, "a resent answer counts again")                                      \
    X(BYSTANDER_BLAMED, 46, "a crash counts against every prefetched message")                 \
    X(SUSPECTS_TOGETHER, 46, "a consumer gets several crash suspects at once")                 \
    X(LAST_TRY_SHARED, 46, "a suspect's last delivery is not exclusive")                       \
    X(UNSTARTED_COUNTED, 46, "a message that is handed back counts as failed")                 \
    X(CONFIRMED_EARLY, 46, "a repeated done is confirmed from memory")                         \
    X(NOT_RECLAIMED, 46, "a new leader redelivers what consumers still hold")                  \
    X(FORMER_HOLDER_RELEASES, 46, "a closed stream releases a reclaimed message")              \
    X(TOPIC_ID_REUSED, 46, "a new topic gets a deleted topic's id")                            \
    X(EMIT_TO_DELETED, 46, "a leader accepts emits to a deleted topic")                        \
    X(HUNG_BLAMES_ALL, 46, "a hung consumer's waiting messages are dead-lettered")             \
    X(HUNG_FOREVER, 46, "a consumer that answers again still counts as hung")                  \
    X(DEFERRED_AFTER_ANSWER, 46, "a deferred delivery survives a late answer")                 \
    X(GENERATION_HASHED, 46, "the request hash includes a topic's generation")                 \
    X(NO_PLACEHOLDER, 46, "a gateway rejects a resent emit to a deleted topic")                \
    X(SUCCESSOR_UNMARKED, 46, "a re-created topic may have generation 0")                      \
    X(CONSUME_FROM_DELETED, 46, "a leader accepts consumes from a deleted topic")              \
    X(DELETE_WITHOUT_RECOUNT, 46, "a topic is counted only before it is closed")               \
    X(NEW_ATTEMPT_EMITS, 46, "a prepared transaction may retry on a closed topic")             \
    X(EMIT_TO_CLOSED, 46, "a leader accepts emits to a closed topic")                          \
    X(IMPORT_TO_CLOSED, 46, "a leader imports messages into a closed topic")                   \
    X(REQUEUE_TO_CLOSED, 46, "a leader requeues a closed topic's dead letters")                \
    X(STALE_LEADER_FENCES, 46, "a leader logs a catalog version that it lacks")                \
    X(STALE_LEADER_EMITS, 46, "a leader ignores its fence's catalog version")                  \
    X(DELETE_AFTER_REOPEN, 46, "a topic is deleted although it was reopened")                  \
    X(CLOSED_FOREVER, 46, "a stalled deletion leaves its topic closed")                        \
    X(CLOSURE_NOT_RENEWED, 46, "a slow topic deletion counts as stalled")                      \
    X(PURGE_ENDS_EARLY, 46, "the purge ends while an emit is prepared")                        \
    X(OVERSLEPT, 46, "a walk forgets when the keys that it passes are due")                    \
    X(WOKEN, 46, "a parked key that is found again is sent at once")                           \
    X(STALE_CURSOR, 46, "the index lacks effects that came after it was filled")               \
    X(LOST_REMOVAL_KEPT, 46, "a leader relies on a removal that missed its log")               \
    X(WATCH_PAST_PREPARED, 26, "changes are told beyond the closed timestamp")                 \
    X(NOTES_HIDE_LOSS, 46, "notes that were dropped count as no changes")                      \
    X(NOTES_OUTLIVE_STATE, 46, "notes are believed over a snapshot")                           \
    X(WALK_CLAIMS_ALL, 46, "a walk that was full counts as complete")                          \
    X(RESOLVED_SPLITS, 47, "a timestamp is resolved before its last change")                   \
    X(STALE_PAGE_TAKEN, 47, "a late page of changes is taken")                                 \
    X(IDLE_NOT_RENEWED, 46, "an idle shard holds the changes of others up")                    \
    X(CANCELED_EXPIRY_SENT, 46, "a watch reports the expiry of an overwritten value")          \
    X(EXPIRY_NOT_AWAITED, 46, "an idle shard delays an expiry event")                          \
    X(EXPIRY_BEHIND_SCAN, 46, "an expiry index misses writes during its scan")                 \
    X(EXPIRY_BOUND_ASSUMED, 46, "a loaded shard is assumed to have no TTLs")                   \
    X(INDEX_HIDES_EVICTION, 46, "an index claims positions that it has evicted")               \
    X(SCANS_UNSHARED, 46, "each watch gets its own catch-up scan")                             \
    X(SCANS_UNFAIR, 46, "a small catch-up scan waits for a large one")                         \
    X(SCAN_STARVES_READER, 46, "watches far behind crowd a recent one out")                    \
    X(NO_WATCH_STANDBY, 46, "only the serving replica buffers changes")                        \
    X(NO_WATCH_PROBE, 46, "a feed waits for a scan that a peer would spare")                   \
    X(STANDBY_REFUSES_FEED, 46, "a standby's refusal moves a healthy feed")                    \
    X(SPLIT_DROPS_NOTES, 46, "a watch scans the right half after a split")                     \
    X(ORIGIN_NOT_CLOSED, 46, "a watch from now begins where commits may still come")           \
    X(STRAY_FORGOTTEN, 47, "a key without a line is taken for one without effects")            \
    X(SEND_UNCOMMITTED, 45, "a leader applies and sends what it has only appended")            \
    X(LATE_CLOCK, 47, "a new leader's clock starts below its log")                             \
    X(COMMIT_AGAIN, 45, "a committed transaction stays prepared for the next COMMIT")          \
    X(NOT_COMPARED, 45, "a receiver takes any position")                                       \
    X(POSITION_FIRST, 46, "a receiver keeps the position before it has done the work")         \
    X(IDS_FORGOTTEN, 45, "a receiver forgets an id while a copy is on its way")                \
    X(SPLIT_PREPARED, 51, "a SPLIT counts while a transaction is prepared")                    \
    X(SPLIT_PAUSE_FIXED, 51, "the pause before a split ignores round trips")                   \
    X(SPLIT_NO_BACKOFF, 51, "a split by size is retried at once after it failed")              \
    X(RECORDS_LEFT, 51, "the right half knows no outcome from before its SPLIT")               \
    X(HOME_BY_SMALLEST, 51, "the home of a transaction is named by its smallest key")          \
    X(BATCH_KEY, 51, "a batch of resolutions follows its first anchor over a split")           \
    X(REROUTE_PREPARE, 48, "a prepare goes on to the shard that has its anchor now")           \
    X(SPLIT_SERVES, 51, "a leader serves on while its SPLIT is in the log")                    \
    X(CLOSED_OF_LEFT, 51, "the right half begins with more closed than its SPLIT closed")      \
    X(CEILING_LOST, 51, "the right half begins without the ceiling of its SPLIT")              \
    X(EPOCH_UNCHECKED, 48, "an entry counts in another epoch than its own")                    \
    X(BLANK_MEMBER, 51, "a member of a right half opens whole and empty")                      \
    X(MUTE, 51, "a right half opens by its SPLIT alone")                                       \
    X(OPEN_BEFORE_SPLIT, 51, "a right half opens hollow beside the replica that will split")   \
    X(SNAPSHOT_ANY, 51, "a snapshot takes keys that another replica here holds")               \
    X(SNAPSHOT_SKIPS_SPLIT, 51, "a snapshot replaces a left half before it replays its SPLIT") \
    X(SPLIT_NOT_REPLAYED, 51, "a restart does not know that an applied SPLIT is committed")    \
    X(MEMBERS_BEFORE_EPOCH, 51, "a replica is removed before a flush covers its SPLIT")        \
    X(FILTER_UNFLUSHED, 59, "filters use the frontier as applied, not as flushed")             \
    X(DELETE_GOES_FIRST, 59, "a delete is dropped while older versions lie elsewhere")         \
    X(DELETE_STAYS, 60, "deletes are never dropped")                                           \
    X(HIDDEN_SHADOWS, 59, "a filter believes a version that the store has removed")            \
    X(MATERIAL_FILTERED, 59, "a snapshot relies on versions that a filter is dropping")        \
    X(FILTER_NOT_REVOKED, 59, "filters work on a shard that is being replaced")                \
    X(RAW_APPLY, 14, "conditions go by deletes that some replicas have dropped")               \
    X(AT_MOST_ZERO, 14, "a key without versions passes for unchanged since any time")          \
    X(RAW_DIGEST, 14, "digests cover what is there instead of what counts")                    \
    X(SNAPSHOT_OLD, 26, "reads below the frontier are answered")                               \
    X(VALIDATED_BELOW, 31, "reads below the frontier are validated")                           \
    X(FENCE_AT_GATEWAY, 61, "the log does not check the fence")                                \
    X(FENCE_NOT_SPLIT, 61, "the right half has no fence")                                      \
    X(RUN_NOT_SPLIT, 61, "the right half forgets a finished restore")                          \
    X(FENCE_NOT_SENT, 61, "a snapshot leaves out the fence")                                   \
    X(FENCE_EXPIRES, 61, "a fence expires like a pin")                                         \
    X(GC_PASSES_FENCE, 61, "a fence does not hold the frontier")                               \
    X(FENCE_SKIPS_PREPARED, 61, "a fence does not wait for prepared transactions")             \
    X(F_CHOSEN_AGAIN, 61, "each run chooses the frozen timestamp anew")                        \
    X(STALE_RUN_WRITES, 61, "a superseded run may write")                                      \
    X(STALE_RUN_DECIDES, 61, "a superseded run may decide")                                    \
    X(DECISION_VOLATILE, 61, "a later run changes the decision")                               \
    X(WRITE_AFTER_UNFENCE, 61, "a restore may write to a reopened shard")                      \
    X(RUN_FORGOTTEN, 61, "a reopened shard forgets its restore")                               \
    X(SAME_RUN_REFENCES, 61, "a late order fences a reopened shard")                           \
    X(FILL_AFTER_SEAL, 61, "staging takes rows after its fence")                               \
    X(READS_HALF, 61, "reads pass a fence")                                                    \
    X(GAP_FORGOTTEN, 61, "a finished restore can be read halfway")                             \
    X(PIN_IN_FENCE, 61, "a pin may lie within a restore")                                      \
    X(UNFENCE_BELOW_F, 61, "a leader ignores the timestamp of a fence")                        \
    X(OLD_TOKEN_FAILS, 61, "a session token below the floor is an error")                      \
    X(SEAL_UNORDERED, 61, "a late order undoes a newer seal")                                  \
    X(SWAP_AFTER_UNDO, 61, "a cancelled swap still applies")                                   \
    X(DELETED_UNSEALED, 61, "a deleted keyspace takes commits")                                \
    X(SENDS_WHILE_FENCED, 61, "a fenced shard dispatches effects")                             \
    X(NO_FLOOR, 61, "a restored keyspace is empty at earlier times")                           \
    X(WATCH_STOPS_AT_FLOOR, 61, "a restored keyspace cannot be watched from its beginning")    \
    X(RESOLVED_IN_RESTORE, 61, "a mirror shows part of a restore")                             \
    X(ORIGIN_IN_RESTORE, 61, "a watch from now starts at a time that cannot be read")          \
    X(STALE_REPLICA_ENDS_GAP, 61, "a lagging replica makes a watch forget a restore")          \
    X(TORN_RESTORE_ENDS, 61, "a restore ends on shards that have lost part of it")             \
    X(RECOVERED_STAGING_USED, 61, "a restore finishes from a staging keyspace that lost rows") \
    X(READS_BEFORE_CREATION, 61, "a reused name is empty at earlier times")                    \
    X(ABOVE_CLOSED, 26, "the frontier may pass what is still to commit")                       \
    X(PINS_AT_LEADER, 26, "only the leader bounds the frontier by pins")                       \
    X(PIN_TOO_LATE, 26, "a pin below the frontier is accepted")                                \
    X(PINS_NOT_SPLIT, 51, "the right half has no pins")                                        \
    X(SILENT_FOR_EVER, 60, "a shard without writes gets no frontier")                          \
    X(STREAM_UNCHECKED, 46, "a change stream goes on from below the frontier")                 \
    X(FRONTIER_NOT_SENT, 61, "a snapshot does not carry the frontier")                         \
    X(OUTCOMES_UNFLUSHED, 18, "filters drop outcomes by a timestamp that is not flushed")      \
    X(ANY_CLUSTERS_BACKUP, 61, "another cluster's backup passes as this one's")                \
    X(NONCE_REUSED, 61, "a rewritten backup file is encrypted under the same key")             \
    X(TAG_UNCHECKED, 61, "an encrypted block is accepted without authentication")              \
    X(CONSUMED_AFTER_T, 61, "a backup lacks an effect that was removed after its time")        \
    X(REMOVAL_NOT_BACKDATED, 61, "an effect is saved along with its consumer's writes")        \
    X(OUTCOME_AFTER_T, 61, "a backup has the outcome of a commit that it lacks")               \
    X(EXPORT_IGNORES_LOCKS, 61, "an export does not wait for prepared transactions")           \
    X(JOURNAL_CLAIMS_PAST, 61, "a new journal answers for the time before its pin")            \
    X(JOURNAL_NOT_SENT, 61, "a snapshot lacks the journal")                                    \
    X(EFFECT_RENAMED, 61, "a restored effect gets a new position")                             \
    X(IMPORTED_FROM_FUTURE, 61, "a shard imports positions above its own time")                \
    X(RESTORED_ANYWHERE, 61, "a restore ignores the saved placement policy")                   \
    X(PRUNE_TAKES_MEMBER, 61, "prune removes a part of a cluster backup that stays")           \
    X(REPLACE_MISSES_LATE, 61, "a replace ignores writes made after its listing")              \
    X(LOCK_REVIVED, 61, "a replace rolls locks back")                                          \
    X(ABORT_KEEPS_HALF, 61, "an aborted replace keeps the rows it wrote")                      \
    X(RESUME_DECIDES_AGAIN, 61, "a resumed replace ignores the recorded decision")             \
    X(UNDONE_SENT, 61, "the messages of undone commits stay pending")                          \
    X(COPY_WITHOUT_FLOOR, 61, "the copy of the replaced rows has a false history")             \
    X(LOG_UNTYPED, 61, "the backup log saves counters and sets as plain values")               \
    X(PIN_BEFORE_SEGMENT, 61, "the pin moves before its log segment is durable")               \
    X(GAP_IGNORED, 61, "a restore skips a gap in the backup log")                              \
    X(SEGMENT_END_UNCHECKED, 61, "a truncated or renamed log segment is accepted")             \
    X(LOG_FENCE_IGNORED, 61, "the log is restored to the middle of an in-place restore")       \
    X(LOG_SPANS_RECOVERY, 61, "the backup log continues across an unsafe recovery")            \
    X(PRUNE_TAKES_PARENT, 61, "prune removes the parent of a backup that stays")               \
    X(BUILDS_ON_PRUNED, 61, "a new backup builds on one that is being pruned")                 \
    X(GONE_LEFT_OUT, 61, "an incremental backup does not say which keys are gone")             \
    X(EXPIRED_TOO_EARLY, 59, "a filter drops what has expired now, not at the frontier")       \
    X(BORN_EXPIRED, 26, "a version ends below its own timestamp")                              \
    X(COMMIT_PAST_EXPIRY, 31, "a transaction commits above the end of what it has read")       \
    X(DEADLINE_ONLY_AT_PREPARE, 31, "commit_before does not bound a two-phase commit")         \
    X(IDLE_PAST_EXPIRY, 15, "a strong read at an old ceiling shows a key that has ended")      \
    X(CHECKED_BEFORE, 26, "the frontier is looked at before a worker reads, not after")        \
    X(EMPTIED_MEANWHILE, 12, "a worker's rows count although the replica was emptied")         \
    X(CONFIRMED_BEFORE, 15, "the lease is looked at before a worker reads, not after")         \
    X(STALL_READS_ON, 13, "reads go on while the store refuses an applied batch")              \
    X(NO_BRAKE, 10, "writes are admitted at any rate until the store stalls")                  \
    X(PACE_OWN_ALONE, 10, "a node that takes leaderships over keeps the pace that it had")     \
    X(BURDENED_TAKES, 10, "a slow disk hands its leaderships to a node that is burdened too")  \
    X(CLIENT_STAYS, 64, "a client waits for a frozen node until the deadline")                 \
    X(CLIENT_NO_PROBE, 64, "a client takes a slow call for a frozen node")                     \
    X(CLIENT_NO_WITNESS, 64, "a client leaves a node although no other node answers")          \
    X(CLIENT_MEASURES_FREEZE, 64, "a client takes the length of a freeze for a round trip")    \
    X(SENDER_IGNORES_OUTAGE, 64, "a refusal counts although all keys fail")                    \
    X(SENDER_TRUSTS_OVERLAP, 64, "the start of an outage counts against messages")             \
    X(SENDER_TRUSTS_STATUS, 64, "a rejection counts although nothing succeeds")                \
    X(SENDER_TRIPS_ON_RETRY, 64, "retries of bad messages open the circuit")                   \
    X(SENDER_PROBES_BLINDLY, 64, "probes do not prefer untried messages")                      \
    X(ADMIN_RESENT, 64, "an admin change whose answer is lost is sent to the next node")       \
    X(ADMIN_UNCHECKED, 64, "an admin change is sent without a health check")                   \
    X(CLIENT_FIXED_TIMEOUT, 64, "a client gives a distant node no more time than a near one")  \
    X(DIGEST_OUTRUN, 10, "a digest keeps its view of the store however much is written")       \
    X(WITHDRAWS_FOR_EVER, 64, "a campaign always yields to a better rival")                    \
    X(RECOVER_STALE_ANSWER, 52, "a recovery is planned on an outdated answer")                 \
    X(WATCH_KEEPS_CLOCK, 29, "a watch ignores that its clock was corrected")                   \
    X(DEFAULT_TTL_HASHED, 18, "a default TTL makes a retry look like another commit")          \
    X(CATALOG_STEPS_BACK, 12, "a snapshot replaces a newer copy of the catalogue")             \
    X(ALIVE_BY_LEASE, 64, "a peer counts as down in every gap of its support")                 \
    X(TRANSFER_TO_DEAF, 64, "a voter that cannot receive counts as ready to lead")             \
    X(IN_FLIGHT_IS_LAG, 64, "entries in flight to a distant peer count as its lag")            \
    X(CLAIM_WAIT_FIXED, 64, "the wait of a prepare for a claim ignores round trips")           \
    X(TAKE_TIMEOUT_FIXED, 64, "the timeout of a subscription ignores round trips")             \
    X(WAITS_FOR_OLDER, 44, "a younger transaction waits for an older one's locks")

enum mutant {
    MUTANT_NONE,
#define MUTANT_NAME(name, number, text) MUTANT_##name,
    MUTANT_LIST(MUTANT_NAME)
#undef MUTANT_NAME
        MUTANT_COUNT
};

// As written above, and as `--mutant` of the simulator takes it.
const char *mutant_name(enum mutant mutant);

#ifdef LIGHTCONE_MUTANTS
extern enum mutant mutant_chosen;
// The node whose code runs is of the release before (the simulator says so).
extern bool mutant_old_release;
#define MUTANT(name) (mutant_chosen == MUTANT_##name)
static inline void mutant_choose(enum mutant mutant) {
    mutant_chosen = mutant;
}
#else
#define MUTANT(name)       false
#define mutant_old_release false
#endif

// SPDX-License-Identifier: Apache-2.0
// Snapshots, health, incarnations and proposals of memberships at one core: what is refused, what
// is ignored, and what the log and the frontiers are afterwards.
#include "dataplane/base/mark.h"
#include "dataplane/raft/raft_internal.h"
#include "tests/unit/dataplane/raft/raft_world.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

enum { MS = 1000000 };

static struct world *make_world(uint32_t voters, uint32_t spares) {
    struct world_options options = {
        .voters = voters, .spares = spares, .seed = 4, .no_election_spread = true};
    struct world *w = world_create(&options);
    w->install_by_hand = true;
    return w;
}

// A world led by 1, whose log ends at index 10, all committed and known to be.
static struct world *led_world(uint32_t voters, uint32_t spares) {
    struct world *w = make_world(voters, spares);
    world_support_all(w);
    world_elect(w, 1);
    assert_int_equal(world_propose(world_at(w, 1), 9, 16), STATUS_OK);
    assert_true(world_settle(w));
    for (uint32_t i = 2; i <= voters; i++) {
        world_send_frontier(world_at(w, 1), i);
    }
    assert_true(world_settle(w));
    return w;
}

static enum status offer(struct world_node *node, uint32_t from, uint64_t term, uint64_t index,
                         uint64_t index_term) {
    struct raft_message m = {.type = RAFT_SNAPSHOT_OFFER,
                             .from = {from},
                             .to = {node->number},
                             .from_incarnation = 1,
                             .to_incarnation = node->incarnation,
                             .term = term,
                             .index = index,
                             .index_term = index_term};
    struct raft_event event = {.type = RAFT_EVENT_MESSAGE};
    event.u.message = &m;
    return world_step(node, &event);
}

static enum status installed(struct world_node *node, uint64_t index, uint64_t term) {
    struct raft_event event = {.type = RAFT_EVENT_SNAPSHOT_INSTALLED};
    event.u.installed.index = index;
    event.u.installed.term = term;
    event.u.installed.membership = raft_members(world_at(node->world, 1)->core);
    node->installed = (struct world_snapshot){
        .index = index, .term = term, .membership = *event.u.installed.membership};
    return world_step(node, &event);
}

static enum status sent(struct world_node *node, uint32_t to, uint64_t incarnation,
                        uint64_t index) {
    struct raft_event event = {.type = RAFT_EVENT_SNAPSHOT_SENT};
    event.u.sent.node.v = to;
    event.u.sent.incarnation = incarnation;
    event.u.sent.index = index;
    return world_step(node, &event);
}

static enum status reply(struct world_node *node, struct raft_message m) {
    m.type = RAFT_APPEND_REPLY;
    m.to.v = node->number;
    m.to_incarnation = node->incarnation;
    m.term = raft_term(node->core);
    struct raft_event event = {.type = RAFT_EVENT_MESSAGE};
    event.u.message = &m;
    return world_step(node, &event);
}

static uint64_t match_of(struct world *w, uint32_t node) {
    return raft_match_index(world_at(w, 1)->core, (struct node_id){node});
}

// --- the offer

static void test_raft_offer_is_judged_by_what_is_there(void **state) {
    (void)state;
    struct world *w = led_world(3, 0);
    struct world_node *node = world_at(w, 3);
    assert_int_equal(offer(node, 1, 1, 10, 1), STATUS_ALREADY_EXISTS);
    assert_int_equal(offer(node, 1, 1, 4, 1), STATUS_ALREADY_EXISTS);
    assert_int_equal(raft_health_of(node->core), RAFT_WHOLE);
    assert_int_equal(mark_count("raft.snapshot.known"), 2);
    assert_int_equal(offer(node, 2, 1, 20, 1), STATUS_CORRUPT);  // a second leader
    assert_int_equal(offer(node, 1, 1, 20, 0), STATUS_CORRUPT);  // of no term
    // Longer than its log: it gives up what it has.
    assert_int_equal(offer(node, 1, 1, 20, 1), STATUS_OK);
    assert_int_equal(raft_health_of(node->core), RAFT_HOLLOW);
    assert_true(raft_deadline_ns(node->core) == UINT64_MAX);
    // Hollow, it takes a shorter one too, for its log has the rest.
    assert_int_equal(offer(node, 1, 1, 4, 1), STATUS_OK);
    world_destroy(w);
}

// What the log holds is not given up, even if it was not known to be committed.
static void test_raft_offer_commits_what_the_log_holds(void **state) {
    (void)state;
    struct world *w = led_world(3, 0);
    struct world_node *node = world_at(w, 3);
    w->cut[3][1] = true;
    assert_int_equal(world_propose(world_at(w, 1), 2, 16), STATUS_OK);
    world_deliver(w, world_find(w, 1, 3, RAFT_APPEND_REQUEST));
    // Not durable yet: come again.
    assert_int_equal(offer(node, 1, 1, 12, 1), STATUS_FAILED_PRECONDITION);
    assert_int_equal(raft_health_of(node->core), RAFT_WHOLE);
    assert_true(world_settle(w));
    assert_int_equal(offer(node, 1, 1, 12, 1), STATUS_ALREADY_EXISTS);
    assert_int_equal(raft_commit_index(node->core), 12);
    world_destroy(w);
}

static void test_raft_offer_of_a_later_term_is_followed(void **state) {
    (void)state;
    struct world *w = led_world(3, 0);
    assert_int_equal(offer(world_at(w, 3), 2, 4, 30, 3), STATUS_OK);
    assert_int_equal(raft_term(world_at(w, 3)->core), 4);
    assert_int_equal(raft_leader(world_at(w, 3)->core).v, 2);
    assert_int_equal(offer(world_at(w, 3), 1, 1, 10, 1), STATUS_FAILED_PRECONDITION);
    assert_int_equal(mark_count("raft.snapshot.offer_of_old_term"), 1);
    // A leader of an earlier term gives way.
    assert_int_equal(offer(world_at(w, 1), 2, 4, 10, 1), STATUS_ALREADY_EXISTS);
    assert_int_equal(raft_role(world_at(w, 1)->core), RAFT_FOLLOWER);
    world_destroy(w);
}

static void test_raft_offer_must_reach_what_is_needed(void **state) {
    (void)state;
    struct world *w = led_world(3, 0);
    struct world_node *node = world_at(w, 3);
    world_trim(node, 6);
    world_hollow(node);
    assert_int_equal(offer(node, 1, 1, 5, 1), STATUS_FAILED_PRECONDITION);
    assert_int_equal(offer(node, 1, 1, 6, 1), STATUS_OK);
    world_crash(node);
    world_damage(node);
    assert_int_equal(world_restart(node, 0), STATUS_OK);
    assert_int_equal(offer(node, 1, 1, 9, 1), STATUS_FAILED_PRECONDITION);
    assert_int_equal(offer(node, 1, 1, 10, 1), STATUS_OK);
    assert_int_equal(raft_health_of(node->core), RAFT_DAMAGED);
    assert_int_equal(mark_count("raft.snapshot.too_short"), 2);
    assert_int_equal(installed(node, 9, 1), STATUS_FAILED_PRECONDITION);
    world_destroy(w);
}

// --- the installation

static void test_raft_install_keeps_the_end_of_the_log(void **state) {
    (void)state;
    struct world *w = led_world(3, 0);
    struct world_node *node = world_at(w, 3);
    assert_int_equal(installed(node, 7, 1), STATUS_ALREADY_EXISTS);
    world_hollow(node);
    assert_int_equal(installed(node, 7, 9), STATUS_INVALID_ARGUMENT);  // of a term to come
    assert_int_equal(installed(node, 7, 1), STATUS_OK);
    assert_int_equal(mark_count("raft.snapshot.log_goes_on"), 1);
    assert_int_equal(raft_health_of(node->core), RAFT_WHOLE);
    assert_int_equal(raft_last_index(node->core), 10);
    assert_null(node->writes);
    assert_int_equal(raft_commit_index(node->core), 10);
    world_destroy(w);
}

// The snapshot stands for entries whose writes are still under way; those that follow stay, and
// what was promised to the leader about them holds.
static void test_raft_install_covers_what_is_not_durable(void **state) {
    (void)state;
    struct world *w = led_world(3, 0);
    struct world_node *node = world_at(w, 3);
    assert_int_equal(world_propose(world_at(w, 1), 3, 16), STATUS_OK);
    world_deliver(w, world_find(w, 1, 3, RAFT_APPEND_REQUEST));
    assert_int_equal(raft_durable_index(node->core), 10);
    assert_non_null(node->held);
    world_hollow(node);
    w->committed_terms[11] = 1;
    node->applied = 12;
    node->hollow = false;
    w->apply_by_hand = true;
    assert_int_equal(installed(node, 12, 1), STATUS_OK);
    assert_int_equal(raft_durable_index(node->core), 12);
    assert_int_equal(raft_commit_index(node->core), 12);
    assert_int_equal(raft_last_index(node->core), 13);
    assert_non_null(node->held);
    assert_int_not_equal(raft__cover_pending(node->core), 0);
    world_sync(node, 0);
    assert_int_equal(raft__cover_pending(node->core), 0);
    assert_int_equal(raft_durable_index(node->core), 13);
    assert_null(node->held);
    world_destroy(w);
}

static void test_raft_install_begins_the_log_anew(void **state) {
    (void)state;
    struct world *w = led_world(3, 0);
    struct world_node *node = world_at(w, 3);
    assert_int_equal(offer(node, 1, 1, 40, 1), STATUS_OK);
    node->applied = 40;
    assert_int_equal(installed(node, 40, 1), STATUS_OK);
    assert_int_equal(mark_count("raft.snapshot.log_began_anew"), 1);
    assert_int_equal(raft_last_index(node->core), 40);
    assert_int_equal(raft_last_term(node->core), 1);
    assert_int_equal(raft_durable_index(node->core), 40);
    assert_int_equal(raft_commit_index(node->core), 40);
    assert_non_null(node->writes);
    assert_int_equal(node->writes->base_index, 40);
    assert_int_equal(node->writes->base_term, 1);
    // The next snapshot may wipe the state before that write is done: until then nothing is
    // acknowledged.
    struct raft_message m = {.type = RAFT_APPEND_REQUEST, .from = {1}, .to = {3}, .term = 1};
    m.from_incarnation = m.to_incarnation = 1;
    m.sequence = 1;
    m.index = 40;
    m.index_term = 1;
    struct raft_event event = {.type = RAFT_EVENT_MESSAGE};
    event.u.message = &m;
    assert_int_equal(world_step(node, &event), STATUS_OK);
    assert_non_null(node->held);
    world_sync(node, 0);
    assert_null(node->held);
    world_destroy(w);
}

// A replica that knows of no members yet learns them by the snapshot.
static void test_raft_install_brings_the_members(void **state) {
    (void)state;
    struct world *w = led_world(3, 1);
    struct raft_change in = {.node = {4}, .role = RAFT_LEARNER};
    assert_int_equal(world_change(world_at(w, 1), &in, 1), STATUS_OK);
    world_deliver(w, world_find(w, 1, 4, RAFT_APPEND_REQUEST));
    struct world_node *node = world_at(w, 4);
    assert_int_equal(raft_members(node->core)->count, 0);
    assert_int_equal(offer(node, 1, 1, 40, 1), STATUS_OK);
    node->applied = 40;
    assert_int_equal(installed(node, 40, 1), STATUS_OK);
    assert_int_equal(raft_members(node->core)->count, 4);
    uint64_t index = 0;
    assert_int_equal(raft_members_committed(node->core, &index)->config_epoch, 2);
    assert_int_equal(index, 40);
    world_destroy(w);
}

// One that contradicts what is committed here changes nothing.
static void test_raft_install_against_what_is_committed_is_corrupt(void **state) {
    (void)state;
    struct world *w = make_world(3, 0);
    static const uint64_t terms[] = {1, 2, 2, 2};
    world_set_log(world_at(w, 3), terms, 4, 2);
    struct world_node *node = world_at(w, 3);
    world_crash(node);
    node->hard_state.commit = 4;
    assert_int_equal(world_restart(node, 4), STATUS_OK);
    node->hollow = true;
    struct raft_event event = {.type = RAFT_EVENT_HOLLOWED};
    assert_int_equal(world_step(node, &event), STATUS_OK);
    assert_int_equal(installed(node, 3, 1), STATUS_CORRUPT);
    assert_int_equal(raft_health_of(node->core), RAFT_HOLLOW);
    assert_int_equal(raft_last_index(node->core), 4);
    world_destroy(w);
}

// --- the leader's side

static void test_raft_sent_counts_for_the_peer_it_was_sent_to(void **state) {
    (void)state;
    struct world *w = led_world(3, 0);
    struct world_node *leader = world_at(w, 1);
    struct raft_message m = {.from = {3}, .from_incarnation = 1, .index = 3, .commit = 3};
    m.sequence = UINT64_C(9) << 40;
    m.wants_snapshot = true;
    m.damaged = true;
    m.reject = true;
    m.index = m.commit = 0;
    m.wanted_index = 10;
    assert_int_equal(reply(leader, m), STATUS_OK);
    assert_int_equal(match_of(w, 3), 0);
    assert_true(leader->sending[3].active);
    // Commit stays where it is, and moves on by the others' word.
    assert_int_equal(raft_commit_index(leader->core), 10);
    assert_int_equal(sent(leader, 3, 2, 10), STATUS_OK);
    assert_int_equal(sent(leader, 2, 1, 10), STATUS_OK);
    assert_int_equal(sent(leader, 7, 1, 10), STATUS_OK);
    assert_int_equal(match_of(w, 3), 0);
    assert_int_equal(sent(leader, 3, 1, 10), STATUS_OK);
    assert_int_equal(match_of(w, 3), 10);
    // A second word about it, and one to a follower, mean nothing.
    assert_int_equal(sent(leader, 3, 1, 11), STATUS_OK);
    assert_int_equal(match_of(w, 3), 10);
    assert_int_equal(sent(world_at(w, 2), 3, 1, 10), STATUS_OK);
    // Nor does an answer from before the damage, or the complaint once more.
    m.sequence--;
    m.wants_snapshot = m.damaged = m.reject = false;
    m.index = m.commit = 10;
    assert_int_equal(reply(leader, m), STATUS_OK);
    assert_int_equal(mark_count("raft.reply.before_damage"), 1);
    world_destroy(w);
}

static void test_raft_answers_from_before_the_damage_are_void(void **state) {
    (void)state;
    struct world *w = led_world(3, 0);
    struct world_node *leader = world_at(w, 1);
    w->cut[1][2] = w->cut[2][1] = true;
    assert_int_equal(world_propose(leader, 1, 16), STATUS_OK);
    world_sync(leader, 0);
    struct raft_message damaged = {.from = {3}, .from_incarnation = 1, .wanted_index = 11};
    damaged.wants_snapshot = damaged.damaged = damaged.reject = true;
    damaged.sequence = UINT64_C(9) << 40;
    assert_int_equal(reply(leader, damaged), STATUS_OK);
    struct raft_message before = {.from = {3}, .from_incarnation = 1, .index = 11, .commit = 11};
    before.sequence = (UINT64_C(9) << 40) - 1;
    assert_int_equal(reply(leader, before), STATUS_OK);
    assert_int_equal(match_of(w, 3), 0);
    assert_int_equal(raft_commit_index(leader->core), 10);
    world_destroy(w);
}

static void test_raft_failed_snapshot_is_tried_again_later(void **state) {
    (void)state;
    struct world *w = led_world(3, 0);
    struct world_node *leader = world_at(w, 1);
    struct raft_message m = {.from = {3}, .from_incarnation = 1, .index = 10, .commit = 10};
    m.sequence = UINT64_C(9) << 40;
    m.wants_snapshot = true;
    assert_int_equal(reply(leader, m), STATUS_OK);
    assert_true(leader->sending[3].active);
    leader->sending[3].active = false;
    assert_int_equal(sent(leader, 3, 1, 0), STATUS_OK);
    assert_int_equal(mark_count("raft.snapshot.failed"), 1);
    m.sequence++;
    assert_int_equal(reply(leader, m), STATUS_OK);
    assert_false(leader->sending[3].active);
    // It asks the peer again, whose answer begins the next.
    world_advance(w, UINT64_C(150) * MS);
    assert_non_null(world_find(w, 1, 3, RAFT_APPEND_REQUEST));
    m.sequence++;
    assert_int_equal(reply(leader, m), STATUS_OK);
    assert_true(leader->sending[3].active);
    world_destroy(w);
}

// --- health at the start

static struct raft_config config_of(struct world *w, struct raft_config_entry *first) {
    struct world_node *node = world_at(w, 3);
    *first = (struct raft_config_entry){.membership = *raft_members(world_at(w, 1)->core)};
    return (struct raft_config){
        .shard = {7},
        .self = {3},
        .incarnation = 1,
        .configs = first,
        .config_count = 1,
        .support = &node->support,
        .log = &node->store,
        .election_ns_min = 150 * MS,
        .resend_ns = 100 * MS,
        .inflight_messages_max = 8,
        .append_size_max = 1000,
        .cache_count_max = 16,
        .cache_size_max = 1000,
    };
}

static void test_raft_create_hollow_takes_what_is_trimmed_as_applied(void **state) {
    (void)state;
    struct world *w = led_world(3, 0);
    struct raft_config_entry first;
    struct raft_config config = config_of(w, &first);
    config.bounds.hard_state = (struct log_hard_state){.term = 1, .commit = 8};
    config.bounds.trim_index = 6;
    config.bounds.trim_term = 1;
    config.bounds.last_index = 10;
    struct raft_core *core = NULL;
    assert_int_equal(raft_create(&config, 0, 0, &core), STATUS_CORRUPT);
    config.health = RAFT_HOLLOW;
    assert_int_equal(raft_create(&config, 0, 0, &core), STATUS_OK);
    assert_int_equal(raft_commit_index(core), 6);
    assert_true(raft_deadline_ns(core) == UINT64_MAX);
    raft_destroy(core);
    world_destroy(w);
}

// Nothing of a damaged log is read, and what it may have acknowledged is its end, its commit or its
// state, whatever is more.
static void test_raft_create_damaged_reads_nothing(void **state) {
    (void)state;
    struct world *w = led_world(3, 0);
    struct raft_config_entry first;
    struct raft_config config = config_of(w, &first);
    uint32_t reads = world_at(w, 3)->store_reads;
    config.health = RAFT_DAMAGED;
    config.bounds.hard_state = (struct log_hard_state){.term = 1, .commit = 14};
    config.bounds.last_index = 12;
    config.applied = 4;
    struct raft_core *core = NULL;
    assert_int_equal(raft_create(&config, 0, 0, &core), STATUS_OK);
    raft_check(core);
    assert_int_equal(world_at(w, 3)->store_reads, reads);
    assert_int_equal(raft_commit_index(core), 4);
    assert_int_equal(raft__wanted_index(core), 14);
    raft_destroy(core);
    world_destroy(w);
}

static void test_raft_damaged_neither_votes_nor_fortifies(void **state) {
    (void)state;
    struct world *w = led_world(3, 0);
    struct world_node *node = world_at(w, 3);
    world_crash(node);
    world_damage(node);
    assert_int_equal(world_restart(node, 10), STATUS_OK);
    world_advance(w, UINT64_C(1500) * MS);
    world_support_all(w);
    assert_true(world_settle(w));
    assert_int_equal(raft_health_of(node->core), RAFT_DAMAGED);
    assert_int_equal(node->core->promise.leader.v, 0);
    struct raft_message ask = {.type = RAFT_VOTE_REQUEST, .from = {2}, .to = {3}, .term = 99};
    ask.from_incarnation = ask.to_incarnation = 1;
    ask.index = 1000;
    ask.index_term = 98;
    struct raft_event event = {.type = RAFT_EVENT_MESSAGE};
    event.u.message = &ask;
    world_advance(w, UINT64_C(3000) * MS);
    uint64_t term = raft_term(node->core);
    assert_int_equal(world_step(node, &event), STATUS_OK);
    assert_int_equal(raft_term(node->core), term);
    assert_true(mark_count("raft.vote.damaged") > 0 && mark_count("raft.append.damaged") > 0);
    world_destroy(w);
}

// A leader whose state is found to differ gives way at once; a follower tells its leader unasked.
static void test_raft_hollowed_leader_gives_way(void **state) {
    (void)state;
    struct world *w = led_world(3, 0);
    world_hollow(world_at(w, 1));
    assert_int_equal(raft_role(world_at(w, 1)->core), RAFT_FOLLOWER);
    struct raft_event event = {.type = RAFT_EVENT_CAMPAIGN};
    assert_int_equal(world_step(world_at(w, 1), &event), STATUS_FAILED_PRECONDITION);
    world_destroy(w);
    w = led_world(3, 0);
    world_hollow(world_at(w, 2));
    struct world_packet *told = world_find(w, 2, 1, RAFT_APPEND_REPLY);
    assert_non_null(told);
    world_deliver(w, told);
    assert_true(world_at(w, 1)->sending[2].active);
    world_destroy(w);
}

// --- incarnations and strangers

static void test_raft_word_of_a_predecessor_does_not_count(void **state) {
    (void)state;
    struct world *w = led_world(3, 0);
    struct world_node *leader = world_at(w, 1);
    // 3 is removed and added again.
    struct raft_change out = {.node = {3}, .role = RAFT_LEAVING};
    assert_int_equal(world_change(leader, &out, 1), STATUS_OK);
    assert_true(world_settle(w));
    assert_int_equal(world_leave(leader), STATUS_OK);
    assert_true(world_settle(w));
    world_remove(world_at(w, 3));
    struct raft_change in = {.node = {3}, .role = RAFT_VOTER};
    assert_int_equal(world_change(leader, &in, 1), STATUS_OK);
    assert_true(world_settle(w));
    assert_int_equal(world_leave(leader), STATUS_OK);
    assert_true(world_settle(w));
    assert_int_equal(world_at(w, 3)->incarnation, 4);
    // Its acknowledgement.
    world_crash(world_at(w, 3));
    w->cut[1][2] = true;
    assert_int_equal(world_propose(leader, 1, 16), STATUS_OK);
    world_sync(leader, 0);
    uint64_t last = raft_last_index(leader->core);
    struct raft_message ack = {.from = {3}, .from_incarnation = 1, .index = last, .commit = last};
    assert_int_equal(reply(leader, ack), STATUS_NOT_FOUND);
    assert_int_equal(raft_commit_index(leader->core), last - 1);
    ack.from_incarnation = 4;
    assert_int_equal(reply(leader, ack), STATUS_OK);
    assert_int_equal(raft_commit_index(leader->core), last);
    // Its vote.
    struct world_node *candidate = world_at(w, 2);
    world_advance(w, UINT64_C(2500) * MS);
    assert_int_equal(raft_role(candidate->core), RAFT_PRECANDIDATE);
    struct raft_message vote = {.type = RAFT_PREVOTE_REPLY, .from = {3}, .to = {2}};
    vote.term = raft_term(candidate->core) + 1;
    vote.from_incarnation = 1;
    vote.to_incarnation = 1;
    struct raft_event event = {.type = RAFT_EVENT_MESSAGE};
    event.u.message = &vote;
    assert_int_equal(world_step(candidate, &event), STATUS_NOT_FOUND);
    assert_int_equal(raft_role(candidate->core), RAFT_PRECANDIDATE);
    vote.from_incarnation = 4;
    assert_int_equal(world_step(candidate, &event), STATUS_OK);
    assert_int_equal(raft_role(candidate->core), RAFT_CANDIDATE);
    world_destroy(w);
}

// One that is no member stores and votes, but fortifies nobody and never asks for votes.
static void test_raft_passive_replica_follows_and_votes(void **state) {
    (void)state;
    struct world *w = led_world(3, 1);
    struct world_node *leader = world_at(w, 1);
    struct raft_change in = {.node = {4}, .role = RAFT_VOTER};
    assert_int_equal(world_change(leader, &in, 1), STATUS_OK);
    world_deliver(w, world_find(w, 1, 4, RAFT_APPEND_REQUEST));
    struct world_node *node = world_at(w, 4);
    assert_true(node->up);
    assert_int_equal(raft_members(node->core)->count, 0);
    assert_true(raft_deadline_ns(node->core) == UINT64_MAX);
    struct raft_event event = {.type = RAFT_EVENT_CAMPAIGN};
    assert_int_equal(world_step(node, &event), STATUS_FAILED_PRECONDITION);
    assert_int_equal(node->core->promise.leader.v, 0);
    // A candidate of a membership that it does not know asks it.
    world_advance(w, UINT64_C(200) * MS);
    struct raft_message ask = {.type = RAFT_VOTE_REQUEST, .from = {2}, .to = {4}, .term = 5};
    ask.from_incarnation = 1;
    ask.to_incarnation = node->incarnation;
    ask.index = 11;
    ask.index_term = 1;
    ask.transfer = true;
    ask.transfer_sequence = UINT64_C(9) << 40;
    event = (struct raft_event){.type = RAFT_EVENT_MESSAGE};
    event.u.message = &ask;
    assert_int_equal(world_step(node, &event), STATUS_OK);
    assert_int_equal(raft_term(node->core), 5);
    world_sync(node, 0);
    assert_int_equal(node->hard_state.vote.v, 2);
    assert_int_equal(node->hard_state.incarnation, node->incarnation);
    world_destroy(w);
}

// Its log names a successor on this node, so its removal was committed though it was not told: the
// majorities that it could count are not the real ones.
static void test_raft_replica_with_a_successor_never_campaigns(void **state) {
    (void)state;
    struct world *w = led_world(3, 0);
    static const uint64_t terms[] = {1, 1, 1, 1, 1, 1};
    world_set_log(world_at(w, 3), terms, 6, 1);
    struct raft_config_entry configs[3];
    struct raft_config config = config_of(w, configs);
    config.configs = configs;
    config.config_count = 3;
    config.bounds.hard_state.term = 1;
    config.bounds.last_index = 6;
    configs[1] = configs[0];
    configs[1].index = 5;
    configs[1].membership.config_epoch = 2;
    configs[1].membership.count = 2;
    configs[2] = configs[0];
    configs[2].index = 6;
    configs[2].membership.config_epoch = 6;
    configs[2].membership.members[2].incarnation = 6;
    struct raft_core *core = NULL;
    assert_int_equal(raft_create(&config, 0, 0, &core), STATUS_OK);
    raft_check(core);
    assert_false(raft__may_lead(core));
    raft_destroy(core);
    // Until then it may: its log may be the only complete one.
    config.config_count = 2;
    assert_int_equal(raft_create(&config, 0, 0, &core), STATUS_OK);
    assert_true(raft__may_lead(core));
    raft_destroy(core);
    world_destroy(w);
}

// --- proposals of memberships

static void test_raft_propose_of_members_is_checked(void **state) {
    (void)state;
    struct world *w = led_world(3, 2);
    struct world_node *leader = world_at(w, 1);
    struct raft_membership next = *raft_members(leader->core);
    assert_int_equal(world_propose_members(leader, &next), STATUS_INVALID_ARGUMENT);
    next.config_epoch++;
    next.count--;  // a voter less in one step
    assert_int_equal(world_propose_members(leader, &next), STATUS_INVALID_ARGUMENT);
    assert_int_equal(world_propose_members(world_at(w, 2), &next), STATUS_NOT_LEADER);
    struct raft_change one = {.node = {4}, .role = RAFT_LEARNER};
    assert_int_equal(world_change(leader, &one, 1), STATUS_OK);
    struct raft_change two = {.node = {5}, .role = RAFT_LEARNER};
    assert_int_equal(world_change(leader, &two, 1), STATUS_FAILED_PRECONDITION);
    assert_int_equal(mark_count("raft.propose.config_too_early"), 1);
    assert_false(raft_membership_is_joint(raft_members(leader->core)));
    assert_true(world_settle(w));
    assert_int_equal(world_change(leader, &two, 1), STATUS_OK);
    assert_true(world_settle(w));
    uint64_t index = 0;
    assert_int_equal(raft_members_committed(leader->core, &index)->count, 5);
    assert_int_equal(index, raft_last_index(leader->core));
    // A joint one is left when it is committed, not before.
    struct raft_change three = {.node = {4}, .role = RAFT_VOTER};
    assert_int_equal(world_change(leader, &three, 1), STATUS_OK);
    assert_int_equal(world_leave(leader), STATUS_FAILED_PRECONDITION);
    assert_true(world_settle(w));
    assert_int_equal(world_leave(world_at(w, 2)), STATUS_NOT_LEADER);
    assert_int_equal(world_leave(leader), STATUS_OK);
    world_destroy(w);
}

// A leader that the committed membership has sent away leads until its own disk holds that, but
// changes no members any more: it could bring its own node back, as a replica that it cannot count.
// Found by a random seed.
static void test_raft_leader_that_left_changes_no_members(void **state) {
    (void)state;
    struct world *w = led_world(3, 1);
    struct world_node *leader = world_at(w, 1);
    struct raft_change out = {.node = {1}, .role = RAFT_LEAVING};
    assert_int_equal(world_change(leader, &out, 1), STATUS_OK);
    assert_true(world_settle(w));
    assert_int_equal(world_leave(leader), STATUS_OK);
    while (w->packets != NULL) {
        world_deliver(w, w->packets);
        world_sync(world_at(w, 2), 0);
        world_sync(world_at(w, 3), 0);
    }
    uint64_t index = 0;
    assert_int_equal(raft_members_committed(leader->core, &index)->count, 2);
    assert_true(raft_is_leader(leader->core));
    struct raft_change back = {.node = {1}, .role = RAFT_VOTER};
    assert_int_equal(world_change(leader, &back, 1), STATUS_FAILED_PRECONDITION);
    struct raft_change other = {.node = {4}, .role = RAFT_LEARNER};
    assert_int_equal(world_change(leader, &other, 1), STATUS_FAILED_PRECONDITION);
    assert_int_equal(mark_count("raft.propose.config_of_one_that_left"), 2);
    assert_true(world_settle(w));
    assert_false(raft_is_leader(leader->core));
    world_destroy(w);
}

// An entry of that kind whose payload is none is refused where it comes from.
static void test_raft_membership_entry_of_garbage_is_refused(void **state) {
    (void)state;
    struct world *w = led_world(3, 0);
    struct log_entry entry = {
        .index = 11, .term = 1, .kind = LOG_ENTRY_CONFIG, .payload = SLICE_LITERAL("garbage")};
    log_entry_seal(&entry);
    struct raft_event event = {.type = RAFT_EVENT_PROPOSE};
    event.u.propose.entries = &entry;
    event.u.propose.count = 1;
    assert_int_equal(world_step(world_at(w, 1), &event), STATUS_INVALID_ARGUMENT);
    struct raft_message m = {.type = RAFT_APPEND_REQUEST, .from = {1}, .to = {2}, .term = 1};
    m.from_incarnation = m.to_incarnation = 1;
    m.sequence = 1;
    m.index = 10;
    m.index_term = 1;
    m.entry_count = 1;
    m.entries = &entry;
    event = (struct raft_event){.type = RAFT_EVENT_MESSAGE};
    event.u.message = &m;
    assert_int_equal(world_step(world_at(w, 2), &event), STATUS_CORRUPT);
    assert_int_equal(raft_last_index(world_at(w, 2)->core), 10);
    log_entry_unref(&entry);
    world_destroy(w);
}

static int reset_marks(void **state) {
    (void)state;
    mark_reset_all();
    return 0;
}

#define TEST(name) cmocka_unit_test_setup(name, reset_marks)

int main(void) {
    const struct CMUnitTest tests[] = {
        TEST(test_raft_offer_is_judged_by_what_is_there),
        TEST(test_raft_offer_commits_what_the_log_holds),
        TEST(test_raft_offer_of_a_later_term_is_followed),
        TEST(test_raft_offer_must_reach_what_is_needed),
        TEST(test_raft_install_keeps_the_end_of_the_log),
        TEST(test_raft_install_covers_what_is_not_durable),
        TEST(test_raft_install_begins_the_log_anew),
        TEST(test_raft_install_brings_the_members),
        TEST(test_raft_install_against_what_is_committed_is_corrupt),
        TEST(test_raft_sent_counts_for_the_peer_it_was_sent_to),
        TEST(test_raft_answers_from_before_the_damage_are_void),
        TEST(test_raft_failed_snapshot_is_tried_again_later),
        TEST(test_raft_create_hollow_takes_what_is_trimmed_as_applied),
        TEST(test_raft_create_damaged_reads_nothing),
        TEST(test_raft_damaged_neither_votes_nor_fortifies),
        TEST(test_raft_hollowed_leader_gives_way),
        TEST(test_raft_word_of_a_predecessor_does_not_count),
        TEST(test_raft_passive_replica_follows_and_votes),
        TEST(test_raft_replica_with_a_successor_never_campaigns),
        TEST(test_raft_propose_of_members_is_checked),
        TEST(test_raft_leader_that_left_changes_no_members),
        TEST(test_raft_membership_entry_of_garbage_is_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

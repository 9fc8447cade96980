// SPDX-License-Identifier: Apache-2.0
// Locks and elections on a fleet. tests/cluster/etcd/lease_test.py compares the ordinary paths with
// etcd.
#include "api/etcd/core/etcd.h"
#include "dataplane/obs/log.h"
#include "tests/lib/test.h"
#include "tests/sim/etcd_lease_fixture.h"

#include <stdint.h>

#define LOCK(id) MESSAGE(LockRequest, lock_request, .name = binary("l"), .lease = (id))

// Lease 1 holds the lock, and lease 2 exists.
static void hold(void) {
    grant(1, HOUR);
    grant(2, HOUR);
    (void)request_succeeds(1, etcd_lock, LOCK(1));
}

TEST_FIXTURE(etcd_setup, lease_teardown);

TEST(test_a_waiter_without_a_lease_gets_no_lock) {
    struct request waiter;
    hold();
    request_start(&waiter, 2, etcd_lock, LOCK(2));
    fleet_run(fleet, SECOND);
    revoke_lease(2);
    revoke_lease(1);
    assert_null(request_wait(&waiter));
    assert_string_equal(waiter.text, "mutex: session is expired");
}

TEST(test_a_waiter_outlasts_an_outage) {
    struct request waiter;
    hold();
    request_timeout_ms = 60 * SECOND;
    request_start(&waiter, 2, etcd_lock, LOCK(2));
    fleet_run(fleet, SECOND);
    fleet->nodes[2].side = 1;
    fleet_run(fleet, 15 * SECOND);
    revoke_lease(1);
    assert_false(waiter.has_ended);
    fleet->nodes[2].side = 0;
    assert_non_null(request_wait(&waiter));
}

TEST(test_a_canceled_waiter_leaves_no_key) {
    struct request waiter;
    hold();
    for (uint32_t ms = 0; ms < 150; ms += FLEET_STEP_MS) {
        request_start(&waiter, 2, etcd_lock, LOCK(2));
        fleet_run(fleet, ms);
        waiter.call.cancel(&waiter.call);
        assert_true(waiter.has_ended);
        AWAIT(etcds[2]->contenders == NULL)
        assert_null(get(1, "l/2"));
    }
    request_fails(2, etcd_lock, LOCK(2), &etcd_error_timeout);
    AWAIT(get(1, "l/2") == NULL)
    // Teardown must free an unfinished withdrawal.
    request_start(&waiter, 2, etcd_lock, LOCK(2));
    waiter.call.cancel(&waiter.call);
}

TEST(test_a_late_withdrawal_spares_the_retry) {
    struct request first;
    hold();
    request_start(&first, 2, etcd_lock, LOCK(2));
    fleet_run(fleet, SECOND);
    fleet->nodes[2].side = 1;
    first.call.cancel(&first.call);
    revoke_lease(1);
    (void)request_succeeds(3, etcd_lock, LOCK(2));
    fleet->nodes[2].side = 0;
    AWAIT(etcds[2]->contenders == NULL)
    assert_non_null(get(1, "l/2"));
}

TEST(test_a_late_entry_spares_the_retry) {
    struct request first;
    struct request retry;
    hold();
    create_paused(2);
    fleet->nodes[2].delay_ms = 100;
    request_start(&first, PAUSED, etcd_lock, LOCK(2));
    first.call.cancel(&first.call);
    request_start(&retry, 3, etcd_lock, LOCK(2));
    pause_after(COMMAND_SCAN, "l/");
    fleet->nodes[2].delay_ms = 0;
    revoke_lease(1);
    assert_non_null(request_wait(&retry));
    run_paused(SECOND);
    assert_null(etcds[PAUSED]->contenders);
    assert_non_null(get(1, "l/2"));
}

TEST(test_a_canceled_repeat_keeps_the_lock) {
    struct request repeat;
    hold();
    request_start(&repeat, 2, etcd_lock, LOCK(1));
    repeat.call.cancel(&repeat.call);
    AWAIT(etcds[2]->contenders == NULL)
    assert_non_null(get(1, "l/1"));
}

static bool permits_only(void *ctx, enum etcd_access access, struct slice start, struct slice end) {
    (void)start, (void)end;
    return access == *(enum etcd_access *)ctx;
}

TEST(test_a_lock_needs_both_permissions) {
    const struct etcd_error denied = {ETCD_CODE_UNKNOWN, etcd_error_permission_denied.text};
    static enum etcd_access allowed;
    grant(1, HOUR);
    request_caller.permits = permits_only;
    request_caller.ctx = &allowed;
    allowed = ETCD_WRITE;
    request_fails(1, etcd_lock, LOCK(1), &denied);
    allowed = ETCD_READ;
    request_fails(1, etcd_lock, LOCK(1), &denied);
    assert_null(get(1, "l/1"));
}

static bool permits_l(void *ctx, enum etcd_access access, struct slice start, struct slice end) {
    (void)ctx, (void)access, (void)end;
    return slice_has_prefix(shard_user_key(start), SLICE_LITERAL("l"));
}

TEST(test_a_foreign_lease_takes_no_key) {
    const struct etcd_error denied = {ETCD_CODE_UNKNOWN, etcd_error_permission_denied.text};
    grant(1, HOUR);
    (void)put(1, "z", "", 1);
    request_caller.permits = permits_l;
    request_fails(1, etcd_kv_put, MESSAGE(PutRequest, put_request, .key = binary("l"), .lease = 1),
                  &etcd_error_permission_denied);
    request_fails(1, etcd_lock, LOCK(1), &denied);
    // A stale index row does not count.
    request_caller.permits = NULL;
    (void)put(1, "z", "", 0);
    request_caller.permits = permits_l;
    (void)put(1, "l", "", 1);
    (void)request_succeeds(1, etcd_lock, LOCK(1));
}

TEST(test_a_slow_observer_sees_each_value_until_a_compaction) {
    struct test_stream observer;
    hold();
    stream_open(&observer, 3, &etcd_election_observe,
                MESSAGE(LeaderRequest, leader_request, .name = binary("l")));
    AWAIT(observer.count == 1)
    for (uint32_t compacts = 0; compacts <= 1; compacts++) {
        observer.count = 0;
        observer.is_full = true;
        (void)put(1, "l/1", "first", 1);
        const int64_t revision = put(1, "l/1", "second", 1);
        if (compacts) {
            (void)request_succeeds(
                1, etcd_kv_compact,
                MESSAGE(CompactionRequest, compaction_request, .revision = revision));
        }
        fleet_run(fleet, SECOND);
        assert_int_equal(observer.count, 0);
        observer.is_full = false;
        etcd_election_observe.writable(&observer.stream);
        AWAIT(((Etcdpb__LeaderResponse *)observer.last)->kv->mod_revision == revision)
        assert_int_equal(observer.count, 2 - compacts);
    }
    stream_close(&observer);
}

void test_program_setup(void) {
    log_set_level(LOG_LEVEL_ERROR);
}

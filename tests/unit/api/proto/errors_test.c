// SPDX-License-Identifier: Apache-2.0
// The action of each status, as docs/reference/errors.md lists it.
#include "api/proto/errors.h"

#include "api/proto/lightcone.pb-c.h"
#include "tests/lib/test.h"

#define ACTION(name) LIGHTCONE__V1__ACTION__ACTION_##name

TEST(test_each_status_has_its_action) {
    static const Lightcone__V1__Action retried[STATUS_COUNT] = {
        [STATUS_UNKNOWN_OUTCOME] = ACTION(RESOLVE), [STATUS_CANCELLED] = ACTION(RESOLVE),
        [STATUS_UNAVAILABLE] = ACTION(NEXT_NODE),   [STATUS_DEADLINE_EXCEEDED] = ACTION(NEXT_NODE),
        [STATUS_NOT_LEADER] = ACTION(NEXT_NODE),    [STATUS_STALE_SHARD_MAP] = ACTION(NEXT_NODE),
        [STATUS_CLOCK_AHEAD] = ACTION(NEXT_NODE),   [STATUS_NO_SPACE] = ACTION(NEXT_NODE),
        [STATUS_OVERLOADED] = ACTION(SAME_NODE),    [STATUS_ABORTED_RETRY] = ACTION(RUN_AGAIN),
    };
    for (enum status st = STATUS_OK; st < STATUS_COUNT; st++) {
        assert_int_equal(proto_action_of(st, false, false),
                         retried[st] != ACTION(UNSPECIFIED) ? retried[st] : ACTION(GIVE_UP));
    }
}

TEST(test_an_id_or_homes_refine_the_action) {
    assert_int_equal(proto_action_of(STATUS_CANCELLED, true, false), ACTION(NEW_ID));
    assert_int_equal(proto_action_of(STATUS_UNKNOWN_OUTCOME, true, false), ACTION(RESOLVE));
    assert_int_equal(proto_action_of(STATUS_INVALID_ARGUMENT, false, true), ACTION(CHOOSE_HOME));
    assert_int_equal(PROTO_ACTION_COUNT, lightcone__v1__action__descriptor.n_values);
}

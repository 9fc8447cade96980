// SPDX-License-Identifier: Apache-2.0
// Streams that grow old under a client's load.
#include "api/client/lightcone.h"
#include "dataplane/loop/clock.h"
#include "dataplane/obs/metrics.h"
#include "tests/lib/test.h"
#include "tests/unit/api/data/fake_node.h"

#include <stdint.h>

enum { STREAMS = 3 };
static const uint64_t PATIENCE_NS = UINT64_C(50000000000);

// Goal: the client opens one Batch after the other, and each addition is acknowledged and applied
// once.
TEST(test_an_old_batch_is_replaced_without_a_failed_call) {
    struct fake_node *node = fake_node_create_aging(1);
    const char *address = fake_node_address(node);
    const struct lc_config config = {.addresses = &address, .address_count = 1, .mode = LC_BATCH};
    struct lc_client *client = NULL;
    assert_int_equal(lc_connect(&config, &client, NULL), STATUS_OK);
    struct rpc_meter batch;
    rpc_meter_init(&batch, "/lightcone.v1.Data/Batch");
    const struct metric *recalled = batch.requests[rpc_code(STATUS_UNAVAILABLE)];
    const uint64_t until_ns = loop_monotonic_ns() + PATIENCE_NS;
    uint32_t added = 0;
    for (; metric_value(recalled) < STREAMS; added++) {
        struct lc_reply reply;
        assert_int_equal(lc_add_wait(client, FAKE_KEYSPACE, SLICE_LITERAL("n"), 1, &reply),
                         STATUS_OK);
        lc_reply_free(&reply);
        assert_true(loop_monotonic_ns() < until_ns);
    }
    assert_int_equal(fake_node_applied(node), added);
    lc_close(client);
    fake_node_destroy(node);
}

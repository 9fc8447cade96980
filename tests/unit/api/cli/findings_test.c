// SPDX-License-Identifier: Apache-2.0
// How the findings of several nodes are merged.
#include "api/cli/cluster/findings.h"

#include "tests/lib/test.h"

// Regression: `cluster status` repeated the warning about cluster time.
TEST(test_findings_name_cluster_time_once_with_the_latest_time) {
    json_t *list = json_array();
    findings_add(list,
                 (struct finding){"cluster_time", "warning", "until 9:59:59", "node skew", 1});
    findings_add(list,
                 (struct finding){"cluster_time", "warning", "until 10:00:03", "node skew", 3});
    findings_add(list,
                 (struct finding){"cluster_time", "warning", "until 10:00:02", "node skew", 2});
    assert_int_equal(json_array_size(list), 1);
    assert_string_equal(findings_fault(list), "until 10:00:03");
    json_decref(list);
}

TEST(test_findings_keep_each_fault_once_with_the_worst_first) {
    json_t *list = json_array();
    findings_add(list, (struct finding){"disk", "warning", "node 1", "node list", 0});
    findings_add(list, (struct finding){"disk", "warning", "node 2", "node list", 0});
    findings_add(list, (struct finding){"leaders", "critical", "shard 16", "shard list", 0});
    findings_add(list, (struct finding){"disk", "warning", "node 1", "node list", 0});
    assert_int_equal(json_array_size(list), 3);
    assert_string_equal(findings_verdict(list), "unavailable");
    json_decref(list);
}

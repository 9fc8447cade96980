// SPDX-License-Identifier: Apache-2.0
// How the findings of several nodes are merged.
#include "api/cli/findings.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

// Regression: `cluster status` repeated the warning about cluster time.
static void test_findings_name_cluster_time_once_with_the_latest_time(void **state) {
    (void)state;
    json_t *list = json_array();
    findings_add(list, "cluster_time", "warning", "until 10:00:01", "node skew");
    findings_add(list, "cluster_time", "warning", "until 10:00:03", "node skew");
    findings_add(list, "cluster_time", "warning", "until 10:00:02", "node skew");
    assert_int_equal(json_array_size(list), 1);
    assert_string_equal(findings_fault(list), "until 10:00:03");
    json_decref(list);
}

static void test_findings_keep_each_fault_once_with_the_worst_first(void **state) {
    (void)state;
    json_t *list = json_array();
    findings_add(list, "disk", "warning", "node 1", "node list");
    findings_add(list, "disk", "warning", "node 2", "node list");
    findings_add(list, "leaders", "critical", "shard 16", "shard list");
    findings_add(list, "disk", "warning", "node 1", "node list");
    assert_int_equal(json_array_size(list), 3);
    assert_string_equal(findings_verdict(list), "unavailable");
    json_decref(list);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_findings_name_cluster_time_once_with_the_latest_time),
        cmocka_unit_test(test_findings_keep_each_fault_once_with_the_worst_first),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}

// SPDX-License-Identifier: Apache-2.0
// The nodes decide what is wrong and how severe it is; this file only orders their findings.
#include "api/cli/cluster/findings.h"

#include "api/toolkit/base/cli.h"

#include <string.h>

enum rank { RANK_NOTICE, RANK_WARNING, RANK_CRITICAL, RANK_COUNT };

// NULL, the first of no findings, counts as a notice. An unknown severity counts as a warning.
static enum rank rank_of(const json_t *finding) {
    const char *severity = json_string_value(json_object_get(finding, "severity"));
    if (severity == NULL || strcmp(severity, "notice") == 0) { return RANK_NOTICE; }
    return strcmp(severity, "critical") == 0 ? RANK_CRITICAL : RANK_WARNING;
}

static const char *field(const json_t *finding, const char *name) {
    return json_string_value(json_object_get(finding, name));
}

static bool is_about_cluster_time(const json_t *finding) {
    return strcmp(field(finding, "check"), "cluster_time") == 0;
}

void findings_add(json_t *list, struct finding added) {
    json_t *finding = json_object();
    cli_json_string(finding, "check", added.check);
    cli_json_string(finding, "severity", added.severity);
    cli_json_string(finding, "text", added.text);
    cli_json_string(finding, "command", added.command);
    if (added.until_s != 0) { cli_json_u64(finding, "until_s", added.until_s); }
    size_t at = 0;
    for (; at < json_array_size(list) && rank_of(json_array_get(list, at)) >= rank_of(finding);
         at++) {
        const json_t *other = json_array_get(list, at);
        // Each node reports its own latest timestamp. Keep the latest of them.
        if (json_equal(other, finding) ||
            (is_about_cluster_time(other) && is_about_cluster_time(finding))) {
            const json_int_t until_s = json_integer_value(json_object_get(other, "until_s"));
            if (added.until_s > (uint64_t)until_s) { (void)json_array_set(list, at, finding); }
            json_decref(finding);
            return;
        }
    }
    (void)json_array_insert_new(list, at, finding);
}

const char *findings_verdict(const json_t *list) {
    static const char *const names[RANK_COUNT] = {"healthy", "degraded", "unavailable"};
    return names[rank_of(json_array_get(list, 0))];
}

const char *findings_fault(const json_t *list) {
    const json_t *worst = json_array_get(list, 0);
    return rank_of(worst) == RANK_NOTICE ? NULL : json_string_value(json_object_get(worst, "text"));
}

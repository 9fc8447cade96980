// SPDX-License-Identifier: Apache-2.0
// html.h - converts a recorded run to a page of the timeline viewer.
// Invariants: the page's notes say what the recording omits.
// Ownership:  arguments are borrowed; the caller owns returned JSON.
// Thread:     any.
// See:        api/tools/diagnose/timeline/README.md; tests/cluster/timeline/page_data_test.py
#pragma once

#include "api/tools/diagnose/timeline/timeline.h"
#include "tests/sim/recording.h"
#include "tests/sim/runner.h"

NODISCARD enum status sim_html_write(const struct sim_recording *recording,
                                     const struct sim_plan *plan,
                                     const struct sim_run_report *report, FILE *out);

// The parts of the timeline.
json_t *sim_html_items(const struct sim_recording *recording, uint32_t node_count);
json_t *sim_html_messages(const struct sim_recording *recording, json_t *notes);

// Rounds to microseconds, as --trace does.
static inline json_int_t sim_html_time(uint64_t ns) {
    return (json_int_t)((ns + 500) / 1000);
}

static inline int sim_html_lane(uint32_t position) {
    return position == SIM_NODES_MAX ? 0 : (int)position + 1;
}

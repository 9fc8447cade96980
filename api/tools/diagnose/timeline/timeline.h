// SPDX-License-Identifier: Apache-2.0
// timeline.h - writes a timeline as one self-contained, interactive HTML page.
// Invariants: no string of the timeline becomes markup or script; the page uses no network.
// Ownership:  arguments are borrowed.
// Thread:     any.
// See:        api/tools/diagnose/timeline/README.md for the format; tests/cluster/timeline
#pragma once

#include "dataplane/base/status.h"

#include <jansson.h>

#include <stdio.h>

// Writes the page and flushes `out`. Returns IO if that fails, and INVALID_ARGUMENT unless
// `timeline` is an object whose strings are valid UTF-8.
NODISCARD enum status timeline_write(const json_t *timeline, FILE *out);

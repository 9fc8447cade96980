// SPDX-License-Identifier: Apache-2.0
// Reads a timeline from standard input, and writes its page to standard output.
#include "api/tools/diagnose/timeline/timeline.h"

int main(void) {
    json_t *timeline = json_loadf(stdin, JSON_ALLOW_NUL, NULL);
    const enum status st = timeline_write(timeline, stdout);
    json_decref(timeline);
    if (st != STATUS_OK) { (void)fprintf(stderr, "%s\n", status_name(st)); }
    return st == STATUS_OK ? 0 : 1;
}

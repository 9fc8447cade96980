// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/session/row_scan.h"

#include "api/client/home_state.h"
#include "api/toolkit/base/progress.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/base/wait.h"
#include "dataplane/base/system_time.h"

#define RETRY_NS UINT64_C(60000000000)
enum {
    PAGE_ROWS = 4096,   // each page costs the shard loop the same, whatever its size
    PAGE_KEYS = 10000,  // without values; the most that a node allows
    PAUSE_MS = 200,
};

void row_scan_init(struct row_scan *self, const struct session *session, struct slice after) {
    *self = (struct row_scan){.session = session};
    buf_init(&self->after, TEXT_BUF_MAX);
    text_add(&self->after, after);
}

void row_scan_deinit(struct row_scan *self) {
    lc_scan_close(self->scan);
    buf_deinit(&self->after);
}

void row_scan_rewind(struct row_scan *self) {
    lc_scan_close(self->scan);
    self->scan = NULL;
    buf_reset(&self->after);
}

void row_scan_omit_values(struct row_scan *self, bool omits) {
    lc_scan_close(self->scan);
    self->scan = NULL;
    self->omits_values = omits;
}

bool row_scan_retries(enum status st, uint64_t begin_ns) {
    const bool retries = (status_is_retryable(st) || st == STATUS_DEADLINE_EXCEEDED) &&
                         progress_now_ns() < begin_ns + RETRY_NS;
    if (retries) { wait_pause(PAUSE_MS); }
    return retries;
}

// Begins at the last key, which may have the maximum length, and skips it. At first that is the
// empty key, which holds the progress of a home.
static enum status read_row(struct row_scan *self, const struct lc_row **out, struct err *err) {
    const struct lc_scan_options options = {.keyspace = self->session->keyspace,
                                            .start = self->after.size > 0 ? buf_slice(&self->after)
                                                                          : self->start,
                                            .end = self->end,
                                            .page_rows = self->omits_values ? PAGE_KEYS : PAGE_ROWS,
                                            .keys_only = self->omits_values,
                                            .consistency = self->at != 0 ? LC_AT : LC_STRONG,
                                            .at = self->at};
    enum status st = STATUS_OK;
    if (self->scan == NULL) {
        st = self->has_home_state
                 ? lc_scan_open_home(self->session->client, &options, &self->scan, err)
                 : lc_scan_open(self->session->client, &options, &self->scan, err);
    }
    if (st == STATUS_OK) { st = lc_scan_next(self->scan, out, err); }
    if (st == STATUS_OK && *out != NULL && slice_equal((*out)->key, buf_slice(&self->after))) {
        st = lc_scan_next(self->scan, out, err);
    }
    if (st != STATUS_OK) {
        lc_scan_close(self->scan);
        self->scan = NULL;
    }
    return st;
}

enum status row_scan_next(struct row_scan *self, const struct lc_row **out, struct err *err) {
    const uint64_t begin_ns = system_time_ns(CLOCK_MONOTONIC_COARSE);  // cheap enough for each row
    enum status st = read_row(self, out, err);
    while (!self->omits_values && row_scan_retries(st, begin_ns)) {
        session_note_retry(self->session, err);
        st = read_row(self, out, err);
    }
    if (st != STATUS_OK || *out == NULL) { return st; }
    buf_reset(&self->after);
    text_add(&self->after, (*out)->key);
    return STATUS_OK;
}

// SPDX-License-Identifier: Apache-2.0
// A failed renewal is ignored, because the sender's next save meets the same error.
#include "api/toolkit/base/progress.h"
#include "api/tools/send/feed/feed_internal.h"

#include <string.h>

enum { TICK_MS = 100, NS_PER_MS = 1000000 };

static void *renew_when_due(void *lease) {
    struct feed_lease *self = lease;
    while (!self->is_stopping) {
        const uint64_t due_ns = self->saved_ns + (uint64_t)FEED_LEASE_MS / 2 * NS_PER_MS;
        if (progress_now_ns() > due_ns) {
            self->saved_ns = progress_now_ns();
            feed__renew(self->record);
        }
        wait_pause(TICK_MS);
    }
    return NULL;
}

enum status feed__lease_start(struct feed_lease *self, struct err *err) {
    const int error = pthread_create(&self->thread, NULL, renew_when_due, self);
    return error == 0 ? STATUS_OK
                      : err_set(err, STATUS_RESOURCE_EXHAUSTED, "cannot start a thread: %s",
                                strerror(error));
}

void feed__lease_stop(struct feed_lease *self) {
    self->is_stopping = true;
    (void)pthread_join(self->thread, NULL);
}

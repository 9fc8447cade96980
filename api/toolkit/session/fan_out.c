// SPDX-License-Identifier: Apache-2.0
// The map only divides the work. Without it, as for a deleted keyspace, there is one range.
#include "api/toolkit/session/fan_out.h"

#include "api/toolkit/base/parallel.h"
#include "api/toolkit/session/admin_json.h"
#include "api/toolkit/session/call.h"
#include "dataplane/base/mem.h"

enum { WORKERS_MAX = 16 };

struct worker {
    fan_out_fn work;
    void *ctx;
    struct fan_range range;
    struct err err;
};

bool fan_range_continues(const struct fan_range *self, struct slice next) {
    return next.size > 0 && (self->end.size == 0 || slice_compare(next, self->end) < 0);
}

static void run(void *workers, size_t index) {
    struct worker *self = (struct worker *)workers + index;
    self->err.status = self->work(self->ctx, &self->range, &self->err);
}

enum status fan_out(const struct session *session, fan_out_fn work, void *ctx, struct err *err) {
    const size_t mark = arena_mark();
    const Lightcone__V1__MapGetResponse *map = CALL(session, MapGet, NULL, NULL);
    pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    struct worker workers[WORKERS_MAX];
    size_t splits = 0;
    enum status st = STATUS_OK;
    struct slice *ends = map != NULL ? admin_json_split_keys(map, session->keyspace, &splits)
                                     : mem_alloc(sizeof(*ends));
    const size_t shards = splits + 1;
    const size_t count = shards < WORKERS_MAX ? shards : WORKERS_MAX;
    for (size_t i = 0; i < count; i++) {
        struct worker *it = &workers[i];
        const struct slice start = i > 0 ? workers[i - 1].range.end : SLICE_EMPTY;
        *it =
            (struct worker){work, ctx, .range = {start, ends[(i + 1) * shards / count - 1], &lock}};
    }
    parallel_for(count, run, workers);
    for (const struct worker *it = workers; it != workers + count; it++) {
        if (st == STATUS_OK && it->err.status != STATUS_OK) {
            st = err_set(err, it->err.status, "%s", it->err.message);
        }
    }
    mem_free(ends);
    arena_release(mark, NULL);
    return st;
}

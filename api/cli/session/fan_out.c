// SPDX-License-Identifier: Apache-2.0
// The map only divides the work. Without it, as for a deleted keyspace, there is one range.
#include "api/cli/session/fan_out.h"

#include "api/cli/session/admin_json.h"
#include "dataplane/base/mem.h"

enum { WORKERS_MAX = 16 };

struct worker {
    fan_out_fn work;
    void *ctx;
    struct fan_range range;
    pthread_t thread;
    bool has_thread;
    struct err err;
};

bool fan_range_continues(const struct fan_range *self, struct slice next) {
    return next.size > 0 && (self->end.size == 0 || slice_compare(next, self->end) < 0);
}

static void *run(void *worker) {
    struct worker *self = worker;
    self->err.status = self->work(self->ctx, &self->range, &self->err);
    return NULL;
}

enum status fan_out(const struct session *session, fan_out_fn work, void *ctx, struct err *err) {
    const Lightcone__V1__MapGetRequest request = LIGHTCONE__V1__MAP_GET_REQUEST__INIT;
    Lightcone__V1__MapGetResponse *map = NULL;
    pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    struct worker workers[WORKERS_MAX];
    size_t splits = 0;
    enum status st = STATUS_OK;
    (void)!lc_admin_map_get(session->client, 0, &request, &map, &(struct err){0});
    struct slice *ends = map != NULL ? admin_json_split_keys(map, session->keyspace, &splits)
                                     : mem_alloc(sizeof(*ends));
    const size_t shards = splits + 1;
    const size_t count = shards < WORKERS_MAX ? shards : WORKERS_MAX;
    for (size_t i = 0; i < count; i++) {
        struct worker *it = &workers[i];
        const struct slice start = i > 0 ? workers[i - 1].range.end : SLICE_EMPTY;
        *it =
            (struct worker){work, ctx, .range = {start, ends[(i + 1) * shards / count - 1], &lock}};
        it->has_thread = i + 1 < count && pthread_create(&it->thread, NULL, run, it) == 0;
        if (!it->has_thread) { (void)run(it); }
    }
    for (const struct worker *it = workers; it != workers + count; it++) {
        if (it->has_thread) { (void)pthread_join(it->thread, NULL); }
        if (st == STATUS_OK && it->err.status != STATUS_OK) {
            st = err_set(err, it->err.status, "%s", it->err.message);
        }
    }
    mem_free(ends);
    lightcone__v1__map_get_response__free_unpacked(map, NULL);
    return st;
}

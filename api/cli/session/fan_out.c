// SPDX-License-Identifier: Apache-2.0
// The map only divides the work. Without it, as for a deleted keyspace, there is one range.
#include "api/cli/session/fan_out.h"

#include "api/cli/session/admin_json.h"
#include "dataplane/base/mem.h"

#include <stdlib.h>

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

static int by_key(const void *a, const void *b) {
    return slice_compare(*(const struct slice *)a, *(const struct slice *)b);
}

// Returns the first key of each shard, and an empty one after the last.
static struct slice *find_bounds(const Lightcone__V1__MapGetResponse *map, uint32_t keyspace,
                                 size_t *out_shards) {
    const size_t count = map != NULL ? map->n_shards : 0;
    struct slice *bounds = mem_alloc_array(count + 2, sizeof(*bounds));
    *out_shards = 1;
    for (size_t i = 0; i < count; i++) {
        const struct admin_json_range range = admin_json_range_of(map->shards[i]);
        if (range.keyspace == keyspace && range.start.size > 0) {
            bounds[(*out_shards)++] = range.start;
        }
    }
    qsort(bounds, *out_shards, sizeof(*bounds), by_key);
    return bounds;
}

enum status fan_out(const struct session *session, fan_out_fn work, void *ctx, struct err *err) {
    const Lightcone__V1__MapGetRequest request = LIGHTCONE__V1__MAP_GET_REQUEST__INIT;
    Lightcone__V1__MapGetResponse *map = NULL;
    pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    struct worker workers[WORKERS_MAX];
    size_t shards = 0;
    enum status st = STATUS_OK;
    (void)!lc_admin_map_get(session->client, 0, &request, &map, &(struct err){0});
    struct slice *bounds = find_bounds(map, session->keyspace, &shards);
    const size_t count = shards < WORKERS_MAX ? shards : WORKERS_MAX;
    for (size_t i = 0; i < count; i++) {
        struct worker *it = &workers[i];
        *it = (struct worker){
            work, ctx,
            .range = {bounds[i * shards / count], bounds[(i + 1) * shards / count], &lock}};
        it->has_thread = i + 1 < count && pthread_create(&it->thread, NULL, run, it) == 0;
        if (!it->has_thread) { (void)run(it); }
    }
    for (const struct worker *it = workers; it != workers + count; it++) {
        if (it->has_thread) { (void)pthread_join(it->thread, NULL); }
        if (st == STATUS_OK && it->err.status != STATUS_OK) {
            st = err_set(err, it->err.status, "%s", it->err.message);
        }
    }
    mem_free(bounds);
    lightcone__v1__map_get_response__free_unpacked(map, NULL);
    return st;
}

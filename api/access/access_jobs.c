// SPDX-License-Identifier: Apache-2.0
// The runner role has no fixed permissions. They follow from the catalog's jobs, which only an
// admin can change, so they begin when a job is created and end when it is deleted. A paused job
// keeps them, because its command saves its position while it stops.
#include "api/access/access_internal.h"
#include "api/proto/lightcone.pb-c.h"
#include "controlplane/catalog/catalog_jobs.h"
#include "controlplane/catalog/catalog_removal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"
#include "dataplane/shard/shard_home.h"
#include "txn/collection/collection_key.h"

#include <string.h>

#define KIND(NAME) LIGHTCONE__V1__JOB_KIND__JOB_KIND_##NAME

// --- Keys and topics

// Needs point into these until the table has copied them.
struct job {
    Lightcone__V1__JobSpec *spec;
    struct buf collection_end;
};

struct needs {
    struct access_job_need *items;
    uint32_t count;
    uint32_t count_max;
    struct access_job_kinds kinds;
};

static void add(struct needs *self, struct access_span span, enum access_use use) {
    ASSERT(self->count < self->count_max);
    span.keyspace = shard_keyspace_serial(span.keyspace);
    self->items[self->count++] = (struct access_job_need){span, use};
}

static void add_follower(struct needs *self, struct access_span span) {
    add(self, span, ACCESS_READ);
    add(self, (struct access_span){.keyspace = span.keyspace}, ACCESS_RETAIN);
}

static void add_feed(struct needs *self, struct job *job, uint32_t keyspace) {
    const Lightcone__V1__JobSpec *spec = job->spec;
    struct buf *end = &job->collection_end;
    if (spec->collection[0] == '\0') {
        add_follower(self,
                     (struct access_span){keyspace, slice_make(spec->start.data, spec->start.len),
                                          .end = slice_make(spec->end.data, spec->end.len)});
    } else if (collection_key_root(end, keyspace, slice_from_string(spec->collection)) ==
                   STATUS_OK &&
               collection_key_end(end) == STATUS_OK) {
        add_follower(self,
                     access_span_of_range(slice_make(end->data, end->size - 1), buf_slice(end)));
    }
}

static bool reads_all_keys(const struct job *job) {
    return job->spec != NULL &&
           (job->spec->kind == KIND(BACKUP) || job->spec->kind == KIND(LEDGER));
}

static void add_job(struct needs *self, const struct catalog *catalog,
                    const struct catalog_job *record, struct job *job) {
    const struct catalog_keyspace *keyspace = catalog_job_keyspace(catalog, record);
    const bool is_backup = job->spec->kind == KIND(BACKUP);
    if (is_backup && catalog_job_keyspace_name(record).size == 0) {
        self->kinds.backup = self->kinds.cluster_backup = true;
        add_follower(self, (struct access_span){.keyspace = CATALOG_ALL_KEYSPACES});
    }
    if (keyspace == NULL) { return; }
    self->kinds.backup |= is_backup;
    self->kinds.ledger |= job->spec->kind == KIND(LEDGER);
    if (reads_all_keys(job)) {
        add_follower(self, (struct access_span){.keyspace = keyspace->id});
    } else if (job->spec->kind == KIND(FEED)) {
        add_feed(self, job, keyspace->id);
    } else if (job->spec->kind == KIND(OUTBOX)) {
        add(self, access_span_of_topic(keyspace->id, slice_from_string(job->spec->topic)),
            ACCESS_CONSUME);
    }
}

// After a swap, a backup or ledger completes its log from the keyspace that had the name before.
static bool is_predecessor(const struct catalog *catalog, const struct job *jobs,
                           const struct catalog_keyspace *keyspace) {
    if (!catalog_keyspace_is_deleted(keyspace)) { return false; }
    for (uint32_t i = 0; i < catalog_job_count(catalog); i++) {
        if (reads_all_keys(&jobs[i]) &&
            catalog_job_has_predecessor(catalog_job_at(catalog, i), keyspace)) {
            return true;
        }
    }
    return false;
}

static void add_keyspaces(struct needs *self, const struct catalog *catalog,
                          const struct job *jobs) {
    for (uint32_t i = 0; i < catalog_keyspace_count(catalog); i++) {
        const struct catalog_keyspace *keyspace = catalog_keyspace_at(catalog, i);
        const struct access_span all = {.keyspace = keyspace->id};
        if (is_predecessor(catalog, jobs, keyspace)) {
            add_follower(self, all);
        } else if (strcmp(keyspace->name, SHARD_JOBS_KEYSPACE) == 0) {
            add(self, all, ACCESS_READ);
            add(self, all, ACCESS_WRITE);
        }
    }
}

struct access_table *access__table_with_jobs(struct access_source source,
                                             const struct catalog *catalog) {
    const uint32_t count = catalog_job_count(catalog);
    struct job *jobs = mem_alloc_array(count + 1, sizeof(*jobs));
    struct needs needs = {.count_max = 2 * (count + catalog_keyspace_count(catalog))};
    needs.items = mem_alloc_array(needs.count_max + 1, sizeof(*needs.items));
    for (uint32_t i = 0; i < count; i++) {
        const struct catalog_job *record = catalog_job_at(catalog, i);
        buf_init(&jobs[i].collection_end, SHARD_KEY_SIZE_MAX + 1);
        jobs[i].spec = lightcone__v1__job_spec__unpack(NULL, record->spec_size, record->spec);
        if (jobs[i].spec != NULL) { add_job(&needs, catalog, record, &jobs[i]); }
    }
    add_keyspaces(&needs, catalog, jobs);
    source.job_needs = needs.items;
    source.job_need_count = needs.count;
    source.job_kinds = needs.kinds;
    struct access_table *table = access_table_create(&source);
    for (uint32_t i = 0; i < count; i++) {
        if (jobs[i].spec != NULL) { lightcone__v1__job_spec__free_unpacked(jobs[i].spec, NULL); }
        buf_deinit(&jobs[i].collection_end);
    }
    mem_free(jobs);
    mem_free(needs.items);
    return table;
}

// --- Admin methods

#define IS(name) (request->descriptor == &lightcone__v1__##name##_request__descriptor)
#define AS(Name) ((const Lightcone__V1__##Name##Request *)(const void *)request)

static bool retains(const struct access_view *view, uint32_t keyspace) {
    return access_rights_cover(view->rights, &(struct access_span){.keyspace = keyspace},
                               ACCESS_RETAIN);
}

// Any option would change the packed size.
static bool creates_jobs_keyspace(const Lightcone__V1__KeyspaceCreateRequest *request) {
    Lightcone__V1__KeyspaceCreateRequest plain = LIGHTCONE__V1__KEYSPACE_CREATE_REQUEST__INIT;
    plain.name = request->name;
    return strcmp(request->name, SHARD_JOBS_KEYSPACE) == 0 &&
           protobuf_c_message_get_packed_size(&request->base) ==
               protobuf_c_message_get_packed_size(&plain.base);
}

static bool is_needed(const struct access_view *view, const ProtobufCMessage *request) {
    const struct access_job_kinds jobs = access_table_job_kinds(view->table);
    if (IS(keyspace_create)) { return creates_jobs_keyspace(AS(KeyspaceCreate)); }
    if (IS(shard_retain)) {
        // To rule out a fork, a ledger looks for its key's pin in the first shard of each keyspace.
        const bool only_looks = proto_request_only_reads(request) && AS(ShardRetain)->key.len == 0;
        return (jobs.ledger && only_looks) || retains(view, AS(ShardRetain)->keyspace_id);
    }
    if (IS(follower_set)) { return retains(view, AS(FollowerSet)->keyspace_id); }
    if (IS(record_export)) { return retains(view, AS(RecordExport)->keyspace_id); }
    if (IS(grant_list)) { return jobs.backup; }
    if (IS(token_list) || IS(revocation_list) ||
        (IS(cluster_settings) && proto_request_only_reads(request))) {
        return jobs.cluster_backup;
    }
    return IS(job_list) || IS(node_list);
}

bool access__jobs_need(const struct access_view *view, struct slice request) {
    const struct proto_method *method = view->pass->method;
    if (!access_rights_is_runner(view->rights) || method->access < PROTO_ACCESS_OPERATOR) {
        return false;
    }
    const ProtobufCMessage *message =
        protobuf_c_message_unpack(proto_method_types(method)->input,
                                  rpc_call_allocator(view->pass->call), request.size, request.data);
    return message != NULL && is_needed(view, message);
}

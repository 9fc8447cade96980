// SPDX-License-Identifier: Apache-2.0
// Keys gather while a job looks up those before them. Where they are cached anyway, a job only
// costs a wake-up: so after several that have missed nothing, most entries are passed over.
//
// LIMIT: the loop reads spans, range deletes, outcomes, and keys that a job reaches too late.
#include "dataplane/base/mem.h"
#include "dataplane/shard/shard_home.h"
#include "storage/engine/engine_view.h"
#include "storage/mvcc/mvcc.h"
#include "txn/apply/apply_reads.h"
#include "txn/command/command_txn.h"

enum { KEYS_SIZE_MAX = 64 << 10, HITS_MAX = 8, PASSED_ENTRIES = 256 };

struct apply_warm {
    struct job job;  // first
    const struct jobs *jobs;
    struct buf gathered;  // keys, each with its size
    uint32_t passing;     // entries still to be passed over
    uint32_t hits;        // jobs in a row that have missed nothing
    bool running;
    // The job's, while it runs:
    struct engine *engine;
    struct buf keys;
    bool missed;
};

static void run(struct job *job) {
    struct apply_warm *self = (struct apply_warm *)(void *)job;
    struct engine_view view;
    engine_view_init(&view, self->engine, ENGINE_REACH_CACHE);
    struct mvcc_reader *cache = mvcc_reader_create(&view.base);
    struct mvcc_reader *disk = NULL;
    struct codec_reader r;
    codec_reader_init(&r, buf_slice(&self->keys));
    while (codec_remaining(&r) > 0 && !job_is_abandoned(job)) {
        const struct slice key = codec_get_slice(&r, SHARD_KEY_SIZE_MAX);
        if (r.status != STATUS_OK) { break; }  // the buffer was full
        struct mvcc_version version;
        if (mvcc_read(cache, key, HLC_MAX, &version) != STATUS_NOT_CACHED) { continue; }
        if (disk == NULL) { disk = mvcc_reader_create(self->engine); }
        (void)!mvcc_read(disk, key, HLC_MAX, &version);  // applying will meet any error again
    }
    self->missed = disk != NULL;
    mvcc_reader_destroy(cache);
    mvcc_reader_destroy(disk);
}

static void start(struct apply_warm *self) {
    if (self->running || self->gathered.size == 0) { return; }
    const struct buf spare = self->keys;
    self->keys = self->gathered;
    self->gathered = spare;
    buf_reset(&self->gathered);
    self->running = jobs_submit(self->jobs, &self->job) == STATUS_OK;
}

static void done(struct job *job) {
    struct apply_warm *self = (struct apply_warm *)(void *)job;
    self->running = false;
    if (job_is_abandoned(job)) {
        apply_warm_destroy(self);
        return;
    }
    self->hits = self->missed ? 0 : self->hits < HITS_MAX ? self->hits + 1 : HITS_MAX;
    self->passing = self->hits == HITS_MAX ? PASSED_ENTRIES : 0;
    start(self);
}

struct apply_warm *apply_warm_create(struct engine *engine, const struct jobs *jobs) {
    struct apply_warm *self = mem_alloc(sizeof(*self));
    self->job.run = run;
    self->job.done = done;
    self->job.rank = JOB_SHORT;
    self->jobs = jobs;
    self->engine = engine;
    buf_init(&self->gathered, KEYS_SIZE_MAX);
    buf_init(&self->keys, KEYS_SIZE_MAX);
    return self;
}

void apply_warm_destroy(struct apply_warm *self) {
    if (self == NULL) { return; }
    if (self->running) {
        job_abandon(&self->job);
        return;
    }
    buf_deinit(&self->gathered);
    buf_deinit(&self->keys);
    mem_free(self);
}

// A full writer ignores further input.
static void gather(struct codec_writer *w, struct slice commit) {
    struct command_commit_reader reader;
    if (command_commit_open(&reader, commit) != STATUS_OK) { return; }
    for (uint32_t i = 0; i < reader.read_count; i++) {
        struct command_span read;
        if (command_commit_next_read(&reader, &read) != STATUS_OK) { return; }
        if (read.end.size == 0) { codec_put_slice(w, read.start); }
    }
    for (uint32_t i = 0; i < reader.condition_count; i++) {
        struct command_condition condition;
        if (command_commit_next_condition(&reader, &condition) != STATUS_OK) { return; }
        codec_put_slice(w, condition.key);
    }
    for (uint32_t i = 0; i < reader.mutation_count; i++) {
        struct command_mutation mutation;
        if (command_commit_next_mutation(&reader, &mutation) != STATUS_OK) { return; }
        if (mutation.kind == COMMAND_MERGE || shard_key_is_in_home(mutation.key) ||
            shard_key_has_record(mutation.key)) {
            codec_put_slice(w, mutation.key);
        }
    }
}

void apply_warm_entries(struct apply_warm *self, const struct log_entry *entries, uint32_t count) {
    struct codec_writer w;
    codec_writer_init(&w, &self->gathered);
    for (uint32_t i = 0; i < count; i++) {
        struct command_prepare_view prepare;
        const struct slice payload = entries[i].payload;
        if (entries[i].kind != LOG_ENTRY_COMMAND) { continue; }
        if (self->passing > 0) {
            self->passing--;
        } else if (!command_is_prepare(payload)) {
            gather(&w, payload);
        } else if (command_prepare_decode(payload, &prepare) == STATUS_OK) {
            gather(&w, prepare.part);
        }
    }
    start(self);
}

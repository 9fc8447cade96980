// SPDX-License-Identifier: Apache-2.0
// Two views, the disk and the cache, and a journal of the steps that lead from one to the other.
#include "tests/sim/disk/sim_dir.h"

#include "dataplane/base/array.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/minmax.h"

#include <stdio.h>
#include <string.h>

enum { NAME_SIZE = 24, DIRECTORY = -1 };

struct file {
    int id;
    char name[NAME_SIZE];  // empty while only its contents have reached the disk
    uint8_t *data;
    size_t size;
};

struct view {
    struct file *files;
    uint32_t count;
    uint32_t capacity;
};

enum step_kind { STEP_WRITE, STEP_NAME, STEP_REMOVE, STEP_SYNC };

struct step {
    enum step_kind kind;
    int file;
    char name[NAME_SIZE];
    uint64_t offset;
    struct bytes *data;
};

struct sim_dir {
    struct seglog_dir base;
    struct view disk;
    struct view cache;
    struct step *steps;
    uint32_t count;
    uint32_t capacity;
    uint32_t settled;  // steps at the front that are past but unsynced
    int last_id;
    struct sim_sectors bad;
    struct sim_sectors last_read;
    bool full;
};

// --- Views ---

static struct file *named(const struct view *view, const char *name) {
    for (uint32_t i = 0; i < view->count; i++) {
        if (strcmp(view->files[i].name, name) == 0) { return &view->files[i]; }
    }
    return NULL;
}

static struct file *file_of(struct view *view, int id) {
    for (uint32_t i = 0; i < view->count; i++) {
        if (view->files[i].id == id) { return &view->files[i]; }
    }
    ARRAY_RESERVE(view->files, view->count, view->capacity, 8);
    view->files[view->count] = (struct file){.id = id};
    return &view->files[view->count++];
}

static void store(struct file *file, uint64_t offset, struct slice data) {
    if (data.size == 0) { return; }
    if (file->data == NULL || offset + data.size > file->size) {
        file->data = mem_realloc(file->data, offset + data.size);
        memset(file->data + file->size, 0, offset + data.size - file->size);
        file->size = offset + data.size;
    }
    memcpy(file->data + offset, data.data, data.size);
}

static void drop(struct view *view, struct file *file) {
    if (file == NULL) { return; }
    mem_free(file->data);
    *file = view->files[--view->count];
}

static void assign(struct view *to, const struct view *from) {
    for (uint32_t i = 0; i < to->count; i++) {
        mem_free(to->files[i].data);
    }
    mem_free(to->files);
    *to = (struct view){0};
    for (uint32_t i = 0; i < from->count; i++) {
        const struct file *source = &from->files[i];
        struct file *copy = file_of(to, source->id);
        memcpy(copy->name, source->name, NAME_SIZE);
        store(copy, 0, slice_make(source->data, source->size));
    }
}

static void apply(struct view *view, const struct step *step) {
    if (step->kind == STEP_WRITE) {
        store(file_of(view, step->file), step->offset, bytes_slice(step->data));
    } else if (step->kind != STEP_SYNC) {
        drop(view, named(view, step->name));
    }
    if (step->kind == STEP_NAME) { memcpy(file_of(view, step->file)->name, step->name, NAME_SIZE); }
}

// --- The port ---

static void record(struct seglog_dir *dir, struct step step, const char *name) {
    struct sim_dir *self = (struct sim_dir *)dir;
    (void)snprintf(step.name, NAME_SIZE, "%s", name);
    ARRAY_RESERVE(self->steps, self->count, self->capacity, 16);
    self->steps[self->count++] = step;
    apply(&self->cache, &step);
}

static struct view *cache_of(struct seglog_dir *dir) {
    return &((struct sim_dir *)dir)->cache;
}

static enum status dir_open(struct seglog_dir *dir, const char *name, int *out_file,
                            uint64_t *out_size) {
    const struct file *file = named(cache_of(dir), name);
    if (file == NULL) { return STATUS_NOT_FOUND; }
    *out_file = file->id;
    *out_size = file->size;
    return STATUS_OK;
}

static enum status dir_create(struct seglog_dir *dir, const char *name, int *out_file) {
    struct sim_dir *self = (struct sim_dir *)dir;
    if (self->full) { return STATUS_NO_SPACE; }
    *out_file = ++self->last_id;
    record(dir, (struct step){.kind = STEP_NAME, .file = *out_file}, name);
    return STATUS_OK;
}

static void dir_ignore(struct seglog_dir *dir, int file) {
    (void)dir;
    (void)file;
}

static struct sim_sectors sectors_of(int file, uint64_t offset, size_t size) {
    return (struct sim_sectors){file, offset / SEGLOG_SECTOR_SIZE, size / SEGLOG_SECTOR_SIZE,
                                false};
}

bool sim_sectors_overlap(struct sim_sectors a, struct sim_sectors b) {
    return a.file == b.file &&
           max_u64(a.first, b.first) < min_u64(a.first + a.count, b.first + b.count);
}

static enum status dir_read(struct seglog_dir *dir, int id, uint64_t offset, size_t size,
                            uint8_t *out) {
    const struct file *file = file_of(cache_of(dir), id);
    struct sim_dir *self = (struct sim_dir *)dir;
    self->last_read = sectors_of(id, offset, size);
    if (size == 0) { return STATUS_OK; }
    if (file->data == NULL || offset + size > file->size) { return STATUS_CORRUPT; }
    memcpy(out, file->data + offset, size);
    if (!sim_sectors_overlap(self->bad, self->last_read)) { return STATUS_OK; }
    if (self->bad.unreadable) {
        memset(out, 0, size);
        return STATUS_IO;
    }
    for (uint64_t i = self->bad.first; i < self->bad.first + self->bad.count; i++) {
        const uint64_t at = i * SEGLOG_SECTOR_SIZE + i * 101 % SEGLOG_SECTOR_SIZE;
        if (at >= offset && at < offset + size) { out[at - offset] ^= 1; }
    }
    return STATUS_OK;
}

static enum status dir_write(struct seglog_dir *dir, int id, uint64_t offset, struct slice data) {
    const bool extends = offset + data.size > file_of(cache_of(dir), id)->size;
    if (extends && ((struct sim_dir *)dir)->full) { return STATUS_NO_SPACE; }
    ASSERT(offset % SEGLOG_SECTOR_SIZE == 0);
    struct sim_sectors *bad = &((struct sim_dir *)dir)->bad;
    if (sim_sectors_overlap(*bad, sectors_of(id, offset, data.size))) { bad->count = 0; }
    record(dir, (struct step){STEP_WRITE, id, "", offset, bytes_copy(data)}, "");
    return STATUS_OK;
}

static void dir_sync(struct seglog_dir *dir, int file) {
    record(dir, (struct step){.kind = STEP_SYNC, .file = file}, "");
}

static void dir_sync_names(struct seglog_dir *dir) {
    dir_sync(dir, DIRECTORY);
}

static enum status dir_rename(struct seglog_dir *dir, const char *from, const char *to) {
    const struct file *file = named(cache_of(dir), from);
    ASSERT(file != NULL);
    record(dir, (struct step){.kind = STEP_NAME, .file = file->id}, to);
    return STATUS_OK;
}

static void dir_remove(struct seglog_dir *dir, const char *name) {
    record(dir, (struct step){.kind = STEP_REMOVE}, name);
}

// Backward, because a removal moves the last file.
static enum status dir_list(struct seglog_dir *dir,
                            enum status (*visit)(void *ctx, const char *name), void *ctx) {
    enum status st = STATUS_OK;
    for (uint32_t i = cache_of(dir)->count; st == STATUS_OK && i > 0; i--) {
        const struct file file = cache_of(dir)->files[i - 1];
        st = visit(ctx, file.name);
    }
    return st;
}

static uint64_t dir_free_size(struct seglog_dir *dir) {
    return ((struct sim_dir *)dir)->full ? 0 : UINT64_MAX;
}

struct seglog_dir *sim_dir_create(void) {
    struct sim_dir *self = mem_alloc(sizeof(*self));
    self->base = (struct seglog_dir){
        .open = dir_open,
        .create = dir_create,
        .close = dir_ignore,
        .read = dir_read,
        .write = dir_write,
        .sync = dir_sync,
        .evict = dir_ignore,
        .rename = dir_rename,
        .remove = dir_remove,
        .sync_names = dir_sync_names,
        .list = dir_list,
        .free_size = dir_free_size,
    };
    return &self->base;
}

struct seglog_dir *sim_dir_clone(const struct seglog_dir *dir) {
    const struct sim_dir *from = (const struct sim_dir *)dir;
    struct sim_dir *self = (struct sim_dir *)sim_dir_create();
    assign(&self->disk, &from->disk);
    assign(&self->cache, &from->disk);
    for (uint32_t i = 0; i < from->count; i++) {
        (void)bytes_ref(from->steps[i].data);
        record(&self->base, from->steps[i], from->steps[i].name);
    }
    self->settled = from->settled;
    self->last_id = from->last_id;
    return &self->base;
}

static void truncate_steps(struct sim_dir *self, uint32_t count) {
    ASSERT(count <= self->count);
    while (self->count > count) {
        bytes_unref(self->steps[--self->count].data);
    }
    self->settled = count;
}

void sim_dir_destroy(struct seglog_dir *dir) {
    struct sim_dir *self = (struct sim_dir *)dir;
    truncate_steps(self, 0);
    assign(&self->disk, &(struct view){0});
    assign(&self->cache, &(struct view){0});
    mem_free(self->steps);
    mem_free(self);
}

// --- Faults ---

uint32_t sim_dir_steps(const struct seglog_dir *dir) {
    const struct sim_dir *self = (const struct sim_dir *)dir;
    return self->count - self->settled;
}

static bool is_synced(const struct sim_dir *self, uint32_t at) {
    const struct step *step = &self->steps[at];
    const int file = step->kind == STEP_NAME || step->kind == STEP_REMOVE ? DIRECTORY : step->file;
    for (uint32_t i = at; i < self->count; i++) {
        if (self->steps[i].kind == STEP_SYNC && self->steps[i].file == file) { return true; }
    }
    return false;
}

void sim_dir_settle(struct seglog_dir *dir) {
    struct sim_dir *self = (struct sim_dir *)dir;
    self->settled = 0;
    for (uint32_t i = 0; i < self->count; i++) {
        if (is_synced(self, i)) {
            apply(&self->disk, &self->steps[i]);
            bytes_unref(self->steps[i].data);
        } else {
            self->steps[self->settled++] = self->steps[i];
        }
    }
    self->count = self->settled;
}

void sim_dir_kill(struct seglog_dir *dir, uint32_t steps) {
    struct sim_dir *self = (struct sim_dir *)dir;
    truncate_steps(self, self->settled + steps);
    sim_dir_settle(dir);
    assign(&self->cache, &self->disk);
    for (uint32_t i = 0; i < self->count; i++) {
        apply(&self->cache, &self->steps[i]);
    }
}

// Keeps none, some or all of the sectors.
static void tear(struct view *disk, const struct step *step, struct prng *prng) {
    const uint64_t quarters = prng_between(prng, 0, 4);
    for (size_t at = 0; at < step->data->size; at += SEGLOG_SECTOR_SIZE) {
        if (prng_below(prng, 4) >= quarters) { continue; }
        const size_t size = min_u64(step->data->size - at, SEGLOG_SECTOR_SIZE);
        store(file_of(disk, step->file), step->offset + at,
              slice_make(step->data->data + at, size));
    }
}

void sim_dir_crash(struct seglog_dir *dir, uint32_t steps, struct prng *prng) {
    struct sim_dir *self = (struct sim_dir *)dir;
    truncate_steps(self, self->settled + steps);
    sim_dir_settle(dir);
    for (uint32_t i = 0; i < self->count; i++) {
        if (self->steps[i].kind == STEP_WRITE) {
            tear(&self->disk, &self->steps[i], prng);
        } else if (prng_chance(prng, 1, 2)) {
            apply(&self->disk, &self->steps[i]);
        }
    }
    truncate_steps(self, 0);
    for (struct file *orphan; (orphan = named(&self->disk, "")) != NULL;) {
        drop(&self->disk, orphan);
    }
    assign(&self->cache, &self->disk);
}

void sim_dir_set_full(struct seglog_dir *dir, bool full) {
    ((struct sim_dir *)dir)->full = full;
}

struct sim_sectors sim_dir_set_bad(struct seglog_dir *dir, struct sim_sectors bad) {
    const struct sim_sectors previous = ((struct sim_dir *)dir)->bad;
    ((struct sim_dir *)dir)->bad = bad;
    return previous;
}

struct sim_sectors sim_dir_last_read(const struct seglog_dir *dir) {
    return ((const struct sim_dir *)dir)->last_read;
}

struct slice sim_dir_get(struct seglog_dir *dir, const char *name) {
    const struct file *file = named(cache_of(dir), name);
    return file != NULL ? slice_make(file->data, file->size) : SLICE_EMPTY;
}

void sim_dir_put(struct seglog_dir *dir, const char *name, struct slice contents) {
    const int file = ++((struct sim_dir *)dir)->last_id;
    record(dir, (struct step){STEP_WRITE, file, "", 0, bytes_copy(contents)}, "");
    record(dir, (struct step){.kind = STEP_NAME, .file = file}, name);
    dir_sync(dir, file);
    dir_sync_names(dir);
    sim_dir_settle(dir);
}

const char *sim_dir_name(const struct seglog_dir *dir, uint32_t i) {
    const struct view *cache = &((const struct sim_dir *)dir)->cache;
    return i < cache->count ? cache->files[i].name : NULL;
}

// SPDX-License-Identifier: Apache-2.0
// The file names are the index, so a segment costs one request, and writers need no lock:
//
//   log-CLUSTER-KEYSPACE/FROM-SALT-PART-TO.log     hexadecimal; TO is 0 in all but the last part
//                        pin-ID                    empty
#include "api/tools/backup/format/backup_format.h"
#include "dataplane/base/checksum.h"
#include "dataplane/base/mem.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define PIN_PREFIX "pin-"
enum { SALT_OFFSET = 17, PART_OFFSET = 50, TO_OFFSET = 59, NAME_LENGTH = 79 };

const char *backup_segment_name(const struct backup_segment *self, uint32_t part,
                                char out[BACKUP_LOG_NAME_SIZE]) {
    (void)snprintf(out, BACKUP_LOG_NAME_SIZE, "%016" PRIx64 "-%s-%08" PRIx32 "-%016" PRIx64 ".log",
                   self->from, self->salt, part, part == self->last_part ? self->to : 0);
    return out;
}

// A half-written file has a suffix, and counts as part of an unfinished segment.
static bool parse(const char *name, struct backup_segment *out) {
    char expected[BACKUP_LOG_NAME_SIZE];
    if (strlen(name) < NAME_LENGTH) { return false; }
    *out = (struct backup_segment){.from = strtoull(name, NULL, 16),
                                   .to = strtoull(name + TO_OFFSET, NULL, 16),
                                   .last_part = (uint32_t)strtoul(name + PART_OFFSET, NULL, 16)};
    memcpy(out->salt, name + SALT_OFFSET, sizeof(out->salt) - 1);
    (void)backup_segment_name(out, out->last_part, expected);
    if (name[NAME_LENGTH] != '\0') { out->to = 0; }
    return strncmp(name, expected, NAME_LENGTH) == 0;
}

static void add(struct backup_log *self, const char *name) {
    struct backup_segment segment;
    if (strncmp(name, PIN_PREFIX, strlen(PIN_PREFIX)) == 0) {
        const uint64_t pin = strtoull(name + strlen(PIN_PREFIX), NULL, 16);
        if (pin > self->pin) { self->pin = pin; }
    } else if (parse(name, &segment) && segment.from < segment.to) {
        self->segments[self->count++] = segment;
        if (segment.to > self->end) { self->end = segment.to; }
    }
}

static int by_start(const void *a, const void *b) {
    const struct backup_segment *x = a;
    const struct backup_segment *y = b;
    return x->from != y->from ? (x->from < y->from ? -1 : 1) : strcmp(x->salt, y->salt);
}

enum status backup_log_open(struct backup_log *self, const struct backup_manifest *backup,
                            struct err *err) {
    json_t *names = json_object();
    *self = (struct backup_log){.store = backup->store};
    (void)snprintf(self->folder, sizeof(self->folder), "log-%.*s-%" PRIu32,
                   (int)strspn(backup->cluster_id, "0123456789abcdef"), backup->cluster_id,
                   backup->keyspace_id);
    const enum status st = self->store->list(self->store, self->folder, names, err);
    self->segments = mem_alloc_array(json_object_size(names) + 1, sizeof(*self->segments));
    for (void *it = json_object_iter(names); it != NULL; it = json_object_iter_next(names, it)) {
        add(self, json_object_iter_key(it));
    }
    qsort(self->segments, self->count, sizeof(*self->segments), by_start);
    json_decref(names);
    return st;
}

void backup_log_deinit(struct backup_log *self) {
    mem_free(self->segments);
    *self = (struct backup_log){0};
}

bool backup_shares_log(const struct backup_manifest *a, const struct backup_manifest *b) {
    return a->keyspace_id == b->keyspace_id && strcmp(a->cluster_id, b->cluster_id) == 0;
}

uint64_t backup_next_timestamp(const struct backup_inventory *inventory,
                               const struct backup_manifest *backup) {
    for (const struct backup_manifest *it = backup + 1; it < inventory->items + inventory->count;
         it++) {
        if (it->finished && backup_shares_log(it, backup)) { return it->timestamp; }
    }
    return UINT64_MAX;
}

// The id is stored before the pin is set, so a command that keeps crashing leaves only one pin.
enum status backup_log_claim(struct backup_log *self, uint64_t former_pin, struct err *err) {
    struct store *store = self->store;
    if (self->pin != 0) { return STATUS_OK; }
    char name[BACKUP_LOG_NAME_SIZE];
    store_salt_make(name);
    self->pin = former_pin != 0 ? former_pin : hash64(slice_from_string(name), 0) | 1;
    (void)snprintf(name, sizeof(name), PIN_PREFIX "%016" PRIx64, self->pin);
    return store_put(store, (struct store_path){self->folder, name}, SLICE_EMPTY, err);
}

const struct backup_segment *backup_log_next(const struct backup_log *self,
                                             const struct backup_segment *previous,
                                             uint64_t after) {
    for (size_t i = previous != NULL ? (size_t)(previous - self->segments) : 0; i < self->count;
         i++) {
        const struct backup_segment *it = &self->segments[i];
        if (it->from > after) { break; }
        if (it->to > after) { return it; }
    }
    return NULL;
}

uint64_t backup_log_reach(const struct backup_log *self, uint64_t after) {
    for (const struct backup_segment *it = NULL; (it = backup_log_next(self, it, after)) != NULL;) {
        after = it->to;
    }
    return after;
}

uint64_t backup_reach(const struct backup_manifest *backup) {
    struct backup_log log;
    (void)!backup_log_open(&log, backup, &(struct err){0});
    const uint64_t reach = backup_log_reach(&log, backup->timestamp);
    backup_log_deinit(&log);
    return reach;
}

enum status backup_log_reaches(const struct backup_inventory *inventory, uint64_t **out,
                               struct err *err) {
    enum status st = STATUS_OK;
    *out = mem_alloc_array(inventory->count + 1, sizeof(**out));
    for (size_t first = 0; first < inventory->count && st == STATUS_OK; first++) {
        struct backup_log log;
        if ((*out)[first] != 0) { continue; }
        st = backup_log_open(&log, &inventory->items[first], err);
        for (size_t i = first; i < inventory->count; i++) {
            const struct backup_manifest *it = &inventory->items[i];
            if (!backup_shares_log(it, &inventory->items[first])) { continue; }
            (*out)[i] = it->finished ? backup_log_reach(&log, it->timestamp) : it->timestamp;
        }
        backup_log_deinit(&log);
    }
    return st;
}

static enum status remove_if(const struct backup_log *self, struct store_filter filter,
                             struct err *err) {
    json_t *names = json_object();
    enum status st = self->store->list(self->store, self->folder, names, err);
    if (st == STATUS_OK) { st = store_remove_if(self->store, self->folder, names, filter, err); }
    json_decref(names);
    return st;
}

struct trim {
    uint64_t from;
    uint64_t until;
    uint64_t parts_from;
};

static bool is_trimmed(const void *ctx, const char *name) {
    const struct trim *trim = ctx;
    struct backup_segment file;
    return parse(name, &file) && file.from >= trim->from &&
           (file.to != 0 ? file.to <= trim->until : file.from < trim->parts_from);
}

// A part does not show where its segment ends. It stays unless it starts before all segments that
// stay, and before the one that is being written.
enum status backup_log_trim(const struct backup_log *self, uint64_t from, uint64_t until,
                            struct err *err) {
    struct trim trim = {from, until, self->end < until ? self->end : until};
    for (size_t i = 0; i < self->count; i++) {
        const struct backup_segment *it = &self->segments[i];
        if (it->to > until && it->from < trim.parts_from) { trim.parts_from = it->from; }
    }
    return remove_if(self, (struct store_filter){is_trimmed, &trim}, err);
}

static bool is_of_log(const void *ctx, const char *name) {
    (void)ctx;
    return parse(name, &(struct backup_segment){0}) ||
           strncmp(name, PIN_PREFIX, strlen(PIN_PREFIX)) == 0;
}

enum status backup_log_remove(const struct backup_log *self, struct err *err) {
    struct store *store = self->store;
    const enum status st = remove_if(self, (struct store_filter){.matches = is_of_log}, err);
    return st == STATUS_OK ? store->remove(store, (struct store_path){self->folder, ""}, err) : st;
}

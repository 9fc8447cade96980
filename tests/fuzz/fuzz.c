// SPDX-License-Identifier: Apache-2.0
#include "tests/fuzz/fuzz.h"

#include "dataplane/base/mem.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

enum { PATH_SIZE = 4096 };

static const struct fuzz_target *const tables[] = {
    fuzz_wire_targets,    fuzz_command_targets, fuzz_state_targets,  fuzz_text_targets,
    fuzz_request_targets, fuzz_doc_targets,     fuzz_router_targets, fuzz_backup_targets,
    fuzz_segment_targets, fuzz_etcd_targets,    fuzz_ledger_targets, fuzz_json_targets,
    fuzz_sso_targets};

void fuzz_each(void (*visit)(void *ctx, const struct fuzz_target *target), void *ctx) {
    for (size_t i = 0; i < sizeof(tables) / sizeof(tables[0]); i++) {
        for (const struct fuzz_target *target = tables[i]; target->name != NULL; target++) {
            visit(ctx, target);
        }
    }
}

struct search {
    const char *name;
    const struct fuzz_target *found;
};

static void look(void *ctx, const struct fuzz_target *target) {
    struct search *search = ctx;
    if (strcmp(target->name, search->name) == 0) { search->found = target; }
}

const struct fuzz_target *fuzz_find(const char *name) {
    struct search search = {.name = name};
    fuzz_each(look, &search);
    return search.found;
}

void fuzz_seed_buf(const struct fuzz_seeds *seeds, struct buf *buf) {
    fuzz_seed(seeds, buf_slice(buf));
    buf_reset(buf);
}

char *fuzz_text(struct slice input) {
    char *text = mem_alloc(input.size + 1);
    if (input.size > 0) { memcpy(text, input.data, input.size); }
    return text;
}

// --- Corpora ---

struct place {
    const char *directory;
    const struct fuzz_target *target;
    uint32_t count;
};

static void write_seed(void *ctx, struct slice input) {
    struct place *place = ctx;
    char path[PATH_SIZE];
    (void)snprintf(path, sizeof(path), "%s/%s/seed-%u", place->directory, place->target->name,
                   place->count++);
    FILE *file = fopen(path, "wb");
    if (file == NULL || (input.size > 0 && fwrite(input.data, input.size, 1, file) != 1) ||
        fclose(file) != 0) {
        FATAL("%s cannot be written", path);
    }
}

static void write_seeds(void *ctx, const struct fuzz_target *target) {
    struct place place = {.directory = ctx, .target = target};
    char path[PATH_SIZE];
    (void)snprintf(path, sizeof(path), "%s/%s", place.directory, target->name);
    if (mkdir(path, 0700) != 0 && errno != EEXIST) { FATAL("%s cannot be made", path); }
    write_seed(&place, SLICE_EMPTY);
    if (target->seed != NULL) {
        target->seed(&(struct fuzz_seeds){.add = write_seed, .ctx = &place});
    }
}

void fuzz_write_seeds(const char *directory) {
    fuzz_each(write_seeds, (void *)(uintptr_t)directory);
}

// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/parallel.h"
#include "api/toolkit/base/temp_file.h"
#include "api/toolkit/session/call.h"
#include "api/tools/diagnose/diagnose.h"
#include "dataplane/base/mem.h"

#include <inttypes.h>

static void drop_file(struct node_log *self) {
    if (self->file != NULL) { (void)fclose(self->file); }
    self->file = NULL;
}

static enum status add_page(struct node_log *self, const Lightcone__V1__NodeLogResponse *page,
                            struct err *err) {
    if (page->node != self->node) {
        return err_set(err, STATUS_UNAVAILABLE,
                       "another node responds at the address of node %" PRIu32, self->node);
    }
    if (page->disk_error[0] != '\0') {
        (void)snprintf(self->error, sizeof(self->error), "older lines are missing: %.200s",
                       page->disk_error);
    }
    // A gap would look like a period in which nothing happened.
    if (page->skipped) { drop_file(self); }
    const enum status st = self->file == NULL ? temp_file_open(&self->file, err) : STATUS_OK;
    if (st == STATUS_OK && page->lines.len > 0) {
        (void)fwrite(page->lines.data, 1, page->lines.len, self->file);
    }
    return st;
}

static enum status download(struct node_log *self, const struct node_target *node,
                            struct err *err) {
    Lightcone__V1__NodeLogRequest request = LIGHTCONE__V1__NODE_LOG_REQUEST__INIT;
    const size_t mark = arena_mark();
    do {
        const Lightcone__V1__NodeLogResponse *page =
            node_target_call(node, CALL_OF(NodeLog, &request, err));
        if (page == NULL) { return err->status; }
        const enum status st = add_page(self, page, err);
        request.cursor = page->next_cursor;
        arena_release(mark, NULL);
        if (st != STATUS_OK) { return st; }
    } while (request.cursor != 0);
    return temp_file_rewind(self->file, err);
}

void node_log_fetch(const struct node_target *node, struct node_log *out) {
    struct err err = {0};
    *out = (struct node_log){.node = node->id};
    out->status = download(out, node, &err);
    if (out->status == STATUS_OK) { return; }
    drop_file(out);
    (void)snprintf(out->error, sizeof(out->error), "%s", err.message);
}

struct fetch {
    const struct node_target *targets;
    struct node_log *items;
};

static void fetch_one(void *ctx, size_t index) {
    const struct fetch *fetch = ctx;
    node_log_fetch(&fetch->targets[index], &fetch->items[index]);
}

void node_logs_fetch(const struct node_targets *targets, struct node_logs *out) {
    out->items = mem_alloc_array(targets->count + 1, sizeof(out->items[0]));
    out->count = targets->count;
    parallel_for(out->count, fetch_one, &(struct fetch){targets->items, out->items});
}

void node_logs_deinit(struct node_logs *self) {
    for (size_t i = 0; i < self->count; i++) {
        drop_file(&self->items[i]);
    }
    mem_free(self->items);
    *self = (struct node_logs){0};
}

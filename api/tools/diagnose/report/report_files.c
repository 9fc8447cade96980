// SPDX-License-Identifier: Apache-2.0
#include "api/tools/diagnose/report/report.h"

#include <errno.h>
#include <fnmatch.h>
#include <fts.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { NODE_DIGITS_MAX = 9 };

struct visitor {
    void *ctx;
    report_files_fn visit;
    uint32_t node;
    struct err err;
};

static enum status visit_file(struct visitor *self, const char *path) {
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return err_set(&self->err, STATUS_IO, "%.150s: %s", path, strerror(errno));
    }
    const enum status st = self->visit(
        self->ctx, &(struct report_source){.name = path, .file = file, .node = self->node},
        &self->err);
    (void)fclose(file);
    return st;
}

static int by_name(const FTSENT **a, const FTSENT **b) {
    return strcmp((*a)->fts_name, (*b)->fts_name);
}

static bool contains(const char *directory, const char *name) {
    char path[PATH_MAX];
    return snprintf(path, sizeof(path), "%s/%s", directory, name) < PATH_MAX &&
           access(path, F_OK) == 0;
}

// Returns a pattern for the logs of a data directory or an extracted bundle, and otherwise NULL.
static const char *pattern_for(const char *directory) {
    if (contains(directory, "identity")) { return "events/*.log"; }
    return contains(directory, "manifest.json") && contains(directory, "report.json") ? "*/*.log"
                                                                                      : NULL;
}

static bool is_log(const FTSENT *entry, const char *root, const char *pattern) {
    const char *below = entry->fts_path + strlen(root);
    return entry->fts_info == FTS_F &&
           (pattern == NULL || fnmatch(pattern, below + (below[0] == '/'), 0) == 0);
}

static enum status visit_path(struct visitor *self, char *path) {
    const char *pattern = pattern_for(path);
    FTS *tree = fts_open((char *[]){path, NULL}, FTS_LOGICAL | FTS_NOCHDIR, by_name);
    if (tree == NULL) {
        return err_set(&self->err, STATUS_IO, "%.150s: %s", path, strerror(errno));
    }
    enum status st = STATUS_OK;
    for (FTSENT *entry = NULL; st == STATUS_OK && (entry = fts_read(tree)) != NULL;) {
        const bool named = entry->fts_level == FTS_ROOTLEVEL;
        if (entry->fts_info == FTS_D || entry->fts_info == FTS_DP) {
            if (!named && pattern == NULL) { (void)fts_set(tree, entry, FTS_SKIP); }
        } else if (named || is_log(entry, path, pattern)) {
            st = visit_file(self, entry->fts_path);
        }
    }
    (void)fts_close(tree);
    return st;
}

enum cli_exit report_files_each(struct cli *cli, void *ctx, report_files_fn visit) {
    for (size_t i = 0; i < cli->args.operand_count; i++) {
        struct visitor visitor = {.ctx = ctx, .visit = visit};
        char *path = cli->args.operands[i];
        const size_t digits = strspn(path, "0123456789");
        if (digits > 0 && digits <= NODE_DIGITS_MAX && path[digits] == '=' &&
            access(path, F_OK) != 0) {
            visitor.node = (uint32_t)strtoul(path, NULL, 10);
            path += digits + 1;
        }
        const struct report_source input = {
            .name = "standard input", .file = cli->in, .node = visitor.node};
        const enum status st =
            strcmp(path, "-") == 0 ? visit(ctx, &input, &visitor.err) : visit_path(&visitor, path);
        if (st != STATUS_OK) { return cli_fail_err(cli, &visitor.err, NULL); }
    }
    return CLI_OK;
}

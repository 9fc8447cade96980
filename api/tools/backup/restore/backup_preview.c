// SPDX-License-Identifier: Apache-2.0
// `backup restore --plan`: compares the source with the target, and writes nothing.
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/text.h"
#include "api/tools/backup/restore/backup_restore_internal.h"

#include <inttypes.h>

enum change { ADD, OVERWRITE, DELETE, CHANGE_COUNT };
static const char *const verbs[CHANGE_COUNT] = {"add", "overwrite", "delete"};

enum { KEYS_LISTED = 100 };

struct preview {
    struct cli *cli;
    const struct backup_restore *spec;
    const struct session *target;
    uint64_t counts[CHANGE_COUNT];
    json_t *keys[CHANGE_COUNT];  // the first ones
    struct backup_locks locks;
    struct backup_outbox outbox;
};

static void note_change(void *ctx, struct slice key, bool exists, bool remains) {
    struct preview *self = ctx;
    const enum change change = !remains ? DELETE : exists ? OVERWRITE : ADD;
    if (self->counts[change]++ >= KEYS_LISTED) { return; }
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    key_escape(&text, key);
    (void)json_array_append_new(self->keys[change], json_string(text_string(&text)));
    buf_deinit(&text);
}

static void print_text(const struct preview *self) {
    const struct backup_restore *spec = self->spec;
    FILE *out = self->cli->out;
    (void)fprintf(out, "plan: %s keyspace %s", self->target->keyspace != 0 ? "change" : "create",
                  spec->into);
    if (!backup_scope_is_all(&spec->range)) {
        (void)fprintf(out, ", prefix %s,", key_quote(backup_scope_start(&spec->range)));
    }
    (void)fprintf(out, " from %s as of %s\n", spec->of->keyspace,
                  text_format_timestamp(spec->of->timestamp, (char[TEXT_SIZE]){0}));
    for (size_t i = 0; i < CHANGE_COUNT; i++) {
        (void)fprintf(out, "rows to %s: %" PRIu64 "\n", verbs[i], self->counts[i]);
        for (size_t k = 0; k < json_array_size(self->keys[i]) && k < BACKUP_KEYS_PRINTED; k++) {
            (void)fprintf(out, "  %s\n", json_string_value(json_array_get(self->keys[i], k)));
        }
        if (self->counts[i] > BACKUP_KEYS_PRINTED) { (void)fprintf(out, "  ...\n"); }
    }
    (void)fprintf(out, "outbox messages to dead-letter: %" PRIu64 "\n", self->outbox.dead_letters);
    (void)fprintf(out, "outbox messages to requeue: %" PRIu64 "\n", self->outbox.requeued);
    backup_locks_print(&self->locks, out);
    (void)fprintf(out, "nothing was changed; omit --plan to restore\n");
}

static json_t *to_json(const struct preview *self) {
    const struct backup_restore *spec = self->spec;
    json_t *object = json_pack("{s:s,s:b,s:b}", "keyspace", spec->into, "plan", true, "in_place",
                               self->target->keyspace != 0);
    if (!backup_scope_is_all(&spec->range)) {
        key_add_json(self->cli, object, "prefix", backup_scope_start(&spec->range));
    }
    cli_json_string(object, "backup", spec->of->id[0] != '\0' ? spec->of->id : NULL);
    cli_json_timestamp(object, "timestamp", spec->of->timestamp);
    for (size_t i = 0; i < CHANGE_COUNT; i++) {
        json_t *change = json_pack("{s:O}", "keys", self->keys[i]);
        cli_json_u64(change, "rows", self->counts[i]);
        cli_json_set(object, verbs[i], change);
    }
    cli_json_u64(object, "dead_letters", self->outbox.dead_letters);
    cli_json_u64(object, "requeued", self->outbox.requeued);
    cli_json_u64(object, "locks", self->locks.marked);
    return object;
}

enum cli_exit backup_preview(struct cli *cli, const struct backup_restore *spec,
                             const struct session *target, bool foreign) {
    struct preview self = {cli, spec, target, .locks.timestamp = spec->of->timestamp};
    struct backup_diff diff = {cli, .to = target, .range = &spec->range, .locks = &self.locks};
    struct err err = {0};
    for (size_t i = 0; i < CHANGE_COUNT; i++) {
        self.keys[i] = json_array();
    }
    self.outbox = (struct backup_outbox){.target = target,
                                         .name = spec->into,
                                         .range = &spec->range,
                                         .timestamp = spec->of->timestamp,
                                         .undone_until = spec->keep_effects ? 0 : UINT64_MAX,
                                         .foreign = foreign,
                                         .only_counts = true};
    enum status st = backup_diff_preview(&diff, spec->rows, note_change, &self, &err);
    struct backup_pending saved = {.at = spec->of->timestamp};
    keyset_init(&saved.names);
    if (st == STATUS_OK && target->keyspace != 0 && !foreign && backup_outbox_is_exact(spec)) {
        st = backup_pending_add(&saved, spec->records, &err);
        self.outbox.saved = &saved;
    }
    if (st == STATUS_OK && target->keyspace != 0) { st = backup_outbox_undo(&self.outbox, &err); }
    keyset_deinit(&saved.names);
    if (st == STATUS_OK && spec->records != NULL && spec->inventory != NULL) {
        st = backup_outbox_count(&self.outbox, spec->records, &err);
    }
    if (st == STATUS_OK && cli->format == CLI_JSON) {
        cli_print_json(cli, to_json(&self));
    } else if (st == STATUS_OK) {
        print_text(&self);
    }
    for (size_t i = 0; i < CHANGE_COUNT; i++) {
        json_decref(self.keys[i]);
    }
    return st == STATUS_OK ? CLI_OK : cli_fail_err(cli, &err, NULL);
}

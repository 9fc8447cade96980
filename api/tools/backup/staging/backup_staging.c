// SPDX-License-Identifier: Apache-2.0
#include "api/tools/backup/staging/backup_staging.h"

#include "api/client/admin.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/operation.h"
#include "api/toolkit/session/retain.h"
#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/live/backup_live.h"
#include "dataplane/base/checksum.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define PREFIX "restoring-%.40s-"
enum { HASH_DIGITS = 8, NAME_KEPT = 40, CUTS_MAX = 4095, CUTS_SIZE_MAX = 900 << 10 };
// Release 0.5 adds IGNORED for --include-locks.
enum { SWAP = 1, IGNORED = 2, KEEP_EFFECTS = 4, REPLICAS = 8, RANGE = 64, OPTIONS_END = 128 };
enum { PIN_WAIT_MS = 3000 };

static uint32_t hash_of(const char *into, const char *source, uint64_t timestamp) {
    return (uint32_t)hash64(slice_from_string(into), hash64(slice_from_string(source), timestamp));
}

// The name is all that an unsealed keyspace stores, so the options of a replace are added to it.
static uint32_t number_of(const struct backup_restore *spec) {
    uint32_t number = hash_of(spec->into, spec->of->keyspace, spec->of->timestamp);
    if (spec->replace) {
        number += (uint32_t)(spec->swap * SWAP + spec->keep_effects * KEEP_EFFECTS) +
                  spec->replicas * REPLICAS;
    }
    return backup_scope_is_all(&spec->range) ? number : number + RANGE;
}

static size_t short_prefix(const char *target, char out[BACKUP_NAME_SIZE]) {
    return (size_t)snprintf(out, BACKUP_NAME_SIZE, "restoring-%.4s%08" PRIx32 "-", target,
                            hash_of(target, "", 0));
}

const char *backup_staging_begun(const json_t *unfinished, const struct backup_restore *spec) {
    for (void *it = json_object_iter((json_t *)unfinished); it != NULL;
         it = json_object_iter_next((json_t *)unfinished, it)) {
        const char *name = json_object_iter_key(it);
        const uint32_t rest = (uint32_t)strtoul(strrchr(name, '-') + 1, NULL, 16) - number_of(spec);
        if (rest == 0 || rest == IGNORED) { return name; }
    }
    return NULL;
}

enum status backup_staging_name(const struct session *session, const struct backup_restore *spec,
                                size_t region_size, char out[BACKUP_NAME_SIZE], struct err *err) {
    json_t *unfinished = backup_staging_list(session, spec->into, err);
    if (unfinished == NULL) { return err->status; }
    const char *begun = backup_staging_begun(unfinished, spec);
    size_t size = (size_t)snprintf(out, BACKUP_NAME_SIZE, PREFIX, spec->into);
    // The name of a home also needs room for "@" and its region.
    if (region_size > 0 && (strlen(spec->into) >= NAME_KEPT ||
                            size + HASH_DIGITS + 1 + region_size >= BACKUP_NAME_SIZE)) {
        size = short_prefix(spec->into, out);
    }
    (void)snprintf(out + size, BACKUP_NAME_SIZE - size, "%08" PRIx32, number_of(spec));
    if (begun != NULL) { memcpy(out + size, strrchr(begun, '-') + 1, HASH_DIGITS); }
    json_decref(unfinished);
    return STATUS_OK;
}

size_t backup_staging_split_keys(const struct backup_manifest *of, size_t copies,
                                 ProtobufCBinaryData *out) {
    size_t size = 0;
    size_t count = 0;
    for (size_t i = 0; i < of->cut_count; i++) {
        size += of->cuts[i]->size;
    }
    const size_t stride = 1 + copies * of->cut_count / (CUTS_MAX + 1) + 2 * (size / CUTS_SIZE_MAX);
    for (size_t i = stride - 1; i < of->cut_count; i += stride) {
        out[count++] = (ProtobufCBinaryData){of->cuts[i]->size, of->cuts[i]->data};
    }
    return count;
}

static bool is_named_for(const char *name, const char *target) {
    char prefix[BACKUP_NAME_SIZE];
    size_t size = (size_t)snprintf(prefix, sizeof(prefix), PREFIX, target);
    if (strchr(name, '@') != NULL &&
        (strlen(target) >= NAME_KEPT || strncmp(name, prefix, size) != 0)) {
        size = short_prefix(target, prefix);
    }
    return strncmp(name, prefix, size) == 0 && strcspn(name + size, "@") == HASH_DIGITS &&
           strspn(name + size, "0123456789abcdef") == HASH_DIGITS;
}

uint32_t backup_staging_source(const struct backup_manifest *of) {
    return (uint32_t)hash64(slice_from_string(of->cluster_id), of->keyspace_id);
}

static json_t *list_named(const struct session *session, const char *target, uint32_t retry_ms,
                          struct err *err) {
    ARENA_SCOPE;
    Lightcone__V1__KeyspaceListResponse *list =
        lookup_list(session, (struct lookup){.retry_ms = retry_ms}, err);
    if (list == NULL) { return NULL; }
    json_t *found = json_object();
    for (size_t i = 0; i < list->n_keyspaces; i++) {
        const Lightcone__V1__Keyspace *it = list->keyspaces[i];
        if (is_named_for(it->name, target)) {
            char name[BACKUP_NAME_SIZE];
            (void)json_object_set_new(found, backup_home_base(it->name, name),
                                      json_integer(shard_keyspace_serial(it->id)));
        }
    }
    return found;
}

json_t *backup_staging_list(const struct session *session, const char *target, struct err *err) {
    return list_named(session, target, CALL_RETRY_MS, err);
}

bool backup_staging_may_exist(const struct session *session, const struct backup_restore *spec) {
    json_t *unfinished = list_named(session, spec->into, 0, &(struct err){0});
    const bool may = unfinished == NULL || backup_staging_begun(unfinished, spec) != NULL;
    json_decref(unfinished);
    return may;
}

static enum status store_plan(const struct session *staging, const struct backup_plan *plan,
                              struct err *err) {
    ARENA_SCOPE;
    Lightcone__V1__KeyspaceFenceRequest request = LIGHTCONE__V1__KEYSPACE_FENCE_REQUEST__INIT;
    Lightcone__V1__KeyspaceFenceResponse *fence = NULL;
    struct backup_plan stored;
    struct buf note;
    buf_init(&note, TEXT_BUF_MAX);
    backup_plan_encode(plan, &note);
    request.keyspace_id = staging->keyspace;
    request.action = LIGHTCONE__V1__FENCE_ACTION__FENCE_ACTION_FENCE;
    request.restore = shard_restore_id(staging->keyspace);
    request.note = (ProtobufCBinaryData){note.size, note.data};
    enum status st = retain_fence(staging, &request, &fence, err);
    buf_deinit(&note);
    if (st != STATUS_OK) { return st; }
    st = backup_plan_decode(slice_make(fence->note.data, fence->note.len), &stored, err);
    if (st != STATUS_OK) { return st; }
    if ((stored.flags & BACKUP_PLAN_PREFIX) == 0 || stored.target != plan->target ||
        stored.source != plan->source) {
        return err_set(err, STATUS_FAILED_PRECONDITION,
                       "this restore was aborted, or was started for another keyspace");
    }
    // The staged messages are later read as of this fence.
    if (stored.pinned == 0 && fence->frozen < plan->timestamp) {
        return err_set(err, STATUS_CLOCK_AHEAD,
                       "the backup is ahead of the cluster's time: abort, and correct the clocks");
    }
    lc_set_restore(staging->client, request.restore, fence->run);
    return STATUS_OK;
}

enum status backup_staging_claim(const struct session *staging, const struct backup_scope *range,
                                 const struct backup_plan *plan, struct err *err) {
    struct backup_progress progress;
    enum status st = plan != NULL ? store_plan(staging, plan, err) : STATUS_OK;
    if (st == STATUS_OK) { st = backup_progress_read(staging, staging->keyspace, &progress, err); }
    if (st != STATUS_OK) { return st; }
    if (backup_scope_is_all(&progress.range)) {
        progress.range = *range;
        return backup_progress_write(staging, &progress, err);
    }
    if (!backup_scopes_equal(&progress.range, range)) {
        return err_set(err, STATUS_ALREADY_EXISTS, "this restore was started with another prefix");
    }
    return progress.filled
               ? err_set(err, STATUS_ALREADY_EXISTS, "another process has continued this restore")
               : STATUS_OK;
}

// Sets *out if the keyspace is fenced by a restore, or is a sealed staging keyspace.
static enum status look(const struct session *session, uint32_t keyspace,
                        struct backup_staging *out, struct err *err) {
    ARENA_SCOPE;
    Lightcone__V1__KeyspaceFenceRequest request = LIGHTCONE__V1__KEYSPACE_FENCE_REQUEST__INIT;
    Lightcone__V1__KeyspaceFenceResponse *fence = NULL;
    if (keyspace == 0 || shard_is_home(keyspace)) { return STATUS_OK; }
    request.keyspace_id = keyspace;
    enum status st = retain_fence(session, &request, &fence, err);
    if (st != STATUS_OK) { return st; }
    if (keyspace == session->keyspace ? fence->fenced
                                      : fence->restore == shard_restore_id(keyspace)) {
        // The staging keyspace of an in-place restore has the mode of its target.
        out->id = keyspace - shard_restore_id(keyspace) + fence->restore;
        st = backup_plan_decode(slice_make(fence->note.data, fence->note.len), &out->plan, err);
        out->sealed = out->plan.target != out->id;
        out->filling = keyspace != session->keyspace &&
                       (out->plan.flags & BACKUP_PLAN_PREFIX) != 0 &&
                       fence->decision == LIGHTCONE__V1__FENCE_DECISION__FENCE_DECISION_NONE;
        // A restore into new homes has only paused this keyspace.
        if (shard_is_home(out->plan.target)) { *out = (struct backup_staging){0}; }
    }
    return st;
}

static int by_age(const void *left, const void *right) {
    const uint32_t a = shard_restore_id((*(Lightcone__V1__Keyspace *const *)left)->id);
    const uint32_t b = shard_restore_id((*(Lightcone__V1__Keyspace *const *)right)->id);
    return (a > b) - (a < b);
}

// Sorts strict keyspaces among the ordinary ones, oldest first. Homes stay last.
static Lightcone__V1__KeyspaceListResponse *list_by_age(const struct session *session,
                                                        enum call_freshness freshness,
                                                        struct err *err) {
    Lightcone__V1__KeyspaceListResponse *list =
        CALL(session, KeyspaceList, NULL, err, CALL_RETRY, .freshness = freshness);
    if (list != NULL && list->n_keyspaces > 1) {
        qsort(list->keyspaces, list->n_keyspaces, sizeof(Lightcone__V1__Keyspace *), by_age);
    }
    return list;
}

static enum status search(const struct session *target, const char *name,
                          enum call_freshness freshness, struct backup_staging *out,
                          struct err *err) {
    ARENA_SCOPE;
    *out = (struct backup_staging){0};
    enum status st = look(target, target->keyspace, out, err);
    if (st != STATUS_OK) { return st; }
    Lightcone__V1__KeyspaceListResponse *list = list_by_age(target, freshness, err);
    if (list == NULL) { return err->status; }
    for (size_t i = list->n_keyspaces; i > 0 && st == STATUS_OK; i--) {
        const Lightcone__V1__Keyspace *it = list->keyspaces[i - 1];
        if (!out->sealed && is_named_for(it->name, name)) {
            struct backup_staging found = {.id = it->id};
            st = look(target, it->id, &found, err);
            // A truncated name may belong to another target.
            const bool fits =
                found.sealed ? found.plan.target == target->keyspace
                             : out->id == 0 && (strlen(name) < NAME_KEPT || shard_is_home(it->id));
            if (fits) { *out = found; }
        }
        if (it->id == out->id) { (void)backup_home_base(it->name, out->name); }
    }
    if (st == STATUS_OK && out->name[0] != '\0' && (out->plan.flags & BACKUP_PLAN_PREFIX) != 0) {
        st = backup_progress_read(target, out->id, &out->progress, err);
        out->filling &= !out->progress.filled;
    }
    return st;
}

// A sealed restore is found without the catalog's quorum, so that its fence can be lifted.
enum status backup_staging_find(const struct session *target, const char *name,
                                struct backup_staging *out, struct err *err) {
    const enum status st = search(target, name, CALL_MAY_BE_STALE, out, err);
    if (st != STATUS_OK) { return st; }
    if (out->sealed && (out->name[0] != '\0' || lookup_is_deleted(target, out->id))) { return st; }
    return search(target, name, CALL_NEEDS_FRESH, out, err);
}

// The pin of --from live has its timestamp as its id.
static void match_pins(const Lightcone__V1__ShardRetainResponse *shard, uint32_t staging,
                       const char *staging_name, struct backup_unfinished *out) {
    char name[BACKUP_NAME_SIZE];
    const char *dash = strrchr(backup_home_base(staging_name, name), '-');
    if (dash == NULL) { return; }  // it was deleted, and then restored under another name
    const uint32_t number = (uint32_t)strtoul(dash + 1, NULL, 16);
    struct backup_restore *spec = &out->spec;
    for (size_t i = 0; i < shard->n_pins; i++) {
        const uint32_t options = number - hash_of(spec->into, out->source, shard->pins[i]->id);
        if (options >= OPTIONS_END) { continue; }
        out->has_range = (options & RANGE) != 0;
        out->staging = staging;
        out->timestamp = shard->pins[i]->id;
        spec->swap |= (options & SWAP) != 0;
        spec->keep_effects |= (options & KEEP_EFFECTS) != 0;
        if (spec->replicas == 0) { spec->replicas = options % RANGE / REPLICAS; }
    }
}

static enum status adopt_range(const struct session *session, struct backup_unfinished *out,
                               struct err *err) {
    struct backup_progress progress = {0};
    const enum status st =
        out->has_range ? backup_progress_read(session, out->staging, &progress, err) : STATUS_OK;
    if (st != STATUS_OK) { return st; }
    const bool is_lost = out->has_range && backup_scope_is_all(&progress.range);
    if (backup_scope_is_all(&out->spec.range)) {
        out->spec.range = progress.range;
        return is_lost ? err_set(err, STATUS_FAILED_PRECONDITION,
                                 "the unfinished restore has a prefix: repeat it with --prefix")
                       : STATUS_OK;
    }
    return is_lost || backup_scopes_equal(&out->spec.range, &progress.range)
               ? STATUS_OK
               : err_set(err, STATUS_ALREADY_EXISTS,
                         "--prefix cannot change during a restore: omit it, or use --abort");
}

enum status backup_staging_find_live(const struct session *source, struct backup_unfinished *out,
                                     struct err *err) {
    ARENA_SCOPE;
    Lightcone__V1__ShardRetainRequest request = LIGHTCONE__V1__SHARD_RETAIN_REQUEST__INIT;
    request.keyspace_id = source->keyspace;
    Lightcone__V1__ShardRetainResponse *shard =
        CALL(source, ShardRetain, &request, err, CALL_RETRY);
    if (shard == NULL) { return err->status; }
    Lightcone__V1__KeyspaceListResponse *list = list_by_age(source, CALL_NEEDS_FRESH, err);
    for (size_t i = list != NULL ? list->n_keyspaces : 0; i > 0 && out->staging == 0; i--) {
        const Lightcone__V1__Keyspace *it = list->keyspaces[i - 1];
        if (is_named_for(it->name, out->spec.into)) { match_pins(shard, it->id, it->name, out); }
    }
    return out->staging != 0 ? adopt_range(source, out, err) : err->status;
}

static uint64_t find_pin_in(const struct session *session, const Lightcone__V1__Keyspace *source,
                            const char *target, const struct backup_staging *staging) {
    ARENA_SCOPE;
    Lightcone__V1__ShardRetainRequest request = LIGHTCONE__V1__SHARD_RETAIN_REQUEST__INIT;
    struct backup_unfinished found = {source->name, .spec.into = target};
    request.keyspace_id = source->id;
    const Lightcone__V1__ShardRetainResponse *shard =
        CALL(session, ShardRetain, &request, NULL, .timeout_ms = PIN_WAIT_MS);
    if (shard != NULL) { match_pins(shard, staging->id, staging->name, &found); }
    return found.timestamp;
}

// An active-active keyspace has an entry for each home.
static void move_to_front(Lightcone__V1__KeyspaceListResponse *list, const char *name) {
    for (size_t i = 0, front = 0; i < list->n_keyspaces; i++) {
        char base[BACKUP_NAME_SIZE];
        Lightcone__V1__Keyspace *it = list->keyspaces[i];
        if (strcmp(backup_home_base(it->name, base), name) == 0) {
            list->keyspaces[i] = list->keyspaces[front];
            list->keyspaces[front++] = it;
        }
    }
}

// The name has only a hash of the source, so every keyspace is tried, beginning with the target.
struct backup_live_pin backup_staging_find_pin(const struct session *session, const char *target,
                                               const struct backup_staging *staging) {
    ARENA_SCOPE;
    struct backup_live_pin pin = {0};
    Lightcone__V1__KeyspaceListResponse *list =
        staging->name[0] != '\0' ? CALL(session, KeyspaceList, NULL, NULL, CALL_RETRY) : NULL;
    if (list == NULL) { return pin; }
    move_to_front(list, target);
    for (size_t i = 0; i < list->n_keyspaces && pin.id == 0; i++) {
        pin.id = find_pin_in(session, list->keyspaces[i], target, staging);
        pin.keyspace = list->keyspaces[i]->id;
        (void)backup_home_base(list->keyspaces[i]->name, pin.name);
    }
    return pin.id != 0 ? pin : (struct backup_live_pin){0};
}

static bool has_same_read_fields(const json_t *a, const json_t *b) {
    return strcmp(backup_json_text(a, "read_regions"), backup_json_text(b, "read_regions")) == 0 &&
           backup_json_number(a, "max_read_age_ms") == backup_json_number(b, "max_read_age_ms");
}

enum status backup_staging_check_policy(const struct session *staging, const json_t *definition,
                                        struct err *err) {
    static const char *const fields[] = {"regions", "leaders", "survive"};
    const json_t *wanted = json_object_get(definition, "policy");
    json_t *present = NULL;
    if (wanted == NULL) { return STATUS_OK; }
    enum status st = backup_definition_read(staging, &present, err);
    for (size_t i = 0; i < sizeof(fields) / sizeof(fields[0]) && st == STATUS_OK; i++) {
        const char *has = backup_json_text(json_object_get(present, "policy"), fields[i]);
        if (strcmp(has, backup_json_text(wanted, fields[i])) == 0) { continue; }
        st = err_set(
            err, STATUS_FAILED_PRECONDITION,
            "the staging keyspace has the policy --%s %.50s instead of %.50s: alter it, or use "
            "--ignore-policy",
            fields[i], has, backup_json_text(wanted, fields[i]));
    }
    if (st == STATUS_OK && !has_same_read_fields(json_object_get(present, "policy"), wanted)) {
        st = err_set(err, STATUS_FAILED_PRECONDITION,
                     "the staging keyspace has a different --read-regions or --max-read-age: "
                     "alter it, or use --ignore-policy");
    }
    json_decref(present);
    return st;
}

enum status backup_staging_delete(const struct session *session,
                                  const struct backup_staging *staging, const char *new_name,
                                  struct err *err) {
    Lightcone__V1__KeyspaceRetireRequest request = LIGHTCONE__V1__KEYSPACE_RETIRE_REQUEST__INIT;
    char by[OPERATION_BY_SIZE];
    operation_name_operator(by);
    request.keyspace = (char *)staging->name;  // spares a copy that was undeleted meanwhile
    request.keyspace_id = staging->id;
    request.new_name = (char *)new_name;
    request.force = true;  // no client writes to an unreachable staging home
    request.by = by;
    const enum status st =
        call_status(session, &(struct call){"KeyspaceDelete", &request.base, err, CALL_RETRY});
    return st == STATUS_NOT_FOUND ? STATUS_OK : st;
}

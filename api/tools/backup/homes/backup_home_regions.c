// SPDX-License-Identifier: Apache-2.0
#include "api/tools/backup/format/backup_format.h"
#include "api/tools/backup/homes/backup_homes.h"
#include "api/tools/backup/live/backup_live.h"
#include "api/tools/backup/staging/backup_staging.h"

#include <string.h>

static void add_region(struct backup_homes *out, struct slice region) {
    struct backup_home home = {0};
    (void)snprintf(home.region, sizeof(home.region), "%.*s", (int)region.size,
                   (const char *)region.data);
    if (out->count < SHARD_HOME_NUMBERS && backup_home_in(out, home.region) == NULL) {
        out->items[out->count++] = home;
    }
}

static void split_list(const char *list, struct backup_homes *out) {
    for (;; list += strcspn(list, ",") + 1) {
        add_region(out, slice_make(list, strcspn(list, ",")));
        if (strchr(list, ',') == NULL) { return; }
    }
}

static bool has_live_node(const Lightcone__V1__NodeListResponse *nodes, const char *region) {
    for (size_t i = 0; i < nodes->n_nodes; i++) {
        const Lightcone__V1__Node *it = nodes->nodes[i];
        if (strcmp(it->region, region) == 0 &&
            (it->state == LIGHTCONE__V1__NODE_STATE__NODE_STATE_LIVE ||
             it->state == LIGHTCONE__V1__NODE_STATE__NODE_STATE_DRAINED)) {
            return true;
        }
    }
    return false;
}

static enum status keep_live(struct cli *cli, const Lightcone__V1__NodeListResponse *nodes,
                             const struct backup_restore *spec, const struct backup_homes *wanted,
                             struct backup_homes *out) {
    for (size_t i = 0; i < wanted->count; i++) {
        const char *region = wanted->items[i].region;
        if (has_live_node(nodes, region)) { add_region(out, slice_from_string(region)); }
    }
    for (size_t i = 0; i < wanted->count && out->count > 0; i++) {
        if (backup_home_in(out, wanted->items[i].region) != NULL) { continue; }
        cli_warn(cli,
                 "warning: region %s has no live node, so %s gets no home there; add one later "
                 "with `lightcone keyspace alter %s --homes`",
                 wanted->items[i].region, spec->into, spec->into);
    }
    if (out->count > 0) { return STATUS_OK; }
    for (size_t i = 0; i < nodes->n_nodes && spec->ignore_policy; i++) {
        const char *region = nodes->nodes[i]->region;
        if (region[0] != '\0' && out->count < SHARD_HOMES_MAX && has_live_node(nodes, region)) {
            add_region(out, slice_from_string(region));
        }
    }
    if (out->count == 0 && spec->ignore_policy) {
        cli_warn(cli, "warning: the cluster has no regions, so %s becomes an ordinary keyspace",
                 spec->into);
    }
    return spec->ignore_policy ? STATUS_OK : STATUS_FAILED_PRECONDITION;
}

// An ordinary keyspace that is confined to regions must not spread to those of the target.
static enum status check_confined(const struct backup_restore *spec, struct err *err) {
    const char *regions =
        backup_json_text(json_object_get(spec->of->definition, "policy"), "regions");
    if (shard_is_home(spec->of->keyspace_id) || spec->ignore_policy || regions[0] == '\0' ||
        strcmp(regions, "any") == 0) {
        return STATUS_OK;
    }
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "the source has --regions %.60s: choose the homes with --homes, or use "
                   "--ignore-policy",
                   regions);
}

// A single home is copied into a keyspace without homes, unless it is to take its own name.
static bool is_active_active(const struct backup_restore *spec, uint32_t target) {
    char name[BACKUP_NAME_SIZE];
    if (shard_is_home(target)) { return true; }
    if (spec->strict || shard_is_strict(target)) { return false; }
    return shard_is_home(spec->of->keyspace_id) &&
           (spec->all_homes ||
            (target == 0 && strcmp(spec->into, backup_home_target(spec->of, name)) == 0));
}

enum status backup_home_regions(struct cli *cli, const struct session *session,
                                const struct backup_restore *spec, struct backup_homes *out,
                                struct err *err) {
    ARENA_SCOPE;
    const char *given = args_text(&cli->args, "homes");
    struct backup_homes wanted = {0};
    uint32_t target = 0;
    *out = wanted;
    enum status st = lookup_keyspace(session, spec->into, &target, err);
    if (st == STATUS_OK && given != NULL && (!spec->all || shard_is_home(spec->of->keyspace_id))) {
        split_list(given, out);
        return STATUS_OK;
    }
    if (st != STATUS_OK || !is_active_active(spec, target)) { return st; }
    st = check_confined(spec, err);
    if (st == STATUS_OK && shard_is_home(target)) {
        st = backup_home_list(session, spec->into, &wanted, err);
    } else {
        backup_home_saved(spec, &wanted);
    }
    if (st != STATUS_OK) { return st; }
    Lightcone__V1__NodeListResponse *nodes = CALL(session, NodeList, NULL, err, CALL_RETRY);
    if (nodes == NULL) { return err->status; }
    st = keep_live(cli, nodes, spec, &wanted, out);
    if (st == STATUS_OK) { return st; }
    return err_set(err, st,
                   "no region of keyspace %s has a live node: choose its homes with --homes, or "
                   "use all regions with --ignore-policy",
                   spec->into);
}

// SPDX-License-Identifier: Apache-2.0
// Which keyspace had a name at a time, when the evidence is incomplete.
#include "api/toolkit/base/text.h"
#include "api/tools/backup/format/backup_format.h"
#include "tests/lib/test.h"

#include <stdint.h>
#include <string.h>

#define BACKUP(id, name, time) \
    { .cluster_id = "c1", .keyspace_id = (id), .keyspace = "" name, .timestamp = (time) }

// Snapshots are JSON with single quotes.
struct evidence {
    struct backup_manifest backups[5];
    const char *before;
    const char *after;
    const char *cluster;
};

static json_t *parse(const char *text) {
    char quoted[512];
    if (text == NULL) { return NULL; }
    (void)snprintf(quoted, sizeof(quoted), "%s", text);
    for (char *at = quoted; (at = strchr(at, '\'')) != NULL;) {
        *at = '"';
    }
    json_t *json = json_loads(quoted, 0, NULL);
    assert_non_null(json);
    return json;
}

// `expected` has "ID=NAME" for each keyspace that is not deleted, with "?" if that is uncertain,
// and "!" if it is ambiguous.
static void check(struct evidence *evidence, uint64_t at, const char *expected) {
    struct backup_inventory inventory = {.items = evidence->backups};
    struct backup_snapshots snapshots = {parse(evidence->before), .after = parse(evidence->after)};
    json_t *cluster = parse(evidence->cluster);
    struct backup_names names;
    struct buf text;
    while (evidence->backups[inventory.count].keyspace_id != 0) {
        inventory.count++;
    }
    backup_names_at(&(struct backup_name_sources){&inventory, "c1", &snapshots, cluster}, at,
                    &names);
    buf_init(&text, TEXT_BUF_MAX);
    for (const struct backup_name *it = names.items; it < names.items + names.count; it++) {
        if (it->deleted) { continue; }
        text_addf(&text, "%s%u=%s%s", text.size > 0 ? " " : "", it->id, it->name,
                  it->ambiguous ? "!" : (it->uncertain ? "?" : ""));
    }
    assert_string_equal(text_string(&text), expected);
    buf_deinit(&text);
    backup_names_deinit(&names);
    backup_snapshots_deinit(&snapshots);
    json_decref(cluster);
}

TEST(test_manifests_alone_give_a_name_to_its_latest_keyspace) {
    struct evidence evidence = {
        .backups = {BACKUP(1, "a", 10), BACKUP(2, "a", 20), BACKUP(2, "b", 30)}};
    check(&evidence, 15, "1=a");
    check(&evidence, 25, "2=a?");
    evidence.cluster = "{'timestamp':30,'keyspaces':[{'id':2,'name':'b'}],"
                       "'missing':[{'id':3,'name':'c'}]}";
    check(&evidence, 35, "2=b 3=c");
}

TEST(test_a_later_snapshot_dates_its_changes) {
    struct evidence evidence = {
        .before = "{'timestamp':10,'keyspaces':[{'id':1,'name':'a'},{'id':2,'name':'b'}]}",
        .after = "{'timestamp':90,'keyspaces':[{'id':1,'name':'a','deleted':true,'since':20},"
                 "{'id':2,'name':'a','since':30},{'id':3,'name':'b','since':40}]}"};
    check(&evidence, 19, "1=a 2=b");
    check(&evidence, 20, "2=b");
    check(&evidence, 30, "2=a");
    check(&evidence, 40, "2=a 3=b");
}

// Below cluster version 12 renames have no time, and neither has an erasure.
TEST(test_an_undated_change_is_uncertain_only_while_unobserved) {
    struct evidence evidence = {
        .before = "{'timestamp':10,'keyspaces':[{'id':1,'name':'a'},{'id':2,'name':'b'},"
                  "{'id':3,'name':'c'}]}",
        .after = "{'timestamp':90,'unchanged_until':50,"
                 "'keyspaces':[{'id':1,'name':'x'},{'id':3,'name':'c'}]}"};
    check(&evidence, 50, "1=a 2=b 3=c");
    check(&evidence, 51, "1=a! 2=b! 3=c");
}

// a becomes tmp, b becomes a at 30, and tmp becomes b at 40.
TEST(test_an_unobserved_name_is_not_shared) {
    struct evidence evidence = {
        .before = "{'timestamp':10,'keyspaces':[{'id':1,'name':'a'},{'id':2,'name':'b'}]}",
        .after = "{'timestamp':90,'keyspaces':[{'id':1,'name':'b','since':40},"
                 "{'id':2,'name':'a','since':30}]}"};
    check(&evidence, 35, "1=b? 2=a");
}

TEST(test_a_backup_does_not_backdate_a_rename) {
    struct evidence evidence = {
        .backups = {BACKUP(1, "b", 20)},
        .before = "{'timestamp':10,'keyspaces':[{'id':1,'name':'a'}]}",
        .after = "{'timestamp':90,'keyspaces':[{'id':1,'name':'b','since':40}]}"};
    check(&evidence, 30, "1=a");
    evidence.after = NULL;
    check(&evidence, 30, "1=b");
}

// Regression: after two unobserved renames, the first name seemed to last until the second.
TEST(test_a_missed_rename_is_ambiguous_while_unobserved) {
    struct evidence evidence = {
        .before = "{'timestamp':10,'confirmed_until':15,"
                  "'keyspaces':[{'id':1,'name':'a','since':5},{'id':2,'name':'x','since':6}]}",
        .after = "{'timestamp':90,'keyspaces':[{'id':1,'name':'c','since':40,'previous':20},"
                 "{'id':2,'name':'y','since':50,'previous':6}]}"};
    check(&evidence, 15, "1=a 2=x");
    check(&evidence, 16, "1=a! 2=x");
    check(&evidence, 39, "1=a! 2=x");
    check(&evidence, 40, "1=c 2=x");
    evidence.backups[0] = (struct backup_manifest)BACKUP(1, "b", 25);
    check(&evidence, 30, "1=b 2=x");
}

TEST(test_without_stamps_any_change_may_be_a_rename) {
    struct evidence evidence = {
        .before = "{'timestamp':10,'unstamped':true,"
                  "'keyspaces':[{'id':1,'name':'a','version':1},{'id':2,'name':'b','version':2}]}",
        .after = "{'timestamp':90,"
                 "'keyspaces':[{'id':1,'name':'a','version':6},{'id':2,'name':'b','version':2}]}"};
    check(&evidence, 50, "1=a? 2=b");
    evidence.after =
        "{'timestamp':90,"
        "'keyspaces':[{'id':1,'name':'a','version':6},{'id':2,'name':'b','version':5}]}";
    check(&evidence, 50, "1=a! 2=b!");
}

TEST(test_later_manifests_reveal_a_migration) {
    struct evidence evidence = {.backups = {BACKUP(1, "a", 10), BACKUP(2, "b", 10),
                                            BACKUP(1, "old", 30), BACKUP(2, "a", 30)}};
    check(&evidence, 20, "1=a! 2=b!");
    check(&evidence, 30, "1=old 2=a");
}

// SPDX-License-Identifier: Apache-2.0
// What operators did that discards data or overrides a safeguard. Each action is one log line.
#include "api/tools/diagnose/report/report_internal.h"

#include <string.h>

#define UNCONFIRMED(action, what)                                      \
    {                                                                  \
        "admin.unconfirmed", "action", action,                         \
            "a request to " what " failed, but may have taken effect." \
    }

// The first match counts. In a text, {NAME} stands for that field of the line.
static const struct action {
    const char *event;
    const char *field;  // must have `value`; NULL = any line
    const char *value;
    const char *text;
} actions[] = {
    {"keyspace.homes_changed", "forced", "1",
     "the homes of keyspace {keyspace} were set to {homes} by force. The unreplicated commits and "
     "outbox messages of a removed home are missing."},
    {"keyspace.homes_changed", .text = "the homes of keyspace {keyspace} were set to {homes}."},
    {"home.removed", "kept", "1",
     "the home of keyspace {keyspace} in {region} was removed by force. Until it is erased, "
     "`keyspace restore` recovers its commits."},
    {"home.removed", .text = "the home of keyspace {keyspace} in {region} was removed and erased."},
    {"home.restored", .text = "the removed home of keyspace {keyspace} in {region} was restored."},
    {"home.erased", .text = "the removed home of keyspace {keyspace} in {region} was erased, with "
                            "any commits that only it had."},
    {"home.stock_inherited",
     .text = "the stock of keyspace {keyspace} in {region} went to {heir}. What {region} had sold "
             "without {heir} knowing can be sold twice."},
    {"keyspace.deleted", .text = "keyspace {keyspace} was deleted."},
    {"keyspace.restored", .text = "the deletion of keyspace {keyspace} was undone."},
    {"keyspace.erased",
     .text = "the deleted keyspace {keyspace} (id {id}) was erased permanently."},
    {"keyspace.renamed", "replaces", "1",
     "keyspace {keyspace} was swapped in as {name}. A keyspace that had this name was deleted."},
    {"keyspace.renamed", .text = "keyspace {keyspace} was renamed to {name}."},
    {"keyspace.retention_changed",
     .text = "the retention of keyspace {keyspace} was set to {retention_ms}."},
    {"keyspace.restore", "step", "finished",
     "keyspace {keyspace} was restored in place, which undid the commits after the restored time."},
    {"keyspace.restore", "step", "aborted",
     "the in-place restore of keyspace {keyspace} was aborted."},
    {"keyspace.restore", "step", "began",
     "keyspace {keyspace} was fenced for an in-place restore."},
    {"topic.deleted", "forced", "1",
     "topic {topic} of keyspace {keyspace} was deleted by force, with any messages that it had."},
    {"topic.deleted", .text = "topic {topic} of keyspace {keyspace} was deleted."},
    {"outbox.discarded", .text = "outbox messages of keyspace {keyspace} were discarded: {count}."},
    {"shard.unsafe_recovery",
     .text = "shard {shard} was recovered unsafely from node {survivor}. Commits that this node "
             "lacked are lost."},
    {"cluster.unsafe_recovery",
     .text = "the cluster was recovered unsafely from node {survivor}. Commits that no survivor "
             "had are lost."},
    {"node.abandoned", .text = "node {subject} was declared lost, and decommissioned by force."},
    {"operations.node", "to", "decommissioned", "node {subject} was decommissioned."},
    {"node.log.rebuilt", .text = "a Raft log was rebuilt unsafely. Unflushed commits are lost."},
    {"node.clock.trusted", .text = "a node was told to trust its own clock."},
    UNCONFIRMED("delete", "delete keyspace {keyspace}"),
    UNCONFIRMED("undelete", "undelete keyspace {keyspace}"),
    UNCONFIRMED("erase", "erase keyspace {keyspace}"),
    UNCONFIRMED("rename", "rename keyspace {keyspace}"),
    UNCONFIRMED("swap", "swap in keyspace {keyspace}"),
    UNCONFIRMED("retention", "change the retention of keyspace {keyspace}"),
    UNCONFIRMED("homes", "change the homes of keyspace {keyspace}"),
    UNCONFIRMED("restore", "begin or end an in-place restore of keyspace {keyspace}"),
    UNCONFIRMED("topic", "delete a topic of keyspace {keyspace}"),
    UNCONFIRMED("discard", "discard outbox messages of keyspace {keyspace}"),
    UNCONFIRMED("recover", "run an unsafe recovery"),
};

static const struct action *find_action(const struct report_line *line) {
    for (const struct action *it = actions; it < actions + sizeof(actions) / sizeof(actions[0]);
         it++) {
        if (slice_equal(line->event, slice_from_string(it->event)) &&
            (it->field == NULL || report_line_has(line->fields, it->field, it->value))) {
            return it;
        }
    }
    return NULL;
}

bool report__is_action(const struct report_line *line) {
    return find_action(line) != NULL;
}

static void add_value(struct buf *text, const json_t *entry, struct slice fields, const char *key) {
    if (strcmp(key, "keyspace") == 0) {
        text_add_string(text, report__string(entry, key));
    } else if (strcmp(key, "id") == 0) {
        text_add(text, report_line_field(fields, "keyspace"));
    } else if (strcmp(key, "retention_ms") == 0) {
        text_add_string(text, REPORT_DURATION(report_line_number(fields, key) * 1000));
    } else {
        text_add(text, report_line_field(fields, key));
    }
}

static json_t *describe(const struct action *action, const json_t *entry, struct slice fields) {
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    const char *rest = action->text;
    for (const char *open; (open = strchr(rest, '{')) != NULL;) {
        const char *close = strchr(open, '}');
        char key[TEXT_SIZE];
        (void)snprintf(key, sizeof(key), "%.*s", (int)(close - open - 1), open + 1);
        text_add(&text, slice_make(rest, (size_t)(open - rest)));
        add_value(&text, entry, fields, key);
        rest = close + 1;
    }
    text_add_string(&text, rest);
    const char *by = report__string(entry, "by");
    if (by[0] != '\0') { text_addf(&text, " Requested by %s.", by); }
    json_t *sentence = report__sentence("%s", text_string(&text));
    buf_deinit(&text);
    return sentence;
}

// Some events give the keyspace's id, and others its name. A restore renames its staging keyspace
// when it deletes it, so the name in the line overrides the latest one.
static void set_keyspace(const struct report *self, json_t *entry, const struct report_fact *fact,
                         struct slice event) {
    static const char *const by_id[] = {"keyspace.deleted", "keyspace.restored", "keyspace.erased",
                                        "keyspace.restore", "admin.unconfirmed"};
    for (size_t i = 0; i < sizeof(by_id) / sizeof(by_id[0]); i++) {
        if (!slice_equal(event, slice_from_string(by_id[i]))) { continue; }
        const int64_t id = report__number(fact->line, "keyspace");
        if (id != 0) { report__set_keyspace(self, entry, id); }
        (void)report__copy_field(entry, "keyspace", fact->line, "name");
        return;
    }
    (void)report__copy_field(entry, "keyspace", fact->line, "keyspace");
}

json_t *report__actions(struct report *self) {
    struct report_facts *facts = &self->facts[REPORT_ACTION];
    json_t *list = json_array();
    REPORT_SORT(*facts, report__by_start);
    REPORT_EACH (fact, *facts) {
        struct report_line line;
        if (!report__in_window(self, fact->at, fact->at) ||
            !report_line_parse(slice_from_string(fact->line), &line) || !report__is_action(&line)) {
            continue;
        }
        json_t *entry = report__add_entry(list, 'A', "action", fact);
        (void)report__copy_field(entry, "event", fact->line, "event");
        (void)report__copy_field(entry, "by", fact->line, "by");
        set_keyspace(self, entry, fact, line.event);
        (void)json_object_set_new(entry, "text", describe(find_action(&line), entry, line.fields));
    }
    if (facts->rank_limit <= self->to) {
        report__note(
            self,
            report__sentence("operator actions from %s on are not listed. Use --from to see them.",
                             REPORT_TIME(facts->rank_limit)));
    }
    return list;
}

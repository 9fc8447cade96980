// SPDX-License-Identifier: Apache-2.0
// The catalogue names the topics, and the leaders count what waits. Topics whose shards cannot
// count are listed without figures.
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/admin_json.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/columns.h"

#include <inttypes.h>
#include <string.h>

static void add_keys(struct buf *text, uint64_t count, const char *state) {
    if (count > 0) {
        text_addf(text, "%s%" PRIu64 " %s", text->size > 0 ? ", " : "", count, state);
    }
}

static void describe(struct columns *out, const Lightcone__V1__Topic *topic,
                     const Lightcone__V1__TopicTally *tally, const char *why_not) {
    admin_json_describe(out, &topic->base);
    if (tally == NULL) {
        cli_json_string(out->json, "not_counted", why_not);
        return;
    }
    columns_fields(out, tally,
                   "effects[WAITING:count] bytes[SIZE:size] oldest_age_us dead[DEAD:count] "
                   "consumers[CONSUMERS] keys_ready keys_sent keys_not_due keys_parked reason");
    columns_cell(out, "OLDEST", "%s",
                 tally->effects == 0
                     ? "-"
                     : units_format_duration(tally->oldest_age_us * 1000, (char[TEXT_SIZE]){0}));
    struct buf keys;
    buf_init(&keys, TEXT_BUF_MAX);
    if (topic->paused) { text_add_string(&keys, "paused"); }
    add_keys(&keys, tally->keys_ready, "ready");
    add_keys(&keys, tally->keys_sent, "sent");
    add_keys(&keys, tally->keys_not_due, "not due");
    add_keys(&keys, tally->keys_parked, "parked");
    if (tally->reason[0] != '\0') { text_addf(&keys, ": %s", tally->reason); }
    columns_bytes(out, "KEYS|-", NULL, buf_slice(&keys));
    buf_deinit(&keys);
}

static const Lightcone__V1__TopicTally *find_tally(
    const Lightcone__V1__OutboxTallyResponse *tallies, const char *topic) {
    for (size_t i = 0; tallies != NULL && i < tallies->n_topics; i++) {
        if (strcmp(tallies->topics[i]->topic, topic) == 0) { return tallies->topics[i]; }
    }
    return NULL;
}

static bool begins_keyspace(const Lightcone__V1__TopicListResponse *list, size_t index) {
    return index == 0 ||
           strcmp(list->topics[index]->keyspace, list->topics[index - 1]->keyspace) != 0;
}

// Counts all keyspaces at once, and returns a reply for each, in the order of the list.
static const struct call_reply *tally_keyspaces(struct cli *cli,
                                                const Lightcone__V1__TopicListResponse *list) {
    struct call_reply *replies = arena_alloc(list->n_topics, sizeof(*replies));
    size_t count = 0;
    for (size_t i = 0; i < list->n_topics; i++) {
        if (!begins_keyspace(list, i)) { continue; }
        Lightcone__V1__OutboxTallyRequest *request = arena_alloc(1, sizeof(*request));
        lightcone__v1__outbox_tally_request__init(request);
        request->keyspace = list->topics[i]->keyspace;
        replies[count++].request = &request->base;
    }
    call_each(cli->session, CALL_OF(OutboxTally, NULL, NULL), replies, count);
    return replies;
}

static enum cli_exit print(struct cli *cli, const Lightcone__V1__TopicListResponse *list) {
    const struct call_reply *reply = tally_keyspaces(cli, list);
    struct columns *out = columns_create(cli);
    out->missing = "?";
    enum cli_exit exit = CLI_OK;
    for (size_t i = 0; i < list->n_topics; i++) {
        const Lightcone__V1__Topic *topic = list->topics[i];
        reply += i > 0 && begins_keyspace(list, i);
        const Lightcone__V1__TopicTally *tally = find_tally(reply->response, topic->name);
        const char *why_not = reply->response == NULL
                                  ? reply->err.message
                                  : "the user may not count this topic, or it was just deleted";
        describe(columns_row(out), topic, tally, why_not);
        if (tally != NULL) { continue; }
        cli_warn_always(cli, "cannot count the messages of topic %s in %s: %s", topic->name,
                        topic->keyspace, why_not);
        exit = CLI_PARTIAL;
    }
    columns_show(out, "topics", NULL,
                 "KEYSPACE, TOPIC, >WAITING, >SIZE, >OLDEST, >DEAD, >CONSUMERS, ~KEYS");
    return exit;
}

static enum cli_exit run(struct cli *cli) {
    Lightcone__V1__TopicListRequest request = LIGHTCONE__V1__TOPIC_LIST_REQUEST__INIT;
    if (cli->args.operand_count > 0) { request.keyspace = cli->args.operands[0]; }
    const Lightcone__V1__TopicListResponse *list = ASK(cli, TopicList, &request, NULL);
    if (list == NULL) { return cli->failure; }
    return print(cli, list);
}

const struct cli_command commands_outbox_topics_list = {
    .noun = "outbox",
    .verb = "topics list",
    .operands = "[KEYSPACE]",
    .summary = "list topics and their backlogs",
    .details =
        "KEYS counts keys by the state of their first message: ready for a consumer, sent but not "
        "acknowledged, not yet due, or parked after a failure (with a recent reason). JSON output "
        "also includes the topic settings. The shard leaders scan every message to compute "
        "the counts. If a topic cannot be counted, its row shows question marks and the command "
        "exits with 4.",
    .examples = "  lightcone outbox topics list shop\n",
    .operand_max = 1,
    .run = run,
};

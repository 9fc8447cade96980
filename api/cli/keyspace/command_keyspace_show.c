// SPDX-License-Identifier: Apache-2.0
// Everything comes from what one node knows or can reach, so this works while shards are down.
#include "api/cli/keyspace/keyspace_options.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/admin_json.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/columns.h"
#include "api/toolkit/session/lifetime.h"
#include "api/toolkit/session/shard_walk.h"
#include "dataplane/base/plural.h"

#include <inttypes.h>
#include <string.h>

struct overview {
    const Lightcone__V1__Keyspace *keyspace;
    struct shard_walk_totals totals;
    json_t *topics;    // names; the arena owns both arrays
    json_t *problems;  // sentences
};

static enum status add_topics(struct overview *self, const struct session *session,
                              struct err *err) {
    Lightcone__V1__TopicListRequest request = LIGHTCONE__V1__TOPIC_LIST_REQUEST__INIT;
    request.keyspace = self->keyspace->name;
    const Lightcone__V1__TopicListResponse *list = CALL(session, TopicList, &request, err);
    for (size_t i = 0; list != NULL && i < list->n_topics; i++) {
        (void)json_array_append_new(self->topics, json_string(list->topics[i]->name));
    }
    return err->status;
}

static enum status add_problems(struct overview *self, const struct session *session,
                                struct err *err) {
    Lightcone__V1__OpListRequest request = LIGHTCONE__V1__OP_LIST_REQUEST__INIT;
    char subject[] = "keyspace";
    request.subject = subject;
    request.name = self->keyspace->name;
    const Lightcone__V1__OpListResponse *list = CALL(session, OpList, &request, err);
    if (list == NULL) { return err->status; }
    for (size_t i = 0; i < list->n_operations; i++) {
        (void)json_array_append_new(self->problems, json_string(list->operations[i]->why));
    }
    for (size_t i = 0; i < list->n_facts; i++) {
        (void)json_array_append_new(self->problems, json_string(list->facts[i]));
    }
    return STATUS_OK;
}

static void drop_json(void *json) {
    json_decref(json);
}

static enum status overview_init(struct overview *self, const struct session *session,
                                 const Lightcone__V1__Keyspace *keyspace, struct err *err) {
    *self = (struct overview){keyspace, .topics = arena_own(json_array(), drop_json),
                              .problems = arena_own(json_array(), drop_json)};
    enum status st = shard_walk_sum(session, keyspace->name, &self->totals, err);
    if (st == STATUS_OK) { st = add_topics(self, session, err); }
    return st != STATUS_OK ? st : add_problems(self, session, err);
}

static void print_lines(struct cli *cli, const char *label, const json_t *lines, const char *none) {
    if (json_array_size(lines) == 0) { (void)fprintf(cli->out, "%-10s %s\n", label, none); }
    for (size_t i = 0; i < json_array_size(lines); i++) {
        (void)fprintf(cli->out, "%-10s %s\n", i == 0 ? label : "",
                      json_string_value(json_array_get(lines, i)));
    }
}

static void print_quota(struct cli *cli, const Lightcone__V1__KeyspaceOptions *options) {
    if (options == NULL || options->max_size == 0) { return; }
    const char *warning = shard_quota_warning(options->used_size, options->max_size);
    (void)fprintf(cli->out, "quota      %" PRIu64 "%% used%s%s\n",
                  100 * options->used_size / options->max_size, warning != NULL ? ": " : "",
                  warning != NULL ? warning : "");
}

static void print_commits(struct cli *cli, const struct shard_walk_totals *totals) {
    if (totals->commits <= 0) { return; }
    (void)fprintf(cli->out, "commits    %.*f per second, %.0f%% cross-shard\n",
                  totals->commits < 10 ? 2 : 0, totals->commits,
                  100 * totals->crossing / totals->commits);
}

static void print_text(struct cli *cli, const struct overview *self) {
    const Lightcone__V1__Keyspace *keyspace = self->keyspace;
    char text[TEXT_SIZE];
    (void)fprintf(cli->out, "keyspace   %s, id %" PRIu32 "\n", keyspace->name, keyspace->id);
    if (keyspace->strict) { (void)fprintf(cli->out, "mode       %s\n", policy_mode(keyspace)); }
    (void)fprintf(cli->out, "shards     %" PRIu64 "\n", self->totals.shards);
    (void)fprintf(cli->out, "size       %s\n", text_format_mib(self->totals.size_mib, text));
    print_commits(cli, &self->totals);
    (void)fprintf(cli->out, "retention  %s\n", text_format_retention(keyspace->retention_ms, text));
    (void)fprintf(cli->out, "ttl        %s\n", lifetime_format_ttl(keyspace->ttl_ms, text));
    keyspace_options_print(cli, "options   ", keyspace);
    print_quota(cli, keyspace->options);
    print_lines(cli, "topics", self->topics, "none");
    if (keyspace->policy == NULL) { return; }
    (void)fputs("policy     ", cli->out);
    policy_print(cli, keyspace->policy);
    print_lines(cli, "placement", self->problems, "ok");
}

static json_t *overview_json(const struct overview *self) {
    json_t *object = admin_json_keyspace(self->keyspace);
    shard_walk_totals_json(object, &self->totals);
    (void)json_object_set(object, "topics", self->topics);
    (void)json_object_set(object, "placement_problems", self->problems);
    return object;
}

static enum status show_ordinary(struct cli *cli, const Lightcone__V1__Keyspace *keyspace,
                                 struct err *err) {
    struct overview self;
    const enum status st = overview_init(&self, cli->session, keyspace, err);
    if (st == STATUS_OK && cli->format == CLI_JSON) {
        cli_print_json(cli, overview_json(&self));
    } else if (st == STATUS_OK) {
        print_text(cli, &self);
    }
    return st;
}

static void print_home(struct cli *cli, const struct overview *self, bool first) {
    const Lightcone__V1__Keyspace *home = self->keyspace;
    char text[TEXT_SIZE];
    if (first) {
        (void)fprintf(cli->out, "keyspace   %s, active-active\n", home->home->keyspace);
        (void)fprintf(cli->out, "retention  %s\n", text_format_retention(home->retention_ms, text));
        keyspace_options_print(cli, "options   ", home);
        print_lines(cli, "topics", self->topics, "none");
    }
    (void)fprintf(cli->out,
                  "home       %s, id %" PRIu32 ", %" PRIu64 " shard%s, %s, %" PRIu32 " voter%s\n",
                  home->name, home->id, self->totals.shards, plural(self->totals.shards),
                  text_format_mib(self->totals.size_mib, text), home->policy->voters,
                  plural(home->policy->voters));
    print_commits(cli, &self->totals);
    print_quota(cli, home->options);
    if (json_array_size(self->problems) > 0) { print_lines(cli, "", self->problems, ""); }
}

static enum status show_homes(struct cli *cli, const char *name, struct err *err) {
    Lightcone__V1__KeyspaceHomesRequest request = LIGHTCONE__V1__KEYSPACE_HOMES_REQUEST__INIT;
    request.keyspace = (char *)name;
    const Lightcone__V1__KeyspaceHomesResponse *list =
        CALL(cli->session, KeyspaceHomes, &request, err);
    json_t *homes = json_array();
    struct columns *lag = columns_create(cli);
    enum status st = err->status;
    for (size_t i = 0; st == STATUS_OK && i < list->n_homes; i++) {
        struct overview self;
        st = overview_init(&self, cli->session, list->homes[i]->keyspace, err);
        if (st == STATUS_OK && cli->format != CLI_JSON) { print_home(cli, &self, i == 0); }
        json_t *object = overview_json(&self);
        homes_describe_lag(lag, object, list->homes[i]);
        (void)json_array_append_new(homes, object);
    }
    if (st == STATUS_OK && cli->format == CLI_JSON) {
        const bool one = strchr(name, '@') != NULL && list->n_homes == 1;
        cli_print_json(cli, one ? json_incref(json_array_get(homes, 0))
                                : json_pack("{s:s,s:O}", "name", name, "homes", homes));
    } else if (st == STATUS_OK) {
        columns_print_below(lag, HOMES_LAG_LAYOUT);
    }
    json_decref(homes);
    return st;
}

static enum status show(struct cli *cli, struct err *err) {
    const Lightcone__V1__KeyspaceListResponse *list =
        lookup_list(cli->session, (struct lookup){.id = cli->session->keyspace}, err);
    if (list == NULL) { return err->status; }
    for (size_t i = 0; i < list->n_keyspaces; i++) {
        const Lightcone__V1__Keyspace *keyspace = list->keyspaces[i];
        if (keyspace->id != cli->session->keyspace) { continue; }
        return keyspace->home != NULL ? show_homes(cli, args_operand(&cli->args, 0), err)
                                      : show_ordinary(cli, keyspace, err);
    }
    return err_set(err, STATUS_NOT_FOUND, "no such keyspace");
}

static enum cli_exit run(struct cli *cli) {
    const char *name = args_operand(&cli->args, 0);
    const enum cli_exit exit = session_connect(cli, &(struct session_options){.keyspace = name});
    if (exit != CLI_OK) { return exit; }
    struct err err = {0};
    return show(cli, &err) == STATUS_OK ? CLI_OK : cli_fail_err(cli, &err, NULL);
}

const struct cli_command commands_keyspace_show = {
    .noun = "keyspace",
    .verb = "show",
    .operands = "KEYSPACE",
    .summary = "show a keyspace's size, settings and placement",
    .details =
        "The size counts the flushed, compressed files of one replica per shard, each rounded down "
        "to a whole MiB. Commit attempts are sampled over the last few seconds. Placement problems "
        "are reported as in `op why keyspace`. For an active-active keyspace, the command also "
        "shows how far each home lags behind the others.",
    .examples = "  lightcone keyspace show users\n",
    .operand_min = 1,
    .operand_max = 1,
    .run = run,
};

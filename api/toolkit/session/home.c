// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/session/home.h"

#include "api/toolkit/base/key.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/formats/rows.h"
#include "api/toolkit/session/call.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/plural.h"

#include <inttypes.h>
#include <string.h>

enum { VALUE_SHOWN = 200 };

// Commands generate their own transaction ids, which the library allows only with the full name.
enum status home_resolve(struct session *session, const char *name, struct err *err) {
    uint32_t id = 0;
    enum status st = lc_keyspace(session->client, name, &id, err);
    const char *home = st == STATUS_OK ? lc_keyspace_home(session->client, id) : NULL;
    if (home != NULL) { st = lc_keyspace(session->client, home, &id, err); }
    if (st != STATUS_OK) { return st; }
    session->keyspace = id;
    session->home = home;
    return STATUS_OK;
}

static const char *option_of_one_home(const struct args *args) {
    static const char *const options[] = {"--txn-id", "--session", "--at-least", "--after"};
    for (size_t i = 0; i < sizeof(options) / sizeof(options[0]); i++) {
        const char *name = options[i] + 2;
        const char *text = args_knows(args, name) ? args_text(args, name) : NULL;
        if (text != NULL && strcmp(text, "0") != 0) { return options[i]; }
    }
    return NULL;
}

enum status home_check_name(const struct cli *cli, const struct session *session,
                            const struct session_options *options, struct err *err) {
    if (session->home == NULL || strcmp(session->home, options->keyspace) == 0) {
        return STATUS_OK;
    }
    const char *what = options->needs_full_name ? "this command" : option_of_one_home(&cli->args);
    if (what == NULL) { return STATUS_OK; }
    return err_set(
        err, STATUS_INVALID_ARGUMENT,
        "keyspace %s is active-active, and %s applies to one home only: use that home's full "
        "name, %s@REGION",
        options->keyspace, what, options->keyspace);
}

const char *home_full_name(const struct session *session, const char *name) {
    return session->home != NULL ? session->home : name;
}

// --- Concurrent values

void home_json_others(json_t *object, const char *name, const struct lc_row *row) {
    struct lc_other others[LC_OTHERS_MAX];
    const uint32_t count = lc_row_others(row, others, LC_OTHERS_MAX);
    json_t *list = count > 0 ? cli_json_array(object, name) : NULL;
    for (uint32_t i = 0; i < count; i++) {
        json_t *item = json_object();
        cli_json_bytes(item, "value", others[i].value);
        if (others[i].type != 0) { cli_json_string(item, "type", rows_type_name(others[i].type)); }
        cli_json_bytes(item, "home", others[i].home);
        cli_json_timestamp(item, "timestamp", others[i].timestamp);
        (void)json_array_append_new(list, item);
    }
}

void home_warn_of_others(struct cli *cli, struct slice key, const struct lc_row *row) {
    struct lc_other others[LC_OTHERS_MAX];
    const uint32_t count = lc_row_others(row, others, LC_OTHERS_MAX);
    for (const struct lc_other *it = others; it < others + count; it++) {
        char time[TEXT_SIZE];
        struct buf line;
        buf_init(&line, TEXT_BUF_MAX);
        key_escape(&line, key);
        text_addf(&line, ": concurrent %s from ",
                  it->type != 0 ? rows_type_name(it->type) : "value");
        text_escape(&line, it->home, TEXT_LINE);
        text_addf(&line, " at %s: ", text_format_timestamp(it->timestamp, time));
        text_escape(&line, slice_make(it->value.data, min_u64(it->value.size, VALUE_SHOWN)),
                    TEXT_LINE);
        cli_warn(cli, "%s%s", text_string(&line), it->value.size > VALUE_SHOWN ? "..." : "");
        buf_deinit(&line);
    }
}

void home_warn_of_omitted(struct cli *cli, const char *keyspace, uint64_t rows) {
    if (rows == 0) { return; }
    cli_warn_always(cli,
                    "warning: the concurrent values of %" PRIu64
                    " row%s are left out; `lightcone kv scan %s` shows them",
                    rows, plural(rows), keyspace);
}

enum status home_is_catching_up(struct lc_client *client, const char *keyspace,
                                bool *out_catching_up, struct err *err) {
    ARENA_SCOPE;
    *out_catching_up = false;
    if (keyspace == NULL || strchr(keyspace, '@') == NULL) { return STATUS_OK; }
    Lightcone__V1__KeyspaceHomesRequest request = LIGHTCONE__V1__KEYSPACE_HOMES_REQUEST__INIT;
    request.keyspace = (char *)keyspace;
    const Lightcone__V1__KeyspaceHomesResponse *response =
        CALL(&(struct session){.client = client}, KeyspaceHomes, &request, err);
    if (response == NULL) { return err->status; }
    for (size_t i = 0; i < response->n_homes; i++) {
        const Lightcone__V1__HomeStatus *it = response->homes[i];
        if (it->reachable && it->keyspace != NULL && strcmp(it->keyspace->name, keyspace) == 0) {
            *out_catching_up = it->catching_up;
            return STATUS_OK;
        }
    }
    return err_set(err, STATUS_UNAVAILABLE, "the home did not respond");
}

void home_warn_if_incomplete(struct cli *cli, struct lc_client *client, const char *keyspace) {
    bool catching_up = false;
    struct err err = {0};
    if (home_is_catching_up(client, keyspace, &catching_up, &err) != STATUS_OK || !catching_up) {
        return;
    }
    cli_warn_always(
        cli, "warning: %s is catching up, so this copy may lack rows or hold parts of transactions",
        keyspace);
}

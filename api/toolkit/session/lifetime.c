// SPDX-License-Identifier: Apache-2.0
// A ttl travels as it is: it counts from the commit's timestamp, not by this machine's clock.
#include "api/toolkit/session/lifetime.h"

#include "api/client/lightcone_warning.h"
#include "api/toolkit/base/moment.h"
#include "api/toolkit/session/call.h"
#include "dataplane/base/system_time.h"

static const struct args_option ttl_option = LIFETIME_TTL_OPTION("");

static struct lifetime from_ttl(uint64_t us) {
    return (struct lifetime){us == 0 ? LIFETIME_UNTIL : LIFETIME_FOR, (us + 999) / 1000};
}

enum status lifetime_parse_ttl(const char *text, struct lifetime *out, struct err *err) {
    uint64_t us = 0;
    const enum status st = args_parse_value(&ttl_option, text, &us, err);
    if (st == STATUS_OK) { *out = from_ttl(us); }
    return st;
}

enum status lifetime_parse_end(const char *text, struct lifetime *out, struct err *err) {
    const uint64_t now_us = system_time_ns(CLOCK_REALTIME) / 1000;
    uint64_t us = 0;
    if (args_parse_value(&ttl_option, text + (text[0] == '+'), &us, NULL) == STATUS_OK) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "\"%.40s\" is a TTL, not a point in time",
                       text);
    }
    *out = (struct lifetime){LIFETIME_UNTIL, 0};
    const enum status st = moment_parse(text, now_us, &out->amount, err);
    if (st != STATUS_OK || out->amount > 1) { return st; }
    return err_set(
        err, STATUS_INVALID_ARGUMENT,
        "%.40s is not a valid expiry time; use a TTL of `never` (--ttl never) to keep the key",
        text);
}

struct lifetime lifetime_ttl(const struct cli *cli) {
    return args_has(&cli->args, "ttl") ? from_ttl(args_number(&cli->args, "ttl"))
                                       : (struct lifetime){LIFETIME_DEFAULT, 0};
}

enum cli_exit lifetime_take(struct cli *cli, struct lifetime *out) {
    const char *end = args_text(&cli->args, "expires-at");
    struct err err = {0};
    *out = lifetime_ttl(cli);
    if (end == NULL) { return CLI_OK; }
    if (args_has(&cli->args, "ttl")) {
        return cli_usage(cli, "--ttl cannot be used with --expires-at");
    }
    return lifetime_parse_end(end, out, &err) == STATUS_OK
               ? CLI_OK
               : cli_usage(cli, "--expires-at: %s", err.message);
}

struct lc_mutation lifetime_put(struct lifetime self, struct slice key, struct slice value) {
    if (self.kind == LIFETIME_FOR) { return lc_mutation_put_for(key, value, self.amount); }
    if (self.kind == LIFETIME_UNTIL) { return lc_mutation_put_until(key, value, self.amount); }
    return (struct lc_mutation){.kind = LC_PUT, .key = key, .value = value};
}

const char *lifetime_format_ttl(uint64_t ttl_ms, char out[TEXT_SIZE]) {
    return ttl_ms == 0 ? "never" : units_format(ttl_ms, UNITS_MS, out);
}

static void ignore_warning(void *ctx, const char *text) {
    (void)ctx;
    (void)text;
}

void lifetime_accept_no_ttl(struct lifetime ttl) {
    if (ttl.kind == LIFETIME_UNTIL) { lc_set_warning_handler(ignore_warning, NULL); }
}

enum status lifetime_default_ms(const struct session *session, uint64_t *out_ttl_ms,
                                struct err *err) {
    const Lightcone__V1__MapGetResponse *map =
        lookup_map(session, (struct lookup){.id = session->keyspace}, err);
    if (map == NULL) { return err->status; }
    for (size_t i = 0; i < map->n_keyspaces; i++) {
        if (map->keyspaces[i]->id == session->keyspace) {
            *out_ttl_ms = map->keyspaces[i]->ttl_ms;
            return STATUS_OK;
        }
    }
    return err_set(err, STATUS_NOT_FOUND, "the keyspace was deleted");
}

void lifetime_json(json_t *object, uint64_t expires_at) {
    if (expires_at != 0) { cli_json_timestamp(object, "expires_at", expires_at); }
}

bool lifetime_is_shown(const struct cli *cli) {
    return !cli->quiet && (cli->out_terminal || cli->verbose);
}

void lifetime_add_field(const struct cli *cli, struct buf *line, const struct lc_row *row) {
    char text[TEXT_SIZE];
    if (lc_row_expires_at(row) == 0 || !lifetime_is_shown(cli)) { return; }
    line->data[line->size - 1] = '\t';
    text_addf(line, "expires at %s\n", text_format_timestamp(lc_row_expires_at(row), text));
}

// SPDX-License-Identifier: Apache-2.0
// A ttl travels as it is: it counts from the commit's timestamp, not by this machine's clock.
#include "api/cli/session/lifetime.h"

#include "api/cli/base/moment.h"

#include <string.h>
#include <time.h>

#define TTL_US_MAX (3660 * UINT64_C(86400000000))

enum status lifetime_parse_ttl(const char *text, struct lifetime *out, struct err *err) {
    uint64_t us = 0;
    if (strcmp(text, "never") == 0) {
        *out = (struct lifetime){LIFETIME_UNTIL, 0};
        return STATUS_OK;
    }
    if (text_parse_duration(text, &us) != STATUS_OK) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "\"%.40s\" is no duration: write 500ms, 90s, 15m, 4h, 30d, or never", text);
    }
    if (us < 1000 || us > TTL_US_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "%.40s is not between 1ms and 3660d; never keeps a key for ever", text);
    }
    *out = (struct lifetime){LIFETIME_FOR, (us + 999) / 1000};
    return STATUS_OK;
}

enum status lifetime_parse_end(const char *text, struct lifetime *out, struct err *err) {
    struct timespec now;
    (void)clock_gettime(CLOCK_REALTIME, &now);
    const uint64_t now_us = (uint64_t)now.tv_sec * 1000000 + (uint64_t)now.tv_nsec / 1000;
    uint64_t us = 0;
    if (strcmp(text, "never") == 0 ||
        (text_parse_duration(text + (text[0] == '+'), &us) == STATUS_OK && us <= TTL_US_MAX)) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "\"%.40s\" is a ttl, not a point in time",
                       text);
    }
    *out = (struct lifetime){LIFETIME_UNTIL, 0};
    const enum status st = moment_parse(text, now_us, &out->amount, err);
    if (st != STATUS_OK || out->amount > 1) { return st; }
    return err_set(err, STATUS_INVALID_ARGUMENT,
                   "%.40s is no time to end at; the ttl never keeps a key for ever", text);
}

enum cli_exit lifetime_take_ttl(struct cli *cli, struct lifetime *out) {
    const char *text = args_text(&cli->args, "ttl");
    struct err err = {0};
    *out = (struct lifetime){LIFETIME_DEFAULT, 0};
    if (text == NULL || lifetime_parse_ttl(text, out, &err) == STATUS_OK) { return CLI_OK; }
    return cli_usage(cli, "--ttl: %s", err.message);
}

struct lc_mutation lifetime_put(struct lifetime self, struct slice key, struct slice value) {
    if (self.kind == LIFETIME_FOR) { return lc_mutation_put_for(key, value, self.amount); }
    if (self.kind == LIFETIME_UNTIL) { return lc_mutation_put_until(key, value, self.amount); }
    return (struct lc_mutation){.kind = LC_PUT, .key = key, .value = value};
}

const char *lifetime_format_ttl(uint64_t ttl_ms, char out[TEXT_SIZE]) {
    return ttl_ms == 0 ? "never" : text_format_retention(ttl_ms, out);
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
    text_addf(line, "ends at %s\n", text_format_timestamp(lc_row_expires_at(row), text));
}

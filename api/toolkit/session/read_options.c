// SPDX-License-Identifier: Apache-2.0
// An option that makes sense with one consistency only stands for that consistency: --at alone is
// enough to read at a timestamp.
#include "api/toolkit/session/read_options.h"

#include "api/toolkit/base/moment.h"
#include "api/toolkit/base/text.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/system_time.h"
#include "dataplane/hlc/hlc.h"

#include <inttypes.h>
#include <string.h>

static const char *const words[] = {[LC_STRONG] = "strong",   [LC_STRONG_READ_INDEX] = "read-index",
                                    [LC_STRICT] = "strict",   [LC_SESSION] = "session",
                                    [LC_BOUNDED] = "bounded", [LC_AT] = "at",
                                    [LC_ANY] = "any"};

// The parser let none of the others pass.
static enum lc_consistency consistency_of(const char *word) {
    size_t i = 0;
    while (strcmp(words[i], word) != 0) {
        i++;
        ASSERT(i < sizeof(words) / sizeof(words[0]));
    }
    return (enum lc_consistency)i;
}

enum cli_exit read_options_timestamp(struct cli *cli, const char *name, uint64_t *out) {
    const char *text = args_text(&cli->args, name);
    *out = 0;
    struct err err = {0};
    const uint64_t now_us = system_time_ns(CLOCK_REALTIME) / 1000;
    if (text != NULL && moment_parse(text, now_us, out, &err) != STATUS_OK) {
        return cli_usage(cli, "--%s: %s", name, err.message);
    }
    if (cli->future_option == NULL && *out >= hlc_from_wall(now_us).v) {
        cli->future_option = name;
    }
    return CLI_OK;
}

// Options that stand for a consistency; the option of the same consistency is what it needs.
static enum cli_exit choose(struct cli *cli, enum lc_consistency *out) {
    static const struct {
        const char *option;
        enum lc_consistency consistency;
        bool needed;
    } stands_for[] = {
        {"at", LC_AT, true}, {"max-staleness", LC_BOUNDED, true}, {"session", LC_SESSION, false}};
    const char *word =
        args_has(&cli->args, "consistency") ? args_text(&cli->args, "consistency") : NULL;
    const char *reason = word == NULL ? NULL : "consistency";
    *out = word == NULL ? LC_STRONG : consistency_of(word);
    for (size_t i = 0; i < sizeof(stands_for) / sizeof(stands_for[0]); i++) {
        bool given = args_has(&cli->args, stands_for[i].option);
        bool meant = reason != NULL && *out == stands_for[i].consistency;
        if (meant && !given && stands_for[i].needed) {
            return cli_usage(cli, "--consistency %s requires --%s", word, stands_for[i].option);
        }
        if (given && reason != NULL && !meant) {
            return cli_usage(cli, "--%s cannot be used with --%s%s%s", stands_for[i].option, reason,
                             word == NULL ? "" : " ", word == NULL ? "" : word);
        }
        if (given) {
            reason = stands_for[i].option;
            *out = stands_for[i].consistency;
        }
    }
    return CLI_OK;
}

enum cli_exit read_options_take(struct cli *cli, struct lc_snapshot *out) {
    cli->verbose = args_flag(&cli->args, "verbose");
    uint64_t token = 0;
    *out = (struct lc_snapshot){.consistency = LC_STRONG};
    enum cli_exit exit = choose(cli, &out->consistency);
    if (exit == CLI_OK) { exit = read_options_timestamp(cli, "at", &out->at); }
    if (exit == CLI_OK) { exit = read_options_timestamp(cli, "at-least", &out->at_least); }
    if (exit == CLI_OK) { exit = read_options_timestamp(cli, "session", &token); }
    out->max_staleness_us = args_number(&cli->args, "max-staleness");
    if (token > out->at_least) { out->at_least = token; }
    return exit;
}

void read_options_note(struct cli *cli, const struct session *session,
                       const struct lc_certificate *certificate) {
    char closed[TEXT_SIZE];
    if (args_flag(&cli->args, "verbose")) {
        session_note_certificate(cli, certificate);
        cli_note(cli, "membership epoch %" PRIu64 ", closed timestamp %s",
                 certificate->config_epoch, text_format_timestamp(certificate->closed, closed));
    }
    if (args_flag(&cli->args, "show-token") && cli->format == CLI_TABLE) {
        (void)fflush(cli->out);
        (void)fprintf(cli->err, "token %" PRIu64 "\n", lc_session_token(session->client));
        if (session->home != NULL) { (void)fprintf(cli->err, "home %s\n", session->home); }
    }
}

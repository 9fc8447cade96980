// SPDX-License-Identifier: Apache-2.0
// An election is a lock whose value ends with a text for the others.
#include "api/cli/lock/lock.h"
#include "api/client/lightcone_lock.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/interrupt.h"
#include "api/toolkit/base/text.h"

#include <string.h>
#include <unistd.h>

enum { WAIT_MS = 100 };

static enum cli_exit print(struct cli *cli, const struct lc_holder *holder) {
    if (cli->format == CLI_JSON) {
        json_t *object = json_object();
        cli_json_string(object, "owner", holder->found ? holder->owner : NULL);
        if (holder->found) {
            cli_json_bytes(object, "text", slice_from_string(holder->text));
            cli_json_timestamp(object, "expires_at", holder->expires_at);
        }
        (void)json_dumpf(object, cli->out, JSON_COMPACT);
        (void)fputc('\n', cli->out);
        json_decref(object);
    } else {
        struct buf line;
        buf_init(&line, TEXT_BUF_MAX);
        text_addf(&line, "%s\t", holder->found ? holder->owner : "-");
        cli_add_field(cli, &line, slice_from_string(holder->text), '\n');
        (void)fwrite(line.data, 1, line.size, cli->out);
        buf_deinit(&line);
    }
    (void)fflush(cli->out);
    return cli_written(cli);
}

static enum cli_exit show_leader(struct cli *cli, const struct session *session, struct slice key) {
    struct lc_holder holder;
    struct err err = {0};
    if (lc_leader(session->client, session->keyspace, key, &holder, &err) != STATUS_OK) {
        return cli_fail_err(cli, &err, NULL);
    }
    if (holder.found) { return print(cli, &holder); }
    return cli_fail_text(cli, STATUS_NOT_FOUND, "there is no leader", NULL);
}

static enum cli_exit observe(struct cli *cli, const struct session *session, struct slice key) {
    struct lc_observer *observer = lc_observe(session->client, session->keyspace, key);
    enum cli_exit exit = CLI_OK;
    interrupt_catch();
    while (exit == CLI_OK && !interrupt_came()) {
        const struct lc_holder *holder = NULL;
        struct err err = {0};
        const enum status st = lc_observer_next(observer, WAIT_MS, &holder, &err);
        if (st == STATUS_UNAVAILABLE) {
            cli_warn(cli, "the key is unavailable, retrying: %s", err.message);
        } else if (st != STATUS_OK) {
            exit = cli_fail_err(cli, &err, NULL);
        } else if (holder != NULL) {
            exit = print(cli, holder);
        }
    }
    interrupt_release();
    lc_observer_close(observer);
    return exit;
}

static enum cli_exit look_on(struct cli *cli) {
    static const char *const of_candidates[] = {
        "text", "ttl", "wait", "no-wait", "conflict-exit-code", "grace"};
    const bool observes = args_flag(&cli->args, "observe");
    const char *own = observes ? "observe" : "leader";
    if (observes && args_flag(&cli->args, "leader")) {
        return cli_usage(cli, "--observe cannot be used with --leader");
    }
    if (cli->args.operand_count > 2) {
        return cli_usage(cli, "--%s cannot be used with a COMMAND", own);
    }
    for (size_t i = 0; i < sizeof(of_candidates) / sizeof(of_candidates[0]); i++) {
        if (args_has(&cli->args, of_candidates[i])) {
            return cli_usage(cli, "--%s applies to candidates and cannot be used with --%s",
                             of_candidates[i], own);
        }
    }
    struct session session = {0};
    struct buf key;
    buf_init(&key, TEXT_BUF_MAX);
    enum cli_exit exit = lock_hold_open(cli, &key, &session);
    if (exit == CLI_OK) {
        exit = (observes ? observe : show_leader)(cli, &session, buf_slice(&key));
        session_close(&session);
    }
    buf_deinit(&key);
    return exit;
}

static enum cli_exit run(struct cli *cli) {
    if (args_flag(&cli->args, "observe") || args_flag(&cli->args, "leader")) {
        return look_on(cli);
    }
    const char *text = args_text(&cli->args, "text");
    if (text != NULL && strlen(text) > LC_LEADER_TEXT_MAX) {
        return cli_usage(cli, "--text: more than %d bytes", LC_LEADER_TEXT_MAX);
    }
    char host[HOST_NAME_MAX + 1] = "";
    (void)gethostname(host, sizeof(host) - 1);
    return lock_hold(cli, text != NULL ? text : host);
}

static const struct args_option options[] = {
    {.name = "text",
     .kind = ARGS_TEXT,
     .placeholder = "TEXT",
     .help = "text to publish while this candidate is the leader, such as its address (default: "
             "the hostname)"},
    {.name = "leader",
     .kind = ARGS_FLAG,
     .help = "print the current leader; exit with code 1 if there is none"},
    {.name = "observe",
     .kind = ARGS_FLAG,
     .help = "print the current leader and every leader change"},
    LOCK_HOLD_OPTIONS,
};

const struct cli_command commands_elect = {
    .noun = "elect",
    .operands = "KEYSPACE KEY [-- COMMAND...]",
    .summary = "run a command as the elected leader, or show the leader",
    .details =
        "A candidate behaves like `lock`, with the same environment variables and exit codes, and "
        "also publishes --text. --leader and --observe print the owner and its text, separated by "
        "a tab. The owner is - when there is no leader. Their JSON output has one object per line.",
    .examples = "  lightcone elect jobs scheduler --text 10.0.0.7:8080 -- ./scheduler\n"
                "  lightcone elect jobs scheduler --leader | cut -f2\n"
                "  lightcone elect jobs scheduler --observe --format json\n",
    .operand_min = 2,
    .operand_max = UINT32_MAX,
    .options = {options, sizeof(options) / sizeof(options[0])},
    .uses_data = true,
    .run = run,
    .runs_until_stopped = true,
    .takes_command = true,
};

// SPDX-License-Identifier: Apache-2.0
// The standard streams are the command's: nothing is printed on stdout when there is one.
#include "api/cli/lock/lock.h"
#include "api/client/lightcone_lock.h"
#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/interrupt.h"
#include "api/toolkit/base/text.h"
#include "dataplane/base/mem.h"

#include <inttypes.h>
#include <string.h>
#include <unistd.h>

enum { EXIT_LOST = 76, COMMAND_AT = 2, WAIT_MS = 100 };
#define FENCE_IS "LIGHTCONE_FENCE="
#define OWNER_IS "LIGHTCONE_OWNER="

struct holding {
    struct cli *cli;
    struct lc_lock_options options;
    uint64_t grace_ms;
    char awaited[LC_OWNER_DIGITS + 1];  // the holder that was named last
    struct lc_lock *lock;
};

// --- The line

static enum cli_exit read_options(struct holding *self) {
    struct cli *cli = self->cli;
    const bool tries = args_flag(&cli->args, "no-wait");
    if (tries && args_has(&cli->args, "wait")) {
        return cli_usage(cli, "--wait cannot be used with --no-wait");
    }
    const bool bounded = tries || args_has(&cli->args, "wait");
    self->options.wait_ms = bounded ? args_number(&cli->args, "wait") / 1000 : LC_WAIT_FOREVER;
    self->options.ttl_ms = (uint32_t)(args_number(&cli->args, "ttl") / 1000);
    self->grace_ms = args_number(&cli->args, "grace") / 1000;
    return CLI_OK;
}

enum cli_exit lock_hold_open(struct cli *cli, struct buf *key, struct session *out) {
    const enum cli_exit exit =
        session_key(cli, args_operand(&cli->args, 1), args_flag(&cli->args, "literal"), key);
    if (exit != CLI_OK) { return exit; }
    if (key->size == 0) { return cli_usage(cli, "KEY is empty"); }
    return session_open(cli, &(struct session_options){.keyspace = cli->args.operands[0]}, out);
}

// --- Taking

static bool on_waiting(void *ctx, const struct lc_holder *holder) {
    ARENA_SCOPE;
    struct holding *self = ctx;
    if (holder->found && strcmp(holder->owner, self->awaited) != 0) {
        memcpy(self->awaited, holder->owner, sizeof(self->awaited));
        cli_warn(self->cli, "waiting for %.100s, held by %s%s%s", self->cli->args.operands[1],
                 holder->owner, holder->text[0] == '\0' ? "" : " ",
                 arena_escape(slice_from_string(holder->text)));
    }
    return !interrupt_came();
}

// The message ends with the holder's text, which must not start a line of its own.
static void report_busy(struct cli *cli, const struct err *err) {
    ARENA_SCOPE;
    const char *line = arena_escape(slice_from_string(err->message));
    (void)cli_fail_text(cli, err->status, cli->format == CLI_JSON ? err->message : line, NULL);
}

// Leaves self->lock NULL unless it is taken: giving up may have the exit code 0.
static enum cli_exit take(struct holding *self, struct lc_client *client, const char *text) {
    struct cli *cli = self->cli;
    struct err err = {0};
    const enum status st = text == NULL
                               ? lc_lock_take(client, &self->options, &self->lock, &err)
                               : lc_campaign(client, &self->options, text, &self->lock, &err);
    if (st == STATUS_OK && interrupt_came()) {
        (void)lc_lock_release(self->lock, NULL);
        self->lock = NULL;
        (void)err_set(&err, STATUS_CANCELLED, "the wait for the lock was canceled");
    }
    if (self->lock != NULL) { return CLI_OK; }
    if (st != STATUS_CONDITION_FAILED) { return cli_fail_err(cli, &err, NULL); }
    if (!cli->quiet) { report_busy(cli, &err); }
    return (enum cli_exit)args_number(&cli->args, "conflict-exit-code");
}

// --- Holding

// Returns this process's environment with the two variables in place of any of their names.
static char **environment_with(char *fence, char *owner) {
    size_t count = 0;
    while (environ[count] != NULL) {
        count++;
    }
    char **all = mem_alloc((count + 3) * sizeof(char *));
    char **next = all;
    for (size_t i = 0; i < count; i++) {
        if (strncmp(environ[i], FENCE_IS, strlen(FENCE_IS)) != 0 &&
            strncmp(environ[i], OWNER_IS, strlen(OWNER_IS)) != 0) {
            *next++ = environ[i];
        }
    }
    next[0] = fence;
    next[1] = owner;
    return all;
}

static struct lock_child_end run_command(struct holding *self) {
    struct cli *cli = self->cli;
    char fence[TEXT_SIZE];
    char owner[sizeof(OWNER_IS) + LC_OWNER_DIGITS + 1 + LC_LEADER_TEXT_MAX];
    (void)snprintf(fence, sizeof(fence), FENCE_IS "%" PRIu64, lc_lock_token(self->lock));
    (void)snprintf(owner, sizeof(owner), OWNER_IS "%s", lc_lock_owner(self->lock));
    const size_t count = cli->args.operand_count - COMMAND_AT;
    const struct lock_child child = {.words = mem_alloc((count + 1) * sizeof(char *)),
                                     .environment = environment_with(fence, owner),
                                     .lost_fd = lc_lock_lost_fd(self->lock),
                                     .grace_ms = self->grace_ms};
    memcpy(child.words, cli->args.operands + COMMAND_AT, count * sizeof(char *));
    (void)fflush(cli->out);
    const struct lock_child_end end = lock_child_run(&child);
    if (end.error != 0) {
        struct err err = {0};
        (void)err_set(&err, STATUS_IO, "cannot run %.150s: %s", child.words[0],
                      strerror(end.error));
        (void)cli_fail_err(cli, &err, NULL);
    }
    mem_free(child.words);
    mem_free(child.environment);
    return end;
}

static void print_token(struct holding *self) {
    struct cli *cli = self->cli;
    const struct slice owner = slice_from_string(lc_lock_owner(self->lock));
    if (cli->format == CLI_JSON) {
        json_t *object = json_object();
        cli_json_timestamp(object, "token", lc_lock_token(self->lock));
        cli_json_bytes(object, "owner", owner);
        cli_print_json(cli, object);
    } else {
        struct buf line;
        buf_init(&line, TEXT_BUF_MAX);
        text_addf(&line, "%" PRIu64 "\t", lc_lock_token(self->lock));
        cli_add_field(cli, &line, owner, '\n');
        (void)fwrite(line.data, 1, line.size, cli->out);
        buf_deinit(&line);
    }
    (void)fflush(cli->out);
}

static struct lock_child_end await_interrupt(struct holding *self) {
    print_token(self);
    cli_note(self->cli, "lock acquired; press Ctrl-C to release it");
    struct lock_child_end end = {.code = (int)cli_written(self->cli)};
    while (end.code == CLI_OK && !end.lost && !interrupt_came()) {
        end.lost = lc_lock_wait_lost(self->lock, WAIT_MS);
    }
    return end;
}

static enum cli_exit give_back(struct holding *self, struct lock_child_end end) {
    struct err cause = {0};
    struct err err = {0};
    const bool lost = end.lost && !lc_lock_held(self->lock, &cause);
    const enum status st = lc_lock_release(self->lock, &err);
    if (lost || st == STATUS_CONDITION_FAILED) {
        if (!lost) { cause = err; }
        err_wrap(&cause, "the lock was lost");
        (void)cli_fail_err(self->cli, &cause, NULL);
        return (enum cli_exit)EXIT_LOST;
    }
    if (st != STATUS_OK) {
        cli_warn(self->cli, "the lock could not be released and will expire after its TTL: %s",
                 err.message);
    }
    return (enum cli_exit)end.code;
}

enum cli_exit lock_hold(struct cli *cli, const char *text) {
    struct holding self = {.cli = cli, .options = {.waiting = on_waiting, .ctx = &self}};
    struct session session = {0};
    struct buf key;
    buf_init(&key, TEXT_BUF_MAX);
    enum cli_exit exit = read_options(&self);
    if (exit == CLI_OK) { exit = lock_hold_open(cli, &key, &session); }
    if (exit == CLI_OK) {
        const bool has_command = cli->args.operand_count > COMMAND_AT;
        struct lock_child_end end = {0};
        self.options.keyspace = session.keyspace;
        self.options.key = buf_slice(&key);
        interrupt_catch();
        exit = take(&self, session.client, text);
        if (self.lock != NULL && !has_command) { end = await_interrupt(&self); }
        interrupt_release();
        if (self.lock != NULL) { exit = give_back(&self, has_command ? run_command(&self) : end); }
        session_close(&session);
    }
    buf_deinit(&key);
    return exit;
}

// SPDX-License-Identifier: Apache-2.0
// Discards pending messages, and sends back or drops dead letters: one, those of a key, or all.
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/base/wait.h"
#include "api/toolkit/formats/keyset.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/range.h"

#include <inttypes.h>

extern const struct cli_command commands_outbox_cancel;
extern const struct cli_command commands_outbox_skip;

enum { PAGE_EFFECTS = 256, PAUSE_MS = 20 };

struct amending {
    struct cli *cli;
    Lightcone__V1__OutboxAmendRequest request;
    Lightcone__V1__EffectRef refs[PAGE_EFFECTS];
    Lightcone__V1__EffectRef *list[PAGE_EFFECTS];
    uint64_t amended;
    struct err err;
};

static void add(struct amending *self, ProtobufCBinaryData key, char *position) {
    Lightcone__V1__EffectRef *ref = &self->refs[self->request.n_effects];
    lightcone__v1__effect_ref__init(ref);
    ref->topic = self->cli->args.operands[1];
    ref->key = key;
    ref->position = position;
    self->list[self->request.n_effects++] = ref;
}

// Amends what was added, and waits for prepared transactions that are in the way.
static enum status amend(struct amending *self) {
    struct wait wait = wait_start(self->cli->timeout_ms, PAUSE_MS);
    do {
        const Lightcone__V1__OutboxAmendResponse *response =
            CALL(self->cli->session, OutboxAmend, &self->request, &self->err);
        if (response == NULL) { return self->err.status; }
        self->amended += response->amended;
        if (response->locked == 0) { return STATUS_OK; }
    } while (wait_again(&wait));
    return err_set(&self->err, STATUS_ABORTED_RETRY,
                   "a key is locked by a prepared transaction: see `lightcone txn list`");
}

// Amends the messages of a key; of all keys without one.
static enum status amend_listed(struct amending *self, ProtobufCBinaryData key) {
    Lightcone__V1__OutboxShowRequest request = LIGHTCONE__V1__OUTBOX_SHOW_REQUEST__INIT;
    const size_t mark = arena_mark();
    struct keyset ids;  // a letter that is buried anew meanwhile is left there
    keyset_init(&ids);
    enum status st = STATUS_OK;
    request.keyspace = self->request.keyspace;
    request.topic = self->cli->args.operands[1];
    struct buf end;
    buf_init(&end, TEXT_BUF_MAX);
    if (key.len > 0) { range_key_end(slice_make(key.data, key.len), &end); }
    request.start = key;
    request.end = (ProtobufCBinaryData){end.size, end.data};
    request.limit = PAGE_EFFECTS;
    request.dead = self->request.amendment != LIGHTCONE__V1__AMENDMENT__AMENDMENT_SKIP;
    do {
        const Lightcone__V1__OutboxShowResponse *page =
            CALL(self->cli->session, OutboxShow, &request, &self->err);
        st = self->err.status;
        if (page == NULL) { break; }
        arena_release(mark, page);
        request.resume = page->resume;
        self->request.n_effects = 0;
        for (size_t i = 0; i < page->n_effects && i < PAGE_EFFECTS; i++) {
            if (keyset_add(&ids, slice_from_string(page->effects[i]->id))) {
                add(self, page->effects[i]->effect->key, page->effects[i]->position);
            }
        }
        st = amend(self);
    } while (st == STATUS_OK && request.resume.len > 0);
    keyset_deinit(&ids);
    buf_deinit(&end);
    return st;
}

static enum cli_exit report(struct amending *self, enum status st) {
    static const char *const verbs[] = {NULL, "skipped", "requeued", "dropped"};
    struct cli *cli = self->cli;
    const bool cancels = cli->command == &commands_outbox_cancel;
    const char *verb = cancels ? "canceled" : verbs[self->request.amendment];
    if (st == STATUS_OK && self->amended == 0 && cli->args.operand_count > 2) {
        st = err_set(&self->err, STATUS_NOT_FOUND, "no such %s",
                     cancels || cli->command == &commands_outbox_skip ? "outbox message"
                                                                      : "dead letter");
    }
    if (st != STATUS_OK) {
        if (self->amended > 0) {
            err_wrap(&self->err, "after %" PRIu64 " were %s", self->amended, verb);
        }
        return cli_fail_err(cli, &self->err, NULL);
    }
    if (cli->format == CLI_JSON) {
        cli_print_json(cli, json_pack("{s:I}", "count", (json_int_t)self->amended));
    } else {
        (void)fprintf(cli->out, "%" PRIu64 " %s\n", self->amended, verb);
    }
    return CLI_OK;
}

static enum cli_exit run_with(struct cli *cli, Lightcone__V1__Amendment amendment,
                              ProtobufCBinaryData key) {
    const enum cli_exit exit = session_connect(cli, NULL);
    if (exit != CLI_OK) { return exit; }
    struct amending self = {cli, .request = LIGHTCONE__V1__OUTBOX_AMEND_REQUEST__INIT};
    const bool one = cli->args.operand_count == 4;
    self.request.keyspace = cli->args.operands[0];
    self.request.amendment = amendment;
    self.request.effects = self.list;
    if (one) { add(&self, key, cli->args.operands[3]); }
    const enum status st = one ? amend(&self) : amend_listed(&self, key);
    return report(&self, st);
}

static enum cli_exit run(struct cli *cli, Lightcone__V1__Amendment amendment, bool all) {
    const char *text = args_operand(&cli->args, 2);
    if (all != (text == NULL)) { return cli_usage(cli, "specify either KEY or --all"); }
    if (!all && text[0] == '\0') { return cli_usage(cli, "KEY is empty"); }
    struct buf key;
    buf_init(&key, TEXT_BUF_MAX);
    enum cli_exit exit =
        all ? CLI_OK : session_key(cli, text, args_flag(&cli->args, "literal"), &key);
    if (exit == CLI_OK) {
        exit = run_with(cli, amendment, (ProtobufCBinaryData){key.size, key.data});
    }
    buf_deinit(&key);
    return exit;
}

static enum cli_exit run_skip(struct cli *cli) {
    return run(cli, LIGHTCONE__V1__AMENDMENT__AMENDMENT_SKIP, false);
}

static enum cli_exit run_back(struct cli *cli) {
    return run(cli, LIGHTCONE__V1__AMENDMENT__AMENDMENT_BACK, args_flag(&cli->args, "all"));
}

static enum cli_exit run_drop(struct cli *cli) {
    return run(cli, LIGHTCONE__V1__AMENDMENT__AMENDMENT_DROP, args_flag(&cli->args, "all"));
}

static const struct args_option skip_options[] = {SESSION_OPTION_LITERAL};
static const struct args_option dead_options[] = {
    {.name = "all", .kind = ARGS_FLAG, .help = "apply to all dead letters in the topic"},
    SESSION_OPTION_LITERAL,
};

const struct cli_command commands_outbox_skip = {
    .noun = "outbox",
    .verb = "skip",
    .operands = "KEYSPACE TOPIC KEY POSITION",
    .summary = "discard an outbox message that is blocking its key",
    .details = "Permanently removes the message. A consumer that has already received it may still "
               "process it. Use `outbox show` to find its position.",
    .examples = "  lightcone outbox skip shop mail order/7 6636a0c2b5e410000000\n",
    .operand_min = 4,
    .operand_max = 4,
    .options = {skip_options, sizeof(skip_options) / sizeof(skip_options[0])},
    .uses_data = true,
    .run = run_skip,
};

const struct cli_command commands_outbox_cancel = {
    .noun = "outbox",
    .verb = "cancel",
    .operands = "KEYSPACE TOPIC KEY",
    .summary = "discard the pending and scheduled messages of a key",
    .details = "Permanently removes the messages, but not dead letters. A consumer that has "
               "already received one may still process it. Exits with code 1 if the key has no "
               "messages.",
    .examples = "  lightcone outbox cancel shop reminders order/7\n",
    .operand_min = 3,
    .operand_max = 3,
    .options = {skip_options, sizeof(skip_options) / sizeof(skip_options[0])},
    .uses_data = true,
    .run = run_skip,
};

const struct cli_command commands_outbox_dead_back = {
    .noun = "outbox",
    .verb = "dead back",
    .operands = "KEYSPACE TOPIC [KEY [POSITION]]",
    .summary = "requeue dead letters for delivery",
    .details = "Each message keeps its id and gets a new position, after all pending messages with "
               "the same key.",
    .examples = "  lightcone outbox dead back shop mail order/7\n"
                "  lightcone outbox dead back shop mail --all\n",
    .operand_min = 2,
    .operand_max = 4,
    .options = {dead_options, sizeof(dead_options) / sizeof(dead_options[0])},
    .uses_data = true,
    .run = run_back,
};

const struct cli_command commands_outbox_dead_drop = {
    .noun = "outbox",
    .verb = "dead drop",
    .operands = "KEYSPACE TOPIC [KEY [POSITION]]",
    .summary = "permanently delete dead letters",
    .examples = "  lightcone outbox dead drop shop mail order/7\n",
    .operand_min = 2,
    .operand_max = 4,
    .options = {dead_options, sizeof(dead_options) / sizeof(dead_options[0])},
    .uses_data = true,
    .run = run_drop,
};

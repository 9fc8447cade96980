// SPDX-License-Identifier: Apache-2.0
// Why a transaction has not ended, or how it did: what every node knows of it, put together by
// shard. Which shards it touches is in what it prepared anywhere; once it is resolved everywhere,
// only the records tell.
#include "api/cli/txn/txn_show.h"
#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/columns.h"
#include "api/toolkit/session/gather.h"
#include "dataplane/base/array.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/plural.h"

#include <inttypes.h>
#include <stdarg.h>
#include <string.h>

enum { SENTENCES_MAX = 8 };

// One shard that the transaction touches.
struct part {
    const Lightcone__V1__TxnParticipant *place;  // NULL = told by a record alone
    uint64_t shard;
    uint32_t leader;  // who told, or is said to lead; 0 = nobody
    const Lightcone__V1__TxnHolder *holder;
    const Lightcone__V1__TxnRecord *record;
};

struct why {
    struct cli *cli;
    uint8_t txn[LC_TXN_ID_SIZE];
    struct gather gather;
    struct txn_show_names names;
    struct part *parts;
    size_t part_count;
    size_t part_capacity;
    size_t prepared_count;
    size_t waiter_count;
    uint64_t age_us;                         // of the oldest prepare
    const Lightcone__V1__TxnHolder *holder;  // of the latest attempt
    const Lightcone__V1__TxnRecord *committed;
    const Lightcone__V1__TxnRecord *outcome;  // the home's, if it keeps one
    const Lightcone__V1__TxnRecord *aborted;
    const Lightcone__V1__TxnDriven *driven;  // by its gateway rather than by a recovery
    size_t wait_count;
    size_t held_count;  // keys locked for update
};

static const Lightcone__V1__TxnWhyResponse *answer_at(const struct why *self, size_t i) {
    return (const void *)self->gather.answers[i].response;
}

// --- Putting together

static struct part *part_at(struct why *self, uint64_t shard) {
    for (size_t i = 0; i < self->part_count; i++) {
        if (self->parts[i].shard == shard && shard != 0) { return &self->parts[i]; }
    }
    ARRAY_RESERVE(self->parts, self->part_count, self->part_capacity, 16);
    struct part *part = &self->parts[self->part_count++];
    *part = (struct part){.shard = shard};
    return part;
}

static void add_places(struct why *self, Lightcone__V1__TxnParticipant **places, size_t count) {
    for (size_t i = 0; i < count; i++) {
        struct part *part = part_at(self, places[i]->shard);
        part->place = places[i];
        part->leader = places[i]->leader;
    }
}

static void look_at_driven(struct why *self, const Lightcone__V1__TxnWhyResponse *answer) {
    for (size_t i = 0; i < answer->n_driven; i++) {
        const bool better = self->driven == NULL || self->driven->recovering != 0;
        if (better) { self->driven = answer->driven[i]; }
    }
}

static void take_places(struct why *self) {
    for (size_t i = 0; i < self->gather.count; i++) {
        const Lightcone__V1__TxnWhyResponse *answer = answer_at(self, i);
        if (answer == NULL) { continue; }
        look_at_driven(self, answer);
        for (size_t k = 0; k < answer->n_holders; k++) {
            const Lightcone__V1__TxnHolder *holder = answer->holders[k];
            const bool newer = self->holder == NULL || holder->attempt > self->holder->attempt;
            if (newer) { self->holder = holder; }
        }
        self->wait_count += answer->n_waits;
        self->held_count += answer->n_held;
    }
    if (self->holder != NULL) {
        add_places(self, self->holder->participants, self->holder->n_participants);
    } else if (self->driven != NULL) {
        add_places(self, self->driven->participants, self->driven->n_participants);
    }
}

static void take_holder(struct why *self, uint32_t node, const Lightcone__V1__TxnHolder *holder) {
    struct part *part = part_at(self, holder->shard);
    part->holder = holder;
    part->leader = node;
    self->prepared_count++;
    self->waiter_count += holder->waiter_count;
    self->age_us = holder->age_us > self->age_us ? holder->age_us : self->age_us;
}

static void take_record(struct why *self, uint32_t node, const Lightcone__V1__TxnRecord *record) {
    struct part *part = part_at(self, record->shard);
    part->record = record;
    part->leader = node;
    if (record->outcome[0] != '\0') { self->outcome = record; }
    if (record->state == LIGHTCONE__V1__TXN_STATE__TXN_STATE_COMMITTED) {
        self->committed = record;
    }
    if (record->state == LIGHTCONE__V1__TXN_STATE__TXN_STATE_ABORTED) { self->aborted = record; }
}

static void put_together(struct why *self) {
    take_places(self);
    for (size_t i = 0; i < self->gather.count; i++) {
        const Lightcone__V1__TxnWhyResponse *answer = answer_at(self, i);
        if (answer == NULL) { continue; }
        for (size_t k = 0; k < answer->n_holders; k++) {
            take_holder(self, answer->node, answer->holders[k]);
        }
        for (size_t k = 0; k < answer->n_records; k++) {
            take_record(self, answer->node, answer->records[k]);
        }
    }
}

static bool is_known(const struct why *self) {
    return self->part_count > 0 || self->driven != NULL || self->wait_count > 0 ||
           self->held_count > 0;
}

static const struct call_reply *answer_of(const struct why *self, uint32_t node) {
    for (size_t i = 0; i < self->gather.count; i++) {
        if (self->gather.answers[i].node == node) { return &self->gather.answers[i]; }
    }
    return NULL;
}

static bool is_silent(const struct why *self, uint32_t node) {
    const struct call_reply *answer = answer_of(self, node);
    return answer == NULL || answer->response == NULL;
}

// --- States

static const char *state_name(const struct why *self) {
    const bool committed = self->committed != NULL ||
                           (self->outcome != NULL && strcmp(self->outcome->outcome, "OK") == 0);
    if (committed) { return "committed"; }
    if (self->outcome != NULL) { return "aborted"; }
    if (self->prepared_count > 0) { return "prepared"; }
    if (self->driven != NULL) { return "under way"; }
    if (self->wait_count > 0) { return "waiting"; }
    if (self->held_count > 0) { return "open"; }
    return "aborted";
}

static const char *part_state(const struct why *self, const struct part *part) {
    if (part->holder != NULL) { return "prepared"; }
    if (part->record != NULL) {
        const Lightcone__V1__TxnRecord *record = part->record;
        const bool committed = record->state == LIGHTCONE__V1__TXN_STATE__TXN_STATE_COMMITTED ||
                               strcmp(record->outcome, "OK") == 0;
        return committed ? "committed" : "aborted";
    }
    if (part->leader == 0) { return "no leader"; }
    return is_silent(self, part->leader) ? "no answer" : "no record";
}

static uint64_t part_timestamp(const struct part *part) {
    if (part->holder != NULL) { return part->holder->prepared; }
    if (part->record == NULL) { return 0; }
    return part->record->commit != 0 ? part->record->commit : part->record->outcome_timestamp;
}

// --- Sentences

__attribute__((format(printf, 2, 3))) static void say(const struct why *self, const char *format,
                                                      ...) {
    va_list arguments;
    va_start(arguments, format);
    (void)vfprintf(self->cli->out, format, arguments);
    va_end(arguments);
    (void)fputc('\n', self->cli->out);
}

static void say_committed(const struct why *self) {
    char at[TEXT_SIZE];
    const uint64_t timestamp = self->committed != NULL && self->committed->commit != 0
                                   ? self->committed->commit
                                   : self->outcome->outcome_timestamp;
    say(self, "Committed at %s.", text_format_timestamp(timestamp, at));
    if (self->prepared_count > 0) {
        say(self, "The outcome is decided, but %zu of its shards have not been notified yet.",
            self->prepared_count);
    }
}

static void say_state(const struct why *self) {
    char age[TEXT_SIZE];
    char begin[TEXT_SIZE];
    const char *state = state_name(self);
    if (strcmp(state, "committed") == 0) {
        say_committed(self);
    } else if (self->outcome != NULL) {
        say(self, "Ended with %s at %s: nothing was written.", self->outcome->outcome,
            text_format_timestamp(self->outcome->outcome_timestamp, begin));
    } else if (strcmp(state, "prepared") == 0) {
        say(self, "Prepared on %zu of %" PRIu32 " shards, for %s; started at %s.",
            self->prepared_count, self->holder->participant_count,
            units_format_duration(self->age_us * 1000, age),
            text_format_timestamp(self->holder->begin, begin));
    } else if (strcmp(state, "aborted") == 0) {
        say(self, "Its latest attempt was aborted and holds no locks. It can be retried with "
                  "the same id.");
    } else {
        say(self, "Not prepared on any reachable shard.");
    }
}

static void say_driver(const struct why *self) {
    const Lightcone__V1__TxnDriven *driven = self->driven;
    if (driven == NULL && self->prepared_count > 0) {
        say(self, "No reachable node is coordinating or recovering it.");
    } else if (driven != NULL && driven->recovering != 0) {
        const bool asks = driven->phase == LIGHTCONE__V1__TXN_PHASE__TXN_PHASE_PREPARING;
        say(self, "Node %" PRIu32 " is recovering it: %s.", driven->node,
            asks ? "querying the other shards" : txn_show_phase(driven->phase));
    } else if (driven != NULL) {
        say(self, "Node %" PRIu32 " is coordinating it: %s, attempt %" PRIu32 "%s.", driven->node,
            txn_show_phase(driven->phase), driven->attempts,
            driven->told != 0 ? "; the client has been notified" : "");
    }
}

// What stands in the way of an end.
static void say_obstacles(const struct why *self) {
    size_t said = 0;
    const bool open = self->prepared_count > 0 && strcmp(state_name(self), "prepared") == 0;
    for (size_t i = 0; open && i < self->part_count && said < SENTENCES_MAX; i++) {
        const struct part *part = &self->parts[i];
        if (part->holder != NULL || part->record != NULL) { continue; }
        if (part->leader == 0) {
            say(self,
                "Shard %" PRIu64
                " has no leader: it is unknown whether the transaction prepared there.",
                part->shard);
        } else if (is_silent(self, part->leader)) {
            say(self,
                "Shard %" PRIu64 " is led by node %" PRIu32
                ", which is not responding: it is unknown whether the transaction prepared there.",
                part->shard, part->leader);
        } else {
            say(self, "Shard %" PRIu64 " has no record of it: it has not prepared there.",
                part->shard);
        }
        said++;
    }
}

static void say_wait(const struct why *self, uint32_t node, const Lightcone__V1__TxnWaiter *wait) {
    ARENA_SCOPE;
    char id[TXN_SHOW_ID_SIZE];
    char text[TEXT_SIZE];
    const char *holder = txn_show_id(wait->holder, id);
    const char *waited = units_format_duration(wait->waited_us * 1000, text);
    if (wait->queued_key.len == 0) {
        say(self, "It is waiting on shard %" PRIu64 " for %s (%s so far).", wait->shard, holder,
            waited);
        return;
    }
    struct buf key;
    buf_init(&key, TEXT_BUF_MAX);
    txn_show_key(&self->names, wait->queued_key, &key);
    say(self, "It is queued on node %" PRIu32 " for %s, behind %s (%s so far).", node,
        arena_escape(buf_slice(&key)), holder, waited);
    buf_deinit(&key);
}

static void say_waits(const struct why *self) {
    size_t said = 0;
    for (size_t i = 0; i < self->gather.count; i++) {
        const Lightcone__V1__TxnWhyResponse *answer = answer_at(self, i);
        for (size_t k = 0; answer != NULL && k < answer->n_waits && said < SENTENCES_MAX; k++) {
            say_wait(self, answer->node, answer->waits[k]);
            said++;
        }
    }
    if (self->waiter_count > 0) {
        say(self, "%zu %s for it.", self->waiter_count,
            self->waiter_count == 1 ? "request is waiting" : "requests are waiting");
    }
}

static void say_held(const struct why *self) {
    ARENA_SCOPE;
    struct buf key;
    size_t said = 0;
    buf_init(&key, TEXT_BUF_MAX);
    for (size_t i = 0; i < self->gather.count; i++) {
        const Lightcone__V1__TxnWhyResponse *answer = answer_at(self, i);
        for (size_t k = 0; answer != NULL && k < answer->n_held && said < SENTENCES_MAX; k++) {
            buf_reset(&key);
            txn_show_key(&self->names, answer->held[k]->key, &key);
            say(self, "It has locked %s for update.", arena_escape(buf_slice(&key)));
            said++;
        }
    }
    if (self->held_count > said) {
        say(self, "And %zu more key%s.", self->held_count - said, plural(self->held_count - said));
    }
    buf_deinit(&key);
}

// --- Tables and JSON

static void describe_part(struct columns *out, const struct why *self, const struct part *part) {
    const Lightcone__V1__TxnRecord *record = part->record;
    struct buf key;
    buf_init(&key, TEXT_BUF_MAX);
    if (part->place != NULL) { txn_show_key(&self->names, part->place->anchor, &key); }
    columns_number(out, "SHARD", "shard", part->shard);
    columns_number(out, "LEADER", "leader", part->leader);
    columns_text(out, "STATE", "state", part_state(self, part));
    columns_number(out, "AT:time", NULL, part_timestamp(part));
    columns_number(out, "WAITERS", NULL, part->holder == NULL ? 0 : part->holder->waiter_count);
    columns_bytes(out, "FIRST KEY|-", NULL, buf_slice(&key));
    cli_json_set(out->json, "anchor",
                 part->place == NULL ? json_null()
                                     : txn_show_key_json(&self->names, part->place->anchor));
    cli_json_timestamp(out->json, "prepared",
                       part->holder != NULL ? part->holder->prepared
                       : record != NULL     ? record->prepared
                                            : 0);
    cli_json_timestamp(out->json, "commit", record != NULL ? record->commit : 0);
    cli_json_bool(out->json, "forgotten", record != NULL && record->forgotten != 0);
    buf_deinit(&key);
}

static void print_text(const struct why *self, const struct columns *parts) {
    struct columns *waiters = columns_create(self->cli);
    for (size_t i = 0; i < self->part_count; i++) {
        const Lightcone__V1__TxnHolder *holder = self->parts[i].holder;
        for (size_t k = 0; holder != NULL && k < holder->n_waiters; k++) {
            txn_show_waiter(columns_row(waiters), &self->names, holder->waiters[k]);
        }
    }
    say_state(self);
    say_driver(self);
    say_obstacles(self);
    say_waits(self);
    say_held(self);
    if (self->part_count > 0) {
        columns_print_below(parts, ">SHARD, >LEADER, STATE, AT, >WAITERS, ~FIRST KEY");
    }
    if (self->waiter_count > 0) {
        columns_print_below(waiters, "WAITER, >SHARD, >WAITED, ~STARTED");
    }
}

static json_t *outcome_json(const struct why *self) {
    if (self->outcome == NULL) { return json_null(); }
    json_t *object = json_object();
    const bool committed = strcmp(self->outcome->outcome, "OK") == 0;
    cli_json_string(object, "status", committed ? "COMMITTED" : self->outcome->outcome);
    cli_json_timestamp(object, "timestamp", self->outcome->outcome_timestamp);
    return object;
}

static void print_json(const struct why *self, struct columns *parts) {
    struct columns *holders = columns_create(self->cli);
    struct columns *waits = columns_create(self->cli);
    struct columns *held = columns_create(self->cli);
    json_t *driven = json_array();
    for (size_t i = 0; i < self->part_count; i++) {
        const struct part *part = &self->parts[i];
        if (part->holder == NULL) { continue; }
        txn_show_holder(columns_row(holders), &self->names, part->leader, part->holder);
    }
    for (size_t i = 0; i < self->gather.count; i++) {
        const Lightcone__V1__TxnWhyResponse *answer = answer_at(self, i);
        for (size_t k = 0; answer != NULL && k < answer->n_waits; k++) {
            txn_show_waiter(columns_row(waits), &self->names, answer->waits[k]);
        }
        for (size_t k = 0; answer != NULL && k < answer->n_driven; k++) {
            (void)json_array_append_new(driven, txn_show_driven_json(answer->driven[k]));
        }
        for (size_t k = 0; answer != NULL && k < answer->n_held; k++) {
            txn_show_held(columns_row(held), &self->names, answer->node, answer->held[k]);
        }
    }
    char id[TXN_SHOW_ID_SIZE];
    json_t *object = json_object();
    session_txn_text(self->txn, id);
    cli_json_string(object, "txn_id", id);
    cli_json_string(object, "state", state_name(self));
    cli_json_set(object, "outcome", outcome_json(self));
    cli_json_set(object, "participants", columns_json(parts));
    cli_json_set(object, "holders", columns_json(holders));
    cli_json_set(object, "waits", columns_json(waits));
    cli_json_set(object, "driven", driven);
    cli_json_set(object, "held", columns_json(held));
    cli_json_set(object, "nodes", gather_nodes_json(&self->gather));
    cli_print_json(self->cli, object);
}

// --- The command

static enum cli_exit show(struct why *self) {
    put_together(self);
    if (!is_known(self)) {
        gather_note_silent(self->cli, &self->gather);
        const struct cli_error error = {
            .status = STATUS_NOT_FOUND,
            .field = "txn_id",
            .message =
                "no reachable node knows this transaction: it is not prepared or waiting, and has "
                "no recorded outcome",
            .hint = "outcomes are kept for 24 h; check with `txn status KEYSPACE KEY TXN_ID`"};
        return cli_fail(self->cli, &error);
    }
    struct columns *parts = columns_create(self->cli);
    for (size_t i = 0; i < self->part_count; i++) {
        describe_part(columns_row(parts), self, &self->parts[i]);
    }
    if (self->cli->format == CLI_JSON) {
        print_json(self, parts);
    } else {
        print_text(self, parts);
    }
    gather_note_silent(self->cli, &self->gather);
    return CLI_OK;
}

static enum cli_exit run(struct cli *cli) {
    struct why why = {.cli = cli};
    Lightcone__V1__TxnWhyRequest request = LIGHTCONE__V1__TXN_WHY_REQUEST__INIT;
    request.txn_id = (ProtobufCBinaryData){sizeof(why.txn), why.txn};
    enum cli_exit exit = session_txn_id(cli, args_operand(&cli->args, 0), why.txn);
    if (exit == CLI_OK) { exit = gather_ask(cli, CALL_OF(TxnWhy, &request, NULL), &why.gather); }
    if (exit != CLI_OK) { return exit; }
    why.names = txn_show_ask_names(cli->session);
    exit = show(&why);
    mem_free(why.parts);
    return exit;
}

const struct cli_command commands_txn_why = {
    .noun = "txn",
    .verb = "why",
    .operands = "TXN_ID",
    .summary = "explain why a transaction is stuck, or how it ended",
    .details =
        "Queries every node. Shows where the transaction is prepared, what it is waiting for, "
        "which requests it blocks, which node is coordinating or recovering it, and its state on "
        "each shard.",
    .examples = "  lightcone txn why 6f9619ff8b86d011b42d00cf4fc964ff\n",
    .operand_min = 1,
    .operand_max = 1,
    .run = run,
};

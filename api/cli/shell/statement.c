// SPDX-License-Identifier: Apache-2.0
// The language is as small as can be: no variables and no conditions but `assert`. Programs that
// need them use a client library.
#include "api/cli/shell/statement.h"

#include "api/cli/kv/elements.h"
#include "api/client/lightcone_homes.h"
#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/args.h"
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/text.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/system_time.h"
#include "dataplane/hlc/hlc.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

const struct statement_help statement_helps[] = {
    {"get", "KEY...", "print values"},
    {"put", "KEY VALUE [ttl 30m|expires-at TIME]", "write a value, optionally with an expiry time"},
    {"delete", "KEY...", "delete keys"},
    {"delete-range", "START END", "delete the keys from START (inclusive) to END (exclusive)"},
    {"incr", "KEY [N] [ttl 30m] [min 0]", "add N to a counter (default 1; may be negative)"},
    {"add", "KEY ELEMENT", "add to a set"},
    {"remove", "KEY ELEMENT", "remove from a set"},
    {"members", "KEY...", "print the elements of sets"},
    {"register", "KEY VALUE", "write a register"},
    {"emit", "TOPIC KEY PAYLOAD [HEADER=VALUE...]",
     "emit an outbox message, with optional headers"},
    {"consume", "TOPIC KEY POSITION",
     "consume an outbox message; the commit fails if it is missing"},
    {"scan", "[START [END]] [limit N]", "print rows in key order"},
    {"assert", "KEY VALUE", "fail unless the key has this value"},
    {"assert-absent", "KEY", "fail if the key exists"},
    {"begin", "", "start a transaction"},
    {"commit", "", "commit the transaction atomically"},
    {"rollback", "", "roll back the transaction"},
    {"use", "KEYSPACE", "switch to a keyspace"},
    {"help", "[COMMAND...]", "show this list, or help for a lightcone command"},
    {"quit", "", "exit, rolling back any open transaction"},
    {NULL, NULL, NULL},
};

struct form {
    const char *name;
    enum statement_kind kind;
    uint32_t operand_min;
    uint32_t operand_max;
};

static const struct form forms[] = {
    {"get", STATEMENT_GET, 1, STATEMENT_WORDS_MAX},
    {"put", STATEMENT_PUT, 2, 2},
    {"delete", STATEMENT_DELETE, 1, STATEMENT_WORDS_MAX},
    {"delete-range", STATEMENT_DELETE_RANGE, 2, 2},
    {"incr", STATEMENT_INCR, 1, 2},
    {"add", STATEMENT_MERGE, 2, 2},
    {"remove", STATEMENT_MERGE, 2, 2},
    {"register", STATEMENT_MERGE, 2, 2},
    {"members", STATEMENT_GET, 1, STATEMENT_WORDS_MAX},
    {"emit", STATEMENT_EMIT, 3, STATEMENT_WORDS_MAX},
    {"consume", STATEMENT_CONSUME, 3, 3},
    {"scan", STATEMENT_SCAN, 0, 4},
    {"assert", STATEMENT_ASSERT, 2, 2},
    {"assert-absent", STATEMENT_ASSERT_ABSENT, 1, 1},
    {"begin", STATEMENT_BEGIN, 0, 0},
    {"commit", STATEMENT_COMMIT, 0, 0},
    {"rollback", STATEMENT_ROLLBACK, 0, 0},
    {"use", STATEMENT_USE, 1, 1},
    {"help", STATEMENT_HELP, 0, STATEMENT_WORDS_MAX},
    {"quit", STATEMENT_QUIT, 0, 0},
    {"exit", STATEMENT_QUIT, 0, 0},
};

// --- Meaning

static const char *word(const struct statement *self, uint32_t i) {
    return (const char *)self->words[i].data;
}

static bool is_word(const struct statement *self, uint32_t i, const char *text) {
    return i < self->word_count && slice_equal(self->words[i], slice_from_string(text));
}

static enum status take_amount(struct statement *self, struct err *err) {
    self->amount = 1;
    if (self->word_count < 3) { return STATUS_OK; }
    char *end = NULL;
    errno = 0;
    const long long amount = strtoll(word(self, 2), &end, 10);
    if (end == word(self, 2) || *end != '\0' || errno != 0) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "incr expects a 64-bit integer, not \"%.80s\"",
                       word(self, 2));
    }
    self->amount = amount;
    return STATUS_OK;
}

// "limit N" at the end.
static enum status take_limit(struct statement *self, struct err *err) {
    enum { LIMIT_MAX = 10000 };
    const uint32_t count = self->word_count;
    const bool has = count >= 3 && is_word(self, count - 2, "limit");
    uint64_t limit = 0;
    if (has && (args_parse_number(word(self, count - 1), &limit) != STATUS_OK || limit == 0 ||
                limit > LIMIT_MAX)) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "limit expects 1 to %d, not \"%.80s\"",
                       LIMIT_MAX, word(self, count - 1));
    }
    self->limit = (uint32_t)limit;
    self->word_count -= has ? 2 : 0;
    if (self->word_count > 3) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "scan expects [START [END]] [limit N]");
    }
    return STATUS_OK;
}

// Takes "ttl DURATION" or "expires-at TIME" off the end; the dashes of `kv put` are allowed.
static enum status take_lifetime(struct statement *self, struct err *err) {
    const bool is_put = self->kind == STATEMENT_PUT;
    if (self->word_count != 5 && (is_put || self->word_count != 4)) { return STATUS_OK; }
    const uint32_t at = self->word_count - 2;
    const bool ttl = is_word(self, at, "ttl") || is_word(self, at, "--ttl");
    const bool end = is_word(self, at, "expires-at") || is_word(self, at, "--expires-at");
    if (!ttl && !(end && is_put)) { return STATUS_OK; }
    self->word_count = at;
    const enum status st =
        (ttl ? lifetime_parse_ttl : lifetime_parse_end)(word(self, at + 1), &self->lifetime, err);
    if (st != STATUS_OK) {
        err_wrap(err, "%s", word(self, at));
    } else if (end &&
               self->lifetime.amount <= hlc_from_wall(system_time_ns(CLOCK_REALTIME) / 1000).v) {
        self->warning = "the expiry time is in the past, so this put deletes the key";
    }
    return st;
}

// Takes "min N" off the end of an incr.
static enum status take_min(struct statement *self, struct err *err) {
    const uint32_t at = self->word_count - 2;
    self->has_min =
        self->word_count >= 4 && (is_word(self, at, "min") || is_word(self, at, "--min"));
    if (!self->has_min) { return STATUS_OK; }
    self->word_count = at;
    if (text_parse_i64(word(self, at + 1), &self->min) == STATUS_OK) { return STATUS_OK; }
    return err_set(err, STATUS_INVALID_ARGUMENT, "min expects a 64-bit integer, not \"%.80s\"",
                   word(self, at + 1));
}

enum { FIRST_HEADER = 4 };

static enum status check_headers(const struct statement *self, struct err *err) {
    for (uint32_t i = FIRST_HEADER; i < self->word_count; i++) {
        if (strchr(word(self, i), '=') != NULL) { continue; }
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "\"%.80s\" is not a NAME=VALUE header; quote a payload that contains spaces",
                       word(self, i));
    }
    return STATUS_OK;
}

static enum status check(struct statement *self, const struct form *form, struct err *err) {
    const bool may_expire = form->kind == STATEMENT_PUT || form->kind == STATEMENT_INCR;
    enum status st = form->kind == STATEMENT_INCR ? take_min(self, err) : STATUS_OK;
    if (st == STATUS_OK && may_expire) { st = take_lifetime(self, err); }
    if (st != STATUS_OK) { return st; }
    const uint32_t operands = self->word_count - 1;
    if (operands < form->operand_min || operands > form->operand_max) {
        const struct statement_help *help = statement_helps;
        while (help->name != NULL && strcmp(help->name, form->name) != 0) {
            help++;
        }
        const char *wanted =
            help->name == NULL || help->operands[0] == '\0' ? "no arguments" : help->operands;
        return err_set(err, STATUS_INVALID_ARGUMENT, "%s expects %s; got %" PRIu32, form->name,
                       wanted, operands);
    }
    if (form->kind == STATEMENT_INCR) { return take_amount(self, err); }
    if (form->kind == STATEMENT_EMIT) { return check_headers(self, err); }
    if (form->kind == STATEMENT_SCAN) { return take_limit(self, err); }
    return STATUS_OK;
}

enum status statement_parse(struct statement *out, struct slice line, struct err *err) {
    return statement_parse_keys(out, line, false, err);
}

enum status statement_parse_keys(struct statement *out, struct slice line, bool tuples,
                                 struct err *err) {
    const enum status st = statement_cut(out, line, tuples, err);
    if (st != STATUS_OK || out->word_count == 0) { return st; }
    out->kind = STATEMENT_OTHER;
    for (size_t i = 0; i < sizeof(forms) / sizeof(forms[0]); i++) {
        if (!is_word(out, 0, forms[i].name)) { continue; }
        out->kind = forms[i].kind;
        return check(out, &forms[i], err);
    }
    return STATUS_OK;
}

void statement_free(struct statement *self) {
    buf_deinit(&self->text);
}

void statement_suggest(struct suggest *suggest) {
    for (size_t i = 0; i < sizeof(forms) / sizeof(forms[0]); i++) {
        suggest_offer(suggest, "", forms[i].name);
    }
}

bool statement_is_data(enum statement_kind kind) {
    return kind >= STATEMENT_GET && kind <= STATEMENT_ASSERT_ABSENT;
}

bool statement_writes(enum statement_kind kind) {
    return kind >= STATEMENT_PUT && kind <= STATEMENT_CONSUME;
}

// --- Running

static enum status failed(const struct lc_reply *reply, enum status st, struct err *err) {
    const struct slice message = reply->result.message;
    if (message.size == 0) { return err_set(err, st, "%s", status_text(st)); }
    return err_set(err, st, "%.*s", (int)message.size, (const char *)message.data);
}

static enum status check_output(const struct statement_sink *sink, struct err *err) {
    if (sink->output->size <= STATEMENT_OUTPUT_MAX) { return STATUS_OK; }
    return err_set(err, STATUS_RESOURCE_EXHAUSTED,
                   "the output exceeds %d MiB; add a limit, or use `kv scan`",
                   STATEMENT_OUTPUT_MAX >> 20);
}

static enum status run_get(const struct statement *self, struct lc_txn *txn,
                           const struct statement_sink *sink, struct err *err) {
    const struct lc_txn_read read = {.keys = self->words + 1, .key_count = self->word_count - 1};
    struct lc_reply reply = {0};
    enum status st = lc_txn_read(txn, &read, &reply);
    if (st != STATUS_OK) { st = failed(&reply, st, err); }
    for (uint32_t i = 0; st == STATUS_OK && i < reply.result.row_count; i++) {
        struct lc_row row = reply.result.rows[i];
        if (!is_word(self, 0, "members")) {
            sink->row(sink->ctx, self, read.keys[i], &row);
            continue;
        }
        const struct elements_read how = {
            sink->session,
            {.consistency = LC_AT, .at = reply.result.certificate.timestamp},
            sink->timeout_ms,
            buf_slice(&sink->written->other_types)};
        st = elements_check(&how, read.keys[i], &row, err);
        for (struct slice rest = row.value; st == STATUS_OK && elements_next(&rest, &row.value);) {
            sink->row(sink->ctx, self, read.keys[i], &row);
        }
    }
    lc_reply_free(&reply);
    return st == STATUS_OK ? check_output(sink, err) : st;
}

static enum status run_scan(const struct statement *self, struct lc_txn *txn,
                            const struct statement_sink *sink, struct err *err) {
    struct lc_txn_scan scan = {.end = self->word_count > 2 ? self->words[2] : SLICE_EMPTY,
                               .limit = self->limit};
    struct buf start;
    buf_init(&start, TEXT_BUF_MAX);
    if (self->word_count > 1) { text_add(&start, self->words[1]); }
    enum status st = STATUS_OK;
    bool more = true;
    while (st == STATUS_OK && more) {
        struct lc_reply reply = {0};
        scan.start = buf_slice(&start);
        st = lc_txn_scan(txn, &scan, &reply);
        if (st != STATUS_OK) { st = failed(&reply, st, err); }
        for (uint32_t i = 0; st == STATUS_OK && i < reply.result.row_count; i++) {
            const struct lc_row *row = &reply.result.rows[i];
            sink->row(sink->ctx, self, row->key, row);
        }
        if (st == STATUS_OK) { st = check_output(sink, err); }
        // A page of large values ends before the limit.
        if (self->limit != 0) { scan.limit -= reply.result.row_count; }
        more = reply.result.more && (self->limit == 0 || scan.limit > 0);
        buf_reset(&start);
        text_add(&start, reply.result.resume);
        lc_reply_free(&reply);
    }
    buf_deinit(&start);
    return st;
}

static enum status refuse(const struct statement *self, const struct lc_row *row, struct err *err) {
    ARENA_SCOPE;
    enum { SHOWN = 80 };
    return err_set(err, STATUS_CONDITION_FAILED, "assertion failed: %s %s%.*s%s",
                   key_quote(self->words[1]), row != NULL ? "has the value '" : "has no value",
                   SHOWN, row != NULL ? arena_escape(row->value) : "", row != NULL ? "'" : "");
}

static enum status run_assert(const struct statement *self, struct lc_txn *txn, struct err *err) {
    struct lc_reply reply = {0};
    enum status st = lc_txn_get(txn, self->words[1], &reply);
    const struct lc_row *row = st == STATUS_OK ? &reply.result.rows[0] : NULL;
    if (st != STATUS_OK && st != STATUS_NOT_FOUND) {
        st = failed(&reply, st, err);
    } else {
        const bool holds = self->kind == STATEMENT_ASSERT_ABSENT
                               ? row == NULL
                               : row != NULL && slice_equal(row->value, self->words[2]);
        st = holds ? STATUS_OK : refuse(self, row, err);
    }
    lc_reply_free(&reply);
    return st;
}

static enum status check_permanent(const struct statement *self, struct lc_txn *txn,
                                   struct err *err) {
    struct lc_reply reply = {0};
    enum status st = lc_txn_get(txn, self->words[1], &reply);
    if (st == STATUS_NOT_FOUND) {
        st = STATUS_OK;
    } else if (st != STATUS_OK) {
        st = failed(&reply, st, err);
    } else if (lc_row_expires_at(&reply.result.rows[0]) != 0) {
        st = err_set(err, STATUS_CONDITION_FAILED,
                     "ttl never: the key exists, and keeps its expiry time");
    }
    lc_reply_free(&reply);
    return st;
}

static enum status run_delete(const struct statement *self, struct lc_txn *txn) {
    enum status st = STATUS_OK;
    for (uint32_t i = 1; st == STATUS_OK && i < self->word_count; i++) {
        st = lc_txn_delete(txn, self->words[i]);
    }
    return st;
}

static enum status run_effect(const struct statement *self, struct lc_txn *txn) {
    struct lc_header headers[STATEMENT_WORDS_MAX];
    struct lc_mutation mutation = {.kind = self->kind == STATEMENT_EMIT ? LC_EMIT : LC_CONSUME,
                                   .key = self->words[2],
                                   .value = self->words[3],
                                   .effect = {.topic = self->words[1], .headers = headers}};
    for (uint32_t i = FIRST_HEADER; i < self->word_count; i++) {
        const struct slice both = self->words[i];
        const size_t size = strcspn(word(self, i), "=");
        headers[mutation.effect.header_count++] = (struct lc_header){
            slice_make(both.data, size), slice_make(both.data + size + 1, both.size - size - 1)};
    }
    return lc_txn_write(txn, &mutation, 1);
}

static enum status run_write(const struct statement *self, struct lc_txn *txn, struct err *err) {
    enum status st = STATUS_OK;
    if (self->kind == STATEMENT_PUT) {
        const struct lc_mutation put = lifetime_put(self->lifetime, self->words[1], self->words[2]);
        st = lc_txn_write(txn, &put, 1);
    } else if (self->kind == STATEMENT_DELETE) {
        st = run_delete(self, txn);
    } else if (self->kind == STATEMENT_DELETE_RANGE) {
        st = lc_txn_delete_range(txn, self->words[1], self->words[2]);
    } else if (self->kind == STATEMENT_EMIT || self->kind == STATEMENT_CONSUME) {
        st = run_effect(self, txn);
    } else if (self->kind == STATEMENT_MERGE) {
        const struct lc_merge merge = {is_word(self, 0, "register") ? LC_REGISTER : LC_SET,
                                       .remove = is_word(self, 0, "remove")};
        st = lc_txn_write(
            txn, &(struct lc_mutation){LC_MERGE, self->words[1], self->words[2], .merge = merge},
            1);
    } else {
        if (self->lifetime.kind == LIFETIME_UNTIL) { st = check_permanent(self, txn, err); }
        if (st != STATUS_OK) { return st; }
        struct lc_mutation add =
            lc_mutation_add_for(self->words[1], self->amount, self->lifetime.amount);
        add.merge.has_min = self->has_min;
        add.merge.min = self->min;
        st = lc_txn_write(txn, &add, 1);
    }
    return st == STATUS_OK ? st : err_set(err, st, "%s", status_text(st));
}

enum status statement_run(const struct statement *self, struct lc_txn *txn,
                          const struct statement_sink *sink, struct err *err) {
    ASSERT(statement_is_data(self->kind));
    if (self->kind == STATEMENT_GET) { return run_get(self, txn, sink, err); }
    if (self->kind == STATEMENT_SCAN) { return run_scan(self, txn, sink, err); }
    if (self->kind == STATEMENT_PUT || self->kind == STATEMENT_INCR ||
        is_word(self, 0, "register")) {
        elements_add_key(&sink->written->other_types, self->words[1]);
    }
    if (self->kind == STATEMENT_INCR) {
        elements_add_key(&sink->written->counters, self->words[1]);
    }
    if (self->kind == STATEMENT_CONSUME) {
        elements_add_key(&sink->written->consumed, self->words[2]);
    }
    return statement_writes(self->kind) ? run_write(self, txn, err) : run_assert(self, txn, err);
}

void statement_keys_init(struct statement_keys *self) {
    buf_init(&self->other_types, TEXT_BUF_MAX);
    self->counters = self->consumed = self->other_types;
}

void statement_keys_clear(struct statement_keys *self) {
    buf_deinit(&self->other_types);
    buf_deinit(&self->counters);
    buf_deinit(&self->consumed);
    statement_keys_init(self);
}

// The result lacks the key if it was recovered after a lost response.
static bool is_suspect(const struct buf *keys, struct slice key) {
    return key.size > 0 ? elements_has_key(buf_slice(keys), key) : keys->size > 0;
}

const char *statement_hint(const struct lc_result *result, const struct statement_keys *written) {
    if (result->status != STATUS_CONDITION_FAILED) { return NULL; }
    if (lc_result_stock_elsewhere(result) != 0) {
        return "nothing was changed: this home's share of the stock is too small, and it could not "
               "borrow enough";
    }
    if (!is_suspect(&written->consumed, result->conflict_key)) {
        return "nothing was changed: the counter would go out of bounds";
    }
    return is_suspect(&written->counters, result->conflict_key)
               ? "nothing was changed: the outbox message to consume is missing, or the counter "
                 "would go out of bounds"
               : "nothing was changed: the outbox message to consume is missing";
}

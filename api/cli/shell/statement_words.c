// SPDX-License-Identifier: Apache-2.0
// Splits a line into words, much as a Unix shell does. Where that would change what people mean as
// data, the bytes stay: in JSON, and at a quote within a word that is an apostrophe or has no
// partner.
#include "api/cli/shell/statement.h"
#include "api/toolkit/base/args.h"
#include "api/toolkit/base/json_text.h"
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/text.h"

#include <ctype.h>
#include <string.h>

struct cutting {
    struct slice line;
    size_t at;
    struct buf raw;  // of one word, with escapes as text_unescape knows them
    struct statement *out;
    bool tuples;
};

// Returns a space beyond the end.
static uint8_t ahead(const struct cutting *self, size_t distance) {
    return self->at + distance < self->line.size ? self->line.data[self->at + distance] : ' ';
}

// Takes a backslash and what follows it. Drops the backslash of what text_unescape does not know.
static enum status take_escape(struct cutting *self, struct err *err) {
    if (self->at + 1 == self->line.size) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "the line ends with a backslash");
    }
    const uint8_t next = ahead(self, 1);
    const bool own = json_text_is_blank(next) || next == '"' || next == '\'' || next == '#';
    text_add(&self->raw, slice_make(self->line.data + self->at + (own ? 1 : 0), own ? 1 : 2));
    self->at += 2;
    return STATUS_OK;
}

// Takes all up to the closing quote; nothing within '...' is an escape.
static enum status take_quoted(struct cutting *self, struct err *err) {
    const uint8_t quote = self->line.data[self->at++];
    while (self->at < self->line.size && ahead(self, 0) != quote) {
        const uint8_t c = ahead(self, 0);
        if (c == '\\' && quote == '"') {
            const enum status st = take_escape(self, err);
            if (st != STATUS_OK) { return st; }
            continue;
        }
        if (c == '\\') { text_add_string(&self->raw, "\\"); }
        text_add(&self->raw, slice_make(&c, 1));
        self->at++;
    }
    if (self->at == self->line.size) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "missing closing %c", quote);
    }
    self->at++;
    return STATUS_OK;
}

static bool is_letter(uint8_t c) {
    return c >= 0x80 || isalpha(c);
}

// Returns whether a quote stands here that holds a part of the word at `start` together.
static bool opens_quotes(const struct cutting *self, size_t start) {
    const uint8_t *here = self->line.data + self->at;
    if (*here != '"' && *here != '\'') { return false; }
    if (self->at == start || here[-1] == '"' || here[-1] == '\'') { return true; }
    const uint8_t *partner = memchr(here + 1, *here, self->line.size - self->at - 1);
    return partner != NULL && !(*here == '\'' && is_letter(here[-1]) && is_letter(ahead(self, 1)));
}

// Quotes inside a word may be data, as in {'a':1}. Only those of an option's value cannot be.
static enum status check_quotes(const struct cutting *self, size_t start, struct err *err) {
    const uint8_t *word = self->line.data + start;
    const uint8_t *here = self->line.data + self->at;
    if (here == word || *word == '-' || here[-1] == '"' || here[-1] == '\'') { return STATUS_OK; }
    return err_set(err, STATUS_INVALID_ARGUMENT,
                   "quotes inside a word would be removed; quote the whole word instead, or "
                   "escape each quote with a backslash to keep it");
}

static bool take_json(struct cutting *self) {
    if (ahead(self, 0) != '{' && ahead(self, 0) != '[') { return false; }
    struct slice json = slice_make(self->line.data + self->at, self->line.size - self->at);
    json.size = json_text_span(json);
    if (!json_text_is_blank(ahead(self, json.size)) || json_text_check(json, NULL) != STATUS_OK) {
        return false;
    }
    text_add(&self->out->text, json);
    self->at += json.size;
    return true;
}

static enum status take_text(struct cutting *self, struct err *err) {
    const size_t start = self->at;
    enum status st = STATUS_OK;
    if (take_json(self)) { return STATUS_OK; }
    buf_reset(&self->raw);
    while (st == STATUS_OK && !json_text_is_blank(ahead(self, 0))) {
        if (opens_quotes(self, start)) {
            st = check_quotes(self, start, err);
            if (st == STATUS_OK) { st = take_quoted(self, err); }
        } else if (ahead(self, 0) == '\\') {
            if (strchr("tnr", ahead(self, 1)) != NULL) {
                return err_set(err, STATUS_INVALID_ARGUMENT,
                               "an unquoted \\t, \\n or \\r is ambiguous; use double quotes for a "
                               "control character, or single quotes to keep the backslash");
            }
            st = take_escape(self, err);
        } else {
            if (ahead(self, 0) == ';' && json_text_is_blank(ahead(self, 1))) {
                return err_set(err, STATUS_INVALID_ARGUMENT,
                               "a semicolon does not end a statement; remove it, or quote the "
                               "word if it is part of it");
            }
            text_add(&self->raw, slice_make(self->line.data + self->at++, 1));
        }
    }
    return st == STATUS_OK ? text_unescape(&self->out->text, text_string(&self->raw), err) : st;
}

// Whether the word being cut is a key. The first word ends with a NUL by then.
static bool is_key(const struct statement *statement) {
    const uint32_t operand = statement->word_count - 1;
    const char *name = (const char *)statement->text.data;
    return operand > 0 &&
           (args_is_choice("get|members|delete|delete-range|scan", name) ||
            (operand == 1 &&
             args_is_choice("put|incr|add|remove|register|assert|assert-absent", name)) ||
            (operand == 2 && args_is_choice("emit|consume", name)));
}

static enum status take_word(struct cutting *self, struct err *err) {
    const struct slice rest = slice_make(self->line.data + self->at, self->line.size - self->at);
    const bool wants_key = is_key(self->out);
    if (!tuple_text_opens(rest) || !(wants_key || self->tuples)) { return take_text(self, err); }
    size_t size = 0;
    struct err problem = {0};
    buf_reset(&self->raw);
    enum status st = tuple_text_parse(rest, &self->raw, &size, &problem);
    if (st == STATUS_OK && !json_text_is_blank(ahead(self, size))) {
        st = err_set(&problem, STATUS_INVALID_ARGUMENT, "unexpected text after a tuple");
    }
    if (self->tuples && st == STATUS_OK) {
        // A value stays as typed, and so does an argument that a command will parse.
        text_add(&self->out->text, wants_key ? buf_slice(&self->raw) : slice_make(rest.data, size));
        self->at += size;
        return STATUS_OK;
    }
    if (self->tuples && wants_key) {
        return err_set(err, st, "%s; put a text key in single quotes", problem.message);
    }
    if (st != STATUS_OK) { return take_text(self, err); }
    return err_set(err, STATUS_INVALID_ARGUMENT,
                   "the key looks like a tuple; use --tuples to read it as one, or single quotes "
                   "if you mean the text");
}

// Notes positions first: the text moves while it grows.
enum status statement_cut(struct statement *out, struct slice line, bool tuples, struct err *err) {
    *out = (struct statement){.kind = STATEMENT_EMPTY};
    buf_init(&out->text, TEXT_BUF_MAX);
    if (line.size > 0 && memchr(line.data, 0, line.size) != NULL) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "unexpected NUL byte; write it as \\x00");
    }
    if (line.size > 0 && line.data[line.size - 1] == '\r') { line.size--; }
    struct cutting cutting = {.line = line, .out = out, .tuples = tuples};
    size_t starts[STATEMENT_WORDS_MAX + 1] = {0};
    enum status st = STATUS_OK;
    buf_init(&cutting.raw, TEXT_BUF_MAX);
    while (st == STATUS_OK) {
        while (cutting.at < line.size && json_text_is_blank(line.data[cutting.at])) {
            cutting.at++;
        }
        if (cutting.at == line.size || line.data[cutting.at] == '#') { break; }
        if (out->word_count == STATEMENT_WORDS_MAX) {
            st = err_set(err, STATUS_INVALID_ARGUMENT, "more than %d words", STATEMENT_WORDS_MAX);
            break;
        }
        starts[out->word_count++] = out->text.size;
        st = take_word(&cutting, err);
        text_add(&out->text, slice_make("", 1));
    }
    buf_deinit(&cutting.raw);
    starts[out->word_count] = out->text.size;
    for (uint32_t i = 0; i < out->word_count; i++) {
        out->words[i] = slice_make(out->text.data + starts[i], starts[i + 1] - starts[i] - 1);
    }
    return st;
}

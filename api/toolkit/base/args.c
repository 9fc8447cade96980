// SPDX-License-Identifier: Apache-2.0
// Sorts the words of a line into options and operands. Keys and values may begin with a dash, so a
// word is an option only when it has the shape of one. popt and getopt would read "-hello" as -h.
#include "api/toolkit/base/args.h"

#include "api/toolkit/base/suggest.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#include <ctype.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

void args_init(struct args *self, struct args_table globals) {
    ASSERT(globals.count <= ARGS_OPTIONS_MAX);
    *self = (struct args){.tables = {{NULL, 0}, globals}};
}

void args_add_table(struct args *self, struct args_table command) {
    ASSERT(command.count <= ARGS_OPTIONS_MAX);
    ASSERT(self->tables[0].count == 0);
    self->tables[0] = command;
}

void args_deinit(struct args *self) {
    for (size_t i = 0; i < self->value_count; i++) {
        mem_free(self->values[i].text);
    }
    for (size_t i = 0; i < self->operand_count; i++) {
        mem_free(self->operands[i]);
    }
    mem_free(self->values);
    mem_free(self->operands);
    *self = (struct args){0};
}

// --- Tables

static const struct args_option *find(const struct args *self, const char *name) {
    for (int t = 0; t < ARGS_TABLES_MAX; t++) {
        for (uint32_t i = 0; i < self->tables[t].count; i++) {
            const struct args_option *option = &self->tables[t].options[i];
            if (strcmp(option->name, name) == 0) { return option; }
        }
    }
    return NULL;
}

// --- Values

enum status args_parse_number(const char *text, uint64_t *out) {
    if (text[0] < '0' || text[0] > '9') { return STATUS_INVALID_ARGUMENT; }
    char *end = NULL;
    unsigned long long number = strtoull(text, &end, 10);
    if (number == ULLONG_MAX) { return STATUS_INVALID_ARGUMENT; }  // as good as an overflow
    uint64_t unit = 1;
    switch (*end) {
    case 'k':
        unit = 1000;
        break;
    case 'M':
        unit = 1000000;
        break;
    case 'G':
        unit = 1000000000;
        break;
    default:
        break;
    }
    end += unit > 1 ? 1 : 0;
    uint64_t product = 0;
    if (*end != '\0' || __builtin_mul_overflow(number, unit, &product)) {
        return STATUS_INVALID_ARGUMENT;
    }
    *out = product;
    return STATUS_OK;
}

static enum status parse_quantity(const struct args_option *option, const char *text, uint64_t *out,
                                  struct err *err) {
    const struct units_range range = {option->unit, option->number_min, option->number_max,
                                      .needs_unit = true};
    // Less than a millisecond would reach the node as 0, which stands for the word.
    const struct units_range lenient = {UNITS_US, option->word != NULL ? 1000 : 0, UINT64_MAX,
                                        .needs_unit = true};
    char with_unit[UNITS_TEXT_SIZE] = "";
    const size_t n = strcspn(text, "/");
    if (option->per_second && strcmp(text + n, "/s") == 0 && n < sizeof(with_unit)) {
        text = memcpy(with_unit, text, n);
    }
    uint64_t bare = 0;
    if (option->bare_unit != UNITS_NONE && args_parse_number(text, &bare) == STATUS_OK) {
        text = units_format(bare, option->bare_unit, with_unit);
    }
    if (option->node_checks_range && units_parse(text, lenient, out, NULL) == STATUS_OK) {
        return STATUS_OK;
    }
    const enum status st = units_parse(text, range, out, err);
    if (st == STATUS_OK || option->word == NULL || err == NULL) { return st; }
    return err_set(err, st, "%s, or %s", err->message, option->word);
}

enum status args_parse_value(const struct args_option *option, const char *text, uint64_t *out,
                             struct err *err) {
    if (option->word != NULL && strcmp(text, option->word) == 0) {
        *out = 0;
        return STATUS_OK;
    }
    if (option->unit != UNITS_NONE) { return parse_quantity(option, text, out, err); }
    if (args_parse_number(text, out) == STATUS_OK && *out >= option->number_min &&
        *out <= option->number_max) {
        return STATUS_OK;
    }
    return err_set(err, STATUS_INVALID_ARGUMENT, "\"%.40s\" is not a number from %llu to %llu",
                   text, (unsigned long long)option->number_min,
                   (unsigned long long)option->number_max);
}

const char *args_doubt(const struct args_value *value) {
    const enum units_unit unit = value->option->bare_unit;
    uint64_t number = 0;
    if (unit == UNITS_NONE || unit >= UNITS_BYTES ||
        args_parse_number(value->text, &number) != STATUS_OK) {
        return NULL;
    }
    if (strchr(value->text, 'M') != NULL) { return "M is read as million; for minutes, use m"; }
    return unit == UNITS_MS && number > 0 && number < 1000
               ? "the number is read as milliseconds; add a unit, such as s or ms"
               : NULL;
}

bool args_is_choice(const char *choices, const char *word) {
    size_t size = strlen(word);
    for (const char *at = choices; at != NULL; at = strchr(at, '|')) {
        at += *at == '|' ? 1 : 0;
        if (size > 0 && strcspn(at, "|") == size && strncmp(at, word, size) == 0) { return true; }
    }
    return false;
}

static enum status check(const struct args_option *option, const char *text, struct err *err) {
    switch (option->kind) {
    case ARGS_NUMBER: {
        uint64_t number = 0;
        const enum status st = args_parse_value(option, text, &number, err);
        if (st != STATUS_OK) { err_wrap(err, "--%s", option->name); }
        return st;
    }
    case ARGS_CHOICE:
        if (!args_is_choice(option->choices, text)) {
            return err_set(err, STATUS_INVALID_ARGUMENT, "--%s: \"%.40s\" is not one of %s",
                           option->name, text, option->choices);
        }
        return STATUS_OK;
    case ARGS_FLAG:
    case ARGS_TEXT:
    case ARGS_LIST:
        return STATUS_OK;
    }
    return STATUS_OK;
}

static void keep_value(struct args *self, const struct args_option *option, const char *text) {
    self->values = mem_realloc(self->values, (self->value_count + 1) * sizeof(*self->values));
    self->values[self->value_count++] = (struct args_value){option, mem_strdup(text)};
}

static void keep_operand(struct args *self, const char *text) {
    self->operands =
        mem_realloc(self->operands, (self->operand_count + 1) * sizeof(*self->operands));
    self->operands[self->operand_count++] = mem_strdup(text);
}

// --- Parsing

static bool looks_like_option(const struct args *self, const char *word) {
    if (word[0] != '-' || word[1] == '\0' || isdigit((unsigned char)word[1])) { return false; }
    if (!self->takes_data || self->operand_count == 0 || strcmp(word, "-h") == 0) { return true; }
    const char behind = word[strspn(word, "-_abcdefghijklmnopqrstuvwxyz")];
    return word[1] == '-' && islower((unsigned char)word[2]) && (behind == '\0' || behind == '=');
}

// Returns the option that the word names, or NULL with the reason in err.
static const struct args_option *option_named(const struct args *self, const char *word,
                                              struct err *err) {
    const bool is_long = word[1] == '-';
    const char *begin = word + (is_long ? 2 : 1);
    char name[SUGGEST_WORD_SIZE];
    (void)snprintf(name, sizeof(name), "%.*s", (int)strcspn(begin, "="), begin);
    struct suggest suggest = {.typed = name};
    for (int t = 0; t < ARGS_TABLES_MAX; t++) {
        for (uint32_t i = 0; i < self->tables[t].count; i++) {
            const struct args_option *option = &self->tables[t].options[i];
            if (is_long ? strcmp(option->name, name) == 0
                        : word[1] == option->letter && word[2] == '\0') {
                return option;
            }
            suggest_offer(&suggest, "--", option->name);
        }
    }
    (void)err_set(err, STATUS_INVALID_ARGUMENT, "%.80s: no such option%s%s", word, suggest.text,
                  self->takes_data ? " (to use it as a key or value, put it after --)" : "");
    return NULL;
}

// Takes the option at words[*at], and moves *at to its last word.
static enum status take_option(struct args *self, int count, char **words, int *at,
                               struct err *err) {
    const char *word = words[*at];
    const char *equals = strchr(word, '=');
    const struct args_option *option = option_named(self, word, err);
    if (option == NULL) { return STATUS_INVALID_ARGUMENT; }
    const bool is_flag = option->kind == ARGS_FLAG;
    const bool is_last =
        *at + 1 == count || (self->takes_command && strcmp(words[*at + 1], "--") == 0);
    if (is_flag ? equals != NULL : equals == NULL && is_last) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "%.80s: %s", word,
                       is_flag ? "takes no value" : "requires a value");
    }
    const char *text = "";
    if (!is_flag) { text = equals != NULL ? equals + 1 : words[++*at]; }
    const enum status st = check(option, text, err);
    if (st == STATUS_OK) { keep_value(self, option, text); }
    return st;
}

// Rejects a word that could belong either to us or to the command. `next` may be NULL.
static enum status check_command_word(const struct args *self, const char *word, const char *next,
                                      struct err *err) {
    const bool is_separator = strcmp(word, "--") == 0;
    if (is_separator && self->operand_count == 1 && next != NULL && next[0] != '-') {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "missing operand: expected KEYSPACE KEY before --");
    }
    if (self->operand_count <= 2 || !looks_like_option(self, word)) { return STATUS_OK; }
    const bool known = is_separator || option_named(self, word, NULL) != NULL;
    return err_set(
        err, STATUS_INVALID_ARGUMENT,
        "%.60s: %s; put lightcone's options first, then --, then \"%.60s\" and its arguments", word,
        known ? "ambiguous after COMMAND" : "no such option", self->operands[2]);
}

enum status args_parse(struct args *self, int count, char **words, struct err *err) {
    enum status st = STATUS_OK;
    bool options_ended = false;
    for (int at = 0; at < count && st == STATUS_OK; at++) {
        if (!options_ended && self->takes_command) {
            st = check_command_word(self, words[at], at + 1 < count ? words[at + 1] : NULL, err);
            if (st != STATUS_OK) { break; }
        }
        if (!options_ended && strcmp(words[at], "--") == 0) {
            options_ended = true;
        } else if (!options_ended && looks_like_option(self, words[at])) {
            st = take_option(self, count, words, &at, err);
        } else {
            keep_operand(self, words[at]);
        }
    }
    return st;
}

// --- Asking

const char *args_text_of(const struct args *self, const struct args_option *option) {
    for (size_t i = self->value_count; i > 0; i--) {
        if (self->values[i - 1].option == option) { return self->values[i - 1].text; }
    }
    return option->fallback;
}

static const char *last_value(const struct args *self, const char *name, enum args_kind kind) {
    const struct args_option *option = find(self, name);
    ASSERT(option != NULL);
    ASSERT(option->kind == kind || (kind == ARGS_TEXT && option->kind == ARGS_CHOICE));
    return args_text_of(self, option);
}

bool args_knows(const struct args *self, const char *name) {
    return find(self, name) != NULL;
}

bool args_has(const struct args *self, const char *name) {
    const struct args_option *option = find(self, name);
    ASSERT(option != NULL);
    for (size_t i = 0; i < self->value_count; i++) {
        if (self->values[i].option == option) { return true; }
    }
    return false;
}

bool args_flag(const struct args *self, const char *name) {
    return last_value(self, name, ARGS_FLAG) != NULL;
}

uint64_t args_number(const struct args *self, const char *name) {
    const char *text = last_value(self, name, ARGS_NUMBER);
    uint64_t number = 0;
    if (text != NULL) {
        enum status st = args_parse_value(find(self, name), text, &number, NULL);
        ASSERT(st == STATUS_OK);
    }
    return number;
}

const char *args_number_text(const struct args *self, const char *name) {
    return last_value(self, name, ARGS_NUMBER);
}

const char *args_text(const struct args *self, const char *name) {
    return last_value(self, name, ARGS_TEXT);
}

const char *args_list(const struct args *self, const char *name, size_t i) {
    const struct args_option *option = find(self, name);
    ASSERT(option != NULL && option->kind == ARGS_LIST);
    for (size_t k = 0; k < self->value_count; k++) {
        if (self->values[k].option == option && i-- == 0) { return self->values[k].text; }
    }
    return NULL;
}

const char *args_operand(const struct args *self, size_t i) {
    return i < self->operand_count ? self->operands[i] : NULL;
}

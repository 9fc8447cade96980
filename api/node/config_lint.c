// SPDX-License-Identifier: Apache-2.0
// Finds text that does not mean what it appears to mean. Only a new node refuses any of it,
// because a node that has run with a suspicious value must still start.
#include "api/node/config_internal.h"

#include <string.h>

static const char *confusable_at(struct slice text) {
    static const struct {
        const char *bytes;
        const char *name;
    } characters[] = {
        {"\u00a0", "a no-break space (U+00A0)"},
        {"\u2002", "an en space (U+2002)"},
        {"\u2003", "an em space (U+2003)"},
        {"\u2009", "a thin space (U+2009)"},
        {"\u200b", "a zero-width space (U+200B)"},
        {"\u200e", "a left-to-right mark (U+200E)"},
        {"\u2013", "an en dash (U+2013)"},
        {"\u2014", "an em dash (U+2014)"},
        {"\u2018", "a curly quote (U+2018)"},
        {"\u2019", "a curly quote (U+2019)"},
        {"\u201c", "a curly quote (U+201C)"},
        {"\u201d", "a curly quote (U+201D)"},
        {"\u202f", "a narrow no-break space (U+202F)"},
        {"\u2212", "a typographic minus sign (U+2212)"},
        {"\u3000", "an ideographic space (U+3000)"},
        {"\ufeff", "a byte order mark (U+FEFF)"},
        {"\uff1a", "a full-width colon (U+FF1A)"},
    };
    if (text.data[0] < 0x80) { return NULL; }
    for (size_t i = 0; i < sizeof(characters) / sizeof(characters[0]); i++) {
        if (slice_has_prefix(text, slice_from_string(characters[i].bytes))) {
            return characters[i].name;
        }
    }
    return NULL;
}

// The parser often fails some lines after the cause, so this searches the whole file.
void config__explain_characters(struct slice text, struct err *err) {
    const struct slice bom = SLICE_LITERAL("\ufeff");
    unsigned line = 1;
    bool in_indent = true;
    bool in_comment = false;
    for (size_t i = slice_has_prefix(text, bom) ? bom.size : 0; err != NULL && i < text.size; i++) {
        const uint8_t c = text.data[i];
        const char *name = c == '\t' && in_indent
                               ? "a tab in its indentation, where YAML requires spaces"
                               : confusable_at(slice_make(text.data + i, text.size - i));
        if (name != NULL && !in_comment) {
            (void)err_set(err, err->status, "%.170s; line %u has %s", err->message, line, name);
            return;
        }
        line += c == '\n';
        in_indent = c == '\n' || (in_indent && (c == ' ' || c == '-'));
        in_comment = c != '\n' && (in_comment || c == '#');
    }
}

static bool is_keyword(const char *value) {
    static const char *const words[] = {"~",      "null",     "nil",     "none",    "undefined",
                                        "true",   "false",    "yes",     "no",      "on",
                                        "off",    "disabled", "auto",    "-",       "stdout",
                                        "stderr", "syslog",   "journal", "journald"};
    for (size_t i = 0; i < sizeof(words) / sizeof(words[0]); i++) {
        if (strcasecmp(value, words[i]) == 0) { return true; }
    }
    return false;
}

static const char *unexpanded(const char *value) {
    if (strpbrk(value, "${<") != NULL || value[0] == '%') {
        return "an unexpanded variable or placeholder";
    }
    return value[0] == '~' && !is_keyword(value) ? "an unexpanded home directory" : NULL;
}

// Returns what is suspicious about a value, or NULL. Quotes show that text is meant literally, but
// templates and home directories are commonly quoted too.
static const char *suspicion(const char *value, bool is_quoted) {
    if (value[0] == '\0') { return NULL; }
    if (is_keyword(value)) {
        return is_quoted ? NULL : "a keyword that has no special meaning here";
    }
    if (unexpanded(value) != NULL) { return unexpanded(value); }
    if (strstr(value, "://") != NULL) { return "a URL"; }
    if (is_quoted) { return NULL; }
    if (strchr(value, '#') != NULL) { return "a comment without a space before it"; }
    if (strchr(",;\"'", value[strlen(value) - 1]) != NULL) { return "trailing punctuation"; }
    const char *name = NULL;
    for (const char *at = value; *at != '\0' && name == NULL; at++) {
        name = confusable_at(slice_from_string(at));
    }
    return name;
}

void node_config_each_suspicious(const struct node_config *self,
                                 void (*report)(const char *setting, const char *value,
                                                const char *why)) {
    for (uint32_t i = 0; i < CONFIG__SETTING_COUNT; i++) {
        const struct config__setting *setting = &CONFIG__SETTINGS[i];
        for (uint32_t k = 0; k < config__text_count(setting, self); k++) {
            const char *value = config__text(setting, self, k);
            const char *why = suspicion(value, self->is_quoted[i]);
            if (why != NULL) { report(setting->name, value, why); }
        }
    }
}

enum status node_config_check_new(const struct node_config *self, struct err *err) {
    const struct {
        const char *name;
        const char *value;
    } settings[] = {{"data_dir", self->data_dir},
                    {"region", self->region},
                    {"zone", self->zone},
                    {"host", self->host}};
    for (size_t i = 0; i < sizeof(settings) / sizeof(settings[0]); i++) {
        const char *why = unexpanded(settings[i].value);
        if (why == NULL) { continue; }
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "%s: \"%.100s\" contains %s; write the actual value", settings[i].name,
                       settings[i].value, why);
    }
    return STATUS_OK;
}

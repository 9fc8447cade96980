// SPDX-License-Identifier: Apache-2.0
// A tuple is built as text and then parsed, so a template may use every notation that the CLI
// accepts, such as {"uuid": "{id}"}.
#include "api/toolkit/formats/key_template.h"

#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/document.h"
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/text.h"

#include <string.h>

static enum status add_unescaped(struct buf *out, struct slice text, struct err *err) {
    ARENA_SCOPE;
    return text_unescape(out, arena_format("%.*s", (int)text.size, (const char *)text.data), err);
}

enum status key_template_parse(const char *text, struct key_template *out, struct err *err) {
    *out = (struct key_template){text,
                                 .is_tuple = tuple_text_opens(text_trim(slice_from_string(text)))};
    const char *start = text;
    int quote = 0;
    for (const char *at = text; *at != '\0'; at++) {
        if (*at == '\\' && at[1] != '\0') {
            at++;
        } else if (out->is_tuple && (*at == '"' || *at == '\'') && (quote == 0 || quote == *at)) {
            quote = quote == 0 ? *at : 0;
        } else if (*at == '{') {
            const size_t size = strcspn(at + 1, "{}");
            const bool is_tagged = out->is_tuple && quote == 0 && memchr(at, ':', size + 1) != NULL;
            if (is_tagged) { continue; }
            if (size == 0 || at[size + 1] != '}' || out->count == KEY_TEMPLATE_FIELDS_MAX) {
                return err_set(err, STATUS_INVALID_ARGUMENT,
                               "expected up to %d fields like {id}; write a literal { as \\x7b",
                               KEY_TEMPLATE_FIELDS_MAX);
            }
            out->fields[out->count++] = (struct key_template_field){
                slice_make(start, (size_t)(at - start)), slice_make(at + 1, size), quote != 0};
            at += size + 1;
            start = at + 1;
        }
    }
    out->rest = slice_from_string(start);
    return out->count > 0 ? STATUS_OK
                          : err_set(err, STATUS_INVALID_ARGUMENT,
                                    "the template has no field; write a column in braces, as in "
                                    "'order/{id}' or '[\"order\", {id}]'");
}

static enum status add_element(struct buf *out, const struct key_template_field *field,
                               struct key_template_value value, struct err *err) {
    if (!field->quoted && value.type == KEY_TEMPLATE_INTEGER &&
        !document_key_is_integer(value.text)) {
        ARENA_SCOPE;
        const char *name = arena_escape(field->name);
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "{%.40s} is \"%.40s\", which is not a plain integer; for a string element, "
                       "write \"{%.40s}\" in quotes",
                       name, arena_escape(value.text), name);
    }
    const char *quote = !field->quoted && value.type == KEY_TEMPLATE_STRING ? "\"" : "";
    text_add(out, field->before);
    text_add_string(out, quote);
    for (const uint8_t *at = value.text.data; at < value.text.data + value.text.size; at++) {
        if (*at == '\\' || *at == '"' || *at == '\'') { text_add_string(out, "\\"); }
        text_add(out, slice_make(at, 1));
    }
    text_add_string(out, quote);
    return STATUS_OK;
}

enum status key_template_build(const struct key_template *self,
                               const struct key_template_value *values, struct buf *out_key,
                               struct err *err) {
    enum status st = STATUS_OK;
    struct buf tuple;
    buf_init(&tuple, TEXT_BUF_MAX);
    for (size_t i = 0; i < self->count && st == STATUS_OK; i++) {
        const struct key_template_field *field = &self->fields[i];
        if (values[i].text.size == 0) {
            st = err_set(err, STATUS_INVALID_ARGUMENT, "{%.*s} is empty, null or missing",
                         (int)field->name.size, (const char *)field->name.data);
        } else if (self->is_tuple) {
            st = add_element(&tuple, field, values[i], err);
        } else {
            st = add_unescaped(out_key, field->before, err);
            text_add(out_key, values[i].text);
        }
    }
    if (st == STATUS_OK && self->is_tuple) {
        text_add(&tuple, self->rest);
        st = tuple_text_parse(buf_slice(&tuple), out_key, NULL, err);
    } else if (st == STATUS_OK) {
        st = add_unescaped(out_key, self->rest, err);
    }
    buf_deinit(&tuple);
    if (st != STATUS_OK) { err_wrap(err, "--key"); }
    return st;
}

void key_template_prefix(const struct key_template *self, struct buf *out) {
    ARENA_SCOPE;
    if (self->count == 0) { return; }
    const struct slice before = self->fields[0].before;
    if (!self->is_tuple) {
        (void)!add_unescaped(out, before, NULL);
        return;
    }
    // If the last comma is inside an element, parsing fails and appends nothing.
    const char *comma = memrchr(self->text, ',', before.size);
    if (comma == NULL) { return; }
    const char *closed = arena_format("%.*s%c", (int)(comma - self->text), self->text,
                                      text_trim(before).data[0] == '(' ? ')' : ']');
    (void)!tuple_text_parse(slice_from_string(closed), out, NULL, NULL);
}

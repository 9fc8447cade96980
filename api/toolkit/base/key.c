// SPDX-License-Identifier: Apache-2.0
#include "api/toolkit/base/key.h"

#include "api/toolkit/base/arena.h"
#include "api/toolkit/base/text.h"

#include <string.h>

enum { QUOTED_SIZE_MAX = 160 };

bool key_is_tuple(const struct cli *cli, const char *text, bool literal) {
    return cli->tuples && !literal && tuple_text_opens(text_trim(slice_from_string(text)));
}

// Escapes the first byte of a key that would otherwise be read as a tuple.
static void format(struct slice key, struct buf *out) {
    if (tuple_text_format(key, out)) { return; }
    if (tuple_text_opens(text_trim(key))) {
        text_addf(out, "\\x%02x", key.data[0]);
        key = slice_make(key.data + 1, key.size - 1);
    }
    text_escape(out, key, TEXT_LINE);
}

void key_add_field(struct cli *cli, struct buf *line, struct slice key, char separator) {
    if (!cli->tuples) {
        cli_add_field(cli, line, key, separator);
        return;
    }
    format(key, line);
    text_add(line, slice_make(&separator, 1));
}

void key_add_escaped(const struct cli *cli, struct buf *out, struct slice key) {
    if (cli->tuples) {
        format(key, out);
    } else {
        text_escape(out, key, TEXT_LINE);
    }
}

static bool add_tuple(struct buf *out, struct slice key) {
    bool is_text = utf8_is_valid(key);
    for (size_t i = 0; i < key.size; i++) {
        is_text &= key.data[i] >= ' ';
    }
    // A leading zero is more likely to be a big-endian number than a null.
    return !is_text && key.data[0] != 0 && tuple_text_format(key, out);
}

void key_describe(struct buf *out, struct slice key) {
    if (!add_tuple(out, key)) { text_add(out, key); }
}

void key_escape(struct buf *out, struct slice key) {
    if (!add_tuple(out, key)) { text_escape(out, key, TEXT_LINE); }
}

const char *key_quote(struct slice key) {
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    const bool is_tuple = add_tuple(&text, key);
    const char *shown = is_tuple ? text_string(&text) : arena_escape(key);
    size_t size = strnlen(shown, QUOTED_SIZE_MAX);
    while (((uint8_t)shown[size] & 0xC0) == 0x80) {
        size--;
    }
    shown = arena_format(is_tuple ? "%.*s%s" : "'%.*s%s'", (int)size, shown,
                         shown[size] != '\0' ? "..." : "");
    buf_deinit(&text);
    return shown;
}

void key_add_json(const struct cli *cli, json_t *object, const char *name, struct slice key) {
    cli_json_bytes(object, name, key);
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    if (cli->tuples && tuple_text_format(key, &text)) {
        char member[TEXT_SIZE];
        (void)snprintf(member, sizeof(member), "%s_tuple", name);
        (void)json_object_set_new(
            object, member, json_loadb((const char *)text.data, text.size, JSON_ALLOW_NUL, NULL));
    }
    buf_deinit(&text);
}

static void add_readable(struct buf *out, struct slice key) {
    if (add_tuple(out, key)) { return; }
    const bool escapes_first = key.size > 0 && (key.data[0] == ' ' || tuple_text_opens(key));
    if (escapes_first) {
        text_addf(out, "\\x%02x", key.data[0]);
        key = slice_make(key.data + 1, key.size - 1);
    }
    const bool escapes_last = key.size > 0 && key.data[key.size - 1] == ' ';
    text_escape(out, slice_make(key.data, key.size - escapes_last), TEXT_LINE);
    if (escapes_last) { text_add_string(out, "\\x20"); }
}

void key_add_json_text(const struct cli *cli, json_t *object, const char *name, struct slice key) {
    if (!cli->tuples) { return; }
    char member[TEXT_SIZE];
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    (void)snprintf(member, sizeof(member), "%s_text", name);
    add_readable(&text, key);
    cli_json_string(object, member, text_string(&text));
    buf_deinit(&text);
}

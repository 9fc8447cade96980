// SPDX-License-Identifier: Apache-2.0
// The parser is stricter than the report's. Where two lines have run together, a lenient one could
// take a private value for part of an allowed field.
#include "api/toolkit/base/text.h"
#include "api/tools/diagnose/bundle/allowlist.h"
#include "api/tools/diagnose/bundle/bundle.h"

#include <openssl/hmac.h>
#include <openssl/rand.h>

#include <errno.h>
#include <string.h>

static const char NAME_CHARACTERS[] = "abcdefghijklmnopqrstuvwxyz0123456789_.";
static const char DIGITS[] = "0123456789";

static struct slice take(struct slice *rest, size_t size) {
    const struct slice taken = slice_make(rest->data, size);
    *rest = slice_make(rest->data + size, rest->size - size);
    return taken;
}

static bool skip(struct slice *rest, const char *literal) {
    if (!slice_has_prefix(*rest, slice_from_string(literal))) { return false; }
    (void)take(rest, strlen(literal));
    return true;
}

static struct slice take_span(struct slice *rest, const char *characters) {
    size_t size = 0;
    while (size < rest->size && rest->data[size] != 0 &&
           strchr(characters, rest->data[size]) != NULL) {
        size++;
    }
    return take(rest, size);
}

// Includes the quotes, if any. Takes nothing from a malformed quoted value.
static struct slice take_value(struct slice *rest) {
    const bool quoted = rest->size > 0 && rest->data[0] == '"';
    bool escaped = false;
    size_t size = quoted ? 1 : 0;
    for (; size < rest->size && rest->data[size] >= ' ' && rest->data[size] < 0x7f; size++) {
        const uint8_t c = rest->data[size];
        if (!quoted && (c == ' ' || c == '=' || c == '"')) { break; }
        if (c == '"' && !escaped) { return take(rest, size + 1); }
        escaped = c == '\\' && !escaped;
    }
    return take(rest, quoted ? 0 : size);
}

// --- Log lines

static bool ends_with_cause(struct slice value, const char *cause) {
    const size_t size = cause != NULL ? strlen(cause) + strlen(": \"") : SIZE_MAX;
    if (value.size < size) { return false; }
    (void)take(&value, value.size - size);
    return skip(&value, ": ") && skip(&value, cause);
}

// Returns the text of the status or errno with which a quoted message ends, or NULL.
static const char *known_cause(struct slice value) {
    for (enum status st = 0; st < STATUS_COUNT; st++) {
        if (ends_with_cause(value, status_text(st))) { return status_text(st); }
    }
    for (int error = 1; error <= EHWPOISON; error++) {
        if (ends_with_cause(value, strerrordesc_np(error))) { return strerrordesc_np(error); }
    }
    return NULL;
}

// The message can quote a key, but its source location and its cause identify the failure.
static void add_fatal_reason(struct slice value, struct buf *out) {
    struct slice rest = value;
    if ((skip(&rest, "\"FATAL at ") || skip(&rest, "\"ASSERT failed at ")) &&
        take_span(&rest, "abcdefghijklmnopqrstuvwxyz0123456789_./").size > 0 && skip(&rest, ":") &&
        take_span(&rest, DIGITS).size > 0 && skip(&rest, ": ")) {
        text_add(out, slice_make(value.data, value.size - rest.size));
    } else {
        text_add_string(out, "\"");
    }
    const char *cause = known_cause(value);
    text_addf(out, REDACTED "%s%s\"", cause != NULL ? ": " : "", cause != NULL ? cause : "");
}

static bool is_txn_id(struct slice event, struct slice name) {
    return slice_equal(event, SLICE_LITERAL("rpc.slow")) &&
           (slice_equal(name, SLICE_LITERAL("txn")) || slice_equal(name, SLICE_LITERAL("holder")));
}

// An application may choose ids that hold its data, such as order numbers. A hash still links a
// waiter to its holder. The key is random and discarded, so that short ids cannot be guessed.
static void add_txn_hash(struct slice value, struct buf *out) {
    enum { HASH_SIZE = 8 };
    static uint8_t key[32];
    static bool has_key;
    struct slice rest = value;
    if (skip(&rest, "hash-") &&
        take_span(&rest, "0123456789abcdef").size == 2 * (size_t)HASH_SIZE && rest.size == 0) {
        text_add(out, value);
        return;
    }
    uint8_t digest[EVP_MAX_MD_SIZE];
    has_key = has_key || RAND_bytes(key, sizeof(key)) == 1;
    if (!has_key ||
        HMAC(EVP_sha256(), key, sizeof(key), value.data, value.size, digest, NULL) == NULL) {
        text_add_string(out, REDACTED);
        return;
    }
    text_add_string(out, "hash-");
    text_hex(out, slice_make(digest, HASH_SIZE));
}

// Returns the event, or nothing if the line is to be dropped. The first release wrote no `hlc`.
static struct slice take_head(struct slice *rest) {
    if (!skip(rest, "ts=") || take_span(rest, "0123456789-:.TZ").size == 0) { return SLICE_EMPTY; }
    if (skip(rest, " hlc=")) { (void)take_span(rest, DIGITS); }
    const bool has_level =
        skip(rest, " level=info") || skip(rest, " level=warn") || skip(rest, " level=error");
    if (!has_level || !skip(rest, " event=") || skip(rest, "audit.")) { return SLICE_EMPTY; }
    return take_span(rest, NAME_CHARACTERS);
}

static bool add_field(struct slice event, struct slice *rest, struct buf *out) {
    const struct slice name = take_span(rest, NAME_CHARACTERS);
    if (name.size == 0 || !skip(rest, "=") || slice_equal(name, SLICE_LITERAL("event"))) {
        return false;
    }
    const struct slice value = take_value(rest);
    const bool spans_lines = memmem(value.data, value.size, " event=", strlen(" event=")) != NULL;
    text_add_string(out, " ");
    text_add(out, slice_make(name.data, name.size + strlen("=")));
    if (!spans_lines && allowlist_log_field(event, name, value)) {
        text_add(out, value);
    } else if (is_txn_id(event, name)) {
        add_txn_hash(value, out);
    } else if (slice_equal(event, SLICE_LITERAL("node.fatal"))) {
        add_fatal_reason(value, out);
    } else {
        text_add_string(out, REDACTED);
    }
    return true;
}

bool redact_log_line(struct slice line, struct buf *out) {
    struct slice rest = line;
    const struct slice event = take_head(&rest);
    if (event.size == 0) { return false; }
    buf_reset(out);
    text_add(out, slice_make(line.data, line.size - rest.size));
    while (skip(&rest, " ")) {
        if (!add_field(event, &rest, out)) { return false; }
    }
    return rest.size == 0;
}

// --- Metrics

static bool has_allowed_labels(struct slice rest) {
    if (skip(&rest, "#")) { return true; }
    (void)take_span(&rest, NAME_CHARACTERS);
    if (!skip(&rest, "{")) { return skip(&rest, " "); }
    do {
        const struct slice label = take_span(&rest, NAME_CHARACTERS);
        if (!skip(&rest, "=") || !allowlist_metric_label(label, take_value(&rest))) {
            return false;
        }
    } while (skip(&rest, ","));
    return skip(&rest, "} ");
}

size_t redact_metrics(const char *text, struct buf *out) {
    size_t dropped = 0;
    for (const char *end; (end = strchr(text, '\n')) != NULL; text = end + 1) {
        const struct slice line = slice_make(text, (size_t)(end + 1 - text));
        if (has_allowed_labels(line)) {
            text_add(out, line);
        } else {
            dropped++;
        }
    }
    return dropped;
}

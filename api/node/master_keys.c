// SPDX-License-Identifier: Apache-2.0
// Only text is accepted: a raw key could not be told from a password of 32 characters. Base64 needs
// its padding, so that a half-written line of hex digits is never a valid key.
#include "api/node/master_keys.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#define ADVICE "create a key with `openssl rand -base64 32`"

enum {
    FILE_SIZE_MAX = 16 << 10,
    HEX_SIZE = 2 * CIPHER_KEY_SIZE,
    BASE64_SIZE = 44,
    PATH_SHOWN_SIZE_MAX = 80,
};

static bool decode_hex(struct slice text, struct cipher_key *out) {
    if (text.size != HEX_SIZE) { return false; }
    for (size_t i = 0; i < CIPHER_KEY_SIZE; i++) {
        const int high = OPENSSL_hexchar2int(text.data[2 * i]);
        const int low = OPENSSL_hexchar2int(text.data[2 * i + 1]);
        if (high < 0 || low < 0) { return false; }
        out->bytes[i] = (uint8_t)(high << 4 | low);
    }
    return true;
}

// Also takes the URL-safe alphabet.
static bool decode_base64(struct slice text, struct cipher_key *out) {
    if (text.size != BASE64_SIZE ||
        memchr(text.data, '=', text.size) != &text.data[text.size - 1]) {
        return false;
    }
    uint8_t standard[BASE64_SIZE];
    uint8_t bytes[CIPHER_KEY_SIZE + 1];
    for (size_t i = 0; i < BASE64_SIZE; i++) {
        standard[i] = text.data[i] == '-' ? '+' : text.data[i];
        if (standard[i] == '_') { standard[i] = '/'; }
    }
    const bool is_valid = EVP_DecodeBlock(bytes, standard, BASE64_SIZE) >= CIPHER_KEY_SIZE;
    if (is_valid) { memcpy(out->bytes, bytes, CIPHER_KEY_SIZE); }
    explicit_bzero(standard, sizeof(standard));
    explicit_bzero(bytes, sizeof(bytes));
    return is_valid;
}

static const char *mistake_in(struct slice line) {
    if (slice_has_prefix(line, SLICE_LITERAL("-----"))) { return "is the start of a PEM file"; }
    for (size_t i = 0; i < line.size; i++) {
        const uint8_t c = line.data[i];
        if (c == '"' || c == '\'') { return "has a quotation mark"; }
        if (isspace(c)) { return "has more than one word"; }
        if (!isalnum(c) && (c == '\0' || strchr("+/-_=", c) == NULL)) {
            return "has a character that is neither hex nor base64";
        }
    }
    return NULL;
}

#define LOST SLICE_LITERAL("lost ")

static enum status add_lost(struct slice line, uint32_t number, struct master_keys *out,
                            struct err *err) {
    char digits[sizeof("01234567")] = "";
    if (line.size == LOST.size + sizeof(digits) - 1) {
        memcpy(digits, line.data + LOST.size, sizeof(digits) - 1);
    }
    if (strspn(digits, "0123456789abcdefABCDEF") != sizeof(digits) - 1) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "line %u: expected `lost` and a key's ID of 8 hex digits", number);
    }
    if (out->lost_count == MASTER_KEYS_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "has more than %d `lost` lines",
                       MASTER_KEYS_MAX);
    }
    out->lost_ids[out->lost_count++] = (uint32_t)strtoul(digits, NULL, 16);
    return STATUS_OK;
}

static enum status add_key(struct slice line, uint32_t number, struct master_keys *out,
                           struct err *err) {
    if (slice_has_prefix(line, LOST)) { return add_lost(line, number, out, err); }
    if (out->count == MASTER_KEYS_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "has more than %d keys; remove the oldest",
                       MASTER_KEYS_MAX);
    }
    struct cipher_key *key = &out->items[out->count++];
    const char *mistake = mistake_in(line);
    if (mistake != NULL) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "line %u %s; expected one key per line, in hex or base64", number, mistake);
    }
    if (decode_hex(line, key) || decode_base64(line, key)) { return STATUS_OK; }
    return err_set(err, STATUS_INVALID_ARGUMENT,
                   "line %u (%zu characters) is not a 256-bit key: expected 64 hex digits, or 44 "
                   "characters of base64 ending in one `=`",
                   number, line.size);
}

static enum status check_is_text(struct slice text, struct err *err) {
    if (text.size > CIPHER_KEY_SIZE && (slice_has_prefix(text, SLICE_LITERAL("\xff\xfe")) ||
                                        slice_has_prefix(text, SLICE_LITERAL("\xfe\xff")))) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "is UTF-16; save it as ASCII or UTF-8");
    }
    for (size_t i = 0; i < text.size; i++) {
        if (iscntrl(text.data[i]) && !isspace(text.data[i])) {
            return err_set(err, STATUS_INVALID_ARGUMENT,
                           "is binary, but must be hex or base64; convert it with `base64 FILE`");
        }
    }
    return STATUS_OK;
}

// Removes the first line from `rest`, and returns it without its comment and surrounding space.
static struct slice take_line(struct slice *rest) {
    size_t end = 0;
    while (end < rest->size && rest->data[end] != '\n') {
        end++;
    }
    const uint8_t *comment = memchr(rest->data, '#', end);
    struct slice line = {rest->data, comment != NULL ? (size_t)(comment - rest->data) : end};
    end += end < rest->size;
    *rest = slice_make(rest->data + end, rest->size - end);
    while (line.size > 0 && isspace(line.data[0])) {
        line = slice_make(line.data + 1, line.size - 1);
    }
    while (line.size > 0 && isspace(line.data[line.size - 1])) {
        line.size--;
    }
    return line;
}

enum status master_keys_parse(struct slice text, struct master_keys *out, struct err *err) {
    const struct slice mark = SLICE_LITERAL("\ufeff");
    if (slice_has_prefix(text, mark)) {
        text = slice_make(text.data + mark.size, text.size - mark.size);
    }
    out->count = 0;
    out->lost_count = 0;
    enum status st = check_is_text(text, err);
    for (uint32_t number = 1; st == STATUS_OK && text.size > 0; number++) {
        const struct slice line = take_line(&text);
        if (line.size > 0) { st = add_key(line, number, out, err); }
    }
    if (st != STATUS_OK || out->count > 0) { return st; }
    return err_set(err, STATUS_INVALID_ARGUMENT, "has no key; " ADVICE);
}

static bool is_inside(const char *path, const char *directory) {
    char file[PATH_MAX];
    char parent[PATH_MAX];
    return realpath(path, file) != NULL && realpath(directory, parent) != NULL &&
           strncmp(file, parent, strlen(parent)) == 0 && file[strlen(parent)] == '/';
}

static enum status read_keys(int fd, struct master_keys *out, struct err *err) {
    struct stat info;
    if (fstat(fd, &info) == 0 && !S_ISREG(info.st_mode)) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "is not a regular file");
    }
    uint8_t text[FILE_SIZE_MAX + 1];
    size_t size = 0;
    ssize_t more = 1;
    while (more > 0 && size < sizeof(text)) {
        more = read(fd, text + size, sizeof(text) - size);
        size += more > 0 ? (size_t)more : 0;
    }
    enum status st = STATUS_OK;
    if (more < 0) {
        st = err_set(err, STATUS_IO, "%s", strerrordesc_np(errno));
    } else if (size > FILE_SIZE_MAX) {
        st = err_set(err, STATUS_INVALID_ARGUMENT, "is larger than %d bytes", FILE_SIZE_MAX);
    } else {
        st = master_keys_parse(slice_make(text, size), out, err);
    }
    explicit_bzero(text, size);
    return st;
}

enum status master_keys_read(const char *path, const char *data_dir, struct master_keys *out,
                             struct err *err) {
    const int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);  // a FIFO must not block
    enum status st = STATUS_OK;
    if (fd < 0) {
        st = err_set(err, STATUS_IO, "%s", strerrordesc_np(errno));
    } else if (is_inside(path, data_dir)) {
        st = err_set(err, STATUS_INVALID_ARGUMENT,
                     "is inside the data directory, where it protects nothing; move it");
    } else {
        st = read_keys(fd, out, err);
    }
    if (fd >= 0) { (void)close(fd); }
    if (st != STATUS_OK) { err_wrap(err, "encryption.key_file: %.*s", PATH_SHOWN_SIZE_MAX, path); }
    return st;
}

void master_keys_deinit(struct master_keys *self) {
    explicit_bzero(self, sizeof(*self));
}

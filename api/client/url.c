// SPDX-License-Identifier: Apache-2.0
// An @ is legal in the name of a home and in a directory. Anywhere else it probably ends a
// password, so that check comes before any error that quotes a part of the URL.
#include "api/client/url.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LOWER  "abcdefghijklmnopqrstuvwxyz"
#define UPPER  "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define DIGITS "0123456789"

enum { DEFAULT_PORT = 7401, PORT_DIGITS_MAX = 5, NAME_SIZE_MAX = 63, QUOTED_MAX = 60 };

static bool contains(struct slice text, char c) {
    return text.size > 0 && memchr(text.data, c, text.size) != NULL;
}

// Returns the text before the first separator, and leaves what follows it in `rest`.
static struct slice cut(struct slice *rest, char separator) {
    const struct slice all = *rest;
    const uint8_t *at = all.size > 0 ? memchr(all.data, separator, all.size) : NULL;
    if (at == NULL) {
        *rest = SLICE_EMPTY;
        return all;
    }
    const size_t size = (size_t)(at - all.data);
    *rest = slice_make(at + 1, all.size - size - 1);
    return slice_make(all.data, size);
}

static bool consists_of(struct slice text, const char *allowed) {
    for (size_t i = 0; i < text.size; i++) {
        if (strchr(allowed, text.data[i]) == NULL) { return false; }
    }
    return text.size > 0;
}

static enum status refuse(struct err *err, const char *before, struct slice part,
                          const char *after) {
    return err_set(err, STATUS_INVALID_ARGUMENT,
                   "%s%.*s%s; the form is " LC_URL_SCHEME
                   "HOST[:PORT][,HOST[:PORT]...]/KEYSPACE[?tls=DIR]",
                   before, (int)(part.size < QUOTED_MAX ? part.size : QUOTED_MAX),
                   part.size > 0 ? (const char *)part.data : "", after);
}

static enum status refuse_plainly(struct err *err, const char *reason) {
    return refuse(err, reason, SLICE_EMPTY, "");
}

static bool split_address(struct slice text, struct slice *out_host, unsigned long *out_port) {
    const bool is_ipv6 = slice_has_prefix(text, SLICE_LITERAL("["));
    struct slice rest = text;
    struct slice host = cut(&rest, is_ipv6 ? ']' : ':');
    if (is_ipv6) {
        if (host.size == text.size ||
            !consists_of(slice_make(host.data + 1, host.size - 1), DIGITS "abcdefABCDEF:.")) {
            return false;
        }
        host.size++;
        if (cut(&rest, ':').size > 0) { return false; }
    } else if (!consists_of(host, LOWER UPPER DIGITS "_.-")) {
        return false;
    }
    *out_host = host;
    *out_port = DEFAULT_PORT;
    if (host.size == text.size) { return true; }
    if (!consists_of(rest, DIGITS) || rest.size > PORT_DIGITS_MAX) { return false; }
    *out_port = 0;
    for (size_t i = 0; i < rest.size; i++) {
        *out_port = 10 * *out_port + (unsigned)(rest.data[i] - '0');
    }
    return *out_port >= 1 && *out_port <= UINT16_MAX;
}

static enum status take_addresses(struct slice list, struct lc_url *out, struct err *err) {
    size_t used = 0;
    for (bool more = true; more;) {
        more = contains(list, ',');
        const struct slice address = cut(&list, ',');
        struct slice host;
        unsigned long port = 0;
        if (!split_address(address, &host, &port)) {
            return refuse(err, "\"", address, "\" in the URL is not a valid HOST[:PORT]");
        }
        used += (size_t)snprintf(out->addresses + used, sizeof(out->addresses) - used, "%.*s:%lu%s",
                                 (int)host.size, (const char *)host.data, port, more ? "," : "");
        if (used >= sizeof(out->addresses)) {
            return err_set(err, STATUS_INVALID_ARGUMENT, "the addresses in the URL exceed %d bytes",
                           LC_URL_ADDRESSES_SIZE - 1);
        }
    }
    return STATUS_OK;
}

static bool is_keyspace(struct slice text) {
    struct slice region = text;
    const struct slice name = cut(&region, '@');
    return text.size < LC_URL_KEYSPACE_SIZE && name.size <= NAME_SIZE_MAX &&
           consists_of(name, LOWER DIGITS "_-") &&
           (name.size == text.size || consists_of(region, LOWER UPPER DIGITS "._~-"));
}

// Returns false if the result is empty, too long or contains a NUL.
static bool percent_decode(struct slice text, char out[PATH_MAX]) {
    size_t size = 0;
    for (size_t i = 0; i < text.size; i++) {
        char c = (char)text.data[i];
        if (c == '%' && i + 2 < text.size && isxdigit(text.data[i + 1]) &&
            isxdigit(text.data[i + 2])) {
            c = (char)strtoul((char[]){(char)text.data[i + 1], (char)text.data[i + 2], 0}, NULL,
                              16);
            i += 2;
        }
        if (c == '\0' || size + 1 == PATH_MAX) { return false; }
        out[size++] = c;
    }
    out[size] = '\0';
    return size > 0;
}

static enum status refuse_user(struct err *err) {
    return refuse_plainly(err, "the URL must not contain a user; use a certificate or a token");
}

static enum status take_options(struct slice query, struct lc_url *out, struct err *err) {
    uint32_t count = 0;
    struct slice certs = SLICE_EMPTY;
    for (struct slice rest = query; rest.size > 0;) {
        struct slice option = cut(&rest, '&');
        if (option.size == 0) { continue; }
        const struct slice name = cut(&option, '=');
        if (!slice_equal(name, SLICE_LITERAL("tls"))) {
            return contains(query, '@')
                       ? refuse_user(err)
                       : refuse(err, "the URL has an unknown option \"", name, "\"");
        }
        certs = option;
        count++;
    }
    if (count == 0 || (count == 1 && percent_decode(certs, out->certs))) { return STATUS_OK; }
    return refuse_plainly(err, "tls in the URL must specify one directory");
}

enum status lc__url_parse(const char *text, struct lc_url *out, struct err *err) {
    if (strncmp(text, LC_URL_SCHEME, strlen(LC_URL_SCHEME)) != 0) {
        return refuse_plainly(err, "the URL does not begin with " LC_URL_SCHEME);
    }
    struct slice query = slice_from_string(text + strlen(LC_URL_SCHEME));
    const struct slice place = cut(&query, '?');
    struct slice keyspace = place;
    const struct slice hosts = cut(&keyspace, '/');
    struct lc_url url = {.certs = ""};
    if (contains(place, '@') &&
        (!is_keyspace(keyspace) || take_addresses(hosts, &url, NULL) != STATUS_OK)) {
        return refuse_user(err);
    }
    enum status st = take_options(query, &url, err);
    if (st != STATUS_OK) { return st; }
    if (keyspace.size == 0) { return refuse_plainly(err, "the URL has no keyspace"); }
    if (!is_keyspace(keyspace)) {
        return refuse(err, "\"", keyspace,
                      "\" in the URL is not a valid keyspace name (1 to 63 characters: a-z, 0-9, _ "
                      "and -)");
    }
    st = take_addresses(hosts, &url, err);
    if (st != STATUS_OK) { return st; }
    memcpy(url.keyspace, keyspace.data, keyspace.size);
    *out = url;
    return STATUS_OK;
}

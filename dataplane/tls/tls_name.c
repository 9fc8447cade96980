// SPDX-License-Identifier: Apache-2.0
#include "dataplane/tls/tls_name.h"

#include <stdio.h>
#include <string.h>

bool tls_word_is_valid(struct slice word) {
    for (size_t i = 0; i < word.size; i++) {
        const uint8_t c = word.data[i];
        const bool plain = ((c | 0x20) >= 'a' && (c | 0x20) <= 'z') || (c >= '0' && c <= '9');
        if (!plain && c != '.' && c != '_' && c != '-' && c != '@') { return false; }
    }
    return word.size > 0 && word.size < TLS_WORD_SIZE;
}

static bool skip(struct slice *text, const char *prefix) {
    const size_t size = strlen(prefix);
    if (text->size < size || memcmp(text->data, prefix, size) != 0) { return false; }
    *text = slice_make(text->data + size, text->size - size);
    return true;
}

bool tls_name_parse(struct slice uri, struct tls_name *out) {
    *out = (struct tls_name){0};
    if (!skip(&uri, "lightcone://")) { return false; }
    const uint8_t *slash = memchr(uri.data, '/', uri.size);
    if (slash == NULL) { return false; }
    const struct slice cluster = slice_make(uri.data, (size_t)(slash - uri.data));
    struct slice name = slice_make(slash, uri.size - cluster.size);
    const bool is_node = skip(&name, "/node/");
    if (!is_node && !skip(&name, "/user/")) { return false; }
    const bool is_any = is_node && slice_equal(name, SLICE_LITERAL("*"));
    if (!tls_word_is_valid(cluster) || (!is_any && !tls_word_is_valid(name))) { return false; }
    out->kind = is_node ? TLS_NODE : TLS_USER;
    memcpy(out->cluster, cluster.data, cluster.size);
    memcpy(out->name, name.data, name.size);
    return true;
}

const char *tls_name_format(const struct tls_name *self, char out[TLS_URI_SIZE]) {
    (void)snprintf(out, TLS_URI_SIZE, "lightcone://%s/%s/%s", self->cluster,
                   self->kind == TLS_NODE ? "node" : "user", self->name);
    return out;
}

bool tls_name_equal(const struct tls_name *a, const struct tls_name *b) {
    return a->kind == b->kind && strcmp(a->cluster, b->cluster) == 0 &&
           strcmp(a->name, b->name) == 0;
}

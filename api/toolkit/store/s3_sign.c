// SPDX-License-Identifier: Apache-2.0
// libcurl can sign requests too, but its versions disagree: 8.14 signs %2B in a query as a space.
#include "api/toolkit/base/text.h"
#include "api/toolkit/store/s3_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/hex.h"

#include <openssl/evp.h>
#include <openssl/hmac.h>

#include <string.h>

#define ALGORITHM "AWS4-HMAC-SHA256"
enum { SHA256_SIZE = 32, DATE_LENGTH = 8 };

void s3_sha256(struct slice bytes, char out[S3_SHA256_TEXT_SIZE]) {
    uint8_t sum[SHA256_SIZE];
    if (EVP_Digest(bytes.data, bytes.size, sum, NULL, EVP_sha256(), NULL) != 1) {
        FATAL("OpenSSL cannot compute SHA-256");
    }
    (void)hex_format(sum, sizeof(sum), out);
}

// Replaces the key with the HMAC of the text.
static void derive(struct buf *key, struct slice text) {
    uint8_t sum[SHA256_SIZE];
    if (HMAC(EVP_sha256(), key->data, (int)key->size, text.data, text.size, sum, NULL) == NULL) {
        FATAL("OpenSSL cannot compute HMAC-SHA256");
    }
    buf_reset(key);
    text_add(key, slice_make(sum, sizeof(sum)));
}

static void add_header_names(const struct s3_signing *request, struct buf *out) {
    const char *separator = "";
    for (size_t i = 0; i < request->header_count; i++) {
        ASSERT_IF(i > 0, strcmp(request->headers[i - 1].name, request->headers[i].name) < 0);
        if (request->headers[i].value == NULL) { continue; }
        text_addf(out, "%s%s", separator, request->headers[i].name);
        separator = ";";
    }
}

static void add_canonical_request(const struct s3_signing *request, struct buf *out) {
    const char *query = request->target + strcspn(request->target, "?");
    text_addf(out, "%s\n", request->method);
    text_add(out, slice_make(request->target, (size_t)(query - request->target)));
    text_add_string(out, "\n");
    text_add_string(out, query + (*query == '?'));
    text_add_string(out, "\n");
    for (size_t i = 0; i < request->header_count; i++) {
        if (request->headers[i].value == NULL) { continue; }
        text_addf(out, "%s:", request->headers[i].name);
        text_add(out, text_trim(slice_from_string(request->headers[i].value)));
        text_add_string(out, "\n");
    }
    text_add_string(out, "\n");
    add_header_names(request, out);
    text_addf(out, "\n%s", request->body_sha256);
}

static void add_scope(const struct s3_signing *request, struct buf *out) {
    text_addf(out, "%.*s/%s/s3/aws4_request", DATE_LENGTH, request->time, request->region);
}

void s3_sign(const struct s3_signing *request, struct buf *out) {
    char request_sha256[S3_SHA256_TEXT_SIZE];
    struct buf text;
    struct buf key;
    buf_init(&text, TEXT_BUF_MAX);
    buf_init(&key, TEXT_BUF_MAX);
    add_canonical_request(request, &text);
    s3_sha256(buf_slice(&text), request_sha256);
    buf_reset(&text);
    text_addf(&text, ALGORITHM "\n%s\n", request->time);
    add_scope(request, &text);
    text_addf(&text, "\n%s", request_sha256);

    text_add_string(&key, "AWS4");
    text_add_string(&key, request->secret_key);
    derive(&key, slice_make(request->time, DATE_LENGTH));
    derive(&key, slice_from_string(request->region));
    derive(&key, SLICE_LITERAL("s3"));
    derive(&key, SLICE_LITERAL("aws4_request"));
    derive(&key, buf_slice(&text));

    text_add_string(out, ALGORITHM " Credential=");
    text_add_string(out, request->access_key);
    text_add_string(out, "/");
    add_scope(request, out);
    text_add_string(out, ", SignedHeaders=");
    add_header_names(request, out);
    text_add_string(out, ", Signature=");
    text_hex(out, buf_slice(&key));
    buf_deinit(&text);
    buf_deinit(&key);
}

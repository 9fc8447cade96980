// SPDX-License-Identifier: Apache-2.0
// An error shows the code of a response but not its text, which may quote the credentials.
#include "api/cli/backup/store/s3_client.h"

#include "api/cli/backup/store/s3_xml.h"
#include "api/cli/base/text.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#include <curl/curl.h>
#include <openssl/evp.h>

#include <inttypes.h>
#include <string.h>
#include <time.h>

enum {
    CONNECT_TIMEOUT_S = 10,
    STALL_TIMEOUT_S = 60,
    BACKOFF_MS_MIN = 100,
    BACKOFF_MS_MAX = 12800,
    XML_SIZE_MAX = 16 << 20,
};

struct s3_client {
    const struct s3_config *config;
    CURL *easy;
    struct curl_slist *headers;
    struct buf text;  // of the header or option that is being built
    struct buf response;
};

struct s3_client *s3_client_create(const struct s3_config *config) {
    if (curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK) { FATAL("cannot initialize libcurl"); }
    struct s3_client *self = mem_alloc(sizeof(*self));
    self->config = config;
    self->easy = curl_easy_init();
    if (self->easy == NULL) { FATAL("out of memory"); }
    buf_init(&self->text, TEXT_BUF_MAX);
    buf_init(&self->response, XML_SIZE_MAX);
    return self;
}

void s3_client_destroy(struct s3_client *self) {
    curl_easy_cleanup(self->easy);
    curl_slist_free_all(self->headers);
    curl_global_cleanup();
    buf_deinit(&self->text);
    buf_deinit(&self->response);
    mem_free(self);
}

// --- The request

static void add_header(struct s3_client *self, const char *name, struct slice value,
                       void (*encode)(struct buf *, struct slice)) {
    text_addf(&self->text, "%s: ", name);
    encode(&self->text, value);
    self->headers = curl_slist_append(self->headers, text_string(&self->text));
    if (self->headers == NULL) { FATAL("out of memory"); }
    buf_reset(&self->text);
}

static void set_headers(struct s3_client *self, struct slice body, bool put) {
    const char *token = self->config->values[S3_SESSION_TOKEN];
    uint8_t sum[EVP_MAX_MD_SIZE];
    unsigned size = 0;
    curl_slist_free_all(self->headers);
    self->headers = NULL;
    if (EVP_Digest(body.data, body.size, sum, &size, EVP_sha256(), NULL) != 1) {
        FATAL("OpenSSL cannot compute SHA-256");
    }
    add_header(self, "x-amz-content-sha256", slice_make(sum, size), text_hex);
    // Some servers check an upload only against its MD5.
    if (put && EVP_Digest(body.data, body.size, sum, &size, EVP_md5(), NULL) == 1) {
        add_header(self, "content-md5", slice_make(sum, size), text_base64);
    }
    if (put) {
        add_header(self, "content-type", SLICE_LITERAL("application/octet-stream"), text_add);
    }
    if (token != NULL) {
        add_header(self, "x-amz-security-token", slice_from_string(token), text_add);
    }
    (void)curl_easy_setopt(self->easy, CURLOPT_HTTPHEADER, self->headers);
}

static void set_text(struct s3_client *self, CURLoption option) {
    (void)curl_easy_setopt(self->easy, option, text_string(&self->text));
    buf_reset(&self->text);
}

static size_t receive(char *data, size_t size, size_t count, void *ctx) {
    return buf_append(ctx, slice_make(data, size * count)) == STATUS_OK ? size * count : 0;
}

static void prepare(struct s3_client *self, const struct s3_request *request) {
    char *const *values = self->config->values;
    const bool put = strcmp(request->method, "PUT") == 0;
    CURL *easy = self->easy;
    curl_easy_reset(easy);
    buf_deinit(&self->response);
    buf_init(&self->response, request->size + XML_SIZE_MAX);
    set_headers(self, request->body, put);
    text_add_string(&self->text, values[S3_ENDPOINT]);
    text_add_string(&self->text, request->target);
    set_text(self, CURLOPT_URL);
    text_addf(&self->text, "aws:amz:%s:s3", values[S3_REGION]);
    set_text(self, CURLOPT_AWS_SIGV4);
    if (request->size > 0) {
        text_addf(&self->text, "%" PRIu64 "-%" PRIu64, request->offset,
                  request->offset + request->size - 1);
        set_text(self, CURLOPT_RANGE);
    }
    if (put) {
        (void)curl_easy_setopt(easy, CURLOPT_POSTFIELDSIZE, (long)request->body.size);
        (void)curl_easy_setopt(easy, CURLOPT_POSTFIELDS,
                               request->body.size > 0 ? (const char *)request->body.data : "");
    }
    if (values[S3_CA_BUNDLE] != NULL) {
        (void)curl_easy_setopt(easy, CURLOPT_CAINFO, values[S3_CA_BUNDLE]);
        (void)curl_easy_setopt(easy, CURLOPT_CAPATH, NULL);  // or the system's CAs stay trusted
    }
    (void)curl_easy_setopt(easy, CURLOPT_CUSTOMREQUEST, request->method);
    (void)curl_easy_setopt(easy, CURLOPT_USERNAME, values[S3_ACCESS_KEY]);
    (void)curl_easy_setopt(easy, CURLOPT_PASSWORD, values[S3_SECRET_KEY]);
    (void)curl_easy_setopt(easy, CURLOPT_USERAGENT, "lightcone");
    (void)curl_easy_setopt(easy, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    (void)curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, receive);
    (void)curl_easy_setopt(easy, CURLOPT_WRITEDATA, &self->response);
    (void)curl_easy_setopt(easy, CURLOPT_CONNECTTIMEOUT, (long)CONNECT_TIMEOUT_S);
    (void)curl_easy_setopt(easy, CURLOPT_LOW_SPEED_LIMIT, 1L);
    (void)curl_easy_setopt(easy, CURLOPT_LOW_SPEED_TIME, (long)STALL_TIMEOUT_S);
    (void)curl_easy_setopt(easy, CURLOPT_NOSIGNAL, 1L);
}

// --- The response

static enum status http_error(const struct s3_client *self, long http, struct err *err) {
    char code[S3_CODE_SIZE];
    s3_xml_error(buf_slice(&self->response), code);
    enum status st = STATUS_IO;
    if (http == 404 && strcmp(code, "NoSuchKey") == 0) { st = STATUS_NOT_FOUND; }
    if (http == 408 || http == 429 || (http >= 500 && http != 501) ||
        strcmp(code, "RequestTimeout") == 0 || strcmp(code, "BadDigest") == 0) {
        st = STATUS_UNAVAILABLE;
    }
    return err_set(err, st, "HTTP %ld%s%s%s", http, code[0] != '\0' ? " " : "", code,
                   http / 100 == 3 ? "; redirects are not followed: check AWS_ENDPOINT_URL"
                   : http == 403   ? "; check the credentials, their permissions and AWS_REGION"
                                   : "");
}

static enum status attempt(struct s3_client *self, const struct s3_request *request,
                           struct err *err) {
    long http = 0;
    struct curl_header *header = NULL;
    buf_reset(&self->response);
    const CURLcode result = curl_easy_perform(self->easy);
    if (result == CURLE_WRITE_ERROR) {
        return err_set(err, STATUS_IO, "the response is too large");
    }
    if (result != CURLE_OK) {
        const bool untrusted =
            result == CURLE_PEER_FAILED_VERIFICATION || result == CURLE_SSL_CACERT_BADFILE;
        const bool permanent = untrusted || result == CURLE_URL_MALFORMAT;
        return err_set(err, permanent ? STATUS_IO : STATUS_UNAVAILABLE, "%s%s",
                       curl_easy_strerror(result),
                       untrusted ? "; for a private CA, set AWS_CA_BUNDLE to its file" : "");
    }
    (void)curl_easy_getinfo(self->easy, CURLINFO_RESPONSE_CODE, &http);
    if (http == 416 && request->size > 0) {  // the range begins at or after the object's end
        buf_reset(&self->response);
        return STATUS_OK;
    }
    if (http / 100 != 2) { return http_error(self, http, err); }
    // Some servers answer a range with 200, so the header decides.
    const bool ranged =
        curl_easy_header(self->easy, "content-range", 0, CURLH_HEADER, -1, &header) == CURLHE_OK;
    if (request->size > 0 &&
        (self->response.size > request->size || (request->offset > 0 && !ranged))) {
        return err_set(err, STATUS_IO, "the server does not support range requests");
    }
    return STATUS_OK;
}

enum status s3_client_call(struct s3_client *self, const struct s3_request *request,
                           struct slice *out, struct err *err) {
    long backoff_ms = BACKOFF_MS_MIN;
    prepare(self, request);
    enum status st = attempt(self, request, err);
    for (uint64_t i = 1; i < self->config->attempts && st == STATUS_UNAVAILABLE; i++) {
        (void)nanosleep(&(struct timespec){backoff_ms / 1000, backoff_ms % 1000 * 1000000}, NULL);
        if (backoff_ms < BACKOFF_MS_MAX) { backoff_ms *= 2; }
        st = attempt(self, request, err);
    }
    if (st != STATUS_OK) {
        const size_t size = strcspn(request->target, "?");
        err_wrap(err, "S3 %s %.*s", request->method, size < 140 ? (int)size : 140, request->target);
    }
    *out = buf_slice(&self->response);
    return st;
}

// SPDX-License-Identifier: Apache-2.0
// Every attempt reads the credentials and is signed again, so a renewal takes effect at once.
#include "api/toolkit/base/text.h"
#include "api/toolkit/store/s3_internal.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/err.h"
#include "dataplane/base/mem.h"

#include <curl/curl.h>
#include <openssl/evp.h>

#include <fnmatch.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

// --- Turns an error response of S3 into a status and advice.
// Invariants: a message shows the code of a response but not its text, which may quote credentials.

struct s3_error {
    long http;
    char code[S3_CODE_SIZE];
    char region[S3_CODE_SIZE];  // that the server expects, if the request had another
    bool of_listing;
    bool of_unencrypted_upload;
    const char *renewal;  // where new credentials come from; NULL = they need a restart
};

#define ADVICE_ARCHIVED                                                                           \
    "the object is archived: restore it from its storage class (`aws s3api restore-object`) and " \
    "try again"
#define ADVICE_REGION "set AWS_REGION to the bucket's region"

// Codes that say more than their HTTP status.
static const struct cause {
    const char *pattern;
    enum status status;
    const char *advice;
} causes[] = {
    {"NoSuchKey", STATUS_NOT_FOUND, ""},
    {"NoSuchBucket", STATUS_IO, "create the bucket, or check AWS_ENDPOINT_URL"},
    {"RequestTimeout", STATUS_UNAVAILABLE, ""},
    {"BadDigest", STATUS_UNAVAILABLE, ""},
    {"ConditionalRequestConflict", STATUS_UNAVAILABLE, ""},
    {"InvalidObjectState", STATUS_NOT_SUPPORTED, ADVICE_ARCHIVED},
    {"RequestTimeTooSkewed", STATUS_IO, "correct this machine's clock"},
    {"AuthorizationHeaderMalformed", STATUS_IO, ADVICE_REGION},
    {"InvalidRegion", STATUS_IO, ADVICE_REGION},
    {"*DomainForbidden", STATUS_IO, "set LIGHTCONE_S3_ADDRESSING=virtual"},
    {"ExpiredToken", STATUS_UNAUTHENTICATED, "the credentials have expired"},
    {"TokenRefreshRequired", STATUS_UNAUTHENTICATED, "the credentials have expired"},
    {"InvalidToken*", STATUS_UNAUTHENTICATED, "the session token is invalid or has expired"},
    {"InvalidAccessKeyId", STATUS_UNAUTHENTICATED, "the access key is unknown or has expired"},
    {"SignatureDoesNotMatch", STATUS_UNAUTHENTICATED, "check the secret key and AWS_REGION"},
};

static struct cause find_cause(const struct s3_error *self) {
    const long http = self->http;
    if (self->of_listing && strcmp(self->code, "NoSuchKey") == 0) {
        return (struct cause){.status = STATUS_IO,
                              .advice = "AWS_ENDPOINT_URL seems to include the bucket: remove it "
                                        "there, and name it only in s3://BUCKET/PREFIX"};
    }
    for (size_t i = 0; i < sizeof(causes) / sizeof(causes[0]); i++) {
        if (fnmatch(causes[i].pattern, self->code, 0) == 0) { return causes[i]; }
    }
    if (http == 401 || http == 403) {
        return (struct cause){
            .status = STATUS_IO,
            .advice = self->of_unencrypted_upload
                          ? "check the credentials, their permissions, any quota, and whether the "
                            "bucket requires LIGHTCONE_S3_SSE"
                          : "check the credentials, their permissions and any quota"};
    }
    if (http == 412) { return (struct cause){.status = STATUS_CONDITION_FAILED, .advice = ""}; }
    const bool transient = http == 408 || http == 429 || (http >= 500 && http != 501);
    return (struct cause){
        .status = transient ? STATUS_UNAVAILABLE : STATUS_IO,
        .advice = http / 100 == 3 ? "redirects are not followed: check AWS_ENDPOINT_URL" : ""};
}

// Returns whether the credentials are invalid. A plain 403 may end without new ones.
static bool s3_error_blames_credentials(const struct s3_error *self) {
    return find_cause(self).status == STATUS_UNAUTHENTICATED;
}

// NOT_FOUND: no such key. CONDITION_FAILED: of a conditional PUT. NOT_SUPPORTED: it is archived.
// UNAUTHENTICATED: credentials that cannot be renewed were refused.
// UNAVAILABLE: worth retrying at once. IO: anything else.
static enum status s3_error_explain(const struct s3_error *self, struct err *err) {
    const struct cause cause = find_cause(self);
    char head[2 * S3_CODE_SIZE];
    (void)snprintf(head, sizeof(head), "HTTP %ld%s%s", self->http, self->code[0] != '\0' ? " " : "",
                   self->code);
    if (self->region[0] != '\0') {
        return err_set(err, STATUS_IO, "%s; the bucket is in region %s: set AWS_REGION%s to match",
                       head, self->region, self->http / 100 == 3 ? " and AWS_ENDPOINT_URL" : "");
    }
    if (!s3_error_blames_credentials(self)) {
        return err_set(err, cause.status, "%s%s%s", head, cause.advice[0] != '\0' ? "; " : "",
                       cause.advice);
    }
    // `backup follow` retries after IO, and so waits for the renewal.
    return err_set(err, self->renewal != NULL ? STATUS_IO : cause.status,
                   "%s; %s; new credentials %s", head, cause.advice,
                   self->renewal != NULL ? self->renewal
                                         : "need a restart, unless they come from an --s3-config "
                                           "file or a credential_process");
}

// --- Requests

enum {
    CONNECT_TIMEOUT_S = 10,
    STALL_TIMEOUT_S = 60,
    OPTIONAL_TIMEOUT_S = 5,
    OPTIONAL_ATTEMPTS = 3,
    CORRECTIONS_MAX = 3,
    BACKOFF_MS_MIN = 100,
    BACKOFF_MS_MAX = 12800,
    ERROR_SIZE_MAX = 64 << 10,
    XML_SIZE_MAX = 16 << 20,
    PATH_SHOWN_MAX = 140,
};

struct s3_client {
    struct s3_config *config;
    CURL *easy;
    struct curl_slist *headers;
    struct buf text;  // of the header or option that is being built
    // Of the current request.
    const struct s3_request *request;
    struct buf *response;
    char sha256[S3_SHA256_TEXT_SIZE];
    char md5[TEXT_SIZE];  // in base64; empty = none
    uint64_t generation;  // of the config that signed the last attempt
    char *access_key;     // likewise
    bool corrected;       // that attempt failed, and the config has changed since
    bool refused;         // that attempt failed for invalid credentials
    bool unsupported;     // the server does not implement that attempt's request
};

struct s3_client *s3_client_create(struct s3_config *config) {
    if (curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK) { FATAL("cannot initialize libcurl"); }
    struct s3_client *self = mem_alloc(sizeof(*self));
    self->config = config;
    self->easy = curl_easy_init();
    if (self->easy == NULL) { FATAL("out of memory"); }
    buf_init(&self->text, TEXT_BUF_MAX);
    return self;
}

void s3_client_destroy(struct s3_client *self) {
    curl_easy_cleanup(self->easy);
    curl_slist_free_all(self->headers);
    curl_global_cleanup();
    buf_deinit(&self->text);
    mem_free(self->access_key);
    mem_free(self);
}

// --- The request

static bool is_put(const struct s3_client *self) {
    return strcmp(self->request->method, "PUT") == 0;
}

static bool has_body(const struct s3_client *self) {
    return is_put(self) || strcmp(self->request->method, "POST") == 0;
}

static bool is_cancelled(const struct s3_client *self) {
    return self->request->cancelled != NULL && *self->request->cancelled;
}

static void end_header(struct s3_client *self) {
    self->headers = curl_slist_append(self->headers, text_string(&self->text));
    if (self->headers == NULL) { FATAL("out of memory"); }
    buf_reset(&self->text);
}

// The caller holds the config's mutex.
static void set_headers(struct s3_client *self) {
    const struct s3_config *config = self->config;
    char now[TEXT_SIZE];
    struct tm parts;
    (void)strftime(now, sizeof(now), "%Y%m%dT%H%M%SZ", gmtime_r(&(time_t){time(NULL)}, &parts));
    const bool uploads = is_put(self);
    const char *type = uploads ? "application/octet-stream" : "application/xml";
    const struct s3_header headers[] = {
        {"content-md5", self->md5[0] != '\0' ? self->md5 : NULL},
        {"content-type", has_body(self) ? type : NULL},
        {"host", (const char *)config->host.data},
        {"if-match", self->request->if_match},
        {"if-none-match", self->request->if_absent ? "*" : NULL},
        {"x-amz-content-sha256", self->sha256},
        {"x-amz-date", now},
        {"x-amz-security-token", config->values[S3_SESSION_TOKEN]},
        {"x-amz-server-side-encryption", uploads ? config->values[S3_SSE] : NULL},
        {"x-amz-server-side-encryption-aws-kms-key-id",
         uploads ? config->values[S3_SSE_KEY] : NULL},
    };
    const struct s3_signing signing = {.method = self->request->method,
                                       .target = self->request->target,
                                       .headers = headers,
                                       .header_count = sizeof(headers) / sizeof(headers[0]),
                                       .body_sha256 = self->sha256,
                                       .time = now,
                                       .region = s3_config_region(config),
                                       .access_key = config->values[S3_ACCESS_KEY],
                                       .secret_key = config->values[S3_SECRET_KEY]};
    curl_slist_free_all(self->headers);
    self->headers = NULL;
    for (size_t i = 0; i < signing.header_count; i++) {
        if (headers[i].value == NULL) { continue; }
        text_addf(&self->text, "%s: ", headers[i].name);
        text_add_string(&self->text, headers[i].value);
        end_header(self);
    }
    text_add_string(&self->text, "authorization: ");
    s3_sign(&signing, &self->text);
    end_header(self);
    (void)curl_easy_setopt(self->easy, CURLOPT_HTTPHEADER, self->headers);
    self->generation = config->generation;
    mem_free(self->access_key);
    self->access_key = mem_strdup(signing.access_key);
}

static void hash_body(struct s3_client *self) {
    const struct slice body = self->request->body;
    uint8_t sum[EVP_MAX_MD_SIZE];
    unsigned size = 0;
    s3_sha256(body, self->sha256);
    self->md5[0] = '\0';
    // Some servers check an upload only against its MD5, and DeleteObjects requires it.
    if (has_body(self) && EVP_Digest(body.data, body.size, sum, &size, EVP_md5(), NULL) == 1) {
        (void)EVP_EncodeBlock((uint8_t *)self->md5, sum, (int)size);
    }
}

static void set_text(struct s3_client *self, CURLoption option) {
    (void)curl_easy_setopt(self->easy, option, text_string(&self->text));
    buf_reset(&self->text);
}

static size_t receive(char *data, size_t size, size_t count, void *ctx) {
    struct s3_client *self = ctx;
    curl_off_t length = 0;
    // A buffer that grows step by step leaves as much garbage behind as it holds.
    if (self->response->size == 0 &&
        curl_easy_getinfo(self->easy, CURLINFO_CONTENT_LENGTH_DOWNLOAD_T, &length) == CURLE_OK &&
        length > 0) {
        (void)!buf_reserve(self->response, (size_t)length);
    }
    return buf_append(self->response, slice_make(data, size * count)) == STATUS_OK ? size * count
                                                                                   : 0;
}

static int on_progress(void *ctx, curl_off_t to_get, curl_off_t got, curl_off_t to_send,
                       curl_off_t sent) {
    (void)to_get, (void)got, (void)to_send, (void)sent;
    return is_cancelled(ctx);
}

static void prepare(struct s3_client *self) {
    const struct s3_request *request = self->request;
    const struct s3_config *config = self->config;
    CURL *easy = self->easy;
    curl_easy_reset(easy);
    hash_body(self);
    text_add_string(&self->text, config->scheme);
    text_add(&self->text, buf_slice(&config->host));
    text_add_string(&self->text, request->target);
    set_text(self, CURLOPT_URL);
    if (request->size > 0) {
        text_addf(&self->text, "%" PRIu64 "-%" PRIu64, request->offset,
                  request->offset + request->size - 1);
        set_text(self, CURLOPT_RANGE);
    }
    if (has_body(self)) {
        (void)curl_easy_setopt(easy, CURLOPT_POSTFIELDSIZE, (long)request->body.size);
        (void)curl_easy_setopt(easy, CURLOPT_POSTFIELDS,
                               request->body.size > 0 ? (const char *)request->body.data : "");
    }
    if (config->values[S3_CA_BUNDLE] != NULL) {
        (void)curl_easy_setopt(easy, CURLOPT_CAINFO, config->values[S3_CA_BUNDLE]);
        (void)curl_easy_setopt(easy, CURLOPT_CAPATH, NULL);  // or the system's CAs stay trusted
    } else {
        (void)curl_easy_setopt(easy, CURLOPT_CAINFO, config->ca_file);
    }
    (void)curl_easy_setopt(easy, CURLOPT_CUSTOMREQUEST, request->method);
    (void)curl_easy_setopt(easy, CURLOPT_USERAGENT, "lightcone");
    (void)curl_easy_setopt(easy, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    (void)curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, receive);
    (void)curl_easy_setopt(easy, CURLOPT_WRITEDATA, self);
    (void)curl_easy_setopt(easy, CURLOPT_XFERINFOFUNCTION, on_progress);
    (void)curl_easy_setopt(easy, CURLOPT_XFERINFODATA, self);
    (void)curl_easy_setopt(easy, CURLOPT_NOPROGRESS, 0L);
    (void)curl_easy_setopt(easy, CURLOPT_TIMEOUT, request->optional ? OPTIONAL_TIMEOUT_S : 0L);
    (void)curl_easy_setopt(easy, CURLOPT_CONNECTTIMEOUT, (long)CONNECT_TIMEOUT_S);
    (void)curl_easy_setopt(easy, CURLOPT_LOW_SPEED_LIMIT, 1L);
    (void)curl_easy_setopt(easy, CURLOPT_LOW_SPEED_TIME, (long)STALL_TIMEOUT_S);
    (void)curl_easy_setopt(easy, CURLOPT_NOSIGNAL, 1L);
}

// --- The response

const char *s3_client_header(const struct s3_client *self, const char *name) {
    struct curl_header *header = NULL;
    const CURLHcode result = curl_easy_header(self->easy, name, 0, CURLH_HEADER, -1, &header);
    return result == CURLHE_OK ? header->value : "";
}

bool s3_client_was_refused(const struct s3_client *self) {
    return self->refused;
}

bool s3_client_was_unsupported(const struct s3_client *self) {
    return self->unsupported;
}

static enum status http_error(struct s3_client *self, long http, struct err *err) {
    struct s3_config *config = self->config;
    struct s3_error error = {
        .http = http,
        .of_listing = strchr(self->request->target, '?') != NULL,
        .of_unencrypted_upload = is_put(self) && config->values[S3_SSE] == NULL,
        .renewal = config->file != NULL ? "go into the --s3-config file" : NULL};
    if (config->values[S3_SOURCE] != NULL) { error.renewal = "come from the container's endpoint"; }
    if (config->values[S3_PROCESS] != NULL) { error.renewal = "come from the credential_process"; }
    struct err stale = {0};
    s3_xml_error(buf_slice(self->response), error.code);
    // Other errors may name a region too, although the server accepts the request's.
    if (http / 100 == 3 || strcmp(error.code, "AuthorizationHeaderMalformed") == 0) {
        s3_xml_region(buf_slice(self->response), s3_client_header(self, "x-amz-bucket-region"),
                      error.region);
    }
    self->refused = s3_error_blames_credentials(&error);
    self->unsupported = http == 501 || strcmp(error.code, "NotImplemented") == 0;
    if (http / 100 == 4 && http != 404) {
        const bool is_denied = self->refused || http == 401 || http == 403;
        (void)!s3_config_renew(config, is_denied ? self->access_key : NULL,
                               self->refused ? &stale : NULL);
    }
    (void)pthread_mutex_lock(&config->mutex);
    if (http == 400 && error.region[0] != '\0') { s3_config_suggest_region(config, error.region); }
    if (http == 400 && strcmp(error.region, s3_config_region(config)) == 0) {
        error.region[0] = '\0';
    }
    self->corrected = http / 100 == 4 && http != 404 && self->generation != config->generation;
    (void)pthread_mutex_unlock(&config->mutex);
    if (stale.status == STATUS_OK) { return s3_error_explain(&error, err); }
    const bool needs_restart = stale.status == STATUS_FAILED_PRECONDITION;
    return err_set(err, needs_restart ? STATUS_UNAUTHENTICATED : STATUS_IO,
                   "HTTP %ld %s; cannot renew the credentials: %s", http, error.code,
                   stale.message);
}

static enum status transport_error(CURLcode result, struct err *err) {
    const bool untrusted =
        result == CURLE_PEER_FAILED_VERIFICATION || result == CURLE_SSL_CACERT_BADFILE;
    const bool permanent = untrusted || result == CURLE_URL_MALFORMAT;
    return err_set(err, permanent ? STATUS_IO : STATUS_UNAVAILABLE, "%s%s",
                   curl_easy_strerror(result),
                   untrusted ? "; for a private CA, set AWS_CA_BUNDLE to its file" : "");
}

static enum status attempt(struct s3_client *self, struct err *err) {
    const struct s3_request *request = self->request;
    long http = 0;
    self->corrected = false;
    self->refused = false;
    self->unsupported = false;
    if (is_cancelled(self)) { return err_set(err, STATUS_CANCELLED, "canceled"); }
    (void)!s3_config_renew(self->config, NULL, NULL);  // the file may be half written
    (void)pthread_mutex_lock(&self->config->mutex);
    set_headers(self);
    (void)pthread_mutex_unlock(&self->config->mutex);
    buf_reset(self->response);
    const CURLcode result = curl_easy_perform(self->easy);
    const bool too_large = result == CURLE_WRITE_ERROR;
    if (result != CURLE_OK && !too_large) { return transport_error(result, err); }
    (void)curl_easy_getinfo(self->easy, CURLINFO_RESPONSE_CODE, &http);
    if (http == 416 && request->size > 0) {  // the range begins at or after the object's end
        buf_reset(self->response);
        return STATUS_OK;
    }
    if (http / 100 != 2) { return http_error(self, http, err); }
    // Some servers answer a range with 200, so the header decides.
    const bool ranged = s3_client_header(self, "content-range")[0] != '\0';
    if (request->size > 0 &&
        (self->response->size > request->size || ((request->offset > 0 || too_large) && !ranged))) {
        return err_set(err, STATUS_IO, "the server does not support range requests");
    }
    return too_large ? err_set(err, STATUS_IO, "the response is too large") : STATUS_OK;
}

static void back_off(const struct s3_client *self, long ms) {
    for (; ms > 0 && !is_cancelled(self); ms -= BACKOFF_MS_MIN) {
        (void)nanosleep(&(struct timespec){0, BACKOFF_MS_MIN * 1000000L}, NULL);
    }
}

// The advice at the end of a message matters more than the start of a long path.
static void name_request(const struct s3_request *request, struct err *err) {
    if (err == NULL) { return; }
    const size_t used = strlen(err->message) + sizeof("S3 DELETE ...: ");
    const size_t left = used < ERR_MESSAGE_SIZE ? ERR_MESSAGE_SIZE - used : 0;
    const size_t size_max = left < PATH_SHOWN_MAX ? left : PATH_SHOWN_MAX;
    const size_t size = strcspn(request->target, "?");
    const size_t cut = size > size_max ? size - size_max : 0;
    err_wrap(err, "S3 %s %s%.*s", request->method, cut > 0 ? "..." : "", (int)(size - cut),
             request->target + cut);
}

enum status s3_client_call(struct s3_client *self, const struct s3_request *request,
                           struct buf *out, struct err *err) {
    uint64_t attempts = request->optional ? OPTIONAL_ATTEMPTS : self->config->attempts;
    uint32_t corrections = 0;
    long backoff_ms = BACKOFF_MS_MIN;
    self->request = request;
    self->response = out;
    buf_deinit(out);
    buf_init(out, request->size > 0 ? request->size + ERROR_SIZE_MAX : XML_SIZE_MAX);
    prepare(self);
    enum status st = STATUS_OK;
    while ((st = attempt(self, err)) != STATUS_OK) {
        if (self->corrected && corrections++ < CORRECTIONS_MAX) { continue; }
        if (st != STATUS_UNAVAILABLE || --attempts == 0) {
            name_request(request, err);
            break;
        }
        back_off(self, backoff_ms);
        if (backoff_ms < BACKOFF_MS_MAX) { backoff_ms *= 2; }
    }
    return st;
}

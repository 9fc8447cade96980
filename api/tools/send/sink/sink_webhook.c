// SPDX-License-Identifier: Apache-2.0
// One POST an effect, signed as Standard Webhooks has it. No reason shows the URL or the body of an
// answer: either may hold a secret.
#include "api/toolkit/base/system_ca.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/formats/secrets.h"
#include "api/tools/send/sink/sink.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/mem.h"

#include <curl/curl.h>
#include <jansson.h>
#include <openssl/hmac.h>
#include <openssl/pem.h>

#include <errno.h>
#include <string.h>
#include <strings.h>
#include <time.h>

enum { SECRETS_MAX = 4, SECRET_SIZE_MIN = 16, RETRY_AFTER_S_MAX = 3600 };
#define HEADER_NAME_CHARS \
    "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789!#$%&'*+-.^_`|~"

struct webhook {
    struct sink sink;  // first
    struct sink_options options;
    CURLM *multi;
    struct buf secrets[SECRETS_MAX];
    uint32_t secret_count;
    struct curl_slist *headers;  // of --header-file
};

struct post {
    struct parcel *parcel;
    CURL *easy;
    struct curl_slist *headers;
    struct buf line;  // of the header that is being made
    char error[CURL_ERROR_SIZE];
};

// --- Headers ---

static void end_header(struct post *self, struct slice rest) {
    text_add(&self->line, rest);
    text_add(&self->line, slice_make("", 1));
    self->headers = curl_slist_append(self->headers, (const char *)self->line.data);
    if (self->headers == NULL) { FATAL("out of memory"); }
    buf_reset(&self->line);
}

static void add_header(struct post *self, const char *begin, struct slice rest) {
    text_add_string(&self->line, begin);
    end_header(self, rest);
}

static void add_escaped(struct post *self, struct slice bytes) {
    if (bytes.size == 0) { return; }
    char *text = curl_easy_escape(self->easy, (const char *)bytes.data, (int)bytes.size);
    if (text == NULL) { FATAL("out of memory"); }
    text_add_string(&self->line, text);
    curl_free(text);
}

// Tells whether a header has this name, and a value that HTTP takes as it is.
static bool is_plain(const struct lc_header *header, const char *name) {
    for (size_t i = 0; i < header->value.size; i++) {
        if (header->value.data[i] < ' ' || header->value.data[i] > '~') { return false; }
    }
    return text_is_named(header->name, name);
}

// An effect's headers get a prefix, so that no commit decides how a request is routed or trusted.
static void add_own_headers(struct post *self) {
    const struct lc_delivery *delivery = self->parcel->delivery;
    bool typed = false;
    for (uint32_t i = 0; i < delivery->effect.header_count; i++) {
        const struct lc_header *header = &delivery->effect.headers[i];
        const bool type = !typed && is_plain(header, "content-type");
        const bool plain =
            type || is_plain(header, "traceparent") || is_plain(header, "tracestate");
        typed = typed || type;
        text_add_string(&self->line, plain ? "" : "lightcone-header-");
        add_escaped(self, header->name);
        text_add_string(&self->line, header->value.size > 0 ? ": " : ";");  // curl's empty header
        if (!plain) { add_escaped(self, header->value); }
        end_header(self, plain ? header->value : SLICE_EMPTY);
    }
    if (typed) { return; }
    json_t *json = json_loadb((const char *)delivery->payload.data, delivery->payload.size,
                              JSON_DECODE_INT_AS_REAL | JSON_ALLOW_NUL, NULL);
    add_header(self, "content-type: application/",
               slice_from_string(json != NULL ? "json" : "octet-stream"));
    json_decref(json);
}

static void sign(struct post *self, const struct webhook *webhook) {
    const struct lc_delivery *delivery = self->parcel->delivery;
    char now[TEXT_SIZE];
    struct buf content;
    (void)snprintf(now, sizeof(now), "%lld", (long long)time(NULL));
    add_header(self, "webhook-id: ", delivery->id);
    add_header(self, "webhook-timestamp: ", slice_from_string(now));
    buf_init(&content, TEXT_BUF_MAX);
    text_add(&content, delivery->id);
    text_addf(&content, ".%s.", now);
    text_add(&content, delivery->payload);
    text_add_string(&self->line, "webhook-signature:");
    for (const struct buf *it = webhook->secrets; it < webhook->secrets + webhook->secret_count;
         it++) {
        uint8_t mac[EVP_MAX_MD_SIZE];
        unsigned size = 0;
        if (HMAC(EVP_sha256(), it->data, (int)it->size, content.data, content.size, mac, &size) ==
            NULL) {
            FATAL("OpenSSL cannot compute HMAC-SHA256");
        }
        text_add_string(&self->line, " v1,");
        text_base64(&self->line, slice_make(mac, size));
    }
    end_header(self, SLICE_EMPTY);
    buf_deinit(&content);
}

// --- Requests ---

static size_t discard(char *data, size_t size, size_t count, void *ctx) {
    (void)data;
    (void)ctx;
    return size * count;
}

static void start(struct sink *sink, struct parcel *parcel) {
    const struct webhook *webhook = (struct webhook *)sink;
    const struct lc_delivery *delivery = parcel->delivery;
    CURL *easy = curl_easy_init();
    struct post *self = mem_alloc(sizeof(*self));
    *self = (struct post){.parcel = parcel, .easy = easy};
    buf_init(&self->line, TEXT_BUF_MAX);
    if (parcel->is_feed) {
        add_header(self, "content-type: application/json", SLICE_EMPTY);
    } else {
        text_add_string(&self->line, "lightcone-key: ");
        add_escaped(self, delivery->key);
        end_header(self, SLICE_EMPTY);
        add_header(self, "lightcone-topic: ", delivery->effect.topic);
        add_header(self, "lightcone-position: ", delivery->position);
        add_own_headers(self);
    }
    for (const struct curl_slist *it = webhook->headers; it != NULL; it = it->next) {
        add_header(self, it->data, SLICE_EMPTY);
    }
    sign(self, webhook);
    buf_deinit(&self->line);
    (void)curl_easy_setopt(easy, CURLOPT_URL, webhook->options.target);
    (void)curl_easy_setopt(easy, CURLOPT_USERAGENT, "lightcone");
    (void)curl_easy_setopt(easy, CURLOPT_HTTPHEADER, self->headers);
    (void)curl_easy_setopt(easy, CURLOPT_POSTFIELDSIZE, (long)delivery->payload.size);
    (void)curl_easy_setopt(easy, CURLOPT_POSTFIELDS,
                           delivery->payload.size > 0 ? (const char *)delivery->payload.data : "");
    (void)curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, discard);
    (void)curl_easy_setopt(easy, CURLOPT_TIMEOUT_MS, (long)webhook->options.timeout_ms);
    (void)curl_easy_setopt(easy, CURLOPT_NOSIGNAL, 1L);
    (void)curl_easy_setopt(easy, CURLOPT_PRIVATE, self);
    (void)curl_easy_setopt(easy, CURLOPT_ERRORBUFFER, self->error);
    // libcurl's built-in directory would add to --ca-file, and turns off its cache of parsed CAs.
    (void)curl_easy_setopt(easy, CURLOPT_CAPATH, NULL);
    const char *ca_file = webhook->options.authorities;
    (void)curl_easy_setopt(easy, CURLOPT_CAINFO, ca_file != NULL ? ca_file : system_ca_file());
    if (curl_multi_add_handle(webhook->multi, easy) != CURLM_OK) { FATAL("out of memory"); }
}

static enum breaker_result classify(long code) {
    if (code == 401 || code == 407 || code == 429 || code == 503) { return BREAKER_UNAVAILABLE; }
    if (code == 408 || code == 425 || code / 100 == 5) { return BREAKER_FAILED; }
    if (code == 400 || code == 409 || code == 413 || code == 415 || code == 422 || code == 431) {
        return BREAKER_REJECTED;
    }
    return BREAKER_DENIED;
}

// Once the request is out, the message may be what crashed or stalled the handler.
static void fail_transfer(const struct post *self, CURLcode result) {
    long sent_size = 0;
    long os_error = 0;
    (void)curl_easy_getinfo(self->easy, CURLINFO_REQUEST_SIZE, &sent_size);
    (void)curl_easy_getinfo(self->easy, CURLINFO_OS_ERRNO, &os_error);
    const char *summary = curl_easy_strerror(result);
    const char *detail = self->error;
    if (result == CURLE_COULDNT_CONNECT && os_error != 0) { detail = strerror((int)os_error); }
    // libcurl quotes a malformed proxy URL, with its password.
    if (strchr(detail, '@') != NULL || strcmp(detail, summary) == 0) { detail = ""; }
    const bool sent = sent_size > 0 && result != CURLE_COULDNT_CONNECT;
    self->parcel->attempt.result = sent ? BREAKER_FAILED : BREAKER_UNREACHABLE;
    self->parcel->may_be_too_large = sent;
    (void)snprintf(self->parcel->reason, sizeof(self->parcel->reason), "%.70s%s%.180s", summary,
                   detail[0] != '\0' ? ": " : "", detail);
}

static void judge(const struct post *self, CURLcode result) {
    struct parcel *parcel = self->parcel;
    long code = 0;
    curl_off_t after_s = 0;
    (void)curl_easy_getinfo(self->easy, CURLINFO_RESPONSE_CODE, &code);
    (void)curl_easy_getinfo(self->easy, CURLINFO_RETRY_AFTER, &after_s);
    if (result != CURLE_OK) {
        fail_transfer(self, result);
    } else if (code / 100 == 2) {
        parcel->attempt.result = BREAKER_DELIVERED;
    } else {
        parcel->attempt.result = classify(code);
        // Some servers report their own timeout as 503, and firewalls a size limit as 403.
        parcel->may_be_too_large =
            parcel->attempt.result != BREAKER_UNAVAILABLE || (code == 503 && after_s <= 0);
        if (after_s > 0) {
            parcel->attempt.retry_after_ms =
                1000 * (uint32_t)(after_s < RETRY_AFTER_S_MAX ? after_s : RETRY_AFTER_S_MAX);
        }
        (void)snprintf(parcel->reason, sizeof(parcel->reason), "HTTP %ld%s", code,
                       code / 100 == 3 ? ": redirects are not followed" : "");
    }
}

static void work(struct sink *sink) {
    CURLM *multi = ((struct webhook *)sink)->multi;
    int left = 0;
    (void)curl_multi_poll(multi, NULL, 0, SINK_WAIT_MS, NULL);
    (void)curl_multi_perform(multi, &left);
    for (const CURLMsg *message; (message = curl_multi_info_read(multi, &left)) != NULL;) {
        void *own = NULL;
        (void)curl_easy_getinfo(message->easy_handle, CURLINFO_PRIVATE, &own);
        struct post *post = own;
        judge(post, message->data.result);
        (void)curl_multi_remove_handle(multi, post->easy);
        curl_easy_cleanup(post->easy);
        curl_slist_free_all(post->headers);
        mem_free(post);
    }
}

// --- Life ---

static void destroy(struct sink *sink) {
    struct webhook *self = (struct webhook *)sink;
    for (uint32_t i = 0; i < self->secret_count; i++) {
        buf_deinit(&self->secrets[i]);
    }
    curl_slist_free_all(self->headers);
    (void)curl_multi_cleanup(self->multi);
    curl_global_cleanup();
    mem_free(self);
}

static const char *take_secret(void *ctx, char *line) {
    struct webhook *self = ctx;
    if (self->secret_count == SECRETS_MAX) { return "at most 4 secrets are allowed"; }
    const bool marked = slice_has_prefix(slice_from_string(line), SLICE_LITERAL("whsec_"));
    if (self->secret_count > 0 && !marked) {
        return "each secret must be on one line, and additional secrets must start with whsec_";
    }
    struct buf *secret = &self->secrets[self->secret_count++];
    buf_init(secret, TEXT_BUF_MAX);
    if (marked) { line += strlen("whsec_"); }
    if (text_unbase64(secret, slice_from_string(line)) == STATUS_OK &&
        secret->size >= SECRET_SIZE_MIN) {
        return NULL;
    }
    return "a secret must be at least 16 bytes, in base64; generate one with `openssl rand "
           "-base64 32`";
}

static bool is_reserved(const char *line) {
    static const char *const prefixes[] = {"webhook-",           "lightcone-",
                                           "content-length:",    "content-type:",
                                           "transfer-encoding:", "content-encoding:"};
    for (size_t i = 0; i < sizeof(prefixes) / sizeof(prefixes[0]); i++) {
        if (strncasecmp(line, prefixes[i], strlen(prefixes[i])) == 0) { return true; }
    }
    return false;
}

static const char *take_header(void *ctx, char *line) {
    struct webhook *self = ctx;
    const size_t name_size = strspn(line, HEADER_NAME_CHARS);
    if (name_size == 0 || line[name_size] != ':' || line[name_size + 1] == '\0') {
        return "expected NAME: VALUE";
    }
    for (const char *it = line; *it != '\0'; it++) {
        if ((*it < ' ' && *it != '\t') || *it > '~') { return "a header must be printable ASCII"; }
    }
    if (is_reserved(line)) { return "this header is reserved for the sender"; }
    self->headers = curl_slist_append(self->headers, line);
    if (self->headers == NULL) { FATAL("out of memory"); }
    return NULL;
}

static enum status check_ca_file(const char *path, struct err *err) {
    FILE *file = fopen(path, "re");
    if (file == NULL) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "--ca-file: %s: %s", path, strerror(errno));
    }
    STACK_OF(X509_INFO) *items = PEM_X509_INFO_read(file, NULL, NULL, (char[]){""});
    const bool seekable = fseek(file, 0, SEEK_SET) == 0;  // libcurl reads it again
    (void)fclose(file);
    bool found = false;
    for (int i = 0; i < sk_X509_INFO_num(items); i++) {
        found = found || sk_X509_INFO_value(items, i)->x509 != NULL;
    }
    sk_X509_INFO_pop_free(items, X509_INFO_free);
    if (found && seekable) { return STATUS_OK; }
    return err_set(err, STATUS_INVALID_ARGUMENT,
                   "--ca-file: %s is not a regular file of PEM certificates", path);
}

static enum status configure(struct webhook *self, struct err *err) {
    const char *target = self->options.target;
    CURLU *url = curl_url();
    const CURLUcode code = curl_url_set(url, CURLUPART_URL, target, 0);
    curl_url_cleanup(url);
    if (strncasecmp(target, "http://", 7) != 0 && strncasecmp(target, "https://", 8) != 0) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "--webhook: the URL must start with https:// or http://");
    }
    if (code != CURLUE_OK) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "--webhook: %s", curl_url_strerror(code));
    }
    if (self->options.authorities != NULL) {
        if (check_ca_file(self->options.authorities, err) != STATUS_OK) { return err->status; }
        if (strncasecmp(target, "http://", 7) == 0) {
            cli_warn(self->options.cli, "warning: --ca-file has no effect on an http:// URL");
        }
    }
    if (self->options.headers != NULL &&
        secrets_read(self->options.headers, take_header, self, err) != STATUS_OK) {
        err_wrap(err, "--header-file");
        return err->status;
    }
    enum status st = secrets_read(self->options.secrets, take_secret, self, err);
    if (st == STATUS_OK && self->secret_count == 0) {
        st = err_set(err, STATUS_INVALID_ARGUMENT, "%s contains no secret", self->options.secrets);
    }
    if (st != STATUS_OK) { err_wrap(err, "--secret-file"); }
    return st;
}

struct sink *sink_webhook(const struct sink_options *options, struct err *err) {
    if (curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK) { FATAL("cannot initialize libcurl"); }
    struct webhook *self = mem_alloc(sizeof(*self));
    *self =
        (struct webhook){{start, work, .destroy = destroy}, *options, .multi = curl_multi_init()};
    (void)curl_multi_setopt(self->multi, CURLMOPT_MAXCONNECTS, (long)SINK_PARCELS_MAX);
    if (configure(self, err) == STATUS_OK) { return &self->sink; }
    destroy(&self->sink);
    return NULL;
}

// SPDX-License-Identifier: Apache-2.0
// Fetches credentials as AWS's container credential provider does, which EKS Pod Identity serves.
// The platform names the endpoint in the environment. There is no default address.
#include "api/toolkit/base/system_ca.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/formats/secrets.h"
#include "api/toolkit/store/s3_internal.h"
#include "dataplane/base/assert.h"

#include <curl/curl.h>

#include <arpa/inet.h>
#include <stdlib.h>
#include <string.h>

#define TOKEN_VARIABLE "AWS_CONTAINER_AUTHORIZATION_TOKEN"
enum { TIMEOUT_S = 15 };

// Plain HTTP must not leave the machine. The last three are the agents of ECS and EKS.
static bool is_local(const char *host) {
    static const char *const names[] = {"localhost", "[::1]", "169.254.170.2", "169.254.170.23",
                                        "[fd00:ec2::23]"};
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        if (strcmp(host, names[i]) == 0) { return true; }
    }
    struct in_addr address;
    return inet_pton(AF_INET, host, &address) == 1 && ntohl(address.s_addr) >> 24 == IN_LOOPBACKNET;
}

// The request uses this parsed form, so it goes to the host that was checked.
static enum status parse_url(CURLU *url, struct err *err) {
    const char *text = getenv(S3_CONTAINER_VARIABLE);
    if (text == NULL || text[0] == '\0') {
        return err_set(err, STATUS_IO, S3_CONTAINER_VARIABLE " is not set");
    }
    char *scheme = NULL;
    char *host = NULL;
    const bool is_allowed =
        curl_url_set(url, CURLUPART_URL, text, 0) == CURLUE_OK &&
        curl_url_get(url, CURLUPART_SCHEME, &scheme, 0) == CURLUE_OK &&
        curl_url_get(url, CURLUPART_HOST, &host, 0) == CURLUE_OK &&
        (strcmp(scheme, "https") == 0 || (strcmp(scheme, "http") == 0 && is_local(host)));
    curl_free(scheme);
    curl_free(host);
    if (is_allowed) { return STATUS_OK; }
    return err_set(err, STATUS_IO,
                   S3_CONTAINER_VARIABLE ": expected an https URL, or an http URL of loopback or "
                                         "of the agent of EKS or ECS");
}

static const char *take_token(void *ctx, char *line) {
    struct buf *header = ctx;
    if (header->size > 0 || strpbrk(line, "\r\n") != NULL) { return "expected a single line"; }
    text_add_string(header, "Authorization: ");
    text_add_string(header, line);
    return NULL;
}

// The platform replaces the file before its token expires, so it is read for each request.
static enum status read_header(struct buf *header, struct err *err) {
    const char *file = getenv(TOKEN_VARIABLE "_FILE");
    if (file != NULL && file[0] != '\0') {
        const enum status st = secrets_read(file, take_token, header, err);
        if (st != STATUS_OK) { err_wrap(err, TOKEN_VARIABLE "_FILE"); }
        return st;
    }
    char *token = getenv(TOKEN_VARIABLE);
    const char *wrong = token != NULL && token[0] != '\0' ? take_token(header, token) : NULL;
    return wrong == NULL ? STATUS_OK : err_set(err, STATUS_IO, TOKEN_VARIABLE ": %s", wrong);
}

static size_t receive(char *data, size_t size, size_t count, void *out) {
    return buf_append(out, slice_make(data, size * count)) == STATUS_OK ? size * count : 0;
}

static enum status get(CURLU *url, struct buf *header, struct buf *out, struct err *err) {
    CURL *easy = curl_easy_init();
    if (easy == NULL) { FATAL("out of memory"); }
    struct curl_slist *headers =
        header->size > 0 ? curl_slist_append(NULL, text_string(header)) : NULL;
    const char *ca_file = system_ca_file();
    if (ca_file != NULL) { (void)curl_easy_setopt(easy, CURLOPT_CAINFO, ca_file); }
    (void)curl_easy_setopt(easy, CURLOPT_CURLU, url);
    (void)curl_easy_setopt(easy, CURLOPT_PROXY, "");  // a proxy would see the token and the keys
    (void)curl_easy_setopt(easy, CURLOPT_HTTPHEADER, headers);
    (void)curl_easy_setopt(easy, CURLOPT_USERAGENT, "lightcone");
    (void)curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, receive);
    (void)curl_easy_setopt(easy, CURLOPT_WRITEDATA, out);
    (void)curl_easy_setopt(easy, CURLOPT_TIMEOUT, (long)TIMEOUT_S);
    (void)curl_easy_setopt(easy, CURLOPT_NOSIGNAL, 1L);
    const CURLcode result = curl_easy_perform(easy);
    long http = 0;
    (void)curl_easy_getinfo(easy, CURLINFO_RESPONSE_CODE, &http);
    curl_easy_cleanup(easy);
    curl_slist_free_all(headers);
    if (result == CURLE_WRITE_ERROR) { return err_set(err, STATUS_IO, "the response is too long"); }
    if (result != CURLE_OK) { return err_set(err, STATUS_IO, "%s", curl_easy_strerror(result)); }
    return http == 200 ? STATUS_OK
                       : err_set(err, STATUS_IO, "the endpoint answered HTTP %ld", http);
}

enum status s3_container_get(struct buf *out, struct err *err) {
    if (curl_global_init(CURL_GLOBAL_DEFAULT) != CURLE_OK) { FATAL("cannot initialize libcurl"); }
    CURLU *url = curl_url();
    if (url == NULL) { FATAL("out of memory"); }
    struct buf header;
    buf_init(&header, TEXT_BUF_MAX);
    enum status st = parse_url(url, err);
    if (st == STATUS_OK) { st = read_header(&header, err); }
    if (st == STATUS_OK) { st = get(url, &header, out, err); }
    buf_deinit(&header);
    curl_url_cleanup(url);
    curl_global_cleanup();
    return st;
}

// SPDX-License-Identifier: Apache-2.0
// A file replaces the environment completely, so that one account's token never goes to another's
// endpoint.
#include "api/toolkit/base/args.h"
#include "api/toolkit/base/json_text.h"
#include "api/toolkit/base/system_ca.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/formats/secrets.h"
#include "api/toolkit/store/s3_internal.h"
#include "dataplane/base/mem.h"

#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <sys/stat.h>
#include <unistd.h>

enum { NUMBER_MAX = 1000, REGION_SIZE_MAX = 64 };

static const struct {
    const char *name;
    const char *fallback;
    bool required;
} settings[S3_SETTING_COUNT] = {
    [S3_ENDPOINT] = {"AWS_ENDPOINT_URL", NULL, true},
    [S3_ACCESS_KEY] = {"AWS_ACCESS_KEY_ID", NULL, true},
    [S3_SECRET_KEY] = {"AWS_SECRET_ACCESS_KEY", NULL, true},
    [S3_SESSION_TOKEN] = {"AWS_SESSION_TOKEN", NULL, false},
    [S3_PROCESS] = {"LIGHTCONE_S3_CREDENTIAL_PROCESS", NULL, false},
    [S3_SOURCE] = {"LIGHTCONE_S3_CREDENTIAL_SOURCE", NULL, false},
    [S3_SERVICE_ENDPOINT] = {"AWS_ENDPOINT_URL_S3", NULL, false},
    [S3_SSE] = {"LIGHTCONE_S3_SSE", NULL, false},
    [S3_SSE_KEY] = {"LIGHTCONE_S3_SSE_KMS_KEY_ID", NULL, false},
    [S3_REGION] = {"AWS_REGION", NULL, false},
    [S3_DEFAULT_REGION] = {"AWS_DEFAULT_REGION", "us-east-1", true},
    [S3_CA_BUNDLE] = {"AWS_CA_BUNDLE", NULL, false},
    [S3_MAX_ATTEMPTS] = {"AWS_MAX_ATTEMPTS", "10", true},
    [S3_PAGE_SIZE] = {"LIGHTCONE_S3_PAGE_SIZE", "1000", true},
    [S3_ADDRESSING] = {"LIGHTCONE_S3_ADDRESSING", "auto", true},
    [S3_BUFFER_MB] = {"LIGHTCONE_S3_BUFFER_MB", "200", true},
    [S3_LOCK_SECONDS] = {"LIGHTCONE_S3_LOCK_SECONDS", "30", true},
};

// Tools that export credentials also print these.
static const char *const ignored[] = {"AWS_CREDENTIAL_EXPIRATION", "AWS_SESSION_EXPIRATION",
                                      "AWS_SECURITY_TOKEN", "AWS_ACCOUNT_ID"};

// --- The values

// Stops at a line break, which secrets often have at their end.
static void set(char **values, size_t setting, const char *value) {
    if (value == NULL || value[0] == '\0') { return; }
    mem_free(values[setting]);
    values[setting] = mem_strdup(value);
    values[setting][strcspn(value, "\r\n")] = '\0';
}

static void free_values(char **values) {
    for (size_t i = 0; i < S3_SETTING_COUNT; i++) {
        mem_free(values[i]);
    }
}

static char *unquote(char *value) {
    const size_t size = strlen(value);
    if (size < 2 || strchr("\"'", value[0]) == NULL || value[size - 1] != value[0]) {
        return value;
    }
    value[size - 1] = '\0';
    return value + 1;
}

// Accepts the lines of a shell script too, so that one file can serve both purposes.
static const char *take_line(void *ctx, char *line) {
    if (strncmp(line, "export ", strlen("export ")) == 0) { line += strlen("export "); }
    char *equals = strchr(line, '=');
    if (equals == NULL) { return "expected NAME=VALUE"; }
    *equals = '\0';
    const char *name = secrets_trim(line);
    char *value = secrets_trim(equals + 1);
    if (strcmp(name, "credential_process") == 0) {  // as in ~/.aws/config, so quotes group words
        set(ctx, S3_PROCESS, value);
        return NULL;
    }
    for (size_t i = 0; i < S3_SETTING_COUNT; i++) {
        if (strcasecmp(name, settings[i].name) == 0) {
            set(ctx, i, unquote(value));
            return NULL;
        }
    }
    for (size_t i = 0; i < sizeof(ignored) / sizeof(ignored[0]); i++) {
        if (strcasecmp(name, ignored[i]) == 0) { return NULL; }
    }
    return "unknown setting";
}

static bool has_provider(char *const *values) {
    return values[S3_PROCESS] != NULL || values[S3_SOURCE] != NULL;
}

// A file has to ask for the container's credentials, since its endpoint may belong to someone else.
static enum status choose_source(bool has_file, char **values, struct err *err) {
    const char *url = getenv(S3_CONTAINER_VARIABLE);
    if (!has_file && !has_provider(values) && values[S3_ACCESS_KEY] == NULL &&
        values[S3_SECRET_KEY] == NULL && url != NULL && url[0] != '\0') {
        set(values, S3_SOURCE, "container");
    }
    if (values[S3_SOURCE] == NULL || strcmp(values[S3_SOURCE], "container") == 0) {
        return STATUS_OK;
    }
    return err_set(err, STATUS_INVALID_ARGUMENT,
                   "LIGHTCONE_S3_CREDENTIAL_SOURCE: expected container");
}

static enum status read_values(const char *file, char **values, struct err *err) {
    for (size_t i = 0; i < S3_SETTING_COUNT; i++) {
        set(values, i, settings[i].fallback);
        if (file == NULL) { set(values, i, getenv(settings[i].name)); }
    }
    const enum status st = file != NULL ? secrets_read(file, take_line, values, err) : STATUS_OK;
    if (st != STATUS_OK) {
        err_wrap(err, "--s3-config");
        return st;
    }
    if (choose_source(file != NULL, values, err) != STATUS_OK) { return STATUS_INVALID_ARGUMENT; }
    // AWS gives it precedence, but that would move the backups of earlier releases.
    if (values[S3_ENDPOINT] == NULL) { set(values, S3_ENDPOINT, values[S3_SERVICE_ENDPOINT]); }
    for (size_t i = 0; i < S3_SETTING_COUNT; i++) {
        const bool is_key = i == S3_ACCESS_KEY || i == S3_SECRET_KEY;
        if (settings[i].required && values[i] == NULL && !(is_key && has_provider(values))) {
            return err_set(
                err, STATUS_INVALID_ARGUMENT,
                "s3:// requires %s%s, in the --s3-config file or, without that option, in the "
                "environment",
                settings[i].name,
                is_key ? ", LIGHTCONE_S3_CREDENTIAL_PROCESS or LIGHTCONE_S3_CREDENTIAL_SOURCE"
                       : "");
        }
    }
    char *url = values[S3_ENDPOINT];
    for (size_t size = strlen(url); size > 0 && url[size - 1] == '/'; size--) {
        url[size - 1] = '\0';
    }
    return STATUS_OK;
}

static enum status get_number(const struct s3_config *self, enum s3_setting setting, int min,
                              uint64_t *out, struct err *err) {
    if (args_parse_number(self->values[setting], out) == STATUS_OK && *out >= (uint64_t)min &&
        *out <= NUMBER_MAX) {
        return STATUS_OK;
    }
    return err_set(err, STATUS_INVALID_ARGUMENT, "%s: expected %d to %d", settings[setting].name,
                   min, NUMBER_MAX);
}

static enum status check_encryption(char **values, struct err *err) {
    if (values[S3_SSE] == NULL && values[S3_SSE_KEY] != NULL) { set(values, S3_SSE, "aws:kms"); }
    const char *kind = values[S3_SSE];
    if (kind == NULL || strcmp(kind, "aws:kms") == 0 || strcmp(kind, "aws:kms:dsse") == 0 ||
        (strcmp(kind, "AES256") == 0 && values[S3_SSE_KEY] == NULL)) {
        return STATUS_OK;
    }
    return err_set(err, STATUS_INVALID_ARGUMENT,
                   "LIGHTCONE_S3_SSE: expected aws:kms, aws:kms:dsse, or AES256 without a key ID");
}

static enum status check_values(struct s3_config *self, struct err *err) {
    const char *region = s3_config_region(self);
    if (strlen(region) > REGION_SIZE_MAX || strpbrk(region, ":/ ") != NULL) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "%s: expected a name like eu-west-1",
                       settings[self->values[S3_REGION] ? S3_REGION : S3_DEFAULT_REGION].name);
    }
    enum status st = check_encryption(self->values, err);
    if (st == STATUS_OK) { st = get_number(self, S3_MAX_ATTEMPTS, 1, &self->attempts, err); }
    if (st == STATUS_OK) { st = get_number(self, S3_PAGE_SIZE, 1, &self->page_size, err); }
    if (st == STATUS_OK) { st = get_number(self, S3_BUFFER_MB, 1, &self->buffer_mb, err); }
    return st == STATUS_OK ? get_number(self, S3_LOCK_SECONDS, 0, &self->lock_s, err) : st;
}

// --- The address

// Path style needs no wildcard in DNS, certificates or firewalls, so it is the default wherever the
// service allows it.
static bool needs_virtual_host(const char *host) {
    static const char *const patterns[] = {"oss-*.aliyuncs.com", "s3.oss-*.aliyuncs.com",
                                           "cos.*.myqcloud.com", "s3-fips.*.amazonaws.com",
                                           "s3-accelerate.*amazonaws.com"};
    for (size_t i = 0; i < sizeof(patterns) / sizeof(patterns[0]); i++) {
        if (fnmatch(patterns[i], host, FNM_CASEFOLD) == 0) { return true; }
    }
    return false;
}

static enum status choose_addressing(const char *style, const char *host, bool *out_virtual,
                                     struct err *err) {
    const bool automatic = strcmp(style, "auto") == 0;
    *out_virtual = automatic ? needs_virtual_host(host) : strcmp(style, "virtual") == 0;
    if (!automatic && !*out_virtual && strcmp(style, "path") != 0) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "LIGHTCONE_S3_ADDRESSING: expected auto, path or virtual");
    }
    if (*out_virtual && (host[0] == '[' || host[strspn(host, "0123456789.:")] == '\0')) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "LIGHTCONE_S3_ADDRESSING=virtual requires a host name in AWS_ENDPOINT_URL, "
                       "not an IP address");
    }
    return STATUS_OK;
}

static enum status set_address(struct s3_config *self, struct slice bucket, struct err *err) {
    const char *url = self->values[S3_ENDPOINT];
    const bool secure = strncmp(url, "https://", strlen("https://")) == 0;
    self->scheme = secure ? "https://" : "http://";
    if (strncmp(url, self->scheme, strlen(self->scheme)) != 0 || strpbrk(url, "@?# ") != NULL) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "AWS_ENDPOINT_URL: expected https://HOST[:PORT] or http://HOST[:PORT]");
    }
    char *host = mem_strdup(url + strlen(self->scheme));
    text_add_string(&self->path, host + strcspn(host, "/"));
    host[strcspn(host, "/")] = '\0';
    char *port = strrchr(host, ':');  // proxies drop a default port, which would break signatures
    if (port != NULL && strcmp(port, secure ? ":443" : ":80") == 0) { *port = '\0'; }
    bool virtual = false;
    const enum status st = choose_addressing(self->values[S3_ADDRESSING], host, &virtual, err);
    if (virtual) {
        text_add(&self->host, bucket);
        text_add_string(&self->host, ".");
    } else {
        text_add_string(&self->path, "/");
        text_add(&self->path, bucket);
    }
    text_add_string(&self->host, host);
    (void)text_string(&self->host);  // other threads read it as a string
    mem_free(host);
    return st;
}

// --- Renewal

static bool is_same(const char *a, const char *b) {
    return a == NULL || b == NULL ? a == b : strcmp(a, b) == 0;
}

// Swaps in the credentials among `values`.
static void adopt(struct s3_config *self, char **values) {
    for (size_t i = S3_ACCESS_KEY; i <= S3_SESSION_TOKEN; i++) {
        char *old = self->values[i];
        self->generation += !is_same(old, values[i]);
        self->values[i] = values[i];
        values[i] = old;
    }
}

static enum status ask_provider(struct s3_config *self, const char *refused, struct err *err) {
    char *values[S3_SETTING_COUNT] = {0};
    struct s3_credentials fresh = {self->serial, NULL};
    const enum status st = s3_provider_credentials(self->values[S3_PROCESS],
                                                   self->values[S3_ENDPOINT], &fresh, refused, err);
    if (fresh.json != NULL) {
        set(values, S3_ACCESS_KEY, json_text_member(fresh.json, "AccessKeyId"));
        set(values, S3_SECRET_KEY, json_text_member(fresh.json, "SecretAccessKey"));
        set(values, S3_SESSION_TOKEN, json_text_member(fresh.json, "SessionToken"));
        json_decref(fresh.json);
        (void)pthread_mutex_lock(&self->mutex);
        if (fresh.serial > self->serial) {  // another thread may have been faster
            adopt(self, values);
            self->serial = fresh.serial;
        }
        (void)pthread_mutex_unlock(&self->mutex);
    }
    free_values(values);
    return refused != NULL || fresh.serial == 0 || st == STATUS_UNAUTHENTICATED ? st : STATUS_OK;
}

enum status s3_config_renew(struct s3_config *self, const char *refused, struct err *err) {
    if (has_provider(self->values)) { return ask_provider(self, refused, err); }
    if (self->file == NULL) { return STATUS_OK; }
    char *values[S3_SETTING_COUNT] = {0};
    (void)pthread_mutex_lock(&self->mutex);
    enum status st = read_values(self->file, values, err);
    if (st == STATUS_OK &&
        (!is_same(values[S3_ENDPOINT], self->values[S3_ENDPOINT]) || has_provider(values))) {
        st = err_set(err, STATUS_FAILED_PRECONDITION,
                     "--s3-config now names %s: restart the command",
                     has_provider(values) ? "a credential provider" : "another endpoint");
    }
    if (st == STATUS_OK) { adopt(self, values); }
    (void)pthread_mutex_unlock(&self->mutex);
    free_values(values);
    return st;
}

// --- The whole

enum status s3_config_read(const char *file, struct slice bucket, struct s3_config *out,
                           struct err *err) {
    struct stat info;
    *out = (struct s3_config){.mutex = PTHREAD_MUTEX_INITIALIZER};
    buf_init(&out->host, TEXT_BUF_MAX);
    buf_init(&out->path, TEXT_BUF_MAX);
    const char *chosen = getenv("SSL_CERT_FILE");
    out->ca_file = chosen != NULL && access(chosen, R_OK) == 0 ? chosen : system_ca_file();
    // A pipe can be read only once.
    if (file != NULL && stat(file, &info) == 0 && S_ISREG(info.st_mode)) {
        out->file = mem_strdup(file);
    }
    enum status st = read_values(file, out->values, err);
    if (st == STATUS_OK) { st = set_address(out, bucket, err); }
    if (st == STATUS_OK) { st = check_values(out, err); }
    return st == STATUS_OK && has_provider(out->values) ? ask_provider(out, NULL, err) : st;
}

void s3_config_deinit(struct s3_config *self) {
    free_values(self->values);
    buf_deinit(&self->host);
    buf_deinit(&self->path);
    mem_free(self->file);
}

const char *s3_config_region(const struct s3_config *self) {
    return self->values[self->values[S3_REGION] != NULL ? S3_REGION : S3_DEFAULT_REGION];
}

void s3_config_suggest_region(struct s3_config *self, const char *region) {
    if (self->values[S3_REGION] != NULL || is_same(region, s3_config_region(self))) { return; }
    set(self->values, S3_DEFAULT_REGION, region);
    self->generation++;
}

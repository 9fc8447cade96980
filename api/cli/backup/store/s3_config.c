// SPDX-License-Identifier: Apache-2.0
// A file replaces the environment completely, so that one account's token never goes to another's
// endpoint.
#include "api/cli/backup/store/s3_config.h"

#include "api/cli/base/args.h"
#include "api/cli/formats/secrets.h"
#include "dataplane/base/mem.h"

#include <stdlib.h>
#include <string.h>
#include <strings.h>

enum { NUMBER_MAX = 1000, REGION_SIZE_MAX = 64 };

static const struct {
    const char *name;
    const char *fallback;
    bool required;
} settings[S3_SETTING_COUNT] = {
    [S3_ENDPOINT] = {"AWS_ENDPOINT_URL", NULL, true},
    [S3_ACCESS_KEY] = {"AWS_ACCESS_KEY_ID", NULL, true},
    [S3_SECRET_KEY] = {"AWS_SECRET_ACCESS_KEY", NULL, true},
    [S3_REGION] = {"AWS_REGION", "us-east-1", true},
    [S3_SESSION_TOKEN] = {"AWS_SESSION_TOKEN", NULL, false},
    [S3_CA_BUNDLE] = {"AWS_CA_BUNDLE", NULL, false},
    [S3_MAX_ATTEMPTS] = {"AWS_MAX_ATTEMPTS", "10", true},
    [S3_PAGE_SIZE] = {"LIGHTCONE_S3_PAGE_SIZE", "1000", true},
};

// Stops at a line break, which secrets often have at their end.
static void set(struct s3_config *self, size_t setting, const char *value) {
    if (value == NULL || value[0] == '\0') { return; }
    mem_free(self->values[setting]);
    self->values[setting] = mem_strdup(value);
    self->values[setting][strcspn(value, "\r\n")] = '\0';
}

static const char *take_line(void *ctx, char *line) {
    char *equals = strchr(line, '=');
    if (equals == NULL) { return "expected NAME=VALUE"; }
    *equals = '\0';
    for (size_t i = 0; i < S3_SETTING_COUNT; i++) {
        if (strcasecmp(secrets_trim(line), settings[i].name) == 0) {
            set(ctx, i, secrets_trim(equals + 1));
            return NULL;
        }
    }
    return "unknown setting";
}

static enum status get_number(const struct s3_config *self, enum s3_setting setting, uint64_t *out,
                              struct err *err) {
    if (args_parse_number(self->values[setting], out) == STATUS_OK && *out >= 1 &&
        *out <= NUMBER_MAX) {
        return STATUS_OK;
    }
    return err_set(err, STATUS_INVALID_ARGUMENT, "%s: expected 1 to %d", settings[setting].name,
                   NUMBER_MAX);
}

static enum status check(struct s3_config *self, struct err *err) {
    for (size_t i = 0; i < S3_SETTING_COUNT; i++) {
        if (settings[i].required && self->values[i] == NULL) {
            return err_set(
                err, STATUS_INVALID_ARGUMENT,
                "s3:// requires %s, in the --s3-config file or, without that option, in the "
                "environment",
                settings[i].name);
        }
    }
    char *url = self->values[S3_ENDPOINT];
    for (size_t size = strlen(url); size > 0 && url[size - 1] == '/'; size--) {
        url[size - 1] = '\0';
    }
    if ((strncmp(url, "http://", 7) != 0 && strncmp(url, "https://", 8) != 0) ||
        strpbrk(url, "@?# ") != NULL) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "AWS_ENDPOINT_URL: expected https://HOST[:PORT] or http://HOST[:PORT]");
    }
    const char *region = self->values[S3_REGION];
    if (strlen(region) > REGION_SIZE_MAX || strpbrk(region, ":/ ") != NULL) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "AWS_REGION: expected a name like eu-west-1");
    }
    const enum status st = get_number(self, S3_MAX_ATTEMPTS, &self->attempts, err);
    return st == STATUS_OK ? get_number(self, S3_PAGE_SIZE, &self->page_size, err) : st;
}

enum status s3_config_read(const char *path, struct s3_config *out, struct err *err) {
    *out = (struct s3_config){0};
    for (size_t i = 0; i < S3_SETTING_COUNT; i++) {
        set(out, i, settings[i].fallback);
        if (path == NULL) { set(out, i, getenv(settings[i].name)); }
    }
    const enum status st = path != NULL ? secrets_read(path, take_line, out, err) : STATUS_OK;
    if (st == STATUS_OK) { return check(out, err); }
    err_wrap(err, "--s3-config");
    return st;
}

void s3_config_deinit(struct s3_config *self) {
    for (size_t i = 0; i < S3_SETTING_COUNT; i++) {
        mem_free(self->values[i]);
    }
}

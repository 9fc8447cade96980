// SPDX-License-Identifier: Apache-2.0
#include "api/cli/backup/store/s3_error.h"

#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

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
        return (struct cause){.status = STATUS_IO,
                              .advice = "check the credentials, their permissions and any quota"};
    }
    if (http == 412) { return (struct cause){.status = STATUS_CONDITION_FAILED, .advice = ""}; }
    const bool transient = http == 408 || http == 429 || (http >= 500 && http != 501);
    return (struct cause){
        .status = transient ? STATUS_UNAVAILABLE : STATUS_IO,
        .advice = http / 100 == 3 ? "redirects are not followed: check AWS_ENDPOINT_URL" : ""};
}

bool s3_error_blames_credentials(const struct s3_error *self) {
    return find_cause(self).status == STATUS_UNAUTHENTICATED;
}

enum status s3_error_explain(const struct s3_error *self, struct err *err) {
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
    // `backup follow` retries after IO, and so waits for the file to be renewed.
    return err_set(err, self->renewable ? STATUS_IO : cause.status, "%s; %s; %s", head,
                   cause.advice,
                   self->renewable ? "new credentials go into the --s3-config file"
                                   : "new credentials need a restart, unless they are in an "
                                     "--s3-config file");
}

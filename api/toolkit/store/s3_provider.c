// SPDX-License-Identifier: Apache-2.0
// Asks a provider, and caches its credentials for all stores of this process.
#include "api/toolkit/base/json_text.h"
#include "api/toolkit/base/moment.h"
#include "api/toolkit/base/program.h"
#include "api/toolkit/store/s3_internal.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"
#include "dataplane/base/system_time.h"
#include "dataplane/hlc/hlc.h"

#include <string.h>

enum { OUTPUT_SIZE_MAX = 64 << 10, EARLY_S = 300, RETRY_S = 10 };

static struct {
    pthread_mutex_t mutex;
    pthread_cond_t finished;
    char *command;  // with `endpoint`, those of the first store; "" = the container's
    char *endpoint;
    bool is_running;
    json_t *credentials;  // may be NULL
    uint64_t serial;
    struct err failure;  // of the last run
    uint64_t due_ns;
    uint64_t refusals_ignored_until_ns;
} cache = {.mutex = PTHREAD_MUTEX_INITIALIZER, .finished = PTHREAD_COND_INITIALIZER};

// --- One run

// Finds when to renew them. The messages quote nothing, because the output holds secrets.
static enum status check(const json_t *credentials, bool is_process, uint64_t *out_due_ns,
                         struct err *err) {
    if ((is_process && json_integer_value(json_object_get(credentials, "Version")) != 1) ||
        json_text_member(credentials, "AccessKeyId")[0] == '\0' ||
        json_text_member(credentials, "SecretAccessKey")[0] == '\0') {
        return err_set(err, STATUS_IO, "%s AccessKeyId and SecretAccessKey",
                       is_process ? "it must print JSON with \"Version\": 1,"
                                  : "the response must be JSON with");
    }
    const char *expiration = json_text_member(credentials, "Expiration");
    struct hlc_ts expires = HLC_ZERO;
    if (expiration[0] != '\0' && moment_parse(expiration, 0, &expires.v, NULL) != STATUS_OK) {
        return err_set(err, STATUS_IO, "Expiration must be a time such as 2027-01-04T12:00:00Z");
    }
    // A provider with its own cache returns the same credentials until shortly before they expire.
    const uint64_t now_ns = system_time_ns(CLOCK_REALTIME);
    const uint64_t left_ns = max_u64(hlc_wall_us(expires) * 1000, now_ns) - now_ns;
    const uint64_t wait_ns = left_ns - min_u64(left_ns / 2, EARLY_S * S3_SECOND_NS);
    *out_due_ns = expires.v == 0 ? UINT64_MAX
                                 : system_time_ns(CLOCK_MONOTONIC) + max_u64(wait_ns, S3_SECOND_NS);
    return STATUS_OK;
}

// Returns NULL after an error.
static json_t *fetch(const char *command, uint64_t *out_due_ns, struct err *err) {
    struct buf output;
    buf_init(&output, OUTPUT_SIZE_MAX);
    const enum status st =
        command != NULL ? program_run(command, &output, err) : s3_container_get(&output, err);
    json_t *credentials = json_loadb((const char *)output.data, output.size, 0, NULL);
    buf_deinit(&output);
    if (command == NULL) {
        (void)json_object_set(credentials, "SessionToken", json_object_get(credentials, "Token"));
    }
    if (st == STATUS_OK && check(credentials, command != NULL, out_due_ns, err) == STATUS_OK) {
        return credentials;
    }
    *out_due_ns = system_time_ns(CLOCK_MONOTONIC) + RETRY_S * S3_SECOND_NS;
    json_decref(credentials);
    return NULL;
}

// --- The cache. These are called with its mutex.

static bool is_refused(const char *key) {
    return key != NULL && strcmp(key, json_text_member(cache.credentials, "AccessKeyId")) == 0;
}

static void refresh(const char *command) {
    struct err failure = {0};
    uint64_t due_ns = 0;
    cache.is_running = true;
    (void)pthread_mutex_unlock(&cache.mutex);
    json_t *fresh = fetch(command, &due_ns, &failure);
    (void)pthread_mutex_lock(&cache.mutex);
    if (fresh != NULL) {
        json_decref(cache.credentials);
        cache.credentials = fresh;
        cache.serial++;
    }
    cache.failure = failure;
    cache.due_ns = due_ns;
    cache.is_running = false;
    (void)pthread_cond_broadcast(&cache.finished);
}

// One account's token must never go to another's endpoint.
static bool claim(const char *command, const char *endpoint) {
    if (cache.command == NULL) {
        cache.command = mem_strdup(command);
        cache.endpoint = mem_strdup(endpoint);
    }
    return strcmp(cache.command, command) == 0 && strcmp(cache.endpoint, endpoint) == 0;
}

enum status s3_provider_credentials(const char *command, const char *endpoint,
                                    struct s3_credentials *latest, const char *refused,
                                    struct err *err) {
    (void)pthread_mutex_lock(&cache.mutex);
    if (!claim(command != NULL ? command : "", endpoint)) {
        (void)pthread_mutex_unlock(&cache.mutex);
        return err_set(
            err, STATUS_UNAUTHENTICATED,
            "--s3-config now names another endpoint or credential provider: restart the command");
    }
    while (cache.is_running && (cache.credentials == NULL || is_refused(refused))) {
        (void)pthread_cond_wait(&cache.finished, &cache.mutex);
    }
    const uint64_t now_ns = system_time_ns(CLOCK_MONOTONIC);
    const bool is_early = is_refused(refused) && now_ns >= cache.refusals_ignored_until_ns;
    const bool runs = !cache.is_running && (is_early || now_ns >= cache.due_ns);
    if (runs) { refresh(command); }
    if (is_early || (runs && cache.failure.status != STATUS_OK)) {
        cache.refusals_ignored_until_ns = system_time_ns(CLOCK_MONOTONIC) + RETRY_S * S3_SECOND_NS;
    }
    if (cache.serial > latest->serial) {
        *latest = (struct s3_credentials){cache.serial, json_deep_copy(cache.credentials)};
    }
    const enum status st = cache.failure.status;
    if (st != STATUS_OK) {
        (void)err_set(err, st, "%s: %s",
                      command != NULL ? "credential_process" : "container credentials",
                      cache.failure.message);
    }
    (void)pthread_mutex_unlock(&cache.mutex);
    return st;
}

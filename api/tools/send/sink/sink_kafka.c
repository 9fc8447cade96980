// SPDX-License-Identifier: Apache-2.0
// One message an effect, under its key, by an idempotent producer. A new producer may repeat what
// the last one has sent, so id and position travel as headers. A broker rejects whole batches, so
// their messages go again through a second producer that does not batch. That cannot reorder a key,
// which has one message in flight. A feed has many, so it decides itself what to send again.
#include "api/toolkit/base/progress.h"
#include "api/toolkit/base/system_ca.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/formats/secrets.h"
#include "api/tools/send/sink/kafka_tail.h"
#include "api/tools/send/sink/kafka_token.h"
#include "api/tools/send/sink/sink.h"
#include "dataplane/base/mem.h"

#include <librdkafka/rdkafka.h>
#include <openssl/provider.h>
#include <openssl/x509.h>

#include <dlfcn.h>
#include <limits.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

enum {
    SCRAM_FIXED_VERSION = 0x02060100,
    NOTE_NS = 1000000000,
    NS_PER_MS = 1000000,
    SASL_PATH_TYPE_PLUGIN = 0
};

typedef int32_t (*partitioner_fn)(const rd_kafka_topic_t *topic, const void *key, size_t size,
                                  int32_t count, void *ctx, void *parcel);

struct producer {
    rd_kafka_t *handle;
    uint32_t under_way;
    uint64_t busy_ns;  // since when messages have been under way
    bool is_purged;    // which leaves gaps in its sequence numbers
};

struct kafka {
    struct sink sink;  // first
    struct cli *cli;
    const char *topic;
    uint32_t timeout_ms;
    bool is_gapless;
    uint64_t message_timeout_ms;  // 0 = none
    rd_kafka_conf_t *settings;
    char *token_process;  // may be NULL
    partitioner_fn partitioner;
    pthread_t thread;  // the sender's
    struct producer batched;
    struct producer single;
    bool all_down;                   // since the last success
    char trouble[ERR_MESSAGE_SIZE];  // of the brokers, since the last success
    uint64_t note_ns;                // at most one warning per second
};

static void produce(struct kafka *self, struct producer *producer, struct parcel *parcel);

static enum breaker_result classify(const struct kafka *self, rd_kafka_resp_err_t error) {
    if (error == RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE ||
        error == RD_KAFKA_RESP_ERR_RECORD_LIST_TOO_LARGE) {
        return BREAKER_INVALID;
    }
    if (error == RD_KAFKA_RESP_ERR_INVALID_RECORD) { return BREAKER_REJECTED; }
    return self->all_down ? BREAKER_UNREACHABLE : BREAKER_UNAVAILABLE;
}

static void fail(struct kafka *self, struct parcel *parcel, rd_kafka_resp_err_t error) {
    const char *reason = rd_kafka_err2str(error);
    if (error == RD_KAFKA_RESP_ERR__UNKNOWN_PARTITION) {
        reason = "the Kafka partition of this key has no leader";
    } else if ((error == RD_KAFKA_RESP_ERR__MSG_TIMED_OUT || error == RD_KAFKA_RESP_ERR__FATAL) &&
               self->trouble[0] != '\0') {
        reason = self->trouble;
    }
    parcel_fail(parcel, classify(self, error), reason);
}

static void on_report(rd_kafka_t *handle, const rd_kafka_message_t *message, void *ctx) {
    struct kafka *self = ctx;
    struct parcel *parcel = message->_private;
    const bool batched = handle == self->batched.handle;
    const enum breaker_result result = classify(self, message->err);
    (batched ? &self->batched : &self->single)->under_way--;
    if (message->err == RD_KAFKA_RESP_ERR_NO_ERROR) {
        parcel->attempt.result = BREAKER_DELIVERED;
        self->all_down = false;
        self->trouble[0] = '\0';
    } else if (batched && !self->is_gapless &&
               (result == BREAKER_INVALID || result == BREAKER_REJECTED)) {
        produce(self, &self->single, parcel);
    } else {
        fail(self, parcel,
             batched && self->batched.is_purged ? RD_KAFKA_RESP_ERR__MSG_TIMED_OUT : message->err);
    }
}

static bool setting_starts_with(const struct kafka *self, const char *name, const char *prefix) {
    char value[TEXT_SIZE] = "";
    (void)rd_kafka_conf_get(self->settings, name, value, &(size_t){TEXT_SIZE});
    return strncasecmp(value, prefix, strlen(prefix)) == 0;
}

static bool has_scram_bug(const struct kafka *self) {
    return setting_starts_with(self, "sasl.mechanisms", "SCRAM") &&
           rd_kafka_version() < SCRAM_FIXED_VERSION;
}

// The wait does not count as the brokers' time. A purge would end the producer with its new token.
static void on_token_due(rd_kafka_t *handle, const char *settings, void *ctx) {
    struct kafka *self = ctx;
    const uint64_t began_ns = progress_now_ns();
    (void)settings;
    kafka_token_refresh(handle, self->token_process);
    self->batched.busy_ns += progress_now_ns() - began_ns;
}

static void on_error(rd_kafka_t *handle, int error, const char *text, void *ctx) {
    struct kafka *self = ctx;
    (void)handle;
    if (error == RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN) {
        self->all_down = true;
        return;
    }
    (void)snprintf(self->trouble, sizeof(self->trouble), "%s", text);
    if (progress_now_ns() < self->note_ns) { return; }
    self->note_ns = progress_now_ns() + NOTE_NS;
    cli_warn(self->cli, "Kafka: %s", text);
    if (error == RD_KAFKA_RESP_ERR__AUTHENTICATION && has_scram_bug(self)) {
        cli_warn(self->cli,
                 "SCRAM with Kafka 4 needs librdkafka 2.6.1 or later, and this is %s: if the "
                 "password is correct, upgrade the library or use another sasl.mechanism",
                 rd_kafka_version_str());
    }
}

// Fails a message at once if its partition has no leader. Otherwise such messages would occupy all
// of the sender's slots until they time out. librdkafka calls this on its own thread when the
// topic's metadata first arrives, and no partition counts as available yet.
// lint: allow parameters: the library's callback
static int32_t partition_of(const rd_kafka_topic_t *topic, const void *key, size_t size,
                            int32_t count, void *ctx, void *parcel) {
    const struct kafka *self = ctx;
    const int32_t partition = self->partitioner(topic, key, size, count, NULL, parcel);
    const bool leaderless = pthread_equal(pthread_self(), self->thread) &&
                            !rd_kafka_topic_partition_available(topic, partition);
    return leaderless ? count : partition;  // RD_KAFKA_PARTITION_UA would queue the message
}

// Makes the producer, and another one after an error that has ended it.
static enum status renew(struct kafka *self, struct producer *producer, struct err *err) {
    char text[ERR_MESSAGE_SIZE];
    if (producer->handle != NULL) {
        if (producer->under_way > 0 ||
            (!producer->is_purged &&
             rd_kafka_fatal_error(producer->handle, text, sizeof(text)) == 0)) {
            return STATUS_OK;
        }
        rd_kafka_destroy(producer->handle);
    }
    rd_kafka_conf_t *settings = rd_kafka_conf_dup(self->settings);
    if (producer == &self->single) {
        (void)rd_kafka_conf_set(settings, "batch.num.messages", "1", NULL, 0);
    } else if (self->is_gapless) {
        (void)rd_kafka_conf_set(settings, "enable.gapless.guarantee", "true", NULL, 0);
        (void)rd_kafka_conf_set(settings, "message.timeout.ms", "0", NULL, 0);  // see expire()
    }
    producer->is_purged = false;
    producer->handle = rd_kafka_new(RD_KAFKA_PRODUCER, settings, text, sizeof(text));
    if (producer->handle != NULL) { return STATUS_OK; }
    rd_kafka_conf_destroy(settings);
    return err_set(
        err, STATUS_INVALID_ARGUMENT, "%s%s", text,
        strstr(text, "SASL mechanism") != NULL
            ? "; use PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, GSSAPI, or OAUTHBEARER with token_process"
            : "");
}

// Kafka tells an empty value from none, and none deletes the key from a compacted topic.
static void *present(struct slice bytes) {
    return (void *)(uintptr_t)(bytes.size > 0 ? (const void *)bytes.data : "");
}

static void add_header(rd_kafka_headers_t *headers, struct slice name, struct slice value) {
    (void)rd_kafka_header_add(headers, present(name), (ssize_t)name.size, present(value),
                              (ssize_t)value.size);
}

static void produce(struct kafka *self, struct producer *producer, struct parcel *parcel) {
    const struct lc_delivery *delivery = parcel->delivery;
    struct err err;
    if (renew(self, producer, &err) != STATUS_OK) {
        parcel_fail(parcel, BREAKER_UNREACHABLE, err.message);
        return;
    }
    rd_kafka_headers_t *headers = rd_kafka_headers_new(delivery->effect.header_count + 2);
    for (uint32_t i = 0; i < delivery->effect.header_count; i++) {
        add_header(headers, delivery->effect.headers[i].name, delivery->effect.headers[i].value);
    }
    if (!parcel->is_feed) {
        add_header(headers, SLICE_LITERAL("lightcone-id"), delivery->id);
        add_header(headers, SLICE_LITERAL("lightcone-position"), delivery->position);
    }
    void *value = parcel->is_tombstone ? NULL : present(delivery->payload);
    const rd_kafka_vu_t parts[] = {
        {RD_KAFKA_VTYPE_TOPIC, {.cstr = self->topic}},
        {RD_KAFKA_VTYPE_PARTITION, {.i32 = (int32_t)parcel->partition - 1}},  // -1 = unassigned
        {RD_KAFKA_VTYPE_KEY, {.mem = {present(delivery->key), delivery->key.size}}},
        {RD_KAFKA_VTYPE_VALUE, {.mem = {value, delivery->payload.size}}},
        {RD_KAFKA_VTYPE_MSGFLAGS, {.i = RD_KAFKA_MSG_F_COPY}},
        {RD_KAFKA_VTYPE_HEADERS, {.headers = headers}},
        {RD_KAFKA_VTYPE_OPAQUE, {.ptr = parcel}},
    };
    rd_kafka_error_t *error =
        rd_kafka_produceva(producer->handle, parts, sizeof(parts) / sizeof(parts[0]));
    if (producer->under_way == 0) { producer->busy_ns = progress_now_ns(); }
    producer->under_way += error == NULL;
    if (error == NULL) { return; }
    fail(self, parcel, rd_kafka_error_code(error));
    rd_kafka_error_destroy(error);
    rd_kafka_headers_destroy(headers);
}

static void start(struct sink *sink, struct parcel *parcel) {
    struct kafka *self = (struct kafka *)sink;
    produce(self, parcel->goes_alone ? &self->single : &self->batched, parcel);
}

static void poll_producer(const struct producer *producer) {
    if (producer->handle == NULL) { return; }
    (void)rd_kafka_poll(producer->handle, producer->under_way > 0 ? SINK_WAIT_MS : 0);
}

// Fails all messages together. librdkafka could time out one, and then deliver the next.
static void expire(struct producer *producer, uint64_t timeout_ms) {
    if (producer->under_way == 0 || timeout_ms == 0 ||
        (progress_now_ns() - producer->busy_ns) / NS_PER_MS < timeout_ms) {
        return;
    }
    producer->is_purged = true;
    (void)rd_kafka_purge(producer->handle, RD_KAFKA_PURGE_F_QUEUE | RD_KAFKA_PURGE_F_INFLIGHT);
}

static void work(struct sink *sink) {
    struct kafka *self = (struct kafka *)sink;
    poll_producer(&self->batched);
    poll_producer(&self->single);
    if (self->is_gapless) { expire(&self->batched, self->message_timeout_ms); }
}

static enum status count_partitions(struct sink *sink, uint32_t *out_count, struct err *err) {
    struct kafka *self = (struct kafka *)sink;
    if (renew(self, &self->batched, err) != STATUS_OK) { return err->status; }
    work(sink);  // fetches a token if one is due
    const struct rd_kafka_metadata *metadata = NULL;
    rd_kafka_topic_t *topic = rd_kafka_topic_new(self->batched.handle, self->topic, NULL);
    rd_kafka_resp_err_t error = topic != NULL ? rd_kafka_metadata(self->batched.handle, 0, topic,
                                                                  &metadata, (int)self->timeout_ms)
                                              : rd_kafka_last_error();
    *out_count = 0;
    if (error == RD_KAFKA_RESP_ERR_NO_ERROR) {
        if (metadata->topic_cnt == 1) {
            error = metadata->topics[0].err;
            *out_count = (uint32_t)metadata->topics[0].partition_cnt;
        }
        rd_kafka_metadata_destroy(metadata);
    }
    if (topic != NULL) { rd_kafka_topic_destroy(topic); }
    work(sink);  // collects the brokers' errors
    if (*out_count > 0) { return STATUS_OK; }
    return err_set(err, STATUS_UNAVAILABLE, "cannot list the partitions of the Kafka topic: %s",
                   error == RD_KAFKA_RESP_ERR__TRANSPORT && self->trouble[0] != '\0'
                       ? self->trouble
                       : rd_kafka_err2str(error));
}

// Listing the partitions gives the better message if the brokers are out of reach.
static enum status find_last(struct sink *sink, struct slice text, struct buf *out,
                             struct err *err) {
    const struct kafka *self = (struct kafka *)sink;
    const struct kafka_tail tail = {self->settings, self->topic, self->timeout_ms};
    const enum status st = count_partitions(sink, &(uint32_t){0}, err);
    return st == STATUS_OK ? kafka_tail_find(&tail, text, out, err) : st;
}

static void destroy(struct sink *sink) {
    struct kafka *self = (struct kafka *)sink;
    if (self->batched.handle != NULL) { rd_kafka_destroy(self->batched.handle); }
    if (self->single.handle != NULL) { rd_kafka_destroy(self->single.handle); }
    rd_kafka_conf_destroy(self->settings);
    mem_free(self->token_process);
    mem_free(self);
}

// Returns NULL, or what is wrong. The library's own words would show the value.
static const char *set(struct kafka *self, const char *name, const char *value) {
    char text[2 * ERR_MESSAGE_SIZE] = "";
    const rd_kafka_conf_res_t result =
        rd_kafka_conf_set(self->settings, name, value, text, sizeof(text));
    if (result == RD_KAFKA_CONF_OK) { return NULL; }
    if (result == RD_KAFKA_CONF_UNKNOWN) { return "unknown librdkafka setting"; }
    if (strstr(text, "at build time") == NULL && strstr(text, "in this build") == NULL) {
        return "librdkafka rejects this value";
    }
    return strstr(text, "OIDC") != NULL
               ? "this librdkafka was built without OIDC; get the token from a program "
                 "with token_process"
               : "this librdkafka was built without that feature";
}

static const char *set_write_only(struct kafka *self, const char *value) {
    const bool is_write_only = strcmp(value, "true") == 0;
    self->sink.find_last = is_write_only ? NULL : find_last;
    return is_write_only || strcmp(value, "false") == 0 ? NULL : "expected true or false";
}

static const char *take_setting(void *ctx, char *line) {
    char *value = strchr(line, '=');
    if (value == NULL) { return "expected NAME=VALUE"; }
    *value++ = '\0';
    struct kafka *self = ctx;
    const char *name = secrets_trim(line);
    value = secrets_trim(value);
    if (strcmp(name, "write_only") == 0) { return set_write_only(self, value); }
    if (strcmp(name, "token_process") != 0) { return set(self, name, value); }
    mem_free(self->token_process);
    self->token_process = mem_strdup(value);
    rd_kafka_conf_set_oauthbearer_token_refresh_cb(self->settings, on_token_due);
    return NULL;
}

// Without a source of tokens, librdkafka would never connect, and never say why.
static enum status check_login(const struct kafka *self, struct err *err) {
    const bool needs_tokens =
        setting_starts_with(self, "security.protocol", "sasl_") &&
        setting_starts_with(self, "sasl.mechanisms", "OAUTHBEARER") &&
        !setting_starts_with(self, "sasl.oauthbearer.method", "oidc") &&
        !setting_starts_with(self, "enable.sasl.oauthbearer.unsecure.jwt", "true");
    if (needs_tokens == (self->token_process != NULL)) { return STATUS_OK; }
    return err_set(
        err, STATUS_INVALID_ARGUMENT, "%s",
        needs_tokens
            ? "OAUTHBEARER needs token_process, a program that prints the token"
            : "token_process needs security.protocol=sasl_ssl, sasl.mechanism=OAUTHBEARER, "
              "and no other source of tokens");
}

// Keys are never empty, so each partitioner equals its `_random` variant. Plain `random` avoids
// partitions without a leader anyway.
static void wrap_partitioner(struct kafka *self) {
    rd_kafka_topic_conf_t *settings = rd_kafka_conf_get_default_topic_conf(self->settings);
    char name[TEXT_SIZE] = "";
    (void)rd_kafka_topic_conf_get(settings, "partitioner", name, &(size_t){TEXT_SIZE});
    if (strstr(name, "murmur2") == name) {
        self->partitioner = rd_kafka_msg_partitioner_murmur2;
    } else if (strstr(name, "consistent") == name) {
        self->partitioner = rd_kafka_msg_partitioner_consistent;
    } else if (strstr(name, "fnv1a") == name) {
        self->partitioner = rd_kafka_msg_partitioner_fnv1a;
    } else {
        return;
    }
    self->thread = pthread_self();
    rd_kafka_topic_conf_set_opaque(settings, self);
    rd_kafka_topic_conf_set_partitioner_cb(settings, partition_of);
}

static bool is_set(const struct kafka *self, const char *name) {
    return rd_kafka_conf_get(self->settings, name, NULL, &(size_t){0}) == RD_KAFKA_CONF_OK;
}

// The tarball's OpenSSL looks for CAs in a directory that only Debian and its relatives have.
static void default_to_system_cas(struct kafka *self) {
    if (is_set(self, "ssl.ca.location") || is_set(self, "ssl.ca.pem") ||
        getenv("SSL_CERT_FILE") != NULL || getenv("SSL_CERT_DIR") != NULL ||
        access(X509_get_default_cert_dir(), F_OK) == 0 || access(system_ca_file(), F_OK) != 0) {
        return;
    }
    (void)set(self, "ssl.ca.location", system_ca_file());
}

// The tarball keeps the Kerberos plugin and OpenSSL's legacy provider next to its libraries.
// Environment variables would also reach the system's kinit, which librdkafka runs.
static void use_bundled_modules(void) {
    void *symbol = dlsym(RTLD_DEFAULT, "sasl_set_path");
    Dl_info library;
    if (symbol == NULL || dladdr(symbol, &library) == 0) { return; }
    const int size = (int)(basename(library.dli_fname) - library.dli_fname);
    char path[PATH_MAX];
    (void)snprintf(path, sizeof(path), "%.*smodules/sasl2", size, library.dli_fname);
    if (access(path, F_OK) != 0) { return; }
    int (*set_sasl_path)(int type, char *path);
    *(void **)&set_sasl_path = symbol;
    if (getenv("SASL_PATH") == NULL) { (void)set_sasl_path(SASL_PATH_TYPE_PLUGIN, path); }
    (void)snprintf(path, sizeof(path), "%.*smodules/ossl-modules", size, library.dli_fname);
    if (getenv("OPENSSL_MODULES") == NULL) {
        (void)OSSL_PROVIDER_set_default_search_path(NULL, path);
    }
}

static enum status configure(struct kafka *self, const struct sink_options *options,
                             struct err *err) {
    const char *slash = strrchr(options->target, '/');
    if (slash == NULL || slash == options->target || slash[1] == '\0' || slash[-1] == '/') {
        return err_set(err, STATUS_INVALID_ARGUMENT, "--kafka: expected HOST:PORT[,...]/TOPIC");
    }
    char timeout[TEXT_SIZE];
    (void)snprintf(timeout, sizeof(timeout), "%u", options->timeout_ms);
    (void)set(self, "message.timeout.ms", timeout);
    (void)set(self, "partitioner", "murmur2_random");  // as Kafka's own client
    (void)set(self, "linger.ms", "1");
    (void)set(self, "log_level", "0");
    if (options->secrets != NULL &&
        (secrets_read(options->secrets, take_setting, self, err) != STATUS_OK ||
         check_login(self, err) != STATUS_OK)) {
        err_wrap(err, "--kafka-config");
        return err->status;
    }
    char *brokers = mem_strdup(options->target);
    brokers[slash - options->target] = '\0';
    (void)set(self, "bootstrap.servers", brokers);
    mem_free(brokers);
    (void)set(self, "enable.idempotence", "true");  // implies acks=all, and refuses less
    (void)set(self, "delivery.report.only.error", "false");
    rd_kafka_conf_set_opaque(self->settings, self);
    rd_kafka_conf_set_dr_msg_cb(self->settings, on_report);
    rd_kafka_conf_set_error_cb(self->settings, on_error);
    self->topic = slash + 1;
    self->timeout_ms = options->timeout_ms;
    self->is_gapless = options->is_gapless;
    (void)rd_kafka_conf_get(self->settings, "message.timeout.ms", timeout, &(size_t){TEXT_SIZE});
    self->message_timeout_ms = strtoull(timeout, NULL, 10);
    wrap_partitioner(self);
    default_to_system_cas(self);
    use_bundled_modules();
    return renew(self, &self->batched, err);
}

struct sink *sink_kafka(const struct sink_options *options, struct err *err) {
    struct kafka *self = mem_alloc(sizeof(*self));
    *self = (struct kafka){{start, work, destroy, count_partitions, .find_last = find_last},
                           options->cli,
                           .settings = rd_kafka_conf_new()};
    if (configure(self, options, err) == STATUS_OK) { return &self->sink; }
    destroy(&self->sink);
    return NULL;
}

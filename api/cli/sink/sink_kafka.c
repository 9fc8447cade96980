// SPDX-License-Identifier: Apache-2.0
// One message an effect, under its key, by an idempotent producer. A new producer may repeat what
// the last one has sent, so id and position travel as headers.
#include "api/cli/base/text.h"
#include "api/cli/formats/secrets.h"
#include "api/cli/sink/sink.h"
#include "dataplane/base/mem.h"

#include <librdkafka/rdkafka.h>

#include <string.h>

struct kafka {
    struct sink sink;  // first
    const char *topic;
    rd_kafka_conf_t *settings;
    rd_kafka_t *producer;
    uint32_t under_way;
    rd_kafka_resp_err_t trouble;  // of the brokers, since the last success
};

static void judge(struct kafka *self, struct parcel *parcel, rd_kafka_resp_err_t error) {
    if (error == RD_KAFKA_RESP_ERR_NO_ERROR) {
        parcel->outcome = LC_DONE;
        self->trouble = error;
        return;
    }
    const bool refused =
        error == RD_KAFKA_RESP_ERR_MSG_SIZE_TOO_LARGE || error == RD_KAFKA_RESP_ERR_INVALID_RECORD;
    if (error == RD_KAFKA_RESP_ERR__MSG_TIMED_OUT && self->trouble != 0) { error = self->trouble; }
    parcel_fail(parcel, refused ? LC_REFUSED : LC_LATER, rd_kafka_err2str(error));
}

static void on_report(rd_kafka_t *producer, const rd_kafka_message_t *message, void *ctx) {
    struct kafka *self = ctx;
    (void)producer;
    self->under_way--;
    judge(self, message->_private, message->err);
}

static void on_error(rd_kafka_t *producer, int error, const char *text, void *ctx) {
    (void)producer;
    (void)text;
    if (error != RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN) { ((struct kafka *)ctx)->trouble = error; }
}

// Makes the producer, and another one after an error that has ended it.
static enum status renew(struct kafka *self, struct err *err) {
    char text[ERR_MESSAGE_SIZE];
    if (self->producer != NULL) {
        if (self->under_way > 0 || rd_kafka_fatal_error(self->producer, text, sizeof(text)) == 0) {
            return STATUS_OK;
        }
        rd_kafka_destroy(self->producer);
    }
    rd_kafka_conf_t *settings = rd_kafka_conf_dup(self->settings);
    self->producer = rd_kafka_new(RD_KAFKA_PRODUCER, settings, text, sizeof(text));
    if (self->producer != NULL) { return STATUS_OK; }
    rd_kafka_conf_destroy(settings);
    return err_set(err, STATUS_INVALID_ARGUMENT, "%s", text);
}

// Kafka tells an empty value from none, and none deletes the key from a compacted topic.
static void *present(struct slice bytes) {
    return (void *)(uintptr_t)(bytes.size > 0 ? (const void *)bytes.data : "");
}

static void add_header(rd_kafka_headers_t *headers, struct slice name, struct slice value) {
    (void)rd_kafka_header_add(headers, present(name), (ssize_t)name.size, present(value),
                              (ssize_t)value.size);
}

static void start(struct sink *sink, struct parcel *parcel) {
    struct kafka *self = (struct kafka *)sink;
    const struct lc_delivery *delivery = parcel->delivery;
    struct err err;
    if (renew(self, &err) != STATUS_OK) {
        parcel_fail(parcel, LC_LATER, err.message);
        return;
    }
    rd_kafka_headers_t *headers = rd_kafka_headers_new(delivery->effect.header_count + 2);
    for (uint32_t i = 0; i < delivery->effect.header_count; i++) {
        add_header(headers, delivery->effect.headers[i].name, delivery->effect.headers[i].value);
    }
    add_header(headers, SLICE_LITERAL("lightcone-id"), delivery->id);
    add_header(headers, SLICE_LITERAL("lightcone-position"), delivery->position);
    const rd_kafka_vu_t parts[] = {
        {RD_KAFKA_VTYPE_TOPIC, {.cstr = self->topic}},
        {RD_KAFKA_VTYPE_KEY, {.mem = {present(delivery->key), delivery->key.size}}},
        {RD_KAFKA_VTYPE_VALUE, {.mem = {present(delivery->payload), delivery->payload.size}}},
        {RD_KAFKA_VTYPE_MSGFLAGS, {.i = RD_KAFKA_MSG_F_COPY}},
        {RD_KAFKA_VTYPE_HEADERS, {.headers = headers}},
        {RD_KAFKA_VTYPE_OPAQUE, {.ptr = parcel}},
    };
    rd_kafka_error_t *error =
        rd_kafka_produceva(self->producer, parts, sizeof(parts) / sizeof(parts[0]));
    self->under_way += error == NULL;
    if (error == NULL) { return; }
    judge(self, parcel, rd_kafka_error_code(error));
    rd_kafka_error_destroy(error);
    rd_kafka_headers_destroy(headers);
}

static void work(struct sink *sink) {
    const struct kafka *self = (struct kafka *)sink;
    if (self->producer != NULL) { (void)rd_kafka_poll(self->producer, SINK_WAIT_MS); }
}

static void destroy(struct sink *sink) {
    struct kafka *self = (struct kafka *)sink;
    if (self->producer != NULL) { rd_kafka_destroy(self->producer); }
    rd_kafka_conf_destroy(self->settings);
    mem_free(self);
}

// Returns NULL, or what is wrong. The library's own words would show the value.
static const char *set(struct kafka *self, const char *name, const char *value) {
    const rd_kafka_conf_res_t result = rd_kafka_conf_set(self->settings, name, value, NULL, 0);
    if (result == RD_KAFKA_CONF_UNKNOWN) { return "unknown librdkafka setting"; }
    return result == RD_KAFKA_CONF_OK ? NULL : "librdkafka rejects this value";
}

static const char *take_setting(void *ctx, char *line) {
    char *value = strchr(line, '=');
    if (value == NULL) { return "expected NAME=VALUE"; }
    *value++ = '\0';
    return set(ctx, secrets_trim(line), secrets_trim(value));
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
        secrets_read(options->secrets, take_setting, self, err) != STATUS_OK) {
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
    return renew(self, err);
}

struct sink *sink_kafka(const struct sink_options *options, struct err *err) {
    struct kafka *self = mem_alloc(sizeof(*self));
    *self = (struct kafka){{start, work, destroy}, .settings = rd_kafka_conf_new()};
    if (configure(self, options, err) == STATUS_OK) { return &self->sink; }
    destroy(&self->sink);
    return NULL;
}

// SPDX-License-Identifier: Apache-2.0
#include "api/tools/send/sink/kafka_tail.h"

#include "api/toolkit/base/text.h"
#include "api/toolkit/base/wait.h"

#include <string.h>

enum { RECORDS_MIN = 16, RECORDS_GROWTH = 16, RECORDS_MAX = 65536, POLL_MS = 10 };

struct reader {
    rd_kafka_t *handle;
    rd_kafka_topic_t *topic;
    uint32_t timeout_ms;
    struct slice text;
    struct buf *found;
};

// Returns NULL after the timeout.
static rd_kafka_message_t *next_record(const struct reader *self) {
    const struct wait deadline = wait_start(self->timeout_ms, 0);
    rd_kafka_message_t *record = NULL;
    while (record == NULL && !wait_is_over(&deadline)) {
        (void)rd_kafka_poll(self->handle, 0);  // fetches a token if one is due
        record = rd_kafka_consume(self->topic, 0, POLL_MS);
    }
    return record;
}

// Reads the last `count` records. *out_first is the offset of the first, or 0.
static rd_kafka_resp_err_t read_tail(const struct reader *self, int64_t count, int64_t *out_first) {
    if (rd_kafka_consume_start(self->topic, 0, RD_KAFKA_OFFSET_TAIL(count)) != 0) {
        return rd_kafka_last_error();
    }
    rd_kafka_resp_err_t error = RD_KAFKA_RESP_ERR_NO_ERROR;
    for (bool is_first = true; error == RD_KAFKA_RESP_ERR_NO_ERROR; is_first = false) {
        rd_kafka_message_t *record = next_record(self);
        error = record != NULL ? record->err : RD_KAFKA_RESP_ERR__TIMED_OUT;
        if (record == NULL) { break; }
        if (is_first) { *out_first = record->offset; }
        if (error == RD_KAFKA_RESP_ERR_NO_ERROR && record->len > 0 &&
            memmem(record->payload, record->len, self->text.data, self->text.size) != NULL) {
            buf_reset(self->found);
            text_add(self->found, slice_make(record->payload, record->len));
        }
        rd_kafka_message_destroy(record);
    }
    (void)rd_kafka_consume_stop(self->topic, 0);
    return error == RD_KAFKA_RESP_ERR__PARTITION_EOF ? RD_KAFKA_RESP_ERR_NO_ERROR : error;
}

static rd_kafka_resp_err_t search(const struct reader *self) {
    rd_kafka_resp_err_t error = RD_KAFKA_RESP_ERR_NO_ERROR;
    int64_t first = 1;
    for (int64_t count = RECORDS_MIN; count <= RECORDS_MAX && first > 0 && self->found->size == 0 &&
                                      error == RD_KAFKA_RESP_ERR_NO_ERROR;
         count *= RECORDS_GROWTH) {
        error = read_tail(self, count, &first);
    }
    return error;
}

// The remedy comes first, because a job's problem has a limited size.
static enum status explain(struct err *err) {
    err_wrap(err, err->status == STATUS_IO
                      ? "cannot read the Kafka topic to detect a reset of all nodes; "
                        "allow that, or accept the risk with write_only=true in --kafka-config"
                      : "cannot read the Kafka topic");
    return err->status;
}

enum status kafka_tail_find(const struct kafka_tail *self, struct slice text, struct buf *out,
                            struct err *err) {
    static const char *const overrides[][2] = {{"enable.partition.eof", "true"},
                                               {"enable.auto.commit", "false"},
                                               {"auto.offset.reset", "earliest"},
                                               {"isolation.level", "read_uncommitted"},
                                               {"fetch.wait.max.ms", "10"}};
    char cause[ERR_MESSAGE_SIZE];
    rd_kafka_conf_t *settings = rd_kafka_conf_dup(self->settings);
    for (size_t i = 0; i < sizeof(overrides) / sizeof(overrides[0]); i++) {
        (void)rd_kafka_conf_set(settings, overrides[i][0], overrides[i][1], NULL, 0);
    }
    struct reader reader = {rd_kafka_new(RD_KAFKA_CONSUMER, settings, cause, sizeof(cause)),
                            .timeout_ms = self->timeout_ms, .text = text, .found = out};
    if (reader.handle == NULL) {
        rd_kafka_conf_destroy(settings);
        (void)err_set(err, STATUS_IO, "%s", cause);
        return explain(err);
    }
    reader.topic = rd_kafka_topic_new(reader.handle, self->topic, NULL);
    const rd_kafka_resp_err_t error =
        reader.topic != NULL ? search(&reader) : rd_kafka_last_error();
    if (reader.topic != NULL) { rd_kafka_topic_destroy(reader.topic); }
    rd_kafka_destroy(reader.handle);
    if (error == RD_KAFKA_RESP_ERR_NO_ERROR) { return STATUS_OK; }
    // Some gateways implement only the producer's part of the protocol.
    const bool is_lasting = error == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED ||
                            error == RD_KAFKA_RESP_ERR__UNSUPPORTED_FEATURE;
    (void)err_set(err, is_lasting ? STATUS_IO : STATUS_UNAVAILABLE, "%s", rd_kafka_err2str(error));
    return explain(err);
}

// SPDX-License-Identifier: Apache-2.0
// The program prints a bare token, or the JSON of an OAuth token response (RFC 6749, section 5.1).
// librdkafka asks for the next token after 80% of the lifetime.
#include "api/tools/send/sink/kafka_token.h"

#include "api/toolkit/base/json_text.h"
#include "api/toolkit/base/program.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/system_time.h"

enum { OUTPUT_SIZE_MAX = 64 << 10, LIFETIME_S_DEFAULT = 60, LIFETIME_S_MAX = 24 * 3600 };

// Returns the output as a token response, or NULL.
static json_t *parse(const struct buf *output) {
    struct slice text = buf_slice(output);
    while (text.size > 0 && json_text_is_blank(text.data[text.size - 1])) {
        text.size--;
    }
    if (text.size == 0) { return NULL; }
    json_t *response = json_loadb((const char *)text.data, text.size, 0, NULL);
    return response != NULL ? response : json_pack("{s:s%}", "access_token", text.data, text.size);
}

static bool is_token(const char *text) {
    for (const char *it = text; *it != '\0'; it++) {
        if (*it <= ' ' || *it > '~') { return false; }
    }
    return text[0] != '\0' && text[0] != '{';
}

static int64_t expiry_ms_of(const json_t *response) {
    double lifetime_s = json_number_value(json_object_get(response, "expires_in"));
    if (lifetime_s < 1) { lifetime_s = LIFETIME_S_DEFAULT; }
    if (lifetime_s > LIFETIME_S_MAX) { lifetime_s = LIFETIME_S_MAX; }
    return (int64_t)(system_time_ns(CLOCK_REALTIME) / 1000000) + (int64_t)(lifetime_s * 1000);
}

static enum status set_token(rd_kafka_t *producer, const json_t *response, struct err *err) {
    const char *token = json_text_member(response, "access_token");
    if (!is_token(token)) {
        return err_set(err, STATUS_IO, "it must print a token, or JSON with an access_token");
    }
    json_t *extensions = json_object_get(response, "extensions");
    const char **pairs = mem_alloc_array(2 * json_object_size(extensions) + 1, sizeof(*pairs));
    size_t count = 0;
    bool is_valid = extensions == NULL || json_is_object(extensions);
    for (void *it = json_object_iter(extensions); it != NULL;
         it = json_object_iter_next(extensions, it)) {
        pairs[count++] = json_object_iter_key(it);
        pairs[count++] = json_string_value(json_object_iter_value(it));
        is_valid = is_valid && pairs[count - 1] != NULL;
    }
    char text[ERR_MESSAGE_SIZE];
    is_valid = is_valid && rd_kafka_oauthbearer_set_token(
                               producer, token, expiry_ms_of(response), "lightcone", pairs, count,
                               text, sizeof(text)) == RD_KAFKA_RESP_ERR_NO_ERROR;
    mem_free(pairs);
    return is_valid ? STATUS_OK
                    : err_set(err, STATUS_IO,
                              "its extensions must map names of letters to ASCII strings");
}

void kafka_token_refresh(rd_kafka_t *producer, const char *command) {
    struct err err = {0};
    struct buf output;
    buf_init(&output, OUTPUT_SIZE_MAX);
    enum status st = program_run(command, &output, &err);
    if (st == STATUS_OK) {
        json_t *response = parse(&output);
        st = set_token(producer, response, &err);
        json_decref(response);
    }
    buf_deinit(&output);
    if (st == STATUS_OK) { return; }
    err_wrap(&err, "token_process");
    (void)rd_kafka_oauthbearer_set_token_failure(producer, err.message);
}

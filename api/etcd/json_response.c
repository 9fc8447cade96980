// SPDX-License-Identifier: Apache-2.0
// Turns the messages and the status of a call into an HTTP response. A stream's headers wait for
// its first message, so that an early error gets its own HTTP status.
#include "api/etcd/etcd_codec.h"
#include "api/etcd/json_internal.h"
#include "api/rpc/admission.h"
#include "dataplane/base/minmax.h"
#include "dataplane/obs/metrics.h"

#include <gnutls/gnutls.h>

#include <errno.h>
#include <stdio.h>
#include <string.h>

enum { BLOCK_SIZE_MAX = 16 << 10 };

// By gRPC code.
static const uint16_t HTTP_STATUSES[RPC_CODE_COUNT] = {200, 408, 500, 400, 504, 404, 409, 403, 429,
                                                       400, 409, 400, 501, 500, 503, 500, 401};

// --- Text ---

void json__set_error(struct json_exchange *self, enum status st, struct slice text) {
    struct proto_writer *w = &self->writer;
    const unsigned code = (unsigned)rpc_code(st);
    const bool is_stream = self->method != NULL && self->method->stream != NULL;
    if (self->status == 0) { self->status = HTTP_STATUSES[code]; }
    self->is_complete = true;
    json_put_text(w, "{\"error\":");
    if (is_stream) {
        json_put_text(w, "{\"grpc_code\":");
        json_put_number(w, code);
        json_put_text(w, ",\"http_code\":");
        json_put_number(w, HTTP_STATUSES[code]);
        json_put_text(w, ",\"http_status\":");
        json_put_string(w, slice_from_string(MHD_get_reason_phrase_for(HTTP_STATUSES[code])));
    } else {
        json_put_string(w, text);
    }
    json_put_text(w, ",\"code\":");
    json_put_number(w, code);
    json_put_text(w, ",\"message\":");
    json_put_string(w, text);
    json_put_text(w, is_stream ? "}}\n" : "}");
}

static void set_message(struct json_exchange *self, struct slice message) {
    if (self->page != JSON_PAGE_API) {
        json__set_probe_result(self, &(struct rpc_error){0});
        return;
    }
    self->status = MHD_HTTP_OK;
    self->is_complete = self->method->stream == NULL;
    if (!self->is_complete) { json_put_text(&self->writer, "{\"result\":"); }
    json_put_response(&self->writer, self->method->response, message);
    if (!self->is_complete) { json_put_text(&self->writer, "}\n"); }
}

static void set_result(struct json_exchange *self, const struct rpc_error *result) {
    if (self->page != JSON_PAGE_API) {
        json__set_probe_result(self, result);
    } else if (result->status != STATUS_OK) {
        json__set_error(self, result->status, result->message);
    } else {
        self->status = MHD_HTTP_OK;
        self->is_complete = true;
    }
}

// Replaces output that has been sent with the next. Returns false if the call has none yet.
static bool refill(struct json_exchange *self) {
    if (self->is_complete || self->sent_size < self->output.size) { return true; }
    struct buf message;
    struct rpc_error result;
    buf_deinit(&self->output);
    self->sent_size = 0;
    self->direct_size = 0;
    if (rpc_bridge_take(self->call, &message)) {
        set_message(self, buf_slice(&message));
        buf_deinit(&message);
    } else if (rpc_bridge_has_finished(self->call, &result)) {
        set_result(self, &result);
    }
    rpc_pool_resize(self->call, RPC_POOL_REPLIES, &self->output_charge, self->output.size);
    json__allow(self->connection, JSON_TRANSFER_S);
    return self->is_complete || self->output.size > 0;
}

// --- Large chunks ---

// Some clients parse each chunk as one message, but libmicrohttpd cuts chunks to the size of its
// buffer. So a large message is framed here, and written between two of the library's chunks. Its
// newline follows as a chunk of its own, as with etcd, which also flushes the socket.
static void frame(struct json_exchange *self) {
    struct buf message = self->output;
    char head[24];
    (void)snprintf(head, sizeof(head), "%zx\r\n", message.size - 1);
    message.data[message.size - 1] = '\0';
    buf_init(&self->output, message.size_max);
    self->writer.status = buf_reserve(&self->output, message.size + sizeof(head));
    json_put_text(&self->writer, head);
    json_put_text(&self->writer, (const char *)message.data);
    json_put_text(&self->writer, "\r\n\n");
    self->direct_size = self->output.size - 1;
    buf_deinit(&message);
}

// Writes as much of that chunk as the socket takes. Returns false if the connection has failed.
static bool write_directly(struct json_exchange *self) {
    struct json_connection *connection = self->connection;
    while (self->sent_size < self->direct_size) {
        const uint8_t *data = self->output.data + self->sent_size;
        const size_t size = self->direct_size - self->sent_size;
        const ssize_t sent = connection->session != NULL
                                 ? gnutls_record_send(connection->session, data, size)
                                 : send(connection->fd, data, size, MSG_NOSIGNAL);
        if (sent < 0) {
            return connection->session != NULL ? sent == GNUTLS_E_AGAIN : errno == EAGAIN;
        }
        self->sent_size += (size_t)sent;
        json__allow(connection, JSON_TRANSFER_S);
    }
    return true;
}

// --- libmicrohttpd ---

// If this closes the connection, the library would free it only after all older idle ones. But it
// visits a connection with its own timeout in every run.
static ssize_t end_response(const struct json_exchange *self, bool is_whole) {
    if (!is_whole || !self->is_chunked) {
        (void)MHD_set_connection_option(self->connection->handle, MHD_CONNECTION_OPTION_TIMEOUT,
                                        (unsigned)JSON_IDLE_S);
    }
    return is_whole ? MHD_CONTENT_READER_END_OF_STREAM : MHD_CONTENT_READER_END_WITH_ERROR;
}

// The library asks for more only after it has written everything.
static ssize_t on_read(void *ctx, uint64_t position, char *out, size_t size_max) {
    struct json_exchange *self = ctx;
    (void)position;
    if (json__is_gone(self->connection)) { return end_response(self, false); }
    if (!refill(self)) {
        json__suspend(self->connection, false);
        return 0;
    }
    if (self->writer.status == STATUS_OK && self->is_chunked && self->sent_size == 0 &&
        self->direct_size == 0 && self->output.size > size_max) {
        frame(self);
    }
    if (self->writer.status != STATUS_OK || !write_directly(self)) {
        return end_response(self, false);
    }
    if (self->sent_size < self->direct_size) {
        json__suspend(self->connection, true);
        return 0;
    }
    const size_t size = min_u64(self->output.size - self->sent_size, size_max);
    if (size == 0) { return end_response(self, true); }
    memcpy(out, self->output.data + self->sent_size, size);
    self->sent_size += size;
    json__allow(self->connection, JSON_TRANSFER_S);
    return (ssize_t)size;
}

enum MHD_Result json__respond(struct json_exchange *self) {
    if (!refill(self)) {
        json__suspend(self->connection, false);
        return MHD_YES;
    }
    // Clients read even the error of a stream as chunks.
    const bool is_stream = self->method != NULL && self->method->stream != NULL;
    self->is_chunked &= is_stream;
    struct MHD_Response *response = MHD_create_response_from_callback(
        is_stream ? MHD_SIZE_UNKNOWN : self->output.size,
        min_u64(self->output.size + 1, BLOCK_SIZE_MAX), on_read, self, NULL);
    if (response == NULL) { return MHD_NO; }
    (void)MHD_add_response_header(response, MHD_HTTP_HEADER_CONTENT_TYPE,
                                  self->is_plain_text ? "text/plain; charset=utf-8"
                                                      : "application/json");
    if (self->is_chunked) {
        (void)MHD_add_response_header(response, MHD_HTTP_HEADER_TRANSFER_ENCODING, "chunked");
    }
    if (self->closes_connection) {
        (void)MHD_add_response_header(response, MHD_HTTP_HEADER_CONNECTION, "close");
    }
    const enum MHD_Result result =
        MHD_queue_response(self->connection->handle, self->status, response);
    MHD_destroy_response(response);
    char label[12];
    (void)snprintf(label, sizeof(label), "%u", self->status);
    metrics_count(METRIC_json_responses_total, label);
    return result;
}

// SPDX-License-Identifier: Apache-2.0
// The paths of the JSON port, and the pages that are not part of the API.
#include "api/etcd/etcd_codec.h"
#include "api/etcd/json_internal.h"

#include <stdio.h>
#include <string.h>

static void set_text(struct json_exchange *self, unsigned status, const char *text) {
    self->status = status;
    self->is_complete = true;
    self->is_plain_text = text[0] != '{';
    json_put_text(&self->writer, text);
}

void json__set_probe_result(struct json_exchange *self, const struct rpc_error *result) {
    const bool is_healthy = result->status == STATUS_OK;
    const unsigned status = is_healthy ? MHD_HTTP_OK : MHD_HTTP_SERVICE_UNAVAILABLE;
    if (self->page == JSON_PAGE_HEALTH) {
        set_text(self, status, is_healthy ? "{\"health\":\"true\"" : "{\"health\":\"false\"");
        json_put_text(&self->writer, ",\"reason\":");
        json_put_string(&self->writer, result->message);
        json_put_text(&self->writer, "}");
    } else {
        set_text(self, status, is_healthy ? "ok" : "[-]linearizable_read failed: ");
        if (!is_healthy) { json_put_string(&self->writer, result->message); }
        json_put_text(&self->writer, "\n");
    }
}

static void set_version(struct json_exchange *self) {
    const char *version = self->server->config.version;
    char text[512];
    (void)snprintf(text, sizeof(text), "{\"etcdserver\":\"%s\",\"etcdcluster\":\"%.*s.0\"}",
                   version, (int)(strrchr(version, '.') - version), version);
    set_text(self, MHD_HTTP_OK, text);
}

static bool has_argument(const struct json_exchange *self, const char *name, const char *wanted) {
    const char *value =
        MHD_lookup_connection_value(self->connection->handle, MHD_GET_ARGUMENT_KIND, name);
    return value != NULL && strcmp(value, wanted) == 0;
}

// Liveness must not depend on a quorum or on the keyspace, because a restart brings neither back.
static void route_probe(struct json_exchange *self, const char *path) {
    self->page = strcmp(path, "/health") == 0 ? JSON_PAGE_HEALTH : JSON_PAGE_READY;
    if (strcmp(path, "/livez") == 0 || has_argument(self, "serializable", "true") ||
        has_argument(self, "exclude", "linearizable_read")) {
        json__set_probe_result(self, &(struct rpc_error){0});
    } else {
        self->method = etcd__method(ETCD_HEALTH_PATH);
    }
}

static void route_api(struct json_exchange *self, const char *verb, const char *json_path) {
    const struct etcd_method *method = etcd__json_method(json_path);
    const char *advice = method == NULL ? etcd__advice(slice_from_string(json_path)) : NULL;
    if (advice != NULL) {
        json__set_error(self, STATUS_NOT_SUPPORTED, slice_from_string(advice));
    } else if (method == NULL) {
        json__set_error(self, STATUS_NOT_FOUND, SLICE_LITERAL("Not Found"));
    } else if (strcmp(verb, MHD_HTTP_METHOD_POST) != 0) {
        json__set_error(self, STATUS_NOT_SUPPORTED, SLICE_LITERAL("Method Not Allowed"));
    } else if (json__header(self, "Origin")[0] != '\0') {
        // Otherwise any web page could write to a node on its visitor's loopback interface.
        json__set_error(
            self, STATUS_PERMISSION_DENIED,
            SLICE_LITERAL("lightcone: requests from web pages are refused; send no Origin header"));
    } else {
        self->method = method;
    }
}

void json__route(struct json_exchange *self, const char *verb, const char *path) {
    const bool is_probe =
        strcmp(path, "/health") == 0 || strcmp(path, "/livez") == 0 || strcmp(path, "/readyz") == 0;
    if (strstr(path, "/v3/") == path || strstr(path, "/v3beta/") == path) {
        route_api(self, verb, strchr(path + 1, '/') + 1);
    } else if (!is_probe && strcmp(path, "/version") != 0) {
        set_text(self, MHD_HTTP_NOT_FOUND,
                 "404 page not found; this port has /v3, /version, /health, /livez and /readyz, "
                 "and listen.http has /metrics\n");
    } else if (strcmp(verb, MHD_HTTP_METHOD_GET) != 0) {
        set_text(self, MHD_HTTP_METHOD_NOT_ALLOWED, "Method Not Allowed\n");
    } else if (is_probe) {
        route_probe(self, path);
    } else {
        set_version(self);
    }
}

// SPDX-License-Identifier: Apache-2.0
// Worker threads only make requests. The main thread then writes the results in a fixed order.
#include "api/toolkit/base/parallel.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/shard_walk.h"
#include "api/tools/diagnose/bundle/bundle.h"
#include "api/tools/diagnose/diagnose.h"
#include "dataplane/base/mem.h"

#include <inttypes.h>

enum { KEYSPACE_PREFIX_SIZE = 4, DIRECTORY_SIZE = 24 };

// --- Responses

static void add_message(struct bundle *bundle, const char *name, const void *response) {
    bundle_take_json(bundle, name, redact_message(response));
}

static void add_settings(struct bundle *bundle, const char *name, const void *response) {
    const Lightcone__V1__ClusterSettingsResponse *list = response;
    json_t *settings = json_object();
    for (size_t i = 0; i < list->n_settings; i++) {
        const Lightcone__V1__Setting *it = list->settings[i];
        (void)json_object_set_new(settings, it->name, redact_setting(it->name, it->value));
    }
    bundle_take_json(bundle, name, settings);
}

static void add_config(struct bundle *bundle, const char *name, const void *response) {
    const Lightcone__V1__NodeInspectResponse *node = response;
    json_t *settings = json_object();
    for (size_t i = 0; i < node->n_settings; i++) {
        const Lightcone__V1__NodeSetting *it = node->settings[i];
        (void)json_object_set_new(settings, it->name, redact_setting(it->name, it->value));
    }
    json_t *config = json_object();
    cli_json_string(config, "version", node->version);
    (void)json_object_set_new(config, "settings", settings);
    bundle_take_json(bundle, name, config);
}

static void add_metrics(struct bundle *bundle, const char *name, const void *response) {
    const Lightcone__V1__NodeInspectResponse *node = response;
    struct buf text;
    buf_init(&text, TEXT_BUF_MAX);
    if (redact_metrics(node->metrics, &text) > 0) {
        bundle_add_missing(bundle, name, "series with unknown labels were omitted", NULL);
    }
    bundle_add_text(bundle, name, buf_slice(&text));
    buf_deinit(&text);
}

// --- Requests

static const Lightcone__V1__ClusterSettingsRequest SETTINGS =
    LIGHTCONE__V1__CLUSTER_SETTINGS_REQUEST__INIT;
static const Lightcone__V1__ClusterStatusRequest CLUSTER_HEALTH = {
    PROTOBUF_C_MESSAGE_INIT(&lightcone__v1__cluster_status_request__descriptor),
    .health = LIGHTCONE__V1__HEALTH_SCOPE__HEALTH_SCOPE_CLUSTER};
static const Lightcone__V1__ClusterStatusRequest NODE_HEALTH = {
    PROTOBUF_C_MESSAGE_INIT(&lightcone__v1__cluster_status_request__descriptor),
    .health = LIGHTCONE__V1__HEALTH_SCOPE__HEALTH_SCOPE_NODE};
static const Lightcone__V1__KeyspaceListRequest DELETED = {
    PROTOBUF_C_MESSAGE_INIT(&lightcone__v1__keyspace_list_request__descriptor), .deleted = true};

struct query {
    const char *file;
    const char *method;
    const ProtobufCMessage *request;
    void (*add)(struct bundle *bundle, const char *name, const void *response);
};

static const struct query CLUSTER_QUERIES[] = {
    {"status.json", "ClusterStatus", &CLUSTER_HEALTH.base, add_message},
    {"settings.json", "ClusterSettings", &SETTINGS.base, add_settings},
    {"keyspaces.json", "KeyspaceList", NULL, add_message},
    {"deleted-keyspaces.json", "KeyspaceList", &DELETED.base, add_message},
    {"topics.json", "TopicList", NULL, add_message},
    {"operations.json", "OpList", NULL, add_message},
};

// NodeInspect comes first because it responds even if the shard loop is stuck.
static const struct query NODE_QUERIES[] = {
    {"config.json", "NodeInspect", NULL, add_config},
    {"metrics.txt", "NodeInspect", NULL, add_metrics},
    {"status.json", "NodeShow", NULL, add_message},
    {"health.json", "ClusterStatus", &NODE_HEALTH.base, add_message},
    {"clock.json", "NodeSkew", NULL, add_message},
    {"shards.json", "ShardTroubles", NULL, add_message},
};

enum {
    CLUSTER_QUERY_COUNT = sizeof(CLUSTER_QUERIES) / sizeof(CLUSTER_QUERIES[0]),
    NODE_QUERY_COUNT = sizeof(NODE_QUERIES) / sizeof(NODE_QUERIES[0]),
};

struct result {
    ProtobufCMessage *response;  // NULL = see `err`
    struct err err;
};

struct node_results {
    const struct node_target *target;
    struct node_log log;
    struct result results[NODE_QUERY_COUNT];
};

static bool is_unresponsive(enum status st) {
    return st == STATUS_UNAVAILABLE || st == STATUS_DEADLINE_EXCEEDED;
}

const char *debug_collect_reason(enum status st) {
    if (st == STATUS_FAILED_PRECONDITION) { return "the node has not joined a cluster"; }
    return is_unresponsive(st) ? "no response" : status_text(st);
}

static struct result ask(const struct node_target *node, const struct query *query) {
    struct result result = {0};
    result.response =
        node_target_call(node, &(struct call){query->method, query->request, .err = &result.err});
    return result;
}

static void ask_node(void *nodes, size_t index) {
    struct node_results *self = (struct node_results *)nodes + index;
    node_log_fetch(self->target, &self->log);
    struct result last = {0};
    (void)err_set(&last.err, self->log.status, "%s", self->log.error);
    for (size_t i = 0; i < NODE_QUERY_COUNT; i++) {
        if (!is_unresponsive(last.err.status)) { last = ask(self->target, &NODE_QUERIES[i]); }
        self->results[i] = last;
    }
}

// --- Members

static void add_failure(struct bundle *bundle, const char *name, const struct err *err) {
    bundle_add_missing(bundle, name, debug_collect_reason(err->status), err->message);
}

static void take_result(struct bundle *bundle, const char *directory, const struct query *query,
                        struct result result) {
    char name[ARCHIVE_NAME_SIZE];
    (void)snprintf(name, sizeof(name), "%s/%s", directory, query->file);
    if (result.response == NULL) {
        add_failure(bundle, name, &result.err);
        return;
    }
    query->add(bundle, name, result.response);
}

static void add_absent_log(struct bundle *bundle, const char *name, const struct node_log *log) {
    const char *why = log->status == STATUS_FAILED_PRECONDITION ? "log.retain_mb is 0"
                                                                : debug_collect_reason(log->status);
    bundle_add_missing(bundle, name, why, log->error);
    if (log->node != 0) { report_add_absent(bundle->report, log->node, why); }
}

static void take_log(struct bundle *bundle, const char *directory, const struct node_log *log) {
    char name[ARCHIVE_NAME_SIZE];
    (void)snprintf(name, sizeof(name), "%s/events.log", directory);
    if (log->file == NULL) {
        add_absent_log(bundle, name, log);
        return;
    }
    if (log->error[0] != '\0') {
        bundle_add_missing(bundle, name, "the node could not read its older lines", log->error);
    }
    const struct report_source source = {name, log->file, log->node, .live = true};
    bundle_add_log(bundle, name, &source);
    (void)fclose(log->file);
}

static void take_node(struct bundle *bundle, const struct node_results *node) {
    char directory[DIRECTORY_SIZE];
    (void)snprintf(directory, sizeof(directory), "nodes/%" PRIu32, node->target->id);
    if (is_unresponsive(node->log.status)) {
        add_absent_log(bundle, directory, &node->log);
        return;
    }
    for (size_t i = 0; i < NODE_QUERY_COUNT; i++) {
        take_result(bundle, directory, &NODE_QUERIES[i], node->results[i]);
    }
    take_log(bundle, directory, &node->log);
}

static void add_nodes(struct bundle *bundle, const struct node_targets *targets) {
    const size_t count = targets->count;
    struct node_results *nodes = mem_alloc_array(count + 1, sizeof(*nodes));
    for (size_t i = 0; i < count; i++) {
        nodes[i].target = &targets->items[i];
    }
    parallel_for(count, ask_node, nodes);
    for (size_t i = 0; i < count; i++) {
        take_node(bundle, &nodes[i]);
    }
    mem_free(nodes);
}

// The start key is redacted, and with it the prefix that names the keyspace.
static void append_shard(void *shards, const Lightcone__V1__Shard *shard) {
    uint32_t keyspace = 0;
    for (size_t i = 0; i < KEYSPACE_PREFIX_SIZE && i < shard->start.len; i++) {
        keyspace = keyspace << 8 | shard->start.data[i];
    }
    json_t *object = redact_message(&shard->base);
    cli_json_u64(object, "keyspace_id", keyspace);
    (void)json_array_append_new(shards, object);
}

static void add_shards(struct bundle *bundle, const struct session *session) {
    static const char name[] = "cluster/shards.json";
    json_t *list = json_object();
    struct err err = {0};
    if (shard_walk(session, NULL, append_shard, cli_json_array(list, "shards"), &err) ==
        STATUS_OK) {
        bundle_take_json(bundle, name, list);
    } else {
        add_failure(bundle, name, &err);
        json_decref(list);
    }
}

static void add_cluster(struct bundle *bundle, const struct node_targets *targets) {
    const struct node_target any_node = {.session = bundle->cli->session};
    if (targets->is_list_stale) { bundle_add_missing(bundle, "cluster", NODE_TARGETS_STALE, NULL); }
    add_message(bundle, "cluster/nodes.json", targets->list);
    for (size_t i = 0; i < CLUSTER_QUERY_COUNT; i++) {
        take_result(bundle, "cluster", &CLUSTER_QUERIES[i], ask(&any_node, &CLUSTER_QUERIES[i]));
    }
    add_shards(bundle, any_node.session);
}

// Unlike session_open, this reports nothing, since saved logs can still make a bundle.
enum status debug_collect(struct bundle *bundle, struct err *err) {
    struct node_targets targets;
    enum status st = node_targets_find(bundle->cli, &targets, err);
    if (st == STATUS_OK) {
        add_cluster(bundle, &targets);
    } else if (targets.count > 0) {
        add_failure(bundle, "cluster", err);
        st = STATUS_OK;
    }
    node_targets_add_to_report(&targets, bundle->report);
    add_nodes(bundle, &targets);
    return st;
}

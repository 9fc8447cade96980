// SPDX-License-Identifier: Apache-2.0
// List a text field only if every value is a constant, a number, a node's address, or the name of a
// keyspace, topic, region or zone. Error texts from shards and stores can quote keys and operators.
// Numeric fields are listed too, because a key or a comment can consist of digits.
//
// Lists are separated by spaces. A `*` at the start or end of an entry is a wildcard.
#include "api/tools/diagnose/bundle/allowlist.h"

#include <string.h>

struct rule {
    const char *owners;
    const char *fields;
};

static const char UNITS[] = "*_ms *_us *_s *_mb *_bytes *_percent *_max *_min";

static const char LOG_NUMBERS[] =
    "hlc node peer shard term previous successor count suppressed truncated ms lines acknowledged "
    "asked attempts behind boot bytes clocks cluster cluster_version config_epoch damaged "
    "damaged_from days digest epoch files files_limit forced from inbound incarnation index "
    "keeps_state keyspace lagging_homes last leaderless limit line majority may_be_open needed "
    "outbound own reads replicas right set signal size sockets source spoken stores subject "
    "kept replaces survivor to type used version writes";

static const struct rule LOG_TEXTS[] = {
    {"raft.election.* raft.leader.*", "reason"},
    {"members.changed", "reason voters learners leaving"},
    {"rpc.pool_full", "pool"},
    {"rpc.slow", "method keyspace status waited"},
    {"peer.silent", "state reason region"},
    {"node.clock.* replicas.degraded", "state"},
    {"node.alive", "peers cluster region"},
    {"node.* replica.* cluster.* transport.*", "status"},
    {"node.joined node.address", "reason peer rpc"},
    {"node.disk.changed node.skew.changed operations.node", "from to"},
    {"store.corrupt store.unreadable store.repaired", "store from"},
    {"node.disk.full node.disk.room node.suspended", "what"},
    {"node.skew.changed node.old_copy node.replica.refused node.address.doubtful replica.log_lost "
     "replica.snapshot.send_failed apply.contradiction log.retain_failed "
     "daemon.memory_overcommitted",
     "why"},
    {"node.files.many node.old_copy node.replica.refused", "what_to_do"},
    {"transport.connected transport.disconnected transport.stranger_closed transport.corrupt "
     "transport.refused transport.refused_by_peer transport.peer_unsuitable "
     "transport.accept_failed transport.not_listening tls.peer.refused",
     "remote direction reason text cluster"},
    {"operations.shard apply.contradiction", "order cause"},
    {"keyspace.*", "keyspace homes name step"},
    {"admin.unconfirmed", "action name status"},
    {"topic.deleted outbox.discarded", "keyspace topic"},
    {"home.opened home.removed home.restored home.erased home.stock_inherited",
     "keyspace region heir"},
    {"daemon.peer.listening daemon.rpc.listening daemon.http.listening node.address.doubtful "
     "daemon.etcd.listening daemon.etcd_http.listening daemon.grpc_vulnerable",
     "address"},
    {"node.fatal", "version build_id thread pc*"},
    {"daemon.unprotected", "hook risk what_to_do"},
    {"daemon.threads", "cores pollers readers cache_readers compactions"},
    {"daemon.reloaded", "log_level"},
    {"encryption.*", "key_id from to"},
    {"config.*", "setting option"},
    {"sso.keys.loaded", "keys skipped"},
    {"tls.loaded tls.expires tls.expired", "certificate at expires"},
    {NULL, NULL},
};

// Operation.why and ClusterStatusResponse.remarks are absent because they can quote a pin's owner.
static const struct rule MESSAGE_TEXTS[] = {
    {"ClusterStatusResponse", "version health encryption_key_id"},
    {"HealthFinding", "check severity text command"},
    {"Node", "peer_address rpc_address region zone host disk_state clock_state"},
    {"NodeShowResponse", "version disk_state write_state"},
    {"NodeSkewResponse", "reason"},
    {"Operation", "subject name cause"},
    {"Keyspace", "name"},
    {"Policy", "survive regions leaders read_regions"},
    {"Home", "keyspace region"},
    {"Topic", "keyspace name"},
    {NULL, NULL},
};

static const char SETTING_NUMBERS[] =
    "latitude longitude nodes_per_host dev_max_cluster_version etcd.max_txn_ops limits.* read.*";
static const char SETTING_WORDS[] = "true false on off auto log";
static const char SETTING_TEXTS[] =
    "listen.peer listen.rpc listen.http advertise.peer advertise.rpc join region zone host "
    "log.level listen.etcd* advertise.etcd* etcd.keyspace etcd.version";

static const char METRIC_LABELS[] =
    "le certificate check code commit direction home keyspace "
    "level method name owner peer pool rank reason result role shards "
    "size source status store topic version";

static bool matches(struct slice entry, struct slice name) {
    const size_t fixed = entry.size - 1;
    if (entry.data[fixed] == '*') { return slice_has_prefix(name, slice_make(entry.data, fixed)); }
    if (entry.data[0] != '*') { return slice_equal(entry, name); }
    return name.size >= fixed && memcmp(name.data + name.size - fixed, entry.data + 1, fixed) == 0;
}

static bool is_listed(const char *list, struct slice name) {
    for (;;) {
        const char *end = strchrnul(list, ' ');
        if (matches(slice_make(list, (size_t)(end - list)), name)) { return true; }
        if (*end == '\0') { return false; }
        list = end + 1;
    }
}

static bool has_rule(const struct rule *rule, struct slice owner, struct slice field) {
    for (; rule->owners != NULL; rule++) {
        if (is_listed(rule->fields, field) && is_listed(rule->owners, owner)) { return true; }
    }
    return false;
}

static bool is_digit(uint8_t c) {
    return c >= '0' && c <= '9';
}

static bool is_number(struct slice text) {
    for (size_t i = 0; i < text.size; i++) {
        if (!is_digit(text.data[i]) && text.data[i] != '-' && text.data[i] != '.') { return false; }
    }
    return text.size <= sizeof("18446744073709551615");
}

// A token is lc_ID_SECRET.
static bool starts_token(struct slice text) {
    if (!slice_has_prefix(text, SLICE_LITERAL("lc_"))) { return false; }
    size_t at = strlen("lc_");
    while (at < text.size && is_digit(text.data[at])) {
        at++;
    }
    return at > strlen("lc_") && at < text.size && text.data[at] == '_';
}

// `user@host:port` has both characters, while a home's NAME@REGION has no colon.
static bool has_secret(struct slice text) {
    bool has_at = false;
    bool has_colon = false;
    for (size_t i = 0; i < text.size; i++) {
        const struct slice rest = slice_make(text.data + i, text.size - i);
        const uint8_t c = text.data[i];
        has_at = c == '@' || (has_at && c != ' ');
        has_colon = c == ':' || (has_colon && c != ' ');
        if ((has_at && has_colon) || (c == 'l' && starts_token(rest)) ||
            (c == ':' && slice_has_prefix(rest, SLICE_LITERAL("://")))) {
            return true;
        }
    }
    return false;
}

bool allowlist_log_field(struct slice event, struct slice field, struct slice value) {
    if (is_number(value) && (is_listed(UNITS, field) || is_listed(LOG_NUMBERS, field))) {
        return true;
    }
    if (is_listed("true false \"\"", value)) { return true; }
    return has_rule(LOG_TEXTS, event, field) && !has_secret(value);
}

bool allowlist_message_field(const char *message, const char *field, const char *value) {
    return value[0] == '\0' ||
           (has_rule(MESSAGE_TEXTS, slice_from_string(message), slice_from_string(field)) &&
            !has_secret(slice_from_string(value)));
}

bool allowlist_setting(const char *name, const char *value) {
    const struct slice key = slice_from_string(name);
    const struct slice text = slice_from_string(value);
    if (text.size == 0 || is_listed(SETTING_WORDS, text)) { return true; }
    if (is_listed(SETTING_TEXTS, key)) { return !has_secret(text); }
    return is_number(text) && (is_listed(UNITS, key) || is_listed(SETTING_NUMBERS, key));
}

bool allowlist_metric_label(struct slice label, struct slice value) {
    return is_listed(METRIC_LABELS, label) && !has_secret(value);
}

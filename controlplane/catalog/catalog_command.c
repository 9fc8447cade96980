// SPDX-License-Identifier: Apache-2.0
// Design: a command is u8 kind and the fields of its struct. Checks live here and run twice, at the
// gateway (for an early answer) and when the command is applied (because a log entry is input: a
// node of another version may have proposed it).
#include "controlplane/catalog/catalog_internal.h"
#include "controlplane/catalog/catalog_options.h"
#include "dataplane/base/mem.h"

#include <stdlib.h>
#include <string.h>

enum {
    LATITUDE_MICRODEGREES_MAX = 90 * 1000000,
    LONGITUDE_MICRODEGREES_MAX = 180 * 1000000,
    PORT_MAX = 65535,
    PORT_DIGITS_MAX = 5,
    RESULT_DETAIL_SIZE_MAX = ERR_MESSAGE_SIZE,
    CREATE_TTL_MARK = 1,        // behind the splits: a default ttl follows
    CREATE_PLACEMENT_MARK = 2,  // instead: a default ttl or 0, a policy, unfit nodes, any homes
    CREATE_MODE_MARK = 3,       // before either: the mode
    CREATE_OPTIONS_MARK = 4,    // before either, and after any mode: the options
};

// --- Encoding -----------------------------------------------------------------------------------

void catalog_register_node_encode(struct codec_writer *w,
                                  const struct catalog_register_node *self) {
    codec_put_u8(w, CATALOG_REGISTER_NODE);
    catalog__put_node_self(w, &self->node);
    // The optional fields end with the last one that is set.
    const bool has_host = self->node.host[0] != '\0';
    const bool has_services = has_host || catalog__has_services(&self->node);
    if (self->node.certificate[0] == '\0' && !has_services) { return; }
    catalog__put_text(w, self->node.certificate, sizeof(self->node.certificate));
    if (has_services) { catalog__put_services(w, &self->node); }
    if (has_host) { catalog__put_text(w, self->node.host, sizeof(self->node.host)); }
}

static void catalog_register_node_decode(struct codec_reader *r, struct catalog_node *out) {
    catalog__get_node_self(r, out);
    if (r->status != STATUS_OK || codec_remaining(r) == 0) { return; }
    catalog__get_text(r, out->certificate, sizeof(out->certificate));
    if (codec_remaining(r) == 0) {
        if (out->certificate[0] == '\0') { codec_fail(r); }
        return;
    }
    catalog__get_services(r, out);
    if (codec_remaining(r) > 0) {
        catalog__get_host(r, out);
    } else if (!catalog__has_services(out)) {
        codec_fail(r);
    }
}

void catalog_create_keyspace_encode(struct codec_writer *w,
                                    const struct catalog_create_keyspace *self) {
    codec_put_u8(w, CATALOG_CREATE_KEYSPACE);
    catalog__put_text(w, self->name, sizeof(self->name));
    codec_put_u32(w, self->replicas);
    codec_put_u32(w, self->shard_count);
    codec_put_varint(w, self->split_count);
    for (uint32_t i = 0; i < self->split_count; i++) {
        codec_put_slice(w, self->splits[i]);
    }
    if (self->mode != 0) {
        codec_put_u8(w, CREATE_MODE_MARK);
        codec_put_u8(w, self->mode);
    }
    if (shard_has_options(&self->options)) {
        codec_put_u8(w, CREATE_OPTIONS_MARK);
        catalog__options_encode(w, &self->options);
    }
    const bool placed = catalog__is_placed_creation(self);
    if (self->ttl_ms == 0 && !placed) { return; }
    codec_put_u8(w, placed ? CREATE_PLACEMENT_MARK : CREATE_TTL_MARK);
    codec_put_varint(w, self->ttl_ms);
    if (!placed) { return; }
    catalog__policy_encode(w, &self->policy);
    catalog__put_nodes(w, self->unfit, self->unfit_count);
    if (self->homes[0] != '\0') { catalog__put_text(w, self->homes, sizeof(self->homes)); }
}

void catalog_raise_version_encode(struct codec_writer *w,
                                  const struct catalog_raise_version *self) {
    codec_put_u8(w, CATALOG_RAISE_VERSION);
    codec_put_u32(w, self->cluster_version);
    codec_put_varint(w, self->node_count);
    for (uint32_t i = 0; i < self->node_count; i++) {
        codec_put_u32(w, self->nodes[i].v);
    }
}

static void catalog_raise_version_decode(struct codec_reader *r,
                                         struct catalog_raise_version *out) {
    out->cluster_version = codec_get_u32(r);
    uint64_t count = codec_get_count(r, sizeof(uint32_t));
    if (count > CATALOG_RAISE_NODES_MAX) { codec_fail(r); }
    for (uint64_t i = 0; i < count && r->status == STATUS_OK; i++) {
        out->nodes[out->node_count++].v = codec_get_u32(r);
    }
}

static void decode_placement(struct codec_reader *r, struct catalog_create_keyspace *out) {
    catalog__policy_decode(r, &out->policy);
    out->unfit_count = catalog__get_nodes(r, out->unfit);
    if (r->status == STATUS_OK && codec_remaining(r) > 0) {
        catalog__get_text(r, out->homes, sizeof(out->homes));
        if (out->homes[0] == '\0') { codec_fail(r); }
    }
    if (!catalog__is_placed_creation(out)) { codec_fail(r); }
}

static void catalog_create_keyspace_decode(struct codec_reader *r, struct catalog__command *out) {
    struct catalog_create_keyspace *create = &out->create_keyspace;
    catalog__get_text(r, create->name, sizeof(create->name));
    create->replicas = codec_get_u32(r);
    create->shard_count = codec_get_u32(r);
    uint64_t count = codec_get_count(r, 1);
    if (count >= CATALOG_KEYSPACE_SHARDS_MAX) { codec_fail(r); }
    if (r->status != STATUS_OK) { return; }
    if (count > 0) { out->splits = mem_alloc_array(count, sizeof(*out->splits)); }
    for (uint64_t i = 0; i < count; i++) {
        out->splits[i] = codec_get_slice(r, SHARD_USER_KEY_SIZE_MAX);
    }
    create->split_count = (uint32_t)count;
    create->splits = out->splits;
    if (r->status != STATUS_OK || codec_remaining(r) == 0) { return; }
    uint8_t mark = codec_get_u8(r);
    if (mark == CREATE_MODE_MARK) {
        create->mode = codec_get_u8(r);
        if (!shard_is_strict(shard_mode_keyspace(create->mode, 0))) { codec_fail(r); }
        if (codec_remaining(r) == 0) { return; }
        mark = codec_get_u8(r);
    }
    if (mark == CREATE_OPTIONS_MARK) {
        create->options = catalog__options_decode(r);
        if (!shard_has_options(&create->options)) { codec_fail(r); }
        if (codec_remaining(r) == 0) { return; }
        mark = codec_get_u8(r);
    }
    create->ttl_ms = codec_get_varint(r);
    if (mark == CREATE_PLACEMENT_MARK) {
        decode_placement(r, create);
    } else if (mark != CREATE_TTL_MARK || create->ttl_ms == 0) {
        codec_fail(r);
    }
}

enum status catalog__command_decode(struct slice encoded, struct catalog__command *out,
                                    struct err *err) {
    memset(out, 0, sizeof(*out));
    struct codec_reader r;
    codec_reader_init(&r, encoded);
    uint8_t kind = codec_get_u8(&r);
    if (kind == CATALOG_REGISTER_NODE) {
        catalog_register_node_decode(&r, &out->register_node.node);
    } else if (kind == CATALOG_CREATE_KEYSPACE) {
        catalog_create_keyspace_decode(&r, out);
    } else if (kind == CATALOG_PLACE_SHARD) {
        catalog__place_shard_decode(&r, &out->place_shard);
    } else if (kind == CATALOG_CANCEL_SHARD) {
        catalog__cancel_shard_decode(&r, &out->cancel_shard);
    } else if (kind == CATALOG_REPORT_SHARD) {
        catalog__report_shard_decode(&r, &out->report_shard);
    } else if (kind == CATALOG_REPORT_SPLIT) {
        catalog__report_split_decode(&r, &out->report_split);
    } else if (kind == CATALOG_MERGE) {
        catalog__merge_decode(&r, &out->merge);
    } else if (kind == CATALOG_RAISE_VERSION) {
        catalog_raise_version_decode(&r, &out->raise_version);
    } else if (kind == CATALOG_CREATE_TOPIC) {
        catalog__create_topic_decode(&r, &out->create_topic);
    } else if (kind == CATALOG_ALTER_TOPIC) {
        catalog__alter_topic_decode(&r, &out->alter_topic);
    } else if (kind == CATALOG_DELETE_TOPIC) {
        catalog__delete_topic_decode(&r, &out->delete_topic);
    } else if (kind == CATALOG_SET) {
        catalog__set_decode(&r, &out->set);
    } else if (kind == CATALOG_SET_NODE_STATE) {
        catalog__set_state_decode(&r, &out->set_state);
    } else if (kind == CATALOG_STEER_SHARDS) {
        out->steer = catalog__steer_decode(&r);
    } else if (kind == CATALOG_ALTER_KEYSPACE) {
        catalog__alter_keyspace_decode(&r, &out->alter_keyspace);
    } else if (kind == CATALOG_RETIRE_KEYSPACE) {
        catalog__retire_decode(&r, &out->retire);
    } else if (kind == CATALOG_RECOVER_SHARD) {
        catalog__recover_decode(&r, &out->recover);
    } else if (kind == CATALOG_SET_HOMES) {
        catalog__set_homes_decode(&r, &out->set_homes);
    } else if (kind == CATALOG_RECOVER_RANGES) {
        catalog__recover_ranges_decode(&r, &out->recover_ranges);
    } else if (kind == CATALOG_REPLACE) {
        out->replace = codec_get_raw(&r, codec_remaining(&r));
    } else if (kind == CATALOG_ADD_EPOCH) {
        catalog__add_epoch_decode(&r, &out->add_epoch);
    } else if (kind == CATALOG_REBUILD) {
        catalog__rebuild_decode(&r, &out->rebuild);
    } else if (kind == CATALOG_CHANGE_ACCESS) {
        catalog__access_change_decode(&r, &out->access);
    } else if (kind == CATALOG_CHANGE_JOB) {
        catalog__job_change_decode(&r, &out->job);
    } else if (kind != CATALOG_TAKE_ID) {  // which has no fields
        return err_set(err, STATUS_INVALID_ARGUMENT, "command: unknown kind %u; expected 1 to %d",
                       kind, CATALOG_COMMAND_KIND_COUNT - 1);
    }
    out->kind = kind;
    if (codec_finish(&r) != STATUS_OK) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "command: cannot decode a command of kind %u",
                       kind);
    }
    return STATUS_OK;
}

void catalog__command_deinit(struct catalog__command *self) {
    mem_free(self->splits);
    self->splits = NULL;
    mem_free(self->steer);
    self->steer = NULL;
    if (self->rebuild.shards != NULL) { shard_map_destroy(self->rebuild.shards); }
    self->rebuild.shards = NULL;
    shard_map_destroy(self->recover_ranges.shards);
    self->recover_ranges.shards = NULL;
}

enum status catalog_result_decode(struct slice encoded, struct catalog_result *out) {
    struct codec_reader r;
    codec_reader_init(&r, encoded);
    struct catalog_result result = {.id = codec_get_varint(&r)};
    result.detail = codec_get_slice(&r, RESULT_DETAIL_SIZE_MAX);
    enum status st = codec_finish(&r);
    if (st == STATUS_OK) { *out = result; }
    return st;
}

// --- Checks -------------------------------------------------------------------------------------

static enum status catalog_check_text(const char *field, const char *text, size_t size,
                                      struct err *err) {
    size_t length = strnlen(text, size);
    if (length == size) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "%s: longer than the %zu bytes allowed", field,
                       size - 1);
    }
    for (size_t i = 0; i < length; i++) {
        if (text[i] <= 0x20 || text[i] > 0x7e) {
            return err_set(err, STATUS_INVALID_ARGUMENT,
                           "%s: byte %zu is 0x%02x; only printable ASCII without spaces is allowed",
                           field, i, (unsigned char)text[i]);
        }
    }
    return STATUS_OK;
}

static bool catalog_is_port(const char *text) {
    size_t length = strlen(text);
    if (length == 0 || length > PORT_DIGITS_MAX || strspn(text, "0123456789") != length) {
        return false;
    }
    long port = strtol(text, NULL, 10);
    return port >= 1 && port <= PORT_MAX;
}

static enum status catalog_check_address(const char *field, const char *text, struct err *err) {
    enum status st = catalog_check_text(field, text, CATALOG_ADDRESS_SIZE_MAX, err);
    if (st != STATUS_OK) { return st; }
    // The last colon parts host and port, since an IPv6 host has colons of its own.
    const char *colon = strrchr(text, ':');
    if (colon == NULL || colon == text || !catalog_is_port(colon + 1)) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "%s: \"%.64s\" is not host:port with a port from 1 to %d", field, text,
                       PORT_MAX);
    }
    return STATUS_OK;
}

static enum status catalog_check_degrees(const char *field, int32_t value, int32_t max,
                                         struct err *err) {
    if (value >= -max && value <= max) { return STATUS_OK; }
    return err_set(err, STATUS_INVALID_ARGUMENT,
                   "%s: got %d microdegrees; must be between %d and %d", field, value, -max, max);
}

enum status catalog_register_node_check(const struct catalog_register_node *self, struct err *err) {
    const struct catalog_node *node = &self->node;
    if (node->incarnation == 0) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "incarnation: must not be 0");
    }
    enum status st = catalog_check_address("peer_address", node->peer_address, err);
    if (st != STATUS_OK) { return st; }
    st = catalog_check_address("rpc_address", node->rpc_address, err);
    for (uint32_t i = 0; i < CATALOG_SERVICES_MAX && st == STATUS_OK; i++) {
        if (node->services[i][0] == '\0') { continue; }
        st = catalog_check_address("service address", node->services[i], err);
    }
    if (st != STATUS_OK) { return st; }
    st = catalog_check_text("region", node->region, sizeof(node->region), err);
    if (st != STATUS_OK) { return st; }
    st = catalog_check_text("zone", node->zone, sizeof(node->zone), err);
    if (st != STATUS_OK) { return st; }
    st = catalog_check_text("host", node->host, sizeof(node->host), err);
    if (st != STATUS_OK) { return st; }
    st = catalog_check_text("certificate", node->certificate, sizeof(node->certificate), err);
    if (st != STATUS_OK) { return st; }
    st = catalog_check_degrees("latitude", node->latitude_microdegrees, LATITUDE_MICRODEGREES_MAX,
                               err);
    if (st != STATUS_OK) { return st; }
    return catalog_check_degrees("longitude", node->longitude_microdegrees,
                                 LONGITUDE_MICRODEGREES_MAX, err);
}

enum status catalog__check_name(struct slice name, struct err *err) {
    size_t length = name.size;
    if (length == 0 || length > CATALOG_KEYSPACE_NAME_SIZE_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "name: got %zu bytes; the length must be between 1 and %d", length,
                       CATALOG_KEYSPACE_NAME_SIZE_MAX);
    }
    for (size_t i = 0; i < length; i++) {
        char c = (char)name.data[i];
        bool allowed = (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9') || c == '_' || c == '-';
        if (!allowed) {
            return err_set(err, STATUS_INVALID_ARGUMENT,
                           "name: byte %zu is 0x%02x; only a-z, 0-9, _ and - are allowed", i,
                           (unsigned char)c);
        }
    }
    return STATUS_OK;
}

static enum status catalog_check_splits(const struct catalog_create_keyspace *self,
                                        struct err *err) {
    size_t total = 0;
    for (uint32_t i = 0; i < self->split_count; i++) {
        struct slice split = self->splits[i];
        if (split.size == 0 || split.size > SHARD_USER_KEY_SIZE_MAX) {
            return err_set(err, STATUS_INVALID_ARGUMENT,
                           "splits[%u]: got %zu bytes; the length must be between 1 and %d", i,
                           split.size, SHARD_USER_KEY_SIZE_MAX);
        }
        if (i > 0 && slice_compare(self->splits[i - 1], split) >= 0) {
            return err_set(
                err, STATUS_INVALID_ARGUMENT,
                "splits[%u]: not greater than splits[%u]; split keys must be in ascending order", i,
                i - 1);
        }
        total += split.size;
    }
    if (total > CATALOG_SPLITS_SIZE_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "splits: got %zu bytes in total; at most %d are allowed", total,
                       CATALOG_SPLITS_SIZE_MAX);
    }
    return STATUS_OK;
}

enum status catalog_create_keyspace_check(const struct catalog_create_keyspace *self,
                                          struct err *err) {
    enum status st =
        catalog__check_name(slice_make(self->name, strnlen(self->name, sizeof(self->name))), err);
    if (st != STATUS_OK) { return st; }
    if (self->replicas > SHARD_REPLICAS_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "replicas: got %u; at most %d are allowed",
                       self->replicas, SHARD_REPLICAS_MAX);
    }
    if (self->replicas != 0 && self->replicas % 2 == 0) {
        // An even group needs a larger majority and survives no more failures than one less.
        return err_set(err, STATUS_INVALID_ARGUMENT, "replicas: must be an odd number, got %u",
                       self->replicas);
    }
    if (self->split_count >= CATALOG_KEYSPACE_SHARDS_MAX) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "splits: got %u; at most %d are allowed",
                       self->split_count, CATALOG_KEYSPACE_SHARDS_MAX - 1);
    }
    if (self->split_count == 0 &&
        (self->shard_count == 0 || self->shard_count > CATALOG_KEYSPACE_SHARDS_MAX)) {
        return err_set(err, STATUS_INVALID_ARGUMENT,
                       "shard_count: got %u; must be between 1 and %d", self->shard_count,
                       CATALOG_KEYSPACE_SHARDS_MAX);
    }
    return catalog_check_splits(self, err);
}

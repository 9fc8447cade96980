// SPDX-License-Identifier: Apache-2.0
// Everything that commands share about the server. liblightcone is the only way there.
#include "api/toolkit/session/session.h"

#include "api/client/lightcone_warning.h"
#include "api/proto/errors.h"
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/runner.h"
#include "api/toolkit/base/suggest.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/home.h"
#include "api/toolkit/session/quorum.h"
#include "dataplane/base/assert.h"
#include "dataplane/base/cluster_version.h"
#include "dataplane/base/hex.h"
#include "dataplane/base/mem.h"
#include "dataplane/base/minmax.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum { SESSION_NOTE_SIZE = 384, LOCATE_TIMEOUT_MS = 1000 };

// --- Addresses

static bool is_address(const char *text) {
    const char *colon = strrchr(text, ':');
    if (colon == NULL || colon == text) { return false; }
    uint64_t port = 0;
    return args_parse_number(colon + 1, &port) == STATUS_OK && port >= 1 && port <= UINT16_MAX &&
           strspn(colon + 1, "0123456789") == strlen(colon + 1);
}

enum status session_split(const char *text, struct session_addresses *out, struct err *err) {
    *out = (struct session_addresses){.count = 0};
    if (strlen(text) >= sizeof(out->text)) {
        return err_set(err, STATUS_INVALID_ARGUMENT, "the address list exceeds %d bytes",
                       SESSION_ADDRESSES_SIZE - 1);
    }
    (void)snprintf(out->text, sizeof(out->text), "%s", text);
    char *rest = out->text;
    while (rest != NULL) {
        char *address = strsep(&rest, ",");
        if (!is_address(address)) {
            return err_set(err, STATUS_INVALID_ARGUMENT, "\"%.100s\" is not host:port", address);
        }
        if (out->count == LC_ADDRESSES_MAX) {
            return err_set(err, STATUS_INVALID_ARGUMENT, "more than %d addresses",
                           LC_ADDRESSES_MAX);
        }
        out->items[out->count++] = address;
    }
    return STATUS_OK;
}

enum cli_exit session_addresses(struct cli *cli, struct session_addresses *out) {
    struct target target;
    struct err err = {0};
    const enum cli_exit exit = target_choose(cli, &target);
    if (exit != CLI_OK) { return exit; }
    if (session_split(target.addresses, out, &err) != STATUS_OK) {
        return cli_usage(cli, "%s: %s", target.origin, err.message);
    }
    if (target.certs != NULL) {
        (void)snprintf(out->certs_text, sizeof(out->certs_text), "%s", target.certs);
        out->certs = out->certs_text;
    }
    out->timeout_ms = cli->timeout_ms;
    return CLI_OK;
}

static enum cli_exit take_addresses(struct cli *cli) {
    if (cli->session->addresses != NULL) { return CLI_OK; }
    struct session_addresses *addresses = mem_alloc(sizeof(*addresses));
    const enum cli_exit exit = session_addresses(cli, addresses);
    if (exit == CLI_OK) {
        cli->session->addresses = addresses;
    } else {
        mem_free(addresses);
    }
    return exit;
}

// --- Connections

enum cli_exit session_try_failed(struct cli *cli, const struct err *err) {
    const char *hint = NULL;
    if (err->status == STATUS_UNAVAILABLE || err->status == STATUS_DEADLINE_EXCEEDED) {
        hint = "check --address and that the node is running: lightcone dev status";
    } else if (err->status == STATUS_ALREADY_EXISTS) {
        hint = "lightcone cluster status";
    }
    return cli_fail_err(cli, err, hint);
}

// The CLI's only check of CLUSTER_VERSION_MIN.
static enum cli_exit check_version(struct cli *cli,
                                   const Lightcone__V1__ClusterStatusResponse *status) {
    if (cli->command->any_cluster_version) { return CLI_OK; }
    for (size_t i = 0; i < status->n_findings; i++) {
        if (strcmp(status->findings[i]->check, "migration") == 0) {
            return cli_fail_text(cli, STATUS_UNAVAILABLE, status->findings[i]->text,
                                 "wait for the migration to finish: lightcone cluster status");
        }
    }
    // A node that has yet to receive the catalog reports the version of an empty one.
    const bool has_catalog = status->node_count > 0 || status->cluster_version > 1;
    if (!has_catalog || status->cluster_version >= CLUSTER_VERSION_MIN) { return CLI_OK; }
    return cli_fail_text(cli, STATUS_FAILED_PRECONDITION,
                         arena_format("the cluster is at version %" PRIu32
                                      ", but this command needs version %d",
                                      status->cluster_version, CLUSTER_VERSION_MIN),
                         "lightcone cluster upgrade, once all nodes run release 0.5");
}

// For a patient session, which has connected without a probe.
static enum cli_exit await_version(struct cli *cli, const struct session *session) {
    ARENA_SCOPE;
    struct err err;
    const Lightcone__V1__ClusterStatusResponse *status =
        CALL(session, ClusterStatus, NULL, &err, .retry_ms = UINT32_MAX);
    return status != NULL ? check_version(cli, status) : cli_fail_err(cli, &err, NULL);
}

// lc_connect waits for nodes that may be on their way, up to the timeout. This call reports at once
// that no node listens, or that the node has no cluster.
static enum cli_exit probe(struct cli *cli, const struct session_options *options,
                           uint32_t *out_version) {
    const size_t mark = arena_mark();
    const Lightcone__V1__ClusterStatusResponse *status =
        ASK(cli, ClusterStatus, NULL, NULL, .direct = true);
    if (status == NULL) { return cli->failure; }
    const bool initialized = status->initialized != 0;
    *out_version = status->cluster_version;
    if (!options->keeps_node) { quorum_prefer(cli, status, options->keyspace); }
    const enum cli_exit exit = check_version(cli, status);
    arena_release(mark, NULL);
    if (initialized) { return exit; }
    return cli_fail_text(cli, STATUS_FAILED_PRECONDITION, "the node has not joined a cluster yet",
                         "lightcone cluster init, once the nodes are up");
}

static enum cli_exit connect_failed(struct cli *cli, const struct session_addresses *addresses,
                                    const struct err *err) {
    if (err->status == STATUS_UNAUTHENTICATED) { return cli_fail_err(cli, err, NULL); }
    char message[ERR_MESSAGE_SIZE + 128];
    (void)snprintf(message, sizeof(message), "%.100s%s: %s", addresses->items[0],
                   addresses->count > 1 ? " and others" : "", err->message);
    return cli_fail_text(
        cli, err->status, message,
        "check --address, and that the node is running and the cluster is initialized: "
        "lightcone cluster status; lightcone dev status");
}

static enum cli_exit keyspace_failed(struct cli *cli, const struct session *session,
                                     const char *name, struct err *err) {
    if (err->status != STATUS_NOT_FOUND || strchr(name, '@') != NULL) {
        return cli_fail_err(cli, err, NULL);
    }
    const Lightcone__V1__KeyspaceListResponse *list = CALL(session, KeyspaceList, NULL, NULL);
    struct suggest suggest = {.typed = name};
    for (size_t i = 0; list != NULL && i < list->n_keyspaces; i++) {
        suggest_offer(&suggest, "", list->keyspaces[i]->name);
    }
    (void)err_set(err, STATUS_NOT_FOUND, "no keyspace '%s'%s", name, suggest.text);
    return cli_fail_err(cli, err, "lightcone keyspace list; lightcone keyspace create NAME");
}

static enum status resolve(struct session *session, const struct session_options *options,
                           struct err *err) {
    const enum status st = home_resolve(session, options->keyspace, err);
    if (st != STATUS_OK) { return st; }
    if (runner_allows_keyspace(session->keyspace)) {
        return home_check_name(session->cli, session, options, err);
    }
    return err_set(err, STATUS_FAILED_PRECONDITION,
                   "the name %s has passed from the job's keyspace to another", options->keyspace);
}

enum cli_exit session_open(struct cli *cli, const struct session_options *options,
                           struct session *out) {
    enum cli_exit exit = take_addresses(cli);
    if (exit != CLI_OK) { return exit; }
    struct session_addresses *addresses = cli->session->addresses;
    struct lc_config config = {
        .addresses = addresses->items,
        .address_count = addresses->count,
        .mode = options->mode,
        .via_gateway = options->route == SESSION_GATEWAY ||
                       (options->route == SESSION_AS_GIVEN && cli->address != NULL),
        .timeout_ms = cli->timeout_ms,
        .outstanding_max = options->outstanding_max,
    };
    struct session session = {.addresses = addresses, .cli = cli};
    struct err err = {0};
    exit = options->patient ? CLI_OK : probe(cli, options, &session.cluster_version);
    if (exit != CLI_OK) { return exit; }
    for (enum status st; (st = lc_connect_tls(&config, addresses->certs, NULL, &session.client,
                                              &err)) != STATUS_OK;) {
        if (!options->patient || (st != STATUS_UNAVAILABLE && st != STATUS_DEADLINE_EXCEEDED)) {
            return connect_failed(cli, addresses, &err);
        }
        cli_warn(cli, "no response from %s%s, retrying: %s", addresses->items[0],
                 addresses->count > 1 ? " and others" : "", err.message);
    }
    if (options->patient) { exit = await_version(cli, &session); }
    if (exit == CLI_OK && options->keyspace != NULL &&
        resolve(&session, options, &err) != STATUS_OK) {
        exit = keyspace_failed(cli, &session, options->keyspace, &err);
    }
    if (exit != CLI_OK) {
        session_close(&session);
        return exit;
    }
    lc_set_raw(session.client, options->raw);
    lc_set_background(session.client, options->background);
    *out = session;
    return CLI_OK;
}

void session_close(struct session *self) {
    lc_close(self->client);
    self->client = NULL;
}

enum cli_exit session_locate(struct cli *cli) {
    if (cli->session->addresses != NULL) { return CLI_OK; }
    const enum cli_exit exit = take_addresses(cli);
    if (exit != CLI_OK) { return exit; }
    // A service outlasts a migration: it checks the version when its patient session connects.
    const bool checks = !cli->command->any_cluster_version && !cli->command->runs_until_stopped;
    if (!checks && cli->session->addresses->count == 1) { return CLI_OK; }
    ARENA_SCOPE;
    // If this fails, the command's own call reports why.
    const Lightcone__V1__ClusterStatusResponse *status =
        CALL(cli->session, ClusterStatus, NULL, NULL, .direct = true,
             .timeout_ms = (uint32_t)min_u64(cli->timeout_ms, LOCATE_TIMEOUT_MS));
    if (status == NULL) { return CLI_OK; }
    if (cli->session->addresses->count > 1) { quorum_prefer(cli, status, NULL); }
    return checks ? check_version(cli, status) : CLI_OK;
}

enum cli_exit session_connect(struct cli *cli, const struct session_options *options) {
    static const struct session_options defaults;
    if (cli->session->client != NULL) { return CLI_OK; }
    return session_open(cli, options != NULL ? options : &defaults, cli->session);
}

void session_end(struct cli *cli) {
    if (cli->session->client != NULL) { session_close(cli->session); }
    mem_free(cli->session->addresses);
    cli->session = NULL;
}

enum status session_end_reply(struct lc_reply *reply, enum status st, const char *prefix,
                              struct err *err) {
    if (st != STATUS_OK) {
        (void)err_set(err, st, "%s%.*s", prefix, (int)reply->result.message.size,
                      (const char *)reply->result.message.data);
    }
    lc_reply_free(reply);
    return st;
}

void session_note_retry(const struct session *self, const struct err *cause) {
    struct session_notice *notice = self->notice;
    if (notice == NULL || atomic_exchange(&notice->shown, true)) { return; }
    cli_warn(notice->cli, "waiting for keyspace %s: %s", notice->keyspace, cause->message);
    if (notice->advice != NULL) { cli_warn(notice->cli, "  %s", notice->advice); }
}

// --- Operands

enum cli_exit session_number(struct cli *cli, size_t operand, const char *name, uint64_t max,
                             uint64_t *out) {
    const char *text = args_operand(&cli->args, operand);
    ASSERT(text != NULL);
    uint64_t number = 0;
    if (args_parse_number(text, &number) != STATUS_OK || number == 0 || number > max) {
        return cli_usage(cli, "%s: \"%.40s\" is not a number from 1 to %" PRIu64, name, text, max);
    }
    *out = number;
    return CLI_OK;
}

enum cli_exit session_key(struct cli *cli, const char *text, bool literal, struct buf *out) {
    struct err err = {0};
    const struct slice all = slice_from_string(text);
    if (literal) {
        text_add(out, all);
    } else if (key_is_tuple(cli, text, literal)) {
        if (tuple_text_parse(all, out, NULL, &err) == STATUS_OK) { return CLI_OK; }
        return cli_usage(cli, "%.80s: %s; for a text key, use --literal", text, err.message);
    } else if (text_unescape(out, text, &err) != STATUS_OK) {
        return cli_usage(cli, "%s (--literal disables escapes in keys%s)", err.message,
                         tuple_text_is_valid(all) ? "; for a tuple, add --tuples" : "");
    } else if (tuple_text_is_valid(text_trim(all))) {
        return cli_usage(cli,
                         "%.80s looks like a tuple; add --tuples to read it as one, or --literal "
                         "if you mean the text",
                         text);
    } else if (text_has_letter_escape(text)) {
        cli_warn(cli,
                 "in \"%.80s\", \\t, \\n and \\r are read as control characters; --literal "
                 "disables escapes in keys",
                 text);
    }
    return CLI_OK;
}

enum cli_exit session_txn_id(struct cli *cli, const char *text, uint8_t out[LC_TXN_ID_SIZE]) {
    static const uint8_t zero[LC_TXN_ID_SIZE];
    struct buf bytes;
    buf_init(&bytes, TEXT_BUF_MAX);
    bool ok = text_unhex(&bytes, text) == STATUS_OK && bytes.size == LC_TXN_ID_SIZE &&
              memcmp(bytes.data, zero, LC_TXN_ID_SIZE) != 0;
    if (ok) { memcpy(out, bytes.data, LC_TXN_ID_SIZE); }
    buf_deinit(&bytes);
    return ok ? CLI_OK
              : cli_usage(
                    cli,
                    "\"%.40s\" is not a valid transaction id: expected 32 hexadecimal digits, "
                    "not all zero",
                    text);
}

// --- Results

void session_txn_text(const uint8_t txn[LC_TXN_ID_SIZE], char out[2 * LC_TXN_ID_SIZE + 1]) {
    (void)hex_format(txn, LC_TXN_ID_SIZE, out);
}

// NUL-terminated copy for struct cli_error.
static void copy_text(char *out, size_t size, struct slice text) {
    size_t kept = text.size < size ? text.size : size - 1;
    if (kept > 0) { memcpy(out, text.data, kept); }
    out[kept] = '\0';
}

// "...; in conflict: 'key' with 0123..."
static void add_conflict(char *message, size_t size, const struct lc_result *result) {
    ARENA_SCOPE;
    char txn[2 * LC_TXN_ID_SIZE + 1];
    const char *key = key_quote(result->conflict_key);
    session_txn_text(result->holder, txn);
    if (message[0] == '\0') { (void)snprintf(message, size, "%s", status_text(result->status)); }
    const size_t used = strlen(message);
    if (result->status == STATUS_CONDITION_FAILED || result->status == STATUS_FAILED_PRECONDITION) {
        (void)snprintf(message + used, size - used, " (key %s)", key);
    } else {
        (void)snprintf(message + used, size - used, "; conflict on %s with transaction %s", key,
                       txn);
    }
}

enum cli_exit session_fail(struct cli *cli, const struct lc_result *result, const char *hint) {
    static const uint8_t nobody[LC_TXN_ID_SIZE];
    char message[512];
    char field[128];
    char reason[REASON_SIZE];
    const bool is_open = result->outcome == LC_UNKNOWN && result->message.size > 0;
    const size_t used =
        (size_t)snprintf(message, sizeof(message), "%s", is_open ? "the outcome is unknown: " : "");
    copy_text(message + used, sizeof(message) - used, result->message);
    copy_text(field, sizeof(field), result->field);
    copy_text(reason, sizeof(reason), lc_result_reason(result));
    struct cli_error error = {.status = result->status,
                              .field = field,
                              .limit = result->limit,
                              .message = message,
                              .hint = hint,
                              .reason = reason};
    if (strcmp(reason, PROTO_REASON_OUTCOME_EXPIRED) == 0) { error.hint = NULL; }  // no retry helps
    if (hint == NULL && status_is_retryable(result->status) &&
        !reason_is_quota(result->status, result->message)) {
        error.hint = "try again; lightcone cluster status";
    }
    if (result->conflict_key.size > 0 || memcmp(result->holder, nobody, LC_TXN_ID_SIZE) != 0) {
        add_conflict(message, sizeof(message), result);
    }
    error.stock_elsewhere = lc_result_stock_elsewhere(result);
    if (error.stock_elsewhere != 0) {
        const size_t end = strlen(message);
        (void)snprintf(message + end, sizeof(message) - end, "; other homes hold %" PRIu64,
                       error.stock_elsewhere);
        error.limit = 0;
    }
    enum cli_exit exit = cli_fail(cli, &error);
    return result->outcome == LC_UNKNOWN ? CLI_UNKNOWN : exit;
}

static const char *method_name(uint32_t method) {
    static const char *const names[] = {"none", "lease", "read_index", "log", "closed", "applied"};
    return method < sizeof(names) / sizeof(names[0]) ? names[method] : "?";
}

json_t *session_certificate_json(const struct lc_certificate *certificate) {
    json_t *object = json_object();
    cli_json_string(object, "method", method_name(certificate->method));
    cli_json_u64(object, "shard", certificate->shard);
    cli_json_u64(object, "config_epoch", certificate->config_epoch);
    cli_json_u64(object, "term", certificate->term);
    cli_json_u64(object, "index", certificate->index);
    cli_json_timestamp(object, "timestamp", certificate->timestamp);
    cli_json_timestamp(object, "closed", certificate->closed);
    cli_json_u64(object, "age_us", certificate->age_us);
    return object;
}

json_t *session_header_json(const struct lc_result *result) {
    json_t *object = json_object();
    cli_json_timestamp(object, "hlc", result->hlc);
    cli_json_u64(object, "served_by", result->served_by);
    (void)json_object_set_new(object, "certificate",
                              session_certificate_json(&result->certificate));
    return object;
}

void session_json_token(json_t *object, const struct session *session) {
    cli_json_timestamp(object, "session_token", lc_session_token(session->client));
    if (session->home != NULL) { cli_json_string(object, "home", session->home); }
}

// What both lines say.
static void describe(const struct lc_certificate *c, char *out, size_t size) {
    char text[2][TEXT_SIZE];
    (void)snprintf(out, size,
                   "at %s, read method %s: shard %" PRIu64 ", term %" PRIu64 ", index %" PRIu64
                   ", age %s",
                   text_format_timestamp(c->timestamp, text[0]), method_name(c->method), c->shard,
                   c->term, c->index, units_format_duration(c->age_us * 1000, text[1]));
}

void session_note_certificate(struct cli *cli, const struct lc_certificate *certificate) {
    char text[SESSION_NOTE_SIZE];
    describe(certificate, text, sizeof(text));
    cli_note(cli, "%s", text);
}

void session_note_header(struct cli *cli, const struct lc_result *result) {
    char text[SESSION_NOTE_SIZE];
    describe(&result->certificate, text, sizeof(text));
    cli_note(cli, "%s; gateway %" PRIu32, text, result->served_by);
}

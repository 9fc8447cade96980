// SPDX-License-Identifier: Apache-2.0
// Frontiers side by side. The ages of closed timestamps are taken against the cluster's clock, as
// the node that answers sees it, not against this machine's.
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/admin_json.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/columns.h"
#include "api/toolkit/session/retain.h"
#include "api/toolkit/session/shard_order.h"
#include "dataplane/hlc/hlc.h"

#include <inttypes.h>

struct showing {
    Lightcone__V1__ShardShowResponse *show;
    uint64_t hlc;
    Lightcone__V1__ShardRetainResponse *space;  // NULL = no leader has told it
};

static uint64_t age_us(uint64_t hlc, uint64_t timestamp) {
    uint64_t now = hlc_wall_us((struct hlc_ts){hlc});
    uint64_t then = hlc_wall_us((struct hlc_ts){timestamp});
    return now > then ? now - then : 0;
}

static const char *hold_text(Lightcone__V1__ClosedHold hold) {
    static const char *const texts[] = {
        "-",          "an entry in flight", "a prepared transaction", "idle shard",
        "a new term", "entries to apply",   "no leader known"};
    return (size_t)hold < sizeof(texts) / sizeof(texts[0]) ? texts[hold] : "?";
}

// --- Tables and JSON

// Returns how long the lease still lasts; 0 = no replica holds one.
static uint64_t lease_us(const struct showing *self) {
    uint64_t longest = 0;
    for (size_t i = 0; i < self->show->n_replicas; i++) {
        uint64_t remaining = self->show->replicas[i]->lease_remaining_us;
        longest = remaining > longest ? remaining : longest;
    }
    return longest;
}

static void describe_leader(struct columns *out, const struct showing *self) {
    const Lightcone__V1__Shard *shard = self->show->shard;
    char text[TEXT_SIZE];
    if (shard->leader == 0) {
        columns_cell(out, "leader", "unknown");
    } else if (lease_us(self) > UINT32_MAX) {  // a group of one needs no renewal
        columns_cell(out, "leader", "node %" PRIu32 ", term %" PRIu64 ", lease does not expire",
                     shard->leader, shard->term);
    } else {
        uint64_t lease = lease_us(self);
        columns_cell(out, "leader", "node %" PRIu32 ", term %" PRIu64 ", %s%s", shard->leader,
                     shard->term, lease == 0 ? "no lease" : "lease for ",
                     lease == 0 ? "" : units_format_duration(lease * 1000, text));
    }
}

static void describe_shard(struct columns *out, const struct showing *self) {
    const Lightcone__V1__Shard *shard = self->show->shard;
    struct admin_json_range range = admin_json_range_of(shard);
    (void)json_object_update_new(out->json, shard_order_json(shard));
    columns_cell(out, "shard", "%" PRIu64 " of keyspace %" PRIu32, shard->id, range.keyspace);
    columns_bytes(out, "start:key|-", NULL, range.start);
    columns_bytes(out, "end:key|-", NULL, range.unbounded ? SLICE_EMPTY : range.end);
    columns_cell(out, "epochs", "range %" PRIu64 ", members %" PRIu64, shard->epoch,
                 shard->config_epoch);
    describe_leader(out, self);
}

static void print_recovery(struct cli *cli, const Lightcone__V1__ShardRecovery *recovery) {
    char text[TEXT_SIZE];
    if (recovery == NULL) { return; }
    (void)fprintf(cli->out,
                  "recovered unsafely at %s (%s), from entry %" PRIu64 " of node %" PRIu32 ": %s\n",
                  text_format_timestamp(recovery->since, text), recovery->by, recovery->last_index,
                  recovery->survivor, recovery->reason);
}

// The order that is under way, and how far the leader is with it.
static void print_operation(struct cli *cli, const struct showing *self) {
    const Lightcone__V1__Shard *shard = self->show->shard;
    const Lightcone__V1__ShardMembers *members = self->show->members;
    if (shard->n_targets > 0) {
        (void)fprintf(cli->out, "target:");
        for (size_t i = 0; i < shard->n_targets; i++) {
            bool votes = shard->targets[i]->role == LIGHTCONE__V1__REPLICA_ROLE__REPLICA_ROLE_VOTER;
            (void)fprintf(cli->out, " %" PRIu32 "%s", shard->targets[i]->node,
                          votes ? "" : " (learner)");
        }
        (void)fputc('\n', cli->out);
    }
    if (members != NULL && members->text[0] != '\0') {
        char text[TEXT_SIZE];
        (void)fprintf(cli->out, "step: %s for %s: %s\n", members->step,
                      units_format_duration(members->waited_ms * UINT64_C(1000000), text),
                      members->text);
    } else if (shard->n_targets > 0) {
        (void)fprintf(cli->out, "step: waiting for the shard's leader\n");
    }
}

// The members as the leader has them; as the catalogue knows them when no leader answered, and then
// their JSON is null.
static json_t *describe_members(struct columns *out, const struct showing *self) {
    const Lightcone__V1__ShardMembers *members = self->show->members;
    if (members == NULL) {
        for (size_t i = 0; i < self->show->shard->n_replicas; i++) {
            admin_json_describe(columns_row(out), &self->show->shard->replicas[i]->base);
        }
        return json_null();
    }
    for (size_t i = 0; i < members->n_members; i++) {
        admin_json_describe(columns_row(out), &members->members[i]->replica->base);
        columns_fields(out, members->members[i], "match[MATCH] lag[LAG]");
    }
    json_t *object = json_of(members, "leader config_epoch committed_epoch");
    cli_json_set(object, "members", columns_json(out));
    return json_fields(object, members, "step text waited_ms");
}

static void describe_health(struct columns *out, const Lightcone__V1__ReplicaStatus *replica) {
    const char *health = admin_json_health(replica->health);
    cli_json_string(out->json, "health", health);
    health = admin_json_display_name(health);
    if (replica->snapshot_in != 0 && replica->snapshot_in_total > 0) {
        columns_cell(out, "HEALTH", "%s, snapshot %" PRIu64 " %%", health,
                     100 * replica->snapshot_in_bytes / replica->snapshot_in_total);
    } else {
        columns_cell(out, "HEALTH", "%s%s", health, replica->snapshot_in != 0 ? ", snapshot" : "");
    }
}

static void describe_replica(struct columns *out, const Lightcone__V1__ReplicaStatus *replica,
                             uint64_t hlc) {
    columns_fields(out, replica, "node[NODE] reachable");
    if (replica->reachable == 0) {
        columns_cell(out, "ROLE", "unreachable");
        return;
    }
    columns_fields(out, replica,
                   "role[ROLE] term[TERM] leader last[LAST] durable[DURABLE] commit[COMMIT] "
                   "applied[APPLIED] trim[TRUNCATED] closed:time[CLOSED]");
    if (replica->closed == 0) {
        cli_json_u64(out->json, "closed_age_us", 0);
    } else {
        columns_number(out, "AGE:us", "closed_age_us", age_us(hlc, replica->closed));
    }
    columns_text(out, "REASON", "closed_held_by", hold_text(replica->closed_hold));
    columns_fields(
        out, replica,
        "ceiling:time[CEILING] lease_remaining_us pending[PENDING] incarnation config_epoch");
    describe_health(out, replica);
    columns_fields(
        out, replica,
        "snapshot_in snapshot_in_bytes snapshot_in_total snapshots_out digest_index digest");
}

static void show(struct cli *cli, const struct showing *self) {
    struct columns *out = columns_row(columns_create(cli));
    struct columns *members = columns_create(cli);
    struct columns *replicas = columns_create(cli);
    for (size_t i = 0; i < self->show->n_replicas; i++) {
        describe_replica(columns_row(replicas), self->show->replicas[i], self->hlc);
    }
    describe_shard(out, self);
    cli_json_set(out->json, "replicas", columns_json(replicas));
    cli_json_set(out->json, "members", describe_members(members, self));
    columns_fields(out, self->show, "recovery?");
    if (self->space != NULL) { cli_json_set(out->json, "space", retain_json(self->space)); }
    cli_json_timestamp(out->json, "hlc", self->hlc);
    out->elastic = true;
    columns_show_record(out);
    if (cli->format == CLI_JSON) { return; }
    print_recovery(cli, self->show->recovery);
    columns_print_below(members, ">MEMBER, ROLE, >INCARNATION, >MATCH, >LAG");
    print_operation(cli, self);
    columns_print_below(
        replicas,
        ">NODE, ROLE, >TERM, >LAST, >DURABLE, >COMMIT, >APPLIED, >TRUNCATED, >PENDING, HEALTH");
    columns_print_below(replicas, ">NODE, CLOSED, >AGE, REASON, CEILING");
    if (self->space != NULL) {
        (void)fputc('\n', cli->out);
        retain_print(cli, self->space);
    }
}

// --- Asking

// A shard without a leader is shown all the same, and at once.
static void ask_space(const struct session *session, struct showing *out) {
    enum { PATIENCE_MS = 1000 };
    const struct admin_json_range range = admin_json_range_of(out->show->shard);
    Lightcone__V1__ShardRetainRequest request = LIGHTCONE__V1__SHARD_RETAIN_REQUEST__INIT;
    request.keyspace_id = range.keyspace;
    request.key = (ProtobufCBinaryData){range.start.size, (uint8_t *)range.start.data};
    for (size_t i = 0; i < out->show->n_replicas && range.keyspace != 0; i++) {
        if (out->show->replicas[i]->role == LIGHTCONE__V1__RAFT_ROLE__RAFT_ROLE_LEADER) {
            out->space = CALL(session, ShardRetain, &request, NULL, .timeout_ms = PATIENCE_MS);
            return;
        }
    }
}

static enum cli_exit run(struct cli *cli) {
    static const char hint[] = "lightcone shard list";
    Lightcone__V1__ShardShowRequest request = LIGHTCONE__V1__SHARD_SHOW_REQUEST__INIT;
    const enum cli_exit exit = session_number(cli, 0, "SHARD", UINT64_MAX - 1, &request.shard);
    if (exit != CLI_OK) { return exit; }
    struct showing showing = {.show = ASK(cli, ShardShow, &request, hint)};
    if (showing.show == NULL) { return cli->failure; }
    if (!args_flag(&cli->args, "frontiers")) { ask_space(cli->session, &showing); }
    const Lightcone__V1__ClusterStatusResponse *status = ASK(cli, ClusterStatus, NULL, hint);
    if (status == NULL) { return cli->failure; }
    showing.hlc = status->hlc;
    show(cli, &showing);
    return CLI_OK;
}

static const struct args_option options[] = {
    {.name = "frontiers",
     .kind = ARGS_FLAG,
     .help = "omit disk usage, because querying it wakes an idle shard"},
};

const struct cli_command commands_shard_show = {
    .noun = "shard",
    .verb = "show",
    .operands = "SHARD",
    .summary = "show a shard's members, replication and disk usage",
    .details =
        "MATCH is the last log index known to match the leader's, and LAG is the number of entries "
        "that the member lacks. An INCARNATION other than 1 means that the replica was added "
        "later. LAST, DURABLE, COMMIT, APPLIED and TRUNCATED are log indexes. Under HEALTH, "
        "`ok` is `whole` in JSON, `hollow` means empty and waiting for a snapshot, and `outrun` "
        "means behind the truncated log. A `damaged` replica has lost log entries and does not "
        "vote. CLOSED is the closed timestamp: nothing can commit at or below it. AGE is how far "
        "it lags the cluster's clock, and REASON says why. No timestamp above CEILING is "
        "served or assigned. The last lines show disk usage on the leader.",
    .examples = "  lightcone shard show 16\n"
                "  watch -n1 lightcone shard show 16 --frontiers\n",
    .options = {options, sizeof(options) / sizeof(options[0])},
    .operand_min = 1,
    .operand_max = 1,
    .run = run,
};

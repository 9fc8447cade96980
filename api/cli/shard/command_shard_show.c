// SPDX-License-Identifier: Apache-2.0
// Frontiers side by side. The ages of closed timestamps are taken against the cluster's clock, as
// the node that answers sees it, not against this machine's.
#include "api/toolkit/base/cli.h"
#include "api/toolkit/base/key.h"
#include "api/toolkit/base/text.h"
#include "api/toolkit/session/admin_json.h"
#include "api/toolkit/session/call.h"
#include "api/toolkit/session/json_fields.h"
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

// --- JSON

static json_t *replica_json(const Lightcone__V1__ReplicaStatus *replica, uint64_t hlc) {
    json_t *object = json_of(replica, "node reachable");
    if (replica->reachable == 0) { return object; }
    (void)json_fields(object, replica,
                      "role term leader last durable commit applied trim closed:time");
    cli_json_u64(object, "closed_age_us", replica->closed == 0 ? 0 : age_us(hlc, replica->closed));
    cli_json_string(object, "closed_held_by", hold_text(replica->closed_hold));
    (void)json_fields(object, replica,
                      "ceiling:time lease_remaining_us pending incarnation config_epoch");
    cli_json_string(object, "health", admin_json_health(replica->health));
    return json_fields(
        object, replica,
        "snapshot_in snapshot_in_bytes snapshot_in_total snapshots_out digest_index digest");
}

// null when no leader answered.
static json_t *members_json(const Lightcone__V1__ShardMembers *members) {
    if (members == NULL) { return json_null(); }
    json_t *object = json_of(members, "leader config_epoch committed_epoch");
    json_t *list = cli_json_array(object, "members");
    for (size_t i = 0; i < members->n_members; i++) {
        json_t *member = admin_json_replica(members->members[i]->replica);
        (void)json_array_append_new(list, json_fields(member, members->members[i], "match lag"));
    }
    return json_fields(object, members, "step text waited_ms");
}

static void print_json(struct cli *cli, const struct showing *self) {
    json_t *replicas = json_array();
    for (size_t i = 0; i < self->show->n_replicas; i++) {
        (void)json_array_append_new(replicas, replica_json(self->show->replicas[i], self->hlc));
    }
    json_t *object = shard_order_json(self->show->shard);
    (void)json_object_set_new(object, "replicas", replicas);
    (void)json_object_set_new(object, "members", members_json(self->show->members));
    (void)json_fields(object, self->show, "recovery?");
    if (self->space != NULL) {
        (void)json_object_set_new(object, "space", retain_json(self->space));
    }
    cli_json_timestamp(object, "hlc", self->hlc);
    cli_print_json(cli, object);
}

// --- Tables

static void add_key(const struct cli *cli, struct table *table, const char *name, struct slice key,
                    bool edge) {
    table_cell(table, "%s", name);
    if (edge) {
        table_cell(table, "-");
    } else {
        key_add_cell(cli, table, key);
    }
}

// Returns how long the lease still lasts; 0 = no replica holds one.
static uint64_t lease_us(const struct showing *self) {
    uint64_t longest = 0;
    for (size_t i = 0; i < self->show->n_replicas; i++) {
        uint64_t remaining = self->show->replicas[i]->lease_remaining_us;
        longest = remaining > longest ? remaining : longest;
    }
    return longest;
}

static void add_leader(struct table *table, const struct showing *self) {
    const Lightcone__V1__Shard *shard = self->show->shard;
    char text[TEXT_SIZE];
    table_cell(table, "leader");
    if (shard->leader == 0) {
        table_cell(table, "unknown");
    } else if (lease_us(self) > UINT32_MAX) {  // a group of one needs no renewal
        table_cell(table, "node %" PRIu32 ", term %" PRIu64 ", lease does not expire",
                   shard->leader, shard->term);
    } else {
        uint64_t lease = lease_us(self);
        table_cell(table, "node %" PRIu32 ", term %" PRIu64 ", %s%s", shard->leader, shard->term,
                   lease == 0 ? "no lease" : "lease for ",
                   lease == 0 ? "" : units_format_duration(lease * 1000, text));
    }
}

static void print_shard(struct cli *cli, const struct showing *self) {
    const Lightcone__V1__Shard *shard = self->show->shard;
    static const struct table_column columns[] = {{.title = "FIELD"},
                                                  {.title = "VALUE", .elastic = true}};
    struct admin_json_range range = admin_json_range_of(shard);
    struct table table;
    table_init(&table, columns, 2);
    TABLE_FIELD(&table, "shard", "%" PRIu64 " of keyspace %" PRIu32, shard->id, range.keyspace);
    add_key(cli, &table, "start", range.start, range.start.size == 0);
    add_key(cli, &table, "end", range.end, range.unbounded);
    TABLE_FIELD(&table, "epochs", "range %" PRIu64 ", members %" PRIu64, shard->epoch,
                shard->config_epoch);
    add_leader(&table, self);
    table_print_fields(&table, cli->out, cli_style(cli));
    table_deinit(&table);
    const Lightcone__V1__ShardRecovery *recovery = self->show->recovery;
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

// The members as the leader has them; as the catalogue knows them when no leader answered.
static void print_members(struct cli *cli, const struct showing *self) {
    static const struct table_column columns[] = {
        {.title = "MEMBER", .right = true},      {.title = "ROLE"},
        {.title = "INCARNATION", .right = true}, {.title = "MATCH", .right = true},
        {.title = "LAG", .right = true},
    };
    const Lightcone__V1__ShardMembers *members = self->show->members;
    struct table table;
    table_init(&table, columns, sizeof(columns) / sizeof(columns[0]));
    size_t count = members != NULL ? members->n_members : self->show->shard->n_replicas;
    for (size_t i = 0; i < count; i++) {
        const Lightcone__V1__ShardReplica *replica =
            members != NULL ? members->members[i]->replica : self->show->shard->replicas[i];
        table_cell(&table, "%" PRIu32, replica->node);
        table_cell(&table, "%s%s", admin_json_replica_role(replica->role),
                   replica->outgoing != 0 ? ", was voter" : "");
        table_cell(&table, "%" PRIu64, replica->incarnation);
        if (members != NULL) {
            table_cell(&table, "%" PRIu64, members->members[i]->match);
            table_cell(&table, "%" PRIu64, members->members[i]->lag);
        } else {
            table_cell(&table, "-");
            table_cell(&table, "-");
        }
    }
    cli_print_table(cli, &table);
    print_operation(cli, self);
}

static void add_health(struct table *table, const Lightcone__V1__ReplicaStatus *replica) {
    const char *health = admin_json_health(replica->health);
    if (replica->health == LIGHTCONE__V1__REPLICA_HEALTH__REPLICA_HEALTH_WHOLE) { health = "ok"; }
    if (replica->snapshot_in != 0 && replica->snapshot_in_total > 0) {
        table_cell(table, "%s, snapshot %" PRIu64 " %%", health,
                   100 * replica->snapshot_in_bytes / replica->snapshot_in_total);
    } else {
        table_cell(table, "%s%s", health, replica->snapshot_in != 0 ? ", snapshot" : "");
    }
}

static void add_replica(struct table *table, const Lightcone__V1__ReplicaStatus *replica) {
    table_cell(table, "%" PRIu32, replica->node);
    if (replica->reachable == 0) {
        table_cell(table, "unreachable");
        for (int i = 0; i < 8; i++) {
            table_cell(table, "-");
        }
        return;
    }
    table_cell(table, "%s", admin_json_raft_role(replica->role));
    table_cell(table, "%" PRIu64, replica->term);
    table_cell(table, "%" PRIu64, replica->last);
    table_cell(table, "%" PRIu64, replica->durable);
    table_cell(table, "%" PRIu64, replica->commit);
    table_cell(table, "%" PRIu64, replica->applied);
    table_cell(table, "%" PRIu64, replica->trim);
    table_cell(table, "%" PRIu64, replica->pending);
    add_health(table, replica);
}

static void print_replicas(struct cli *cli, const struct showing *self) {
    static const struct table_column columns[] = {
        {.title = "NODE", .right = true},    {.title = "ROLE"},
        {.title = "TERM", .right = true},    {.title = "LAST", .right = true},
        {.title = "DURABLE", .right = true}, {.title = "COMMIT", .right = true},
        {.title = "APPLIED", .right = true}, {.title = "TRUNCATED", .right = true},
        {.title = "PENDING", .right = true}, {.title = "HEALTH"},
    };
    struct table table;
    table_init(&table, columns, sizeof(columns) / sizeof(columns[0]));
    for (size_t i = 0; i < self->show->n_replicas; i++) {
        add_replica(&table, self->show->replicas[i]);
    }
    cli_print_table(cli, &table);
}

static void print_times(struct cli *cli, const struct showing *self) {
    static const struct table_column columns[] = {
        {.title = "NODE", .right = true},
        {.title = "CLOSED"},
        {.title = "AGE", .right = true},
        {.title = "REASON"},
        {.title = "CEILING"},
    };
    char text[TEXT_SIZE];
    struct table table;
    table_init(&table, columns, sizeof(columns) / sizeof(columns[0]));
    for (size_t i = 0; i < self->show->n_replicas; i++) {
        const Lightcone__V1__ReplicaStatus *replica = self->show->replicas[i];
        table_cell(&table, "%" PRIu32, replica->node);
        table_cell(&table, "%s", text_format_timestamp(replica->closed, text));
        uint64_t age = age_us(self->hlc, replica->closed);
        table_cell(&table, "%s",
                   replica->closed == 0 ? "-" : units_format_duration(age * 1000, text));
        table_cell(&table, "%s", hold_text(replica->closed_hold));
        table_cell(&table, "%s", text_format_timestamp(replica->ceiling, text));
    }
    cli_print_table(cli, &table);
}

static void print_tables(struct cli *cli, const struct showing *self) {
    print_shard(cli, self);
    (void)fputc('\n', cli->out);
    print_members(cli, self);
    (void)fputc('\n', cli->out);
    print_replicas(cli, self);
    (void)fputc('\n', cli->out);
    print_times(cli, self);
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
    (cli->format == CLI_JSON ? print_json : print_tables)(cli, &showing);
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

// SPDX-License-Identifier: Apache-2.0
// Every method of etcd's v3 API, for both ports.
#include "api/etcd/core/etcd.h"
#include "api/etcd/etcd_server_internal.h"

#include <string.h>

#define PB       "/etcdserverpb."
#define LOCK     "/v3lockpb.Lock/"
#define ELECTION "/v3electionpb.Election/"

// A call that can last ends when a key that it has used is no longer granted.
#define ROW(path, json_path, access, effect, kind, request, response, handler)              \
    {                                                                                       \
        {path, PROTO_ACCESS_##access, PROTO_##effect, ETCD_##kind >= ETCD_WAIT}, json_path, \
            &etcdpb__##request##__descriptor, &etcdpb__##response##_response__descriptor,   \
            ETCD_##kind, handler                                                            \
    }

// clang-format off
const struct etcd_method ETCD__METHODS[] = {
    ROW(PB "KV/Range", "kv/range", DATA, READS, UNARY,
        range_request, range, .call = etcd_kv_range),
    ROW(PB "KV/Put", "kv/put", DATA, COMMITS, UNARY,
        put_request, put, .call = etcd_kv_put),
    ROW(PB "KV/DeleteRange", "kv/deleterange", DATA, COMMITS, UNARY,
        delete_range_request, delete_range, .call = etcd_kv_delete_range),
    ROW(PB "KV/Txn", "kv/txn", DATA, COMMITS, UNARY,
        txn_request, txn, .call = etcd_kv_txn),
    ROW(PB "KV/Compact", "kv/compaction", DATA, COMMITS, UNARY,
        compaction_request, header, .call = etcd_kv_compact),
    ROW(PB "Watch/Watch", "watch", DATA, READS, BIDI_STREAM,
        watch_request, watch, .stream = &etcd_watch_method),
    ROW(PB "Lease/LeaseGrant", "lease/grant", DATA, COMMITS, UNARY,
        lease_grant_request, lease_grant, .call = etcd_lease_grant),
    ROW(PB "Lease/LeaseRevoke", "lease/revoke", DATA, COMMITS, UNARY,
        lease_revoke_request, header, .call = etcd_lease_revoke),
    ROW(PB "Lease/LeaseKeepAlive", "lease/keepalive", DATA, COMMITS, BIDI_STREAM,
        lease_keep_alive_request, lease_keep_alive, .stream = &etcd_lease_keep_alive),
    ROW(PB "Lease/LeaseTimeToLive", "lease/timetolive", DATA, READS, UNARY,
        lease_time_to_live_request, lease_time_to_live, .call = etcd_lease_time_to_live),
    ROW(PB "Lease/LeaseLeases", "lease/leases", DATA, READS, UNARY,
        empty, lease_leases, .call = etcd_lease_leases),
    ROW(LOCK "Lock", "lock/lock", DATA, COMMITS, WAIT,
        lock_request, lock, .call = etcd_lock),
    ROW(LOCK "Unlock", "lock/unlock", DATA, COMMITS, UNARY,
        unlock_request, header, .call = etcd_unlock),
    ROW(ELECTION "Campaign", "election/campaign", DATA, COMMITS, WAIT,
        campaign_request, campaign, .call = etcd_election_campaign),
    ROW(ELECTION "Proclaim", "election/proclaim", DATA, COMMITS, UNARY,
        proclaim_request, header, .call = etcd_election_proclaim),
    ROW(ELECTION "Leader", "election/leader", DATA, READS, UNARY,
        leader_request, leader, .call = etcd_election_leader),
    ROW(ELECTION "Observe", "election/observe", DATA, READS, SERVER_STREAM,
        leader_request, leader, .stream = &etcd_election_observe),
    ROW(ELECTION "Resign", "election/resign", DATA, COMMITS, UNARY,
        resign_request, header, .call = etcd_election_resign),
    // Patroni lists the members before it authenticates.
    ROW(PB "Cluster/MemberList", "cluster/member/list", PUBLIC, READS, LOCAL,
        member_list_request, member_list, .call = etcd__member_list),
    ROW(PB "Maintenance/Status", "maintenance/status", USER, READS, UNARY,
        empty, status, .call = etcd__status),
    ROW(PB "Maintenance/Alarm", "maintenance/alarm", USER, READS, LOCAL,
        alarm_request, header, .call = etcd__alarm),
    ROW(PB "Maintenance/Defragment", "maintenance/defragment", USER, READS, LOCAL,
        empty, header, .call = etcd__defragment),
    ROW(PB "Auth/Authenticate", "auth/authenticate", PUBLIC, READS, LOCAL,
        authenticate_request, authenticate, .call = etcd__authenticate),
    ROW(PB "Auth/AuthStatus", "auth/status", PUBLIC, READS, LOCAL,
        empty, auth_status, .call = etcd__auth_status),
    ROW(ETCD_HEALTH_PATH, NULL, PUBLIC, READS, UNARY,
        empty, header, .call = etcd__health),
};
// clang-format on
const uint32_t ETCD__METHOD_COUNT = sizeof(ETCD__METHODS) / sizeof(ETCD__METHODS[0]);

#define INSTEAD(advice) "lightcone: this etcd call is not supported; " advice

// The paths are prefixes.
static const struct {
    const char *path;
    const char *json_path;
    const char *advice;
} UNSUPPORTED[] = {
    {PB "Auth/AuthEnable", "auth/enable",
     INSTEAD("set tls.dir, and run `lightcone cluster settings auth=on`")},
    {PB "Auth/AuthDisable", "auth/disable", INSTEAD("use `lightcone cluster settings auth=log`")},
    {PB "Auth/User", "auth/user/",
     INSTEAD("manage users with `lightcone token` and `lightcone grant`")},
    {PB "Auth/Role", "auth/role/", INSTEAD("manage permissions with `lightcone grant`")},
    {PB "Cluster/MemberAdd", "cluster/member/add",
     INSTEAD("start a node with the `join` setting, and check `lightcone node list`")},
    {PB "Cluster/MemberRemove", "cluster/member/remove",
     INSTEAD("use `lightcone node decommission`")},
    {PB "Cluster/MemberUpdate", "cluster/member/update",
     INSTEAD("restart the node with new `advertise` settings, and check `lightcone node list`")},
    {PB "Cluster/MemberPromote", "cluster/member/promote",
     INSTEAD("new replicas are promoted automatically, as `lightcone op list` shows")},
    {PB "Maintenance/Hash", "maintenance/hash", INSTEAD("use `lightcone kv checksum`")},
    {PB "Maintenance/Snapshot", "maintenance/snapshot", INSTEAD("use `lightcone backup create`")},
    {PB "Maintenance/MoveLeader", "maintenance/transfer-leadership",
     INSTEAD("use `lightcone shard transfer-leader` or `lightcone node drain`")},
    {PB "Maintenance/Downgrade", "maintenance/downgrade",
     INSTEAD("nodes can return to the previous release until `lightcone cluster upgrade`")},
    {"/lightcone.v1.", NULL, "this port serves etcd's API; use the address in listen.rpc"},
};

const struct etcd_method *etcd__method(const char *path) {
    for (uint32_t i = 0; i < ETCD__METHOD_COUNT; i++) {
        if (strcmp(ETCD__METHODS[i].rule.path, path) == 0) { return &ETCD__METHODS[i]; }
    }
    return NULL;
}

const struct etcd_method *etcd__json_method(const char *json_path) {
    if (strstr(json_path, "kv/lease/") == json_path) { json_path += strlen("kv/"); }
    for (uint32_t i = 0; i < ETCD__METHOD_COUNT; i++) {
        const struct etcd_method *method = &ETCD__METHODS[i];
        if (method->json_path != NULL && strcmp(method->json_path, json_path) == 0) {
            return method;
        }
    }
    return NULL;
}

const char *etcd__advice(struct slice path) {
    for (size_t i = 0; i < sizeof(UNSUPPORTED) / sizeof(UNSUPPORTED[0]); i++) {
        const char *json_path = UNSUPPORTED[i].json_path;
        if (slice_has_prefix(path, slice_from_string(UNSUPPORTED[i].path)) ||
            (json_path != NULL && slice_has_prefix(path, slice_from_string(json_path)))) {
            return UNSUPPORTED[i].advice;
        }
    }
    return NULL;
}

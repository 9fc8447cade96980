// SPDX-License-Identifier: Apache-2.0
// Written by api/clients/generate from api/proto/lightcone.proto. Do not edit.
module.exports = `
syntax = "proto3";
package lightcone.v1;
option go_package = "lightcone/v1;lightconev1";
service Data {
  rpc Read(ReadRequest) returns (ReadResponse);
  rpc Scan(ScanRequest) returns (stream ScanResponse);
  rpc Count(CountRequest) returns (CountResponse);
  rpc Commit(CommitRequest) returns (CommitResponse);
  rpc TxnStatus(TxnStatusRequest) returns (TxnStatusResponse);
  rpc Batch(stream BatchRequest) returns (stream BatchResponse);
  rpc Transact(stream TransactRequest) returns (stream TransactResponse);
  rpc Watch(WatchRequest) returns (stream WatchResponse);
  rpc Hello(HelloRequest) returns (HelloResponse);
  rpc Acquire(AcquireRequest) returns (AcquireResponse);
  rpc Observe(ObserveRequest) returns (stream ObserveResponse);
}
message HelloRequest {}
message HelloResponse {
  bytes cluster_id = 1;
  uint32 node = 2;
  bool serving = 3;
  string region = 4;
}
enum CertificateMethod {
  CERTIFICATE_METHOD_UNSPECIFIED = 0;
  CERTIFICATE_METHOD_LEASE = 1;
  CERTIFICATE_METHOD_READ_INDEX = 2;
  CERTIFICATE_METHOD_LOG = 3;
  CERTIFICATE_METHOD_CLOSED = 4;
  CERTIFICATE_METHOD_APPLIED = 5;
}
message Certificate {
  CertificateMethod method = 1;
  uint64 shard = 2;
  uint64 config_epoch = 3;
  uint64 term = 4;
  uint64 index = 5;
  fixed64 timestamp = 6;
  fixed64 closed = 7;
  uint64 age_us = 8;
}
message ResponseHeader {
  fixed64 hlc = 1;
  Certificate certificate = 2;
  uint32 served_by = 3;
  string warning = 4;
}
enum Consistency {
  CONSISTENCY_STRONG = 0;
  CONSISTENCY_STRONG_READ_INDEX = 1;
  CONSISTENCY_STRICT = 2;
  CONSISTENCY_SESSION = 3;
  CONSISTENCY_BOUNDED = 4;
  CONSISTENCY_AT = 5;
  CONSISTENCY_ANY = 6;
}
message ReadRequest {
  string keyspace = 1;
  uint32 keyspace_id = 2;
  repeated bytes keys = 3;
  Consistency consistency = 4;
  fixed64 at_least = 5;
  fixed64 hlc = 6;
  fixed64 at = 7;
  uint64 max_staleness_us = 8;
  bool ignore_fence = 15;
  bool partial = 16;
  uint32 shard_timeout_ms = 17;
  bool raw = 21;
}
message ReadRow {
  bool found = 1;
  bytes value = 2;
  fixed64 version = 3;
  fixed64 expires_at = 4;
  MergeType type = 5;
  bool missing = 6;
  repeated OtherValue others = 9;
}
message OtherValue {
  bytes value = 1;
  MergeType type = 2;
  string home = 3;
  fixed64 timestamp = 4;
}
message MissingRange {
  bytes start = 1;
  bytes end = 2;
  uint64 shard = 3;
  string status = 4;
  string message = 5;
}
message ReadResponse {
  ResponseHeader header = 1;
  repeated ReadRow rows = 2;
  repeated MissingRange missing = 3;
}
message WatchRequest {
  string keyspace = 1;
  uint32 keyspace_id = 2;
  bytes start = 3;
  bytes end = 4;
  fixed64 after = 5;
  bool old_values = 6;
  uint32 resolved_interval_ms = 7;
  bool types = 8;
  bool expirations = 9;
  bool atomic_restores = 10;
  bool allow_deleted = 11;
  bool home_state = 12;
  bool cursors = 13;
  bytes cursor = 14;
  bool initial = 15;
  bool oldest = 17;
  bool raw = 21;
  bool writers = 22;
}
message Change {
  bytes key = 1;
  fixed64 timestamp = 2;
  bool deleted = 3;
  bytes value = 4;
  ReadRow old = 5;
  fixed64 expires_at = 6;
  MergeType type = 7;
  bool expired = 8;
  repeated OtherValue others = 9;
  bool stock = 10;
  bytes home_state = 11;
  repeated Writer writers = 12;
}
message Writer {
  bytes txn_id = 1;
  string user = 2;
  string note = 3;
}
message WatchResponse {
  repeated Change changes = 1;
  fixed64 resolved = 2;
  bool expirations = 3;
  bytes cursor = 4;
  bool reset = 5;
}
message LockHolder {
  string owner = 1;
  bytes text = 2;
  fixed64 expires_at = 3;
}
message AcquireRequest {
  string keyspace = 1;
  uint32 keyspace_id = 2;
  bytes key = 3;
  bytes owner = 4;
  bytes text = 5;
  uint64 ttl_ms = 6;
  uint32 wait_ms = 7;
  bytes txn_id = 8;
  fixed64 hlc = 9;
  string note = 22;
}
message AcquireResponse {
  ResponseHeader header = 1;
  fixed64 token = 2;
  bytes value = 3;
  LockHolder holder = 4;
}
message ObserveRequest {
  string keyspace = 1;
  uint32 keyspace_id = 2;
  bytes key = 3;
  fixed64 hlc = 4;
}
message ObserveResponse {
  ResponseHeader header = 1;
  LockHolder holder = 2;
}
message ScanRequest {
  string keyspace = 1;
  uint32 keyspace_id = 2;
  bytes start = 3;
  bytes end = 4;
  uint64 limit = 5;
  uint32 page_rows = 6;
  bool reverse = 7;
  bool keys_only = 8;
  Consistency consistency = 9;
  fixed64 at_least = 10;
  fixed64 hlc = 11;
  fixed64 at = 12;
  uint64 max_staleness_us = 13;
  bool one_snapshot = 14;
  bool ignore_fence = 15;
  bool partial = 16;
  uint32 shard_timeout_ms = 17;
  bytes partial_token = 18;
  bool home_state = 19;
  bytes cursor = 20;
  bool raw = 21;
  bool ends_at_limit = 22;
}
message CountRequest {
  string keyspace = 1;
  uint32 keyspace_id = 2;
  bytes start = 3;
  bytes end = 4;
  reserved 5 to 8, 14, 16 to 20, 22;
  Consistency consistency = 9;
  fixed64 at_least = 10;
  fixed64 hlc = 11;
  fixed64 at = 12;
  uint64 max_staleness_us = 13;
  bool ignore_fence = 15;
}
message CountResponse {
  ResponseHeader header = 1;
  uint64 count = 2;
}
message ScanRow {
  bytes key = 1;
  bytes value = 2;
  fixed64 version = 3;
  MergeType type = 4;
  fixed64 expires_at = 5;
  repeated OtherValue others = 9;
  bool stock = 10;
  bytes home_state = 11;
}
message ScanResponse {
  ResponseHeader header = 1;
  repeated ScanRow rows = 2;
  bool more = 3;
  bytes resume = 4;
  MissingRange missing = 5;
  bytes partial_token = 6;
  bytes cursor = 7;
}
message Condition {
  bytes key = 1;
  oneof test {
    bool exists = 2;
    bool absent = 3;
    bytes value_equals = 4;
    fixed64 version_equals = 5;
    fixed64 timestamp_at_most = 6;
    fixed64 commit_before = 7;
  }
}
message Put {
  bytes key = 1;
  bytes value = 2;
}
message PutExpiring {
  bytes key = 1;
  bytes value = 2;
  oneof end {
    uint64 ttl_ms = 3;
    fixed64 expires_at = 4;
  }
}
message Delete {
  bytes key = 1;
}
message DeleteRange {
  bytes start = 1;
  bytes end = 2;
}
enum MergeType {
  MERGE_TYPE_UNSPECIFIED = 0;
  MERGE_TYPE_COUNTER = 1;
  MERGE_TYPE_GROW_COUNTER = 2;
  MERGE_TYPE_GROW_SET = 3;
  MERGE_TYPE_SET = 4;
  MERGE_TYPE_REGISTER = 5;
  MERGE_TYPE_RECORD = 6;
}
message MergeBound {
  sint64 value = 1;
}
message Merge {
  bytes key = 1;
  MergeType type = 2;
  sint64 amount = 3;
  MergeBound min = 4;
  MergeBound max = 5;
  bytes element = 6;
  bool remove = 7;
}
message Increment {
  bytes key = 1;
  sint64 amount = 2;
  MergeBound min = 3;
  MergeBound max = 4;
  uint64 ttl_ms = 5;
  bool returns_value = 6;
}
message CounterValue {
  bytes key = 1;
  sint64 value = 2;
  fixed64 expires_at = 3;
}
message Assign {
  bytes key = 1;
  MergeType type = 2;
  reserved 3 to 5, 7;
  bytes value = 6;
}
message AssignExpiring {
  bytes key = 1;
  MergeType type = 2;
  oneof end {
    uint64 ttl_ms = 3;
    fixed64 expires_at = 4;
  }
  bytes value = 6;
}
message Effect {
  string topic = 1;
  bytes key = 2;
  bytes payload = 3;
  map<string, string> headers = 4;
  fixed64 not_before = 5;
}
message EffectRef {
  string topic = 1;
  bytes key = 2;
  string position = 3;
}
message Mutation {
  oneof kind {
    Put put = 1;
    Delete delete = 2;
    DeleteRange delete_range = 3;
    Merge merge = 4;
    Effect emit = 5;
    EffectRef consume = 6;
    Assign assign = 7;
    PutExpiring put_expiring = 8;
    Increment increment = 9;
    AssignExpiring assign_expiring = 10;
  }
}
message ReadSpan {
  bytes start = 1;
  bytes end = 2;
}
message CommitRequest {
  string keyspace = 1;
  uint32 keyspace_id = 2;
  bytes txn_id = 3;
  repeated Condition conditions = 4;
  repeated Mutation mutations = 5;
  fixed64 hlc = 6;
  repeated ReadSpan reads = 7;
  fixed64 snapshot = 8;
  uint32 restore = 9;
  fixed64 run = 10;
  bool settle = 11;
  bool in_order = 12;
  bool raw = 21;
  string note = 22;
}
enum CommitResult {
  COMMIT_RESULT_UNSPECIFIED = 0;
  COMMIT_RESULT_COMMITTED = 1;
  COMMIT_RESULT_CONDITION_FAILED = 2;
  COMMIT_RESULT_REFUSED = 3;
  COMMIT_RESULT_ABORTED = 4;
}
message CommitResponse {
  ResponseHeader header = 1;
  bytes txn_id = 2;
  CommitResult result = 3;
  fixed64 timestamp = 4;
  uint32 failed_condition = 5;
  repeated CounterValue counters = 6;
  bytes failed_key = 7;
  uint64 stock_elsewhere = 8;
}
message TxnStatusRequest {
  string keyspace = 1;
  uint32 keyspace_id = 2;
  bytes txn_id = 3;
  bytes key = 4;
  fixed64 hlc = 5;
  bool settle = 6;
}
message TxnStatusResponse {
  ResponseHeader header = 1;
  bool known = 2;
  CommitResult result = 3;
  fixed64 timestamp = 4;
  uint32 failed_condition = 5;
  bool pending = 6;
}
message BatchItem {
  uint64 tag = 1;
  uint32 timeout_ms = 2;
  oneof request {
    ReadRequest read = 3;
    CommitRequest commit = 4;
    TxnStatusRequest txn_status = 5;
    ScanRequest scan = 6;
    BatchTransact transact = 7;
  }
  bool accepts_parts = 8;
}
message BatchTransact {
  uint64 id = 1;
  repeated TransactRequest requests = 2;
}
message BatchTransactReply {
  repeated TransactResponse responses = 1;
}
message BatchRequest {
  repeated BatchItem items = 1;
}
message BatchReply {
  uint64 tag = 1;
  oneof response {
    ErrorDetail error = 2;
    ReadResponse read = 3;
    CommitResponse commit = 4;
    TxnStatusResponse txn_status = 5;
    ScanResponse scan = 6;
    BatchTransactReply transact = 7;
    bytes part = 8;
  }
  bool more_parts = 9;
}
message BatchResponse {
  repeated BatchReply replies = 1;
  uint32 load_percent = 2;
}
message TransactBegin {
  string keyspace = 1;
  uint32 keyspace_id = 2;
  bytes txn_id = 3;
  fixed64 begin = 4;
  fixed64 snapshot = 5;
  fixed64 hlc = 6;
  bytes retry = 7;
}
message TransactGet {
  repeated bytes keys = 1;
  bool for_update = 2;
}
message TransactScan {
  bytes start = 1;
  bytes end = 2;
  uint32 limit = 3;
  bool reverse = 4;
}
message TransactWrite {
  repeated Mutation mutations = 1;
}
message TransactCommit {
  repeated Condition conditions = 1;
  repeated ScanUse used = 2;
  string note = 22;
}
message ScanUse {
  uint32 scan = 1;
  uint32 rows = 2;
}
message TransactRollback {}
message TransactRequest {
  oneof request {
    TransactBegin begin = 1;
    TransactGet get = 2;
    TransactScan scan = 3;
    TransactWrite write = 4;
    TransactCommit commit = 5;
    TransactRollback rollback = 6;
  }
}
message TransactBegun {
  bytes txn_id = 1;
  fixed64 begin = 2;
  bytes retry = 3;
}
message TransactRows {
  ResponseHeader header = 1;
  repeated ReadRow rows = 2;
  repeated ScanRow scanned = 3;
  bool more = 4;
  bytes resume = 5;
  fixed64 snapshot = 6;
}
message TransactResponse {
  oneof response {
    ErrorDetail error = 1;
    TransactBegun begun = 2;
    TransactRows rows = 3;
    uint32 written = 4;
    CommitResponse committed = 5;
    bool rolled_back = 6;
  }
}
enum Action {
  ACTION_UNSPECIFIED = 0;
  ACTION_GIVE_UP = 1;
  ACTION_SAME_NODE = 2;
  ACTION_NEXT_NODE = 3;
  ACTION_RUN_AGAIN = 4;
  ACTION_RESOLVE = 5;
  ACTION_NEW_ID = 6;
  ACTION_CHOOSE_HOME = 7;
}
message ErrorDetail {
  string status = 1;
  string field = 2;
  uint64 limit = 3;
  bytes txn_id = 4;
  uint32 leader_node = 5;
  string leader_address = 6;
  uint32 retry_after_ms = 7;
  string message = 8;
  bool retryable = 9;
  bytes key = 10;
  bytes holder = 11;
  repeated HomeRef homes = 12;
  Action action = 13;
  bytes retry = 14;
  string reason = 15;
}
message HomeRef {
  string keyspace = 1;
  uint32 keyspace_id = 2;
}
service Outbox {
  rpc Show(OutboxShowRequest) returns (OutboxShowResponse);
  rpc Subscribe(stream SubscribeRequest) returns (stream SubscribeResponse);
  rpc Tally(OutboxTallyRequest) returns (OutboxTallyResponse);
  rpc Amend(OutboxAmendRequest) returns (OutboxAmendResponse);
}
message OutboxShowRequest {
  string keyspace = 1;
  uint32 keyspace_id = 2;
  string topic = 3;
  bytes start = 4;
  bytes end = 5;
  uint32 limit = 6;
  bool ready = 7;
  bytes resume = 8;
  bool dead = 9;
}
message WaitingEffect {
  Effect effect = 1;
  string position = 2;
  string id = 3;
  fixed64 timestamp = 4;
  uint32 tries = 5;
  fixed64 buried = 6;
  string reason = 7;
}
message OutboxShowResponse {
  repeated WaitingEffect effects = 1;
  bytes resume = 2;
}
message Answer {
  EffectRef effect = 1;
  oneof outcome {
    bool done = 2;
    uint32 later_ms = 3;
    string refused = 4;
    bool working = 5;
  }
  string reason = 6;
  bool unstarted = 7;
  uint32 tries = 8;
}
message SubscribeRequest {
  string keyspace = 1;
  uint32 keyspace_id = 2;
  string topic = 3;
  uint32 room = 4;
  uint32 room_bytes = 5;
  repeated Answer answers = 6;
  bool confirm = 7;
  oneof set_received {
    uint64 received = 8;
  }
  uint32 heartbeat_ms = 9;
}
message SubscribeResponse {
  repeated WaitingEffect effects = 1;
  uint32 visibility_ms = 2;
  uint64 confirmed = 3;
  bool confirms = 4;
}
message OutboxTallyRequest {
  string keyspace = 1;
  uint32 keyspace_id = 2;
  string topic = 3;
}
message TopicTally {
  string topic = 1;
  uint64 effects = 2;
  uint64 bytes = 3;
  uint64 dead = 4;
  uint64 keys_ready = 5;
  uint64 keys_sent = 6;
  uint64 keys_parked = 7;
  uint64 keys_not_due = 8;
  uint64 oldest_age_us = 9;
  uint32 consumers = 10;
  string reason = 11;
  uint64 due_age_us = 12;
}
message OutboxTallyResponse {
  repeated TopicTally topics = 1;
}
enum Amendment {
  AMENDMENT_UNSPECIFIED = 0;
  AMENDMENT_SKIP = 1;
  AMENDMENT_BACK = 2;
  AMENDMENT_DROP = 3;
  AMENDMENT_BURY = 4;
}
message OutboxAmendRequest {
  string keyspace = 1;
  Amendment amendment = 2;
  repeated EffectRef effects = 3;
  string reason = 4;
  uint32 keyspace_id = 5;
}
message OutboxAmendResponse {
  uint32 amended = 1;
  uint32 absent = 2;
  uint32 locked = 3;
}
service Admin {
  rpc ClusterInit(ClusterInitRequest) returns (ClusterInitResponse);
  rpc ClusterStatus(ClusterStatusRequest) returns (ClusterStatusResponse);
  rpc ClusterUpgrade(ClusterUpgradeRequest) returns (ClusterUpgradeResponse);
  rpc ClusterUnsafeRecover(ClusterUnsafeRecoverRequest) returns (ClusterUnsafeRecoverResponse);
  rpc ClusterSettings(ClusterSettingsRequest) returns (ClusterSettingsResponse);
  rpc NodeList(NodeListRequest) returns (NodeListResponse);
  rpc NodeShow(NodeShowRequest) returns (NodeShowResponse);
  rpc NodeSkew(NodeSkewRequest) returns (NodeSkewResponse);
  rpc NodeLog(NodeLogRequest) returns (NodeLogResponse);
  rpc NodeInspect(NodeInspectRequest) returns (NodeInspectResponse);
  rpc NodeTrustClock(NodeTrustClockRequest) returns (NodeTrustClockResponse);
  rpc NodePurge(NodePurgeRequest) returns (NodePurgeResponse);
  rpc NodeChange(NodeChangeRequest) returns (NodeChangeResponse);
  rpc OpList(OpListRequest) returns (OpListResponse);
  rpc KeyspaceAlter(KeyspaceAlterRequest) returns (KeyspaceAlterResponse);
  rpc KeyspaceDelete(KeyspaceRetireRequest) returns (KeyspaceRetireResponse);
  rpc KeyspaceRestore(KeyspaceRetireRequest) returns (KeyspaceRetireResponse);
  rpc KeyspaceErase(KeyspaceRetireRequest) returns (KeyspaceRetireResponse);
  rpc KeyspaceFence(KeyspaceFenceRequest) returns (KeyspaceFenceResponse);
  rpc KeyspaceCreate(KeyspaceCreateRequest) returns (KeyspaceCreateResponse);
  rpc KeyspaceList(KeyspaceListRequest) returns (KeyspaceListResponse);
  rpc KeyspaceHomes(KeyspaceHomesRequest) returns (KeyspaceHomesResponse);
  rpc TopicCreate(TopicCreateRequest) returns (TopicCreateResponse);
  rpc TopicAlter(TopicAlterRequest) returns (TopicAlterResponse);
  rpc TopicDelete(TopicDeleteRequest) returns (TopicDeleteResponse);
  rpc TopicList(TopicListRequest) returns (TopicListResponse);
  rpc ShardList(ShardListRequest) returns (ShardListResponse);
  rpc ShardShow(ShardShowRequest) returns (ShardShowResponse);
  rpc ShardHeat(ShardHeatRequest) returns (ShardHeatResponse);
  rpc ShardTroubles(ShardTroublesRequest) returns (ShardTroublesResponse);
  rpc ShardPlace(ShardPlaceRequest) returns (ShardPlaceResponse);
  rpc ShardCancel(ShardCancelRequest) returns (ShardCancelResponse);
  rpc ShardUnsafeRecover(ShardUnsafeRecoverRequest) returns (ShardUnsafeRecoverResponse);
  rpc ShardSplit(ShardSplitRequest) returns (ShardSplitResponse);
  rpc ShardMerge(ShardMergeRequest) returns (ShardMergeResponse);
  rpc ShardRetain(ShardRetainRequest) returns (ShardRetainResponse);
  rpc ShardTransferLeader(ShardTransferLeaderRequest) returns (ShardTransferLeaderResponse);
  rpc TxnList(TxnListRequest) returns (TxnListResponse);
  rpc TxnWhy(TxnWhyRequest) returns (TxnWhyResponse);
  rpc TxnTrace(TxnTraceRequest) returns (TxnTraceResponse);
  rpc KeyHistory(KeyHistoryRequest) returns (KeyHistoryResponse);
  rpc NodeRescue(NodeRescueRequest) returns (NodeRescueResponse);
  rpc RecordExport(RecordExportRequest) returns (RecordExportResponse);
  rpc RecordImport(RecordImportRequest) returns (RecordImportResponse);
  rpc MapGet(MapGetRequest) returns (MapGetResponse);
  rpc GrantAdd(GrantAddRequest) returns (GrantAddResponse);
  rpc GrantRemove(GrantRemoveRequest) returns (GrantRemoveResponse);
  rpc GrantList(GrantListRequest) returns (GrantListResponse);
  rpc TokenCreate(TokenCreateRequest) returns (TokenCreateResponse);
  rpc TokenRevoke(TokenRevokeRequest) returns (TokenRevokeResponse);
  rpc TokenList(TokenListRequest) returns (TokenListResponse);
  rpc CertRevoke(CertRevokeRequest) returns (CertRevokeResponse);
  rpc RevocationList(RevocationListRequest) returns (RevocationListResponse);
  rpc WhoAmI(WhoAmIRequest) returns (WhoAmIResponse);
  rpc DevBlock(DevBlockRequest) returns (DevBlockResponse);
  rpc DevClock(DevClockRequest) returns (DevClockResponse);
}
enum NodeState {
  NODE_STATE_UNSPECIFIED = 0;
  NODE_STATE_JOINING = 1;
  NODE_STATE_LIVE = 2;
  NODE_STATE_SUSPECT = 3;
  NODE_STATE_DRAINED = 4;
  NODE_STATE_DECOMMISSIONED = 5;
  NODE_STATE_LEAVING = 6;
  NODE_STATE_DEAD = 7;
}
message Node {
  uint32 id = 1;
  string peer_address = 2;
  string rpc_address = 3;
  string region = 4;
  string zone = 5;
  sint32 latitude_microdegrees = 6;
  sint32 longitude_microdegrees = 7;
  NodeState state = 8;
  uint64 version = 9;
  uint64 silent_ms = 10;
  string disk_state = 11;
  uint32 disk_free_percent = 12;
  string clock_state = 13;
}
message Keyspace {
  uint32 id = 1;
  string name = 2;
  uint32 replicas = 3;
  uint64 version = 4;
  Policy policy = 5;
  Deletion deletion = 6;
  uint64 retention_ms = 7;
  uint64 ttl_ms = 8;
  Home home = 9;
  fixed64 named_at = 10;
  fixed64 previously_named_at = 11;
  bool strict = 12;
  bool etcd = 13;
  KeyspaceOptions options = 14;
}
message KeyspaceOptions {
  bool provenance = 1;
  uint64 max_size = 2;
  uint64 max_ops = 3;
  uint64 max_bandwidth = 4;
  bool no_provenance = 5;
  bool no_max_size = 6;
  bool no_max_ops = 7;
  bool no_max_bandwidth = 8;
  uint64 used_size = 9;
}
message Home {
  string keyspace = 1;
  string region = 2;
  uint32 number = 3;
  bool detached = 4;
  bool initializing = 5;
  bool removed = 6;
}
message Deletion {
  fixed64 since = 1;
  string by = 2;
  uint64 left_ms = 3;
}
message Policy {
  uint32 voters = 1;
  string survive = 2;
  string regions = 3;
  string leaders = 4;
  string read_regions = 5;
  uint64 max_read_age_ms = 6;
  bool no_max_read_age = 7;
}
enum ReplicaRole {
  REPLICA_ROLE_VOTER = 0;
  REPLICA_ROLE_LEARNER = 1;
  REPLICA_ROLE_LEAVING = 2;
}
message ShardReplica {
  uint32 node = 1;
  ReplicaRole role = 2;
  uint64 incarnation = 3;
  bool outgoing = 4;
}
message Shard {
  uint64 id = 1;
  bytes start = 2;
  bytes end = 3;
  uint64 epoch = 4;
  uint64 config_epoch = 5;
  uint32 leader = 6;
  uint64 term = 7;
  uint64 version = 8;
  repeated ShardReplica replicas = 9;
  repeated ShardReplica targets = 10;
  uint32 size_mib = 11;
  fixed64 recovered_at = 12;
  ShardMergeState merge = 13;
  double commits_per_second = 14;
  double cross_shard_per_second = 15;
}
message ClusterInitRequest {
  uint32 replicas = 1;
}
message ClusterInitResponse {
  bytes cluster_id = 1;
  repeated string missing = 2;
  uint32 replicas = 3;
}
enum HealthScope {
  HEALTH_SCOPE_UNSPECIFIED = 0;
  HEALTH_SCOPE_NODE = 1;
  HEALTH_SCOPE_CLUSTER = 2;
}
message HealthFinding {
  string check = 1;
  string severity = 2;
  string text = 3;
  string command = 4;
  uint64 until_s = 5;
}
message ClusterStatusRequest {
  HealthScope health = 1;
}
message ClusterStatusResponse {
  bytes cluster_id = 1;
  bool initialized = 2;
  uint64 catalog_version = 3;
  uint32 catalog_leader = 4;
  uint32 node_count = 5;
  uint32 node_live_count = 6;
  uint32 keyspace_count = 7;
  uint64 shard_count = 8;
  uint64 shard_leaderless_count = 9;
  fixed64 hlc = 10;
  uint32 served_by = 11;
  string version = 12;
  uint32 cluster_version = 13;
  repeated SpokenVersion spoken_versions = 14;
  repeated IncompleteReplica incomplete = 20;
  repeated uint64 leaderless = 21;
  repeated uint32 away = 22;
  repeated string remarks = 23;
  string health = 24;
  repeated HealthFinding findings = 25;
}
message IncompleteReplica {
  uint64 shard = 1;
  uint32 node = 2;
}
message SpokenVersion {
  uint32 node = 1;
  uint32 cluster_version = 2;
}
message ClusterUpgradeRequest {
  repeated uint32 without = 1;
}
message ClusterUpgradeResponse {
  uint32 cluster_version = 1;
}
message Setting {
  string name = 1;
  string value = 2;
  string default_value = 3;
  string help = 4;
}
message ClusterSettingsRequest {
  repeated Setting set = 1;
  bool require_fresh = 2;
}
message ClusterSettingsResponse {
  repeated Setting settings = 1;
  repeated uint32 nodes_behind = 2;
}
enum NodeAction {
  NODE_ACTION_UNSPECIFIED = 0;
  NODE_ACTION_DRAIN = 1;
  NODE_ACTION_UNDRAIN = 2;
  NODE_ACTION_DECOMMISSION = 3;
  NODE_ACTION_CANCEL = 4;
}
message NodeChangeRequest {
  repeated uint32 nodes = 1;
  NodeAction action = 2;
  bool plan = 3;
  string by = 4;
}
message NodeChangeResponse {
  repeated string steps = 1;
  repeated string blockers = 2;
  uint64 catalog_version = 3;
}
message OpListRequest {
  string subject = 1;
  uint64 id = 2;
  string name = 3;
}
message Operation {
  string subject = 1;
  uint64 id = 2;
  string name = 3;
  string cause = 4;
  string why = 5;
  fixed64 since = 6;
  string by = 7;
  bool done = 8;
}
message OpListResponse {
  repeated Operation operations = 1;
  bool more = 2;
  repeated string facts = 3;
  uint64 catalog_version = 4;
}
message KeyspaceAlterRequest {
  string keyspace = 1;
  Policy policy = 2;
  uint64 retention_ms = 3;
  bool keep_all = 4;
  string name = 5;
  bool replace = 6;
  string by = 7;
  uint64 ttl_ms = 8;
  bool no_ttl = 9;
  string homes = 10;
  bool force = 11;
  string heir = 12;
  repeated uint32 replaced_ids = 13;
  KeyspaceOptions options = 14;
}
message KeyspaceAlterResponse {
  Keyspace keyspace = 1;
  uint64 catalog_version = 2;
  repeated string warnings = 3;
  repeated Keyspace homes = 4;
}
message KeyspaceRetireRequest {
  string keyspace = 1;
  uint32 keyspace_id = 2;
  string new_name = 3;
  string by = 4;
  bool force = 5;
}
message KeyspaceRetireResponse {
  Keyspace keyspace = 1;
  uint64 catalog_version = 2;
  repeated string warnings = 3;
}
enum FenceAction {
  FENCE_ACTION_LOOK = 0;
  FENCE_ACTION_FENCE = 1;
  FENCE_ACTION_FINISH = 2;
  FENCE_ACTION_ABORT = 3;
  FENCE_ACTION_FLOOR = 4;
  FENCE_ACTION_DECIDE = 5;
}
enum FenceDecision {
  FENCE_DECISION_NONE = 0;
  FENCE_DECISION_FINISH = 1;
  FENCE_DECISION_ABORT = 2;
}
message KeyspaceFenceRequest {
  uint32 keyspace_id = 1;
  FenceAction action = 2;
  uint32 restore = 3;
  fixed64 run = 4;
  bytes note = 5;
}
message KeyspaceFenceResponse {
  uint32 restore = 1;
  fixed64 run = 2;
  bool fenced = 3;
  fixed64 frozen = 4;
  FenceDecision decision = 5;
  bytes note = 6;
  fixed64 reopened = 7;
  bool opened = 8;
}
message FenceInterval {
  fixed64 after = 1;
  fixed64 before = 2;
}
message NodeListRequest {}
message NodeListResponse {
  repeated Node nodes = 1;
}
message NodeShowRequest {
  uint32 node = 1;
}
message PeerLink {
  uint32 node = 1;
  bool connected = 2;
  uint32 support_remaining_ms = 3;
  uint64 round_trip_us = 4;
  sint64 wall_offset_us = 5;
  bool blocked = 6;
  uint64 distance_us = 7;
  uint32 support_duration_ms = 8;
}
message NodeShowResponse {
  Node node = 1;
  uint64 uptime_ms = 2;
  uint64 replica_count = 3;
  uint64 leader_count = 4;
  uint64 calls_in_flight = 5;
  uint64 calls_total = 6;
  uint64 overloaded_total = 7;
  fixed64 hlc = 8;
  repeated PeerLink peers = 9;
  string version = 10;
  bool disk_healthy = 11;
  string disk_state = 12;
  uint64 disk_last_sync_us = 13;
  uint64 disk_worst_sync_us = 14;
  uint64 disk_pending_sync_us = 15;
  SkewState skew_state = 16;
  string write_state = 17;
  uint32 debt_percent = 18;
  uint64 disk_free_bytes = 19;
  uint64 disk_reserve_bytes = 20;
  uint64 store_bytes = 21;
  NodeTraffic traffic = 22;
}
message NodeTraffic {
  repeated uint64 read_buckets = 1;
  repeated uint64 commit_buckets = 2;
  uint64 failed = 3;
  uint64 refused = 4;
  uint64 aborted = 5;
  uint64 other_calls = 6;
}
enum SkewState {
  SKEW_STATE_UNSPECIFIED = 0;
  SKEW_STATE_SYNCED = 1;
  SKEW_STATE_DEGRADED = 2;
  SKEW_STATE_QUARANTINED = 3;
}
message SkewPeer {
  uint32 node = 1;
  bool measured = 2;
  sint64 offset_us = 3;
  uint64 error_us = 4;
  uint64 round_trip_us = 5;
  uint64 age_us = 6;
  bool agrees = 7;
  uint64 physics_violations = 8;
}
message NodeSkewRequest {
  uint32 node = 1;
}
message NodeSkewResponse {
  uint32 node = 1;
  SkewState state = 2;
  string reason = 3;
  uint32 node_count = 4;
  uint32 agreeing_count = 5;
  bool majority = 6;
  sint64 majority_low_us = 7;
  sint64 majority_high_us = 8;
  uint64 outside_us = 9;
  uint64 error_us = 10;
  bool may_coordinate = 11;
  repeated SkewPeer peers = 12;
  bool kernel_known = 13;
  bool kernel_synchronized = 14;
  sint64 kernel_offset_us = 15;
  uint64 kernel_error_us = 16;
  uint64 kernel_error_max_us = 17;
  sint64 dev_offset_ms = 18;
  fixed64 clock_mark = 19;
  bool unconfirmed = 20;
  bool in_doubt = 21;
}
message NodeTrustClockRequest {
  uint32 node = 1;
}
message NodeTrustClockResponse {}
message NodePurgeRequest {
  repeated uint32 keyspace_ids = 1;
  fixed64 before = 2;
  uint64 removal_version = 3;
  bool rewrite = 4;
}
message NodePurgeResponse {
  bool done = 1;
  string waiting_for = 2;
  fixed64 now = 3;
  uint64 removal_version = 4;
}
message NodeLogRequest {
  uint64 cursor = 1;
}
message NodeLogResponse {
  uint32 node = 1;
  bytes lines = 2;
  uint64 next_cursor = 3;
  bool skipped = 4;
  string disk_error = 5;
}
message NodeInspectRequest {}
message NodeSetting {
  string name = 1;
  string value = 2;
}
message NodeInspectResponse {
  uint32 node = 1;
  string version = 2;
  repeated NodeSetting settings = 3;
  string metrics = 4;
}
enum LockMode {
  LOCK_MODE_UNSPECIFIED = 0;
  LOCK_MODE_READ = 1;
  LOCK_MODE_MERGE = 2;
  LOCK_MODE_WRITE = 3;
  LOCK_MODE_EFFECT = 4;
}
message LockedSpan {
  LockMode mode = 1;
  bytes start = 2;
  bytes end = 3;
}
enum TxnState {
  TXN_STATE_NONE = 0;
  TXN_STATE_PREPARED = 1;
  TXN_STATE_COMMITTED = 2;
  TXN_STATE_ABORTED = 3;
  TXN_STATE_BUSY = 4;
}
message TxnParticipant {
  bytes anchor = 1;
  uint64 shard = 2;
  uint32 leader = 3;
  TxnState state = 4;
  fixed64 prepared = 5;
}
message TxnWaiter {
  bytes txn_id = 1;
  uint64 shard = 2;
  bytes holder = 3;
  fixed64 begin = 4;
  uint64 waited_us = 5;
  bytes queued_key = 6;
}
message TxnHolder {
  bytes txn_id = 1;
  fixed64 attempt = 2;
  fixed32 attempt_tag = 3;
  fixed64 begin = 4;
  uint64 shard = 5;
  fixed64 prepared = 6;
  uint64 age_us = 7;
  uint32 participant_count = 8;
  bool home = 9;
  uint32 lock_count = 10;
  repeated LockedSpan locks = 11;
  uint32 waiter_count = 12;
  repeated TxnWaiter waiters = 13;
  repeated TxnParticipant participants = 14;
}
message TxnHeldKey {
  bytes txn_id = 1;
  bytes key = 2;
  uint64 shard = 3;
  fixed64 begin = 4;
  uint64 held_us = 5;
  uint64 remaining_us = 6;
}
enum TxnPhase {
  TXN_PHASE_UNSPECIFIED = 0;
  TXN_PHASE_WAITING = 1;
  TXN_PHASE_PREPARING = 2;
  TXN_PHASE_COMMITTING = 3;
  TXN_PHASE_ABORTING = 4;
  TXN_PHASE_FORGETTING = 5;
}
message TxnDriven {
  bytes txn_id = 1;
  fixed64 attempt = 2;
  fixed32 attempt_tag = 3;
  fixed64 begin = 4;
  uint32 node = 5;
  TxnPhase phase = 6;
  bool recovering = 7;
  bool told = 8;
  uint32 participant_count = 9;
  uint32 attempts = 10;
  repeated TxnParticipant participants = 11;
}
message TxnListRequest {
  uint32 node = 1;
  uint32 limit = 2;
}
message TxnListResponse {
  uint32 node = 1;
  fixed64 hlc = 2;
  uint64 holder_count = 3;
  uint64 waiting_count = 4;
  uint64 locks_oldest_age_us = 5;
  repeated TxnHolder holders = 6;
  bool more = 7;
  repeated TxnDriven driven = 8;
  bool driven_more = 9;
  uint64 held_count = 10;
  repeated TxnHeldKey held = 11;
}
message TxnWhyRequest {
  bytes txn_id = 1;
  uint32 node = 2;
}
message TxnRecord {
  uint64 shard = 1;
  TxnState state = 2;
  fixed64 attempt = 3;
  fixed32 attempt_tag = 4;
  fixed64 begin = 5;
  fixed64 prepared = 6;
  fixed64 commit = 7;
  bool forgotten = 8;
  string outcome = 9;
  fixed64 outcome_timestamp = 10;
}
message TxnWhyResponse {
  uint32 node = 1;
  fixed64 hlc = 2;
  repeated TxnHolder holders = 3;
  repeated TxnWaiter waits = 4;
  repeated TxnDriven driven = 5;
  repeated TxnRecord records = 6;
  uint64 shard_count = 7;
  repeated TxnHeldKey held = 8;
}
message TxnTraceRequest {
  bytes txn_id = 1;
  uint32 node = 2;
}
enum TraceKind {
  TRACE_KIND_UNSPECIFIED = 0;
  TRACE_KIND_BEGUN = 1;
  TRACE_KIND_SENT = 2;
  TRACE_KIND_ANSWERED = 3;
  TRACE_KIND_DECIDED = 4;
  TRACE_KIND_TOLD = 5;
  TRACE_KIND_ENDED = 6;
  TRACE_KIND_LEFT = 7;
  TRACE_KIND_RECOVERING = 8;
  TRACE_KIND_WAITS = 9;
  TRACE_KIND_PROPOSED = 10;
  TRACE_KIND_APPLIED = 11;
}
enum TraceWhat {
  TRACE_WHAT_NOTHING = 0;
  TRACE_WHAT_ONE_PHASE = 1;
  TRACE_WHAT_PREPARE = 2;
  TRACE_WHAT_COMMIT = 3;
  TRACE_WHAT_ABORT = 4;
  TRACE_WHAT_PROBE = 5;
  TRACE_WHAT_FORGET = 6;
  TRACE_WHAT_SETTLE = 7;
}
message TraceEvent {
  fixed64 at = 1;
  TraceKind kind = 2;
  TraceWhat what = 3;
  TxnState state = 4;
  string reason = 5;
  string status = 6;
  uint64 shard = 7;
  fixed64 timestamp = 8;
  bytes holder = 9;
  fixed32 attempt_tag = 10;
}
message TxnTraceResponse {
  uint32 node = 1;
  fixed64 hlc = 2;
  repeated TraceEvent events = 3;
  bool more = 4;
  fixed64 oldest = 5;
}
message KeyHistoryRequest {
  string keyspace = 1;
  uint32 keyspace_id = 2;
  bytes key = 3;
  uint32 limit = 4;
  uint32 value_size_max = 5;
  fixed64 before = 6;
  bool full = 7;
}
enum VersionKind {
  VERSION_KIND_UNSPECIFIED = 0;
  VERSION_KIND_PUT = 1;
  VERSION_KIND_DELETE = 2;
  VERSION_KIND_COUNTER = 3;
  VERSION_KIND_GROW_COUNTER = 4;
  VERSION_KIND_GROW_SET = 5;
  VERSION_KIND_SET = 6;
  VERSION_KIND_REGISTER = 7;
}
message KeyVersion {
  VersionKind kind = 1;
  fixed64 timestamp = 2;
  fixed64 prepared = 3;
  uint64 size = 4;
  bytes value = 5;
  fixed64 expires_at = 6;
  repeated string homes = 7;
  repeated Writer writers = 12;
}
message KeyHistoryResponse {
  ResponseHeader header = 1;
  repeated KeyVersion versions = 2;
  bool more = 3;
}
message KeyspaceCreateRequest {
  string name = 1;
  uint32 replicas = 2;
  uint32 shard_count = 3;
  repeated bytes splits = 4;
  uint64 ttl_ms = 5;
  Policy policy = 6;
  bool everywhere = 7;
  string homes = 8;
  bool text_keys = 9;
  bool strict = 10;
  bool etcd = 11;
  KeyspaceOptions options = 12;
}
message KeyspaceCreateResponse {
  Keyspace keyspace = 1;
  repeated string warnings = 2;
  repeated Keyspace homes = 3;
}
message KeyspaceListRequest {
  bool deleted = 1;
  bool require_fresh = 2;
}
message KeyspaceListResponse {
  repeated Keyspace keyspaces = 1;
}
message KeyspaceHomesRequest {
  string keyspace = 1;
}
message KeyspaceHomesResponse {
  repeated HomeStatus homes = 1;
}
message HomeStatus {
  Keyspace keyspace = 1;
  bool reachable = 2;
  bool catching_up = 3;
  repeated HomeSource sources = 4;
}
message HomeSource {
  string region = 1;
  fixed64 position = 2;
  uint64 lag_ms = 3;
  bool connected = 4;
  bool scanning = 5;
}
message Topic {
  string keyspace = 1;
  string name = 2;
  bool paused = 3;
  uint32 refusals_max = 4;
  uint32 visibility_ms = 5;
  uint64 bytes_max = 6;
  uint32 deliveries_max = 7;
  uint32 id = 8;
}
message RecordExportRequest {
  uint32 keyspace_id = 1;
  fixed64 after = 2;
  fixed64 at = 3;
  fixed64 outcomes_after = 4;
  bytes resume = 5;
  bool origins = 6;
}
message RecordExportResponse {
  bytes records = 1;
  bytes resume = 2;
  bool inexact = 3;
}
message RecordImportRequest {
  uint32 keyspace_id = 1;
  bytes key = 2;
  fixed64 at = 3;
  bytes records = 4;
}
message RecordImportResponse {
  bytes next = 1;
}
message TopicCreateRequest {
  string keyspace = 1;
  string name = 2;
}
message TopicCreateResponse {
  Topic topic = 1;
}
message TopicAlterRequest {
  string keyspace = 1;
  string name = 2;
  oneof set_paused { bool paused = 3; }
  oneof set_refusals_max { uint32 refusals_max = 4; }
  oneof set_visibility_ms { uint32 visibility_ms = 5; }
  oneof set_bytes_max { uint64 bytes_max = 6; }
  oneof set_deliveries_max { uint32 deliveries_max = 7; }
}
message TopicAlterResponse {
  Topic topic = 1;
}
message TopicDeleteRequest {
  string keyspace = 1;
  string name = 2;
  bool force = 3;
}
message TopicDeleteResponse {}
message TopicListRequest {
  string keyspace = 1;
  uint32 keyspace_id = 2;
  bool require_fresh = 3;
}
message TopicListResponse {
  repeated Topic topics = 1;
}
message ShardListRequest {
  string keyspace = 1;
  uint32 keyspace_id = 2;
  uint32 limit = 3;
  bytes resume = 4;
}
message ShardListResponse {
  repeated Shard shards = 1;
  bool more = 2;
  bytes resume = 3;
}
message ShardHeatRequest {
  string keyspace = 1;
  bool history = 2;
}
message HeatSample {
  uint64 shard = 1;
  uint32 keyspace_id = 2;
  bool writes = 3;
  double per_second = 4;
  bytes key = 5;
  bool key_is_cut = 6;
  uint32 key_count = 7;
}
message HotShard {
  uint64 shard = 1;
  uint32 keyspace_id = 2;
  uint32 load_percent = 3;
  string reason = 4;
  bytes key = 5;
}
message HeatRange {
  string keyspace = 1;
  bytes start = 2;
  repeated uint32 rates = 3;
  repeated uint32 shards = 4;
  repeated uint32 splits = 5;
  repeated uint32 merges = 6;
}
message HeatHistory {
  uint32 interval_ms = 1;
  uint32 intervals = 2;
  repeated HeatRange ranges = 3;
}
message ShardHeatResponse {
  repeated HeatSample samples = 1;
  repeated HotShard hot_shards = 2;
  HeatHistory history = 3;
}
message ShardTroublesRequest {
  string keyspace = 1;
}
message ShardTrouble {
  uint64 shard = 1;
  uint32 keyspace_id = 2;
  bool leads = 3;
  uint32 voters_short = 4;
  uint64 replication_lag = 5;
  uint64 apply_lag = 6;
  uint64 closed_age_us = 7;
  uint64 lock_age_us = 8;
  uint64 slowest_us = 9;
}
message ShardTroublesResponse {
  repeated ShardTrouble shards = 1;
}
message ShardShowRequest {
  uint64 shard = 1;
}
enum RaftRole {
  RAFT_ROLE_UNSPECIFIED = 0;
  RAFT_ROLE_FOLLOWER = 1;
  RAFT_ROLE_PRECANDIDATE = 2;
  RAFT_ROLE_CANDIDATE = 3;
  RAFT_ROLE_LEADER = 4;
}
message ReplicaStatus {
  uint32 node = 1;
  bool reachable = 2;
  RaftRole role = 3;
  uint64 term = 4;
  uint32 leader = 5;
  uint64 last = 6;
  uint64 durable = 7;
  uint64 applied = 8;
  uint64 commit = 9;
  uint64 trim = 10;
  fixed64 closed = 11;
  fixed64 ceiling = 12;
  uint64 lease_remaining_us = 13;
  uint64 pending = 14;
  uint64 incarnation = 15;
  uint64 config_epoch = 16;
  ReplicaHealth health = 17;
  bool snapshot_in = 18;
  uint64 snapshot_in_bytes = 19;
  uint64 snapshot_in_total = 20;
  uint32 snapshots_out = 21;
  uint64 snapshot_out_bytes = 22;
  uint64 snapshot_out_total = 23;
  uint64 digest_index = 24;
  fixed64 digest = 25;
  bool present = 26;
  ClosedHold closed_hold = 27;
}
enum ClosedHold {
  CLOSED_HOLD_NOTHING = 0;
  CLOSED_HOLD_IN_FLIGHT = 1;
  CLOSED_HOLD_PREPARED = 2;
  CLOSED_HOLD_CEILING = 3;
  CLOSED_HOLD_TERM = 4;
  CLOSED_HOLD_APPLYING = 5;
  CLOSED_HOLD_SILENCE = 6;
}
enum ReplicaHealth {
  REPLICA_HEALTH_WHOLE = 0;
  REPLICA_HEALTH_HOLLOW = 1;
  REPLICA_HEALTH_DAMAGED = 2;
  REPLICA_HEALTH_OUTRUN = 3;
}
message ShardMember {
  ShardReplica replica = 1;
  uint64 match = 2;
  uint64 lag = 3;
}
message ShardMembers {
  uint32 leader = 1;
  uint64 config_epoch = 2;
  uint64 committed_epoch = 3;
  repeated ShardMember members = 4;
  string step = 5;
  string text = 6;
  uint64 waited_ms = 7;
}
message ShardShowResponse {
  Shard shard = 1;
  repeated ReplicaStatus replicas = 2;
  ShardMembers members = 3;
  ShardRecovery recovery = 4;
}
message ShardRecovery {
  uint32 survivor = 1;
  uint64 last_term = 2;
  uint64 last_index = 3;
  uint64 config_epoch = 4;
  fixed64 since = 5;
  string by = 6;
  string reason = 7;
}
message ShardUnsafeRecoverRequest {
  uint64 shard = 1;
  repeated uint32 gone = 2;
  fixed64 confirm = 3;
  string by = 4;
  string reason = 5;
}
message ShardRemains {
  uint32 node = 1;
  ReplicaHealth health = 2;
  uint64 last_term = 3;
  uint64 last_index = 4;
  uint64 commit = 5;
}
message ShardUnsafeRecoverResponse {
  ShardRecovery recovery = 1;
  repeated ShardRemains remains = 2;
  fixed64 token = 3;
  uint64 catalog_version = 4;
  KeyspaceRemains keyspace = 5;
  repeated uint64 replaces = 6;
}
enum RangeFate {
  RANGE_FATE_UNSPECIFIED = 0;
  RANGE_FATE_INTACT = 1;
  RANGE_FATE_RECOVERED = 2;
  RANGE_FATE_LOST = 3;
}
message RangeRemains {
  uint64 shard = 1;
  bytes start = 2;
  bytes end = 3;
  RangeFate fate = 4;
  uint32 node = 5;
  fixed64 complete_until = 6;
}
message NodeRescueRequest {
  string keyspace = 1;
  uint32 keyspace_id = 2;
  bytes start = 3;
  bytes end = 4;
}
message NodeRescueResponse {
  bool held = 1;
  repeated ScanRow rows = 2;
  bytes resume = 3;
  bool omits_others = 4;
}
message ClusterUnsafeRecoverRequest {
  repeated uint32 gone = 1;
  fixed64 confirm = 2;
  string by = 3;
  string reason = 4;
}
message KeyspaceRemains {
  string name = 1;
  uint32 shard_count = 2;
  repeated uint64 lost_shards = 3;
  fixed64 complete_until = 4;
  repeated RangeRemains ranges = 5;
  bool detached = 6;
  string other_homes = 7;
  bool restore_cut = 8;
}
message ClusterUnsafeRecoverResponse {
  uint32 survivor = 1;
  fixed64 token = 2;
  bool finished = 3;
  repeated KeyspaceRemains keyspaces = 4;
  fixed64 catalog_complete_until = 5;
  fixed64 clock = 6;
  uint32 upgrades_to = 7;
  repeated uint32 survivors = 8;
}
message ShardPlaceRequest {
  uint64 shard = 1;
  repeated uint32 voters = 2;
  repeated uint32 learners = 3;
  uint64 config_epoch = 4;
  bool plan = 5;
}
message ShardPlan {
  repeated string steps = 1;
  uint32 voters_before = 2;
  uint32 alive_before = 3;
  uint32 voters_after = 4;
  uint32 alive_after = 5;
  repeated string blockers = 6;
}
message ShardPlaceResponse {
  Shard shard = 1;
  ShardPlan plan = 2;
}
message Pin {
  fixed64 id = 1;
  fixed64 at = 2;
  fixed64 until = 3;
  string owner = 4;
  bool effects = 5;
}
message BackupStatus {
  fixed64 id = 1;
  fixed64 saved = 2;
  fixed64 due = 3;
}
message ShardRetainRequest {
  uint32 keyspace_id = 1;
  bytes key = 2;
  Pin pin = 3;
  uint64 ttl_ms = 4;
  fixed64 release = 5;
  BackupStatus backup = 6;
  fixed64 until_min = 7;
}
message ShardRetainResponse {
  bytes next = 1;
  fixed64 gc = 2;
  repeated Pin pins = 3;
  fixed64 timestamp = 4;
  uint64 versions_size = 5;
  uint64 effects_size = 6;
  uint64 outcomes_size = 7;
  fixed64 swept_gc = 8;
  uint64 alive_size = 9;
  uint64 history_size = 10;
  uint64 dead_size = 11;
  uint64 retention_ms = 12;
  repeated FenceInterval fences = 13;
  repeated BackupStatus backups = 14;
}
message ShardSplitRequest {
  uint64 shard = 1;
  bytes key = 2;
}
message ShardSplitResponse {
  uint64 right = 1;
  bytes key = 2;
  bool was_border = 3;
  uint64 paused_us = 4;
}
enum ShardMergeState {
  SHARD_MERGE_STATE_UNSPECIFIED = 0;
  SHARD_MERGE_STATE_PLANNED = 1;
  SHARD_MERGE_STATE_CEDED = 2;
}
message ShardMergeRequest {
  uint64 shard = 1;
  uint64 right = 2;
}
message ShardMergeResponse {
  bool done = 1;
  uint64 catalog_version = 2;
}
message ShardCancelRequest {
  uint64 shard = 1;
}
message ShardCancelResponse {
  Shard shard = 1;
  bool merge = 2;
}
message ShardTransferLeaderRequest {
  uint64 shard = 1;
  uint32 target_node = 2;
}
message ShardTransferLeaderResponse {
  uint32 leader = 1;
  uint64 term = 2;
}
message MapGetRequest {
  uint64 since_version = 1;
  bool require_fresh = 2;
}
message MapGetResponse {
  uint64 version = 1;
  repeated Shard shards = 2;
  repeated Node nodes = 3;
  repeated Keyspace keyspaces = 4;
  bytes cluster_id = 5;
}
enum Role {
  ROLE_UNSPECIFIED = 0;
  ROLE_READER = 1;
  ROLE_WRITER = 2;
  ROLE_OPERATOR = 3;
  ROLE_ADMIN = 4;
}
message Grant {
  uint64 id = 1;
  string user = 2;
  Role role = 3;
  string keyspace = 4;
  uint32 keyspace_id = 5;
  bytes prefix = 6;
  string by = 7;
  fixed64 at = 8;
  bool keyspace_deleted = 9;
}
message GrantAddRequest {
  string user = 1;
  Role role = 2;
  string keyspace = 3;
  bytes prefix = 4;
  string by = 5;
}
message GrantAddResponse {
  Grant grant = 1;
  bool existed = 2;
  uint64 auth_version = 3;
  repeated uint32 nodes_behind = 4;
}
message GrantRemoveRequest {
  string user = 1;
  uint64 id = 2;
}
message GrantRemoveResponse {
  uint32 grants_removed = 1;
  uint32 tokens_removed = 2;
  uint64 auth_version = 3;
  repeated uint32 nodes_behind = 4;
}
message GrantListRequest {
  string user = 1;
  bool require_fresh = 2;
}
message GrantListResponse {
  repeated Grant grants = 1;
  uint64 auth_version = 2;
}
message Token {
  uint64 id = 1;
  string user = 2;
  fixed64 expires = 3;
  bool expired = 4;
  string by = 5;
  fixed64 at = 6;
  bytes sha256 = 7;
}
message TokenCreateRequest {
  string user = 1;
  uint64 ttl_ms = 2;
  bool never_expires = 3;
  string by = 4;
  Token restore = 5;
}
message TokenCreateResponse {
  Token token = 1;
  string secret = 2;
  uint64 auth_version = 3;
  repeated uint32 nodes_behind = 4;
  uint32 user_grants = 5;
}
message TokenRevokeRequest {
  uint64 id = 1;
}
message TokenRevokeResponse {
  Token token = 1;
  uint64 auth_version = 2;
  repeated uint32 nodes_behind = 3;
}
message TokenListRequest {
  string user = 1;
  bool hashes = 2;
  bool require_fresh = 3;
}
message TokenListResponse {
  repeated Token tokens = 1;
  uint64 auth_version = 2;
}
message Revocation {
  uint64 id = 1;
  string subject = 2;
  string key_sha256 = 3;
  uint64 older_than_s = 4;
  string by = 5;
  fixed64 at = 6;
}
message CertRevokeRequest {
  Revocation add = 1;
  uint64 remove = 2;
  bytes certificate = 3;
  bool force = 4;
}
message CertRevokeResponse {
  Revocation revocation = 1;
  uint64 auth_version = 2;
  repeated uint32 nodes_behind = 3;
  uint32 tokens_created = 4;
  uint32 grants_created = 5;
}
message RevocationListRequest {
  bool require_fresh = 1;
}
message RevocationListResponse {
  repeated Revocation revocations = 1;
}
message WhoAmIRequest {}
message WhoAmIResponse {
  string user = 1;
  string proof = 2;
  Token token = 3;
  Role role = 4;
  repeated Grant grants = 5;
  string auth = 6;
  uint64 auth_version = 7;
}
message DevBlockRequest {
  repeated uint32 nodes = 1;
  bool allow_inbound = 2;
  bool allow_outbound = 3;
}
message DevBlockResponse {}
message DevClockRequest {
  sint64 offset_ms = 1;
}
message DevClockResponse {}
`;

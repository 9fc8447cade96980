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
  rpc DocGet(DocGetRequest) returns (DocGetResponse);
  rpc DocWrite(DocWriteRequest) returns (DocWriteResponse);
  rpc DocFind(DocFindRequest) returns (DocFindResponse);
  rpc IndexList(IndexListRequest) returns (IndexListResponse);
  rpc IndexChange(IndexChangeRequest) returns (IndexChangeResponse);
  rpc IndexVerify(IndexVerifyRequest) returns (IndexVerifyResponse);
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
  bool lazy = 23;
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
  fixed64 idle_at = 6;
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
  bool snapshot_per_page = 23;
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
  uint32 pause_us = 9;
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
    DocGetRequest doc_get = 9;
    DocWriteRequest doc_write = 10;
    DocFindRequest doc_find = 11;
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
    DocGetResponse doc_get = 10;
    DocWriteResponse doc_write = 11;
    DocFindResponse doc_find = 12;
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
    DocGetRequest doc_get = 7;
    DocWriteRequest doc_write = 8;
    DocFindRequest doc_find = 9;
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
    DocGetResponse doc_get = 7;
    DocWriteResponse doc_write = 8;
    DocFindResponse doc_find = 9;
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
message DocKey {
  oneof form {
    string text = 1;
    int64 integer = 2;
    bytes tuple = 3;
  }
}
message Document {
  DocKey key = 1;
  string json = 2;
  fixed64 version = 3;
  fixed64 expires_at = 4;
  string cursor = 5;
}
message DocGetRequest {
  string keyspace = 1;
  uint32 keyspace_id = 2;
  string collection = 3;
  repeated DocKey keys = 4;
  Consistency consistency = 9;
  fixed64 at_least = 10;
  fixed64 hlc = 11;
  fixed64 at = 12;
  uint64 max_staleness_us = 13;
}
message DocGetResponse {
  ResponseHeader header = 1;
  repeated Document documents = 2;
}
message DocField {
  string path = 1;
  string json = 2;
}
message DocUpdate {
  string patch = 1;
  repeated DocField add = 2;
}
message DocMutation {
  string collection = 1;
  DocKey key = 2;
  oneof action {
    string insert = 3;
    string put = 4;
    DocUpdate update = 5;
    bool delete = 6;
  }
  oneof end {
    uint64 ttl_ms = 7;
    fixed64 expires_at = 8;
  }
  fixed64 if_version = 9;
  repeated DocField if_fields = 10;
  bool returns_document = 11;
  bool missing_ok = 12;
}
message DocWriteRequest {
  string keyspace = 1;
  uint32 keyspace_id = 2;
  bytes txn_id = 3;
  repeated DocMutation writes = 5;
  fixed64 hlc = 6;
  bool settle = 11;
  string note = 22;
}
message DocRejection {
  uint32 position = 1;
  string reason = 2;
  string index = 3;
  string message = 4;
}
message DocWriteResponse {
  ResponseHeader header = 1;
  bytes txn_id = 2;
  CommitResult result = 3;
  fixed64 timestamp = 4;
  DocRejection rejection = 5;
  repeated Document documents = 6;
}
message DocBound {
  oneof value {
    string json = 1;
    DocKey key = 2;
  }
  bool exclusive = 3;
}
message DocFindRequest {
  string keyspace = 1;
  uint32 keyspace_id = 2;
  string collection = 3;
  string index = 4;
  repeated string values = 5;
  DocBound lower = 6;
  DocBound upper = 7;
  bool reverse = 8;
  Consistency consistency = 9;
  fixed64 at_least = 10;
  fixed64 hlc = 11;
  fixed64 at = 12;
  uint64 max_staleness_us = 13;
  uint32 limit = 14;
  string after = 16;
  bool count_only = 17;
}
message DocFindResponse {
  ResponseHeader header = 1;
  repeated Document documents = 2;
  uint64 count = 3;
  string resume = 4;
  fixed64 snapshot = 5;
}
message IndexField {
  string path = 1;
  string type = 2;
}
message IndexDefinition {
  string name = 1;
  repeated IndexField fields = 2;
  bool unique = 3;
  bool ready = 4;
}
message IndexListRequest {
  string keyspace = 1;
  uint32 keyspace_id = 2;
  string collection = 3;
  Consistency consistency = 9;
  fixed64 at_least = 10;
  fixed64 hlc = 11;
  fixed64 at = 12;
  uint64 max_staleness_us = 13;
}
message IndexListResponse {
  ResponseHeader header = 1;
  repeated IndexDefinition indexes = 2;
  fixed64 snapshot = 3;
}
message IndexChangeRequest {
  string keyspace = 1;
  uint32 keyspace_id = 2;
  string collection = 3;
  oneof change {
    IndexDefinition create = 4;
    string drop = 5;
  }
  fixed64 hlc = 6;
  uint64 index_id = 7;
}
message IndexChangeResponse {
  ResponseHeader header = 1;
  bool done = 2;
  bool changed = 3;
  uint64 index_id = 4;
  uint64 indexed = 5;
}
message IndexVerifyRequest {
  string keyspace = 1;
  uint32 keyspace_id = 2;
  string collection = 3;
  string after = 4;
  bool repair = 5;
  fixed64 hlc = 6;
}
message IndexProblem {
  string kind = 1;
  string index = 2;
  DocKey key = 3;
  bool repaired = 4;
}
message IndexVerifyResponse {
  ResponseHeader header = 1;
  repeated IndexProblem problems = 2;
  string resume = 3;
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
  repeated fixed64 earlier_periods = 8;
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
  rpc ClusterStatus(ClusterStatusRequest) returns (ClusterStatusResponse);
  rpc KeyspaceCreate(KeyspaceCreateRequest) returns (KeyspaceCreateResponse);
  rpc KeyspaceList(KeyspaceListRequest) returns (KeyspaceListResponse);
  rpc TopicCreate(TopicCreateRequest) returns (TopicCreateResponse);
  rpc TopicAlter(TopicAlterRequest) returns (TopicAlterResponse);
  rpc TopicDelete(TopicDeleteRequest) returns (TopicDeleteResponse);
  rpc TopicList(TopicListRequest) returns (TopicListResponse);
  rpc KeyHistory(KeyHistoryRequest) returns (KeyHistoryResponse);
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
  bool manual_compaction = 10;
  bool no_manual_compaction = 11;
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
  string encryption_key_id = 26;
}
message IncompleteReplica {
  uint64 shard = 1;
  uint32 node = 2;
}
message SpokenVersion {
  uint32 node = 1;
  uint32 cluster_version = 2;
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
  bool no_strict = 13;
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
`;

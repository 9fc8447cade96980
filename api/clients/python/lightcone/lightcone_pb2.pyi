# SPDX-License-Identifier: Apache-2.0
# Written by api/clients/generate from api/proto/lightcone.proto. Do not edit.
# flake8: noqa
# mypy: ignore-errors
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from typing import ClassVar as _ClassVar, Iterable as _Iterable, Mapping as _Mapping, Optional as _Optional, Union as _Union

ACTION_CHOOSE_HOME: Action
ACTION_GIVE_UP: Action
ACTION_NEW_ID: Action
ACTION_NEXT_NODE: Action
ACTION_RESOLVE: Action
ACTION_RUN_AGAIN: Action
ACTION_SAME_NODE: Action
ACTION_UNSPECIFIED: Action
AMENDMENT_BACK: Amendment
AMENDMENT_BURY: Amendment
AMENDMENT_DROP: Amendment
AMENDMENT_SKIP: Amendment
AMENDMENT_UNSPECIFIED: Amendment
CERTIFICATE_METHOD_APPLIED: CertificateMethod
CERTIFICATE_METHOD_CLOSED: CertificateMethod
CERTIFICATE_METHOD_LEASE: CertificateMethod
CERTIFICATE_METHOD_LOG: CertificateMethod
CERTIFICATE_METHOD_READ_INDEX: CertificateMethod
CERTIFICATE_METHOD_UNSPECIFIED: CertificateMethod
CLOSED_HOLD_APPLYING: ClosedHold
CLOSED_HOLD_CEILING: ClosedHold
CLOSED_HOLD_IN_FLIGHT: ClosedHold
CLOSED_HOLD_NOTHING: ClosedHold
CLOSED_HOLD_PREPARED: ClosedHold
CLOSED_HOLD_SILENCE: ClosedHold
CLOSED_HOLD_TERM: ClosedHold
COMMIT_RESULT_ABORTED: CommitResult
COMMIT_RESULT_COMMITTED: CommitResult
COMMIT_RESULT_CONDITION_FAILED: CommitResult
COMMIT_RESULT_REFUSED: CommitResult
COMMIT_RESULT_UNSPECIFIED: CommitResult
CONSISTENCY_ANY: Consistency
CONSISTENCY_AT: Consistency
CONSISTENCY_BOUNDED: Consistency
CONSISTENCY_SESSION: Consistency
CONSISTENCY_STRICT: Consistency
CONSISTENCY_STRONG: Consistency
CONSISTENCY_STRONG_READ_INDEX: Consistency
DESCRIPTOR: _descriptor.FileDescriptor
FENCE_ACTION_ABORT: FenceAction
FENCE_ACTION_DECIDE: FenceAction
FENCE_ACTION_FENCE: FenceAction
FENCE_ACTION_FINISH: FenceAction
FENCE_ACTION_FLOOR: FenceAction
FENCE_ACTION_LOOK: FenceAction
FENCE_DECISION_ABORT: FenceDecision
FENCE_DECISION_FINISH: FenceDecision
FENCE_DECISION_NONE: FenceDecision
HEALTH_SCOPE_CLUSTER: HealthScope
HEALTH_SCOPE_NODE: HealthScope
HEALTH_SCOPE_UNSPECIFIED: HealthScope
JOB_ACTION_CREATE: JobAction
JOB_ACTION_DELETE: JobAction
JOB_ACTION_PAUSE: JobAction
JOB_ACTION_REPLACE: JobAction
JOB_ACTION_RESUME: JobAction
JOB_ACTION_UNSPECIFIED: JobAction
JOB_KIND_BACKUP: JobKind
JOB_KIND_FEED: JobKind
JOB_KIND_LEDGER: JobKind
JOB_KIND_OUTBOX: JobKind
JOB_KIND_UNSPECIFIED: JobKind
LOCK_MODE_EFFECT: LockMode
LOCK_MODE_MERGE: LockMode
LOCK_MODE_READ: LockMode
LOCK_MODE_UNSPECIFIED: LockMode
LOCK_MODE_WRITE: LockMode
MERGE_TYPE_COUNTER: MergeType
MERGE_TYPE_GROW_COUNTER: MergeType
MERGE_TYPE_GROW_SET: MergeType
MERGE_TYPE_RECORD: MergeType
MERGE_TYPE_REGISTER: MergeType
MERGE_TYPE_SET: MergeType
MERGE_TYPE_UNSPECIFIED: MergeType
NODE_ACTION_CANCEL: NodeAction
NODE_ACTION_DECOMMISSION: NodeAction
NODE_ACTION_DRAIN: NodeAction
NODE_ACTION_UNDRAIN: NodeAction
NODE_ACTION_UNSPECIFIED: NodeAction
NODE_STATE_DEAD: NodeState
NODE_STATE_DECOMMISSIONED: NodeState
NODE_STATE_DRAINED: NodeState
NODE_STATE_JOINING: NodeState
NODE_STATE_LEAVING: NodeState
NODE_STATE_LIVE: NodeState
NODE_STATE_SUSPECT: NodeState
NODE_STATE_UNSPECIFIED: NodeState
RAFT_ROLE_CANDIDATE: RaftRole
RAFT_ROLE_FOLLOWER: RaftRole
RAFT_ROLE_LEADER: RaftRole
RAFT_ROLE_PRECANDIDATE: RaftRole
RAFT_ROLE_UNSPECIFIED: RaftRole
RANGE_FATE_INTACT: RangeFate
RANGE_FATE_LOST: RangeFate
RANGE_FATE_RECOVERED: RangeFate
RANGE_FATE_UNSPECIFIED: RangeFate
REPLICA_HEALTH_DAMAGED: ReplicaHealth
REPLICA_HEALTH_HOLLOW: ReplicaHealth
REPLICA_HEALTH_OUTRUN: ReplicaHealth
REPLICA_HEALTH_WHOLE: ReplicaHealth
REPLICA_ROLE_LEARNER: ReplicaRole
REPLICA_ROLE_LEAVING: ReplicaRole
REPLICA_ROLE_VOTER: ReplicaRole
ROLE_ADMIN: Role
ROLE_CONSUMER: Role
ROLE_OPERATOR: Role
ROLE_READER: Role
ROLE_RUNNER: Role
ROLE_UNSPECIFIED: Role
ROLE_WRITER: Role
SHARD_MERGE_STATE_CEDED: ShardMergeState
SHARD_MERGE_STATE_PLANNED: ShardMergeState
SHARD_MERGE_STATE_UNSPECIFIED: ShardMergeState
SKEW_STATE_DEGRADED: SkewState
SKEW_STATE_QUARANTINED: SkewState
SKEW_STATE_SYNCED: SkewState
SKEW_STATE_UNSPECIFIED: SkewState
TRACE_KIND_ANSWERED: TraceKind
TRACE_KIND_APPLIED: TraceKind
TRACE_KIND_BEGUN: TraceKind
TRACE_KIND_DECIDED: TraceKind
TRACE_KIND_ENDED: TraceKind
TRACE_KIND_LEFT: TraceKind
TRACE_KIND_PROPOSED: TraceKind
TRACE_KIND_RECOVERING: TraceKind
TRACE_KIND_SENT: TraceKind
TRACE_KIND_TOLD: TraceKind
TRACE_KIND_UNSPECIFIED: TraceKind
TRACE_KIND_WAITS: TraceKind
TRACE_WHAT_ABORT: TraceWhat
TRACE_WHAT_COMMIT: TraceWhat
TRACE_WHAT_FORGET: TraceWhat
TRACE_WHAT_NOTHING: TraceWhat
TRACE_WHAT_ONE_PHASE: TraceWhat
TRACE_WHAT_PREPARE: TraceWhat
TRACE_WHAT_PROBE: TraceWhat
TRACE_WHAT_SETTLE: TraceWhat
TXN_PHASE_ABORTING: TxnPhase
TXN_PHASE_COMMITTING: TxnPhase
TXN_PHASE_FORGETTING: TxnPhase
TXN_PHASE_PREPARING: TxnPhase
TXN_PHASE_UNSPECIFIED: TxnPhase
TXN_PHASE_WAITING: TxnPhase
TXN_STATE_ABORTED: TxnState
TXN_STATE_BUSY: TxnState
TXN_STATE_COMMITTED: TxnState
TXN_STATE_NONE: TxnState
TXN_STATE_PREPARED: TxnState
VERSION_KIND_COUNTER: VersionKind
VERSION_KIND_DELETE: VersionKind
VERSION_KIND_GROW_COUNTER: VersionKind
VERSION_KIND_GROW_SET: VersionKind
VERSION_KIND_PUT: VersionKind
VERSION_KIND_REGISTER: VersionKind
VERSION_KIND_SET: VersionKind
VERSION_KIND_UNSPECIFIED: VersionKind

class AcquireRequest(_message.Message):
    __slots__ = ["hlc", "key", "keyspace", "keyspace_id", "note", "owner", "text", "ttl_ms", "txn_id", "wait_ms"]
    HLC_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_ID_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    NOTE_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    TTL_MS_FIELD_NUMBER: _ClassVar[int]
    TXN_ID_FIELD_NUMBER: _ClassVar[int]
    WAIT_MS_FIELD_NUMBER: _ClassVar[int]
    hlc: int
    key: bytes
    keyspace: str
    keyspace_id: int
    note: str
    owner: bytes
    text: bytes
    ttl_ms: int
    txn_id: bytes
    wait_ms: int
    def __init__(self, keyspace: _Optional[str] = ..., keyspace_id: _Optional[int] = ..., key: _Optional[bytes] = ..., owner: _Optional[bytes] = ..., text: _Optional[bytes] = ..., ttl_ms: _Optional[int] = ..., wait_ms: _Optional[int] = ..., txn_id: _Optional[bytes] = ..., hlc: _Optional[int] = ..., note: _Optional[str] = ...) -> None: ...

class AcquireResponse(_message.Message):
    __slots__ = ["header", "holder", "token", "value"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    HOLDER_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    header: ResponseHeader
    holder: LockHolder
    token: int
    value: bytes
    def __init__(self, header: _Optional[_Union[ResponseHeader, _Mapping]] = ..., token: _Optional[int] = ..., value: _Optional[bytes] = ..., holder: _Optional[_Union[LockHolder, _Mapping]] = ...) -> None: ...

class Answer(_message.Message):
    __slots__ = ["done", "effect", "later_ms", "reason", "refused", "tries", "unstarted", "working"]
    DONE_FIELD_NUMBER: _ClassVar[int]
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    LATER_MS_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    REFUSED_FIELD_NUMBER: _ClassVar[int]
    TRIES_FIELD_NUMBER: _ClassVar[int]
    UNSTARTED_FIELD_NUMBER: _ClassVar[int]
    WORKING_FIELD_NUMBER: _ClassVar[int]
    done: bool
    effect: EffectRef
    later_ms: int
    reason: str
    refused: str
    tries: int
    unstarted: bool
    working: bool
    def __init__(self, effect: _Optional[_Union[EffectRef, _Mapping]] = ..., done: bool = ..., later_ms: _Optional[int] = ..., refused: _Optional[str] = ..., working: bool = ..., reason: _Optional[str] = ..., unstarted: bool = ..., tries: _Optional[int] = ...) -> None: ...

class Assign(_message.Message):
    __slots__ = ["key", "type", "value"]
    KEY_FIELD_NUMBER: _ClassVar[int]
    TYPE_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    type: MergeType
    value: bytes
    def __init__(self, key: _Optional[bytes] = ..., type: _Optional[_Union[MergeType, str]] = ..., value: _Optional[bytes] = ...) -> None: ...

class AssignExpiring(_message.Message):
    __slots__ = ["expires_at", "key", "ttl_ms", "type", "value"]
    EXPIRES_AT_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    TTL_MS_FIELD_NUMBER: _ClassVar[int]
    TYPE_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    expires_at: int
    key: bytes
    ttl_ms: int
    type: MergeType
    value: bytes
    def __init__(self, key: _Optional[bytes] = ..., type: _Optional[_Union[MergeType, str]] = ..., ttl_ms: _Optional[int] = ..., expires_at: _Optional[int] = ..., value: _Optional[bytes] = ...) -> None: ...

class BackupStatus(_message.Message):
    __slots__ = ["due", "id", "saved"]
    DUE_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    SAVED_FIELD_NUMBER: _ClassVar[int]
    due: int
    id: int
    saved: int
    def __init__(self, id: _Optional[int] = ..., saved: _Optional[int] = ..., due: _Optional[int] = ...) -> None: ...

class BatchItem(_message.Message):
    __slots__ = ["accepts_parts", "commit", "doc_find", "doc_get", "doc_write", "read", "scan", "tag", "timeout_ms", "transact", "txn_status"]
    ACCEPTS_PARTS_FIELD_NUMBER: _ClassVar[int]
    COMMIT_FIELD_NUMBER: _ClassVar[int]
    DOC_FIND_FIELD_NUMBER: _ClassVar[int]
    DOC_GET_FIELD_NUMBER: _ClassVar[int]
    DOC_WRITE_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    SCAN_FIELD_NUMBER: _ClassVar[int]
    TAG_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    TRANSACT_FIELD_NUMBER: _ClassVar[int]
    TXN_STATUS_FIELD_NUMBER: _ClassVar[int]
    accepts_parts: bool
    commit: CommitRequest
    doc_find: DocFindRequest
    doc_get: DocGetRequest
    doc_write: DocWriteRequest
    read: ReadRequest
    scan: ScanRequest
    tag: int
    timeout_ms: int
    transact: BatchTransact
    txn_status: TxnStatusRequest
    def __init__(self, tag: _Optional[int] = ..., timeout_ms: _Optional[int] = ..., read: _Optional[_Union[ReadRequest, _Mapping]] = ..., commit: _Optional[_Union[CommitRequest, _Mapping]] = ..., txn_status: _Optional[_Union[TxnStatusRequest, _Mapping]] = ..., scan: _Optional[_Union[ScanRequest, _Mapping]] = ..., transact: _Optional[_Union[BatchTransact, _Mapping]] = ..., doc_get: _Optional[_Union[DocGetRequest, _Mapping]] = ..., doc_write: _Optional[_Union[DocWriteRequest, _Mapping]] = ..., doc_find: _Optional[_Union[DocFindRequest, _Mapping]] = ..., accepts_parts: bool = ...) -> None: ...

class BatchReply(_message.Message):
    __slots__ = ["commit", "doc_find", "doc_get", "doc_write", "error", "more_parts", "part", "read", "scan", "tag", "transact", "txn_status"]
    COMMIT_FIELD_NUMBER: _ClassVar[int]
    DOC_FIND_FIELD_NUMBER: _ClassVar[int]
    DOC_GET_FIELD_NUMBER: _ClassVar[int]
    DOC_WRITE_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    MORE_PARTS_FIELD_NUMBER: _ClassVar[int]
    PART_FIELD_NUMBER: _ClassVar[int]
    READ_FIELD_NUMBER: _ClassVar[int]
    SCAN_FIELD_NUMBER: _ClassVar[int]
    TAG_FIELD_NUMBER: _ClassVar[int]
    TRANSACT_FIELD_NUMBER: _ClassVar[int]
    TXN_STATUS_FIELD_NUMBER: _ClassVar[int]
    commit: CommitResponse
    doc_find: DocFindResponse
    doc_get: DocGetResponse
    doc_write: DocWriteResponse
    error: ErrorDetail
    more_parts: bool
    part: bytes
    read: ReadResponse
    scan: ScanResponse
    tag: int
    transact: BatchTransactReply
    txn_status: TxnStatusResponse
    def __init__(self, tag: _Optional[int] = ..., error: _Optional[_Union[ErrorDetail, _Mapping]] = ..., read: _Optional[_Union[ReadResponse, _Mapping]] = ..., commit: _Optional[_Union[CommitResponse, _Mapping]] = ..., txn_status: _Optional[_Union[TxnStatusResponse, _Mapping]] = ..., scan: _Optional[_Union[ScanResponse, _Mapping]] = ..., transact: _Optional[_Union[BatchTransactReply, _Mapping]] = ..., part: _Optional[bytes] = ..., doc_get: _Optional[_Union[DocGetResponse, _Mapping]] = ..., doc_write: _Optional[_Union[DocWriteResponse, _Mapping]] = ..., doc_find: _Optional[_Union[DocFindResponse, _Mapping]] = ..., more_parts: bool = ...) -> None: ...

class BatchRequest(_message.Message):
    __slots__ = ["items"]
    ITEMS_FIELD_NUMBER: _ClassVar[int]
    items: _containers.RepeatedCompositeFieldContainer[BatchItem]
    def __init__(self, items: _Optional[_Iterable[_Union[BatchItem, _Mapping]]] = ...) -> None: ...

class BatchResponse(_message.Message):
    __slots__ = ["load_percent", "replies"]
    LOAD_PERCENT_FIELD_NUMBER: _ClassVar[int]
    REPLIES_FIELD_NUMBER: _ClassVar[int]
    load_percent: int
    replies: _containers.RepeatedCompositeFieldContainer[BatchReply]
    def __init__(self, replies: _Optional[_Iterable[_Union[BatchReply, _Mapping]]] = ..., load_percent: _Optional[int] = ...) -> None: ...

class BatchTransact(_message.Message):
    __slots__ = ["id", "requests"]
    ID_FIELD_NUMBER: _ClassVar[int]
    REQUESTS_FIELD_NUMBER: _ClassVar[int]
    id: int
    requests: _containers.RepeatedCompositeFieldContainer[TransactRequest]
    def __init__(self, id: _Optional[int] = ..., requests: _Optional[_Iterable[_Union[TransactRequest, _Mapping]]] = ...) -> None: ...

class BatchTransactReply(_message.Message):
    __slots__ = ["responses"]
    RESPONSES_FIELD_NUMBER: _ClassVar[int]
    responses: _containers.RepeatedCompositeFieldContainer[TransactResponse]
    def __init__(self, responses: _Optional[_Iterable[_Union[TransactResponse, _Mapping]]] = ...) -> None: ...

class CertRevokeRequest(_message.Message):
    __slots__ = ["add", "certificate", "force", "remove"]
    ADD_FIELD_NUMBER: _ClassVar[int]
    CERTIFICATE_FIELD_NUMBER: _ClassVar[int]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    REMOVE_FIELD_NUMBER: _ClassVar[int]
    add: Revocation
    certificate: bytes
    force: bool
    remove: int
    def __init__(self, add: _Optional[_Union[Revocation, _Mapping]] = ..., remove: _Optional[int] = ..., certificate: _Optional[bytes] = ..., force: bool = ...) -> None: ...

class CertRevokeResponse(_message.Message):
    __slots__ = ["auth_version", "grants_created", "nodes_behind", "revocation", "tokens_created"]
    AUTH_VERSION_FIELD_NUMBER: _ClassVar[int]
    GRANTS_CREATED_FIELD_NUMBER: _ClassVar[int]
    NODES_BEHIND_FIELD_NUMBER: _ClassVar[int]
    REVOCATION_FIELD_NUMBER: _ClassVar[int]
    TOKENS_CREATED_FIELD_NUMBER: _ClassVar[int]
    auth_version: int
    grants_created: int
    nodes_behind: _containers.RepeatedScalarFieldContainer[int]
    revocation: Revocation
    tokens_created: int
    def __init__(self, revocation: _Optional[_Union[Revocation, _Mapping]] = ..., auth_version: _Optional[int] = ..., nodes_behind: _Optional[_Iterable[int]] = ..., tokens_created: _Optional[int] = ..., grants_created: _Optional[int] = ...) -> None: ...

class Certificate(_message.Message):
    __slots__ = ["age_us", "closed", "config_epoch", "index", "method", "shard", "term", "timestamp"]
    AGE_US_FIELD_NUMBER: _ClassVar[int]
    CLOSED_FIELD_NUMBER: _ClassVar[int]
    CONFIG_EPOCH_FIELD_NUMBER: _ClassVar[int]
    INDEX_FIELD_NUMBER: _ClassVar[int]
    METHOD_FIELD_NUMBER: _ClassVar[int]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    TIMESTAMP_FIELD_NUMBER: _ClassVar[int]
    age_us: int
    closed: int
    config_epoch: int
    index: int
    method: CertificateMethod
    shard: int
    term: int
    timestamp: int
    def __init__(self, method: _Optional[_Union[CertificateMethod, str]] = ..., shard: _Optional[int] = ..., config_epoch: _Optional[int] = ..., term: _Optional[int] = ..., index: _Optional[int] = ..., timestamp: _Optional[int] = ..., closed: _Optional[int] = ..., age_us: _Optional[int] = ...) -> None: ...

class Change(_message.Message):
    __slots__ = ["deleted", "expired", "expires_at", "home_state", "key", "old", "others", "stock", "timestamp", "type", "value", "writers"]
    DELETED_FIELD_NUMBER: _ClassVar[int]
    EXPIRED_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_AT_FIELD_NUMBER: _ClassVar[int]
    HOME_STATE_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    OLD_FIELD_NUMBER: _ClassVar[int]
    OTHERS_FIELD_NUMBER: _ClassVar[int]
    STOCK_FIELD_NUMBER: _ClassVar[int]
    TIMESTAMP_FIELD_NUMBER: _ClassVar[int]
    TYPE_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    WRITERS_FIELD_NUMBER: _ClassVar[int]
    deleted: bool
    expired: bool
    expires_at: int
    home_state: bytes
    key: bytes
    old: ReadRow
    others: _containers.RepeatedCompositeFieldContainer[OtherValue]
    stock: bool
    timestamp: int
    type: MergeType
    value: bytes
    writers: _containers.RepeatedCompositeFieldContainer[Writer]
    def __init__(self, key: _Optional[bytes] = ..., timestamp: _Optional[int] = ..., deleted: bool = ..., value: _Optional[bytes] = ..., old: _Optional[_Union[ReadRow, _Mapping]] = ..., expires_at: _Optional[int] = ..., type: _Optional[_Union[MergeType, str]] = ..., expired: bool = ..., others: _Optional[_Iterable[_Union[OtherValue, _Mapping]]] = ..., stock: bool = ..., home_state: _Optional[bytes] = ..., writers: _Optional[_Iterable[_Union[Writer, _Mapping]]] = ...) -> None: ...

class ClusterInitRequest(_message.Message):
    __slots__ = ["replicas"]
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    replicas: int
    def __init__(self, replicas: _Optional[int] = ...) -> None: ...

class ClusterInitResponse(_message.Message):
    __slots__ = ["cluster_id", "missing", "replicas"]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    MISSING_FIELD_NUMBER: _ClassVar[int]
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    cluster_id: bytes
    missing: _containers.RepeatedScalarFieldContainer[str]
    replicas: int
    def __init__(self, cluster_id: _Optional[bytes] = ..., missing: _Optional[_Iterable[str]] = ..., replicas: _Optional[int] = ...) -> None: ...

class ClusterSettingsRequest(_message.Message):
    __slots__ = ["require_fresh", "set"]
    REQUIRE_FRESH_FIELD_NUMBER: _ClassVar[int]
    SET_FIELD_NUMBER: _ClassVar[int]
    require_fresh: bool
    set: _containers.RepeatedCompositeFieldContainer[Setting]
    def __init__(self, set: _Optional[_Iterable[_Union[Setting, _Mapping]]] = ..., require_fresh: bool = ...) -> None: ...

class ClusterSettingsResponse(_message.Message):
    __slots__ = ["nodes_behind", "settings"]
    NODES_BEHIND_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    nodes_behind: _containers.RepeatedScalarFieldContainer[int]
    settings: _containers.RepeatedCompositeFieldContainer[Setting]
    def __init__(self, settings: _Optional[_Iterable[_Union[Setting, _Mapping]]] = ..., nodes_behind: _Optional[_Iterable[int]] = ...) -> None: ...

class ClusterStatusRequest(_message.Message):
    __slots__ = ["health"]
    HEALTH_FIELD_NUMBER: _ClassVar[int]
    health: HealthScope
    def __init__(self, health: _Optional[_Union[HealthScope, str]] = ...) -> None: ...

class ClusterStatusResponse(_message.Message):
    __slots__ = ["away", "catalog_leader", "catalog_version", "cluster_id", "cluster_version", "encryption_key_id", "findings", "health", "hlc", "incomplete", "initialized", "keyspace_count", "leaderless", "node_count", "node_live_count", "remarks", "served_by", "shard_count", "shard_leaderless_count", "spoken_versions", "version"]
    AWAY_FIELD_NUMBER: _ClassVar[int]
    CATALOG_LEADER_FIELD_NUMBER: _ClassVar[int]
    CATALOG_VERSION_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_VERSION_FIELD_NUMBER: _ClassVar[int]
    ENCRYPTION_KEY_ID_FIELD_NUMBER: _ClassVar[int]
    FINDINGS_FIELD_NUMBER: _ClassVar[int]
    HEALTH_FIELD_NUMBER: _ClassVar[int]
    HLC_FIELD_NUMBER: _ClassVar[int]
    INCOMPLETE_FIELD_NUMBER: _ClassVar[int]
    INITIALIZED_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_COUNT_FIELD_NUMBER: _ClassVar[int]
    LEADERLESS_FIELD_NUMBER: _ClassVar[int]
    NODE_COUNT_FIELD_NUMBER: _ClassVar[int]
    NODE_LIVE_COUNT_FIELD_NUMBER: _ClassVar[int]
    REMARKS_FIELD_NUMBER: _ClassVar[int]
    SERVED_BY_FIELD_NUMBER: _ClassVar[int]
    SHARD_COUNT_FIELD_NUMBER: _ClassVar[int]
    SHARD_LEADERLESS_COUNT_FIELD_NUMBER: _ClassVar[int]
    SPOKEN_VERSIONS_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    away: _containers.RepeatedScalarFieldContainer[int]
    catalog_leader: int
    catalog_version: int
    cluster_id: bytes
    cluster_version: int
    encryption_key_id: str
    findings: _containers.RepeatedCompositeFieldContainer[HealthFinding]
    health: str
    hlc: int
    incomplete: _containers.RepeatedCompositeFieldContainer[IncompleteReplica]
    initialized: bool
    keyspace_count: int
    leaderless: _containers.RepeatedScalarFieldContainer[int]
    node_count: int
    node_live_count: int
    remarks: _containers.RepeatedScalarFieldContainer[str]
    served_by: int
    shard_count: int
    shard_leaderless_count: int
    spoken_versions: _containers.RepeatedCompositeFieldContainer[SpokenVersion]
    version: str
    def __init__(self, cluster_id: _Optional[bytes] = ..., initialized: bool = ..., catalog_version: _Optional[int] = ..., catalog_leader: _Optional[int] = ..., node_count: _Optional[int] = ..., node_live_count: _Optional[int] = ..., keyspace_count: _Optional[int] = ..., shard_count: _Optional[int] = ..., shard_leaderless_count: _Optional[int] = ..., hlc: _Optional[int] = ..., served_by: _Optional[int] = ..., version: _Optional[str] = ..., cluster_version: _Optional[int] = ..., spoken_versions: _Optional[_Iterable[_Union[SpokenVersion, _Mapping]]] = ..., incomplete: _Optional[_Iterable[_Union[IncompleteReplica, _Mapping]]] = ..., leaderless: _Optional[_Iterable[int]] = ..., away: _Optional[_Iterable[int]] = ..., remarks: _Optional[_Iterable[str]] = ..., health: _Optional[str] = ..., findings: _Optional[_Iterable[_Union[HealthFinding, _Mapping]]] = ..., encryption_key_id: _Optional[str] = ...) -> None: ...

class ClusterUnsafeRecoverRequest(_message.Message):
    __slots__ = ["by", "confirm", "gone", "reason"]
    BY_FIELD_NUMBER: _ClassVar[int]
    CONFIRM_FIELD_NUMBER: _ClassVar[int]
    GONE_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    by: str
    confirm: int
    gone: _containers.RepeatedScalarFieldContainer[int]
    reason: str
    def __init__(self, gone: _Optional[_Iterable[int]] = ..., confirm: _Optional[int] = ..., by: _Optional[str] = ..., reason: _Optional[str] = ...) -> None: ...

class ClusterUnsafeRecoverResponse(_message.Message):
    __slots__ = ["catalog_complete_until", "clock", "finished", "keyspaces", "survivor", "survivors", "token", "upgrades_to"]
    CATALOG_COMPLETE_UNTIL_FIELD_NUMBER: _ClassVar[int]
    CLOCK_FIELD_NUMBER: _ClassVar[int]
    FINISHED_FIELD_NUMBER: _ClassVar[int]
    KEYSPACES_FIELD_NUMBER: _ClassVar[int]
    SURVIVORS_FIELD_NUMBER: _ClassVar[int]
    SURVIVOR_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    UPGRADES_TO_FIELD_NUMBER: _ClassVar[int]
    catalog_complete_until: int
    clock: int
    finished: bool
    keyspaces: _containers.RepeatedCompositeFieldContainer[KeyspaceRemains]
    survivor: int
    survivors: _containers.RepeatedScalarFieldContainer[int]
    token: int
    upgrades_to: int
    def __init__(self, survivor: _Optional[int] = ..., token: _Optional[int] = ..., finished: bool = ..., keyspaces: _Optional[_Iterable[_Union[KeyspaceRemains, _Mapping]]] = ..., catalog_complete_until: _Optional[int] = ..., clock: _Optional[int] = ..., upgrades_to: _Optional[int] = ..., survivors: _Optional[_Iterable[int]] = ...) -> None: ...

class ClusterUpgradeRequest(_message.Message):
    __slots__ = ["without"]
    WITHOUT_FIELD_NUMBER: _ClassVar[int]
    without: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, without: _Optional[_Iterable[int]] = ...) -> None: ...

class ClusterUpgradeResponse(_message.Message):
    __slots__ = ["cluster_version"]
    CLUSTER_VERSION_FIELD_NUMBER: _ClassVar[int]
    cluster_version: int
    def __init__(self, cluster_version: _Optional[int] = ...) -> None: ...

class CommitRequest(_message.Message):
    __slots__ = ["conditions", "hlc", "in_order", "keyspace", "keyspace_id", "mutations", "note", "raw", "reads", "restore", "run", "settle", "snapshot", "txn_id"]
    CONDITIONS_FIELD_NUMBER: _ClassVar[int]
    HLC_FIELD_NUMBER: _ClassVar[int]
    IN_ORDER_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_ID_FIELD_NUMBER: _ClassVar[int]
    MUTATIONS_FIELD_NUMBER: _ClassVar[int]
    NOTE_FIELD_NUMBER: _ClassVar[int]
    RAW_FIELD_NUMBER: _ClassVar[int]
    READS_FIELD_NUMBER: _ClassVar[int]
    RESTORE_FIELD_NUMBER: _ClassVar[int]
    RUN_FIELD_NUMBER: _ClassVar[int]
    SETTLE_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_FIELD_NUMBER: _ClassVar[int]
    TXN_ID_FIELD_NUMBER: _ClassVar[int]
    conditions: _containers.RepeatedCompositeFieldContainer[Condition]
    hlc: int
    in_order: bool
    keyspace: str
    keyspace_id: int
    mutations: _containers.RepeatedCompositeFieldContainer[Mutation]
    note: str
    raw: bool
    reads: _containers.RepeatedCompositeFieldContainer[ReadSpan]
    restore: int
    run: int
    settle: bool
    snapshot: int
    txn_id: bytes
    def __init__(self, keyspace: _Optional[str] = ..., keyspace_id: _Optional[int] = ..., txn_id: _Optional[bytes] = ..., conditions: _Optional[_Iterable[_Union[Condition, _Mapping]]] = ..., mutations: _Optional[_Iterable[_Union[Mutation, _Mapping]]] = ..., hlc: _Optional[int] = ..., reads: _Optional[_Iterable[_Union[ReadSpan, _Mapping]]] = ..., snapshot: _Optional[int] = ..., restore: _Optional[int] = ..., run: _Optional[int] = ..., settle: bool = ..., in_order: bool = ..., raw: bool = ..., note: _Optional[str] = ...) -> None: ...

class CommitResponse(_message.Message):
    __slots__ = ["counters", "failed_condition", "failed_key", "header", "pause_us", "result", "stock_elsewhere", "timestamp", "txn_id"]
    COUNTERS_FIELD_NUMBER: _ClassVar[int]
    FAILED_CONDITION_FIELD_NUMBER: _ClassVar[int]
    FAILED_KEY_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    PAUSE_US_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    STOCK_ELSEWHERE_FIELD_NUMBER: _ClassVar[int]
    TIMESTAMP_FIELD_NUMBER: _ClassVar[int]
    TXN_ID_FIELD_NUMBER: _ClassVar[int]
    counters: _containers.RepeatedCompositeFieldContainer[CounterValue]
    failed_condition: int
    failed_key: bytes
    header: ResponseHeader
    pause_us: int
    result: CommitResult
    stock_elsewhere: int
    timestamp: int
    txn_id: bytes
    def __init__(self, header: _Optional[_Union[ResponseHeader, _Mapping]] = ..., txn_id: _Optional[bytes] = ..., result: _Optional[_Union[CommitResult, str]] = ..., timestamp: _Optional[int] = ..., failed_condition: _Optional[int] = ..., counters: _Optional[_Iterable[_Union[CounterValue, _Mapping]]] = ..., failed_key: _Optional[bytes] = ..., stock_elsewhere: _Optional[int] = ..., pause_us: _Optional[int] = ...) -> None: ...

class Condition(_message.Message):
    __slots__ = ["absent", "commit_before", "exists", "key", "timestamp_at_most", "value_equals", "version_equals"]
    ABSENT_FIELD_NUMBER: _ClassVar[int]
    COMMIT_BEFORE_FIELD_NUMBER: _ClassVar[int]
    EXISTS_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    TIMESTAMP_AT_MOST_FIELD_NUMBER: _ClassVar[int]
    VALUE_EQUALS_FIELD_NUMBER: _ClassVar[int]
    VERSION_EQUALS_FIELD_NUMBER: _ClassVar[int]
    absent: bool
    commit_before: int
    exists: bool
    key: bytes
    timestamp_at_most: int
    value_equals: bytes
    version_equals: int
    def __init__(self, key: _Optional[bytes] = ..., exists: bool = ..., absent: bool = ..., value_equals: _Optional[bytes] = ..., version_equals: _Optional[int] = ..., timestamp_at_most: _Optional[int] = ..., commit_before: _Optional[int] = ...) -> None: ...

class CountRequest(_message.Message):
    __slots__ = ["at", "at_least", "consistency", "end", "hlc", "ignore_fence", "keyspace", "keyspace_id", "max_staleness_us", "start"]
    AT_FIELD_NUMBER: _ClassVar[int]
    AT_LEAST_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    HLC_FIELD_NUMBER: _ClassVar[int]
    IGNORE_FENCE_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_ID_FIELD_NUMBER: _ClassVar[int]
    MAX_STALENESS_US_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    at: int
    at_least: int
    consistency: Consistency
    end: bytes
    hlc: int
    ignore_fence: bool
    keyspace: str
    keyspace_id: int
    max_staleness_us: int
    start: bytes
    def __init__(self, keyspace: _Optional[str] = ..., keyspace_id: _Optional[int] = ..., start: _Optional[bytes] = ..., end: _Optional[bytes] = ..., consistency: _Optional[_Union[Consistency, str]] = ..., at_least: _Optional[int] = ..., hlc: _Optional[int] = ..., at: _Optional[int] = ..., max_staleness_us: _Optional[int] = ..., ignore_fence: bool = ...) -> None: ...

class CountResponse(_message.Message):
    __slots__ = ["count", "header"]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    count: int
    header: ResponseHeader
    def __init__(self, header: _Optional[_Union[ResponseHeader, _Mapping]] = ..., count: _Optional[int] = ...) -> None: ...

class CounterValue(_message.Message):
    __slots__ = ["expires_at", "key", "value"]
    EXPIRES_AT_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    expires_at: int
    key: bytes
    value: int
    def __init__(self, key: _Optional[bytes] = ..., value: _Optional[int] = ..., expires_at: _Optional[int] = ...) -> None: ...

class Delete(_message.Message):
    __slots__ = ["key"]
    KEY_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    def __init__(self, key: _Optional[bytes] = ...) -> None: ...

class DeleteRange(_message.Message):
    __slots__ = ["end", "start"]
    END_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    end: bytes
    start: bytes
    def __init__(self, start: _Optional[bytes] = ..., end: _Optional[bytes] = ...) -> None: ...

class Deletion(_message.Message):
    __slots__ = ["by", "left_ms", "since"]
    BY_FIELD_NUMBER: _ClassVar[int]
    LEFT_MS_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    by: str
    left_ms: int
    since: int
    def __init__(self, since: _Optional[int] = ..., by: _Optional[str] = ..., left_ms: _Optional[int] = ...) -> None: ...

class DevBlockRequest(_message.Message):
    __slots__ = ["allow_inbound", "allow_outbound", "nodes"]
    ALLOW_INBOUND_FIELD_NUMBER: _ClassVar[int]
    ALLOW_OUTBOUND_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    allow_inbound: bool
    allow_outbound: bool
    nodes: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, nodes: _Optional[_Iterable[int]] = ..., allow_inbound: bool = ..., allow_outbound: bool = ...) -> None: ...

class DevBlockResponse(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class DevClockRequest(_message.Message):
    __slots__ = ["offset_ms"]
    OFFSET_MS_FIELD_NUMBER: _ClassVar[int]
    offset_ms: int
    def __init__(self, offset_ms: _Optional[int] = ...) -> None: ...

class DevClockResponse(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class DocBound(_message.Message):
    __slots__ = ["exclusive", "json", "key"]
    EXCLUSIVE_FIELD_NUMBER: _ClassVar[int]
    JSON_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    exclusive: bool
    json: str
    key: DocKey
    def __init__(self, json: _Optional[str] = ..., key: _Optional[_Union[DocKey, _Mapping]] = ..., exclusive: bool = ...) -> None: ...

class DocField(_message.Message):
    __slots__ = ["json", "path"]
    JSON_FIELD_NUMBER: _ClassVar[int]
    PATH_FIELD_NUMBER: _ClassVar[int]
    json: str
    path: str
    def __init__(self, path: _Optional[str] = ..., json: _Optional[str] = ...) -> None: ...

class DocFindRequest(_message.Message):
    __slots__ = ["after", "at", "at_least", "collection", "consistency", "count_only", "hlc", "index", "keyspace", "keyspace_id", "limit", "lower", "max_staleness_us", "reverse", "upper", "values"]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    AT_FIELD_NUMBER: _ClassVar[int]
    AT_LEAST_FIELD_NUMBER: _ClassVar[int]
    COLLECTION_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    COUNT_ONLY_FIELD_NUMBER: _ClassVar[int]
    HLC_FIELD_NUMBER: _ClassVar[int]
    INDEX_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_ID_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    LOWER_FIELD_NUMBER: _ClassVar[int]
    MAX_STALENESS_US_FIELD_NUMBER: _ClassVar[int]
    REVERSE_FIELD_NUMBER: _ClassVar[int]
    UPPER_FIELD_NUMBER: _ClassVar[int]
    VALUES_FIELD_NUMBER: _ClassVar[int]
    after: str
    at: int
    at_least: int
    collection: str
    consistency: Consistency
    count_only: bool
    hlc: int
    index: str
    keyspace: str
    keyspace_id: int
    limit: int
    lower: DocBound
    max_staleness_us: int
    reverse: bool
    upper: DocBound
    values: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, keyspace: _Optional[str] = ..., keyspace_id: _Optional[int] = ..., collection: _Optional[str] = ..., index: _Optional[str] = ..., values: _Optional[_Iterable[str]] = ..., lower: _Optional[_Union[DocBound, _Mapping]] = ..., upper: _Optional[_Union[DocBound, _Mapping]] = ..., reverse: bool = ..., consistency: _Optional[_Union[Consistency, str]] = ..., at_least: _Optional[int] = ..., hlc: _Optional[int] = ..., at: _Optional[int] = ..., max_staleness_us: _Optional[int] = ..., limit: _Optional[int] = ..., after: _Optional[str] = ..., count_only: bool = ...) -> None: ...

class DocFindResponse(_message.Message):
    __slots__ = ["count", "documents", "header", "resume", "snapshot"]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    DOCUMENTS_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    RESUME_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_FIELD_NUMBER: _ClassVar[int]
    count: int
    documents: _containers.RepeatedCompositeFieldContainer[Document]
    header: ResponseHeader
    resume: str
    snapshot: int
    def __init__(self, header: _Optional[_Union[ResponseHeader, _Mapping]] = ..., documents: _Optional[_Iterable[_Union[Document, _Mapping]]] = ..., count: _Optional[int] = ..., resume: _Optional[str] = ..., snapshot: _Optional[int] = ...) -> None: ...

class DocGetRequest(_message.Message):
    __slots__ = ["at", "at_least", "collection", "consistency", "hlc", "keys", "keyspace", "keyspace_id", "max_staleness_us"]
    AT_FIELD_NUMBER: _ClassVar[int]
    AT_LEAST_FIELD_NUMBER: _ClassVar[int]
    COLLECTION_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    HLC_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_ID_FIELD_NUMBER: _ClassVar[int]
    KEYS_FIELD_NUMBER: _ClassVar[int]
    MAX_STALENESS_US_FIELD_NUMBER: _ClassVar[int]
    at: int
    at_least: int
    collection: str
    consistency: Consistency
    hlc: int
    keys: _containers.RepeatedCompositeFieldContainer[DocKey]
    keyspace: str
    keyspace_id: int
    max_staleness_us: int
    def __init__(self, keyspace: _Optional[str] = ..., keyspace_id: _Optional[int] = ..., collection: _Optional[str] = ..., keys: _Optional[_Iterable[_Union[DocKey, _Mapping]]] = ..., consistency: _Optional[_Union[Consistency, str]] = ..., at_least: _Optional[int] = ..., hlc: _Optional[int] = ..., at: _Optional[int] = ..., max_staleness_us: _Optional[int] = ...) -> None: ...

class DocGetResponse(_message.Message):
    __slots__ = ["documents", "header"]
    DOCUMENTS_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    documents: _containers.RepeatedCompositeFieldContainer[Document]
    header: ResponseHeader
    def __init__(self, header: _Optional[_Union[ResponseHeader, _Mapping]] = ..., documents: _Optional[_Iterable[_Union[Document, _Mapping]]] = ...) -> None: ...

class DocKey(_message.Message):
    __slots__ = ["integer", "text", "tuple"]
    INTEGER_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    TUPLE_FIELD_NUMBER: _ClassVar[int]
    integer: int
    text: str
    tuple: bytes
    def __init__(self, text: _Optional[str] = ..., integer: _Optional[int] = ..., tuple: _Optional[bytes] = ...) -> None: ...

class DocMutation(_message.Message):
    __slots__ = ["collection", "delete", "expires_at", "if_fields", "if_version", "insert", "key", "missing_ok", "put", "returns_document", "ttl_ms", "update"]
    COLLECTION_FIELD_NUMBER: _ClassVar[int]
    DELETE_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_AT_FIELD_NUMBER: _ClassVar[int]
    IF_FIELDS_FIELD_NUMBER: _ClassVar[int]
    IF_VERSION_FIELD_NUMBER: _ClassVar[int]
    INSERT_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    MISSING_OK_FIELD_NUMBER: _ClassVar[int]
    PUT_FIELD_NUMBER: _ClassVar[int]
    RETURNS_DOCUMENT_FIELD_NUMBER: _ClassVar[int]
    TTL_MS_FIELD_NUMBER: _ClassVar[int]
    UPDATE_FIELD_NUMBER: _ClassVar[int]
    collection: str
    delete: bool
    expires_at: int
    if_fields: _containers.RepeatedCompositeFieldContainer[DocField]
    if_version: int
    insert: str
    key: DocKey
    missing_ok: bool
    put: str
    returns_document: bool
    ttl_ms: int
    update: DocUpdate
    def __init__(self, collection: _Optional[str] = ..., key: _Optional[_Union[DocKey, _Mapping]] = ..., insert: _Optional[str] = ..., put: _Optional[str] = ..., update: _Optional[_Union[DocUpdate, _Mapping]] = ..., delete: bool = ..., ttl_ms: _Optional[int] = ..., expires_at: _Optional[int] = ..., if_version: _Optional[int] = ..., if_fields: _Optional[_Iterable[_Union[DocField, _Mapping]]] = ..., returns_document: bool = ..., missing_ok: bool = ...) -> None: ...

class DocRejection(_message.Message):
    __slots__ = ["index", "message", "position", "reason"]
    INDEX_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    index: str
    message: str
    position: int
    reason: str
    def __init__(self, position: _Optional[int] = ..., reason: _Optional[str] = ..., index: _Optional[str] = ..., message: _Optional[str] = ...) -> None: ...

class DocUpdate(_message.Message):
    __slots__ = ["add", "patch"]
    ADD_FIELD_NUMBER: _ClassVar[int]
    PATCH_FIELD_NUMBER: _ClassVar[int]
    add: _containers.RepeatedCompositeFieldContainer[DocField]
    patch: str
    def __init__(self, patch: _Optional[str] = ..., add: _Optional[_Iterable[_Union[DocField, _Mapping]]] = ...) -> None: ...

class DocWriteRequest(_message.Message):
    __slots__ = ["hlc", "keyspace", "keyspace_id", "note", "settle", "txn_id", "writes"]
    HLC_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_ID_FIELD_NUMBER: _ClassVar[int]
    NOTE_FIELD_NUMBER: _ClassVar[int]
    SETTLE_FIELD_NUMBER: _ClassVar[int]
    TXN_ID_FIELD_NUMBER: _ClassVar[int]
    WRITES_FIELD_NUMBER: _ClassVar[int]
    hlc: int
    keyspace: str
    keyspace_id: int
    note: str
    settle: bool
    txn_id: bytes
    writes: _containers.RepeatedCompositeFieldContainer[DocMutation]
    def __init__(self, keyspace: _Optional[str] = ..., keyspace_id: _Optional[int] = ..., txn_id: _Optional[bytes] = ..., writes: _Optional[_Iterable[_Union[DocMutation, _Mapping]]] = ..., hlc: _Optional[int] = ..., settle: bool = ..., note: _Optional[str] = ...) -> None: ...

class DocWriteResponse(_message.Message):
    __slots__ = ["documents", "header", "rejection", "result", "timestamp", "txn_id"]
    DOCUMENTS_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    REJECTION_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    TIMESTAMP_FIELD_NUMBER: _ClassVar[int]
    TXN_ID_FIELD_NUMBER: _ClassVar[int]
    documents: _containers.RepeatedCompositeFieldContainer[Document]
    header: ResponseHeader
    rejection: DocRejection
    result: CommitResult
    timestamp: int
    txn_id: bytes
    def __init__(self, header: _Optional[_Union[ResponseHeader, _Mapping]] = ..., txn_id: _Optional[bytes] = ..., result: _Optional[_Union[CommitResult, str]] = ..., timestamp: _Optional[int] = ..., rejection: _Optional[_Union[DocRejection, _Mapping]] = ..., documents: _Optional[_Iterable[_Union[Document, _Mapping]]] = ...) -> None: ...

class Document(_message.Message):
    __slots__ = ["cursor", "expires_at", "json", "key", "version"]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_AT_FIELD_NUMBER: _ClassVar[int]
    JSON_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    cursor: str
    expires_at: int
    json: str
    key: DocKey
    version: int
    def __init__(self, key: _Optional[_Union[DocKey, _Mapping]] = ..., json: _Optional[str] = ..., version: _Optional[int] = ..., expires_at: _Optional[int] = ..., cursor: _Optional[str] = ...) -> None: ...

class Effect(_message.Message):
    __slots__ = ["headers", "key", "not_before", "payload", "topic"]
    class HeadersEntry(_message.Message):
        __slots__ = ["key", "value"]
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: str
        def __init__(self, key: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...
    HEADERS_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    NOT_BEFORE_FIELD_NUMBER: _ClassVar[int]
    PAYLOAD_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    headers: _containers.ScalarMap[str, str]
    key: bytes
    not_before: int
    payload: bytes
    topic: str
    def __init__(self, topic: _Optional[str] = ..., key: _Optional[bytes] = ..., payload: _Optional[bytes] = ..., headers: _Optional[_Mapping[str, str]] = ..., not_before: _Optional[int] = ...) -> None: ...

class EffectRef(_message.Message):
    __slots__ = ["key", "position", "topic"]
    KEY_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    position: str
    topic: str
    def __init__(self, topic: _Optional[str] = ..., key: _Optional[bytes] = ..., position: _Optional[str] = ...) -> None: ...

class ErrorDetail(_message.Message):
    __slots__ = ["action", "field", "holder", "homes", "key", "leader_address", "leader_node", "limit", "message", "reason", "retry", "retry_after_ms", "retryable", "status", "txn_id"]
    ACTION_FIELD_NUMBER: _ClassVar[int]
    FIELD_FIELD_NUMBER: _ClassVar[int]
    HOLDER_FIELD_NUMBER: _ClassVar[int]
    HOMES_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    LEADER_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    LEADER_NODE_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    RETRYABLE_FIELD_NUMBER: _ClassVar[int]
    RETRY_AFTER_MS_FIELD_NUMBER: _ClassVar[int]
    RETRY_FIELD_NUMBER: _ClassVar[int]
    STATUS_FIELD_NUMBER: _ClassVar[int]
    TXN_ID_FIELD_NUMBER: _ClassVar[int]
    action: Action
    field: str
    holder: bytes
    homes: _containers.RepeatedCompositeFieldContainer[HomeRef]
    key: bytes
    leader_address: str
    leader_node: int
    limit: int
    message: str
    reason: str
    retry: bytes
    retry_after_ms: int
    retryable: bool
    status: str
    txn_id: bytes
    def __init__(self, status: _Optional[str] = ..., field: _Optional[str] = ..., limit: _Optional[int] = ..., txn_id: _Optional[bytes] = ..., leader_node: _Optional[int] = ..., leader_address: _Optional[str] = ..., retry_after_ms: _Optional[int] = ..., message: _Optional[str] = ..., retryable: bool = ..., key: _Optional[bytes] = ..., holder: _Optional[bytes] = ..., homes: _Optional[_Iterable[_Union[HomeRef, _Mapping]]] = ..., action: _Optional[_Union[Action, str]] = ..., retry: _Optional[bytes] = ..., reason: _Optional[str] = ...) -> None: ...

class FenceInterval(_message.Message):
    __slots__ = ["after", "before"]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    BEFORE_FIELD_NUMBER: _ClassVar[int]
    after: int
    before: int
    def __init__(self, after: _Optional[int] = ..., before: _Optional[int] = ...) -> None: ...

class Follower(_message.Message):
    __slots__ = ["end", "fence", "start", "started", "state"]
    END_FIELD_NUMBER: _ClassVar[int]
    FENCE_FIELD_NUMBER: _ClassVar[int]
    STARTED_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    end: bytes
    fence: int
    start: bytes
    started: int
    state: bytes
    def __init__(self, start: _Optional[bytes] = ..., end: _Optional[bytes] = ..., fence: _Optional[int] = ..., state: _Optional[bytes] = ..., started: _Optional[int] = ...) -> None: ...

class FollowerSetRequest(_message.Message):
    __slots__ = ["check", "claim", "keyspace_id", "lease_ms", "pin", "previous", "process", "resume", "ttl_ms", "until_min"]
    CHECK_FIELD_NUMBER: _ClassVar[int]
    CLAIM_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_ID_FIELD_NUMBER: _ClassVar[int]
    LEASE_MS_FIELD_NUMBER: _ClassVar[int]
    PIN_FIELD_NUMBER: _ClassVar[int]
    PREVIOUS_FIELD_NUMBER: _ClassVar[int]
    PROCESS_FIELD_NUMBER: _ClassVar[int]
    RESUME_FIELD_NUMBER: _ClassVar[int]
    TTL_MS_FIELD_NUMBER: _ClassVar[int]
    UNTIL_MIN_FIELD_NUMBER: _ClassVar[int]
    check: bool
    claim: bool
    keyspace_id: int
    lease_ms: int
    pin: Pin
    previous: int
    process: int
    resume: bool
    ttl_ms: int
    until_min: int
    def __init__(self, keyspace_id: _Optional[int] = ..., pin: _Optional[_Union[Pin, _Mapping]] = ..., ttl_ms: _Optional[int] = ..., claim: bool = ..., resume: bool = ..., until_min: _Optional[int] = ..., process: _Optional[int] = ..., lease_ms: _Optional[int] = ..., previous: _Optional[int] = ..., check: bool = ...) -> None: ...

class FollowerSetResponse(_message.Message):
    __slots__ = ["fences", "pin", "timestamp"]
    FENCES_FIELD_NUMBER: _ClassVar[int]
    PIN_FIELD_NUMBER: _ClassVar[int]
    TIMESTAMP_FIELD_NUMBER: _ClassVar[int]
    fences: _containers.RepeatedCompositeFieldContainer[FenceInterval]
    pin: Pin
    timestamp: int
    def __init__(self, pin: _Optional[_Union[Pin, _Mapping]] = ..., timestamp: _Optional[int] = ..., fences: _Optional[_Iterable[_Union[FenceInterval, _Mapping]]] = ...) -> None: ...

class Grant(_message.Message):
    __slots__ = ["at", "audit", "by", "id", "keyspace", "keyspace_deleted", "keyspace_id", "prefix", "role", "topic", "user"]
    AT_FIELD_NUMBER: _ClassVar[int]
    AUDIT_FIELD_NUMBER: _ClassVar[int]
    BY_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_DELETED_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_ID_FIELD_NUMBER: _ClassVar[int]
    PREFIX_FIELD_NUMBER: _ClassVar[int]
    ROLE_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    at: int
    audit: bool
    by: str
    id: int
    keyspace: str
    keyspace_deleted: bool
    keyspace_id: int
    prefix: bytes
    role: Role
    topic: str
    user: str
    def __init__(self, id: _Optional[int] = ..., user: _Optional[str] = ..., role: _Optional[_Union[Role, str]] = ..., keyspace: _Optional[str] = ..., keyspace_id: _Optional[int] = ..., prefix: _Optional[bytes] = ..., by: _Optional[str] = ..., at: _Optional[int] = ..., keyspace_deleted: bool = ..., topic: _Optional[str] = ..., audit: bool = ...) -> None: ...

class GrantAddRequest(_message.Message):
    __slots__ = ["audit", "by", "keyspace", "prefix", "role", "topic", "user"]
    AUDIT_FIELD_NUMBER: _ClassVar[int]
    BY_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    PREFIX_FIELD_NUMBER: _ClassVar[int]
    ROLE_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    audit: bool
    by: str
    keyspace: str
    prefix: bytes
    role: Role
    topic: str
    user: str
    def __init__(self, user: _Optional[str] = ..., role: _Optional[_Union[Role, str]] = ..., keyspace: _Optional[str] = ..., prefix: _Optional[bytes] = ..., by: _Optional[str] = ..., topic: _Optional[str] = ..., audit: bool = ...) -> None: ...

class GrantAddResponse(_message.Message):
    __slots__ = ["auth_version", "existed", "grant", "nodes_behind"]
    AUTH_VERSION_FIELD_NUMBER: _ClassVar[int]
    EXISTED_FIELD_NUMBER: _ClassVar[int]
    GRANT_FIELD_NUMBER: _ClassVar[int]
    NODES_BEHIND_FIELD_NUMBER: _ClassVar[int]
    auth_version: int
    existed: bool
    grant: Grant
    nodes_behind: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, grant: _Optional[_Union[Grant, _Mapping]] = ..., existed: bool = ..., auth_version: _Optional[int] = ..., nodes_behind: _Optional[_Iterable[int]] = ...) -> None: ...

class GrantListRequest(_message.Message):
    __slots__ = ["require_fresh", "user"]
    REQUIRE_FRESH_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    require_fresh: bool
    user: str
    def __init__(self, user: _Optional[str] = ..., require_fresh: bool = ...) -> None: ...

class GrantListResponse(_message.Message):
    __slots__ = ["auth_version", "grants", "none_removed"]
    AUTH_VERSION_FIELD_NUMBER: _ClassVar[int]
    GRANTS_FIELD_NUMBER: _ClassVar[int]
    NONE_REMOVED_FIELD_NUMBER: _ClassVar[int]
    auth_version: int
    grants: _containers.RepeatedCompositeFieldContainer[Grant]
    none_removed: bool
    def __init__(self, grants: _Optional[_Iterable[_Union[Grant, _Mapping]]] = ..., auth_version: _Optional[int] = ..., none_removed: bool = ...) -> None: ...

class GrantRemoveRequest(_message.Message):
    __slots__ = ["id", "user"]
    ID_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    id: int
    user: str
    def __init__(self, user: _Optional[str] = ..., id: _Optional[int] = ...) -> None: ...

class GrantRemoveResponse(_message.Message):
    __slots__ = ["auth_version", "grants_removed", "nodes_behind", "tokens_removed"]
    AUTH_VERSION_FIELD_NUMBER: _ClassVar[int]
    GRANTS_REMOVED_FIELD_NUMBER: _ClassVar[int]
    NODES_BEHIND_FIELD_NUMBER: _ClassVar[int]
    TOKENS_REMOVED_FIELD_NUMBER: _ClassVar[int]
    auth_version: int
    grants_removed: int
    nodes_behind: _containers.RepeatedScalarFieldContainer[int]
    tokens_removed: int
    def __init__(self, grants_removed: _Optional[int] = ..., tokens_removed: _Optional[int] = ..., auth_version: _Optional[int] = ..., nodes_behind: _Optional[_Iterable[int]] = ...) -> None: ...

class HealthFinding(_message.Message):
    __slots__ = ["check", "command", "severity", "text", "until_s"]
    CHECK_FIELD_NUMBER: _ClassVar[int]
    COMMAND_FIELD_NUMBER: _ClassVar[int]
    SEVERITY_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    UNTIL_S_FIELD_NUMBER: _ClassVar[int]
    check: str
    command: str
    severity: str
    text: str
    until_s: int
    def __init__(self, check: _Optional[str] = ..., severity: _Optional[str] = ..., text: _Optional[str] = ..., command: _Optional[str] = ..., until_s: _Optional[int] = ...) -> None: ...

class HeatHistory(_message.Message):
    __slots__ = ["interval_ms", "intervals", "ranges"]
    INTERVALS_FIELD_NUMBER: _ClassVar[int]
    INTERVAL_MS_FIELD_NUMBER: _ClassVar[int]
    RANGES_FIELD_NUMBER: _ClassVar[int]
    interval_ms: int
    intervals: int
    ranges: _containers.RepeatedCompositeFieldContainer[HeatRange]
    def __init__(self, interval_ms: _Optional[int] = ..., intervals: _Optional[int] = ..., ranges: _Optional[_Iterable[_Union[HeatRange, _Mapping]]] = ...) -> None: ...

class HeatRange(_message.Message):
    __slots__ = ["keyspace", "merges", "rates", "shards", "splits", "start"]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    MERGES_FIELD_NUMBER: _ClassVar[int]
    RATES_FIELD_NUMBER: _ClassVar[int]
    SHARDS_FIELD_NUMBER: _ClassVar[int]
    SPLITS_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    keyspace: str
    merges: _containers.RepeatedScalarFieldContainer[int]
    rates: _containers.RepeatedScalarFieldContainer[int]
    shards: _containers.RepeatedScalarFieldContainer[int]
    splits: _containers.RepeatedScalarFieldContainer[int]
    start: bytes
    def __init__(self, keyspace: _Optional[str] = ..., start: _Optional[bytes] = ..., rates: _Optional[_Iterable[int]] = ..., shards: _Optional[_Iterable[int]] = ..., splits: _Optional[_Iterable[int]] = ..., merges: _Optional[_Iterable[int]] = ...) -> None: ...

class HeatSample(_message.Message):
    __slots__ = ["key", "key_count", "key_is_cut", "keyspace_id", "per_second", "shard", "writes"]
    KEYSPACE_ID_FIELD_NUMBER: _ClassVar[int]
    KEY_COUNT_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    KEY_IS_CUT_FIELD_NUMBER: _ClassVar[int]
    PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    WRITES_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    key_count: int
    key_is_cut: bool
    keyspace_id: int
    per_second: float
    shard: int
    writes: bool
    def __init__(self, shard: _Optional[int] = ..., keyspace_id: _Optional[int] = ..., writes: bool = ..., per_second: _Optional[float] = ..., key: _Optional[bytes] = ..., key_is_cut: bool = ..., key_count: _Optional[int] = ...) -> None: ...

class HelloRequest(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class HelloResponse(_message.Message):
    __slots__ = ["cluster_id", "node", "region", "serving"]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    REGION_FIELD_NUMBER: _ClassVar[int]
    SERVING_FIELD_NUMBER: _ClassVar[int]
    cluster_id: bytes
    node: int
    region: str
    serving: bool
    def __init__(self, cluster_id: _Optional[bytes] = ..., node: _Optional[int] = ..., serving: bool = ..., region: _Optional[str] = ...) -> None: ...

class Home(_message.Message):
    __slots__ = ["detached", "initializing", "keyspace", "number", "region", "removed"]
    DETACHED_FIELD_NUMBER: _ClassVar[int]
    INITIALIZING_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    REGION_FIELD_NUMBER: _ClassVar[int]
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    detached: bool
    initializing: bool
    keyspace: str
    number: int
    region: str
    removed: bool
    def __init__(self, keyspace: _Optional[str] = ..., region: _Optional[str] = ..., number: _Optional[int] = ..., detached: bool = ..., initializing: bool = ..., removed: bool = ...) -> None: ...

class HomeRef(_message.Message):
    __slots__ = ["keyspace", "keyspace_id"]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_ID_FIELD_NUMBER: _ClassVar[int]
    keyspace: str
    keyspace_id: int
    def __init__(self, keyspace: _Optional[str] = ..., keyspace_id: _Optional[int] = ...) -> None: ...

class HomeSource(_message.Message):
    __slots__ = ["connected", "lag_ms", "position", "region", "scanning"]
    CONNECTED_FIELD_NUMBER: _ClassVar[int]
    LAG_MS_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    REGION_FIELD_NUMBER: _ClassVar[int]
    SCANNING_FIELD_NUMBER: _ClassVar[int]
    connected: bool
    lag_ms: int
    position: int
    region: str
    scanning: bool
    def __init__(self, region: _Optional[str] = ..., position: _Optional[int] = ..., lag_ms: _Optional[int] = ..., connected: bool = ..., scanning: bool = ...) -> None: ...

class HomeStatus(_message.Message):
    __slots__ = ["catching_up", "keyspace", "reachable", "sources"]
    CATCHING_UP_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    REACHABLE_FIELD_NUMBER: _ClassVar[int]
    SOURCES_FIELD_NUMBER: _ClassVar[int]
    catching_up: bool
    keyspace: Keyspace
    reachable: bool
    sources: _containers.RepeatedCompositeFieldContainer[HomeSource]
    def __init__(self, keyspace: _Optional[_Union[Keyspace, _Mapping]] = ..., reachable: bool = ..., catching_up: bool = ..., sources: _Optional[_Iterable[_Union[HomeSource, _Mapping]]] = ...) -> None: ...

class HotShard(_message.Message):
    __slots__ = ["key", "keyspace_id", "load_percent", "reason", "shard"]
    KEYSPACE_ID_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    LOAD_PERCENT_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    keyspace_id: int
    load_percent: int
    reason: str
    shard: int
    def __init__(self, shard: _Optional[int] = ..., keyspace_id: _Optional[int] = ..., load_percent: _Optional[int] = ..., reason: _Optional[str] = ..., key: _Optional[bytes] = ...) -> None: ...

class IncompleteReplica(_message.Message):
    __slots__ = ["node", "shard"]
    NODE_FIELD_NUMBER: _ClassVar[int]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    node: int
    shard: int
    def __init__(self, shard: _Optional[int] = ..., node: _Optional[int] = ...) -> None: ...

class Increment(_message.Message):
    __slots__ = ["amount", "key", "max", "min", "returns_value", "ttl_ms"]
    AMOUNT_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    MAX_FIELD_NUMBER: _ClassVar[int]
    MIN_FIELD_NUMBER: _ClassVar[int]
    RETURNS_VALUE_FIELD_NUMBER: _ClassVar[int]
    TTL_MS_FIELD_NUMBER: _ClassVar[int]
    amount: int
    key: bytes
    max: MergeBound
    min: MergeBound
    returns_value: bool
    ttl_ms: int
    def __init__(self, key: _Optional[bytes] = ..., amount: _Optional[int] = ..., min: _Optional[_Union[MergeBound, _Mapping]] = ..., max: _Optional[_Union[MergeBound, _Mapping]] = ..., ttl_ms: _Optional[int] = ..., returns_value: bool = ...) -> None: ...

class IndexChangeRequest(_message.Message):
    __slots__ = ["collection", "create", "drop", "hlc", "index_id", "keyspace", "keyspace_id"]
    COLLECTION_FIELD_NUMBER: _ClassVar[int]
    CREATE_FIELD_NUMBER: _ClassVar[int]
    DROP_FIELD_NUMBER: _ClassVar[int]
    HLC_FIELD_NUMBER: _ClassVar[int]
    INDEX_ID_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_ID_FIELD_NUMBER: _ClassVar[int]
    collection: str
    create: IndexDefinition
    drop: str
    hlc: int
    index_id: int
    keyspace: str
    keyspace_id: int
    def __init__(self, keyspace: _Optional[str] = ..., keyspace_id: _Optional[int] = ..., collection: _Optional[str] = ..., create: _Optional[_Union[IndexDefinition, _Mapping]] = ..., drop: _Optional[str] = ..., hlc: _Optional[int] = ..., index_id: _Optional[int] = ...) -> None: ...

class IndexChangeResponse(_message.Message):
    __slots__ = ["changed", "done", "header", "index_id", "indexed"]
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    DONE_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    INDEXED_FIELD_NUMBER: _ClassVar[int]
    INDEX_ID_FIELD_NUMBER: _ClassVar[int]
    changed: bool
    done: bool
    header: ResponseHeader
    index_id: int
    indexed: int
    def __init__(self, header: _Optional[_Union[ResponseHeader, _Mapping]] = ..., done: bool = ..., changed: bool = ..., index_id: _Optional[int] = ..., indexed: _Optional[int] = ...) -> None: ...

class IndexDefinition(_message.Message):
    __slots__ = ["fields", "name", "ready", "unique"]
    FIELDS_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    READY_FIELD_NUMBER: _ClassVar[int]
    UNIQUE_FIELD_NUMBER: _ClassVar[int]
    fields: _containers.RepeatedCompositeFieldContainer[IndexField]
    name: str
    ready: bool
    unique: bool
    def __init__(self, name: _Optional[str] = ..., fields: _Optional[_Iterable[_Union[IndexField, _Mapping]]] = ..., unique: bool = ..., ready: bool = ...) -> None: ...

class IndexField(_message.Message):
    __slots__ = ["path", "type"]
    PATH_FIELD_NUMBER: _ClassVar[int]
    TYPE_FIELD_NUMBER: _ClassVar[int]
    path: str
    type: str
    def __init__(self, path: _Optional[str] = ..., type: _Optional[str] = ...) -> None: ...

class IndexListRequest(_message.Message):
    __slots__ = ["at", "at_least", "collection", "consistency", "hlc", "keyspace", "keyspace_id", "max_staleness_us"]
    AT_FIELD_NUMBER: _ClassVar[int]
    AT_LEAST_FIELD_NUMBER: _ClassVar[int]
    COLLECTION_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    HLC_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_ID_FIELD_NUMBER: _ClassVar[int]
    MAX_STALENESS_US_FIELD_NUMBER: _ClassVar[int]
    at: int
    at_least: int
    collection: str
    consistency: Consistency
    hlc: int
    keyspace: str
    keyspace_id: int
    max_staleness_us: int
    def __init__(self, keyspace: _Optional[str] = ..., keyspace_id: _Optional[int] = ..., collection: _Optional[str] = ..., consistency: _Optional[_Union[Consistency, str]] = ..., at_least: _Optional[int] = ..., hlc: _Optional[int] = ..., at: _Optional[int] = ..., max_staleness_us: _Optional[int] = ...) -> None: ...

class IndexListResponse(_message.Message):
    __slots__ = ["header", "indexes", "snapshot"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    INDEXES_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_FIELD_NUMBER: _ClassVar[int]
    header: ResponseHeader
    indexes: _containers.RepeatedCompositeFieldContainer[IndexDefinition]
    snapshot: int
    def __init__(self, header: _Optional[_Union[ResponseHeader, _Mapping]] = ..., indexes: _Optional[_Iterable[_Union[IndexDefinition, _Mapping]]] = ..., snapshot: _Optional[int] = ...) -> None: ...

class IndexProblem(_message.Message):
    __slots__ = ["index", "key", "kind", "repaired"]
    INDEX_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    REPAIRED_FIELD_NUMBER: _ClassVar[int]
    index: str
    key: DocKey
    kind: str
    repaired: bool
    def __init__(self, kind: _Optional[str] = ..., index: _Optional[str] = ..., key: _Optional[_Union[DocKey, _Mapping]] = ..., repaired: bool = ...) -> None: ...

class IndexVerifyRequest(_message.Message):
    __slots__ = ["after", "collection", "hlc", "keyspace", "keyspace_id", "repair"]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    COLLECTION_FIELD_NUMBER: _ClassVar[int]
    HLC_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_ID_FIELD_NUMBER: _ClassVar[int]
    REPAIR_FIELD_NUMBER: _ClassVar[int]
    after: str
    collection: str
    hlc: int
    keyspace: str
    keyspace_id: int
    repair: bool
    def __init__(self, keyspace: _Optional[str] = ..., keyspace_id: _Optional[int] = ..., collection: _Optional[str] = ..., after: _Optional[str] = ..., repair: bool = ..., hlc: _Optional[int] = ...) -> None: ...

class IndexVerifyResponse(_message.Message):
    __slots__ = ["header", "problems", "resume"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    PROBLEMS_FIELD_NUMBER: _ClassVar[int]
    RESUME_FIELD_NUMBER: _ClassVar[int]
    header: ResponseHeader
    problems: _containers.RepeatedCompositeFieldContainer[IndexProblem]
    resume: str
    def __init__(self, header: _Optional[_Union[ResponseHeader, _Mapping]] = ..., problems: _Optional[_Iterable[_Union[IndexProblem, _Mapping]]] = ..., resume: _Optional[str] = ...) -> None: ...

class Job(_message.Message):
    __slots__ = ["by", "created", "id", "keyspace_id", "lacks_keyspace", "lag_ms", "name", "needs_region", "paused", "regions", "runner", "spec", "status"]
    BY_FIELD_NUMBER: _ClassVar[int]
    CREATED_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_ID_FIELD_NUMBER: _ClassVar[int]
    LACKS_KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    LAG_MS_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    NEEDS_REGION_FIELD_NUMBER: _ClassVar[int]
    PAUSED_FIELD_NUMBER: _ClassVar[int]
    REGIONS_FIELD_NUMBER: _ClassVar[int]
    RUNNER_FIELD_NUMBER: _ClassVar[int]
    SPEC_FIELD_NUMBER: _ClassVar[int]
    STATUS_FIELD_NUMBER: _ClassVar[int]
    by: str
    created: int
    id: int
    keyspace_id: int
    lacks_keyspace: bool
    lag_ms: int
    name: str
    needs_region: bool
    paused: bool
    regions: str
    runner: str
    spec: JobSpec
    status: JobStatus
    def __init__(self, name: _Optional[str] = ..., id: _Optional[int] = ..., paused: bool = ..., created: _Optional[int] = ..., by: _Optional[str] = ..., spec: _Optional[_Union[JobSpec, _Mapping]] = ..., status: _Optional[_Union[JobStatus, _Mapping]] = ..., runner: _Optional[str] = ..., lag_ms: _Optional[int] = ..., keyspace_id: _Optional[int] = ..., lacks_keyspace: bool = ..., regions: _Optional[str] = ..., needs_region: bool = ...) -> None: ...

class JobChangeRequest(_message.Message):
    __slots__ = ["action", "by", "id", "name", "paused", "spec"]
    ACTION_FIELD_NUMBER: _ClassVar[int]
    BY_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    PAUSED_FIELD_NUMBER: _ClassVar[int]
    SPEC_FIELD_NUMBER: _ClassVar[int]
    action: JobAction
    by: str
    id: int
    name: str
    paused: bool
    spec: JobSpec
    def __init__(self, action: _Optional[_Union[JobAction, str]] = ..., name: _Optional[str] = ..., id: _Optional[int] = ..., spec: _Optional[_Union[JobSpec, _Mapping]] = ..., paused: bool = ..., by: _Optional[str] = ...) -> None: ...

class JobChangeResponse(_message.Message):
    __slots__ = ["job"]
    JOB_FIELD_NUMBER: _ClassVar[int]
    job: Job
    def __init__(self, job: _Optional[_Union[Job, _Mapping]] = ...) -> None: ...

class JobListRequest(_message.Message):
    __slots__ = ["require_fresh"]
    REQUIRE_FRESH_FIELD_NUMBER: _ClassVar[int]
    require_fresh: bool
    def __init__(self, require_fresh: bool = ...) -> None: ...

class JobListResponse(_message.Message):
    __slots__ = ["jobs"]
    JOBS_FIELD_NUMBER: _ClassVar[int]
    jobs: _containers.RepeatedCompositeFieldContainer[Job]
    def __init__(self, jobs: _Optional[_Iterable[_Union[Job, _Mapping]]] = ...) -> None: ...

class JobSpec(_message.Message):
    __slots__ = ["accept_gap", "any_region", "ca_file", "collection", "concurrency", "destination", "end", "header_file", "interval_ms", "kafka_config", "keep_ms", "key_file", "keyspace", "kind", "old_values", "rate", "s3_config", "scan", "secret_file", "shares_position", "signing_key", "since", "skip", "start", "timeout_ms", "topic", "trust_rejections", "tuples"]
    ACCEPT_GAP_FIELD_NUMBER: _ClassVar[int]
    ANY_REGION_FIELD_NUMBER: _ClassVar[int]
    CA_FILE_FIELD_NUMBER: _ClassVar[int]
    COLLECTION_FIELD_NUMBER: _ClassVar[int]
    CONCURRENCY_FIELD_NUMBER: _ClassVar[int]
    DESTINATION_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    HEADER_FILE_FIELD_NUMBER: _ClassVar[int]
    INTERVAL_MS_FIELD_NUMBER: _ClassVar[int]
    KAFKA_CONFIG_FIELD_NUMBER: _ClassVar[int]
    KEEP_MS_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    KEY_FILE_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    OLD_VALUES_FIELD_NUMBER: _ClassVar[int]
    RATE_FIELD_NUMBER: _ClassVar[int]
    S3_CONFIG_FIELD_NUMBER: _ClassVar[int]
    SCAN_FIELD_NUMBER: _ClassVar[int]
    SECRET_FILE_FIELD_NUMBER: _ClassVar[int]
    SHARES_POSITION_FIELD_NUMBER: _ClassVar[int]
    SIGNING_KEY_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    SKIP_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    TRUST_REJECTIONS_FIELD_NUMBER: _ClassVar[int]
    TUPLES_FIELD_NUMBER: _ClassVar[int]
    accept_gap: bool
    any_region: bool
    ca_file: str
    collection: str
    concurrency: int
    destination: str
    end: bytes
    header_file: str
    interval_ms: int
    kafka_config: str
    keep_ms: int
    key_file: str
    keyspace: str
    kind: JobKind
    old_values: bool
    rate: int
    s3_config: str
    scan: bool
    secret_file: str
    shares_position: bool
    signing_key: str
    since: str
    skip: str
    start: bytes
    timeout_ms: int
    topic: str
    trust_rejections: bool
    tuples: bool
    def __init__(self, kind: _Optional[_Union[JobKind, str]] = ..., keyspace: _Optional[str] = ..., destination: _Optional[str] = ..., interval_ms: _Optional[int] = ..., keep_ms: _Optional[int] = ..., rate: _Optional[int] = ..., accept_gap: bool = ..., topic: _Optional[str] = ..., concurrency: _Optional[int] = ..., trust_rejections: bool = ..., start: _Optional[bytes] = ..., end: _Optional[bytes] = ..., scan: bool = ..., old_values: bool = ..., tuples: bool = ..., timeout_ms: _Optional[int] = ..., skip: _Optional[str] = ..., shares_position: bool = ..., any_region: bool = ..., collection: _Optional[str] = ..., key_file: _Optional[str] = ..., s3_config: _Optional[str] = ..., signing_key: _Optional[str] = ..., secret_file: _Optional[str] = ..., ca_file: _Optional[str] = ..., kafka_config: _Optional[str] = ..., since: _Optional[str] = ..., header_file: _Optional[str] = ...) -> None: ...

class JobStatus(_message.Message):
    __slots__ = ["failing_since", "position", "problem"]
    FAILING_SINCE_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    PROBLEM_FIELD_NUMBER: _ClassVar[int]
    failing_since: int
    position: int
    problem: str
    def __init__(self, position: _Optional[int] = ..., problem: _Optional[str] = ..., failing_since: _Optional[int] = ...) -> None: ...

class KeyHistoryRequest(_message.Message):
    __slots__ = ["before", "full", "key", "keyspace", "keyspace_id", "limit", "value_size_max"]
    BEFORE_FIELD_NUMBER: _ClassVar[int]
    FULL_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_ID_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    VALUE_SIZE_MAX_FIELD_NUMBER: _ClassVar[int]
    before: int
    full: bool
    key: bytes
    keyspace: str
    keyspace_id: int
    limit: int
    value_size_max: int
    def __init__(self, keyspace: _Optional[str] = ..., keyspace_id: _Optional[int] = ..., key: _Optional[bytes] = ..., limit: _Optional[int] = ..., value_size_max: _Optional[int] = ..., before: _Optional[int] = ..., full: bool = ...) -> None: ...

class KeyHistoryResponse(_message.Message):
    __slots__ = ["header", "more", "versions"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    MORE_FIELD_NUMBER: _ClassVar[int]
    VERSIONS_FIELD_NUMBER: _ClassVar[int]
    header: ResponseHeader
    more: bool
    versions: _containers.RepeatedCompositeFieldContainer[KeyVersion]
    def __init__(self, header: _Optional[_Union[ResponseHeader, _Mapping]] = ..., versions: _Optional[_Iterable[_Union[KeyVersion, _Mapping]]] = ..., more: bool = ...) -> None: ...

class KeyVersion(_message.Message):
    __slots__ = ["expires_at", "homes", "kind", "prepared", "size", "timestamp", "value", "writers"]
    EXPIRES_AT_FIELD_NUMBER: _ClassVar[int]
    HOMES_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    PREPARED_FIELD_NUMBER: _ClassVar[int]
    SIZE_FIELD_NUMBER: _ClassVar[int]
    TIMESTAMP_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    WRITERS_FIELD_NUMBER: _ClassVar[int]
    expires_at: int
    homes: _containers.RepeatedScalarFieldContainer[str]
    kind: VersionKind
    prepared: int
    size: int
    timestamp: int
    value: bytes
    writers: _containers.RepeatedCompositeFieldContainer[Writer]
    def __init__(self, kind: _Optional[_Union[VersionKind, str]] = ..., timestamp: _Optional[int] = ..., prepared: _Optional[int] = ..., size: _Optional[int] = ..., value: _Optional[bytes] = ..., expires_at: _Optional[int] = ..., homes: _Optional[_Iterable[str]] = ..., writers: _Optional[_Iterable[_Union[Writer, _Mapping]]] = ...) -> None: ...

class Keyspace(_message.Message):
    __slots__ = ["deletion", "etcd", "home", "id", "name", "named_at", "options", "policy", "previously_named_at", "replicas", "retention_ms", "strict", "ttl_ms", "version"]
    DELETION_FIELD_NUMBER: _ClassVar[int]
    ETCD_FIELD_NUMBER: _ClassVar[int]
    HOME_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    NAMED_AT_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    PREVIOUSLY_NAMED_AT_FIELD_NUMBER: _ClassVar[int]
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    RETENTION_MS_FIELD_NUMBER: _ClassVar[int]
    STRICT_FIELD_NUMBER: _ClassVar[int]
    TTL_MS_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    deletion: Deletion
    etcd: bool
    home: Home
    id: int
    name: str
    named_at: int
    options: KeyspaceOptions
    policy: Policy
    previously_named_at: int
    replicas: int
    retention_ms: int
    strict: bool
    ttl_ms: int
    version: int
    def __init__(self, id: _Optional[int] = ..., name: _Optional[str] = ..., replicas: _Optional[int] = ..., version: _Optional[int] = ..., policy: _Optional[_Union[Policy, _Mapping]] = ..., deletion: _Optional[_Union[Deletion, _Mapping]] = ..., retention_ms: _Optional[int] = ..., ttl_ms: _Optional[int] = ..., home: _Optional[_Union[Home, _Mapping]] = ..., named_at: _Optional[int] = ..., previously_named_at: _Optional[int] = ..., strict: bool = ..., etcd: bool = ..., options: _Optional[_Union[KeyspaceOptions, _Mapping]] = ...) -> None: ...

class KeyspaceAlterRequest(_message.Message):
    __slots__ = ["by", "force", "heir", "homes", "keep_all", "keyspace", "name", "no_ttl", "options", "policy", "replace", "replaced_ids", "retention_ms", "ttl_ms"]
    BY_FIELD_NUMBER: _ClassVar[int]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    HEIR_FIELD_NUMBER: _ClassVar[int]
    HOMES_FIELD_NUMBER: _ClassVar[int]
    KEEP_ALL_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    NO_TTL_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    REPLACED_IDS_FIELD_NUMBER: _ClassVar[int]
    REPLACE_FIELD_NUMBER: _ClassVar[int]
    RETENTION_MS_FIELD_NUMBER: _ClassVar[int]
    TTL_MS_FIELD_NUMBER: _ClassVar[int]
    by: str
    force: bool
    heir: str
    homes: str
    keep_all: bool
    keyspace: str
    name: str
    no_ttl: bool
    options: KeyspaceOptions
    policy: Policy
    replace: bool
    replaced_ids: _containers.RepeatedScalarFieldContainer[int]
    retention_ms: int
    ttl_ms: int
    def __init__(self, keyspace: _Optional[str] = ..., policy: _Optional[_Union[Policy, _Mapping]] = ..., retention_ms: _Optional[int] = ..., keep_all: bool = ..., name: _Optional[str] = ..., replace: bool = ..., by: _Optional[str] = ..., ttl_ms: _Optional[int] = ..., no_ttl: bool = ..., homes: _Optional[str] = ..., force: bool = ..., heir: _Optional[str] = ..., replaced_ids: _Optional[_Iterable[int]] = ..., options: _Optional[_Union[KeyspaceOptions, _Mapping]] = ...) -> None: ...

class KeyspaceAlterResponse(_message.Message):
    __slots__ = ["catalog_version", "homes", "keyspace", "warnings"]
    CATALOG_VERSION_FIELD_NUMBER: _ClassVar[int]
    HOMES_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    catalog_version: int
    homes: _containers.RepeatedCompositeFieldContainer[Keyspace]
    keyspace: Keyspace
    warnings: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, keyspace: _Optional[_Union[Keyspace, _Mapping]] = ..., catalog_version: _Optional[int] = ..., warnings: _Optional[_Iterable[str]] = ..., homes: _Optional[_Iterable[_Union[Keyspace, _Mapping]]] = ...) -> None: ...

class KeyspaceBoundaries(_message.Message):
    __slots__ = ["keys", "keyspace", "keyspace_id"]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_ID_FIELD_NUMBER: _ClassVar[int]
    KEYS_FIELD_NUMBER: _ClassVar[int]
    keys: _containers.RepeatedScalarFieldContainer[bytes]
    keyspace: str
    keyspace_id: int
    def __init__(self, keyspace_id: _Optional[int] = ..., keyspace: _Optional[str] = ..., keys: _Optional[_Iterable[bytes]] = ...) -> None: ...

class KeyspaceCreateRequest(_message.Message):
    __slots__ = ["etcd", "everywhere", "homes", "name", "no_strict", "options", "policy", "replicas", "shard_count", "splits", "strict", "text_keys", "ttl_ms"]
    ETCD_FIELD_NUMBER: _ClassVar[int]
    EVERYWHERE_FIELD_NUMBER: _ClassVar[int]
    HOMES_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    NO_STRICT_FIELD_NUMBER: _ClassVar[int]
    OPTIONS_FIELD_NUMBER: _ClassVar[int]
    POLICY_FIELD_NUMBER: _ClassVar[int]
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    SHARD_COUNT_FIELD_NUMBER: _ClassVar[int]
    SPLITS_FIELD_NUMBER: _ClassVar[int]
    STRICT_FIELD_NUMBER: _ClassVar[int]
    TEXT_KEYS_FIELD_NUMBER: _ClassVar[int]
    TTL_MS_FIELD_NUMBER: _ClassVar[int]
    etcd: bool
    everywhere: bool
    homes: str
    name: str
    no_strict: bool
    options: KeyspaceOptions
    policy: Policy
    replicas: int
    shard_count: int
    splits: _containers.RepeatedScalarFieldContainer[bytes]
    strict: bool
    text_keys: bool
    ttl_ms: int
    def __init__(self, name: _Optional[str] = ..., replicas: _Optional[int] = ..., shard_count: _Optional[int] = ..., splits: _Optional[_Iterable[bytes]] = ..., ttl_ms: _Optional[int] = ..., policy: _Optional[_Union[Policy, _Mapping]] = ..., everywhere: bool = ..., homes: _Optional[str] = ..., text_keys: bool = ..., strict: bool = ..., etcd: bool = ..., options: _Optional[_Union[KeyspaceOptions, _Mapping]] = ..., no_strict: bool = ...) -> None: ...

class KeyspaceCreateResponse(_message.Message):
    __slots__ = ["homes", "keyspace", "warnings"]
    HOMES_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    homes: _containers.RepeatedCompositeFieldContainer[Keyspace]
    keyspace: Keyspace
    warnings: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, keyspace: _Optional[_Union[Keyspace, _Mapping]] = ..., warnings: _Optional[_Iterable[str]] = ..., homes: _Optional[_Iterable[_Union[Keyspace, _Mapping]]] = ...) -> None: ...

class KeyspaceFenceRequest(_message.Message):
    __slots__ = ["action", "keyspace_id", "note", "restore", "run"]
    ACTION_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_ID_FIELD_NUMBER: _ClassVar[int]
    NOTE_FIELD_NUMBER: _ClassVar[int]
    RESTORE_FIELD_NUMBER: _ClassVar[int]
    RUN_FIELD_NUMBER: _ClassVar[int]
    action: FenceAction
    keyspace_id: int
    note: bytes
    restore: int
    run: int
    def __init__(self, keyspace_id: _Optional[int] = ..., action: _Optional[_Union[FenceAction, str]] = ..., restore: _Optional[int] = ..., run: _Optional[int] = ..., note: _Optional[bytes] = ...) -> None: ...

class KeyspaceFenceResponse(_message.Message):
    __slots__ = ["decision", "fenced", "frozen", "note", "opened", "reopened", "restore", "run"]
    DECISION_FIELD_NUMBER: _ClassVar[int]
    FENCED_FIELD_NUMBER: _ClassVar[int]
    FROZEN_FIELD_NUMBER: _ClassVar[int]
    NOTE_FIELD_NUMBER: _ClassVar[int]
    OPENED_FIELD_NUMBER: _ClassVar[int]
    REOPENED_FIELD_NUMBER: _ClassVar[int]
    RESTORE_FIELD_NUMBER: _ClassVar[int]
    RUN_FIELD_NUMBER: _ClassVar[int]
    decision: FenceDecision
    fenced: bool
    frozen: int
    note: bytes
    opened: bool
    reopened: int
    restore: int
    run: int
    def __init__(self, restore: _Optional[int] = ..., run: _Optional[int] = ..., fenced: bool = ..., frozen: _Optional[int] = ..., decision: _Optional[_Union[FenceDecision, str]] = ..., note: _Optional[bytes] = ..., reopened: _Optional[int] = ..., opened: bool = ...) -> None: ...

class KeyspaceHomesRequest(_message.Message):
    __slots__ = ["keyspace"]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    keyspace: str
    def __init__(self, keyspace: _Optional[str] = ...) -> None: ...

class KeyspaceHomesResponse(_message.Message):
    __slots__ = ["homes"]
    HOMES_FIELD_NUMBER: _ClassVar[int]
    homes: _containers.RepeatedCompositeFieldContainer[HomeStatus]
    def __init__(self, homes: _Optional[_Iterable[_Union[HomeStatus, _Mapping]]] = ...) -> None: ...

class KeyspaceListRequest(_message.Message):
    __slots__ = ["deleted", "require_fresh"]
    DELETED_FIELD_NUMBER: _ClassVar[int]
    REQUIRE_FRESH_FIELD_NUMBER: _ClassVar[int]
    deleted: bool
    require_fresh: bool
    def __init__(self, deleted: bool = ..., require_fresh: bool = ...) -> None: ...

class KeyspaceListResponse(_message.Message):
    __slots__ = ["keyspaces"]
    KEYSPACES_FIELD_NUMBER: _ClassVar[int]
    keyspaces: _containers.RepeatedCompositeFieldContainer[Keyspace]
    def __init__(self, keyspaces: _Optional[_Iterable[_Union[Keyspace, _Mapping]]] = ...) -> None: ...

class KeyspaceOptions(_message.Message):
    __slots__ = ["manual_compaction", "max_bandwidth", "max_ops", "max_size", "no_manual_compaction", "no_max_bandwidth", "no_max_ops", "no_max_size", "no_provenance", "provenance", "used_size"]
    MANUAL_COMPACTION_FIELD_NUMBER: _ClassVar[int]
    MAX_BANDWIDTH_FIELD_NUMBER: _ClassVar[int]
    MAX_OPS_FIELD_NUMBER: _ClassVar[int]
    MAX_SIZE_FIELD_NUMBER: _ClassVar[int]
    NO_MANUAL_COMPACTION_FIELD_NUMBER: _ClassVar[int]
    NO_MAX_BANDWIDTH_FIELD_NUMBER: _ClassVar[int]
    NO_MAX_OPS_FIELD_NUMBER: _ClassVar[int]
    NO_MAX_SIZE_FIELD_NUMBER: _ClassVar[int]
    NO_PROVENANCE_FIELD_NUMBER: _ClassVar[int]
    PROVENANCE_FIELD_NUMBER: _ClassVar[int]
    USED_SIZE_FIELD_NUMBER: _ClassVar[int]
    manual_compaction: bool
    max_bandwidth: int
    max_ops: int
    max_size: int
    no_manual_compaction: bool
    no_max_bandwidth: bool
    no_max_ops: bool
    no_max_size: bool
    no_provenance: bool
    provenance: bool
    used_size: int
    def __init__(self, provenance: bool = ..., max_size: _Optional[int] = ..., max_ops: _Optional[int] = ..., max_bandwidth: _Optional[int] = ..., no_provenance: bool = ..., no_max_size: bool = ..., no_max_ops: bool = ..., no_max_bandwidth: bool = ..., used_size: _Optional[int] = ..., manual_compaction: bool = ..., no_manual_compaction: bool = ...) -> None: ...

class KeyspaceRemains(_message.Message):
    __slots__ = ["complete_until", "detached", "lost_shards", "name", "other_homes", "ranges", "restore_cut", "shard_count"]
    COMPLETE_UNTIL_FIELD_NUMBER: _ClassVar[int]
    DETACHED_FIELD_NUMBER: _ClassVar[int]
    LOST_SHARDS_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    OTHER_HOMES_FIELD_NUMBER: _ClassVar[int]
    RANGES_FIELD_NUMBER: _ClassVar[int]
    RESTORE_CUT_FIELD_NUMBER: _ClassVar[int]
    SHARD_COUNT_FIELD_NUMBER: _ClassVar[int]
    complete_until: int
    detached: bool
    lost_shards: _containers.RepeatedScalarFieldContainer[int]
    name: str
    other_homes: str
    ranges: _containers.RepeatedCompositeFieldContainer[RangeRemains]
    restore_cut: bool
    shard_count: int
    def __init__(self, name: _Optional[str] = ..., shard_count: _Optional[int] = ..., lost_shards: _Optional[_Iterable[int]] = ..., complete_until: _Optional[int] = ..., ranges: _Optional[_Iterable[_Union[RangeRemains, _Mapping]]] = ..., detached: bool = ..., other_homes: _Optional[str] = ..., restore_cut: bool = ...) -> None: ...

class KeyspaceRetireRequest(_message.Message):
    __slots__ = ["by", "force", "keyspace", "keyspace_id", "new_name"]
    BY_FIELD_NUMBER: _ClassVar[int]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_ID_FIELD_NUMBER: _ClassVar[int]
    NEW_NAME_FIELD_NUMBER: _ClassVar[int]
    by: str
    force: bool
    keyspace: str
    keyspace_id: int
    new_name: str
    def __init__(self, keyspace: _Optional[str] = ..., keyspace_id: _Optional[int] = ..., new_name: _Optional[str] = ..., by: _Optional[str] = ..., force: bool = ...) -> None: ...

class KeyspaceRetireResponse(_message.Message):
    __slots__ = ["catalog_version", "keyspace", "warnings"]
    CATALOG_VERSION_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    WARNINGS_FIELD_NUMBER: _ClassVar[int]
    catalog_version: int
    keyspace: Keyspace
    warnings: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, keyspace: _Optional[_Union[Keyspace, _Mapping]] = ..., catalog_version: _Optional[int] = ..., warnings: _Optional[_Iterable[str]] = ...) -> None: ...

class LockHolder(_message.Message):
    __slots__ = ["expires_at", "owner", "text"]
    EXPIRES_AT_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    expires_at: int
    owner: str
    text: bytes
    def __init__(self, owner: _Optional[str] = ..., text: _Optional[bytes] = ..., expires_at: _Optional[int] = ...) -> None: ...

class LockedSpan(_message.Message):
    __slots__ = ["end", "mode", "start"]
    END_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    end: bytes
    mode: LockMode
    start: bytes
    def __init__(self, mode: _Optional[_Union[LockMode, str]] = ..., start: _Optional[bytes] = ..., end: _Optional[bytes] = ...) -> None: ...

class MapGetRequest(_message.Message):
    __slots__ = ["require_fresh", "since_version"]
    REQUIRE_FRESH_FIELD_NUMBER: _ClassVar[int]
    SINCE_VERSION_FIELD_NUMBER: _ClassVar[int]
    require_fresh: bool
    since_version: int
    def __init__(self, since_version: _Optional[int] = ..., require_fresh: bool = ...) -> None: ...

class MapGetResponse(_message.Message):
    __slots__ = ["cluster_id", "keyspaces", "nodes", "shards", "version"]
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    KEYSPACES_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    SHARDS_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    cluster_id: bytes
    keyspaces: _containers.RepeatedCompositeFieldContainer[Keyspace]
    nodes: _containers.RepeatedCompositeFieldContainer[Node]
    shards: _containers.RepeatedCompositeFieldContainer[Shard]
    version: int
    def __init__(self, version: _Optional[int] = ..., shards: _Optional[_Iterable[_Union[Shard, _Mapping]]] = ..., nodes: _Optional[_Iterable[_Union[Node, _Mapping]]] = ..., keyspaces: _Optional[_Iterable[_Union[Keyspace, _Mapping]]] = ..., cluster_id: _Optional[bytes] = ...) -> None: ...

class Merge(_message.Message):
    __slots__ = ["amount", "element", "key", "max", "min", "remove", "type"]
    AMOUNT_FIELD_NUMBER: _ClassVar[int]
    ELEMENT_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    MAX_FIELD_NUMBER: _ClassVar[int]
    MIN_FIELD_NUMBER: _ClassVar[int]
    REMOVE_FIELD_NUMBER: _ClassVar[int]
    TYPE_FIELD_NUMBER: _ClassVar[int]
    amount: int
    element: bytes
    key: bytes
    max: MergeBound
    min: MergeBound
    remove: bool
    type: MergeType
    def __init__(self, key: _Optional[bytes] = ..., type: _Optional[_Union[MergeType, str]] = ..., amount: _Optional[int] = ..., min: _Optional[_Union[MergeBound, _Mapping]] = ..., max: _Optional[_Union[MergeBound, _Mapping]] = ..., element: _Optional[bytes] = ..., remove: bool = ...) -> None: ...

class MergeBound(_message.Message):
    __slots__ = ["value"]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    value: int
    def __init__(self, value: _Optional[int] = ...) -> None: ...

class MissingRange(_message.Message):
    __slots__ = ["end", "message", "shard", "start", "status"]
    END_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    STATUS_FIELD_NUMBER: _ClassVar[int]
    end: bytes
    message: str
    shard: int
    start: bytes
    status: str
    def __init__(self, start: _Optional[bytes] = ..., end: _Optional[bytes] = ..., shard: _Optional[int] = ..., status: _Optional[str] = ..., message: _Optional[str] = ...) -> None: ...

class Mutation(_message.Message):
    __slots__ = ["assign", "assign_expiring", "consume", "delete", "delete_range", "emit", "increment", "merge", "put", "put_expiring"]
    ASSIGN_EXPIRING_FIELD_NUMBER: _ClassVar[int]
    ASSIGN_FIELD_NUMBER: _ClassVar[int]
    CONSUME_FIELD_NUMBER: _ClassVar[int]
    DELETE_FIELD_NUMBER: _ClassVar[int]
    DELETE_RANGE_FIELD_NUMBER: _ClassVar[int]
    EMIT_FIELD_NUMBER: _ClassVar[int]
    INCREMENT_FIELD_NUMBER: _ClassVar[int]
    MERGE_FIELD_NUMBER: _ClassVar[int]
    PUT_EXPIRING_FIELD_NUMBER: _ClassVar[int]
    PUT_FIELD_NUMBER: _ClassVar[int]
    assign: Assign
    assign_expiring: AssignExpiring
    consume: EffectRef
    delete: Delete
    delete_range: DeleteRange
    emit: Effect
    increment: Increment
    merge: Merge
    put: Put
    put_expiring: PutExpiring
    def __init__(self, put: _Optional[_Union[Put, _Mapping]] = ..., delete: _Optional[_Union[Delete, _Mapping]] = ..., delete_range: _Optional[_Union[DeleteRange, _Mapping]] = ..., merge: _Optional[_Union[Merge, _Mapping]] = ..., emit: _Optional[_Union[Effect, _Mapping]] = ..., consume: _Optional[_Union[EffectRef, _Mapping]] = ..., assign: _Optional[_Union[Assign, _Mapping]] = ..., put_expiring: _Optional[_Union[PutExpiring, _Mapping]] = ..., increment: _Optional[_Union[Increment, _Mapping]] = ..., assign_expiring: _Optional[_Union[AssignExpiring, _Mapping]] = ...) -> None: ...

class Node(_message.Message):
    __slots__ = ["clock_state", "disk_free_percent", "disk_state", "host", "id", "latitude_microdegrees", "longitude_microdegrees", "loop_busy_percent", "peer_address", "region", "rpc_address", "silent_ms", "state", "version", "zone"]
    CLOCK_STATE_FIELD_NUMBER: _ClassVar[int]
    DISK_FREE_PERCENT_FIELD_NUMBER: _ClassVar[int]
    DISK_STATE_FIELD_NUMBER: _ClassVar[int]
    HOST_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    LATITUDE_MICRODEGREES_FIELD_NUMBER: _ClassVar[int]
    LONGITUDE_MICRODEGREES_FIELD_NUMBER: _ClassVar[int]
    LOOP_BUSY_PERCENT_FIELD_NUMBER: _ClassVar[int]
    PEER_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    REGION_FIELD_NUMBER: _ClassVar[int]
    RPC_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    SILENT_MS_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    ZONE_FIELD_NUMBER: _ClassVar[int]
    clock_state: str
    disk_free_percent: int
    disk_state: str
    host: str
    id: int
    latitude_microdegrees: int
    longitude_microdegrees: int
    loop_busy_percent: int
    peer_address: str
    region: str
    rpc_address: str
    silent_ms: int
    state: NodeState
    version: int
    zone: str
    def __init__(self, id: _Optional[int] = ..., peer_address: _Optional[str] = ..., rpc_address: _Optional[str] = ..., region: _Optional[str] = ..., zone: _Optional[str] = ..., latitude_microdegrees: _Optional[int] = ..., longitude_microdegrees: _Optional[int] = ..., state: _Optional[_Union[NodeState, str]] = ..., version: _Optional[int] = ..., silent_ms: _Optional[int] = ..., disk_state: _Optional[str] = ..., disk_free_percent: _Optional[int] = ..., clock_state: _Optional[str] = ..., host: _Optional[str] = ..., loop_busy_percent: _Optional[int] = ...) -> None: ...

class NodeChangeRequest(_message.Message):
    __slots__ = ["action", "by", "nodes", "plan"]
    ACTION_FIELD_NUMBER: _ClassVar[int]
    BY_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    PLAN_FIELD_NUMBER: _ClassVar[int]
    action: NodeAction
    by: str
    nodes: _containers.RepeatedScalarFieldContainer[int]
    plan: bool
    def __init__(self, nodes: _Optional[_Iterable[int]] = ..., action: _Optional[_Union[NodeAction, str]] = ..., plan: bool = ..., by: _Optional[str] = ...) -> None: ...

class NodeChangeResponse(_message.Message):
    __slots__ = ["blockers", "catalog_version", "steps"]
    BLOCKERS_FIELD_NUMBER: _ClassVar[int]
    CATALOG_VERSION_FIELD_NUMBER: _ClassVar[int]
    STEPS_FIELD_NUMBER: _ClassVar[int]
    blockers: _containers.RepeatedScalarFieldContainer[str]
    catalog_version: int
    steps: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, steps: _Optional[_Iterable[str]] = ..., blockers: _Optional[_Iterable[str]] = ..., catalog_version: _Optional[int] = ...) -> None: ...

class NodeInspectRequest(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class NodeInspectResponse(_message.Message):
    __slots__ = ["metrics", "node", "settings", "version"]
    METRICS_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    SETTINGS_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    metrics: str
    node: int
    settings: _containers.RepeatedCompositeFieldContainer[NodeSetting]
    version: str
    def __init__(self, node: _Optional[int] = ..., version: _Optional[str] = ..., settings: _Optional[_Iterable[_Union[NodeSetting, _Mapping]]] = ..., metrics: _Optional[str] = ...) -> None: ...

class NodeListRequest(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class NodeListResponse(_message.Message):
    __slots__ = ["nodes"]
    NODES_FIELD_NUMBER: _ClassVar[int]
    nodes: _containers.RepeatedCompositeFieldContainer[Node]
    def __init__(self, nodes: _Optional[_Iterable[_Union[Node, _Mapping]]] = ...) -> None: ...

class NodeLogRequest(_message.Message):
    __slots__ = ["cursor"]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    cursor: int
    def __init__(self, cursor: _Optional[int] = ...) -> None: ...

class NodeLogResponse(_message.Message):
    __slots__ = ["disk_error", "lines", "next_cursor", "node", "skipped"]
    DISK_ERROR_FIELD_NUMBER: _ClassVar[int]
    LINES_FIELD_NUMBER: _ClassVar[int]
    NEXT_CURSOR_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    SKIPPED_FIELD_NUMBER: _ClassVar[int]
    disk_error: str
    lines: bytes
    next_cursor: int
    node: int
    skipped: bool
    def __init__(self, node: _Optional[int] = ..., lines: _Optional[bytes] = ..., next_cursor: _Optional[int] = ..., skipped: bool = ..., disk_error: _Optional[str] = ...) -> None: ...

class NodePurgeRequest(_message.Message):
    __slots__ = ["before", "keyspace_ids", "list_boundaries", "removal_version", "rewrite"]
    BEFORE_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_IDS_FIELD_NUMBER: _ClassVar[int]
    LIST_BOUNDARIES_FIELD_NUMBER: _ClassVar[int]
    REMOVAL_VERSION_FIELD_NUMBER: _ClassVar[int]
    REWRITE_FIELD_NUMBER: _ClassVar[int]
    before: int
    keyspace_ids: _containers.RepeatedScalarFieldContainer[int]
    list_boundaries: bool
    removal_version: int
    rewrite: bool
    def __init__(self, keyspace_ids: _Optional[_Iterable[int]] = ..., before: _Optional[int] = ..., removal_version: _Optional[int] = ..., rewrite: bool = ..., list_boundaries: bool = ...) -> None: ...

class NodePurgeResponse(_message.Message):
    __slots__ = ["boundaries", "done", "now", "removal_version", "waiting_for"]
    BOUNDARIES_FIELD_NUMBER: _ClassVar[int]
    DONE_FIELD_NUMBER: _ClassVar[int]
    NOW_FIELD_NUMBER: _ClassVar[int]
    REMOVAL_VERSION_FIELD_NUMBER: _ClassVar[int]
    WAITING_FOR_FIELD_NUMBER: _ClassVar[int]
    boundaries: _containers.RepeatedCompositeFieldContainer[KeyspaceBoundaries]
    done: bool
    now: int
    removal_version: int
    waiting_for: str
    def __init__(self, done: bool = ..., waiting_for: _Optional[str] = ..., now: _Optional[int] = ..., removal_version: _Optional[int] = ..., boundaries: _Optional[_Iterable[_Union[KeyspaceBoundaries, _Mapping]]] = ...) -> None: ...

class NodeRescueRequest(_message.Message):
    __slots__ = ["end", "keyspace", "keyspace_id", "start"]
    END_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_ID_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    end: bytes
    keyspace: str
    keyspace_id: int
    start: bytes
    def __init__(self, keyspace: _Optional[str] = ..., keyspace_id: _Optional[int] = ..., start: _Optional[bytes] = ..., end: _Optional[bytes] = ...) -> None: ...

class NodeRescueResponse(_message.Message):
    __slots__ = ["held", "omits_others", "resume", "rows"]
    HELD_FIELD_NUMBER: _ClassVar[int]
    OMITS_OTHERS_FIELD_NUMBER: _ClassVar[int]
    RESUME_FIELD_NUMBER: _ClassVar[int]
    ROWS_FIELD_NUMBER: _ClassVar[int]
    held: bool
    omits_others: bool
    resume: bytes
    rows: _containers.RepeatedCompositeFieldContainer[ScanRow]
    def __init__(self, held: bool = ..., rows: _Optional[_Iterable[_Union[ScanRow, _Mapping]]] = ..., resume: _Optional[bytes] = ..., omits_others: bool = ...) -> None: ...

class NodeSetting(_message.Message):
    __slots__ = ["name", "value"]
    NAME_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    name: str
    value: str
    def __init__(self, name: _Optional[str] = ..., value: _Optional[str] = ...) -> None: ...

class NodeShowRequest(_message.Message):
    __slots__ = ["node"]
    NODE_FIELD_NUMBER: _ClassVar[int]
    node: int
    def __init__(self, node: _Optional[int] = ...) -> None: ...

class NodeShowResponse(_message.Message):
    __slots__ = ["calls_in_flight", "calls_total", "debt_percent", "disk_free_bytes", "disk_healthy", "disk_last_sync_us", "disk_pending_sync_us", "disk_reserve_bytes", "disk_state", "disk_worst_sync_us", "hlc", "leader_count", "node", "overloaded_total", "peers", "replica_count", "skew_state", "store_bytes", "traffic", "uptime_ms", "version", "write_state"]
    CALLS_IN_FLIGHT_FIELD_NUMBER: _ClassVar[int]
    CALLS_TOTAL_FIELD_NUMBER: _ClassVar[int]
    DEBT_PERCENT_FIELD_NUMBER: _ClassVar[int]
    DISK_FREE_BYTES_FIELD_NUMBER: _ClassVar[int]
    DISK_HEALTHY_FIELD_NUMBER: _ClassVar[int]
    DISK_LAST_SYNC_US_FIELD_NUMBER: _ClassVar[int]
    DISK_PENDING_SYNC_US_FIELD_NUMBER: _ClassVar[int]
    DISK_RESERVE_BYTES_FIELD_NUMBER: _ClassVar[int]
    DISK_STATE_FIELD_NUMBER: _ClassVar[int]
    DISK_WORST_SYNC_US_FIELD_NUMBER: _ClassVar[int]
    HLC_FIELD_NUMBER: _ClassVar[int]
    LEADER_COUNT_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    OVERLOADED_TOTAL_FIELD_NUMBER: _ClassVar[int]
    PEERS_FIELD_NUMBER: _ClassVar[int]
    REPLICA_COUNT_FIELD_NUMBER: _ClassVar[int]
    SKEW_STATE_FIELD_NUMBER: _ClassVar[int]
    STORE_BYTES_FIELD_NUMBER: _ClassVar[int]
    TRAFFIC_FIELD_NUMBER: _ClassVar[int]
    UPTIME_MS_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    WRITE_STATE_FIELD_NUMBER: _ClassVar[int]
    calls_in_flight: int
    calls_total: int
    debt_percent: int
    disk_free_bytes: int
    disk_healthy: bool
    disk_last_sync_us: int
    disk_pending_sync_us: int
    disk_reserve_bytes: int
    disk_state: str
    disk_worst_sync_us: int
    hlc: int
    leader_count: int
    node: Node
    overloaded_total: int
    peers: _containers.RepeatedCompositeFieldContainer[PeerLink]
    replica_count: int
    skew_state: SkewState
    store_bytes: int
    traffic: NodeTraffic
    uptime_ms: int
    version: str
    write_state: str
    def __init__(self, node: _Optional[_Union[Node, _Mapping]] = ..., uptime_ms: _Optional[int] = ..., replica_count: _Optional[int] = ..., leader_count: _Optional[int] = ..., calls_in_flight: _Optional[int] = ..., calls_total: _Optional[int] = ..., overloaded_total: _Optional[int] = ..., hlc: _Optional[int] = ..., peers: _Optional[_Iterable[_Union[PeerLink, _Mapping]]] = ..., version: _Optional[str] = ..., disk_healthy: bool = ..., disk_state: _Optional[str] = ..., disk_last_sync_us: _Optional[int] = ..., disk_worst_sync_us: _Optional[int] = ..., disk_pending_sync_us: _Optional[int] = ..., skew_state: _Optional[_Union[SkewState, str]] = ..., write_state: _Optional[str] = ..., debt_percent: _Optional[int] = ..., disk_free_bytes: _Optional[int] = ..., disk_reserve_bytes: _Optional[int] = ..., store_bytes: _Optional[int] = ..., traffic: _Optional[_Union[NodeTraffic, _Mapping]] = ...) -> None: ...

class NodeSkewRequest(_message.Message):
    __slots__ = ["node"]
    NODE_FIELD_NUMBER: _ClassVar[int]
    node: int
    def __init__(self, node: _Optional[int] = ...) -> None: ...

class NodeSkewResponse(_message.Message):
    __slots__ = ["agreeing_count", "clock_mark", "dev_offset_ms", "error_us", "in_doubt", "kernel_error_max_us", "kernel_error_us", "kernel_known", "kernel_offset_us", "kernel_synchronized", "majority", "majority_high_us", "majority_low_us", "may_coordinate", "node", "node_count", "outside_us", "peers", "reason", "state", "unconfirmed"]
    AGREEING_COUNT_FIELD_NUMBER: _ClassVar[int]
    CLOCK_MARK_FIELD_NUMBER: _ClassVar[int]
    DEV_OFFSET_MS_FIELD_NUMBER: _ClassVar[int]
    ERROR_US_FIELD_NUMBER: _ClassVar[int]
    IN_DOUBT_FIELD_NUMBER: _ClassVar[int]
    KERNEL_ERROR_MAX_US_FIELD_NUMBER: _ClassVar[int]
    KERNEL_ERROR_US_FIELD_NUMBER: _ClassVar[int]
    KERNEL_KNOWN_FIELD_NUMBER: _ClassVar[int]
    KERNEL_OFFSET_US_FIELD_NUMBER: _ClassVar[int]
    KERNEL_SYNCHRONIZED_FIELD_NUMBER: _ClassVar[int]
    MAJORITY_FIELD_NUMBER: _ClassVar[int]
    MAJORITY_HIGH_US_FIELD_NUMBER: _ClassVar[int]
    MAJORITY_LOW_US_FIELD_NUMBER: _ClassVar[int]
    MAY_COORDINATE_FIELD_NUMBER: _ClassVar[int]
    NODE_COUNT_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    OUTSIDE_US_FIELD_NUMBER: _ClassVar[int]
    PEERS_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    UNCONFIRMED_FIELD_NUMBER: _ClassVar[int]
    agreeing_count: int
    clock_mark: int
    dev_offset_ms: int
    error_us: int
    in_doubt: bool
    kernel_error_max_us: int
    kernel_error_us: int
    kernel_known: bool
    kernel_offset_us: int
    kernel_synchronized: bool
    majority: bool
    majority_high_us: int
    majority_low_us: int
    may_coordinate: bool
    node: int
    node_count: int
    outside_us: int
    peers: _containers.RepeatedCompositeFieldContainer[SkewPeer]
    reason: str
    state: SkewState
    unconfirmed: bool
    def __init__(self, node: _Optional[int] = ..., state: _Optional[_Union[SkewState, str]] = ..., reason: _Optional[str] = ..., node_count: _Optional[int] = ..., agreeing_count: _Optional[int] = ..., majority: bool = ..., majority_low_us: _Optional[int] = ..., majority_high_us: _Optional[int] = ..., outside_us: _Optional[int] = ..., error_us: _Optional[int] = ..., may_coordinate: bool = ..., peers: _Optional[_Iterable[_Union[SkewPeer, _Mapping]]] = ..., kernel_known: bool = ..., kernel_synchronized: bool = ..., kernel_offset_us: _Optional[int] = ..., kernel_error_us: _Optional[int] = ..., kernel_error_max_us: _Optional[int] = ..., dev_offset_ms: _Optional[int] = ..., clock_mark: _Optional[int] = ..., unconfirmed: bool = ..., in_doubt: bool = ...) -> None: ...

class NodeTraffic(_message.Message):
    __slots__ = ["aborted", "commit_buckets", "failed", "other_calls", "read_buckets", "refused"]
    ABORTED_FIELD_NUMBER: _ClassVar[int]
    COMMIT_BUCKETS_FIELD_NUMBER: _ClassVar[int]
    FAILED_FIELD_NUMBER: _ClassVar[int]
    OTHER_CALLS_FIELD_NUMBER: _ClassVar[int]
    READ_BUCKETS_FIELD_NUMBER: _ClassVar[int]
    REFUSED_FIELD_NUMBER: _ClassVar[int]
    aborted: int
    commit_buckets: _containers.RepeatedScalarFieldContainer[int]
    failed: int
    other_calls: int
    read_buckets: _containers.RepeatedScalarFieldContainer[int]
    refused: int
    def __init__(self, read_buckets: _Optional[_Iterable[int]] = ..., commit_buckets: _Optional[_Iterable[int]] = ..., failed: _Optional[int] = ..., refused: _Optional[int] = ..., aborted: _Optional[int] = ..., other_calls: _Optional[int] = ...) -> None: ...

class NodeTrustClockRequest(_message.Message):
    __slots__ = ["node"]
    NODE_FIELD_NUMBER: _ClassVar[int]
    node: int
    def __init__(self, node: _Optional[int] = ...) -> None: ...

class NodeTrustClockResponse(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class ObserveRequest(_message.Message):
    __slots__ = ["hlc", "key", "keyspace", "keyspace_id"]
    HLC_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_ID_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    hlc: int
    key: bytes
    keyspace: str
    keyspace_id: int
    def __init__(self, keyspace: _Optional[str] = ..., keyspace_id: _Optional[int] = ..., key: _Optional[bytes] = ..., hlc: _Optional[int] = ...) -> None: ...

class ObserveResponse(_message.Message):
    __slots__ = ["header", "holder"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    HOLDER_FIELD_NUMBER: _ClassVar[int]
    header: ResponseHeader
    holder: LockHolder
    def __init__(self, header: _Optional[_Union[ResponseHeader, _Mapping]] = ..., holder: _Optional[_Union[LockHolder, _Mapping]] = ...) -> None: ...

class OpListRequest(_message.Message):
    __slots__ = ["id", "name", "subject"]
    ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    SUBJECT_FIELD_NUMBER: _ClassVar[int]
    id: int
    name: str
    subject: str
    def __init__(self, subject: _Optional[str] = ..., id: _Optional[int] = ..., name: _Optional[str] = ...) -> None: ...

class OpListResponse(_message.Message):
    __slots__ = ["catalog_version", "facts", "more", "operations"]
    CATALOG_VERSION_FIELD_NUMBER: _ClassVar[int]
    FACTS_FIELD_NUMBER: _ClassVar[int]
    MORE_FIELD_NUMBER: _ClassVar[int]
    OPERATIONS_FIELD_NUMBER: _ClassVar[int]
    catalog_version: int
    facts: _containers.RepeatedScalarFieldContainer[str]
    more: bool
    operations: _containers.RepeatedCompositeFieldContainer[Operation]
    def __init__(self, operations: _Optional[_Iterable[_Union[Operation, _Mapping]]] = ..., more: bool = ..., facts: _Optional[_Iterable[str]] = ..., catalog_version: _Optional[int] = ...) -> None: ...

class Operation(_message.Message):
    __slots__ = ["by", "cause", "done", "id", "name", "since", "subject", "why"]
    BY_FIELD_NUMBER: _ClassVar[int]
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    DONE_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    SUBJECT_FIELD_NUMBER: _ClassVar[int]
    WHY_FIELD_NUMBER: _ClassVar[int]
    by: str
    cause: str
    done: bool
    id: int
    name: str
    since: int
    subject: str
    why: str
    def __init__(self, subject: _Optional[str] = ..., id: _Optional[int] = ..., name: _Optional[str] = ..., cause: _Optional[str] = ..., why: _Optional[str] = ..., since: _Optional[int] = ..., by: _Optional[str] = ..., done: bool = ...) -> None: ...

class OtherValue(_message.Message):
    __slots__ = ["home", "timestamp", "type", "value"]
    HOME_FIELD_NUMBER: _ClassVar[int]
    TIMESTAMP_FIELD_NUMBER: _ClassVar[int]
    TYPE_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    home: str
    timestamp: int
    type: MergeType
    value: bytes
    def __init__(self, value: _Optional[bytes] = ..., type: _Optional[_Union[MergeType, str]] = ..., home: _Optional[str] = ..., timestamp: _Optional[int] = ...) -> None: ...

class OutboxAmendRequest(_message.Message):
    __slots__ = ["amendment", "effects", "keyspace", "keyspace_id", "reason"]
    AMENDMENT_FIELD_NUMBER: _ClassVar[int]
    EFFECTS_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_ID_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    amendment: Amendment
    effects: _containers.RepeatedCompositeFieldContainer[EffectRef]
    keyspace: str
    keyspace_id: int
    reason: str
    def __init__(self, keyspace: _Optional[str] = ..., amendment: _Optional[_Union[Amendment, str]] = ..., effects: _Optional[_Iterable[_Union[EffectRef, _Mapping]]] = ..., reason: _Optional[str] = ..., keyspace_id: _Optional[int] = ...) -> None: ...

class OutboxAmendResponse(_message.Message):
    __slots__ = ["absent", "amended", "locked"]
    ABSENT_FIELD_NUMBER: _ClassVar[int]
    AMENDED_FIELD_NUMBER: _ClassVar[int]
    LOCKED_FIELD_NUMBER: _ClassVar[int]
    absent: int
    amended: int
    locked: int
    def __init__(self, amended: _Optional[int] = ..., absent: _Optional[int] = ..., locked: _Optional[int] = ...) -> None: ...

class OutboxShowRequest(_message.Message):
    __slots__ = ["dead", "end", "keyspace", "keyspace_id", "limit", "ready", "resume", "start", "topic"]
    DEAD_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_ID_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    READY_FIELD_NUMBER: _ClassVar[int]
    RESUME_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    dead: bool
    end: bytes
    keyspace: str
    keyspace_id: int
    limit: int
    ready: bool
    resume: bytes
    start: bytes
    topic: str
    def __init__(self, keyspace: _Optional[str] = ..., keyspace_id: _Optional[int] = ..., topic: _Optional[str] = ..., start: _Optional[bytes] = ..., end: _Optional[bytes] = ..., limit: _Optional[int] = ..., ready: bool = ..., resume: _Optional[bytes] = ..., dead: bool = ...) -> None: ...

class OutboxShowResponse(_message.Message):
    __slots__ = ["effects", "resume"]
    EFFECTS_FIELD_NUMBER: _ClassVar[int]
    RESUME_FIELD_NUMBER: _ClassVar[int]
    effects: _containers.RepeatedCompositeFieldContainer[WaitingEffect]
    resume: bytes
    def __init__(self, effects: _Optional[_Iterable[_Union[WaitingEffect, _Mapping]]] = ..., resume: _Optional[bytes] = ...) -> None: ...

class OutboxTallyRequest(_message.Message):
    __slots__ = ["keyspace", "keyspace_id", "topic"]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_ID_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    keyspace: str
    keyspace_id: int
    topic: str
    def __init__(self, keyspace: _Optional[str] = ..., keyspace_id: _Optional[int] = ..., topic: _Optional[str] = ...) -> None: ...

class OutboxTallyResponse(_message.Message):
    __slots__ = ["topics"]
    TOPICS_FIELD_NUMBER: _ClassVar[int]
    topics: _containers.RepeatedCompositeFieldContainer[TopicTally]
    def __init__(self, topics: _Optional[_Iterable[_Union[TopicTally, _Mapping]]] = ...) -> None: ...

class PeerLink(_message.Message):
    __slots__ = ["blocked", "connected", "distance_us", "node", "round_trip_us", "support_duration_ms", "support_remaining_ms", "wall_offset_us"]
    BLOCKED_FIELD_NUMBER: _ClassVar[int]
    CONNECTED_FIELD_NUMBER: _ClassVar[int]
    DISTANCE_US_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    ROUND_TRIP_US_FIELD_NUMBER: _ClassVar[int]
    SUPPORT_DURATION_MS_FIELD_NUMBER: _ClassVar[int]
    SUPPORT_REMAINING_MS_FIELD_NUMBER: _ClassVar[int]
    WALL_OFFSET_US_FIELD_NUMBER: _ClassVar[int]
    blocked: bool
    connected: bool
    distance_us: int
    node: int
    round_trip_us: int
    support_duration_ms: int
    support_remaining_ms: int
    wall_offset_us: int
    def __init__(self, node: _Optional[int] = ..., connected: bool = ..., support_remaining_ms: _Optional[int] = ..., round_trip_us: _Optional[int] = ..., wall_offset_us: _Optional[int] = ..., blocked: bool = ..., distance_us: _Optional[int] = ..., support_duration_ms: _Optional[int] = ...) -> None: ...

class Pin(_message.Message):
    __slots__ = ["at", "effects", "follower", "id", "owner", "until"]
    AT_FIELD_NUMBER: _ClassVar[int]
    EFFECTS_FIELD_NUMBER: _ClassVar[int]
    FOLLOWER_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    OWNER_FIELD_NUMBER: _ClassVar[int]
    UNTIL_FIELD_NUMBER: _ClassVar[int]
    at: int
    effects: bool
    follower: Follower
    id: int
    owner: str
    until: int
    def __init__(self, id: _Optional[int] = ..., at: _Optional[int] = ..., until: _Optional[int] = ..., owner: _Optional[str] = ..., effects: bool = ..., follower: _Optional[_Union[Follower, _Mapping]] = ...) -> None: ...

class Policy(_message.Message):
    __slots__ = ["leaders", "max_read_age_ms", "no_max_read_age", "read_regions", "regions", "survive", "voters"]
    LEADERS_FIELD_NUMBER: _ClassVar[int]
    MAX_READ_AGE_MS_FIELD_NUMBER: _ClassVar[int]
    NO_MAX_READ_AGE_FIELD_NUMBER: _ClassVar[int]
    READ_REGIONS_FIELD_NUMBER: _ClassVar[int]
    REGIONS_FIELD_NUMBER: _ClassVar[int]
    SURVIVE_FIELD_NUMBER: _ClassVar[int]
    VOTERS_FIELD_NUMBER: _ClassVar[int]
    leaders: str
    max_read_age_ms: int
    no_max_read_age: bool
    read_regions: str
    regions: str
    survive: str
    voters: int
    def __init__(self, voters: _Optional[int] = ..., survive: _Optional[str] = ..., regions: _Optional[str] = ..., leaders: _Optional[str] = ..., read_regions: _Optional[str] = ..., max_read_age_ms: _Optional[int] = ..., no_max_read_age: bool = ...) -> None: ...

class Put(_message.Message):
    __slots__ = ["key", "value"]
    KEY_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    value: bytes
    def __init__(self, key: _Optional[bytes] = ..., value: _Optional[bytes] = ...) -> None: ...

class PutExpiring(_message.Message):
    __slots__ = ["expires_at", "key", "ttl_ms", "value"]
    EXPIRES_AT_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    TTL_MS_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    expires_at: int
    key: bytes
    ttl_ms: int
    value: bytes
    def __init__(self, key: _Optional[bytes] = ..., value: _Optional[bytes] = ..., ttl_ms: _Optional[int] = ..., expires_at: _Optional[int] = ...) -> None: ...

class RangeRemains(_message.Message):
    __slots__ = ["complete_until", "end", "fate", "node", "shard", "start"]
    COMPLETE_UNTIL_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    FATE_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    complete_until: int
    end: bytes
    fate: RangeFate
    node: int
    shard: int
    start: bytes
    def __init__(self, shard: _Optional[int] = ..., start: _Optional[bytes] = ..., end: _Optional[bytes] = ..., fate: _Optional[_Union[RangeFate, str]] = ..., node: _Optional[int] = ..., complete_until: _Optional[int] = ...) -> None: ...

class ReadRequest(_message.Message):
    __slots__ = ["at", "at_least", "consistency", "hlc", "ignore_fence", "keys", "keyspace", "keyspace_id", "max_staleness_us", "partial", "raw", "shard_timeout_ms"]
    AT_FIELD_NUMBER: _ClassVar[int]
    AT_LEAST_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    HLC_FIELD_NUMBER: _ClassVar[int]
    IGNORE_FENCE_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_ID_FIELD_NUMBER: _ClassVar[int]
    KEYS_FIELD_NUMBER: _ClassVar[int]
    MAX_STALENESS_US_FIELD_NUMBER: _ClassVar[int]
    PARTIAL_FIELD_NUMBER: _ClassVar[int]
    RAW_FIELD_NUMBER: _ClassVar[int]
    SHARD_TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    at: int
    at_least: int
    consistency: Consistency
    hlc: int
    ignore_fence: bool
    keys: _containers.RepeatedScalarFieldContainer[bytes]
    keyspace: str
    keyspace_id: int
    max_staleness_us: int
    partial: bool
    raw: bool
    shard_timeout_ms: int
    def __init__(self, keyspace: _Optional[str] = ..., keyspace_id: _Optional[int] = ..., keys: _Optional[_Iterable[bytes]] = ..., consistency: _Optional[_Union[Consistency, str]] = ..., at_least: _Optional[int] = ..., hlc: _Optional[int] = ..., at: _Optional[int] = ..., max_staleness_us: _Optional[int] = ..., ignore_fence: bool = ..., partial: bool = ..., shard_timeout_ms: _Optional[int] = ..., raw: bool = ...) -> None: ...

class ReadResponse(_message.Message):
    __slots__ = ["header", "missing", "rows"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    MISSING_FIELD_NUMBER: _ClassVar[int]
    ROWS_FIELD_NUMBER: _ClassVar[int]
    header: ResponseHeader
    missing: _containers.RepeatedCompositeFieldContainer[MissingRange]
    rows: _containers.RepeatedCompositeFieldContainer[ReadRow]
    def __init__(self, header: _Optional[_Union[ResponseHeader, _Mapping]] = ..., rows: _Optional[_Iterable[_Union[ReadRow, _Mapping]]] = ..., missing: _Optional[_Iterable[_Union[MissingRange, _Mapping]]] = ...) -> None: ...

class ReadRow(_message.Message):
    __slots__ = ["expires_at", "found", "missing", "others", "type", "value", "version"]
    EXPIRES_AT_FIELD_NUMBER: _ClassVar[int]
    FOUND_FIELD_NUMBER: _ClassVar[int]
    MISSING_FIELD_NUMBER: _ClassVar[int]
    OTHERS_FIELD_NUMBER: _ClassVar[int]
    TYPE_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    expires_at: int
    found: bool
    missing: bool
    others: _containers.RepeatedCompositeFieldContainer[OtherValue]
    type: MergeType
    value: bytes
    version: int
    def __init__(self, found: bool = ..., value: _Optional[bytes] = ..., version: _Optional[int] = ..., expires_at: _Optional[int] = ..., type: _Optional[_Union[MergeType, str]] = ..., missing: bool = ..., others: _Optional[_Iterable[_Union[OtherValue, _Mapping]]] = ...) -> None: ...

class ReadSpan(_message.Message):
    __slots__ = ["end", "start"]
    END_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    end: bytes
    start: bytes
    def __init__(self, start: _Optional[bytes] = ..., end: _Optional[bytes] = ...) -> None: ...

class RecordExportRequest(_message.Message):
    __slots__ = ["after", "at", "earlier_periods", "keyspace_id", "origins", "outcomes_after", "resume"]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    AT_FIELD_NUMBER: _ClassVar[int]
    EARLIER_PERIODS_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_ID_FIELD_NUMBER: _ClassVar[int]
    ORIGINS_FIELD_NUMBER: _ClassVar[int]
    OUTCOMES_AFTER_FIELD_NUMBER: _ClassVar[int]
    RESUME_FIELD_NUMBER: _ClassVar[int]
    after: int
    at: int
    earlier_periods: bool
    keyspace_id: int
    origins: bool
    outcomes_after: int
    resume: bytes
    def __init__(self, keyspace_id: _Optional[int] = ..., after: _Optional[int] = ..., at: _Optional[int] = ..., outcomes_after: _Optional[int] = ..., resume: _Optional[bytes] = ..., origins: bool = ..., earlier_periods: bool = ...) -> None: ...

class RecordExportResponse(_message.Message):
    __slots__ = ["inexact", "records", "resume"]
    INEXACT_FIELD_NUMBER: _ClassVar[int]
    RECORDS_FIELD_NUMBER: _ClassVar[int]
    RESUME_FIELD_NUMBER: _ClassVar[int]
    inexact: bool
    records: bytes
    resume: bytes
    def __init__(self, records: _Optional[bytes] = ..., resume: _Optional[bytes] = ..., inexact: bool = ...) -> None: ...

class RecordImportRequest(_message.Message):
    __slots__ = ["at", "key", "keyspace_id", "records"]
    AT_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_ID_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    RECORDS_FIELD_NUMBER: _ClassVar[int]
    at: int
    key: bytes
    keyspace_id: int
    records: bytes
    def __init__(self, keyspace_id: _Optional[int] = ..., key: _Optional[bytes] = ..., at: _Optional[int] = ..., records: _Optional[bytes] = ...) -> None: ...

class RecordImportResponse(_message.Message):
    __slots__ = ["next"]
    NEXT_FIELD_NUMBER: _ClassVar[int]
    next: bytes
    def __init__(self, next: _Optional[bytes] = ...) -> None: ...

class ReplicaStatus(_message.Message):
    __slots__ = ["applied", "ceiling", "closed", "closed_hold", "commit", "config_epoch", "digest", "digest_index", "durable", "health", "incarnation", "last", "leader", "lease_remaining_us", "node", "pending", "present", "reachable", "role", "snapshot_in", "snapshot_in_bytes", "snapshot_in_total", "snapshot_out_bytes", "snapshot_out_total", "snapshots_out", "term", "trim"]
    APPLIED_FIELD_NUMBER: _ClassVar[int]
    CEILING_FIELD_NUMBER: _ClassVar[int]
    CLOSED_FIELD_NUMBER: _ClassVar[int]
    CLOSED_HOLD_FIELD_NUMBER: _ClassVar[int]
    COMMIT_FIELD_NUMBER: _ClassVar[int]
    CONFIG_EPOCH_FIELD_NUMBER: _ClassVar[int]
    DIGEST_FIELD_NUMBER: _ClassVar[int]
    DIGEST_INDEX_FIELD_NUMBER: _ClassVar[int]
    DURABLE_FIELD_NUMBER: _ClassVar[int]
    HEALTH_FIELD_NUMBER: _ClassVar[int]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    LAST_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    LEASE_REMAINING_US_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    PENDING_FIELD_NUMBER: _ClassVar[int]
    PRESENT_FIELD_NUMBER: _ClassVar[int]
    REACHABLE_FIELD_NUMBER: _ClassVar[int]
    ROLE_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOTS_OUT_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_IN_BYTES_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_IN_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_IN_TOTAL_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_OUT_BYTES_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_OUT_TOTAL_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    TRIM_FIELD_NUMBER: _ClassVar[int]
    applied: int
    ceiling: int
    closed: int
    closed_hold: ClosedHold
    commit: int
    config_epoch: int
    digest: int
    digest_index: int
    durable: int
    health: ReplicaHealth
    incarnation: int
    last: int
    leader: int
    lease_remaining_us: int
    node: int
    pending: int
    present: bool
    reachable: bool
    role: RaftRole
    snapshot_in: bool
    snapshot_in_bytes: int
    snapshot_in_total: int
    snapshot_out_bytes: int
    snapshot_out_total: int
    snapshots_out: int
    term: int
    trim: int
    def __init__(self, node: _Optional[int] = ..., reachable: bool = ..., role: _Optional[_Union[RaftRole, str]] = ..., term: _Optional[int] = ..., leader: _Optional[int] = ..., last: _Optional[int] = ..., durable: _Optional[int] = ..., applied: _Optional[int] = ..., commit: _Optional[int] = ..., trim: _Optional[int] = ..., closed: _Optional[int] = ..., ceiling: _Optional[int] = ..., lease_remaining_us: _Optional[int] = ..., pending: _Optional[int] = ..., incarnation: _Optional[int] = ..., config_epoch: _Optional[int] = ..., health: _Optional[_Union[ReplicaHealth, str]] = ..., snapshot_in: bool = ..., snapshot_in_bytes: _Optional[int] = ..., snapshot_in_total: _Optional[int] = ..., snapshots_out: _Optional[int] = ..., snapshot_out_bytes: _Optional[int] = ..., snapshot_out_total: _Optional[int] = ..., digest_index: _Optional[int] = ..., digest: _Optional[int] = ..., present: bool = ..., closed_hold: _Optional[_Union[ClosedHold, str]] = ...) -> None: ...

class ResponseHeader(_message.Message):
    __slots__ = ["certificate", "hlc", "served_by", "warning"]
    CERTIFICATE_FIELD_NUMBER: _ClassVar[int]
    HLC_FIELD_NUMBER: _ClassVar[int]
    SERVED_BY_FIELD_NUMBER: _ClassVar[int]
    WARNING_FIELD_NUMBER: _ClassVar[int]
    certificate: Certificate
    hlc: int
    served_by: int
    warning: str
    def __init__(self, hlc: _Optional[int] = ..., certificate: _Optional[_Union[Certificate, _Mapping]] = ..., served_by: _Optional[int] = ..., warning: _Optional[str] = ...) -> None: ...

class Revocation(_message.Message):
    __slots__ = ["at", "by", "id", "key_sha256", "older_than_s", "subject"]
    AT_FIELD_NUMBER: _ClassVar[int]
    BY_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    KEY_SHA256_FIELD_NUMBER: _ClassVar[int]
    OLDER_THAN_S_FIELD_NUMBER: _ClassVar[int]
    SUBJECT_FIELD_NUMBER: _ClassVar[int]
    at: int
    by: str
    id: int
    key_sha256: str
    older_than_s: int
    subject: str
    def __init__(self, id: _Optional[int] = ..., subject: _Optional[str] = ..., key_sha256: _Optional[str] = ..., older_than_s: _Optional[int] = ..., by: _Optional[str] = ..., at: _Optional[int] = ...) -> None: ...

class RevocationListRequest(_message.Message):
    __slots__ = ["require_fresh"]
    REQUIRE_FRESH_FIELD_NUMBER: _ClassVar[int]
    require_fresh: bool
    def __init__(self, require_fresh: bool = ...) -> None: ...

class RevocationListResponse(_message.Message):
    __slots__ = ["revocations"]
    REVOCATIONS_FIELD_NUMBER: _ClassVar[int]
    revocations: _containers.RepeatedCompositeFieldContainer[Revocation]
    def __init__(self, revocations: _Optional[_Iterable[_Union[Revocation, _Mapping]]] = ...) -> None: ...

class ScanRequest(_message.Message):
    __slots__ = ["at", "at_least", "consistency", "cursor", "end", "ends_at_limit", "hlc", "home_state", "ignore_fence", "keys_only", "keyspace", "keyspace_id", "limit", "max_staleness_us", "one_snapshot", "page_rows", "partial", "partial_token", "raw", "reverse", "shard_timeout_ms", "snapshot_per_page", "start"]
    AT_FIELD_NUMBER: _ClassVar[int]
    AT_LEAST_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    ENDS_AT_LIMIT_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    HLC_FIELD_NUMBER: _ClassVar[int]
    HOME_STATE_FIELD_NUMBER: _ClassVar[int]
    IGNORE_FENCE_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_ID_FIELD_NUMBER: _ClassVar[int]
    KEYS_ONLY_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    MAX_STALENESS_US_FIELD_NUMBER: _ClassVar[int]
    ONE_SNAPSHOT_FIELD_NUMBER: _ClassVar[int]
    PAGE_ROWS_FIELD_NUMBER: _ClassVar[int]
    PARTIAL_FIELD_NUMBER: _ClassVar[int]
    PARTIAL_TOKEN_FIELD_NUMBER: _ClassVar[int]
    RAW_FIELD_NUMBER: _ClassVar[int]
    REVERSE_FIELD_NUMBER: _ClassVar[int]
    SHARD_TIMEOUT_MS_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_PER_PAGE_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    at: int
    at_least: int
    consistency: Consistency
    cursor: bytes
    end: bytes
    ends_at_limit: bool
    hlc: int
    home_state: bool
    ignore_fence: bool
    keys_only: bool
    keyspace: str
    keyspace_id: int
    limit: int
    max_staleness_us: int
    one_snapshot: bool
    page_rows: int
    partial: bool
    partial_token: bytes
    raw: bool
    reverse: bool
    shard_timeout_ms: int
    snapshot_per_page: bool
    start: bytes
    def __init__(self, keyspace: _Optional[str] = ..., keyspace_id: _Optional[int] = ..., start: _Optional[bytes] = ..., end: _Optional[bytes] = ..., limit: _Optional[int] = ..., page_rows: _Optional[int] = ..., reverse: bool = ..., keys_only: bool = ..., consistency: _Optional[_Union[Consistency, str]] = ..., at_least: _Optional[int] = ..., hlc: _Optional[int] = ..., at: _Optional[int] = ..., max_staleness_us: _Optional[int] = ..., one_snapshot: bool = ..., ignore_fence: bool = ..., partial: bool = ..., shard_timeout_ms: _Optional[int] = ..., partial_token: _Optional[bytes] = ..., home_state: bool = ..., cursor: _Optional[bytes] = ..., raw: bool = ..., ends_at_limit: bool = ..., snapshot_per_page: bool = ...) -> None: ...

class ScanResponse(_message.Message):
    __slots__ = ["cursor", "header", "missing", "more", "partial_token", "resume", "rows"]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    MISSING_FIELD_NUMBER: _ClassVar[int]
    MORE_FIELD_NUMBER: _ClassVar[int]
    PARTIAL_TOKEN_FIELD_NUMBER: _ClassVar[int]
    RESUME_FIELD_NUMBER: _ClassVar[int]
    ROWS_FIELD_NUMBER: _ClassVar[int]
    cursor: bytes
    header: ResponseHeader
    missing: MissingRange
    more: bool
    partial_token: bytes
    resume: bytes
    rows: _containers.RepeatedCompositeFieldContainer[ScanRow]
    def __init__(self, header: _Optional[_Union[ResponseHeader, _Mapping]] = ..., rows: _Optional[_Iterable[_Union[ScanRow, _Mapping]]] = ..., more: bool = ..., resume: _Optional[bytes] = ..., missing: _Optional[_Union[MissingRange, _Mapping]] = ..., partial_token: _Optional[bytes] = ..., cursor: _Optional[bytes] = ...) -> None: ...

class ScanRow(_message.Message):
    __slots__ = ["expires_at", "home_state", "key", "others", "stock", "type", "value", "version"]
    EXPIRES_AT_FIELD_NUMBER: _ClassVar[int]
    HOME_STATE_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    OTHERS_FIELD_NUMBER: _ClassVar[int]
    STOCK_FIELD_NUMBER: _ClassVar[int]
    TYPE_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    expires_at: int
    home_state: bytes
    key: bytes
    others: _containers.RepeatedCompositeFieldContainer[OtherValue]
    stock: bool
    type: MergeType
    value: bytes
    version: int
    def __init__(self, key: _Optional[bytes] = ..., value: _Optional[bytes] = ..., version: _Optional[int] = ..., type: _Optional[_Union[MergeType, str]] = ..., expires_at: _Optional[int] = ..., others: _Optional[_Iterable[_Union[OtherValue, _Mapping]]] = ..., stock: bool = ..., home_state: _Optional[bytes] = ...) -> None: ...

class ScanUse(_message.Message):
    __slots__ = ["rows", "scan"]
    ROWS_FIELD_NUMBER: _ClassVar[int]
    SCAN_FIELD_NUMBER: _ClassVar[int]
    rows: int
    scan: int
    def __init__(self, scan: _Optional[int] = ..., rows: _Optional[int] = ...) -> None: ...

class Setting(_message.Message):
    __slots__ = ["default_value", "help", "name", "value"]
    DEFAULT_VALUE_FIELD_NUMBER: _ClassVar[int]
    HELP_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    VALUE_FIELD_NUMBER: _ClassVar[int]
    default_value: str
    help: str
    name: str
    value: str
    def __init__(self, name: _Optional[str] = ..., value: _Optional[str] = ..., default_value: _Optional[str] = ..., help: _Optional[str] = ...) -> None: ...

class Shard(_message.Message):
    __slots__ = ["commits_per_second", "config_epoch", "cross_shard_per_second", "end", "epoch", "id", "leader", "merge", "recovered_at", "replicas", "size_mib", "start", "targets", "term", "version"]
    COMMITS_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    CONFIG_EPOCH_FIELD_NUMBER: _ClassVar[int]
    CROSS_SHARD_PER_SECOND_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    MERGE_FIELD_NUMBER: _ClassVar[int]
    RECOVERED_AT_FIELD_NUMBER: _ClassVar[int]
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    SIZE_MIB_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    TARGETS_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    commits_per_second: float
    config_epoch: int
    cross_shard_per_second: float
    end: bytes
    epoch: int
    id: int
    leader: int
    merge: ShardMergeState
    recovered_at: int
    replicas: _containers.RepeatedCompositeFieldContainer[ShardReplica]
    size_mib: int
    start: bytes
    targets: _containers.RepeatedCompositeFieldContainer[ShardReplica]
    term: int
    version: int
    def __init__(self, id: _Optional[int] = ..., start: _Optional[bytes] = ..., end: _Optional[bytes] = ..., epoch: _Optional[int] = ..., config_epoch: _Optional[int] = ..., leader: _Optional[int] = ..., term: _Optional[int] = ..., version: _Optional[int] = ..., replicas: _Optional[_Iterable[_Union[ShardReplica, _Mapping]]] = ..., targets: _Optional[_Iterable[_Union[ShardReplica, _Mapping]]] = ..., size_mib: _Optional[int] = ..., recovered_at: _Optional[int] = ..., merge: _Optional[_Union[ShardMergeState, str]] = ..., commits_per_second: _Optional[float] = ..., cross_shard_per_second: _Optional[float] = ...) -> None: ...

class ShardCancelRequest(_message.Message):
    __slots__ = ["shard"]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    shard: int
    def __init__(self, shard: _Optional[int] = ...) -> None: ...

class ShardCancelResponse(_message.Message):
    __slots__ = ["merge", "shard"]
    MERGE_FIELD_NUMBER: _ClassVar[int]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    merge: bool
    shard: Shard
    def __init__(self, shard: _Optional[_Union[Shard, _Mapping]] = ..., merge: bool = ...) -> None: ...

class ShardHeatRequest(_message.Message):
    __slots__ = ["history", "keyspace"]
    HISTORY_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    history: bool
    keyspace: str
    def __init__(self, keyspace: _Optional[str] = ..., history: bool = ...) -> None: ...

class ShardHeatResponse(_message.Message):
    __slots__ = ["history", "hot_shards", "samples"]
    HISTORY_FIELD_NUMBER: _ClassVar[int]
    HOT_SHARDS_FIELD_NUMBER: _ClassVar[int]
    SAMPLES_FIELD_NUMBER: _ClassVar[int]
    history: HeatHistory
    hot_shards: _containers.RepeatedCompositeFieldContainer[HotShard]
    samples: _containers.RepeatedCompositeFieldContainer[HeatSample]
    def __init__(self, samples: _Optional[_Iterable[_Union[HeatSample, _Mapping]]] = ..., hot_shards: _Optional[_Iterable[_Union[HotShard, _Mapping]]] = ..., history: _Optional[_Union[HeatHistory, _Mapping]] = ...) -> None: ...

class ShardListRequest(_message.Message):
    __slots__ = ["keyspace", "keyspace_id", "limit", "resume"]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_ID_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    RESUME_FIELD_NUMBER: _ClassVar[int]
    keyspace: str
    keyspace_id: int
    limit: int
    resume: bytes
    def __init__(self, keyspace: _Optional[str] = ..., keyspace_id: _Optional[int] = ..., limit: _Optional[int] = ..., resume: _Optional[bytes] = ...) -> None: ...

class ShardListResponse(_message.Message):
    __slots__ = ["more", "resume", "shards"]
    MORE_FIELD_NUMBER: _ClassVar[int]
    RESUME_FIELD_NUMBER: _ClassVar[int]
    SHARDS_FIELD_NUMBER: _ClassVar[int]
    more: bool
    resume: bytes
    shards: _containers.RepeatedCompositeFieldContainer[Shard]
    def __init__(self, shards: _Optional[_Iterable[_Union[Shard, _Mapping]]] = ..., more: bool = ..., resume: _Optional[bytes] = ...) -> None: ...

class ShardMember(_message.Message):
    __slots__ = ["lag", "match", "replica"]
    LAG_FIELD_NUMBER: _ClassVar[int]
    MATCH_FIELD_NUMBER: _ClassVar[int]
    REPLICA_FIELD_NUMBER: _ClassVar[int]
    lag: int
    match: int
    replica: ShardReplica
    def __init__(self, replica: _Optional[_Union[ShardReplica, _Mapping]] = ..., match: _Optional[int] = ..., lag: _Optional[int] = ...) -> None: ...

class ShardMembers(_message.Message):
    __slots__ = ["committed_epoch", "config_epoch", "leader", "members", "step", "text", "waited_ms"]
    COMMITTED_EPOCH_FIELD_NUMBER: _ClassVar[int]
    CONFIG_EPOCH_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    STEP_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    WAITED_MS_FIELD_NUMBER: _ClassVar[int]
    committed_epoch: int
    config_epoch: int
    leader: int
    members: _containers.RepeatedCompositeFieldContainer[ShardMember]
    step: str
    text: str
    waited_ms: int
    def __init__(self, leader: _Optional[int] = ..., config_epoch: _Optional[int] = ..., committed_epoch: _Optional[int] = ..., members: _Optional[_Iterable[_Union[ShardMember, _Mapping]]] = ..., step: _Optional[str] = ..., text: _Optional[str] = ..., waited_ms: _Optional[int] = ...) -> None: ...

class ShardMergeRequest(_message.Message):
    __slots__ = ["right", "shard"]
    RIGHT_FIELD_NUMBER: _ClassVar[int]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    right: int
    shard: int
    def __init__(self, shard: _Optional[int] = ..., right: _Optional[int] = ...) -> None: ...

class ShardMergeResponse(_message.Message):
    __slots__ = ["catalog_version", "done"]
    CATALOG_VERSION_FIELD_NUMBER: _ClassVar[int]
    DONE_FIELD_NUMBER: _ClassVar[int]
    catalog_version: int
    done: bool
    def __init__(self, done: bool = ..., catalog_version: _Optional[int] = ...) -> None: ...

class ShardPlaceRequest(_message.Message):
    __slots__ = ["config_epoch", "learners", "plan", "shard", "voters"]
    CONFIG_EPOCH_FIELD_NUMBER: _ClassVar[int]
    LEARNERS_FIELD_NUMBER: _ClassVar[int]
    PLAN_FIELD_NUMBER: _ClassVar[int]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    VOTERS_FIELD_NUMBER: _ClassVar[int]
    config_epoch: int
    learners: _containers.RepeatedScalarFieldContainer[int]
    plan: bool
    shard: int
    voters: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, shard: _Optional[int] = ..., voters: _Optional[_Iterable[int]] = ..., learners: _Optional[_Iterable[int]] = ..., config_epoch: _Optional[int] = ..., plan: bool = ...) -> None: ...

class ShardPlaceResponse(_message.Message):
    __slots__ = ["plan", "shard"]
    PLAN_FIELD_NUMBER: _ClassVar[int]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    plan: ShardPlan
    shard: Shard
    def __init__(self, shard: _Optional[_Union[Shard, _Mapping]] = ..., plan: _Optional[_Union[ShardPlan, _Mapping]] = ...) -> None: ...

class ShardPlan(_message.Message):
    __slots__ = ["alive_after", "alive_before", "blockers", "steps", "voters_after", "voters_before"]
    ALIVE_AFTER_FIELD_NUMBER: _ClassVar[int]
    ALIVE_BEFORE_FIELD_NUMBER: _ClassVar[int]
    BLOCKERS_FIELD_NUMBER: _ClassVar[int]
    STEPS_FIELD_NUMBER: _ClassVar[int]
    VOTERS_AFTER_FIELD_NUMBER: _ClassVar[int]
    VOTERS_BEFORE_FIELD_NUMBER: _ClassVar[int]
    alive_after: int
    alive_before: int
    blockers: _containers.RepeatedScalarFieldContainer[str]
    steps: _containers.RepeatedScalarFieldContainer[str]
    voters_after: int
    voters_before: int
    def __init__(self, steps: _Optional[_Iterable[str]] = ..., voters_before: _Optional[int] = ..., alive_before: _Optional[int] = ..., voters_after: _Optional[int] = ..., alive_after: _Optional[int] = ..., blockers: _Optional[_Iterable[str]] = ...) -> None: ...

class ShardRecovery(_message.Message):
    __slots__ = ["by", "config_epoch", "last_index", "last_term", "reason", "since", "survivor"]
    BY_FIELD_NUMBER: _ClassVar[int]
    CONFIG_EPOCH_FIELD_NUMBER: _ClassVar[int]
    LAST_INDEX_FIELD_NUMBER: _ClassVar[int]
    LAST_TERM_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    SINCE_FIELD_NUMBER: _ClassVar[int]
    SURVIVOR_FIELD_NUMBER: _ClassVar[int]
    by: str
    config_epoch: int
    last_index: int
    last_term: int
    reason: str
    since: int
    survivor: int
    def __init__(self, survivor: _Optional[int] = ..., last_term: _Optional[int] = ..., last_index: _Optional[int] = ..., config_epoch: _Optional[int] = ..., since: _Optional[int] = ..., by: _Optional[str] = ..., reason: _Optional[str] = ...) -> None: ...

class ShardRemains(_message.Message):
    __slots__ = ["commit", "health", "last_index", "last_term", "node"]
    COMMIT_FIELD_NUMBER: _ClassVar[int]
    HEALTH_FIELD_NUMBER: _ClassVar[int]
    LAST_INDEX_FIELD_NUMBER: _ClassVar[int]
    LAST_TERM_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    commit: int
    health: ReplicaHealth
    last_index: int
    last_term: int
    node: int
    def __init__(self, node: _Optional[int] = ..., health: _Optional[_Union[ReplicaHealth, str]] = ..., last_term: _Optional[int] = ..., last_index: _Optional[int] = ..., commit: _Optional[int] = ...) -> None: ...

class ShardReplica(_message.Message):
    __slots__ = ["incarnation", "node", "outgoing", "role"]
    INCARNATION_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    OUTGOING_FIELD_NUMBER: _ClassVar[int]
    ROLE_FIELD_NUMBER: _ClassVar[int]
    incarnation: int
    node: int
    outgoing: bool
    role: ReplicaRole
    def __init__(self, node: _Optional[int] = ..., role: _Optional[_Union[ReplicaRole, str]] = ..., incarnation: _Optional[int] = ..., outgoing: bool = ...) -> None: ...

class ShardRetainRequest(_message.Message):
    __slots__ = ["backup", "key", "keyspace_id", "pin", "release", "ttl_ms", "until_min"]
    BACKUP_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_ID_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    PIN_FIELD_NUMBER: _ClassVar[int]
    RELEASE_FIELD_NUMBER: _ClassVar[int]
    TTL_MS_FIELD_NUMBER: _ClassVar[int]
    UNTIL_MIN_FIELD_NUMBER: _ClassVar[int]
    backup: BackupStatus
    key: bytes
    keyspace_id: int
    pin: Pin
    release: int
    ttl_ms: int
    until_min: int
    def __init__(self, keyspace_id: _Optional[int] = ..., key: _Optional[bytes] = ..., pin: _Optional[_Union[Pin, _Mapping]] = ..., ttl_ms: _Optional[int] = ..., release: _Optional[int] = ..., backup: _Optional[_Union[BackupStatus, _Mapping]] = ..., until_min: _Optional[int] = ...) -> None: ...

class ShardRetainResponse(_message.Message):
    __slots__ = ["alive_size", "backups", "dead_size", "effects_size", "fences", "gc", "history_size", "next", "outcomes_size", "pins", "retention_ms", "swept_gc", "timestamp", "versions_size"]
    ALIVE_SIZE_FIELD_NUMBER: _ClassVar[int]
    BACKUPS_FIELD_NUMBER: _ClassVar[int]
    DEAD_SIZE_FIELD_NUMBER: _ClassVar[int]
    EFFECTS_SIZE_FIELD_NUMBER: _ClassVar[int]
    FENCES_FIELD_NUMBER: _ClassVar[int]
    GC_FIELD_NUMBER: _ClassVar[int]
    HISTORY_SIZE_FIELD_NUMBER: _ClassVar[int]
    NEXT_FIELD_NUMBER: _ClassVar[int]
    OUTCOMES_SIZE_FIELD_NUMBER: _ClassVar[int]
    PINS_FIELD_NUMBER: _ClassVar[int]
    RETENTION_MS_FIELD_NUMBER: _ClassVar[int]
    SWEPT_GC_FIELD_NUMBER: _ClassVar[int]
    TIMESTAMP_FIELD_NUMBER: _ClassVar[int]
    VERSIONS_SIZE_FIELD_NUMBER: _ClassVar[int]
    alive_size: int
    backups: _containers.RepeatedCompositeFieldContainer[BackupStatus]
    dead_size: int
    effects_size: int
    fences: _containers.RepeatedCompositeFieldContainer[FenceInterval]
    gc: int
    history_size: int
    next: bytes
    outcomes_size: int
    pins: _containers.RepeatedCompositeFieldContainer[Pin]
    retention_ms: int
    swept_gc: int
    timestamp: int
    versions_size: int
    def __init__(self, next: _Optional[bytes] = ..., gc: _Optional[int] = ..., pins: _Optional[_Iterable[_Union[Pin, _Mapping]]] = ..., timestamp: _Optional[int] = ..., versions_size: _Optional[int] = ..., effects_size: _Optional[int] = ..., outcomes_size: _Optional[int] = ..., swept_gc: _Optional[int] = ..., alive_size: _Optional[int] = ..., history_size: _Optional[int] = ..., dead_size: _Optional[int] = ..., retention_ms: _Optional[int] = ..., fences: _Optional[_Iterable[_Union[FenceInterval, _Mapping]]] = ..., backups: _Optional[_Iterable[_Union[BackupStatus, _Mapping]]] = ...) -> None: ...

class ShardShowRequest(_message.Message):
    __slots__ = ["shard"]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    shard: int
    def __init__(self, shard: _Optional[int] = ...) -> None: ...

class ShardShowResponse(_message.Message):
    __slots__ = ["members", "recovery", "replicas", "shard"]
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    RECOVERY_FIELD_NUMBER: _ClassVar[int]
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    members: ShardMembers
    recovery: ShardRecovery
    replicas: _containers.RepeatedCompositeFieldContainer[ReplicaStatus]
    shard: Shard
    def __init__(self, shard: _Optional[_Union[Shard, _Mapping]] = ..., replicas: _Optional[_Iterable[_Union[ReplicaStatus, _Mapping]]] = ..., members: _Optional[_Union[ShardMembers, _Mapping]] = ..., recovery: _Optional[_Union[ShardRecovery, _Mapping]] = ...) -> None: ...

class ShardSplitRequest(_message.Message):
    __slots__ = ["key", "shard"]
    KEY_FIELD_NUMBER: _ClassVar[int]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    shard: int
    def __init__(self, shard: _Optional[int] = ..., key: _Optional[bytes] = ...) -> None: ...

class ShardSplitResponse(_message.Message):
    __slots__ = ["key", "paused_us", "right", "was_border"]
    KEY_FIELD_NUMBER: _ClassVar[int]
    PAUSED_US_FIELD_NUMBER: _ClassVar[int]
    RIGHT_FIELD_NUMBER: _ClassVar[int]
    WAS_BORDER_FIELD_NUMBER: _ClassVar[int]
    key: bytes
    paused_us: int
    right: int
    was_border: bool
    def __init__(self, right: _Optional[int] = ..., key: _Optional[bytes] = ..., was_border: bool = ..., paused_us: _Optional[int] = ...) -> None: ...

class ShardTransferLeaderRequest(_message.Message):
    __slots__ = ["shard", "target_node"]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    TARGET_NODE_FIELD_NUMBER: _ClassVar[int]
    shard: int
    target_node: int
    def __init__(self, shard: _Optional[int] = ..., target_node: _Optional[int] = ...) -> None: ...

class ShardTransferLeaderResponse(_message.Message):
    __slots__ = ["leader", "term"]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    TERM_FIELD_NUMBER: _ClassVar[int]
    leader: int
    term: int
    def __init__(self, leader: _Optional[int] = ..., term: _Optional[int] = ...) -> None: ...

class ShardTrouble(_message.Message):
    __slots__ = ["apply_lag", "closed_age_us", "keyspace_id", "leads", "lock_age_us", "replication_lag", "shard", "slowest_us", "voters_short"]
    APPLY_LAG_FIELD_NUMBER: _ClassVar[int]
    CLOSED_AGE_US_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_ID_FIELD_NUMBER: _ClassVar[int]
    LEADS_FIELD_NUMBER: _ClassVar[int]
    LOCK_AGE_US_FIELD_NUMBER: _ClassVar[int]
    REPLICATION_LAG_FIELD_NUMBER: _ClassVar[int]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    SLOWEST_US_FIELD_NUMBER: _ClassVar[int]
    VOTERS_SHORT_FIELD_NUMBER: _ClassVar[int]
    apply_lag: int
    closed_age_us: int
    keyspace_id: int
    leads: bool
    lock_age_us: int
    replication_lag: int
    shard: int
    slowest_us: int
    voters_short: int
    def __init__(self, shard: _Optional[int] = ..., keyspace_id: _Optional[int] = ..., leads: bool = ..., voters_short: _Optional[int] = ..., replication_lag: _Optional[int] = ..., apply_lag: _Optional[int] = ..., closed_age_us: _Optional[int] = ..., lock_age_us: _Optional[int] = ..., slowest_us: _Optional[int] = ...) -> None: ...

class ShardTroublesRequest(_message.Message):
    __slots__ = ["keyspace"]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    keyspace: str
    def __init__(self, keyspace: _Optional[str] = ...) -> None: ...

class ShardTroublesResponse(_message.Message):
    __slots__ = ["shards"]
    SHARDS_FIELD_NUMBER: _ClassVar[int]
    shards: _containers.RepeatedCompositeFieldContainer[ShardTrouble]
    def __init__(self, shards: _Optional[_Iterable[_Union[ShardTrouble, _Mapping]]] = ...) -> None: ...

class ShardUnsafeRecoverRequest(_message.Message):
    __slots__ = ["by", "confirm", "gone", "reason", "shard"]
    BY_FIELD_NUMBER: _ClassVar[int]
    CONFIRM_FIELD_NUMBER: _ClassVar[int]
    GONE_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    by: str
    confirm: int
    gone: _containers.RepeatedScalarFieldContainer[int]
    reason: str
    shard: int
    def __init__(self, shard: _Optional[int] = ..., gone: _Optional[_Iterable[int]] = ..., confirm: _Optional[int] = ..., by: _Optional[str] = ..., reason: _Optional[str] = ...) -> None: ...

class ShardUnsafeRecoverResponse(_message.Message):
    __slots__ = ["catalog_version", "keyspace", "recovery", "remains", "replaces", "token"]
    CATALOG_VERSION_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    RECOVERY_FIELD_NUMBER: _ClassVar[int]
    REMAINS_FIELD_NUMBER: _ClassVar[int]
    REPLACES_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    catalog_version: int
    keyspace: KeyspaceRemains
    recovery: ShardRecovery
    remains: _containers.RepeatedCompositeFieldContainer[ShardRemains]
    replaces: _containers.RepeatedScalarFieldContainer[int]
    token: int
    def __init__(self, recovery: _Optional[_Union[ShardRecovery, _Mapping]] = ..., remains: _Optional[_Iterable[_Union[ShardRemains, _Mapping]]] = ..., token: _Optional[int] = ..., catalog_version: _Optional[int] = ..., keyspace: _Optional[_Union[KeyspaceRemains, _Mapping]] = ..., replaces: _Optional[_Iterable[int]] = ...) -> None: ...

class SkewPeer(_message.Message):
    __slots__ = ["age_us", "agrees", "error_us", "measured", "node", "offset_us", "physics_violations", "round_trip_us"]
    AGE_US_FIELD_NUMBER: _ClassVar[int]
    AGREES_FIELD_NUMBER: _ClassVar[int]
    ERROR_US_FIELD_NUMBER: _ClassVar[int]
    MEASURED_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    OFFSET_US_FIELD_NUMBER: _ClassVar[int]
    PHYSICS_VIOLATIONS_FIELD_NUMBER: _ClassVar[int]
    ROUND_TRIP_US_FIELD_NUMBER: _ClassVar[int]
    age_us: int
    agrees: bool
    error_us: int
    measured: bool
    node: int
    offset_us: int
    physics_violations: int
    round_trip_us: int
    def __init__(self, node: _Optional[int] = ..., measured: bool = ..., offset_us: _Optional[int] = ..., error_us: _Optional[int] = ..., round_trip_us: _Optional[int] = ..., age_us: _Optional[int] = ..., agrees: bool = ..., physics_violations: _Optional[int] = ...) -> None: ...

class SpokenVersion(_message.Message):
    __slots__ = ["cluster_version", "node"]
    CLUSTER_VERSION_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    cluster_version: int
    node: int
    def __init__(self, node: _Optional[int] = ..., cluster_version: _Optional[int] = ...) -> None: ...

class SubscribeRequest(_message.Message):
    __slots__ = ["answers", "confirm", "heartbeat_ms", "keyspace", "keyspace_id", "received", "room", "room_bytes", "topic"]
    ANSWERS_FIELD_NUMBER: _ClassVar[int]
    CONFIRM_FIELD_NUMBER: _ClassVar[int]
    HEARTBEAT_MS_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_ID_FIELD_NUMBER: _ClassVar[int]
    RECEIVED_FIELD_NUMBER: _ClassVar[int]
    ROOM_BYTES_FIELD_NUMBER: _ClassVar[int]
    ROOM_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    answers: _containers.RepeatedCompositeFieldContainer[Answer]
    confirm: bool
    heartbeat_ms: int
    keyspace: str
    keyspace_id: int
    received: int
    room: int
    room_bytes: int
    topic: str
    def __init__(self, keyspace: _Optional[str] = ..., keyspace_id: _Optional[int] = ..., topic: _Optional[str] = ..., room: _Optional[int] = ..., room_bytes: _Optional[int] = ..., answers: _Optional[_Iterable[_Union[Answer, _Mapping]]] = ..., confirm: bool = ..., received: _Optional[int] = ..., heartbeat_ms: _Optional[int] = ...) -> None: ...

class SubscribeResponse(_message.Message):
    __slots__ = ["confirmed", "confirms", "effects", "visibility_ms"]
    CONFIRMED_FIELD_NUMBER: _ClassVar[int]
    CONFIRMS_FIELD_NUMBER: _ClassVar[int]
    EFFECTS_FIELD_NUMBER: _ClassVar[int]
    VISIBILITY_MS_FIELD_NUMBER: _ClassVar[int]
    confirmed: int
    confirms: bool
    effects: _containers.RepeatedCompositeFieldContainer[WaitingEffect]
    visibility_ms: int
    def __init__(self, effects: _Optional[_Iterable[_Union[WaitingEffect, _Mapping]]] = ..., visibility_ms: _Optional[int] = ..., confirmed: _Optional[int] = ..., confirms: bool = ...) -> None: ...

class Token(_message.Message):
    __slots__ = ["at", "by", "expired", "expires", "id", "sha256", "user"]
    AT_FIELD_NUMBER: _ClassVar[int]
    BY_FIELD_NUMBER: _ClassVar[int]
    EXPIRED_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    SHA256_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    at: int
    by: str
    expired: bool
    expires: int
    id: int
    sha256: bytes
    user: str
    def __init__(self, id: _Optional[int] = ..., user: _Optional[str] = ..., expires: _Optional[int] = ..., expired: bool = ..., by: _Optional[str] = ..., at: _Optional[int] = ..., sha256: _Optional[bytes] = ...) -> None: ...

class TokenCreateRequest(_message.Message):
    __slots__ = ["by", "never_expires", "restore", "ttl_ms", "user"]
    BY_FIELD_NUMBER: _ClassVar[int]
    NEVER_EXPIRES_FIELD_NUMBER: _ClassVar[int]
    RESTORE_FIELD_NUMBER: _ClassVar[int]
    TTL_MS_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    by: str
    never_expires: bool
    restore: Token
    ttl_ms: int
    user: str
    def __init__(self, user: _Optional[str] = ..., ttl_ms: _Optional[int] = ..., never_expires: bool = ..., by: _Optional[str] = ..., restore: _Optional[_Union[Token, _Mapping]] = ...) -> None: ...

class TokenCreateResponse(_message.Message):
    __slots__ = ["auth_version", "nodes_behind", "secret", "token", "user_grants"]
    AUTH_VERSION_FIELD_NUMBER: _ClassVar[int]
    NODES_BEHIND_FIELD_NUMBER: _ClassVar[int]
    SECRET_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    USER_GRANTS_FIELD_NUMBER: _ClassVar[int]
    auth_version: int
    nodes_behind: _containers.RepeatedScalarFieldContainer[int]
    secret: str
    token: Token
    user_grants: int
    def __init__(self, token: _Optional[_Union[Token, _Mapping]] = ..., secret: _Optional[str] = ..., auth_version: _Optional[int] = ..., nodes_behind: _Optional[_Iterable[int]] = ..., user_grants: _Optional[int] = ...) -> None: ...

class TokenListRequest(_message.Message):
    __slots__ = ["hashes", "require_fresh", "user"]
    HASHES_FIELD_NUMBER: _ClassVar[int]
    REQUIRE_FRESH_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    hashes: bool
    require_fresh: bool
    user: str
    def __init__(self, user: _Optional[str] = ..., hashes: bool = ..., require_fresh: bool = ...) -> None: ...

class TokenListResponse(_message.Message):
    __slots__ = ["auth_version", "tokens"]
    AUTH_VERSION_FIELD_NUMBER: _ClassVar[int]
    TOKENS_FIELD_NUMBER: _ClassVar[int]
    auth_version: int
    tokens: _containers.RepeatedCompositeFieldContainer[Token]
    def __init__(self, tokens: _Optional[_Iterable[_Union[Token, _Mapping]]] = ..., auth_version: _Optional[int] = ...) -> None: ...

class TokenRevokeRequest(_message.Message):
    __slots__ = ["id"]
    ID_FIELD_NUMBER: _ClassVar[int]
    id: int
    def __init__(self, id: _Optional[int] = ...) -> None: ...

class TokenRevokeResponse(_message.Message):
    __slots__ = ["auth_version", "nodes_behind", "token"]
    AUTH_VERSION_FIELD_NUMBER: _ClassVar[int]
    NODES_BEHIND_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    auth_version: int
    nodes_behind: _containers.RepeatedScalarFieldContainer[int]
    token: Token
    def __init__(self, token: _Optional[_Union[Token, _Mapping]] = ..., auth_version: _Optional[int] = ..., nodes_behind: _Optional[_Iterable[int]] = ...) -> None: ...

class Topic(_message.Message):
    __slots__ = ["bytes_max", "deliveries_max", "id", "keyspace", "name", "paused", "refusals_max", "visibility_ms"]
    BYTES_MAX_FIELD_NUMBER: _ClassVar[int]
    DELIVERIES_MAX_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    PAUSED_FIELD_NUMBER: _ClassVar[int]
    REFUSALS_MAX_FIELD_NUMBER: _ClassVar[int]
    VISIBILITY_MS_FIELD_NUMBER: _ClassVar[int]
    bytes_max: int
    deliveries_max: int
    id: int
    keyspace: str
    name: str
    paused: bool
    refusals_max: int
    visibility_ms: int
    def __init__(self, keyspace: _Optional[str] = ..., name: _Optional[str] = ..., paused: bool = ..., refusals_max: _Optional[int] = ..., visibility_ms: _Optional[int] = ..., bytes_max: _Optional[int] = ..., deliveries_max: _Optional[int] = ..., id: _Optional[int] = ...) -> None: ...

class TopicAlterRequest(_message.Message):
    __slots__ = ["bytes_max", "deliveries_max", "keyspace", "name", "paused", "refusals_max", "visibility_ms"]
    BYTES_MAX_FIELD_NUMBER: _ClassVar[int]
    DELIVERIES_MAX_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    PAUSED_FIELD_NUMBER: _ClassVar[int]
    REFUSALS_MAX_FIELD_NUMBER: _ClassVar[int]
    VISIBILITY_MS_FIELD_NUMBER: _ClassVar[int]
    bytes_max: int
    deliveries_max: int
    keyspace: str
    name: str
    paused: bool
    refusals_max: int
    visibility_ms: int
    def __init__(self, keyspace: _Optional[str] = ..., name: _Optional[str] = ..., paused: bool = ..., refusals_max: _Optional[int] = ..., visibility_ms: _Optional[int] = ..., bytes_max: _Optional[int] = ..., deliveries_max: _Optional[int] = ...) -> None: ...

class TopicAlterResponse(_message.Message):
    __slots__ = ["topic"]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    topic: Topic
    def __init__(self, topic: _Optional[_Union[Topic, _Mapping]] = ...) -> None: ...

class TopicCreateRequest(_message.Message):
    __slots__ = ["keyspace", "name"]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    keyspace: str
    name: str
    def __init__(self, keyspace: _Optional[str] = ..., name: _Optional[str] = ...) -> None: ...

class TopicCreateResponse(_message.Message):
    __slots__ = ["topic"]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    topic: Topic
    def __init__(self, topic: _Optional[_Union[Topic, _Mapping]] = ...) -> None: ...

class TopicDeleteRequest(_message.Message):
    __slots__ = ["force", "keyspace", "name"]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    force: bool
    keyspace: str
    name: str
    def __init__(self, keyspace: _Optional[str] = ..., name: _Optional[str] = ..., force: bool = ...) -> None: ...

class TopicDeleteResponse(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class TopicListRequest(_message.Message):
    __slots__ = ["keyspace", "keyspace_id", "require_fresh"]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_ID_FIELD_NUMBER: _ClassVar[int]
    REQUIRE_FRESH_FIELD_NUMBER: _ClassVar[int]
    keyspace: str
    keyspace_id: int
    require_fresh: bool
    def __init__(self, keyspace: _Optional[str] = ..., keyspace_id: _Optional[int] = ..., require_fresh: bool = ...) -> None: ...

class TopicListResponse(_message.Message):
    __slots__ = ["topics"]
    TOPICS_FIELD_NUMBER: _ClassVar[int]
    topics: _containers.RepeatedCompositeFieldContainer[Topic]
    def __init__(self, topics: _Optional[_Iterable[_Union[Topic, _Mapping]]] = ...) -> None: ...

class TopicTally(_message.Message):
    __slots__ = ["bytes", "consumers", "dead", "due_age_us", "effects", "keys_not_due", "keys_parked", "keys_ready", "keys_sent", "oldest_age_us", "reason", "topic"]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    CONSUMERS_FIELD_NUMBER: _ClassVar[int]
    DEAD_FIELD_NUMBER: _ClassVar[int]
    DUE_AGE_US_FIELD_NUMBER: _ClassVar[int]
    EFFECTS_FIELD_NUMBER: _ClassVar[int]
    KEYS_NOT_DUE_FIELD_NUMBER: _ClassVar[int]
    KEYS_PARKED_FIELD_NUMBER: _ClassVar[int]
    KEYS_READY_FIELD_NUMBER: _ClassVar[int]
    KEYS_SENT_FIELD_NUMBER: _ClassVar[int]
    OLDEST_AGE_US_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    bytes: int
    consumers: int
    dead: int
    due_age_us: int
    effects: int
    keys_not_due: int
    keys_parked: int
    keys_ready: int
    keys_sent: int
    oldest_age_us: int
    reason: str
    topic: str
    def __init__(self, topic: _Optional[str] = ..., effects: _Optional[int] = ..., bytes: _Optional[int] = ..., dead: _Optional[int] = ..., keys_ready: _Optional[int] = ..., keys_sent: _Optional[int] = ..., keys_parked: _Optional[int] = ..., keys_not_due: _Optional[int] = ..., oldest_age_us: _Optional[int] = ..., consumers: _Optional[int] = ..., reason: _Optional[str] = ..., due_age_us: _Optional[int] = ...) -> None: ...

class TraceEvent(_message.Message):
    __slots__ = ["at", "attempt_tag", "holder", "kind", "reason", "shard", "state", "status", "timestamp", "what"]
    ATTEMPT_TAG_FIELD_NUMBER: _ClassVar[int]
    AT_FIELD_NUMBER: _ClassVar[int]
    HOLDER_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    STATUS_FIELD_NUMBER: _ClassVar[int]
    TIMESTAMP_FIELD_NUMBER: _ClassVar[int]
    WHAT_FIELD_NUMBER: _ClassVar[int]
    at: int
    attempt_tag: int
    holder: bytes
    kind: TraceKind
    reason: str
    shard: int
    state: TxnState
    status: str
    timestamp: int
    what: TraceWhat
    def __init__(self, at: _Optional[int] = ..., kind: _Optional[_Union[TraceKind, str]] = ..., what: _Optional[_Union[TraceWhat, str]] = ..., state: _Optional[_Union[TxnState, str]] = ..., reason: _Optional[str] = ..., status: _Optional[str] = ..., shard: _Optional[int] = ..., timestamp: _Optional[int] = ..., holder: _Optional[bytes] = ..., attempt_tag: _Optional[int] = ...) -> None: ...

class TransactBegin(_message.Message):
    __slots__ = ["begin", "hlc", "keyspace", "keyspace_id", "retry", "snapshot", "txn_id"]
    BEGIN_FIELD_NUMBER: _ClassVar[int]
    HLC_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_ID_FIELD_NUMBER: _ClassVar[int]
    RETRY_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_FIELD_NUMBER: _ClassVar[int]
    TXN_ID_FIELD_NUMBER: _ClassVar[int]
    begin: int
    hlc: int
    keyspace: str
    keyspace_id: int
    retry: bytes
    snapshot: int
    txn_id: bytes
    def __init__(self, keyspace: _Optional[str] = ..., keyspace_id: _Optional[int] = ..., txn_id: _Optional[bytes] = ..., begin: _Optional[int] = ..., snapshot: _Optional[int] = ..., hlc: _Optional[int] = ..., retry: _Optional[bytes] = ...) -> None: ...

class TransactBegun(_message.Message):
    __slots__ = ["begin", "retry", "txn_id"]
    BEGIN_FIELD_NUMBER: _ClassVar[int]
    RETRY_FIELD_NUMBER: _ClassVar[int]
    TXN_ID_FIELD_NUMBER: _ClassVar[int]
    begin: int
    retry: bytes
    txn_id: bytes
    def __init__(self, txn_id: _Optional[bytes] = ..., begin: _Optional[int] = ..., retry: _Optional[bytes] = ...) -> None: ...

class TransactCommit(_message.Message):
    __slots__ = ["conditions", "note", "used"]
    CONDITIONS_FIELD_NUMBER: _ClassVar[int]
    NOTE_FIELD_NUMBER: _ClassVar[int]
    USED_FIELD_NUMBER: _ClassVar[int]
    conditions: _containers.RepeatedCompositeFieldContainer[Condition]
    note: str
    used: _containers.RepeatedCompositeFieldContainer[ScanUse]
    def __init__(self, conditions: _Optional[_Iterable[_Union[Condition, _Mapping]]] = ..., used: _Optional[_Iterable[_Union[ScanUse, _Mapping]]] = ..., note: _Optional[str] = ...) -> None: ...

class TransactGet(_message.Message):
    __slots__ = ["for_update", "keys"]
    FOR_UPDATE_FIELD_NUMBER: _ClassVar[int]
    KEYS_FIELD_NUMBER: _ClassVar[int]
    for_update: bool
    keys: _containers.RepeatedScalarFieldContainer[bytes]
    def __init__(self, keys: _Optional[_Iterable[bytes]] = ..., for_update: bool = ...) -> None: ...

class TransactRequest(_message.Message):
    __slots__ = ["begin", "commit", "doc_find", "doc_get", "doc_write", "get", "rollback", "scan", "write"]
    BEGIN_FIELD_NUMBER: _ClassVar[int]
    COMMIT_FIELD_NUMBER: _ClassVar[int]
    DOC_FIND_FIELD_NUMBER: _ClassVar[int]
    DOC_GET_FIELD_NUMBER: _ClassVar[int]
    DOC_WRITE_FIELD_NUMBER: _ClassVar[int]
    GET_FIELD_NUMBER: _ClassVar[int]
    ROLLBACK_FIELD_NUMBER: _ClassVar[int]
    SCAN_FIELD_NUMBER: _ClassVar[int]
    WRITE_FIELD_NUMBER: _ClassVar[int]
    begin: TransactBegin
    commit: TransactCommit
    doc_find: DocFindRequest
    doc_get: DocGetRequest
    doc_write: DocWriteRequest
    get: TransactGet
    rollback: TransactRollback
    scan: TransactScan
    write: TransactWrite
    def __init__(self, begin: _Optional[_Union[TransactBegin, _Mapping]] = ..., get: _Optional[_Union[TransactGet, _Mapping]] = ..., scan: _Optional[_Union[TransactScan, _Mapping]] = ..., write: _Optional[_Union[TransactWrite, _Mapping]] = ..., commit: _Optional[_Union[TransactCommit, _Mapping]] = ..., rollback: _Optional[_Union[TransactRollback, _Mapping]] = ..., doc_get: _Optional[_Union[DocGetRequest, _Mapping]] = ..., doc_write: _Optional[_Union[DocWriteRequest, _Mapping]] = ..., doc_find: _Optional[_Union[DocFindRequest, _Mapping]] = ...) -> None: ...

class TransactResponse(_message.Message):
    __slots__ = ["begun", "committed", "doc_find", "doc_get", "doc_write", "error", "rolled_back", "rows", "written"]
    BEGUN_FIELD_NUMBER: _ClassVar[int]
    COMMITTED_FIELD_NUMBER: _ClassVar[int]
    DOC_FIND_FIELD_NUMBER: _ClassVar[int]
    DOC_GET_FIELD_NUMBER: _ClassVar[int]
    DOC_WRITE_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    ROLLED_BACK_FIELD_NUMBER: _ClassVar[int]
    ROWS_FIELD_NUMBER: _ClassVar[int]
    WRITTEN_FIELD_NUMBER: _ClassVar[int]
    begun: TransactBegun
    committed: CommitResponse
    doc_find: DocFindResponse
    doc_get: DocGetResponse
    doc_write: DocWriteResponse
    error: ErrorDetail
    rolled_back: bool
    rows: TransactRows
    written: int
    def __init__(self, error: _Optional[_Union[ErrorDetail, _Mapping]] = ..., begun: _Optional[_Union[TransactBegun, _Mapping]] = ..., rows: _Optional[_Union[TransactRows, _Mapping]] = ..., written: _Optional[int] = ..., committed: _Optional[_Union[CommitResponse, _Mapping]] = ..., rolled_back: bool = ..., doc_get: _Optional[_Union[DocGetResponse, _Mapping]] = ..., doc_write: _Optional[_Union[DocWriteResponse, _Mapping]] = ..., doc_find: _Optional[_Union[DocFindResponse, _Mapping]] = ...) -> None: ...

class TransactRollback(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class TransactRows(_message.Message):
    __slots__ = ["header", "more", "resume", "rows", "scanned", "snapshot"]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    MORE_FIELD_NUMBER: _ClassVar[int]
    RESUME_FIELD_NUMBER: _ClassVar[int]
    ROWS_FIELD_NUMBER: _ClassVar[int]
    SCANNED_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_FIELD_NUMBER: _ClassVar[int]
    header: ResponseHeader
    more: bool
    resume: bytes
    rows: _containers.RepeatedCompositeFieldContainer[ReadRow]
    scanned: _containers.RepeatedCompositeFieldContainer[ScanRow]
    snapshot: int
    def __init__(self, header: _Optional[_Union[ResponseHeader, _Mapping]] = ..., rows: _Optional[_Iterable[_Union[ReadRow, _Mapping]]] = ..., scanned: _Optional[_Iterable[_Union[ScanRow, _Mapping]]] = ..., more: bool = ..., resume: _Optional[bytes] = ..., snapshot: _Optional[int] = ...) -> None: ...

class TransactScan(_message.Message):
    __slots__ = ["end", "limit", "reverse", "start"]
    END_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    REVERSE_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    end: bytes
    limit: int
    reverse: bool
    start: bytes
    def __init__(self, start: _Optional[bytes] = ..., end: _Optional[bytes] = ..., limit: _Optional[int] = ..., reverse: bool = ...) -> None: ...

class TransactWrite(_message.Message):
    __slots__ = ["mutations"]
    MUTATIONS_FIELD_NUMBER: _ClassVar[int]
    mutations: _containers.RepeatedCompositeFieldContainer[Mutation]
    def __init__(self, mutations: _Optional[_Iterable[_Union[Mutation, _Mapping]]] = ...) -> None: ...

class TxnDriven(_message.Message):
    __slots__ = ["attempt", "attempt_tag", "attempts", "begin", "node", "participant_count", "participants", "phase", "recovering", "told", "txn_id"]
    ATTEMPTS_FIELD_NUMBER: _ClassVar[int]
    ATTEMPT_FIELD_NUMBER: _ClassVar[int]
    ATTEMPT_TAG_FIELD_NUMBER: _ClassVar[int]
    BEGIN_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    PARTICIPANTS_FIELD_NUMBER: _ClassVar[int]
    PARTICIPANT_COUNT_FIELD_NUMBER: _ClassVar[int]
    PHASE_FIELD_NUMBER: _ClassVar[int]
    RECOVERING_FIELD_NUMBER: _ClassVar[int]
    TOLD_FIELD_NUMBER: _ClassVar[int]
    TXN_ID_FIELD_NUMBER: _ClassVar[int]
    attempt: int
    attempt_tag: int
    attempts: int
    begin: int
    node: int
    participant_count: int
    participants: _containers.RepeatedCompositeFieldContainer[TxnParticipant]
    phase: TxnPhase
    recovering: bool
    told: bool
    txn_id: bytes
    def __init__(self, txn_id: _Optional[bytes] = ..., attempt: _Optional[int] = ..., attempt_tag: _Optional[int] = ..., begin: _Optional[int] = ..., node: _Optional[int] = ..., phase: _Optional[_Union[TxnPhase, str]] = ..., recovering: bool = ..., told: bool = ..., participant_count: _Optional[int] = ..., attempts: _Optional[int] = ..., participants: _Optional[_Iterable[_Union[TxnParticipant, _Mapping]]] = ...) -> None: ...

class TxnHeldKey(_message.Message):
    __slots__ = ["begin", "held_us", "key", "remaining_us", "shard", "txn_id"]
    BEGIN_FIELD_NUMBER: _ClassVar[int]
    HELD_US_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    REMAINING_US_FIELD_NUMBER: _ClassVar[int]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    TXN_ID_FIELD_NUMBER: _ClassVar[int]
    begin: int
    held_us: int
    key: bytes
    remaining_us: int
    shard: int
    txn_id: bytes
    def __init__(self, txn_id: _Optional[bytes] = ..., key: _Optional[bytes] = ..., shard: _Optional[int] = ..., begin: _Optional[int] = ..., held_us: _Optional[int] = ..., remaining_us: _Optional[int] = ...) -> None: ...

class TxnHolder(_message.Message):
    __slots__ = ["age_us", "attempt", "attempt_tag", "begin", "home", "lock_count", "locks", "participant_count", "participants", "prepared", "shard", "txn_id", "waiter_count", "waiters"]
    AGE_US_FIELD_NUMBER: _ClassVar[int]
    ATTEMPT_FIELD_NUMBER: _ClassVar[int]
    ATTEMPT_TAG_FIELD_NUMBER: _ClassVar[int]
    BEGIN_FIELD_NUMBER: _ClassVar[int]
    HOME_FIELD_NUMBER: _ClassVar[int]
    LOCKS_FIELD_NUMBER: _ClassVar[int]
    LOCK_COUNT_FIELD_NUMBER: _ClassVar[int]
    PARTICIPANTS_FIELD_NUMBER: _ClassVar[int]
    PARTICIPANT_COUNT_FIELD_NUMBER: _ClassVar[int]
    PREPARED_FIELD_NUMBER: _ClassVar[int]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    TXN_ID_FIELD_NUMBER: _ClassVar[int]
    WAITERS_FIELD_NUMBER: _ClassVar[int]
    WAITER_COUNT_FIELD_NUMBER: _ClassVar[int]
    age_us: int
    attempt: int
    attempt_tag: int
    begin: int
    home: bool
    lock_count: int
    locks: _containers.RepeatedCompositeFieldContainer[LockedSpan]
    participant_count: int
    participants: _containers.RepeatedCompositeFieldContainer[TxnParticipant]
    prepared: int
    shard: int
    txn_id: bytes
    waiter_count: int
    waiters: _containers.RepeatedCompositeFieldContainer[TxnWaiter]
    def __init__(self, txn_id: _Optional[bytes] = ..., attempt: _Optional[int] = ..., attempt_tag: _Optional[int] = ..., begin: _Optional[int] = ..., shard: _Optional[int] = ..., prepared: _Optional[int] = ..., age_us: _Optional[int] = ..., participant_count: _Optional[int] = ..., home: bool = ..., lock_count: _Optional[int] = ..., locks: _Optional[_Iterable[_Union[LockedSpan, _Mapping]]] = ..., waiter_count: _Optional[int] = ..., waiters: _Optional[_Iterable[_Union[TxnWaiter, _Mapping]]] = ..., participants: _Optional[_Iterable[_Union[TxnParticipant, _Mapping]]] = ...) -> None: ...

class TxnListRequest(_message.Message):
    __slots__ = ["limit", "node"]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    limit: int
    node: int
    def __init__(self, node: _Optional[int] = ..., limit: _Optional[int] = ...) -> None: ...

class TxnListResponse(_message.Message):
    __slots__ = ["driven", "driven_more", "held", "held_count", "hlc", "holder_count", "holders", "locks_oldest_age_us", "more", "node", "waiting_count"]
    DRIVEN_FIELD_NUMBER: _ClassVar[int]
    DRIVEN_MORE_FIELD_NUMBER: _ClassVar[int]
    HELD_COUNT_FIELD_NUMBER: _ClassVar[int]
    HELD_FIELD_NUMBER: _ClassVar[int]
    HLC_FIELD_NUMBER: _ClassVar[int]
    HOLDERS_FIELD_NUMBER: _ClassVar[int]
    HOLDER_COUNT_FIELD_NUMBER: _ClassVar[int]
    LOCKS_OLDEST_AGE_US_FIELD_NUMBER: _ClassVar[int]
    MORE_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    WAITING_COUNT_FIELD_NUMBER: _ClassVar[int]
    driven: _containers.RepeatedCompositeFieldContainer[TxnDriven]
    driven_more: bool
    held: _containers.RepeatedCompositeFieldContainer[TxnHeldKey]
    held_count: int
    hlc: int
    holder_count: int
    holders: _containers.RepeatedCompositeFieldContainer[TxnHolder]
    locks_oldest_age_us: int
    more: bool
    node: int
    waiting_count: int
    def __init__(self, node: _Optional[int] = ..., hlc: _Optional[int] = ..., holder_count: _Optional[int] = ..., waiting_count: _Optional[int] = ..., locks_oldest_age_us: _Optional[int] = ..., holders: _Optional[_Iterable[_Union[TxnHolder, _Mapping]]] = ..., more: bool = ..., driven: _Optional[_Iterable[_Union[TxnDriven, _Mapping]]] = ..., driven_more: bool = ..., held_count: _Optional[int] = ..., held: _Optional[_Iterable[_Union[TxnHeldKey, _Mapping]]] = ...) -> None: ...

class TxnParticipant(_message.Message):
    __slots__ = ["anchor", "leader", "prepared", "shard", "state"]
    ANCHOR_FIELD_NUMBER: _ClassVar[int]
    LEADER_FIELD_NUMBER: _ClassVar[int]
    PREPARED_FIELD_NUMBER: _ClassVar[int]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    anchor: bytes
    leader: int
    prepared: int
    shard: int
    state: TxnState
    def __init__(self, anchor: _Optional[bytes] = ..., shard: _Optional[int] = ..., leader: _Optional[int] = ..., state: _Optional[_Union[TxnState, str]] = ..., prepared: _Optional[int] = ...) -> None: ...

class TxnRecord(_message.Message):
    __slots__ = ["attempt", "attempt_tag", "begin", "commit", "forgotten", "outcome", "outcome_timestamp", "prepared", "shard", "state"]
    ATTEMPT_FIELD_NUMBER: _ClassVar[int]
    ATTEMPT_TAG_FIELD_NUMBER: _ClassVar[int]
    BEGIN_FIELD_NUMBER: _ClassVar[int]
    COMMIT_FIELD_NUMBER: _ClassVar[int]
    FORGOTTEN_FIELD_NUMBER: _ClassVar[int]
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    OUTCOME_TIMESTAMP_FIELD_NUMBER: _ClassVar[int]
    PREPARED_FIELD_NUMBER: _ClassVar[int]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    attempt: int
    attempt_tag: int
    begin: int
    commit: int
    forgotten: bool
    outcome: str
    outcome_timestamp: int
    prepared: int
    shard: int
    state: TxnState
    def __init__(self, shard: _Optional[int] = ..., state: _Optional[_Union[TxnState, str]] = ..., attempt: _Optional[int] = ..., attempt_tag: _Optional[int] = ..., begin: _Optional[int] = ..., prepared: _Optional[int] = ..., commit: _Optional[int] = ..., forgotten: bool = ..., outcome: _Optional[str] = ..., outcome_timestamp: _Optional[int] = ...) -> None: ...

class TxnStatusRequest(_message.Message):
    __slots__ = ["hlc", "key", "keyspace", "keyspace_id", "settle", "txn_id"]
    HLC_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_ID_FIELD_NUMBER: _ClassVar[int]
    KEY_FIELD_NUMBER: _ClassVar[int]
    SETTLE_FIELD_NUMBER: _ClassVar[int]
    TXN_ID_FIELD_NUMBER: _ClassVar[int]
    hlc: int
    key: bytes
    keyspace: str
    keyspace_id: int
    settle: bool
    txn_id: bytes
    def __init__(self, keyspace: _Optional[str] = ..., keyspace_id: _Optional[int] = ..., txn_id: _Optional[bytes] = ..., key: _Optional[bytes] = ..., hlc: _Optional[int] = ..., settle: bool = ...) -> None: ...

class TxnStatusResponse(_message.Message):
    __slots__ = ["failed_condition", "header", "known", "pending", "result", "timestamp"]
    FAILED_CONDITION_FIELD_NUMBER: _ClassVar[int]
    HEADER_FIELD_NUMBER: _ClassVar[int]
    KNOWN_FIELD_NUMBER: _ClassVar[int]
    PENDING_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    TIMESTAMP_FIELD_NUMBER: _ClassVar[int]
    failed_condition: int
    header: ResponseHeader
    known: bool
    pending: bool
    result: CommitResult
    timestamp: int
    def __init__(self, header: _Optional[_Union[ResponseHeader, _Mapping]] = ..., known: bool = ..., result: _Optional[_Union[CommitResult, str]] = ..., timestamp: _Optional[int] = ..., failed_condition: _Optional[int] = ..., pending: bool = ...) -> None: ...

class TxnTraceRequest(_message.Message):
    __slots__ = ["node", "txn_id"]
    NODE_FIELD_NUMBER: _ClassVar[int]
    TXN_ID_FIELD_NUMBER: _ClassVar[int]
    node: int
    txn_id: bytes
    def __init__(self, txn_id: _Optional[bytes] = ..., node: _Optional[int] = ...) -> None: ...

class TxnTraceResponse(_message.Message):
    __slots__ = ["events", "hlc", "more", "node", "oldest"]
    EVENTS_FIELD_NUMBER: _ClassVar[int]
    HLC_FIELD_NUMBER: _ClassVar[int]
    MORE_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    OLDEST_FIELD_NUMBER: _ClassVar[int]
    events: _containers.RepeatedCompositeFieldContainer[TraceEvent]
    hlc: int
    more: bool
    node: int
    oldest: int
    def __init__(self, node: _Optional[int] = ..., hlc: _Optional[int] = ..., events: _Optional[_Iterable[_Union[TraceEvent, _Mapping]]] = ..., more: bool = ..., oldest: _Optional[int] = ...) -> None: ...

class TxnWaiter(_message.Message):
    __slots__ = ["begin", "holder", "queued_key", "shard", "txn_id", "waited_us"]
    BEGIN_FIELD_NUMBER: _ClassVar[int]
    HOLDER_FIELD_NUMBER: _ClassVar[int]
    QUEUED_KEY_FIELD_NUMBER: _ClassVar[int]
    SHARD_FIELD_NUMBER: _ClassVar[int]
    TXN_ID_FIELD_NUMBER: _ClassVar[int]
    WAITED_US_FIELD_NUMBER: _ClassVar[int]
    begin: int
    holder: bytes
    queued_key: bytes
    shard: int
    txn_id: bytes
    waited_us: int
    def __init__(self, txn_id: _Optional[bytes] = ..., shard: _Optional[int] = ..., holder: _Optional[bytes] = ..., begin: _Optional[int] = ..., waited_us: _Optional[int] = ..., queued_key: _Optional[bytes] = ...) -> None: ...

class TxnWhyRequest(_message.Message):
    __slots__ = ["node", "txn_id"]
    NODE_FIELD_NUMBER: _ClassVar[int]
    TXN_ID_FIELD_NUMBER: _ClassVar[int]
    node: int
    txn_id: bytes
    def __init__(self, txn_id: _Optional[bytes] = ..., node: _Optional[int] = ...) -> None: ...

class TxnWhyResponse(_message.Message):
    __slots__ = ["driven", "held", "hlc", "holders", "node", "records", "shard_count", "waits"]
    DRIVEN_FIELD_NUMBER: _ClassVar[int]
    HELD_FIELD_NUMBER: _ClassVar[int]
    HLC_FIELD_NUMBER: _ClassVar[int]
    HOLDERS_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    RECORDS_FIELD_NUMBER: _ClassVar[int]
    SHARD_COUNT_FIELD_NUMBER: _ClassVar[int]
    WAITS_FIELD_NUMBER: _ClassVar[int]
    driven: _containers.RepeatedCompositeFieldContainer[TxnDriven]
    held: _containers.RepeatedCompositeFieldContainer[TxnHeldKey]
    hlc: int
    holders: _containers.RepeatedCompositeFieldContainer[TxnHolder]
    node: int
    records: _containers.RepeatedCompositeFieldContainer[TxnRecord]
    shard_count: int
    waits: _containers.RepeatedCompositeFieldContainer[TxnWaiter]
    def __init__(self, node: _Optional[int] = ..., hlc: _Optional[int] = ..., holders: _Optional[_Iterable[_Union[TxnHolder, _Mapping]]] = ..., waits: _Optional[_Iterable[_Union[TxnWaiter, _Mapping]]] = ..., driven: _Optional[_Iterable[_Union[TxnDriven, _Mapping]]] = ..., records: _Optional[_Iterable[_Union[TxnRecord, _Mapping]]] = ..., shard_count: _Optional[int] = ..., held: _Optional[_Iterable[_Union[TxnHeldKey, _Mapping]]] = ...) -> None: ...

class WaitingEffect(_message.Message):
    __slots__ = ["buried", "earlier_periods", "effect", "id", "position", "reason", "timestamp", "tries"]
    BURIED_FIELD_NUMBER: _ClassVar[int]
    EARLIER_PERIODS_FIELD_NUMBER: _ClassVar[int]
    EFFECT_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    TIMESTAMP_FIELD_NUMBER: _ClassVar[int]
    TRIES_FIELD_NUMBER: _ClassVar[int]
    buried: int
    earlier_periods: _containers.RepeatedScalarFieldContainer[int]
    effect: Effect
    id: str
    position: str
    reason: str
    timestamp: int
    tries: int
    def __init__(self, effect: _Optional[_Union[Effect, _Mapping]] = ..., position: _Optional[str] = ..., id: _Optional[str] = ..., timestamp: _Optional[int] = ..., tries: _Optional[int] = ..., buried: _Optional[int] = ..., reason: _Optional[str] = ..., earlier_periods: _Optional[_Iterable[int]] = ...) -> None: ...

class WatchRequest(_message.Message):
    __slots__ = ["after", "allow_deleted", "atomic_restores", "cursor", "cursors", "end", "expirations", "home_state", "initial", "keyspace", "keyspace_id", "lazy", "old_values", "oldest", "raw", "resolved_interval_ms", "start", "types", "writers"]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    ALLOW_DELETED_FIELD_NUMBER: _ClassVar[int]
    ATOMIC_RESTORES_FIELD_NUMBER: _ClassVar[int]
    CURSORS_FIELD_NUMBER: _ClassVar[int]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    END_FIELD_NUMBER: _ClassVar[int]
    EXPIRATIONS_FIELD_NUMBER: _ClassVar[int]
    HOME_STATE_FIELD_NUMBER: _ClassVar[int]
    INITIAL_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_FIELD_NUMBER: _ClassVar[int]
    KEYSPACE_ID_FIELD_NUMBER: _ClassVar[int]
    LAZY_FIELD_NUMBER: _ClassVar[int]
    OLDEST_FIELD_NUMBER: _ClassVar[int]
    OLD_VALUES_FIELD_NUMBER: _ClassVar[int]
    RAW_FIELD_NUMBER: _ClassVar[int]
    RESOLVED_INTERVAL_MS_FIELD_NUMBER: _ClassVar[int]
    START_FIELD_NUMBER: _ClassVar[int]
    TYPES_FIELD_NUMBER: _ClassVar[int]
    WRITERS_FIELD_NUMBER: _ClassVar[int]
    after: int
    allow_deleted: bool
    atomic_restores: bool
    cursor: bytes
    cursors: bool
    end: bytes
    expirations: bool
    home_state: bool
    initial: bool
    keyspace: str
    keyspace_id: int
    lazy: bool
    old_values: bool
    oldest: bool
    raw: bool
    resolved_interval_ms: int
    start: bytes
    types: bool
    writers: bool
    def __init__(self, keyspace: _Optional[str] = ..., keyspace_id: _Optional[int] = ..., start: _Optional[bytes] = ..., end: _Optional[bytes] = ..., after: _Optional[int] = ..., old_values: bool = ..., resolved_interval_ms: _Optional[int] = ..., types: bool = ..., expirations: bool = ..., atomic_restores: bool = ..., allow_deleted: bool = ..., home_state: bool = ..., cursors: bool = ..., cursor: _Optional[bytes] = ..., initial: bool = ..., oldest: bool = ..., raw: bool = ..., writers: bool = ..., lazy: bool = ...) -> None: ...

class WatchResponse(_message.Message):
    __slots__ = ["changes", "cursor", "expirations", "idle_at", "reset", "resolved"]
    CHANGES_FIELD_NUMBER: _ClassVar[int]
    CURSOR_FIELD_NUMBER: _ClassVar[int]
    EXPIRATIONS_FIELD_NUMBER: _ClassVar[int]
    IDLE_AT_FIELD_NUMBER: _ClassVar[int]
    RESET_FIELD_NUMBER: _ClassVar[int]
    RESOLVED_FIELD_NUMBER: _ClassVar[int]
    changes: _containers.RepeatedCompositeFieldContainer[Change]
    cursor: bytes
    expirations: bool
    idle_at: int
    reset: bool
    resolved: int
    def __init__(self, changes: _Optional[_Iterable[_Union[Change, _Mapping]]] = ..., resolved: _Optional[int] = ..., expirations: bool = ..., cursor: _Optional[bytes] = ..., reset: bool = ..., idle_at: _Optional[int] = ...) -> None: ...

class WhoAmIRequest(_message.Message):
    __slots__ = []
    def __init__(self) -> None: ...

class WhoAmIResponse(_message.Message):
    __slots__ = ["auth", "auth_version", "expires", "grants", "groups", "proof", "role", "token", "user"]
    AUTH_FIELD_NUMBER: _ClassVar[int]
    AUTH_VERSION_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_FIELD_NUMBER: _ClassVar[int]
    GRANTS_FIELD_NUMBER: _ClassVar[int]
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    PROOF_FIELD_NUMBER: _ClassVar[int]
    ROLE_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    auth: str
    auth_version: int
    expires: int
    grants: _containers.RepeatedCompositeFieldContainer[Grant]
    groups: _containers.RepeatedScalarFieldContainer[str]
    proof: str
    role: Role
    token: Token
    user: str
    def __init__(self, user: _Optional[str] = ..., proof: _Optional[str] = ..., token: _Optional[_Union[Token, _Mapping]] = ..., role: _Optional[_Union[Role, str]] = ..., grants: _Optional[_Iterable[_Union[Grant, _Mapping]]] = ..., auth: _Optional[str] = ..., auth_version: _Optional[int] = ..., groups: _Optional[_Iterable[str]] = ..., expires: _Optional[int] = ...) -> None: ...

class Writer(_message.Message):
    __slots__ = ["note", "txn_id", "user"]
    NOTE_FIELD_NUMBER: _ClassVar[int]
    TXN_ID_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    note: str
    txn_id: bytes
    user: str
    def __init__(self, txn_id: _Optional[bytes] = ..., user: _Optional[str] = ..., note: _Optional[str] = ...) -> None: ...

class CertificateMethod(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class Consistency(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class MergeType(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class CommitResult(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class Action(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class Amendment(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class NodeState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class ReplicaRole(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class HealthScope(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class NodeAction(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class FenceAction(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class FenceDecision(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class SkewState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class LockMode(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class TxnState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class TxnPhase(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class TraceKind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class TraceWhat(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class VersionKind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class RaftRole(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class ClosedHold(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class ReplicaHealth(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class RangeFate(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class ShardMergeState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class Role(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class JobKind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

class JobAction(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = []

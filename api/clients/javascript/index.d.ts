// SPDX-License-Identifier: Apache-2.0
/// <reference types="node" />

declare global {
  interface SymbolConstructor {
    readonly asyncDispose: unique symbol;
  }
}

/** An object that `await using` closes or releases. */
export interface Resource {
  /** Called at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void>;
}

/** A key or value. Strings are sent as UTF-8. */
export type Data = string | Uint8Array;

/** A number must be a safe integer. Floating-point numbers are wrapped, because they sort separately from integers. */
export type TupleElement = null | Data | number | bigint | boolean | { double: number } | { uuid: string } | Tuple;
/** A key of several elements, which sorts element by element. */
export type Tuple = readonly TupleElement[];
/** A tuple is packed. As a prefix, it matches whole elements only. */
export type Key = Data | Tuple;

/** Encodes a tuple in FoundationDB's order-preserving format. */
export function pack(tuple: Tuple): Buffer;
/** Decodes a key. Integers are numbers if safe, and otherwise BigInts. */
export function unpack(key: Uint8Array): TupleElement[];

/**
 * Lets code in a transaction's function, and the work that this code starts, use a database directly. Returns the result of `fn`.
 * Its reads are not validated, and its writes are not rolled back. Each retry of the transaction repeats them.
 */
export function outsideTransaction<Result>(fn: () => Result): Result;

/** A JSON number with a fraction or an exponent that a `number` would round. It is stored again with all its digits. Arithmetic on it throws, and so does `structuredClone`. */
export class JsonNumber {
  /** Wraps the JSON text of a number. */
  constructor(text: string);
  readonly text: string;
}

declare const valueType: unique symbol;
/** A packed key whose JSON value is a T. */
export type TypedKey<T> = Buffer & { readonly [valueType]: T };
/** The value type that a key demands. */
export type ValueOf<K> = K extends TypedKey<infer T> ? T : unknown;

/** The keys that begin with the given tuple elements. T is the type of their JSON values, which is not checked at run time. */
export class Subspace<T = unknown> {
  /** Creates the subspace of the keys that begin with these elements. */
  constructor(...elements: TupleElement[]);
  /** For `scan`, `watch`, `clearPrefix` and so on. */
  readonly prefix: Buffer;
  /** Returns the packed key with these elements after the prefix. It also works as a longer prefix. */
  key(...elements: TupleElement[]): TypedKey<T>;
  /** Returns the nested subspace with these elements after the prefix. */
  subspace<U = T>(...elements: TupleElement[]): Subspace<U>;
  /** Returns whether a key begins with the subspace's elements. */
  contains(key: Key): boolean;
  /** Returns the key's elements after the prefix. */
  unpack(key: Key): TupleElement[];
  /** Decodes the JSON value of a row or change. */
  decode(value: Uint8Array): T;
  decode(value: Uint8Array | undefined): T | undefined;
}

/** The options that all calls take. */
export interface CallOptions {
  /** Aborts the call, which throws the signal's reason. A commit that was already sent throws UnknownOutcome instead. */
  signal?: AbortSignal;
  /** Time limit including retries; streams reset it on progress. `Infinity` = no limit. */
  timeoutMs?: number;
  /** A W3C trace context. A malformed one is not sent. */
  traceparent?: string;
}

/** Selects the snapshot of a read. */
export interface ReadOptions extends CallOptions {
  /** Reads as of this timestamp (default: latest). */
  at?: bigint | Date;
  /** Default: `strong`, or the level that `at` or `maxStalenessMs` implies. `session` sees all that this Database has seen. */
  consistency?: 'strong' | 'read-index' | 'strict' | 'session' | 'bounded' | 'at' | 'any';
  maxStalenessMs?: number;
  /** A lower bound for the snapshot, such as another client's commit timestamp. */
  atLeast?: bigint | Date;
}

/** Narrows a prefix. The bounds are whole keys that begin with it. */
export interface RangeOptions {
  /** The lower bound, inclusive. */
  start?: Key;
  /** The upper bound, exclusive. */
  end?: Key;
}

/** Selects the rows of a scan, and their order. */
export interface ScanOptions extends RangeOptions {
  /** Continues past this key in the scan's direction. Pass the last key of the previous page. */
  after?: Key;
  limit?: number;
  reverse?: boolean;
}

/** The options of a read in a transaction. */
export interface GetOptions {
  /** Locks the keys until the transaction finishes, which reduces retries. */
  forUpdate?: boolean;
}

/** The options of `watch` and `watchKey`. */
export interface WatchOptions extends CallOptions, RangeOptions {
  /** Sets `Change.oldValue`. */
  oldValues?: boolean;
  /** Delivers expiries as deletes. Default: true. */
  expirations?: boolean;
  /** Buffers an in-place restore in memory, and delivers it in one batch. */
  atomicRestores?: boolean;
  /** Sets `Change.writers`. */
  writers?: boolean;
  /** Starts at the oldest retained change, as an `after` of 0n does. */
  oldest?: boolean;
}

/** The options of `consume`. */
export interface ConsumeOptions extends CallOptions {
  /** How long a running message is kept alive without a call of `working`. In `work`, its handler then loses its slot. Default: one hour. */
  keepaliveMs?: number;
}

/** The options of `work`. */
export interface WorkOptions extends ConsumeOptions {
  /** The maximum number of running handlers. Default: 1. */
  concurrency?: number;
  /** The maximum number of running and prefetched messages. Default: `concurrency`. */
  room?: number;
  /** Stops the worker, which returns after the running handlers have finished. */
  signal?: AbortSignal;
  /** Reports a handler's exception, an overdue handler or, without `effect`, an outage. Default: console.error. Throwing stops the worker. */
  onError?: (error: unknown, effect?: Effect) => unknown;
}

/** The options of `createKeyspace`. */
export interface KeyspaceOptions extends CallOptions {
  replicas?: number;
  /** The initial number of shards, spread over keys that are text. */
  shards?: number;
  /** With `false`, `shards` are spread over all byte values. */
  textKeys?: boolean;
  /** Ascending split keys, instead of `shards`. */
  splits?: readonly Key[];
  /** The default TTL of puts. */
  ttlMs?: number;
  /** With `false`, a new keyspace is serializable, but not strictly. If it is given, an existing keyspace must match. */
  strict?: boolean;
}

/** The options of `createTopic`. */
export interface TopicOptions extends CallOptions {
  /** Deliveries before a message is dead-lettered; 0 = no limit. */
  deliveriesMax?: number;
  /** Rejections before a message is dead-lettered; 0 = no limit. */
  refusalsMax?: number;
  visibilityMs?: number;
  /** The backlog limit per shard. */
  bytesMax?: number;
}

/** The options of a write outside a transaction. It applies only if all conditions in `when` hold. */
export interface CommitOptions extends CallOptions {
  when?: Iterable<Condition>;
  /** A 16-byte idempotency key. For 24 hours, retries return the original outcome. */
  txnId?: Uint8Array;
  /** Up to 128 bytes, which are stored with the new versions; see `history`. */
  note?: string;
}

/** When a key expires (default: the keyspace's TTL). `ttlMs: Infinity` or `expiresAt: 0n` disables expiry. */
export type Expiry =
  | { /** Measured from the commit timestamp. */ ttlMs?: number; expiresAt?: undefined }
  | { ttlMs?: undefined; /** A Date or a cluster timestamp. */ expiresAt?: Date | bigint };

/** A key and its value. JSON.stringify writes its timestamps as decimal strings. */
export interface Row {
  readonly key: Buffer;
  readonly value: Buffer;
  /** A timestamp; 0n = never. */
  readonly expiresAt: bigint;
  /** The commit timestamp of the value, for `versionEquals`. */
  readonly version: bigint;
  /** Concurrent values in an active-active keyspace, newest first. */
  readonly others: readonly Other[];
}

/** A value that was written concurrently with a row's own. */
export interface Other {
  readonly value: Buffer;
  /** Undefined for a plain value. */
  readonly type: 'counter' | 'grow_counter' | 'grow_set' | 'set' | 'register' | undefined;
  /** The region of the home that wrote it. */
  readonly home: string;
  readonly timestamp: bigint;
}

/** A row that is also a [key, value] tuple. */
export type ScannedRow = [key: Buffer, value: Buffer] & Row;

/** The key range [start, end) could not be read. It may or may not contain rows. An empty bound is unbounded. */
export class Missing {
  private constructor();
  readonly start: Buffer;
  readonly end: Buffer;
  /** 0 = unknown. */
  readonly shard: number;
  readonly status: string;
  readonly message: string;
}

/** The options of `getPartial` and `scanPartial`. */
export interface PartialOptions extends ReadOptions {
  /** How long to wait for a shard, up to 5000. Default: 3000. */
  shardTimeoutMs?: number;
}

/** Converts a timestamp to a Date. Returns undefined for 0n (no expiry). */
export function timeOf(timestamp: bigint): Date | undefined;

/** The options of `lock` and `campaign`. */
export interface LockOptions extends CallOptions {
  /** Time from the last renewal to expiry: 100 ms to 24 hours, default 15 s. */
  ttlMs?: number;
  /** Time to wait before throwing LockBusy (default: forever). 0 tries once. */
  waitMs?: number;
  /** Cancels the wait. Has no effect on an acquired lock. */
  signal?: AbortSignal;
}

/**
 * An acquired lock. Timers renew it and keep the process alive until `release`.
 * It can be lost at any time. To prevent stale writes, add `condition` to commits or have external systems check `token`.
 */
export interface Lock extends Resource {
  readonly key: Buffer;
  /** 32 hex digits. */
  readonly owner: string;
  /** The key's value: `owner`, plus a space and the text for `campaign`. */
  readonly value: Buffer;
  /** The fencing token, greater than any previous owner's. */
  readonly token: bigint;
  /** A commit condition: this owner holds the lock. */
  readonly condition: Condition;
  /** True until lost or released. Checked locally. */
  readonly held: boolean;
  /** Aborts when the lock is lost; its reason says why. */
  readonly lost: AbortSignal;
  /** Releases the lock. Returns false if it was already gone, or if the call failed and it is left to expire. */
  release(options?: CallOptions): Promise<boolean>;
}

/** The leader of an election, or the holder of a lock. */
export interface Leader {
  readonly owner: string;
  readonly text: string;
  /** A timestamp that advances with each renewal. */
  readonly expiresAt: bigint;
}

/** Counter bounds. A commit that would exceed them throws ConditionFailed. */
export interface Bounds {
  min?: number | bigint;
  max?: number | bigint;
}

/** The bounds and expiry of a counter. */
export interface CounterOptions extends Bounds {
  /** Runs from the commit that creates the counter. A permanent counter throws FailedPrecondition. The keyspace's TTL never applies. */
  ttlMs?: number;
}

/** The options of `emit`. */
export interface EmitOptions {
  headers?: Record<string, string>;
  /** Delays this message, and later ones with its key, until this time. */
  notBefore?: Date;
}

/** The options of `connect`. */
export interface ConnectOptions {
  /** The default time limit of each call, including retries. Default: 30,000. */
  timeoutMs?: number;
  /** The TLS certificate directory, as `DIR` or `prefer:DIR`. Defaults to the URL's `tls`, then $LIGHTCONE_CERTS. */
  certs?: string;
  /** Authenticates the user if the directory has only ca.crt. Default: $LIGHTCONE_TOKEN. */
  token?: string;
  /** A file that contains the token instead, and is reread as the token is renewed. Default: $LIGHTCONE_TOKEN_FILE. */
  tokenFile?: string;
}

/** Opens `lightcone://HOST[:PORT][,HOST[:PORT]...]/KEYSPACE[?tls=DIR]` (default: $LIGHTCONE_URL). Connects on first use. */
export function connect(url?: string, options?: ConnectOptions): Promise<Database>;

/** The primary key of a document. A tuple stands for its elements. */
export type DocumentKey = Exclude<TupleElement, null>;
/** Null also matches a missing field. A Date matches its JSON string. */
export type FieldValue = string | number | bigint | JsonNumber | boolean | Date | null;

/** The type of an indexed value. */
type ScalarType = 'string' | 'integer' | 'int64' | 'number' | 'boolean' | 'time';
/** One field of an index may be an array. */
export type FieldType = ScalarType | `${ScalarType}[]`;

/** Selects the documents of `find`, and their order. */
export interface FindOptions<V = FieldValue> {
  /** The lower bound, inclusive, of the field after those whose values are given. Without an index, it bounds the key. */
  start?: V;
  /** Its upper bound, exclusive. */
  end?: V;
  reverse?: boolean;
  limit?: number;
  /** The `cursor` of the previous page's last document. */
  after?: string;
}

/** A document and its primary key. */
export interface Document<T = Record<string, unknown>> {
  key: DocumentKey;
  value: T;
  /** Only `find` sets it. */
  cursor: string;
}

/** A document with its version and expiry time, as a plain object. JSON.stringify writes its timestamps as strings, but rejects those of a copy. */
export interface StoredDocument<T = Record<string, unknown>> extends Document<T> {
  /** The commit timestamp, for `ifVersion`; 0 for a transaction's own write. */
  readonly version: bigint;
  /** 0 = never. */
  readonly expiresAt: bigint;
}

/** A write throws ConditionFailed unless these hold for the stored document. */
export interface DocumentConditions {
  /** Throws a TypeError if it is present, but undefined or null. */
  ifVersion?: bigint;
  /** Values by path, as in `{ 'address.city': 'Oslo' }`. A missing field equals null. */
  ifFields?: Record<string, unknown>;
}

/** A JSON merge patch: objects are merged, null removes a field, and anything else replaces it. */
export type Patch<T> = { [K in keyof T]?: (T[K] extends readonly unknown[] | Date | JsonNumber ? T[K] : T[K] | Patch<T[K]>) | null };

/** The options of `update`. */
export interface UpdateOptions extends DocumentConditions {
  /** Numbers to add after the patch, by path. A missing field counts as 0. */
  add?: Record<string, number | bigint | JsonNumber>;
}

/** A result of `indexes`. */
export interface Index {
  name: string;
  fields: Record<string, FieldType>;
  unique: boolean;
  /** All existing documents have been indexed, so `find` accepts it. */
  ready: boolean;
}

/** A result of `verify`. */
export interface Problem {
  kind: 'invalid' | 'missing' | 'duplicate' | 'expiry' | 'stale';
  /** Empty if the value is not a JSON object. */
  indexName: string;
  key: DocumentKey;
  repaired: boolean;
}

/** JSON documents of type T. Await every call, even within a transaction. A rejected write leaves a transaction open. */
export interface Documents<T, Options = {}, Read = Options, Write = Options> {
  /** Returns a document, or undefined if there is none. */
  get(key: DocumentKey, options?: Read): Promise<T | undefined>;
  /** Like `get`, but includes the version and expiry time. */
  getDocument(key: DocumentKey, options?: Read): Promise<StoredDocument<T> | undefined>;
  /** Like `get`, for up to 1000 keys at one snapshot. */
  getMany(keys: readonly DocumentKey[], options?: Read): Promise<(T | undefined)[]>;
  /** Like `put`, but throws Duplicate, with the reason ALREADY_EXISTS, if the key has a document. */
  insert(key: DocumentKey, document: T, options?: Write & Expiry): Promise<void>;
  /** Inserts up to 1000 documents. If one is rejected, none is written. */
  insertMany(entries: Iterable<readonly [DocumentKey, T]>, options?: Write & Expiry): Promise<void>;
  /** Creates or replaces a document. Throws Duplicate or InvalidArgument, and writes nothing, if an index rejects it. */
  put(key: DocumentKey, document: T, options?: Write & Expiry & DocumentConditions): Promise<void>;
  /**
   * Atomically changes part of a document, and returns the new document. Throws NotFound if there is none, and otherwise as `put` does.
   * The document keeps its expiry time, unless you give one.
   */
  update(key: DocumentKey, patch: Patch<T>, options?: Write & Expiry & UpdateOptions): Promise<T>;
  /** Deletes a document, and returns whether it existed. */
  delete(key: DocumentKey, options?: Write & DocumentConditions): Promise<boolean>;
  /** Returns the documents whose first indexed fields have these values, in index order, from one snapshot. */
  find(index: string, values: readonly FieldValue[], options?: Read & FindOptions): Promise<StoredDocument<T>[]>;
  /** Without an index, returns the documents in key order. */
  find(options?: Read & FindOptions<DocumentKey>): Promise<StoredDocument<T>[]>;
  /** Counts the documents that `find` would return, without transferring them. */
  count(index: string, values: readonly FieldValue[], options?: Read & Pick<FindOptions, 'start' | 'end'>): Promise<number>;
  /** Without an index, counts the documents in a range of keys. */
  count(options?: Read & Pick<FindOptions<DocumentKey>, 'start' | 'end'>): Promise<number>;
}

/** JSON documents under primary keys, with their indexes. It has all calls of `Documents`. */
export interface Collection<T = Record<string, unknown>> extends Documents<T, CallOptions, ReadOptions, CallOptions & Pick<CommitOptions, 'note'>> {
  /** The documents' rows, for scans and watches. */
  readonly documents: Subspace<T>;
  /** Returns the same collection as part of a transaction. */
  within(txn: Transaction): Documents<T>;
  /**
   * Creates an index on fields such as `{ 'address.city': 'string' }`, and waits until it is complete. Returns false if it existed.
   * After an interruption, call it again. If a document does not fit, the index is dropped again. Each step has its own timeout.
   */
  createIndex(name: string, fields: Record<string, FieldType>, options?: CallOptions & { unique?: boolean }): Promise<boolean>;
  /** Drops an index and deletes its entries. Returns false if there was none. After an interruption, call it again. */
  dropIndex(name: string, options?: CallOptions): Promise<boolean>;
  /** Returns the indexes in the order of their creation. */
  indexes(options?: CallOptions): Promise<Index[]>;
  /**
   * Compares all documents with the complete indexes, and returns up to 1000 problems.
   * `repair` fixes all missing and stale entries and their expiry times, even beyond the problems that it returns.
   */
  verify(options?: CallOptions & { repair?: boolean }): Promise<Problem[]>;
}

/** A handle to a keyspace. Writes return their commit timestamp. */
export interface Database extends Resource {
  /** The name of the keyspace. Assigning it affects only later calls. */
  keyspace: string;
  /** Returns the full name, such as "carts@eu", of the home that this database uses; undefined for an ordinary keyspace. */
  home(options?: CallOptions): Promise<string | undefined>;
  /** Returns the latest value, or the value at the timestamp `at`; undefined if the key does not exist. */
  get(key: Key, options?: ReadOptions): Promise<Buffer | undefined>;
  /** Like `get`, but decodes the value as JSON. */
  getJson<T = unknown>(key: TypedKey<T> | Key, options?: ReadOptions): Promise<T | undefined>;
  /** Reads up to 1000 keys from a single snapshot. Returns their values in the same order, with undefined for a missing key. */
  getMany(keys: readonly Key[], options?: ReadOptions): Promise<(Buffer | undefined)[]>;
  /** Like `get`, but includes the version and expiry time. */
  getRow(key: Key, options?: ReadOptions): Promise<Row | undefined>;
  /** Like `getMany`, but includes the versions and expiry times. */
  getRows(keys: readonly Key[], options?: ReadOptions): Promise<(Row | undefined)[]>;
  /** Yields rows in key order from a single snapshot. */
  scan(prefix?: Key, options?: ScanOptions & ReadOptions): AsyncGenerator<ScannedRow, void, undefined>;
  /** Like `scan`, but cheaper: yields nonempty arrays of plain pairs. A key or value that you keep may retain its whole page. */
  scanPages(prefix?: Key, options?: ScanOptions & ReadOptions): AsyncGenerator<[key: Buffer, value: Buffer][], void, undefined>;
  /** Like `getRows`, but returns a `Missing` for each key whose shard cannot serve it. */
  getPartial(keys: readonly Key[], options?: PartialOptions): Promise<(Row | Missing | undefined)[]>;
  /** Like `scan`, but yields a `Missing` in place of each range that cannot be read. `limit` counts only rows. */
  scanPartial(prefix?: Key, options?: ScanOptions & PartialOptions): AsyncGenerator<ScannedRow | Missing, void, undefined>;
  /** Counts keys without transferring them. */
  count(prefix?: Key, options?: RangeOptions & ReadOptions): Promise<number>;
  /** Writes a key if all conditions in `when` hold. */
  put(key: Key, value: Data, options?: Expiry & CommitOptions): Promise<bigint>;
  /** Like `put`, but encodes the value as JSON. */
  putJson<K extends Key>(key: K, value: ValueOf<K>, options?: Expiry & CommitOptions): Promise<bigint>;
  /** Deletes a key. A missing key is not an error. */
  delete(key: Key, options?: CommitOptions): Promise<bigint>;
  /** Atomically deletes [start, end), which may hold up to 10,000 keys per shard. */
  deleteRange(start: Key, end: Key, options?: CommitOptions): Promise<bigint>;
  /** Like `deleteRange`, for the keys with a nonempty prefix. */
  deletePrefix(prefix: Key, options?: CommitOptions): Promise<bigint>;
  /** Deletes any number of keys in [start, end), and returns how many. Not atomic: it works in steps, each with its own timeout. */
  clearRange(start: Key, end: Key, options?: CallOptions): Promise<number>;
  /** Like `clearRange`, for the keys with a nonempty prefix. */
  clearPrefix(prefix: Key, options?: CallOptions): Promise<number>;
  /** Increments a counter, which is read as decimal text. Returns the commit timestamp, not the sum. */
  add(key: Key, amount: number | bigint, options?: CounterOptions & CommitOptions): Promise<bigint>;
  /** Adds `amount` (default 1) to a counter, and returns its new value. */
  increment(key: Key, amount?: number | bigint, options?: CounterOptions & CommitOptions): Promise<bigint>;
  /** Replaces any value with a permanent counter. */
  setCounter(key: Key, value: number | bigint, options?: CommitOptions): Promise<bigint>;
  /** Applies the mutations atomically, in order and once, if all conditions hold. */
  commit(mutations: Iterable<Mutation>, options?: CommitOptions): Promise<bigint>;
  /**
   * Runs the function in a transaction and returns its result. Commits once if all conditions hold; an exception rolls back.
   * The function is retried after a conflict or node failure, so it should have no side effects.
   * If it returns while a read is pending, the transaction rolls back with FailedPrecondition.
   * It must use its transaction: a read or write on a database throws FailedPrecondition, except within `outsideTransaction`.
   */
  transact<Result>(fn: (txn: Transaction) => Result | Promise<Result>, options?: CallOptions & { when?: Iterable<Condition>; note?: string }): Promise<Result>;
  /**
   * Resolves an UnknownOutcome. Returns the commit timestamp, or undefined if the transaction is permanently aborted.
   * Outcomes are kept for 24 hours. After that, it throws UnknownOutcome with the reason OUTCOME_EXPIRED.
   */
  settle(txnId: Uint8Array, key: Key, options?: CallOptions): Promise<bigint | undefined>;
  /** Yields a topic's outbox messages at least once. Acknowledge each one; `room` is the prefetch limit (default 16). */
  consume(topic: string, options?: ConsumeOptions & { room?: number }): Consumer;
  /** Handles a topic's messages until stopped. Returning acknowledges a message, and throwing retries it with backoff. */
  work(topic: string, handler: (effect: Effect) => unknown, options?: WorkOptions): Promise<void>;
  /** Counts a topic's messages. */
  backlog(topic: string, options?: CallOptions): Promise<Backlog>;
  /** Yields the dead letters of a topic, or of one of its keys, in key order. */
  deadLetters(topic: string, key?: Key, options?: CallOptions): AsyncGenerator<DeadLetter, void, undefined>;
  deadLetters(topic: string, options: CallOptions): AsyncGenerator<DeadLetter, void, undefined>;
  /** Makes dead letters pending again, and returns how many. Not atomic. */
  requeueDeadLetters(topic: string, key?: Key, options?: CallOptions): Promise<number>;
  requeueDeadLetters(topic: string, options: CallOptions): Promise<number>;
  /** Deletes dead letters, and returns how many. Not atomic. */
  dropDeadLetters(topic: string, key?: Key, options?: CallOptions): Promise<number>;
  dropDeadLetters(topic: string, options: CallOptions): Promise<number>;
  /** Deletes a key's pending messages, including scheduled ones, and returns how many. It does not stop a running handler. */
  cancelMessages(topic: string, key: Key, options?: CallOptions): Promise<number>;
  /** Yields a key's retained versions and their writers, newest first. With `before`, only those below that timestamp. */
  history(key: Key, options?: CallOptions & { before?: bigint | Date }): AsyncGenerator<Version, void, undefined>;
  /** Streams changes to keys with a prefix, later than timestamp `after` (default: when the watch starts). */
  watch(prefix?: Key, options?: WatchOptions & { after?: bigint | Date }): Watch;
  /** Like `watch`, for exactly one key. */
  watchKey(key: Key, options?: Omit<WatchOptions, keyof RangeOptions> & { after?: bigint | Date }): Watch;
  /** Loads a range into memory, and keeps it current until it is closed or the signal aborts. */
  mirror(prefix?: Key, options?: RangeOptions & CallOptions): Promise<Mirror>;
  /** Acquires a lock and renews it in the background. */
  lock(key: Key, options?: LockOptions): Promise<Lock>;
  /** Like `lock`, but publishes `text`, such as the leader's address. */
  campaign(key: Key, text: string, options?: LockOptions): Promise<Lock>;
  /** Returns the election's leader or the lock's holder, if any. */
  leader(key: Key, options?: CallOptions): Promise<Leader | undefined>;
  /** Yields the result of `leader` now and after each change. Short-lived leaders may be skipped. */
  observe(key: Key, options?: CallOptions & { signal?: AbortSignal }): AsyncGenerator<Leader | undefined, void, undefined>;
  /** Creates a keyspace (default: the URL's). Returns false if it exists; any `replicas`, `ttlMs` or `strict` given must then match. */
  createKeyspace(name?: string, options?: KeyspaceOptions): Promise<boolean>;
  createKeyspace(options: KeyspaceOptions): Promise<boolean>;
  /** Creates a topic, or returns false if it exists. Applies the given settings in either case. */
  createTopic(name: string, options?: TopicOptions): Promise<boolean>;
  /** Returns a handle to the collection of that name, which needs no creation. */
  collection<T extends object = Record<string, unknown>>(name: string): Collection<T>;
  /**
   * Deletes a topic, or returns false if there is none. Without `force`, it fails if it finds messages.
   * Stop producers first: a message emitted during the call can be discarded either way.
   */
  deleteTopic(name: string, options?: CallOptions & { force?: boolean }): Promise<boolean>;
  /** Stops all streams, loses all locks and fails pending calls. Resolves once consumers have flushed their acknowledgments. */
  close(): Promise<void>;
}

/**
 * One attempt of `transact`. Reads see a single snapshot plus the transaction's own writes.
 * Writes are buffered, so their errors surface at the next read or the commit. Concurrent reads share a round trip.
 */
export interface Transaction {
  /** 16 bytes. `lightcone trace` takes `id.toString('hex')`. */
  readonly id: Buffer;
  /** The commit timestamp, set after the writes commit. */
  readonly timestamp: bigint | undefined;
  /** Returns the value, or undefined if the key does not exist. */
  get(key: Key, options?: GetOptions): Promise<Buffer | undefined>;
  /** Like `get`, but decodes the value as JSON. */
  getJson<T = unknown>(key: TypedKey<T> | Key, options?: GetOptions): Promise<T | undefined>;
  /** Like `get`, for several keys in one round trip. */
  getMany(keys: readonly Key[], options?: GetOptions): Promise<(Buffer | undefined)[]>;
  /** Like `get`, but includes the version and expiry time. */
  getRow(key: Key, options?: GetOptions): Promise<Row | undefined>;
  /** Like `getMany`, but includes the versions and expiry times. */
  getRows(keys: readonly Key[], options?: GetOptions): Promise<(Row | undefined)[]>;
  /** Like `Database.scan`. Only the range that you iterate over can conflict. */
  scan(prefix?: Key, options?: ScanOptions): AsyncGenerator<ScannedRow, void, undefined>;
  /** Like `Database.scanPages`. Every row of a page that you receive can conflict. */
  scanPages(prefix?: Key, options?: ScanOptions): AsyncGenerator<[key: Buffer, value: Buffer][], void, undefined>;
  /** Counts keys by scanning them, so any write to the range conflicts. */
  count(prefix?: Key, options?: RangeOptions): Promise<number>;
  /** Writes a key. */
  put(key: Key, value: Data, expiry?: Expiry): Promise<void>;
  /** Like `put`, but encodes the value as JSON. */
  putJson<K extends Key>(key: K, value: ValueOf<K>, expiry?: Expiry): Promise<void>;
  /** Deletes a key. A missing key is not an error. */
  delete(key: Key): Promise<void>;
  /** Deletes the keys in [start, end). The commit fails if a shard has more than 10,000 of them. */
  deleteRange(start: Key, end: Key): Promise<void>;
  /** Like `deleteRange`, for the keys with a nonempty prefix. */
  deletePrefix(prefix: Key): Promise<void>;
  /** Increments a counter without reading it, so concurrent increments do not conflict. The commit fails if a bound would be exceeded. */
  add(key: Key, amount: number | bigint, bounds?: CounterOptions): Promise<void>;
  /** Replaces any value with a counter that does not expire. */
  setCounter(key: Key, value: number | bigint): Promise<void>;
  /** Adds an element to a set. A transaction can change one element of each set. */
  addElement(key: Key, element: Data): Promise<void>;
  /** Removes an element from a set. A transaction can change one element of each set. */
  removeElement(key: Key, element: Data): Promise<void>;
  /** Adds an outbox message to a topic. It is delivered only if the transaction commits, in order per key. */
  emit(topic: string, key: Key, payload?: Data, options?: EmitOptions): Promise<void>;
  /** Removes an outbox message. The commit fails if the message is already gone, so the transaction applies once per message. */
  consume(effect: Effect): Promise<void>;
}

/** An iterator over outbox messages. It keeps the current and the prefetched messages alive. Leaving the loop closes it. */
export interface Consumer extends AsyncGenerator<Effect, void, undefined> {
  /** Closes the consumer at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void>;
  /**
   * Ends the loop, hands back prefetched messages, and waits until all acknowledgments have taken effect.
   * If the loop is processing a message, this returns immediately and the loop closes the consumer after that message.
   */
  close(): Promise<void>;
}

/**
 * An outbox message. It counts toward the prefetch limit until you call `done`, `later` or `refuse`.
 * If the loop moves on first, it is redelivered after one more visibility timeout.
 */
export interface Effect {
  readonly topic: string;
  readonly key: Buffer;
  readonly payload: Buffer;
  readonly headers: Record<string, string>;
  /** An idempotency key. */
  readonly id: string;
  /** Increases with each message of a key. */
  readonly position: string;
  readonly timestamp: bigint;
  /** The number of this delivery attempt, from 1. */
  readonly tries: number;
  /** In `work`, aborts when the handler is overdue. Pass it to whatever the handler awaits. */
  readonly signal: AbortSignal;
  /** Acknowledges and removes the message, unblocking its key. */
  done(): void;
  /** Requests redelivery after a delay (default: exponential backoff). */
  later(ms?: number): void;
  /** Like `later`, but dead-letters the message at the topic's rejection limit. */
  refuse(reason: string): void;
  /** Restarts the visibility timeout. */
  working(): void;
}

/** The numbers of messages in a topic. */
export interface Backlog {
  /** Includes running and scheduled messages. */
  readonly pending: number;
  /** Dead letters. */
  readonly dead: number;
  /** Of pending messages and dead letters, in bytes. */
  readonly size: number;
  readonly consumers: number;
  /** The time since the oldest pending message was committed. */
  readonly oldestAgeMs: number;
}

/** An outbox message that reached its topic's limit of deliveries or rejections. */
export interface DeadLetter extends Pick<Effect, 'topic' | 'key' | 'payload' | 'headers' | 'id' | 'position' | 'timestamp'> {
  /** A timestamp. */
  readonly deadAt: bigint;
  readonly reason: string;
}

/** A write or deletion that a watch delivers. */
export interface Change {
  readonly key: Buffer;
  /** Undefined if the key was deleted. */
  readonly value: Buffer | undefined;
  readonly timestamp: bigint;
  /** A timestamp; 0n = never. */
  readonly expiresAt: bigint;
  /** The key was deleted because it expired. */
  readonly expired: boolean;
  /** With `oldValues`, the previous value, if there was one. */
  readonly oldValue: Buffer | undefined;
  /** Concurrent values in an active-active keyspace, newest first. */
  readonly others: readonly Other[];
  /** With `writers`, those that were recorded. */
  readonly writers: readonly Writer[];
}

/** A commit that wrote a version. */
export interface Writer {
  /** All zeros stands for further writers that were not recorded. */
  readonly txnId: Buffer;
  /** Authenticated; empty without TLS. */
  readonly user: string;
  /** The caller's own claim. Show it only as plain text. */
  readonly note: string;
}

/** A retained version of a key. */
export interface Version {
  /** Undefined for a deletion. */
  readonly value: Buffer | undefined;
  readonly timestamp: bigint;
  /** A timestamp; 0n = never. */
  readonly expiresAt: bigint;
  /** Empty if the writer is unknown. */
  readonly writers: readonly Writer[];
}

/** A read-only copy of a range. Reads throw once it is closed, and while it cannot follow the database. */
export interface Mirror extends Iterable<[key: Buffer, value: Buffer]>, Resource {
  /** The contents equal the snapshot at this timestamp. */
  readonly timestamp: bigint;
  readonly size: number;
  /** Returns the value, or undefined if the key does not exist. */
  get(key: Key): Buffer | undefined;
  /** Returns whether the key exists. */
  has(key: Key): boolean;
  /** Iterates over the keys and values of one snapshot, in key order. */
  entries(): IterableIterator<[key: Buffer, value: Buffer]>;
  /** Iterates over the keys of one snapshot, in order. */
  keys(): IterableIterator<Buffer>;
  /** Iterates over the values of one snapshot, in key order. */
  values(): IterableIterator<Buffer>;
  /** Waits until the mirror includes the commit with this timestamp. */
  waitFor(timestamp: bigint, options?: { timeoutMs?: number; signal?: AbortSignal }): Promise<void>;
  /** Stops following the database. Later reads throw. */
  close(): Promise<void>;
}

/** A change stream. Iterate it or `batches()` once; it then closes. */
export interface Watch extends AsyncIterable<Change>, Resource {
  /** Starts the watch before iteration. Returns the timestamp after which changes are delivered. */
  start(): Promise<bigint>;
  /** Yields batches of zero or more whole commits, and the timestamp up to which delivery is complete. */
  batches(): AsyncGenerator<[changes: Change[], resolved: bigint], void, undefined>;
  /** Closes the watch, and ends a loop that is waiting for it. */
  close(): Promise<void>;
}

declare const kind: unique symbol;
/** A write to pass to `commit`, made by a function such as `put`. */
export interface Mutation { readonly [kind]: 'mutation' }
/** A condition to pass in `when`, made by a function such as `absent`. */
export interface Condition { readonly [kind]: 'condition' }

/** Writes a key. */
export function put(key: Key, value: Data, expiry?: Expiry): Mutation;
/** Like `put`, but encodes the value as JSON. */
export function putJson<K extends Key>(key: K, value: ValueOf<K>, expiry?: Expiry): Mutation;
/** Deletes a key. `delete` is a reserved word, so write `import { delete as remove }`. */
declare function remove(key: Key): Mutation;
export { remove as delete };
/** Deletes the keys in [start, end). The commit fails if a shard has more than 10,000 of them. */
export function deleteRange(start: Key, end: Key): Mutation;
/** Like `deleteRange`, for the keys with a nonempty prefix. */
export function deletePrefix(prefix: Key): Mutation;
/** Increments a counter. Concurrent increments do not conflict. */
export function add(key: Key, amount: number | bigint, bounds?: CounterOptions): Mutation;
/** Replaces any value with a counter that does not expire. */
export function setCounter(key: Key, value: number | bigint): Mutation;
/** Adds an element to a set. A commit can change one element of each set. */
export function addElement(key: Key, element: Data): Mutation;
/** Removes an element from a set. A commit can change one element of each set. */
export function removeElement(key: Key, element: Data): Mutation;
/** Decodes the value of a set into its sorted elements. A missing key has none. */
export function elements(value: Uint8Array | undefined): Buffer[];
/** Adds an outbox message to a topic. Delivery is ordered per key. */
export function emit(topic: string, key: Key, payload?: Data, options?: EmitOptions): Mutation;
/** Removes an outbox message. The commit fails if it is already gone, so its writes apply exactly once. */
export function consume(effect: Effect): Mutation;
/** Holds if the key exists. */
export function exists(key: Key): Condition;
/** Holds if the key does not exist. */
export function absent(key: Key): Condition;
/** Holds if the key exists and has this value. */
export function equals(key: Key, value: Data): Condition;
/** Holds if the key is unchanged since it was read with this `Row.version`. For a missing key, use `absent`. */
export function versionEquals(key: Key, version: bigint): Condition;

/** Base class of all errors. Except for UnknownOutcome, the call wrote nothing. Other calls in a transaction's function may have. */
export class LightconeError extends Error {
  /** As in `ErrorDetail.status`. */
  readonly status: string;
  /** The last node contacted. */
  readonly address: string;
  /** The key of the failed condition, or the one to pass to `settle`. */
  readonly key: Buffer;
  /** The transaction that the error concerns. */
  readonly txnId: Buffer;
  /** The request field that the node rejected. */
  readonly field: string;
  /** The limit that was exceeded. */
  readonly limit: number;
  readonly retryAfterMs: number;
  /** A stable name for the cause where a status has several, such as WRONG_CLUSTER. */
  readonly reason: string;
  /** Reported by a node, not by gRPC or this package. */
  readonly fromNode: boolean;
}
/** The URL or request is invalid. */
export class InvalidArgument extends LightconeError {}
/** The keyspace, topic or index does not exist, or the document to update is missing. */
export class NotFound extends LightconeError {}
/** The certificate or token is missing or rejected, or no node's certificate is trusted. */
export class Unauthenticated extends LightconeError {}
/** No grant permits this call. */
export class PermissionDenied extends LightconeError {}
/** A condition is false, a counter would exceed its bounds, or an outbox message was already consumed. */
export class ConditionFailed extends LightconeError {
  /** If this home could not take enough of a stock, the amount that other homes hold. */
  readonly stockElsewhere: bigint;
}
/** Timed out waiting for another owner's lock. */
export class LockBusy extends ConditionFailed {}
/** Another document has the same value in the unique index named by `field` or, with the reason ALREADY_EXISTS, the same key. */
export class Duplicate extends ConditionFailed {}
/** Transaction conflicts persisted until the timeout. */
export class AbortedRetry extends LightconeError {}
/** No node could serve the call before the timeout. */
export class Unavailable extends LightconeError {}
/** The call timed out because it was slow or no node responded. */
export class DeadlineExceeded extends LightconeError {}
/** The node remained overloaded until the timeout. */
export class Overloaded extends LightconeError {}
/** A limit was reached, such as a topic's size. */
export class ResourceExhausted extends LightconeError {}
/** A disk remained full until the timeout. */
export class NoSpace extends LightconeError {}
/** A timestamp was still too far ahead of the nodes' clocks at the timeout. */
export class ClockAhead extends LightconeError {}
/** The timestamp is older than the retained history. */
export class SnapshotTooOld extends LightconeError {}
/** The cluster, key or transaction is in the wrong state for this call. */
export class FailedPrecondition extends LightconeError {}
/** The cluster or this client lacks the feature. */
export class NotSupported extends LightconeError {}
/** The database was closed, or `settle` aborted the transaction. */
export class Cancelled extends LightconeError {}
/** The commit may have been applied. Call `settle(error.txnId, error.key)` to find out. */
export class UnknownOutcome extends LightconeError {
  /** Where to settle it; for an active-active keyspace, the full name of the home. */
  readonly keyspace: string;
}

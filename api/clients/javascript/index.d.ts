// SPDX-License-Identifier: Apache-2.0
/// <reference types="node" />

/** A key or value. Strings are sent as UTF-8. */
export type Data = string | Uint8Array;

export interface CallOptions {
  /** Time limit including retries; streams reset it on progress. `Infinity` = no limit. */
  timeoutMs?: number;
  /** A W3C trace context. A malformed one is not sent. */
  traceparent?: string;
}

export interface ReadOptions extends CallOptions {
  /** Reads as of this timestamp (default: latest). */
  at?: bigint;
}

export interface CommitOptions extends CallOptions {
  when?: Iterable<Condition>;
  /** A 16-byte idempotency key. For 24 hours, retries return the original outcome. */
  txnId?: Uint8Array;
}

/** When a key expires (default: the keyspace's TTL). `ttlMs: Infinity` or `expiresAt: 0n` disables expiry. */
export type Expiry =
  | { /** Measured from the commit timestamp. */ ttlMs?: number; expiresAt?: undefined }
  | { ttlMs?: undefined; /** A Date or a cluster timestamp. */ expiresAt?: Date | bigint };

export interface Row {
  readonly key: Buffer;
  readonly value: Buffer;
  /** A timestamp; 0n = never. */
  readonly expiresAt: bigint;
}

/** A row that is also a [key, value] tuple. */
export type ScannedRow = [key: Buffer, value: Buffer] & Row;

/** Converts a timestamp to a Date. Returns undefined for 0n (no expiry). */
export function timeOf(timestamp: bigint): Date | undefined;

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
export interface Lock {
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
  release(): Promise<boolean>;
}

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

export interface EmitOptions {
  headers?: Record<string, string>;
  /** Delays this message, and later ones with its key, until this time. */
  notBefore?: Date;
}

export interface ConnectOptions {
  timeoutMs?: number;
  /** The TLS certificate directory, as `DIR` or `prefer:DIR`. Defaults to the URL's `tls`, then $LIGHTCONE_CERTS. */
  certs?: string;
  /** Authenticates the user if the directory has only ca.crt. Default: $LIGHTCONE_TOKEN. */
  token?: string;
}

/** Opens `lightcone://HOST[:PORT][,HOST[:PORT]...]/KEYSPACE[?tls=DIR]` (default: $LIGHTCONE_URL). Connects on first use. */
export function connect(url?: string, options?: ConnectOptions): Promise<Database>;

/** A handle to a keyspace. Writes return their commit timestamp. */
export interface Database {
  readonly keyspace: string;
  get(key: Data, options?: ReadOptions): Promise<Buffer | undefined>;
  /** Reads up to 1000 keys from a single snapshot. */
  getMany(keys: readonly Data[], options?: ReadOptions): Promise<(Buffer | undefined)[]>;
  /** Like `get`, but includes the expiry time. */
  getRow(key: Data, options?: ReadOptions): Promise<Row | undefined>;
  getRows(keys: readonly Data[], options?: ReadOptions): Promise<(Row | undefined)[]>;
  /** Yields rows in key order from a single snapshot. */
  scan(prefix?: Data, options?: ReadOptions): AsyncGenerator<ScannedRow, void, undefined>;
  put(key: Data, value: Data, options?: Expiry & CallOptions): Promise<bigint>;
  delete(key: Data, options?: CallOptions): Promise<bigint>;
  /** Increments a counter, which is read as decimal text. Returns the commit timestamp, not the sum. */
  add(key: Data, amount: number | bigint, options?: Bounds & CallOptions): Promise<bigint>;
  /** Applies the mutations atomically, once, if all conditions hold. */
  commit(mutations: Iterable<Mutation>, options?: CommitOptions): Promise<bigint>;
  /**
   * Runs the function in a transaction and returns its result. Commits once if all conditions hold; an exception rolls back.
   * The function is retried after a conflict or node failure, so it should have no side effects.
   */
  transact<Result>(fn: (txn: Transaction) => Result | Promise<Result>, options?: CallOptions & { when?: Iterable<Condition> }): Promise<Result>;
  /** Resolves an UnknownOutcome. Returns the commit timestamp, or undefined if the transaction is permanently aborted. */
  settle(txnId: Uint8Array, key: Data, options?: CallOptions): Promise<bigint | undefined>;
  /** Yields a topic's outbox messages at least once. Acknowledge each one; `room` is the prefetch limit (default 16). */
  consume(topic: string, options?: CallOptions & { room?: number }): AsyncGenerator<Effect, void, undefined>;
  /** Streams changes to keys with a prefix, later than timestamp `after` (default: when the watch starts). */
  watch(prefix?: Data, options?: CallOptions & { after?: bigint }): Watch;
  /** Acquires a lock and renews it in the background. */
  lock(key: Data, options?: LockOptions): Promise<Lock>;
  /** Like `lock`, but publishes `text`, such as the leader's address. */
  campaign(key: Data, text: string, options?: LockOptions): Promise<Lock>;
  /** Returns the election's leader or the lock's holder, if any. */
  leader(key: Data, options?: CallOptions): Promise<Leader | undefined>;
  /** Yields the result of `leader` now and after each change. Short-lived leaders may be skipped. */
  observe(key: Data, options?: CallOptions & { signal?: AbortSignal }): AsyncGenerator<Leader | undefined, void, undefined>;
  /** Closes all connections. `consume`, `watch` and `observe` loops stop, locks are lost, and other pending calls fail. */
  close(): void;
}

/**
 * One attempt of `transact`. Reads see a single snapshot plus the transaction's own writes.
 * Writes are buffered, so their errors surface at the next read or the commit.
 */
export interface Transaction {
  /** Pass it to `lightcone trace` in hex. */
  readonly id: Buffer;
  /** The commit timestamp, set after the writes commit. */
  readonly timestamp: bigint | undefined;
  get(key: Data): Promise<Buffer | undefined>;
  getMany(keys: readonly Data[]): Promise<(Buffer | undefined)[]>;
  getRow(key: Data): Promise<Row | undefined>;
  getRows(keys: readonly Data[]): Promise<(Row | undefined)[]>;
  scan(prefix?: Data): AsyncGenerator<ScannedRow, void, undefined>;
  put(key: Data, value: Data, expiry?: Expiry): Promise<void>;
  delete(key: Data): Promise<void>;
  add(key: Data, amount: number | bigint, bounds?: Bounds): Promise<void>;
  emit(topic: string, key: Data, payload?: Data, options?: EmitOptions): Promise<void>;
  consume(effect: Effect): Promise<void>;
}

/**
 * An outbox message. It counts toward the prefetch limit until you call `done`, `later` or `refuse`.
 * It is redelivered if the acknowledgment is lost in a node failure or sent after the loop exits.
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
  readonly tries: number;
  /** Acknowledges and removes the message, unblocking its key. */
  done(): void;
  /** Requests redelivery after a delay (default: exponential backoff). */
  later(ms?: number): void;
  /** Like `later`, but dead-letters the message at the topic's rejection limit. */
  refuse(reason: string): void;
  /** Restarts the visibility timeout. */
  working(): void;
}

export interface Change {
  readonly key: Buffer;
  /** Undefined if the key was deleted. */
  readonly value: Buffer | undefined;
  readonly timestamp: bigint;
  /** A timestamp; 0n = never. Expiry produces no event. */
  readonly expiresAt: bigint;
}

/** A change stream. Iterate it or `batches()` once; it then closes. */
export interface Watch extends AsyncIterable<Change> {
  /** Starts the watch before iteration. Returns the timestamp after which changes are delivered. */
  start(): Promise<bigint>;
  /** Yields batches of zero or more whole commits, and the timestamp up to which delivery is complete. */
  batches(): AsyncGenerator<[changes: Change[], resolved: bigint], void, undefined>;
  /** Closes the watch. To interrupt a blocked loop, use `Database.close`. */
  close(): Promise<void>;
}

declare const kind: unique symbol;
export interface Mutation { readonly [kind]: 'mutation' }
export interface Condition { readonly [kind]: 'condition' }

export function put(key: Data, value: Data, expiry?: Expiry): Mutation;
declare function remove(key: Data): Mutation;
export { remove as delete };
/** Increments a counter. Concurrent increments do not conflict. */
export function add(key: Data, amount: number | bigint, bounds?: Bounds): Mutation;
/** Adds an outbox message to a topic. Delivery is ordered per key. */
export function emit(topic: string, key: Data, payload?: Data, options?: EmitOptions): Mutation;
/** Removes an outbox message. The commit fails if it is already gone, so its writes apply exactly once. */
export function consume(effect: Effect): Mutation;
export function exists(key: Data): Condition;
export function absent(key: Data): Condition;
export function equals(key: Data, value: Data): Condition;

/** Base class of all errors. Except for UnknownOutcome, the call wrote nothing. */
export class LightconeError extends Error {
  /** As in `ErrorDetail.status`. */
  readonly status: string;
  /** The last node contacted. */
  readonly address: string;
  readonly key: Buffer;
  readonly txnId: Buffer;
  /** The request field that the node rejected. */
  readonly field: string;
  /** The limit that was exceeded. */
  readonly limit: number;
  readonly retryAfterMs: number;
  /** Reported by a node, not by gRPC or this package. */
  readonly fromNode: boolean;
}
/** The URL or request is invalid. */
export class InvalidArgument extends LightconeError {}
/** The keyspace or the topic does not exist. */
export class NotFound extends LightconeError {}
/** The certificate or token is missing or rejected, or no node's certificate is trusted. */
export class Unauthenticated extends LightconeError {}
/** No grant permits this call. */
export class PermissionDenied extends LightconeError {}
/** A condition is false, a counter would exceed its bounds, or an outbox message was already consumed. */
export class ConditionFailed extends LightconeError {}
/** Timed out waiting for another owner's lock. */
export class LockBusy extends ConditionFailed {}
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
/** The cluster, key or transaction is in the wrong state for this call. */
export class FailedPrecondition extends LightconeError {}
/** The cluster or this client lacks the feature. */
export class NotSupported extends LightconeError {}
/** The database was closed, or `settle` aborted the transaction. */
export class Cancelled extends LightconeError {}
/** The commit may have been applied. Call `settle(error.txnId, error.key)` to find out. */
export class UnknownOutcome extends LightconeError {}

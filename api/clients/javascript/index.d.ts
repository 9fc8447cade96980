// SPDX-License-Identifier: Apache-2.0
/// <reference types="node" />

/** A key or a value. Text is sent as UTF-8. */
export type Data = string | Uint8Array;

export interface CallOptions {
  /** How long the call keeps trying; for a stream, without progress. `Infinity` is for ever. */
  timeoutMs?: number;
  /** A W3C trace context. A malformed one is not sent. */
  traceparent?: string;
}

export interface ReadOptions extends CallOptions {
  /** Reads the state at this timestamp instead of the newest. */
  at?: bigint;
}

export interface CommitOptions extends CallOptions {
  when?: Iterable<Condition>;
  /** 16 bytes that make the call idempotent for 24 hours: a repeat is told the first outcome. */
  txnId?: Uint8Array;
}

/** When a key ends. With neither, the keyspace's default counts. `ttlMs: Infinity` and `expiresAt: 0n` mean never, whatever the default. */
export type Expiry =
  | { /** Counts from the commit's timestamp. */ ttlMs?: number; expiresAt?: undefined }
  | { ttlMs?: undefined; /** A time, or a timestamp of the cluster. */ expiresAt?: Date | bigint };

export interface Row {
  readonly key: Buffer;
  readonly value: Buffer;
  /** A timestamp; 0n = never. */
  readonly expiresAt: bigint;
}

/** A row that is also the pair of key and value. */
export type ScannedRow = [key: Buffer, value: Buffer] & Row;

/** Returns the time of a timestamp; undefined for 0n, the end of a key that never ends. */
export function timeOf(timestamp: bigint): Date | undefined;

export interface LockOptions extends CallOptions {
  /** How long the lock outlives an owner that has died: 100 ms to 24 hours, 15 s by default. */
  ttlMs?: number;
  /** LockBusy is thrown after so long. 0 tries once; the default is for ever. */
  waitMs?: number;
  /** Ends the wait. It does nothing to a lock that was taken. */
  signal?: AbortSignal;
}

/**
 * A lock that was taken. Timers keep it, and the process alive, until `release`.
 * It can be lost between any two statements. Only `condition` in a commit, or `token` at another receiver, keeps a late write out.
 */
export interface Lock {
  readonly key: Buffer;
  /** 32 hex digits. */
  readonly owner: string;
  /** Of the key: the owner, and after `campaign` a space and the text. */
  readonly value: Buffer;
  /** The fencing token: larger than that of each owner before. */
  readonly token: bigint;
  /** Holds in a commit while the key is this owner's. */
  readonly condition: Condition;
  /** Neither lost nor given back. It asks no node. */
  readonly held: boolean;
  /** Aborts when the lock is lost; its reason says why. */
  readonly lost: AbortSignal;
  /** Gives the lock back. Returns false if it had ended before, or no node answered: then it ends by its ttl. */
  release(): Promise<boolean>;
}

export interface Leader {
  readonly owner: string;
  readonly text: string;
  /** A timestamp, which moves on while the leader lives. */
  readonly expiresAt: bigint;
}

/** The commit fails with ConditionFailed if the counter would leave them. */
export interface Bounds {
  min?: number | bigint;
  max?: number | bigint;
}

export interface EmitOptions {
  headers?: Record<string, string>;
  /** Until then neither this effect nor a later one of its key is delivered. */
  notBefore?: Date;
}

export interface ConnectOptions {
  timeoutMs?: number;
  /** `DIR` or `prefer:DIR`, a folder of certificates for TLS. It goes before the URL's `tls`, and that before $LIGHTCONE_CERTS. */
  certs?: string;
  /** Names the user if the folder has only ca.crt. It goes before $LIGHTCONE_TOKEN. */
  token?: string;
}

/** Opens the keyspace of `lightcone://HOST[:PORT][,HOST[:PORT]...]/KEYSPACE[?tls=DIR]`, or of $LIGHTCONE_URL. The first call dials. */
export function connect(url?: string, options?: ConnectOptions): Promise<Database>;

/** A keyspace of a cluster. Writes return the timestamp of their commit. */
export interface Database {
  readonly keyspace: string;
  get(key: Data, options?: ReadOptions): Promise<Buffer | undefined>;
  /** Returns the values of up to 1000 keys at one snapshot. */
  getMany(keys: readonly Data[], options?: ReadOptions): Promise<(Buffer | undefined)[]>;
  /** Acts as `get`, and also tells when the key ends. */
  getRow(key: Data, options?: ReadOptions): Promise<Row | undefined>;
  getRows(keys: readonly Data[], options?: ReadOptions): Promise<(Row | undefined)[]>;
  /** Yields keys and values in the order of the keys, at one snapshot. */
  scan(prefix?: Data, options?: ReadOptions): AsyncGenerator<ScannedRow, void, undefined>;
  put(key: Data, value: Data, options?: Expiry & CallOptions): Promise<bigint>;
  delete(key: Data, options?: CallOptions): Promise<bigint>;
  /** Adds to a counter, which reads as decimal text. Returns the commit's timestamp, not the sum. */
  add(key: Data, amount: number | bigint, options?: Bounds & CallOptions): Promise<bigint>;
  /** Applies all mutations if all conditions hold, once. */
  commit(mutations: Iterable<Mutation>, options?: CommitOptions): Promise<bigint>;
  /**
   * Runs the function and commits its writes if all conditions hold, once. Returns its result; an error of its own commits nothing.
   * The function runs again after a conflict or a lost node, so it should change nothing but the transaction.
   */
  transact<Result>(fn: (txn: Transaction) => Result | Promise<Result>, options?: CallOptions & { when?: Iterable<Condition> }): Promise<Result>;
  /** Ends the doubt of an UnknownOutcome. Returns the commit's timestamp, or undefined: it was not applied, and never will be. */
  settle(txnId: Uint8Array, key: Data, options?: CallOptions): Promise<bigint | undefined>;
  /** Yields the effects of a topic, each at least once. Answer each one: at most `room` (16) are without an answer. */
  consume(topic: string, options?: CallOptions & { room?: number }): AsyncGenerator<Effect, void, undefined>;
  /** Shows the changes under a prefix: from the watch's start on, or those above the timestamp `after`. */
  watch(prefix?: Data, options?: CallOptions & { after?: bigint }): Watch;
  /** Takes a lock, and keeps it in the background. */
  lock(key: Data, options?: LockOptions): Promise<Lock>;
  /** Acts as `lock`, and shows others a text, such as the leader's address. */
  campaign(key: Data, text: string, options?: LockOptions): Promise<Lock>;
  /** Returns the leader of an election, or the holder of a lock. */
  leader(key: Data, options?: CallOptions): Promise<Leader | undefined>;
  /** Yields what `leader` returns, now and after each change. It may skip a leader that stayed only for a moment. */
  observe(key: Data, options?: CallOptions & { signal?: AbortSignal }): AsyncGenerator<Leader | undefined, void, undefined>;
  /** Closes the connections. Loops over `consume`, `watch` and `observe` end, locks are lost, and other calls under way fail. */
  close(): void;
}

/**
 * One try of `transact`. Reads show one snapshot with the transaction's own writes over it.
 * Writes travel with the next read or the commit, so that is where a refused one fails.
 */
export interface Transaction {
  /** `lightcone trace` takes it in hex. */
  readonly id: Buffer;
  /** Of the commit, once its writes are committed. */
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
 * One delivery. It keeps its place in the consumer's room until `done`, `later` or `refuse` is called.
 * An answer that is lost with its node, or given after the loop has ended, makes the effect come again.
 */
export interface Effect {
  readonly topic: string;
  readonly key: Buffer;
  readonly payload: Buffer;
  readonly headers: Record<string, string>;
  /** An idempotency key. */
  readonly id: string;
  /** Grows among the effects of one key. */
  readonly position: string;
  readonly timestamp: bigint;
  readonly tries: number;
  /** Removes the effect. The next one of its key follows. */
  done(): void;
  /** Asks for the effect again after a time; without one, after a time that doubles with each try. */
  later(ms?: number): void;
  /** Acts as `later`, but makes a dead letter after the topic's number of refusals. */
  refuse(reason: string): void;
  /** Starts the topic's visibility time anew. */
  working(): void;
}

export interface Change {
  readonly key: Buffer;
  /** Undefined: the key was deleted. */
  readonly value: Buffer | undefined;
  readonly timestamp: bigint;
  /** A timestamp; 0n = never. No change comes when it passes. */
  readonly expiresAt: bigint;
}

/** Serves one loop, over itself or over `batches()`, and ends with it. */
export interface Watch extends AsyncIterable<Change> {
  /** Begins now instead of with the loop. Returns the timestamp above which changes are shown. */
  start(): Promise<bigint>;
  /** Yields the changes of whole commits, or none, with the timestamp up to which all have come. */
  batches(): AsyncGenerator<[changes: Change[], resolved: bigint], void, undefined>;
  /** Ends a watch that no loop is waiting on. `Database.close` also ends those. */
  close(): Promise<void>;
}

declare const kind: unique symbol;
export interface Mutation { readonly [kind]: 'mutation' }
export interface Condition { readonly [kind]: 'condition' }

export function put(key: Data, value: Data, expiry?: Expiry): Mutation;
declare function remove(key: Data): Mutation;
export { remove as delete };
/** Adds to a counter, without a conflict with others that do. */
export function add(key: Data, amount: number | bigint, bounds?: Bounds): Mutation;
/** Adds an effect to a topic. The effects of one key are delivered in order. */
export function emit(topic: string, key: Data, payload?: Data, options?: EmitOptions): Mutation;
/** Removes an effect. The commit fails if it is gone, so work that is committed with it is done once. */
export function consume(effect: Effect): Mutation;
export function exists(key: Data): Condition;
export function absent(key: Data): Condition;
export function equals(key: Data, value: Data): Condition;

/** The base of all errors. Unless it is an UnknownOutcome, the call has written nothing. */
export class LightconeError extends Error {
  /** As in `ErrorDetail.status`. */
  readonly status: string;
  /** Of the node that was asked last. */
  readonly address: string;
  readonly key: Buffer;
  readonly txnId: Buffer;
  /** Of the request, when a node has refused it. */
  readonly field: string;
  /** The bound that was passed. */
  readonly limit: number;
  readonly retryAfterMs: number;
  /** A node has said so, and neither gRPC nor this package. */
  readonly fromNode: boolean;
}
/** The URL or the request is wrong. */
export class InvalidArgument extends LightconeError {}
/** The keyspace or the topic does not exist. */
export class NotFound extends LightconeError {}
/** The certificate or token is missing or refused, or no node has one that the client trusts. */
export class Unauthenticated extends LightconeError {}
/** The user has no grant for the call. */
export class PermissionDenied extends LightconeError {}
/** A condition does not hold, a counter would leave its bounds, or an effect is consumed already. */
export class ConditionFailed extends LightconeError {}
/** Another owner held the lock until the wait was over. */
export class LockBusy extends ConditionFailed {}
/** Other transactions were in the way until the timeout. */
export class AbortedRetry extends LightconeError {}
/** No node could serve the call until the timeout. */
export class Unavailable extends LightconeError {}
/** Nodes were silent, or the call was slow, until the timeout. */
export class DeadlineExceeded extends LightconeError {}
/** The node had too much in flight until the timeout. */
export class Overloaded extends LightconeError {}
/** A bound was reached, such as the size of a topic. */
export class ResourceExhausted extends LightconeError {}
/** A disk was full until the timeout. */
export class NoSpace extends LightconeError {}
/** A timestamp lay too far ahead of the nodes' clocks until the timeout. */
export class ClockAhead extends LightconeError {}
/** The cluster, a key or the transaction is not in the state that the call needs. */
export class FailedPrecondition extends LightconeError {}
/** The cluster or this package cannot do that. */
export class NotSupported extends LightconeError {}
/** The database was closed, or the transaction's id was settled as aborted. */
export class Cancelled extends LightconeError {}
/** The commit may have been applied. `settle(error.txnId, error.key)` tells, once nodes answer. */
export class UnknownOutcome extends LightconeError {}

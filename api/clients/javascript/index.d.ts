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
  /** Yields keys and values in the order of the keys, at one snapshot. */
  scan(prefix?: Data, options?: ReadOptions): AsyncGenerator<[key: Buffer, value: Buffer], void, undefined>;
  put(key: Data, value: Data, options?: CallOptions): Promise<bigint>;
  delete(key: Data, options?: CallOptions): Promise<bigint>;
  /** Adds to a counter, which reads as decimal text. Returns the commit's timestamp, not the sum. */
  add(key: Data, amount: number | bigint, options?: Bounds & CallOptions): Promise<bigint>;
  /** Applies all mutations if all conditions hold, once. */
  commit(mutations: Iterable<Mutation>, options?: CommitOptions): Promise<bigint>;
  /**
   * Runs the function and commits its writes, once. Returns its result; an error of its own commits nothing.
   * The function runs again after a conflict or a lost node, so it should change nothing but the transaction.
   */
  transact<Result>(fn: (txn: Transaction) => Result | Promise<Result>, options?: CallOptions): Promise<Result>;
  /** Ends the doubt of an UnknownOutcome. Returns the commit's timestamp, or undefined: it was not applied, and never will be. */
  settle(txnId: Uint8Array, key: Data, options?: CallOptions): Promise<bigint | undefined>;
  /** Yields the effects of a topic, each at least once. Answer each one: at most `room` (16) are without an answer. */
  consume(topic: string, options?: CallOptions & { room?: number }): AsyncGenerator<Effect, void, undefined>;
  /** Shows the changes under a prefix: from the watch's start on, or those above the timestamp `after`. */
  watch(prefix?: Data, options?: CallOptions & { after?: bigint }): Watch;
  /** Closes the connections. Loops over `consume` and `watch` end, and other calls under way fail. */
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
  scan(prefix?: Data): AsyncGenerator<[key: Buffer, value: Buffer], void, undefined>;
  put(key: Data, value: Data): Promise<void>;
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

export function put(key: Data, value: Data): Mutation;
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

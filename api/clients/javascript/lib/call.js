// SPDX-License-Identifier: Apache-2.0
// One call of the program, over all its tries: the deadline, the pauses, and which errors allow another try.
'use strict';
const homes = require('./homes.js');
const wire = require('./wire.js');
const { sleep } = require('./abort.js');
const {
  AbortedRetry, Cancelled, ClockAhead, DeadlineExceeded, InvalidArgument, NoSpace, Overloaded, Unauthenticated, Unavailable, UnknownOutcome,
} = require('./errors.js');

const HEARTBEAT_MS = 2000; // between two messages of a watch or a subscription, at most
const PATIENCE_MS = 3000; // What a node gets for an answer. It doubles when it did not suffice.
const PATIENCE_MAX_MS = 30000;
const PAUSE_MAX_MS = 250;
const DAY_MS = 86400000;
const SLOW_METHODS = ['Count', 'KeyspaceCreate', 'TopicDelete']; // Their work is unbounded, so one attempt gets the whole timeout.
const TRACEPARENT = /^(?!ff)[0-9a-f]{2}-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2}$/;

function checkCallOptions(options) {
  const { timeoutMs = Infinity, signal } = options;
  if (typeof timeoutMs !== 'number' || !(timeoutMs >= 1)) throw new InvalidArgument(`the timeout must be a number of at least 1 ms, not ${timeoutMs}`);
  if (signal != null && typeof signal.throwIfAborted !== 'function') throw new TypeError('signal must be an AbortSignal');
  return options;
}

const isAny = (error, ...kinds) => kinds.some((kind) => error instanceof kind);

// Tells whether the transaction's id is aborted for good.
const isSettled = (error) => error instanceof Cancelled && error.txnId.length > 0;

// Tells whether a commit that was sent, and ended so, may have been applied.
const leavesDoubt = (error) => !error.fromNode || (isAny(error, UnknownOutcome, Cancelled) && !isSettled(error));

function wantsNextNode(error) {
  if (error instanceof Cancelled) return error.fromNode && !isSettled(error);
  return isAny(error, Unavailable, DeadlineExceeded, UnknownOutcome, ClockAhead, NoSpace);
}

// Tells whether the request has to name a home.
const hasHomes = (error) => error instanceof InvalidArgument && error.homes !== undefined;

const mayRepeat = (error) => isAny(error, AbortedRetry, Overloaded) || wantsNextNode(error) || hasHomes(error);

class Call {
  isInDoubt = false; // a commit was sent, and may have been applied
  #headers;
  #link;
  #failures = 0;
  #reasons = new Map(); // by address, the latest one last
  #patienceMs;
  #deadline;

  constructor({ nodes, keyspace, timeoutMs, traceparent, signal, noBareName }) {
    this.nodes = nodes;
    this.keyspace = keyspace;
    this.timeoutMs = timeoutMs;
    this.signal = signal;
    this.noBareName = noBareName; // if set, why the client must not choose a home for this call
    // W3C Trace Context asks to ignore a malformed value, which mostly comes from outside the program.
    this.#headers = typeof traceparent === 'string' && TRACEPARENT.test(traceparent) ? { traceparent } : {};
    this.#patienceMs = Math.min(PATIENCE_MS, timeoutMs / 3);
    this.renew();
  }

  // Starts the timeout anew: a stream has made progress.
  renew() {
    this.#deadline = performance.now() + this.timeoutMs;
    this.#reasons.clear();
  }

  // Returns a call with a new deadline, and the same settings except for `changes`.
  sequel(changes) {
    return new Call({ ...this, ...this.#headers, ...changes });
  }

  get fullName() {
    return this.nodes.homes.get(this.keyspace)?.keyspace ?? this.keyspace;
  }

  // Points a data request at the chosen home. Unlike its name, its ID survives a rename.
  addressed(request) {
    const home = !this.noBareName && this.nodes.homes.get(this.keyspace);
    return home ? { ...request, keyspace: '', keyspaceId: home.keyspaceId } : request;
  }

  // Gives one attempt the whole timeout. Health checks still detect a frozen node.
  expectSlowResponse() {
    this.#patienceMs = Math.min(this.timeoutMs, DAY_MS);
  }

  left() {
    return this.#deadline - performance.now();
  }

  patience() {
    return Math.max(1, Math.min(this.#patienceMs, this.left()));
  }

  async once(method, request) {
    let link = this.#takeLink();
    while (method === 'Commit' && !link.hasAnswered) { // A node that was never reached shall leave no doubt.
      await wire.unary(this.nodes, link, 'Check', Buffer.alloc(0), { timeoutMs: this.patience(), signal: this.signal });
      link = this.#takeLink();
    }
    const timeoutMs = SLOW_METHODS.includes(method) ? Math.max(1, Math.min(this.left(), DAY_MS)) : this.patience();
    try {
      return await wire.unary(this.nodes, link, method, request, { timeoutMs, headers: this.#headers, signal: this.signal });
    } catch (error) {
      this.isInDoubt ||= method === 'Commit' && leavesDoubt(error);
      throw error;
    }
  }

  // Sends the same request until it has an answer.
  async ask(method, request) {
    for (;;) {
      const encoded = wire.encode(method, wire.isAdmin(method) ? request : this.addressed(request));
      try {
        return await this.once(method, encoded);
      } catch (error) {
        await this.recover(error);
      }
    }
  }

  open(method, request) {
    const timeoutMs = method === 'Transact' && this.left() < DAY_MS ? Math.max(1, this.left()) : Infinity;
    return new wire.Stream(this.nodes, this.#takeLink(), method, request && this.addressed(request), { timeoutMs, headers: this.#headers, signal: this.signal });
  }

  #takeLink() {
    this.signal?.throwIfAborted();
    this.#link = this.nodes.link();
    return this.#link;
  }

  leaveNode() {
    this.nodes.leave(this.#link);
  }

  // The first of concurrent calls decides. Returns the error to report if no time is left.
  #chooseHome({ homes: offered, address }) {
    if (this.noBareName) throw homes.refusal(this.keyspace, this.noBareName, offered);
    if (!this.nodes.homes.has(this.keyspace)) this.nodes.homes.set(this.keyspace, offered[0]);
    return new DeadlineExceeded('the call timed out while choosing a home', { address });
  }

  // Prepares the next try, or throws when there shall be none.
  async recover(failure) {
    this.signal?.throwIfAborted();
    if (!mayRepeat(failure)) throw failure;
    const cause = failure instanceof Unavailable && !failure.fromNode && this.#link && await this.nodes.examine(this.#link, this.patience());
    this.signal?.throwIfAborted();
    if (wantsNextNode(failure)) this.leaveNode();
    let error = cause ? new Unauthenticated(cause, { address: failure.address }) : failure;
    // The fault may be this node's alone, so it is final only when all have it.
    if (cause && this.nodes.addresses.every((it) => it === error.address || this.#reasons.get(it) instanceof Unauthenticated)) throw error;
    if (isAny(error, DeadlineExceeded, UnknownOutcome)) this.#patienceMs = Math.min(2 * this.#patienceMs, PATIENCE_MAX_MS);
    if (hasHomes(error)) error = this.#chooseHome(error);
    this.#failures += 1;
    const pauseMs = error.retryAfterMs + Math.random() * Math.min(PAUSE_MAX_MS, 2 * 2 ** this.#failures);
    const isLast = pauseMs >= this.left();
    if (!(isLast && error instanceof DeadlineExceeded && this.#reasons.size > 0)) { // A try that was cut short tells less than the one before.
      this.#reasons.delete(error.address);
      this.#reasons.set(error.address, error);
    }
    if (isLast) {
      const weight = (reason) => 2 * reason.fromNode + (reason instanceof Unauthenticated); // A node's word says most, then a failed handshake.
      const others = [...this.#reasons.values()].sort((a, b) => weight(a) - weight(b));
      const last = others.pop();
      const message = [last.message, `gave up after ${this.timeoutMs} ms`, ...others.map((other) => other.message)].join('; ');
      throw Object.assign(new last.constructor(message), last);
    }
    await sleep(pauseMs, this.signal);
    this.signal?.throwIfAborted();
  }
}

module.exports = { HEARTBEAT_MS, Call, checkCallOptions, isSettled, leavesDoubt, mayRepeat };

// SPDX-License-Identifier: Apache-2.0
// One call of the program, over all its tries: the deadline, the pauses, and which errors allow another try.
'use strict';
const { setTimeout: sleep } = require('node:timers/promises');
const wire = require('./wire.js');
const {
  AbortedRetry, Cancelled, ClockAhead, DeadlineExceeded, InvalidArgument, NoSpace, Overloaded, Unauthenticated, Unavailable, UnknownOutcome,
} = require('./errors.js');

const HEARTBEAT_MS = 2000; // between two messages of a watch or a subscription, at most
const PATIENCE_MS = 3000; // What a node gets for an answer. It doubles when it did not suffice.
const PATIENCE_MAX_MS = 30000;
const PAUSE_MAX_MS = 250;
const DAY_MS = 86400000;
const TRACEPARENT = /^(?!ff)[0-9a-f]{2}-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2}$/;

function checkTimeout(timeoutMs) {
  if (typeof timeoutMs !== 'number' || !(timeoutMs > 0)) throw new InvalidArgument(`the timeout must be a number greater than 0, not ${timeoutMs}`);
  return timeoutMs;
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

const mayRepeat = (error) => isAny(error, AbortedRetry, Overloaded) || wantsNextNode(error);

class Call {
  isInDoubt = false; // a commit was sent, and may have been applied
  #headers;
  #link;
  #failures = 0;
  #reasons = new Map(); // by address, the latest one last
  #patienceMs;
  #deadline;

  constructor(nodes, keyspace, timeoutMs, traceparent) {
    this.nodes = nodes;
    this.keyspace = keyspace;
    this.timeoutMs = checkTimeout(timeoutMs);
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

  // Returns a call with the same settings and a timeout of its own.
  sequel(timeoutMs = this.timeoutMs) {
    return new Call(this.nodes, this.keyspace, timeoutMs, this.#headers.traceparent);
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
      await wire.unary(this.nodes, link, 'Check', Buffer.alloc(0), { timeoutMs: this.patience() });
      link = this.#takeLink();
    }
    try {
      return await wire.unary(this.nodes, link, method, request, { timeoutMs: this.patience(), headers: this.#headers });
    } catch (error) {
      this.isInDoubt ||= method === 'Commit' && leavesDoubt(error);
      throw error;
    }
  }

  // Sends the same request until it has an answer.
  async ask(method, request) {
    const encoded = wire.encode(method, request);
    for (;;) {
      try {
        return await this.once(method, encoded);
      } catch (error) {
        await this.recover(error);
      }
    }
  }

  open(method, request) {
    const timeoutMs = method === 'Transact' && this.left() < DAY_MS ? Math.max(1, this.left()) : Infinity;
    return new wire.Stream(this.nodes, this.#takeLink(), method, request, { timeoutMs, headers: this.#headers });
  }

  #takeLink() {
    this.#link = this.nodes.link();
    return this.#link;
  }

  leaveNode() {
    this.nodes.leave(this.#link);
  }

  // Prepares the next try, or throws when there shall be none.
  async recover(failure) {
    if (!mayRepeat(failure)) throw failure;
    const cause = failure instanceof Unavailable && !failure.fromNode && this.#link && await this.nodes.examine(this.#link, this.patience());
    if (wantsNextNode(failure)) this.leaveNode();
    const error = cause ? new Unauthenticated(cause, { address: failure.address }) : failure;
    // The fault may be this node's alone, so it is final only when all have it.
    if (cause && this.nodes.addresses.every((it) => it === error.address || this.#reasons.get(it) instanceof Unauthenticated)) throw error;
    if (isAny(error, DeadlineExceeded, UnknownOutcome)) this.#patienceMs = Math.min(2 * this.#patienceMs, PATIENCE_MAX_MS);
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
    await sleep(Math.ceil(pauseMs));
  }
}

module.exports = { HEARTBEAT_MS, Call, checkTimeout, isSettled, leavesDoubt, mayRepeat };

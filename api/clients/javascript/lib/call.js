// SPDX-License-Identifier: Apache-2.0
// One call of the program, over all its tries: the deadline, the pauses, and which errors allow another try.
'use strict';
const batched = require('./batch_calls.js');
const homes = require('./homes.js');
const wire = require('./wire.js');
const { sleep } = require('./abort.js');
const {
  DeadlineExceeded, InvalidArgument, ResourceExhausted, Unauthenticated, Unavailable, UnknownOutcome, actionOf, wantsFailover, withMessage,
} = require('./errors.js');
const { performance, runFakeTicks } = require('./clock.js');
const { greet } = require('./greeting.js');

const HEARTBEAT_MS = 2000; // between two messages of a watch or a subscription, at most
const READS = ['Read', 'DocGet', 'DocFind', 'KeyHistory', 'Show']; // unary, with responses that may be large
const ATTEMPT_MS = 3000; // It doubles each time that it expires.
const ATTEMPT_MAX_MS = 30000;
const BYTES_PER_MS = 256; // A large request gets more time, as on a link this slow.
const PAUSE_MAX_MS = 250;
const DAY_MS = 86400000;
// Their work is unbounded, so one attempt gets the whole timeout.
const SLOW_METHODS = ['Count', 'KeyspaceCreate', 'TopicDelete', 'IndexChange', 'IndexVerify'];
const TRACEPARENT = /^(?!ff)[0-9a-f]{2}-(?!0{32})[0-9a-f]{32}-(?!0{16})[0-9a-f]{16}-[0-9a-f]{2}$/;

function checkCallOptions(options) {
  const { timeoutMs = Infinity, signal } = options;
  if (typeof timeoutMs !== 'number' || !(timeoutMs >= 1)) throw new InvalidArgument(`the timeout must be a number of at least 1 ms, not ${timeoutMs}`);
  if (signal != null && typeof signal.throwIfAborted !== 'function') throw new TypeError('signal must be an AbortSignal');
  return options;
}

const isAny = (error, ...kinds) => kinds.some((kind) => error instanceof kind);

// Returns whether the transaction's id is permanently aborted.
const isSettled = (error) => actionOf(error) === 'NEW_ID';

// Returns whether a commit that was sent may have been applied despite this error.
const leavesDoubt = (error) => !error.fromNode || actionOf(error) === 'RESOLVE';

const mayRepeat = (error) => !['GIVE_UP', 'NEW_ID'].includes(actionOf(error));

class Call {
  isInDoubt = false; // a commit was sent, and may have been applied
  goesFirst = false; // it waits at the head of the queue
  serverWaitMs = 0; // how long the request asks the node to wait
  mayBatch;
  #headers;
  #link;
  #overtaken; // a timeout while other calls got responses, which is no reason to leave the link
  #failures = 0;
  #reasons; // by address, the latest one last
  #attemptMs;
  #deadline;

  constructor({ nodes, keyspace, timeoutMs, traceparent, signal, noBareName, isStrict, isUrgent }) {
    runFakeTicks();
    this.nodes = nodes;
    this.keyspace = keyspace;
    this.timeoutMs = timeoutMs;
    this.signal = signal;
    this.noBareName = noBareName; // if set, why the client must not choose a home for this call
    this.isStrict = isStrict; // the timeout includes the time behind a queue that is moving
    this.isUrgent = isUrgent; // it bypasses the queue, so that a burst cannot cost a lock
    // W3C Trace Context asks to ignore a malformed value, which mostly comes from outside the program.
    this.#headers = typeof traceparent === 'string' && TRACEPARENT.test(traceparent) ? { traceparent } : undefined;
    this.mayBatch = !isUrgent && !this.#headers;
    this.#attemptMs = Math.min(ATTEMPT_MS, timeoutMs / 3);
    this.renew();
  }

  // Restarts the timeout, after a stream has made progress.
  renew() {
    this.#deadline = performance.now() + this.timeoutMs;
    this.#reasons?.clear();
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
    this.#attemptMs = Math.min(this.timeoutMs, DAY_MS);
  }

  left(now = performance.now()) {
    return this.#deadline - now;
  }

  attemptMs(now = performance.now()) {
    return Math.max(1, Math.min(this.#attemptMs, this.left(now)));
  }

  // Returns how long an attempt may last on a link that makes progress. That leaves time to try another node.
  limit(now = performance.now()) {
    return Math.max(this.attemptMs(now), Math.min(this.left(now) / 2, ATTEMPT_MAX_MS));
  }

  // Calls `use` with a link to the right cluster. A node that was never reached thus leaves no doubt.
  #connected(use) {
    this.signal?.throwIfAborted();
    const link = this.nodes.link();
    this.#link = link;
    return link.isGreeted ? use(link) : this.#greeted(link, use);
  }

  async #greeted(link, use) {
    const hold = { cancel() {} };
    link.calls.add(hold);
    try {
      await greet(this.nodes, link, this.attemptMs(), this.signal);
      this.nodes.checkOpen();
      return use(link);
    } finally {
      this.nodes.release(link, hold);
    }
  }

  #sharedStream(link, method, size, now) {
    return this.mayBatch ? link.batcher.streamFor(this.nodes, link, method, size, now) : undefined;
  }

  #send(link, method, request, began) {
    const { throttles } = this.nodes;
    const wantedMs = SLOW_METHODS.includes(method) ? DAY_MS : this.#attemptMs + this.serverWaitMs + request.length / BYTES_PER_MS;
    const aloneMs = Math.max(1, Math.min(wantedMs, this.left(began))); // A call on its own needs no more time, and gets the node's verdict sooner.
    const timeoutMs = throttles.calls > 1 ? Math.max(aloneMs, this.limit(began)) : aloneMs;
    // HTTP/2 interleaves requests, so none may finish before those that were sent later.
    const silenceMs = timeoutMs > aloneMs && (() => Math.max(aloneMs, this.#attemptMs + throttles.bytes / BYTES_PER_MS));
    const options = { began, timeoutMs, silenceMs, deadline: Math.max(this.#deadline, began + 1), headers: this.#headers, signal: this.signal };
    // A node on gRPC 1.83 cuts off a response at its timeout. A long one costs the node's verdict, so it needs evidence of a narrow link.
    if (began < this.nodes.narrowUntil && READS.includes(method)) options.nodeTimeoutMs = Math.max(timeoutMs, Math.min(this.left(began), DAY_MS));
    const shared = this.#sharedStream(link, method, request.length, began);
    return shared ? batched.unary(shared, method, request, options) : wire.unary(this.nodes, link, method, request, options);
  }

  // Records the failure of a request that was sent.
  #noteFailure(method, error, wasOvertaken) {
    if (error instanceof DeadlineExceeded && !error.fromNode && wasOvertaken) this.#overtaken = error;
    const isUnread = error instanceof ResourceExhausted; // a proxy's 413
    this.isInDoubt ||= ['Commit', 'DocWrite', 'Acquire'].includes(method) && leavesDoubt(error) && !isUnread;
  }

  async #queue(throttle, size) {
    const began = performance.now();
    this.#link = undefined;
    const slot = await throttle.enter(size, this.left(), this);
    if (!slot) throw new DeadlineExceeded("the call timed out in the client's queue, behind earlier calls");
    if (!this.isStrict) this.#deadline += Math.max(0, throttle.progressAt - began);
    return slot;
  }

  // One function does it all, because each level of async functions costs over 1% of a batched call.
  async #exchange(method, request, retries) {
    const isQueued = !this.isUrgent || method === 'Acquire';
    for (;;) {
      const data = wire.encode(method, wire.isAdmin(method) && method !== 'KeyHistory' ? request : this.addressed(request));
      const throttle = this.nodes.throttles.of(method, data.length);
      let slot;
      let sentOn;
      let sentAt;
      try {
        if (isQueued) slot = throttle.tryEnter(data.length) ?? await this.#queue(throttle, data.length);
        const response = await this.#connected((link) => {
          sentAt = performance.now();
          const pending = this.#send(link, method, data, sentAt);
          sentOn = link;
          return pending;
        });
        slot?.leave(response.token !== 0n);
        return response;
      } catch (error) {
        if (sentOn) this.#noteFailure(method, error, sentOn.progressAt > sentAt);
        slot?.leave(false);
        if (!retries) throw error;
        await this.recover(error);
      }
    }
  }

  // Makes a single attempt.
  once(method, request) {
    return this.#exchange(method, request, false);
  }

  // Sends the same request until it has an answer.
  ask(method, request) {
    return this.#exchange(method, request, true);
  }

  // Builds the request once the node is known. Without one, the stream is bidirectional, and starts with about `size` bytes.
  async open(method, build, size = 0) {
    const { transactions } = this.nodes.throttles;
    const throttle = this.nodes.throttles.of(method, 0);
    const place = method === 'Transact' ? transactions.tryEnter(0) ?? await this.#queue(transactions, 0) : undefined;
    let slot;
    try {
      if (['Transact', 'Scan'].includes(method)) slot = throttle.tryEnter(0) ?? await this.#queue(throttle, 0);
      return await this.#connected((link) => {
        const now = performance.now();
        const timeoutMs = method === 'Transact' && this.left(now) < DAY_MS ? Math.max(1, this.left(now)) : Infinity;
        const options = { timeoutMs, headers: this.#headers, signal: this.signal, slot, place, size };
        const request = build && wire.encode(method, this.addressed(build()));
        const shared = this.#sharedStream(link, method, request?.length ?? size, now);
        if (!shared) return new wire.Stream(this.nodes, link, method, request, options);
        return request ? new batched.FirstPage(shared, link, request, options) : new batched.Steps(shared, link, throttle, options);
      });
    } catch (error) {
      slot?.leave();
      place?.leave();
      throw error;
    }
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

  // Prepares the next attempt, or throws if there is none.
  async recover(failure) {
    this.signal?.throwIfAborted();
    if (!mayRepeat(failure)) throw failure;
    this.mayBatch &&= failure.fromNode; // Sharing may be the cause, as when transactions together exceed a proxy's limit.
    this.#reasons ??= new Map();
    const cause = failure instanceof Unavailable && !failure.fromNode && this.#link && await this.nodes.examine(this.#link, this.attemptMs());
    this.signal?.throwIfAborted();
    if (wantsFailover(failure) && failure !== this.#overtaken) this.leaveNode();
    let error = cause ? new Unauthenticated(cause, { address: failure.address }) : failure;
    // The fault may be this node's alone, so it is final only when all have it.
    if (cause && this.nodes.cluster.addresses.every((it) => it === error.address || this.#reasons.get(it) instanceof Unauthenticated)) throw error;
    if (isAny(error, DeadlineExceeded, UnknownOutcome)) this.#attemptMs = Math.min(2 * this.#attemptMs, ATTEMPT_MAX_MS);
    if (error.homes) error = this.#chooseHome(error);
    this.#failures += 1;
    const pauseMs = error.retryAfterMs + Math.random() * Math.min(PAUSE_MAX_MS, 2 * 2 ** this.#failures);
    const isLast = pauseMs >= this.left();
    if (!(isLast && error instanceof DeadlineExceeded && this.#reasons.size > 0)) { // An attempt that was cut short is less informative than the previous one.
      this.#reasons.delete(error.address);
      this.#reasons.set(error.address, error);
    }
    if (isLast) {
      const weight = (reason) => 2 * reason.fromNode + (reason instanceof Unauthenticated); // A node's error is the most informative, then a failed handshake.
      const others = [...this.#reasons.values()].sort((a, b) => weight(a) - weight(b));
      const last = others.pop();
      const message = [last.message, `gave up after ${this.timeoutMs} ms`, ...others.map((other) => other.message)].join('; ');
      throw withMessage(last, message);
    }
    await sleep(pauseMs, this.signal);
    this.signal?.throwIfAborted();
  }
}

module.exports = { HEARTBEAT_MS, Call, checkCallOptions, isSettled, leavesDoubt, mayRepeat };

// SPDX-License-Identifier: Apache-2.0
// Runs a consumer's stream in the background: it receives, renews and fails over while the application works.
'use strict';
const { setImmediate: nextTurn } = require('node:timers/promises');
const { Notifier } = require('./abort.js');
const { HEARTBEAT_MS, mayRepeat } = require('./call.js');
const { clearTimeout, performance, setTimeout } = require('./clock.js');
const { Unavailable } = require('./errors.js');
const { Leases } = require('./leases.js');
const { checkType, toInteger } = require('./options.js');

const ROOM_MAX = 4096;
const KEEPALIVE_MS = 3600000;
const ANSWERS_MAX = 1000; // per request
const FLUSH_MAX_MS = 30000; // to close with unconfirmed answers
const LEAVE_MAX_MS = 2000; // to close without any
const FLUSH_TURNS = 3; // of the event loop: gRPC writes one request per turn, and timers run in between
const TICK_MAX_MS = 250;
const CONSUMER_HEARTBEAT_MS = 2000; // A request is sent twice as often.

class Subscription {
  #parent;
  #room;
  #onOutage;
  #leases;
  #changed = new Notifier();
  #call; // has its own connection, so that answers can be flushed after the database is closed
  #stream; // set while it is writable
  #received = 0; // deliveries on that stream
  #running;
  #failure;
  #ticker;
  #beatAt = 0;
  #deadline;
  #hasConnected = false;
  #waiting = 0; // calls of `take`
  #isStopped = false; // the application gets no more messages
  #isLeaving = false;
  #isClosed = false; // nobody is left to throw a failure to

  // With `onOutage`, a timeout after the first contact is reported to it instead of being fatal.
  constructor(call, topic, { room, keepaliveMs = KEEPALIVE_MS }, onOutage) {
    this.topic = checkType(topic, 'string', 'the topic');
    this.#leases = new Leases(keepaliveMs === Infinity ? Infinity : toInteger(keepaliveMs, 'keepaliveMs', 100));
    this.#parent = call;
    this.#room = toInteger(room, 'room', 0, ROOM_MAX);
    this.#onOutage = onOutage;
  }

  open() {
    if (this.#parent.nodes.isClosed) this.stop();
    else this.#running = this.#run();
  }

  // Returns the lease of the next message, or undefined once stopped.
  async take() {
    // Writes the last answer and any due renewals, before the next handler can block the event loop or crash.
    for (let turn = 0; turn < FLUSH_TURNS; turn += 1) await nextTurn();
    while (!this.#isStopped) {
      this.#dropLapsed();
      const lease = this.#leases.take(performance.now());
      if (lease) return lease;
      this.#waiting += 1;
      await this.#changed.wait();
      this.#waiting -= 1;
    }
    return undefined;
  }

  // The application is working on a message, and not waiting for another.
  get isBusy() {
    return this.#waiting === 0 && this.#leases.hasRunning;
  }

  dueOf(lease) {
    return this.#leases.dueOf(lease);
  }

  // Gives up the overdue messages now.
  renew() {
    this.#leases.renew(performance.now());
    this.#flush();
  }

  detach(lease) {
    this.#leases.detach(lease, performance.now());
  }

  answer(lease, outcome) {
    this.#leases.answer(lease, outcome, performance.now());
    if (!this.#isLeaving) queueMicrotask(() => this.#flush());
    else if (!outcome.working) this.#leave();
  }

  // Ends `take`. Running messages are kept alive until `close`.
  stop() {
    this.#isStopped = true;
    this.#changed.notify();
  }

  // Waits until all answers have taken effect. Throws if they have not, or if the subscription failed.
  async close() {
    await this.#leave();
    this.#isClosed = true;
    if (this.#failure) throw this.#failure;
  }

  #leave = () => {
    const owesAnswers = this.#leases.unconfirmed.size > 0;
    this.stop();
    this.#isLeaving = true;
    this.#leases.leave();
    this.#halfClose();
    if (owesAnswers) this.#running ??= this.#run();
    clearTimeout(this.#deadline);
    const limitMs = Math.min(this.#parent.timeoutMs, owesAnswers ? FLUSH_MAX_MS : LEAVE_MAX_MS);
    if (this.#running) this.#deadline = setTimeout(() => this.#call.nodes.close(), limitMs);
    return this.#running;
  };

  #flush() {
    for (let answers; this.#stream && (answers = this.#leases.drain(ANSWERS_MAX)).length > 0;) this.#stream.send({ answers });
  }

  #halfClose() {
    this.#flush();
    this.#stream?.send({ received: this.#received });
    this.#stream?.halfClose();
    this.#stream = undefined;
    this.#leases.disconnected();
  }

  // Other consumers may be running these messages. Resubscribing frees their slots without answering them.
  #dropLapsed() {
    if (this.#leases.hasLapsed(performance.now())) this.#halfClose();
  }

  #tick() {
    clearTimeout(this.#ticker);
    this.#dropLapsed();
    if (this.#isStopped && !this.#isLeaving && !this.#leases.hasRunning) this.#leave(); // The application may never resume its loop.
    if (!this.#stream) return;
    this.#leases.renew(performance.now());
    this.#flush();
    if (performance.now() - this.#beatAt >= CONSUMER_HEARTBEAT_MS / 2) {
      this.#beatAt = performance.now();
      this.#stream.send({});
    }
    this.#ticker = setTimeout(() => this.#tick(), Math.min(this.#leases.visibilityMs / 8, TICK_MAX_MS));
  }

  get #isFinished() {
    return this.#isLeaving && this.#leases.unconfirmed.size === 0;
  }

  async #run() {
    this.#call = this.#parent.sequel({ nodes: this.#parent.nodes.clone(), signal: undefined });
    this.#parent.nodes.atClose.add(this.#leave);
    try {
      do await this.#session().catch((error) => this.#recover(error));
      while (!this.#isFinished);
    } catch (error) {
      this.#fail(error);
    } finally {
      clearTimeout(this.#deadline);
      this.#parent.nodes.atClose.delete(this.#leave);
      this.#call.nodes.close();
      this.#running = undefined;
    }
  }

  async #session() {
    const call = this.#call;
    const stream = await call.open('Subscribe');
    try {
      this.#stream = stream;
      this.#received = 0;
      this.#leases.connected();
      const answers = this.#leases.drain(ANSWERS_MAX);
      const room = this.#isLeaving ? 1 : this.#room;
      stream.send(call.addressed({ keyspace: call.keyspace, topic: this.topic, room, confirm: true, heartbeatMs: CONSUMER_HEARTBEAT_MS, answers }));
      if (this.#isLeaving) this.#halfClose();
      this.#flush();
      for (let visibilityMs; ;) {
        const response = await stream.receive(call.attemptMs() + HEARTBEAT_MS);
        call.renew();
        this.#hasConnected = true;
        this.#received += response.effects.length;
        this.#leases.receive(this.#stream ? response : { ...response, effects: [] }, performance.now());
        if (response.visibilityMs !== visibilityMs) this.#tick();
        visibilityMs = response.visibilityMs;
        this.#flush();
        if (response.effects.length > 0) this.#changed.notify();
      }
    } catch (error) {
      if (this.#stream || !stream.isComplete) throw error;
      this.#leases.completed();
    } finally {
      clearTimeout(this.#ticker);
      stream.close();
      this.#stream = undefined;
      this.#leases.disconnected();
    }
  }

  async #recover(failure) {
    try {
      if (!this.#isFinished) await this.#call.recover(failure);
    } catch (error) {
      if (this.#isFinished) return;
      const outlastsOutage = this.#onOutage || this.isBusy; // It may be over before the application asks for its next message.
      if (!outlastsOutage || !this.#hasConnected || this.#isLeaving || !mayRepeat(error)) throw error;
      Promise.resolve(error).then(this.#onOutage).catch((thrown) => this.#fail(thrown)); // Not awaited: it may wait for `close`.
      this.#call.renew();
    }
  }

  #fail(cause) {
    const message = `${this.#leases.unconfirmed.size} acknowledgments for topic ${this.topic} were not confirmed, so their messages may be redelivered`;
    const error = this.#isLeaving && (mayRepeat(cause) || this.#call.nodes.isClosed) ? new Unavailable(message, { cause }) : cause;
    this.#failure ??= error;
    this.stop();
    if (this.#isClosed) process.emitWarning(error);
  }
}

module.exports = { ROOM_MAX, Subscription };

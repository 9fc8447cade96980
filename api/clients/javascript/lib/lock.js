// SPDX-License-Identifier: Apache-2.0
// Locks: keys that expire unless their owner renews them. docs/how-to/locks.md has the protocol, which all clients share.
'use strict';
const { randomBytes } = require('node:crypto');
const { uptime } = require('node:os');
const holder = require('./holder.js');
const mutations = require('./mutations.js');
const outcome = require('./outcome.js');
const { sleep } = require('./abort.js');
const { checkCallOptions, mayRepeat } = require('./call.js');
const { clearTimeout, performance, setTimeout } = require('./clock.js');
const { DISPOSE } = require('./dispose.js');
const { Cancelled, ConditionFailed, DeadlineExceeded, InvalidArgument, LightconeError, LockBusy, NotFound, UnknownOutcome, named } = require('./errors.js');
const { toMs } = require('./expiry.js');
const { CALL, optionsOf } = require('./options.js');

const TTL_MIN_MS = 100;
const TTL_MAX_MS = 86400000;
const TEXT_MAX = 1024;
const PAUSE_MS = 100;
const SERVER_WAIT_MS = 5000; // per Acquire
const CLEANUP_MS = 1000; // for each step of undoing an aborted acquisition
const UNDO_MS = 10000; // the same, for one that has failed
const MARK = '10cc10cc10cc'; // marks the value as a lock, for restores

// Reads a clock that is never set and, on Linux, runs on while the machine sleeps.
const now = process.platform === 'linux' ? () => uptime() * 1000 : () => performance.now();

class Lock {
  token = 0n;
  #call;
  #ttlMs;
  #text;
  #put;
  #sent; // when the last put that committed was first sent
  #isOver = false; // lost or released
  #lost = new AbortController();
  #renewal; // the timer of the next renewal
  #deadline; // the timer that reports the loss while a renewal hangs
  #closed = () => this.#lose(new Cancelled('the database is closed'));

  constructor(call, key, ttlMs, text) {
    this.key = key;
    this.owner = randomBytes(10).toString('hex') + MARK;
    this.value = Buffer.from(text ? `${this.owner} ${text}` : this.owner);
    this.condition = mutations.equals(key, this.value);
    this.lost = this.#lost.signal;
    this.#call = call.sequel({ signal: undefined }); // The signal cancels only the acquisition.
    this.#ttlMs = ttlMs;
    this.#text = text ?? '';
    this.#put = mutations.put(key, this.value, { ttlMs });
  }

  get held() {
    if (!this.#isOver && this.#left() <= 0) {
      this.#lose(new DeadlineExceeded(`${named(this.key)}: the lock could not be renewed within its TTL`, { key: this.key }));
    }
    return !this.#isOver;
  }

  async release(...rest) {
    const { timeoutMs = Math.min(this.#ttlMs, this.#call.timeoutMs), ...options } = checkCallOptions(optionsOf('release', rest, CALL));
    this.#stop();
    try {
      await this.#commit(mutations.remove(this.key), this.condition, { timeoutMs, ...options });
      return true;
    } catch (error) {
      if (!(error instanceof LightconeError)) throw error;
      return false;
    }
  }

  async [DISPOSE]() {
    if (this.#isOver && !this.lost.aborted) return; // It was released by hand.
    await this.release();
  }

  #left() {
    return this.#sent + this.#ttlMs - now();
  }

  #stop() {
    this.#isOver = true;
    clearTimeout(this.#renewal);
    clearTimeout(this.#deadline);
    this.#call.nodes.atClose.delete(this.#closed);
  }

  #lose(reason) {
    if (this.#isOver) return;
    this.#stop();
    this.#lost.abort(reason);
  }

  #commit(mutation, condition, options) {
    const { keyspace, nodes } = this.#call;
    const request = { keyspace, txnId: outcome.newTxnId(), mutations: [mutation], conditions: [condition], hlc: nodes.newest };
    return outcome.commit(this.#call.sequel(options), request, false);
  }

  // Frees the key, and returns whether that worked. Has its own connection, since the database may be closed.
  async #undo(txnId, isHasty) {
    const nodes = this.#call.nodes.clone();
    const options = { nodes, timeoutMs: isHasty ? CLEANUP_MS : Math.min(this.#ttlMs, this.#call.timeoutMs, UNDO_MS) };
    try {
      if (!this.token) await outcome.settle(this.#call.sequel(options), txnId, this.key); // The release must not overtake the put.
      await this.#commit(mutations.remove(this.key), this.condition, options);
      return true;
    } catch (error) {
      return error instanceof ConditionFailed;
    } finally {
      nodes.close();
    }
  }

  // Sets the token, or returns the holder. The node waits for the lock to be free.
  async #acquire(call, txnId, waitMs) {
    const owner = Buffer.from(this.owner.slice(0, -MARK.length), 'hex');
    const request = { keyspace: call.keyspace, key: this.key, owner, text: Buffer.from(this.#text), ttlMs: Math.ceil(this.#ttlMs), waitMs, txnId };
    call.serverWaitMs = waitMs;
    const response = await call.ask('Acquire', { ...request, hlc: call.nodes.newest });
    call.nodes.observe(response.token);
    this.token = response.token;
    return holder.leaderOf(response.holder);
  }

  // Tries once. Returns whether the lock is held, or else its holder, if that is known.
  static async take(lock, { signal, waitMs }) {
    const call = lock.#call.sequel({ signal, timeoutMs: lock.#call.timeoutMs + waitMs });
    const txnId = outcome.newTxnId();
    try {
      lock.#sent = now();
      const leader = await lock.#acquire(call, txnId, waitMs);
      if (!lock.token) return { leader };
      if (now() > lock.#sent + lock.#ttlMs / 3) { // The response was slow, so the key may already have expired.
        lock.#sent = now();
        await lock.#commit(lock.#put, lock.condition, { signal });
      }
    } catch (error) {
      if (error instanceof ConditionFailed) return {};
      const isHasty = signal?.aborted || call.nodes.isClosed;
      const mayOwn = lock.token || call.isInDoubt || error instanceof UnknownOutcome;
      if (mayOwn && !await lock.#undo(txnId, isHasty) && call.isInDoubt && !isHasty) throw outcome.unknown(call, txnId, lock.key, error);
      throw error;
    }
    lock.#call.nodes.atClose.add(lock.#closed);
    lock.#plan();
    return { isHeld: true };
  }

  #plan(pauseMs = this.#left() - (this.#ttlMs * 2) / 3) {
    this.#watchDeadline();
    if (!this.#isOver) this.#renewal = setTimeout(() => this.#renew(), Math.max(1, pauseMs));
  }

  #watchDeadline() {
    clearTimeout(this.#deadline);
    if (this.held) this.#deadline = setTimeout(() => this.#watchDeadline(), Math.max(1, Math.ceil(this.#left())));
  }

  async #renew() {
    if (!this.held) return;
    const sent = now();
    try {
      await this.#commit(this.#put, this.condition, { timeoutMs: Math.max(1, this.#left()) });
      if (this.held) this.#sent = sent; // A response after the deadline does not restore the lock.
      this.#plan();
    } catch (error) {
      if (error instanceof ConditionFailed) this.#lose(new ConditionFailed(`${named(this.key)}: the lock expired or has a new owner`, { key: this.key }));
      else if (error instanceof NotFound) this.#lose(error);
      else this.#plan(Math.min(PAUSE_MS, this.#ttlMs / 10));
    }
  }
}

async function take(call, key, text, { ttlMs = 15000, waitMs = Infinity, signal } = {}) {
  if (!(toMs(ttlMs, 'ttlMs') >= TTL_MIN_MS && ttlMs <= TTL_MAX_MS)) {
    throw new InvalidArgument(`the lock TTL must be ${TTL_MIN_MS} to ${TTL_MAX_MS} ms, not ${ttlMs}`);
  }
  if (!(toMs(waitMs, 'waitMs') >= 0)) throw new InvalidArgument(`the wait must be 0 or more, not ${waitMs}`);
  if (key.length === 0) throw new InvalidArgument('the lock key must not be empty');
  if (Buffer.byteLength(text ?? '') > TEXT_MAX) throw new InvalidArgument(`the text has ${Buffer.byteLength(text)} bytes; the limit is ${TEXT_MAX}`);
  for (const end = now() + waitMs; ;) {
    signal?.throwIfAborted();
    const lock = new Lock(call, key, ttlMs, text);
    try {
      const { isHeld, leader } = await Lock.take(lock, { signal, waitMs: Math.ceil(Math.min(Math.max(0, end - now()), SERVER_WAIT_MS)) });
      if (isHeld && !signal?.aborted) return lock;
      if (isHeld) await lock.release();
      if (leader && now() >= end) throw new LockBusy(`${named(key)} is held by ${leader.owner} ${leader.text}`.trimEnd(), { key });
      if (lock.token && now() >= end) throw new LockBusy(`${named(key)} expired before the node responded: the TTL is too short`, { key });
    } catch (error) {
      signal?.throwIfAborted();
      if (!mayRepeat(error) || now() >= end) throw error;
      await sleep(PAUSE_MS, signal);
    }
  }
}

module.exports = { take };

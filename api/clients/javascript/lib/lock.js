// SPDX-License-Identifier: Apache-2.0
// Locks: keys that end unless their owner keeps them. docs/how-to/locks.md has the protocol, which all clients share.
'use strict';
const { randomBytes } = require('node:crypto');
const { uptime } = require('node:os');
const holder = require('./holder.js');
const mutations = require('./mutations.js');
const outcome = require('./outcome.js');
const { sleep } = require('./abort.js');
const { checkCallOptions, mayRepeat } = require('./call.js');
const { Cancelled, ConditionFailed, DeadlineExceeded, InvalidArgument, LightconeError, LockBusy, NotFound, UnknownOutcome } = require('./errors.js');
const { toMs } = require('./expiry.js');
const { CALL, optionsOf } = require('./options.js');

const TTL_MIN_MS = 100;
const TTL_MAX_MS = 86400000;
const TEXT_MAX = 1024;
const PAUSE_MS = 100;
const CLEANUP_MS = 1000; // for each step of undoing an aborted acquisition
const MARK = '10cc10cc10cc'; // tells a restore that the value is a lock

// Reads a clock that is never set and, on Linux, runs on while the machine sleeps.
const now = process.platform === 'linux' ? () => uptime() * 1000 : () => performance.now();

class Lock {
  token = 0n;
  #call;
  #ttlMs;
  #put;
  #sent; // when the last put that committed was first sent
  #isOver = false; // lost or given back
  #lost = new AbortController();
  #keeping; // the timer of the next keep
  #deadline; // the timer that tells the loss while a keep hangs
  #closed = () => this.#lose(new Cancelled('the database is closed'));

  constructor(call, key, ttlMs, text) {
    this.key = key;
    this.owner = randomBytes(10).toString('hex') + MARK;
    this.value = Buffer.from(text === undefined ? this.owner : `${this.owner} ${text}`);
    this.condition = mutations.equals(key, this.value);
    this.lost = this.#lost.signal;
    this.#call = call.sequel({ signal: undefined }); // The signal cancels only the acquisition.
    this.#ttlMs = ttlMs;
    this.#put = mutations.put(key, this.value, { ttlMs });
  }

  get held() {
    if (!this.#isOver && this.#left() <= 0) {
      this.#lose(new DeadlineExceeded(`"${this.key}": the lock could not be renewed within its TTL`, { key: this.key }));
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

  #left() {
    return this.#sent + this.#ttlMs - now();
  }

  #stop() {
    this.#isOver = true;
    clearTimeout(this.#keeping);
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
    const request = { keyspace, txnId: outcome.newTxnId(), mutations: [mutation], conditions: [condition], hlc: String(nodes.newest) };
    return outcome.commit(this.#call.sequel(options), request, false);
  }

  // Tries once. Returns false if the key is another's.
  static async take(lock, signal) {
    try {
      lock.#sent = now();
      lock.token = await lock.#commit(lock.#put, mutations.absent(lock.key), { signal });
      if (now() > lock.#sent + lock.#ttlMs / 3) { // The answer was slow, so the key may have ended already.
        lock.#sent = now();
        await lock.#commit(lock.#put, lock.condition, { signal });
      }
    } catch (error) {
      if (error instanceof ConditionFailed && !signal?.aborted) return false;
      const options = signal?.aborted ? { timeoutMs: CLEANUP_MS } : {};
      if (error instanceof UnknownOutcome && signal?.aborted) { // The release must not overtake the put. If this fails, the key expires.
        await outcome.settle(lock.#call.sequel(options), error.txnId, lock.key).catch(() => {});
      }
      if (lock.token || error instanceof UnknownOutcome) await lock.release(options); // The key may be this owner's.
      throw error;
    }
    lock.#call.nodes.atClose.add(lock.#closed);
    lock.#plan();
    return true;
  }

  #plan(pauseMs = this.#left() - (this.#ttlMs * 2) / 3) {
    this.#watchDeadline();
    if (!this.#isOver) this.#keeping = setTimeout(() => this.#keep(), Math.max(1, pauseMs));
  }

  #watchDeadline() {
    clearTimeout(this.#deadline);
    if (this.held) this.#deadline = setTimeout(() => this.#watchDeadline(), Math.max(1, Math.ceil(this.#left())));
  }

  async #keep() {
    if (!this.held) return;
    const sent = now();
    try {
      await this.#commit(this.#put, this.condition, { timeoutMs: Math.max(1, this.#left()) });
      if (this.held) this.#sent = sent; // An answer after the deadline revives nothing.
      this.#plan();
    } catch (error) {
      if (error instanceof ConditionFailed) this.#lose(new ConditionFailed(`"${this.key}": the lock expired or has a new owner`, { key: this.key }));
      else if (error instanceof NotFound) this.#lose(error);
      else this.#plan(Math.min(PAUSE_MS, this.#ttlMs / 10));
    }
  }
}

async function awaitFree(call, key, end) {
  for (;;) {
    const state = await holder.read(call, key);
    if (!state.leader) return;
    if (now() >= end) throw new LockBusy(`"${key}" is held by ${state.leader.owner} ${state.leader.text}`.trimEnd(), { key });
    await holder.pause(call, key, state, end - now());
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
      if (await Lock.take(lock, signal)) {
        if (!signal?.aborted) return lock;
        await lock.release();
      }
      await awaitFree(call, key, end);
      if (lock.token && now() >= end) throw new LockBusy(`"${key}" expired before the node responded: the TTL is too short`, { key });
    } catch (error) {
      signal?.throwIfAborted();
      if (!mayRepeat(error) || now() >= end) throw error;
      await sleep(PAUSE_MS, signal);
    }
  }
}

module.exports = { take };

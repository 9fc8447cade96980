// SPDX-License-Identifier: Apache-2.0
// Bounds the requests in flight, and admits the rest in order. A waiting request has no connection yet, so it can take any transport.
// A request that is stalled, as behind a lock or an unavailable shard, gives up its place, so that it does not hold up the others.
'use strict';
const { Notifier } = require('./abort.js');
const { clearInterval, performance, setInterval } = require('./clock.js');

const CALLS_MAX = 256;
const WITH_STALLED_MAX = 2048; // A node allows 4,096 calls per connection.
const BYTES_MAX = 8 << 20; // A larger request runs alone.
const SMALL_MAX = 4096; // bytes
const STALL_MS = 1000; // at least
const STALL_FACTOR = 4; // times the usual latency
const DECAY = 0.95;
const TICK_MS = 250;
const SILENT_STEP = 32; // Requests that count as stalled per tick if none succeeds, which may also be due to overload.

class Throttle {
  bytes = 0;
  progressAt = -Infinity; // when a request last succeeded
  #latencyMs = 0; // rises at once, and falls slowly
  #waiting = new Set(); // in order of arrival
  #first = new Set(); // those of them that go ahead
  #moving = new Set(); // in order of admission
  #stalled = new Set();
  #ticker;
  #movingMax;

  constructor(movingMax = CALLS_MAX) {
    this.#movingMax = movingMax;
  }

  get calls() {
    return this.#moving.size + this.#stalled.size;
  }

  #hasRoom(size) {
    return this.calls === 0 || (this.#moving.size < this.#movingMax && this.calls < WITH_STALLED_MAX && this.bytes + size <= BYTES_MAX);
  }

  #slot(size) {
    const slot = { size, began: 0, admitted: undefined, leave: (hasSucceeded) => this.#leave(slot, hasSucceeded) };
    return slot;
  }

  #admit(slot) {
    slot.began = performance.now();
    this.#moving.add(slot);
    this.bytes += slot.size;
    return slot;
  }

  #wake(silentStep = 0) {
    const now = performance.now();
    const isSilent = now - this.progressAt > STALL_MS;
    const ageMs = isSilent ? STALL_MS : Math.max(STALL_MS, STALL_FACTOR * this.#latencyMs);
    const stalledMax = isSilent ? this.#stalled.size + silentStep : Infinity;
    for (const slot of this.#moving) {
      if (now - slot.began <= ageMs || this.#stalled.size >= stalledMax) break;
      this.#moving.delete(slot);
      this.#stalled.add(slot);
    }
    for (const queue of [this.#first, this.#waiting]) {
      for (const slot of queue) {
        if (!this.#hasRoom(slot.size)) return;
        this.#first.delete(slot);
        this.#waiting.delete(slot);
        this.#admit(slot).admitted.notify();
      }
    }
    clearInterval(this.#ticker);
    this.#ticker = undefined;
  }

  // Does nothing the second time.
  #leave(slot, hasSucceeded) {
    if (hasSucceeded) {
      this.progressAt = performance.now();
      this.#latencyMs = Math.max(this.progressAt - slot.began, this.#latencyMs * DECAY);
    }
    if (this.#moving.delete(slot) || this.#stalled.delete(slot)) this.bytes -= slot.size;
    if (!this.#ticker && this.#moving.size < this.#movingMax / 2) return; // Nothing waits, or is about to.
    this.#first.delete(slot);
    this.#waiting.delete(slot);
    this.#wake();
  }

  skipQueue() {
    return this.#admit(this.#slot(0));
  }

  // Returns a slot, or undefined if the request must wait.
  tryEnter(size) {
    return this.#waiting.size === 0 && this.#hasRoom(size) ? this.#admit(this.#slot(size)) : undefined;
  }

  // Follows a failed `tryEnter`. Returns undefined on timeout or abort. Unless `isStrict`, the timeout restarts whenever another request succeeds.
  async enter(size, timeoutMs, { isStrict, goesFirst, signal }) {
    const slot = Object.assign(this.#slot(size), { admitted: new Notifier() });
    const began = performance.now();
    const left = () => (isStrict ? began : Math.max(began, this.progressAt)) + timeoutMs - performance.now();
    this.#waiting.add(slot);
    if (goesFirst) this.#first.add(slot);
    this.#ticker ??= setInterval(() => this.#wake(SILENT_STEP), TICK_MS);
    while (this.#waiting.has(slot) && left() > 0 && !signal?.aborted) await slot.admitted.wait(signal, left());
    return this.#waiting.has(slot) ? slot.leave() : slot;
  }
}

// Large requests have their own queue, because a few stalled ones can use up BYTES_MAX. So does Acquire, which may wait for long.
class Throttles {
  small = new Throttle();
  large = new Throttle();
  locks = new Throttle();
  steps = new Throttle(); // of transactions, which may be waiting for one whose function is making another call
  transactions = new Throttle(WITH_STALLED_MAX); // Open ones must leave room for the calls that their functions make.

  get calls() {
    return this.small.calls + this.large.calls + this.locks.calls + this.steps.calls;
  }

  get bytes() {
    return this.small.bytes + this.large.bytes;
  }

  of(method, size) {
    if (method === 'Acquire') return this.locks;
    if (method === 'Transact') return this.steps;
    return size <= SMALL_MAX ? this.small : this.large;
  }
}

module.exports = { Throttles };

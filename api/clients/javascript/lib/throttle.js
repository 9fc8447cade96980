// SPDX-License-Identifier: Apache-2.0
// Bounds the unary calls in flight, and admits the rest in order. A waiting call has no connection yet, so it can take any transport.
'use strict';
const { Notifier } = require('./abort.js');

const CALLS_MAX = 256;
const BYTES_MAX = 8 << 20; // A larger request runs alone.

class Throttle {
  calls = 0;
  bytes = 0;
  progressAt = -Infinity; // when a call last succeeded
  #waiting = new Set(); // in order of arrival

  #admits(size) {
    if (this.calls > 0 && (this.calls >= CALLS_MAX || this.bytes + size > BYTES_MAX)) return false;
    this.calls += 1;
    this.bytes += size;
    return true;
  }

  #wake() {
    for (const turn of this.#waiting) {
      if (!this.#admits(turn.size)) break;
      this.#waiting.delete(turn);
      turn.admitted.notify();
    }
  }

  tryEnter(size) {
    return this.#waiting.size === 0 && this.#admits(size);
  }

  // Follows a failed `tryEnter`. Returns false on timeout or abort. Unless `isStrict`, the timeout restarts whenever another call succeeds.
  async enter(size, timeoutMs, { isStrict, signal }) {
    const turn = { size, admitted: new Notifier() };
    const began = performance.now();
    const left = () => (isStrict ? began : Math.max(began, this.progressAt)) + timeoutMs - performance.now();
    this.#waiting.add(turn);
    while (this.#waiting.has(turn) && left() > 0 && !signal?.aborted) await turn.admitted.wait(signal, left());
    if (!this.#waiting.delete(turn)) return true;
    this.#wake();
    return false;
  }

  leave(size) {
    this.calls -= 1;
    this.bytes -= size;
    this.#wake();
  }
}

module.exports = { Throttle };

// SPDX-License-Identifier: Apache-2.0
// Decides which requests on a link share a Batch stream.
'use strict';
const { IDLE_MS, BatchStream } = require('./batch_stream.js');
const { InvalidArgument } = require('./errors.js');

const BUSY_CALLS = new Map([['auto', 32], ['always', 0], ['never', Infinity]]); // Opening a stream costs more than a single call.
const SIZES_MAX = new Map([...['Read', 'Commit', 'Scan', 'DocGet', 'DocWrite', 'DocFind'].map((method) => [method, 4096]), ['Transact', 64 << 10]]);

function batchMode() {
  const mode = process.env.LIGHTCONE_BATCH || 'auto';
  if (!BUSY_CALLS.has(mode)) throw new InvalidArgument(`LIGHTCONE_BATCH must be auto, always or never, not "${mode}"`);
  return mode;
}

class Batcher {
  #busyCalls;
  #streak = 0; // calls in quick succession
  #calledAt = -Infinity;
  #stream;

  constructor(mode) {
    this.#busyCalls = BUSY_CALLS.get(mode);
  }

  // Returns undefined if the request needs a call of its own.
  streamFor(nodes, link, method, size, now) {
    if (!link.isGreeted || !(size <= SIZES_MAX.get(method))) return undefined;
    const isOpen = this.#stream && !this.#stream.explain;
    this.#streak = isOpen || now - Math.max(this.#calledAt, link.progressAt) < IDLE_MS ? this.#streak + 1 : 1;
    this.#calledAt = now;
    if (this.#streak < this.#busyCalls) return undefined;
    const old = this.#stream;
    if (old?.admits(size, now)) return old;
    this.#stream = new BatchStream(nodes, link);
    old?.retire();
    return this.#stream;
  }

  stop() {
    this.#busyCalls = Infinity;
  }
}

module.exports = { Batcher, batchMode };

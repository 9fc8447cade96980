// SPDX-License-Identifier: Apache-2.0
// The changes of a range, each once and in the order of the commits, whichever nodes fail.
'use strict';
const { HEARTBEAT_MS } = require('./call.js');
const { Cancelled } = require('./errors.js');

// A change without an end compares and prints as its key, value and timestamp alone.
function toChange({ key, deleted, value, timestamp, expiresAt }) {
  const change = { key, value: deleted ? undefined : value, timestamp: BigInt(timestamp) };
  return Object.defineProperty(change, 'expiresAt', { value: BigInt(expiresAt), enumerable: expiresAt !== '0' });
}

async function* follow(call, request) {
  let resolved = BigInt(request.after);
  call.renew();
  while (!call.nodes.isClosed) {
    const stream = call.open('Watch', { ...request, after: String(resolved) });
    try {
      for (let held = []; ;) { // a part of one timestamp; it comes again after a break
        const message = await stream.receive(call.patience() + HEARTBEAT_MS);
        if (BigInt(message.resolved) > resolved) resolved = BigInt(message.resolved);
        const changes = held.concat(message.changes.map(toChange));
        held = changes.filter((change) => change.timestamp > resolved);
        yield [changes.filter((change) => change.timestamp <= resolved), resolved];
        call.renew();
      }
    } catch (error) {
      if (!call.nodes.isClosed) await call.recover(error);
    } finally {
      stream.close();
    }
  }
}

class Watch {
  #batches;
  #first; // a promise of the first message, which has no changes

  constructor(call, request) {
    this.#batches = follow(call, request);
  }

  async start() {
    this.#first ??= this.#batches.next();
    const { value, done } = await this.#first;
    if (done) throw new Cancelled('the watch or the database is closed');
    return value[1];
  }

  async* batches() {
    try {
      const isStarted = this.#first !== undefined;
      this.#first ??= this.#batches.next();
      const { value, done } = await this.#first;
      if (!done && !isStarted) yield value;
      yield* this.#batches;
    } finally {
      await this.close();
    }
  }

  async* [Symbol.asyncIterator]() {
    for await (const [changes] of this.batches()) yield* changes;
  }

  async close() {
    await this.#batches.return();
  }
}

module.exports = { Watch };

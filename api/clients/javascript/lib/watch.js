// SPDX-License-Identifier: Apache-2.0
// The changes of a range, each once and in the order of the commits, whichever nodes fail.
'use strict';
const { onAbort } = require('./abort.js');
const { HEARTBEAT_MS } = require('./call.js');
const { DISPOSE } = require('./dispose.js');
const { Cancelled } = require('./errors.js');
const { writersOf } = require('./history.js');
const { othersOf } = require('./homes.js');
const { serializable } = require('./json.js');
const { optionsOf } = require('./options.js');

// Fields at their defaults are not enumerable, so a plain change compares and prints as its key, value and timestamp.
function toChange({ key, deleted, value, timestamp, expiresAt, expired, old, others, writers }) {
  return Object.defineProperties(serializable({ key, value: deleted ? undefined : value, timestamp }), {
    expiresAt: { value: expiresAt, enumerable: expiresAt !== 0n },
    expired: { value: expired, enumerable: expired },
    others: { value: othersOf(others), enumerable: others.length > 0 },
    writers: { value: writersOf(writers), enumerable: writers.length > 0 },
    oldValue: { value: old?.found ? old.value : undefined, enumerable: Boolean(old?.found) },
  });
}

// Keeps `request.cursor` at the last batch.
async function* follow(call, request) {
  let resolved = BigInt(request.after);
  call.renew();
  while (!call.nodes.isClosed) {
    let stream;
    try {
      stream = await call.open('Watch', () => ({ ...request, after: String(resolved), cursors: true }));
      for (const held = []; ;) { // a part of one timestamp or restore; it comes again after a break
        const message = await stream.receive(call.attemptMs() + HEARTBEAT_MS);
        request.oldest = false;
        if (message.cursor.length > 0) request.cursor = message.cursor;
        if (message.resolved > resolved) resolved = message.resolved;
        for (const change of message.changes) held.push(toChange(change));
        const end = held.findIndex((change) => change.timestamp > resolved);
        yield { changes: held.splice(0, end < 0 ? held.length : end), resolved };
        call.renew();
      }
    } catch (error) {
      if (!call.nodes.isClosed) await call.recover(error);
    } finally {
      stream?.close();
    }
  }
}

class Watch {
  #batches;
  #first; // a promise of the first message, which has no changes
  #signal;
  #closed = new AbortController();

  constructor(call, request) {
    this.#signal = call.signal;
    this.#batches = this.#follow(call.sequel({ signal: this.#closed.signal }), request);
  }

  async* #follow(call, request) {
    const unsubscribe = onAbort(this.#signal, () => this.#closed.abort());
    try {
      for await (const { changes, resolved } of follow(call, request)) {
        call.signal.throwIfAborted();
        yield [changes, resolved];
      }
    } catch (error) {
      this.#signal?.throwIfAborted();
      if (!call.signal.aborted) throw error;
    } finally {
      unsubscribe();
    }
  }

  async start(...rest) {
    optionsOf('watch.start', rest);
    this.#first ??= this.#batches.next();
    const { value, done } = await this.#first;
    if (done) throw new Cancelled('the watch or the database is closed');
    return value[1];
  }

  async* batches(...rest) {
    optionsOf('watch.batches', rest);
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
    for await (const [changes] of this.batches()) {
      for (const change of changes) {
        this.#signal?.throwIfAborted();
        if (this.#closed.signal.aborted) return;
        yield change;
      }
    }
  }

  async close(...rest) {
    optionsOf('watch.close', rest);
    this.#closed.abort();
    await this.#batches.return();
  }

  [DISPOSE]() {
    return this.close();
  }
}

module.exports = { Watch, follow };

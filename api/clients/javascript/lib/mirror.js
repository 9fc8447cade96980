// SPDX-License-Identifier: Apache-2.0
// An in-memory copy of a key range, kept current by a watch. It always equals the snapshot at its timestamp.
'use strict';
const { Notifier, onAbort, sleep } = require('./abort.js');
const { checkCallOptions, mayRepeat } = require('./call.js');
const { performance } = require('./clock.js');
const { DISPOSE } = require('./dispose.js');
const { Cancelled, DeadlineExceeded, LightconeError, NotFound, SnapshotTooOld } = require('./errors.js');
const { checkType, optionsOf } = require('./options.js');
const { Cursor } = require('./range.js');
const { rows } = require('./scan.js');
const { toKey, toTimestamp } = require('./values.js');
const { follow } = require('./watch.js');

const RESOLVED_INTERVAL_MS = 1000;
const RETRY_MS = 500;
const WATCH_OPTIONS = { expirations: true, atomicRestores: true, resolvedIntervalMs: RESOLVED_INTERVAL_MS };

const toBuffer = (text) => Buffer.from(text, 'latin1');

// Holds bytes as Latin-1 strings, which sort like bytes, cannot be modified and do not retain a whole response.
class Table {
  values = new Map();
  timestamp = 0n;

  apply({ key, value }) {
    const name = key.toString('latin1');
    if (value) this.values.set(name, value.toString('latin1'));
    else this.values.delete(name);
  }
}

class Mirror {
  #call;
  #range;
  #table;
  #timestamp = 0n;
  #cursor; // of the watch, at that timestamp
  #outage; // why the table is stale
  #closed = new AbortController();
  #changed = new Notifier();
  #running;

  static async open(call, range) {
    const mirror = new Mirror();
    mirror.#call = call.sequel({ signal: mirror.#closed.signal });
    mirror.#range = range;
    mirror.#running = mirror.#run(call.signal);
    await mirror.waitFor(1n, { timeoutMs: Infinity });
    return mirror;
  }

  get #values() {
    this.#closed.signal.throwIfAborted();
    if (this.#outage) throw this.#outage;
    return this.#table.values;
  }

  get timestamp() {
    return this.#timestamp;
  }

  get size() {
    return this.#values.size;
  }

  get(key, ...rest) {
    optionsOf('mirror.get', rest);
    const value = this.#values.get(toKey(key).toString('latin1'));
    return value === undefined ? undefined : toBuffer(value);
  }

  has(key, ...rest) {
    optionsOf('mirror.has', rest);
    return this.#values.has(toKey(key).toString('latin1'));
  }

  #sorted(name, rest, convert) {
    optionsOf(name, rest);
    return [...this.#values].sort(([a], [b]) => (a < b ? -1 : 1)).map(convert).values();
  }

  keys(...rest) {
    return this.#sorted('mirror.keys', rest, ([key]) => toBuffer(key));
  }

  values(...rest) {
    return this.#sorted('mirror.values', rest, ([, value]) => toBuffer(value));
  }

  entries(...rest) {
    return this.#sorted('mirror.entries', rest, (pair) => pair.map(toBuffer));
  }

  [Symbol.iterator]() {
    return this.entries();
  }

  async waitFor(timestamp, ...rest) {
    const { timeoutMs = this.#call.timeoutMs, signal } = checkCallOptions(optionsOf('mirror.waitFor', rest, ['timeoutMs', 'signal']));
    toTimestamp(checkType(timestamp, 'bigint', 'the timestamp'));
    for (const deadline = performance.now() + timeoutMs; ;) {
      signal?.throwIfAborted();
      this.#closed.signal.throwIfAborted();
      if (this.#timestamp >= timestamp && !this.#outage) return;
      if (this.#outage && !mayRepeat(this.#outage)) throw this.#outage;
      const leftMs = deadline - performance.now();
      if (leftMs <= 0) throw this.#outage ?? new DeadlineExceeded(`the mirror did not reach timestamp ${timestamp} within ${timeoutMs} ms`);
      await this.#changed.wait(signal, leftMs);
    }
  }

  async close(...rest) {
    optionsOf('mirror.close', rest);
    this.#closed.abort(new Cancelled('the mirror is closed'));
    await this.#running;
  }

  [DISPOSE]() {
    return this.close();
  }

  async #run(signal) {
    const { nodes } = this.#call;
    const atClose = () => this.#closed.abort(new Cancelled('the database is closed'));
    const unsubscribe = onAbort(signal, () => this.#closed.abort(signal.reason));
    nodes.atClose.add(atClose);
    if (nodes.isClosed) atClose();
    for (let brokenAt = 0n; !this.#closed.signal.aborted; await sleep(RETRY_MS, this.#closed.signal)) {
      const needsLoad = this.#timestamp === brokenAt;
      await this.#follow(needsLoad).catch((error) => {
        const mayReload = error instanceof SnapshotTooOld || error instanceof NotFound; // Another keyspace may have taken the name.
        if (!this.#table || !(error instanceof LightconeError)) this.#closed.abort(error);
        else if (!mayReload || this.#timestamp === brokenAt) this.#outage = error;
        if (!this.#closed.signal.aborted && !mayRepeat(error)) brokenAt = this.#timestamp;
        this.#changed.notify();
      });
    }
    unsubscribe();
    nodes.atClose.delete(atClose);
    this.#table = undefined;
    this.#changed.notify();
  }

  async #follow(needsLoad) {
    const after = needsLoad ? '0' : String(this.#timestamp);
    const request = { keyspace: this.#call.keyspace, ...this.#range, after, cursor: needsLoad ? undefined : this.#cursor, ...WATCH_OPTIONS };
    let table = needsLoad ? undefined : this.#table;
    let advanced = performance.now();
    for await (const { changes, resolved } of follow(this.#call, request)) {
      table ??= await this.#load(resolved);
      changes.filter((change) => change.timestamp > table.timestamp).forEach((change) => table.apply(change));
      if (resolved > table.timestamp) table.timestamp = resolved;
      if (table.timestamp !== this.#timestamp) {
        [this.#outage, advanced] = [undefined, performance.now()];
      } else if (performance.now() - advanced > this.#call.timeoutMs + RESOLVED_INTERVAL_MS) { // A node without a quorum still sends heartbeats.
        this.#outage ??= new DeadlineExceeded(`the mirror has not advanced for ${this.#call.timeoutMs} ms`);
      }
      [this.#table, this.#timestamp, this.#cursor] = [table, table.timestamp, request.cursor];
      this.#changed.notify();
    }
  }

  // The watch may start before an acknowledged write, so the scan takes its own, later snapshot.
  async #load(start) {
    const table = new Table();
    const request = { keyspace: this.#call.keyspace, at: '0', atLeast: String(start), hlc: this.#call.nodes.newest };
    for await (const row of rows(this.#call.sequel(), new Cursor('', this.#range), request)) table.apply(row);
    table.timestamp = BigInt(request.at);
    return table;
  }
}

module.exports = { Mirror };

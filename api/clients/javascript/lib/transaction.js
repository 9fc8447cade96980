// SPDX-License-Identifier: Apache-2.0
// Interactive transactions: one stream a try, and the loop that tries again.
'use strict';
const bypass = require('./bypass.js');
const documents = require('./documents.js');
const json = require('./json.js');
const mutations = require('./mutations.js');
const outcome = require('./outcome.js');
const warn = require('./warn.js');
const wire = require('./wire.js');
const { isSettled, leavesDoubt, mayRepeat } = require('./call.js');
const { performance, runFakeTicks } = require('./clock.js');
const { symbolOf } = require('./copies.js');
const { AbortedRetry, DeadlineExceeded, FailedPrecondition, ResourceExhausted, fromDetail, retryOf } = require('./errors.js');
const { optionsOf, toFlag } = require('./options.js');
const { Cursor, RANGE, SCAN } = require('./range.js');
const { pairOf, rowsOf, valuesOf } = require('./row.js');
const { toKey, toKeys } = require('./values.js');

const ASK = symbolOf('ask'); // for collections, which may come from another copy of the package
const UNSENT_BYTES_MAX = 1 << 20;
const UNSENT_MAX = 1000;
const GET_KEYS_MAX = 1000;
const PAGE_ROWS = 1000;
const ENDED = 'the transaction has ended: use it only inside its function, and await each call';
const UNFINISHED = 'the transaction was rolled back, because its function returned while it was still in use: await each read, '
  + 'and use Promise.all instead of forEach with an async function';

// The next tick comes after all pending promise callbacks.
const nextTick = () => new Promise((resolve) => {
  runFakeTicks();
  process.nextTick(resolve);
});

function sizeOf(mutation) {
  const { value, payload, end, element, headers } = Object.values(mutation)[0];
  return mutations.keyOf(mutation).length + ((value ?? payload ?? end ?? element)?.length ?? 0) + (headers ? JSON.stringify(headers).length : 0);
}

// One try: its stream, and what the loop must know of it.
class Attempt {
  failure;
  isCommitSent = false;
  hasMergedReads = false;
  firsts = new Map(); // the first mutation of each kind: they decide on the home
  guarded = []; // the mutations that can fail like a condition
  #call;
  #tries;
  #stream;
  #scans = 0; // requests so far
  #used = new Map(); // by scan request, the rows that the function has seen, until it has seen the end
  #readers = 0; // calls that are waiting for a response
  #hasReturned = false; // the function has, so any further use is a mistake
  #isUnfinished = false; // that mistake was made in time to roll back
  #isOver = false;
  #queue = Promise.resolve(); // Batches take turns.
  #batch; // the requests of the next round trip, and a promise of their responses
  #unsent = [];
  #unsentBytes = 0;

  constructor(call, tries) {
    this.#call = call;
    this.#tries = tries;
  }

  #check() {
    this.#call.signal?.throwIfAborted();
    if (this.failure) throw this.failure;
    if (this.#isUnfinished) throw new FailedPrecondition(UNFINISHED);
  }

  // Guards each call of the application.
  #checkOpen() {
    if (this.#hasReturned || this.#isOver) {
      this.#isUnfinished ||= !this.#isOver && !this.isCommitSent;
      throw new FailedPrecondition(ENDED);
    }
    this.#check();
  }

  // Where `transact` reports a failure or retries, a write that is not awaited must not crash the process.
  write(mutation) {
    const written = this.#write(mutation);
    if (!this.#hasReturned || this.#isUnfinished || this.failure) written.catch(() => {});
    return written;
  }

  async #write(mutation) {
    this.#checkOpen();
    const [kind] = Object.keys(mutation);
    if (!this.firsts.has(kind)) this.firsts.set(kind, mutation);
    if (mutation.merge || mutation.increment || mutation.consume) this.guarded.push(mutation);
    this.#unsent.push(mutation);
    this.#unsentBytes += sizeOf(mutation);
    if (this.#unsentBytes >= UNSENT_BYTES_MAX || this.#unsent.length >= UNSENT_MAX) await this.#ask();
  }

  // Returns the batch that is still open, after adding the buffered writes. Any failure ends the attempt.
  #openBatch() {
    this.#check();
    if (!this.#batch) {
      const requests = [];
      const responses = this.#queue.then(nextTick).then(() => this.#exchange(requests)); // Reads from nested async functions join, too.
      this.#queue = responses.catch((error) => { this.failure ??= error; });
      this.#batch = { requests, responses };
    }
    if (this.#unsent.length > 0) this.#batch.requests.push({ write: { mutations: this.#unsent } });
    this.#unsent = [];
    this.#unsentBytes = 0;
    return this.#batch;
  }

  async #ask(request) {
    const { requests, responses } = this.#openBatch();
    if (request) requests.push(request);
    return (await responses).get(request);
  }

  async #read(responses, request) {
    this.#readers += 1;
    try {
      return (await responses).get(request);
    } finally {
      this.#readers -= 1;
    }
  }

  // Merges adjacent reads into one request, because the node handles requests one at a time.
  async get(keys, forUpdate) {
    this.#checkOpen();
    const { requests, responses } = this.#openBatch();
    const last = requests.at(-1)?.get;
    if (this.#tries.mergesReads && last?.forUpdate === forUpdate && last.keys.length + keys.length <= GET_KEYS_MAX) this.hasMergedReads = true;
    else requests.push({ get: { keys: [], forUpdate } });
    const request = requests.at(-1);
    const offset = request.get.keys.length;
    for (const key of keys) request.get.keys.push(key);
    return (await this.#read(responses, request)).rows.rows.slice(offset, offset + keys.length);
  }

  // `kind` is docGet, docWrite or docFind.
  async askCollection(kind, request) {
    this.#checkOpen();
    const { requests, responses } = this.#openBatch();
    requests.push({ [kind]: request });
    return (await this.#read(responses, requests.at(-1)))[kind];
  }

  // Yields single rows, or with `byPage` arrays of [key, value].
  async* scan(cursor, byPage = false) {
    while (!cursor.isDone) {
      this.#checkOpen();
      const number = this.#scans;
      this.#scans += 1;
      this.#used.set(number, 0);
      const { requests, responses } = this.#openBatch();
      requests.push({ scan: { ...cursor.range, limit: Math.min(cursor.left, PAGE_ROWS) } });
      const { rows: page } = await this.#read(responses, requests.at(-1));
      cursor.advance(page.scanned.length, page);
      const { scanned } = page;
      for (let seen = 0; seen < scanned.length;) {
        this.#checkReadable();
        seen = byPage ? scanned.length : seen + 1;
        this.#used.set(number, seen);
        yield byPage ? scanned.map(({ key, value }) => [key, value]) : pairOf(scanned[seen - 1]);
      }
      this.#checkReadable();
      this.#used.delete(number);
    }
  }

  // The commit does not validate unread rows.
  #checkReadable() {
    if (this.#hasReturned && (this.isCommitSent || !this.#isOver)) this.#checkOpen();
  }

  async #open(size) {
    this.#stream = await this.#call.open('Transact', undefined, size);
    const { txnId, begin, retry } = this.#tries;
    return { begin: this.#call.addressed({ keyspace: this.#call.keyspace, txnId, begin, retry, hlc: this.#call.nodes.newest }) };
  }

  // Returns the responses by request.
  async #exchange(requests) {
    this.#batch = undefined;
    this.#call.signal?.throwIfAborted();
    if (this.failure) throw this.failure;
    if (this.#call.left() <= 0) throw new DeadlineExceeded('the transaction took longer than its timeout');
    const encoded = requests.map((request) => wire.encode('Transact', request));
    if (!this.#stream) {
      requests.unshift(await this.#open(encoded.reduce((size, data) => size + data.length, 0)));
      encoded.unshift(wire.encode('Transact', requests[0]));
    }
    const commits = 'commit' in requests.at(-1);
    if (commits) this.#check();
    for (const data of encoded) this.#stream.write(data);
    this.isCommitSent = commits;
    const responses = new Map();
    for (const request of requests) {
      const now = performance.now();
      const response = await this.#stream.receive(this.#call.attemptMs(now), this.#call.limit(now));
      if (response.error) throw fromDetail(response.error, this.#stream.link);
      if (response.begun) Object.assign(this.#tries, { begin: this.#tries.begin ?? response.begun.begin, retry: response.begun.retry });
      if (response.docWrite?.result === outcome.COMMITTED && !this.firsts.has('docWrite')) {
        this.firsts.set('docWrite', { put: { key: documents.homeOf(request.docWrite) } });
      }
      this.#call.nodes.observe(response.rows?.snapshot ?? 0n);
      responses.set(request, response);
    }
    return responses;
  }

  // Commits the writes. Without writes and conditions there is nothing to do: what was read is one snapshot.
  async commit(conditions, note) {
    this.#hasReturned = true;
    this.#isUnfinished = this.#readers > 0;
    await this.#queue.then(nextTick); // Callbacks that were about to use the transaction reveal themselves.
    this.#check();
    if (this.firsts.size === 0 && conditions.length === 0) {
      this.#isOver = true;
      return undefined;
    }
    if (!this.#stream) await this.#ask(); // A node that was never reached shall leave no doubt.
    const { committed } = await this.#ask({ commit: { conditions, note, used: Array.from(this.#used, ([scan, rows]) => ({ scan, rows })) } });
    warn.fromNode(committed, [...this.firsts.values()]);
    return committed;
  }

  // Waits for the calls under way, so that `failure` is final.
  async end() {
    this.#isOver = true;
    await this.#queue;
    this.#stream?.close();
  }
}

// What the caller's function gets.
class Transaction {
  timestamp;
  #attempt;

  constructor(attempt, id) {
    this.id = Buffer.from(id);
    this.#attempt = attempt;
  }

  [ASK](kind, request) {
    return this.#attempt.askCollection(kind, request);
  }

  async #read(name, keys, rest, convert = valuesOf) {
    const forUpdate = toFlag(optionsOf(name, rest, ['forUpdate']).forUpdate, 'forUpdate');
    const wanted = toKeys(keys);
    return wanted.length === 0 ? [] : convert(wanted, await this.#attempt.get(wanted, forUpdate));
  }

  async get(key, ...rest) {
    return (await this.#read('txn.get', [key], rest))[0];
  }

  async getJson(key, ...rest) {
    return json.decode((await this.#read('txn.getJson', [key], rest))[0], toKey(key));
  }

  async getMany(keys, ...rest) {
    return this.#read('txn.getMany', keys, rest);
  }

  async getRow(key, ...rest) {
    return (await this.#read('txn.getRow', [key], rest, rowsOf))[0];
  }

  async getRows(keys, ...rest) {
    return this.#read('txn.getRows', keys, rest, rowsOf);
  }

  scan(prefix, ...rest) {
    return this.#attempt.scan(new Cursor(prefix, optionsOf('txn.scan', rest, SCAN)));
  }

  scanPages(prefix, ...rest) {
    return this.#attempt.scan(new Cursor(prefix, optionsOf('txn.scanPages', rest, SCAN)), true);
  }

  async count(prefix, ...rest) {
    let count = 0;
    for await (const page of this.scanPages(prefix, optionsOf('txn.count', rest, RANGE))) count += page.length;
    return count;
  }

  // These throw a wrong argument at once, so that it ends the transaction also where the call is not awaited.
  put(...args) {
    return this.#attempt.write(mutations.put(...args));
  }

  putJson(...args) {
    return this.#attempt.write(mutations.putJson(...args));
  }

  delete(...args) {
    return this.#attempt.write(mutations.remove(...args));
  }

  deleteRange(...args) {
    return this.#attempt.write(mutations.deleteRange(...args));
  }

  deletePrefix(...args) {
    return this.#attempt.write(mutations.deletePrefix(...args));
  }

  add(...args) {
    return this.#attempt.write(mutations.add(...args));
  }

  setCounter(...args) {
    return this.#attempt.write(mutations.setCounter(...args));
  }

  addElement(...args) {
    return this.#attempt.write(mutations.addElement(...args));
  }

  removeElement(...args) {
    return this.#attempt.write(mutations.removeElement(...args));
  }

  emit(...args) {
    return this.#attempt.write(mutations.emit(...args));
  }

  consume(...args) {
    return this.#attempt.write(mutations.consume(...args));
  }
}

async function run(call, fn, conditions, note) {
  // What one try leaves to the next. `begin` is that of the first: the older of two in conflict wins. The node's token, `retry`, replaces it.
  const tries = { txnId: outcome.newTxnId(), begin: undefined, retry: undefined, mergesReads: true };
  for (;;) {
    call.signal?.throwIfAborted();
    const attempt = new Attempt(call, tries);
    const txn = new Transaction(attempt, tries.txnId);
    let result;
    let error;
    try {
      result = await bypass.insideTransaction(fn, txn);
      const committed = await attempt.commit(conditions, note);
      if (committed) txn.timestamp = outcome.timestampOf(call, committed, { conditions, guarded: attempt.guarded });
      return result;
    } catch (thrown) {
      // The function may have caught the failure, or wrapped it: the transaction's own record decides.
      error = attempt.failure;
      if (!attempt.isCommitSent) call.signal?.throwIfAborted();
      tries.retry = retryOf(error) ?? tries.retry;
      if (attempt.hasMergedReads && error instanceof ResourceExhausted && !attempt.isCommitSent) {
        tries.mergesReads = false; // Merged reads can exceed a limit that the application's own calls would not.
        continue;
      }
      if (!error || !(attempt.isCommitSent || mayRepeat(error))) throw thrown;
    } finally {
      await attempt.end();
    }
    if (attempt.isCommitSent && leavesDoubt(error)) {
      if (!call.signal?.aborted) call.leaveNode();
      const resolved = await outcome.resolve(call, tries.txnId, error.key?.length > 0 ? error.key : outcome.homeOf([...attempt.firsts.values()], conditions));
      if (resolved.result !== outcome.ABORTED) {
        txn.timestamp = outcome.timestampOf(call, resolved, { conditions, guarded: attempt.guarded });
        return result;
      }
      [tries.txnId, error] = [outcome.newTxnId(), outcome.withoutDoubt(error)];
    } else if (isSettled(error)) { // An operator has settled the id.
      [tries.txnId, error] = [outcome.newTxnId(), new AbortedRetry(error.message)];
    }
    await call.recover(error);
  }
}

module.exports = { ASK, run };

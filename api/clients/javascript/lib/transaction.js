// SPDX-License-Identifier: Apache-2.0
// Interactive transactions: one stream a try, and the loop that tries again.
'use strict';
const mutations = require('./mutations.js');
const outcome = require('./outcome.js');
const { isSettled, leavesDoubt, mayRepeat } = require('./call.js');
const { warnIfSkipped } = require('./default_ttl.js');
const { AbortedRetry, DeadlineExceeded, FailedPrecondition, InvalidArgument, PermissionDenied, ResourceExhausted, fromDetail } = require('./errors.js');
const { Entry } = require('./journal.js');
const { optionsOf, toFlag } = require('./options.js');
const { Cursor, RANGE, SCAN } = require('./range.js');
const { pairOf, rowsOf } = require('./row.js');
const { toKeys } = require('./values.js');

const UNSENT_BYTES_MAX = 1 << 20;
const UNSENT_MAX = 1000;
const LOCKS_MAX = 100; // the node's limit
const SLOW_MS = 100; // from the first read to the commit
const LOCKING_AFTER = 4; // conflicts
const STARVING_AFTER = 8; // conflicts
const GET_KEYS_MAX = 1000;
const PAGE_ROWS = 1000;

function sizeOf(mutation) {
  const { value, payload, end, element, headers } = Object.values(mutation)[0];
  return mutations.keyOf(mutation).length + ((value ?? payload ?? end ?? element)?.length ?? 0) + (headers ? JSON.stringify(headers).length : 0);
}

// One try: its stream, and what the loop must know of it.
class Attempt {
  failure;
  isCommitSent = false;
  hasMergedReads = false;
  isSlow = false;
  read = new Set(); // keys, in hex
  written = new Set();
  firsts = new Map(); // the first mutation of each kind: they decide on the home
  #call;
  #tries;
  #stream;
  #spare; // after a replay, the stream that does not commit
  #journal = new Map(); // entries by request, in order
  #snapshot;
  #firstReadAt;
  #isNarrowed = false; // the commit will not validate unread rows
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
    if (this.#isOver) throw new FailedPrecondition('the transaction has ended: use it only inside its function, and await each call');
    this.#call.signal?.throwIfAborted();
    if (this.failure) throw this.failure;
  }

  // A failure also ends the attempt, so a write that is not awaited must not crash the process.
  write(mutation) {
    const written = this.#write(mutation);
    if (!this.#isOver) written.catch(() => {});
    return written;
  }

  async #write(mutation) {
    this.#check();
    const [kind] = Object.keys(mutation);
    if (!this.firsts.has(kind)) this.firsts.set(kind, mutation);
    this.written.add(mutations.keyOf(mutation).toString('hex'));
    this.#unsent.push(mutation);
    this.#unsentBytes += sizeOf(mutation);
    if (this.#unsentBytes >= UNSENT_BYTES_MAX || this.#unsent.length >= UNSENT_MAX) await this.ask();
  }

  // Returns the batch that is still open, after adding the buffered writes. Any failure ends the attempt.
  #openBatch() {
    this.#check();
    if (!this.#batch) {
      const requests = [];
      // The next tick comes after all pending promise callbacks, so reads from nested async functions join, too.
      const responses = this.#queue.then(() => new Promise((resolve) => { process.nextTick(resolve); })).then(() => this.#exchange(requests));
      this.#queue = responses.catch((error) => { this.failure ??= error; });
      this.#batch = { requests, responses };
    }
    if (this.#unsent.length > 0) this.#batch.requests.push({ write: { mutations: this.#unsent } });
    this.#unsent = [];
    this.#unsentBytes = 0;
    return this.#batch;
  }

  async ask(request) {
    const { requests, responses } = this.#openBatch();
    if (request) requests.push(request);
    return (await responses).get(request);
  }

  // Merges adjacent reads into one request, because the node handles requests one at a time.
  async get(keys, forUpdate) {
    const { requests, responses } = this.#openBatch();
    const last = requests.at(-1)?.get;
    if (this.#tries.mergesReads && last?.forUpdate === forUpdate && last.keys.length + keys.length <= GET_KEYS_MAX) this.hasMergedReads = true;
    else requests.push({ get: { keys: [], forUpdate } });
    const request = requests.at(-1);
    const offset = request.get.keys.length;
    for (const key of keys) {
      request.get.keys.push(key);
      this.read.add(key.toString('hex'));
    }
    return (await responses).get(request).rows.rows.slice(offset, offset + keys.length);
  }

  async* scan(cursor) {
    while (!cursor.isDone) {
      const request = { scan: { ...cursor.range, limit: Math.min(cursor.left, PAGE_ROWS) } };
      const { rows: page } = await this.ask(request);
      const entry = this.#journal.get(request);
      cursor.advance(page.scanned.length, page);
      for (const row of page.scanned) {
        this.#checkReadable(entry);
        entry.seeRow(row);
        if (this.read.size < LOCKS_MAX) this.read.add(row.key.toString('hex'));
        yield pairOf(row);
      }
      this.#checkReadable(entry);
      entry.seeEnd(page);
    }
  }

  #checkReadable(entry) {
    if (this.#isNarrowed && entry.isPartlyRead) this.#check();
  }

  #record(request, { rows: page }) {
    if (request.begin || request.commit) return;
    const entry = new Entry(request);
    page?.rows.forEach((row) => entry.seeRow(row));
    this.#journal.set(request, entry);
    if (page) this.#firstReadAt ??= performance.now();
    if (request.scan) this.#snapshot = page.snapshot;
  }

  // Switches to a stream without the unread rows; see journal.js. If the node rejects the replay, the first stream is still valid.
  async #narrow() {
    const entries = [...this.#journal.values()];
    if (!entries.some((entry) => entry.isPartlyRead)) return;
    this.#isNarrowed = true;
    this.#spare = this.#call.open('Transact');
    this.#spare.send(this.#beginRequest());
    entries.forEach((entry) => this.#spare.send(entry.narrowed()));
    if ((await this.#spare.receive(this.#call.patience())).error) return;
    for (const entry of entries) {
      const { error, rows } = await this.#spare.receive(this.#call.patience());
      if (error || !entry.matches(rows)) return;
    }
    [this.#stream, this.#spare] = [this.#spare, this.#stream];
  }

  #beginRequest() {
    const { txnId, begin } = this.#tries;
    return { begin: this.#call.addressed({ keyspace: this.#call.keyspace, txnId, begin, snapshot: this.#snapshot, hlc: String(this.#call.nodes.newest) }) };
  }

  // Returns the responses by request.
  async #exchange(requests) {
    this.#batch = undefined;
    this.#call.signal?.throwIfAborted();
    if (this.failure) throw this.failure;
    if (requests.at(-1)?.commit) await this.#narrow();
    if (this.#call.left() <= 0) throw new DeadlineExceeded('the transaction took longer than its timeout');
    if (!this.#stream) {
      const { contended } = this.#tries;
      if (contended.length > 0) requests.unshift({ get: { keys: [...contended].sort().map((key) => Buffer.from(key, 'hex')), forUpdate: true } });
      requests.unshift(this.#beginRequest());
      this.#stream = this.#call.open('Transact');
    }
    requests.forEach((request) => this.#stream.send(request));
    this.isCommitSent = 'commit' in requests.at(-1);
    const responses = new Map();
    for (const request of requests) {
      const response = await this.#stream.receive(this.#call.patience());
      if (response.error) throw fromDetail(response.error, this.#stream.link.address);
      this.#tries.begin ??= response.begun?.begin;
      this.#call.nodes.observe(response.rows?.snapshot ?? 0);
      this.#record(request, response);
      responses.set(request, response);
    }
    return responses;
  }

  // Commits the writes. Without writes and conditions there is nothing to do: what was read is one snapshot.
  async commit(conditions) {
    this.isSlow = performance.now() - (this.#firstReadAt ?? Infinity) > SLOW_MS;
    await this.#queue;
    this.#check();
    if (this.firsts.size === 0 && conditions.length === 0) return undefined;
    if (!this.#stream) await this.ask(); // A node that was never reached shall leave no doubt.
    const answer = this.ask({ commit: { conditions } });
    this.#isOver = true;
    return (await answer).committed;
  }

  // Waits for the calls under way, so that `failure` is final.
  async end() {
    this.#isOver = true;
    await this.#queue;
    this.#stream?.close();
    this.#spare?.close();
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

  async #read(name, keys, rest) {
    const forUpdate = toFlag(optionsOf(name, rest, ['forUpdate']).forUpdate, 'forUpdate');
    const wanted = toKeys(keys);
    return wanted.length === 0 ? [] : rowsOf(wanted, await this.#attempt.get(wanted, forUpdate));
  }

  async get(key, ...rest) {
    return (await this.#read('txn.get', [key], rest))[0]?.value;
  }

  async getMany(keys, ...rest) {
    return (await this.#read('txn.getMany', keys, rest)).map((row) => row?.value);
  }

  async getRow(key, ...rest) {
    return (await this.#read('txn.getRow', [key], rest))[0];
  }

  async getRows(keys, ...rest) {
    return this.#read('txn.getRows', keys, rest);
  }

  scan(prefix, ...rest) {
    return this.#attempt.scan(new Cursor(prefix, optionsOf('txn.scan', rest, SCAN)));
  }

  async count(prefix, ...rest) {
    const rows = this.scan(prefix, optionsOf('txn.count', rest, RANGE));
    let count = 0;
    while (!(await rows.next()).done) count += 1;
    return count;
  }

  // These throw a wrong argument at once, so that it ends the transaction also where the call is not awaited.
  put(...args) {
    return this.#attempt.write(mutations.put(...args));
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

// Merged reads and automatic locks can exceed a limit or grant that the application's own calls would not. Returns whether to retry.
function dropOptimization(tries, { failure, isCommitSent, hasMergedReads }) {
  if (isCommitSent || ![InvalidArgument, PermissionDenied, ResourceExhausted].some((kind) => failure instanceof kind)) return false;
  if (hasMergedReads && failure instanceof ResourceExhausted) tries.mergesReads = false;
  else if (tries.contended.length > 0) Object.assign(tries, { contended: [], locksKeys: false });
  else return false;
  return true;
}

// Locks are exclusive, whereas readers share their turn in the node's commit queue. So a key that is only read is locked late.
function noteConflict(tries, { read, written, isSlow }, error) {
  if (!(error instanceof AbortedRetry && tries.locksKeys)) return;
  tries.conflicts += isSlow ? LOCKING_AFTER : 1; // A slow attempt would miss its turn.
  const key = error.key.toString('hex');
  const first = read.has(key) && (written.has(key) || tries.conflicts >= LOCKING_AFTER) ? [key] : [];
  const others = tries.conflicts >= STARVING_AFTER ? read : [];
  tries.contended = [...new Set([...first, ...tries.contended, ...others])].slice(0, LOCKS_MAX);
}

async function run(call, fn, conditions) {
  // What one try leaves to the next. `begin` is that of the first: the older of two in conflict wins. Contended keys are locked first.
  const tries = { txnId: outcome.newTxnId(), begin: undefined, conflicts: 0, contended: [], mergesReads: true, locksKeys: true };
  for (;;) {
    call.signal?.throwIfAborted();
    const attempt = new Attempt(call, tries);
    const txn = new Transaction(attempt, tries.txnId);
    let result;
    let error;
    try {
      result = await fn(txn);
      const committed = await attempt.commit(conditions);
      if (committed) txn.timestamp = outcome.timestampOf(call, committed, { conditions });
      await warnIfSkipped(call, [...attempt.firsts.values()]);
      return result;
    } catch (thrown) {
      // The function may have caught the failure, or wrapped it: the transaction's own record decides.
      error = attempt.failure;
      if (!attempt.isCommitSent) call.signal?.throwIfAborted();
      if (dropOptimization(tries, attempt)) continue;
      if (!error || !(attempt.isCommitSent || mayRepeat(error))) throw thrown;
    } finally {
      await attempt.end();
    }
    if (attempt.isCommitSent && leavesDoubt(error)) {
      if (!call.signal?.aborted) call.leaveNode();
      const told = await outcome.resolve(call, tries.txnId, error.key?.length > 0 ? error.key : outcome.homeOf([...attempt.firsts.values()], conditions));
      if (told.result !== outcome.ABORTED) {
        txn.timestamp = outcome.timestampOf(call, told, { conditions });
        await warnIfSkipped(call, [...attempt.firsts.values()]);
        return result;
      }
      [tries.txnId, error] = [outcome.newTxnId(), outcome.withoutDoubt(error)];
    } else if (isSettled(error)) { // An operator has settled the id.
      [tries.txnId, error] = [outcome.newTxnId(), new AbortedRetry(error.message)];
    }
    noteConflict(tries, attempt, error);
    await call.recover(error);
  }
}

module.exports = { run };

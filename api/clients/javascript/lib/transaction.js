// SPDX-License-Identifier: Apache-2.0
// Interactive transactions: one stream a try, and the loop that tries again.
'use strict';
const { randomBytes } = require('node:crypto');
const mutations = require('./mutations.js');
const outcome = require('./outcome.js');
const { isSettled, leavesDoubt, mayRepeat } = require('./call.js');
const { AbortedRetry, DeadlineExceeded, FailedPrecondition, fromDetail } = require('./errors.js');
const { pairOf, rowsOf } = require('./row.js');
const { rangeOf, toKeys } = require('./values.js');

const UNSENT_BYTES_MAX = 1 << 20;
const UNSENT_MAX = 1000;
const CONTENDED_MAX = 8;

function sizeOf(mutation) {
  const { key, value, payload, headers } = Object.values(mutation)[0];
  return key.length + ((value ?? payload)?.length ?? 0) + (headers ? JSON.stringify(headers).length : 0);
}

// One try: its stream, and what the loop must know of it.
class Attempt {
  failure;
  isCommitSent = false;
  read = new Set(); // keys, in hex
  firsts = new Map(); // the first mutation of each kind: they decide on the home
  #call;
  #tries;
  #stream;
  #isOver = false;
  #queue = Promise.resolve(); // Calls that were made together take turns.
  #unsent = [];
  #unsentBytes = 0;

  constructor(call, tries) {
    this.#call = call;
    this.#tries = tries;
  }

  #check() {
    if (this.#isOver) throw new FailedPrecondition('the transaction has ended: use it only inside its function, and await each call');
    if (this.failure) throw this.failure;
  }

  async write(mutation) {
    this.#check();
    const [kind] = Object.keys(mutation);
    if (!this.firsts.has(kind)) this.firsts.set(kind, mutation);
    this.#unsent.push(mutation);
    this.#unsentBytes += sizeOf(mutation);
    if (this.#unsentBytes >= UNSENT_BYTES_MAX || this.#unsent.length >= UNSENT_MAX) await this.ask();
  }

  // Sends the writes that are due, and the requests. Returns the last answer. Any failure ends the try.
  async ask(...requests) {
    this.#check();
    const due = this.#unsent.length > 0 ? [{ write: { mutations: this.#unsent } }] : [];
    this.#unsent = [];
    this.#unsentBytes = 0;
    const answer = this.#queue.then(() => this.#exchange([...due, ...requests]));
    this.#queue = answer.catch((error) => { this.failure ??= error; });
    return answer;
  }

  async #exchange(requests) {
    if (this.failure) throw this.failure;
    if (this.#call.left() <= 0) throw new DeadlineExceeded('the transaction took longer than its timeout');
    if (!this.#stream) {
      const { txnId, begin, contended } = this.#tries;
      if (contended.length > 0) requests.unshift({ get: { keys: [...contended].sort(Buffer.compare), forUpdate: true } });
      requests.unshift({ begin: { keyspace: this.#call.keyspace, txnId, begin, hlc: String(this.#call.nodes.newest) } });
      this.#stream = this.#call.open('Transact');
    }
    requests.forEach((request) => this.#stream.send(request));
    this.isCommitSent = 'commit' in requests.at(-1);
    let answer;
    for (let left = requests.length; left > 0; left -= 1) {
      answer = await this.#stream.receive(this.#call.patience());
      if (answer.error) throw fromDetail(answer.error, this.#stream.link.address);
      this.#tries.begin ??= answer.begun?.begin;
    }
    this.#call.nodes.observe(answer.rows?.snapshot ?? 0);
    return answer;
  }

  // Commits the writes. Without writes and conditions there is nothing to do: what was read is one snapshot.
  async commit(conditions) {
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

  async get(key) {
    return (await this.getMany([key]))[0];
  }

  async getMany(keys) {
    return (await this.getRows(keys)).map((row) => row?.value);
  }

  async getRow(key) {
    return (await this.getRows([key]))[0];
  }

  async getRows(keys) {
    const wanted = toKeys(keys);
    if (wanted.length === 0) return [];
    wanted.forEach((key) => this.#attempt.read.add(key.toString('hex')));
    return rowsOf(wanted, (await this.#attempt.ask({ get: { keys: wanted } })).rows.rows);
  }

  async* scan(prefix) {
    for (let range = rangeOf(prefix); ;) {
      const { rows: page } = await this.#attempt.ask({ scan: range });
      for (const row of page.scanned) yield pairOf(row);
      if (!page.more) return;
      range = { start: page.resume, end: range.end };
    }
  }

  // These throw a wrong argument at once, so that it ends the transaction also where the call is not awaited.
  put(key, value, options) {
    return this.#attempt.write(mutations.put(key, value, options));
  }

  delete(key) {
    return this.#attempt.write(mutations.remove(key));
  }

  add(key, amount, bounds) {
    return this.#attempt.write(mutations.add(key, amount, bounds));
  }

  emit(topic, key, payload, options) {
    return this.#attempt.write(mutations.emit(topic, key, payload, options));
  }

  consume(effect) {
    return this.#attempt.write(mutations.consume(effect));
  }
}

async function run(call, fn, conditions) {
  // What one try leaves to the next. `begin` is that of the first: the older of two in conflict wins. Contended keys are locked first.
  const tries = { txnId: randomBytes(16), begin: undefined, contended: [] };
  for (;;) {
    const attempt = new Attempt(call, tries);
    const txn = new Transaction(attempt, tries.txnId);
    let result;
    let error;
    try {
      result = await fn(txn);
      const committed = await attempt.commit(conditions);
      if (committed) txn.timestamp = outcome.timestampOf(call, committed, { conditions });
      return result;
    } catch (thrown) {
      // The function may have caught the failure, or wrapped it: the transaction's own record decides.
      error = attempt.failure;
      if (!error || !(attempt.isCommitSent || mayRepeat(error))) throw thrown;
    } finally {
      await attempt.end();
    }
    if (attempt.isCommitSent && leavesDoubt(error)) {
      call.leaveNode();
      const told = await outcome.resolve(call, tries.txnId, error.key?.length > 0 ? error.key : outcome.homeOf([...attempt.firsts.values()], conditions));
      if (told.result !== outcome.ABORTED) {
        txn.timestamp = outcome.timestampOf(call, told, { conditions });
        return result;
      }
      [tries.txnId, error] = [randomBytes(16), outcome.withoutDoubt(error)];
    } else if (isSettled(error)) { // An operator has settled the id.
      [tries.txnId, error] = [randomBytes(16), new AbortedRetry(error.message)];
    }
    if (error instanceof AbortedRetry && attempt.read.has(error.key.toString('hex')) && !tries.contended.some((key) => key.equals(error.key))) {
      tries.contended = [...tries.contended, error.key].slice(-CONTENDED_MAX);
    }
    await call.recover(error);
  }
}

module.exports = { run };

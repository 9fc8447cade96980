// SPDX-License-Identifier: Apache-2.0
// Notices writes that a transaction's function makes on the database instead of on its transaction.
'use strict';
const { AsyncLocalStorage } = require('node:async_hooks');
const warn = require('./warn.js');
const { FailedPrecondition, named } = require('./errors.js');
const { keyOf } = require('./mutations.js');

const WRITES_MAX = 1000;
const ADVICE = 'write through the transaction, or after it';
const IS_TRUSTED = Symbol('trusted');

const current = new AsyncLocalStorage();
let running = 0; // functions

// A span is {start, end, isClosed}. An empty end is unbounded, and a closed span includes its end.
const spanOf = (key) => ({ start: key, end: key, isClosed: true });
const reaches = ({ end, isClosed }, key) => (isClosed ? key.compare(end) <= 0 : end.length === 0 || key.compare(end) < 0);

function enclosing() {
  const scope = running > 0 && current.getStore();
  return scope ? [scope, ...scope.outer].filter(({ isOpen }) => isOpen) : [];
}

// One run of a transaction's function, including the work that it starts, until it returns.
class Scope {
  reads = []; // spans
  outer;
  isOpen = true;
  #call;
  #writes = [];

  constructor(call, outer) {
    this.#call = call;
    this.outer = outer;
  }

  async run(fn, txn) {
    if (fn[IS_TRUSTED]) return fn(txn);
    running += 1;
    try {
      return await current.run(this, fn, txn);
    } finally {
      this.isOpen = false;
      running -= 1;
      if (running === 0) current.disable(); // Before Node.js 24, it slows all promises of the process.
    }
  }

  // A write before the first read is part of the snapshot, so it cannot conflict.
  record(call, mutations) {
    if (this.reads.length === 0 || call.nodes.cluster.id !== this.#call.nodes.cluster.id || call.fullName !== this.#call.fullName) return;
    for (const mutation of mutations) {
      if (this.#writes.length < WRITES_MAX && !mutation.emit && !mutation.consume) this.#writes.push(mutation.deleteRange ?? spanOf(keyOf(mutation)));
    }
  }

  // After a conflict, throws an error if the function itself has changed what it read.
  check() {
    const key = this.#writes.find((write) => this.reads.some((read) => reaches(read, write.start) && reaches(write, read.start)))?.start;
    if (!key) return;
    throw new FailedPrecondition(`${named(key)}: the transaction conflicts with a write that its own function made outside it; `
      + `that write was committed, and the transaction was rolled back: ${ADVICE}`, { key, reason: 'WRITE_OUTSIDE_TRANSACTION' });
  }
}

// Warns if a transaction's function is about to commit the mutations. If so, returns a function to call once they are committed.
function notice(call, mutations, scopes = enclosing()) {
  if (scopes.length === 0 || mutations.length === 0) return undefined;
  warn.aboutBypass(`a write bypasses the enclosing transaction, so it is not rolled back, and a retry repeats it: ${ADVICE}`);
  return () => scopes.forEach((scope) => scope.record(call, mutations));
}

// Returns the result of `commit`, which commits the mutations.
function watching(call, mutations, commit) {
  const record = notice(call, mutations);
  return record ? commit().then((result) => { record(); return result; }) : commit();
}

// Marks a transaction function of this package, which needs no tracking.
const trusted = (fn) => Object.assign(fn, { [IS_TRUSTED]: true });

module.exports = { Scope, enclosing, notice, spanOf, trusted, watching };

// SPDX-License-Identifier: Apache-2.0
// Refuses the calls that a transaction's function makes on a database instead of on its transaction.
// Such a write is repeated by each retry and survives a rollback. Such a read is not validated, so an update can be lost.
'use strict';
const { AsyncLocalStorage } = require('node:async_hooks');
const { shared } = require('./copies.js');
const { FailedPrecondition } = require('./errors.js');
const { checkCallback, optionsOf } = require('./options.js');

// A scope is one run of a transaction's function. The work that it starts inherits it, and may outlive it.
const scopes = shared('scopes', { current: new AsyncLocalStorage(), open: 0 });

async function insideTransaction(fn, txn) {
  const scope = { isOpen: true };
  scopes.open += 1;
  try {
    return await scopes.current.run(scope, fn, txn);
  } finally {
    scope.isOpen = false;
    scopes.open -= 1;
    if (scopes.open === 0) scopes.current.disable(); // Before Node.js 24, it slows all promises of the process.
  }
}

const isInside = () => scopes.open > 0 && scopes.current.getStore()?.isOpen;

function outsideTransaction(fn, ...rest) {
  optionsOf('outsideTransaction', rest);
  checkCallback(fn, 'the argument of outsideTransaction');
  return isInside() ? scopes.current.run({ isOpen: false }, fn) : fn();
}

function check(advice = "use the function's txn, or collection.within(txn)") {
  if (!isInside()) return;
  throw new FailedPrecondition(`this call is inside a transaction's function, but would not be part of that transaction: ${advice}, `
    + 'or step outside with outsideTransaction(() => ...)', { reason: 'OUTSIDE_TRANSACTION' });
}

module.exports = { check, insideTransaction, outsideTransaction };

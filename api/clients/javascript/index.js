// SPDX-License-Identifier: Apache-2.0
// The client of Lightcone. index.d.ts describes each call.
// `import` and `require` both load this file, so a program that uses both has one set of error classes.
'use strict';
try {
  require('@grpc/grpc-js');
} catch (cause) {
  if (cause.message.startsWith('Dynamic require')) {
    const banner = "import { createRequire } from 'node:module'; const require = createRequire(import.meta.url);";
    throw new Error(`gRPC needs \`require\` in an ESM bundle. Run esbuild with --banner:js="${banner}"`, { cause });
  }
  if (cause.code !== 'MODULE_NOT_FOUND') throw cause;
  throw new Error('lightcone-db is missing its dependencies. To install from a directory, use `npm install --install-links DIR`', { cause });
}
const { outsideTransaction } = require('./lib/bypass.js');
const { connect } = require('./lib/database.js');
const { timeOf } = require('./lib/expiry.js');
const { JsonNumber } = require('./lib/json_number.js');
const {
  put, putJson, remove, deleteRange, deletePrefix, add, setCounter, addElement, removeElement, emit, consume, exists, absent, equals, versionEquals,
} = require('./lib/mutations.js');
const { Missing } = require('./lib/partial.js');
const { elements } = require('./lib/row.js');
const { Subspace } = require('./lib/subspace.js');
const { pack, unpack } = require('./lib/tuple.js');
const {
  LightconeError, LockBusy, Duplicate, AbortedRetry, Cancelled, ClockAhead, ConditionFailed, DeadlineExceeded, FailedPrecondition, InvalidArgument,
  NoSpace, NotFound, NotSupported, Overloaded, PermissionDenied, ResourceExhausted, SnapshotTooOld, Unauthenticated, Unavailable, UnknownOutcome,
} = require('./lib/errors.js');

// Node finds the names for `import` in this literal.
module.exports = {
  connect, put, delete: remove, deleteRange, deletePrefix, add, setCounter, emit, consume, exists, absent, equals, versionEquals, timeOf, pack, unpack,
  addElement, removeElement, elements, Missing, putJson, Subspace, JsonNumber, outsideTransaction,
  LightconeError, LockBusy, Duplicate, AbortedRetry, Cancelled, ClockAhead, ConditionFailed, DeadlineExceeded, FailedPrecondition, InvalidArgument,
  NoSpace, NotFound, NotSupported, Overloaded, PermissionDenied, ResourceExhausted, SnapshotTooOld, Unauthenticated, Unavailable, UnknownOutcome,
};

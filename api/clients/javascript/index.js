// SPDX-License-Identifier: Apache-2.0
// The client of Lightcone. index.d.ts describes each call.
// `import` and `require` both load this file, so a program that uses both has one set of error classes.
'use strict';
try {
  require.resolve('@grpc/grpc-js');
} catch (cause) {
  throw new Error('lightcone-db is missing its dependencies. To install from a directory, use `npm install --install-links DIR`', { cause });
}
const { connect } = require('./lib/database.js');
const { timeOf } = require('./lib/expiry.js');
const { put, remove, add, emit, consume, exists, absent, equals } = require('./lib/mutations.js');
const {
  LightconeError, LockBusy, AbortedRetry, Cancelled, ClockAhead, ConditionFailed, DeadlineExceeded, FailedPrecondition, InvalidArgument,
  NoSpace, NotFound, NotSupported, Overloaded, PermissionDenied, ResourceExhausted, Unauthenticated, Unavailable, UnknownOutcome,
} = require('./lib/errors.js');

// Node finds the names for `import` in this literal.
module.exports = {
  connect, put, delete: remove, add, emit, consume, exists, absent, equals, timeOf,
  LightconeError, LockBusy, AbortedRetry, Cancelled, ClockAhead, ConditionFailed, DeadlineExceeded, FailedPrecondition, InvalidArgument,
  NoSpace, NotFound, NotSupported, Overloaded, PermissionDenied, ResourceExhausted, Unauthenticated, Unavailable, UnknownOutcome,
};

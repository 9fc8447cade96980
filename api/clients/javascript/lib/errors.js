// SPDX-License-Identifier: Apache-2.0
// The errors, named after `ErrorDetail.status`.
'use strict';
const { inspect } = require('node:util');
const { brand } = require('./copies.js');

const NOTHING = Buffer.alloc(0);

class LightconeError extends Error {
  static status = 'UNKNOWN';

  constructor(message, { cause, ...fields } = {}) {
    super(fields.address ? `${message} (at ${fields.address})` : message, cause && { cause });
    const defaults = { status: new.target.status, address: '', key: NOTHING, txnId: NOTHING, field: '', limit: 0, retryAfterMs: 0, reason: '', fromNode: false };
    Object.assign(this, defaults, fields);
  }

  get name() {
    return this.constructor.name;
  }
}

class InvalidArgument extends LightconeError { static status = 'INVALID_ARGUMENT'; }
class NotFound extends LightconeError { static status = 'NOT_FOUND'; }
class Unauthenticated extends LightconeError { static status = 'UNAUTHENTICATED'; }
class PermissionDenied extends LightconeError { static status = 'PERMISSION_DENIED'; }
class ConditionFailed extends LightconeError {
  static status = 'CONDITION_FAILED';

  // It is not enumerable, because JSON.stringify rejects a BigInt.
  constructor(message, { stockElsewhere = 0n, ...fields } = {}) {
    super(message, fields);
    Object.defineProperty(this, 'stockElsewhere', { value: stockElsewhere });
  }
}
class LockBusy extends ConditionFailed {}
class Duplicate extends ConditionFailed {}
class AbortedRetry extends LightconeError { static status = 'ABORTED_RETRY'; }
class Unavailable extends LightconeError { static status = 'UNAVAILABLE'; }
class DeadlineExceeded extends LightconeError { static status = 'DEADLINE_EXCEEDED'; }
class Overloaded extends LightconeError { static status = 'OVERLOADED'; }
class ResourceExhausted extends LightconeError { static status = 'RESOURCE_EXHAUSTED'; }
class NoSpace extends LightconeError { static status = 'NO_SPACE'; }
class ClockAhead extends LightconeError { static status = 'CLOCK_AHEAD'; }
class FailedPrecondition extends LightconeError { static status = 'FAILED_PRECONDITION'; }
class NotSupported extends LightconeError { static status = 'NOT_SUPPORTED'; }
class Cancelled extends LightconeError { static status = 'CANCELLED'; }
class UnknownOutcome extends LightconeError { static status = 'UNKNOWN_OUTCOME'; }
class SnapshotTooOld extends LightconeError { static status = 'SNAPSHOT_TOO_OLD'; }

const CLASSES = {
  InvalidArgument, NotFound, ConditionFailed, AbortedRetry, Unavailable, DeadlineExceeded, Overloaded, ResourceExhausted, NoSpace, ClockAhead,
  FailedPrecondition, NotSupported, Cancelled, UnknownOutcome, Unauthenticated, PermissionDenied, SnapshotTooOld,
};
// Minifiers rename classes.
for (const [name, kind] of Object.entries({ LightconeError, LockBusy, Duplicate, ...CLASSES })) {
  Object.defineProperty(kind, 'name', { value: name });
  brand(kind, name);
}
const BY_STATUS = new Map([...Object.values(CLASSES).map((kind) => [kind.status, kind]), ['NOT_LEADER', Unavailable], ['STALE_SHARD_MAP', Unavailable]]);

// For errors that do not come from a node.
const DEFAULT_ACTIONS = new Map([
  [AbortedRetry, 'RUN_AGAIN'], [Overloaded, 'SAME_NODE'], [UnknownOutcome, 'RESOLVE'],
  ...[Unavailable, DeadlineExceeded, NoSpace, ClockAhead].map((kind) => [kind, 'NEXT_NODE']),
]);
const ACTIONS = /^ACTION_(?!UNSPECIFIED)(.*)/;
const details = new WeakMap(); // by error, what only this package needs

// Returns what to do next, as a name of the schema's `Action` without its prefix.
function actionOf(error) {
  const action = ACTIONS.exec(details.get(error)?.action)?.[1];
  return action ?? DEFAULT_ACTIONS.get(error?.constructor) ?? 'GIVE_UP';
}

const wantsFailover = (error) => ['NEXT_NODE', 'RESOLVE'].includes(actionOf(error));

// Returns the token for a transaction's next attempt, if the error has one.
const retryOf = (error) => (details.get(error)?.retry?.length > 0 ? details.get(error).retry : undefined);

function onSameNode(error) {
  details.set(error, { action: 'ACTION_SAME_NODE' });
  return error;
}

function onNextNode(error) {
  details.set(error, { action: 'ACTION_NEXT_NODE' });
  return error;
}

function withMessage(error, message) {
  const copy = Object.assign(new error.constructor(message), error);
  details.set(copy, details.get(error));
  return copy;
}

// Returns a key as messages show it: as text, as a tuple, or as bytes.
function named(key) {
  const bytes = Buffer.from(key);
  if (!/[\p{Cc}\ufffd]/u.test(bytes.toString())) return `"${bytes}"`;
  const { unpack } = require('./tuple.js'); // It requires this module.
  try {
    if (bytes[0] !== 0) return inspect(unpack(bytes), { breakLength: Infinity, compact: true });
  } catch { /* It is not a tuple. */ }
  return inspect(bytes);
}

// A refused token is worth another attempt if its file has a new one.
function fromDetail({ status, message, field, limit, retryAfterMs, key, txnId, homes, action, retry, reason }, { address, hasOldToken }) {
  const Kind = reason === 'DUPLICATE' ? Duplicate : BY_STATUS.get(status) ?? LightconeError;
  const subject = field === 'key' && key.length > 0 ? named(key) : field;
  const text = message.includes(subject) ? message : `${subject}: ${message}`;
  const fields = { status, address, key, txnId, field, limit: Number(limit), retryAfterMs, reason, fromNode: true, ...(homes?.length > 0 && { homes }) };
  const error = new Kind(text, Kind === Duplicate ? { ...fields, status: Kind.status } : fields);
  details.set(error, { action, retry });
  return Kind === Unauthenticated && actionOf(error) === 'GIVE_UP' && hasOldToken(true) ? onSameNode(error) : error;
}

module.exports = { LightconeError, LockBusy, Duplicate, ...CLASSES, actionOf, fromDetail, named, onNextNode, onSameNode, retryOf, wantsFailover, withMessage };

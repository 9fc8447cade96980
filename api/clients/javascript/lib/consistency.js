// SPDX-License-Identifier: Apache-2.0
// The options that choose the snapshot of a read.
'use strict';
const { InvalidArgument } = require('./errors.js');
const { toTime } = require('./expiry.js');
const { checkType } = require('./options.js');

const SNAPSHOT = ['at', 'atLeast', 'consistency', 'maxStalenessMs'];
const LEVELS = ['strong', 'read-index', 'strict', 'session', 'bounded', 'at', 'any']; // in the order of the schema's enum
const STALENESS_MAX_MS = 86400000;

// Returns the request fields. `newest` is the session token: the latest timestamp that this client has seen.
function snapshotOf(options, newest) {
  const { maxStalenessMs } = options;
  const isBounded = maxStalenessMs !== undefined;
  const { consistency = isBounded ? 'bounded' : 'strong' } = options;
  const at = toTime(options.at, 'at');
  const atLeast = toTime(options.atLeast, 'atLeast');
  if (!LEVELS.includes(checkType(consistency, 'string', 'consistency'))) {
    throw new InvalidArgument(`consistency must be one of ${LEVELS.join(', ')}, not "${consistency}"`);
  }
  if (isBounded !== (consistency === 'bounded')) throw new InvalidArgument('consistency "bounded" requires maxStalenessMs, and no other level accepts it');
  if (isBounded && !(checkType(maxStalenessMs, 'number', 'maxStalenessMs') >= 1 && maxStalenessMs <= STALENESS_MAX_MS)) {
    throw new InvalidArgument(`maxStalenessMs must be 1 to ${STALENESS_MAX_MS}, not ${maxStalenessMs}`);
  }
  if (at === '0' ? consistency === 'at' : isBounded || ![undefined, 'at', 'read-index'].includes(options.consistency)) {
    throw new InvalidArgument(`consistency "${consistency}" ${at === '0' ? 'requires' : 'does not accept'} the option at`);
  }
  return {
    at,
    atLeast: consistency === 'session' && newest > BigInt(atLeast) ? String(newest) : atLeast,
    consistency: LEVELS.indexOf(consistency),
    maxStalenessUs: isBounded ? Math.floor(maxStalenessMs * 1000) : 0,
  };
}

module.exports = { SNAPSHOT, snapshotOf };

// SPDX-License-Identifier: Apache-2.0
// The ends of keys as callers give them, and timestamps as times.
'use strict';
const { isDate } = require('node:util').types;
const { InvalidArgument } = require('./errors.js');
const { toTimestamp } = require('./values.js');

const TTL_DAYS_MAX = 3660;

function toMs(duration, name) {
  if (typeof duration !== 'number') throw new TypeError(`${name} must be a number, not ${typeof duration}`);
  return duration;
}

function toEnd(end) {
  if (!isDate(end)) return toTimestamp(end);
  if (Number.isNaN(end.getTime())) throw new InvalidArgument('expiresAt is an invalid date');
  return end.getTime() > 0 ? toTimestamp((BigInt(end.getTime()) * 1000n) << 12n) : '1'; // 0 would mean never.
}

// Returns the `end` of a PutExpiring, or undefined for the keyspace's default.
function endOf(options = {}) {
  // A misspelt option would keep the key for ever.
  if (typeof options !== 'object' || options?.ttl !== undefined) throw new TypeError('a put takes its time to live as { ttlMs }');
  const { ttlMs, expiresAt } = options ?? {};
  if (ttlMs === undefined) return expiresAt === undefined ? undefined : { expiresAt: toEnd(expiresAt) };
  if (expiresAt !== undefined) throw new InvalidArgument('a put takes ttlMs or expiresAt, not both');
  if (toMs(ttlMs, 'ttlMs') === Infinity) return { expiresAt: '0' };
  if (!(ttlMs > 0 && ttlMs <= TTL_DAYS_MAX * 86400000)) {
    throw new InvalidArgument(`the ttl must be greater than 0 and at most ${TTL_DAYS_MAX} days, or infinite, not ${ttlMs} ms`);
  }
  return { ttlMs: String(Math.ceil(ttlMs)) };
}

const timeOf = (timestamp) => (toTimestamp(timestamp) === '0' ? undefined : new Date(Number((timestamp >> 12n) / 1000n)));

module.exports = { toMs, endOf, timeOf };

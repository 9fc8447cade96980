// SPDX-License-Identifier: Apache-2.0
// The ends of keys as callers give them, and timestamps as times.
'use strict';
const { isDate } = require('node:util').types;
const { InvalidArgument } = require('./errors.js');
const { checkType, kindOf, optionsOf } = require('./options.js');
const { toTimestamp } = require('./values.js');

const TTL_DAYS_MAX = 3660;

const toMs = (duration, name) => checkType(duration, 'number', name);

function fromDate(date, name) {
  if (!isDate(date)) throw new TypeError(`${name} must be a Date, not ${kindOf(date)}`);
  if (Number.isNaN(date.getTime())) throw new InvalidArgument(`${name} is an invalid date`);
  return (BigInt(Math.max(0, date.getTime())) * 1000n) << 12n;
}

// Converts a Date or a timestamp. No Date may become 0 or 1, which have special meanings.
function toTime(time, name) {
  if (time === undefined) return '0';
  if (isDate(time) && time.getTime() < 1000) throw new InvalidArgument(`${name} is before 2001`);
  return toTimestamp(isDate(time) ? fromDate(time, name) : time);
}

const toDue = (date = new Date(0)) => toTimestamp(fromDate(date, 'notBefore'));

// Returns the `end` of a PutExpiring, or undefined for the keyspace's default.
function endOf({ ttlMs, expiresAt }) {
  if (ttlMs === undefined) return expiresAt === undefined ? undefined : { expiresAt: toTime(expiresAt, 'expiresAt') };
  if (expiresAt !== undefined) throw new InvalidArgument('a put takes ttlMs or expiresAt, not both');
  if (toMs(ttlMs, 'ttlMs') === Infinity) return { expiresAt: '0' };
  if (!(ttlMs > 0 && ttlMs <= TTL_DAYS_MAX * 86400000)) {
    throw new InvalidArgument(`the ttl must be greater than 0 and at most ${TTL_DAYS_MAX} days, or infinite, not ${ttlMs} ms`);
  }
  return { ttlMs: String(Math.ceil(ttlMs)) };
}

function timeOf(timestamp, ...rest) {
  optionsOf('timeOf', rest);
  return toTimestamp(timestamp) === '0' ? undefined : new Date(Number((timestamp >> 12n) / 1000n));
}

module.exports = { toMs, toDue, toTime, endOf, timeOf };

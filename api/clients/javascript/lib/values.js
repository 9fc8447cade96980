// SPDX-License-Identifier: Apache-2.0
// Keys, values and numbers as callers give them.
'use strict';
const { isUint8Array } = require('node:util').types;
const { InvalidArgument } = require('./errors.js');
const { kindOf } = require('./options.js');
const { pack, toUtf8 } = require('./tuple.js');

// September 2001. Every current Unix time, from seconds to nanoseconds, lies between the two.
const UNIX_TIME_MIN = 10n ** 9n;
const TIMESTAMP_MIN = (UNIX_TIME_MIN * 1000000n) << 12n;

// Copies, so that a repeat sends what the first try sent.
function toBytes(data, name) {
  if (typeof data === 'string') return toUtf8(data, name);
  if (isUint8Array(data)) return Buffer.from(data);
  throw new TypeError(`the ${name} must be a string or bytes, not ${kindOf(data)}`);
}

function toKey(key, name = 'key') {
  if (Array.isArray(key)) return pack(key);
  if (typeof key === 'string' || isUint8Array(key)) return toBytes(key, name);
  throw new TypeError(`the ${name} must be a string, bytes or a tuple (array), not ${kindOf(key)}`);
}

function toKeys(keys) {
  if (!Array.isArray(keys)) throw new TypeError('the keys must be an array');
  return [...keys].map((key) => toKey(key));
}

// Mutations and conditions hold 64-bit numbers as decimal text, which JSON.stringify accepts.
function toInt64(number, name) {
  if (typeof number !== 'bigint' && !Number.isSafeInteger(number)) throw new TypeError(`the ${name} must be a safe integer or a BigInt`);
  if (BigInt.asIntN(64, BigInt(number)) !== BigInt(number)) throw new InvalidArgument(`the ${name} does not fit in 64 bits`);
  return String(number);
}

function toTimestamp(timestamp = 0n) {
  if (typeof timestamp !== 'bigint') throw new TypeError(`a timestamp must be a BigInt, not ${typeof timestamp}`);
  if (BigInt.asUintN(64, timestamp) !== timestamp) throw new InvalidArgument(`${timestamp} is not a valid timestamp`);
  if (timestamp >= UNIX_TIME_MIN && timestamp < TIMESTAMP_MIN) {
    throw new InvalidArgument(`the timestamp ${timestamp} is before 2001: check its unit; a cluster timestamp is not a Unix time`);
  }
  return String(timestamp);
}

module.exports = { toBytes, toKey, toKeys, toInt64, toTimestamp };

// SPDX-License-Identifier: Apache-2.0
// Keys, values and numbers as callers give them.
'use strict';
const { isUint8Array } = require('node:util').types;
const { InvalidArgument } = require('./errors.js');

// Copies, so that a repeat sends what the first try sent.
function toBytes(data, name) {
  if (typeof data === 'string' || isUint8Array(data)) return Buffer.from(data);
  throw new TypeError(`the ${name} must be a string or bytes, not ${typeof data}`);
}

function toKeys(keys) {
  if (!Array.isArray(keys)) throw new TypeError('the keys must be an array');
  return keys.map((key) => toBytes(key, 'key'));
}

// Numbers of 64 bits cross the schema's loader as decimal text.
function toInt64(number, name) {
  if (typeof number !== 'bigint' && !Number.isSafeInteger(number)) throw new TypeError(`the ${name} must be a safe integer or a BigInt`);
  if (BigInt.asIntN(64, BigInt(number)) !== BigInt(number)) throw new InvalidArgument(`the ${name} does not fit in 64 bits`);
  return String(number);
}

function toTimestamp(timestamp = 0n) {
  if (typeof timestamp !== 'bigint') throw new TypeError(`a timestamp must be a BigInt, not ${typeof timestamp}`);
  if (BigInt.asUintN(64, timestamp) !== timestamp) throw new InvalidArgument(`${timestamp} is not a valid timestamp`);
  return String(timestamp);
}

// Returns start and end of the keys with a prefix. An empty end is unbounded.
function rangeOf(prefix = '') {
  const start = toBytes(prefix, 'prefix');
  const end = Buffer.from(start.subarray(0, start.findLastIndex((byte) => byte !== 0xff) + 1));
  if (end.length > 0) end[end.length - 1] += 1;
  return { start, end };
}

module.exports = { toBytes, toKeys, toInt64, toTimestamp, rangeOf };

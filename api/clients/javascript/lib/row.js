// SPDX-License-Identifier: Apache-2.0
// What reads and scans return of a key.
'use strict';
const { InvalidArgument } = require('./errors.js');
const { othersOf } = require('./homes.js');
const { optionsOf } = require('./options.js');
const { toBytes } = require('./values.js');

// Adds fields that are not enumerable, so they do not affect how the object compares or prints.
function withHidden(object, fields) {
  for (const name in fields) Object.defineProperty(object, name, { value: fields[name] });
  return object;
}

function rowOf(key, { value, expiresAt, version, others }) {
  return withHidden({ key, value, expiresAt: BigInt(expiresAt) }, { version: BigInt(version), others: othersOf(others) });
}

const rowsOf = (keys, rows) => rows.map((row, i) => (row.found ? rowOf(keys[i], row) : undefined));

function pairOf({ key, value, expiresAt, version, others }) {
  return withHidden([key, value], { key, value, expiresAt: BigInt(expiresAt), version: BigInt(version), others: othersOf(others) });
}

function elements(value = '', ...surplus) {
  optionsOf('elements', surplus);
  const found = [];
  for (let rest = toBytes(value, 'value'); rest.length > 0;) {
    // An element has at most 4096 bytes, so its length has at most two.
    const [start, size] = rest[0] < 128 ? [1, rest[0]] : [2, rest[0] - 128 + 128 * rest[1]];
    const element = rest.subarray(start, start + size);
    if (size === 0 || element.length !== size || found.at(-1)?.compare(element) >= 0) throw new InvalidArgument('the value is not a set');
    found.push(element);
    rest = rest.subarray(start + size);
  }
  return found;
}

module.exports = { rowsOf, pairOf, elements };

// SPDX-License-Identifier: Apache-2.0
// What reads and scans return of a key.
'use strict';
const { InvalidArgument } = require('./errors.js');
const { othersOf } = require('./homes.js');
const { serializable } = require('./json.js');
const { optionsOf } = require('./options.js');
const { toBytes } = require('./values.js');

// With these getters, a typical pair stores three fields, which V8 allocates in one step.
const NEVER = { get: () => 0n };
const NO_OTHERS = { get: () => othersOf() };

function fieldsOf(key, { value, expiresAt, version, others }) {
  return { key, value, expiresAt, version, others: othersOf(others) };
}

const rowsOf = (keys, rows) => rows.map((row, i) => (row.found ? serializable(fieldsOf(keys[i], row)) : undefined));

const valuesOf = (keys, rows) => rows.map((row) => (row.found ? row.value : undefined));

// The fields are not enumerable, so that the pair compares and prints as [key, value].
// A subclass with getters would be far cheaper, but deepStrictEqual would distinguish it from an array.
function pairOf({ key, value, expiresAt, version, others }) {
  const pair = [key, value];
  Object.defineProperty(pair, 'key', { value: key });
  Object.defineProperty(pair, 'value', { value });
  Object.defineProperty(pair, 'expiresAt', expiresAt === 0n ? NEVER : { value: expiresAt });
  Object.defineProperty(pair, 'version', { value: version });
  return Object.defineProperty(pair, 'others', others?.length > 0 ? { value: othersOf(others) } : NO_OTHERS);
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

module.exports = { rowsOf, valuesOf, pairOf, elements };

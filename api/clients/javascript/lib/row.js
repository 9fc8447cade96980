// SPDX-License-Identifier: Apache-2.0
// What reads and scans return of a key.
'use strict';
const { InvalidArgument } = require('./errors.js');
const { othersOf } = require('./homes.js');
const { serializable } = require('./json.js');
const { optionsOf } = require('./options.js');
const { toBytes } = require('./values.js');

function fieldsOf(key, { value, expiresAt, version, others }) {
  return { key, value, expiresAt, version, others: othersOf(others) };
}

const rowsOf = (keys, rows) => rows.map((row, i) => (row.found ? serializable(fieldsOf(keys[i], row)) : undefined));

const valuesOf = (keys, rows) => rows.map((row) => (row.found ? row.value : undefined));

// A [key, value] pair whose fields are not enumerable. Defining them on a plain array would double the cost of a scan.
// They have symbols for keys, because private fields cannot be read through a Proxy.
const [EXPIRES_AT, VERSION, OTHERS] = ['expiresAt', 'version', 'others'].map((name) => Symbol(name));
class ScannedRow extends Array {
  constructor({ key, value, expiresAt, version, others }) {
    super(2);
    this[0] = key;
    this[1] = value;
    this[EXPIRES_AT] = expiresAt;
    this[VERSION] = version;
    this[OTHERS] = othersOf(others);
  }

  get key() { return this[0]; }

  get value() { return this[1]; }

  get expiresAt() { return this[EXPIRES_AT]; }

  get version() { return this[VERSION]; }

  get others() { return this[OTHERS]; }

  [Symbol.for('nodejs.util.inspect.custom')]() { return [this[0], this[1]]; }
}
// So that it prints as an array, and `map` and `slice` return plain ones.
Object.defineProperty(ScannedRow.prototype, 'constructor', { value: Array });

const pairOf = (row) => new ScannedRow(row);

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

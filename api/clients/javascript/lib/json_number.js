// SPDX-License-Identifier: Apache-2.0
// The numbers of JSON that a JavaScript number would round.
'use strict';
const { inspect } = require('node:util');
const { brand, symbolOf } = require('./copies.js');

const NUMBER = /^-?(0|[1-9]\d*)(?:\.(\d+))?(?:[eE]([+-]?\d+))?$/;

// A copy without the prototype would be stored as an object. Both structuredClone and putJson throw at a symbol.
const UNCLONEABLE = symbolOf('JsonNumber');

// It has no arithmetic, because that would round it unnoticed.
class JsonNumber {
  constructor(text) {
    if (typeof text !== 'string' || !NUMBER.test(text)) throw new TypeError(`JsonNumber expects the text of a JSON number, not ${inspect(text)}`);
    this.text = text;
    this.uncloneable = UNCLONEABLE;
    Object.freeze(this);
  }

  toString() {
    return this.text;
  }

  toJSON() {
    return this.text;
  }

  valueOf() {
    throw new TypeError(`${this.text} does not fit in a number; use its text, or round it with Number(value.text)`);
  }
}
brand(JsonNumber, 'JsonNumber');

// Returns the same text for all spellings of a magnitude.
function normalize(text) {
  const [, whole, fraction = '', exponent = '0'] = NUMBER.exec(text);
  const digits = whole + fraction;
  const first = digits.search(/[1-9]/);
  let last = digits.length - 1;
  while (digits[last] === '0') last -= 1;
  return first < 0 ? '0' : `${digits.slice(first, last + 1)}e${Number(exponent) + whole.length - first}`;
}

// Returns whether the nearest JavaScript number would be written as the same number again.
const survives = (text) => Number.isFinite(Number(text)) && normalize(String(Number(text))) === normalize(text);

// As in tuples, an integer that is not safe is a BigInt.
function parseNumber(text) {
  if (/^-?\d+$/.test(text)) return Number.isSafeInteger(Number(text)) ? Number(text) : BigInt(text);
  return survives(text) ? Number(text) : new JsonNumber(text);
}

module.exports = { JsonNumber, parseNumber };

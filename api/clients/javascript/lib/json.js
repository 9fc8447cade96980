// SPDX-License-Identifier: Apache-2.0
// Values that are stored as JSON in UTF-8, and the JSON form of the objects that calls return.
'use strict';
const { randomUUID } = require('node:crypto');
const { isDate } = require('node:util').types;
const { InvalidArgument, named } = require('./errors.js');
const { JsonNumber, parseNumber } = require('./json_number.js');
const { kindOf } = require('./options.js');

const UTF8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
const SURROGATE = /\p{Surrogate}/u;
const PLAIN_LEVELS = 16; // Deeper values, and cycles, take the slow path.

// Before Node.js 22, JSON gives no access to the text of a number, so a marked string stands in for it.
const MARK = randomUUID();
const STAND_INS = new RegExp(`"${MARK}([^"]*)"`, 'g');
const MAY_ROUND = /(?:^|[:,[\s])-?\d(?:[\d.]{15}|[\d.]*[eE][+-]?\d{3})/; // Its start rules out most strings, such as hashes and UUIDs.
const TOKENS = /"[^"\\]*(?:\\.[^"\\]*)*"|-?\d[\d.eE+-]*/g; // strings and numbers

// Names a value whose content JSON.stringify would lose. `given` is what it was before its toJSON.
function lossOf(value, given, isInArray) {
  switch (typeof value) {
    case 'string': return SURROGATE.test(value) && 'a string with an unpaired surrogate';
    case 'number': return !Number.isFinite(value) && String(value);
    case 'undefined': return isInArray && 'undefined in an array';
    case 'function': case 'symbol': return `a ${typeof value}`;
    case 'object': return value === null ? isDate(given) && 'an invalid Date' : !['Object', 'Array'].includes(kindOf(value)) && `a ${kindOf(value)}`;
    default: return false;
  }
}

function replace(name, value) {
  const given = this[name];
  const loss = lossOf(name) || lossOf(value, given, Array.isArray(this));
  if (loss) throw new TypeError(`the value cannot be stored as JSON: it contains ${loss}`);
  if (typeof given === 'bigint' || typeof value === 'bigint') return MARK + (typeof given === 'bigint' ? given : value); // even if BigInt has a toJSON
  if (typeof given === 'object' && given instanceof JsonNumber) return MARK + given.text;
  // Plain digits would be read as an exact integer, which differs from this number.
  return Number.isInteger(value) && !Number.isSafeInteger(value) ? MARK + value.toExponential() : value;
}

// Returns whether `replace` would leave all of a value as it is, apart from checking its strings. That function makes JSON.stringify much slower.
function isPlain(value, levels) {
  if (typeof value === 'number') return Math.abs(value) <= Number.MAX_SAFE_INTEGER;
  if (typeof value !== 'object' || value === null) return typeof value === 'string' || typeof value === 'boolean' || value === null;
  if (levels === 0 || value.toJSON !== undefined) return false;
  if (Array.isArray(value)) {
    for (let i = 0; i < value.length; i += 1) if (!isPlain(value[i], levels - 1)) return false;
    return true;
  }
  if (Object.getPrototypeOf(value) !== Object.prototype || Symbol.toStringTag in value) return false;
  for (const name in value) if (!isPlain(value[name], levels - 1)) return false;
  return true;
}

function encode(value) {
  const plain = isPlain(value, PLAIN_LEVELS) && JSON.stringify(value);
  if (plain && !plain.includes('\\ud')) return plain; // Only an unpaired surrogate is escaped like that.
  const text = JSON.stringify(value, replace);
  if (text === undefined) throw new TypeError(`the value cannot be stored as JSON: it is of type ${kindOf(value)}`);
  return text.includes(MARK) ? text.replace(STAND_INS, '$1') : text;
}

function parse(text) {
  const value = JSON.parse(text); // The patterns rely on valid JSON.
  if (!MAY_ROUND.test(text)) return value;
  const mayRound = (token) => token[0] !== '"' && MAY_ROUND.test(token) && typeof parseNumber(token) !== 'number';
  const marked = text.replace(TOKENS, (token) => (mayRound(token) ? `"${MARK}${token}"` : token));
  if (marked.length === text.length) return value;
  return JSON.parse(marked, (_, it) => (typeof it === 'string' && it.startsWith(MARK) ? parseNumber(it.slice(MARK.length)) : it));
}

function notJson(key, cause) {
  return new InvalidArgument(`the value${key ? ` of ${named(key)}` : ''} is not JSON: ${cause.message}`, { cause, ...(key && { key }) });
}

function decode(value, key) {
  try {
    return value === undefined ? undefined : parse(UTF8.decode(value));
  } catch (cause) {
    throw notJson(key, cause);
  }
}

const TO_JSON = {
  value() {
    return Object.fromEntries(Object.entries(this).map(([name, field]) => [name, typeof field === 'bigint' ? String(field) : field]));
  },
};

// JSON.stringify rejects a BigInt, so the object's timestamps become decimal strings.
const serializable = (object) => Object.defineProperty(object, 'toJSON', TO_JSON);

module.exports = { encode, decode, notJson, parse, serializable };

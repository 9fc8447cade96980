// SPDX-License-Identifier: Apache-2.0
// Values that are stored as JSON in UTF-8, and the JSON form of the objects that calls return.
'use strict';
const { InvalidArgument, named } = require('./errors.js');
const { kindOf } = require('./options.js');

const UTF8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

// JSON.stringify would silently store these as null or {}.
function rejectLoss(name, value) {
  const isLost = typeof value === 'number' ? !Number.isFinite(value) : value instanceof Map || value instanceof Set || value instanceof Promise;
  if (isLost) throw new TypeError(`the value cannot be stored as JSON: it contains ${typeof value === 'number' ? value : `a ${kindOf(value)}`}`);
  return value;
}

function encode(value) {
  const text = JSON.stringify(value, rejectLoss);
  if (text === undefined) throw new TypeError(`the value cannot be stored as JSON: it is of type ${kindOf(value)}`);
  return text;
}

function decode(value, key) {
  try {
    return value === undefined ? undefined : JSON.parse(UTF8.decode(value));
  } catch (cause) {
    throw new InvalidArgument(`the value${key ? ` of ${named(key)}` : ''} is not JSON: ${cause.message}`, { cause, ...(key && { key }) });
  }
}

const TO_JSON = {
  value() {
    return Object.fromEntries(Object.entries(this).map(([name, field]) => [name, typeof field === 'bigint' ? String(field) : field]));
  },
};

// JSON.stringify rejects a BigInt, so the object's timestamps become decimal strings.
const serializable = (object) => Object.defineProperty(object, 'toJSON', TO_JSON);

module.exports = { encode, decode, serializable };

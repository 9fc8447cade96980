// SPDX-License-Identifier: Apache-2.0
// Rejects unknown options and surplus arguments, which JavaScript would ignore.
'use strict';
const { signals } = require('node:os').constants;
const { isGeneratorFunction } = require('node:util').types;
const { InvalidArgument } = require('./errors.js');

const CALL = ['timeoutMs', 'traceparent', 'signal'];
const NO_OPTIONS = Object.freeze({}); // Most calls have none, and skip the checks.

function kindOf(value) {
  if (value === null) return 'null';
  if (value instanceof AbortSignal) return 'AbortSignal';
  return typeof value === 'object' ? Object.prototype.toString.call(value).slice('[object '.length, -1) : typeof value;
}

const isRecord = (value) => kindOf(value) === 'Object';

const expected = (known) => (known.length > 0 ? `its options are ${known.join(', ')}` : 'it has no options');

// Returns the options of the function `name`. `rest` holds the arguments after its positional ones.
function optionsOf(name, rest, known = []) {
  if (rest.length === 0 || rest[0] === NO_OPTIONS) return NO_OPTIONS;
  const isArrayCallback = rest.length === 2 && Number.isInteger(rest[0]) && Array.isArray(rest[1]); // as in keys.map(absent)
  const isSignalListener = typeof rest[0] === 'string' && Object.hasOwn(signals, rest[0]); // as in process.on('SIGTERM', lock.release.bind(lock))
  if (isArrayCallback || isSignalListener || rest[0] instanceof Event) return {};
  const options = rest[0] ?? {};
  if (rest.slice(1).some((surplus) => surplus !== undefined)) throw new TypeError(`${name} got too many arguments; ${expected(known)}`);
  if (!isRecord(options)) throw new TypeError(`${name} got an unexpected ${kindOf(options)} argument; ${expected(known)}`);
  for (const option in options) {
    if (!known.includes(option)) throw new TypeError(`${name} has no option "${option}"; ${expected(known)}`);
  }
  return options;
}

const pick = (options, names) => (options === NO_OPTIONS ? options : Object.fromEntries(names.map((name) => [name, options[name]])));

function checkType(value, type, name) {
  if (typeof value !== type) throw new TypeError(`${name} must be a ${type}, not ${kindOf(value)}`);
  return value;
}

// Calling a generator function would run none of its body.
function checkCallback(callback, name) {
  if (isGeneratorFunction(callback)) throw new TypeError(`${name} must not be a generator function`);
  return checkType(callback, 'function', name);
}

const toFlag = (value, name) => value !== undefined && checkType(value, 'boolean', name);

// Passes undefined through.
function toInteger(value, name, min, max = Number.MAX_SAFE_INTEGER) {
  if (value === undefined || (Number.isInteger(checkType(value, 'number', name)) && value >= min && value <= max)) return value;
  const bounds = max === Number.MAX_SAFE_INTEGER ? `of at least ${min}` : `from ${min} to ${max}`;
  throw new InvalidArgument(`${name} must be an integer ${bounds}, not ${value}`);
}

module.exports = { CALL, NO_OPTIONS, checkCallback, checkType, isRecord, kindOf, optionsOf, pick, toFlag, toInteger };

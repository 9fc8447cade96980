// SPDX-License-Identifier: Apache-2.0
// Converts the keys, documents and rejections of collections between JavaScript and the node's messages.
'use strict';
const { inspect } = require('node:util');
const json = require('./json.js');
const { ConditionFailed, Duplicate, InvalidArgument, NotFound } = require('./errors.js');
const { endOf } = require('./expiry.js');
const { NO_OPTIONS, isRecord, kindOf } = require('./options.js');
const { pack, unpack } = require('./tuple.js');
const { toTimestamp } = require('./values.js');

const SURROGATE = /\p{Surrogate}/u;
const REJECTIONS = new Map([['ALREADY_EXISTS', Duplicate], ['DUPLICATE', Duplicate], ['NOT_FOUND', NotFound], ['CONDITION_FAILED', ConditionFailed]]);

const show = (value) => inspect(value, { maxStringLength: 60, maxArrayLength: 8, depth: 1, breakLength: Infinity });

function toDocKey(key) {
  if (typeof key === 'string' && !SURROGATE.test(key)) return { text: key };
  if (Number.isSafeInteger(key)) return { integer: key };
  if (key == null || (Array.isArray(key) && key.length === 0)) throw new TypeError('the key of a document must not be null or an empty tuple');
  return { tuple: pack(Array.isArray(key) ? key : [key]) };
}

function fromDocKey({ text, integer, tuple }) {
  if (text !== undefined) return text;
  if (integer !== undefined) return Number.isSafeInteger(Number(integer)) ? Number(integer) : integer;
  try {
    const elements = unpack(tuple);
    return elements.length === 1 && !Array.isArray(elements[0]) ? elements[0] : elements;
  } catch { // After a raw write, the bytes may not be a tuple.
    return tuple;
  }
}

const rowKey = (collection, key) => Buffer.concat([pack([collection, 'doc']), key.tuple ?? pack([fromDocKey(key)])]);

// Returns the key of a row that a DocWriteRequest writes, with which its outcome can be settled.
const homeOf = ({ writes: [{ collection, key }] }) => rowKey(collection, key);

function toObject(value, name = 'a document') {
  const text = json.encode(value);
  if (text[0] !== '{') throw new TypeError(`${name} must be an object, not ${show(value)}`);
  return text;
}

function toFields(fields, name) {
  if (fields === undefined) return undefined;
  if (!isRecord(fields)) throw new TypeError(`${name} must be an object that maps paths to values, not ${kindOf(fields)}`);
  return Object.keys(fields).map((path) => ({ path, json: json.encode(fields[path]) }));
}

function toIndexedValue(index, value) {
  try {
    return json.encode(value);
  } catch (cause) {
    throw new InvalidArgument(`index "${index}" cannot hold ${show(value)}`, { reason: 'WRONG_TYPE', field: index, cause });
  }
}

// Returns a DocMutation without an action. All have the same shape, which keeps the encoder fast.
function toWrite(collection, key, options) {
  const write = {
    collection, key: toDocKey(key), insert: undefined, put: undefined, update: undefined, delete: undefined,
    ttlMs: undefined, expiresAt: undefined, ifVersion: undefined, ifFields: undefined, returnsDocument: false,
  };
  if (options === NO_OPTIONS) return write;
  if (options.ifVersion == null && 'ifVersion' in options) {
    throw new TypeError(`ifVersion is ${options.ifVersion}; pass the version of a document, or leave the option out to write unconditionally`);
  }
  if (options.ifVersion === 0n) throw new InvalidArgument('ifVersion must be the version of a committed document, not 0');
  write.ifVersion = toTimestamp(options.ifVersion);
  write.ifFields = toFields(options.ifFields, 'ifFields');
  return Object.assign(write, endOf(options));
}

function toIndexFields(fields) {
  if (!isRecord(fields)) throw new TypeError("the fields must map paths to types, as in { 'address.city': 'string' }");
  const paths = Object.keys(fields);
  if (paths.length > 1 && paths.some((path) => /^\d+$/.test(path))) {
    throw new InvalidArgument('a compound index cannot have a field whose name is a number, because JavaScript would reorder it');
  }
  return paths.map((path) => ({ path, type: fields[path] }));
}

// A raw write may have stored an empty value, which has a version.
const exists = (message) => message.json !== '' || message.version !== 0n;

function valueOf(collection, message) {
  try {
    return json.parse(message.json);
  } catch (cause) {
    throw json.notJson(rowKey(collection, message.key), cause);
  }
}

const documentOf = (collection, message) => json.serializable({
  key: fromDocKey(message.key), value: valueOf(collection, message), cursor: message.cursor, version: message.version, expiresAt: message.expiresAt,
});

function rejectionOf(rejection, writes) {
  if (!rejection) return new ConditionFailed('the write was rejected, but the reason was lost');
  const { position, reason, index, message } = rejection;
  const Kind = REJECTIONS.get(reason) ?? InvalidArgument;
  return new Kind(message, { reason, field: index, key: rowKey(writes[position].collection, writes[position].key) });
}

module.exports = { documentOf, exists, fromDocKey, homeOf, rejectionOf, toDocKey, toFields, toIndexFields, toIndexedValue, toObject, toWrite, valueOf };

// SPDX-License-Identifier: Apache-2.0
// The parts of a commit: mutations and conditions.
'use strict';
const json = require('./json.js');
const { InvalidArgument } = require('./errors.js');
const { endOf, toDue } = require('./expiry.js');
const { checkType, isRecord, kindOf, optionsOf } = require('./options.js');
const { rangeOf } = require('./range.js');
const { toBytes, toInt64, toKey, toTimestamp } = require('./values.js');

const EXPIRY = ['ttlMs', 'expiresAt'];
const COUNTER = ['min', 'max', 'ttlMs'];
const KINDS = ['put', 'putExpiring', 'delete', 'deleteRange', 'merge', 'increment', 'assign', 'emit', 'consume'];
const TESTS = ['exists', 'absent', 'valueEquals', 'versionEquals'];

function put(key, value, ...rest) {
  const [row, end] = [{ key: toKey(key), value: toBytes(value, 'value') }, endOf(optionsOf('put', rest, EXPIRY))];
  return end ? { putExpiring: { ...row, ...end } } : { put: row };
}

const putJson = (key, value, ...rest) => put(key, json.encode(value), optionsOf('putJson', rest, EXPIRY));

function remove(key, ...rest) {
  optionsOf('delete', rest);
  return { delete: { key: toKey(key) } };
}

function deleteRange(start, end, ...rest) {
  optionsOf('deleteRange', rest);
  const range = { start: toKey(start, 'start'), end: toKey(end, 'end') };
  if (range.start.length === 0) range.start = Buffer.of(0); // the smallest key
  if (range.start.compare(range.end) >= 0) throw new InvalidArgument('the end of a range to delete must be greater than its start');
  return { deleteRange: range };
}

function deletePrefix(prefix, ...rest) {
  optionsOf('deletePrefix', rest);
  if (toKey(prefix, 'prefix').length === 0) throw new InvalidArgument('the prefix to delete must not be empty');
  const { start, end } = rangeOf(prefix);
  if (end.length === 0) throw new InvalidArgument('a prefix of only 0xff bytes has no end; use deleteRange');
  return deleteRange(start, end);
}

function counterOf(key, amount, options) {
  const [min, max] = [options.min, options.max].map((bound) => (bound === undefined ? undefined : { value: toInt64(bound, 'bound') }));
  if (options.min > options.max) throw new InvalidArgument('min must not be greater than max');
  return { key: toKey(key), amount: toInt64(amount, 'amount'), min, max, ttlMs: endOf(options)?.ttlMs };
}

function add(key, amount, ...rest) {
  const { ttlMs, ...counter } = counterOf(key, amount, optionsOf('add', rest, COUNTER));
  return ttlMs ? { increment: { ...counter, ttlMs } } : { merge: { ...counter, type: 'MERGE_TYPE_COUNTER' } };
}

const increment = (key, amount, options) => ({ increment: { ...counterOf(key, amount, options), returnsValue: true } });

function setCounter(key, value, ...rest) {
  optionsOf('setCounter', rest);
  return { assign: { key: toKey(key), type: 'MERGE_TYPE_COUNTER', value: Buffer.from(toInt64(value, 'value')) } };
}

function setMerge(name, key, element, rest) {
  optionsOf(name, rest);
  return { key: toKey(key), type: 'MERGE_TYPE_SET', element: toBytes(element, 'element') };
}

const addElement = (key, element, ...rest) => ({ merge: setMerge('addElement', key, element, rest) });

const removeElement = (key, element, ...rest) => ({ merge: { ...setMerge('removeElement', key, element, rest), remove: true } });

function toHeaders(headers) {
  if (!isRecord(headers)) throw new TypeError(`headers must be a plain object, not ${kindOf(headers)}`);
  const toText = (value) => (Number.isFinite(value) || ['bigint', 'boolean'].includes(typeof value) ? String(value) : value);
  return Object.fromEntries(Object.entries(headers).map(([name, value]) => [name, checkType(toText(value), 'string', `the header "${name}"`)]));
}

function emit(topic, key, payload = '', ...rest) {
  const { headers, notBefore } = optionsOf('emit', rest, ['headers', 'notBefore']);
  checkType(topic, 'string', 'the topic');
  return { emit: { topic, key: toKey(key), payload: toBytes(payload, 'payload'), headers: toHeaders(headers ?? {}), notBefore: toDue(notBefore) } };
}

function consume(effect, ...rest) {
  optionsOf('consume', rest);
  const { topic, key, position } = effect ?? {};
  if (typeof topic !== 'string' || typeof position !== 'string') throw new TypeError(`consume expects an outbox message, not ${kindOf(effect)}`);
  return { consume: { topic, key: toKey(key), position } };
}

function condition(name, key, test, rest) {
  optionsOf(name, rest);
  return { key: toKey(key), ...test };
}

const exists = (key, ...rest) => condition('exists', key, { exists: true }, rest);

const absent = (key, ...rest) => condition('absent', key, { absent: true }, rest);

const equals = (key, value, ...rest) => condition('equals', key, { valueEquals: toBytes(value, 'value') }, rest);

function versionEquals(key, version, ...rest) {
  return condition('versionEquals', key, { versionEquals: toTimestamp(checkType(version, 'bigint', 'the version')) }, rest);
}

function toList(items, isValid, expected) {
  const list = typeof items === 'object' && items?.[Symbol.iterator] ? [...items] : undefined;
  if (!list?.every((item) => isRecord(item) && isValid(Object.keys(item).filter((field) => field !== 'key')))) throw new TypeError(expected);
  return list;
}

const isOneOf = (names) => (fields) => fields.length === 1 && names.includes(fields[0]);

const toMutations = (items) => toList(items, isOneOf(KINDS), 'commit expects an array of mutations, such as [put(key, value)]');

const toConditions = (items) => (items == null ? [] : toList(items, isOneOf(TESTS), '`when` must be an array of conditions, such as [absent(key)]'));

// Returns the key of a mutation, or the start of its range.
function keyOf(mutation) {
  const [{ key, start }] = Object.values(mutation);
  return key ?? start;
}

module.exports = {
  COUNTER, EXPIRY, put, putJson, remove, deleteRange, deletePrefix, add, increment, setCounter, addElement, removeElement, emit, consume,
  exists, absent, equals, versionEquals, toMutations, toConditions, keyOf,
};

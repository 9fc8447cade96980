// SPDX-License-Identifier: Apache-2.0
// The parts of a commit: mutations and conditions.
'use strict';
const { endOf } = require('./expiry.js');
const { toBytes, toInt64 } = require('./values.js');

function put(key, value, options) {
  const [row, end] = [{ key: toBytes(key, 'key'), value: toBytes(value, 'value') }, endOf(options)];
  return end ? { putExpiring: { ...row, ...end } } : { put: row };
}

const remove = (key) => ({ delete: { key: toBytes(key, 'key') } });

function add(key, amount, bounds = {}) {
  const [min, max] = [bounds.min, bounds.max].map((bound) => (bound === undefined ? undefined : { value: toInt64(bound, 'bound') }));
  return { merge: { key: toBytes(key, 'key'), type: 'MERGE_TYPE_COUNTER', amount: toInt64(amount, 'amount'), min, max } };
}

function emit(topic, key, payload = '', { headers, notBefore = new Date(0) } = {}) {
  const due = (BigInt(Math.max(0, notBefore.getTime())) * 1000n) << 12n;
  return { emit: { topic, key: toBytes(key, 'key'), payload: toBytes(payload, 'payload'), headers: { ...headers }, notBefore: String(due) } };
}

const consume = ({ topic, key, position }) => ({ consume: { topic, key: toBytes(key, 'key'), position } });

const exists = (key) => ({ key: toBytes(key, 'key'), exists: true });

const absent = (key) => ({ key: toBytes(key, 'key'), absent: true });

const equals = (key, value) => ({ key: toBytes(key, 'key'), valueEquals: toBytes(value, 'value') });

module.exports = { put, remove, add, emit, consume, exists, absent, equals };

// SPDX-License-Identifier: Apache-2.0
// Active-active keyspaces: concurrent values, and the reasons for which a call does not choose a home.
'use strict';
const { InvalidArgument } = require('./errors.js');
const { serializable } = require('./json.js');

const NO_LOCKS = 'locks and elections need an ordinary keyspace, because each region would have its own owner';
const NONE = Object.freeze([]);
const TYPES = {
  MERGE_TYPE_COUNTER: 'counter', MERGE_TYPE_GROW_COUNTER: 'grow_counter', MERGE_TYPE_GROW_SET: 'grow_set', MERGE_TYPE_SET: 'set', MERGE_TYPE_REGISTER: 'register',
};

function othersOf(values) {
  return values?.length > 0 ? values.map(({ value, type, home, timestamp }) => serializable({ value, type: TYPES[type], home, timestamp })) : NONE;
}

const needsFullName = (what) => `${what} is valid in one home only, so use that home's full name`;

function refusal(keyspace, reason, homes) {
  const names = homes ? ` (${homes.map((home) => home.keyspace).join(', ')})` : '';
  return new InvalidArgument(`keyspace "${keyspace}" is active-active${names}: ${reason}`, { field: 'keyspace' });
}

module.exports = { NO_LOCKS, othersOf, needsFullName, refusal };

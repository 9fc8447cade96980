// SPDX-License-Identifier: Apache-2.0
// The stored form of a collection's indexes, which all clients share. See docs/internals/protocols/collections.md.
'use strict';
const { inspect, types } = require('node:util');
const json = require('./json.js');
const { FailedPrecondition, InvalidArgument, NotFound, NotSupported } = require('./errors.js');
const { JsonNumber, survives } = require('./json_number.js');
const { checkType, isRecord } = require('./options.js');
const { KEY_MAX, keyAfter } = require('./range.js');
const { pack, unpack } = require('./tuple.js');

const FORMAT = 1;
const INDEXES_MAX = 32;
const NOTHING = Buffer.alloc(0);
const TIME = /^(?!0000)(\d{4}-\d\d-\d\d)(T(?:[01]\d|2[0-3]):[0-5]\d:[0-5]\d)(?:\.(\d{1,9}))?(Z|[+-](?:[01]\d|2[0-3]):[0-5]\d)$/;

function toMicroseconds(value) {
  const [, day, time, fraction = '', zone] = (typeof value === 'string' && TIME.exec(value)) || [];
  if (!new Date(day).toJSON()?.startsWith(day)) return undefined; // Date accepts February 30.
  return BigInt(Date.parse(day + time + zone)) * 1000n + BigInt(fraction.padEnd(6, '0').slice(0, 6));
}

const isExactNumber = (value) => typeof value === 'bigint' || value instanceof JsonNumber;
const toNumber = (value) => (isExactNumber(value) ? Number(String(value)) : value);
const isObject = (value) => isRecord(value) && !(value instanceof JsonNumber);

function toInteger(value) {
  return Number.isSafeInteger(toNumber(value)) && survives(String(value)) ? toNumber(value) : undefined;
}

// Beyond the safe integers, different integers round to the same number.
const isInexact = (value) => isExactNumber(value) && Math.abs(toNumber(value)) > Number.MAX_SAFE_INTEGER && !survives(String(value));

// Each type converts a value to its tuple element, or to undefined. JSON does not distinguish 1 from 1.0, so the declaration decides.
const TYPES = new Map([
  ['string', { expected: 'a Unicode string', convert: (value) => (typeof value === 'string' && !/\p{Surrogate}/u.test(value) ? value : undefined) }],
  ['integer', { expected: 'an integer within ±(2^53 - 1)', convert: toInteger }],
  ['number', { expected: 'a number', convert: (value) => (Number.isFinite(toNumber(value)) ? { double: toNumber(value) + 0 } : undefined) }], // -0 + 0 is 0.
  ['boolean', { expected: 'a boolean', convert: (value) => (typeof value === 'boolean' ? value : undefined) }],
  ['time', { expected: 'an RFC 3339 time with a zone', convert: toMicroseconds }],
]);

const show = (value) => inspect(value, { maxStringLength: 60, maxArrayLength: 8, depth: 1, breakLength: Infinity });

// Returns undefined instead of throwing InvalidArgument.
function ifValid(compute) {
  try {
    return compute();
  } catch (error) {
    if (error instanceof InvalidArgument) return undefined;
    throw error;
  }
}

function toPrimary(key) {
  if (key == null || (Array.isArray(key) && key.length === 0)) throw new TypeError('the key of a document must not be null or an empty tuple');
  return pack(Array.isArray(key) ? key : [key]);
}

// After a raw write, the bytes may not be a tuple.
function fromPrimary(primary) {
  const elements = ifValid(() => unpack(primary));
  return elements?.length === 1 && !Array.isArray(elements[0]) ? elements[0] : elements ?? primary;
}

// Returns undefined if there is no value, or a raw write has stored something else.
function parseDocument(value) {
  const document = ifValid(() => json.decode(value));
  return isObject(document) ? document : undefined;
}

// An array along the path stays, and fits no type.
function memberOf(value, name) {
  if (Array.isArray(value)) return value;
  return isObject(value) && Object.hasOwn(value, name) ? value[name] : null;
}

const sameBytes = (a, b) => (a && b ? a.equals(b) : a === b);

class Index {
  #collection;
  #paths;

  constructor(collection, definition) {
    Object.assign(this, definition); // id, name, fields, unique and ready
    this.prefix = pack([collection, 'index', this.id]); // also the key of the backfill's position
    this.#collection = collection;
    this.#paths = this.fields.map(([path]) => path.split('.'));
  }

  error(Kind, reason, text) {
    return new Kind(`index "${this.name}" of collection "${this.#collection}": ${text}`, { reason, field: this.name });
  }

  // Returns the common prefix of the entries whose first fields have these values.
  #key(values, primary, suffix = NOTHING) {
    if (values.length > this.fields.length) {
      throw this.error(InvalidArgument, '', `it has ${this.fields.length} fields, which is too few for these values and bounds`);
    }
    const elements = values.map((value, i) => {
      const [path, type] = this.fields[i];
      const { expected, convert } = TYPES.get(type);
      const element = value === null ? null : convert(types.isDate(value) ? value.toJSON() : value); // A Date is stored as a string.
      const wouldRound = type === 'number' && element !== undefined && isInexact(value);
      if (element !== undefined && !wouldRound) return element;
      const whose = primary ? ` of document ${show(fromPrimary(primary))}` : '';
      if (wouldRound) {
        throw this.error(InvalidArgument, 'INEXACT_NUMBER', `"${path}"${whose} is ${String(value)}, which a number index would round; store it as a string`);
      }
      throw this.error(InvalidArgument, 'WRONG_TYPE', `"${path}"${whose} must be ${expected}, not ${show(value)}`);
    });
    return Buffer.concat([this.prefix, pack(elements), suffix]);
  }

  // Returns the key of the only entry that can have these values, if `find` may rely on that.
  uniqueKey(values) {
    const key = this.ready && this.unique && values.length === this.fields.length && !values.includes(null) && ifValid(() => this.#key(values));
    return key && key.length < KEY_MAX ? key : undefined;
  }

  // `primary` is the packed key of the document, and the entry's value.
  entry(document, primary) {
    if (!document) throw this.error(InvalidArgument, 'WRONG_TYPE', `document ${show(fromPrimary(primary))} is not a JSON object`);
    const values = this.#paths.map((path) => path.reduce(memberOf, document));
    const isUnique = this.unique && !values.includes(null);
    const key = this.#key(values, primary, isUnique ? NOTHING : primary);
    if (key.length < KEY_MAX) return { key, primary, isUnique, index: this };
    throw this.error(InvalidArgument, 'TOO_LONG', `the entry of document ${show(fromPrimary(primary))} would exceed ${KEY_MAX - 1} bytes`);
  }

  entryIfValid(document, primary) {
    return document && ifValid(() => this.entry(document, primary));
  }

  // Returns the document of an entry, or undefined if a raw write has changed or deleted it. Throws InvalidArgument if that cannot be determined.
  match(key, primary, stored) {
    let document;
    try {
      document = json.decode(stored);
    } catch (error) {
      throw this.error(InvalidArgument, 'UNREADABLE_DOCUMENT', `document ${show(fromPrimary(primary))}: ${error.message}`);
    }
    try {
      return isObject(document) && this.entry(document, primary).key.equals(key) ? document : undefined;
    } catch (error) { // Release 0.5 indexed the rounded number.
      if (error instanceof InvalidArgument && error.reason !== 'INEXACT_NUMBER') return undefined;
      throw error;
    }
  }

  range(values, { start, end, after, reverse }) {
    if (this.unique && values.length === this.fields.length && values.includes(null)) {
      throw this.error(InvalidArgument, 'WRONG_TYPE', 'null is not a unique value, and would match every document that lacks one');
    }
    const bound = (more, suffix) => this.#key([...values, ...more], undefined, suffix).subarray(0, KEY_MAX); // All entries are shorter.
    const low = start == null ? bound([], end == null ? NOTHING : Buffer.of(1)) : bound([start]); // A bound excludes null.
    const high = end == null ? bound([], Buffer.of(0xff)) : bound([end]);
    if (after == null) return [low, high];
    const cursor = Buffer.from(checkType(after, 'string', 'after'), 'hex');
    if (cursor.length * 2 !== after.length || cursor.length >= KEY_MAX || !this.holds(cursor)) {
      throw this.error(InvalidArgument, '', 'after is not the cursor of one of its documents');
    }
    return reverse ? [low, cursor.compare(high) < 0 ? cursor : high] : [cursor.compare(low) < 0 ? low : keyAfter(cursor), high];
  }

  holds(key) {
    return this.prefix.equals(key.subarray(0, this.prefix.length));
  }
}

// The indexes of a collection, as one read saw them. Its changes return the value to store.
class Schema {
  #collection;
  #state;

  constructor(collection, stored) {
    this.#collection = collection;
    this.#state = stored ? parseDocument(stored) : { format: FORMAT, next: 1, indexes: [], dropped: [] };
    if (this.#state?.format !== FORMAT) {
      throw new NotSupported(`the schema of collection "${collection}" needs a newer client, or a raw write has replaced it`);
    }
    this.stored = stored && Buffer.from(stored); // It would keep a whole response in memory.
    this.indexes = this.#state.indexes.map((definition) => new Index(collection, definition));
    this.complete = this.indexes.filter((index) => index.ready);
    this.dropped = this.#state.dropped; // the IDs of indexes that may still have entries
  }

  named(name) {
    return this.indexes.find((index) => index.name === name);
  }

  usable(name) {
    const index = this.named(checkType(name, 'string', 'the index'));
    if (!index) throw new NotFound(`collection "${this.#collection}" has no index "${name}"; create it with createIndex`);
    if (index.ready) return index;
    throw index.error(FailedPrecondition, 'INDEX_INCOMPLETE', 'it is still being built; createIndex waits for that, or resumes it');
  }

  #changed(fields) {
    return JSON.stringify({ ...this.#state, ...fields });
  }

  adding(name, fields, unique) {
    const { next, indexes } = this.#state;
    if (indexes.length >= INDEXES_MAX) throw new FailedPrecondition(`collection "${this.#collection}" already has ${INDEXES_MAX} indexes; drop one first`);
    return this.#changed({ next: next + 1, indexes: [...indexes, { id: next, name, fields, unique, ready: false }] });
  }

  completing({ id }) {
    return this.#changed({ indexes: this.#state.indexes.map((it) => (it.id === id ? { ...it, ready: true } : it)) });
  }

  dropping({ id }) {
    return this.#changed({ indexes: this.#state.indexes.filter((it) => it.id !== id), dropped: [...this.dropped, id] });
  }

  forgetting(ids) {
    return this.#changed({ dropped: this.dropped.filter((id) => !ids.includes(id)) });
  }
}

function toFields(fields) {
  if (!isRecord(fields)) throw new TypeError("the fields must map paths to types, as in { 'address.city': 'string' }");
  const pairs = Object.entries(fields);
  if (pairs.length === 0 || pairs.some(([path, type]) => path.split('.').includes('') || !TYPES.has(type))) {
    throw new InvalidArgument(`an index needs one or more fields, each with a path and one of the types ${[...TYPES.keys()].join(', ')}`);
  }
  if (pairs.length > 1 && pairs.some(([path]) => /^\d+$/.test(path))) {
    throw new InvalidArgument('a compound index cannot have a field whose name is a number, because JavaScript would reorder it');
  }
  return pairs;
}

module.exports = { Schema, fromPrimary, parseDocument, sameBytes, show, toFields, toPrimary };

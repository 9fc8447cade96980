// SPDX-License-Identifier: Apache-2.0
// Reads and writes the documents of a collection, together with their index entries.
'use strict';
const json = require('./json.js');
const { ConditionFailed, Duplicate, InvalidArgument } = require('./errors.js');
const { endOf } = require('./expiry.js');
const { Schema, fromPrimary, parseDocument, sameBytes, show } = require('./indexes.js');
const { JsonNumber } = require('./json_number.js');
const { absent, equals, put } = require('./mutations.js');
const { NO_OPTIONS } = require('./options.js');
const { keyAfter } = require('./range.js');
const { Subspace } = require('./subspace.js');
const { pack } = require('./tuple.js');

const READ_DOCUMENTS = 15; // of up to 1 MiB each, which fit in one response
const PAGE_ENTRIES = 1000;
const DEPTH_MAX = 256; // The parser of every client can read this many levels.

async function readRows(txn, keys) {
  const chunks = Array.from({ length: Math.ceil(keys.length / READ_DOCUMENTS) }, (_, i) => keys.slice(i * READ_DOCUMENTS, (i + 1) * READ_DOCUMENTS));
  return (await Promise.all(chunks.map((chunk) => txn.getRows(chunk)))).flat();
}

async function readPairs(pages) {
  const pairs = [];
  for await (const page of pages) pairs.push(...page);
  return pairs;
}

// Returns the result for an entry, unless a raw write has changed or deleted its document.
function match(index, [key, primary], stored) {
  const value = index.match(key, primary, stored);
  return value ? [{ key: fromPrimary(primary), value, cursor: key.toString('hex') }] : [];
}

const isDeeper = (value, levels) => typeof value === 'object' && value !== null && !(value instanceof JsonNumber)
  && (levels === 0 || Object.values(value).some((it) => isDeeper(it, levels - 1)));

class Documents {
  #schema; // the latest one seen, which each call validates
  #nextRead; // of the schema, not yet started
  #isInserting = false; // the last put found no document

  constructor(db, name) {
    this.db = db;
    this.name = name;
    this.space = new Subspace(name, 'doc');
    this.schemaKey = pack([name, 'schema']);
    this.#schema = new Schema(name);
  }

  keyOf(primary) {
    return Buffer.concat([this.space.prefix, primary]);
  }

  schemaOf(stored) {
    if (!sameBytes(this.#schema.stored, stored)) this.#schema = new Schema(this.name, stored);
    return this.#schema;
  }

  async readSchema(reader) {
    return this.schemaOf(await reader.get(this.schemaKey));
  }

  async resolve(txn, index, entries) {
    const rows = await readRows(txn, entries.map(([, primary]) => this.keyOf(primary)));
    return entries.flatMap((entry, i) => match(index, entry, rows[i]?.value));
  }

  async checkUnique(txn, entries) {
    const claims = entries.filter((entry) => entry.isUnique);
    const stored = await txn.getMany(claims.map((entry) => entry.key));
    const claimed = new Map();
    for (const [i, { key, primary, index }] of claims.entries()) {
      const holder = claimed.get(key.toString('latin1')) ?? stored[i];
      if (holder && !holder.equals(primary) && (await this.resolve(txn, index, [[key, holder]])).length > 0) {
        const [first, second, value] = [holder, primary, key.subarray(index.prefix.length)].map((packed) => show(fromPrimary(packed)));
        throw index.error(Duplicate, 'DUPLICATE', `documents ${first} and ${second} cannot both have ${value}`);
      }
      claimed.set(key.toString('latin1'), primary);
    }
  }

  // Validates a put at once. Its entries come from the JSON text, which is what other clients will read.
  static prepare(document, expiry) {
    const value = json.encode(document);
    if (!value.startsWith('{')) throw new TypeError(`a document must be an object, not ${show(document)}`);
    endOf(expiry);
    const parsed = json.parse(value);
    if (isDeeper(parsed, DEPTH_MAX)) throw new InvalidArgument(`a document must not be nested more than ${DEPTH_MAX} levels deep`);
    return { value, document: parsed, expiry };
  }

  // Writes a new document in one round trip. Returns false if that takes a transaction after all.
  async insert(primary, { value, document, expiry }, options) {
    if (!this.#isInserting) return false;
    const { indexes, stored } = this.#schema;
    const entries = indexes.map((index) => index.entryIfValid(document, primary));
    if (entries.includes(undefined)) return false;
    const key = this.keyOf(primary);
    const when = [absent(key), ...entries.filter((it) => it.isUnique).map((it) => absent(it.key))];
    when.push(stored ? equals(this.schemaKey, stored) : absent(this.schemaKey));
    try {
      await this.db.commit([put(key, value, expiry), ...entries.map((it) => put(it.key, primary, expiry))], { ...options, when });
      return true;
    } catch (error) {
      if (error instanceof ConditionFailed) return false;
      throw error;
    }
  }

  // Deletes the document if there is nothing `prepared`. Unchanged entries are written too, so that they get its new expiry time.
  async replace(txn, primary, prepared) {
    const [stored, value] = await txn.getMany([this.schemaKey, this.keyOf(primary)]);
    const [{ indexes }, old] = [this.schemaOf(stored), parseDocument(value)];
    if (prepared) this.#isInserting = value === undefined;
    const entries = prepared ? indexes.map((index) => index.entry(prepared.document, primary)) : [];
    await this.checkUnique(txn, entries);
    const obsolete = indexes.map((index) => index.entryIfValid(old, primary)).filter((it, i) => it && !sameBytes(it.key, entries[i]?.key));
    // Before its backfill, or after a raw write, a document may have a unique value whose entry belongs to another.
    const holders = await Promise.all(obsolete.map((it) => (it.isUnique ? txn.get(it.key) : primary)));
    await Promise.all([
      prepared ? txn.put(this.keyOf(primary), prepared.value, prepared.expiry) : txn.delete(this.keyOf(primary)),
      ...entries.map((it) => txn.put(it.key, primary, prepared.expiry)),
      ...obsolete.filter((_, i) => sameBytes(holders[i], primary)).map((it) => txn.delete(it.key)),
    ]);
    return value !== undefined;
  }

  // Finds a unique value with plain reads, or returns undefined. A document that has the value is the only one at that moment.
  async lookUp(name, values, options) {
    const schema = this.#schema;
    const index = schema.named(name);
    const key = index?.uniqueKey(values);
    if (!key) return undefined;
    const primary = await this.db.get(key, options);
    const [stored, value] = await Promise.all([this.#storedSchema(options), primary && this.db.get(this.keyOf(primary), options)]);
    if (!sameBytes(stored, schema.stored)) return undefined;
    const found = primary ? match(index, [key, primary], value) : [];
    return primary && found.length === 0 ? undefined : found;
  }

  // Starts a read after this call. Concurrent lookups share it, unless they have their own options.
  #storedSchema(options) {
    if (options !== NO_OPTIONS) return this.db.get(this.schemaKey, options);
    this.#nextRead ??= Promise.resolve().then(() => {
      this.#nextRead = undefined;
      return this.db.get(this.schemaKey);
    });
    return this.#nextRead;
  }

  async search(txn, name, values, query) {
    const { reverse, limit = Infinity } = query;
    const index = (await this.readSchema(txn)).usable(name);
    const found = [];
    for (let [start, end] = index.range(values, query); start.compare(end) < 0 && found.length < limit;) {
      const size = Math.min(limit - found.length, PAGE_ENTRIES);
      const entries = await readPairs(txn.scanPages('', { start, end, reverse, limit: size }));
      found.push(...await this.resolve(txn, index, entries));
      if (entries.length < size) break;
      const [last] = entries.at(-1);
      [start, end] = reverse ? [start, last] : [keyAfter(last), end];
    }
    return found;
  }
}

module.exports = { Documents, readPairs, readRows };

// SPDX-License-Identifier: Apache-2.0
// Builds, drops and verifies the indexes of a collection, in short transactions beside its writers.
'use strict';
const { readPairs, readRows } = require('./documents.js');
const { FailedPrecondition, NotSupported } = require('./errors.js');
const { Schema, fromPrimary, parseDocument } = require('./indexes.js');
const { checkType } = require('./options.js');

const STEP_ROWS = 100;
const PROBLEMS_MAX = 1000;
const END = Buffer.of(0xff); // after every tuple
const FOREVER = { expiresAt: 0n };
const MISFITS = ['DUPLICATE', 'WRONG_TYPE', 'TOO_LONG', 'INEXACT_NUMBER', 'UNREADABLE_DOCUMENT'];

function checkSame(index, current) {
  if (current?.id === index.id) return current;
  throw index.error(FailedPrecondition, '', 'it was dropped while it was being built; call createIndex again');
}

function compare({ primary, row }, entry) {
  if (!entry) return 'missing';
  if (!entry.value.equals(primary)) return 'duplicate';
  return entry.expiresAt === row.expiresAt ? undefined : 'expiry';
}

// Serves one call. Its options apply to each step.
class Indexer {
  #documents;
  #db;
  #options;

  constructor(documents, options) {
    this.#documents = documents;
    this.#db = documents.db;
    this.#options = options;
  }

  async create(name, fields, unique) {
    if (await this.#db.home(this.#options)) {
      throw new NotSupported("an active-active keyspace cannot have indexes, because its homes would overwrite each other's entries");
    }
    const [before, index] = await this.#alter(name, (schema, it) => !it && schema.adding(name, fields, unique));
    if (index.unique !== unique || JSON.stringify(index.fields) !== JSON.stringify(fields)) {
      throw index.error(FailedPrecondition, '', 'it exists with another definition; use a new name, or drop it first');
    }
    if (!index.ready) await this.#build(index);
    return !before;
  }

  async drop(name, isWanted = () => true) {
    const [before] = await this.#alter(name, (schema, it) => it && isWanted(it) && schema.dropping(it));
    const { dropped } = await this.#transact((txn) => this.#documents.readSchema(txn));
    for (const id of dropped) await this.#db.clearPrefix([this.#documents.name, 'index', id], this.#options);
    if (dropped.length > 0) await this.#alter(name, (schema) => schema.forgetting(dropped));
    return before !== undefined;
  }

  async verify() {
    const problems = [];
    const check = (prefix, inspect) => this.#walk(prefix, async (keys) => {
      problems.push(...await this.#transact(async (txn) => inspect(txn, keys, (await this.#documents.readSchema(txn)).complete)));
      return problems.length < PROBLEMS_MAX ? keys.at(-1) : END;
    });
    await check(this.#documents.space.prefix, (...args) => this.#checkDocuments(...args));
    await check([this.#documents.name, 'index'], (...args) => this.#checkEntries(...args));
    return problems.slice(0, PROBLEMS_MAX);
  }

  #transact(work) {
    return this.#db.transact(work, this.#options);
  }

  // Stores the schema that `change` returns, if any. Returns the index of that name before and after.
  #alter(name, change) {
    checkType(name, 'string', 'the name of an index');
    return this.#transact(async (txn) => {
      const schema = await this.#documents.readSchema(txn);
      const index = schema.named(name);
      const changed = change(schema, index, txn);
      if (!changed) return [index, index];
      await txn.put(this.#documents.schemaKey, changed, FOREVER);
      return [index, new Schema(this.#documents.name, Buffer.from(changed)).named(name)];
    });
  }

  // Passes batches of keys to `step`, which returns the key to continue after.
  // The scans are outside its transactions, and end at the last key that existed at the start, so inserts cannot hold it up.
  async #walk(prefix, step) {
    const keys = async (options) => (await readPairs(this.#db.scanPages(prefix, { ...this.#options, ...options }))).map(([key]) => key);
    const [last] = await keys({ limit: 1, reverse: true });
    for (let after; last && !(after?.compare(last) >= 0);) {
      const batch = await keys({ limit: STEP_ROWS, after });
      after = batch.length > 0 ? await step(batch) : END;
    }
  }

  async #build(index) {
    try {
      await this.#walk(this.#documents.space.prefix, (keys) => this.#transact((txn) => this.#backfill(txn, index, keys)));
    } catch (error) { // The index would go on rejecting the writes of deployments that do not know it.
      if (MISFITS.includes(error?.reason)) await this.drop(index.name, (it) => it.id === index.id && !it.ready);
      throw error;
    }
    await this.#alter(index.name, (schema, current, txn) => {
      txn.delete(checkSame(index, current).prefix);
      return schema.completing(index);
    });
  }

  // Skips what an interrupted or concurrent build has done.
  async #backfill(txn, index, keys) {
    const [stored, position] = await txn.getMany([this.#documents.schemaKey, index.prefix]);
    if (checkSame(index, this.#documents.schemaOf(stored).named(index.name)).ready) return END;
    if (position?.compare(keys.at(-1)) >= 0) return position;
    const loaded = await this.#load(txn, keys);
    const entries = loaded.map(({ document, primary }) => index.entry(document, primary));
    await this.#documents.checkUnique(txn, entries);
    await Promise.all(entries.map(({ key, primary }, i) => txn.put(key, primary, { expiresAt: loaded[i].row.expiresAt })));
    await txn.put(index.prefix, keys.at(-1), FOREVER);
    return keys.at(-1);
  }

  async #load(txn, keys) {
    const { length } = this.#documents.space.prefix;
    return (await readRows(txn, keys)).filter(Boolean).map((row) => ({ row, primary: row.key.subarray(length), document: parseDocument(row.value) }));
  }

  async #checkDocuments(txn, keys, indexes) {
    const loaded = await this.#load(txn, keys);
    const checks = indexes.flatMap((index) => loaded.filter((it) => it.document).map(async (it) => {
      const entry = index.entryIfValid(it.document, it.primary);
      return { kind: entry ? compare(it, await txn.getRow(entry.key)) : 'invalid', indexName: index.name, key: fromPrimary(it.primary) };
    }));
    const invalid = loaded.filter((it) => !it.document).map((it) => ({ kind: 'invalid', indexName: '', key: fromPrimary(it.primary) }));
    return [...invalid, ...(await Promise.all(checks)).filter((it) => it.kind)];
  }

  async #checkEntries(txn, keys, indexes) {
    const problems = [];
    for (const index of indexes) {
      const entries = (await txn.getRows(keys.filter((key) => index.holds(key)))).filter(Boolean).map((row) => [row.key, row.value]);
      const rows = await readRows(txn, entries.map(([, primary]) => this.#documents.keyOf(primary)));
      const stale = entries.filter(([key, primary], i) => !index.entryIfValid(parseDocument(rows[i]?.value), primary)?.key.equals(key));
      problems.push(...stale.map(([, primary]) => ({ kind: 'stale', indexName: index.name, key: fromPrimary(primary) })));
    }
    return problems;
  }
}

module.exports = { Indexer };

// SPDX-License-Identifier: Apache-2.0
// The calls on a collection.
'use strict';
const { trusted } = require('./bypass.js');
const { Documents } = require('./documents.js');
const { FailedPrecondition } = require('./errors.js');
const { Indexer } = require('./indexer.js');
const { toFields, toPrimary } = require('./indexes.js');
const { EXPIRY } = require('./mutations.js');
const { CALL, NO_OPTIONS, checkType, kindOf, optionsOf, pick, toFlag, toInteger } = require('./options.js');
const { SCAN } = require('./range.js');
const { EXCLUSIVELY } = require('./transaction.js');

class Collection {
  #documents;
  #txn;

  constructor(documents, txn) {
    this.documents = documents.space;
    this.#documents = documents;
    this.#txn = txn;
  }

  static open(db, name) {
    return new Collection(new Documents(db, checkType(name, 'string', 'the name')));
  }

  within(txn) {
    if (!txn?.[EXCLUSIVELY]) throw new TypeError(`expected the argument of a transaction's function, not ${kindOf(txn)}`);
    return new Collection(this.#documents, txn);
  }

  // Returns a method's own options, and those for the database. A transaction has the latter already.
  #options(name, rest, own = []) {
    const options = optionsOf(`collection.${name}`, rest, this.#txn ? own : [...own, ...CALL]);
    return [pick(options, own), CALL.some((it) => options[it] !== undefined) ? pick(options, CALL) : NO_OPTIONS];
  }

  #transact(call, work) {
    return this.#txn ? this.#txn[EXCLUSIVELY](() => work(this.#txn)) : this.#documents.db.transact(trusted(work), call);
  }

  async get(key, ...rest) {
    const [[, call], stored] = [this.#options('get', rest), this.#documents.keyOf(toPrimary(key))];
    return this.#txn ? this.#transact(call, (txn) => txn.getJson(stored)) : this.#documents.db.getJson(stored, call);
  }

  async put(key, document, ...rest) {
    const [expiry, call] = this.#options('put', rest, EXPIRY);
    const [primary, prepared] = [toPrimary(key), Documents.prepare(document, expiry)];
    if (!this.#txn && await this.#documents.insert(primary, prepared, call)) return;
    await this.#transact(call, (txn) => this.#documents.replace(txn, primary, prepared));
  }

  async delete(key, ...rest) {
    const [[, call], primary] = [this.#options('delete', rest), toPrimary(key)];
    return this.#transact(call, (txn) => this.#documents.replace(txn, primary));
  }

  // The values are always an array, so that an object or an array from a request cannot widen the query.
  async find(index, list, ...rest) {
    if (!Array.isArray(list)) throw new TypeError(`find expects an array of values, as in find('email', [email]), not ${kindOf(list)}`);
    const [values, [query, call]] = [[...list], this.#options('find', rest, SCAN)];
    toFlag(query.reverse, 'reverse');
    if (query.limit !== Infinity) toInteger(query.limit, 'limit', 1);
    const isLookup = !this.#txn && query.start == null && query.end == null && query.after == null;
    const found = isLookup ? await this.#documents.lookUp(index, values, call) : undefined;
    return found ?? this.#transact(call, (txn) => this.#documents.search(txn, index, values, query));
  }

  #indexer(call) {
    if (this.#txn) throw new FailedPrecondition('indexes cannot be created, dropped or verified within a transaction');
    return new Indexer(this.#documents, call);
  }

  async createIndex(name, fields, ...rest) {
    const [{ unique }, call] = this.#options('createIndex', rest, ['unique']);
    return this.#indexer(call).create(name, toFields(fields), toFlag(unique, 'unique'));
  }

  async dropIndex(name, ...rest) {
    return this.#indexer(this.#options('dropIndex', rest)[1]).drop(name);
  }

  async verify(...rest) {
    return this.#indexer(this.#options('verify', rest)[1]).verify();
  }
}

module.exports = { Collection };

// SPDX-License-Identifier: Apache-2.0
// The calls on a collection. The node maintains the indexes, so these only build requests and loop over pages.
'use strict';
const outcome = require('./outcome.js');
const { snapshotOf } = require('./consistency.js');
const {
  documentOf, exists, fromDocKey, homeOf, rejectionOf, toDocKey, toFields, toIndexFields, toIndexedValue, toObject, toWrite, valueOf,
} = require('./documents.js');
const { FailedPrecondition, InvalidArgument } = require('./errors.js');
const { EXPIRY } = require('./mutations.js');
const { NO_OPTIONS, checkType, isRecord, kindOf, optionsOf, toFlag, toInteger } = require('./options.js');
const { RANGE, SCAN } = require('./range.js');
const { Subspace } = require('./subspace.js');
const { ASK } = require('./transaction.js');

const PAGE_DOCUMENTS = 1000;
const PROBLEMS_MAX = 1000;
const CONDITIONS = ['ifVersion', 'ifFields'];
const PUT = [...EXPIRY, ...CONDITIONS];
const UPDATE = ['add', ...PUT];

// Allows `find` and `count` without an index. The values are always an array, so that an object or an array from a request cannot widen the query.
function splitQuery(name, args) {
  if (args.length === 0 || (args.length === 1 && isRecord(args[0]))) return ['', [], args];
  const [index, values, ...rest] = args;
  if (checkType(index, 'string', 'the index') === '') throw new InvalidArgument('the name of an index must not be empty; leave it out for key order');
  if (!Array.isArray(values)) throw new TypeError(`${name} expects an array of values, as in ${name}('email', [email]), not ${kindOf(values)}`);
  return [index, values, rest];
}

function toBound(index, value, exclusive) {
  if (value == null) return undefined;
  return index === '' ? { key: toDocKey(value), exclusive } : { json: toIndexedValue(index, value), exclusive };
}

class Collection {
  #name;
  #calls;
  #txn;

  // `calls` has the Database's `reading` and `writing`, which return a call and its options.
  constructor(name, calls, documents = new Subspace(checkType(name, 'string', 'the name'), 'doc'), txn = undefined) {
    this.documents = documents;
    this.#name = name;
    this.#calls = calls;
    this.#txn = txn;
  }

  within(txn) {
    if (!txn?.[ASK]) throw new TypeError(`expected the argument of a transaction's function, not ${kindOf(txn)}`);
    return new Collection(this.#name, this.#calls, this.documents, txn);
  }

  // A transaction has no call of its own, and takes only the options in `own`.
  #reading(name, rest, own) {
    return this.#txn ? [undefined, optionsOf(name, rest, own)] : this.#calls.reading(name, rest, own);
  }

  #writing(name, rest, own) {
    return this.#txn ? [undefined, optionsOf(name, rest, own)] : this.#calls.writing(name, rest, rest.length > 0 ? [...own, 'note'] : own);
  }

  // Returns the fields that all reads have.
  #readRequest(call, options) {
    const hlc = call?.nodes.newest;
    const request = { keyspace: call?.keyspace, collection: this.#name, hlc };
    return call && options !== NO_OPTIONS ? Object.assign(request, snapshotOf(options, hlc)) : request;
  }

  async #get(name, keys, rest, convert) {
    const [call, options] = this.#reading(name, rest);
    const request = this.#readRequest(call, options);
    request.keys = [...keys].map(toDocKey);
    if (request.keys.length === 0) return [];
    const { header, documents } = await (call ? call.ask('DocGet', request) : this.#txn[ASK]('docGet', request));
    call?.nodes.observe(header.certificate?.timestamp ?? 0n);
    return documents.map((it) => (exists(it) ? convert(this.#name, it) : undefined));
  }

  async get(key, ...rest) {
    return (await this.#get('collection.get', [key], rest, valueOf))[0];
  }

  async getDocument(key, ...rest) {
    return (await this.#get('collection.getDocument', [key], rest, documentOf))[0];
  }

  async getMany(keys, ...rest) {
    if (!Array.isArray(keys)) throw new TypeError('the keys must be an array');
    return this.#get('collection.getMany', keys, rest, valueOf);
  }

  // Returns the call and the request of `find` or `count`, and the options.
  #query(name, args, own) {
    const [index, values, rest] = splitQuery(name, args);
    const [call, options] = this.#reading(name, rest, own);
    const request = this.#readRequest(call, options);
    request.index = index;
    request.values = [...values].map((value) => toIndexedValue(index, value));
    request.lower = toBound(index, options.start, false);
    request.upper = toBound(index, options.end, true);
    return [call, request, options];
  }

  #page(call, request) {
    return call ? call.ask('DocFind', request) : this.#txn[ASK]('docFind', request);
  }

  // Points the request at the next page of the same snapshot. Returns false if there is none.
  static #advance(call, request, { resume, snapshot }) {
    call?.nodes.observe(snapshot);
    if (resume === '') return false;
    request.after = resume;
    if (call) Object.assign(request, { consistency: 'CONSISTENCY_AT', at: snapshot, atLeast: 0n, maxStalenessUs: 0 });
    if (call && !call.isStrict) call.renew();
    return true;
  }

  async find(...args) {
    const [call, request, { reverse, limit = Infinity, after }] = this.#query('collection.find', args, SCAN);
    if (limit !== Infinity) toInteger(limit, 'limit', 1);
    request.reverse = toFlag(reverse, 'reverse');
    request.after = checkType(after ?? '', 'string', 'after');
    for (const found = []; ;) {
      request.limit = Math.min(limit - found.length, PAGE_DOCUMENTS);
      const page = await this.#page(call, request);
      for (let i = 0; i < page.documents.length; i += 1) found.push(documentOf(this.#name, page.documents.at(i)));
      if (!Collection.#advance(call, request, page) || found.length >= limit) return found;
    }
  }

  async count(...args) {
    const [call, request] = this.#query('collection.count', args, RANGE);
    request.countOnly = true;
    for (let count = 0; ;) {
      const page = await this.#page(call, request);
      count += Number(page.count);
      if (!Collection.#advance(call, request, page)) return count;
    }
  }

  // Returns the document that the first write asks for, if it does.
  async #write(call, { note = '' }, writes) {
    const request = call
      ? { keyspace: call.keyspace, txnId: outcome.newTxnId(), writes, hlc: call.nodes.newest, note: checkType(note, 'string', 'note') } : { writes };
    let response;
    try {
      response = await (call ? call.ask('DocWrite', request) : this.#txn[ASK]('docWrite', request));
    } catch (error) {
      if (!call) throw error;
      response = await outcome.concludeDocuments(call, error, request);
    }
    const { result, timestamp, rejection, documents } = response;
    call?.nodes.observe(timestamp);
    if (result !== outcome.COMMITTED) throw rejectionOf(rejection, writes);
    if (!writes[0].returnsDocument) return undefined;
    try {
      return valueOf(this.#name, documents[0]);
    } catch (cause) {
      throw call ? outcome.resultLost(call, 'update', request.txnId, homeOf(request), cause) : cause;
    }
  }

  #toInsert(key, document, options) {
    const write = toWrite(this.#name, key, options);
    write.insert = toObject(document);
    return write;
  }

  async insert(key, document, ...rest) {
    const [call, options] = this.#writing('collection.insert', rest, EXPIRY);
    await this.#write(call, options, [this.#toInsert(key, document, options)]);
  }

  async insertMany(entries, ...rest) {
    const [call, options] = this.#writing('collection.insertMany', rest, EXPIRY);
    if (!entries?.[Symbol.iterator]) throw new TypeError(`insertMany expects [key, document] pairs or a Map, not ${kindOf(entries)}`);
    const writes = Array.from(entries, ([key, document]) => this.#toInsert(key, document, options));
    if (writes.length > 0) await this.#write(call, options, writes);
  }

  async put(key, document, ...rest) {
    const [call, options] = this.#writing('collection.put', rest, PUT);
    const write = toWrite(this.#name, key, options);
    write.put = toObject(document);
    await this.#write(call, options, [write]);
  }

  async update(key, patch, ...rest) {
    const [call, options] = this.#writing('collection.update', rest, UPDATE);
    const write = toWrite(this.#name, key, options);
    write.update = { patch: toObject(patch, 'a patch'), add: toFields(options.add, 'add') };
    write.returnsDocument = true;
    return await this.#write(call, options, [write]);
  }

  async delete(key, ...rest) {
    const [call, options] = this.#writing('collection.delete', rest, CONDITIONS);
    const write = toWrite(this.#name, key, options);
    write.delete = true;
    try {
      await this.#write(call, options, [write]);
      return true;
    } catch (error) {
      if (error?.reason === 'NOT_FOUND' && !error.fromNode) return false;
      throw error;
    }
  }

  #checkUnbound() {
    if (this.#txn) throw new FailedPrecondition('indexes cannot be listed, created, dropped or verified within a transaction');
  }

  #indexCall(name, rest, own) {
    this.#checkUnbound();
    return this.#calls.writing(name, rest, own);
  }

  // Each step has its own timeout.
  async #step(call, method, fields) {
    call.renew();
    const response = await call.ask(method, { keyspace: call.keyspace, collection: this.#name, hlc: call.nodes.newest, ...fields });
    call.nodes.observe(response.header?.certificate?.timestamp ?? 0n);
    return response;
  }

  async #change(call, change) {
    for (let step, hasChanged = false; ;) {
      step = await this.#step(call, 'IndexChange', { ...change, indexId: step?.indexId });
      hasChanged ||= step.changed;
      if (step.done) return hasChanged;
    }
  }

  async createIndex(name, fields, ...rest) {
    const [call, { unique }] = this.#indexCall('collection.createIndex', rest, ['unique']);
    const create = { name: checkType(name, 'string', 'the name of an index'), fields: toIndexFields(fields), unique: toFlag(unique, 'unique') };
    return this.#change(call, { create });
  }

  async dropIndex(name, ...rest) {
    return this.#change(this.#indexCall('collection.dropIndex', rest)[0], { drop: checkType(name, 'string', 'the name of an index') });
  }

  async indexes(...rest) {
    const { indexes } = await this.#step(this.#indexCall('collection.indexes', rest)[0], 'IndexList');
    return indexes.map((index) => ({ ...index, fields: Object.fromEntries(index.fields.map(({ path, type }) => [path, type])) }));
  }

  async verify(...rest) {
    const [call, options] = this.#indexCall('collection.verify', rest, ['repair']);
    const repair = toFlag(options.repair, 'repair');
    for (let step, problems = []; ;) {
      step = await this.#step(call, 'IndexVerify', { repair, after: step?.resume });
      for (const { kind, index, key, repaired } of step.problems.slice(0, PROBLEMS_MAX - problems.length)) {
        problems.push({ kind, indexName: index, key: fromDocKey(key), repaired });
      }
      if (step.resume === '' || (problems.length === PROBLEMS_MAX && !repair)) return problems;
    }
  }
}

module.exports = { Collection };

// SPDX-License-Identifier: Apache-2.0
// The calls on a keyspace.
'use strict';
const admin = require('./admin.js');
const backlog = require('./backlog.js');
const bypass = require('./bypass.js');
const credentials = require('./credentials.js');
const effects = require('./effects.js');
const history = require('./history.js');
const holder = require('./holder.js');
const homes = require('./homes.js');
const json = require('./json.js');
const lock = require('./lock.js');
const mutations = require('./mutations.js');
const outcome = require('./outcome.js');
const transaction = require('./transaction.js');
const { batchMode } = require('./batching.js');
const { Call, checkCallOptions } = require('./call.js');
const { clear } = require('./clearing.js');
const { Cluster } = require('./cluster.js');
const { Collection } = require('./collection.js');
const { SNAPSHOT, snapshotOf } = require('./consistency.js');
const { DISPOSE } = require('./dispose.js');
const { InvalidArgument } = require('./errors.js');
const { toTime } = require('./expiry.js');
const { Mirror } = require('./mirror.js');
const { Nodes } = require('./nodes.js');
const { CALL, NO_OPTIONS, checkCallback, checkType, isRecord, optionsOf, pick, toFlag } = require('./options.js');
const { PARTIAL, partialOf, partialRows } = require('./partial.js');
const { RANGE, SCAN, Cursor, isEmpty, rangeOf, rangeOfKey } = require('./range.js');
const { rowsOf, valuesOf } = require('./row.js');
const { pairPages, rows } = require('./scan.js');
const { parse } = require('./url.js');
const { toBytes, toKey, toKeys } = require('./values.js');
const { Watch } = require('./watch.js');

const COMMIT = ['when', 'txnId', 'note'];
const CONSUME = ['room', 'keepaliveMs'];
const WATCH = ['after', 'oldValues', 'expirations', 'atomicRestores', 'writers', 'oldest'];
const LOCK = ['ttlMs', 'waitMs'];
const LOCK_METHODS = ['lock', 'campaign', 'leader', 'observe'];

function whyNoBareName(method, { txnId, atLeast, after }) {
  if (LOCK_METHODS.includes(method)) return homes.NO_LOCKS;
  if (method === 'settle' || txnId !== undefined) return homes.needsFullName('a transaction ID');
  if (after !== undefined && method.startsWith('watch') && after > 1n) return homes.needsFullName('a watch position (after)');
  return atLeast ? homes.needsFullName('a session token (atLeast)') : undefined;
}

// Allows options in place of the optional first argument.
const splitOptional = (args) => (isRecord(args[0]) ? [undefined, ...args] : args);

const toNote = (note = '') => checkType(note, 'string', 'note');

function watchedRange(prefix, options) {
  const range = rangeOf(prefix, options);
  if (isEmpty(range)) throw new InvalidArgument('no key can match the prefix, start and end');
  return range;
}

class Database {
  #nodes;
  #timeoutMs;

  constructor(nodes, keyspace, timeoutMs) {
    this.keyspace = keyspace;
    this.#nodes = nodes;
    this.#timeoutMs = timeoutMs;
  }

  close(...rest) {
    optionsOf('close', rest.filter(isRecord)); // As an event listener, it gets other arguments.
    return this.#nodes.close();
  }

  [DISPOSE]() {
    return this.close();
  }

  // Returns the call and the options of a method. `known` lists its own options.
  #call(name, rest, known = []) {
    const options = rest.length === 0 ? NO_OPTIONS : checkCallOptions(optionsOf(name, rest, [...known, ...CALL]));
    const { timeoutMs = this.#timeoutMs, traceparent, signal } = options;
    const noBareName = whyNoBareName(name, options);
    if (noBareName === homes.NO_LOCKS) bypass.check('use locks around the transaction');
    if (noBareName === homes.NO_LOCKS && this.keyspace.includes('@')) throw homes.refusal(this.keyspace, noBareName);
    const isStrict = options.timeoutMs !== undefined;
    const isUrgent = noBareName === homes.NO_LOCKS;
    return [new Call({ nodes: this.#nodes, keyspace: this.keyspace, timeoutMs, traceparent, signal, noBareName, isStrict, isUrgent }), options];
  }

  // A read of a past or stale snapshot cannot be mistaken for part of a transaction.
  #reading(name, rest, known = []) {
    const [call, options] = this.#call(name, rest, rest.length === 0 ? known : [...known, ...SNAPSHOT]);
    if (!options.at && options.maxStalenessMs === undefined && options.consistency !== 'any') bypass.check();
    return [call, options];
  }

  #writing(name, rest, known) {
    bypass.check();
    return this.#call(name, rest, known);
  }

  async home(...rest) {
    const [call] = this.#call('home', rest);
    try { // A node checks the name before it rejects a read without keys.
      if (!call.fullName.includes('@')) await call.ask('Read', { keyspace: call.keyspace });
    } catch (error) {
      if (!(error instanceof InvalidArgument)) throw error;
    }
    return call.fullName.includes('@') ? call.fullName : undefined;
  }

  #readRequest(options, fields) {
    const hlc = this.#nodes.newest;
    const { at, atLeast, consistency, maxStalenessUs } = snapshotOf(options, hlc);
    return Object.assign({ keyspace: this.keyspace, hlc, at, atLeast, consistency, maxStalenessUs }, fields);
  }

  async #read(name, keys, rest, convert = valuesOf) {
    const [call, options] = this.#reading(name, rest);
    const request = this.#readRequest(options, { keys: toKeys(keys) });
    if (keys.length === 0) return [];
    const answer = await call.ask('Read', request);
    this.#nodes.observe(answer.header.certificate.timestamp);
    return convert(request.keys, answer.rows);
  }

  async get(key, ...rest) {
    return (await this.#read('get', [key], rest))[0];
  }

  async getJson(key, ...rest) {
    return json.decode((await this.#read('getJson', [key], rest))[0], toKey(key));
  }

  async getMany(keys, ...rest) {
    return this.#read('getMany', keys, rest);
  }

  async getRow(key, ...rest) {
    return (await this.#read('getRow', [key], rest, rowsOf))[0];
  }

  async getRows(keys, ...rest) {
    return this.#read('getRows', keys, rest, rowsOf);
  }

  scan(prefix, ...rest) {
    const [call, options] = this.#reading('scan', rest, SCAN);
    return rows(call, new Cursor(prefix, options), this.#readRequest(options));
  }

  scanPages(prefix, ...rest) {
    const [call, options] = this.#reading('scanPages', rest, SCAN);
    return pairPages(call, new Cursor(prefix, options), this.#readRequest(options));
  }

  async getPartial(keys, ...rest) {
    const [call, options] = this.#reading('getPartial', rest, PARTIAL);
    const request = this.#readRequest(options, { keys: toKeys(keys), ...partialOf(call, options) });
    if (keys.length === 0) return [];
    const answer = await call.ask('Read', request);
    this.#nodes.observe(answer.header.certificate?.timestamp ?? 0n);
    return partialRows(request.keys, answer);
  }

  scanPartial(prefix, ...rest) {
    const [call, options] = this.#reading('scanPartial', rest, [...SCAN, ...PARTIAL]);
    return rows(call, new Cursor(prefix, options), this.#readRequest(options, partialOf(call, options)));
  }

  async count(prefix, ...rest) {
    const [call, options] = this.#reading('count', rest, RANGE);
    const request = this.#readRequest(options, rangeOf(prefix, options));
    if (isEmpty(request)) return 0;
    const { header, count } = await call.ask('Count', request);
    this.#nodes.observe(header.certificate.timestamp);
    return Number(count);
  }

  history(key, ...rest) {
    const [call, { before }] = this.#call('history', rest, ['before']);
    return history.versions(call, toKey(key), toTime(before, 'before'));
  }

  // Commits the mutations that `build` makes from the options in `own`.
  #commit(name, rest, own, build, send = outcome.commit) {
    const [call, options] = this.#writing(name, rest, [...own, ...COMMIT]);
    const { txnId, when } = options;
    const id = txnId === undefined ? outcome.newTxnId() : toBytes(txnId, 'txnId');
    if (id.length !== 16) throw new InvalidArgument(`txnId has ${id.length} bytes instead of 16`);
    const list = build(pick(options, own));
    const conditions = mutations.toConditions(when);
    const request = { keyspace: this.keyspace, hlc: this.#nodes.newest, txnId: id, mutations: list, conditions, inOrder: list.length > 1 };
    if (options.note !== undefined) request.note = toNote(options.note);
    if (txnId !== undefined && outcome.isLateRetry(id)) request.settle = true;
    if (list.length + conditions.length > 0) return send(call, request, txnId === undefined);
    call.signal?.throwIfAborted();
    this.#nodes.checkOpen();
    return this.#nodes.newest;
  }

  async commit(parts, ...rest) {
    const list = mutations.toMutations(parts);
    return this.#commit('commit', rest, [], () => list);
  }

  async put(key, value, ...rest) {
    return this.#commit('put', rest, mutations.EXPIRY, (expiry) => [mutations.put(key, value, expiry)]);
  }

  async putJson(key, value, ...rest) {
    return this.#commit('putJson', rest, mutations.EXPIRY, (expiry) => [mutations.putJson(key, value, expiry)]);
  }

  async delete(key, ...rest) {
    return this.#commit('delete', rest, [], () => [mutations.remove(key)]);
  }

  async deleteRange(start, end, ...rest) {
    return this.#commit('deleteRange', rest, [], () => [mutations.deleteRange(start, end)]);
  }

  async deletePrefix(prefix, ...rest) {
    return this.#commit('deletePrefix', rest, [], () => [mutations.deletePrefix(prefix)]);
  }

  async clearRange(start, end, ...rest) {
    return clear(this.#writing('clearRange', rest)[0], mutations.deleteRange(start, end).deleteRange);
  }

  async clearPrefix(prefix, ...rest) {
    return clear(this.#writing('clearPrefix', rest)[0], mutations.deletePrefix(prefix).deleteRange);
  }

  async add(key, amount, ...rest) {
    return this.#commit('add', rest, mutations.COUNTER, (options) => [mutations.add(key, amount, options)]);
  }

  async increment(key, amount = 1, ...rest) {
    return this.#commit('increment', rest, mutations.COUNTER, (options) => [mutations.increment(key, amount, options)], outcome.increment);
  }

  async setCounter(key, value, ...rest) {
    return this.#commit('setCounter', rest, [], () => [mutations.setCounter(key, value)]);
  }

  async transact(fn, ...rest) {
    const [call, { when, note }] = this.#writing('transact', rest, ['when', 'note']);
    return transaction.run(call, checkCallback(fn, 'the transaction'), mutations.toConditions(when), toNote(note));
  }

  collection(name, ...rest) {
    optionsOf('collection', rest);
    return new Collection(name, { reading: this.#reading.bind(this), writing: this.#writing.bind(this) });
  }

  async settle(txnId, key, ...rest) {
    const [call] = this.#call('settle', rest);
    const settled = await outcome.settle(call, toBytes(txnId, 'txnId'), toKey(key));
    this.#nodes.observe(settled.timestamp);
    return settled.result === outcome.COMMITTED ? settled.timestamp : undefined;
  }

  consume(topic, ...rest) {
    const [call, options] = this.#call('consume', rest, CONSUME);
    return effects.consume(call, topic, options);
  }

  async work(topic, handler, ...rest) {
    const [call, options] = this.#call('work', rest, ['concurrency', 'onError', ...CONSUME]);
    return effects.work(call, topic, handler, options);
  }

  async backlog(topic, ...rest) {
    return backlog.measure(this.#call('backlog', rest)[0], topic);
  }

  deadLetters(topic, ...args) {
    const [key, ...rest] = splitOptional(args);
    return backlog.deadLetters(this.#call('deadLetters', rest)[0], topic, key);
  }

  async requeueDeadLetters(topic, ...args) {
    const [key, ...rest] = splitOptional(args);
    return backlog.amend(this.#writing('requeueDeadLetters', rest)[0], topic, key, 'AMENDMENT_BACK');
  }

  async dropDeadLetters(topic, ...args) {
    const [key, ...rest] = splitOptional(args);
    return backlog.amend(this.#writing('dropDeadLetters', rest)[0], topic, key, 'AMENDMENT_DROP');
  }

  async cancelMessages(topic, key, ...rest) {
    return backlog.amend(this.#writing('cancelMessages', rest)[0], topic, toKey(key), 'AMENDMENT_SKIP');
  }

  watch(prefix, ...rest) {
    const [call, options] = this.#call('watch', rest, [...RANGE, ...WATCH]);
    return this.#watch(call, watchedRange(prefix, options), options);
  }

  watchKey(key, ...rest) {
    const [call, options] = this.#call('watchKey', rest, WATCH);
    return this.#watch(call, rangeOfKey(key), options);
  }

  #watch(call, range, options) {
    const { after, oldValues, expirations } = options;
    const fields = { after: toTime(after, 'after'), oldValues: toFlag(oldValues, 'oldValues'), expirations: expirations === undefined || toFlag(expirations, 'expirations') };
    fields.atomicRestores = toFlag(options.atomicRestores, 'atomicRestores');
    fields.writers = toFlag(options.writers, 'writers');
    if (toFlag(options.oldest, 'oldest') || after === 0n) {
      if (after) throw new InvalidArgument('a watch takes after or oldest, not both');
      Object.assign(fields, { after: '1', oldest: true });
    }
    return new Watch(call, { keyspace: this.keyspace, ...range, ...fields });
  }

  async mirror(prefix, ...rest) {
    const [call, options] = this.#call('mirror', rest, RANGE);
    return Mirror.open(call, watchedRange(prefix, options));
  }

  async lock(key, ...rest) {
    const [call, options] = this.#call('lock', rest, LOCK);
    return lock.take(call, toKey(key), undefined, options);
  }

  async campaign(key, text, ...rest) {
    const [call, options] = this.#call('campaign', rest, LOCK);
    return lock.take(call, toKey(key), checkType(text, 'string', 'the text'), options);
  }

  async leader(key, ...rest) {
    const [call] = this.#call('leader', rest);
    return holder.read(call, toKey(key));
  }

  observe(key, ...rest) {
    const [call] = this.#call('observe', rest);
    return holder.observe(call, toKey(key));
  }

  async createKeyspace(...args) {
    const [name = this.keyspace, ...rest] = splitOptional(args);
    const [call, options] = this.#call('createKeyspace', rest, admin.KEYSPACE);
    return admin.createKeyspace(call, name, options);
  }

  async createTopic(name, ...rest) {
    const [call, options] = this.#call('createTopic', rest, admin.TOPIC);
    return admin.createTopic(call, name, options);
  }

  async deleteTopic(name, ...rest) {
    const [call, options] = this.#writing('deleteTopic', rest, ['force']);
    return admin.deleteTopic(call, name, options);
  }
}

async function connect(url = process.env.LIGHTCONE_URL, ...rest) {
  const { timeoutMs = 30000, certs, token, tokenFile } = checkCallOptions(optionsOf('connect', rest, ['timeoutMs', 'certs', 'token', 'tokenFile']));
  const { addresses, keyspace, tls } = parse(url);
  return new Database(new Nodes(new Cluster(addresses), credentials.choose(certs || tls, token, tokenFile), batchMode()), keyspace, timeoutMs);
}

module.exports = { connect };

// SPDX-License-Identifier: Apache-2.0
// The calls on a keyspace.
'use strict';
const { randomBytes } = require('node:crypto');
const credentials = require('./credentials.js');
const holder = require('./holder.js');
const lock = require('./lock.js');
const mutations = require('./mutations.js');
const outcome = require('./outcome.js');
const transaction = require('./transaction.js');
const { Call, checkTimeout } = require('./call.js');
const { deliveries } = require('./effects.js');
const { InvalidArgument } = require('./errors.js');
const { Nodes } = require('./nodes.js');
const { rowsOf } = require('./row.js');
const { rows } = require('./scan.js');
const { parse } = require('./url.js');
const { rangeOf, toBytes, toKeys, toTimestamp } = require('./values.js');
const { Watch } = require('./watch.js');

class Database {
  #nodes;
  #timeoutMs;

  constructor(nodes, keyspace, timeoutMs) {
    this.keyspace = keyspace;
    this.#nodes = nodes;
    this.#timeoutMs = timeoutMs;
  }

  close() {
    this.#nodes.close();
  }

  #call({ timeoutMs = this.#timeoutMs, traceparent } = {}) {
    return new Call(this.#nodes, this.keyspace, timeoutMs, traceparent);
  }

  #request(fields) {
    return { keyspace: this.keyspace, hlc: String(this.#nodes.newest), ...fields };
  }

  async get(key, options) {
    return (await this.getMany([key], options))[0];
  }

  async getMany(keys, options) {
    return (await this.getRows(keys, options)).map((row) => row?.value);
  }

  async getRow(key, options) {
    return (await this.getRows([key], options))[0];
  }

  async getRows(keys, options) {
    const request = this.#request({ keys: toKeys(keys), at: toTimestamp(options?.at) });
    if (keys.length === 0) return [];
    const answer = await this.#call(options).ask('Read', request);
    this.#nodes.observe(answer.header.certificate.timestamp);
    return rowsOf(request.keys, answer.rows);
  }

  scan(prefix, options) {
    return rows(this.#call(options), this.#request({ ...rangeOf(prefix), at: toTimestamp(options?.at), oneSnapshot: true }));
  }

  async put(key, value, options) {
    return this.commit([mutations.put(key, value, options)], options);
  }

  async delete(key, options) {
    return this.commit([mutations.remove(key)], options);
  }

  async add(key, amount, options) {
    return this.commit([mutations.add(key, amount, options)], options);
  }

  async commit(parts, { when = [], txnId, ...options } = {}) {
    const id = txnId === undefined ? randomBytes(16) : toBytes(txnId, 'txnId');
    if (id.length !== 16) throw new InvalidArgument(`txnId has ${id.length} bytes instead of 16`);
    return outcome.commit(this.#call(options), this.#request({ txnId: id, mutations: [...parts], conditions: [...when] }), txnId === undefined);
  }

  async transact(fn, options) {
    return transaction.run(this.#call(options), fn, [...options?.when ?? []]);
  }

  async settle(txnId, key, options) {
    const told = await outcome.settle(this.#call(options), toBytes(txnId, 'txnId'), toBytes(key, 'key'));
    this.#nodes.observe(told.timestamp);
    return told.result === outcome.COMMITTED ? BigInt(told.timestamp) : undefined;
  }

  consume(topic, options) {
    return deliveries(this.#call(options), topic, options?.room ?? 16);
  }

  watch(prefix, options) {
    return new Watch(this.#call(options), { keyspace: this.keyspace, ...rangeOf(prefix), after: toTimestamp(options?.after) });
  }

  async lock(key, options) {
    return lock.take(this.#call(options), toBytes(key, 'key'), undefined, options);
  }

  async campaign(key, text, options) {
    if (typeof text !== 'string') throw new TypeError(`the text must be a string, not ${typeof text}`);
    return lock.take(this.#call(options), toBytes(key, 'key'), text, options);
  }

  async leader(key, options) {
    return (await holder.read(this.#call(options), toBytes(key, 'key'))).leader;
  }

  observe(key, options) {
    return holder.observe(this.#call(options), toBytes(key, 'key'), options?.signal);
  }
}

async function connect(url = process.env.LIGHTCONE_URL, { timeoutMs = 30000, certs, token } = {}) {
  const { addresses, keyspace, tls } = parse(url);
  return new Database(new Nodes(addresses, credentials.choose(certs || tls, token)), keyspace, checkTimeout(timeoutMs));
}

module.exports = { connect };

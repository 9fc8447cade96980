// SPDX-License-Identifier: Apache-2.0
// transact.js - moves an amount from one account to another in an interactive transaction, once, whatever happens on the way:
// others may be in the way, a node may die, an answer may be lost. It tries again, at the next address where it must.
// needs: npm install @grpc/grpc-js @grpc/proto-loader
// usage: PROTO_DIR=api/proto node transact.js ADDRESS[,ADDRESS...] KEYSPACE FROM TO AMOUNT
// Accounts are keys whose values are decimal numbers.
'use strict';
const { randomBytes } = require('node:crypto');
const path = require('node:path');
const grpc = require('@grpc/grpc-js');
const loader = require('@grpc/proto-loader');

// A node says so of what certainly was not applied, and another try may succeed. Whatever has no such word from a node, and
// UNKNOWN_OUTCOME, leaves open whether a commit was applied.
const AGAIN = ['ABORTED_RETRY', 'UNAVAILABLE', 'NOT_LEADER', 'STALE_SHARD_MAP', 'OVERLOADED', 'DEADLINE_EXCEEDED'];
const UNCERTAIN = ['UNKNOWN_OUTCOME', 'CANCELLED'];
const sleep = (ms) => new Promise((resolve) => { setTimeout(resolve, ms); });

// One stream, one transaction: requests are answered one after the other.
class Transaction {
  constructor(client, keyspace, deadline, first) {
    this.stream = client.Transact({ deadline });
    this.answers = this.stream[Symbol.asyncIterator]();
    this.first = { keyspace, ...first };
  }

  async ask(request) {
    this.stream.write(request);
    const { value, done } = await this.answers.next();
    if (done) throw Object.assign(new Error('the stream has ended'), { code: grpc.status.UNAVAILABLE });
    if (value.response === 'error') throw Object.assign(new Error(`${value.error.status}: ${value.error.message}`), { detail: value.error });
    return value[value.response];
  }

  async begin() {
    const { txnId, begin } = await this.ask({ begin: this.first });
    return { txnId, begin };
  }

  async get(...keys) {
    const { rows } = await this.ask({ get: { keys: keys.map((key) => Buffer.from(key)) } });
    return rows.map((row) => (row.found ? row.value.toString() : null));
  }

  put(key, value) {
    this.home ??= Buffer.from(key); // the first key written: its shard keeps the outcome
    return this.ask({ write: { mutations: [{ put: { key: Buffer.from(key), value: Buffer.from(value) } }] } });
  }

  commit() {
    this.committing = this.home !== undefined;
    return this.ask({ commit: {} });
  }

  // What was not committed is rolled back.
  close() {
    this.stream.on('error', () => {}); // the cancellation
    this.stream.cancel();
  }
}

// What became of a commit whose answer was lost, asked at one node after the other. `settle` makes an id that has no outcome
// aborted for everybody, whatever is still on its way.
async function outcome(clients, keyspace, txnId, key, end) {
  for (let i = 0; Date.now() < end; i += 1) {
    const answer = await new Promise((resolve) => {
      const deadline = new Date(Math.min(end, Date.now() + 2000));
      clients[i % clients.length].TxnStatus({ keyspace, txnId, key, settle: true }, { deadline }, (error, value) => resolve(value));
    });
    if (answer?.known) return { ...answer, txnId };
    await sleep(50);
  }
  throw new Error(`transaction ${txnId.toString('hex')} was committed, or not: ask TxnStatus later`);
}

// Runs body(transaction) and commits, again and again until the deadline; it takes effect once, or not at all. A repeat keeps id
// and `begin` of the first try: the outcome is kept under the id, and the oldest of those in conflict wins. Each try gets half of
// the time that is left, so that a silent node does not take all of it.
async function transact(clients, keyspace, body, ms = 30000) {
  const nodes = [clients].flat();
  const end = Date.now() + ms;
  let first = { txnId: randomBytes(16) };
  let node = 0;
  for (let attempt = 0; ; attempt += 1) {
    const txn = new Transaction(nodes[node % nodes.length], keyspace, new Date((Date.now() + end) / 2), first);
    try {
      first = await txn.begin();
      await body(txn);
      return await txn.commit();
    } catch (error) {
      const told = error.detail?.status; // a node's word; an error of gRPC has a code alone
      const uncertain = told === undefined ? typeof error.code === 'number' : UNCERTAIN.includes(told);
      if (!uncertain && !AGAIN.includes(told)) throw error;
      if (told !== 'ABORTED_RETRY') node += 1;
      if (uncertain && txn.committing) {
        const answer = await outcome(nodes, keyspace, first.txnId, txn.home, end);
        if (answer.result !== 'COMMIT_RESULT_ABORTED') return answer;
        first = { ...first, txnId: randomBytes(16) }; // the old one is spent
      }
      if (Date.now() > end) throw error;
    } finally {
      txn.close();
    }
    await sleep(Math.random() * Math.min(100, 2 * 2 ** Math.min(attempt, 6)));
  }
}

function transfer(clients, keyspace, source, target, amount) {
  return transact(clients, keyspace, async (txn) => {
    const [have, had] = (await txn.get(source, target)).map((value) => BigInt(value ?? 0));
    if (have < amount) throw new Error(`${source} has ${have} only`);
    await txn.put(source, String(have - amount));
    await txn.put(target, String(had + amount));
  });
}

async function main() {
  const [addresses, keyspace, source, target, amount] = process.argv.slice(2);
  const schema = path.join(process.env.PROTO_DIR ?? 'api/proto', 'lightcone.proto');
  const { lightcone } = grpc.loadPackageDefinition(loader.loadSync(schema, { longs: String, enums: String, oneofs: true }));
  const clients = addresses.split(',').map((address) => new lightcone.v1.Data(address, grpc.credentials.createInsecure()));
  const committed = await transfer(clients, keyspace, source, target, BigInt(amount));
  console.log(`transferred by ${committed.txnId.toString('hex')} at ${committed.timestamp}`);
  clients.forEach((client) => client.close());
}

if (require.main === module) {
  main().catch((error) => {
    console.error(error.message);
    process.exit(1);
  });
}
module.exports = { Transaction, transact, transfer };

// SPDX-License-Identifier: Apache-2.0
// The driver of the JavaScript client; see driver.md.
import { createInterface } from 'node:readline';
import * as lightcone from 'lightcone-db';

const lines = createInterface({ input: process.stdin })[Symbol.asyncIterator]();
const RAISED = new Error('raised by the driver');
const REJECTIONS = 'ALREADY_EXISTS CONDITION_FAILED DUPLICATE INDEX_INCOMPLETE INEXACT_NUMBER NOT_FOUND OVERFLOW TOO_LONG UNREADABLE_DOCUMENT WRONG_TYPE'.split(' ');
const objects = new Map();
const collections = new Map();
let db;

const binary = (text) => (text === undefined ? undefined : Buffer.from(text, 'hex'));
const hex = (bytes) => bytes?.toString('hex') ?? null;
const big = (text) => (text === undefined ? undefined : BigInt(text));
const camel = (name) => name.replace(/_(.)/g, (_, letter) => letter.toUpperCase());
const toJson = (answer) => JSON.stringify(answer, (_, value) => (typeof value === 'bigint' ? `${value}` : value));
const say = (answer) => process.stdout.write(`${toJson(answer)}\n`);
const showGet = (row) => ({ row: row ? { value: hex(row.value), version: row.version, expires_at: row.expiresAt } : null });
const showRow = ([key, value]) => ({ key: hex(key), value: hex(value) });
const showWriter = ({ txnId, user, note }) => ({ txn_id: hex(txnId), user, note });
const showChange = ({ key, value, timestamp, writers }) => ({ ...showRow([key, value]), timestamp, writers: writers[0] && writers.map(showWriter) });

async function readOrder() {
  const { value } = await lines.next();
  return value && JSON.parse(value);
}

// Makes the mutation with `lightcone`, or writes it to a transaction.
function mutate(target, item) {
  const key = binary(item.key);
  switch (item.kind) {
    case 'put': return target.put(key, binary(item.value), { ttlMs: item.ttl_ms });
    case 'add': return target.add(key, big(item.amount), { min: big(item.min), max: big(item.max) });
    case 'emit': return target.emit(item.topic, key, binary(item.payload), { notBefore: item.not_before_ms && new Date(item.not_before_ms) });
    default: return target[camel(item.kind)](key);
  }
}

function condition({ kind, key, value, version }) {
  return lightcone[camel(kind)](...[binary(key), binary(value), big(version)].filter((argument) => argument !== undefined));
}

async function take(items, count = Infinity) {
  const taken = [];
  for await (const item of await items) if (taken.push(item) === count) break;
  return taken;
}

function open(name, source, show) {
  const items = source[Symbol.asyncIterator]();
  objects.set(name, { items, show, close: () => (source.close ? source.close() : items.return()) });
}

async function collection({ name, calls }, txn) {
  if (!collections.has(name)) collections.set(name, db.collection(name));
  const target = txn ? collections.get(name).within(txn) : collections.get(name);
  const shows = {
    find: (found) => found.map((it) => [it.key, it.value, it.cursor]),
    get_many: (values) => values.map((it) => it ?? null),
    get_document: (it) => it && [it.key, it.value, it.version, it.expiresAt],
    indexes: (indexes) => indexes.map((it) => [it.name, Object.entries(it.fields), it.unique, it.ready]),
    verify: (problems, { repair }) => problems.map((it) => Object.values(it).slice(0, repair ? 4 : 3)),
  };
  async function call({ method, arguments: list, ...given }) {
    const options = Object.fromEntries(Object.entries(given).map(([option, value]) => [camel(option), value]));
    if (method === 'create_index') list[1] = Object.fromEntries(list[1]);
    if (['find', 'count'].includes(method) && list.length > 0) list.push(list.splice(1));
    if (method === 'update') list[1] ??= {};
    try {
      if (method === 'copy') return { result: await target.put(list[1], await target.get(list[0])) ?? null };
      const result = await target[camel(method)](...list, options);
      return { result: (shows[method] ? shows[method](result, options) : result) ?? null };
    } catch (error) {
      if (!REJECTIONS.includes(error.reason)) throw error;
      return { rejected: error.reason, index: error.field, message: error.message, status: error instanceof lightcone.Duplicate ? 'DUPLICATE' : error.status };
    }
  }
  // Unlike JSON.parse and JSON.stringify, these keep numbers exact.
  const results = await Promise.all(new lightcone.Subspace().decode(calls).map(call));
  return { results: String(lightcone.putJson('results', results).put.value) };
}

async function attempt(txn) {
  say({ attempt: true });
  for (let step = await readOrder(); step.op !== 'return'; step = await readOrder()) {
    if (step.via) {
      await (step.via === 'outside' ? lightcone.outsideTransaction(() => obey(step)) : obey(step));
    } else if (step.op === 'get') {
      say(showGet(await txn.getRow(binary(step.key), { forUpdate: step.for_update })));
    } else if (step.op === 'scan') {
      say({ rows: (await take(txn.scan(binary(step.prefix)), step.take)).map(showRow) });
    } else if (step.op === 'collection') {
      say(await collection(step, txn));
    } else if (step.op === 'write') {
      for (const item of step.mutations) await mutate(txn, item);
      say({});
    } else if (step.op === 'raise') {
      throw RAISED;
    } else {
      await obey(step);
    }
  }
}

const calls = {
  async connect(order) {
    db = await lightcone.connect(order.url, { timeoutMs: order.timeout_ms, token: order.token, tokenFile: order.token_file });
  },
  async disconnect() {
    const closing = db?.close();
    db = undefined;
    await closing;
  },
  createKeyspace: async ({ shards, strict }) => ({ created: await db.createKeyspace({ shards, strict }) }),
  get: async ({ key, at }) => showGet(await db.getRow(binary(key), { at: big(at) })),
  collection,
  count: async ({ prefix }) => ({ count: await db.count(binary(prefix)) }),
  async commit({ mutations, when = [], txn_id: id, note }) {
    return { timestamp: await db.commit(mutations.map((item) => mutate(lightcone, item)), { when: when.map(condition), txnId: binary(id), note }) };
  },
  async history({ key, before }) {
    return { versions: (await take(db.history(binary(key), { before: big(before) }))).map((it) => ({ ...showChange(it), key })) };
  },
  increment: async ({ key, amount }) => ({ value: await db.increment(binary(key), big(amount)) }),
  settle: async ({ txn_id: id, key }) => ({ timestamp: await db.settle(binary(id), binary(key)) ?? null }),
  async burst({ prefix, count, value }) {
    await Promise.all(Array.from({ length: count }, (_, number) => db.put(Buffer.concat([binary(prefix), Buffer.from(`${number}`)]), binary(value))));
  },
  clear: async ({ prefix }) => ({ deleted: await db.clearPrefix(binary(prefix)) }),
  pack: ({ items }) => ({ key: hex(lightcone.pack(items.map((item) => item.string ?? binary(item.bytes) ?? big(item.integer)))) }),
  async backlog({ topic }) {
    const { pending, dead } = await db.backlog(topic);
    return { pending, dead };
  },
  async deadLetters({ topic }) {
    return { messages: (await take(db.deadLetters(topic))).map(({ key, payload, reason }) => ({ key: hex(key), payload: hex(payload), reason })) };
  },
  cancelMessages: async ({ topic, key }) => ({ canceled: await db.cancelMessages(topic, binary(key)) }),
  transact: ({ note }) => db.transact(attempt, { note })
    .then(() => ({ done: true }), (error) => (error === RAISED ? { raised: true } : Promise.reject(error))),
  scan: ({ name, prefix, start, end, limit, reverse }) => {
    open(name, db.scan(binary(prefix), { start: binary(start), end: binary(end), limit, reverse }), showRow);
  },
  async watch({ name, prefix, key, after, oldest, writers }) {
    const options = { after: big(after), oldest, writers };
    const watch = key === undefined ? db.watch(binary(prefix), options) : db.watchKey(binary(key), options);
    await watch.start();
    open(name, watch, showChange);
  },
  observe: ({ name, key }) => open(name, db.observe(binary(key)), (leader) => ({ holder: leader?.text ?? null })),
  consume: ({ name, topic, room }) => {
    open(name, db.consume(topic, { room }), ({ key, payload, tries }) => ({ key: hex(key), payload: hex(payload), tries }));
  },
  async lock({ name, key, text, ttl_ms: ttlMs, wait_ms: waitMs }) {
    const lock = await db.campaign(binary(key), text, { ttlMs, waitMs });
    objects.set(name, { lock, close: () => lock.release() });
    return { token: lock.token };
  },
  async next({ on }) {
    const stream = objects.get(on);
    const { done, value } = await stream.items.next();
    stream.latest = value;
    return { item: done ? null : stream.show(value) };
  },
  answer: ({ on, how, reason }) => (how === 'done' ? objects.get(on).latest.done() : objects.get(on).latest.refuse(reason)),
  held: ({ on }) => ({ held: objects.get(on).lock.held }),
  async close({ on }) {
    await objects.get(on).close();
  },
};

async function obey(order) {
  try {
    say(await calls[camel(order.op)](order) ?? {});
  } catch (error) {
    if (!(error instanceof lightcone.LightconeError)) throw error;
    const status = error instanceof lightcone.LockBusy ? 'LOCK_BUSY' : error.status;
    say({ error: status, message: error.message, key: hex(error.key), txn_id: hex(error.txnId) });
  }
}

for (let order = await readOrder(); order; order = await readOrder()) await obey(order);
await calls.disconnect();

// SPDX-License-Identifier: Apache-2.0
// The programs that the tests of failures run with the JavaScript package. library_jobs.py describes them.
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import * as lightcone from 'lightcone-db';

const ACCOUNTS = [...'aix'].flatMap((shard) => [0, 1].map((number) => `${shard}/account/${number}`));
const traceparent = process.env.TRACEPARENT;

const say = (fields) => console.log(JSON.stringify(fields));
const below = (bound) => Math.floor(Math.random() * bound);
const atEndOfInput = (act) => process.stdin.on('end', act).resume().unref();

function tell(error) {
  if (!(error instanceof lightcone.LightconeError)) throw error;
  say({ error: error.name, message: error.message, txn_id: error.txnId.toString('hex'), key: String(error.key) });
}

const jobs = {
  async add(db, txnId) {
    const options = { txnId: txnId && Buffer.from(txnId, 'hex'), traceparent };
    say({ timestamp: String(await db.commit([lightcone.add('x', 1), lightcone.add('a', 1)], options)) });
  },

  async get(db) {
    say({ found: await db.get('a') !== undefined });
  },

  async transact(db) {
    await db.transact((txn) => txn.add('a', 1));
    say({});
  },

  async acquire(db) {
    say({ released: await (await db.lock('a-lock')).release() });
  },

  async idle(db) {
    atEndOfInput(() => db.close());
    say({ start: String(await db.watch('').start()) });
  },

  async increment(db) {
    let runs = 0;
    const value = await db.transact(async (txn) => {
      runs += 1;
      const old = await txn.get('x').catch((cause) => { throw new Error('a wrapped failure must lead to another try, too', { cause }); });
      await txn.emit('mails', 'i', 'sent');
      await txn.put('x', String(Number(old ?? 0) + 1));
      await txn.add('a', 1);
      return Number(old ?? 0) + 1;
    }, { traceparent });
    say({ value, runs });
  },

  async write_twice(db) {
    const write = async () => String((await db.transact((txn) => txn.put('x', 'blind').then(() => txn))).timestamp);
    say({ timestamps: [await write(), await write()] });
  },

  async scan(db) {
    const rows = [];
    for await (const row of db.scan('', { traceparent })) rows.push(row.map(String));
    say({ rows });
  },

  async watch(db, prefix) {
    atEndOfInput(() => db.close());
    const changes = db.watch(prefix, { traceparent });
    say({ start: String(await changes.start()) });
    for await (const { key, value } of changes) say({ key: String(key), value: value?.toString('utf8', 0, 20) ?? '' });
  },

  async consume(db) {
    for await (const effect of db.consume('mails', { traceparent })) {
      if (String(effect.key) === 'stop') {
        effect.done();
        return;
      }
      try {
        await db.commit([lightcone.consume(effect), lightcone.add(`done/${effect.key}`, 1)]);
        say({ done: effect.id });
      } catch (error) {
        if (!(error instanceof lightcone.ConditionFailed)) throw error;
      }
      effect.done();
    }
  },

  async bank(db, name) {
    let isOver = false;
    atEndOfInput(() => { isOver = true; });
    async function transfer(txn) {
      const first = below(ACCOUNTS.length);
      const [source, target] = [ACCOUNTS[first], ACCOUNTS[(first + 1 + below(ACCOUNTS.length - 1)) % ACCOUNTS.length]];
      const [have, had] = (await Promise.all([txn.get(source), txn.get(target)])).map(Number);
      const amount = below(have + 1);
      await txn.put(source, String(have - amount));
      await txn.put(target, String(had + amount));
      await txn.add(`count/${name}`, 1);
      await txn.emit('mails', name);
    }
    async function work() {
      for (; !isOver; await sleep(30)) {
        await db.transact(transfer);
        let total = 0;
        for await (const [key, value] of db.scan()) total += key.includes('/account/') ? Number(value) : 0;
        say({ total });
      }
    }
    await Promise.all([work(), work(), work()]);
  },

  async own(db, key, ttl, wait, text) {
    const options = { ttlMs: ttl * 1000, waitMs: wait * 1000 };
    const lock = await (text === undefined ? db.lock(key, options) : db.campaign(key, text, options));
    say({ token: String(lock.token), owner: lock.owner });
    if (lock.lost.aborted) say({ lost: true });
    lock.lost.addEventListener('abort', () => say({ lost: true }));
    const acts = {
      commit: async () => await db.commit([lightcone.put('x', lock.owner)], { when: [lock.condition] }) > lock.token,
      transact: async () => await db.transact((txn) => txn.put('x', lock.owner), { when: [lock.condition] }) === undefined,
      held: async () => lock.held,
      release: () => lock.release(),
      close: async () => db.close(),
    };
    const refused = (error) => (error instanceof lightcone.ConditionFailed ? String(error.key) : Promise.reject(error));
    for await (const word of createInterface({ input: process.stdin })) say({ [word]: await acts[word]().then(Boolean, refused) });
  },

  async observe(db, key) {
    atEndOfInput(() => db.close());
    for await (const leader of db.observe(key)) say({ leader: leader ? [leader.owner, leader.text] : null });
  },

  async steps(db) {
    for await (const line of createInterface({ input: process.stdin })) await jobs[line](db).catch(tell);
  },
};

const [url, timeout, job, ...words] = process.argv.slice(2);
try {
  await jobs[job](await lightcone.connect(url, { timeoutMs: timeout * 1000, ...JSON.parse(process.env.OPTIONS ?? '{}') }), ...words);
} catch (error) {
  tell(error);
}

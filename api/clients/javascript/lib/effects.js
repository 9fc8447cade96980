// SPDX-License-Identifier: Apache-2.0
// Outbox messages, and the two loops that process them: `consume` and `work`.
'use strict';
const { inspect, types } = require('node:util');
const bypass = require('./bypass.js');
const { Notifier, onAbort } = require('./abort.js');
const { performance } = require('./clock.js');
const { DISPOSE } = require('./dispose.js');
const { DeadlineExceeded, InvalidArgument, ResourceExhausted } = require('./errors.js');
const { serializable } = require('./json.js');
const { checkCallback, checkType, optionsOf, toInteger } = require('./options.js');
const { ROOM_MAX, Subscription } = require('./subscription.js');

const UINT32_MAX = 2 ** 32 - 1;
const OVERDUE_MAX = 100; // handlers that have lost their slots and are still running
const SETTLE_MS = 1000; // for aborted handlers to end

function toReason(cause) {
  const text = typeof cause === 'string' || cause instanceof Error ? String(cause) : inspect(cause);
  return Buffer.from(text.slice(0, 256).replaceAll('\0', ' ')).toString(); // The round trip replaces a split surrogate pair.
}

class Effect {
  #answer;
  #overdue;

  constructor(subscription, lease, overdue = new AbortController()) {
    const { effect: { key, payload, headers }, id, position, timestamp, tries } = lease.delivery;
    Object.assign(this, { topic: subscription.topic, key: Buffer.from(key), payload, headers, id, position, timestamp, tries });
    this.#answer = (outcome) => subscription.answer(lease, outcome);
    this.#overdue = overdue;
  }

  get signal() {
    this.#overdue.isWatched = true;
    return this.#overdue.signal;
  }

  done(...rest) {
    optionsOf('done', rest);
    bypass.check('use txn.consume(message)');
    this.#answer({ done: true });
  }

  later(ms = 0, ...rest) {
    optionsOf('later', rest);
    if (!(checkType(ms, 'number', 'the delay') >= 0 && ms <= UINT32_MAX)) throw new InvalidArgument(`the time must be 0 to ${UINT32_MAX} ms, not ${ms}`);
    this.#answer({ laterMs: Math.ceil(ms) });
  }

  refuse(reason = '', ...rest) {
    optionsOf('refuse', rest);
    this.#answer({ refused: toReason(reason) || 'refused' });
  }

  working(...rest) {
    optionsOf('working', rest);
    this.#answer({ working: true });
  }
}

serializable(Effect.prototype);

async function* deliveries(subscription, signal) {
  signal?.throwIfAborted();
  subscription.open();
  const unsubscribe = onAbort(signal, () => subscription.stop());
  try {
    for (let lease; (lease = await subscription.take());) {
      yield new Effect(subscription, lease);
      subscription.detach(lease);
    }
  } finally {
    unsubscribe();
    await subscription.close();
  }
  signal?.throwIfAborted();
}

function consume(call, topic, { room, keepaliveMs }) {
  const subscription = new Subscription(call, topic, { room: room ?? 16, keepaliveMs });
  const generator = deliveries(subscription, call.signal);
  const finish = generator.return.bind(generator);
  generator.return = (value) => { // A generator would queue this behind a `next` that waits for a message.
    subscription.stop();
    return finish(value);
  };
  let hasLoop = false;
  generator[Symbol.asyncIterator] = () => {
    hasLoop = true;
    return generator;
  };
  generator.close = async (...rest) => {
    optionsOf('close', rest);
    if (hasLoop && subscription.isBusy) subscription.stop(); // The loop does the rest. Waiting for it would deadlock a call from its body.
    else await generator.return();
  };
  generator[DISPOSE] = () => generator.close();
  return generator;
}

function logError(error, effect) {
  console.error(effect ? `lightcone: message ${effect.id} of topic ${effect.topic} failed on delivery ${effect.tries}:` : 'lightcone: reconnecting:', error);
}

// Returns whether the job settles before the time that `due` returns.
async function endsInTime(job, due) {
  const ended = new Notifier();
  let hasEnded = false;
  job.catch(() => {}).then(() => {
    hasEnded = true;
    ended.notify();
  });
  for (let leftMs; !hasEnded && (leftMs = due() - performance.now()) > 0;) await ended.wait(undefined, leftMs);
  return hasEnded;
}

// By default nothing is prefetched, so idle workers get the rest.
async function work(call, topic, handler, { concurrency = 1, room = concurrency, keepaliveMs, onError = logError }) {
  checkCallback(handler, 'the handler');
  checkCallback(onError, 'onError');
  toInteger(room, 'room', toInteger(concurrency, 'concurrency', 1, ROOM_MAX), ROOM_MAX);
  const subscription = new Subscription(call, topic, { room, keepaliveMs }, onError);
  if (call.signal?.aborted) return;
  const overdueJobs = new Set();
  const changed = new Notifier();
  let lateFailure; // thrown by onError for an overdue job
  async function run(lease, effect, overdue) {
    try {
      if (types.isGeneratorObject(await handler(effect))) throw new TypeError('the handler returned a generator instead of running it');
      const mayHaveStopped = overdue.isReported && overdue.isWatched; // Returning is a usual way to obey a signal.
      if (!lease.isAnswered && !mayHaveStopped) effect.done();
    } catch (error) {
      if (overdue.isReported && [error, error?.cause].includes(overdue.signal.reason)) return;
      if (!lease.isAnswered && !overdue.isReported) subscription.answer(lease, { laterMs: 0, reason: toReason(error) });
      await onError(error, effect);
    }
  }
  async function handle(lease) {
    const overdue = new AbortController();
    const effect = new Effect(subscription, lease, overdue);
    const job = run(lease, effect, overdue);
    if (await endsInTime(job, () => subscription.dueOf(lease))) return job;
    overdueJobs.add(job);
    job.catch(() => {
      lateFailure ??= job;
      subscription.stop();
    }).finally(() => {
      overdueJobs.delete(job);
      changed.notify();
    });
    subscription.renew();
    overdue.isReported = true;
    overdue.abort(new DeadlineExceeded('the handler is overdue and has lost its slot; for long jobs, raise keepaliveMs or call working()', { key: effect.key }));
    await onError(overdue.signal.reason, effect);
    for (const end = performance.now() + SETTLE_MS; overdueJobs.size > OVERDUE_MAX; await changed.wait(undefined, end - performance.now())) {
      if (performance.now() >= end) throw new ResourceExhausted(`the worker cannot go on: more than ${OVERDUE_MAX} overdue handlers are still running`);
    }
    return undefined;
  }
  async function loop() {
    try {
      for (let lease; (lease = await subscription.take());) await handle(lease);
    } finally {
      subscription.stop();
    }
  }
  subscription.open();
  const unsubscribe = onAbort(call.signal, () => subscription.stop());
  const loops = Array.from({ length: concurrency }, loop);
  await Promise.allSettled(loops);
  unsubscribe();
  await subscription.close();
  await Promise.all([...loops, lateFailure]);
}

module.exports = { consume, work };

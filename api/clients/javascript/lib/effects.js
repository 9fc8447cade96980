// SPDX-License-Identifier: Apache-2.0
// Outbox messages, and the two loops that process them: `consume` and `work`.
'use strict';
const { inspect } = require('node:util');
const { onAbort } = require('./abort.js');
const { InvalidArgument } = require('./errors.js');
const { checkCallback, checkType, optionsOf, toInteger } = require('./options.js');
const { ROOM_MAX, Subscription } = require('./subscription.js');

const UINT32_MAX = 2 ** 32 - 1;

function toReason(cause) {
  const text = typeof cause === 'string' || cause instanceof Error ? String(cause) : inspect(cause);
  return Buffer.from(text.slice(0, 256).replaceAll('\0', ' ')).toString(); // The round trip replaces a split surrogate pair.
}

class Effect {
  #answer;

  constructor(subscription, lease) {
    const { effect: { key, payload, headers }, id, position, timestamp, tries } = lease.delivery;
    Object.assign(this, { topic: subscription.topic, key: Buffer.from(key), payload, headers, id, position, timestamp: BigInt(timestamp), tries });
    this.#answer = (outcome) => subscription.answer(lease, outcome);
  }

  done(...rest) {
    optionsOf('done', rest);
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
  return generator;
}

function logError(error, effect) {
  console.error(effect ? `lightcone: message ${effect.id} of topic ${effect.topic} failed on delivery ${effect.tries}:` : 'lightcone: reconnecting:', error);
}

// By default nothing is prefetched, so idle workers get the rest.
async function work(call, topic, handler, { concurrency = 1, room = concurrency, keepaliveMs, onError = logError }) {
  checkCallback(handler, 'the handler');
  checkCallback(onError, 'onError');
  toInteger(room, 'room', toInteger(concurrency, 'concurrency', 1, ROOM_MAX), ROOM_MAX);
  const subscription = new Subscription(call, topic, { room, keepaliveMs }, onError);
  if (call.signal?.aborted) return;
  async function handle(lease) {
    const effect = new Effect(subscription, lease);
    try {
      await handler(effect);
      if (!lease.isAnswered) effect.done();
    } catch (error) {
      if (!lease.isAnswered) subscription.answer(lease, { laterMs: 0, reason: toReason(error) });
      await onError(error, effect);
    }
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
  await Promise.all(loops);
}

module.exports = { consume, work };

// SPDX-License-Identifier: Apache-2.0
// Inspects and amends a topic's messages without consuming them.
'use strict';
const { AbortedRetry, NotFound } = require('./errors.js');
const { serializable } = require('./json.js');
const { checkType } = require('./options.js');
const { rangeOfKey } = require('./range.js');

async function measure(call, topic) {
  call.expectSlowResponse();
  const { topics } = await call.ask('Tally', { keyspace: call.keyspace, topic: checkType(topic, 'string', 'the topic') });
  const found = topics.find((it) => it.topic === topic);
  if (!found) throw new NotFound(`keyspace "${call.keyspace}" has no topic "${topic}"`);
  const { effects, dead, bytes, consumers, oldestAgeUs } = found;
  return { pending: Number(effects), dead: Number(dead), size: Number(bytes), consumers, oldestAgeMs: Number(oldestAgeUs) / 1000 };
}

function listing(call, topic, key, dead) {
  return { keyspace: call.keyspace, topic: checkType(topic, 'string', 'the topic'), dead, ...(key !== undefined && rangeOfKey(key)) };
}

async function* pages(call, request) {
  let resume;
  do {
    call.renew();
    const page = await call.ask('Show', { ...request, resume });
    yield page.effects;
    resume = page.resume;
  } while (resume.length > 0);
}

async function* letters(call, request) {
  for await (const page of pages(call, request)) {
    for (const { effect: { key, payload, headers }, id, position, timestamp, buried, reason } of page) {
      yield serializable({ topic: request.topic, key, payload, headers, id, position, timestamp, deadAt: buried, reason });
    }
  }
}

const deadLetters = (call, topic, key) => letters(call, listing(call, topic, key, true));

async function amend(call, topic, key, amendment) {
  let count = 0;
  for await (const page of pages(call, listing(call, topic, key, amendment !== 'AMENDMENT_SKIP'))) {
    const effects = page.map(({ effect, position }) => ({ topic, key: effect.key, position }));
    while (effects.length > 0) {
      const { amended, locked } = await call.ask('Amend', { keyspace: call.keyspace, amendment, effects });
      count += amended;
      if (locked === 0) break;
      await call.recover(new AbortedRetry('a transaction in progress holds the key of a message'));
    }
  }
  return count;
}

module.exports = { measure, deadLetters, amend };

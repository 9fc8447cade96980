// SPDX-License-Identifier: Apache-2.0
// Deliveries of a topic's effects, and the answers to them.
'use strict';
const { HEARTBEAT_MS } = require('./call.js');
const { InvalidArgument, LightconeError } = require('./errors.js');

const UINT32_MAX = 2 ** 32 - 1;

class Effect {
  #send;

  constructor(topic, { effect: { key, payload, headers }, id, position, timestamp, tries }, send) {
    Object.assign(this, { topic, key, payload, headers, id, position, timestamp: BigInt(timestamp), tries });
    this.#send = (answer) => send({ effect: { key, position }, ...answer });
  }

  done() {
    this.#send({ done: true });
  }

  later(ms = 0) {
    if (!(ms >= 0 && ms <= UINT32_MAX)) throw new InvalidArgument(`the time must be 0 to ${UINT32_MAX} ms, not ${ms}`);
    this.#send({ laterMs: Math.ceil(ms) });
  }

  refuse(reason) {
    this.#send({ refused: Buffer.from(String(reason).slice(0, 256)).toString() || 'refused' }); // The detour mends a character that was cut.
  }

  working() {
    this.#send({ working: true });
  }
}

// Waits until the node has taken all answers, which it tells by ending the stream.
async function leave(stream, patienceMs) {
  stream.halfClose();
  const end = performance.now() + patienceMs;
  try {
    while (performance.now() < end) await stream.receive(Math.max(1, end - performance.now()));
  } catch (error) {
    if (!(error instanceof LightconeError)) throw error;
  }
}

async function* deliveries(call, topic, room) {
  let stream; // Answers go to the present one: they name an effect, not a delivery.
  const send = (answer) => stream?.send({ answers: [answer] });
  call.renew();
  while (!call.nodes.isClosed) {
    let failure;
    stream = call.open('Subscribe');
    try {
      stream.send({ keyspace: call.keyspace, topic, room });
      for (;;) {
        for (const delivery of (await stream.receive(call.patience() + HEARTBEAT_MS)).effects) {
          yield new Effect(topic, delivery, send);
          if (call.nodes.isClosed) return;
        }
        call.renew();
      }
    } catch (error) {
      failure = error;
    } finally {
      if (!failure && !call.nodes.isClosed) { // The caller has left its loop.
        call.renew();
        await leave(stream, call.patience() + HEARTBEAT_MS);
      }
      stream.close();
      stream = undefined;
    }
    if (!call.nodes.isClosed) await call.recover(failure);
  }
}

module.exports = { deliveries };

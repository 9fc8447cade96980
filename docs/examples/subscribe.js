// SPDX-License-Identifier: Apache-2.0
// subscribe.js - prints the effects of a topic, at least once each, and goes on at the next address when a node fails.
// usage: PROTO_DIR=api/proto node subscribe.js ADDRESS[,ADDRESS...] KEYSPACE TOPIC
'use strict';
const path = require('node:path');
const { setTimeout: sleep } = require('node:timers/promises');
const grpc = require('@grpc/grpc-js');
const loader = require('@grpc/proto-loader');

const FINAL = [grpc.status.NOT_FOUND, grpc.status.INVALID_ARGUMENT, grpc.status.FAILED_PRECONDITION, grpc.status.UNIMPLEMENTED];
const SILENCE_MS = 5000; // a node sends a message each second

// Works on all deliveries at once: `room` bounds them, and the node sends no effect of a key before the last one is answered.
async function serve(outbox, first, work) {
  const stream = outbox.Subscribe();
  const alarm = setTimeout(() => stream.cancel(), SILENCE_MS);
  stream.write(first);
  try {
    for await (const { effects } of stream) {
      alarm.refresh();
      effects.forEach(async (delivery) => {
        const outcome = await work(delivery).then(() => ({ done: true }), (error) => ({ laterMs: 0, reason: error.message }));
        if (stream.writable) stream.write({ answers: [{ effect: { key: delivery.effect.key, position: delivery.position }, ...outcome }] });
      });
    }
  } finally {
    clearTimeout(alarm);
  }
}

// Calls the async function `work` for each delivery, for ever. If it throws, the effect comes again later.
async function subscribe(outboxes, keyspace, topic, work) {
  for (let node = 0; ; node += 1) {
    try {
      await serve(outboxes[node % outboxes.length], { keyspace, topic, room: 64 }, work);
    } catch (error) {
      if (FINAL.includes(error.code)) throw error;
    }
    await sleep(100);
  }
}

if (require.main === module) {
  const [addresses, keyspace, topic] = process.argv.slice(2);
  const schema = path.join(process.env.PROTO_DIR ?? 'api/proto', 'lightcone.proto');
  const { lightcone } = grpc.loadPackageDefinition(loader.loadSync(schema, { longs: String, defaults: true }));
  const outboxes = addresses.split(',').map((address) => new lightcone.v1.Outbox(address, grpc.credentials.createInsecure()));
  subscribe(outboxes, keyspace, topic, async ({ effect, position }) => console.log(`${effect.key} ${position} ${effect.payload}`)).catch((error) => {
    console.error(error.message);
    process.exit(1);
  });
}
module.exports = { subscribe };

// SPDX-License-Identifier: Apache-2.0
// What the suites of javascript_test.py share.
import { once } from 'node:events';
import net from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'lightcone-db';

export const open = (url) => connect(url, { timeoutMs: 120000 });

export { outsideTransaction as outside } from 'lightcone-db';

export async function take(iterable, count = Infinity) {
  const items = [];
  for await (const item of iterable) if (items.push(item) === count) break;
  return items;
}

export async function until(condition) {
  for (const deadline = performance.now() + 120000; !await condition(); await sleep(10)) {
    if (performance.now() > deadline) throw new Error(`timed out waiting for ${condition}`);
  }
}

// Starts a TCP proxy to the first node. It discards the direction named by `drops`: 'requests' or 'responses'.
export async function startProxy(t) {
  const [, host, port, keyspace] = /\/\/([^:]+):(\d+).*\/(.*)/.exec(process.env.LIGHTCONE_URL);
  const sockets = [];
  const proxy = {
    drops: undefined,
    reset() {
      proxy.drops = undefined;
      sockets.splice(0).forEach((socket) => socket.destroy());
    },
  };
  const server = net.createServer({ noDelay: true }, (client) => {
    const node = net.connect({ host, port, noDelay: true });
    for (const [from, to, direction] of [[client, node, 'requests'], [node, client, 'responses']]) {
      sockets.push(from);
      from.on('data', (data) => proxy.drops === direction || to.write(data)).on('error', () => {}).on('close', () => to.destroy());
    }
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  proxy.db = await open(`lightcone://127.0.0.1:${server.address().port}/${keyspace}`);
  t.after(async () => {
    await proxy.db.close();
    proxy.reset();
    server.close();
  });
  return proxy;
}

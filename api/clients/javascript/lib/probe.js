// SPDX-License-Identifier: Apache-2.0
// Diagnoses a failed connection with short test connections, since gRPC gives no cause. They carry no call and no token.
'use strict';
const { once } = require('node:events');
const net = require('node:net');
const tls = require('node:tls');
const { clearTimeout, performance, setTimeout } = require('./clock.js');
const { split } = require('./cluster.js');
const { HOST } = require('./credentials.js');

const HINT_TIMEOUT_MS = 1000; // How long a client without TLS waits for a node that may be dead.
const SETTINGS = Buffer.from([4, 0, 0, 0, 0, 0]); // the head of that frame, after its length
const PREFACE = Buffer.concat([Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0'), SETTINGS]);

// `isGreeted` reports whether the node begins HTTP/2. With TLS 1.3 only this shows that it has accepted the client.
// `distrust` is what is wrong with the node's certificate.
function greet(address, tlsOptions, deadline) {
  const [host, port] = split(address);
  return new Promise((resolve) => {
    const place = { host, port: Number(port) };
    const socket = tlsOptions ? tls.connect({ ...place, servername: HOST, ALPNProtocols: ['h2'], ...tlsOptions }) : net.connect(place);
    const end = (result) => {
      clearTimeout(alarm);
      socket.destroy();
      resolve(result);
    };
    const alarm = setTimeout(end, Math.max(1, deadline - performance.now()), {});
    let received = Buffer.alloc(0);
    socket.on(tlsOptions ? 'secureConnect' : 'connect', () => socket.write(PREFACE));
    socket.on('data', (data) => {
      received = Buffer.concat([received, data]);
      if (received.length >= 9) end({ isGreeted: received.subarray(3, 9).equals(SETTINGS) });
    });
    socket.on('error', (error) => end({ distrust: socket.authorizationError && error.message }));
    socket.on('close', () => end({}));
  });
}

// Returns the `cause`, unless TLS is not at fault, and `isPlain` if the node uses HTTP/2 without TLS.
async function examine(address, files, timeoutMs) {
  const deadline = performance.now() + timeoutMs;
  if (!files) {
    const { isGreeted } = await greet(address, { rejectUnauthorized: false }, Math.min(deadline, performance.now() + HINT_TIMEOUT_MS));
    return isGreeted ? { cause: 'the node requires TLS: specify a certificate directory with ?tls=DIR or LIGHTCONE_CERTS' } : {};
  }
  const greetWith = (secureContext) => greet(address, { secureContext, rejectUnauthorized: true }, deadline);
  const { isGreeted, distrust } = await greetWith(files.context);
  if (isGreeted) return {};
  if (distrust) return { cause: `the node's certificate failed verification against ${files.contents[0].file}: ${distrust}` };
  if (files.hasPair && (await greetWith(files.anonymous)).isGreeted) {
    // The node may have come up between the two, so the certificate gets a second chance. A timer may fire a moment early.
    if ((await greetWith(files.context)).isGreeted || performance.now() + 2 >= deadline) return {};
    return { cause: `the node rejected the certificate in ${files.folder}: it has expired, or the node does not trust its CA; see \`lightcone cert show\`` };
  }
  if (!(await greet(address, undefined, deadline)).isGreeted) return {};
  return { cause: 'the node does not use TLS; use prefer:DIR while migrating a cluster to TLS', isPlain: true };
}

// Unlike gRPC's, this connection attempt can be canceled, so a host that drops all packets does not keep the process alive.
async function accepts(address, signal) {
  const [host, port] = split(address);
  const socket = net.connect({ host, port: Number(port) }).on('error', () => {});
  return once(socket, 'connect', { signal }).then(() => true, () => false).finally(() => socket.destroy());
}

module.exports = { accepts, examine };

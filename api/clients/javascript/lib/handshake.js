// SPDX-License-Identifier: Apache-2.0
// Channel credentials that reveal their socket, and whose TLS handshakes end with their channel.
// grpc-js never cancels a handshake, so one with a frozen node would leak its socket and keep the process alive.
'use strict';
const grpc = require('@grpc/grpc-js');

function intercept(connector, onSocket) {
  const connect = connector.connect.bind(connector);
  const destroy = connector.destroy.bind(connector);
  const pending = new Set();
  let isDestroyed = false;
  connector.connect = async (socket) => {
    if (isDestroyed) throw new Error('the channel is closed');
    onSocket(socket);
    pending.add(socket);
    return connect(socket).finally(() => pending.delete(socket));
  };
  connector.destroy = () => {
    isDestroyed = true;
    pending.forEach((socket) => socket.destroy());
    destroy();
  };
  return connector;
}

// Without a context, the channel is plaintext.
function channelCredentials(context, onSocket) {
  const credentials = context ? grpc.credentials.createFromSecureContext(context, { rejectUnauthorized: true }) : grpc.credentials.createInsecure();
  const create = credentials._createSecureConnector; // Not a stable API. Calls also work without it.
  if (create) credentials._createSecureConnector = (...settings) => intercept(create.apply(credentials, settings), onSocket);
  return credentials;
}

module.exports = { channelCredentials };

// SPDX-License-Identifier: Apache-2.0
// TLS credentials whose handshakes end with their channel.
// grpc-js never cancels a handshake, so one with a frozen node would leak its socket and keep the process alive.
'use strict';
const grpc = require('@grpc/grpc-js');

function cancelOnDestroy(connector) {
  const connect = connector.connect.bind(connector);
  const destroy = connector.destroy.bind(connector);
  const pending = new Set();
  let isDestroyed = false;
  connector.connect = async (socket) => {
    if (isDestroyed) throw new Error('the channel is closed');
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

function secureCredentials(context) {
  const credentials = grpc.credentials.createFromSecureContext(context, { rejectUnauthorized: true });
  const create = credentials._createSecureConnector; // Not a stable API. Without it, only the cancellation is lost.
  if (create) credentials._createSecureConnector = (...settings) => cancelOnDestroy(create.apply(credentials, settings));
  return credentials;
}

module.exports = { secureCredentials };

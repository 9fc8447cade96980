// SPDX-License-Identifier: Apache-2.0
// Reads `lightcone://HOST[:PORT][,HOST[:PORT]...]/KEYSPACE[?tls=DIR]`.
'use strict';
const { unescape } = require('node:querystring');
const { InvalidArgument } = require('./errors.js');

const PORT = 7401;
const ADDRESS = /^([A-Za-z0-9_.-]+|\[[0-9A-Fa-f:.]+\])(?::([0-9]{1,5}))?$/;

const wrong = (reason) => new InvalidArgument(`${reason}; the form is lightcone://HOST[:PORT][,HOST[:PORT]...]/KEYSPACE[?tls=DIR]`);

function address(text) {
  const [, host, port = PORT] = ADDRESS.exec(text) ?? [];
  if (!host || Number(port) < 1 || Number(port) > 65535) throw wrong(`"${text}" in the URL is not a valid HOST[:PORT]`);
  return `${host}:${Number(port)}`;
}

// Returns the addresses, the keyspace and the value of `tls`. Errors never quote the whole URL, which may hold a secret.
function parse(url) {
  if (!url) throw wrong('no URL was given, and LIGHTCONE_URL is not set');
  const parts = /^lightcone:\/\/([^/?]*)\/?([^?]*)\??(.*)$/s.exec(url);
  if (!parts) throw wrong('the URL does not begin with lightcone://');
  const [, hosts, keyspace, query] = parts;
  const options = query.split('&').filter(Boolean);
  const unknown = options.map((option) => option.split('=')[0]).filter((option) => option !== 'tls');
  const isHome = /^[a-z0-9_-]{1,63}@[A-Za-z0-9._~-]+$/.test(keyspace) && hosts.split(',').every((host) => ADDRESS.test(host));
  const name = isHome ? keyspace.split('@')[0] : keyspace;
  if ((hosts + name + (unknown.length > 0 ? query : '')).includes('@')) throw wrong('the URL must not contain a user; use a certificate or a token');
  if (unknown.length > 0) throw wrong(`the URL has an unknown option "${unknown[0]}"`);
  const tls = unescape(options[0]?.slice('tls='.length) ?? '');
  if (options.length > 0 && (options.length > 1 || !tls || tls.includes('\0'))) throw wrong('tls in the URL must specify one directory');
  if (!keyspace) throw wrong('the URL has no keyspace');
  if (!/^[a-z0-9_-]{1,63}$/.test(name)) throw wrong(`"${keyspace}" in the URL is not a valid keyspace name (1 to 63 characters: a-z, 0-9, _ and -)`);
  return { addresses: hosts.split(',').map(address), keyspace, tls };
}

module.exports = { parse };

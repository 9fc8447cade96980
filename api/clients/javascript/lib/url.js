// SPDX-License-Identifier: Apache-2.0
// Reads `lightcone://HOST[:PORT][,HOST[:PORT]...]/KEYSPACE`.
'use strict';
const { InvalidArgument, NotSupported } = require('./errors.js');

const PORT = 7401;

const wrong = (reason) => new InvalidArgument(`${reason}; the form is lightcone://HOST[:PORT][,HOST[:PORT]...]/KEYSPACE`);

function address(text) {
  const [, host, port = PORT] = /^([A-Za-z0-9_.-]+|\[[0-9A-Fa-f:.]+\])(?::([0-9]{1,5}))?$/.exec(text) ?? [];
  if (!host || Number(port) < 1 || Number(port) > 65535) throw wrong(`"${text}" in the URL is no HOST[:PORT]`);
  return `${host}:${Number(port)}`;
}

// Returns the addresses and the keyspace. Errors never quote the whole URL, which may hold a secret.
function parse(url) {
  if (!url) throw wrong('no URL was given, and LIGHTCONE_URL is not set');
  const parts = /^lightcone:\/\/([^/?]*)\/?([^?]*)\??(.*)$/s.exec(url);
  if (!parts) throw wrong('the URL does not begin with lightcone://');
  const [whole, hosts, keyspace, query] = parts;
  const options = query.split('&').filter(Boolean).map((option) => option.split('=')[0]);
  if (options.includes('tls')) throw new NotSupported('the URL asks for tls, and nodes have no TLS: without the option the connection is plain');
  if (whole.includes('@')) throw wrong('the URL names a user, and nodes have none');
  if (options.length > 0) throw wrong(`the URL has the unknown option "${options[0]}"`);
  if (!keyspace) throw wrong('the URL names no keyspace');
  if (!/^[a-z0-9_-]{1,63}$/.test(keyspace)) throw wrong(`"${keyspace}" in the URL is no keyspace: 1 to 63 of a-z, 0-9, _ and -`);
  return { addresses: hosts.split(',').map(address), keyspace };
}

module.exports = { parse };

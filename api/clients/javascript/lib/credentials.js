// SPDX-License-Identifier: Apache-2.0
// What the client trusts and shows: a folder of certificates, whose files may change, and a token.
'use strict';
const { X509Certificate, createPrivateKey } = require('node:crypto');
const fs = require('node:fs');
const path = require('node:path');
const tls = require('node:tls');
const { getSystemErrorMap } = require('node:util');
const { InvalidArgument } = require('./errors.js');

const HOST = 'node.lightcone'; // Every node's certificate has this name, whatever its address.
const LOOK_EVERY_MS = 1000;

// Returns ca.crt, and after it the certificate and its key if the folder has them.
function read(folder) {
  const pairs = ['client', 'node'].map((stem) => [`${stem}.crt`, `${stem}.key`]);
  const names = ['ca.crt', ...pairs.find((pair) => pair.some((name) => fs.existsSync(path.join(folder, name)))) ?? []];
  return names.map((name) => path.join(folder, name)).map((file) => {
    try {
      return { file, text: fs.readFileSync(file, 'latin1') };
    } catch (cause) {
      throw new InvalidArgument(`${file}: ${getSystemErrorMap().get(cause.errno)?.[1] ?? cause.message}`, { cause });
    }
  });
}

// Returns the files of the folder at one moment, checked.
function check(folder, contents) {
  const [ca, certificate, key] = contents;
  try {
    ca.text.match(/-----BEGIN CERTIFICATE-----[^-]*(-----END CERTIFICATE-----)?/g).forEach((text) => new X509Certificate(text));
  } catch {
    throw new InvalidArgument(`${ca.file} does not contain a valid PEM certificate`);
  }
  const anonymous = tls.createSecureContext({ ca: ca.text });
  if (!key) return { folder, contents, anonymous, context: anonymous, hasPair: false };
  let cause;
  try {
    if (new X509Certificate(certificate.text).checkPrivateKey(createPrivateKey(key.text))) {
      return { folder, contents, anonymous, context: tls.createSecureContext({ ca: ca.text, cert: certificate.text, key: key.text }), hasPair: true };
    }
  } catch (error) {
    cause = error;
  }
  throw new InvalidArgument(`${certificate.file} and ${path.basename(key.file)} are not a certificate and its unencrypted key in PEM format`, { cause });
}

class Credentials {
  #token; // private, so that printing an object does not show it
  #files;
  #looked = performance.now();

  constructor(certs, token) {
    this.allowsPlain = certs.startsWith('prefer:');
    if (certs === 'prefer:') throw new InvalidArgument('expected a directory after prefer:');
    if (!/^[!-~]*$/.test(token)) throw new InvalidArgument('the token contains a space, newline or other invalid character');
    this.#token = token;
    const folder = path.resolve(certs.replace(/^prefer:/, '')); // Links stay: swapping one exchanges all files at once.
    this.#files = check(folder, read(folder));
  }

  get token() {
    return this.#token;
  }

  // Returns the latest good files. Others, and a certificate that has vanished, are taken for an exchange under way.
  files(atOnce) {
    if (atOnce || performance.now() - this.#looked >= LOOK_EVERY_MS) {
      const old = this.#files;
      this.#looked = performance.now();
      try {
        const contents = read(old.folder);
        const differs = contents.some(({ text }, i) => text !== old.contents[i]?.text);
        if (differs && contents.length >= old.contents.length) this.#files = check(old.folder, contents);
      } catch (error) {
        if (!(error instanceof InvalidArgument)) throw error;
      }
    }
    return this.#files;
  }
}

// Takes from the environment what the caller has not given. Returns nothing for plain connections.
function choose(given, token) {
  if ([given, token].some((value) => typeof (value ?? '') !== 'string')) throw new TypeError('certs and token must be strings');
  const certs = given || process.env.LIGHTCONE_CERTS;
  if (token && !certs) throw new InvalidArgument('a token requires TLS: specify a directory that contains ca.crt');
  return certs ? new Credentials(certs, token || process.env.LIGHTCONE_TOKEN || '') : undefined;
}

module.exports = { HOST, choose };

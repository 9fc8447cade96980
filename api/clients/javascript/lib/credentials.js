// SPDX-License-Identifier: Apache-2.0
// What the client trusts and shows: a folder of certificates and a token, whose files may change.
'use strict';
const { X509Certificate, createPrivateKey } = require('node:crypto');
const fs = require('node:fs');
const path = require('node:path');
const tls = require('node:tls');
const { getSystemErrorMap } = require('node:util');
const { performance } = require('./clock.js');
const { InvalidArgument } = require('./errors.js');

const HOST = 'node.lightcone'; // Every node's certificate has this name, whatever its address.
const LOOK_EVERY_MS = 1000;
const TOKEN_FILE_MAX = 15 << 10; // A node accepts 16 KiB of headers.
const TRUSTED_FOR_SERVERS = Buffer.from('300c300a06082b06010505070301', 'hex'); // OpenSSL's trust settings in DER: serverAuth
const TLS13_KEYS = ['rsa', 'rsa-pss', 'ed25519', 'ed448', 'prime256v1', 'secp384r1', 'secp521r1'];

function readText(file) {
  try {
    return fs.readFileSync(file, 'latin1');
  } catch (cause) {
    throw new InvalidArgument(`${file}: ${getSystemErrorMap().get(cause.errno)?.[1] ?? cause.message}`, { cause });
  }
}

function readToken(file) {
  const text = readText(file);
  if (text.length > TOKEN_FILE_MAX || !/^[!-~]+$/.test(text.trim())) throw new InvalidArgument(`${file} must contain one token, in at most ${TOKEN_FILE_MAX} bytes`);
  return text.trim();
}

// Returns ca.crt, and after it the certificate and its key if the folder has them.
// A token takes precedence over tls.crt, whose secret may be mounted only for its ca.crt.
function read(folder, hasToken) {
  const pairs = ['client', 'node', ...hasToken ? [] : ['tls']].map((stem) => [`${stem}.crt`, `${stem}.key`]);
  const names = ['ca.crt', ...pairs.find((pair) => pair.some((name) => fs.existsSync(path.join(folder, name)))) ?? []];
  return names.map((name) => path.join(folder, name)).map((file) => ({ file, text: readText(file) }));
}

// Returns the CAs to trust. Those whose issuers are missing come first, marked as trust anchors, whose expiry OpenSSL does not check.
function trusted({ file, text }) {
  let cas;
  try {
    cas = text.match(/-----BEGIN CERTIFICATE-----[^-]*(-----END CERTIFICATE-----)?/g).map((pem) => new X509Certificate(pem));
  } catch {
    throw new InvalidArgument(`${file} does not contain a valid PEM certificate`);
  }
  const subjects = new Set(cas.map(({ subject }) => subject));
  const anchors = cas.filter(({ ca, issuer, validTo }) => ca && !subjects.has(issuer) && Date.now() < Date.parse(validTo));
  return anchors.map(({ raw }) => {
    const lines = Buffer.concat([raw, TRUSTED_FOR_SERVERS]).toString('base64').replace(/.{1,64}/g, '$&\n');
    return `-----BEGIN TRUSTED CERTIFICATE-----\n${lines}-----END TRUSTED CERTIFICATE-----\n`;
  }).join('') + text;
}

// Throws unless a node would accept the pair's algorithms. Nodes have a higher security level than Node.js.
function checkPair(certificate, key) {
  let privateKey;
  try {
    privateKey = createPrivateKey(key.text);
    if (!new X509Certificate(certificate.text).checkPrivateKey(privateKey)) throw new Error('the key does not match');
    tls.createSecureContext({ cert: certificate.text, key: key.text, ciphers: 'DEFAULT:@SECLEVEL=2' });
  } catch (cause) {
    const weakness = /(ee|ca) (key too small|md too weak)/.exec(cause.message);
    if (weakness) throw new InvalidArgument(`the key or signature of ${certificate.file} is too weak (${weakness[0]})`, { cause });
    throw new InvalidArgument(`${certificate.file} and ${path.basename(key.file)} are not a certificate and its unencrypted key in PEM format`, { cause });
  }
  const type = privateKey.asymmetricKeyDetails?.namedCurve ?? privateKey.asymmetricKeyType;
  if (!TLS13_KEYS.includes(type)) {
    throw new InvalidArgument(`${certificate.file} cannot be used with TLS 1.3 (${type}); use P-256, P-384, Ed25519 or RSA 2048`);
  }
}

// Returns the files of the folder at one moment, checked.
function check(folder, contents) {
  const [bundle, certificate, key] = contents;
  const ca = trusted(bundle);
  const anonymous = tls.createSecureContext({ ca });
  if (!key) return { folder, contents, anonymous, context: anonymous, hasPair: false, isCurrent: true };
  checkPair(certificate, key);
  const { validFrom, validTo } = new X509Certificate(certificate.text);
  const isCurrent = Date.parse(validFrom) <= Date.now() && Date.now() < Date.parse(validTo);
  return { folder, contents, anonymous, context: tls.createSecureContext({ ca, cert: certificate.text, key: key.text }), hasPair: true, isCurrent };
}

class Credentials {
  #token; // private, so that printing an object does not show it
  #tokenFile;
  #tokenReadAt = performance.now();
  #files;
  #looked = performance.now();

  constructor(certs, token, tokenFile) {
    this.allowsPlain = certs.startsWith('prefer:');
    if (certs === 'prefer:') throw new InvalidArgument('expected a directory after prefer:');
    if (!/^[!-~]*$/.test(token)) throw new InvalidArgument('the token contains a space, newline or other invalid character');
    if (/eyJ|lc_[0-9]/.test(tokenFile) && !fs.existsSync(tokenFile)) throw new InvalidArgument('token file: expected the path of a file, but got what looks like a token');
    this.#tokenFile = tokenFile && path.resolve(tokenFile);
    this.#token = tokenFile ? readToken(this.#tokenFile) : token;
    const folder = path.resolve(certs.replace(/^prefer:/, '')); // Links stay: swapping one exchanges all files at once.
    this.#files = check(folder, read(folder, Boolean(this.#token)));
  }

  // Returns the token for a connection that uses these files, or ''. A token file that is unusable is being replaced.
  token(files, atOnce) {
    if (!files || files.hasPair) return '';
    if (this.#tokenFile && (atOnce || performance.now() - this.#tokenReadAt >= LOOK_EVERY_MS)) {
      this.#tokenReadAt = performance.now();
      try {
        this.#token = readToken(this.#tokenFile);
      } catch (error) {
        if (!(error instanceof InvalidArgument)) throw error;
      }
    }
    return this.#token;
  }

  // Returns the latest good files. Others, and a certificate that has vanished, are taken for an exchange under way.
  files(atOnce) {
    if (atOnce || performance.now() - this.#looked >= LOOK_EVERY_MS) {
      const old = this.#files;
      this.#looked = performance.now();
      try {
        const contents = read(old.folder, Boolean(this.#token));
        const differs = contents.some(({ text }, i) => text !== old.contents[i]?.text);
        const files = differs && contents.length >= old.contents.length ? check(old.folder, contents) : old;
        if (files.isCurrent || !old.isCurrent) this.#files = files; // If neither is, this machine's clock may be wrong.
      } catch (error) {
        if (!(error instanceof InvalidArgument)) throw error;
      }
    }
    return this.#files;
  }
}

// Takes from the environment what the caller has not given. Returns nothing for plain connections.
function choose(given, token, tokenFile) {
  if ([given, token].some((value) => typeof (value ?? '') !== 'string')) throw new TypeError('certs and token must be strings');
  if (typeof (tokenFile ?? '') !== 'string') throw new TypeError('tokenFile must be a string');
  if (token && tokenFile) throw new InvalidArgument('expected either token or tokenFile, but got both');
  const setting = given || process.env.LIGHTCONE_CERTS;
  const certs = setting === 'off' ? undefined : setting;
  if ((token || tokenFile) && !certs) throw new InvalidArgument('a token requires TLS: specify a directory that contains ca.crt');
  if (!certs) return undefined;
  if (tokenFile) return new Credentials(certs, '', tokenFile);
  const fixed = token || process.env.LIGHTCONE_TOKEN;
  return fixed ? new Credentials(certs, fixed) : new Credentials(certs, '', process.env.LIGHTCONE_TOKEN_FILE);
}

module.exports = { HOST, choose };

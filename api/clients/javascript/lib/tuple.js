// SPDX-License-Identifier: Apache-2.0
// Order-preserving keys in FoundationDB's tuple encoding. See docs/reference/tuples.md.
'use strict';
const { isUint8Array } = require('node:util').types;
const { shared } = require('./copies.js');
const { InvalidArgument } = require('./errors.js');
const { isRecord, kindOf, optionsOf } = require('./options.js');

const CODE = { null: 0x00, bytes: 0x01, string: 0x02, nested: 0x05, zero: 0x14, float: 0x20, double: 0x21, false: 0x26, true: 0x27, uuid: 0x30 };
const ESCAPE = 0xff;
const LONG = 9; // Integers of at least this many bytes have a length byte.
const UUID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i;

const packed = shared('packed', new WeakSet());
const invert = (bytes) => bytes.map((byte) => ~byte);
const flipSign = (bytes) => bytes.map((byte, i) => (i === 0 ? byte ^ 0x80 : byte));

// The encoder builds a string with one character per byte, which is far cheaper than arrays or buffers.
const chars = String.fromCharCode;
const escape = (code, text) => `${chars(code)}${text.replaceAll('\0', chars(0, ESCAPE))}\0`;

// Buffer.from would map different strings to the same bytes.
function toUtf8(text, name) {
  if (/\p{Surrogate}/u.test(text)) throw new InvalidArgument(`the ${name} is not valid Unicode: it has an unpaired surrogate`);
  return Buffer.from(text);
}

function encodeInteger(number) {
  if (number === 0n) return [CODE.zero];
  const hex = (number < 0n ? -number : number).toString(16);
  const digits = Buffer.from(hex.length % 2 === 0 ? hex : `0${hex}`, 'hex');
  if (digits.length > 255) throw new InvalidArgument('an integer in a tuple must fit in 255 bytes');
  const [size, body] = digits.length < LONG ? [digits.length, digits] : [LONG, Buffer.of(digits.length, ...digits)];
  return number < 0n ? [CODE.zero - size, ...invert(body)] : [CODE.zero + size, ...body];
}

function encodeDouble(number) {
  const bytes = Buffer.from('7ff8000000000000', 'hex'); // JavaScript leaves the bits of NaN unspecified.
  if (!Number.isNaN(number)) bytes.writeDoubleBE(number);
  return [CODE.double, ...(bytes[0] & 0x80 ? invert(bytes) : flipSign(bytes))];
}

function encode(item) {
  if (typeof item === 'string') return escape(CODE.string, /^[\0-\x7f]*$/.test(item) ? item : toUtf8(item, 'tuple element').toString('latin1'));
  if (item === null) return chars(CODE.null);
  if (isUint8Array(item)) return escape(CODE.bytes, Buffer.from(item).toString('latin1'));
  if (Array.isArray(item)) return `${chars(CODE.nested)}${Array.from(item, (inner) => (inner === null ? chars(0, ESCAPE) : encode(inner))).join('')}\0`;
  if (typeof item === 'boolean') return chars(item ? CODE.true : CODE.false);
  if (typeof item === 'bigint' || Number.isSafeInteger(item)) return chars(...encodeInteger(BigInt(item)));
  if (typeof item === 'number') { // Choosing the type by value would sort 9.5 after 10.
    throw new TypeError(`${item} is not a safe integer: use a BigInt, or { double: number } for every number in this position of the tuple`);
  }
  const { double, uuid } = isRecord(item) && Object.keys(item).length === 1 ? item : {};
  if (typeof double === 'number') return chars(...encodeDouble(double));
  if (typeof uuid !== 'string') throw new TypeError(`a tuple cannot contain ${kindOf(item)}`);
  if (!UUID.test(uuid)) throw new InvalidArgument(`"${uuid}" is not a valid UUID`);
  return chars(CODE.uuid, ...Buffer.from(uuid.replaceAll('-', ''), 'hex'));
}

function pack(tuple, ...rest) {
  if (!Array.isArray(tuple)) throw new TypeError(`pack expects an array, not ${kindOf(tuple)}`);
  optionsOf('pack', rest);
  const key = Buffer.from([...tuple].map(encode).join(''), 'latin1');
  packed.add(key);
  return key;
}

class Decoder {
  #key;
  #offset = 0;

  constructor(key) {
    this.#key = key;
  }

  tuple() {
    const items = [];
    while (this.#offset < this.#key.length) items.push(this.#element(this.#take(1)[0]));
    return items;
  }

  #invalid(reason) {
    return new InvalidArgument(`the key is not a packed tuple: ${reason}`, { key: this.#key });
  }

  #take(size) {
    this.#offset += size;
    if (this.#offset > this.#key.length) throw this.#invalid('it is truncated');
    return this.#key.subarray(this.#offset - size, this.#offset);
  }

  // Calls `read` with each next byte, up to a zero that is not escaped.
  #terminated(read) {
    for (const items = []; ;) {
      const [byte] = this.#take(1);
      if (byte === 0 && this.#key[this.#offset] !== ESCAPE) return items;
      if (byte === 0) this.#offset += 1;
      items.push(read(byte));
    }
  }

  #bytes() {
    const size = this.#key.indexOf(0, this.#offset) - this.#offset;
    const isPlain = size >= 0 && this.#key[this.#offset + size + 1] !== ESCAPE;
    return isPlain ? this.#take(size + 1).subarray(0, size) : Buffer.from(this.#terminated((byte) => byte));
  }

  #string() {
    const bytes = this.#bytes();
    const text = String(bytes);
    if (text.includes('\ufffd') && !bytes.equals(Buffer.from(text))) throw this.#invalid('a string is not valid UTF-8');
    return text;
  }

  #integer(signedSize) {
    const take = (size) => (signedSize < 0 ? invert(this.#take(size)) : this.#take(size));
    const size = Math.abs(signedSize) === LONG ? take(1)[0] : Math.abs(signedSize);
    const number = BigInt(`0x0${take(size).toString('hex')}`) * BigInt(Math.sign(signedSize));
    return Number.isSafeInteger(Number(number)) ? Number(number) : number;
  }

  #float(size) {
    const bytes = this.#take(size);
    return bytes[0] & 0x80 ? flipSign(bytes) : invert(bytes);
  }

  #element(code) {
    if (Math.abs(code - CODE.zero) <= LONG) return this.#integer(code - CODE.zero);
    switch (code) {
      case CODE.null: return null;
      case CODE.bytes: return this.#bytes();
      case CODE.string: return this.#string();
      case CODE.nested: return this.#terminated((inner) => this.#element(inner));
      case CODE.float: return { double: this.#float(4).readFloatBE() };
      case CODE.double: return { double: this.#float(8).readDoubleBE() };
      case CODE.false: return false;
      case CODE.true: return true;
      case CODE.uuid: return { uuid: [4, 2, 2, 2, 6].map((size) => this.#take(size).toString('hex')).join('-') };
      default: throw this.#invalid(`unknown type code 0x${code.toString(16)} at offset ${this.#offset - 1}`);
    }
  }
}

function unpack(key, ...rest) {
  if (!isUint8Array(key)) throw new TypeError(`unpack expects bytes, not ${kindOf(key)}`);
  optionsOf('unpack', rest);
  return new Decoder(Buffer.from(key)).tuple();
}

const isPacked = (key) => packed.has(key);

module.exports = { isPacked, pack, toUtf8, unpack };

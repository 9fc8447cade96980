// SPDX-License-Identifier: Apache-2.0
// Reads and writes the scalars of protobuf's wire format. Methods are named after the schema's types.
'use strict';

const SHORT = 64; // V8 keeps up to this many bytes on its heap, and a loop copies them faster than a call.
const KEPT_MAX = 64 << 10; // bytes that a writer keeps between messages
const BareBuffer = Buffer[Symbol.species]; // skips the argument checks of `alloc` and `subarray`
const word = new DataView(new ArrayBuffer(8));

function copy(source, start, end, target) {
  if (end - start > SHORT) source.copy(target, 0, start, end);
  else for (let i = start; i < end; i += 1) target[i - start] = source[i];
  return target;
}

const copyOf = (source, start, end) => copy(source, start, end, end - start > SHORT ? Buffer.allocUnsafe(end - start) : new BareBuffer(end - start));

const malformed = () => new RangeError('the message is not valid protobuf');

class Reader {
  at = 0;
  #data;
  #view;
  #memory;
  #offset;

  constructor(data) {
    this.#data = data;
    this.#memory = data.buffer;
    this.#offset = data.byteOffset;
    this.#view = new DataView(this.#memory, this.#offset, data.length);
  }

  // Skips `size` bytes, and returns their offset.
  #take(size) {
    this.at += size;
    if (this.at > this.#data.length) throw malformed();
    return this.at - size;
  }

  // Reads a length, and returns the offset at which its field ends.
  open() {
    return this.uint32() + this.at;
  }

  close(end) {
    if (this.at !== end) throw malformed();
  }

  // Leaves the result in `word`.
  #varint() {
    for (let shift = 0, low = 0, high = 0; shift < 70; shift += 7) {
      const byte = this.#data[this.#take(1)];
      if (shift < 32) low |= (byte & 127) << shift;
      if (shift >= 28) high |= shift === 28 ? (byte & 127) >> 4 : (byte & 127) << (shift - 32);
      if (byte < 128) {
        word.setInt32(0, low, true);
        word.setInt32(4, high, true);
        return word;
      }
    }
    throw malformed();
  }

  uint32() {
    const byte = this.#data[this.at];
    if (!(byte < 128)) return this.#varint().getUint32(0, true);
    this.at += 1;
    return byte;
  }

  uint64() {
    return this.#varint().getBigUint64(0, true);
  }

  int64() {
    return this.#varint().getBigInt64(0, true);
  }

  sint32() {
    return Number(this.sint64());
  }

  sint64() {
    const zigzag = this.uint64();
    return (zigzag >> 1n) ^ -(zigzag & 1n);
  }

  bool() {
    return this.uint32() !== 0;
  }

  fixed32() {
    return this.#view.getUint32(this.#take(4), true);
  }

  fixed64() {
    return this.#view.getBigUint64(this.#take(8), true);
  }

  double() {
    return this.#view.getFloat64(this.#take(8), true);
  }

  // Copies, so that a value that the application keeps does not retain the whole message.
  bytes() {
    return copyOf(this.#data, this.#take(this.uint32()), this.at);
  }

  // Like `bytes`, but shares the message's memory.
  sharedBytes() {
    const size = this.uint32();
    return new BareBuffer(this.#memory, this.#offset + this.#take(size), size);
  }

  string() {
    return this.#data.toString('utf8', this.#take(this.uint32()), this.at);
  }

  // Returns a reader of what has been read since that offset.
  copySince(start) {
    return new Reader(copyOf(this.#data, start, this.at));
  }

  skip(wireType) {
    if (wireType === 0) this.#varint();
    else if (wireType === 1) this.#take(8);
    else if (wireType === 2) this.#take(this.uint32());
    else if (wireType === 5) this.#take(4);
    else throw malformed();
  }
}

// A 64-bit integer may be a BigInt, a number or decimal text.
class Writer {
  #at = 0;
  #kept = Buffer.allocUnsafeSlow(KEPT_MAX);
  #data = this.#kept;

  // Returns the bytes that `write(this, message)` produces.
  encode(write, message) {
    try {
      write(this, message);
      return copyOf(this.#data, 0, this.#at);
    } finally {
      this.#at = 0;
      this.#data = this.#kept;
    }
  }

  #reserve(size) {
    if (this.#at + size > this.#data.length) this.#data = copy(this.#data, 0, this.#at, Buffer.allocUnsafeSlow(2 * this.#at + size + SHORT));
  }

  // Leaves one byte for a length. Returns the argument for `close`.
  open() {
    this.uint32(0);
    return this.#at;
  }

  close(start) {
    const size = this.#at - start;
    if (size >= 128) {
      this.#reserve(4);
      this.#data.copyWithin(start + Math.floor((31 - Math.clz32(size)) / 7), start, this.#at);
    }
    this.#at = start - 1;
    this.#put(size);
    this.#at += size;
  }

  #put(number) {
    let rest = number;
    for (; rest >= 128; rest >>>= 7) this.#data[this.#at++] = rest | 128;
    this.#data[this.#at++] = rest;
  }

  uint32(value) {
    this.#reserve(5);
    this.#put(value >>> 0);
  }

  uint64(value) {
    if (typeof value === 'number' && value >= 0 && value < 2 ** 32) return this.uint32(value);
    let rest = BigInt.asUintN(64, BigInt(value));
    this.#reserve(10);
    for (; rest >= 128n; rest >>= 7n) this.#data[this.#at++] = Number(rest & 127n) | 128;
    return this.#put(Number(rest));
  }

  int64(value) {
    this.uint64(value);
  }

  sint32(value) {
    this.sint64(value);
  }

  sint64(value) {
    this.uint64((BigInt(value) << 1n) ^ (BigInt(value) >> 63n));
  }

  bool(value) {
    this.uint32(value ? 1 : 0);
  }

  #word(size) {
    this.#reserve(size);
    for (let i = 0; i < size; i += 1) this.#data[this.#at + i] = word.getUint8(i);
    this.#at += size;
  }

  fixed32(value) {
    word.setUint32(0, value, true);
    this.#word(4);
  }

  fixed64(value) {
    word.setBigUint64(0, typeof value === 'bigint' ? value : BigInt(value), true);
    this.#word(8);
  }

  double(value) {
    word.setFloat64(0, value, true);
    this.#word(8);
  }

  // Text is base64, as in protobuf's JSON form.
  bytes(value) {
    const bytes = ArrayBuffer.isView(value) ? value : Buffer.from(value, 'base64');
    this.uint32(bytes.length);
    this.#reserve(bytes.length);
    this.#data.set(bytes, this.#at);
    this.#at += bytes.length;
  }

  string(value) {
    const text = String(value);
    const start = this.open();
    let size = 0;
    this.#reserve(3 * text.length);
    const looped = text.length > SHORT ? 0 : text.length;
    for (; size < looped && text.charCodeAt(size) < 128; size += 1) this.#data[start + size] = text.charCodeAt(size);
    this.#at += size === text.length ? size : this.#data.write(text, start);
    this.close(start);
  }
}

module.exports = { Reader, Writer };

// SPDX-License-Identifier: Apache-2.0
// Compares the JavaScript client's protobuf codec with that of protobufjs. javascript_test.py runs it.
import assert from 'node:assert/strict';
import test from 'node:test';
import protobuf from 'protobufjs';
import { SCHEMA, codecOf } from './node_modules/lightcone-db/lib/codec.js';

const UNSIGNED = [0n, 1n, 127n, 128n, 2n ** 28n, 2n ** 32n - 1n, 2n ** 32n, 2n ** 35n, 2n ** 53n + 1n, 2n ** 64n - 1n];
const SAMPLES = {
  bool: [false, true],
  bytes: [0, 1, 64, 65, 125, 126, 128, 16384, 70000].map((size) => Buffer.alloc(size, 'abcdefg')),
  string: ['', 'a', 'aé€😀', 'é'.repeat(64), 'x'.repeat(200)],
  double: [0, -1.5],
  uint32: [0, 127, 128, 2 ** 32 - 1],
  fixed32: [0, 2 ** 32 - 1],
  sint32: [0, -1, 2 ** 31 - 1, -(2 ** 31)],
  uint64: UNSIGNED,
  fixed64: UNSIGNED,
  int64: [0n, 1n, -1n, -(2n ** 32n), 2n ** 63n - 1n, -(2n ** 63n)],
  sint64: [0n, -1n, 2n ** 63n - 1n, -(2n ** 63n)],
};

let seed = 1;
const pick = (items) => items[(seed = (seed * 48271) % 2147483647) % items.length];

function sample(type) {
  const chosen = type.oneofsArray.map((oneof) => pick(oneof.fieldsArray));
  function one({ resolvedType: nested, type: name }) {
    return nested instanceof protobuf.Type ? sample(nested) : pick(nested ? Object.keys(nested.values) : SAMPLES[name]);
  }
  return Object.fromEntries(type.fieldsArray.filter((field) => !field.partOf || chosen.includes(field)).map((field) => {
    if (field.map) return [field.name, { a: one(field), ['__proto__']: one(field) }];
    return [field.name, field.repeated ? Array.from({ length: pick([0, 1, 2]) }, () => one(field)) : one(field)];
  }));
}

// Drops absent fields, and converts each BigInt.
function plain(value, convert = BigInt) {
  if (typeof value === 'bigint') return convert(value);
  if (typeof value !== 'object' || Buffer.isBuffer(value)) return value;
  if (value[Symbol.iterator]) return Array.from(value, (it) => plain(it, convert));
  return Object.fromEntries(Object.entries(value).filter(([, it]) => it !== undefined).map(([name, it]) => [name, plain(it, convert)]));
}

test('each message of the schema agrees with protobufjs', () => {
  for (const type of SCHEMA.nestedArray.filter((it) => it instanceof protobuf.Type)) {
    const { encode, decode } = codecOf(type.name);
    for (const convert of [BigInt, String, (it) => (Number.isSafeInteger(Number(it)) ? Number(it) : it)]) {
      const message = sample(type);
      const theirs = plain(message, String);
      assert.deepEqual(plain(decode(type.encode(type.fromObject(theirs)).finish())), message);
      assert.deepEqual(type.toObject(type.decode(encode(plain(message, convert))), { longs: String, enums: String, defaults: true }), theirs);
    }
  }
});

test('unknown fields are skipped, and malformed messages are rejected', () => {
  const decode = (hex) => codecOf('CountResponse').decode(Buffer.from(hex.replaceAll(' ', ''), 'hex'));
  assert.equal(decode('78ff01 790000000000000000 7a021001 7d00000000 1007').count, 7n);
  for (const hex of ['10', '10ff', `10${'ff'.repeat(10)}01`, '0a05 1801', '0a01 1801', '0a03 090000', '7a05 00', '7b']) assert.throws(() => decode(hex), RangeError, hex);
});

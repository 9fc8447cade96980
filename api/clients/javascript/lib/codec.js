// SPDX-License-Identifier: Apache-2.0
// Converts between the schema's messages and plain objects, with a function per type that is compiled on first use.
// protobufjs only parses the schema: its own converters take two passes, and cost more than the rest of a batched call.
//
// A decoded message has every field. An absent message or member of a oneof is undefined, an enum is its name, and a 64-bit integer is a BigInt.
// To encode, a nested message may also be given as its bytes.
'use strict';
const { Enum, Field, Type, parse, types } = require('protobufjs');
const schema = require('./schema.js');
const { Reader, Writer } = require('./protobuf.js');

const SCHEMA = parse(schema).root.resolveAll().lookup('lightcone.v1');
const EMPTY = Buffer.alloc(0);
const DELIMITED = 2; // the wire type
const [KEY_TAG, VALUE_TAG] = ['key', 'value'].map((name) => 8 * SCHEMA.lookupType('ScanRow').fields[name].id + DELIMITED);
const DEFAULTS = { bool: 'false', string: "''", bytes: 'EMPTY' };
const ENTRY = new Type('Entry').add(new Field('key', 1, 'string')).add(new Field('value', 2, 'string')); // of the schema's only kind of map

const writer = new Writer();
const compiled = new Map(); // by type

// The rows of a scan or the documents of a find, which are decoded one at a time. Those of many concurrent pages would live long enough for the garbage collector to copy them.
class LazyList {
  #codec;
  #reader;
  #offsets;

  constructor(codec, reader, offsets) {
    this.length = offsets.length;
    this.#codec = codec;
    this.#reader = reader.copySince(offsets[0] ?? reader.at);
    this.#offsets = offsets;
  }

  at(index) {
    this.#reader.at = this.#offsets.at(index) - this.#offsets[0];
    return this.#codec.read(this.#reader, this.#reader.open());
  }

  // Returns [key, value] for each row, as views of one buffer.
  pairs() {
    const reader = this.#reader;
    const pairs = new Array(this.length);
    for (let index = 0; index < pairs.length; index += 1) {
      let key = EMPTY;
      let value = EMPTY;
      reader.at = this.#offsets[index] - this.#offsets[0];
      const end = reader.open();
      while (reader.at < end) {
        const tag = reader.uint32();
        if (tag === KEY_TAG) key = reader.sharedBytes();
        else if (tag === VALUE_TAG) value = reader.sharedBytes();
        else reader.skip(tag & 7);
      }
      reader.close(end);
      pairs[index] = [key, value];
    }
    return pairs;
  }

  * [Symbol.iterator]() {
    for (let index = 0; index < this.length; index += 1) yield this.at(index);
  }
}

const isLazy = (field) => ['.lightcone.v1.ScanResponse.rows', '.lightcone.v1.DocFindResponse.documents'].includes(field.fullName);
const isEnum = (field) => field.resolvedType instanceof Enum;
const isMessage = (field) => field.map || field.resolvedType instanceof Type;
const wireTypeOf = (field) => (isMessage(field) ? DELIMITED : types.basic[field.type] ?? 0);

// In the source below, `t3` is the enum or the compiled type of field 3, and `f3` is its value.
function defaultSource(field) {
  if (field.repeated || field.map) return '[]';
  if (field.partOf || isMessage(field)) return 'undefined';
  if (isEnum(field)) return `'${field.resolvedType.valuesById[0]}'`;
  return field.type.endsWith('64') ? '0n' : DEFAULTS[field.type] ?? '0';
}

function readSource(field) {
  const { id } = field;
  if (isLazy(field)) return `case ${8 * id + DELIMITED}: f${id}.push(r.at); r.skip(${DELIMITED}); break;`;
  let value = isMessage(field) ? `t${id}.read(r, r.open())` : `r.${field.type}()`;
  if (isEnum(field)) value = `t${id}.valuesById[n = r.uint32()] ?? n`;
  const store = field.repeated || field.map ? `f${id}.push(${value});` : `f${id} = ${value};`;
  const single = `case ${8 * id + wireTypeOf(field)}: ${store} break;`;
  if (!field.repeated || wireTypeOf(field) === DELIMITED) return single;
  return `${single} case ${8 * id + DELIMITED}: for (const last = r.open(); r.at < last;) ${store} break;`;
}

function resultSource(field) {
  const { id, name } = field;
  if (isLazy(field)) return `${name}: new LazyList(t${id}, r, f${id})`;
  return field.map ? `${name}: Object.fromEntries(f${id}.map((it) => [it.key, it.value]))` : `${name}: f${id}`;
}

function writeSource(field) {
  const { id, name } = field;
  let value = isEnum(field) ? `w.uint32(typeof v === 'string' ? t${id}.values[v] : v);` : `w.${field.type}(v);`;
  if (isMessage(field)) value = `if (ArrayBuffer.isView(v)) w.bytes(v); else { const start = w.open(); t${id}.write(w, v); w.close(start); }`;
  const put = `{ w.uint32(${8 * id + wireTypeOf(field)}); ${value} }`;
  if (field.map) return `for (v of Object.entries(m.${name} ?? {}).map(([key, value]) => ({ key, value }))) ${put}`;
  if (field.repeated) return `if (m.${name}) for (v of m.${name}) ${put}`;
  if (field.partOf) return `v = m.${name}; if (v != null) ${put}`;
  return `v = m.${name}; if (v${field.type.endsWith('64') ? " && v !== '0'" : ''}) ${put}`;
}

function compile(type) {
  if (compiled.has(type)) return compiled.get(type);
  const codec = {};
  compiled.set(type, codec); // A type may contain itself.
  const fields = [...type.fieldsArray].sort((a, b) => a.id - b.id);
  const nested = fields.map((field) => (isMessage(field) ? compile(field.map ? ENTRY : field.resolvedType) : field.resolvedType));
  const source = `'use strict';
    function read${type.name}(r, end) {
      let ${['n', ...fields.map((field) => `f${field.id} = ${defaultSource(field)}`)].join(', ')};
      while (r.at < end) {
        switch (n = r.uint32()) {
          ${fields.map(readSource).join('\n')}
          default: r.skip(n & 7);
        }
      }
      r.close(end);
      return { ${fields.map(resultSource).join(', ')} };
    }
    function write${type.name}(w, m) {
      let v;
      ${fields.map(writeSource).join('\n')}
    }
    return { read: read${type.name}, write: write${type.name} };`;
  return Object.assign(codec, new Function('EMPTY', 'LazyList', ...fields.map(({ id }) => `t${id}`), source)(EMPTY, LazyList, ...nested));
}

function codecOf(name) {
  let codec;
  const get = () => (codec ??= compile(SCHEMA.lookupType(name)));
  return { encode: (message) => writer.encode(get().write, message), decode: (data) => get().read(new Reader(data), data.length) };
}

module.exports = { SCHEMA, codecOf };

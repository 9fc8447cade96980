// SPDX-License-Identifier: Apache-2.0
// Subspaces: the tuple keys that share a prefix.
'use strict';
const json = require('./json.js');
const { brand } = require('./copies.js');
const { InvalidArgument } = require('./errors.js');
const { pack, unpack } = require('./tuple.js');
const { toBytes, toKey } = require('./values.js');

class Subspace {
  #elements;

  constructor(...elements) {
    this.prefix = pack(elements);
    this.#elements = elements;
  }

  key(...elements) {
    return pack([...this.#elements, ...elements]);
  }

  subspace(...elements) {
    return new Subspace(...this.#elements, ...elements);
  }

  // After a tuple, 0xff can only continue its last element.
  contains(key) {
    const bytes = toKey(key);
    return this.prefix.equals(bytes.subarray(0, this.prefix.length)) && bytes[this.prefix.length] !== 0xff;
  }

  unpack(key) {
    if (!this.contains(key)) throw new InvalidArgument('the key is outside the subspace', { key: toKey(key) });
    return unpack(toKey(key).subarray(this.prefix.length));
  }

  decode(value) {
    return value === undefined ? undefined : json.decode(toBytes(value, 'value'));
  }
}
brand(Subspace, 'Subspace');

module.exports = { Subspace };

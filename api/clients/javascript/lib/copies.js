// SPDX-License-Identifier: Apache-2.0
// Lets several copies of this package in one process, as bundlers make them, work with each other's objects.
// Other releases use the same names, so neither they nor the shapes of the shared values may change.
'use strict';

const symbolOf = (name) => Symbol.for(`lightcone-db.${name}`);

// Returns the process's one value of that name.
function shared(name, initial) {
  if (!(symbolOf(name) in globalThis)) Object.defineProperty(globalThis, symbolOf(name), { value: initial });
  return globalThis[symbolOf(name)];
}

// Makes `instanceof` accept the instances of every copy's class of that name. An application's subclasses keep the usual test.
function brand(kind, name) {
  const mark = symbolOf(name);
  Object.defineProperty(kind.prototype, mark, { value: true });
  Object.defineProperty(kind, Symbol.hasInstance, {
    value(object) {
      return this === kind ? object?.[mark] === true : Function.prototype[Symbol.hasInstance].call(this, object);
    },
  });
}

module.exports = { brand, shared, symbolOf };

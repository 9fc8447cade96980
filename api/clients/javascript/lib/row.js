// SPDX-License-Identifier: Apache-2.0
// What reads and scans return of a key.
'use strict';

// Adds fields that are not enumerable, so they do not affect how the object compares or prints.
function withHidden(object, fields) {
  for (const name in fields) Object.defineProperty(object, name, { value: fields[name] });
  return object;
}

const rowOf = (key, { value, expiresAt, version }) => withHidden({ key, value, expiresAt: BigInt(expiresAt) }, { version: BigInt(version) });

const rowsOf = (keys, rows) => rows.map((row, i) => (row.found ? rowOf(keys[i], row) : undefined));

const pairOf = ({ key, value, expiresAt, version }) => withHidden([key, value], { key, value, expiresAt: BigInt(expiresAt), version: BigInt(version) });

module.exports = { rowsOf, pairOf };

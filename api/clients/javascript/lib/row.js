// SPDX-License-Identifier: Apache-2.0
// What reads and scans return of a key.
'use strict';

const rowsOf = (keys, told) => told.map(({ found, value, expiresAt }, i) => (found ? { key: keys[i], value, expiresAt: BigInt(expiresAt) } : undefined));

// The names are not enumerable, so the row compares and prints as the pair.
const pairOf = ({ key, value, expiresAt }) => Object.defineProperties([key, value], { key: { value: key }, value: { value }, expiresAt: { value: BigInt(expiresAt) } });

module.exports = { rowsOf, pairOf };

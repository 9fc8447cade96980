// SPDX-License-Identifier: Apache-2.0
// The method that `await using` calls. Compilers fall back on this registered symbol where Node.js has none.
'use strict';

module.exports = { DISPOSE: Symbol.asyncDispose ?? Symbol.for('Symbol.asyncDispose') };

// SPDX-License-Identifier: Apache-2.0
// Throwaway databases for tests. testing.d.ts describes them.
'use strict';
const { spawn } = require('node:child_process');
const { once } = require('node:events');
const { connect, FailedPrecondition } = require('./index.js');
const { runFakeTicks } = require('./lib/clock.js');
const { DISPOSE } = require('./lib/dispose.js');

// The shell cleans up at the end of its input, which also comes if the test process is killed.
const SUPERVISOR = `command -v "$0" >/dev/null || {
  echo "cannot find the server: install Lightcone's Debian package or tarball (docs/how-to/install.md)," \\
    "and put lightconed on the PATH or set LIGHTCONED to its path"; exit; }
data=$(mktemp -d "\${TMPDIR:-/tmp}/lightcone-test-XXXXXX") || exit
"$0" dev --data "$data" --rpc 127.0.0.1:0 --http 127.0.0.1:0 &
exec >/dev/null 2>&1; read -r _; kill -KILL $!; wait; rm -rf "$data"`;

function addressOf(program, output) {
  return new Promise((resolve, reject) => {
    let text = '';
    output.on('end', () => reject(new FailedPrecondition(`${program} did not start: ${text.trim()}`)));
    output.on('data', (more) => {
      const listening = /daemon\.rpc\.listening address=(\S+)\s/.exec(text += more);
      if (!listening) return;
      resolve(listening[1]);
      output.destroy();
    });
  });
}

async function temporaryDatabase(test) {
  runFakeTicks();
  const program = process.env.LIGHTCONED || 'lightconed';
  const shell = spawn('/bin/sh', ['-c', `exec 2>&1; ${SUPERVISOR}`, program], { detached: true, stdio: ['pipe', 'pipe', 'ignore'] });
  const exited = once(shell, 'exit');
  let db;
  async function close() {
    shell.ref();
    await db?.close();
    shell.stdin.destroy();
    await exited;
  }
  try {
    const url = `lightcone://${await addressOf(program, shell.stdout)}/test?tls=off`; // whatever $LIGHTCONE_CERTS says
    db = await connect(url);
    await db.createKeyspace();
    shell.unref();
    test?.after(close);
    return { url, db, close, [DISPOSE]: close };
  } catch (error) {
    await close();
    throw error;
  }
}

module.exports = { temporaryDatabase };

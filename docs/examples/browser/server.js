// SPDX-License-Identifier: Apache-2.0
// The web server of one region. It keeps no state: edits become commits, and a watch streams the rows back. See README.md.
import { once } from 'node:events';
import { readFileSync, readdirSync } from 'node:fs';
import { createServer } from 'node:http';
import { extname } from 'node:path';
import { json } from 'node:stream/consumers';
import { connect } from 'lightcone-db';
import * as editor from './editor.js';
import * as list from './list.js';

const APPS = new Map([['/list', list], ['/editor', editor]]);
const TYPES = { '.html': 'text/html', '.js': 'text/javascript', '.css': 'text/css' };
const BODY_BYTES_MAX = 4_000_000;

// Only the home that committed an edit recognizes its retry, so a restarted server must not pick another.
const [url, port] = process.argv.slice(2);
if (!url?.includes('@') || !port) {
  console.error('usage: node server.js lightcone://HOST:PORT/KEYSPACE@REGION PORT');
  process.exit(2);
}
const db = await connect(url);
const dist = new URL('dist/', import.meta.url);
const files = new Map(readdirSync(dist).map((name) => [`/${name}`, readFileSync(new URL(name, dist))]));
const report = (error) => console.error(error.message);

// Yields server-sent events: a snapshot, and then every change after it.
async function* events({ prefix, encoding }, signal) {
  const toRow = ({ key, value, others }) => ({
    key: `${key}`.slice(prefix.length),
    values: value ? [value, ...others.map((other) => other.value)].map((bytes) => bytes.toString(encoding)) : [],
  });
  const watch = db.watch(prefix, { signal });
  const rows = [];
  for await (const row of db.scan(prefix, { at: await watch.start(), signal })) rows.push(toRow(row));
  yield `retry: 500\ndata: ${JSON.stringify({ rows, isSnapshot: true, home: db.keyspace })}\n\n`;
  for await (const [changes] of watch.batches()) {
    if (changes.length) yield `data: ${JSON.stringify({ rows: changes.map(toRow) })}\n\n`;
  }
}

// Commits an edit under the ID that the page gave it. Returns the HTTP status and text.
async function save(app, request) {
  if (request.headers['content-type'] !== 'application/json') return [415, 'expected JSON']; // Other sites cannot send this type.
  if (!(request.headers['content-length'] <= BODY_BYTES_MAX)) return [413, 'the edit is too large'];
  let edit, mutations;
  try {
    edit = await json(request);
    if (typeof edit.id !== 'string' || !/^[0-9a-f]{32}$/.test(edit.id)) return [400, 'the ID must be 32 hex digits'];
    mutations = app.toMutations(edit);
  } catch (error) {
    return [400, error.message];
  }
  return db.commit(mutations, { txnId: Buffer.from(edit.id, 'hex') }).then(() => [200, 'saved'], (error) => [503, error.message]);
}

async function handle(request, response) {
  const reply = (status, body, type = 'text/plain') => response.writeHead(status, { 'content-type': `${type}; charset=utf-8` }).end(body);
  if (!/^(127\.0\.0\.1|localhost)(:\d+)?$/.test(request.headers.host)) return reply(403, 'unknown host'); // DNS rebinding
  const path = request.url === '/' ? '/list.html' : request.url;
  if (files.has(path)) return reply(200, files.get(path), TYPES[extname(path)]);
  if (!APPS.has(path)) return reply(404, 'not found');
  if (request.method === 'POST') return reply(...await save(APPS.get(path), request));
  const closed = new AbortController();
  response.writeHead(200, { 'content-type': 'text/event-stream', 'cache-control': 'no-store' }).on('close', () => closed.abort());
  try {
    for await (const event of events(APPS.get(path), closed.signal)) {
      if (!response.write(event)) await once(response, 'drain', { signal: closed.signal });
    }
  } catch (error) {
    if (!closed.signal.aborted) report(error);
  }
  return response.end(); // The browser reconnects.
}

createServer(handle).listen(Number(port), '127.0.0.1', () => console.log(`http://127.0.0.1:${port}/`));
const timer = setTimeout(() => editor.compact(db).catch(report).then(() => timer.refresh()), 2000);

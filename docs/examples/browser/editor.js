// SPDX-License-Identifier: Apache-2.0
// The editor's data model. The document is a set of immutable Yjs updates, which can be applied in any order and more than once.
import { randomUUID } from 'node:crypto';
import { delete as remove, put } from 'lightcone-db';
import * as Y from 'yjs';

export const prefix = 'editor/';
export const encoding = 'base64';

const PART_BYTES = 60_000; // A home can write 64,000 bytes to one key.
const SMALL_BYTES = 1000;

// Stores an update under NAME/COUNT/INDEX.
function putParts(name, update) {
  const count = Math.ceil(update.length / PART_BYTES);
  return Array.from({ length: count }, (_, i) => put(`${prefix}${name}/${count}/${i}`, update.subarray(i * PART_BYTES, (i + 1) * PART_BYTES)));
}

export function toMutations({ id, update }) {
  const bytes = Buffer.from(String(update), 'base64');
  Y.decodeUpdate(bytes); // Throws if it is malformed.
  return putParts(`${bytes.length < SMALL_BYTES ? 'small' : 'large'}-${id}`, bytes);
}

// Merges keystrokes into one update. It deletes only what it has merged, so regions can do this concurrently.
export async function compact(db) {
  const rows = [];
  for await (const row of db.scan(`${prefix}small-`, { limit: 1000 })) rows.push(row);
  if (rows.length < 100) return;
  const merged = Y.mergeUpdates(rows.map((row) => row.value));
  await db.commit([...putParts(`merged-${randomUUID()}`, merged), ...rows.map((row) => remove(row.key))]);
}

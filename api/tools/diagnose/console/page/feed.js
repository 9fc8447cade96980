// SPDX-License-Identifier: Apache-2.0
// Asks the console for the sources that the page shows, each at its own pace, and keeps the latest answers with their age.

const EVERY_MS = { about: 60000, status: 2000, nodes: 4000, clocks: 4000, worst: 4000, hot: 4000, operations: 4000,
  homes: 4000, jobs: 4000, node: 5000, keyspaces: 10000, shards: 10000, shard: 10000, outbox: 10000, heat: 10000,
  'keyspace-heat': 10000, locate: 10000, collections: 30000 };
// These cost the cluster the more, the more shards it has: counting effects is a read at each shard.
const EVERY_MS_A_SHARD = { keyspaces: 3, shards: 3, outbox: 20 };
const REFUSED_EVERY_MS = 30000; // each refusal goes into the audit log
const TIMEOUT_MS = 10000;
// A browser has six connections to a server. The status keeps one, so that silent nodes cannot hold the verdict up.
// What the user has just chosen does not queue behind the other sources either.
const LANES = { status: 1, lists: 2, details: 2, chosen: 1 };

const feeds = new Map();
let wanted = new Set();
let askingSince = Date.now(); // null while the page is paused or hidden
export const listener = { changed() {} };

class Feed {
  data = null;
  error = null;
  at = 0; // when the data were asked for
  due = 0;
  busy = false;

  constructor(path) {
    this.path = path;
    [this.name] = path.split(/[/?]/);
    this.pause = this.every;
    this.lane = path === 'status' ? 'status' : path.includes('/') ? 'details' : path.includes('?') ? 'chosen' : 'lists';
  }

  get every() {
    const shards = feeds.get('status')?.data?.shard_count ?? 0;
    return Math.max(EVERY_MS[this.name], shards * (EVERY_MS_A_SHARD[this.path] ?? 0));
  }

  get age() { return Date.now() - this.at; }
  get refused() { return ['PERMISSION_DENIED', 'UNAUTHENTICATED'].includes(this.error?.status); }
  get ageMax() { return askingSince === null ? Infinity : 2 * this.pause + TIMEOUT_MS; }
  get stale() { return this.data !== null && (this.error !== null || this.age > this.ageMax); }
  // After a pause, the data are stale at once, but the answer is not overdue yet.
  get overdue() { return this.stale && Date.now() - askingSince > this.ageMax; }
  // The data, unless they are too old to rely on.
  get fresh() { return this.stale ? null : this.data; }

  // Lets a source that was never asked pass the others that wait.
  putFirst() {
    if (this.due === 0) this.due = -1;
  }

  async ask() {
    const begun = Date.now();
    this.busy = true;
    const { data, error = null } = await request(this.path);
    if (data) Object.assign(this, { data, at: begun });
    this.error = error;
    if (this.refused) this.data = null;
    // An answer that takes long has cost the cluster much, so the next question waits longer.
    if (data) this.pause = Math.max(this.every, Math.min(2 * (Date.now() - begun), 4 * this.every));
    if (feeds.get('nodes')?.refused || this.refused) this.pause = Math.max(this.pause, REFUSED_EVERY_MS);
    else if (!data) this.pause = this.every;
    this.due = Date.now() + this.pause;
    this.busy = false;
    listener.changed();
  }
}

async function request(path) {
  try {
    const response = await fetch(`data/${path}`);
    if (response.ok) return { data: await response.json() };
    if (response.status === 502) return { error: (await response.json()).error };
    if (response.status === 400 || response.status === 414) return { error: { status: 'INVALID_ARGUMENT', message: 'it is too long, or has a NUL' } };
  } catch { /* the console is gone, as it is when another one refuses the secret */ }
  return { error: { status: 'NO_CONSOLE', message: 'the console is not responding' } };
}

// Returns a source, and has it refreshed for as long as each drawing of the page names it.
export function feed(name, parameters) {
  const path = parameters ? `${name}?${new URLSearchParams(parameters)}` : name;
  if (!feeds.has(path)) feeds.set(path, new Feed(path));
  wanted.add(path);
  return feeds.get(path);
}

export function beginDrawing(isAsking) {
  wanted = new Set();
  askingSince = isAsking ? askingSince ?? Date.now() : null;
}

// A paused page still answers the user's own choices, once.
export function askWhatIsDue() {
  const free = { ...LANES };
  for (const [path, it] of feeds) {
    if (it.busy) free[it.lane]--;
    else if (!wanted.has(path)) feeds.delete(path);
  }
  const due = [...feeds.values()].filter(it => !it.busy && it.due <= Date.now() && (askingSince !== null || (it.lane === 'chosen' && it.due === 0)));
  for (const it of due.sort((a, b) => a.due - b.due)) if (free[it.lane]-- > 0) it.ask();
}

// Makes those sources due now that the function chooses.
export function hurry(chosen) {
  for (const it of feeds.values()) if (chosen(it)) it.due = Math.min(it.due, Date.now());
}

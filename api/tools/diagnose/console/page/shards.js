// SPDX-License-Identifier: Apache-2.0
// Lists the shards a page at a time, leaderless ones first. Only the shards on that page are asked for their frontiers.
import { h, badge, empty, nameCell, show, swatch, table } from './dom.js';
import { feed, listener } from './feed.js';
import { count, displayName, duration, key, largest, plain, rate, shorten, span } from './format.js';
import { heading } from './panel.js';
import { paintMap, shardAt } from './shard_map.js';

const PAGE = 10;
const KEY_WIDTH = 26; // characters
const CATALOGUE = 'shard/1'; // `shard list` leaves it out
const TITLES = ['Shard', 'Keyspace', 'Start key', 'End key', 'Leader', 'Replicas', '>Term', '>Committed', '>Lag', '>Closed', 'Held back by', '>Requests/s'];
const FILTERS = {
  all: ['All shards', () => true],
  trouble: ['Leaderless or under-replicated', shard => !shard.leader || shard.short],
  moving: ['Moving', shard => shard.targets.length > 0],
};

const [find, only, map, body] = ['find', 'only', 'map', 'shards-body'].map(id => document.getElementById(id));
const view = { page: 0, open: null, revealing: null, inputs: [], all: [], matching: [], leads: new Map() };

// --- Choosing

// The leader in the list is a hint of one node; the troubles come from all of them, and more often.
function merged(shards, catalogue, worst, hot) {
  const troubles = new Map(worst?.shards.map(it => [it.id, it]));
  const rates = new Map(hot?.shards.map(it => [it.shard, it.reads_per_second + it.writes_per_second]));
  const first = catalogue ? [{ ...catalogue.shard, keyspace: '(catalog)', start: '', end: null }] : [];
  return [...first, ...shards].map((shard, i, all) => ({ ...shard, leader: troubles.get(shard.id)?.leader ?? shard.leader,
    short: troubles.get(shard.id)?.voters_short > 0, rate: rates.get(shard.id), previous: all[i - 1], next: all[i + 1] }));
}

// Takes a shard's id, a part of a keyspace's name, or a keyspace and a key. The command finds the shard of a key.
// Only ASCII blanks are trimmed, because the command prints other white space in a key as it is.
function search() {
  const [, word, wanted] = find.value.match(/^\s*(\S*)[ \t]*(.*?)[ \t]*$/s);
  return { word, located: wanted ? feed('locate', { keyspace: word, key: wanted }) : null };
}

function matcher({ word, located }) {
  if (located) return shard => located.fresh?.shards.some(it => it.id === shard.id);
  return shard => String(shard.id) === word || (!/^\d+$/.test(word) && shard.keyspace.includes(word)) || shard.keyspace === word;
}

function whyNone({ located }) {
  if (!located || (located.fresh && only.value !== 'all')) return empty('No matching shards.');
  if (!located.error) return empty('Searching…');
  // The advice about options does not apply here.
  const message = plain(located.error.message).replace(/(; for a text key, use| \()\s*--literal.*/, '');
  const lead = { INVALID_ARGUMENT: 'Cannot read this key', NOT_FOUND: 'Not found' }[located.error.status] ?? 'Cannot search';
  return h('p.notice', `${lead}: ${message}`);
}

const dark = matchMedia('(prefers-color-scheme: dark)');

// Goes through all shards, and so only when something has changed.
function choose(shards, sought) {
  const inputs = [shards, feed(CATALOGUE).data, feed('worst').fresh, feed('hot').fresh, find.value, sought.located?.fresh, only.value,
    map.clientWidth, dark.matches];
  if (inputs.every((input, i) => input === view.inputs[i])) return;
  view.inputs = inputs;
  view.all = merged(...inputs);
  const chosen = FILTERS[only.value]?.[1] ?? (shard => shard.leader === Number(only.value));
  view.matching = view.all.filter(chosen).filter(matcher(sought)).sort((a, b) => !b.leader - !a.leader);
  view.leads = new Map();
  for (const shard of view.all) view.leads.set(shard.leader, (view.leads.get(shard.leader) ?? 0) + 1);
  paintMap(view.all, new Set(view.matching));
}

// --- Drawing

function replicas(shard) {
  const nodes = feed('nodes').data?.nodes ?? [];
  const has = (list, node) => list.some(it => it.node === node);
  const chip = (node, kind, text, title) => {
    const away = nodes.some(it => it.id === node && !it.alive);
    return h(`span.chip.${kind}.${away ? 'away' : ''}`, { title: away ? `${title}, unreachable` : title }, text);
  };
  return [
    shard.replicas.map(({ node, role }) => (shard.targets.length && !has(shard.targets, node)
      ? chip(node, 'moves', `−${node}`, 'being removed') : chip(node, role, node, role))),
    shard.targets.filter(it => !has(shard.replicas, it.node)).map(({ node }) => chip(node, 'moves', `+${node}`, 'being added')),
  ];
}

function frontierCells(source) {
  const answering = source.data?.replicas.filter(it => it.reachable) ?? [];
  if (!answering.length) return h('td.dim', { colspan: 4, title: source.error?.message }, source.data || source.error ? 'no response' : '…');
  const commit = largest(answering, it => it.commit);
  const best = answering.find(it => it.role === 'leader') ?? answering.find(it => it.commit === commit);
  const cell = (name, content) => h(source.stale ? `${name}.stale` : name, { title: `${span(source.age)} old` }, content);
  return [cell('td.number.commit', count(commit)), cell('td.number', count(largest(answering, it => commit - it.applied))),
    cell('td.number', closedAge(best)), cell('td.dim', heldBy(best))];
}

const closedAge = replica => (replica.closed === '0' ? '–' : `${duration(replica.closed_age_us)} ago`);
const heldBy = replica => (replica.closed_held_by === '-' ? '' : replica.closed_held_by);

function replicaRow(it) {
  if (!it.reachable) return h('tr', h('td', swatch(0), it.node), h('td', { colspan: 11 }, badge('bad', 'no response')));
  const snapshot = it.snapshot_in && `, snapshot${it.snapshot_in_total ? ` ${Math.floor(100 * it.snapshot_in_bytes / it.snapshot_in_total)} %` : ''}`;
  return h('tr', h('td', swatch(it.node), it.node), h('td', it.role),
    ['term', 'last', 'durable', 'commit', 'applied', 'trim', 'pending'].map(name => h('td.number', count(it[name]))),
    h('td.number', { title: it.closed_text }, closedAge(it)), h('td.dim', heldBy(it)),
    h('td', badge(it.health === 'whole' ? 'good' : 'warn', displayName(it.health)), snapshot));
}

function detail(id, source) {
  const { replicas: list, members } = source.data ?? {};
  return h('tr.detail', h('td', { colspan: TITLES.length }, heading(`Shard ${id}`, `shard show ${id}`, source), list && [
    table(['Node', 'Role', '>Term', '>Last', '>Durable', '>Commit', '>Applied', '>Truncated', '>Pending', '>Closed', 'Held back by', 'State'], list.map(replicaRow)),
    members?.text && h('p.caveat', `Step ${members.step}, for ${span(members.waited_ms)}: ${plain(members.text)}`)]));
}

function rows(shard) {
  const source = feed(`shard/${shard.id}`);
  const open = view.open === shard.id;
  if (open) source.putFirst();
  const edge = (name, ...neighbors) => (key(shard, name)
    ? h('td.key', { title: key(shard, name) }, shorten(key(shard, name), KEY_WIDTH, neighbors)) : h('td.dim', name));
  return [h('tr', { 'data-shard': shard.id },
    h('td', h('button.link.opens', { type: 'button', 'aria-expanded': String(open) }, shard.id)), nameCell(shard.keyspace),
    edge('start', key(shard.previous ?? {}, 'start'), key(shard, 'end')), edge('end', key(shard, 'start'), key(shard.next ?? {}, 'end')),
    h('td.leader', shard.leader ? [swatch(shard.leader), shard.leader] : badge('bad', 'none')), h('td', replicas(shard)),
    h('td.number.dim', shard.term), frontierCells(source), h('td.number', shard.rate ? rate(shard.rate) : '–')),
  open && detail(shard.id, source)];
}

function drawTools(first, shown) {
  const leaders = [...view.leads.keys()].sort((a, b) => a - b);
  show('legend', leaders.map(node => h('span', swatch(node), node ? `node ${node} leads ` : 'no leader ', h('b', count(view.leads.get(node))))),
    view.all.some(shard => shard.short) && h('span', h('i.swatch.short'), 'under-replicated'),
    view.all.some(FILTERS.moving[1]) && h('span', h('i.swatch.moving'), 'moving'));
  const chosen = only.value;
  show('only', Object.entries(FILTERS).map(([value, [text]]) => h('option', { value }, text)),
    (feed('nodes').data?.nodes ?? []).map(({ id }) => h('option', { value: id }, `Led by node ${id}`)));
  if (only.value !== chosen) only.value = chosen;
  const turn = (by, text, label, disabled) => h('button', { type: 'button', 'data-turn': by, 'aria-label': label, disabled }, text);
  show('pager', h('span', shown ? `${count(first + 1)}–${count(first + shown)} of ${count(view.matching.length)}` : '0 shards'),
    turn(-1, '‹', 'Previous page', first === 0), turn(1, '›', 'Next page', first + shown >= view.matching.length));
}

export function drawShards() {
  const source = feed('shards');
  show('shards-head', heading('Shards', 'shard list · shard show', source));
  body.hidden = !source.data;
  body.classList.toggle('stale', source.stale);
  if (!source.data) return;
  const sought = search();
  choose(source.data.shards, sought);
  if (view.revealing !== null) view.page = Math.floor(view.matching.findIndex(shard => shard.id === view.revealing) / PAGE);
  view.page = Math.max(0, Math.min(view.page, Math.ceil(view.matching.length / PAGE) - 1));
  const page = view.matching.slice(view.page * PAGE, (view.page + 1) * PAGE);
  drawTools(view.page * PAGE, page.length);
  show('shard-rows', page.length ? table(TITLES, page.map(rows)) : whyNone(sought));
}

// --- Input

function change(state) {
  Object.assign(view, { revealing: null }, state);
  listener.changed();
}

// The list follows the shard until the user's next step, because leaderless shards change the order.
function reveal(id) {
  [find.value, only.value] = [view.all.some(shard => shard.id === id) ? '' : id, 'all'];
  change({ revealing: id, open: id });
  document.getElementById('shards').scrollIntoView({ block: 'nearest' });
}

show('only', h('option', { value: 'all' }));
find.addEventListener('input', () => change({ page: 0 }));
only.addEventListener('change', () => change({ page: 0 }));
map.addEventListener('click', event => shardAt(event) && reveal(shardAt(event).id));
map.addEventListener('mousemove', event => {
  const shard = shardAt(event);
  map.title = shard ? `shard ${shard.id} of ${shard.keyspace}, ${shard.leader ? `led by node ${shard.leader}` : 'without a leader'}` : '';
});
document.addEventListener('click', ({ target }) => {
  const { find: found, turn, shard } = target.closest('[data-find], [data-turn], [data-shard]')?.dataset ?? {};
  if (found) reveal(Number(found));
  if (turn) change({ page: view.page + Number(turn) });
  if (shard && getSelection().isCollapsed) change({ open: view.open === Number(shard) ? null : Number(shard) });
});

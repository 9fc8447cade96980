// SPDX-License-Identifier: Apache-2.0
// Shows the size and policy of each keyspace. Finding collections reads keys, so only those of the opened keyspace are asked for.
import { h, badge, empty, show, table } from './dom.js';
import { feed, listener } from './feed.js';
import { count, plain, size, span } from './format.js';
import { heading, limited } from './panel.js';

const KEYSPACES_SHOWN = 10;
const TITLES = ['Keyspace', '>Shards', '>Size', '>Cross-shard', '>Voters', '>TTL', 'Placement'];

const filter = document.getElementById('keyspace-filter');
let opened = null;

function placement(policy) {
  if (!policy) return '–';
  const parts = ['survive', 'regions', 'leaders'].filter(name => policy[name] && policy[name] !== 'any').map(name => `${name} ${policy[name]}`);
  if (policy.read_regions) parts.push(`read regions ${policy.read_regions}`);
  if (policy.max_read_age_ms) parts.push(`max read age ${policy.max_read_age_ms / 1000} s`);
  return plain(parts.join(' · '));
}

// Maps each keyspace to the number of voters of its least replicated shard.
function fewestVoters() {
  const fewest = new Map();
  for (const { keyspace, replicas } of feed('shards').data?.shards ?? []) {
    fewest.set(keyspace, Math.min(fewest.get(keyspace) ?? Infinity, replicas.filter(it => it.role === 'voter').length));
  }
  return fewest;
}

function voters(keyspace, fewest) {
  const wanted = keyspace.policy?.voters ?? keyspace.replicas;
  return fewest.get(keyspace.name) < wanted ? badge('warn', `${fewest.get(keyspace.name)} of ${wanted}`) : wanted;
}

function collectionRows({ name, indexes }) {
  const title = h('td.strong', h('span.name', { title: plain(name) }, plain(name)));
  if (!indexes.length) return h('tr', { 'data-collection': name }, title, h('td.dim', { colspan: 4 }, 'no indexes'));
  return indexes.map((index, i) => h('tr', { 'data-collection': name }, i ? h('td') : title, h('td', plain(index.name)),
    h('td.prose', h('code', plain(index.fields.map(it => `${it.path}:${it.type}`).join(' ')))), h('td', index.unique ? 'yes' : 'no'),
    h('td', index.ready ? badge('good', 'ready') : badge('warn', 'incomplete'))));
}

function collections(keyspace) {
  const source = feed('collections', { keyspace });
  const { collections: list, complete } = source.data ?? {};
  return h('tr.detail', h('td', { colspan: TITLES.length }, heading('Collections', `doc collections ${keyspace}`, source),
    list?.length > 0 && table(['Collection', 'Index', 'Fields', 'Unique', 'State'], list.map(collectionRows)),
    list?.length === 0 && complete && empty('This keyspace has no collections.'),
    list && !complete && h('p.notice', 'The search stopped early, so collections may be missing. Run the command to search to the end.')));
}

function rows(it, fewest) {
  const open = opened === it.name;
  return [h('tr', { 'data-keyspace': it.name },
    h('td', h('button.link.opens.name', { type: 'button', title: it.name, 'aria-expanded': String(open) }, it.name)),
    h('td.number', count(it.shards)), h('td.number', it.size_mib ? size(it.size_mib * 2 ** 20) : '0 MiB'),
    h('td.number.crossing', it.commits_per_second ? `${count(100 * it.cross_shard_per_second / it.commits_per_second)}%` : '–'),
    h('td.number.voters', voters(it, fewest)), h('td.number', it.ttl_ms ? span(it.ttl_ms) : '–'),
    h('td.prose', it.home ? 'active-active home' : `${it.etcd ? 'etcd; ' : it.strict ? 'strict; ' : ''}${placement(it.policy)}`)),
  open && collections(it.name)];
}

// Only an operator gets these figures, and an operator sees every keyspace.
function list({ keyspaces }) {
  if (!keyspaces.length) return empty('No keyspaces yet. Create one with `lightcone keyspace create NAME`.');
  const matching = keyspaces.filter(it => it.name.includes(filter.value.trim())).sort((a, b) => b.size_mib - a.size_mib);
  if (!matching.length) return empty('No matching keyspaces.');
  const fewest = fewestVoters();
  const [shown, more] = limited('keyspaces', matching, KEYSPACES_SHOWN);
  return [table(TITLES, shown.map(it => rows(it, fewest))), more];
}

export function drawKeyspaces() {
  const source = feed('keyspaces');
  filter.hidden = !source.data?.keyspaces.length;
  show('keyspaces-head', heading('Keyspaces', 'keyspace list --sizes', source));
  show('keyspace-rows', source.data && h(source.stale ? 'div.stale' : 'div', list(source.data)));
}

filter.addEventListener('input', () => listener.changed());
document.addEventListener('click', ({ target }) => {
  const name = target.closest('[data-keyspace]')?.dataset.keyspace;
  if (!name || !getSelection().isCollapsed) return;
  opened = opened === name ? null : name;
  listener.changed();
});

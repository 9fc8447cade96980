// SPDX-License-Identifier: Apache-2.0
// Shows the disk space of each node, and the size and policy of each keyspace.
import { h, badge, bar, empty, swatch, table } from './dom.js';
import { feed } from './feed.js';
import { count, plain, plural, size, span, sum } from './format.js';
import { detailsOf } from './nodes.js';
import { panel } from './panel.js';

const KEYSPACES_SHOWN = 100;

// A node reports no space until it has measured it.
function spaceOf(node) {
  const shown = detailsOf(node)?.fresh;
  return shown && shown.disk_free_bytes + shown.disk_reserve_bytes > 0 ? shown : null;
}

function usedCells(node) {
  if (node.disk_free_percent === undefined) return h('td.dim', { colspan: 2 }, '–');
  const used = 100 - node.disk_free_percent;
  const full = node.disk_state === 'full';
  return [h('td.number', full ? badge('bad', 'full') : `${used} %`), h('td.chart', bar(['rest', 1], [full ? 'bad' : 'main', used / 100]))];
}

function spaceCells(node) {
  const space = spaceOf(node);
  if (!space) return h('td.dim', { colspan: 5 }, node.alive ? '…' : 'no response');
  return [h('td.number', size(space.store_bytes)), h('td.number.free', size(space.disk_free_bytes)),
    h('td.number.dim', size(space.disk_reserve_bytes)), usedCells(node)];
}

export function drawCapacity() {
  panel('capacity', 'Capacity', 'node show', feed('nodes'), ({ nodes }) => {
    const known = nodes.map(spaceOf).filter(Boolean);
    const least = Math.min(...known.map(it => Math.max(0, it.disk_free_bytes - it.disk_reserve_bytes)));
    return [table(['Node', '>Stored', '>Free', '>Reserve', '>Disk used', ''],
      nodes.map(node => h('tr', { 'data-disk': node.id }, h('td.strong', swatch(node.id), node.id), spaceCells(node)))),
    known.length > 0 && h('p.caveat', `${size(sum(known, it => it.store_bytes))} stored on ${plural(known.length, 'node')}. `,
      `The fullest node has ${size(least)} available.`)];
  });
}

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

export function drawKeyspaces() {
  panel('keyspaces', 'Keyspaces', 'keyspace list --sizes', feed('keyspaces'), ({ keyspaces }) => {
    if (!keyspaces.length) return empty('No keyspaces are visible to you.');
    const fewest = fewestVoters();
    const largestFirst = [...keyspaces].sort((a, b) => b.size_mib - a.size_mib);
    return [table(['Keyspace', '>Shards', '>Size', '>Cross-shard', '>Voters', '>TTL', 'Placement'], largestFirst.slice(0, KEYSPACES_SHOWN).map(
      it => h('tr', { 'data-keyspace': it.name }, h('td.strong', it.name), h('td.number', count(it.shards)),
        h('td.number', it.size_mib ? size(it.size_mib * 2 ** 20) : '0 MiB'),
        h('td.number.crossing', it.commits_per_second ? `${count(100 * it.cross_shard_per_second / it.commits_per_second)}%` : '–'),
        h('td.number.voters', voters(it, fewest)),
        h('td.number', it.ttl_ms ? span(it.ttl_ms) : '–'), h('td.prose', it.home ? 'active-active home' :
          `${it.etcd ? 'etcd; ' : it.strict ? 'strict; ' : ''}${placement(it.policy)}`)))),
    keyspaces.length > KEYSPACES_SHOWN && h('p.caveat', `and ${count(keyspaces.length - KEYSPACES_SHOWN)} more`)];
  });
}

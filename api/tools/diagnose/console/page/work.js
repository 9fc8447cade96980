// SPDX-License-Identifier: Apache-2.0
// Shows what the cluster works on: moves, slow and hot shards, outboxes, jobs.
import { h, badge, bar, empty, shardLink, swatch, table } from './dom.js';
import { feed } from './feed.js';
import { count, duration, key, largest, plain, plural, rate, size, span } from './format.js';
import { isLate } from './health.js';
import { panel } from './panel.js';

const ROWS = { operations: 100, slow: 10, hot: 5, outbox: 100 };
const CLOSED_AGE_US_MIN = 500000; // a younger closed timestamp is usual
const JOB_LAG_MS_MAX = 300000; // as in the `jobs` health check
const JOB_LEVELS = { running: 'good', failing: 'bad' };

const entries = n => `${count(n)} ${n === 1 ? 'entry' : 'entries'}`;
const keyspaceOf = it => (it.keyspace === '(catalogue)' ? '(catalog)' : it.keyspace);
const more = (items, shown, open = false) => items.length > shown && h('p.caveat', `and ${count(items.length - shown)}${open ? '+' : ''} more`);

export function drawOperations() {
  panel('operations', 'Repair and rebalancing', 'op list', feed('operations'), ({ operations, more: open }) => {
    if (!operations.length) return empty('No operations in progress.');
    const now = Date.parse(feed('status').data?.hlc_text?.replace(/\+\d+$/, ''));
    const since = it => now - Date.parse(it.since_text?.replace(/\+\d+$/, ''));
    return [table(['Subject', 'Cause', 'Progress'], operations.slice(0, ROWS.operations).map(it => h('tr',
      h('td.strong', `${it.subject} `, it.subject === 'shard' ? shardLink(it.id) : plain(it.name) || it.id),
      h('td', badge(it.done ? 'good' : it.cause === 'moving' ? 'busy' : 'warn', it.cause)),
      h('td.prose', plain(it.why), h('span.dim', it.by && ` · by ${plain(it.by)}`, since(it) >= 0 && ` · started ${span(since(it))} ago`))))),
    more(operations, ROWS.operations, open)];
  });
}

function troubles(shard) {
  return [
    !shard.leader && badge('bad', 'no reachable leader'),
    shard.voters_short > 0 && badge('warn', `${plural(shard.voters_short, 'voter')} missing`),
    shard.lock_age_us > 0 && `keys locked for ${duration(shard.lock_age_us)}`,
    shard.replication_lag > 0 && `a follower is ${entries(shard.replication_lag)} behind`,
    shard.apply_lag > 0 && `${entries(shard.apply_lag)} to apply`,
    shard.closed_age_us >= CLOSED_AGE_US_MIN && `closed timestamp lags by ${duration(shard.closed_age_us)}`,
  ].filter(Boolean).flatMap((it, i) => (i ? [h('span.dim', ' · '), it] : [it]));
}

export function drawSlow() {
  panel('slow', 'Slow and unhealthy shards', 'shard list --worst', feed('worst'), ({ shards }) => {
    if (!shards.length) return empty('No slow, blocked or lagging shards.');
    const deletedLast = [...shards].sort((a, b) => (a.keyspace === '(deleted)') - (b.keyspace === '(deleted)'));
    return [table(['Shard', 'Keyspace', 'Leader', '>Slowest', 'Problem'], deletedLast.slice(0, ROWS.slow).map(shard => h('tr',
      h('td', shardLink(shard.id)), h('td', keyspaceOf(shard)), h('td', swatch(shard.leader), shard.leader || 'none'),
      h('td.number', shard.slowest_us ? duration(shard.slowest_us) : '–'), h('td.prose', troubles(shard))))), more(shards, ROWS.slow)];
  });
}

export function drawHot() {
  panel('hot', 'Hot spots (last 10 s)', 'shard hot', feed('hot'), ({ shards, keys, hot_shards: hotShards }) => {
    if (!shards.length) return empty('No requests.');
    const total = it => it.reads_per_second + it.writes_per_second;
    const top = largest([...shards, ...keys], total);
    const row = (it, what) => h('tr', h('td', shardLink(it.shard)), h('td', keyspaceOf(it)), what,
      h('td.number', rate(it.reads_per_second)), h('td.number', rate(it.writes_per_second)),
      h('td.chart', bar(['rest', total(it) / top], ['main', it.writes_per_second / top])));
    return [table(['Shard', 'Keyspace', 'Key', '>Reads/s', '>Writes/s', ''], [
      shards.slice(0, ROWS.hot).map(it => row(it, h('td.dim', 'all keys'))),
      keys.slice(0, ROWS.hot).map(it => row(it, h('td.key', { title: key(it, 'key') }, key(it, 'key'), it.key_is_cut && '…')))]),
    h('p.caveat.key-to-bars', h('span', h('i.swatch.main'), 'writes'), h('span', h('i.swatch.rest'), 'reads'), !keys.length && 'No hot keys.'),
    hotShards.map(it => h('p.caveat.advice', 'Shard ', shardLink(it.shard), ` uses ${it.load_percent} % of node ${it.node}'s shard loop. ${it.advice}`))];
  });
}

function topicCells(topic) {
  if (topic.not_counted !== undefined) return h('td.prose', { colspan: 6 }, badge('warn', 'not counted'), ` ${plain(topic.not_counted)}`);
  const keys = ['ready', 'sent', 'not_due', 'parked'].filter(state => topic[`keys_${state}`])
    .map(state => `${count(topic[`keys_${state}`])} ${state.replace('_', ' ')}`).join(', ');
  const lag = topic.effects ? duration(topic.oldest_age_us) : '–';
  return [h('td.number.strong.waiting', count(topic.effects)), h('td.number.lag', isLate(topic) ? badge('warn', lag) : lag),
    h('td.number', size(topic.bytes)), h('td.number', topic.dead ? badge('warn', count(topic.dead)) : 0),
    h('td.number', topic.effects && !topic.consumers ? badge('warn', 'none') : topic.consumers),
    h('td.prose', topic.paused && [badge('warn', 'paused'), ' '], keys, topic.reason && h('span.dim', `: ${plain(topic.reason)}`))];
}

export function drawOutbox() {
  panel('outbox', 'Outbox', 'outbox topics list', feed('outbox'), ({ topics }) => {
    if (!topics.length) return empty(feed('nodes').data ? 'No topics.' : 'No topics are visible to you.');
    const oldestFirst = [...topics].sort((a, b) => (b.oldest_age_us ?? 1e18) - (a.oldest_age_us ?? 1e18));
    return [table(['Keyspace', 'Topic', '>Pending', '>Oldest', '>Size', '>Dead', '>Consumers', 'Keys'], oldestFirst.slice(0, ROWS.outbox).map(
      topic => h('tr', { 'data-topic': topic.name }, h('td', topic.keyspace), h('td.strong', topic.name), topicCells(topic)))),
    more(topics, ROWS.outbox)];
  });
}

export function drawJobs() {
  const source = feed('jobs');
  document.getElementById('jobs').hidden = !source.data?.jobs.length;
  panel('jobs', 'Jobs', 'job list', source, ({ jobs }) => table(['Name', 'Kind', 'Keyspace', 'State', '>Lag', 'Runner', 'Problem'], jobs.map(job => {
    const lag = job.lag_ms === undefined ? '–' : duration(1000 * job.lag_ms);
    return h('tr', { 'data-job': job.name }, h('td.strong', job.name), h('td', job.kind), h('td', job.keyspace ?? '(all)'),
      h('td', badge(JOB_LEVELS[job.state] ?? 'warn', job.state)), h('td.number', job.lag_ms > JOB_LAG_MS_MAX ? badge('warn', lag) : lag),
      h('td', job.runner ?? '–'), h('td.prose', plain(job.problem ?? '')));
  })));
}

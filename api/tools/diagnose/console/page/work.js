// SPDX-License-Identifier: Apache-2.0
// Shows what the cluster works on: moves, slow and hot shards, outboxes, jobs.
import { h, badge, bar, empty, nameCell, shardLink, swatch, table } from './dom.js';
import { feed } from './feed.js';
import { count, displayName, duration, key, largest, plain, plural, rate, shorten, size, span } from './format.js';
import { isLate } from './health.js';
import { limited, panel } from './panel.js';

const ROWS = { operations: 100, slow: 10, hot: 5, outbox: 100 };
// `shard list --worst` ranks every delay. Distance explains those below these limits.
const DELAY_US_MIN = 1e6;
const LAG_ENTRIES_MIN = 1000;
const KEY_WIDTH = 26; // characters
const JOB_LAG_MS_MAX = 300000; // as in the `jobs` health check
const JOB_LEVELS = { running: 'good', failing: 'bad' };

const keyspaceOf = it => (it.keyspace.startsWith('(') ? displayName(it.keyspace) : it.keyspace); // a real name stays

export function drawOperations() {
  panel('operations', 'Repair and rebalancing', 'op list', feed('operations'), ({ operations, more: open }) => {
    if (!operations.length) return empty('No operations in progress.');
    const now = Date.parse(feed('status').data?.hlc_text?.replace(/\+\d+$/, ''));
    const since = it => now - Date.parse(it.since_text?.replace(/\+\d+$/, ''));
    const [shown, more] = limited('operations', operations, ROWS.operations);
    return [table(['Subject', 'Cause', 'Progress'], shown.map(it => h('tr',
      h('td.strong', `${it.subject} `, it.subject === 'shard' ? shardLink(it.id) : plain(it.name) || it.id),
      h('td', badge(it.done ? 'good' : it.cause === 'moving' ? 'busy' : 'warn', displayName(it.cause))),
      h('td.prose', plain(it.why), h('span.dim', it.by && ` · by ${plain(it.by)}`, since(it) >= 0 && ` · started ${span(since(it))} ago`))))),
    more, open && h('p.caveat', 'There are more operations than `op list` returns.')];
  });
}

function troubles(shard) {
  return [
    !shard.leader && badge('bad', 'no reachable leader'),
    shard.voters_short > 0 && badge('warn', `${plural(shard.voters_short, 'voter')} missing`),
    shard.lock_age_us >= DELAY_US_MIN && `keys locked for ${duration(shard.lock_age_us)}`,
    shard.slowest_us >= DELAY_US_MIN && `a request took ${duration(shard.slowest_us)}`,
    shard.replication_lag >= LAG_ENTRIES_MIN && `a follower is ${count(shard.replication_lag)} entries behind`,
    shard.apply_lag >= LAG_ENTRIES_MIN && `${count(shard.apply_lag)} entries to apply`,
    shard.closed_age_us >= DELAY_US_MIN && `closed timestamp lags by ${duration(shard.closed_age_us)}`,
  ].filter(Boolean).flatMap((it, i) => (i ? [h('span.dim', ' · '), it] : [it]));
}

export function drawSlow() {
  panel('slow', 'Slow and unhealthy shards', 'shard list --worst', feed('worst'), ({ shards }) => {
    const deletedLast = shards.filter(it => troubles(it).length).sort((a, b) => (a.keyspace === '(deleted)') - (b.keyspace === '(deleted)'));
    if (!deletedLast.length) return empty('No slow, blocked or lagging shards.');
    const [shown, more] = limited('slow', deletedLast, ROWS.slow);
    return [table(['Shard', 'Keyspace', 'Leader', 'Problem'], shown.map(shard => h('tr', h('td', shardLink(shard.id)), nameCell(keyspaceOf(shard)),
      h('td', swatch(shard.leader), shard.leader || 'none'), h('td.prose', troubles(shard))))), more];
  });
}

export function drawHot() {
  panel('hot', 'Hot spots (last 10 s)', 'shard hot', feed('hot'), ({ shards, keys, hot_shards: hotShards }) => {
    if (!shards.length) return empty('No requests.');
    const total = it => it.reads_per_second + it.writes_per_second;
    const top = largest([...shards, ...keys], total);
    const row = (it, what) => h('tr', h('td', shardLink(it.shard)), nameCell(keyspaceOf(it)), what,
      h('td.number', rate(it.reads_per_second)), h('td.number', rate(it.writes_per_second)),
      h('td.chart', bar(['rest', total(it) / top], ['main', it.writes_per_second / top])));
    const hotKeys = keys.slice(0, ROWS.hot);
    const keyCell = it => h('td.key', { title: key(it, 'key') },
      shorten(key(it, 'key'), KEY_WIDTH, hotKeys.map(other => key(other, 'key'))), it.key_is_cut && '…');
    return [table(['Shard', 'Keyspace', 'Key', '>Reads/s', '>Writes/s', ''], [
      shards.slice(0, ROWS.hot).map(it => row(it, h('td.dim', 'all keys'))),
      hotKeys.map(it => row(it, keyCell(it)))]),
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
    const [shown, more] = limited('outbox', oldestFirst, ROWS.outbox);
    return [table(['Keyspace', 'Topic', '>Pending', '>Oldest', '>Size', '>Dead', '>Consumers', 'Keys'], shown.map(
      topic => h('tr', { 'data-topic': topic.name }, nameCell(topic.keyspace), nameCell(topic.name, 'strong'), topicCells(topic)))), more];
  });
}

export function drawJobs() {
  const source = feed('jobs');
  document.getElementById('jobs').hidden = !source.data?.jobs.length && !source.error;
  panel('jobs', 'Jobs', 'job list', source, ({ jobs }) => table(['Name', 'Kind', 'Keyspace', 'Destination', 'State', '>Lag', 'Runner', 'Problem'], jobs.map(job => {
    const lag = job.lag_ms === undefined ? '–' : duration(1000 * job.lag_ms);
    return h('tr', { 'data-job': job.name }, nameCell(job.name, 'strong'), h('td', job.kind), nameCell(job.keyspace ?? '(all)'),
      h('td.destination', plain(job.destination)),
      h('td', badge(JOB_LEVELS[job.state] ?? 'warn', job.state)), h('td.number', job.lag_ms > JOB_LAG_MS_MAX ? badge('warn', lag) : lag),
      h('td', job.runner ?? '–'), h('td.prose', plain(job.problem ?? '')));
  })));
}

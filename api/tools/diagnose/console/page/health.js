// SPDX-License-Identifier: Apache-2.0
// Shows the verdict of `cluster status`. It says "Healthy" only while the nodes, clocks and shards have recent figures too.
import { h, show } from './dom.js';
import { feed } from './feed.js';
import { count, duration, largest, plain, plural, rate, span, sum } from './format.js';
import { limited, silentNodes } from './panel.js';

const OUTBOX_LATE_US = 60e6;
const FINDINGS_SHOWN = 8;
const HISTORY = 60;
const TITLES = { bad: 'Shards are unavailable', warn: 'Needs attention', unknown: 'Status incomplete' };
const LEVELS = { critical: 'bad', warning: 'warn', notice: 'note' };
const OUT_OF_SERVICE = ['drained', 'leaving', 'dead', 'lost'];
const CHECKED = { nodes: 'nodes', clocks: 'clocks', worst: 'shards' };

const finding = (level, text, command) => ({ level, text, command });
const sentence = text => text[0].toUpperCase() + text.slice(1);
export const isLate = topic => topic.oldest_age_us > OUTBOX_LATE_US && topic.effects > 0 &&
  (topic.paused || topic.keys_ready + topic.keys_sent + topic.keys_parked > 0);

function* findings(status) {
  // Dead letters are named by topic below, if every topic has been counted.
  const topics = feed('outbox').fresh?.topics ?? [];
  const namesDeadLetters = topics.some(topic => topic.dead) && topics.every(topic => topic.not_counted === undefined);
  for (const it of status.findings.filter(({ check }) => check !== 'dead_letters' || !namesDeadLetters)) {
    yield finding(LEVELS[it.severity] ?? 'warn', sentence(it.text), it.command);
  }
  for (const { subject, id, cause, why } of feed('operations').fresh?.operations ?? []) {
    if (subject === 'node' && OUT_OF_SERVICE.includes(cause)) yield finding('note', `Node ${id} is ${cause}: ${why}`, 'op list');
  }
  for (const id of silentNodes(feed('clocks').fresh).filter(it => !status.away.includes(it))) {
    yield finding('unknown', `Node ${id} is not responding to this console`, 'node list');
  }
  for (const [name, what] of Object.entries(CHECKED)) {
    if (feed(name).error || feed(name).overdue) yield finding('unknown', `The state of the ${what} is unknown`);
  }
  for (const topic of topics) {
    const name = `${topic.keyspace} ${topic.name}`;
    if (isLate(topic)) yield finding('note', `The oldest outbox message in ${name} has been waiting for ${duration(topic.oldest_age_us)}`, `outbox show ${name}`);
    if (topic.dead) yield finding('note', `${name} has ${plural(topic.dead, 'dead letter')}`, `outbox dead list ${name}`);
  }
}

function verdict() {
  const source = feed('status');
  const checked = Object.keys(CHECKED).map(feed);
  const only = (level, title, ...texts) => ({ level, title, list: texts.filter(Boolean).map(text => finding('note', text)) });
  const last = source.data && `The data below is at least ${span(source.age)} old.`;
  const refused = [source, ...checked].find(it => it.refused);
  if (source.error?.status === 'NO_CONSOLE') {
    return only('unknown', 'The console has stopped', 'Run `lightcone console` again and open the URL it prints.', last);
  }
  if (refused?.error.status === 'UNAUTHENTICATED') {
    return only('unknown', 'Authentication failed', refused.error.message, 'Start the console with --certs or a valid token.');
  }
  if (refused) return only('unknown', 'Permission denied', refused.error.message, 'The console requires the operator role.');
  if (source.error) return only('bad', 'The cluster is not responding', source.error.message, source.error.hint, last);
  if (source.stale) return only('unknown', source.overdue ? 'No recent response' : 'Loading…', last);
  if (!source.data) return only('unknown', 'Loading…');
  if (!source.data.initialized) return only('unknown', 'Cluster not initialized', 'The node is running and waiting for `lightcone cluster init`.');
  if (!source.data.node_count) return only('unknown', 'Status incomplete', 'The node has not received the catalog yet.');
  const levels = ['bad', 'warn', 'unknown', 'note'];
  const list = [...findings(source.data)].sort((a, b) => levels.indexOf(a.level) - levels.indexOf(b.level));
  if (source.data.findings.some(it => it.check === 'isolation')) return { level: 'bad', title: 'This node is isolated', list };
  if (list[0]?.level in TITLES) return { level: list[0].level, title: TITLES[list[0].level], list };
  if (checked.some(it => !it.fresh)) return only('unknown', 'Loading…');
  return { level: 'good', title: 'Healthy', list: [finding('note', 'All nodes are up, clocks are in sync, and every shard has a quorum.'), ...list] };
}

const history = [];

function requests() {
  const hot = feed('hot');
  if (!hot.fresh) return ['–'];
  const now = sum(hot.data.shards, shard => shard.reads_per_second + shard.writes_per_second);
  if (history.at(-1)?.at !== hot.at) history.push({ at: hot.at, now });
  if (history.length > HISTORY) history.shift();
  const top = largest(history, it => it.now) || 1;
  const points = history.map((it, i) => `${(100 * i / Math.max(1, history.length - 1)).toFixed(1)},${(19 - 18 * it.now / top).toFixed(1)}`);
  return [rate(now), h('svg.spark', { viewBox: '0 0 100 20', preserveAspectRatio: 'none', 'aria-hidden': 'true' },
    h('polyline', { points: points.join(' ') }))];
}

function figures(status) {
  const figure = (name, ...value) => h('div', h('dt', name), h('dd', value));
  const topics = feed('outbox').fresh?.topics;
  const operations = feed('operations').fresh;
  return [
    figure('Live nodes', status.node_live_count, h('small', ` of ${status.node_count}`)),
    figure('Shards', count(status.shard_count)),
    figure('Requests/s', requests()),
    figure('Operations', operations ? count(operations.operations.filter(it => !it.done).length) + (operations.more ? '+' : '') : '–'),
    figure('Outbox backlog', topics && !topics.some(topic => topic.not_counted !== undefined) ? count(sum(topics, topic => topic.effects)) : '–'),
  ];
}

export function drawHealth(paused) {
  const source = feed('status');
  const status = source.data?.initialized ? source.data : null;
  const { level, title, list } = verdict();
  const [shown, more] = limited('findings', list, FINDINGS_SHOWN);
  const items = shown.map(it => h(`li.${it.level}`, plain(it.text), it.command && [' ', h('code', `lightcone ${it.command}`)]));
  if (paused && source.data) items.unshift(h('li.unknown', `Paused: this was the state ${span(source.age)} ago.`));
  document.getElementById('health').dataset.level = level;
  document.title = document.hidden || paused ? 'Lightcone' : `${title} · Lightcone`;
  show('health', h('div.verdict', h('h2', { id: 'verdict', role: 'status' }, title), h('ul', items), more),
    status?.node_count > 0 && h(source.stale ? 'dl.figures.stale' : 'dl.figures', figures(status)));
  show('cluster', status && [h('span', { title: status.cluster_id }, `cluster ${status.cluster_id.slice(0, 8)}`),
    h('span', `version ${plain(status.version)}`)], h('span', feed('about').data?.addresses?.replaceAll(',', ', ')));
}

// SPDX-License-Identifier: Apache-2.0
// Charts latency and errors. Nodes report counts since their start, so a rate is the difference of two answers.
import { WINDOW_MS_MAX, chart } from './chart.js';
import { empty } from './dom.js';
import { feed } from './feed.js';
import { duration, rate, sum } from './format.js';
import { detailsOf } from './nodes.js';
import { panel } from './panel.js';

const FIRST_BUCKET_US = 64;
const LATENCY = [['read p50', 'reads.median'], ['read p99', 'reads'], ['commit p50', 'commits.median'], ['commit p99', 'commits']];
const ERRORS = [['failed', 'bad'], ['refused', 'warn'], ['aborted', 'note']];

const samples = new WeakMap(); // of each source: its latest answer, and the rates that led to it
let points = [];

// Returns counts per second; null if the node has restarted in between.
export function ratesBetween(before, after) {
  const seconds = (after.uptime_ms - before.uptime_ms) / 1000;
  const change = (now, then) => (Array.isArray(now) ? now.map((it, i) => change(it, then[i])) : (now - then) / seconds);
  const rates = Object.fromEntries(Object.entries(after.traffic).map(([name, now]) => [name, change(now, before.traffic[name])]));
  return seconds > 0 && Object.values(rates).flat().every(it => it >= 0) ? rates : null;
}

// Returns microseconds, interpolated within the bucket; null for an empty histogram.
export function quantile(buckets, share) {
  let rank = share * sum(buckets, it => it);
  for (const [i, inside] of buckets.entries()) {
    const end = FIRST_BUCKET_US * 2 ** i;
    const start = i ? end / 2 : 0;
    if (inside > 0 && rank <= inside) return start + (end - start) * rank / inside;
    rank -= inside;
  }
  return null;
}

function pointOf(rates) {
  const point = { at: Date.now() };
  for (const [name] of ERRORS) point[name] = sum(rates, it => it[name]);
  for (const kind of ['read', 'commit']) {
    const histograms = rates.map(it => it[`${kind}_buckets`]);
    const merged = histograms[0].map((_, i) => sum(histograms, it => it[i]));
    for (const percent of [50, 99]) point[`${kind} p${percent}`] = quantile(merged, percent / 100);
  }
  return point;
}

function record(sources) {
  const renewed = sources.filter(source => samples.get(source)?.answer !== source.data);
  for (const source of renewed) {
    const before = samples.get(source)?.answer;
    samples.set(source, { answer: source.data, rates: before && ratesBetween(before, source.data) });
  }
  const rates = sources.map(source => samples.get(source).rates).filter(Boolean);
  if (renewed.length && rates.length) points.push(pointOf(rates));
  points = points.filter(point => Date.now() - point.at < WINDOW_MS_MAX);
}

export function drawTraffic() {
  const nodes = feed('nodes');
  record((nodes.data?.nodes ?? []).map(detailsOf).filter(source => source?.fresh?.traffic));
  const body = (...how) => () => (points.length ? chart(points, ...how) : empty('No measurements yet.'));
  panel('latency', 'Latency', 'node show', nodes, body(LATENCY, duration, 1000));
  panel('errors', 'Errors per second', 'node show', nodes, body(ERRORS, rate, 1));
}

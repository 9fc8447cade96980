// SPDX-License-Identifier: Apache-2.0
// Shows the replication lag of active-active keyspaces: one row per home, one column per source region.
import { h, badge, nameCell, table } from './dom.js';
import { feed } from './feed.js';
import { duration } from './format.js';
import { limited, panel } from './panel.js';

const HOMES_SHOWN = 100;
const LAG_MS_MAX = 30000; // as in the `homes` health check
const LEVELS = { serving: 'good', initializing: 'busy', 'catching up': 'busy', detached: 'warn', unreachable: 'bad' };

function lagCell(source) {
  if (!source) return h('td.number.dim', '–');
  const lag = source.lag_ms === undefined ? 'no data yet' : duration(1000 * source.lag_ms);
  const link = source.link !== 'streaming' && [badge(source.link === 'copying' ? 'busy' : 'warn', source.link), ' '];
  return h('td.number', link, source.lag_ms > LAG_MS_MAX ? badge('warn', lag) : lag);
}

export function drawHomes() {
  const used = feed('keyspaces').data?.keyspaces.some(it => it.home);
  document.getElementById('homes').hidden = !used;
  if (!used) return;
  panel('homes', 'Active-active replication', 'keyspace list --lag', feed('homes'), ({ homes }) => {
    const regions = [...new Set(homes.map(it => it.home.region))].sort();
    const [shown, more] = limited('homes', homes, HOMES_SHOWN);
    return [table(['Home', 'State', ...regions.map(it => `>Lag behind ${it}`)], shown.map(
      home => h('tr', { 'data-home': home.name }, nameCell(home.name, 'strong'), h('td', badge(LEVELS[home.state], home.state)),
        regions.map(region => lagCell(home.sources.find(it => it.region === region)))))), more];
  });
}

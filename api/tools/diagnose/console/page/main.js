// SPDX-License-Identifier: Apache-2.0
// Draws the page each second and after each answer. A page that is hidden or paused refreshes nothing.
import { show } from './dom.js';
import { askWhatIsDue, beginDrawing, feed, hurry, listener } from './feed.js';
import { span } from './format.js';
import { drawHealth } from './health.js';
import { drawHeatMap } from './heat_map.js';
import { drawHomes } from './homes.js';
import { drawKeyspaces } from './keyspaces.js';
import { drawNodes } from './nodes.js';
import { drawRegions } from './regions.js';
import { drawShards } from './shards.js';
import { drawCapacity } from './storage.js';
import { drawTraffic } from './traffic.js';
import { drawHot, drawJobs, drawOperations, drawOutbox, drawSlow } from './work.js';

const PARTS = [drawHealth, drawNodes, drawTraffic, drawCapacity, drawKeyspaces, drawRegions, drawOperations, drawShards, drawHeatMap,
  drawHomes, drawSlow, drawHot, drawOutbox, drawJobs];
const [pause, refresh] = ['pause', 'refresh'].map(id => document.getElementById(id));
let paused = false;
let failing = false;
let planned = false;

function draw() {
  planned = false;
  beginDrawing(!paused && !document.hidden);
  const status = feed('status');
  if (failing && !status.error) hurry(it => it.error);
  failing = status.error !== null;
  for (const part of PARTS) {
    try {
      part(paused);
    } catch (error) {
      reportError(error); // the other parts go on
    }
  }
  show('updated', paused && 'Paused · ', status.data && `updated ${span(status.age)} ago from node ${status.data.served_by}`);
  askWhatIsDue();
}

listener.changed = () => {
  if (!planned) setTimeout(draw, 30);
  planned = true;
};

pause.addEventListener('click', () => {
  paused = !paused;
  pause.textContent = paused ? 'Resume' : 'Pause';
  refresh.disabled = paused;
  draw();
});
refresh.addEventListener('click', () => {
  hurry(() => true);
  draw();
});
addEventListener('resize', listener.changed);
document.addEventListener('visibilitychange', listener.changed);
setInterval(listener.changed, 1000);
draw();

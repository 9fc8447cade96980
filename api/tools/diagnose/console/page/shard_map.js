// SPDX-License-Identifier: Apache-2.0
// Paints every shard as a cell, in key order and in the colour of its leader. A canvas takes any number of them.
import { COLOURS } from './dom.js';

const HEIGHT = 128; // that the cells try to stay within
const CELL_MAX = 22;
const CELL_MIN = 3;
const MARKED_MIN = 10; // a smaller cell has no room for marks: it is painted whole, and larger

const canvas = document.getElementById('map');
let painted = { shards: [], columns: 1, cell: 1 };

// Paints the shards that `matching` does not hold faintly.
export function paintMap(shards, matching) {
  const width = canvas.clientWidth;
  if (!width) return;
  let cell = CELL_MAX;
  const rows = () => Math.ceil(shards.length / Math.floor(width / cell));
  while (cell > CELL_MIN && rows() * cell > HEIGHT) cell--;
  const columns = Math.floor(width / cell);
  const gap = cell >= MARKED_MIN ? 2 : 1;
  painted = { shards, columns, cell };
  canvas.width = width * devicePixelRatio;
  canvas.height = rows() * cell * devicePixelRatio;
  const pen = canvas.getContext('2d');
  const style = getComputedStyle(canvas);
  const [lost, short, moving, ...colours] = ['bad', 'short', 'text', ...Array.from({ length: COLOURS }, (_, i) => `c${i}`)]
    .map(name => style.getPropertyValue(`--${name}`));
  pen.scale(devicePixelRatio, devicePixelRatio);
  const side = cell - gap;
  const fill = (i, colour, x, y, ...size) => {
    pen.globalAlpha = matching.has(shards[i]) ? 1 : 0.15;
    pen.fillStyle = colour;
    pen.fillRect(i % columns * cell + x, Math.floor(i / columns) * cell + y, ...size);
  };
  shards.forEach((shard, i) => fill(i, shard.leader ? colours[(shard.leader - 1) % COLOURS] : lost, 0, 0, side, side));
  shards.forEach((shard, i) => {
    if (cell < MARKED_MIN) {
      const colour = !shard.leader ? lost : shard.targets.length ? moving : shard.short && short;
      if (colour) fill(i, colour, -2, -2, side + 4, side + 4);
      return;
    }
    if (shard.short) fill(i, short, 0, side * 0.75, side, side * 0.25);
    if (shard.targets.length) fill(i, moving, side * 0.35, side * 0.3, side * 0.3, side * 0.3);
  });
}

export function shardAt({ offsetX, offsetY }) {
  const { shards, columns, cell } = painted;
  const column = Math.floor(offsetX / cell);
  return column < columns ? shards[Math.floor(offsetY / cell) * columns + column] : undefined;
}

// SPDX-License-Identifier: Apache-2.0
// Draws arrows from causes to effects.

const ARROWS_MAX = 80;

// An arrow leaves a bar shortly before its effect begins. Events in several lanes use the closest rows.
function routeOf({ cause, effect, inferred }, scale, positions) {
  const closest = (item, y) => positions.get(item).reduce((a, b) => (Math.abs(a.y - y) <= Math.abs(b.y - y) ? a : b));
  const from = boxOf(cause, closest(cause, positions.get(effect)[0].y), scale);
  const to = boxOf(effect, closest(effect, from.y), scale);
  const x1 = to.left + (effect.instant ? GLYPH_RADIUS + 1 : 2);
  const x0 = cause.instant ? (from.left + from.right) / 2 : clamp(x1 - 36, from.left + 2, from.right - 2);
  const leaves = to.y > from.y ? 1 : -1;
  const start = { x0, y0: from.y + leaves * from.height / 2, leaves, inferred };
  // Between adjacent rows there is no space for an arrowhead, so the arrow enters from the left.
  if (Math.abs(to.y - from.y) < 28) return { ...start, x1: to.left, y1: to.y, angle: 0 };
  return { ...start, x1, y1: to.y - leaves * to.height / 2, angle: leaves * Math.PI / 2 };
}

// Returns the distinct routes in view, and stops once there are too many to read.
function routesOf(candidates, scale, viewport) {
  const { positions } = layout();
  const routes = new Map();
  for (const arrow of candidates) {
    if (!overlaps(arrow.cause, state.view) && !isInView(arrow.effect.from)) continue;
    if (!positions.has(arrow.cause) || !positions.has(arrow.effect)) continue;
    const route = routeOf(arrow, scale, positions);
    const { x0, y0, x1, y1, inferred } = route;
    if (Math.max(x0, x1) < scale.left || Math.min(x0, x1) > scale.right) continue;
    if (Math.max(y0, y1) < viewport.top || Math.min(y0, y1) > viewport.bottom) continue;
    const key = `${x0 >> 4} ${y0} ${x1 >> 4} ${y1} ${inferred}`;
    if (!routes.has(key)) routes.set(key, route);
    if (routes.size > ARROWS_MAX) break;
  }
  return [...routes.values()];
}

function drawRoute(pen, { x0, y0, x1, y1, leaves, angle, inferred }) {
  const bend = clamp(Math.abs(y1 - y0) / 2, 8, 40);
  const beforeTip = distance => [x1 - distance * Math.cos(angle), y1 - distance * Math.sin(angle)];
  const context = pen.path([x0, y0]);
  context.bezierCurveTo(x0, y0 + leaves * bend, ...beforeTip(bend + 5), ...beforeTip(5));
  context.setLineDash(inferred ? [4, 3] : []);
  context.stroke();
  context.setLineDash([]);
  pen.glyph('dot', x0, y0, 1.8);
  pen.arrowhead(x1, y1, angle, 6.5);
}

// Returns a hint if some arrows are not drawn.
function drawArrows(pen, scale, viewport) {
  const all = routesOf(arrows, scale, viewport);
  const own = routesOf([...state.selected?.causes ?? [], ...state.selected?.effects ?? []], scale, viewport);
  const crowded = all.length > ARROWS_MAX;
  if (!crowded) for (const route of all) drawRoute(pen.ink('dim', own.length || state.query ? 0.4 : 0.85), route);
  for (const route of own) drawRoute(pen.ink('text', 1, 1.3), route);
  return crowded ? 'Too many arrows: zoom in or select an item.' : '';
}

// SPDX-License-Identifier: Apache-2.0
// Frames a part of the page: its title, the age of its figures, and why some are missing.
import { h, empty, show } from './dom.js';
import { feed, listener } from './feed.js';
import { count, plain, some, span } from './format.js';

export const silentNodes = data => (data?.nodes ?? []).filter(node => node.error).map(node => node.node);

function notice(source) {
  if (source.refused) return h('p.notice', `Permission denied: ${plain(source.error.message)}`);
  // The verdict tells once why nothing answers.
  if (source.error && feed('status').error) return source.data ? null : empty('No response.');
  if (source.error) return h('p.notice', `No response: ${plain(source.error.message)}`);
  if (!source.data) return empty('Loading…');
  const silent = silentNodes(source.data);
  return silent.length > 0 && h('p.caveat', `No response from node${silent.length > 1 ? 's' : ''} ${some(silent)}.`);
}

export function heading(title, command, source) {
  const age = source.data && h(source.stale ? 'span.age.old' : 'span.age', `${span(source.age)} old`);
  return [h('div.heading', h('h2', title), h('code', command), age), notice(source)];
}

export function panel(id, title, command, source, body) {
  show(id, h('div', heading(title, command, source)), source.data && h(source.stale ? 'div.stale' : 'div', body(source.data)));
}

const expanded = new Set();

// Returns the first items of a list, and a button that shows the others, if there are any.
export function limited(name, items, limit) {
  if (items.length <= limit) return [items, false];
  const all = expanded.has(name);
  const button = h('button.link', { type: 'button', 'data-expand': name, 'aria-expanded': String(all) },
    all ? 'show fewer' : `and ${count(items.length - limit)} more`);
  return [all ? items : items.slice(0, limit), h('p.caveat', button)];
}

document.addEventListener('click', ({ target }) => {
  const name = target.closest('[data-expand]')?.dataset.expand;
  if (!name) return;
  if (!expanded.delete(name)) expanded.add(name);
  listener.changed();
});

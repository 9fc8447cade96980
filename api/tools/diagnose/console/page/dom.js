// SPDX-License-Identifier: Apache-2.0
// Builds elements, and brings the document in line with them. A string always becomes a text node.

const SHAPES = new Set(['svg', 'rect', 'polyline', 'path', 'text', 'tspan']);

// The name may carry classes: 'td.number.dim'. Children and attributes that are null or false are left out.
export function h(name, ...children) {
  const [tag, ...classes] = name.split('.').filter(Boolean);
  const element = SHAPES.has(tag) ? document.createElementNS('http://www.w3.org/2000/svg', tag) : document.createElement(tag);
  if (classes.length) element.setAttribute('class', classes.join(' '));
  const attributes = children[0]?.constructor === Object ? children.shift() : {};
  const given = value => value !== null && value !== undefined && value !== false;
  for (const [key, value] of Object.entries(attributes)) if (given(value)) element.setAttribute(key, value);
  element.append(...children.flat(Infinity).filter(given));
  return element;
}

function patch(old, fresh) {
  if (old.isEqualNode(fresh)) return;
  if (old.nodeName !== fresh.nodeName || old.nodeType === Node.TEXT_NODE) {
    old.replaceWith(fresh);
    return;
  }
  for (const name of old.getAttributeNames()) if (!fresh.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of fresh.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  patchChildren(old, fresh);
}

function patchChildren(old, fresh) {
  const wanted = [...fresh.childNodes];
  while (old.childNodes.length > wanted.length) old.lastChild.remove();
  wanted.forEach((node, i) => (i < old.childNodes.length ? patch(old.childNodes[i], node) : old.append(node)));
}

// Touches only what differs, so that focus, selection and scroll positions stay.
export function show(id, ...children) {
  patchChildren(document.getElementById(id), h('div', children));
}

// A title that begins with '>' stands over numbers.
export function table(titles, rows) {
  const head = titles.map(title => h(title[0] === '>' ? 'th.number' : 'th', title.replace('>', '')));
  return h('div.scroll', h('table', h('thead', h('tr', head)), h('tbody', rows)));
}

// Each layer is [class, share of the whole width]; later ones lie on top.
export function bar(...layers) {
  return h('svg.bar', { 'aria-hidden': 'true' },
    layers.map(([kind, share]) => h(`rect.${kind}`, { width: `${(100 * (share || 0)).toFixed(1)}%`, height: '100%', rx: 2 })));
}

export const COLOURS = 8;
export const badge = (level, text) => h(`span.badge.${level}`, text);
export const empty = text => h('p.empty', text);
export const swatch = node => h(`i.swatch.${node ? `c${(node - 1) % COLOURS}` : 'lost'}`);
// A name may be longer than the other columns together.
export const nameCell = (name, classes = '') => h(`td.${classes}`, h('span.name', { title: name }, name));
export const shardLink = id => h('button.link', { type: 'button', 'data-find': id }, id);

// SPDX-License-Identifier: Apache-2.0
import { sync } from './sync.js';

const table = new Map(); // count/ITEM or note/ITEM, with all of its concurrent values

function element(tag, properties, ...children) {
  const node = Object.assign(document.createElement(tag), properties);
  node.append(...children); // Strings become text nodes, never markup.
  return node;
}

function render(item) {
  const button = (action, label, note) => element('button', { className: action, onclick: () => save({ action, item, note }) }, label);
  const notes = [...new Set(table.get(`note/${item}`))].sort();
  const choices = notes.length > 1 ? ['Keep which note?', ...notes.map((note) => button('note', note, note))] : notes;
  return element('li', {},
    element('div', {}, `${table.get(`count/${item}`)?.[0] ?? 0} × ${item}`, element('small', {}, ...choices)),
    button('add', '+1'), button('remove', 'Remove'));
}

const save = sync('/list', (rows, isSnapshot) => {
  if (isSnapshot) table.clear();
  for (const { key, values } of rows) {
    if (values.length) table.set(key, values);
    else table.delete(key);
  }
  const items = new Set([...table.keys()].map((key) => key.slice(key.indexOf('/') + 1)));
  document.querySelector('ul').replaceChildren(...[...items].sort().map(render));
});

document.querySelector('form').onsubmit = (event) => {
  event.preventDefault();
  const { item, note } = Object.fromEntries(new FormData(event.target));
  if (item.trim()) save({ action: 'add', item: item.trim(), note: note.trim() });
  event.target.reset();
  event.target.querySelector('input').focus();
};

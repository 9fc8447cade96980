// SPDX-License-Identifier: Apache-2.0
// The shopping list's data model. An item is a counter and an optional note, and the database merges both.
import { add, delete as remove, put } from 'lightcone-db';

export const prefix = 'list/';
export const encoding = 'utf8';

export function toMutations({ action, item, note = '' }) {
  if (!item || [item, note].some((text) => typeof text !== 'string' || text.length > 200)) {
    throw new Error('expected an item and an optional note, of at most 200 characters each');
  }
  const [countKey, noteKey] = [`${prefix}count/${item}`, `${prefix}note/${item}`];
  switch (action) {
    case 'add': return [add(countKey, 1), ...(note ? [put(noteKey, note)] : [])];
    case 'note': return [put(noteKey, note)];
    case 'remove': return [remove(countKey), remove(noteKey)];
    default: throw new Error('the action must be add, note or remove');
  }
}

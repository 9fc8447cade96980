// SPDX-License-Identifier: Apache-2.0
import { standardKeymap } from '@codemirror/commands';
import { EditorView, keymap } from '@codemirror/view';
import { fromBase64, toBase64 } from 'lib0/buffer';
import { yCollab, yUndoManagerKeymap } from 'y-codemirror.next';
import * as Y from 'yjs';
import { sync } from './sync.js';

const doc = new Y.Doc();
const incomplete = new Map(); // A home that is catching up may deliver the parts of an update separately.

function receive({ key, values: [part] }) {
  if (!part) return; // Compaction deleted it.
  const [name, count, index] = key.split('/');
  const parts = incomplete.get(name) ?? [];
  parts[index] = part;
  incomplete.set(name, parts);
  if (Object.keys(parts).length < Number(count)) return;
  incomplete.delete(name);
  Y.applyUpdate(doc, Uint8Array.from(parts.flatMap((text) => [...fromBase64(text)])));
}

const save = sync('/editor', (rows) => doc.transact(() => rows.forEach(receive), 'server'));
doc.on('update', (update, origin) => {
  if (origin !== 'server') save({ update: toBase64(update) });
});

window.editor = new EditorView({
  parent: document.querySelector('main'),
  extensions: [
    yCollab(doc.getText()),
    keymap.of([...yUndoManagerKeymap, ...standardKeymap]),
    EditorView.lineWrapping,
    EditorView.contentAttributes.of({ 'aria-label': 'Shared text' }),
  ],
});

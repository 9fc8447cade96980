// SPDX-License-Identifier: Apache-2.0
// How each kind of item looks. Where marks overlap, the kind listed first represents them.

const KINDS = new Map([
  ['failure', { name: 'Failure', color: 'red', shape: 'diamond' }],
  ['down', { name: 'Down', color: 'red' }],
  ['partition', { name: 'Partition', color: 'orange' }],
  ['frozen', { name: 'Frozen', color: 'cyan' }],
  ['unreachable', { name: 'Unreachable', color: 'orange' }],
  ['stopped', { name: 'Stopped', color: 'gray' }],
  ['clock', { name: 'Clock', color: 'purple' }],
  ['disk', { name: 'Disk', color: 'brown' }],
  ['delay', { name: 'Slow link', color: 'amber' }],
  ['error', { name: 'Error', color: 'red', shape: 'diamond' }],
  ['action', { name: 'Operator action', color: 'purple', shape: 'diamond' }],
  ['nemesis', { name: 'Other fault', color: 'orange', shape: 'diamond' }],
  ['leader', { name: 'New leader', color: 'blue', shape: 'up' }],
  ['stepdown', { name: 'Step-down', color: 'gray', shape: 'down' }],
  ['leadership', { name: 'Leadership', color: 'green', track: 'leaders' }],
  ['slow', { name: 'Slow call', color: 'amber', track: 'calls' }],
  ['degraded', { name: 'Degraded', color: 'pink' }],
  ['converged', { name: 'Converged', color: 'green', shape: 'dot' }],
  ['operation', { name: 'Operation', color: 'blue', shape: 'dot' }],
  ['phase', { name: 'Phase', color: 'gray', shape: 'dot' }],
  ['missing', { name: 'No log', color: 'gray', shape: 'hatch', track: 'gaps' }],
  ['election', { name: 'Election', color: 'pink', shape: 'message' }],
  ['replication', { name: 'Replication', color: 'blue', shape: 'message' }],
  ['request', { name: 'Request', color: 'cyan', shape: 'message', initiallyHidden: true }],
  ['liveness', { name: 'Liveness', color: 'green', shape: 'message', initiallyHidden: true }],
  ['background', { name: 'Background', color: 'gray', shape: 'message', initiallyHidden: true }],
].map(([id, kind], rank) => [id, { id, rank, shape: 'square', track: 'faults', ...kind }]));

function kindOf(id) {
  if (!KINDS.has(id)) KINDS.set(id, { id, rank: KINDS.size, name: id, color: 'gray', shape: 'square', track: 'faults' });
  return KINDS.get(id);
}

function swatch(kind) {
  const element = h(`i.swatch.${kind.shape}`);
  element.style.color = `var(--${kind.color})`;
  return element;
}

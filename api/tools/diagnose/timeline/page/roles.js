// SPDX-License-Identifier: Apache-2.0
// Each replica's role and term at the playhead.

const currentRoles = () => rolesAt(state.now).filter(it => state.shard === null || it.shard === state.shard);

function laneStatus(lane) {
  if (roles.length === 0 || lane === 0) return '';
  if (isDown(lane, state.now)) return 'down';
  const own = currentRoles().filter(it => it.lane === lane);
  if (own.length === 0) return 'no replica';
  if (state.shard !== null) return `${own[0].role}, term ${own[0].term}`;
  return `leads ${own.filter(it => it.role === 'leader').length} of ${own.length}`;
}

function roleCell(replica, down) {
  if (replica) return h('td', { 'data-role': replica.role }, `${replica.role} ${replica.term}`);
  return down ? h('td', { 'data-role': 'down' }, 'down') : h('td');
}

const showRoles = memoize((now, _shard) => {
  const lanes = [...laneLabels.keys()].filter(id => id !== 0);
  const down = lanes.map(lane => isDown(lane, now));
  const shards = [...groupBy(currentRoles(), it => it.shard)].sort(([a], [b]) => a - b);
  const rows = shards.map(([shard, replicas]) => h('tr', h('th', `${shard}`), lanes.map((lane, i) => roleCell(replicas.find(it => it.lane === lane), down[i]))));
  const head = h('thead', h('tr', h('th', 'shard'), lanes.map(id => h('th', laneLabels.get(id)))));
  show('roles', rows.length ? h('table', head, h('tbody', rows)) : h('p.empty', 'No replica is running.'));
});

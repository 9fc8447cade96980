// SPDX-License-Identifier: Apache-2.0
// Sets up the page, and renders at most once per frame.

let framePending = false;
let playedAt = null;

function render(frameTime) {
  framePending = false;
  // A hidden tab gets no frames, and must not skip ahead when it returns.
  if (state.playing) advance(Math.min((frameTime - (playedAt ?? frameTime)) / 1000, 0.5));
  playedAt = state.playing ? frameTime : null;
  drawChart();
  drawAxis();
  drawOverview();
  showList();
  showControls();
  showDetails(state.selected);
  if (roles.length > 0) showRoles(state.now, state.shard);
}

function requestRender() {
  if (!framePending) requestAnimationFrame(render);
  framePending = true;
}

function showFrame() {
  document.title = `${data.title} - Lightcone`;
  show('title', data.title);
  show('summary', data.summary);
  show('period', data.to > 0 && `${formatMoment(data.from, 0)} to ${formatMoment(data.to, 0)}`);
  show('notes', (data.notes ?? []).map(note => h('li', note)));
  byId('roles-panel').hidden = roles.length === 0;
  for (const element of document.querySelectorAll('.for-messages')) element.hidden = !data.messages;
  for (const element of document.querySelectorAll('.for-arrows')) element.hidden = !data.arrows;
}

function showFailure(failure) {
  show('failure', h('b', `Failed at ${formatTime(failure.from)}: `), failure.text);
  byId('failure').hidden = false;
  byId('failure').addEventListener('click', () => {
    select(failure);
    zoomToSelection();
  });
  select(failure);
}

// A short incident in a long period opens zoomed in. The overview still shows the whole period.
function chooseFirstView() {
  const activity = events.filter(event => event.kind.id !== 'missing');
  if (isUtc && activity.length > 0 && spanOf(extent(activity)) < spanOf(period) / 3) zoomTo(activity);
  seek(roles.find(it => it.role === 'leader')?.from ?? state.view.from);
}

document.addEventListener('statechange', requestRender);
addEventListener('resize', requestRender);
for (const id of ['lanes', 'list']) byId(id).addEventListener('scroll', requestRender);
showFrame();
bindControls();
bindPointer();
chooseFirstView();
const failure = events.find(event => event.kind.id === 'failure');
if (failure) showFailure(failure);

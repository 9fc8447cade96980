// SPDX-License-Identifier: Apache-2.0
// Connects a page to its region's server. Calls onRows(rows, isSnapshot), and returns a function that saves an edit.
export function sync(path, onRows) {
  const unsaved = [];
  const source = new EventSource(path);
  let failure = '';

  function showStatus() {
    const idle = source.readyState === EventSource.OPEN ? 'Saved' : 'Connecting…';
    document.querySelector('#status').textContent = failure || (unsaved.length ? 'Saving…' : idle);
  }

  async function flush() {
    while (unsaved.length) {
      const { status, text } = await fetch(path, { method: 'POST', headers: { 'content-type': 'application/json' }, body: unsaved[0] })
        .then(async (response) => ({ status: response.status, text: await response.text() }))
        .catch(() => ({ status: 503, text: 'the server is unreachable' }));
      if (status === 200) unsaved.shift();
      failure = status === 200 ? '' : `Not saved: ${text}. ${status < 500 ? 'Copy your changes and reload.' : 'Retrying…'}`;
      showStatus();
      if (status >= 500) await new Promise((resolve) => setTimeout(resolve, 500));
      else if (failure) return; // Later edits may depend on this one, so they stay unsaved too.
    }
  }

  source.onerror = showStatus;
  source.onmessage = ({ data }) => {
    const { rows, isSnapshot, home } = JSON.parse(data);
    if (home) document.querySelector('#home').textContent = home;
    onRows(rows, isSnapshot);
    showStatus();
  };
  addEventListener('beforeunload', (event) => {
    if (unsaved.length) event.preventDefault();
  });

  return (edit) => {
    unsaved.push(JSON.stringify({ ...edit, id: crypto.randomUUID().replaceAll('-', '') })); // Retries keep the ID, so the edit counts once.
    if (unsaved.length === 1) flush();
    showStatus();
  };
}

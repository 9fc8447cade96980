// SPDX-License-Identifier: Apache-2.0
const data = JSON.parse(document.getElementById('data').textContent);
document.getElementById('items').textContent = data.items.map(item => `${item.id} ${item.text}`).join('\n');

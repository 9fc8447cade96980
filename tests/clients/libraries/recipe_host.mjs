// SPDX-License-Identifier: Apache-2.0
// The counterpart of recipe_host.py.
import { createInterface } from 'node:readline';

const recipe = await import(process.argv[2]);
console.log('{}');
for await (const line of createInterface({ input: process.stdin })) {
  const [name, ...args] = JSON.parse(line);
  const result = await recipe[name.replace(/_(.)/g, (_, letter) => letter.toUpperCase())](...args);
  console.log(JSON.stringify({ result: result ?? null }));
}
await recipe.db.close();

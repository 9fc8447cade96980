// SPDX-License-Identifier: Apache-2.0
// DOM helpers. A string always becomes a text node.

const byId = id => document.getElementById(id);

// The name may carry classes: 'td.dim'. An object before the children holds attributes. Falsy children are skipped.
function h(name, ...children) {
  const [tag, ...classes] = name.split('.');
  const element = document.createElement(tag);
  element.classList.add(...classes);
  const attributes = children[0]?.constructor === Object ? children.shift() : {};
  for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, value);
  for (const child of children.flat(Infinity)) if (child) element.append(child);
  return element;
}

function show(id, ...children) {
  byId(id).replaceChildren(...children.flat(Infinity).filter(Boolean));
}

// Calls `compute` again only when its arguments have changed.
function memoize(compute) {
  let last, result;
  return (...args) => {
    if (!last || args.some((arg, i) => arg !== last[i])) result = compute(...args);
    last = args;
    return result;
  };
}

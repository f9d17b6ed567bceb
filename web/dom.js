// SPDX-License-Identifier: Apache-2.0
// Elements from values. A text is always a text node: no name from the cluster can become HTML.

const SHAPES = new Set(["svg", "rect"]);

// h("a.more", {href}, "text", [more]). Attributes and children that are null or false are left out.
export function h(name, ...rest) {
  const [tag, ...classes] = name.split(".");
  const element = SHAPES.has(tag)
    ? document.createElementNS("http://www.w3.org/2000/svg", tag)
    : document.createElement(tag);
  const isThere = (value) => value != null && value !== false;
  if (classes.length) element.setAttribute("class", classes.join(" "));
  if (rest[0]?.constructor === Object) {
    for (const [key, value] of Object.entries(rest.shift())) {
      if (isThere(value)) element.setAttribute(key, value);
    }
  }
  element.append(...rest.flat(Infinity).filter(isThere));
  return element;
}

// Makes the children of `shown` like those of `fresh`, and touches only what differs: a selection,
// the focus and a half typed token outlast it. The inside of an element with data-own is left alone.
export function patch(shown, fresh) {
  const wanted = [...fresh.childNodes];
  wanted.forEach((next, i) => {
    const old = shown.childNodes[i];
    if (!old) return shown.append(next);
    if (old.nodeName !== next.nodeName || old.dataset?.own !== next.dataset?.own) {
      return old.replaceWith(next);
    }
    if (old.nodeType === Node.TEXT_NODE) {
      if (old.data !== next.data) old.data = next.data;
      return;
    }
    for (const name of old.getAttributeNames()) {
      if (!next.hasAttribute(name)) old.removeAttribute(name);
    }
    for (const { name, value } of next.attributes) {
      if (old.getAttribute(name) !== value) old.setAttribute(name, value);
    }
    if (!old.dataset.own) patch(old, next);
  });
  while (shown.childNodes.length > wanted.length) shown.lastChild.remove();
}

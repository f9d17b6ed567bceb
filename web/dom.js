// SPDX-License-Identifier: Apache-2.0
// Elements from values. A text is always a text node: no name from the cluster can become HTML.

const SHAPES = new Set(["svg", "rect"]);

// Controls, bidirectional formatting, and the API's stand-ins for bytes that are not UTF-8.
const HIDDEN = /[\p{Cc}\p{Bidi_Control}\u2028\u2029\u{10fe80}-\u{10feff}]/gu;

// Percent-encodes the original bytes of a name.
export const encodeName = (text) => [...text].map((character) => {
  const byte = character.codePointAt(0) - 0x10fe00;
  return byte >= 0x80 && byte <= 0xff ? `%${byte.toString(16)}` : encodeURIComponent(character);
}).join("");

// Writes them as \xNN, as `lumeofs` does, so that a name cannot hide or reorder other text.
export const visible = (value) => (typeof value === "string"
  ? value.replace(HIDDEN, (one) => encodeName(one).toLowerCase().replaceAll("%", "\\x"))
  : value);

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
      if (isThere(value)) element.setAttribute(key, visible(value));
    }
  }
  element.append(...rest.flat(Infinity).filter(isThere).map(visible));
  return element;
}

// Makes the children of `shown` like those of `fresh`, and touches only what differs: a selection,
// the focus and a half typed token outlast it. The inside of an element with data-own is left alone.
// An element with data-key stays itself while its siblings come and go.
export function patch(shown, fresh) {
  const wanted = [...fresh.childNodes];
  const keyed = new Map([...shown.children].map((child) => [child.dataset.key, child]));
  wanted.forEach((next, i) => {
    if (next.dataset?.key) {
      const same = keyed.get(next.dataset.key);
      keyed.delete(next.dataset.key);
      if (same?.parentNode !== shown) return shown.insertBefore(next, shown.childNodes[i] ?? null);
      while (shown.childNodes[i] !== same) shown.childNodes[i].remove();
    }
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
      if (old.getAttribute(name) === value) continue;
      old.setAttribute(name, value);
      if (name === "value" && old.nodeName === "INPUT") old.value = value; // also after typing
    }
    if (!old.dataset.own) patch(old, next);
  });
  while (shown.childNodes.length > wanted.length) shown.lastChild.remove();
}

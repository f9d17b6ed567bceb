// SPDX-License-Identifier: Apache-2.0
// The newest records of one volume's change log, at or below a path.
import { askPages } from "./api.js";
import { encodeName, h } from "./dom.js";
import { NAMES, addressWith, adminAnswer, chooseVolume, host, restIn, section, table, time, user } from "./parts.js";

const SHOWN = 200;

function pathLink(path) {
  const directory = path.slice(0, path.lastIndexOf("/")) || "/";
  return h("a.path", { href: addressWith({ path: directory }), title: "Show the changes in its directory" }, path);
}

const recordTable = ({ items, next }) => [
  table(items.slice(0, SHOWN), {
    When: (one) => time(one.time),
    Change: (one) => h("b", one.change),
    Path: (one) => (one.change === "gap" ? "Changes are missing here."
      : [one.path && pathLink(one.path), one.old_path && h("div.small.text", `was ${one.old_path}`)]),
    User: user,
    Client: (one) => one.host && host(one.host, one.key && `key ${one.key}`),
  }, "No change is recorded here."),
  next && restIn("lumeofs changes list"),
];

export function changes({ status }, where) {
  const volume = chooseVolume(status, where);
  const path = where.query.get("path") || "/";
  const list = askPages(`/changes?path=${encodeName(path)}&newest=1&limit=${SHOWN}&${NAMES}&${volume.parameter}`,
    { enough: SHOWN });
  return section([h("span", "Recent changes in ", h("span.text", path)), volume.links],
    adminAnswer(list, "lumeofs changes list", recordTable),
    h("form.inline", { "data-parameter": "path" },
      h("label", "Another path", h("input", { placeholder: "/", autocomplete: "off" })),
      h("button.primary", "Show changes")));
}

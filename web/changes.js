// SPDX-License-Identifier: Apache-2.0
// The records of one volume's change log at or below a path, the newest first.
import { ask, askPages } from "./api.js";
import { encodeName, h } from "./dom.js";
import { NAMES, addressWith, adminAnswer, choices, chooseVolume, host, section, table, time, user } from "./parts.js";

const SHOWN = 200;
const KINDS = ["added", "removed", "renamed", "written", "closed", "attributes"];

const filtered = (changes) => addressWith({ ...changes, after: null });

function pathLink(path) {
  const directory = path.slice(0, path.lastIndexOf("/")) || "/";
  return h("a.path", { href: filtered({ path: directory }), title: "Show the changes in its directory" }, path);
}

// The path may have been pasted with spaces, or as a program on a mount sees it.
function pathHint(path, volume) {
  const mounts = ask(`/sessions?limit=1000&${volume.parameter}`, 60000).value?.items ?? [];
  const typed = path.trim();
  const mount = mounts.map((one) => one.mount).filter((one) => one && `${typed}/`.startsWith(`${one}/`))
    .sort((a, b) => b.length - a.length)[0];
  const meant = typed.slice(mount?.length ?? 0) || "/";
  return h("p.more",
    typed !== path && "This path starts or ends with a space. ",
    "A path starts at the root of the volume, not at a mount point. ",
    meant !== path && ["Try ", h("a.path", { href: filtered({ path: meant }) }, meant), "."]);
}

function recordTable({ items, next }, path, volume) {
  const older = items.length > SHOWN ? items[SHOWN - 1].cursor : next;
  return [
    table(items.slice(0, SHOWN), {
      When: (one) => time(one.time),
      Change: (one) => h("b", one.change),
      Path: (one) => (one.change === "gap" ? "Changes are missing here."
        : [one.path && pathLink(one.path), one.old_path && h("div.small.text", `was ${one.old_path}`)]),
      User: (one) => (one.uid == null ? null : h("a", { href: filtered({ uid: one.uid }) }, user(one))),
      Client: (one) => one.host && host(one.host, one.key && `key ${one.key}`),
    }, next ? "There is no such change in this part of the log." : "No such change is recorded.", (one) => one.cursor),
    older && h("p.more", h("a", { href: addressWith({ after: older }) }, "Older changes")),
    !items.length && path !== "/" && pathHint(path, volume),
  ];
}

export function changes({ status }, where) {
  const { query } = where;
  const volume = chooseVolume(status, where);
  const path = query.get("path") || "/";
  const filters = ["change", "uid"].filter((name) => query.get(name))
    .map((name) => `&${name}=${encodeURIComponent(query.get(name))}`).join("");
  const list = askPages(
    `/changes?path=${encodeName(path)}${filters}&newest=1&limit=${SHOWN}&${NAMES}&${volume.parameter}`,
    { enough: SHOWN, after: query.get("after") });
  const kinds = [null, ...KINDS].map((change) => [change ?? "all", filtered({ change })]);
  const field = (label, name, more) =>
    h("label", label, h("input", { name, value: query.get(name) ?? "", autocomplete: "off", ...more }));
  return section([h("span", query.has("after") ? "Older" : "Recent", " changes in ", h("span.text", path)), volume.links],
    h("form.inline.filters",
      field("Path", "path", { placeholder: "/" }),
      field("User ID", "uid", { placeholder: "all", pattern: "[0-9]*", size: 8 }),
      h("button.primary", "Show changes"),
      choices("Kind of change", query.get("change") ?? "all", kinds)),
    adminAnswer(list, "lumeofs changes list", (page) => recordTable(page, path, volume)));
}

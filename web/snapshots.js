// SPDX-License-Identifier: Apache-2.0
// The snapshots of one volume, the newest first; their schedules, and the changes between them.
import { askPages } from "./api.js";
import { encodeName, h } from "./dom.js";
import { addressWith, adminAnswer, answer, chooseVolume, restIn, section, state, table, time } from "./parts.js";
import { size, whole } from "./words.js";

const EVERY_MS = 6000;
const SHOWN = 200;

function changeLinks(one, items) {
  const link = (text, from, to) => h("a.short", { href: addressWith({ path: one.path, from, to }) }, text);
  const previous = items.slice(0, items.indexOf(one)).findLast((other) => other.path === one.path);
  return h("div.links", link("until now", one.name), previous && link("from previous", previous.name, one.name));
}

function snapshotTable({ items, next }) {
  return [
    table(items.slice(-SHOWN).reverse(), {
      Directory: (one) => h("span.path", one.path),
      Name: (one) => [h("b.text", one.name),
        one.locked_until_at && h("div.small", "locked until ", time(one.locked_until_at))],
      Created: (one) => time(one.created_at),
      "#Files": (one) => whole(one.files),
      "#Size": (one) => size(one.bytes),
      "#Held only by it": (one) => size(one.own_bytes),
      Changes: (one) => changeLinks(one, items),
    }, ["This volume has no snapshots. To take one: ", h("code", "lumeofs snapshot create")]),
    (next || items.length > SHOWN) && restIn("lumeofs snapshot list"),
  ];
}

const scheduleTable = ({ items, next }) => [
  table(items, {
    Directory: (one) => h("span.path", one.path),
    Every: (one) => one.every,
    State: (one) => (one.trouble ? [state("failed"), h("div.small.text", one.trouble)] : state("ok")),
    "#Snapshots": (one) => `${whole(one.snapshots)} of ${whole(one.keep)}`,
    "#Last": (one) => one.last_at && time(one.last_at),
    "#Next": (one) => time(one.next_at),
  }, ["This volume has no schedules. To add one: ", h("code", "lumeofs snapshot schedule")]),
  next && restIn("lumeofs snapshot schedule"),
];

const changeTable = ({ items, next }) => [
  table(items, {
    Change: (one) => h("b", one.change),
    Path: (one) => [h("span.path", one.path), one.old_path && h("div.small.text", `was ${one.old_path}`)],
    Type: (one) => one.type,
    Differs: (one) => one.fields?.join(", ") || null,
    "#Size": (one) => (one.size == null ? null : size(one.size)),
  }, next ? "Nothing has changed in the first part of the tree." : "Nothing has changed."),
  next && restIn("lumeofs snapshot diff"),
];

function changes(volume, query) {
  const given = ["path", "from", "to"].filter((key) => query.has(key))
    .map((key) => `${key}=${encodeName(query.get(key))}`).join("&");
  const list = askPages(`/snapshots/diff?${given}&limit=${SHOWN}&${volume.parameter}`,
    { pages: 50, enough: SHOWN, every: Infinity }); // a scan of the tree, so only once
  const name = (key) => h("span.text", query.get(key) ?? "now");
  return section(
    [h("span", "Changes in ", name("path"), " from ", name("from"), " to ", name("to")),
      h("a", { href: addressWith({ path: null, from: null, to: null }) }, "All snapshots")],
    adminAnswer(list, "lumeofs snapshot diff", changeTable));
}

export function snapshots({ status }, where) {
  const volume = chooseVolume(status, where);
  if (where.query.has("path") && where.query.has("from")) return changes(volume, where.query);
  const list = (path) => askPages(`${path}?limit=1000&${volume.parameter}`, { every: EVERY_MS });
  return [
    section(["Schedules", volume.links], answer(list("/snapshots/schedules"), scheduleTable)),
    section("Snapshots", answer(list("/snapshots"), snapshotTable)),
  ];
}

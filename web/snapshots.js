// SPDX-License-Identifier: Apache-2.0
// The snapshots of one volume, the newest first.
import { ask, askPages } from "./api.js";
import { h } from "./dom.js";
import { answer, choices, section, table, time } from "./parts.js";
import { size, whole } from "./words.js";

const EVERY_MS = 6000;
const SHOWN = 200;

function snapshotTable({ items, next }) {
  return [
    table(items.slice(-SHOWN).reverse(), {
      Directory: (one) => h("span.path", one.path),
      Name: (one) => h("b.text", one.name),
      Created: (one) => time(one.created_at),
      "#Files": (one) => whole(one.files),
      "#Size": (one) => size(one.bytes),
      "#Held only by it": (one) => size(one.own_bytes),
    }, ["This volume has no snapshots. To take one: ", h("code", "lumeofs snapshot create")]),
    (next || items.length > SHOWN) &&
      h("p.more", h("code", "lumeofs snapshot list"), " shows the rest."),
  ];
}

export function snapshots({ status }, { query }) {
  const volume = query.get("volume") ?? "default";
  const volumes = status.volumes > 1 ? ask("/volumes", EVERY_MS).value?.items : null;
  const links = volumes?.map(({ name }) => [name, `#/snapshots?volume=${encodeURIComponent(name)}`]);
  const list = askPages(`/snapshots?limit=1000&volume=${encodeURIComponent(volume)}`,
    { every: EVERY_MS });
  return section(["Snapshots", links && choices("Volume", volume, links)],
    answer(list, snapshotTable));
}

// SPDX-License-Identifier: Apache-2.0
// The load by user, process or file. Mounts count it only while somebody asks, so it is off at first.
import { ask } from "./api.js";
import { h } from "./dom.js";
import { NAMES, addressWith, adminAnswer, choices, chooseVolume, note, section, table, user } from "./parts.js";
import { count, figure, whole } from "./words.js";

// The kernel names no process for some requests, such as write-back.
const process = (one) => (one.pid ? [h("b.text", one.command), ` pid ${one.pid}`] : "unknown");

const SUBJECTS = {
  user: { User: user },
  process: { Process: process, User: user },
  file: { File: (one) => h("span.path", one.path ?? `inode ${one.inode}`) },
};

function activityTable({ items, pending }, by) {
  return [
    table(items, {
      ...SUBJECTS[by],
      Client: (one) => [h("span.path", `${one.host}:${one.mount}`),
        one.clients > 1 && h("div.small", `and ${whole(one.clients - 1)} more`)],
      "#Read MB/s": (one) => figure(one.read_mbps),
      "#Write MB/s": (one) => figure(one.write_mbps),
      "#File ops/s": (one) => figure(one.ops_per_s),
    }, pending ? "Measuring…" : "The mounts are idle."),
    pending > 0 && h("p.more", `No figures yet from ${count(pending, "mount")}.`),
  ];
}

export function activity(status, where) {
  const by = Object.hasOwn(SUBJECTS, where.query.get("by")) ? where.query.get("by") : "off";
  const volume = chooseVolume(status, where);
  const links = ["off", ...Object.keys(SUBJECTS)].map((name) => [name, addressWith({ by: name })]);
  return section(["Sources of load", volume.links, choices("Group load by", by, links)],
    by === "off" || document.hidden
      ? note("Choose user, process or file. The mounts measure only while this list is shown.")
      : adminAnswer(ask(`/activity?by=${by}&limit=20&${NAMES}&${volume.parameter}`), `lumeofs top --by ${by}`,
        (value) => activityTable(value, by)));
}

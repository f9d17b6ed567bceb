// SPDX-License-Identifier: Apache-2.0
// Work that takes time: the recursive commands of one volume, and the cluster's own tasks.
import { ask } from "./api.js";
import { h } from "./dom.js";
import {
  NAMES, answer, bar, chooseVolume, nodeLink, section, state, table, task, time, user,
} from "./parts.js";
import { count, whole } from "./words.js";

const COMMANDS = { remove: "rm -r", chown: "chown -R", clone: "clone -r" };

function jobProgress({ id, done, total, ended_at }) {
  if (ended_at || !total) return h("span.short", `${whole(done)} ${done === 1 ? "entry" : "entries"}`);
  return h("div.space", bar(`Progress of job ${id}`, done, total), `${whole(done)} of ${whole(total)}`);
}

// The running ones first, then the newest.
function jobTable({ items }) {
  const ranked = [...items].sort((a, b) => !!a.ended_at - !!b.ended_at || b.id - a.id);
  return table(ranked, {
    Job: (one) => [h("b.short", COMMANDS[one.kind] ?? one.kind), h("div.small", `id ${one.id}`)],
    Path: (one) => h("span.path", one.path),
    By: (one) => [user(one), h("div.small.short", one.host)],
    State: (one) => [state(one.state), one.why && h("div.small.text", one.why),
      one.skipped > 0 && h("div.small", `${count(one.skipped, "item")} skipped`)],
    Progress: jobProgress,
    "#Started": (one) => time(one.started_at),
    "#Ended": (one) => one.ended_at && time(one.ended_at),
  }, "No recursive command has run in this volume.");
}

export function jobs({ status }, where) {
  const volume = chooseVolume(status, where);
  return [
    section(["Recursive commands", volume.links],
      answer(ask(`/jobs?${NAMES}&${volume.parameter}`), jobTable)),
    status.tasks && section("Repair and data moves", table(status.tasks, {
      Task: task,
      Server: (one) => one.id && nodeLink(one.id),
    }, "Nothing is being repaired, rebalanced or drained.")),
  ];
}

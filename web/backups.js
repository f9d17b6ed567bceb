// SPDX-License-Identifier: Apache-2.0
// The metadata backups: the schedule, each server's progress, and the stored full backups.
import { ask } from "./api.js";
import { h } from "./dom.js";
import { answer, fields, nodeLink, note, prose, section, state, table, time } from "./parts.js";
import { count, size, whole } from "./words.js";

const EVERY_MS = 6000;
const SHOWN = 200;

function scheduleCard(schedule) {
  if (!schedule) return note("No backups are scheduled. See ", h("code", "lumeofs backup schedule --help"));
  return h("div.card", fields(
    ["Directory", [h("span.path", schedule.to), " on each metadata server"]],
    ["Full", `daily from ${schedule.daily} UTC, one server each hour`],
    ["Log", schedule.log_every && `every ${schedule.log_every}`],
    ["Kept", `for ${schedule.keep}, and at least ${count(schedule.keep_full, "full backup")}`]));
}

function writerState({ backup }) {
  if (!backup) return state("unknown", "warn");
  if (backup.trouble) return [state("failed"), h("div.small.text", backup.trouble)];
  if (backup.is_late) return state("late", "warn");
  return state(backup.state === "idle" && backup.taken_at ? "ok" : backup.state);
}

function writerTable({ writers, silent_nodes }) {
  const rows = [...writers, ...silent_nodes.map((id) => ({ node_id: id }))]
    .sort((a, b) => a.node_id.localeCompare(b.node_id, "en", { numeric: true }));
  const moment = (key) => (one) => one.backup?.[key] && time(one.backup[key]);
  return table(rows, {
    Server: (one) => nodeLink(one.node_id),
    Volume: (one) => one.volume,
    State: writerState,
    "Last full": moment("taken_at"),
    "Log until": moment("log_until_at"),
  }, "No metadata server has answered.");
}

function fileTable(items) {
  return [
    table(items, {
      Taken: (one) => time(one.taken_at),
      Volume: (one) => one.volume,
      Server: (one) => nodeLink(one.node_id),
      File: (one) => h("span.path", one.file),
      "#Inodes": (one) => whole(one.inodes),
      "#Size": (one) => size(one.size_bytes),
    }, "The metadata servers know of no backup on their hosts."),
    h("p.more", prose("Listed are the backups that the metadata servers have written themselves, not those " +
      "that `lumeofs backup now --to DIR` has fetched. A server notices within a minute that its newest backup " +
      "is gone. An older one leaves the list with the next full backup. " +
      "`lumeofs backup list DIR` shows what a directory holds now.")),
    items.length === SHOWN && h("p.more", `These are the newest ${SHOWN}.`),
  ];
}

export function backups() {
  return answer(ask(`/backups?limit=${SHOWN}`, EVERY_MS), (all) => [
    section("Schedule of metadata backups", scheduleCard(all.schedule)),
    section("Servers", writerTable(all)),
    section("Full backups", fileTable(all.items)),
  ]);
}

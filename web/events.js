// SPDX-License-Identifier: Apache-2.0
// The cluster's events, the newest first.
import { ask } from "./api.js";
import { h } from "./dom.js";
import { NAMES, addressWith, answer, choices, section, table, time, withOwner } from "./parts.js";
import { capital } from "./words.js";

// By their names in the page's address.
const KINDS = { all: "all", problems: "problems", orders: "commands", leaders: "leaders" };
const LABELS = new Map([["ORDER", "Command"], ["LEADER", "Leader"]]);

// A name at its start stays as it is.
const sentence = ({ text, subject, owner_name }) =>
  (text.startsWith(`${subject} `) ? text : capital(withOwner(text, owner_name)));

function eventTable({ items, next }) {
  return [
    table(items, {
      When: (one) => time(one.at),
      Kind: (one) => LABELS.get(one.code) ?? h("code", one.code),
      What: (one) => h("span.text", { title: one.request }, sentence(one)),
    }, "There are no such events."),
    next && h("p.more", h("a", { href: addressWith({ after: next }) }, "Older events")),
  ];
}

export function events(cluster, { query }) {
  const kind = Object.hasOwn(KINDS, query.get("only")) ? KINDS[query.get("only")] : "all";
  const links = Object.entries(KINDS).map(([name, label]) => [label, `#/events?only=${name}`]);
  const asked = new URLSearchParams({ limit: 200 });
  if (kind !== "all") asked.set("kind", kind);
  if (query.has("after")) asked.set("after", query.get("after"));
  return section(["Events", choices("Kind of events", kind, links)],
    answer(ask(`/events?${asked}&${NAMES}`), eventTable));
}

// SPDX-License-Identifier: Apache-2.0
// Access to the cluster: keys, whose secrets the API never lists, and export rules.
import { ask, askPages } from "./api.js";
import { h } from "./dom.js";
import { adminAnswer, answer, restIn, section, state, table, time } from "./parts.js";

const EVERY_MS = 6000;

// Keys that expire soon come first, and those that no longer work last.
function keyTable({ items, next }) {
  const rank = (one) => (one.state !== "valid" ? 2 : one.expires_soon ? 0 : 1);
  const generations = ask("/keys", EVERY_MS).value;
  return [
    table([...items].sort((a, b) => rank(a) - rank(b)), {
      Name: (one) => [h("b.text", one.name), h("div.small", `id ${one.id}`)],
      Role: (one) => one.role,
      State: (one) => (rank(one) ? state(one.state) : state("expires soon", "warn")),
      Export: (one) => one.export && [h("span.path", one.export),
        h("div.small", [one.access, one.ids].filter(Boolean).join(", "))],
      Networks: (one) => h("span.text", one.networks ?? "any"),
      Created: (one) => [time(one.made_at), h("div.small.text", one.made_by && `by ${one.made_by}`)],
      Expires: (one) => (one.expires_at ? time(one.expires_at) : "never"),
    }, "No key has been created."),
    next && restIn("lumeofs token list"),
    generations && h("p.more", `The cluster key is of generation ${generations.current}.`,
      generations.oldest < generations.current && ` Keys since generation ${generations.oldest} still work.`),
  ];
}

const exportTable = ({ items, source }) => [
  table(items, {
    Rule: (one) => [one.position, one.shadowed_by && [" ", state(`hidden by rule ${one.shadowed_by}`, "warn")]],
    Network: (one) => h("span.text", one.network),
    Volume: (one) => one.volume ?? "all",
    Path: (one) => h("span.path", one.path),
    Access: (one) => (one.access === "ro" ? "read-only" : "read and write"),
    Squash: (one) => one.squash,
  }, "There are no export rules, so mounts are not restricted by address."),
  items.length > 0 && source === "files" && h("p.more", "These rules come from the configuration files."),
];

export const access = () => [
  section("Keys",
    adminAnswer(askPages("/tokens?limit=500", { pages: 4, every: EVERY_MS }), "lumeofs token list", keyTable)),
  section("Exports", answer(ask("/exports", EVERY_MS), exportTable)),
];

// SPDX-License-Identifier: Apache-2.0
// The data: files in trouble by their paths, and the work that goes on.
import { ask, askPages } from "./api.js";
import { h } from "./dom.js";
import {
  answer, choices, fields, nodeLink, note, section, state, table, task, tile,
} from "./parts.js";
import { count, figure, size, whole } from "./words.js";

const TROUBLES = ["lost", "missing", "short"]; // the gravest first
const SELDOM_MS = 6000; // for answers that cost the leader more

const address = (query) =>
  `#/data?${new URLSearchParams(Object.entries(query).filter(([, value]) => value))}`;

function counts(data) {
  const trouble = (label, number, tone, text) =>
    tile(label, number ? state(whole(number), tone) : "0", h("div.small", text));
  return h("div.tiles",
    tile("Chunks", whole(data.chunks), h("div.small", `${size(data.bytes)} of files`)),
    trouble("Short", data.short - data.missing, "warn", "have too few replicas"),
    trouble("Missing", data.missing, "bad", "have no replica online"),
    trouble("Lost", data.lost, "bad", "have no complete replica"),
    trouble("Bad blocks", data.corrupt, "warn", "await repair"));
}

function fileOf({ file, length_bytes }) {
  if (file.path) return h("span.path", file.path);
  if (file.inode === "0") return h("span.small", "kept by a clone or a snapshot");
  const why = length_bytes ? "deleted, or path not found" : "unnamed and empty, such as a spare for new files";
  return h("span.small", `${why} (inode ${file.inode})`);
}

function chunkTable({ items, next }, query) {
  const copy = (one) =>
    h("span.copy-at", nodeLink(one.node),
      one.role === "joining" ? state("joining", "info") : one.state !== "online" && state(one.state));
  const none = next || query.after ? "None in this part of the list." : "There are none.";
  return [
    table(items, {
      File: fileOf,
      "#Index": (chunk) => chunk.index,
      State: (chunk) => state(chunk.state),
      "#Size": (chunk) => size(chunk.length_bytes),
      Replicas: (chunk) => h("div.copies", chunk.replicas.map(copy)),
    }, none),
    next && h("p.more", h("a", { href: address({ ...query, after: next }) }, "Next page")),
  ];
}

// The leader reads 300 chunks for a page, and may find none of that state among them.
function files(data, given) {
  const gravest = TROUBLES.find((word) => data[word] > 0);
  const query = { state: given.get("state") ?? gravest, node: given.get("node") };
  const links = [...TROUBLES, "all"].map((word) => [word, address({ ...query, state: word })]);
  const title = query.state === "all" ? "Chunks" : "Affected files";
  const heading = [query.node ? `${title} on ${query.node}` : title,
    choices("State of chunks", query.state, links)];
  if (!query.state || data[query.state] === 0) {
    const text = query.state ? `No chunk is ${query.state}.` : "Every chunk has all its replicas.";
    return section(heading, note(text));
  }
  const asked = new URLSearchParams({ limit: 50 });
  if (query.state !== "all") asked.set("state", query.state);
  if (query.node) asked.set("node", query.node);
  const after = given.get("after");
  const pages = query.state === "all" ? 1 : 4;
  const list = askPages(`/chunks?${asked}`, { pages, after, every: SELDOM_MS });
  return section(heading, answer(list, (value) => chunkTable(value, { ...query, after })));
}

function work(title, path, rows, every) {
  return answer(ask(path, every), (one) =>
    h("div.card.work",
      h("div.top", h("b", title), state(one.state)),
      one.state !== "idle" && task(one),
      fields(...rows(one))));
}

function upkeep(tasks) {
  const copies = (one) => h("div", `${count(one.chunks, "chunk")} with ${one.copies} online`);
  return section("Background tasks", h("div.plots",
    work("Repair", "/recovery/status", (one) => [
      ["To copy", size(one.bytes_left)],
      ["Replicas", one.by_copies.length && one.by_copies.map(copies)],
      ["Speed", one.speed]]),
    work("Rebalance", "/rebalance/status", (one) => [
      ["Fullest", `${figure(one.most_percent)} %`],
      ["Emptiest", `${figure(one.least_percent)} %`]]),
    work("Deleted data", "/gc/status", (one) => [
      ["Waiting", size(one.bytes_waiting)],
      ["Kept for", one.delay_hours && count(one.delay_hours, "hour")]], SELDOM_MS),
    tasks.filter((one) => one.id).map((one) =>
      h("div.card.work", h("div.top", nodeLink(one.id), state(one.state)), task(one)))));
}

export function data({ status }, { query }) {
  if (!status.raft) return note("Unavailable until a leader is elected.");
  return [
    counts(status.data),
    upkeep(status.tasks),
    files(status.data, query),
  ];
}

// SPDX-License-Identifier: Apache-2.0
// The disks of all servers, with their space and latency.
import { ask } from "./api.js";
import { h } from "./dom.js";
import { answer, choices, fill, nodeLink, section, state, table, tile } from "./parts.js";
import { count, millis, size, span, whole } from "./words.js";

const EVERY_MS = 5000; // the leader asks every chunk server

const unavailableShare = (disk) => 1 - disk.free_bytes / (disk.total_bytes || 1);
const inTrouble = (disk) => disk.state !== "ok";
const ORDERS = {
  server: (a, b) => inTrouble(b) - inTrouble(a),
  slowest: (a, b) => (b.p99_ms ?? -1) - (a.p99_ms ?? -1),
  fullest: (a, b) => unavailableShare(b) - unavailableShare(a),
};

function summary(items) {
  const small = (text) => h("div.small", text);
  const sum = (key) => items.reduce((all, disk) => all + (disk.state === "unknown" ? 0 : disk[key]), 0);
  const troubled = items.filter(inTrouble).length;
  const [slowest] = [...items].sort(ORDERS.slowest);
  return h("div.tiles.four",
    tile("Disks", whole(items.length),
      small(`in ${count(new Set(items.map((disk) => disk.node_id)).size, "chunk server")}`)),
    tile("Need attention", troubled ? state(whole(troubled), "warn") : "0",
      small("failed, slow or offline")),
    tile("Free", size(sum("free_bytes")), small(`of ${size(sum("total_bytes"))} before replication`)),
    tile("Highest p99", slowest?.p99_ms ? millis(slowest.p99_ms) : "–",
      small(slowest?.p99_ms ? `on ${slowest.node_id}` : "no recent I/O")));
}

// The age is by the cluster's clock, which may differ from the browser's.
function scrubAge(disk, status) {
  if (!disk.scrubbed_at) return disk.reads == null ? null : "not yet";
  const seconds = Math.max(0, (new Date(status.as_of ?? Date.now()) - new Date(disk.scrubbed_at)) / 1000);
  return h("time", { datetime: disk.scrubbed_at, title: disk.scrubbed_at }, `${span(seconds)} ago`);
}

function diskTable(items, { status, nodes }) {
  const hosts = new Map(nodes.value?.items.map((node) => [node.id, node.host_name]));
  const latency = (key) => (disk) => (disk[key] ? millis(disk[key]) : null);
  const total = (key) => (disk) => (disk[key] == null ? null : whole(disk[key]));
  return table(items, {
    Server: (disk) => [nodeLink(disk.node_id), h("div.small.text", hosts.get(disk.node_id) ?? disk.host)],
    Path: (disk) => h("span.path", disk.path),
    Class: (disk) => disk.class,
    State: (disk) => state(disk.state, { ok: "good", failed: "bad" }[disk.state] ?? "warn"),
    Space: (disk) => (disk.total_bytes
      ? h("div.space", fill(`Space used or reserved on ${disk.path}`, 100 * unavailableShare(disk)),
        `${size(disk.free_bytes)} of ${size(disk.total_bytes)} free`)
      : null),
    "#Chunks": total("chunks"),
    "#Reads": total("reads"),
    "#Writes": total("writes"),
    "#p50": latency("p50_ms"),
    "#p99": latency("p99_ms"),
    "#Scrubbed": (disk) => scrubAge(disk, status),
  }, "No chunk server has reported its disks.");
}

function metadTable({ items }) {
  return table(items.filter((node) => node.role === "metad"), {
    Server: (node) => nodeLink(node.id),
    Host: (node) => node.host_name ?? node.host,
    State: (node) => state(node.state),
    "#Log sync p99": (node) => (node.io_latency_ms ? millis(node.io_latency_ms) : null),
  });
}

export function disks(cluster, { query }) {
  const order = Object.hasOwn(ORDERS, query.get("by")) ? query.get("by") : "server";
  const links = Object.keys(ORDERS).map((name) => [name, `#/disks?by=${name}`]);
  return answer(ask("/stats/disks", EVERY_MS), ({ items }) => [
    summary(items),
    section(["Disks of chunk servers", choices("Order of disks", order, links)],
      diskTable([...items].sort(ORDERS[order]), cluster),
      h("p.more", "Latencies cover the last minute, and reads and writes the time since the server " +
        "started. The bar includes reserved space and other programs' files.")),
    section("Disks of metadata servers", answer(cluster.nodes, metadTable)),
  ]);
}

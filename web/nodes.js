// SPDX-License-Identifier: Apache-2.0
// The daemons and gateways: all of them, and one with its disks and the commands for its maintenance.
import { isLate } from "./cluster.js";
import { h } from "./dom.js";
import {
  answer, fields, fill, host, nodeLink, note, problem, section, state, step, table, task, time, toneOf,
} from "./parts.js";
import { plots } from "./plots.js";
import { count, figure, millis, size, span, whole } from "./words.js";

const isUp = (node) => node.running ?? node.state === "online";

function stateWord(node, status) {
  if (isLate(node)) return "silent";
  return node.id === status.raft?.leader_id ? "leader" : node.state;
}

const flow = (node) => `read ${figure(node.read_mbps)}, write ${figure(node.write_mbps)} MB/s`;
const space = (node) =>
  h("div.space", fill(`Space used on ${node.id}`, node.used_percent),
    h("span", `${size(node.used_bytes)} used, ${size(node.free_bytes)} free`));

// A node that is away has stopped already.
function mayStop(node) {
  if (!isUp(node)) return null;
  if (node.safe_to_stop) return state("yes", "good");
  return [state("no", "warn"), h("div.small", node.stop_reason)];
}

export function nodeTile(node, status) {
  const word = stateWord(node, status);
  const isChunkd = node.role === "chunkd";
  const away = !isUp(node) && `no response for ${span(node.last_heard_ms / 1000)}`;
  return h(`a.card.node.${toneOf(word)}`, { href: `#/nodes/${encodeURIComponent(node.id)}` },
    h("div.top", h("b", node.id), state(word)),
    h("div.small.text", [node.host_name, node.host, node.zone].filter(Boolean).join(" · ")),
    isChunkd && fill(`Space used on ${node.id}`, node.used_percent),
    h("div.small", away || (isChunkd && flow(node))));
}

const gatewayTable = (gateways) => table(gateways, {
  Host: (one) => host(one.host),
  URL: (one) => h("span.path", one.url),
  State: (one) => state(one.state ?? (one.online ? "online" : "offline")),
  Release: (one) => one.release || null,
  "#Certificate expires": (one) => one.certificate_expires_at && time(one.certificate_expires_at),
}, "No S3 gateway has reported.");

function allNodes(items, status) {
  const of = (role) => items.filter((node) => node.role === role);
  const first = {
    Node: (node) => [nodeLink(node.id), h("div.small.text", node.host_name)],
    State: (node) => state(stateWord(node, status)),
    Address: (node) => [node.address, node.zone && h("div.small", node.zone)],
  };
  const latency = (node) => (isUp(node) ? millis(node.io_latency_ms) : null);
  return [
    section("Chunk servers", table(of("chunkd"), {
      ...first,
      Space: space,
      "#Chunks": (node) => whole(node.chunks),
      "#Disks": ({ disks }) => {
        const failed = disks.filter((disk) => disk.state !== "ok").length;
        return failed ? state(`${failed} of ${disks.length} failed`, "bad") : disks.length || null;
      },
      "#Disk p99": latency,
      "Safe to stop": mayStop,
    }, "No chunk server has joined yet.")),
    section("Metadata servers", table(of("metad"), {
      ...first,
      Release: (node) => node.release,
      "#Disk p99": latency,
      "Safe to stop": mayStop,
    })),
    status.s3_gateways && section("S3 gateways", gatewayTable(status.s3_gateways)),
  ];
}

function steps(node) {
  const first = step("check again before stopping it", `lumeofs node can-stop ${node.id}`);
  if (node.role === "metad") return [first, step("move the leader", "lumeofs raft transfer")];
  return [
    first,
    node.until_at
      ? step("end its maintenance", `lumeofs node maintenance ${node.id} --end`)
      : step("start a maintenance period", `lumeofs node maintenance ${node.id} --hours 4`),
    step("decommission it", `lumeofs node decommission ${node.id} --wait`),
  ];
}

function oneNode(node, status, query) {
  const isChunkd = node.role === "chunkd";
  const chunks = `#/data?state=all&node=${encodeURIComponent(node.id)}`;
  return [
    h("div.problems",
      status.problems.filter((one) => one.subjects.includes(node.id)).map(problem)),
    h("div.pair",
      section(node.id, h("div.card", fields(
        ["State", state(stateWord(node, status))],
        ["Host", node.host_name],
        ["Address", node.address],
        ["HTTP", node.http_address],
        ["Zone", node.zone],
        ["Release", node.release],
        ["Since", node.since_at && time(node.since_at)],
        ["Last seen", `${span(node.last_heard_ms / 1000)} ago`],
        ["Space", isChunkd && space(node)],
        ["Stores", isChunkd && h("a", { href: chunks }, count(node.chunks, "chunk"))],
        ["Disks", isUp(node) &&
          `${isChunkd ? `${flow(node)}; ` : ""}p99 ${millis(node.io_latency_ms)}`]))),
      section("Maintenance", h("div.card", fields(
        ["Safe to stop", mayStop(node) ?? "it is offline"],
        ["Until", node.until_at && time(node.until_at)],
        ["Progress", node.migration && task(node.migration)],
        ["Commands", steps(node)])))),
    plots(query, { node }),
    isChunkd && section("Disks", table(node.disks, {
      Path: (disk) => h("span.path", disk.path),
      State: (disk) => state(isUp(node) ? disk.state : "unknown"),
      "#Size": (disk) => size(disk.total_bytes),
      "#Free": (disk) => size(disk.free_bytes),
      "#Chunks": (disk) => whole(disk.chunks),
    }, "This server has not reported its disks.")),
  ];
}

export function nodes(cluster, { subject, query }) {
  return answer(cluster.nodes, ({ items }) => {
    if (!subject) return allNodes(items, cluster.status);
    const node = items.find((one) => one.id === subject);
    return node ? oneNode(node, cluster.status, query) : note(`The cluster has no node ${subject}.`);
  });
}

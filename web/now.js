// SPDX-License-Identifier: Apache-2.0
// The first page: what is wrong, the figures of `lumeofs status`, the load, and each node.
import { ask } from "./api.js";
import { h } from "./dom.js";
import { nodeTile } from "./nodes.js";
import { answer, fill, problem, section, tile } from "./parts.js";
import { plots } from "./plots.js";
import { memberTable } from "./tables.js";
import { count, share, size, span, whole } from "./words.js";

function figures({ capacity, metads, chunkds, raft, clients, data, trash, snapshots, s3_gateways }) {
  const small = (text) => h("div.small", text);
  const stored = size(data.allocated_bytes);
  const kept = trash.files + snapshots > 0;
  const gateways = s3_gateways ?? [];
  const stopped = gateways.filter((one) => one.state === "stopped").length;
  return h("div.tiles",
    tile("Metadata servers", share(metads),
      small(`${raft.leader_id} has led for ${span(raft.leads_seconds)}`)),
    tile("Chunk servers", share(chunkds),
      small(`hold ${count(data.chunks, "chunk")}`)),
    gateways.length > 0 && tile("S3 gateways",
      share({ online: gateways.filter((one) => one.online).length, total: gateways.length }),
      small(stopped ? `${stopped} stopped` : "none stopped")),
    tile("Clients", whole(clients.total),
      small(clients.waiting ? `${clients.waiting} blocking others` : "none blocking others")),
    tile("Stored", stored,
      small(`in ${count(data.files, "inode")}`),
      stored !== size(data.bytes) && small(`${size(data.bytes)} in length`),
      kept && small(`${count(snapshots, "snapshot")}; ${count(trash.files, "inode")} ` +
        `with ${size(trash.bytes)} in the trash`)),
    tile("Free", size(capacity.usable_free_bytes),
      small(`of ${size(capacity.usable_bytes)} after replication`),
      fill("Space used", capacity.used_percent)));
}

export function now({ status, nodes }, { query }) {
  const machines = status.raft
    ? section("Nodes", answer(nodes, ({ items }) =>
      ["metad", "chunkd"].map((role) => h("div.nodes",
        items.filter((node) => node.role === role).map((node) => nodeTile(node, status))))))
    : section("Metadata servers", answer(ask("/raft/status"), ({ members }) => memberTable(members)));
  return [
    h("div.problems", status.problems.map(problem)),
    h("div", status.raft && figures(status)),
    plots(query),
    machines,
  ];
}

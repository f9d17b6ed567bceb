// SPDX-License-Identifier: Apache-2.0
// The pages that are lists: Clients, Raft and Slow.
import { activity } from "./activity.js";
import { ask } from "./api.js";
import { h } from "./dom.js";
import { answer, host, nodeLink, prose, section, state, table, tile, time } from "./parts.js";
import { figure, millis, size, span, whole } from "./words.js";

const path = (text) => text && h("span.path", text);
const ago = (ms) => (ms == null ? null : `${span(ms / 1000)} ago`);

const CLIENTS_SHOWN = 200;

// The leader ranks them: those that block others, then the busiest.
function clientTable({ items, count, silent_volumes }, status) {
  const rate = (key, text) => (one) => (one[key] == null ? null : text(one[key]));
  const release = (one) =>
    (!one.release || one.release === status.cluster?.release ? one.release : state(one.release, "warn"));
  return [
    table(items, {
      Host: (one) => host(one.host, one.address?.replace(/:\d+$/, "")),
      Mount: (one) => [path(one.mount),
        h("div.small.text", status.volumes > 1 && one.volume && `volume ${one.volume}, `,
          `session ${one.id}`, one.key && `, key ${one.key}`)],
      State: (one) => [
        one.connected ? state(one.state) : state("not connected", "warn"),
        one.last_heard_ms > 3000 && h("div.small", `seen ${ago(one.last_heard_ms)}`),
        one.connected && one.stalled_ms > 3000 &&
          h("div.small", `write-back stalled for ${span(one.stalled_ms / 1000)}`),
        one.owes && h("div.small", "blocks others on", path(one.owes))],
      Release: release,
      "#Read MB/s": rate("read_mbps", figure),
      "#Write MB/s": rate("write_mbps", figure),
      "#File ops/s": rate("file_ops_per_s", whole),
      "#Requests/s": (one) => whole(one.ops_per_s),
      "#Open files": (one) => whole(one.open_files),
    }, "No clients are connected."),
    count > items.length && h("p.more", `And ${whole(count - items.length)} less busy ones.`),
    silent_volumes?.length > 0 &&
      h("p.more", `Missing: the clients of ${silent_volumes.join(", ")}, which did not respond.`),
  ];
}

export function clients({ status }, where) {
  const all = ask(`/clients?limit=${CLIENTS_SHOWN}`);
  const locks = ({ items, count }) => [
    table(items, {
      File: (one) => path(one.file),
      State: (one) => state(one.state),
      Who: (one) => [`pid ${one.pid} on `, path(`${one.host}:${one.mount}`)],
      Lock: (one) => h("span.short", `${one.kind}, ${one.type}`),
      "#Range": (one) => one.range,
      "#Since": (one) => one.since_at && time(one.since_at),
    }, "No process holds or is waiting for a lock."),
    count > items.length && h("p.more", `And ${whole(count - items.length)} more.`),
  ];
  return [
    section(["Clients", h("span.aside", "averages of 10 s; requests go to the metadata leader")],
      answer(all, (value) => clientTable(value, status))),
    activity(status, where),
    section("Locks", answer(ask("/locks"), locks)),
  ];
}

// Only a leader knows how far the others are.
export function memberTable(members) {
  const known = members.some((one) => one.match_index != null);
  return table(members, {
    Server: (one) => nodeLink(one.id),
    Role: (one) => (one.came_back_empty ? state("disk changed", "warn") : state(one.role)),
    Address: (one) => one.address,
    ...(known && {
      "#Match index": (one) => (one.match_index == null ? null : whole(one.match_index)),
      "#Lag": (one) => (one.lag == null ? null : whole(one.lag)),
      "#Last seen": (one) => ago(one.last_heard_ms),
    }),
  }, "This server belongs to no group yet.");
}

export function raft({ status }) {
  const own = ask("/raft/status");
  const small = (text) => h("div.small", text);
  const view = (one) => [
    h("div.tiles",
      tile("Leader", one.leader_id ?? state("none", "bad"),
        small(one.leader_address ?? `for ${span(one.leaderless_seconds)}`)),
      tile("This server", one.node_id, small(one.role)),
      tile("Term", whole(one.term)),
      tile("Committed", whole(one.commit_index), small(`${whole(one.applied_index)} applied`)),
      tile("Log", size(one.log_bytes),
        small(`entries ${whole(one.first_index)} to ${whole(one.last_index)}`))),
    one.trouble && h("p.note", state("trouble", "warn"), " ", prose(one.trouble)),
  ];
  const group = status.raft ? ask("/raft/members") : own;
  return [
    h("div", answer(own, view)),
    section("Members", answer(group, ({ members }) => memberTable(members))),
  ];
}

const PARTS = { queue_ms: "queue", recall_ms: "recall", disk_ms: "disk", peers_ms: "peers" };

// Where the time went: a bar, and the largest part in words.
function parts(times) {
  const all = Object.keys(PARTS).reduce((sum, key) => sum + times[key], 0);
  if (!all) return null;
  const said = (key) => `${PARTS[key]} ${whole((100 * times[key]) / all)} %`;
  let x = 0;
  const pieces = Object.keys(PARTS).map((key) => {
    x += times[key];
    return h(`rect.${PARTS[key]}`, { x: x - times[key], width: times[key], height: 1 });
  });
  const largest = Object.keys(PARTS).reduce((a, b) => (times[b] > times[a] ? b : a));
  const label = Object.keys(PARTS).map(said).join(", ");
  return h("div.space", { title: label },
    h("svg.parts",
      { viewBox: `0 0 ${all} 1`, preserveAspectRatio: "none", role: "img", "aria-label": label },
      pieces),
    said(largest));
}

export function slow() {
  const requests = ({ items }) => table(items, {
    When: (one) => time(one.timestamp),
    Request: (one) => h("b", one.method),
    "#Duration": (one) => millis(one.duration_ms),
    "Spent in": (one) => parts(one.parts),
    File: (one) => path(one.path ?? (one.inode && `inode ${one.inode}`)),
    Client: (one) => path(one.client),
  }, "This leader has seen no slow request.");
  const lately = (key) => (one) => (one.max_ms ? millis(one[key]) : null);
  const kinds = ({ operations }) => table([...operations].sort((a, b) => b.total_ms - a.total_ms), {
    Request: (one) => h("b", one.name),
    "#Count": (one) => whole(one.count),
    "#Errors": (one) => whole(one.errors),
    "#p50": lately("p50_ms"),
    "#p99": lately("p99_ms"),
    "#Longest": lately("max_ms"),
    "Spent in": (one) => parts(one.parts),
  }, "This leader has served no requests yet.");
  const aside = (text) => h("span.aside", text);
  return [
    section(["Slow requests", aside("recall: waiting for another client; peers: for other nodes")],
      answer(ask("/stats/slow-requests"), requests)),
    section(["All requests of the leader", aside("times cover the last minute")],
      answer(ask("/stats"), kinds)),
  ];
}

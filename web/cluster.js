// SPDX-License-Identifier: Apache-2.0
// The cluster as every page tells of it: its status, its nodes, and how far both can be believed.
// Invariant: an answer that could not be renewed is never shown as the present.
import { ask, askPages, isSilence } from "./api.js";

export const STATUS = "/cluster/status";
const LATE_MS = 1500; // a chunkd reports each second
const HURRY_MS = 150;

let last = {}; // the last status that was true, and when
let metads = []; // to go to, when this one dies

// The lease of a chunkd that has fallen silent ends within seconds, and the leader then tells.
export const isLate = (node) => node.running && node.last_heard_ms > LATE_MS;

// A metad that is outside of the group knows no more than this.
const unled = (error) => ({
  health: "damaged",
  problems: [{
    code: "NO_LEADER",
    severity: "critical",
    title: "there is no metadata leader",
    impact: "File operations block until a leader is elected.",
    subjects: [],
    next: [{ text: error.message, command: "lumeofs status" }],
  }],
});

// {status, at, nodes, others}, and one of `stale` and `refusal` if the status is not of now.
export function cluster() {
  const nodes = askPages("/nodes?limit=1000");
  let question = ask(STATUS);
  const all = nodes.value?.items ?? [];
  const running = all.filter((node) => node.running).length;
  const isFresh = nodes.value && question.value && !nodes.error && !question.error;
  if (isFresh && (all.some(isLate) || running !== question.value.chunkds.online)) {
    askPages("/nodes?limit=1000", { every: HURRY_MS });
    ask(STATUS, HURRY_MS);
  }
  if (nodes.value) {
    // A new leader has not asked the others for their addresses yet.
    metads = all.filter((node) => node.role === "metad")
      .map((node) => (node.http_address ? node : metads.find((one) => one.id === node.id)))
      .filter(Boolean);
  }
  // Through a tunnel, the page's address does not tell which of them serves it.
  const own = ask("/raft/status", 60000).value?.node_id;
  const others = metads.filter((one) => one.id !== own && one.http_address !== location.host);
  if (question.error?.code === "no_leader") {
    const health = ask("/cluster/health");
    const isKnown = health.value || isSilence(health.error);
    question = isKnown ? health : { value: unled(question.error), at: new Date() };
  }
  const { value, error, at } = question;
  if (isSilence(error)) return { ...last, nodes, others, stale: error };
  last = { status: value, at };
  return { ...last, nodes, others, refusal: error };
}

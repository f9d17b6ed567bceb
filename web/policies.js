// SPDX-License-Identifier: Apache-2.0
// The directories and files of one volume that have a policy or a trash time of their own.
import { askPages } from "./api.js";
import { h } from "./dom.js";
import { answer, chooseVolume, restIn, section, state, table } from "./parts.js";
import { span } from "./words.js";

const EVERY_MS = 10000;
const SHOWN = 200;

const Path = (one) => h("span.path", one.path);
const kept = (seconds) => (seconds ? `kept for ${span(seconds)}` : "not kept");

const policyTable = ({ items, next, default: usual }) => [
  table(items, {
    Path,
    Policy: (one) => [h("b.text", one.policy),
      one.remark && h("div.small", state("waits"), ` ${one.remark}`)],
  }, ["No directory has a policy. To set one: ", h("code", "lumeofs policy set")]),
  next && restIn("lumeofs policy list"),
  h("p.more", `Elsewhere the policy is ${usual}.`),
];

const trashTable = ({ items, next, default_seconds }) => [
  table(items, { Path, "Removed files": (one) => kept(one.keep_seconds) },
    ["No directory has a trash time. To set one: ", h("code", "lumeofs trash time")]),
  next && restIn("lumeofs trash time --list"),
  h("p.more", `Elsewhere removed files are ${kept(default_seconds)}.`),
];

export function policies({ status }, where) {
  const volume = chooseVolume(status, where);
  const list = (path) =>
    askPages(`${path}?limit=${SHOWN}&${volume.parameter}`, { enough: SHOWN, every: EVERY_MS });
  return [
    section(["Policies", volume.links], answer(list("/policies"), policyTable)),
    section("Trash times", answer(list("/trash/times"), trashTable)),
  ];
}

// SPDX-License-Identifier: Apache-2.0
// The cluster-wide settings in effect, and where each comes from.
import { ask } from "./api.js";
import { h } from "./dom.js";
import { answer, prose, section, state, table } from "./parts.js";
import { count, size, whole } from "./words.js";

const UNITS = {
  bytes: size,
  days: (value) => count(value, "day"),
  milliseconds: (value) => `${whole(value)} ms`,
  percent: (value) => `${value} %`,
  "megabytes per second": (value) => `${whole(value)} MB/s`,
};

function valueText(value, unit) {
  if (typeof value === "boolean") return value ? "on" : "off";
  if (typeof value !== "number") return typeof value === "string" ? value : JSON.stringify(value ?? undefined);
  return UNITS[unit]?.(value) ?? `${whole(value)} ${unit ?? ""}`;
}

const settingTable = (all) => [
  table(Object.entries(all).map(([key, one]) => ({ key, ...one })), {
    Setting: (one) => h("code", one.key),
    Value: (one) => [h("b.text", valueText(one.value, one.unit)),
      (one.target ?? one.value) !== one.value &&
        h("div", state(`becomes ${valueText(one.target, one.unit)}`, "info"))],
    Source: (one) => [prose(one.from), one.note && h("div.small", prose(one.note))],
    "A change applies": (one) => h("span.short", one.live ? "at once" : "after a restart"),
  }),
  h("p.more", h("code", "lumeofs config set"), " changes a setting."),
];

export const settings = () => section("Settings", answer(ask("/cluster/config", 6000), settingTable));

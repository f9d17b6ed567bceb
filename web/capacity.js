// SPDX-License-Identifier: Apache-2.0
// Capacity planning: space over time, and the directories, users and trash that use it.
import { ask, askPages } from "./api.js";
import { encodeName, h } from "./dom.js";
import {
  NAMES, addressWith, adminAnswer, answer, bar, choices, chooseVolume, fill, restIn, section, state, table,
  time, user,
} from "./parts.js";
import { plots } from "./plots.js";
import { count, size, whole } from "./words.js";

const EVERY_MS = 10000;
const SEARCH_EVERY_MS = 60000;
const DAY_MS = 86400000;
const SHOWN = 50;

// A least-squares line through the used space, which unlike free space ignores added disks.
// Each point is weighted by the time that it covers.
export function forecast(all) {
  const points = all.filter((one) => one.usable_bytes);
  const day = (one) => (one.clock_ms - points[0].clock_ms) / DAY_MS;
  if (!points.length || day(points.at(-1)) < 1) return "A forecast needs more than a day in view.";
  const used = (one) => one.usable_bytes - one.usable_free_bytes;
  const sum = (of) => points.reduce((total, one) => total + one.step_seconds * of(one), 0);
  const middle = sum(day) / sum(() => 1);
  const daily = sum((one) => (day(one) - middle) * (used(one) - used(points[0]))) /
    sum((one) => (day(one) - middle) ** 2);
  if (!(daily >= 1)) return "The used space has not grown in this time.";
  const days = Math.round(points.at(-1).usable_free_bytes / daily);
  const lasts = days > 3650 ? "over ten years" : days ? `about ${count(days, "day")}` : "less than a day";
  return `The used space grows by ${size(daily)} a day. At this rate, the free space lasts ${lasts}.`;
}

// By their names in the API.
const MEASURES = {
  stored: { label: "stored", amount: (one) => one.allocated_bytes },
  bytes: { label: "length", amount: (one) => one.bytes },
  inodes: { label: "inodes", amount: (one) => one.files + one.dirs },
};

function largest(volume, query) {
  const by = Object.hasOwn(MEASURES, query.get("by")) ? query.get("by") : "stored";
  const path = query.get("path") ?? "/";
  const { amount, label } = MEASURES[by];
  const list = ({ items, next }) => [
    table(items, {
      Directory: (one) => h("a.path", { href: addressWith({ path: one.path }) }, one.path),
      Share: (one) => bar("Relative to the largest", amount(one), amount(items[0])),
      "#Stored": (one) => size(one.allocated_bytes),
      "#Length": (one) => size(one.bytes),
      "#Files": (one) => whole(one.files),
      "#Directories": (one) => whole(one.dirs),
    }, next ? "This tree is too large to search here." : "There are no subdirectories."),
    next && restIn("lumeofs largest"),
  ];
  const up = h("a", { href: addressWith({ path: path.replace(/\/[^/]*$/, "") || "/" }) }, "up");
  const links = Object.entries(MEASURES).map(([name, one]) => [one.label, addressWith({ by: name })]);
  const asked = `/dirstat/largest?path=${encodeName(path)}&by=${by}&count=10&${volume.parameter}`;
  return section(
    ["Largest directories", h("span.aside.first", path !== "/" && ["in ", h("span.path", path), " · ", up]),
      volume.links, choices("Order of directories", label, links)],
    adminAnswer(askPages(asked, { pages: 50, every: SEARCH_EVERY_MS }), "lumeofs largest", list));
}

// The share of the limit that is reached first.
function quotaShare(one, unit) {
  const limit = one[`soft_${unit}`] ?? one[`limit_${unit}`];
  return limit ? one[`used_${unit}`] / limit : 0;
}

function quotaTable(items, subject, empty) {
  const used = (unit, text) => (one) => {
    const [now, soft, hard] = ["used", "soft", "limit"].map((name) => one[`${name}_${unit}`]);
    if (!soft && !hard) return text(now);
    return h("div.space", fill("Quota used", 100 * quotaShare(one, unit)),
      `${text(now)} of ${text(soft ?? hard)}`,
      soft && h("div", hard ? `soft; hard ${text(hard)}` : "soft"));
  };
  return table(items, {
    ...subject,
    State: (one) => state(one.state, { ok: "good", full: "bad" }[one.state] ?? "warn"),
    Bytes: used("bytes", size),
    Inodes: used("inodes", whole),
  }, empty);
}

const directoryQuotas = ({ items, next }) => [
  quotaTable(items, { Directory: (one) => h("span.path", one.path) }, "No directory has a quota."),
  next && restIn("lumeofs quota list"),
];

// Owners at their limits come first, then those nearest to one, then the largest.
function ownerQuotas({ items, next, accounting }) {
  const share = (one) => Math.max(quotaShare(one, "bytes"), quotaShare(one, "inodes"));
  const ranked = [...items].sort((a, b) =>
    (a.state === "ok") - (b.state === "ok") || share(b) - share(a) || b.used_bytes - a.used_bytes);
  const Owner = (one) =>
    [h("b.text", `${one.kind} ${one.owner_name ?? one.id ?? "default"}`), one.owner_name && h("div.small", `id ${one.id}`)];
  return [
    quotaTable(ranked.slice(0, SHOWN), { Owner }, "No user or group has a quota."),
    accounting === "counting" && h("p.more", "Usage is still being counted."),
    (next || items.length > SHOWN) && restIn("lumeofs quota report"),
  ];
}

const trash = ({ items, next }) => [
  table(items, {
    File: (one) => h("span.path", one.path),
    Owner: user,
    "Deleted by": ({ removed_by }) => removed_by && [user(removed_by), h("div.small.text", removed_by.host)],
    "#Size": (one) => size(one.size),
    "#Deleted": (one) => time(one.removed_at),
    "#Kept until": (one) => time(one.until_at),
  }, "The trash is empty."),
  next && restIn("lumeofs trash list"),
];

const classTable = (classes) => table(classes, {
  Class: (one) => h("b", one.name),
  "Space before replication": (one) => h("div.space",
    fill(`Space used on ${one.name}`, (100 * one.used_bytes) / (one.used_bytes + one.free_bytes || 1)),
    `${size(one.used_bytes)} used, ${size(one.free_bytes)} free`),
  "#Servers": (one) => whole(one.servers),
  "#Disks": (one) => whole(one.disks),
});

export function capacity({ status }, where) {
  const volume = chooseVolume(status, where);
  const remark = (points) => h("p.more", forecast(points));
  const owners = askPages(`/owner-quotas?limit=1000&${NAMES}&${volume.parameter}`, { every: EVERY_MS });
  return [
    plots(where.query, { topic: "space", usual: "month", remark }),
    status.capacity?.classes?.length > 1 && section("Storage classes", classTable(status.capacity.classes)),
    largest(volume, where.query),
    section("Directory quotas", answer(ask(`/quotas?${volume.parameter}`, EVERY_MS), directoryQuotas)),
    section("Users and groups", answer(owners, ownerQuotas)),
    section("Trash", answer(ask(`/trash?limit=${SHOWN}&${NAMES}&${volume.parameter}`, EVERY_MS), trash)),
  ];
}

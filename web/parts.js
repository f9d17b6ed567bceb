// SPDX-License-Identifier: Apache-2.0
// The parts that pages are made of. A state is always a word and a shape, never a colour alone.
import { ask, isSilence, needsToken, offerError } from "./api.js";
import { h } from "./dom.js";
import { capital, clock, progress, span } from "./words.js";

const TONES = {
  good: "healthy online ok live leader done holds valid",
  warn: "degraded warning suspect silent dormant short paused waits stopped stopping incomplete",
  bad: "damaged critical offline failed missing lost stuck fenced broken",
  info: "info maintenance decommissioning running learner candidate",
};
export const toneOf = (word) =>
  Object.keys(TONES).find((tone) => TONES[tone].split(" ").includes(word)) ?? "plain";

export const state = (word, tone = toneOf(word)) => h(`span.state.${tone}`, word);
export const time = (moment) => h("time", { datetime: moment, title: moment }, clock(moment));
export const note = (...text) => h("p.note", text);
export const nodeLink = (id) => h("a.name", { href: `#/nodes/${encodeURIComponent(id)}` }, id);
export const host = (name, below) => h("div.host", h("b.text", name), h("div.small.text", below));

// Add it to a list's query to get the names that the server's host has for users and groups.
export const NAMES = "owner_names=1";
export const user = ({ uid, owner_name }) =>
  (uid == null ? null : h("span.name", { title: `uid ${uid}` }, owner_name ?? `uid ${uid}`));

// The text of a problem or an event, with the name after the ID of its user or group.
export const withOwner = (text, name) =>
  (name ? text.replace(/(user|group) \d+/, (owner) => `${owner} (${name})`) : text);

// A line breaks between words, not after the dashes of an option.
export const command = (text) =>
  h("span.command", h("code", text.split(" ").map((word, i) => [i > 0 && " ", h("span", word)])),
    h("button.copy", { type: "button", "aria-label": `Copy ${text}` }, "Copy"));

// The cluster marks commands within its sentences by backticks.
export const prose = (text) => text.split("`").map((part, i) => (i % 2 ? h("code", part) : part));

export function section(title, ...content) {
  const [name, ...aside] = [title].flat();
  return h("section", h("div.heading", h("h2", name), aside), content);
}

// [label, value] each; one without a value is left out.
export const fields = (...rows) =>
  h("dl.fields", rows.filter((row) => row[1]).map(([k, v]) => [h("dt", k), h("dd", v)]));

export const tile = (label, value, ...more) =>
  h("div.tile", h("div.label", label), h("div.value", value), more);

export const bar = (label, value, max, tone = "info") =>
  h(`progress.${tone}`, { value, max: max || 1, "aria-label": label });

export const fill = (label, percent) =>
  bar(label, percent, 100, percent >= 90 ? "bad" : percent >= 80 ? "warn" : "info");

export function task(one) {
  const isOver = one.state === "idle" || one.state === "done";
  const shown = !isOver && bar(one.kind, one.done, one.done + one.left, toneOf(one.state));
  return h("div.task", shown, h("span", capital(progress(one))));
}

// `columns`: {heading: cell of an item}. A heading that begins with # is of figures.
// On a narrow screen each row becomes a card, and each cell shows its heading.
// With `key`, a link keeps the focus when rows are added above it.
export function table(items, columns, empty, key) {
  if (!items.length) return note(empty);
  const all = Object.entries(columns).map(([heading, cell]) => ({
    label: heading.replace("#", ""),
    kind: heading.startsWith("#") ? ".figure" : "",
    cell,
  }));
  const row = (item) =>
    all.map(({ label, kind, cell }) =>
      h(`td${kind}`, { "data-label": label }, h("div", cell(item) ?? "–")));
  const head = h("thead", h("tr", all.map(({ label, kind }) => h(`th${kind}`, label))));
  const rows = items.map((item) => h("tr", { "data-key": key?.(item) }, row(item)));
  return h("div.card.rows", h("table", head, h("tbody", rows)));
}

// Links that choose what a page shows: [text, address] each.
export const choices = (label, chosen, links) =>
  h("nav.choices", { "aria-label": label },
    links.map(([text, href]) => h("a", { href, "aria-current": text === chosen && "true" }, text)));

// `show(value)` if the question has an answer, else why it has none.
export function answer({ value, error, at }, show) {
  if (value) return [show(value), isSilence(error) && h("p.old", `Last updated at ${clock(at)}.`)];
  if (!error) return h("p.note.asking", "Loading…");
  if (error.code === "no_leader") return note("Unavailable until a leader is elected.");
  return note(prose(capital(error.message)), error.next && [": ", h("code", error.next)]);
}

// The same for a route that only administrators may read. `line` shows it in a terminal.
export function adminAnswer(question, line, show) {
  if (!needsToken(question.error)) return answer(question, show);
  return h("div.note", step("only administrators can see this", line),
    isSecureContext && h("form.inline", { "data-opens": question.path },
      tokenField("Or enter an administrator's token"), h("button.primary", "Show"),
      tokenRefusal(offerError(question.path))));
}

export const tokenRefusal = (error) =>
  error && h("p", { role: "alert" }, state("refused", "bad"), " ", prose(capital(error.message)));

export const tokenField = (label) => h("label", label,
  h("input", { type: "password", required: "", autocomplete: "off", pattern: "\\s*[!-~]+\\s*" }));

// The current address with some parameters changed, or removed if they are null.
export function addressWith(changes) {
  const [, page, before] = location.hash.match(/^#?([^?]*)\??(.*)/s);
  const all = Object.entries({ ...Object.fromEntries(new URLSearchParams(before)), ...changes });
  return `#${page || "/now"}?${new URLSearchParams(all.filter(([, value]) => value != null))}`;
}

let lastVolume = "default";

// The address of a page, for the volume that was shown last.
export const pageAddress = (page, status) => (status?.volumes > 1 && lastVolume !== "default"
  ? `#/${page}?${new URLSearchParams({ volume: lastVolume })}` : `#/${page}`);

// The chosen volume as a parameter for the API, and links to the others.
export function chooseVolume(status, { query }) {
  const name = query.get("volume") ?? "default";
  lastVolume = name;
  const all = status.volumes > 1 ? ask("/volumes", 6000).value?.items : null;
  const link = (one) => [one.name, addressWith({ volume: one.name, path: null, after: null })];
  return {
    parameter: `volume=${encodeURIComponent(name)}`,
    links: all && choices("Volume", name, all.map(link)),
  };
}

export const restIn = (line) => h("p.more", h("code", line), " shows the rest.");

export const problemTone = (one) => (one.muted_until_at ? "plain" : toneOf(one.severity));

export const step = (text, line) =>
  h("div.step", h("span", prose(capital(text))), line && command(line));

// A question of its own, so that a name service that hangs cannot hold up the status.
export function problemTitle({ code, about, title }) {
  const named = code === "QUOTA_FULL" && ask(`/cluster/health?${NAMES}`, 10000).value?.problems;
  return withOwner(title, named && named.find((one) => one.code === code && one.about === about)?.owner_name);
}

export function problem(one) {
  const namesFiles = one.code.startsWith("CHUNKS_") || one.code === "FILES_INCOMPLETE";
  const files = namesFiles ? one.subjects : [];
  return h(`article.card.problem.${problemTone(one)}`,
    h("header",
      h("h2", problemTitle(one)),
      h("span.tags", state(one.muted_until_at ? "muted" : one.severity), h("code", one.code))),
    one.muted_until_at
      ? fields(["Muted", ["until ", time(one.muted_until_at)]])
      : fields(
        ["Since", one.since_at && [`${span(one.age_seconds)} ago, at `, time(one.since_at)]],
        ["Cause", one.cause && prose(one.cause)],
        ["Impact", capital(one.impact)],
        ["Files", files.length && files.map((file) => h("div.path", file))],
        ["Progress", one.task && task(one.task)],
        ["Next", one.next.map((next) => step(next.text, next.command))]));
}

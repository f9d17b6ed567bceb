// SPDX-License-Identifier: Apache-2.0
// The frame of all pages: addresses, the verdict on the cluster, and the way in with a token.
// An address is #/PAGE[/SUBJECT][?QUERY]. A page is a function from the cluster to elements.
import { access } from "./access.js";
import { hasToken, needsToken, offerError, offerToken, redraw, setToken, watch } from "./api.js";
import { backups } from "./backups.js";
import { capacity } from "./capacity.js";
import { changes } from "./changes.js";
import { STATUS, cluster } from "./cluster.js";
import { data } from "./data.js";
import { disks } from "./disks.js";
import { h, patch, visible } from "./dom.js";
import { events } from "./events.js";
import { jobs } from "./jobs.js";
import { nodes } from "./nodes.js";
import { now } from "./now.js";
import {
  addressWith, command, note, pageAddress, problemTitle, problemTone, prose, state, tokenField, tokenRefusal, toneOf,
} from "./parts.js";
import { paintPlots } from "./plots.js";
import { policies } from "./policies.js";
import { settings } from "./settings.js";
import { snapshots } from "./snapshots.js";
import { clients, raft, slow } from "./tables.js";
import { capital, clock, service, share, size } from "./words.js";

const PAGES = {
  now, nodes, disks, data, capacity, policies, snapshots, changes, backups, jobs, clients, access, settings, raft,
  slow, events,
};

function route() {
  const [, page, subject, query] = location.hash.match(/^#?\/?([^/?]*)\/?([^?]*)\??(.*)/s);
  const decoded = new URLSearchParams(`s=${subject}`).get("s"); // this never throws
  return { page: page || "now", subject: decoded, query: new URLSearchParams(query) };
}

function header(page, { status, at, stale }) {
  const link = (name) =>
    h("a", { href: pageAddress(name, status), "aria-current": name === page && "page" }, capital(name));
  return h("header.top-bar", h("div.inside",
    h("a.brand", { href: "#/now" }, h("img", { src: "web/icon.svg", alt: "Home" }), "LumeoFS"),
    h("nav.pages", { "aria-label": "Pages" }, Object.keys(PAGES).map(link)),
    h("span.pulse", stale ? state("stale", "warn") : status && `live · ${clock(at)}`)));
}

// Each code once, the gravest first.
function problemLine(problems) {
  const code = (name) => {
    const same = problems.filter((one) => one.code === name);
    const shown = same.find((one) => !one.muted_until_at) ?? same[0];
    return state(same.length > 1 ? `${name} ×${same.length}` : name, problemTone(shown));
  };
  return h("a.folded", { href: "#/now" }, [...new Set(problems.map((one) => one.code))].map(code),
    problems.length === 1 ? h("span", problemTitle(problems[0])) : h("span.details", "Details"));
}

// The first page has the problems in full; all others have one line for them.
function verdict({ status, at, stale }, page) {
  return h(`div.verdict.${toneOf(status.health)}${page === "now" && !stale ? ".large" : ""}`,
    h("div.words", { role: "status" },
      h("h1", stale ? `At ${clock(at)}: ${status.health}` : capital(status.health)),
      h("p", `${capital(service(status))}.`)),
    page !== "now" && status.problems.length > 0 && problemLine(status.problems));
}

function staleNotice({ stale, at, others }) {
  const link = (one) =>
    h("a", { href: `${location.protocol}//${one.http_address}/${location.hash}` }, one.id);
  return h("div.card.notice", { role: "alert" },
    h("h2", "This page is stale"),
    h("p", prose(`${capital(stale.message)}. `), at && `The data below is from ${clock(at)}. `,
      "The cluster may still be available without this server. Retrying."),
    others.length > 0 && h("p.links", "Other metadata servers:", others.map(link)),
    command("lumeofs status"));
}

// A token is never sent in clear over a network.
function refused({ code, message }) {
  const wantsToken = needsToken({ code });
  if (!wantsToken || !isSecureContext) {
    const port = location.port || 80;
    return h("div.card.door", h("h1", "Access denied"),
      h("p", prose(wantsToken
        ? "Authentication is on, so other hosts need a token and TLS: run `lumeofs certificate` on the server."
        : `${capital(message)}.`)),
      h("p", `Or use an SSH tunnel and open localhost:${port}:`),
      command(`ssh -L ${port}:localhost:${port} ${location.hostname}`));
  }
  return h("form.card.door", { "data-opens": STATUS }, h("h1", "This cluster requires a token"),
    h("p", "A read-only token is enough. It is stored until you close this tab."),
    command("lumeofs token create --role metrics --name dashboard"),
    tokenField("Token"),
    h("button.primary", "Open"),
    tokenRefusal(offerError(STATUS) || (hasToken() && { message })));
}

function footer({ status }) {
  const { metads, chunkds, cluster: about } = status ?? {};
  return h("footer.inside",
    about && [
      h("span", `metadata servers ${share(metads)}`),
      h("span", `chunk servers ${share(chunkds)}`),
      h("span", `${size(status.capacity.usable_free_bytes)} free`),
      h("span", { title: about.id }, `cluster ${about.id.slice(0, 8)}`),
      h("span", `release ${about.release}`),
    ],
    h("a", { href: "api/v1/openapi.json" }, "API"),
    hasToken() && h("button.forget", "Forget the token"));
}

function content(known, where) {
  if (known.refusal) return refused(known.refusal);
  if (!known.status) return !known.stale && h("p.note.asking", "Connecting…");
  const page = Object.hasOwn(PAGES, where.page)
    ? PAGES[where.page](known, where)
    : note(`There is no page ${where.page}.`);
  return [verdict(known, where.page), page];
}

function draw() {
  const where = route();
  const known = cluster();
  const word = known.stale ? "stale" : known.status?.health;
  document.title = [word && capital(word), capital(visible(where.page)), "LumeoFS"]
    .filter(Boolean).join(" · ");
  const page = content(known, where); // before the header, whose links follow its volume
  patch(document.getElementById("app"), h("div",
    header(where.page, known),
    h("main.inside",
      h("div", known.stale && staleNotice(known)),
      h(known.stale ? "div.stale" : "div", page)),
    footer(known)));
  paintPlots(redraw);
}

// The clipboard's newer interface is not there on plain HTTP.
function copy(button) {
  getSelection().selectAllChildren(button.previousSibling);
  if (document.execCommand("copy")) button.firstChild.data = "Copied";
}

addEventListener("click", ({ target }) => {
  if (target.matches("button.copy")) copy(target);
  if (target.matches("button.forget")) setToken(null);
});
addEventListener("submit", (event) => {
  event.preventDefault();
  const form = event.target;
  if (form.dataset.opens) return offerToken(form.querySelector("input").value.trim(), form.dataset.opens);
  // An untouched field shows its parameter with escapes.
  const edited = [...form.querySelectorAll("input")].filter((one) => one.value !== one.defaultValue);
  const given = Object.fromEntries(edited.map((one) => [one.name, one.value || null]));
  location.hash = addressWith({ ...given, after: null });
});

// Another page, or the next part of a list, starts at its top. The browser restores the position of
// an entry in its history, and those have a state.
const place = ({ page, subject, query }) => [page, subject, query.get("after")].join();
let shownPlace = place(route());
history.replaceState(true, "");
addEventListener("hashchange", () => {
  redraw();
  if (!history.state && shownPlace !== place(route())) scrollTo(0, 0);
  shownPlace = place(route());
  history.replaceState(true, "");
});
addEventListener("resize", () => redraw());
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => redraw());
watch(draw);

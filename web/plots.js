// SPDX-License-Identifier: Apache-2.0
// The load of the last hour, drawn by dygraphs. It gets numbers only: it writes its labels as HTML.
import { ask } from "./api.js";
import { h } from "./dom.js";
import { answer, note, section } from "./parts.js";
import { clock, figure } from "./words.js";

const STEP_MS = 10000;
// By the role of a server. A value is divided by `per`.
const PLOTS = {
  cluster: {
    Requests: { unit: "per second", lines: { ops_per_s: "all" } },
    Latency: { unit: "ms", lines: { p50_ms: "p50", p99_ms: "p99" } },
    Disks: { unit: "MB/s", lines: { read_mbps: "read", write_mbps: "write" } },
  },
  chunkd: {
    Throughput: { unit: "MB/s", lines: { read_mbps: "read", write_mbps: "write" } },
    "Slowest disk": { unit: "p99, ms", lines: { io_latency_ms: "p99" } },
    "Free space": { unit: "GiB", lines: { free_bytes: "free" }, per: 2 ** 30 },
  },
  metad: {
    "Requests as leader": { unit: "p99, ms", lines: { request_p99_ms: "p99" } },
    "Log syncs": { unit: "p99, ms", lines: { io_latency_ms: "p99" } },
  },
};

const graphs = new Map(); // by their elements: {graph, drawn}
let shownPlots = PLOTS.cluster; // a page has one set of plots
let owner = ""; // the server whose points these are
let points = [];
let pointed = null; // the time under the mouse; all legends tell of it

// Its legend writes style attributes, which the Content-Security-Policy refuses. We have our own.
Dygraph.PLUGINS.splice(Dygraph.PLUGINS.indexOf(Dygraph.Plugins.Legend), 1);

function plot([title, { unit, lines, per = 1 }]) {
  const point = points.find((one) => one.clock_ms === pointed) ?? points.at(-1);
  const value = (key) => (point[key] == null ? "–" : figure(point[key] / per));
  const most = (key) => figure(Math.max(...points.map((one) => one[key] ?? 0)) / per);
  const all = Object.entries(lines);
  const spoken = all.map(([key, name]) => `${name} ${value(key)}, at most ${most(key)}`);
  return h("figure.card.plot",
    h("figcaption",
      h("span", h("b", title), " ", unit),
      h("span.legend",
        all.map(([key, name], i) => h(`span.line${i}`, all.length > 1 && `${name} `,
          h("b", value(key)))))),
    h("div.canvas",
      { "data-own": title, role: "img", "aria-label": `${title}, ${unit}: ${spoken.join("; ")}` }));
}

// Of the whole cluster, or of one server.
export function plots(node) {
  shownPlots = PLOTS[node?.role ?? "cluster"];
  owner = node?.id ?? "";
  const series = ask(`/stats/series${owner && `?node=${encodeURIComponent(owner)}`}`, STEP_MS / 2);
  points = series.value?.items ?? [];
  const shown = pointed ?? points.at(-1)?.clock_ms;
  return section(["Load", shown && h("span.aside", `at ${clock(shown)}`)],
    answer(series, () => points.length < 2
      ? note(`The plots begin when the ${node ? "server" : "cluster"} has run for 20 s.`)
      : h(node?.role === "metad" ? "div.plots.two" : "div.plots", Object.entries(shownPlots).map(plot))));
}

// A line is broken where nobody has measured.
function rows(keys, per) {
  return points.flatMap((point, i) => {
    const values = keys.map((key) => (point[key] == null ? null : point[key] / per));
    const row = [new Date(point.clock_ms), ...values];
    const isAfterGap = i > 0 && point.clock_ms - points[i - 1].clock_ms > 2.5 * STEP_MS;
    return isAfterGap ? [[new Date(point.clock_ms - STEP_MS), ...keys.map(() => null)], row] : [row];
  });
}

function options(lines, colours, redraw) {
  const point = (time) => {
    pointed = time;
    redraw();
  };
  const [first, second, grid] = colours;
  const names = Object.values(lines);
  return {
    labels: ["time", ...names],
    colors: [first, second],
    series: names[1] ? { [names[1]]: { strokePattern: [5, 3], fillGraph: false } } : {},
    strokeWidth: 1.75,
    fillGraph: true,
    fillAlpha: 0.12,
    includeZero: true,
    gridLineColor: grid,
    gridLineWidth: 1,
    axisLineColor: grid,
    axisLabelFontSize: 11,
    interactionModel: {}, // a finger scrolls the page
    highlightCallback: (event, time) => point(time),
    unhighlightCallback: () => point(null),
    axes: {
      x: { drawGrid: false, pixelsPerLabel: 75 },
      y: { axisLabelWidth: 38, pixelsPerLabel: 28, axisLabelFormatter: (y) => figure(y) },
    },
  };
}

// After the page was patched: gives each plot its graph, and the new points or colours.
export function paintPlots(redraw) {
  for (const [element, { graph }] of graphs) {
    if (element.isConnected) continue;
    graph.destroy();
    graphs.delete(element);
  }
  for (const element of document.querySelectorAll(".canvas")) {
    const { lines, per = 1 } = shownPlots[element.dataset.own];
    const style = getComputedStyle(element);
    const colours = ["--line0", "--line1", "--rule"].map((name) => style.getPropertyValue(name));
    const drawn = [owner, points.at(-1).clock_ms, colours, element.clientWidth].join();
    const known = graphs.get(element);
    if (known?.drawn === drawn) continue;
    known?.graph.destroy();
    const data = rows(Object.keys(lines), per);
    const graph = new Dygraph(element, data, options(lines, colours, redraw));
    graphs.set(element, { graph, drawn });
  }
}

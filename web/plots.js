// SPDX-License-Identifier: Apache-2.0
// Load and space over up to a year, drawn by dygraphs. It gets numbers only: it writes its labels as HTML.
import { ask } from "./api.js";
import { h } from "./dom.js";
import { addressWith, answer, choices, note, section } from "./parts.js";
import { clock, figure, size, whole } from "./words.js";

const SPANS = { hour: "1h", day: "24h", week: "7d", month: "31d", year: "366d" };
const BYTES = { unit: "", text: size, isBinary: true };
// By the role of a server, or by topic.
const PLOTS = {
  cluster: {
    Requests: { unit: "per second", lines: { ops_per_s: "all" } },
    Latency: { unit: "ms", lines: { p50_ms: "p50", p99_ms: "p99" } },
    Disks: { unit: "MB/s", lines: { read_mbps: "read", write_mbps: "write" } },
  },
  space: {
    Stored: { ...BYTES, unit: "without holes", lines: { allocated_bytes: "files" } },
    Length: { ...BYTES, unit: "of all files", lines: { stored_bytes: "files" } },
    Space: { ...BYTES, lines: { usable_free_bytes: "free", usable_bytes: "total" } },
    Inodes: { unit: "", text: whole, lines: { inodes: "all" } },
  },
  chunkd: {
    Throughput: { unit: "MB/s", lines: { read_mbps: "read", write_mbps: "write" } },
    "Slowest disk": { unit: "p99, ms", lines: { io_latency_ms: "p99" } },
    "Free space": { ...BYTES, lines: { free_bytes: "free" } },
  },
  metad: {
    "Requests as leader": { unit: "p99, ms", lines: { request_p99_ms: "p99" } },
    "Log syncs": { unit: "p99, ms", lines: { io_latency_ms: "p99" } },
  },
};

const graphs = new Map(); // by their elements: {graph, drawn}
let shownPlots = PLOTS.cluster; // a page has one set of plots
let source = ""; // the path that gave the points
let points = [];
let pointed = null; // the time under the mouse; all legends tell of it

// Its legend writes style attributes, which the Content-Security-Policy refuses. We have our own.
Dygraph.PLUGINS.splice(Dygraph.PLUGINS.indexOf(Dygraph.Plugins.Legend), 1);

function plot([title, { unit, lines, text = figure }]) {
  const point = points.find((one) => one.clock_ms === pointed) ?? points.at(-1);
  const value = (key) => (point[key] == null ? "–" : text(point[key]));
  const most = (key) => text(Math.max(...points.map((one) => one[key] ?? 0)));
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

// The plots of `topic`, for one server if `node` is given. `remark(points)` follows them.
export function plots(query, { node, topic = node?.role ?? "cluster", usual = "hour", remark } = {}) {
  const span = Object.hasOwn(SPANS, query.get("span")) ? query.get("span") : usual;
  shownPlots = PLOTS[topic];
  source = `/stats/series?span=${SPANS[span]}${node ? `&node=${encodeURIComponent(node.id)}` : ""}`;
  const series = ask(source, span === "hour" || points.length < 2 ? 5000 : 30000);
  points = series.value?.items ?? [];
  const shown = (points.find((one) => one.clock_ms === pointed) ?? points.at(-1))?.clock_ms;
  const links = Object.keys(SPANS).map((name) => [name, addressWith({ span: name })]);
  const heading = [topic === "space" ? "Space" : "Load",
    h("span.aside.first", shown && `at ${clock(shown)}`), choices("Time span", span, links)];
  return section(heading, answer(series, () => (points.length < 2
    ? note(`The plots begin when the ${node ? "server" : "cluster"} has run for 20 s.`)
    : [h(Object.keys(shownPlots).length % 3 ? "div.plots.two" : "div.plots", Object.entries(shownPlots).map(plot)),
      remark?.(points)])));
}

// A line is broken where nobody has measured.
function rows(keys) {
  return points.flatMap((point, i) => {
    const row = [new Date(point.clock_ms), ...keys.map((key) => point[key] ?? null)];
    const step = 1000 * point.step_seconds;
    const isAfterGap = i > 0 && point.clock_ms - points[i - 1].clock_ms > 2.5 * step;
    return isAfterGap ? [[new Date(point.clock_ms - step), ...keys.map(() => null)], row] : [row];
  });
}

const COMPACT = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });

function options({ lines, isBinary = false }, colours, redraw) {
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
      x: { drawGrid: false, pixelsPerLabel: 62 },
      y: {
        labelsKMG2: isBinary,
        axisLabelWidth: isBinary ? 58 : 38,
        pixelsPerLabel: 28,
        axisLabelFormatter: (y) => (isBinary ? size(y).replace(".0 ", " ") : COMPACT.format(y)),
      },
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
    const shown = shownPlots[element.dataset.own];
    const style = getComputedStyle(element);
    const colours = ["--line0", "--line1", "--rule"].map((name) => style.getPropertyValue(name));
    const drawn = [source, points.length, points.at(-1).clock_ms, colours, element.clientWidth].join();
    const known = graphs.get(element);
    if (known?.drawn === drawn) continue;
    known?.graph.destroy();
    const data = rows(Object.keys(shown.lines));
    const graph = new Dygraph(element, data, options(shown, colours, redraw));
    graphs.set(element, { graph, drawn });
  }
}

// SPDX-License-Identifier: Apache-2.0
// Figures and sentences as `lumeofs` writes them (common/base/words.cc, cli/ops/status.cc).
// tests/system/web compares the two.

export const whole = (number) => Math.round(number).toLocaleString("en");
export const count = (number, noun) => `${whole(number)} ${noun}${number === 1 ? "" : "s"}`;
export const share = ({ online, total }) => `${online} of ${total}`;
// A name such as master-1 stays as it is.
export const capital = (text) => text.replace(/^[a-z](?=[a-z]*(:? |$))/, (c) => c.toUpperCase());
export const figure = (number) => (number >= 100 ? whole(number) : `${+number.toPrecision(2)}`);

export function size(bytes) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB", "PiB", "EiB"];
  let unit = 0;
  for (; bytes >= 1023.95 && unit < units.length - 1; unit++) bytes /= 1024;
  return `${bytes.toFixed(unit ? 1 : 0)} ${units[unit]}`;
}

export function span(seconds) {
  const of = (each, unit) => `${Math.round(seconds / each)}\u00a0${unit}`;
  if (seconds > 0 && seconds < 1) return of(0.001, "ms");
  if (seconds < 120) return of(1, "s");
  if (seconds < 7200) return of(60, "min");
  return seconds < 172800 ? of(3600, "h") : of(86400, "days");
}

export const millis = (ms) => (ms >= 1000 ? `${figure(ms / 1000)} s` : `${figure(ms)} ms`);

// In the browser's zone. The day is named unless it is today.
export function clock(moment) {
  const date = new Date(moment);
  const time = date.toLocaleTimeString("en-GB");
  const isToday = date.toDateString() === new Date().toDateString();
  return isToday ? time : `${date.toLocaleDateString("sv")} ${time}`;
}

export function service(status) {
  const isOld = status.problems.some((problem) => problem.code === "METADATA_OLD");
  if (isOld || (!status.raft && !status.can_read)) return "all file operations are blocked";
  if (!status.can_read) return "some files cannot be read";
  if (!status.can_write) return "files can be read; some writes block or fail";
  if (!status.tolerates) return "files can be read and written";
  const { metads, chunkds } = status.tolerates;
  const uptime = metads
    ? `Service survives ${count(metads, "more metadata server failure")}`
    : "One more metadata server failure stops the cluster";
  const data = chunkds
    ? `Data survives ${count(chunkds, "more chunk server failure")}`
    : "One more chunk server failure can lose data";
  return `files can be read and written. ${uptime}. ${data}`;
}

export function progress(task) {
  const why = task.why ? `: ${task.why}` : "";
  if (task.state === "idle" || task.state === "done") return `${task.kind}: ${task.state}${why}`;
  const far = `${task.kind}: ${whole(task.done)} of ${whole(task.done + task.left)}`;
  if (task.state !== "running") return `${far}, ${task.state}${why}`;
  const left = task.eta_seconds == null ? "" : `, ${span(task.eta_seconds)} left`;
  return `${far}, ${whole(task.rate_mbps)} MB/s${left}${why}`;
}

// SPDX-License-Identifier: Apache-2.0
// Questions to /api/v1. A view says `ask(path)` while it is drawn, and gets the last answer at once.
// Each path that the last drawing has asked for is kept fresh, on its own: a slow answer holds up
// no other. Only GET is ever sent.

const EVERY_MS = 2000;
const HIDDEN_EVERY_MS = 10000; // a tab in the background needs only its title
const RETRY_MS = 6000;
const OVERDUE_MS = 7000; // the server itself gives up on its daemon after 5 s
const GIVE_UP_MS = 15000;

let questions = new Map(); // by path: {value, error, at}, and what the timer needs
let before = new Map();
let draw;
let offer = {}; // the last token that was entered in vain: {path, error}

// The token lives as long as the tab, and goes nowhere but into a header.
export const hasToken = () => sessionStorage.getItem("token") != null;
export function setToken(token) {
  if (token) sessionStorage.setItem("token", token);
  else sessionStorage.removeItem("token");
  questions.clear();
  offer = {};
  redraw();
}

// It replaces the stored token only if it opens `path`, so that a mistake loses no access.
export async function offerToken(token, path) {
  const { error } = await get(path, token);
  if (!needsToken(error) && !isSilence(error)) return setToken(token);
  offer = { path, error };
  redraw();
}
export const offerError = (path) => offer.path === path && offer.error;

export function ask(path, every = EVERY_MS) {
  const question = questions.get(path) ?? before.get(path) ?? { path, ended: -Infinity };
  question.every = questions.has(path) ? Math.min(every, question.every) : every;
  questions.set(path, question);
  return question;
}

// A list of up to so many pages, or until it has `enough` items. `value.next` is set if more would follow.
export function askPages(path, { pages = 10, enough = Infinity, after, every } = {}) {
  const page = ask(after ? `${path}&after=${encodeURIComponent(after)}` : path, every);
  if (!page.value?.next || pages === 1 || page.value.items.length >= enough) return page;
  const rest = askPages(path,
    { pages: pages - 1, enough: enough - page.value.items.length, after: page.value.next, every });
  if (!rest.value) return rest;
  const items = [...page.value.items, ...rest.value.items];
  return { ...page, value: { ...page.value, items, next: rest.value.next } };
}

export const needsToken = (error) => ["token_required", "forbidden"].includes(error?.code);

// No answer came, so the last one is the best there is. Any other error is an answer.
export const isSilence = (error) => ["silent", "unreachable", "busy"].includes(error?.code);

// {value} or {error}
async function get(path, token) {
  try {
    const response = await fetch(`api/v1${path}`, {
      headers: token ? { Authorization: `Bearer ${token}` } : {},
      cache: "no-store",
      signal: AbortSignal.timeout(GIVE_UP_MS),
    });
    const body = await response.json();
    if (response.ok) return { value: body };
    return { error: { code: body.error.code, message: body.error.message, next: body.error.next } };
  } catch {
    return { error: { code: "silent", message: `${location.host} does not respond` } };
  }
}

async function send(path, question) {
  question.sent = performance.now();
  const { value, error } = await get(path, sessionStorage.getItem("token"));
  if (!error) Object.assign(question, { value, at: new Date() });
  if (error && !isSilence(error)) question.value = undefined;
  Object.assign(question, { error, sent: undefined, ended: performance.now() });
  redraw();
}

function sendDue() {
  const now = performance.now();
  for (const [path, question] of questions) {
    if (question.sent === undefined) {
      const usual = question.error ? Math.min(question.every, RETRY_MS) : question.every;
      const every = Math.max(usual, document.hidden ? HIDDEN_EVERY_MS : 0);
      if (now - question.ended >= every) send(path, question);
    } else if (now - question.sent > OVERDUE_MS && !isSilence(question.error)) {
      question.error = { code: "silent", message: `${location.host} does not respond` };
      return redraw();
    }
  }
}

export function redraw() {
  [before, questions] = [questions, new Map()];
  draw();
  sendDue();
}

export function watch(drawing) {
  draw = drawing;
  setInterval(sendDue, 100);
  redraw();
}

// The refresh loop. A refresh is scheduled when the previous one has ended, so a slow server is asked less often.

import { printable, render } from "./dom.js";
import { currentRoute } from "./route.js";
import { messageOf, Session } from "./session.js";
import { focusHeading, shell } from "./shell.js";
import { findView } from "./views/index.js";

/** @import {Child} from "./dom.js" */
/** @import {Varz} from "../documents.js" */

const refreshMilliseconds = 2000;
/** A hidden tab reads only /varz, to keep its charts complete. */
const hiddenMilliseconds = 10_000;

const root = /** @type {HTMLElement} */ (document.getElementById("app"));
const session = new Session();
let view = findView(currentRoute().view);
/** @type {Child} */
let content;
/** @type {string | undefined} */
let error;
let paused = false;
let running = false;
let repeat = false;
let timer = 0;

function draw() {
  render(root, shell({ session, view, content, error, paused, togglePause, dismissRestart }));
  const server = session.failure ? "Unreachable" : session.varz?.server_name;
  document.title = printable([view.title, server, "Trellis"].filter(Boolean).join(" · "));
}

/** @param {Varz} varz */
async function loadView(varz) {
  const { hash } = location;
  const { history, rates } = session;
  rates.sweep();
  try {
    const loaded = await view.load({ params: currentRoute().params, varz, history, rates });
    if (location.hash === hash) [content, error] = [loaded, undefined];
  } catch (failure) {
    if (location.hash === hash) error = messageOf(failure);
  }
}

async function refresh() {
  repeat = running;
  if (running) return;
  running = true;
  clearTimeout(timer);
  try {
    const varz = await session.poll();
    if (varz && !document.hidden) await Promise.all([loadView(varz), session.checkHealth()]);
    draw();
  } finally {
    running = false;
    if (repeat) timer = setTimeout(refresh);
    else if (!paused) timer = setTimeout(refresh, document.hidden ? hiddenMilliseconds : refreshMilliseconds);
  }
}

function togglePause() {
  paused = !paused;
  clearTimeout(timer);
  draw();
  if (paused) return;
  session.history.interrupt();
  void refresh();
}

function dismissRestart() {
  session.restart = undefined;
  draw();
}

addEventListener("hashchange", () => {
  const next = findView(currentRoute().view);
  if (next !== view) {
    [view, content, error] = [next, undefined, undefined];
    const inNavigation = document.activeElement?.closest(".side");
    draw();
    scrollTo(0, 0);
    if (!inNavigation) focusHeading();
  }
  void refresh();
});

document.addEventListener("visibilitychange", () => {
  if (!document.hidden && !paused) void refresh();
});

addEventListener("keydown", (event) => {
  const search = document.querySelector("input[type=search]");
  if (event.key !== "/" || event.target instanceof HTMLInputElement || !(search instanceof HTMLElement)) return;
  event.preventDefault();
  search.focus();
});

draw();
void refresh();

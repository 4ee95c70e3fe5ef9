// The refresh loop. A refresh is scheduled when the previous one has ended, so a slow server is asked less often.

import { closeDialogs } from "./dialog.js";
import { printable, render } from "./dom.js";
import { clusterCheck } from "./health.js";
import { Loader } from "./loader.js";
import { login } from "./login.js";
import { mqttUse } from "./mqttuse.js";
import { page, showToast } from "./page.js";
import { currentRoute, linkTo } from "./route.js";
import { messageOf, Session } from "./session.js";
import { failureOf, focusHeading, shell } from "./shell.js";
import { findView } from "./views/index.js";

/** @import {Child} from "./dom.js" */
/** @import {Varz} from "../documents.js" */

const refreshMilliseconds = 2000;
/** A hidden tab reads only /varz, to keep its charts complete. */
const hiddenMilliseconds = 10_000;

const root = /** @type {HTMLElement} */ (document.getElementById("app"));
const session = new Session();
const loader = new Loader();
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
  const shown = "open" in view ? { content: loader.drawing?.(), error: loader.error } : { content, error };
  render(root, shell({ session, view, ...shown, paused, togglePause, dismissRestart }));
  const server = failureOf(session) ? "Unreachable" : (session.varz?.server_name ?? login.state?.server);
  document.title = printable([view.title, server, "Trellis"].filter(Boolean).join(" · "));
}

/** @param {Varz} varz */
async function loadView(varz) {
  if ("open" in view) return;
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

function loadUserView() {
  if ("open" in view) void loader.load(view);
}

function lookForMQTT() {
  if (login.identity && !login.identity.system) void mqttUse.refresh();
}

/** Leaves a view that reads the monitoring endpoints, if the port has none. */
function leaveMonitoringView() {
  if (login.standalone && !("open" in view)) location.replace(linkTo("login"));
}

async function refreshMonitoring() {
  const varz = await session.poll();
  if (!varz || document.hidden) return;
  // It visits every stream, so the view does not wait for it.
  const health = login.identity?.system ? undefined : session.checkHealth();
  await loadView(varz);
  draw();
  await health;
}

async function refresh() {
  repeat = running;
  if (running) return;
  running = true;
  clearTimeout(timer);
  try {
    const polled = login.poll();
    if (!login.state || login.standalone) await polled; // the first response says which kind of port this is
    if (login.identity?.system && !document.hidden) void clusterCheck.refresh();
    if (login.standalone) leaveMonitoringView();
    else await refreshMonitoring();
    draw();
  } finally {
    running = false;
    if (repeat) timer = setTimeout(refresh);
    else if (!paused) timer = setTimeout(refresh, document.hidden ? hiddenMilliseconds : refreshMilliseconds);
  }
}

function togglePause() {
  paused = !paused;
  loader.paused = paused;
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
    loader.clear();
    lookForMQTT();
    const inNavigation = document.activeElement?.closest(".side nav");
    showToast(undefined); // which draws the page
    scrollTo(0, 0);
    if (!inNavigation) focusHeading();
  }
  closeDialogs();
  if ("open" in view) loadUserView();
  else void refresh();
});

page.addEventListener("redraw", draw);
page.addEventListener("reload", loadUserView);

page.addEventListener("action", () => {
  if ("open" in view && !view.continuous) loadUserView();
});

// Nothing that one user has seen stays on the page for the next.
page.addEventListener("login", () => {
  loader.clear();
  clusterCheck.clear();
  mqttUse.clear();
  lookForMQTT();
  if (login.identity?.system) void clusterCheck.refresh();
  closeDialogs();
  showToast(undefined);
  loadUserView();
});

document.addEventListener("visibilitychange", () => {
  if (!document.hidden && !paused) void refresh();
});

addEventListener("keydown", (event) => {
  const search = document.querySelector("input[type=search]");
  const typing = event.target instanceof HTMLInputElement || event.target instanceof HTMLTextAreaElement;
  if (event.key !== "/" || typing || !(search instanceof HTMLElement)) return;
  event.preventDefault();
  search.focus();
});

draw();
void refresh();

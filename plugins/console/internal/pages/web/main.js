// The refresh loop. A refresh is scheduled when the previous one has ended, so a slow server is asked less often.

import { ClusterSource } from "./clustersource.js";
import { closeDialogs } from "./dialog.js";
import { h, printable, render } from "./dom.js";
import { clusterCheck, doctor, transformCheck } from "./health.js";
import { History } from "./history.js";
import { Loader } from "./loader.js";
import { login } from "./login.js";
import { mqttUse } from "./mqttuse.js";
import { page, showToast } from "./page.js";
import { Rates } from "./rates.js";
import { currentRoute, linkTo } from "./route.js";
import { messageOf, Session } from "./session.js";
import { failureOf, focusHeading, shell } from "./shell.js";
import { monitoringPort } from "./source.js";
import { findView } from "./views/index.js";
import { loginForm } from "./views/login.js";
import { empty, warnings } from "./widgets.js";

/** @import {Child} from "./dom.js" */
/** @import {Varz} from "../documents.js" */
/** @import {Report, Source} from "./source.js" */
/** @import {View} from "./views/index.js" */

const refreshMilliseconds = 2000;
/** A hidden tab reads only /varz and the session, which keeps that alive. */
const hiddenMilliseconds = 10_000;

const root = /** @type {HTMLElement} */ (document.getElementById("app"));
const session = new Session();
const loader = new Loader();
let view = findView(currentRoute().view);
/** @type {Child} */
let content;
/** @type {string | undefined} */
let error;
/** @type {string[]} the servers that the administrator can choose from */
let serverNames = [];
/** It belongs to one user and one chosen server. */
let history = new History();
let chosen = currentRoute().params.server;
let paused = false;
let running = false;
let repeat = false;
let timer = 0;

/** Whether the view of servers needs a login: on a port without monitoring endpoints, or for another server. */
function needsAdministrator() {
  return !login.identity?.system && (login.standalone || Boolean(chosen && chosen !== session.varz?.server_name));
}

function shownContent() {
  if ("open" in view) return { content: loader.drawing?.(), error: loader.error };
  return { content: login.state && !login.identity && needsAdministrator() ? loginForm() : content, error };
}

function draw() {
  render(root, shell({ session, view, ...shownContent(), serverNames, paused, togglePause, dismissRestart }));
  const server = failureOf(session) ? "Unreachable" : (session.varz?.server_name ?? login.state?.server);
  document.title = printable([view.title, server, "Trellis"].filter(Boolean).join(" · "));
}

/**
 * @param {Varz | undefined} varz of the monitoring port
 * @returns {Promise<{source: Source, servers: Report<Varz>[]}>}
 */
async function openSource(varz) {
  if (varz && !login.identity?.system) {
    return { source: monitoringPort(varz), servers: [{ server: varz.server_name, data: varz }] };
  }
  const source = new ClusterSource(chosen);
  const servers = await source.open();
  serverNames = source.names;
  return { source, servers };
}

/**
 * @param {View} shown
 * @param {Varz | undefined} varz
 * @returns {Promise<Child>}
 */
async function contentOf(shown, varz) {
  const state = { params: currentRoute().params, history, rates: session.rates };
  const { source, servers } = await openSource(varz);
  const refused = servers.length === 0 && source.warnings.size > 0; // they say why, such as a missing permission
  const silent = servers.length === 0 && !refused;
  const loadable = servers.length > 0 || shown.offline || (refused && shown.withoutVarz);
  const loaded = loadable && (await shown.load({ ...state, source, servers }));
  const absence = empty("The server does not respond", "Choose all servers to see the rest of the cluster.");
  const without = `Servers that are offline add nothing to these figures: ${source.offline.join(", ")}.`;
  return [
    warnings([...source.warnings]),
    loaded,
    silent && h("section.card", { key: "silent" }, absence),
    !silent && source.offline.length > 0 && h("p.second", { key: "offline" }, without),
  ];
}

/** @param {Varz | undefined} varz */
async function loadView(varz) {
  if ("open" in view || needsAdministrator()) return;
  const { hash } = location;
  const { identity } = login;
  const wanted = () => location.hash === hash && login.identity === identity;
  session.rates.sweep();
  try {
    const loaded = await contentOf(view, varz);
    if (wanted()) [content, error] = [loaded, undefined];
  } catch (failure) {
    if (wanted()) error = messageOf(failure);
  }
}

/** Forgets what the views of servers have loaded, which was for another user or another server. */
function resetSource() {
  [content, error] = [undefined, undefined];
  history = new History();
  session.rates = new Rates();
}

function checkCluster() {
  if (!login.identity?.system) return;
  void clusterCheck.refresh();
  void doctor.refresh();
}

function loadUserView() {
  if ("open" in view) void loader.load(view);
}

function lookForMQTT() {
  if (login.identity && !login.identity.system) void mqttUse.refresh();
}

/** Leaves a view that is not for the user who has logged in, and has a counterpart that is. */
function leaveForeignView() {
  const { identity } = login;
  if (identity?.system && currentRoute().view === "transforms") location.replace(linkTo("plugins"));
  if (!identity || "open" in view || !needsAdministrator()) return;
  location.replace(linkTo(login.standalone ? "data" : currentRoute().view, { server: undefined }));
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
    if (!document.hidden) checkCluster();
    if (!login.standalone) await refreshMonitoring();
    else if (!document.hidden && !login.failure) await loadView(undefined);
    leaveForeignView();
    draw();
  } finally {
    running = false;
    if (repeat) timer = setTimeout(refresh);
    else schedule();
  }
}

/** A paused page still asks for its session, so that it shows nothing after a logout. */
function schedule() {
  clearTimeout(timer);
  timer = setTimeout(paused ? watchSession : refresh, document.hidden ? hiddenMilliseconds : refreshMilliseconds);
}

async function watchSession() {
  await login.poll();
  if (paused) schedule();
}

function togglePause() {
  paused = !paused;
  loader.paused = paused;
  draw();
  if (paused) schedule();
  else void refresh();
}

function dismissRestart() {
  session.restart = undefined;
  draw();
}

addEventListener("hashchange", () => {
  const next = findView(currentRoute().view);
  if (chosen !== currentRoute().params.server) {
    chosen = currentRoute().params.server;
    resetSource();
    draw();
  }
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
  if (!("open" in view)) void refresh();
  else if (!view.continuous) loadUserView();
});

// Nothing that one user has seen stays on the page for the next.
page.addEventListener("login", () => {
  loader.clear();
  resetSource();
  serverNames = [];
  clusterCheck.clear();
  doctor.clear();
  transformCheck.clear();
  mqttUse.clear();
  lookForMQTT();
  checkCluster();
  closeDialogs();
  showToast(undefined);
  if ("open" in view) loadUserView();
  else void refresh();
});

document.addEventListener("visibilitychange", () => {
  if (!document.hidden) void (paused ? watchSession() : refresh());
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

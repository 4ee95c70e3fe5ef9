// The frame around every view: navigation, the server's status, and notices.

import { h } from "./dom.js";
import { clock, count, plural, sentence, uptime } from "./format.js";
import { button } from "./forms.js";
import { clusterCheck, doctor, needsAttention } from "./health.js";
import { login } from "./login.js";
import { showToast, toast } from "./page.js";
import { currentRoute, linkTo, linkWith } from "./route.js";
import { messageOf } from "./session.js";
import { userViews, views } from "./views/index.js";
import { badge, name, stack } from "./widgets.js";

/** @import {Child} from "./dom.js" */
/** @import {Session} from "./session.js" */
/** @import {UserView, View} from "./views/index.js" */
/** @import {Tone} from "./widgets.js" */

const maxWarnings = 3;

/**
 * @param {object} state
 * @param {Session} state.session
 * @param {View | UserView} state.view
 * @param {Child} state.content
 * @param {string | undefined} state.error of the view's latest load
 * @param {string[]} state.serverNames
 * @param {boolean} state.paused
 * @param {() => void} state.togglePause
 * @param {() => void} state.dismissRestart
 */
export function shell({ session, view, content, error, serverNames, paused, togglePause, dismissRestart }) {
  const { varz } = session;
  const failure = failureOf(session);
  const cluster = varz?.cluster.name && [" · cluster ", name(varz.cluster.name)];
  const server = name(varz?.server_name ?? login.state?.server ?? "");
  const own = [server, cluster, varz && ` · up ${uptime(varz.uptime)}`];
  const about = login.identity?.system && "load" in view ? serverChoice(serverNames, view) : own;
  const header = h(
    "header.top",
    {},
    h("h1", { tabindex: -1 }, view.title),
    h("div.about", {}, about),
    h("div.status", { role: "status" }, status(session, paused)),
    h("button.button", { onclick: togglePause }, paused ? "Unfreeze" : "Freeze view"),
  );
  const notices = [
    failure && unreachable(session),
    restarted(session, dismissRestart),
    login.identity?.system ? !failure && !showsFindings(view) && clusterNotices() : healthNotices(session),
    !failure && error && notice("bad", "This view could not be loaded.", `${error}.`),
  ];
  const stale = (failure || error) && "stale";
  return [
    h("button.button.skip", { onclick: focusHeading }, "Skip to content"),
    navigation(view),
    h(
      "main",
      { tabindex: -1 },
      header,
      h("div.notices", { key: "notices", role: "alert" }, notices),
      h("div.view", { key: view.title, class: stale }, content ?? (!stale && h("p.second", {}, "Loading…"))),
    ),
    login.state?.login && h("div.toast", { "aria-live": "polite" }, toastNotice()),
  ];
}

/**
 * Lets the administrator choose between all servers and one.
 * @param {string[]} names
 * @param {View} view
 */
function serverChoice(names, { parent }) {
  const { server: chosen = "" } = currentRoute().params;
  /** @param {{target: HTMLSelectElement}} event the other server does not have the same item */
  const onchange = ({ target: { value: server } }) =>
    location.assign(parent ? linkTo(parent, { server }) : linkWith({ server }));
  const all = [...new Set(["", ...names, chosen])];
  const options = all.map((value) => h("option", { key: value, value }, value || "All servers"));
  return h("select", { "aria-label": "Server", value: chosen, onchange }, options);
}

/**
 * Doctor's findings include those of the health check, with more to say about each.
 * @param {View | UserView} view
 */
function showsFindings(view) {
  return view === views.get("overview") && hasTrouble() && !currentRoute().params.server;
}

function hasTrouble() {
  return Boolean(doctor.current?.rows.some((f) => f.state !== "serving"));
}

/**
 * Returns why the server cannot be reached, if it cannot.
 * @param {Session} session
 */
export function failureOf(session) {
  return login.standalone ? login.failure : session.failure;
}

function toastNotice() {
  if (!toast) return null;
  return h("div.notice", { class: toast.tone }, h("p", {}, toast.text), button("Dismiss", () => showToast(undefined)));
}

export function focusHeading() {
  document.querySelector("h1")?.focus();
}

/**
 * Scrolls to a link of the navigation, which is one row on a phone.
 * @param {HTMLElement} link
 */
function reveal(link) {
  requestAnimationFrame(() => link.parentElement?.scrollTo({ left: link.offsetLeft - innerWidth / 3 }));
}

/** @param {View | UserView} current */
function navigation(current) {
  /** @param {string} title */
  const group = (title) => h("div.group", { key: title }, title);
  const parent = current.parent === "transforms" && login.identity?.system ? "plugins" : current.parent;
  /** @param {[string, View | UserView][]} entries */
  const links = (entries) =>
    entries
      .filter(([, view]) => !view.parent)
      .map(([id, view]) => {
        const active = view === current || id === parent;
        const attributes = { key: id, href: linkTo(id), "aria-current": active && "page" };
        return h("a", { ...attributes, sync: active && reveal }, view.title);
      });
  const { identity } = login;
  const offered = [...userViews].filter(([, view]) => {
    return identity && !view.parent && view.offeredTo(identity) && (view.listed?.() ?? true);
  });
  const [overview, ...others] = views;
  const [servers, ...tools] = offered;
  const groups = identity?.system
    ? [group("Cluster"), links([overview, servers, ...others]), group("Messages"), links(tools)]
    : [
        identity && [group("Account"), links(offered)],
        !login.standalone && [identity && group("This server"), links([...views])],
      ];
  return h(
    "aside.side",
    {},
    h("div.brand", {}, h("img", { src: "icon.svg", alt: "", width: 26, height: 26 }), "Trellis"),
    login.state?.login && h("div.user", { key: "user", tabindex: -1 }, userBox()),
    h("nav", { "aria-label": "Views" }, groups),
  );
}

function userBox() {
  const { identity } = login;
  if (!identity) return h("a.button", { href: linkTo("login") }, "Log in");
  const logOut = () => login.logOut().catch((error) => showToast({ text: sentence(messageOf(error)), tone: "bad" }));
  const user = identity.user_name || identity.user.replace("[REDACTED]", "Token") || "Anonymous";
  const scope = [identity.account_name || identity.account, login.state?.domain].filter(Boolean).join(" · ");
  return [h("div", {}, stack(name(user), name(scope))), button("Log out", logOut)];
}

/**
 * @param {Session} session
 * @param {boolean} paused
 */
function status(session, paused) {
  if (failureOf(session)) return badge("Unreachable", "bad");
  if (paused) return badge("Frozen", "warn");
  if (login.identity?.system) return clusterStatus();
  if (login.standalone) return badge(login.identity ? "Connected" : "Not logged in");
  const { health, varz } = session;
  if (!health) return badge("Checking");
  if (health.status !== "ok") return badge("Unhealthy", "bad");
  return badge(varz?.cluster.name ? "Server healthy" : "Healthy", "ok");
}

function clusterStatus() {
  const health = clusterCheck.current;
  if (!health) return badge("Checking");
  if (health.status !== "unhealthy" && doctor.current?.rows.some(needsAttention)) {
    return badge("Needs attention", "warn");
  }
  if (health.status === "healthy") return badge(health.online > 1 ? "Cluster healthy" : "Healthy", "ok");
  if (health.status === "responding") return badge(`${plural(health.online, "server")} up`);
  return health.status === "unhealthy" ? badge("Unhealthy", "bad") : badge("Health unknown", "warn");
}

/**
 * @param {Tone} tone
 * @param {string} title
 * @param {string} text
 * @param {Child} [action]
 */
function notice(tone, title, text, action) {
  return h("div.notice", { key: title, class: tone }, h("p", {}, h("strong", {}, title), ` ${text}`), action);
}

/** @param {Session} session */
function unreachable(session) {
  const { varz } = session;
  const shown = varz ? ` The figures below are from ${clock(varz.now)}.` : "";
  return notice("bad", "The server is unreachable:", `${failureOf(session)}.${shown} The console keeps trying.`);
}

/**
 * @param {Session} session
 * @param {() => void} onclick
 */
function restarted({ restart }, onclick) {
  if (!restart) return null;
  const { before, after } = restart;
  const dismiss = h("button.button", { onclick }, "Dismiss");
  const renamed = after.server_name !== before.server_name && after.server_name !== after.server_id;
  if (renamed || Date.parse(after.start) < Date.parse(before.start)) {
    const text = `${after.server_name} has taken the place of ${before.server_name}, perhaps behind a load balancer.`;
    return notice("warn", "Another server answers at this address.", text, dismiss);
  }
  return notice("warn", "The server has restarted.", `Its counters began again at ${clock(after.start)}.`, dismiss);
}

/** @param {Session} session */
function healthNotices({ health }) {
  if (!health) return null;
  const warnings = [
    ...(health.missing_stores ?? []).map(({ store }) => `The store ${store} holds data but is not configured.`),
    ...(health.absent_plugins ?? []).map((plugin) => `The plugin ${plugin.name} is absent: ${plugin.reason}`),
    ...(health.warnings ?? []).map((warning) => warning.error),
  ];
  const more = warnings.length - maxWarnings;
  return [
    health.status !== "ok" && notice("bad", "The health check fails:", health.error ?? health.status),
    warnings.slice(0, maxWarnings).map((text) => notice("warn", "Warning:", text)),
    more > 0 && notice("warn", `${plural(more, "more warning")}:`, "see /healthz."),
  ];
}

function clusterNotices() {
  const { problems = [], unchecked = [], warnings = [] } = clusterCheck.current ?? {};
  /** @param {string[]} texts */
  const summary = (texts) => {
    const more = texts.length > maxWarnings ? [`${count(texts.length - maxWarnings)} more`] : [];
    return [...texts.slice(0, maxWarnings), ...more].map(sentence).join(" ");
  };
  return [
    problems.length > 0 && notice("bad", "The health check fails.", summary(problems)),
    unchecked.length > 0 && notice("warn", "The health check is incomplete.", summary(unchecked)),
    warnings.map((text) => notice("warn", "Warning:", text)),
  ];
}

import { get } from "../api.js";
import { h } from "../dom.js";
import { bytes, compact, count, duration, rate, unknown } from "../format.js";
import { table } from "../table.js";
import { badge, card, empty, faults, name, stack } from "../widgets.js";

/** @import {Authenticator, Mismatch, Plugin, Transform} from "../../documents.js" */
/** @import {Column} from "../table.js" */
/** @import {Context} from "./index.js" */

/** @typedef {Plugin & {latency?: number, errors?: number}} Row */

/** @param {{name: string}} row */
function key(row) {
  return row.name;
}

/** @param {{name: string, driver: string}} row */
function title(row) {
  return stack(name(row.name), row.driver !== row.name && name(row.driver));
}

/** @param {number | undefined} nanoseconds 0 if nothing has been measured */
function latency(nanoseconds) {
  return duration(nanoseconds || undefined);
}

/** @param {Row} p */
function state(p) {
  const tone = p.state === "running" ? "ok" : p.state === "starting" ? "warn" : "bad";
  return stack(badge(p.state, tone), h("span.wrap", {}, p.reason));
}

/** @param {Row} p */
function digest(p) {
  return p.sha256 ? h("code", { title: `SHA-256 ${p.sha256}` }, p.sha256.slice(0, 12)) : !p.version && unknown;
}

/**
 * The location of a deployed plugin is its digest, which the column of versions has.
 * @param {Row} p
 */
function origin(p) {
  const deployed = p.location === `sha256:${p.sha256}`;
  const text = deployed ? "deployed" : p.location.split(/[/\\]/).at(-1);
  return h("span.name", { title: p.location }, text);
}

/** @type {Column<Row>[]} */
const pluginColumns = [
  { title: "Plugin", cell: title },
  { title: "State", cell: state },
  { title: "Version", cell: (p) => stack(p.version && name(p.version), digest(p)) },
  { title: "Runtime", cell: (p) => stack(p.runtime, origin(p)) },
  { title: "Latency", numeric: true, cell: (p) => latency(p.latency) },
  { title: "Errors", numeric: true, cell: (p) => (p.errors === undefined ? unknown : faults(p.errors)) },
  { title: "Restarts", numeric: true, cell: (p) => faults(p.restarts) },
  { title: "Memory", numeric: true, cell: (p) => bytes(p.memory) },
];

/** @param {Mismatch} mismatch */
function mismatchNotice(mismatch) {
  const builds = mismatch.servers.map((s) => {
    const build = [s.version, s.sha256?.slice(0, 12)].filter(Boolean).join(" ");
    return `${s.server}: ${s.missing ? "missing" : build}`;
  });
  const text = h("p", {}, h("strong", {}, `${mismatch.name} differs between servers.`), ` ${builds.join("; ")}`);
  return h("div.notice.warn", { key: mismatch.name }, text);
}

/** @param {Context} context */
export async function plugins({ rates }) {
  const [pluginz, transformz, storez] = await Promise.all([get("pluginz"), get("transformz"), get("storez")]);
  const { authenticators, mismatches = [] } = pluginz;
  const { transforms } = transformz;
  // A plugin is named after its contract and its entry in the configuration.
  /** @type {Map<string, {latency?: number, errors: number}>} */
  const calls = new Map();
  for (const t of transforms) calls.set(`transform/${t.name}`, { latency: t.call_time, errors: t.failures });
  for (const a of authenticators) calls.set(`auth/${a.name}`, { latency: a.call_time, errors: a.failures });
  for (const s of storez.stores) calls.set(`storage/${s.name}`, { errors: s.refused + s.reopened });
  const rows = pluginz.plugins.map((p) => ({ ...p, ...calls.get(p.name) }));

  /** @type {(id: string, total: number) => ReturnType<typeof stack>} */
  const flow = (id, total) => stack(compact(total), rate(rates.of(id, total, pluginz.now)));
  /** @type {Column<Transform>[]} */
  const transformColumns = [
    { title: "Transform", cell: title },
    { title: "Messages", numeric: true, cell: (t) => flow(`transform/${t.name}`, t.messages) },
    { title: "Per call", numeric: true, cell: (t) => latency(t.call_time) },
    { title: "Per message", numeric: true, cell: (t) => latency(t.message_time) },
    { title: "Failed calls", numeric: true, cell: (t) => faults(t.failures) },
    { title: "Quarantined", numeric: true, cell: (t) => faults(t.quarantined) },
  ];
  /** @type {Column<Authenticator>[]} */
  const authenticatorColumns = [
    { title: "Authenticator", cell: title },
    { title: "Attempts", numeric: true, cell: (a) => flow(`auth/${a.name}`, a.asked) },
    { title: "Per call", numeric: true, cell: (a) => latency(a.call_time) },
    { title: "Accepted", numeric: true, cell: (a) => count(a.accepted) },
    { title: "Rejected", numeric: true, cell: (a) => count(a.rejected) },
    { title: "Failed calls", numeric: true, cell: (a) => faults(a.failures) },
  ];
  const otherwise = empty("No WASM or process plugins are configured");
  return [
    mismatches.map(mismatchNotice),
    card("WASM modules and processes", null, table({ label: "Plugins", columns: pluginColumns, rows, key, otherwise })),
    section("Transforms", transformColumns, transforms),
    section("Authenticators", authenticatorColumns, authenticators),
  ];
}

/**
 * @template {{name: string}} R
 * @param {string} label
 * @param {Column<R>[]} columns
 * @param {R[]} rows
 */
function section(label, columns, rows) {
  const aside = h("span.second", {}, "Times are averages");
  return rows.length > 0 && card(label, aside, table({ label, columns, rows, key }));
}

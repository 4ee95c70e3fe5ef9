// What is plugged in: the chain of authenticators, the transforms in the order in which they run, and the stores.

import { read } from "../backend.js";
import { h } from "../dom.js";
import { bytes, compact, count, duration, percent, rate, sum, unknown } from "../format.js";
import { doubtOf, troubleOf } from "../health.js";
import { login } from "../login.js";
import { Rates } from "../rates.js";
import { linkTo } from "../route.js";
import { pageOf, searchBox, table } from "../table.js";
import { badge, card, empty, faults, name, stack, warnings } from "../widgets.js";

/** @import {Counts, TransformRow} from "../../backend.js" */
/** @import {Endpoints, Mismatch, Plugin} from "../../documents.js" */
/** @import {Child} from "../dom.js" */
/** @import {Report} from "../source.js" */
/** @import {Column} from "../table.js" */
/** @import {Context, Drawing, UserContext} from "./index.js" */

/**
 * @typedef {object} Instance an authenticator, a transform or a store on one server
 * @property {string} server
 * @property {number} total of its logins, messages or batches
 * @property {number | undefined} rate of that total
 * @property {number} failures
 * @property {number | undefined} time of a call, in nanoseconds
 * @property {Partial<Plugin> | undefined} plugin undefined if its driver is compiled in
 * @property {{state: string, reason?: string} | undefined} fault
 * @property {number} [refused] logins that it has rejected, or messages that it has dropped or rejected
 * @property {Counts["recent"]} [recent] the latest messages of a transform
 * @property {Counts["rejection"]} [rejection] the latest of those that it has rejected
 */

/**
 * @typedef {object} Entry the same on all servers
 * @property {string} name
 * @property {string | undefined} driver
 * @property {Instance[]} instances
 * @property {string} [href]
 * @property {number} [position] in the chain, or among the transforms of its hook
 * @property {string} [hook]
 * @property {string[]} [subjects]
 * @property {number} [deployed] the number of the deployed version
 */

/** The hooks, in the order in which a message passes them. */
const hooks = ["publish", "export", "import", "ingest", "consumer", "deliver"];

/** From these figures on, a cell stands out. A transform delays each message, and the others only logins or batches. */
const notable = { transformNanoseconds: 5e6, otherNanoseconds: 250e6, refusedShare: 0.5 };

/** The number of transforms that the overview names. */
const maxHinted = 3;

/**
 * Returns why an instance does not work, if it does not. Doctor knows more than the monitoring port tells.
 * @param {string} finding the name by which doctor knows it
 * @param {string} server
 * @param {Partial<Plugin> | undefined} plugin
 * @param {Instance["fault"]} own what its counters say
 */
function faultOf(finding, server, plugin, own) {
  if (plugin?.state && plugin.state !== "running") return { state: plugin.state, reason: plugin.reason };
  const trouble = troubleOf(finding, server);
  return trouble ? { state: own?.state ?? "failing", reason: trouble.summary } : own;
}

/**
 * @param {Report<Endpoints["pluginz"]>[]} reports
 * @returns {(server: string, name: string) => Plugin | undefined}
 */
function pluginFinder(reports) {
  const all = new Map(reports.flatMap(({ server, data }) => data.plugins.map((p) => [`${server} ${p.name}`, p])));
  return (server, plugin) => all.get(`${server} ${plugin}`);
}

/**
 * Joins the instances that have the same name.
 * @param {(Instance & {name: string, driver?: string})[]} instances
 * @returns {Entry[]}
 */
function entriesOf(instances) {
  return [...new Set(instances.map((i) => i.name))].map((entry) => {
    const all = instances.filter((i) => i.name === entry);
    return { name: entry, driver: all[0].driver, instances: all };
  });
}

/**
 * @param {Report<Endpoints["pluginz"]>[]} reports
 * @param {Rates} rates
 */
function authenticators(reports, rates) {
  const find = pluginFinder(reports);
  const instances = reports.flatMap(({ server, data }) =>
    data.authenticators.map((a) => {
      const plugin = find(server, `auth/${a.name}`);
      const doubt = doubtOf(a.name, server);
      const own = a.failing ? { state: "failing" } : doubt && { state: "unknown", reason: doubt.summary };
      const fault = faultOf(`auth:${a.name}`, server, plugin, own);
      const perSecond = rates.of(`${server} auth/${a.name}`, a.asked, data.now);
      return { ...a, server, plugin, fault, total: a.asked, rate: perSecond, time: a.call_time, refused: a.rejected };
    }),
  );
  return entriesOf(instances).map((entry, i) => ({ ...entry, position: i + 1 }));
}

/**
 * @param {Report<Endpoints["storez"]>[]} reports
 * @param {ReturnType<typeof pluginFinder>} find
 * @param {Rates} rates
 */
function stores(reports, find, rates) {
  const instances = reports.flatMap(({ server, data }) =>
    data.stores.map((s) => {
      const plugin = find(server, `storage/${s.name}`);
      const fault = faultOf(`store:${s.name}`, server, plugin, s.state === "online" ? undefined : s);
      const perSecond = rates.of(`${server} storage/${s.name}`, s.batches, data.now);
      const counts = { total: s.batches, rate: perSecond, failures: s.refused + s.reopened, time: s.call_time };
      return { name: s.name, driver: s.driver, server, plugin, fault, ...counts };
    }),
  );
  return entriesOf(instances).map((entry) => ({ ...entry, href: linkTo("stores") }));
}

/**
 * Returns an entry for each hook of each transform, and then those of the transforms that run nowhere.
 * @param {TransformRow[]} rows
 * @param {ReturnType<typeof pluginFinder>} find
 * @param {Rates} rates
 * @returns {Entry[]}
 */
function transforms(rows, find, rates) {
  const entries = rows.flatMap(({ name: own, owner, driver, current, servers = [] }) => {
    const full = owner ? `${owner}/${own}` : own;
    const instances = servers.map(({ server, now = "", counts, use, plugin: reported }) => {
      const { failed = 0, dropped = 0, rejected = 0 } = counts?.verdicts ?? {};
      const total = sum(Object.values(counts?.verdicts ?? {}), (n) => n ?? 0);
      const plugin = reported ?? find(server, `transform/${full}`);
      const fault = faultOf(`transform:${full}`, server, plugin, undefined);
      const figures = { total, failures: failed, refused: dropped + rejected, time: use?.call_time };
      const latest = { recent: counts?.recent, rejection: counts?.rejection };
      const perSecond = rates.of(`${server} transform/${full}`, total, now);
      return { server, plugin, fault, ...figures, ...latest, rate: perSecond };
    });
    const use = (servers.find((s) => s.use?.hooks) ?? servers[0])?.use; // a server of 0.10 does not tell the hooks
    const { system, tenant } = login.identity ?? {};
    const href = system || (tenant && owner) ? linkTo("transform", { name: own, owner }) : undefined;
    const subjects = use?.subjects ?? [];
    const entry = { name: full, driver, instances, href, subjects, deployed: current?.version };
    return (use?.hooks ?? [undefined]).map((hook) => ({ ...entry, hook, place: use?.position ?? rows.length + 1 }));
  });
  /** @param {string | undefined} hook */
  const rank = (hook) => (hook ? hooks.indexOf(hook) : hooks.length);
  entries.sort((a, b) => rank(a.hook) - rank(b.hook) || a.place - b.place);
  return entries.map((entry, i) => ({ ...entry, position: entry.instances.length > 0 ? i + 1 : undefined }));
}

/**
 * @template T
 * @param {Entry} entry
 * @param {(instance: Instance) => T} value
 */
function distinct({ instances }, value) {
  return [...new Set(instances.map(value))];
}

/** @param {Entry} entry */
function title({ name: entry, driver, href, position }) {
  const number = position !== undefined && h("span.position", {}, String(position));
  return h("div.entry", {}, number, h("div", {}, stack(name(entry, href), driver !== entry && name(driver ?? ""))));
}

/** @param {Entry} entry */
function runtime(entry) {
  const runtimes = distinct(entry, ({ plugin }) => (plugin?.runtime ?? "builtin").replace("builtin", "compiled in"));
  const { location = "", sha256 } = entry.instances[0]?.plugin ?? {};
  // The location of a deployed plugin is its digest, which the column of versions has.
  const origin = entry.deployed || location === `sha256:${sha256}` ? "deployed" : location.split(/[/\\]/).at(-1);
  const memory = sum(entry.instances, (i) => i.plugin?.memory ?? 0);
  const note = [origin, memory > 0 && bytes(memory)].filter(Boolean).join(" · ");
  return stack(runtimes.join(", ") || unknown, note && h("span.name", { title: location }, note));
}

/** @param {Entry} entry */
function version(entry) {
  const versions = distinct(entry, (i) => i.plugin?.version).filter(Boolean).join(", ");
  const digests = distinct(entry, (i) => i.plugin?.sha256).flatMap((digest) => digest || []);
  const codes = digests.map((digest) => h("div", {}, h("code", { title: `SHA-256 ${digest}` }, digest.slice(0, 12))));
  const text = [entry.deployed && `Version ${entry.deployed}`, versions].filter(Boolean).join(" · ");
  if (text || codes.length > 0) return stack(name(text), codes);
  const compiledIn = entry.instances.length > 0 && entry.instances.every((i) => !i.plugin);
  return compiledIn ? h("span.second", {}, "the server's") : unknown;
}

/** @param {Instance[]} instances */
function refusedShare(instances) {
  return sum(instances, (i) => i.refused ?? 0) / sum(instances, (i) => i.total);
}

/**
 * Judges a transform by the latest messages on each server, so that its past hides neither a fault nor a repair. An
 * authenticator has only its totals.
 * @param {Instance[]} instances
 */
function passesFew(instances) {
  if (!instances.some((i) => "recent" in i)) return refusedShare(instances) >= notable.refusedShare;
  return instances.some(({ recent }) => recent && recent.refused / recent.messages >= notable.refusedShare);
}

/** @param {Instance[]} instances */
function latestReason(instances) {
  const rejections = instances.flatMap((i) => i.rejection ?? []);
  return rejections.toSorted((a, b) => Date.parse(b.time) - Date.parse(a.time))[0]?.reason;
}

/**
 * Says which figures stand out, or returns "".
 * @param {Instance[]} instances
 * @param {number} slow nanoseconds
 */
function remarkOn(instances, slow) {
  const reason = latestReason(instances);
  const remarks = [
    instances.some((i) => (i.time ?? 0) >= slow) && "slow",
    passesFew(instances) && (reason ? `passes few: ${reason}` : "passes few"),
  ];
  return remarks.filter(Boolean).join(", ");
}

/**
 * The state also points at the figures that stand out, whose columns a phone has no room for.
 * @param {Entry} entry
 * @param {number} slow nanoseconds
 */
function state({ instances, deployed }, slow) {
  if (instances.length === 0) return deployed ? badge("missing", "warn") : badge("removed");
  const restarts = sum(instances, (i) => i.plugin?.restarts ?? 0);
  const note = restarts > 0 && h("div.fault", {}, `restarts: ${count(restarts)}`);
  const faulty = instances.filter((i) => i.fault);
  const fault = faulty[0]?.fault;
  const remark = remarkOn(instances, slow);
  if (!fault) return stack(badge("running", "ok"), [remark && h("div.remark.wrap", {}, h("bdi", {}, remark)), note]);
  const where = instances.length > 1 ? `On ${faulty.map((i) => i.server).join(", ")}` : "";
  const text = h("span.wrap.reason", {}, [where, fault.reason].filter(Boolean).join(": "));
  return stack(badge(fault.state, ["starting", "unknown"].includes(fault.state) ? "warn" : "bad"), [text, note]);
}

/** @param {Entry} entry */
function flow({ instances }) {
  if (instances.length === 0) return unknown;
  const known = instances.every((i) => i.rate !== undefined);
  const perSecond = known ? sum(instances, (i) => i.rate ?? 0) : undefined;
  return stack(rate(perSecond), `${compact(sum(instances, (i) => i.total))} in all`);
}

/** @param {Entry} entry */
function refused({ instances }) {
  const share = refusedShare(instances);
  if (Number.isNaN(share)) return unknown;
  const n = sum(instances, (i) => i.refused ?? 0);
  return stack(h("span", { class: passesFew(instances) && "notable" }, percent(100 * share)), count(n));
}

/**
 * Shows the time of the slowest server, which an average over the servers would hide.
 * @param {Entry} entry
 * @param {number} limit
 */
function callTime({ instances }, limit) {
  const [{ time, server } = { time: 0, server: "" }] = instances.toSorted((a, b) => (b.time ?? 0) - (a.time ?? 0));
  if (!time) return unknown;
  return stack(h("span", { class: time >= limit && "notable" }, duration(time)), instances.length > 1 && name(server));
}

/**
 * @param {{kind: string, unit: string, slow: number, where?: Column<Entry>, refused?: string}} parts
 * @returns {Column<Entry>[]}
 */
function columnsOf({ kind, unit, slow, where, refused: verb }) {
  return [
    { title: kind, cell: title },
    { title: "State", cell: (e) => state(e, slow) },
    ...(where ? [where] : []),
    { title: "Runtime", optional: true, cell: runtime },
    { title: "Version", optional: true, cell: version },
    { title: unit, numeric: true, cell: flow },
    ...(verb ? [{ title: verb, numeric: true, cell: refused }] : []),
    { title: "Failures", numeric: true, cell: (e) => faults(sum(e.instances, (i) => i.failures)) },
    { title: "Per call", numeric: true, cell: (e) => callTime(e, slow) },
  ];
}

/** @param {Entry} entry */
function key(entry) {
  return `${entry.hook} ${entry.name}`;
}

/**
 * @param {Entry[]} all
 * @param {string} search
 * @returns {Promise<Child>}
 */
async function transformCard(all, search = "") {
  const part = search.toLowerCase();
  const page = await pageOf(all.filter((e) => [e.name, e.subjects].join().toLowerCase().includes(part)));
  /** @type {Column<Entry>} */
  const where = { title: "Runs on", cell: (e) => stack(e.hook ?? unknown, name(e.subjects?.join(" ") ?? "")) };
  const parts = { kind: "Transform", unit: "Messages", refused: "Dropped or rejected" };
  const columns = columnsOf({ ...parts, slow: notable.transformNanoseconds, where });
  const none = empty("No transforms", "Deploy one with ", h("code", {}, "trellis plugin deploy"), ".");
  const otherwise = search ? empty("No transform matches") : none;
  const long = all.length > 10 || search !== "";
  const note = h("span.second", {}, "In the order in which they run");
  const aside = [long && searchBox("Name or subject"), page.pager ?? note];
  return card("Transforms", aside, table({ label: "Transforms", columns, rows: page.rows, key, otherwise }));
}

const footnote = h(
  "p.second",
  { key: "footnote" },
  "Counts are since each server's start, and times are averages. A transform's result that depends only on the " +
    "subject is cached, and counted when it is computed.",
);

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
export async function plugins({ source, rates, params }) {
  const [pluginz, rows, storez] = await Promise.all([
    source.each("pluginz"),
    source.transforms(),
    source.each("storez"),
  ]);
  const find = pluginFinder(pluginz);
  const mismatches = new Map(pluginz.flatMap((r) => r.data.mismatches ?? []).map((m) => [m.name, m]));
  /** @type {(label: string, note: string, columns: Column<Entry>[], entries: Entry[]) => Child} */
  const section = (label, note, columns, entries) => {
    const list = table({ label, columns, rows: entries, key, otherwise: empty(`No ${label.toLowerCase()}`) });
    return card(label, h("span.second", {}, note), list);
  };
  const slow = notable.otherNanoseconds;
  const chain = columnsOf({ kind: "Authenticator", unit: "Logins", refused: "Rejected", slow });
  return [
    [...mismatches.values()].map(mismatchNotice),
    section("Authenticators", "In the order in which they are asked", chain, authenticators(pluginz, rates)),
    await transformCard(transforms(rows, find, rates), params.search),
    section("Stores", "", columnsOf({ kind: "Store", unit: "Batches", slow }), stores(storez, find, rates)),
    footnote,
  ];
}

/**
 * Returns the overview's line about the transforms whose figures stand out, if there are any.
 * @param {TransformRow[]} rows
 * @param {string | undefined} chosen a server's name
 */
export function transformHint(rows, chosen) {
  const texts = transforms(rows, () => undefined, new Rates()).flatMap((entry) => {
    const instances = entry.instances.filter((i) => !chosen || i.server === chosen);
    const remark = remarkOn(instances, notable.transformNanoseconds);
    return remark ? `${entry.name} (${remark})` : [];
  });
  const all = [...new Set(texts)]; // a transform has an entry for each hook
  if (all.length === 0) return null;
  const more = all.length > maxHinted && ` and ${count(all.length - maxHinted)} more`;
  const listed = h("bdi", {}, all.slice(0, maxHinted).join(", "));
  const link = h("a", { href: linkTo("plugins") }, "Plugins");
  const text = h("p", {}, h("strong", {}, "Transforms that stand out: "), listed, more, ". See ", link, ".");
  return h("div.notice.warn", { key: "transforms" }, text);
}

/**
 * A tenant's part of the same page.
 * @param {UserContext} context
 * @returns {Promise<Drawing>}
 */
export async function ownTransforms({ params, rates, signal }) {
  const page = await read("transforms", { all: "true" }, signal);
  const list = await transformCard(transforms(page.rows, () => undefined, rates), params.search);
  return () => [warnings(page.warnings), list, footnote];
}

import { rollBack } from "../actions.js";
import { read } from "../backend.js";
import { h } from "../dom.js";
import { count, moment, unknown } from "../format.js";
import { button } from "../forms.js";
import { formatChoice, jsonBlock, messageList } from "../messages.js";
import { linkTo } from "../route.js";
import { problem } from "../scan.js";
import { messageOf } from "../session.js";
import { paged, table } from "../table.js";
import { badge, card, empty, facts, faults, heading, name, stack, warnings } from "../widgets.js";
import { serverLink } from "./cluster.js";

/** @import {Change, Counts, Deployment, TransformOnServer, TransformRow, Version} from "../../backend.js" */
/** @import {Query} from "../api.js" */
/** @import {Column} from "../table.js" */
/** @import {Drawing, UserContext} from "./index.js" */

const verdicts = ["Unchanged", "Replaced", "Dropped", "Rejected"];
const changes = new Map([
  ["deploy", badge("deployed", "ok")],
  ["rollback", badge("rolled back", "warn")],
  ["auto_rollback", badge("rolled back automatically", "bad")],
  ["remove", badge("removed")],
]);

/** @type {Column<{counts?: Counts}>[]} */
const countColumns = [
  ...verdicts.map((title) => ({
    title,
    numeric: true,
    cell: (/** @type {{counts?: Counts}} */ t) => count(t.counts?.verdicts[title.toLowerCase()]),
  })),
  { title: "Failed", numeric: true, cell: (t) => (t.counts ? faults(t.counts.verdicts.failed ?? 0) : unknown) },
  { title: "Quarantined", numeric: true, cell: (t) => (t.counts ? faults(t.counts.quarantined) : unknown) },
];

/** @param {Version} v */
function origin(v) {
  return [v.driver ?? v.source ?? v.kind, v.module_version].filter(Boolean).join(" ");
}

/** @param {TransformRow} t */
function versionOf({ current, counts, driver }) {
  if (current) return stack(`Version ${current.version}`, name(origin(current)));
  return counts ? stack("Configured", name(driver ?? "")) : "Removed";
}

/**
 * @param {UserContext} context
 * @returns {Promise<Drawing>}
 */
export async function transforms({ identity, signal }) {
  const page = await paged(({ offset }) => read("transforms", { offset }, signal));
  /** @param {TransformRow} t */
  const title = (t) => stack(name(t.name, linkTo("transform", { name: t.name, owner: t.owner })), name(t.owner ?? ""));
  /** @type {Column<TransformRow>[]} */
  const columns = [{ title: "Transform", cell: title }, { title: "Version", cell: versionOf }];
  if (identity.system) columns.push(...countColumns);
  const otherwise = empty("No transforms", "Deploy one with ", h("code", {}, "trellis plugin deploy"), ".");
  const list = table({ label: "Transforms", columns, rows: page.rows, key: (t) => `${t.owner}/${t.name}`, otherwise });
  const content = [
    warnings(page.warnings),
    card("Deployed and configured", page.pager, list),
    identity.system && h("p.second", {}, "Counts are the sums over all servers, since each one's start."),
  ];
  return () => content;
}

/** @param {TransformOnServer} s */
function stateOn({ error, plugin, counts }) {
  if (error) return badge(error, "bad");
  if (!plugin) return counts ? badge("running", "ok") : badge("missing", "warn");
  return stack(badge(plugin.state, plugin.state === "running" ? "ok" : "warn"), name(plugin.reason ?? ""));
}

/** @type {Column<TransformOnServer>[]} */
const serverColumns = [
  { title: "Server", cell: (s) => serverLink(s.server) },
  { title: "State", cell: stateOn },
  { title: "Version", cell: ({ plugin }) => name(String(plugin?.deployed ?? plugin?.version ?? unknown)) },
  ...countColumns,
];

/** @param {Deployment} deployment */
function history(deployment) {
  /** @param {Change} change */
  const action = ({ deployed }) =>
    deployed &&
    deployed.version !== deployment.current?.version &&
    button(`Roll back to ${deployed.version}…`, () => rollBack(deployment, deployed.version));
  /** @type {Column<Change>[]} */
  const columns = [
    { title: "Version", cell: ({ deployed: v }) => (v ? stack(String(v.version), name(origin(v))) : "none") },
    { title: "Change", cell: (c) => stack(changes.get(c.action) ?? badge(c.action), h("span.wrap", {}, c.reason)) },
    { title: "Time", optional: true, cell: (c) => moment(c.time) },
    { title: "By", optional: true, cell: (c) => stack(name(c.user ?? c.server), name(c.account ?? "")) },
    { title: "Action", numeric: true, cell: action },
  ];
  const rows = (deployment.history ?? []).toReversed();
  return card("History", null, table({ label: "History", columns, rows, key: (c) => c.time }));
}

/** @param {Version} v */
function currentVersion(v) {
  const about = facts([
    ["Runs", `${v.kind}: ${origin(v)}`],
    ["Digest", v.digest && h("code", {}, v.digest)],
    ["Signature", v.digest && (v.signed ? "verified" : "none")],
  ]);
  return card(`Version ${v.version}`, null, about, h("div.padded", {}, jsonBlock(v.options)));
}

/**
 * @param {Query} query
 * @param {AbortSignal} signal
 * @returns {Promise<Drawing>}
 */
async function quarantine(query, signal) {
  try {
    const page = await paged(({ offset }) => read("quarantine", { ...query, offset }, signal));
    const rows = page.rows.map((q) => ({
      key: `${q.server} ${q.time} ${q.subject}`,
      message: q,
      badges: badge(q.server),
      actions: h("p.fault.wrap", {}, `On ${q.on}${q.account ? ` in account ${q.account}` : ""}: ${q.reason}`),
    }));
    const none = empty("No message is quarantined", "Each server keeps the last 64 on which the transform has failed.");
    return () => {
      const list = rows.length > 0 ? messageList("Quarantine", rows) : none;
      return card("Quarantine", [formatChoice(), page.pager], h("div.padded", {}, warnings(page.warnings)), list);
    };
  } catch (error) {
    return () => card("Quarantine", null, problem(messageOf(error)));
  }
}

/**
 * @param {UserContext} context
 * @returns {Promise<Drawing>}
 */
export async function transform({ params, identity, signal }) {
  const query = { name: params.name, owner: params.owner };
  const { deployment, servers } = await read("transform", query, signal);
  const quarantined = identity.system ? await quarantine(query, signal) : undefined;
  const kind = deployment ? `deployed by ${deployment.owner ?? "the system account"}` : "from the configuration";
  const verdictTable = table({ label: "Verdicts", columns: serverColumns, rows: servers, key: (s) => s.server });
  const content = [
    heading({ back: ["Transforms", linkTo("transforms")], title: params.name ?? "", note: kind }),
    servers.length > 0 && card("Verdicts by server", null, verdictTable),
    deployment && history(deployment),
  ];
  const version = deployment?.current && currentVersion(deployment.current);
  return () => [content, quarantined?.(), version];
}

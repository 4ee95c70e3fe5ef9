// The list of all servers, for the system account.

import { stepDown } from "../actions.js";
import { read } from "../backend.js";
import { bytes, count, elapsed, percent, rate, unknown } from "../format.js";
import { button } from "../forms.js";
import { linkTo } from "../route.js";
import { paged, table } from "../table.js";
import { badge, card, name, stack, tiles } from "../widgets.js";

/** @import {ListedServer, Server} from "../../backend.js" */
/** @import {Source} from "../source.js" */
/** @import {Column} from "../table.js" */
/** @import {Drawing, UserContext} from "./index.js" */

/** @param {string} server */
export function serverLink(server) {
  return name(server, linkTo("overview", { server }));
}

/**
 * Returns the column that names a row's server, if a source has several.
 * @param {Source} source
 * @returns {Column<{server: string}>[]}
 */
export function serverColumn({ several }, title = "Server") {
  return several ? [{ title, cell: (row) => serverLink(row.server) }] : [];
}

/** @param {Server["server"]} server */
function placeOf({ cluster, domain }) {
  return [cluster, domain && `domain ${domain}`].filter(Boolean).join(" · ");
}

/**
 * @param {UserContext} context
 * @returns {Promise<Drawing>}
 */
export async function servers({ signal, rates }) {
  const page = await paged(({ offset }) => read("cluster/servers", { offset, versions: "true" }, signal));
  const { meta_leader: leader, online, total } = page;
  /** @param {(stats: NonNullable<Server["statsz"]>, server: Server["server"]) => string} cell */
  const figure = (cell) => (/** @type {Server} */ s) => (s.statsz ? cell(s.statsz, s.server) : unknown);
  const { reports } = await read("cluster/each", { endpoint: "console/history" }, signal);
  /**
   * Only a server's history leaves out the console's own requests.
   * @type {(own: "in_msgs" | "out_msgs", plain: "received_from_clients" | "sent_to_clients") => Column<Server>["cell"]}
   */
  const flow = (own, plain) =>
    figure((z, s) => {
      const total = reports.find((r) => r.data?.server_id === s.id)?.data.samples[0][own] ?? z[plain].msgs;
      return rate(rates.of(`${s.id} ${own}`, total, s.time ?? ""));
    });
  /** @param {Server} s */
  const state = (s) => [
    s.statsz ? badge("online", "ok") : badge("offline", "bad"),
    s.server.name === leader && badge("meta leader"),
  ];
  const stored = figure(({ jetstream: { stats } }) => (stats ? bytes(stats.memory + stats.storage) : "off"));
  /** @type {Column<ListedServer>[]} */
  const columns = [
    { title: "Server", cell: ({ server }) => stack(serverLink(server.name), name(placeOf(server))) },
    { title: "State", cell: state },
    { title: "Connections", numeric: true, cell: figure((z) => count(z.connections)) },
    { title: "Messages in", numeric: true, optional: true, cell: flow("in_msgs", "received_from_clients") },
    { title: "Messages out", numeric: true, optional: true, cell: flow("out_msgs", "sent_to_clients") },
    { title: "CPU", numeric: true, optional: true, cell: figure((z) => percent(z.cpu)) },
    { title: "Memory", numeric: true, optional: true, cell: figure((z) => bytes(z.mem)) },
    { title: "JetStream", numeric: true, optional: true, cell: stored },
    { title: "Version", optional: true, cell: (s) => name(s.version ?? unknown) },
    { title: "Up", numeric: true, optional: true, cell: figure((z, s) => elapsed(z.start, s.time ?? z.start)) },
  ];
  const list = table({ label: "Servers", columns, rows: page.rows, key: (s) => s.server.id ?? s.server.name });
  const tone = online < total ? "warn" : undefined;
  const content = [
    tiles([
      { label: "Servers online", value: `${count(online)} of ${count(total)}`, tone },
      { label: "Connections", value: count(page.connections), href: linkTo("connections", { server: undefined }) },
      ...(page.has_meta ? [{ label: "Meta leader", value: leader ?? "None" }] : []),
    ]),
    card("All servers", [page.pager, leader && page.has_meta && button("Step down…", () => stepDown(leader))], list),
  ];
  return () => content;
}

import { h } from "../dom.js";
import { bytes, count, rate, roundTrip, unknown } from "../format.js";
import { paged, table } from "../table.js";
import { badge, card, name, stack } from "../widgets.js";
import { loadLeafs, loadLinks, topologyMap } from "./links.js";
import { serverColumn } from "./servers.js";

/** @import {Child} from "../dom.js" */
/** @import {Column} from "../table.js" */
/** @import {Context} from "./index.js" */
/** @import {Link} from "./links.js" */

const mapNodes = 6;

/** @type {Column<Link>[]} */
const columns = [
  { title: "Name", cell: (l) => stack(name(l.name), h("span.wrap", {}, l.detail)) },
  { title: "State", cell: (l) => [badge(l.down ?? "connected", l.down ? "bad" : "ok"), l.role && badge(l.role)] },
  { title: "Address", optional: true, cell: (l) => l.address ?? unknown },
  { title: "Round trip", numeric: true, cell: (l) => roundTrip(l.rtt) },
  { title: "Subscriptions", numeric: true, cell: (l) => count(l.subscriptions) },
  { title: "Messages in", numeric: true, cell: (l) => rate(l.inRate) },
  { title: "Messages out", numeric: true, cell: (l) => rate(l.outRate) },
];

/** @type {Column<Link>} */
const pending = { title: "Pending", numeric: true, cell: (l) => bytes(l.pending) };

/** @param {Context} context */
export async function topology(context) {
  const { source } = context;
  const [links, page] = await Promise.all([
    loadLinks(context, { offset: 0, limit: mapNodes }),
    paged((range) => loadLeafs(context, range)),
  ]);
  /** @type {(label: string, rows: Link[], shown: Column<Link>[], pager?: Child) => Child} */
  const linkTable = (label, rows, shown, pager) => {
    const all = [...serverColumn(source, "From"), ...shown];
    return rows.length > 0 && card(label, pager, table({ label, columns: all, rows, key: (l) => l.key }));
  };
  const title = source.several ? "Servers and their links" : "Links of this server";
  return [
    card(title, null, topologyMap(context, links, mapNodes)),
    linkTable("Routes", links.routes, [...columns, pending]),
    linkTable("Gateways", links.gateways, [...columns, pending]),
    linkTable("Leaf nodes", page.leafs, columns, page.pager),
  ];
}
